"""What is stored about an open incident: its problems, their subjects and their times.

A record has no sentences. These are made from it and from the current verdicts, by ``describe``. Keyframes store the
structs of this module as arrays, so a new field must be the last one, and needs a default.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import msgspec

from vizd.eventlog.window import START, Position
from vizd.incidents.absences import Absence
from vizd.incidents.incident import Step
from vizd.insight.cases import Case
from vizd.insight.finding import SEVERITIES, Finding
from vizd.insight.rule import Rule
from vizd.insight.rules import RULES
from vizd.verdicts.reports import Link

__all__ = [
    "CAUSES",
    "CRITICAL",
    "RULES_BY_NAME",
    "Measured",
    "Problem",
    "Record",
    "Span",
    "case_key_of",
    "cause_of",
    "earliest",
    "group_by_rule",
    "join_spans",
    "nodes_of",
    "overlap",
    "shards_of",
    "start_of",
    "worst",
]

CRITICAL = SEVERITIES[0]
RULES_BY_NAME = {rule.name: rule for rule in RULES}
CAUSES = tuple(rule.name for rule in sorted(RULES, key=lambda rule: rule.precedence))
"""All rules. A problem explains those that follow it in this order."""
Span = tuple[int, int | None]
"""A start and an end. The end is ``None`` while the span lasts."""
_MAX_ENDED = 25_000
"""A record keeps so many problems and absences that have ended. That is room for two problems in 10,000 shards."""
_MAX_SPANS = 100
"""A record keeps so many outages apart. Beyond it, the oldest ones become one."""
_KEPT_MS = 3_600_000
"""A long incident keeps a problem or an absence for this time after its end, unless it overlaps an outage."""


class Problem(msgspec.Struct, array_like=True, eq=False):
    """A node or shard for which the condition of a rule has held long enough. The rule calls it a case.

    It has a finding, or waits for one because its rule has too many.

    :ivar rule: the name of the rule.
    :ivar key: identifies the case within its rule.
    :ivar node: the node that it is about.
    :ivar shard: the shard that it is about, or that of the engine on ``node``.
    :ivar position: the position after the first window that shows it.
    :ivar finding: the id of its finding.
    :ivar values: texts for the placeholders in the ``Wording`` of its rule, by name.
    :ivar suspects: for a problem of a shard, the nodes whose problems can explain it.
    :ivar has_ceased: its condition does not hold any more, and its finding waits whether this stays so.
    :ivar to_ms: when it ended; ``None`` while it lasts.
    :ivar end: how it ended, see ``CaseChange``.
    :ivar end_position: the position after the window in which it ended.
    """

    rule: str
    key: str
    node: int | None
    shard: int | None
    from_ms: int
    position: Position
    finding: str | None = None
    values: dict[str, str] = {}
    suspects: tuple[int, ...] = ()
    has_ceased: bool = False
    to_ms: int | None = None
    end: str = ""
    end_position: Position | None = None

    @property
    def traits(self) -> type[Rule]:
        """The class of its rule, whose attributes say what such a problem means, such as ``is_outage``."""
        return RULES_BY_NAME[self.rule]

    @property
    def span(self) -> Span:
        """Its start and its end."""
        return self.from_ms, self.to_ms

    @property
    def harms_writes_of_node(self) -> bool:
        """Whether its node stores no writes, or writes to the shards of this node fail."""
        return self.traits.stops_node or self.traits.fails_writes

    @classmethod
    def of_case(cls, rule: Rule, case: Case) -> "Problem":
        """Return the problem of a case."""
        # The evidence of a loss of data can be much older: the first of two leaders may have led for hours.
        from_ms = case.seen_ms if rule.may_lose_data else case.since_ms
        # A case keeps the positions of its first and its last evidence.
        positions = (position for position in (*case.first, *case.last) if (position.end_ms or 0) >= from_ms)
        return cls(
            rule=rule.name,
            key=case.key,
            node=case.subject.get("node"),
            shard=case.subject.get("shard"),
            from_ms=from_ms,
            position=next(positions, START),
            finding=case.finding_id,
            values=case.values,
        )

    @classmethod
    def of_finding(cls, finding: Finding) -> "Problem":
        """Return the problem of a finding, as far as the finding shows it."""
        to_ms = None if finding.open else finding.last_ms
        return cls(
            rule=finding.rule,
            key=case_key_of(finding.id),
            node=finding.subject.get("node"),
            shard=finding.subject.get("shard"),
            from_ms=finding.first_ms,
            position=finding.positions[0],
            finding=finding.id,
            to_ms=to_ms,
        )


class Measured(msgspec.Struct, array_like=True, frozen=True):
    """A measurement that differs from the minute before the incident. Clients get it with a text, as a ``Change``."""

    measure: str
    node: int | None
    before: float
    now: float


class Stopwatch(NamedTuple):
    """Adds up the times in which at least one shard has some problem.

    :ivar total_ms: the time before ``running_since_ms``.
    :ivar running_since_ms: ``None`` if it does not run.
    :ivar paused_ms: when it last stopped running.
    """

    total_ms: int
    running_since_ms: int | None
    paused_ms: int

    def follow(self, problems: Sequence[Problem], now_ms: int) -> "Stopwatch":
        """Return the stopwatch running if these problems last now, and paused if there are none."""
        if problems and self.running_since_ms is None:
            # A problem is found some time after its start, and counts from there. But if it started before the last
            # pause, its shard had another verdict in between, so it counts from now.
            starts_ms = (problem.from_ms for problem in problems if problem.from_ms >= self.paused_ms)
            return self._replace(running_since_ms=min(starts_ms, default=now_ms))
        if not problems and self.running_since_ms is not None:
            total_ms = self.total_ms + now_ms - self.running_since_ms
            return Stopwatch(total_ms, running_since_ms=None, paused_ms=now_ms)
        return self

    def including(self, other: "Stopwatch") -> "Stopwatch":
        """Return the stopwatch of two merged incidents. Their times may overlap, so the longer one counts."""
        return self._replace(
            total_ms=max(self.total_ms, other.total_ms),
            running_since_ms=earliest(self.running_since_ms, other.running_since_ms),
        )


class Record(msgspec.Struct, array_like=True, eq=False):
    """An open incident.

    :ivar from_ms: when its first problem began.
    :ivar rules: the rules of all its problems so far, with the number of problems of each that last.
    :ivar severity: the worst of all its problems so far.
    :ivar quiet_ms: since when no problem keeps it open, see ``has_worst_problem``; ``None`` while one does.
    :ivar dropped: the number of problems and absences that are not kept any more.
    :ivar stopped_shards: all shards that have taken no writes in it.
    :ivar no_writes_ms: with ``stopped_ms`` and ``resumed_ms``, the stored form of ``time_stopped``.
    :ivar baseline: the measurements of the minute before the incident, by measure and node.
    :ivar measured: the largest changes now.
    :ivar peaks: the largest changes since the incident began.
    :ivar measure_ms: when the measurements have to be read again.
    :ivar earlier_steps: the steps that an older daemon has stored, before an upgrade.
    :ivar earlier_ms: those steps describe all that happened until this time.
    :ivar shown_ms: when its newest version was made; 0 while it ``needs_version_now``.
    :ivar changed_ms: when it last changed; ``None`` if its newest version has this change.
    :ivar risk_shards: all shards that have been at risk in it.
    :ivar unknown_ms: with ``at_risk_ms`` and ``risk_resumed_ms``, the stored form of ``time_at_risk``.
    :ivar outages: the times in which shards took no writes or were at risk, in order.
    :ivar links: the broken links of its partitioned nodes now, and since when they are the same.
    :ivar longest_links: those that were the same for the longest time before, and that time in milliseconds.
    """

    id: str
    from_ms: int
    problems: list[Problem] = []
    absences: list[Absence] = []
    rules: dict[str, int] = {}
    severity: str = SEVERITIES[-1]
    quiet_ms: int | None = None
    dropped: int = 0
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
    outages: list[Span] = []
    links: tuple[frozenset[Link], int] = (frozenset(), 0)
    longest_links: tuple[frozenset[Link], int] = (frozenset(), 0)

    @property
    def time_stopped(self) -> Stopwatch:
        """The time in which at least one of ``stopped_shards`` took no writes."""
        return Stopwatch(self.no_writes_ms, self.stopped_ms, self.resumed_ms)

    @time_stopped.setter
    def time_stopped(self, stopwatch: Stopwatch) -> None:
        self.no_writes_ms, self.stopped_ms, self.resumed_ms = stopwatch

    @property
    def time_at_risk(self) -> Stopwatch:
        """The time in which at least one of ``risk_shards`` was at risk."""
        return Stopwatch(self.unknown_ms, self.at_risk_ms, self.risk_resumed_ms)

    @time_at_risk.setter
    def time_at_risk(self, stopwatch: Stopwatch) -> None:
        self.unknown_ms, self.at_risk_ms, self.risk_resumed_ms = stopwatch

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
        """Whether a problem lasts that keeps it open. Lesser ones do not keep a critical incident open."""
        lasting_rules = self.lasting_rules
        if not lasting_rules:
            return False
        return self.severity != CRITICAL or worst(lasting_rules) == CRITICAL

    def add_problem(self, problem: Problem) -> None:
        """Add a problem, which may have ended."""
        self.problems.append(problem)
        self.rules.setdefault(problem.rule, 0)
        if problem.to_ms is None:
            self.rules[problem.rule] += 1
        self.from_ms = min(self.from_ms, problem.from_ms)
        self.severity = worst(self.rules)
        if problem.traits.is_outage and problem.shard is not None:
            shards = self.stopped_shards if problem.traits.writes_reason else self.risk_shards
            shards.add(problem.shard)

    def update_quiet(self, now_ms: int) -> None:
        """Bring ``severity`` and ``quiet_ms`` up to date with its problems."""
        self.severity = worst(self.rules)
        if self.has_worst_problem:
            self.quiet_ms = None
        elif self.quiet_ms is None:
            self.quiet_ms = now_ms

    def update_links(self, links: frozenset[Link], now_ms: int) -> None:
        """Note the broken links. Gossip adds wrong ones for moments, so the past is described by those that lasted."""
        previous_links, since_ms = self.links
        if links == previous_links:
            return
        lasted_ms = now_ms - since_ms
        if previous_links:
            self._keep_if_longest(previous_links, lasted_ms)
        self.links = (links, now_ms)

    def _keep_if_longest(self, links: frozenset[Link], lasted_ms: int) -> None:
        _, longest_ms = self.longest_links
        if lasted_ms > longest_ms:
            self.longest_links = (links, lasted_ms)

    def add_absence(self, absence: Absence) -> None:
        """Add an absence that belongs to no incident."""
        absence.incident = self.id
        self.absences.append(absence)
        self.from_ms = min(self.from_ms, absence.since_ms)

    def include(self, other: "Record") -> None:
        """Take over all of another incident."""
        for problem in other.problems:
            self.add_problem(problem)
        for absence in other.absences:
            self.add_absence(absence)
        # The other one may have rules whose problems it has dropped.
        self.rules = dict.fromkeys(other.rules, 0) | self.rules
        self.from_ms = min(self.from_ms, other.from_ms)
        self.dropped += other.dropped
        self.earlier_steps += other.earlier_steps
        self.earlier_ms = max(self.earlier_ms, other.earlier_ms)
        self.stopped_shards |= other.stopped_shards
        self.time_stopped = self.time_stopped.including(other.time_stopped)
        self.risk_shards |= other.risk_shards
        self.time_at_risk = self.time_at_risk.including(other.time_at_risk)
        self.outages = join_spans([*self.outages, *other.outages])
        self._keep_if_longest(*other.longest_links)
        # Its next version is not delayed, because the other one ends now.
        self.shown_ms = 0

    def drop_old(self, now_ms: int) -> None:
        """Drop problems and absences that ended long ago, or are too many. Call it only while a problem lasts."""
        first_kept_end_ms = self._first_end_within_limit_ms()

        def is_kept(span: Span) -> bool:
            _, to_ms = span
            if to_ms is None:
                return True
            if to_ms < first_kept_end_ms:
                return False
            return to_ms >= now_ms - _KEPT_MS or any(overlap(span, outage) for outage in self.outages)

        count_before = len(self.problems) + len(self.absences)
        self.problems = [problem for problem in self.problems if is_kept(problem.span)]
        self.absences = [absence for absence in self.absences if is_kept(absence.span)]
        self.dropped += count_before - len(self.problems) - len(self.absences)

    def _first_end_within_limit_ms(self) -> int:
        """Return the time from which on at most ``_MAX_ENDED`` problems and absences have ended."""
        ends_ms = [problem.to_ms for problem in self.problems if problem.to_ms is not None]
        ends_ms += [absence.end.at_ms for absence in self.absences if absence.end]
        excess = len(ends_ms) - _MAX_ENDED
        if excess <= 0:
            return 0
        last_dropped_ms = sorted(ends_ms)[excess - 1]
        return last_dropped_ms + 1


# Problems and rules.


def case_key_of(finding_id: str) -> str:
    """Return the key of the case from the id of its finding, which is ``rule/key/seq``."""
    _, _, key_and_seq = finding_id.partition("/")
    key, _, _ = key_and_seq.rpartition("/")
    return key


def nodes_of(problems: Iterable[Problem]) -> set[int]:
    """Return the nodes that some problems are about."""
    return {problem.node for problem in problems if problem.node is not None}


def shards_of(problems: Iterable[Problem]) -> set[int]:
    """Return the shards that some problems are about."""
    return {problem.shard for problem in problems if problem.shard is not None}


def start_of(problems: Iterable[Problem]) -> int:
    """Return when the first of some problems started."""
    return min(problem.from_ms for problem in problems)


def cause_of(problems: Iterable[Problem]) -> str:
    """Return the name of the rule whose problems explain all others."""
    return min((problem.rule for problem in problems), key=CAUSES.index)


def group_by_rule(problems: Iterable[Problem]) -> list[tuple[type[Rule], list[Problem]]]:
    """Return each rule that has problems, with these; in the order of ``CAUSES``."""
    by_name: dict[str, list[Problem]] = {}
    for problem in problems:
        by_name.setdefault(problem.rule, []).append(problem)
    return [(RULES_BY_NAME[name], by_name[name]) for name in sorted(by_name, key=CAUSES.index)]


def worst(rules: Iterable[str]) -> str:
    """Return the worst severity of the rules with these names."""
    return min((RULES_BY_NAME[name].severity for name in rules), key=SEVERITIES.index)


# Times and spans.


def earliest(*times_ms: int | None) -> int | None:
    """Return the earliest time that is not ``None``; ``None`` if there is none."""
    return min((time_ms for time_ms in times_ms if time_ms is not None), default=None)


def overlap(one: Span, other: Span) -> bool:
    """Return whether two spans have an instant in common."""
    one_from_ms, one_to_ms = one
    other_from_ms, other_to_ms = other
    if one_to_ms is not None and one_to_ms < other_from_ms:
        return False
    return other_to_ms is None or one_from_ms <= other_to_ms


def join_spans(spans: Iterable[Span]) -> list[Span]:
    """Return at most ``_MAX_SPANS`` spans that cover these and do not overlap, in order."""
    joined: list[Span] = []
    for span in sorted(spans, key=lambda span: span[0]):
        if joined and overlap(joined[-1], span):
            joined[-1] = _cover(joined[-1], span)
        else:
            joined.append(span)
    excess = len(joined) - _MAX_SPANS
    if excess > 0:
        oldest_as_one = _cover(joined[0], joined[excess])
        return [oldest_as_one, *joined[excess + 1 :]]
    return joined


def _cover(earlier: Span, later: Span) -> Span:
    """Return the shortest span that covers both. ``later`` must not start before ``earlier``."""
    from_ms, earlier_to_ms = earlier
    _, later_to_ms = later
    if earlier_to_ms is None or later_to_ms is None:
        return from_ms, None
    return from_ms, max(earlier_to_ms, later_to_ms)
