"""The title of an incident and the sentences after it: while its problems last, and after they have ended.

If absences of nodes explain the incident, the title names these nodes. Otherwise it has the wording of the rule that is
its cause. What follows says what this means for writes. In a template, ``[it is|they are]`` has the forms for one
subject and for several.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from vizd.diagnosis.findings.rule import Rule
from vizd.diagnosis.findings.rules.publisher_streams import NodeMissing
from vizd.diagnosis.incidents.incident import Impact
from vizd.diagnosis.incidents.text.affected import AffectedShards
from vizd.diagnosis.incidents.text.cause import Cause
from vizd.diagnosis.incidents.text.sentences import (
    absence_clause,
    have_same_values,
    names_partition,
    past_kind,
    problem_clause,
    sides_of,
)
from vizd.diagnosis.incidents.tracking.absence import EXPIRED, REMOVED, SUSPECTED, Absence
from vizd.diagnosis.incidents.tracking.absences import current_links
from vizd.diagnosis.incidents.tracking.problem import RULES_BY_NAME, Problem, group_by_rule, nodes_of, start_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.labels import Labels
from vizd.diagnosis.verdicts.nodes.partitions import Link, Sides
from vizd.diagnosis.verdicts.phrases import MAX_LISTED, duration_text, inflected, shard_count, upper_bound_text
from vizd.diagnosis.verdicts.status import DEAD, LEFT, PARTITIONED, UNOPENED_REASONS, UNREACHABLE
from vizd.diagnosis.verdicts.timings import LONGEST_SUSPECTING_MS, USUAL_CONFIRMING_MS
from vizd.eventlog.marks import CLOSED, SILENT

__all__ = ["Text", "past_text", "present_text", "recovery_text", "recurrence_clause"]

_DOUBTS: Mapping[str, str] = {
    UNREACHABLE: "{they} [is|are] down, frozen or cut off",
    CLOSED: "{they} [has|have] not come back",
    SILENT: "{they} may still work",
}
"""What may be the matter with nodes that send no data, by the kind of their absence. ``_Title`` fills in the nodes."""
_MIN_DURATION_MS = 1_000
"""A shorter duration would read as "0 s"."""
_STEADY_LINKS_MS = USUAL_CONFIRMING_MS
"""Broken links that stay the same for this time are the partition. Swim needs as long to report all of them."""


class Text(NamedTuple):
    """The sentences about an incident, as clauses.

    :ivar rest: the clauses after the title. Empty ones are skipped.
    :ivar since_ms: when the problem in the title started.
    :ivar absences: those that the title describes.
    :ivar lasted_ms: how long that problem lasted; 0 if it lasts, or has no single duration.
    :ivar suffix: a duration at the end of the title. The summary leaves it out, because it says how long it lasted.
    :ivar is_notable: the summary repeats ``rest`` when it names this as the last incident.
    :ivar about_writes: the title or the clause of ``rest`` that says which shards take no writes now, if one does.
    :ivar past_title: the title in the past tense, if it is only about partitioned nodes.
    """

    title: str
    rest: Sequence[str]
    since_ms: int
    absences: Sequence[Absence] = ()
    sides: Sides = ()
    lasted_ms: int = 0
    suffix: str = ""
    is_notable: bool = False
    about_writes: str = ""
    past_title: str = ""


class _Title(NamedTuple):
    """A title about absences, and what the sentences after it need to refer to its absent nodes.

    :ivar nodes: the absent nodes.
    :ivar is_one_fact: it has a single clause about these nodes.
    :ivar names_others: it also names other nodes or a broken link, so a pronoun could point at the wrong node.
    """

    clause: str
    nodes: Collection[int]
    is_one_fact: bool
    names_others: bool

    def refer(self, template: str, labels: Labels) -> str:
        """Fill in a template in which ``{they}``, ``{them}`` or ``{their addresses}`` refers to the absent nodes."""
        if self.names_others:
            names = labels.text(self.nodes)
            words = {"they": names, "them": names, "their addresses": f"the [address|addresses] of {names}"}
        else:
            words = {"they": "[it|they]", "them": "[it|them]", "their addresses": "[its address|their addresses]"}
        return inflected(template.format_map(words), len(self.nodes))


# For both tenses.


def _is_about_absences(cause: Cause, absences: Sequence[Absence], sides: Sides) -> bool:
    """Return whether the title names the absences, and not the rule that is the cause."""
    rule = RULES_BY_NAME[cause.rule]
    if rule.traits.explains_absence:
        return bool(_unexplained(absences, cause.problems))
    follows_from_partition = rule.traits.is_sign_of_partition and bool(sides)
    follows_from_absences = rule.traits.is_absence or rule.traits.is_outage or follows_from_partition
    return bool(absences) and follows_from_absences


def _unexplained(absences: Sequence[Absence], problems: Sequence[Problem]) -> list[Absence]:
    """Return the absences without those that a problem describes better, such as a restart loop."""
    explained_nodes = {problem.node for problem in problems if problem.traits.explains_absence}
    return [absence for absence in absences if absence.node not in explained_nodes]


def _failures_title(
    cause: Cause, absences: Sequence[Absence], links: Collection[Link], labels: Labels, *, is_past: bool
) -> _Title:
    """Return all that is wrong with nodes, such as "node 2 died; fsyncs have stopped on node 3"."""
    absent_nodes = {absence.node for absence in absences}
    other_failures = [
        problem
        for problem in cause.problems
        if (problem.traits.explains_absence or problem.is_failure_of_storage) and problem.node not in absent_nodes
    ]
    about_absences = absence_clause(absences, links, labels, is_past=is_past)
    about_others = []
    for rule, problems in group_by_rule(other_failures):
        template = rule.wording.ended if is_past else rule.wording.title
        about_others.append(problem_clause(template, problems, labels))
    if not is_past:
        about_others += _forecast_clauses(cause, labels)
    return _Title(
        clause="; ".join([about_absences, *about_others]),
        nodes=absent_nodes,
        is_one_fact=not _has_several_clauses(about_absences),
        names_others=bool(about_others) or names_partition(absences, is_past=is_past),
    )


def _forecast_clauses(cause: Cause, labels: Labels) -> Iterator[str]:
    """Yield which disks are running out, except those of nodes that are away or whose storage has failed already.

    Such a disk can be the only reason for a page, which would otherwise name only the absent nodes.
    """
    absent_nodes = {absence.node for absence in cause.absences}
    failed_nodes = nodes_of(problem for problem in cause.problems if problem.is_failure_of_storage)
    left_out = absent_nodes | failed_nodes
    forecasts = [problem for problem in cause.problems if problem.traits.is_forecast and problem.node not in left_out]
    for rule, problems in group_by_rule(forecasts):
        # A problem lasts for some seconds after its disk has space again.
        current = [problem for problem in problems if not problem.has_ceased]
        template = rule.wording.title if current else rule.wording.ended
        yield problem_clause(template, current or problems, labels)


def _has_several_clauses(title: str) -> bool:
    """Return whether a title lists several facts. Only these lists have a semicolon: no label of a node has one."""
    return ";" in title


def _new_leaders_clause(cluster: Cluster, absences: Sequence[Absence], title: _Title, *, is_past: bool) -> str:
    """Return how many shards have elected other leaders in place of these nodes; an empty string if none has."""
    count = len({shard for absence in absences for shard in absence.new_leaders})
    if not count:
        return ""
    owner = inflected("[its|their]", len(title.nodes))
    if title.names_others:
        # The names of the owners would be long, and would include nodes that led nothing.
        shards = shard_count("{shards}", count)
    elif is_past or any(cluster.statuses.shards_by_leader[node] for node in title.nodes):
        shards = f"{count:,} of {owner} shards"
    elif count > 1:
        shards = f"{owner} {count:,} shards"
    else:
        shards = f"{owner} shard"
    verb = "got" if is_past else "[has|have]"
    return inflected(f"{shards} {verb} [a new leader|new leaders]", count)


# While a problem lasts.


def present_text(cluster: Cluster, cause: Cause, affected: AffectedShards) -> Text:
    """Return the sentences about the problems that last."""
    # A node that has left in order is worth a word only if shards miss it.
    absences = [absence for absence in cause.absences if absence.kind != LEFT or affected.is_any_in_doubt]
    links = current_links(cluster.members, absences)
    if _is_about_absences(cause, absences, sides_of(links)):
        return _present_absences(cluster, cause, _unexplained(absences, cause.problems), links, affected)
    rule = RULES_BY_NAME[cause.rule]
    problems = [problem for problem in cause.problems if problem.rule == cause.rule]
    if rule.traits.is_outage:
        return _present_outage(cluster, rule, problems, affected)
    text = _present_problems(cluster.members.labels, rule, problems, affected)
    if not rule.traits.is_of_missing_node:
        return text
    further = _further_nodes(cause, problems, cluster.members.labels, is_past=False)
    return text._replace(title="; ".join([text.title, *further]))


def _further_nodes(cause: Cause, named: Sequence[Problem], labels: Labels, *, is_past: bool) -> Iterator[str]:
    """Yield the clauses about the other nodes that are down, for a title that names some by the wording of a rule."""
    named_nodes = nodes_of(named)
    for rule, problems in group_by_rule(each for each in cause.problems if each.traits.explains_absence):
        further = [problem for problem in problems if problem.node not in named_nodes]
        named_nodes |= nodes_of(further)
        if further:
            yield problem_clause(rule.wording.ended if is_past else rule.wording.title, further, labels)
    absences = [
        each for each in cause.absences if each.node not in named_nodes and each.kind not in (PARTITIONED, LEFT)
    ]
    if absences:
        yield absence_clause(absences, (), labels, is_past=is_past)


def _present_absences(
    cluster: Cluster, cause: Cause, absences: Sequence[Absence], links: Collection[Link], affected: AffectedShards
) -> Text:
    """Return the sentences about nodes that are away."""
    labels = cluster.members.labels
    title = _failures_title(cause, absences, links, labels, is_past=False)
    # The title is true since the last of its nodes failed. Gossip can add a mere suspicion at any time.
    failed = [absence for absence in absences if absence.kind not in (PARTITIONED, LEFT)]
    since_ms = max(absence.failed_ms for absence in failed or absences)
    rest = [_shards_clause(cluster, absences, title, links, affected), _report_age_clause(cluster, links)]
    # Nodes that are away in different ways get no common sentence.
    if title.is_one_fact:
        rest.insert(0, title.refer(_nodes_template(cluster, absences, affected), labels))
    text = Text(title.clause, rest, since_ms, absences=absences, sides=sides_of(links), about_writes=affected.clause())
    if all(absence.was_only_partitioned for absence in absences):
        return text._replace(past_title=absence_clause(absences, links, labels, is_past=True))
    return text


def _report_age_clause(cluster: Cluster, links: Collection[Link]) -> str:
    """Return how old the evidence of a partition is, if no writes could show its end. Swim may never report that."""
    if not links or cluster.shards.disks.writing_nodes():
        return ""
    reported_ms = max(cluster.members.reports.about(node)[reporter].since_ms for reporter, node in links)
    minutes = (cluster.time.now_ms - reported_ms) // 60_000
    # Each change of the text is a version of the incident.
    age_ms = (minutes if minutes < 60 else minutes - minutes % 60) * 60_000
    return f"the last report of this is {duration_text(age_ms)} old, and no writes confirm it" if age_ms else ""


def _nodes_template(cluster: Cluster, absences: Sequence[Absence], affected: AffectedShards) -> str:
    """Return what else is known about nodes that are away, for ``_Title.refer``; empty if there is nothing useful."""
    if all(absence.kind == DEAD and cluster.members.is_talking(absence.node) for absence in absences):
        return "a new process of {them} has connected, and does not work yet"
    if affected.stopped:
        return ""
    if affected.at_risk:
        # "They may still work" would take back what the clause about the shards says.
        is_any_silent = any(absence.kind == SILENT for absence in absences)
        return "" if is_any_silent else _doubt_template(absences)
    if _are_unwatched(cluster, absences):
        return "check that --watch has {their addresses}"
    if _are_followed(cluster, absences):
        return "the other nodes still reach {them}"
    # The silence of Swim does not show that a node is reached.
    if all(cluster.members.is_still_reached(absence.node) for absence in absences):
        return "no node reports {them} missing"
    return _doubt_template(absences)


def _shards_clause(
    cluster: Cluster, absences: Sequence[Absence], title: _Title, links: Collection[Link], affected: AffectedShards
) -> str:
    """Return what it means for the shards that nodes are away; an empty string if nothing can be said yet."""
    if affected.stopped or affected.at_risk:
        return affected.clause()
    if affected.unseen and _are_followed(cluster, absences) and not _are_unwatched(cluster, absences):
        return shard_count("{shards} that the daemon can't see probably [takes|take] writes", len(affected.unseen))
    clause = affected.clause() or _new_leaders_clause(cluster, absences, title, is_past=False)
    # Nodes that only seem partitioned may be frozen, and their shards about to notice it.
    if not clause and not links and not affected.recurring and _do_all_shards_work(cluster):
        return "all shards have a leader" if cluster.shards.has_unproven_writes else "all shards take writes"
    return clause


def _are_unwatched(cluster: Cluster, absences: Sequence[Absence]) -> bool:
    """Return whether the nodes may send no data only because no watcher has their addresses."""
    unwatched = cluster.members.unwatched
    return all(absence.kind == SILENT and absence.node in unwatched for absence in absences)


def _are_followed(cluster: Cluster, absences: Sequence[Absence]) -> bool:
    members = cluster.members
    return all(members.is_still_reached(absence.node) and members[absence.node].followed_ms for absence in absences)


def _do_all_shards_work(cluster: Cluster) -> bool:
    statuses = cluster.statuses
    working = statuses.count_shards("yes") + statuses.shards_by_reason["quiet"]
    return 0 < working == len(statuses.shards)


def _doubt_template(absences: Sequence[Absence]) -> str:
    """Return what may be the matter with nodes that send no data; an empty string unless it is the same for all."""
    kinds = {absence.kind for absence in absences}
    if len(kinds) > 1:
        return ""
    return _DOUBTS.get(kinds.pop(), "")


def _present_outage(cluster: Cluster, rule: type[Rule], problems: Sequence[Problem], affected: AffectedShards) -> Text:
    """Return the sentences about shards without writes, for which no cause is known."""
    labels = cluster.members.labels
    shards = set(affected.stopped) if rule.traits.writes_reason else set(affected.at_risk)
    current = [problem for problem in problems if problem.shard in shards]
    rest = affected.clause()
    if not current:
        # The verdicts have changed, but the problems last until their shards are known to take writes.
        return Text(problem_clause(rule.wording.ended, problems, labels), [rest], start_of(problems), about_writes=rest)

    template = rule.wording.title
    if rule.traits.writes_reason == "no-leader" and _is_no_shard_led(cluster):
        template = "no shard has a leader"
    elif len(current) == len(affected.stopped) + len(affected.at_risk):
        # The title has counted all affected shards.
        rest = inflected("[it takes|they take] no writes", len(current)) if rule.traits.writes_reason else ""
    title = problem_clause(template, current, labels)
    return Text(title, [rest], start_of(current), about_writes=rest or title)


def _is_no_shard_led(cluster: Cluster) -> bool:
    """Return whether there are several shards, and each has no leader or is open on too few nodes to have one."""
    statuses = cluster.statuses
    total = len(statuses.shards)
    leaderless = sum(statuses.shards_by_reason[reason] for reason in ("no-leader", *UNOPENED_REASONS))
    return total > 1 and leaderless == total


def _present_problems(labels: Labels, rule: type[Rule], problems: Sequence[Problem], affected: AffectedShards) -> Text:
    """Return the sentences about problems of one rule, in its own wording."""
    if all(problem.has_ceased for problem in problems):
        title = problem_clause(rule.wording.ended, problems, labels)
        detail = ""
    else:
        title = problem_clause(rule.wording.title, problems, labels)
        detail = problem_clause(rule.wording.rest, problems, labels)
        if rule.wording.rest_of_each and not have_same_values(problems):
            clauses = [problem_clause(rule.wording.rest_of_each, [each], labels) for each in problems[:MAX_LISTED]]
            detail = "; ".join(filter(None, clauses))

    if affected.stopped:
        rest = [affected.clause()]
    elif rule.stops_engine:
        # The title says more about these shards than that they are at risk.
        rest = [detail]
    else:
        rest = [detail, affected.clause()]
    return Text(title, rest, start_of(problems), about_writes=affected.clause())


def recovery_text(cluster: Cluster, past: Text, affected: AffectedShards) -> Text:
    """Return the sentences for the time in which the cause has ended, and its shards have not recovered yet."""
    rest = [affected.clause()]
    nodes = {absence.node for absence in past.absences}
    # A cause that keeps returning has only paused.
    if not affected.recurring:
        rest.insert(0, "this has ended, and the shards have to recover")
    elif nodes and all(map(cluster.members.is_up, nodes)) and not affected.clause():
        rest.insert(0, cluster.members.labels.clause("{node} [is|are] up again", nodes))
    return Text(past.title, rest, past.since_ms, sides=past.sides, about_writes=affected.clause())


def recurrence_clause(cause: Cause, affected: AffectedShards, impact: Impact) -> str:
    """Return that a fault keeps returning; an empty string if it does not."""
    if affected.recurring and not impact.is_only_possible:
        return shard_count("writes to {shards} keep stopping", len(affected.recurring))
    if any(problem.is_recurring and problem.rule == cause.rule for problem in cause.problems):
        return "this keeps happening"
    return ""


# After the problems have ended.


def past_text(cluster: Cluster, record: Record, cause: Cause, *, impact: Sequence[str], ended_ms: int) -> Text:
    """Return the sentences in retrospect.

    :param impact: the clauses about the writes.
    :param ended_ms: counts as the end of problems and absences that last.
    """
    impact = [*impact, *_unconnected_clauses(cluster, record)]
    links = _past_links(record, cause.absences)
    if _is_about_absences(cause, cause.absences, sides_of(links)):
        return _past_absences(cluster, cause, links, impact, ended_ms)

    def length_ms(problem: Problem) -> int:
        return (problem.to_ms or ended_ms) - problem.from_ms

    labels = cluster.members.labels
    problems = [problem for problem in cause.problems if problem.rule == cause.rule]
    wording = RULES_BY_NAME[cause.rule].wording
    longest = max(problems, key=length_ms)
    rest = wording.over if all(problem.has_kept_data for problem in problems) else wording.ended_rest
    title = problem_clause(wording.ended, problems, labels)
    if RULES_BY_NAME[cause.rule].traits.is_displacement:
        title = "; ".join([title, *_further_nodes(cause, problems, labels, is_past=True)])
    return Text(
        title=title,
        rest=impact or [problem_clause(rest, problems, labels)],
        since_ms=longest.from_ms,
        lasted_ms=length_ms(longest),
        is_notable=bool(impact),
    )


def _unconnected_clauses(cluster: Cluster, record: Record) -> Iterator[str]:
    """Yield which missing nodes have still not connected. The past tense alone would suggest that they have."""
    members = cluster.members
    ended = [problem for problem in record.problems if problem.rule == NodeMissing.name and problem.to_ms]
    unconnected = [node for node in nodes_of(ended) & members.unpublished if members[node].address is None]
    if unconnected:
        template = "{node} [has|have] never sent data, and the daemon no longer expects any"
        yield members.labels.clause(template, unconnected)


def _past_links(record: Record, absences: Sequence[Absence]) -> Collection[Link]:
    """Return the broken links that describe a partition in retrospect."""
    partitioned = [absence for absence in absences if past_kind(absence) == PARTITIONED]
    steadiest = record.steadiest_links
    if partitioned and steadiest.lasted_ms >= _STEADY_LINKS_MS and sides_of(steadiest.links):
        return steadiest.links
    # Nodes that sent no data have delivered their reports afterwards.
    links = {link for absence in partitioned for link in absence.links}
    # If no node missed others while it was missed itself, they were missed one after another, and had no sides.
    if sides_of(links) and not any(absence.has_own_reports for absence in absences):
        return ()
    return links


def _past_absences(
    cluster: Cluster, cause: Cause, links: Collection[Link], impact: Sequence[str], ended_ms: int
) -> Text:
    """Return the sentences about nodes that were away."""

    def length_ms(absence: Absence) -> int:
        return absence.end_ms(ended_ms) - absence.failed_ms

    absences = _unexplained(cause.absences, cause.problems)
    dead = [absence for absence in absences if past_kind(absence) == DEAD]
    longest = max(dead or absences, key=length_ms)
    removals = list(_removal_clauses(cluster, absences))
    are_restarts = len(absences) > 1 and all(absence.is_restart for absence in absences)
    # Several restarts have no single duration, and a node that was removed has not come back.
    lasted_ms = 0 if removals or are_restarts else length_ms(longest)

    title = _failures_title(cause, absences, links, cluster.members.labels, is_past=True)
    # "Did not answer" and "sent no data" are incomplete without their duration.
    is_single = len(absences) == 1 and not _has_several_clauses(title.clause)
    needs_duration = is_single and past_kind(longest) in (UNREACHABLE, SILENT) and lasted_ms >= _MIN_DURATION_MS
    # Nothing is known about the length of an absence if neither its start nor its end is.
    needs_duration &= not (longest.is_start_unknown and any(each.is_end_unknown for each in cause.problems))
    suffix = f" for {_absence_duration(longest, lasted_ms, cause)}" if needs_duration else ""
    about_shards = impact or [_new_leaders_clause(cluster, absences, title, is_past=True)]
    return Text(
        title=title.clause,
        rest=[*about_shards, *removals],
        since_ms=longest.since_ms,
        absences=absences,
        sides=sides_of(links),
        lasted_ms=lasted_ms,
        suffix=suffix,
        is_notable=bool(removals or impact),
    )


def _absence_duration(absence: Absence, lasted_ms: int, cause: Cause) -> str:
    """Return for how long a node was away, as a bound if a pause of the daemon hides the start or the end."""
    if not any(problem.is_end_unknown for problem in cause.problems):
        return f"at least {duration_text(lasted_ms)}" if absence.is_start_unknown else duration_text(lasted_ms)
    # If the daemon has not seen the stream end, the absence dates from a report, which follows the failure.
    is_dated_by_report = next(iter(absence.milestone_by_kind), None) in (SUSPECTED, PARTITIONED)
    longest_ms = lasted_ms + LONGEST_SUSPECTING_MS if is_dated_by_report else lasted_ms
    return f"at most {upper_bound_text(longest_ms)}"


def _removal_clauses(cluster: Cluster, absences: Sequence[Absence]) -> Iterator[str]:
    """Yield which nodes have not come back, and are no members any more."""
    labels = cluster.members.labels
    removed = {absence.node for absence in absences if absence.has_ended_as(REMOVED)}
    if removed:
        yield labels.clause("an operator has removed {node} from the members", removed)
    expired = {absence.node for absence in absences if absence.has_ended_as(EXPIRED)}
    if expired:
        duration = duration_text(cluster.members.forget_after_ms)
        yield labels.clause(f"{{node}} [has|have] sent no data for {duration}, and [is|are] no longer counted", expired)
