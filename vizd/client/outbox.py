"""The send buffer between the threads that emit events and the event loop that sends them.

A lock protects the buffer, and is only held briefly. The event loop is woken once per batch, not once per event.
``SendBuffer`` decides which events are kept and which are dropped.

The event catalogue defines the keys: a shard has one leader, a node has one membership status. A test checks that the
state of the daemon has the same keys.
"""

import asyncio
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from google.protobuf.message import DecodeError

from vizd.client.buffer import Batch, SendBuffer
from vizd.client.encode import EMPTY_EVENT, ENVELOPE_BYTES
from vizd.client.stats import Counts
from vizd.events.catalogue import OWNER_SHARD, EventClass, Kind
from vizd.events.decode import kind_of
from vizd.wire.vizd_pb2 import Events, VizEvent, Welcome

__all__ = [
    "DEFAULT_MAX_MESSAGE_BYTES",
    "FULL_BATCH_EVENTS",
    "Outbox",
    "MAX_EVENT_BYTES",
    "MAX_KEYS",
    "NewestTransitions",
]

MAX_KEYS = 10_000
"""The maximum number of keys, about 3 MB. Beyond it, the key that has not changed for the longest time is deleted."""
MAX_EVENT_BYTES = 1024
"""Larger transitions are not kept. Those of the catalogue have less than 64 bytes."""

_Key = tuple[Any, ...]
"""The names of the type and of the lifecycle, then the values of ``Kind.key``."""


class NewestTransitions:
    """The newest transitions of one publisher."""

    def __init__(self, max_keys: int = MAX_KEYS) -> None:
        """
        :param max_keys: the maximum number of keys.
        """
        self._max_keys = max_keys
        self._events: dict[_Key, bytes] = {}

    def __iter__(self) -> Iterator[bytes]:
        """Yield the events, the one that was added last at the end."""
        return iter(self._events.values())

    def note(self, event: bytes) -> None:
        """Store a transition in place of the previous one of its key. Event types without transitions are ignored.

        :param event: as returned by ``framed_event``.
        """
        key = _key_of(event)
        if key is None:
            return
        self._events.pop(key, None)  # The key moves to the end of the dict.
        if len(event) <= MAX_EVENT_BYTES:
            self._events[key] = event
        if len(self._events) > self._max_keys:
            del self._events[next(iter(self._events))]


def _key_of(framed_event: bytes) -> _Key | None:
    try:
        [event] = Events.FromString(framed_event).events  # A framed event is also a complete ``Events`` message.
    except DecodeError:  # The daemon rejects it.
        return None
    kind = kind_of(event)
    if kind is None or kind.event_class is not EventClass.TRANSITION:
        return None
    return kind.type.name, kind.lifecycle, *(_value_of(event, kind, name) for name in kind.key)


def _value_of(event: VizEvent, kind: Kind, name: str) -> Any:
    """Return the value of one name in ``Kind.key``; ``None`` if the event has none."""
    message = getattr(event, kind.type.oneof_field)
    for fields, within in ((kind.type.fields, message), (kind.fields, getattr(message, kind.proto_name, None))):
        for field in fields:
            if field.name == name:
                return getattr(within, field.proto_name)
    if name == "shard" and event.HasField(OWNER_SHARD):
        return event.owner_shard
    return None  # The publisher is the same for all events of a node.


DEFAULT_MAX_MESSAGE_BYTES = 1024 * 1024
"""The limit until a ``Welcome`` sets another one."""

FULL_BATCH_EVENTS = 1_000
"""A batch of this size is sent immediately. A message costs as much as some hundred events, so larger batches would
save little."""

_TRANSITION = EventClass.TRANSITION


