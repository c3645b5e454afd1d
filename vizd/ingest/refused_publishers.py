"""Decides which refused publishers are marked in the log.

With these marks, a rule finds two processes with the same identity. They are limited, because a refused process tries
again repeatedly, and an attacker as often as the network allows.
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

    def select_marks(self, mark: PublisherMark, now_ms: int) -> list[PublisherMark]:
        """Return ``mark`` in a list, or an empty list if its node was marked within the last ``EVERY_MS``.

        :param mark: of a publisher that was refused just now.
        :param now_ms: a wall clock, in milliseconds; it may jump.
        """
        node = mark.publisher.node
        marked_ms = self._marked_ms.get(node)
        if marked_ms is not None and 0 <= now_ms - marked_ms < self.EVERY_MS:
            return []
        self._marked_ms.pop(node, None)  # Keeps the newest mark at the end.
        self._marked_ms[node] = now_ms
        if len(self._marked_ms) > self.MAX_NODES:
            del self._marked_ms[next(iter(self._marked_ms))]
        return [mark]
