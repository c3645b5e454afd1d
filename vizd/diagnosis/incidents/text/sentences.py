"""The clauses about absences of nodes, and about problems of one rule. Titles, steps and advice are made of them.

A clause has no capital letter and no full stop, so that it can follow other words. In a template, ``[does|do]`` has the
forms for one subject and for several; ``vizd.diagnosis.findings.rule.Wording`` explains the other placeholders.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache
from itertools import pairwise

from vizd.diagnosis.incidents.text.report import iso_time
from vizd.diagnosis.incidents.tracking.absence import BACK, NEW_PROCESS, SUSPECTED, Absence
from vizd.diagnosis.incidents.tracking.problem import Problem, nodes_of, shards_of
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.nodes.partitions import Link, Sides, find_sides
from vizd.diagnosis.verdicts.phrases import DAY_MS, inflected, joined, shards_text
from vizd.diagnosis.verdicts.status import DEAD, LEFT, PARTITIONED, UNREACHABLE
from vizd.eventlog.marks import CLOSED, SILENT

__all__ = [
    "absence_clause",
    "have_same_values",
    "names_partition",
    "past_kind",
    "problem_clause",
    "sides_of",
    "subjects_clause",
    "times_text",
]

_RESTARTED = "restarted"
"""A kind that an absence has only in retrospect."""
_KINDS = (DEAD, UNREACHABLE, PARTITIONED, CLOSED, SILENT, _RESTARTED, LEFT)
"""The kinds of absences that have a clause, the worst first. A partition has no template: its links make the clause."""
_PRESENT_TEMPLATES = {
    DEAD: "{node} died",
    UNREACHABLE: "{node} [does|do] not answer",
    CLOSED: "{node} disconnected",
    SILENT: "{node} [sends|send] no data",
    LEFT: "{node} [has|have] left",
}
_PAST_TEMPLATES = {
    DEAD: "{node} died",
    UNREACHABLE: "{node} did not answer",
    SILENT: "{node} sent no data",
    _RESTARTED: "{node} restarted",
    LEFT: "{node} left",
}
_FORMS = r"\[[^\]]*\]"
"""Matches ``[is|are]`` as a whole, so that its bar does not count as that of ``_OPTIONAL``."""
_PLACEHOLDER = re.compile(r"\{(\w+)\}")
_OPTIONAL = re.compile(rf"<(?P<with_values>(?:[^<>|\[]|{_FORMS})*)\|(?P<without_values>(?:[^<>\[]|{_FORMS})*)>")
"""Matches ``<in {time}|>``: a text for problems that all have the same values, and one for those that differ."""
_MAX_CLAUSES = 3
"""A title lists at most this many sides, or groups of broken links."""
_MAX_TIMES = 3
"""A sentence lists at most this many times of day."""


def problem_clause(template: str, problems: Sequence[Problem], labels: Labels) -> str:
    """Fill in a template of ``Wording`` for some problems of one rule."""
    return subjects_clause(
        template,
        labels,
        nodes=nodes_of(problems),
        shards=shards_of(problems),
        values=problems[-1].values,
        are_values_shared=have_same_values(problems),
    )


def have_same_values(problems: Sequence[Problem]) -> bool:
    """Return whether some problems have values for placeholders, and all the same."""
    values = problems[-1].values
    return bool(values) and all(problem.values == values for problem in problems)


def subjects_clause(
    template: str,
    labels: Labels,
    *,
    nodes: Collection[int],
    shards: Collection[int],
    values: dict[str, str],
    are_values_shared: bool,
) -> str:
    """Fill in a template for some nodes and shards."""
    subjects = {"node": labels.text(nodes), "shard": shards_text(shards), "engine": labels.text(nodes)}
    if shards and nodes:
        subjects["engine"] = f"{subjects['shard']} on {subjects['node']}"
    # The forms in brackets agree with the nodes if the template names them, and else with the shards.
    is_about_nodes = "{node}" in template or not shards
    count = len(nodes) if is_about_nodes else len(shards)

    def choose_form(match: re.Match[str]) -> str:
        has_values = all(name in values or name in subjects for name in _PLACEHOLDER.findall(match["with_values"]))
        return match["with_values" if are_values_shared and has_values else "without_values"]

    template = _OPTIONAL.sub(choose_form, template)
    return inflected(template, count).format_map(values | subjects)


def times_text(times_ms: Collection[int], *, others_ms: Collection[int] = ()) -> str:
    """Return a text such as "14:31:58 and 14:32:23 UTC"; of many times, the first and the last.

    :param others_ms: the other times of the sentence. If all of them span a day or more, each time has its date.
    """
    all_seconds = [time_ms // 1_000 for time_ms in (*times_ms, *others_ms)]
    span_ms = (max(all_seconds) - min(all_seconds)) * 1_000
    seconds = sorted({time_ms // 1_000 for time_ms in times_ms})
    instants = [iso_time(second * 1_000).removesuffix("Z").split("T") for second in seconds]
    times = [f"{date} {clock}" if span_ms >= DAY_MS else clock for date, clock in instants]
    text = f"{times[0]} to {times[-1]}" if len(times) > _MAX_TIMES else joined(times)
    return f"{text} UTC"


def past_kind(absence: Absence) -> str:
    """Return the kind of an absence in retrospect, when it is known how it ended.

    An absence can have had several kinds. The first one below that fits is returned, and it is never ``CLOSED``.
    """
    came_back = absence.has_ended_as(BACK)
    if absence.has_been(LEFT):
        return LEFT
    # A process that has come back was not dead.
    if absence.has_been(DEAD) and not came_back:
        return DEAD
    if absence.has_ended_as(NEW_PROCESS) and absence.has_been(CLOSED):
        return _RESTARTED
    # It has reported others, so it was running all the time.
    if came_back and absence.has_own_reports:
        return PARTITIONED
    # A suspicion has no milestone after a partition.
    was_missed_by_swim = absence.kind == SUSPECTED or any(map(absence.has_been, (DEAD, UNREACHABLE, SUSPECTED)))
    # It first looked partitioned, and then sent no data either. A frozen process looks like this.
    was_silent_in_partition = absence.has_been(PARTITIONED) and absence.has_been(SILENT)
    if was_missed_by_swim or was_silent_in_partition:
        return UNREACHABLE
    # Its stream has stayed open, so the node was running.
    if absence.has_been(PARTITIONED) and not absence.has_been(CLOSED):
        return PARTITIONED
    # Only the lack of data is certain, also if its stream was closed: no new process has shown a restart.
    return SILENT


def sides_of(links: Collection[Link]) -> Sides:
    """Return the sides that these links divide their nodes into; empty unless each side reports another one."""
    return _sides_of(frozenset(links))


@lru_cache(maxsize=1)
def _sides_of(links: frozenset[Link]) -> Sides:
    """The result is cached, because one description asks several times about thousands of links."""
    nodes = {node for link in links for node in link}
    return find_sides(nodes, links)


def absence_clause(absences: Sequence[Absence], links: Collection[Link], labels: Labels, *, is_past: bool) -> str:
    """Return what is, or was, the matter with some nodes, such as "node 2 died; node 3 sends no data".

    :param links: the broken links of the partitioned ones.
    """
    absent_nodes = {absence.node for absence in absences}
    # A number can have passed to a process with another name, which has not failed.
    labels = labels.with_labels({each.node: each.label for each in absences if each.end and each.label})
    if is_past and len(absent_nodes) > 1 and _is_rolling_restart(absences):
        return labels.clause("{node} restarted in turn", absent_nodes)

    templates = _PAST_TEMPLATES if is_past else _PRESENT_TEMPLATES
    clauses = []
    for kind, nodes in _nodes_by_worst_kind(absences, is_past=is_past).items():
        if kind == PARTITIONED:
            clauses.append(_partition_clause(nodes, links, labels, is_past=is_past))
        else:
            clauses.append(labels.clause(templates[kind], nodes))
    return "; ".join(clauses)


def names_partition(absences: Sequence[Absence], *, is_past: bool) -> bool:
    """Return whether ``absence_clause`` says that nodes can't reach each other."""
    return PARTITIONED in _nodes_by_worst_kind(absences, is_past=is_past)


