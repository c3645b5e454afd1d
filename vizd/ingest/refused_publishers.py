"""Limits how often the log records that a publisher was refused.

Each such record is a mark: an entry of a window that is about a publisher, and not an event. The rule ``two-processes``
reads these marks to find two processes with the same identity. They need a limit, because a refused process tries again
and again, and an attacker as often as the network allows.
"""

from vizd.eventlog.window import PublisherMark

__all__ = ["RefusedPublishers"]


class RefusedPublishers:
    """Allows one mark for each node in ``EVERY_MS``. Only node numbers in use can be refused, so there are few.

    :cvar EVERY_MS: minimum time between two marks of a node. The rule that looks for them waits longer than this.
    :cvar MAX_NODES: as many as the registry knows. Beyond it the node with the oldest mark is removed.
    """

    EVERY_MS = 30_000
    MAX_NODES = 10_000

    def __init__(self) -> None:
        self._marked_ms: dict[int, int] = {}
        """The time of each node's last mark, the oldest first."""

    def select_marks(self, mark: PublisherMark, now_ms: int) -> list[PublisherMark]:
        """Return ``mark`` in a list, or an empty list if its node was marked within the last ``EVERY_MS``.

        :param mark: of a publisher that was refused just now.
        :param now_ms: a wall clock, in milliseconds; it may jump.
        """
        node = mark.publisher.node
        marked_ms = self._marked_ms.get(node)
        if marked_ms is not None and 0 <= now_ms - marked_ms < self.EVERY_MS:
            return []
        # Without the removal, the node would keep its old place in the order.
        self._marked_ms.pop(node, None)
        self._marked_ms[node] = now_ms
        if len(self._marked_ms) > self.MAX_NODES:
            oldest_node = next(iter(self._marked_ms))
            del self._marked_ms[oldest_node]
        return [mark]
