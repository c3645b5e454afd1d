"""Describes single faults of an incident, so that a page can say what is new."""

from collections.abc import Collection, Iterator

from vizd.diagnosis.findings.rules.membership import RestartLoop
from vizd.diagnosis.findings.rules.publisher_streams import NodeMissing
from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.response.faults import AWAY, GROWTH, LOW_SPACE, OUTAGE, Fault, fault_of
from vizd.diagnosis.incidents.text.describe import describe
from vizd.diagnosis.incidents.text.failed_disks import failed_disks
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.problem import RULES_BY_NAME, Problem, cause_of, nodes_of
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.diagnosis.verdicts.cluster import Cluster

__all__ = ["describe_faults"]


def describe_faults(record: Record, whole: Incident, faults: Collection[Fault], cluster: Cluster) -> Iterator[Incident]:
    """Yield an incident for each kind of some faults of an open incident, the worst first. It has only these faults.

    :param whole: the description of the record.
    """
    lasting = record.lasting
    with_problem = set(map(fault_of, lasting))
    early = [problem for problem in failed_disks(cluster) if fault_of(problem) not in with_problem]
    past_losses = [problem for problem in record.problems if problem.may_have_lost_data and problem.to_ms is not None]
    candidates = [*lasting, *early, *past_losses]
    absences = [absence for absence in record.absences if absence.end is None]
    traits = RULES_BY_NAME[whole.cause].traits
    kinds = {fault.kind: fault for fault in faults if fault not in (OUTAGE, GROWTH)}
    # Any other fault may be the cause of a new outage, and then describes it.
    if (OUTAGE in faults or GROWTH in faults) and kinds.keys() <= {LOW_SPACE}:
        if traits.may_lose_data:
            without_losses = [problem for problem in lasting if not problem.traits.may_lose_data]
            yield from _describe_part(record, without_losses, absences, cluster)
        else:
            yield whole

    for first in sorted(kinds.values(), key=lambda fault: (not fault.is_loss, fault.kind == LOW_SPACE, fault.kind)):
        of_kind = {fault for fault in faults if fault.kind == first.kind}
        nodes = {fault.node for fault in of_kind}
        if first.kind != AWAY:
            problems = [each for each in candidates if fault_of(each) in of_kind]
            yield from _describe_part(record, problems, (), cluster)
        elif (traits.is_absence or traits.is_outage) and nodes.issuperset(whole.headline.away_nodes or ()):
            yield whole
        else:
            away = [absence for absence in absences if absence.node in nodes]
            problems = [each for each in lasting if each.node in nodes and _is_about_absence(each)]
            if away and not problems:
                # The sentences come from the absences. The problem only gives them a rule.
                problems = [Problem(NodeMissing.name, "", None, None, away[0].since_ms, cluster.time.position)]
            yield from _describe_part(record, problems, away, cluster)
            yield from _describe_deaths_in_loops(record, problems, away, cluster)


def _is_about_absence(problem: Problem) -> bool:
    return problem.traits.is_absence or problem.traits.is_displacement or problem.traits.explains_absence


def _describe_deaths_in_loops(
    record: Record, problems: Collection[Problem], absences: Collection[Absence], cluster: Cluster
) -> Iterator[Incident]:
    """Yield which nodes are down now, of those whose title says only that they are in a restart loop."""
    if not problems or cause_of(problems) != RestartLoop.name:
        return
    looping = nodes_of(problem for problem in problems if problem.rule == RestartLoop.name)
    deaths = [each for each in problems if each.node in looping and fault_of(each).kind == AWAY]
    yield from _describe_part(record, deaths, [each for each in absences if each.node in looping], cluster)


def _describe_part(
    record: Record, problems: Collection[Problem], absences: Collection[Absence], cluster: Cluster
) -> Iterator[Incident]:
    """Yield the description of some problems as if they were an incident; nothing if they have ended since."""
    if problems:
        now_ms = cluster.time.now_ms
        part = Record(record.id, now_ms, absences=list(absences), changed_ms=now_ms)
        for problem in problems:
            part.add_problem(problem)
        yield describe(part, cluster)