def _is_rolling_restart(absences: Sequence[Absence]) -> bool:
    """Return whether the absences are restarts of which each has ended before the next one."""
    # The times of merged absences are not known any more.
    if any(absence.count > 1 for absence in absences):
        return False
    in_order = sorted(absences, key=lambda absence: absence.since_ms)
    are_consecutive = all(earlier.end and earlier.end.at_ms <= later.since_ms for earlier, later in pairwise(in_order))
    # A crash is no part of a planned restart, so all nodes must have left in order, or none.
    are_alike = len({absence.has_been(LEFT) for absence in absences}) == 1
    return are_consecutive and are_alike and all(absence.is_restart for absence in absences)


def _nodes_by_worst_kind(absences: Iterable[Absence], *, is_past: bool) -> dict[str, set[int]]:
    """Return the nodes of some absences by ``_KINDS``, in that order. A node with several counts only for the worst."""
    nodes_by_kind: dict[str, set[int]] = {}
    for absence in absences:
        kind = past_kind(absence) if is_past else absence.kind
        if kind == SUSPECTED:
            kind = UNREACHABLE
        nodes_by_kind.setdefault(kind, set()).add(absence.node)

    nodes_by_worst_kind = {}
    counted: set[int] = set()
    for kind in _KINDS:
        nodes = nodes_by_kind.get(kind, set()) - counted
        if nodes:
            nodes_by_worst_kind[kind] = nodes
            counted |= nodes
    return nodes_by_worst_kind


