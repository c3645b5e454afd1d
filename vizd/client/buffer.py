"""The send buffer of a publisher: the events of one incarnation that the daemon has not stored yet.

Events wait without a sequence number until ``take`` assigns one. From then on they are kept until the daemon has
stored them, and after ``rewind`` they are returned again. If the buffer is full, waiting events are dropped and
counted, the least important class first. Events that the daemon requests again wait in front of all others, and are
marked as restated. While the daemon is backed up, gauges wait behind all others. See ``docs/reference/grpc.md``.

Events are opaque bytes. The buffer uses no clock, lock, thread or gRPC; callers in several threads need a lock.
"""

from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import chain

from vizd.events.catalogue import EventClass

__all__ = ["Batch", "SendBuffer"]

_DROP_ORDER = (EventClass.GAUGE, EventClass.LOG, EventClass.PHASE, EventClass.TRANSITION)
"""A dropped gauge is replaced by the next one. Transitions are the state of the cluster, and are dropped last."""

_Entry = tuple[int, bytes]
"""The event's number among all emitted ones, and the event."""
_RESTATED = 0
"""The number of all restated events. It is lower than the number of any other event."""


@dataclass(frozen=True, slots=True)
class Batch:
    """Events with consecutive sequence numbers, beginning with ``first_seq``. All of them are restated, or none."""

    first_seq: int
    events: list[bytes]
    restated: bool = False


