"""Shares the allowance of a tick among the streams, so that a quiet node never waits behind a loud one.

The *allowance* is the number of events that all nodes together may deliver until the next tick, which moves them to the
log. A stream takes a *turn* for each piece of a message. It gets the turn at once if the allowance is not used up and
no other stream waits, or if it stays within an equal share. Otherwise it waits for a later tick. Waiting streams are
served by fair queuing: each gets the same number of events, whatever the size of its messages.

All of this runs in the gRPC thread.
"""

import asyncio
from collections import deque
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import count
from typing import NamedTuple

from vizd.ingest.inbox import Inbox

__all__ = ["PIECE_EVENTS", "StreamUsage", "Turns"]

PIECE_EVENTS = 500
"""A larger message is divided into pieces of this size, because it can be the work of several ticks."""
BEHIND_TICKS = 2
"""After a wait, the messages of a stream may be old for this many ticks. With a longer backlog it would wait again."""
BACKED_UP_TICKS = 10
"""A node that has waited for this many ticks has more than a burst to deliver."""
IN_FLIGHT_TICKS = 8
"""A node is advised to send ahead what the daemon takes from it in this many ticks. With fewer, it would wait for acks.
With more, an urgent event such as an election would wait longer behind the others."""
MIN_IN_FLIGHT = 250
"""The lowest advice. A lower one would lead to smaller messages, which cost more for each event."""
MAX_UNUSED_IN_FLIGHT = 5_000
"""The highest advice for a node that has sent less. It limits what is on its way if all nodes become loud at once."""


class _Taken(NamedTuple):
    """The number of events that a stream has delivered in one tick."""

    tick: int
    events: int


@dataclass(slots=True, eq=False)
class StreamUsage:
    """What one stream has taken, and when it has waited. Times are numbers of ticks.

    :ivar taken: its last ticks with events, the oldest first.
    :ivar finish: its place in the fair queue. It grows by the events of each piece that waits, and the lowest goes
        first. The literature calls this the virtual finish time.
    :ivar waited_tick: when its last wait ended; ``None``: it has never waited.
    :ivar waiting_since_tick: when its last series of waits started. A series ends when the stream has not waited for
        more than ``BEHIND_TICKS``.
    """

    taken: deque[_Taken] = field(default_factory=lambda: deque(maxlen=IN_FLIGHT_TICKS))
    finish: int = 0
    waited_tick: int | None = None
    waiting_since_tick: int = 0

    def taken_since(self, first_tick: int) -> int:
        """Return the number of events that it has taken in ``first_tick`` and later."""
        return sum(events for tick, events in self.taken if tick >= first_tick)

    def add_taken(self, tick: int, events: int) -> None:
        """Record a turn. The turns of one tick share an entry."""
        if self.taken and self.taken[-1].tick == tick:
            events += self.taken.pop().events
        self.taken.append(_Taken(tick, events))


@dataclass(order=True, slots=True)
class _Waiter:
    """A stream in the queue. The lowest ``finish`` is served first, and of equal ones the first to arrive."""

    finish: int
    arrival: int
    events: int = field(compare=False)
    usage: StreamUsage = field(compare=False)
    turn: asyncio.Future[None] = field(compare=False)


class Turns:
    """The turns of all streams. The queue has at most one entry for each.

    :ivar stream_count: the number of open streams; set by the owner.
    """

    def __init__(self, inbox: Inbox) -> None:
        self.stream_count = 0
        self._inbox = inbox
        self._tick = inbox.tick_count
        self._taken_events = 0
        """What all streams have taken in ``_tick``."""
        self._waiters: list[_Waiter] = []
        """The queue, as a heap."""
        self._arrivals = count()
        self._served_finish = 0
        """The ``finish`` of the waiter that was served last."""

    def take_now(self, usage: StreamUsage, events: int) -> bool:
        """Take a turn for this many events if that is possible without waiting. Return whether it was."""
        self._notice_tick()
        is_contended = bool(self._waiters) or not self._has_room
        if is_contended:
            wanted_events = usage.taken_since(self._tick) + events
            if wanted_events > self._equal_share:
                return False
        self._charge(usage, events)
        return True

    async def wait_for_turn(self, usage: StreamUsage, events: int) -> None:
        """Wait for a turn that ``take_now`` has refused, and take it."""
        # A stream that has not waited lately has a low ``finish``, and would stay ahead of all others for a long time.
        # So it continues from the ``finish`` that was served last.
        usage.finish = max(usage.finish, self._served_finish) + events
        turn = asyncio.get_running_loop().create_future()
        heappush(self._waiters, _Waiter(usage.finish, next(self._arrivals), events, usage, turn))
        first_tick = self._tick
        self.serve_waiters()
        await turn
        self.record_wait(usage, first_tick)

    def serve_waiters(self) -> None:
        """Give turns to waiting streams while the allowance lasts. Call it after a tick."""
        # Before the tick is read, so that a tick in between is not missed.
        if self._waiters:
            self._inbox.is_awaited = True
        self._notice_tick()
        while self._waiters and self._has_room:
            waiter = heappop(self._waiters)
            # The turn is cancelled if the stream has ended during its wait.
            if not waiter.turn.cancelled():
                self._served_finish = waiter.finish
                self._charge(waiter.usage, waiter.events)
                waiter.turn.set_result(None)

    def record_wait(self, usage: StreamUsage, first_tick: int) -> None:
        """Record that a stream has waited from ``first_tick`` until now."""
        if usage.waited_tick is None or first_tick - usage.waited_tick > BEHIND_TICKS:
            usage.waiting_since_tick = first_tick
        usage.waited_tick = self._inbox.tick_count

    def is_behind(self, usage: StreamUsage) -> bool:
        """Return whether the next message of a stream may be old because the stream had to wait."""
        return usage.waited_tick is not None and self._inbox.tick_count - usage.waited_tick <= BEHIND_TICKS

    def is_backed_up(self, usage: StreamUsage) -> bool:
        """Return whether a stream has been waiting for longer than a burst explains."""
        return self.is_behind(usage) and self._inbox.tick_count - usage.waiting_since_tick >= BACKED_UP_TICKS

    def advised_in_flight(self, usage: StreamUsage) -> int:
        """Return how many events a stream should send beyond the acked ones; 0, no advice, if there is no allowance."""
        if self._inbox.allowance is None:
            return 0
        recently_taken = usage.taken_since(self._inbox.tick_count - IN_FLIGHT_TICKS)
        unused_share = min(self._equal_share * IN_FLIGHT_TICKS, MAX_UNUSED_IN_FLIGHT)
        return max(recently_taken, unused_share, MIN_IN_FLIGHT)

    @property
    def _has_room(self) -> bool:
        return self._inbox.allowance is None or self._taken_events < self._inbox.allowance

    @property
    def _equal_share(self) -> int:
        allowance = self._inbox.allowance or 0
        streams = max(1, self.stream_count)
        return max(1, allowance // streams)

    def _notice_tick(self) -> None:
        """Start to count from zero if the reactor's thread has renewed the allowance."""
        tick = self._inbox.tick_count
        if tick != self._tick:
            self._tick = tick
            self._taken_events = 0

    def _charge(self, usage: StreamUsage, events: int) -> None:
        self._taken_events += events
        usage.add_taken(self._tick, events)
