"""The events that wait until a budget allows them.

    transitions    all of them, until the next batch
    phases         the newest of each key
    gauges         the newest of each key
    logs           the newest ``MAX_LOGS``

A key that changes while it waits keeps its place in the queue, so keys that change often do not delay others. Phases,
gauges and logs are served in turns, so a flood of gauges does not delay the others. All events are counted, whether
they are sent or not.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import chain, islice
from operator import add, itemgetter
from typing import Any

from vizd.events.catalogue import TYPES
from vizd.stream.budget.window_digest import PlacedEvent, WindowDigest

__all__ = ["Conflation"]

MAX_LOGS = 500
"""Log events have no keys that would limit their number. Beyond this many, a newer one replaces the oldest."""


def _admit(
    newer: Mapping[bytes, PlacedEvent], waiting: Mapping[bytes, PlacedEvent], max_new_keys: int
) -> Mapping[bytes, PlacedEvent]:
    """Return the events of ``newer`` that may wait: those whose keys wait already, and up to ``max_new_keys`` more."""
    if len(newer) <= max_new_keys:
        return newer
    updated_keys = newer.keys() & waiting.keys()
    new_keys = (key for key in newer if key not in waiting)
    admitted_keys = islice(new_keys, max(0, max_new_keys))
    return {key: newer[key] for key in chain(updated_keys, admitted_keys)}


class Conflation:
    """The waiting events of one stream. Each is kept with its place: the number of events before it in the log.

    :ivar counted_events: how many have passed the filter since the last batch.
    :ivar counts: the same by type, in the order of the catalogue.
    :ivar transitions: those that were not sent yet, in order.
    """

    def __init__(self) -> None:
        self.counted_events = 0
        self.counts: Sequence[int] = [0] * len(TYPES)
        self.transitions: list[bytes] = []
        self._phases: dict[bytes, PlacedEvent] = {}
        self._gauges: dict[bytes, PlacedEvent] = {}
        # Logs are kept by place, so that all three queues are dicts, and are served alike.
        self._logs: dict[int, PlacedEvent] = {}
        self._queues: Sequence[dict[Any, PlacedEvent]] = (self._phases, self._gauges, self._logs)
        self._first_queue = 0

    @property
    def other_count(self) -> int:
        """How many events other than transitions wait: phases, gauges and logs."""
        return len(self._phases) + len(self._gauges) + len(self._logs)

    @property
    def has_values(self) -> bool:
        """Whether phases or gauges wait."""
        return bool(self._phases or self._gauges)

    def oldest_place(self) -> int:
        """Return the place in the log of the oldest waiting event. It reads each event, and at least one must wait."""
        events = chain(self._phases.values(), self._gauges.values(), self._logs.values())
        places = map(itemgetter(0), events)
        return min(places)

    def add_digest(self, digest: WindowDigest, max_keys: int) -> None:
        """Add the events of the next window. This runs for each stream and window.

        :param max_keys: how many phases and gauges may wait. Beyond that, a new phase displaces a gauge. Other events
            with new keys are only counted.
        """
        self.counted_events += digest.events
        # A new list, because join points refer to the old one.
        self.counts = list(map(add, self.counts, digest.counts, strict=False))
        self.transitions += digest.transitions

        phases = self._phases
        gauges = self._gauges
        old_phase_count = len(phases)
        phases.update(_admit(digest.phases, waiting=phases, max_new_keys=max_keys - old_phase_count))

        # Each phase above the limit displaces the last gauge, so a flood of gauges can't keep phases out.
        new_phase_count = len(phases) - old_phase_count
        excess_keys = len(phases) + len(gauges) - max_keys
        for _ in range(min(excess_keys, new_phase_count, len(gauges))):
            gauges.popitem()
        free_keys = max_keys - len(phases) - len(gauges)
        gauges.update(_admit(digest.gauges, waiting=gauges, max_new_keys=free_keys))

        for placed_event in digest.logs:
            place, _ = placed_event
            self._logs[place] = placed_event
        excess_logs = max(0, len(self._logs) - MAX_LOGS)
        for place in list(islice(self._logs, excess_logs)):
            del self._logs[place]

    def waiting_bytes(self) -> int:
        """Return the approximate size of the waiting events as JSON. It reads each event, so call it only for a few."""
        return sum(len(event) + 1 for queue in self._queues for _, event in queue.values())

    def take_events(
        self, available_bytes: int, max_event_bytes: int, max_events: int, encode: Callable[[bytes], bytes]
    ) -> list[PlacedEvent]:
        """Remove as many waiting events as fit, and return them encoded, in order of arrival.

        Each call starts with another of the three queues. An event counts one byte more than its size, for its comma.

        :param available_bytes: the room for all events together.
        :param max_event_bytes: a larger event is dropped, because it could block its queue for ever.
        :param encode: converts an event from JSON to the encoding of the stream.
        """
        taken: list[PlacedEvent] = []
        for offset in range(len(self._queues)):
            queue = self._queues[(self._first_queue + offset) % len(self._queues)]
            done_keys = []
            for key, (place, event) in queue.items():
                encoded = encode(event)
                size_bytes = len(encoded) + 1
                if size_bytes > max_event_bytes:
                    done_keys.append(key)
                    continue
                if size_bytes > available_bytes or len(taken) >= max_events:
                    break
                available_bytes -= size_bytes
                taken.append((place, encoded))
                done_keys.append(key)
            # Deleted together: a dict that loses its first entries one by one is searched from its start each time.
            for key in done_keys:
                del queue[key]
        self._first_queue = (self._first_queue + 1) % len(self._queues)
        return sorted(taken)

    def reset_counts(self) -> None:
        """Forget the counts and the transitions, which a batch has reported. Phases, gauges and logs stay."""
        self.counted_events = 0
        self.counts = [0] * len(TYPES)
        self.transitions = []
