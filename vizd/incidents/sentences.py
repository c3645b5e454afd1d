"""The clauses about absences of nodes, and about problems of one rule.

A clause has no capital letter and no full stop, so that it can follow other words.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import pairwise

from vizd.eventlog.window import CLOSED, SILENT
from vizd.incidents.absences import Absence
from vizd.incidents.record import Problem
from vizd.verdicts.phrases import Labels, inflected, shards_text
from vizd.verdicts.reports import Link, Sides, find_sides
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE

__all__ = ["absence_clause", "main_absences", "past_kind", "problem_clause", "sides_of"]

_TEXTS: Mapping[str, tuple[str, str]] = {
    DEAD: ("{node} died", "{node} died"),
    UNREACHABLE: ("{node} [does|do] not answer", "{node} did not answer"),
    PARTITIONED: ("", ""),
    CLOSED: ("{node} disconnected", ""),
    SILENT: ("{node} [sends|send] no data", "{node} sent no data"),
    "restarted": ("", "{node} restarted"),
    LEFT: ("{node} [has|have] left", "{node} left"),
}
"""The present and the past tense for each kind of absence, the worst first."""
_OPTIONAL = re.compile(r"<((?:[^<>|\[]|\[[^\]]*\])*)\|((?:[^<>\[]|\[[^\]]*\])*)>")
_MAX_CLAUSES = 3
"""A title lists this many sides, or groups of broken links."""
_SHORT_SHARE = 3
"""An absence is left out if the longest one has lasted this many times as long."""


def problem_clause(template: str, problems: Sequence[Problem], labels: Labels) -> str:
    """Return a template of ``Wording`` for some problems of one rule."""
    nodes = {each.node for each in problems if each.node is not None}
    shards = {each.shard for each in problems if each.shard is not None}
    subjects = {"node": labels.text(nodes), "shard": shards_text(shards), "engine": labels.text(nodes)}
    count = len(nodes) if "{node}" in template or not shards else len(shards)
    if shards and nodes:
        subjects["engine"] = f"{subjects['shard']} on {subjects['node']}"
    values = problems[-1].values
    has_values = bool(values) and all(each.values == values for each in problems)
    template = _OPTIONAL.sub(lambda found: found[1] if has_values else found[2], template)
    return inflected(template, count).format_map(values | subjects)


def past_kind(absence: Absence) -> str:
    """Return the kind of an absence in retrospect. A process that has come back was not dead."""
    turns, end = absence.turns, absence.end and absence.end.kind
    if LEFT in turns:
        return LEFT
    if DEAD in turns and end != "back":
        return DEAD
    if end == "new-process" and CLOSED in turns:
        return "restarted"
    did_run = any(reporter == absence.node for reporter, _ in absence.links)
    if end == "back" and did_run:
        return PARTITIONED
    if not turns.keys().isdisjoint((DEAD, UNREACHABLE, "suspected")) or {PARTITIONED, SILENT} <= turns.keys():
        return UNREACHABLE
    return PARTITIONED if PARTITIONED in turns and CLOSED not in turns else SILENT


def main_absences(absences: Sequence[Absence], now_ms: int) -> list[Absence]:
    """Return the absences without short suspicions beside a long absence: gossip spreads these in a partition."""
    lengths_ms = [(each.end.at_ms if each.end else now_ms) - each.since_ms for each in absences]
    least_ms = max(lengths_ms, default=0) // _SHORT_SHARE
    return [
        each
        for each, length_ms in zip(absences, lengths_ms, strict=True)
        if each.end is None or length_ms >= least_ms or each.turns.keys() != {PARTITIONED}
    ]


def sides_of(links: Iterable[Link]) -> Sides:
    """Return the sides that these links divide their nodes into; empty unless each side reports another one."""
    links = list(links)
    return find_sides({node for link in links for node in link}, links)


def absence_clause(absences: Sequence[Absence], links: Collection[Link], labels: Labels, *, is_past: bool) -> str:
    """Return what is, or was, the matter with some nodes, such as "node 2 died; node 3 sends no data".

    :param links: the broken links of the partitioned ones.
    """
    in_order = sorted(absences, key=lambda each: each.since_ms)
    nodes = {each.node for each in absences}
    is_in_turn = all(one.end and one.end.at_ms <= other.since_ms for one, other in pairwise(in_order))
    is_alike = len({LEFT in each.turns for each in absences}) == 1  # A crash is no part of a planned restart.
    if is_past and len(nodes) > 1 and is_in_turn and is_alike and all(each.is_restart for each in absences):
        return labels.clause("{node} restarted in turn", nodes)
    kinds = [(past_kind(each) if is_past else each.kind, each.node) for each in absences]
    clauses = []
    for kind, texts in _TEXTS.items():
        of_kind = {node for each, node in kinds if kind == (UNREACHABLE if each == "suspected" else each)} & nodes
        nodes -= of_kind
        if of_kind and kind == PARTITIONED:
            clauses.append(_partition_clause(of_kind, links, labels, is_past=is_past))
        elif of_kind:
            clauses.append(labels.clause(texts[is_past], of_kind))
    return "; ".join(clauses)


def _partition_clause(nodes: set[int], links: Collection[Link], labels: Labels, *, is_past: bool) -> str:
    cannot = "could not" if is_past else "can't"
    partitioned = f"the cluster {'was' if is_past else 'is'} partitioned"
    sides = sorted(sides_of(links), key=len)
    if len(sides) == 2:
        return f"{partitioned}: {labels.text(sides[0])} {cannot} reach {labels.text(sides[1])}"
    if sides and len(sides[-1]) == 1:
        return f"{partitioned}: {labels.text([node for (node,) in sides])} {cannot} reach each other"
    if sides:
        listed = f": {'; '.join(map(labels.text, sides))}" if len(sides) <= _MAX_CLAUSES else ""
        return f"{partitioned} into {len(sides):,} sides{listed}"
    clauses = [f"{labels.text(some)} {cannot} reach {labels.text(others)}" for some, others in _grouped(links)]
    if 0 < len(clauses) <= _MAX_CLAUSES:
        return "; ".join(clauses)
    return labels.clause(f"{{node}} {'' if is_past else '[has|have] '}lost contact with other nodes", nodes)


def _grouped(links: Collection[Link]) -> list[tuple[Collection[int], Collection[int]]]:
    """Return broken links as groups of nodes, each with the nodes that they can't reach."""
    reporters = {reporter for reporter, _ in links}
    reported = {node for _, node in links}
    # Swim needs some seconds until each node has reported each one that does not answer.
    if reporters.isdisjoint(reported) and 2 * len(links) > len(reporters) * len(reported):
        return [(reporters, reported)]
    by_reporter: dict[int, list[int]] = {}
    for reporter, node in sorted(links):
        by_reporter.setdefault(reporter, []).append(node)
    by_missed: dict[tuple[int, ...], list[int]] = {}
    for reporter, missed in by_reporter.items():
        by_missed.setdefault(tuple(missed), []).append(reporter)
    return [(some, missed) for missed, some in by_missed.items()]
