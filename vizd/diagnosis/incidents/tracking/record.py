"""What is stored about an open incident: its problems and absences, their impact, and its measurements.

A ``Record`` has no sentences: ``describe`` makes these from the record and from the current verdicts.

Keyframes store the structs of this module as arrays, so a new field must be the last one, and needs a default.
"""

from collections.abc import Set
from typing import NamedTuple

import msgspec

from vizd.diagnosis.findings.case import OVER
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import Step
from vizd.diagnosis.incidents.response.record import Response
from vizd.diagnosis.incidents.spans import ProblemSpan, Stopwatch, earliest, join_spans
from vizd.diagnosis.incidents.tracking.absence import Absence
from vizd.diagnosis.incidents.tracking.problem import CRITICAL, RULES_BY_NAME, Problem, courses_of, worst
from vizd.diagnosis.incidents.tracking.series import Series
from vizd.diagnosis.verdicts.nodes.partitions import Link

__all__ = ["Measured", "Record"]


class Measured(msgspec.Struct, array_like=True, frozen=True):
    """A measurement that differs from the minute before the incident. Clients get it with a text, as a ``Change``."""

    measure: str
    node: int | None
    before: float
    now: float


class _CurrentLinks(NamedTuple):
    """Some broken links between nodes, and since when exactly these are broken."""

    links: frozenset[Link]
    since_ms: int


class _PastLinks(NamedTuple):
    """Some links between nodes, and for how long exactly these were broken."""

    links: frozenset[Link]
    lasted_ms: int