class Outbox:
    """A ``SendBuffer`` with a lock. Methods are for the event loop only, unless their docstring allows any thread.

    :ivar wake: set when there may be new events to send.
    """

    def __init__(self, buffer: SendBuffer, call_soon: Callable[[Callable[[], object]], object]) -> None:
        """
        :param buffer: from now on only used through this object.
        :param call_soon: calls a function on the event loop, from any thread.
        """
        self.wake = asyncio.Event()
        self._buffer = buffer
        self._buffer.limit_event_bytes(DEFAULT_MAX_MESSAGE_BYTES - ENVELOPE_BYTES, EMPTY_EVENT)
        self._newest = NewestTransitions()
        self._lock = threading.Lock()
        self._call_soon = call_soon
        self._closed = False
        self._progress = asyncio.Event()

    def add(self, events: Iterable[tuple[bytes, EventClass]]) -> None:
        """Append ``events``, from any thread. After ``close`` they are counted as dropped."""
        buffer = self._buffer
        with self._lock:
            before = buffer.waiting
            if self._closed:
                for _, event_class in events:
                    buffer.refuse(event_class)
            else:
                for event, event_class in events:
                    buffer.add(event, event_class)
                    if event_class is _TRANSITION:
                        self._newest.note(event)
            after = buffer.waiting
        if (not before and after) or before < FULL_BATCH_EVENTS <= after:
            self._call_soon(self.wake.set)

    def close(self) -> None:
        """Accept no more events; from any thread."""
        with self._lock:
            self._closed = True

    def counts(self) -> Counts:
        """Return the number of events in each state; from any thread."""
        buffer = self._buffer
        with self._lock:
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
        with self._lock:
            return self._buffer.sendable

    def take(self, max_events: int, max_bytes: int) -> tuple[Batch, int]:
        """Return the next batch, which can be empty, and the total number of events dropped so far."""
        with self._lock:
            return self._buffer.take(max_events, max_bytes), self._buffer.dropped_total

    def process_welcome(self, welcome: Welcome) -> None:
        """Continue after the last stored event, within the limits of ``welcome``.

        If the daemon requests it, the newest transitions are sent again.

        :raises ValueError: see ``acknowledge``.
        """
        max_message_bytes = welcome.max_message_bytes or DEFAULT_MAX_MESSAGE_BYTES
        with self._lock:
            self._buffer.rewind(welcome.stored_through, welcome.max_in_flight)
            self._buffer.follow_advice(welcome.advised_in_flight, is_backed_up=False)
            self._buffer.limit_event_bytes(max_message_bytes - ENVELOPE_BYTES, EMPTY_EVENT)
            if welcome.restate:
                self._buffer.restate(self._newest)
        self._notify_progress()

    def begin_stream(self, stored_through: int, max_in_flight: int) -> None:
        """The old form of ``process_welcome``, for programs that were written for version 0.1.0."""
        self.process_welcome(Welcome(stored_through=stored_through, max_in_flight=max_in_flight))

    def acknowledge(self, stored_through: int, received_through: int) -> None:
        """Process an ``Ack``.

        :raises ValueError: the daemon acks events that were never sent.
        """
        with self._lock:
            self._buffer.acked(stored_through)
            self._buffer.received(received_through)
        self._notify_progress()

    def follow_advice(self, advised_in_flight: int, *, is_backed_up: bool) -> None:
        """See ``SendBuffer.follow_advice``. Call it before ``acknowledge``."""
        with self._lock:
            self._buffer.follow_advice(advised_in_flight, is_backed_up=is_backed_up)

    def _notify_progress(self) -> None:
        self.wake.set()
        self._progress.set()

    @property
    def is_empty(self) -> bool:
        """Whether all emitted events are acked or dropped; from any thread."""
        with self._lock:
            return self._buffer.oldest > self._buffer.emitted

    async def received(self) -> None:
        """Wait until the daemon has received all events."""
        await self._wait_until(lambda: self._buffer.is_received)

    async def flushed(self) -> None:
        """Wait until all events that were emitted before the call are acked or dropped."""
        with self._lock:
            through = self._buffer.emitted
        await self._wait_until(lambda: self._buffer.oldest > through)

    async def _wait_until(self, is_so: Callable[[], bool]) -> None:
        """Wait until ``is_so`` returns true. It is called with the lock held, after each answer of the daemon."""
        while True:
            self._progress.clear()
            with self._lock:
                if is_so():
                    return
            await self._progress.wait()
