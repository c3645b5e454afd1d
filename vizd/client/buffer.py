"""The send buffer of a publisher: the events of one incarnation that the daemon has not stored yet.

    add --> waiting --take--> sent --acked--> deleted
               |              |  ^
            dropped    rewind v  | take
                            to resend

``add`` gives each event an *ordinal*, which counts all added events, and puts it into the queue of its class. If the
buffer is full, waiting events are dropped and counted, the least important class first. ``take`` merges the queues by
their ordinals, and assigns the *sequence numbers* that the daemon sees. These have no holes, so from then on an event
is never dropped: it is *unacked* until the daemon has stored it, and each new stream sends it again.

The order has two exceptions. Transitions that the daemon requests again, *restated* ones, wait in front of all others.
And while the daemon is backed up, gauges wait after all others. See ``docs/reference/grpc.md``.

Three places run for each event, in the process of a node: ``add``, the inner loop of ``_take_waiting``, and the loop of
``acked``. For their sake, entries are plain tuples, totals are kept in counters, and these places avoid calls.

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
"""An ordinal and an event. The ordinal is the event's own, with one exception: an event that has overtaken waiting
gauges has that of the oldest of them."""
_RESTATED = 0
"""The ordinal that all restated events share. Those of the other events start at 1."""


@dataclass(frozen=True, slots=True)
class Batch:
    """Events with consecutive sequence numbers, starting with ``first_seq``. All of them are restated, or none."""

    first_seq: int
    events: list[bytes]
    restated: bool = False


class SendBuffer:
    """The events of one publisher. Each added event is either waiting, dropped, unacked or acked.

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
        :param max_events: the maximum number of events, waiting and unacked together; at least 1.
        :param max_bytes: the maximum size of these events; at least 1. The overhead of Python, about 120 bytes an
            event, is not counted.
        :param continues: an earlier buffer may have sent events of this incarnation. The first ``rewind`` then decides
            where the sequence numbers start.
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

        # The limits.
        self._max_events = max_events
        self._max_bytes = max_bytes
        self._max_event_bytes = max_bytes
        # Half of the buffer is only for waiting events. If all events were unacked, there would be no gauge to
        # drop for a new transition while the daemon is slow.
        self._max_unacked_events = max(1, max_events // 2)
        self._max_unacked_bytes = max_bytes // 2

        # The content. "Buffered" events are the waiting and the unacked ones together.
        self._buffered_events = 0
        self._buffered_bytes = 0
        self._unacked_bytes = 0
        self._waiting: dict[EventClass, deque[_Entry]] = {event_class: deque() for event_class in _DROP_ORDER}
        self._sent: deque[_Entry] = deque()
        self._to_resend: deque[_Entry] = deque()

        # The flow control of the current stream. An event is "in flight" from ``take`` until the daemon receives it.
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
        """The number of events that can be sent now.

        ``take`` can return fewer, but not 0: its batch ends at a limit in bytes, and after the restated events.
        """
        ready = len(self._to_resend)
        if self.waiting:
            # Entries compare by their ordinals, so this is the oldest one.
            _, next_event = min(entries[0] for entries in self._next_queues())
            if self._fits_unacked_bytes(next_event):
                free_unacked = max(0, self._max_unacked_events - self.unacked)
                ready += min(self.waiting, free_unacked)
        return min(ready, self._free_in_flight)

    @property
    def is_received(self) -> bool:
        """Whether the daemon has received all events that were added and not dropped."""
        return not self.waiting and not self._to_resend and self._received_through >= self._sent_through

    @property
    def oldest(self) -> int:
        """The ordinal of the oldest event that is neither acked nor dropped; ``emitted + 1`` if there is none.

        All events with a lower ordinal are done, which is what a flush waits for. The result can be too low. It is 0
        while a restated event is the oldest, and it can stay at a dropped gauge that an unacked event has overtaken.
        """
        for entries in (self._sent, self._to_resend):
            if entries:
                return _first_ordinal(entries)
        ordinals = [_first_ordinal(entries) for entries in self._waiting.values() if entries]
        return min(ordinals, default=self.emitted + 1)

    @property
    def _free_in_flight(self) -> int:
        """How many more events can be in flight, as allowed by the daemon."""
        limit = self._max_in_flight
        if self._advised_in_flight:
            limit = min(limit, self._advised_in_flight)
        not_received = self._sent_through - self._received_through
        return max(0, limit - not_received)

    def _next_queues(self) -> list[deque[_Entry]]:
        """Return the queues of waiting events among which the oldest event is sent next."""
        queues = [entries for entries in self._waiting.values() if entries]
        # A daemon that is backed up gets gauges only if nothing else waits.
        if self._is_backed_up and len(queues) > 1:
            return [entries for entries in queues if entries is not self._waiting[EventClass.GAUGE]]
        return queues

    def _fits_unacked_bytes(self, event: bytes) -> bool:
        """Return whether ``event`` fits beside the unacked events. A single one always fits."""
        return not self.unacked or self._unacked_bytes + len(event) <= self._max_unacked_bytes

    # Adding and dropping events.

    def add(self, event: bytes, event_class: EventClass) -> None:
        """Append ``event`` to the waiting events, and drop events while the buffer is too full: O(1), amortized.

        The dropped event can be ``event`` itself. An event that alone exceeds a limit is always dropped.
        """
        # This runs for each event, so the usual case calls no other method.
        size = len(event)
        if size > self._max_event_bytes:
            self.refuse(event_class)
            return
        entries = self._waiting[event_class]
        # Python can run a signal handler at any function call, and the handler may raise, as that of Ctrl-C does. The
        # counts would then differ from the queue. So no function is called from here until the event is appended.
        self.emitted += 1
        self.waiting += 1
        self._buffered_events += 1
        self._buffered_bytes += size
        entries.append((self.emitted, event))
        while self._buffered_events > self._max_events or self._buffered_bytes > self._max_bytes:
            self._drop_one()

    def restate(self, events: Iterable[bytes]) -> None:
        """Put ``events`` in front of all waiting events, in this order, to send them again.

        Events that are still in the buffer are left out. Call this after ``rewind``.
        """
        # The keys of a dict serve as a set that keeps its order.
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
        if is_lower:
            self._drop_larger_waiting(max_event_bytes)
            self._replace_larger_unacked(max_event_bytes, instead)

    def _drop_larger_waiting(self, max_event_bytes: int) -> None:
        for event_class, entries in self._waiting.items():
            # Each entry is taken from the front and appended again, which keeps the order.
            for _ in range(len(entries)):
                ordinal, event = entries.popleft()
                if len(event) <= max_event_bytes:
                    entries.append((ordinal, event))
                else:
                    self.waiting -= 1
                    self._buffered_events -= 1
                    self._buffered_bytes -= len(event)
                    self._count_dropped(event_class)

    def _replace_larger_unacked(self, max_event_bytes: int, instead: bytes) -> None:
        # After ``rewind``, all unacked events are in this queue.
        for _ in range(len(self._to_resend)):
            ordinal, event = self._to_resend.popleft()
            if len(event) > max_event_bytes:
                saved_bytes = len(event) - len(instead)
                self._buffered_bytes -= saved_bytes
                self._unacked_bytes -= saved_bytes
                event = instead
            self._to_resend.append((ordinal, event))

    def refuse(self, event_class: EventClass) -> None:
        """Count an event as emitted and dropped, without adding it."""
        self.emitted += 1
        self._count_dropped(event_class)

    def _drop_one(self) -> None:
        """Drop the oldest waiting event of the least important class.

        A buffer that is too full always has such an event, because the unacked events alone are within the limits.
        """
        for event_class in _DROP_ORDER:
            entries = self._waiting[event_class]
            if entries:
                # As in ``add``, no call comes between the change of these counts and that of the queue.
                self.waiting -= 1
                self._buffered_events -= 1
                _, event = entries.popleft()
                self._buffered_bytes -= len(event)
                self._count_dropped(event_class)
                return

    def _count_dropped(self, event_class: EventClass) -> None:
        self.dropped[event_class] += 1
        self.dropped_total += 1

    # The answers of the daemon.

    def rewind(self, stored_through: int, max_in_flight: int) -> None:
        """Start a new stream: ``take`` returns the unacked events again, with the same sequence numbers.

        :param stored_through: ``Welcome.stored_through``. A value below an earlier ack (from a daemon that lost its
            log) has no effect, because acked events are no longer in the buffer.
        :param max_in_flight: ``Welcome.max_in_flight``, in events; 0, from a daemon that sets none: no limit.
        :raises ValueError: ``stored_through`` is above ``last_seq``.
        """
        if self._continues:
            self._continues = False
            self.last_seq = stored_through
            self.acked_through = stored_through
        # The events that the last stream has sent are older than those that it had yet to resend.
        self._sent.extend(self._to_resend)
        self._to_resend = self._sent
        self._sent = deque()
        self.acked(stored_through)
        self._sent_through = self.acked_through
        self._received_through = self.acked_through
        self._max_in_flight = max_in_flight or self._max_events

    def acked(self, stored_through: int) -> None:
        """Delete the events up to and including ``stored_through``. A lower value than before is ignored.

        :raises ValueError: ``stored_through`` is above ``last_seq``, so the daemon means another publisher.
        """
        if stored_through > self.last_seq:
            raise ValueError(f"stored_through {stored_through}: no event beyond {self.last_seq} was ever sent")
        acked_bytes = 0
        for _ in range(stored_through - self.acked_through):
            # The daemon can also ack events of an earlier stream, before they are sent again.
            entries = self._sent or self._to_resend
            _, event = entries.popleft()
            acked_bytes += len(event)
            self._buffered_events -= 1
        self._buffered_bytes -= acked_bytes
        self._unacked_bytes -= acked_bytes
        self.acked_through = max(self.acked_through, stored_through)
        self._sent_through = max(self._sent_through, stored_through)
        self.received(stored_through)

    def received(self, received_through: int) -> None:
        """Process ``Ack.received_through``, which allows more events in flight. A lower value is ignored."""
        received_through = min(received_through, self._sent_through)
        self._received_through = max(self._received_through, received_through)

    def follow_advice(self, advised_in_flight: int, *, is_backed_up: bool) -> None:
        """Follow the advice in a ``Welcome`` or an ``Ack``, until the next call.

        :param advised_in_flight: a further limit on the events in flight; 0: none.
        :param is_backed_up: whether all other events overtake gauges.
        """
        self._advised_in_flight = advised_in_flight
        self._is_backed_up = is_backed_up

    # Taking batches.

    def take(self, max_events: int, max_bytes: int) -> Batch:
        """Return the next events to send, in the order in which they were added, within the limit of the daemon.

        Restated events are in separate batches. While the daemon is backed up, other events overtake gauges.

        :param max_events: the maximum number of events in the batch.
        :param max_bytes: the maximum size of the batch. A first event that is larger is returned alone.
        """
        first_seq = self.following_seq
        limit = min(max_events, self._free_in_flight)
        # Restated events are transitions, and wait in front of the other ones.
        next_entries = self._to_resend or self._waiting[EventClass.TRANSITION]
        restated = bool(next_entries) and _first_ordinal(next_entries) == _RESTATED
        events = self._take_to_resend(limit, max_bytes, restated)
        # New sequence numbers can only follow when all older ones are sent.
        if not self._to_resend:
            self._take_waiting(events, limit, max_bytes, restated)
        self._sent_through += len(events)
        self.last_seq = max(self.last_seq, self._sent_through)
        return Batch(first_seq, events, restated=restated and bool(events))

    def _take_to_resend(self, max_events: int, max_bytes: int, restated: bool) -> list[bytes]:
        """Return the next events that an earlier stream has sent, and move them to ``_sent``.

        :param restated: whether the batch is one of restated events. It ends before an event of the other sort.
        """
        events: list[bytes] = []
        size = 0
        while self._to_resend and len(events) < max_events:
            ordinal, event = self._to_resend[0]
            is_restated = ordinal == _RESTATED
            if is_restated != restated:
                break
            if events and size + len(event) > max_bytes:
                break
            self._sent.append(self._to_resend.popleft())
            events.append(event)
            size += len(event)
        return events

    def _take_waiting(self, batch: list[bytes], max_events: int, max_bytes: int, restated: bool) -> None:
        """Append waiting events to ``batch``, the oldest first, and move them to ``_sent``.

        A *run* is a series of events from the same queue. Gauges form long runs, so the outer loop compares the queues
        only once for each run. The inner loop runs for each event, and uses only local variables.

        :param batch: has the resent events, which count towards ``max_events`` and ``max_bytes``.
        :param restated: as for ``_take_to_resend``.
        """
        sent = self._sent
        gauges = self._waiting[EventClass.GAUGE]
        resent_count = len(batch)
        free_unacked = self._max_unacked_events - len(sent)
        max_length = min(max_events, resent_count + free_unacked)
        free_bytes = max_bytes - sum(map(len, batch))
        free_unacked_bytes = self._max_unacked_bytes - self._unacked_bytes
        is_at_byte_limit = False
        while len(batch) < max_length and not is_at_byte_limit:
            queues = sorted(self._next_queues(), key=_first_ordinal)
            if not queues:
                break
            queue = queues[0]
            is_restated = _first_ordinal(queue) == _RESTATED
            if is_restated != restated:
                break
            run_end = self._end_of_run(queues, restated)
            while queue and len(batch) < max_length:
                entry = queue[0]
                ordinal, event = entry
                if ordinal >= run_end:
                    break
                size = len(event)
                # The first event of a batch, and the only unacked one, may exceed these limits.
                if (batch and size > free_bytes) or (sent and size > free_unacked_bytes):
                    is_at_byte_limit = True
                    break
                queue.popleft()
                if queue is not gauges and gauges:
                    # While events are unacked, ``oldest`` looks only at them. So an event that overtakes a gauge
                    # takes the ordinal of that gauge, or a flush would not wait for the gauge.
                    gauge_ordinal, _ = gauges[0]
                    if gauge_ordinal < ordinal:
                        entry = (gauge_ordinal, event)
                sent.append(entry)
                batch.append(event)
                free_bytes -= size
                free_unacked_bytes -= size
        self.waiting -= len(batch) - resent_count
        self._unacked_bytes = self._max_unacked_bytes - free_unacked_bytes

    def _end_of_run(self, queues: list[deque[_Entry]], restated: bool) -> int:
        """Return the ordinal at which the run of ``queues[0]`` ends. The queues are sorted by their first ordinals."""
        if restated:
            return _RESTATED + 1
        if len(queues) > 1:
            return _first_ordinal(queues[1])
        return self.emitted + 1


def _first_ordinal(entries: deque[_Entry]) -> int:
    ordinal, _ = entries[0]
    return ordinal
