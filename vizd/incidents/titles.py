"""The title of an incident and its second sentence: while its problems last, and after they have ended."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from vizd.eventlog.window import CLOSED, SILENT
from vizd.incidents.absences import Absence, current_links
from vizd.incidents.cause import Cause
from vizd.incidents.effects import AffectedShards
from vizd.incidents.record import CAUSES, RULES_BY_NAME, Problem, Record
from vizd.incidents.sentences import absence_clause, past_kind, problem_clause, sides_of
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.phrases import Labels, duration_text, inflected, shard_count
from vizd.verdicts.reports import Link, Sides
from vizd.verdicts.status import DEAD, LEFT, PARTITIONED, UNOPENED_REASONS, UNREACHABLE

__all__ = ["Text", "past_text", "present_text", "recovery_text"]

_DOUBTS: Mapping[str, str] = {
    UNREACHABLE: "[it is|they are] down, frozen or cut off",
    CLOSED: "[it has|they have] not come back",
    SILENT: "[it|they] may still work",
}
"""What is known about nodes that send no data, by the kind of their absence."""
_STEADY_LINKS_MS = 5_000
"""Broken links that stay the same for this time are the partition. Swim needs as long to report all of them."""


class Text(NamedTuple):
    """The sentences about an incident, as clauses.

    :ivar since_ms: when the problem in the title began.
    :ivar absences: those that the title describes.
    :ivar lasted_ms: how long that problem lasted; 0 if it lasts, or has no single duration.
    :ivar suffix: the end of the title, which the summary does not repeat.
    :ivar is_notable: ``rest`` matters even after the end.
    """

    title: str
    rest: Sequence[str]
    since_ms: int
    absences: Sequence[Absence] = ()
    sides: Sides = ()
    lasted_ms: int = 0
    suffix: str = ""
    is_notable: bool = False


def _is_about_absences(cause: Cause, absences: Sequence[Absence], sides: Sides) -> bool:
    rule = RULES_BY_NAME[cause.rule]
    is_explained = rule.is_absence or rule.is_outage or (rule.is_sign_of_partition and bool(sides))
    if rule.explains_absence:
        return bool(_unexplained(absences, cause.problems))
    return bool(absences) and is_explained


def _unexplained(absences: Sequence[Absence], problems: Sequence[Problem]) -> list[Absence]:
    explained = {each.node for each in problems if each.traits.explains_absence}
    return [each for each in absences if each.node not in explained]


def _failures_clause(
    cause: Cause, absences: Sequence[Absence], links: Collection[Link], labels: Labels, *, is_past: bool
) -> str:
    """Return all that is wrong with nodes, such as "node 2 died; fsyncs have stopped on node 3"."""
    clauses = [absence_clause(absences, links, labels, is_past=is_past)]
    away = {each.node for each in absences}
    by_rule: dict[str, list[Problem]] = {}
    for each in cause.problems:
        if (each.traits.explains_absence or each.traits.stops_node) and each.node not in away:
            by_rule.setdefault(each.rule, []).append(each)
    for name in sorted(by_rule, key=CAUSES.index):
        wording = RULES_BY_NAME[name].wording
        clauses.append(problem_clause(wording.ended if is_past else wording.title, by_rule[name], labels))
    return "; ".join(clauses)


# While a problem lasts.


def present_text(cluster: Cluster, cause: Cause, affected: AffectedShards) -> Text:
    """Return the sentences about the problems that last."""
    # A node that has left in order is worth a word only if shards miss it.
    absences = [each for each in cause.absences if each.kind != LEFT or affected.clause()]
    links = current_links(cluster.members, absences)
    if _is_about_absences(cause, absences, sides_of(links)):
        return _present_absences(cluster, cause, _unexplained(absences, cause.problems), links, affected)
    problems = [each for each in cause.problems if each.rule == cause.rule]
    if RULES_BY_NAME[cause.rule].is_outage:
        return _present_outage(cluster, problems, affected)
    return _present_problems(cluster, problems, affected)


def _present_absences(
    cluster: Cluster, cause: Cause, absences: Sequence[Absence], links: Collection[Link], affected: AffectedShards
) -> Text:
    title = _failures_clause(cause, absences, links, cluster.members.labels, is_past=False)
    dead = [each for each in absences if each.kind in (DEAD, UNREACHABLE)]
    since_ms = max(each.began_ms for each in dead or absences)
    rest = _absence_rest(cluster, absences, links, affected)
    if ";" in title:  # It would not be clear which nodes a sentence with "they" is about.
        rest = rest[-1:]
    return Text(title, rest, since_ms, absences, sides_of(links))


def _absence_rest(
    cluster: Cluster, absences: Sequence[Absence], links: Collection[Link], affected: AffectedShards
) -> list[str]:
    """Return what is known about nodes that are away. The last clause is about their shards."""
    if affected.stopped:
        return [affected.clause()]
    if affected.at_risk:
        # "They may still work" would take back what the stake says.
        doubt = _doubt(absences) if all(each.kind != SILENT for each in absences) else ""
        return [doubt, affected.clause()]
    shards = affected.clause() or _new_leaders(cluster, absences)
    # Nodes that only seem partitioned may be frozen, and their shards about to notice it.
    if not shards and not links and cluster.statuses.count_shards("yes") == len(cluster.statuses.shards) > 0:
        shards = "all shards take writes"
    if {each.node for each in absences} <= cluster.members.unwatched and all(each.kind == SILENT for each in absences):
        return [inflected("check that --watch has [its address|their addresses]", len(absences)), shards]
    if not all(cluster.members.is_still_reached(each.node) for each in absences):
        return [_doubt(absences), shards]
    if affected.unseen:
        shards = shard_count("{shards} that the daemon can't see probably [takes|take] writes", len(affected.unseen))
    return [inflected("the other nodes still reach [it|them]", len(absences)), shards]


def _doubt(absences: Sequence[Absence]) -> str:
    """Return what is not known about nodes that send no data."""
    first, *others = {each.kind for each in absences}
    return "" if others else inflected(_DOUBTS.get(first, ""), len(absences))


def _present_outage(cluster: Cluster, problems: Sequence[Problem], affected: AffectedShards) -> Text:
    """Return the sentences about shards without writes, for which no cause is known."""
    rule = problems[0].traits
    of_stake = set(affected.stopped if rule.writes_reason else affected.at_risk)
    current = [each for each in problems if each.shard in of_stake]
    template = rule.wording.title if current else rule.wording.ended
    rest = affected.clause()
    if current and rule.writes_reason == "no-leader" and _is_no_shard_led(cluster):
        template = "no shard has a leader"
    elif len(current) == len(affected.stopped) + len(affected.at_risk) > 0:
        # The title has counted them.
        rest = inflected("[it takes|they take] no writes", len(current)) if rule.writes_reason else ""
    described = current or problems
    title = problem_clause(template, described, cluster.members.labels)
    return Text(title, [rest], min(each.from_ms for each in described))


def _is_no_shard_led(cluster: Cluster) -> bool:
    """Return whether there are several shards, and each has no leader or is open on too few nodes to have one."""
    statuses = cluster.statuses
    leaderless = sum(statuses.shards_by_reason[reason] for reason in ("no-leader", *UNOPENED_REASONS))
    return leaderless == len(statuses.shards) > 1


def _present_problems(cluster: Cluster, problems: Sequence[Problem], affected: AffectedShards) -> Text:
    labels = cluster.members.labels
    rule = problems[0].traits
    if all(each.has_ceased for each in problems):
        title = problem_clause(rule.wording.ended, problems, labels)
        detail = ""
    else:
        title = problem_clause(rule.wording.title, problems, labels)
        detail = problem_clause(rule.wording.rest, problems, labels)
    if affected.stopped:
        rest = [affected.clause()]
    elif rule.stops_engine:  # The title says more about these shards than that they are at risk.
        rest = [detail]
    else:
        rest = [detail, affected.clause()]
    return Text(title, rest, min(each.from_ms for each in problems))


def recovery_text(past: Text, affected: AffectedShards) -> Text:
    """Return the sentences for the time in which the cause has ended, and its shards have not recovered yet."""
    return Text(
        past.title,
        ["this has ended, and the shards have to recover", affected.clause()],
        past.since_ms,
        sides=past.sides,
    )


def _new_leaders(cluster: Cluster, absences: Sequence[Absence], *, is_past: bool = False) -> str:
    """Return how many shards have elected other leaders in place of these nodes; an empty string if none has."""
    count = len(set().union(*(each.new_leaders for each in absences)))
    if not count:
        return ""
    nodes = {each.node for each in absences}
    owner = inflected("[its|their]", len(nodes))
    if is_past or any(cluster.statuses.shards_by_leader[node] for node in nodes):
        shards = f"{count:,} of {owner} shards"
    else:
        shards = f"{owner} {count:,} shards" if count > 1 else f"{owner} shard"
    return inflected(f"{shards} {'got' if is_past else '[has|have]'} [a new leader|new leaders]", count)


# After the problems have ended.


def past_text(cluster: Cluster, record: Record, cause: Cause, impact: Sequence[str], ended_ms: int) -> Text:
    """Return the sentences in retrospect.

    :param impact: the clauses about the writes.
    """
    labels = cluster.members.labels
    links = _past_links(record, cause.absences)
    if _is_about_absences(cause, cause.absences, sides_of(links)):
        return _past_absences(cluster, cause, links, impact, ended_ms)
    problems = [each for each in cause.problems if each.rule == cause.rule]
    wording = RULES_BY_NAME[cause.rule].wording
    longest = max(problems, key=lambda each: (each.to_ms or ended_ms) - each.from_ms)
    return Text(
        title=problem_clause(wording.ended, problems, labels),
        rest=impact or [problem_clause(wording.ended_rest, problems, labels)],
        since_ms=longest.from_ms,
        lasted_ms=(longest.to_ms or ended_ms) - longest.from_ms,
        is_notable=bool(impact),
    )


def _past_links(record: Record, absences: Sequence[Absence]) -> Collection[Link]:
    partitioned = [each for each in absences if past_kind(each) == PARTITIONED]
    longest, longest_ms = record.longest_links
    if partitioned and longest_ms >= _STEADY_LINKS_MS and sides_of(longest):
        return longest
    # Nodes that sent no data have delivered their reports afterwards.
    links = set[Link]().union(*(each.links for each in partitioned))
    if sides_of(links) and not any(reporter == each.node for each in absences for reporter, _ in each.links):
        return ()  # These nodes were missed one after another. No node missed others while it was missed itself.
    return links


def _past_absences(
    cluster: Cluster, cause: Cause, links: Collection[Link], impact: Sequence[str], ended_ms: int
) -> Text:
    absences = _unexplained(cause.absences, cause.problems)

    def length_ms(absence: Absence) -> int:
        return (absence.end.at_ms if absence.end else ended_ms) - absence.began_ms

    dead = [each for each in absences if past_kind(each) == DEAD]
    longest = max(dead or absences, key=length_ms)
    removals = list(_removals(cluster, absences))
    are_restarts = len(absences) > 1 and all(each.is_restart for each in absences)
    lasted_ms = 0 if removals or are_restarts else length_ms(longest)
    title = _failures_clause(cause, absences, links, cluster.members.labels, is_past=True)
    # "Did not answer" and "sent no data" are incomplete without their duration.
    needs_length = len(absences) == 1 and past_kind(longest) in (UNREACHABLE, SILENT) and ";" not in title
    return Text(
        title=title,
        rest=[*(impact or [_new_leaders(cluster, absences, is_past=True)]), *removals],
        since_ms=longest.since_ms,
        absences=absences,
        sides=sides_of(links),
        lasted_ms=lasted_ms,
        suffix=f" for {duration_text(lasted_ms)}" if needs_length and lasted_ms >= 1_000 else "",
        is_notable=bool(removals or impact),
    )


def _removals(cluster: Cluster, absences: Sequence[Absence]) -> Iterator[str]:
    """Yield which nodes have not come back, and are no members any more."""
    away = duration_text(cluster.members.forget_after_ms)
    for kind, template in (
        ("forgotten", "an operator has removed {node} from the members"),
        ("expired", f"{{node}} [has|have] sent no data for {away}, and [is|are] no longer counted"),
    ):
        if nodes := {each.node for each in absences if each.end and each.end.kind == kind}:
            yield cluster.members.labels.clause(template, nodes)
