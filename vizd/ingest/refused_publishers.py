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

    :cvar MARK_INTERVAL_MS: minimum time between two marks of a node. It is below every ``quiet_s`` of the rule, so that
        its finding stays open between them.
    :cvar MAX_NODES: the number of nodes that are remembered; beyond it, the one with the oldest mark is removed. Only a
        node number that is in use can be refused, so the registry's limit is enough.
    """

    MARK_INTERVAL_MS = 30_000
    MAX_NODES = MAX_KNOWN

    def __init__(self) -> None:
        self._marked_ms: dict[int, int] = {}
        """The time of each node's last mark, the oldest first."""

    def select_marks(self, mark: PublisherMark, now_ms: int) -> list[PublisherMark]:
        """Return the marks to append to the log: ``mark``, or none if its node was marked recently.

        :param mark: of a publisher that was refused just now.
        :param now_ms: a wall clock, in milliseconds; it may jump.
        """
        node = mark.publisher.node
        marked_ms = self._marked_ms.get(node)
        # A negative difference means that the clock was set back. That must not suppress marks until it has caught up.
        if marked_ms is not None and 0 <= now_ms - marked_ms < self.MARK_INTERVAL_MS:
            return []
        # Without the removal, the node would keep its old place in the order.
        self._marked_ms.pop(node, None)
        self._marked_ms[node] = now_ms
        if len(self._marked_ms) > self.MAX_NODES:
            oldest_node = next(iter(self._marked_ms))
            del self._marked_ms[oldest_node]
        return [mark]
