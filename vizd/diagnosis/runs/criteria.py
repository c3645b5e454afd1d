"""The options of ``vizctl check`` that say which problems are excepted."""

from dataclasses import dataclass
from typing import NamedTuple

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.findings.rules.membership import NodeDead, NodeSuspected
from vizd.diagnosis.findings.rules.publisher_streams import NodeMissing, NodeSilent

__all__ = ["ALLOWABLE", "CRASH", "Allowed", "Criteria"]

CRASH = "crash"
"""Stands in the place of a rule's name for a process that has ended without a leave."""
ALLOWABLE = (*(rule.name for rule in RULES), CRASH)
_ABSENCES = frozenset({CRASH, NodeDead.name, NodeSuspected.name, NodeSilent.name, NodeMissing.name})
"""One kill causes any of these, depending on its length and on Swim. So they allow each other."""
_ALLOWING_ABSENCES = _ABSENCES | {rule.name for rule in RULES if rule.traits.is_of_missing_node}
"""The further rules, such as ``restart-loop``, can't occur without an absence."""


class Allowed(NamedTuple):
    """One ``--allow``. Without a node, it applies to all subjects."""

    rule: str
    node: int | None = None


@dataclass(frozen=True, slots=True)
class Criteria:
    """
    :ivar fail_on: the lowest severity that fails a run.
    :ivar expected_nodes: at least so many nodes must send events in the range.
    """

    fail_on: str = "warning"
    allowed: frozenset[Allowed] = frozenset()
    expected_nodes: int = 1

    def allows(self, rule: str, node: int | None) -> bool:
        """Return whether ``--allow`` covers a rule for a node; ``None`` for a subject without one."""
        allowing = _ALLOWING_ABSENCES if rule in _ABSENCES else {rule}
        return any(each.rule in allowing and each.node in (None, node) for each in self.allowed)

    def excepts(self, rule: str, severity: str, node: int | None) -> bool:
        """Return whether a problem is allowed, or is less severe than ``fail_on``."""
        less_severe = SEVERITIES[SEVERITIES.index(self.fail_on) + 1 :]
        return severity in less_severe or self.allows(rule, node)