class SendBuffer:
    """Each added event is either acked, in flight, waiting or dropped.

    :ivar emitted: number of added events, including restated ones.
    :ivar restated: number of events added by ``restate``.
    :ivar dropped: number of events dropped before they had a sequence number, by class.
    :ivar dropped_total: the sum of ``dropped``.
    :ivar waiting: number of events that have no sequence number yet.
    :ivar last_seq: the highest assigned sequence number; 0 if there is none.
    :ivar acked_through: the highest ``stored_through`` received from the daemon.
    """

    def __init__(self, max_events: int, max_bytes: int, *, continues: bool = False) -> None:
        """
        :param continues: an earlier buffer may have sent events of this incarnation. The first ``rewind`` then decides
            where the sequence numbers begin.
        :param max_events: the maximum number of events, waiting and in flight together; at least 1.
        :param max_bytes: the maximum size of these events; at least 1. The overhead of Python, about 120 bytes an
            event, is not counted.
        :raises ValueError: a limit is not positive.
        """
        if max_events < 1 or max_bytes < 1:
            raise ValueError(f"max_events {max_events} and max_bytes {max_bytes}: both must be 1 or more")
        self.emitted = 0
        self.restated = 0
        self.dropped = dict.fromkeys(EventClass, 0)
        self.dropped_total = 0
        self.waiting = 0
        self.last_seq = 0
        self.acked_through = 0
        self._continues = continues
        self._max_events = max_events
        self._max_bytes = max_bytes
        self._max_event_bytes = max_bytes
        # Half of the buffer is only for waiting events. If all events were in flight, there would be no gauge to
        # drop for a new transition while the daemon is slow.
        self._max_unacked_events = max(1, max_events // 2)
        self._max_unacked_bytes = max_bytes // 2
        self._buffered_events = 0
        self._buffered_bytes = 0
        self._unacked_bytes = 0
        self._waiting: dict[EventClass, deque[_Entry]] = {each: deque() for each in _DROP_ORDER}
        self._sent: deque[_Entry] = deque()
        self._to_resend: deque[_Entry] = deque()
        self._max_in_flight = 0
        self._advised_in_flight = 0
        self._is_backed_up = False
        self._sent_through = 0
        self._received_through = 0

    @property
    def following_seq(self) -> int:
        """The sequence number of the next event that ``take`` returns; ``Events.first_seq`` of a heartbeat."""
        return self._sent_through + 1

    @property
    def unacked(self) -> int:
        """The number of events that have a sequence number and are not acked: sent, or to be sent again."""
        return len(self._sent) + len(self._to_resend)

    @property
    def sendable(self) -> int:
        """The number of events that ``take`` can return now. Limits in bytes can reduce this number, but not to 0."""
        ready = len(self._to_resend)
        if self.waiting and self._fits_in_flight(min(entries[0] for entries in self._next_queues())[1]):
            ready += max(0, min(self.waiting, self._max_unacked_events - self.unacked))
        return max(0, min(ready, self._free_in_flight))

    @property
    def is_received(self) -> bool:
        """Whether the daemon has received all events that were added and not dropped."""
        return not self.waiting and not self._to_resend and self._received_through >= self._sent_through

    @property
    def oldest(self) -> int:
        """The number, from 1, of the oldest event that is neither acked nor dropped; ``emitted + 1`` if there is none.

        0 if the oldest event is a restated one. An event that has overtaken gauges counts as the first of them.
        """
        for entries in (self._sent, self._to_resend):
            if entries:
                return entries[0][0]
        return min((entries[0][0] for entries in self._waiting.values() if entries), default=self.emitted + 1)

    @property
    def _free_in_flight(self) -> int:
        """How many more events can be in flight, as allowed by the daemon."""
        limit = min(self._max_in_flight, self._advised_in_flight or self._max_in_flight)
        return max(0, limit - (self._sent_through - self._received_through))

    def _next_queues(self) -> list[deque[_Entry]]:
        """Return the queues of waiting events among which the oldest event is sent next."""
        queues = [entries for entries in self._waiting.values() if entries]
        if self._is_backed_up and len(queues) > 1:
            return [entries for entries in queues if entries is not self._waiting[EventClass.GAUGE]]
        return queues

    def _fits_in_flight(self, event: bytes) -> bool:
        """Whether ``event`` can be in flight in addition to the others, within the limit in bytes."""
        return not self.unacked or self._unacked_bytes + len(event) <= self._max_unacked_bytes

    def add(self, event: bytes, event_class: EventClass) -> None:
        """Append ``event`` to the waiting events, and drop events while the buffer is too full: O(1), amortized.

        The dropped event can be ``event`` itself. An event that alone exceeds a limit is always dropped.
        """
        if len(event) > self._max_event_bytes:
            self.refuse(event_class)
            return
        self.emitted += 1
        self._waiting[event_class].append((self.emitted, event))
        self.waiting += 1
        self._buffered_events += 1
        self._buffered_bytes += len(event)
        while self._buffered_events > self._max_events or self._buffered_bytes > self._max_bytes:
            self._drop_one()

    def restate(self, events: Iterable[bytes]) -> None:
        """Put ``events`` in front of all waiting events, in this order, to send them again.

        Events that are still in the buffer are left out. Call this after ``rewind``.
        """
        missing = dict.fromkeys(events)
        waiting = self._waiting[EventClass.TRANSITION]
        for _, event in chain(self._sent, self._to_resend, waiting):
            missing.pop(event, None)
        waiting.extendleft((_RESTATED, event) for event in reversed(missing))
        self.emitted += len(missing)
        self.restated += len(missing)
        self.waiting += len(missing)
        self._buffered_events += len(missing)
        self._buffered_bytes += sum(map(len, missing))
        while self._buffered_events > self._max_events or self._buffered_bytes > self._max_bytes:
            self._drop_one()

    def limit_event_bytes(self, max_event_bytes: int, instead: bytes) -> None:
        """Set the maximum size of an event, and drop larger waiting events. Call this after ``rewind``.

        :param instead: replaces a larger event that already has a sequence number, because no number can be skipped.
        """
        is_lower = max_event_bytes < self._max_event_bytes
        self._max_event_bytes = min(max_event_bytes, self._max_bytes)
        if not is_lower:
            return
        for event_class, entries in self._waiting.items():
            for _ in range(len(entries)):  # One pass over the queue keeps the order.
                entry = entries.popleft()
                if len(entry[1]) <= max_event_bytes:
                    entries.append(entry)
                else:
                    self._drop_waiting(entry, event_class)
        for _ in range(len(self._to_resend)):
            number, event = self._to_resend.popleft()
            kept = event if len(event) <= max_event_bytes else instead
            self._to_resend.append((number, kept))
            self._buffered_bytes -= len(event) - len(kept)
            self._unacked_bytes -= len(event) - len(kept)

    def refuse(self, event_class: EventClass) -> None:
        """Count an event as emitted and dropped, without adding it."""
        self.emitted += 1
        self._count_dropped(event_class)

    def _drop_one(self) -> None:
        for event_class in _DROP_ORDER:
            entries = self._waiting[event_class]
            if entries:
                self._drop_waiting(entries.popleft(), event_class)
                return

    def _drop_waiting(self, entry: _Entry, event_class: EventClass) -> None:
        self._buffered_bytes -= len(entry[1])
        self._buffered_events -= 1
        self.waiting -= 1
        self._count_dropped(event_class)

    def _count_dropped(self, event_class: EventClass) -> None:
        self.dropped[event_class] += 1
        self.dropped_total += 1

    def rewind(self, stored_through: int, max_in_flight: int) -> None:
        """Begin a new stream: ``take`` returns all events that are not stored again, with the same numbers.

        :param stored_through: ``Welcome.stored_through``. A value below an earlier ack (from a daemon that lost its
            log) has no effect, because acked events are no longer in the buffer.
        :param max_in_flight: ``Welcome.max_in_flight``, in events; 0, from a daemon that sets none: no limit.
        :raises ValueError: see ``acked``.
        """
        if self._continues:
            self._continues, self.last_seq, self.acked_through = False, stored_through, stored_through
        self._sent.extend(self._to_resend)
        self._sent, self._to_resend = deque(), self._sent
        self.acked(stored_through)
        self._sent_through = self._received_through = self.acked_through
        self._max_in_flight = max_in_flight or self._max_events

    def acked(self, stored_through: int) -> None:
        """Delete the events up to and including ``stored_through``. A lower value than before is ignored.

        :raises ValueError: ``stored_through`` is above ``last_seq``, so the daemon means another publisher.
        """
        if stored_through > self.last_seq:
            raise ValueError(f"stored_through {stored_through}: no event beyond {self.last_seq} was ever sent")
        size = 0
        for _ in range(stored_through - self.acked_through):
            size += len((self._sent or self._to_resend).popleft()[1])
            self._buffered_events -= 1
        self._buffered_bytes -= size
        self._unacked_bytes -= size
        self.acked_through = max(self.acked_through, stored_through)
        self._sent_through = max(self._sent_through, stored_through)
        self.received(stored_through)

    def received(self, received_through: int) -> None:
        """Process ``Ack.received_through``, which allows more events in flight. A lower value is ignored."""
        self._received_through = max(self._received_through, min(received_through, self._sent_through))

    def follow_advice(self, advised_in_flight: int, *, is_backed_up: bool) -> None:
        """Process these fields of a ``Welcome`` or an ``Ack``. They hold until the next call."""
        self._advised_in_flight = advised_in_flight
        self._is_backed_up = is_backed_up

    def take(self, max_events: int, max_bytes: int) -> Batch:
        """Return the next events to send, in the order in which they were added, within the limit of the daemon.

        Restated events are in separate batches. While the daemon is backed up, other events overtake gauges.

        :param max_events: the maximum number of events in the batch.
        :param max_bytes: the maximum size of the batch. A first event that is larger is returned alone.
        """
        first_seq = self.following_seq
        limit = min(max_events, self._free_in_flight)
        following = self._to_resend or self._waiting[EventClass.TRANSITION]
        restated = bool(following) and following[0][0] == _RESTATED
        events: list[bytes] = []
        size = 0
        while self._to_resend and len(events) < limit and (self._to_resend[0][0] == _RESTATED) is restated:
            if events and size + len(self._to_resend[0][1]) > max_bytes:
                break
            entry = self._to_resend.popleft()
            self._sent.append(entry)
            events.append(entry[1])
            size += len(entry[1])
        if not self._to_resend:
            resent = len(events)
            fresh = min(limit - resent, self._max_unacked_events - len(self._sent))
            self._move_waiting(events, resent + fresh, max_bytes - size, restated)
            self.waiting -= len(events) - resent
            self._unacked_bytes += sum(map(len, events[resent:]))
        self._sent_through += len(events)
        self.last_seq = max(self.last_seq, self._sent_through)
        return Batch(first_seq, events, restated and bool(events))

    def _move_waiting(self, into: list[bytes], until_length: int, max_bytes: int, restated: bool) -> None:
        """Merge the classes by event number, a run of one class at a time, because gauges form long runs."""
        sent = self._sent
        gauges = self._waiting[EventClass.GAUGE]
        left_unacked_bytes = self._max_unacked_bytes - self._unacked_bytes
        while len(into) < until_length and (queues := self._next_queues()):
            queues.sort(key=_first_number)
            run = queues[0]
            if (run[0][0] == _RESTATED) is not restated:
                return
            until = queues[1][0][0] if len(queues) > 1 else self.emitted + 1
            if restated:
                until = _RESTATED + 1
            while run and run[0][0] < until and len(into) < until_length:
                size = len(run[0][1])
                if (into and size > max_bytes) or (sent and size > left_unacked_bytes):
                    return
                entry = run.popleft()
                if run is not gauges and gauges and gauges[0][0] < entry[0]:
                    entry = (gauges[0][0], entry[1])  # So that ``oldest`` does not pass the overtaken gauges.
                sent.append(entry)
                into.append(entry[1])
                max_bytes -= size
                left_unacked_bytes -= size


def _first_number(entries: deque[_Entry]) -> int:
    return entries[0][0]
