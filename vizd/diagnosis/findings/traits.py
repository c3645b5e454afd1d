"""What the problems of a rule mean for incidents. Each rule declares this, and ``incidents`` reads it."""

from dataclasses import dataclass

from vizd.diagnosis.verdicts.status import WritesReason

__all__ = ["Traits"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Traits:
    """The traits of one rule.

    :ivar precedence: its problems explain those of rules with a higher number, and so give an incident its name. Only
        the order matters, and causes come before their effects. 1 to 8: data may be lost. 9 to 18: nodes fail or are
        away. 19 to 29: their storage is slow or fails. 30 to 39: leaders change often. 40 to 49: writes fail. Rules
        with the default come last.
    :ivar may_lose_data: its problems may lose writes that were already acknowledged.
    :ivar loses_data_at_start: that happens when its condition starts to hold, and not when the rule finds it.
    :ivar recovery_keeps_data: a recovery shows that its problem has lost nothing.
    :ivar if_disproved: a recovery disproves its problem, which then counts as one of the rule with this name.
    :ivar is_absence: its problems are nodes that are away. The incident takes its title from their verdicts.
    :ivar absence_kinds: the kinds of ``Absence`` for which its advice fits.
    :ivar is_sign_of_partition: a partition explains its problems, whatever the precedence.
    :ivar explains_absence: its title replaces the verdict about a node that is away.
    :ivar is_displacement: another process has the number of its node, so the verdict is not about that node. Its
        problems have the values ``former`` and ``rival``, the labels of the node and of that process.
    :ivar is_outage: its problems are shards that take no writes, or probably none.
    :ivar writes_reason: the ``ShardStatus.writes_reason`` of its problems, if they have only one.
    :ivar explains_shards: a problem of a node can be the reason for problems of its shards that start later.
    :ivar shows_outage: a problem of a node can be the result of an earlier problem of its shards.
    :ivar stops_node: a node with this problem stores no writes.
    :ivar fails_writes: if a node has this problem, writes to its shards may fail.
    :ivar fails_some_writes: the same for a few writes, which explains no outage.
    :ivar delays_engine: if an engine has this problem, writes to it have to wait.
    :ivar delays_leader: if a node has this problem, writes to the shards that it leads may be slow.
    :ivar is_forecast: its problems have done no harm yet. So a further critical problem is news.
    :ivar course: the problems of rules with the same such name are stages of one fault. They share an incident, which
        lasts until all have ended.
    """

    precedence: int = 100
    may_lose_data: bool = False
    loses_data_at_start: bool = False
    recovery_keeps_data: bool = False
    if_disproved: str = ""
    is_absence: bool = False
    absence_kinds: tuple[str, ...] = ()
    is_sign_of_partition: bool = False
    explains_absence: bool = False
    is_displacement: bool = False
    is_outage: bool = False
    writes_reason: WritesReason | None = None
    explains_shards: bool = False
    shows_outage: bool = False
    stops_node: bool = False
    fails_writes: bool = False
    fails_some_writes: bool = False
    delays_engine: bool = False
    delays_leader: bool = False
    is_forecast: bool = False
    course: str = ""

    @property
    def is_of_missing_node(self) -> bool:
        """Whether its problems are nodes that do not work, even if a process is connected with their number."""
        return self.is_absence or self.explains_absence or self.is_displacement
