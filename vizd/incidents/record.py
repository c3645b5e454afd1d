"""What is stored about an open incident: its subjects and their times. What holds now comes from the verdicts."""

from collections.abc import Iterable

import msgspec

from vizd.eventlog.window import START, Position
from vizd.incidents.absences import Absence
from vizd.incidents.incident import Step
from vizd.insight.cases import Case
from vizd.insight.finding import SEVERITIES
from vizd.insight.rule import Rule
from vizd.insight.rules import RULES

__all__ = [
    "ABSENCE_RULES",
    "CAUSES",
    "RULES_BY_NAME",
    "WRITES_RULES",
    "Measured",
    "Problem",
    "Record",
    "cause_of",
    "worst",
]

ABSENCE_RULES = ("node-dead", "node-suspected", "node-silent")
"""The absences of their nodes describe the problems of these rules."""
WRITES_RULES = ("shard-without-majority", "shard-without-leader")
RULES_BY_NAME = {rule.name: rule for rule in RULES}
_EXPLAINING_FIRST = (
    "two-leaders", "term-back", "cutover-without-snapshot", "node-dead", "two-processes", "swim-flapping",
    "node-suspected", "node-silent", "fsync-stopped", "fsync-slow", "compaction-failing", "compaction-unfinished",
    "stall-without-compaction", "write-pressure", "election-storm", *WRITES_RULES,
)  # fmt: skip
CAUSES = tuple(dict.fromkeys((*_EXPLAINING_FIRST, *RULES_BY_NAME)))
"""All rules. A problem explains those that follow it in this order. The first three break a guarantee, which the
failure of a node does not explain."""
_MAX_ENDED = 25_000
"""The number of problems that have ended, and of absences: two for each of ten times the default number of shards."""
_KEPT_MS = 3_600_000
"""An incident that lasts for days keeps what has ended only for this time."""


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

    @classmethod
    def of_case(cls, rule: Rule, case: Case) -> "Problem":
        """Return the problem of a case."""
        # The first of two leaders may have led for hours.
        from_ms = case.seen_ms if rule.may_lose_data else case.since_ms
        positions = [each for each in (*case.first, *case.last) if (each.end_ms or 0) >= from_ms] or [START]
        node, shard = case.subject.get("node"), case.subject.get("shard")
        return cls(rule.name, case.key, node, shard, from_ms, positions[0], case.finding_id, case.values)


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
    :ivar severity: the worst of the problems that last, or that lasted longest.
    :ivar quiet_ms: since when no problem lasts; ``None`` while one does.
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

    @property
    def lasting_rules(self) -> list[str]:
        """The rules of the problems that last."""
        return [rule for rule, count in self.rules.items() if count]

    def add_problem(self, problem: Problem) -> None:
        """Add a problem, which may have ended."""
        self.problems.append(problem)
        self.rules[problem.rule] = self.rules.get(problem.rule, 0) + (problem.to_ms is None)
        self.from_ms = min(self.from_ms, problem.from_ms)
        if problem.rule in WRITES_RULES and problem.shard is not None:
            self.stopped_shards.add(problem.shard)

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
        self.shown_ms = 0  # Its next version is not delayed, because the other one ends now.

    def drop_old(self, now_ms: int) -> None:
        """Drop problems and absences that ended long ago, or are too many. Call it only while a problem lasts."""
        count, oldest_ms = len(self.problems) + len(self.absences), now_ms - _KEPT_MS
        ends_ms = [each.to_ms for each in self.problems if each.to_ms is not None]
        ends_ms += [each.end.at_ms for each in self.absences if each.end]
        if len(ends_ms) > _MAX_ENDED:
            oldest_ms = max(oldest_ms, sorted(ends_ms)[-_MAX_ENDED - 1] + 1)
        self.problems = [each for each in self.problems if each.to_ms is None or each.to_ms >= oldest_ms]
        self.absences = [each for each in self.absences if each.end is None or each.end.at_ms >= oldest_ms]
        self.dropped += count - len(self.problems) - len(self.absences)


def cause_of(rules: Iterable[str]) -> str:
    """Return the rule that explains all others."""
    return min(rules, key=CAUSES.index)


def worst(rules: Iterable[str]) -> str:
    """Return the worst severity of these rules."""
    return min((RULES_BY_NAME[each].severity for each in rules), key=SEVERITIES.index)
