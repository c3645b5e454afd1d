"""The problems of a run: its crashes, and the findings whose conditions have held in it.

Some findings stay open for minutes after their events, such as a restart loop. If tests share a daemon, these would
fail the next test. And a finding opens only after its wait, which can be after the end of the run. So what counts is
when the condition has held, and not when the finding was open.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from vizd.diagnosis.findings.case import Case
from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.findings.rule import Rule
from vizd.diagnosis.findings.rules.membership import RestartLoop
from vizd.diagnosis.findings.rules.two_processes import TwoProcesses
from vizd.diagnosis.runs.criteria import CRASH
from vizd.diagnosis.runs.processes import Crash
from vizd.diagnosis.runs.run import Run

__all__ = ["problems_of"]


def problems_of(run: Run, insight: Insight, awaited_ids: Collection[str]) -> list[Finding]:
    """Return the problems, the oldest first. A crash has the form of a finding.

    :param awaited_ids: the findings that have come of the conditions that were pending at the end.
    """
    crashes = run.processes.crashes(have_all_ended=run.is_shut_down)
    findings = _findings_in_range(run, insight, crashes, awaited_ids)
    problems = [*findings, *map(_as_finding, crashes)]
    return sorted(problems, key=lambda problem: (problem.first_ms, problem.id))


def _findings_in_range(
    run: Run, insight: Insight, crashes: Sequence[Crash], awaited_ids: Collection[str]
) -> Iterator[Finding]:
    rules = {rule.name: rule for rule in insight.rules}
    cases = {case.finding_id: case for rule in insight.rules for case in rule.cases.problems()}
    crash_counts = Counter(crash.node for crash in crashes)
    for finding in insight.findings():
        # A file of a newer daemon can have further rules.
        rule = rules.get(finding.rule)
        node = finding.subject.get("node")
        has_opened = finding.opened_seq <= run.last_seq
        if isinstance(rule, RestartLoop):
            # The rule counts starts, and the first ones may follow the ends of an earlier test's processes.
            counts = has_opened and _is_loop_in_range(finding, run, rule, crash_counts[finding.subject["node"]])
        elif isinstance(rule, TwoProcesses):
            # Its finding does not show the refusals after the first.
            counts = has_opened and node in run.processes.refused and _held_until_ms(finding, None) >= run.from_ms
        elif rule is not None and rule.is_momentary:
            counts = has_opened and _last_event_ms(finding, cases.get(finding.id)) >= run.from_ms
        else:
            has_begun = finding.first_ms <= run.to_ms
            counts = has_begun and _held_until_ms(finding, cases.get(finding.id)) >= run.from_ms
        if counts or finding.id in awaited_ids:
            yield finding


def _is_loop_in_range(finding: Finding, run: Run, rule: Rule, crash_count: int) -> bool:
    overlaps = finding.open or finding.last_ms >= run.from_ms
    return overlaps and crash_count >= rule.threshold_values["times"]


def _held_until_ms(finding: Finding, case: Case | None) -> float:
    """Return when the condition of a finding has ended. A file that ends before its log has no cases."""
    if not finding.open:
        return finding.last_ms
    if case is not None and case.ceased_ms is not None:
        return case.ceased_ms
    return float("inf")


def _last_event_ms(finding: Finding, case: Case | None) -> int:
    """Return when the last of the events has happened after which a finding stays open."""
    if case is not None:
        return case.seen_ms
    # A finding that has expired ends with its last event. One that something else has closed ends with that.
    has_expired = not finding.open and finding.changed_ms > finding.last_ms
    if has_expired or not finding.positions:
        return finding.last_ms
    return finding.positions[-1].end_ms or finding.last_ms


def _as_finding(crash: Crash) -> Finding:
    return Finding(
        id=f"{CRASH}/node-{crash.node}/{crash.at_ms}",
        rule=CRASH,
        severity="warning",
        subject={"node": crash.node, "name": crash.name},
        first_ms=crash.at_ms,
        last_ms=crash.replaced_ms or crash.at_ms,
        open=crash.replaced_ms is None,
        conclusive=True,
        detail=f"{crash.name or f'node {crash.node}'} has ended without a leave.",
        positions=(),
        change=0,
    )