def _partition_clause(nodes: set[int], links: Collection[Link], labels: Labels, *, is_past: bool) -> str:
    """Return who can't reach whom: by sides if there are some, else by links, and else without details."""
    cannot = "could not" if is_past else "can't"
    partitioned = "the cluster was partitioned" if is_past else "the cluster is partitioned"
    sides = sorted(sides_of(links), key=len)
    if len(sides) == 2:
        smaller, larger = sides
        return f"{partitioned}: {labels.text(smaller)} {cannot} reach {labels.text(larger)}"
    if sides and all(len(side) == 1 for side in sides):
        isolated = [side[0] for side in sides]
        return f"{partitioned}: {labels.text(isolated)} {cannot} reach each other"
    if sides:
        clause = f"{partitioned} into {len(sides):,} sides"
        if len(sides) <= _MAX_CLAUSES:
            clause += ": " + "; ".join(map(labels.text, sides))
        return clause

    groups = _group_links(links)
    if 0 < len(groups) <= _MAX_CLAUSES:
        clauses = (f"{labels.text(reporters)} {cannot} reach {labels.text(missed)}" for reporters, missed in groups)
        return "; ".join(clauses)
    if is_past:
        return labels.clause("{node} lost contact with other nodes", nodes)
    return labels.clause("{node} [has|have] lost contact with other nodes", nodes)


def _group_links(links: Collection[Link]) -> list[tuple[Collection[int], Collection[int]]]:
    """Return broken links as groups of nodes, each with the nodes that they can't reach."""
    all_reporters = {reporter for reporter, _ in links}
    all_missed = {node for _, node in links}
    # Swim needs some seconds to report all broken links. If it has reported most, the others are taken as broken, too.
    has_most_pairs = 2 * len(links) > len(all_reporters) * len(all_missed)
    if all_reporters.isdisjoint(all_missed) and has_most_pairs:
        return [(all_reporters, all_missed)]

    missed_by_reporter: dict[int, list[int]] = {}
    for reporter, node in sorted(links):
        missed_by_reporter.setdefault(reporter, []).append(node)
    reporters_by_missed: dict[tuple[int, ...], list[int]] = {}
    for reporter, missed in missed_by_reporter.items():
        reporters_by_missed.setdefault(tuple(missed), []).append(reporter)
    return [(reporters, missed) for missed, reporters in reporters_by_missed.items()]
