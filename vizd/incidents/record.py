"""What is stored about an open incident: its subjects and their times. What holds now comes from the verdicts."""

from collections.abc import Iterable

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
    "join_spans",
    "overlap",
    "worst",
]

CRITICAL = SEVERITIES[0]
RULES_BY_NAME = {rule.name: rule for rule in RULES}
CAUSES = tuple(rule.name for rule in sorted(RULES, key=lambda each: each.precedence))
"""All rules. A problem explains those that follow it in this order."""
Span = tuple[int, int | None]
"""A begin, and an end; ``None`` while it lasts."""
_MAX_ENDED = 25_000
"""The number of problems that have ended, and of absences: two for each of ten times the default number of shards."""
_MAX_SPANS = 100
"""The number of outages of an incident. Beyond it, the oldest ones become one."""
_KEPT_MS = 3_600_000
"""An incident that lasts for days keeps what has ended only for this time, except its outages."""


class Problem(msgspec.Struct, array_like=True, eq=False):
    """A case of a rule that has a finding, or waits for one.

    :ivar key: that of the case.
    :ivar node: the node that it is about.
    :ivar shard: the shard that it is about, or that of the engine on ``node``.
    :ivar position: the position after the first window that shows it.
    :ivar finding: the id of its finding.
    :ivar values: see ``Wording``.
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
        """Its rule."""
        return RULES_BY_NAME[self.rule]

    @classmethod
    def of_case(cls, rule: Rule, case: Case) -> "Problem":
        """Return the problem of a case."""
        # The first of two leaders may have led for hours.
        from_ms = case.seen_ms if rule.may_lose_data else case.since_ms
        positions = [each for each in (*case.first, *case.last) if (each.end_ms or 0) >= from_ms] or [START]
        node, shard = case.subject.get("node"), case.subject.get("shard")
        return cls(rule.name, case.key, node, shard, from_ms, positions[0], case.finding_id, case.values)

    @classmethod
    def of_finding(cls, finding: Finding) -> "Problem":
        """Return the problem of a finding, as far as the finding shows it."""
        return cls(
            rule=finding.rule,
            key=case_key_of(finding.id),
            node=finding.subject.get("node"),
            shard=finding.subject.get("shard"),
            from_ms=finding.first_ms,
            position=finding.positions[0],
            finding=finding.id,
            to_ms=None if finding.open else finding.last_ms,
        )


class Measured(msgspec.Struct, array_like=True, frozen=True):
    """A measurement that has changed; see ``Change``."""

    measure: str
    node: int | None
    before: float
    now: float


class Record(msgspec.Struct, array_like=True, eq=False):
    """An open incident.

    :ivar from_ms: when its first problem began.
    :ivar rules: the rules of all its problems so far, with the number of problems of each that last.
    :ivar severity: the worst of all its problems so far.
    :ivar quiet_ms: since when no problem of this severity lasts; ``None`` while one does.
    :ivar dropped: the number of problems and absences that are not kept any more.
    :ivar stopped_shards: all shards that have taken no writes in it.
    :ivar no_writes_ms: the time in which at least one of them took none, without the time since ``stopped_ms``.
    :ivar stopped_ms: since when one of them takes none; ``None`` if all may take writes.
    :ivar resumed_ms: when ``stopped_ms`` last ended.
    :ivar baseline: the measurements of the minute before the incident, by measure and node.
    :ivar measured: the largest changes now.
    :ivar peaks: the largest changes since the incident began.
    :ivar measure_ms: when the measurements have to be read again.
    :ivar earlier_steps: the steps that an earlier version of the daemon has stored.
    :ivar earlier_ms: these describe all that happened until this time.
    :ivar shown_ms: when its newest version was made; 0 if the next one must not wait.
    :ivar changed_ms: when it last changed; ``None`` if its newest version has this change.
    :ivar risk_shards: all shards that have been at risk in it; ``unknown_ms``, ``at_risk_ms`` and ``risk_resumed_ms``
        are for them what ``no_writes_ms``, ``stopped_ms`` and ``resumed_ms`` are for ``stopped_shards``.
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
    def lasting(self) -> list[Problem]:
        """The problems that last."""
        return [each for each in self.problems if each.to_ms is None]

    @property
    def lasting_rules(self) -> list[str]:
        """The rules of the problems that last."""
        return [rule for rule, count in self.rules.items() if count]

    @property
    def has_worst_problem(self) -> bool:
        """Whether a problem lasts that keeps it open. Lesser ones do not keep a critical incident open."""
        lasting_rules = self.lasting_rules
        return bool(lasting_rules) and (self.severity != CRITICAL or worst(lasting_rules) == CRITICAL)

    def add_problem(self, problem: Problem) -> None:
        """Add a problem, which may have ended."""
        self.problems.append(problem)
        self.rules[problem.rule] = self.rules.get(problem.rule, 0) + (problem.to_ms is None)
        self.from_ms = min(self.from_ms, problem.from_ms)
        self.severity = worst(self.rules)
        if problem.traits.is_outage and problem.shard is not None:
            shards = self.stopped_shards if problem.traits.writes_reason else self.risk_shards
            shards.add(problem.shard)

    def update_quiet(self, now_ms: int) -> None:
        """Note whether its worst problems are over."""
        self.severity = worst(self.rules)
        if self.has_worst_problem:
            self.quiet_ms = None
        elif self.quiet_ms is None:
            self.quiet_ms = now_ms

    def update_links(self, links: frozenset[Link], now_ms: int) -> None:
        """Note the broken links. Gossip adds wrong ones for moments, so the past is described by those that lasted."""
        known, since_ms = self.links
        if links != known:
            if known and now_ms - since_ms > self.longest_links[1]:
                self.longest_links = known, now_ms - since_ms
            self.links = links, now_ms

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
        self.rules = dict.fromkeys(other.rules, 0) | self.rules
        self.from_ms, self.dropped = min(self.from_ms, other.from_ms), self.dropped + other.dropped
        self.earlier_steps += other.earlier_steps
        self.earlier_ms = max(self.earlier_ms, other.earlier_ms)
        self.stopped_shards |= other.stopped_shards
        self.no_writes_ms = max(self.no_writes_ms, other.no_writes_ms)
        self.stopped_ms = min((each for each in (self.stopped_ms, other.stopped_ms) if each is not None), default=None)
        self.risk_shards |= other.risk_shards
        self.unknown_ms = max(self.unknown_ms, other.unknown_ms)
        self.at_risk_ms = min((each for each in (self.at_risk_ms, other.at_risk_ms) if each is not None), default=None)
        self.outages = join_spans([*self.outages, *other.outages])
        self.longest_links = max(self.longest_links, other.longest_links, key=lambda each: each[1])
        self.shown_ms = 0  # Its next version is not delayed, because the other one ends now.

    def drop_old(self, now_ms: int) -> None:
        """Drop problems and absences that ended long ago, or are too many. Call it only while a problem lasts."""
        count = len(self.problems) + len(self.absences)
        ends_ms = [each.to_ms for each in self.problems if each.to_ms is not None]
        ends_ms += [each.end.at_ms for each in self.absences if each.end]
        too_many_before_ms = sorted(ends_ms)[-_MAX_ENDED - 1] + 1 if len(ends_ms) > _MAX_ENDED else 0

        def is_kept(from_ms: int, to_ms: int | None) -> bool:
            if to_ms is None:
                return True
            if to_ms < too_many_before_ms:
                return False
            return to_ms >= now_ms - _KEPT_MS or any(overlap((from_ms, to_ms), each) for each in self.outages)

        self.problems = [each for each in self.problems if is_kept(each.from_ms, each.to_ms)]
        self.absences = [each for each in self.absences if is_kept(*each.span)]
        self.dropped += count - len(self.problems) - len(self.absences)


