"""A time in which a node was not up: how its verdict changed, which shards it lost, and how the time ended.

The history of an ``Absence`` has three parts:

- The ``Milestone`` of each change, such as the end of the stream, or the confirmation of Swim that the node is dead.
  Swim is the protocol with which the nodes probe each other.
- The elections that have replaced the node as a leader.
- The links to other nodes that Swim has reported as broken.

Keyframes store the structs of this module as arrays, so a new field must be the last one, and needs a default.
"""

import msgspec

from vizd.diagnosis.incidents.spans import ProblemSpan
from vizd.diagnosis.verdicts.nodes.node_evidence import is_reload
from vizd.diagnosis.verdicts.nodes.partitions import Link
from vizd.diagnosis.verdicts.status import PARTITIONED
from vizd.eventlog.marks import CLOSED
from vizd.eventlog.window import Position

__all__ = [
    "BACK",
    "ELECTED",
    "EXPIRED",
    "NEW_PROCESS",
    "REFUSING",
    "REMOVED",
    "SUSPECTED",
    "UNKNOWN_END",
    "Absence",
    "Milestone",
]

SUSPECTED = "suspected"
"""A kind of absence: the node sends no data, and Swim suspects it."""
REFUSING = "refusing"
"""A kind of milestone: the node counts as dead only because its watched port is closed."""
ELECTED = "elected"
"""A kind of milestone: a shard has elected another leader in place of the node."""

# The ways in which an absence ends.
BACK = "back"
"""The same process is up again."""
NEW_PROCESS = "new-process"
"""Another process of the node has connected."""
REMOVED = "forgotten"
"""An operator has removed the node from the members."""
EXPIRED = "expired"
"""The node was away for so long that it is no member any more."""
UNKNOWN_END = "unknown"
"""Only the reports about the node have ended, or it belonged to a simulation that is forgotten."""

_RESTART_MS = 15_000
"""A new process that connects within this time is a restart."""


class Milestone(msgspec.Struct, array_like=True, frozen=True):
    """A point in the history of an absence, such as the end of the stream, or the return of the node.

    :ivar kind: a kind of absence, a way in which one ends, ``REFUSING``, or ``ELECTED``.
    :ivar position: the position after the window that shows it.
    """

    kind: str
    at_ms: int
    position: Position


class Absence(msgspec.Struct, array_like=True, eq=False):
    """A time in which a node is not up.

    :ivar number: identifies it within the log.
    :ivar incarnation: that of the process that went away.
    :ivar kind: ``CLOSED``, ``SILENT`` or ``SUSPECTED`` while the node is not reporting; else its verdict.
    :ivar milestone_by_kind: when it first got each kind that it has had; in order. ``CLOSED`` and ``SILENT`` are also
        noted if the stream was so during another kind. The milestone for ``DEAD`` can be a ``REFUSING`` one.
    :ivar end: how it ended, such as ``BACK``; ``None`` while it lasts.
    :ivar new_leaders: the shards that have elected another leader in place of the node, each with that leader.
    :ivar elected: the last of these elections.
    :ivar links: who could not reach whom in this time, from Swim's reports about the node and by the node.
    :ivar incident: the id of the open incident that it belongs to.
    :ivar needs_steps: false once ``Record.series`` has its steps.
    :ivar count: the number of similar absences of the node that it stands for. It has their elections and links, too.
    :ivar label: that of the process that went away; empty if its name is not known.
    :ivar is_start_unknown: it may have begun before ``since_ms``, while the daemon did not run.
    :ivar disk_failed_ms: since when the disk of the node had failed as it went away; 0 if it had not.
    """

    number: int
    node: int
    incarnation: int | None
    since_ms: int
    kind: str
    milestone_by_kind: dict[str, Milestone] = {}
    end: Milestone | None = None
    new_leaders: dict[int, int] = {}
    elected: Milestone | None = None
    links: set[Link] = set()
    incident: str | None = None
    needs_steps: bool = True
    count: int = 1
    label: str = ""
    is_start_unknown: bool = False
    disk_failed_ms: int = 0

    def has_been(self, kind: str) -> bool:
        """Return whether it has had this kind at any time."""
        return kind in self.milestone_by_kind

    def has_ended_as(self, kind: str) -> bool:
        """Return whether it has ended in this way, such as ``BACK``."""
        return self.end is not None and self.end.kind == kind

    def end_ms(self, now_ms: int) -> int:
        """Return when it ended; ``now_ms`` while it lasts."""
        return self.end.at_ms if self.end else now_ms

    @property
    def milestones(self) -> list[Milestone]:
        """The milestones before its end, in order."""
        return list(self.milestone_by_kind.values())

    @property
    def failed_ms(self) -> int:
        """When the node closed its stream, if it has; else ``since_ms``. They differ if it was partitioned first."""
        if self.has_been(CLOSED):
            return self.milestone_by_kind[CLOSED].at_ms
        return self.since_ms

    @property
    def span(self) -> ProblemSpan:
        """Its start and its end. The end is ``None`` while it lasts."""
        end_ms = self.end.at_ms if self.end else None
        return self.since_ms, end_ms

    @property
    def is_restart(self) -> bool:
        """Whether a new process of the node has connected within seconds."""
        return self.end is not None and self.end.kind == NEW_PROCESS and self.end.at_ms - self.since_ms <= _RESTART_MS

    @property
    def is_reconnect(self) -> bool:
        """Whether only its stream was closed, for a moment. The reload of a proxy causes this."""
        is_back_at_once = self.end is not None and self.end.kind == BACK and is_reload(self.since_ms, self.end.at_ms)
        return is_back_at_once and self.milestone_by_kind.keys() == {CLOSED}

    @property
    def was_only_partitioned(self) -> bool:
        """Whether it has had no other kind than ``PARTITIONED``. Gossip alone can cause this."""
        return self.milestone_by_kind.keys() == {PARTITIONED}

    @property
    def has_own_reports(self) -> bool:
        """Whether the node has reported others in this time, which shows that it was running."""
        return any(reporter == self.node for reporter, _ in self.links)
