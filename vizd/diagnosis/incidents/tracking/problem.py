"""A problem is something that a rule has found, such as a slow disk on one node. Incidents consist of problems.

A problem stores only the name of its rule. So this module also finds the rules by name, and orders them.

Keyframes store a ``Problem`` as an array, so a new field must be the last one, and needs a default.
"""

from collections.abc import Iterable

import msgspec

from vizd.diagnosis.findings.case import OVER, Case
from vizd.diagnosis.findings.finding import SEVERITIES, Finding
from vizd.diagnosis.findings.rule import Rule
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.incidents.spans import ProblemSpan, join_spans
from vizd.eventlog.window import START, Position

__all__ = [
    "CAUSES",
    "CRITICAL",
    "RULES_BY_NAME",
    "Problem",
    "case_key_of",
    "cause_of",
    "courses_of",
    "group_by_rule",
    "nodes_of",
    "shards_of",
    "start_of",
    "worst",
]

CRITICAL = SEVERITIES[0]
RULES_BY_NAME = {rule.name: rule for rule in RULES}
CAUSES = tuple(rule.name for rule in sorted(RULES, key=lambda rule: rule.traits.precedence))
"""The names of all rules. The problems of a rule can explain those of the rules after it."""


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
    :ivar has_ceased: its condition does not hold any more, but its finding is still open in case the condition returns.
    :ivar to_ms: when it ended; ``None`` while it lasts.
    :ivar end: how it ended, see ``CaseChange``.
    :ivar end_position: the position after the window in which it ended.
    :ivar needs_steps: false once ``Record.series`` has its steps, or those of a problem that describes it better.
    :ivar is_recurring: its condition has returned after a recovery.
    :ivar resumed_ms: when its condition last began to hold again; 0 if it has held since ``from_ms``.
    :ivar episodes: the number of times in which its condition has held, with a recovery between them.
    :ivar earlier: the times in which the condition held before it became a problem, until the impact includes them.
    :ivar is_end_unknown: it may have ended before ``to_ms``, while the daemon did not run.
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
    needs_steps: bool = True
    is_recurring: bool = False
    resumed_ms: int = 0
    episodes: int = 1
    earlier: tuple[tuple[int, int], ...] = ()
    is_end_unknown: bool = False

    @property
    def rule_class(self) -> type[Rule]:
        """The class of its rule."""
        return RULES_BY_NAME[self.rule]

    @property
    def traits(self) -> Traits:
        """What such a problem means, such as ``is_outage``."""
        return RULES_BY_NAME[self.rule].traits

    @property
    def has_kept_data(self) -> bool:
        """Whether it could have lost writes, and its end has shown that it has not."""
        return self.traits.recovery_keeps_data and self.end == OVER

    @property
    def may_have_lost_data(self) -> bool:
        """Whether it could have lost writes, and nothing has disproved that."""
        return self.traits.may_lose_data and not self.has_kept_data

    @property
    def span(self) -> ProblemSpan:
        """Its start and its end."""
        return self.from_ms, self.to_ms

    @property
    def current_from_ms(self) -> int:
        """Since when its condition has held without a break."""
        return max(self.from_ms, self.resumed_ms)

    @property
    def harms_writes_of_node(self) -> bool:
        """Whether its node stores no writes, or writes to the shards of this node fail."""
        return self.traits.stops_node or self.traits.fails_writes

    @property
    def is_failure_of_storage(self) -> bool:
        """Whether it harms the writes of its node, and can't be the result of an outage."""
        return self.harms_writes_of_node and not self.traits.shows_outage

    @property
    def stops_replicas(self) -> bool:
        """Whether the storage of its node, or of one of its engines, has failed."""
        return self.is_failure_of_storage or self.rule_class.stops_engine

    def follow_case(self, case: Case, now_ms: int) -> None:
        """Take over what can change while its case lasts."""
        self.finding = case.finding_id
        self.values = case.values
        self.has_ceased = case.has_ceased(now_ms)
        self.is_recurring = case.is_recurring
        if case.recurrence is not None and case.recurrence.began_ms > max(case.since_ms, self.resumed_ms):
            self.episodes = max(self.episodes, len(join_spans(self.earlier))) + case.recurrence.follows_recovery
            self.resumed_ms = case.recurrence.began_ms

    @classmethod
    def of_case(cls, rule: Rule, case: Case) -> Problem:
        """Return the problem of a case."""
        # The evidence of a loss of data can be much older: the first of two leaders may have led for hours.
        starts_when_seen = rule.traits.may_lose_data and not rule.traits.loses_data_at_start
        from_ms = case.seen_ms if starts_when_seen else case.since_ms
        # A case keeps the positions of its first and its last evidence.
        positions = (position for position in (*case.first, *case.last) if (position.end_ms or 0) >= from_ms)
        problem = cls(
            rule=rule.name,
            key=case.key,
            node=case.subject.get("node"),
            shard=case.subject.get("shard"),
            from_ms=from_ms,
            position=next(positions, START),
            earlier=case.recurrence.earlier if case.recurrence else (),
        )
        problem.follow_case(case, case.seen_ms)
        return problem

    @classmethod
    def of_finding(cls, finding: Finding) -> Problem:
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


def courses_of(rules: Iterable[str]) -> set[str]:
    """Return the values of ``Traits.course`` that the rules with these names have."""
    return {RULES_BY_NAME[name].traits.course for name in rules} - {""}


def group_by_rule(problems: Iterable[Problem]) -> list[tuple[type[Rule], list[Problem]]]:
    """Return each rule that has problems, with these; in the order of ``CAUSES``."""
    by_name: dict[str, list[Problem]] = {}
    for problem in problems:
        by_name.setdefault(problem.rule, []).append(problem)
    return [(RULES_BY_NAME[name], by_name[name]) for name in sorted(by_name, key=CAUSES.index)]


def worst(rules: Iterable[str]) -> str:
    """Return the worst severity of the rules with these names."""
    return min((RULES_BY_NAME[name].severity for name in rules), key=SEVERITIES.index)
