"""The send buffer between the threads that emit events and the event loop that sends them.

``FORK_LOCK`` protects the buffer. The event loop is woken once per batch, not once per event.
``SendBuffer`` decides which events are kept and which are dropped. The outbox also remembers the newest transitions,
for a daemon that asks for them again, and lets coroutines wait until events are received or stored.
"""

import asyncio
from collections.abc import Callable, Iterable

from vizd.client.buffer import Batch, SendBuffer
from vizd.client.encode import EMPTY_EVENT, ENVELOPE_BYTES
from vizd.client.fork_lock import FORK_LOCK
from vizd.client.newest_transitions import NewestTransitions
from vizd.client.stats import Counts
from vizd.events.catalogue import EventClass
from vizd.wire.vizd_pb2 import Welcome

__all__ = ["DEFAULT_MAX_MESSAGE_BYTES", "FULL_BATCH_EVENTS", "Outbox"]

DEFAULT_MAX_MESSAGE_BYTES = 1024 * 1024
"""The limit until a ``Welcome`` sets another one."""

FULL_BATCH_EVENTS = 1_000
"""A batch of this size is sent immediately. A message costs as much as some hundred events, so larger batches would
save little."""

_TRANSITION = EventClass.TRANSITION
"""``add`` compares each event with it, and a global name is found faster than a member of an enum."""


class Outbox:
    """A ``SendBuffer`` with a lock. Methods are for the event loop only, unless their docstring allows any thread.

    :ivar wake: set when the sender has to look at the outbox again. The sender clears it.
    :ivar has_refused_events: events were added after ``close``.
    """

    def __init__(self, buffer: SendBuffer, call_soon: Callable[[Callable[[], object]], object]) -> None:
        """
        :param buffer: from now on only used through this object.
        :param call_soon: calls a function on the event loop, from any thread.
        """
        self._buffer = buffer
        self._buffer.limit_event_bytes(DEFAULT_MAX_MESSAGE_BYTES - ENVELOPE_BYTES, instead=EMPTY_EVENT)
        self._newest = NewestTransitions()
        self._closed = False
        self.has_refused_events = False
        self.use_loop(call_soon)

    def use_loop(self, call_soon: Callable[[Callable[[], object]], object]) -> None:
        """Serve the event loop of ``call_soon`` from now on; from any thread. No earlier loop may still wait here."""
        self._call_soon = call_soon
        self.wake = asyncio.Event()
        self._progress = asyncio.Event()
        """Set after each answer of the daemon."""

    def add(self, events: Iterable[tuple[bytes, EventClass]]) -> None:
        """Append framed events, each with its class; from any thread. After ``close`` they are counted as dropped."""
        buffer = self._buffer
        with FORK_LOCK:
            waiting_before = buffer.waiting
            if self._closed:
                for _, event_class in events:
                    buffer.refuse(event_class)
                    self.has_refused_events = True
            else:
                for event, event_class in events:
                    buffer.add(event, event_class)
                    if event_class is _TRANSITION:
                        self._newest.add(event)
            waiting_after = buffer.waiting
        # Only two changes move the time of the next batch: its first event, and the one that fills it.
        starts_batch = waiting_before == 0 and waiting_after > 0
        fills_batch = waiting_before < FULL_BATCH_EVENTS <= waiting_after
        if starts_batch or fills_batch:
            self._call_soon(self.wake.set)

    def close(self) -> None:
        """Accept no more events; from any thread."""
        with FORK_LOCK:
            self._closed = True

    def counts(self) -> Counts:
        """Return the number of events in each state; from any thread."""
        buffer = self._buffer
        with FORK_LOCK:
            return Counts(
                emitted=buffer.emitted,
                restated=buffer.restated,
                dropped=dict(buffer.dropped),
                waiting=buffer.waiting,
                in_flight=buffer.unacked,
                sent=buffer.last_seq,
                acked=buffer.acked_through,
            )

    @property
    def sendable(self) -> int:
        """The number of events that ``take`` can return now."""
        with FORK_LOCK:
            return self._buffer.sendable

    def take(self, max_events: int, max_bytes: int) -> tuple[Batch, int]:
        """Return the next batch, which can be empty, and the total number of events dropped so far."""
        with FORK_LOCK:
            return self._buffer.take(max_events, max_bytes), self._buffer.dropped_total

    def process_welcome(self, welcome: Welcome) -> None:
        """Continue after the last stored event, within the limits of ``welcome``.

        If the daemon requests it, the newest transitions are sent again.

        :raises ValueError: the daemon has stored events that were never sent.
        """
        max_message_bytes = welcome.max_message_bytes or DEFAULT_MAX_MESSAGE_BYTES
        with FORK_LOCK:
            self._buffer.rewind(welcome.stored_through, welcome.max_in_flight)
            self._buffer.follow_advice(welcome.advised_in_flight, is_backed_up=False)
            self._buffer.limit_event_bytes(max_message_bytes - ENVELOPE_BYTES, instead=EMPTY_EVENT)
            if welcome.restate:
                self._buffer.restate(self._newest)
        self._notify_progress()

    def acknowledge(self, stored_through: int, received_through: int) -> None:
        """Process an ``Ack``: the daemon has stored, and received, the events up to these sequence numbers.

        :raises ValueError: the daemon acks events that were never sent.
        """
        with FORK_LOCK:
            self._buffer.acked(stored_through)
            self._buffer.received(received_through)
        self._notify_progress()

    def follow_advice(self, advised_in_flight: int, *, is_backed_up: bool) -> None:
        """Process the advice in an ``Ack``. Call it before ``acknowledge``, which wakes the sender."""
        with FORK_LOCK:
            self._buffer.follow_advice(advised_in_flight, is_backed_up=is_backed_up)

    def _notify_progress(self) -> None:
        self.wake.set()
        self._progress.set()

    @property
    def is_empty(self) -> bool:
        """Whether all emitted events are acked or dropped; from any thread."""
        with FORK_LOCK:
            return self._buffer.oldest > self._buffer.emitted

    async def received(self) -> None:
        """Wait until the daemon has received all events that were not dropped. They need not be stored yet."""
        await self._wait_until(lambda: self._buffer.is_received)

    async def flushed(self) -> None:
        """Wait until all events that were emitted before the call are acked or dropped."""
        with FORK_LOCK:
            last_emitted = self._buffer.emitted
        await self._wait_until(lambda: self._buffer.oldest > last_emitted)

    async def _wait_until(self, condition: Callable[[], bool]) -> None:
        """Wait until ``condition`` returns true. It is called with the lock held, after each answer of the daemon."""
        while True:
            self._progress.clear()
            with FORK_LOCK:
                if condition():
                    return
            await self._progress.wait()
