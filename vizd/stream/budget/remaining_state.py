"""The values (phases and gauges) that a client with a budget still lacks when it joins a live stream.

They are the rest of its ``initial_state``, or values that were counted and not sent before it joined. They are taken
from the state at the head, and sent between the live batches as the budget allows. A value is dropped if its key has a
newer event by then, because the live stream sends that one.

A value goes into a snapshot batch if it is a part of the state, or if the client may have it already: only snapshots
may repeat events. Any other value goes into an ordinary batch, as if it had waited in the stream.
"""

from collections.abc import Sequence
from itertools import groupby

from vizd.eventlog.window import Position
from vizd.events.catalogue import TYPES, EventClass
from vizd.events.facet import Facet
from vizd.stream.budget.batch_frames import count_fitting, make_live_batch, make_state_batch
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.source import ConflationSource
from vizd.stream.budget.stream_budget import MAX_MEASURED_EVENTS
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame
from vizd.stream.snapshot import ScanStep, StateRequest
from vizd.stream.state_scan import StateScan

__all__ = ["RemainingState"]

PREPARED_EVENTS = 200
"""How many values are found in advance: more than most budgets allow at once. A scan finds twice as many, so that few
batches need one."""
MAX_SCANS_PER_STEP = 8
"""The scans of one ``ScanStep``. Each finds about 500 events in a busy cluster, and all together take about 2 ms."""


class RemainingState:
    """Makes the batches with the values that one client lacks.

    :ivar ended: there is nothing left to send.
    """

    def __init__(
        self,
        source: ConflationSource,
        event_filter: Filter,
        max_events: int,
        encoder: IEncoder,
        budget: ClientBudget,
        unsent: UnsentState,
    ) -> None:
        """
        :param max_events: the limit of a whole state. It does not apply to values that were counted and not sent.
        :param budget: each batch is charged to it.
        :param unsent: says which values are to be sent. It is cleared at the end.
        """
        self.ended = False
        self._source = source
        self._encoder = encoder
        self._budget = budget
        self._unsent = unsent
        view = source.view()
        self._as_of_ms = view.as_of_ms or 0
        if unsent.needs_remaining_state:
            self._scan = StateScan(view, event_filter, max_events)
        else:
            self._scan = StateScan(view, event_filter, StateRequest.ALL.max_events, newer_than_ms=unsent.after_ms)

    @property
    def _needs_scan(self) -> bool:
        return not self._scan.is_complete and len(self._scan) < PREPARED_EVENTS

    def next_request(self) -> ScanStep | None:
        """Return a request to call ``scan_entries``, while too few values are prepared."""
        return ScanStep(self) if self._needs_scan else None

    def scan_entries(self) -> None:
        """Scan the next entries of the state.

        In a busy cluster most entries are outdated. They are dropped here, and the scan continues. If only ``pull``
        dropped them, each few hundred would need another ``ScanStep``.
        """
        for _ in range(MAX_SCANS_PER_STEP):
            count_before = len(self._scan)
            self._scan.scan_entries(enough=2 * PREPARED_EVENTS)
            has_found_events = len(self._scan) > count_before
            self._drop_unneeded(count_before, len(self._scan))
            if not has_found_events or not self._needs_scan:
                return

    def pull(self, position: Position, waiting_since: Position | None, now_ms: float) -> Frame | None:
        """Return a batch of the values that the budget allows; ``None``: none now.

        :param position: the client's position in its live stream.
        :param waiting_since: values after this position wait in that stream; ``None``: none do.
        """
        if self._needs_scan:
            return None
        scan = self._scan
        room_bytes = self._budget.state_bytes(now_ms)
        # A small batch is mostly overhead, so it is sent only if the whole next run fits. With many values, that is
        # unlikely, and they are not measured.
        is_room_small = room_bytes < self._budget.min_state_batch_bytes
        if is_room_small and len(scan) > MAX_MEASURED_EVENTS:
            return None

        # Each client of a crowd does this several times a second, so only the values that may fit are examined.
        max_count = self._budget.max_state_values
        needed_count = 0
        while needed_count < min(max_count, len(scan)):
            needed_count += self._drop_unneeded(needed_count, max_count)
        if not needed_count:
            self._end_if_exhausted()
            return None

        is_snapshot, events = self._next_run(needed_count)
        empty_batch = self._make_batch(scan.facets[:needed_count], [], position, waiting_since, is_snapshot=is_snapshot)
        count = count_fitting(events, room_bytes - len(empty_batch.payload))
        if is_room_small and count < len(events):
            return None
        if not count:
            # A value that does not even fit in an unused budget is sent anyway, or it would block the others.
            if not self._budget.is_state_unused(now_ms):
                return None
            count = 1

        facets, fragments = scan.take_events(count)
        self._unsent.add_sent(fragments)
        # Before the batch is made, so that the position in the last one says that nothing is unsent.
        self._end_if_exhausted()
        frame = self._make_batch(facets, events[:count], position, waiting_since, is_snapshot=is_snapshot)
        self._budget.spend_on_state(len(frame.payload), now_ms)
        return frame

    def _next_run(self, max_count: int) -> tuple[bool, Sequence[bytes]]:
        """Return whether the next run needs a snapshot batch, and its values, encoded.

        A run is a sequence of values that all need a snapshot batch, or all an ordinary one, and fit in it.
        """
        is_snapshot, run = next(groupby(self._scan.ends_ms[:max_count], self._needs_snapshot))
        run_length = self._scan.count_for_batch(max_events=len(list(run)))
        return is_snapshot, self._encoder.events(self._scan.fragments[:run_length])

    def _needs_snapshot(self, window_end_ms: int) -> bool:
        """Return whether a value of the window with this end has to be sent in a snapshot batch."""
        return self._unsent.needs_remaining_state or window_end_ms <= self._unsent.snapshot_until_ms

    def _make_batch(
        self,
        facets: Sequence[Facet],
        events: Sequence[bytes],
        position: Position,
        waiting_since: Position | None,
        *,
        is_snapshot: bool,
    ) -> Frame:
        if is_snapshot:
            return make_state_batch(self._encoder, self._as_of_ms, facets, events, extras={})
        # The counts are 0, because an earlier batch has counted these events.
        return make_live_batch(
            self._encoder,
            start_ms=position.end_ms or 0,
            position=position,
            events=events,
            counts=[0] * len(TYPES),
            position_text=self._unsent.position_text(position, waiting_since),
        )

    def _end_if_exhausted(self) -> None:
        if self._scan.is_exhausted:
            self.ended = True
            self._unsent.clear()

    def _drop_unneeded(self, start: int, end: int) -> int:
        """Drop transitions, and sent or outdated values, between these indexes of the scan. Return how many remain."""
        scan = self._scan
        sent = self._unsent.sent
        are_unsent_values = [
            facet.kind.event_class is not EventClass.TRANSITION and event not in sent
            for facet, event in zip(scan.facets[start:end], scan.fragments[start:end], strict=True)
        ]
        scan.keep_events(are_unsent_values, start)
        # This test is the slow one, so it comes last.
        values = slice(start, start + sum(are_unsent_values))
        are_newest = self._source.are_newest(scan.facets[values], scan.fragments[values])
        scan.keep_events(are_newest, start)
        return sum(are_newest)