class Record(msgspec.Struct, array_like=True, eq=False):
    """An open incident.

    What has happened:

    :ivar from_ms: when its first problem or absence began.
    :ivar problems: those that last, and those that have ended and were not dropped by ``condense``.
    :ivar absences: the times in which its nodes were not up. ``condense`` drops these too.
    :ivar series: the first and the last steps of the problems and absences that ``condense`` has processed.
    :ivar dropped_steps: the number of the steps between these.
    :ivar dropped_findings: the number of dropped problems that had a finding.
    :ivar dropped_losses: by each rule with ``may_lose_data`` of which it has dropped problems, whether one of these
        had ended without a recovery.
    :ivar condense_ms: when ``condense`` has to examine it again.
    :ivar rules: by the name of each rule that has had a problem in it, the number of those problems that last.
    :ivar severity: the worst severity of these rules.
    :ivar quiet_ms: since when no problem keeps it open, see ``has_worst_problem``; ``None`` while one does.
    :ivar broken_links: those of the nodes that are partitioned now.
    :ivar steadiest_links: of the earlier values of ``broken_links``, the one that lasted longest.
    :ivar restarts_ms: when replicas of its shards restarted shortly before it, by node. None of its absences has these.
    :ivar response: what operators have done about it.

    What this has meant for writes. ``impact`` keeps the times up to date:

    :ivar stopped_shards: all shards that have taken no writes in it.
    :ivar risk_shards: all shards that have been at risk in it.
    :ivar no_writes_ms: with ``stopped_ms``, ``resumed_ms`` and ``stopped_spans``, the stored ``time_stopped``.
    :ivar unknown_ms: with ``at_risk_ms``, ``risk_resumed_ms`` and ``risk_spans``, the stored ``time_at_risk``.
    :ivar time_in_outage: covers these two, and the time in which an outage was not noticed yet or its end not proved.
    :ivar outages: the times in which shards took no writes or were at risk, in order.
    :ivar most_stops: the most stops of one shard. Those of several shards can overlap, and then are one of ``outages``.
    :ivar has_failed_writes: one of its problems has shown that writes have failed.

    What ``measurements`` has found:

    :ivar baseline: the values of the minute before the incident.
    :ivar measured: the largest changes now.
    :ivar peaks: the largest changes since the incident began.
    :ivar measure_ms: when the measurements have to be read again.

    Its versions:

    :ivar shown_ms: when its newest version was made; 0 while it ``needs_version_now``.
    :ivar changed_ms: when it last changed; ``None`` if its newest version has this change.
    :ivar earlier_steps: the steps that an older daemon has stored, before an upgrade.
    :ivar earlier_ms: those steps describe all that happened until this time.
    """

    id: str
    from_ms: int
    problems: list[Problem] = []
    absences: list[Absence] = []
    rules: dict[str, int] = {}
    severity: str = SEVERITIES[-1]
    quiet_ms: int | None = None
    dropped_steps: int = 0
    stopped_shards: set[int] = set()
    no_writes_ms: int = 0
    stopped_ms: int | None = None
    resumed_ms: int = 0
    baseline: dict[str, float] = {}
    measured: list[Measured] = []
    peaks: list[Measured] = []
    measure_ms: int = 0
    earlier_steps: tuple[Step, ...] = ()
    earlier_ms: int = 0
    shown_ms: int = 0
    changed_ms: int | None = 0
    risk_shards: set[int] = set()
    unknown_ms: int = 0
    at_risk_ms: int | None = None
    risk_resumed_ms: int = 0
    outages: list[ProblemSpan] = []
    broken_links: _CurrentLinks = _CurrentLinks(frozenset(), since_ms=0)
    steadiest_links: _PastLinks = _PastLinks(frozenset(), lasted_ms=0)
    series: list[Series] = []
    dropped_findings: int = 0
    condense_ms: int = 0
    most_stops: int = 0
    has_failed_writes: bool = False
    dropped_losses: dict[str, bool] = {}
    stopped_spans: tuple[tuple[int, int], ...] = ()
    risk_spans: tuple[tuple[int, int], ...] = ()
    response: Response = msgspec.field(default_factory=Response)
    time_in_outage: Stopwatch = Stopwatch()
    restarts_ms: dict[int, int] = {}

    @property
    def time_stopped(self) -> Stopwatch:
        """The time in which at least one of ``stopped_shards`` took no writes."""
        return Stopwatch(self.no_writes_ms, self.stopped_ms, self.resumed_ms, self.stopped_spans)

    @time_stopped.setter
    def time_stopped(self, stopwatch: Stopwatch) -> None:
        self.no_writes_ms, self.stopped_ms, self.resumed_ms, self.stopped_spans = stopwatch

    @property
    def time_at_risk(self) -> Stopwatch:
        """The time in which at least one of ``risk_shards`` was at risk."""
        return Stopwatch(self.unknown_ms, self.at_risk_ms, self.risk_resumed_ms, self.risk_spans)

    @time_at_risk.setter
    def time_at_risk(self, stopwatch: Stopwatch) -> None:
        self.unknown_ms, self.at_risk_ms, self.risk_resumed_ms, self.risk_spans = stopwatch

    @property
    def needs_version_now(self) -> bool:
        """Whether it has opened, or taken over another incident, since its last version."""
        return self.shown_ms == 0

    @property
    def lasting(self) -> list[Problem]:
        """The problems that last."""
        return [problem for problem in self.problems if problem.to_ms is None]

    @property
    def lasting_rules(self) -> list[str]:
        """The rules of the problems that last."""
        return [rule for rule, count in self.rules.items() if count]

    @property
    def has_worst_problem(self) -> bool:
        """Whether a problem lasts that keeps it open. In a critical incident, only a critical problem does.

        A restart loop counts as one there: the time between two of its crashes is no recovery. So does an earlier
        stage of a critical problem, unless that was a forecast whose trend has stopped.
        """
        lasting_rules = self.lasting_rules
        if not lasting_rules:
            return False
        if self.severity != CRITICAL or worst(lasting_rules) == CRITICAL or self.has_loop:
            return True
        stopped = {each.rule for each in self.problems if each.traits.is_forecast and each.end != OVER}
        critical_rules = [rule for rule in self.rules.keys() - stopped if RULES_BY_NAME[rule].severity == CRITICAL]
        return not courses_of(critical_rules).isdisjoint(courses_of(lasting_rules))

    @property
    def has_loop(self) -> bool:
        """Whether one of its nodes is in a restart loop."""
        return any(RULES_BY_NAME[rule].traits.explains_absence for rule in self.lasting_rules)

    def add_problem(self, problem: Problem) -> None:
        """Add a problem, which may have ended."""
        self.problems.append(problem)
        self.rules.setdefault(problem.rule, 0)
        if problem.to_ms is None:
            self.rules[problem.rule] += 1
        self.from_ms = min(self.from_ms, problem.from_ms)
        self.severity = worst(self.rules)
        if problem.traits.is_outage and problem.shard is not None:
            # Only the rules about shards that certainly take no writes have a ``writes_reason``.
            shards = self.stopped_shards if problem.traits.writes_reason else self.risk_shards
            shards.add(problem.shard)

    def end_problem(self, problem: Problem, ended_ms: int) -> None:
        """End one of its problems that last. An end before the start of the problem counts as that start."""
        problem.to_ms = max(ended_ms, problem.from_ms)
        self.rules[problem.rule] -= 1

    def end_outages(self, end_ms: int) -> None:
        """Take back the time without writes, or at risk, that was counted after an instant."""
        self.time_stopped = self.time_stopped.until(end_ms)
        self.time_at_risk = self.time_at_risk.until(end_ms)
        self.time_in_outage = self.time_in_outage.until(end_ms)
        earlier = [(from_ms, to_ms) for from_ms, to_ms in self.outages if from_ms < end_ms]
        self.outages = [(from_ms, earliest(to_ms, end_ms)) for from_ms, to_ms in earlier]

    def reduce_problem(self, problem: Problem, rule: str) -> None:
        """Let a problem that has ended count as one of a lesser rule, because its own claim was disproved."""
        disproved_rule = problem.rule
        problem.rule = rule
        self.rules.setdefault(rule, 0)
        has_others = any(each.rule == disproved_rule for each in self.problems)
        if not has_others and not self.dropped_losses.get(disproved_rule):
            del self.rules[disproved_rule]

    def update_state(self, now_ms: int) -> None:
        """Bring ``severity`` and ``quiet_ms`` up to date with its problems."""
        self.severity = worst(self.rules)
        if self.has_worst_problem:
            self.quiet_ms = None
        elif self.quiet_ms is None:
            self.quiet_ms = now_ms

    def update_links(self, links: frozenset[Link], now_ms: int) -> None:
        """Note the broken links. Gossip adds wrong ones for moments, so the past is described by those that lasted."""
        before = self.broken_links
        if links == before.links:
            return
        if before.links:
            self._keep_if_steadiest(_PastLinks(before.links, lasted_ms=now_ms - before.since_ms))
        self.broken_links = _CurrentLinks(links, since_ms=now_ms)

    def _keep_if_steadiest(self, past: _PastLinks) -> None:
        if past.lasted_ms > self.steadiest_links.lasted_ms:
            self.steadiest_links = past

    def add_absence(self, absence: Absence) -> None:
        """Add an absence that belongs to no incident."""
        absence.incident = self.id
        self.absences.append(absence)
        self.from_ms = min(self.from_ms, absence.since_ms)
        if absence.since_ms <= self.restarts_ms.get(absence.node, 0):
            del self.restarts_ms[absence.node]

    def add_restart(self, node: int, at_ms: int) -> None:
        """Note the restart of a replica, unless an absence describes it."""
        if node in self.restarts_ms:
            return
        if not any(absence.node == node and absence.since_ms <= at_ms for absence in self.absences):
            self.restarts_ms[node] = at_ms

    def include(self, other: Record) -> None:
        """Take over the problems, absences and impact of another incident. Its measurements are dropped."""
        for problem in other.problems:
            self.add_problem(problem)
        for absence in other.absences:
            self.add_absence(absence)
        for node, at_ms in other.restarts_ms.items():
            self.add_restart(node, at_ms)
        # The other one may have rules whose problems it has dropped.
        self.rules = dict.fromkeys(other.rules, 0) | self.rules
        self.from_ms = min(self.from_ms, other.from_ms)
        self.series += other.series
        self.dropped_steps += other.dropped_steps
        self.dropped_findings += other.dropped_findings
        for rule, is_unrecovered in other.dropped_losses.items():
            self._note_dropped_loss(rule, is_unrecovered=is_unrecovered)
        self.earlier_steps += other.earlier_steps
        self.earlier_ms = max(self.earlier_ms, other.earlier_ms)
        self.stopped_shards |= other.stopped_shards
        self.time_stopped = self.time_stopped.including(other.time_stopped)
        self.risk_shards |= other.risk_shards
        self.time_at_risk = self.time_at_risk.including(other.time_at_risk)
        self.time_in_outage = self.time_in_outage.including(other.time_in_outage)
        self.outages = join_spans([*self.outages, *other.outages])
        self.most_stops = max(self.most_stops, other.most_stops)
        self.has_failed_writes |= other.has_failed_writes
        self._keep_if_steadiest(other.steadiest_links)
        self.response.include(other.response)
        # Its next version is not delayed, because the other one ends now.
        self.shown_ms = 0

    def _note_dropped_loss(self, rule: str, *, is_unrecovered: bool) -> None:
        self.dropped_losses[rule] = is_unrecovered or self.dropped_losses.get(rule, False)

    def may_have_lost_data(self, rule: str) -> bool:
        """Return whether the problems of one of its rules may have lost writes."""
        traits = RULES_BY_NAME[rule].traits
        if not traits.recovery_keeps_data:
            return traits.may_lose_data
        are_unrecovered = [problem.end != OVER for problem in self.problems if problem.rule == rule]
        # A stored record may have dropped all its problems of this rule without a note.
        return any(are_unrecovered) or self.dropped_losses.get(rule, not are_unrecovered)

    def drop(self, ended: Set[Problem | Absence]) -> None:
        """Drop some ended problems and absences, whose steps ``series`` has."""
        self.dropped_findings += sum(1 for problem in self.problems if problem.finding and problem in ended)
        for problem in self.problems:
            if problem.traits.may_lose_data and problem in ended:
                self._note_dropped_loss(problem.rule, is_unrecovered=problem.end != OVER)
        self.problems = [problem for problem in self.problems if problem not in ended]
        self.absences = [absence for absence in self.absences if absence not in ended]
