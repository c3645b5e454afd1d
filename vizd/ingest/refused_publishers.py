"""Limits how often the log records that a publisher was refused.

Each such record is a mark: an entry of a window that is about a publisher, and not an event. The rule ``two-processes``
reads these marks to find two processes with the same identity. They need a limit, because a refused process tries again
and again, and an attacker as often as the network allows.
"""

from vizd.eventlog.marks import PublisherMark
from vizd.ingest.registry import MAX_KNOWN

__all__ = ["RefusedPublishers"]


class RefusedPublishers:
    """Remembers when each node last had such a mark.

    :cvar MARK_INTERVAL_MS: minimum time between two marks of one name. It is below every ``quiet_s`` of the rule, so
        that its finding stays open between them.
    :cvar MAX_NAMES: so many names of one number get a mark in that time. When two processes change places, the mark of
        the second shows that it still runs.
    :cvar MAX_NODES: the number of nodes that are remembered; beyond it, the one with the oldest mark is removed. Only a
        node number that is in use can be refused, so the registry's limit is enough.
    """

    MARK_INTERVAL_MS = 30_000
    MAX_NAMES = 2
    MAX_NODES = MAX_KNOWN

    def __init__(self) -> None:
        self._marked_ms: dict[int, dict[str, int]] = {}
        """The time of the last mark of each name, by node. The node with the oldest mark is first."""

    def select_marks(self, mark: PublisherMark, now_ms: int) -> list[PublisherMark]:
        """Return the marks to append to the log: ``mark``, or none if it is over the limit.

        :param mark: of a publisher that was refused just now.
        :param now_ms: a wall clock, in milliseconds; it may jump.
        """
        node = mark.publisher.node
        name = mark.publisher.name
        # A negative difference means that the clock was set back. That must not suppress marks until it has caught up.
        marked = self._marked_ms.get(node, {}).items()
        recent_ms = {other: at_ms for other, at_ms in marked if 0 <= now_ms - at_ms < self.MARK_INTERVAL_MS}
        if name in recent_ms or len(recent_ms) >= self.MAX_NAMES:
            return []
        # Without the removal, the node would keep its old place in the order.
        self._marked_ms.pop(node, None)
        self._marked_ms[node] = recent_ms | {name: now_ms}
        if len(self._marked_ms) > self.MAX_NODES:
            oldest_node = next(iter(self._marked_ms))
            del self._marked_ms[oldest_node]
        return [mark]