def case_key_of(finding_id: str) -> str:
    """Return the key of the case from the id of its finding, which is ``rule/key/seq``."""
    _, _, key_and_seq = finding_id.partition("/")
    key, _, _ = key_and_seq.rpartition("/")
    return key


def overlap(one: Span, other: Span) -> bool:
    """Return whether two spans have an instant in common."""
    return (one[1] is None or other[0] <= one[1]) and (other[1] is None or one[0] <= other[1])


def join_spans(spans: Iterable[Span]) -> list[Span]:
    """Return at most ``_MAX_SPANS`` spans that cover these and do not overlap, in order."""
    joined: list[Span] = []
    for span in sorted(spans, key=lambda each: each[0]):
        if joined and overlap(joined[-1], span):
            from_ms, to_ms = joined.pop()
            span = from_ms, None if to_ms is None or span[1] is None else max(to_ms, span[1])
        joined.append(span)
    if (excess := len(joined) - _MAX_SPANS) > 0:
        joined[: excess + 1] = [(joined[0][0], joined[excess][1])]
    return joined


def cause_of(rules: Iterable[str]) -> str:
    """Return the rule that explains all others."""
    return min(rules, key=CAUSES.index)


def worst(rules: Iterable[str]) -> str:
    """Return the worst severity of these rules."""
    return min((RULES_BY_NAME[each].severity for each in rules), key=SEVERITIES.index)
