"""The queues of costly reads. A few reads of one kind work at a time, and the others wait in the order of arrival.

Each kind has its own queue, so that the present does not wait for the past. Equal reads can share their result.
"""

from collections import OrderedDict
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable
from contextlib import asynccontextmanager
from enum import IntEnum

from twisted.internet.defer import Deferred, DeferredSemaphore

from vizd.web.scheduling import ReadScheduler, Urgency

__all__ = ["MAX_WAITING", "Rank", "ReadSlots", "SharedReads"]


MAX_WAITING = 1_000
"""With this many waiting requests of one kind, a new one is refused. It is the default of ``--max-clients``, so all
dashboards can ask at once."""


class Rank(IntEnum):
    """Who gets the next slot of a queue: the lowest value, and of these the first that has arrived.

    :cvar ARCHIVE: saves an incident before the log deletes it.
    :cvar LIVE: a live stream, which can't go on without the result.
    """

    ARCHIVE = 0
    LIVE = 1
    OTHER = 2


class ReadSlots:
    """The slots of one kind of readers, and their queue.

    :cvar MAX: the usual number of slots. It limits the memory of the reads, and how many of them are ahead of a live
        stream that catches up.
    """

    MAX = 8

    def __init__(self, count: int = MAX, urgency: Urgency = Urgency.PAST) -> None:
        """:param urgency: that of the readers' turns."""
        self._semaphore = DeferredSemaphore(count)
        self._urgency = urgency
        self._ranks: dict[Deferred[DeferredSemaphore], Rank] = {}

    @property
    def taken(self) -> int:
        """How many slots are in use."""
        return self._semaphore.limit - self._semaphore.tokens

    @property
    def pending_count(self) -> int:
        """How many readers have a slot, or wait for one."""
        return self.taken + len(self._semaphore.waiting)

    def refusal(self) -> str | None:
        """Return why a new request has to be refused; ``None``: it may wait. One that has started always may.

        Only readers of the past are refused. The queue of others is limited by the number of connections.
        """
        if self._urgency is not Urgency.PAST or len(self._semaphore.waiting) < MAX_WAITING:
            return None
        return f"{MAX_WAITING} requests wait to read the log: try again in a moment"

    @asynccontextmanager
    async def hold(self, scheduler: ReadScheduler, rank: Rank = Rank.OTHER) -> AsyncIterator[None]:
        """Wait for a slot and then for a turn of ``scheduler``, and hold the slot until the block ends."""
        acquired = self._semaphore.acquire()
        self._ranks[acquired] = rank
        if rank is not Rank.OTHER:
            self._semaphore.waiting.sort(key=self._ranks.__getitem__)
        try:
            await acquired
        finally:
            del self._ranks[acquired]
        try:
            # This wait also keeps the next reader from running inside the release of the previous one.
            await scheduler.schedule_read(self._urgency)
            yield
        finally:
            self._semaphore.release()


class SharedReads[T]:
    """Computes one result at a time, because that needs much memory, and keeps the last ones for equal requests.

    :ivar slots: the queue.
    """

    def __init__(self, scheduler: ReadScheduler, urgency: Urgency, max_kept: int) -> None:
        self.slots = ReadSlots(1, urgency)
        self._scheduler = scheduler
        self._max_kept = max_kept
        # The oldest result is first.
        self._kept: OrderedDict[Hashable, T] = OrderedDict()

    async def read(
        self,
        key: Hashable,
        compute: Callable[[], Awaitable[T]],
        *,
        is_fresh: Callable[[T], bool] = lambda _: True,
        rank: Rank = Rank.OTHER,
    ) -> T:
        """Return the kept result for ``key`` at once, or wait in the queue and compute it.

        :param is_fresh: returns whether a kept result is new enough.
        """

        def is_kept() -> bool:
            return key in self._kept and is_fresh(self._kept[key])

        if is_kept():
            return self._kept[key]
        async with self.slots.hold(self._scheduler, rank):
            # Another request may have computed it meanwhile.
            if not is_kept():
                self._keep(key, await compute())
            return self._kept[key]

    def _keep(self, key: Hashable, result: T) -> None:
        self._kept[key] = result
        self._kept.move_to_end(key)
        if len(self._kept) > self._max_kept:
            self._kept.popitem(last=False)
