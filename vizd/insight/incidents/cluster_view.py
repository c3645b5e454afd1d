"""What the sentences say about nodes and shards: their newest statuses, the changes of the last minute, and since when
nodes are away.
"""

from collections import deque
from collections.abc import Iterable, Iterator

import msgspec

from vizd.insight.status import FORGOTTEN, NodeStatus, ShardStatus, SubjectStatus
from vizd.log.window import Position, Window
from vizd.state.coverage import Coverage

__all__ = ["PRESENT_STATES", "Absence", "Absences", "ClusterView", "RecentChanges", "StatusChange", "Streams"]

_MAX_NODES = 10_000
"""As ``Nodes.MAX_KNOWN``."""
_SILENT_MS = 6_500
"""A stream that stays open without a message counts as disconnected after 5 to 6 s. An earlier event does not show when
the node fell silent, because heartbeats are not in the log."""
PRESENT_STATES = ("alive", "connected")
"""The states in which a node counts as present."""


class Streams(msgspec.Struct, array_like=True):
    """A part of ``Incidents``, and of its keyframes.

    :ivar heard_ms: the end of the last window with events of a node. :ivar complete_ms: the same for the last window
        before events of the node were lost. :ivar skews_ms: see ``PublisherMark``.
    """

    heard_ms: dict[int, int] = {}
    complete_ms: dict[int, int] = {}
    skews_ms: dict[int, int] = {}

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        end_ms = window.end_ms
        for mark in window.marks:
            if mark.lost:
                self.complete_ms[mark.publisher.node] = self.heard_ms.get(mark.publisher.node, end_ms)
            if mark.events or mark.connected:
                self.heard_ms[mark.publisher.node] = end_ms
            if mark.skew_ms is not None:
                self.skews_ms[mark.publisher.node] = mark.skew_ms
        for known in (self.heard_ms, self.complete_ms, self.skews_ms):
            while len(known) > _MAX_NODES:
                del known[next(iter(known))]

    def silent_since_ms(self, node: int, disconnected_ms: int) -> int:
        """Return since when a node has sent nothing that has just been marked as disconnected."""
        heard_ms = self.heard_ms.get(node, disconnected_ms)
        return heard_ms if 0 <= disconnected_ms - heard_ms <= _SILENT_MS else disconnected_ms

    def skew_text(self, node: int) -> str:
        """Return how wrong the clock of a node is, such as "3 s ahead"."""
        skew_ms = self.skews_ms.get(node, 0)
        if not skew_ms:
            return "wrong"
        return f"{round(abs(skew_ms) / 1_000, 1):g} s {'ahead' if skew_ms > 0 else 'behind'}"


class Absence(msgspec.Struct, array_like=True, frozen=True):
    """
    :ivar since_ms: when the node was first away; a later report about the same absence does not change it.
    :ivar position: the position after the window that shows it.
    """

    since_ms: int
    position: Position


class Absences(dict[int, Absence]):
    """The nodes that are away. ``Statuses`` limits their number. A part of ``Incidents``."""

    def fold_status(self, status: NodeStatus, streams: Streams, position: Position) -> None:
        """Process a new status of a node."""
        if status.state not in ("disconnected", "suspect", "dead"):
            self.pop(status.node, None)
        elif status.node not in self:
            since_ms = status.since_ms
            if status.state == "disconnected":
                since_ms = streams.silent_since_ms(status.node, since_ms)
            self[status.node] = Absence(since_ms, position)


class StatusChange(msgspec.Struct, array_like=True, frozen=True):
    """A new status of a node or shard.

    :ivar before: the previous status of the same subject.
    :ivar position: the position after the window that shows the change.
    """

    status: SubjectStatus
    before: SubjectStatus | None
    position: Position


class RecentChanges:
    """A part of ``Incidents``.

    :cvar MAX_CHANGES: beyond it the oldest change is removed.
    """

    MAX_CHANGES = 10_000
    KEPT_MS = 60_000

    def __init__(self) -> None:
        self._changes: deque[StatusChange] = deque(maxlen=self.MAX_CHANGES)

    def add_change(self, change: StatusChange) -> None:
        """Add the next change, and remove old ones."""
        self._changes.append(change)
        oldest_ms = (change.position.end_ms or 0) - self.KEPT_MS
        while (self._changes[0].position.end_ms or 0) < oldest_ms:
            self._changes.popleft()

    def since(self, from_ms: int) -> Iterator[StatusChange]:
        """Return the changes that happened at or after a time, in the order of the log."""
        return (each for each in self._changes if each.status.since_ms >= from_ms)

    def __iter__(self) -> Iterator[StatusChange]:
        return iter(list(self._changes))

    def restore(self, changes: Iterable[StatusChange]) -> None:
        """Restore the changes of a keyframe."""
        self._changes.extend(changes)


class ClusterView:
    """The newest status of each node and shard."""

    def __init__(self, coverage: Coverage, statuses: Iterable[SubjectStatus] = ()) -> None:
        self.nodes: dict[int, NodeStatus] = {}
        self.shards: dict[int, ShardStatus] = {}
        self._coverage = coverage
        self._shards_by_leader: dict[int, set[int]] = {}
        for status in statuses:
            self.store_status(status)

    def store_status(self, status: SubjectStatus) -> SubjectStatus | None:
        """Store a new status, and return the previous one of the same subject."""
        if isinstance(status, NodeStatus):
            before_node = self.nodes.pop(status.node, None)
            if status.state != FORGOTTEN:
                self.nodes[status.node] = status
            return before_node
        before = self.shards.pop(status.shard, None)
        if before is not None and before.leader is not None:
            self._shards_by_leader[before.leader].discard(status.shard)
        if status.state != FORGOTTEN:
            self.shards[status.shard] = status
            if status.leader is not None:
                self._shards_by_leader.setdefault(status.leader, set()).add(status.shard)
        return before

    def name(self, node: int) -> str | None:
        """Return the name of a node; ``None`` if it is not known."""
        status = self.nodes.get(node)
        return status.name if status else self._coverage.name_of(node)

    def is_present(self, node: int) -> bool:
        """Return whether no report and no closed stream says that the node is away."""
        status = self.nodes.get(node)
        return status is not None and status.state in PRESENT_STATES

    def shards_led_by(self, node: int) -> list[int]:
        """Return the shards that a node leads, in order."""
        return sorted(self._shards_by_leader.get(node, ()))

    def count_led_by(self, node: int) -> int:
        """Return the number of shards that a node leads."""
        return len(self._shards_by_leader.get(node, ()))

    @property
    def led_count(self) -> int:
        """The number of shards with a leader."""
        return sum(map(len, self._shards_by_leader.values()))

    @property
    def leaders(self) -> list[int]:
        """The nodes that lead shards, in order."""
        return sorted(node for node, shards in self._shards_by_leader.items() if shards)

    def has_open_stream(self, node: int, at_ms: int) -> bool:
        """Return whether the node was sending data at an instant."""
        return self._coverage.has_open_stream(node, at_ms)

    def is_up(self, status: NodeStatus, at_ms: int, *, is_reached: bool) -> bool:
        """Return whether a node is up: it is alive or connected, or it is only suspected and still sends data.

        :param is_reached: the cluster is cut, and the node is on one of the sides. Then the other sides report it as
            dead while it works for its own side.
        """
        return status.state in PRESENT_STATES or (
            (status.state == "suspect" or (status.state == "dead" and is_reached))
            and self.has_open_stream(status.node, at_ms)
        )
