"""Lets a few readers of the past work at a time. The others wait in the order of their arrival."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from twisted.internet.defer import DeferredSemaphore

from vizd.web.scheduling import ReadScheduler

__all__ = ["MAX_WAITING", "ReadSlots"]

MAX_WAITING = 1_000
"""With this many waiting requests of one kind, a new one is refused. It is the default of ``--max-clients``, so all
dashboards can ask at once."""


class ReadSlots:
    """The slots of one kind of readers, and their queue.

    :cvar MAX: the number of slots. It limits the memory of the reads, and how many of them are ahead of a live stream
        that catches up.
    """

    MAX = 8

    def __init__(self) -> None:
        self._semaphore = DeferredSemaphore(self.MAX)

    @property
    def taken(self) -> int:
        """How many slots are in use."""
        return self.MAX - self._semaphore.tokens

    def refusal(self) -> str | None:
        """Return why a new request has to be refused; ``None``: it may wait. One that has started always may."""
        if len(self._semaphore.waiting) < MAX_WAITING:
            return None
        return f"{MAX_WAITING} requests wait to read the log: try again in a moment"

    @asynccontextmanager
    async def hold(self, scheduler: ReadScheduler) -> AsyncIterator[None]:
        """Wait for a slot and then for a turn of ``scheduler``, and hold the slot until the block ends."""
        async with self._semaphore:
            # This wait also keeps the next reader from running inside the release of the previous one.
            await scheduler.schedule_read()
            yield
