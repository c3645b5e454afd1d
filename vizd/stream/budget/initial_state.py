"""Sends the state to a client with a budget, in two parts.

    InitialState      before the live stream: all transitions, and as many other events as the budget allows at once
    RemainingState    beside it: the other events as soon as the budget allows, unless their keys have newer ones

So live transitions never wait for old gauges, and the client has the newest event of each key in the end.
"""

from collections import Counter
from collections.abc import Sequence
from itertools import groupby
from typing import Any

from vizd.eventlog.window import Position, count_by_type
from vizd.events.catalogue import EventClass
from vizd.events.facet import Facet
from vizd.state.newest.view import View
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.conflated_stream import MAX_MEASURED_EVENTS
from vizd.stream.budget.source import ConflationSource
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, make_position_message
from vizd.stream.interfaces import IEncoder
from vizd.stream.snapshot import BATCH_EVENTS, ScanStep, StateRequest
from vizd.stream.state_scan import StateScan

__all__ = ["InitialState", "RemainingState"]

PREPARED_EVENTS = 200
"""How many events of the remaining state are found in advance: more than most budgets allow at once."""
MAX_SCANS_PER_STEP = 8
"""Scans for one ``ScanStep``. Each finds about 500 events in a busy cluster. All together take about 2 ms."""


def _make_state_batch(
    encoder: IEncoder,
    as_of_ms: int,
    facets: Sequence[Facet],
    events: Sequence[bytes],
    extras: dict[str, Any],
) -> Frame:
    """Return one batch of a snapshot.

    :param facets: for each event its facet, which has its kind. The batch counts them by type.
    :param events: as encoded by ``encoder``.
    """
    counts = count_by_type(Counter(facets).items())
    data = encoder.data(as_of_ms, as_of_ms, events, counts)
    payload = encoder.batch(data, {"snapshot": True, **extras})
    return Frame(payload, encoder.is_binary, len(events))


def _count_fitting(events: Sequence[bytes], room_bytes: int) -> int:
    """Return how many of the first events fit in ``room_bytes``, each with a comma."""
    for index, event in enumerate(events):
        room_bytes -= len(event) + 1
        if room_bytes < 0:
            return index
    return len(events)


class InitialState:
    """The part of the state that is sent before the live stream.

    :ivar ended: all messages were pulled.
    """

    def __init__(
        self,
        view: View,
        event_filter: Filter,
        max_events: int,
        encoder: IEncoder,
        budget: ClientBudget,
        unsent: UnsentState,
    ) -> None:
        """
        :param max_events: the maximum number of events, together with those of ``RemainingState``.
        :param unsent: records what is left after the last message.
        """
        self._budget = budget
        self._unsent = unsent
        self._position = view.position
        self._scan = StateScan(view, event_filter, max_events)
        self._encoder = encoder
        self.ended = False

    def next_request(self) -> ScanStep | None:
        """Return a ``ScanStep`` if the next message needs one."""
        if self.ended or self.is_due():
            return None
        return ScanStep(self)

    def scan_entries(self) -> None:
        """Scan the next entries of the state."""
        self._scan.scan_entries(BATCH_EVENTS + 1)

    def is_due(self) -> bool:
        """Return whether ``pull`` has a message."""
        return not self.ended and (self._scan.is_complete or len(self._scan) > BATCH_EVENTS)

    def pull(self, now_ms: float) -> Frame | None:
        """Return the next message; ``None``: it needs a ``ScanStep``, or has ended."""
        if not self.is_due():
            return None
        scan = self._scan
        # The scan finds all transitions before any other event.
        next_facets = scan.facets[:BATCH_EVENTS]
        transition_count = len([facet for facet in next_facets if facet.kind.event_class is EventClass.TRANSITION])
        if transition_count == BATCH_EVENTS and len(scan) > BATCH_EVENTS:
            facets, fragments = scan.take_events(BATCH_EVENTS)
            frame = self._make_batch(facets, self._encoder.events(fragments), {})
        else:
            frame = self._make_last_frame(transition_count, self._budget.state_bytes(now_ms))
        self._budget.spend_on_state(len(frame.payload), now_ms)
        return frame

    def _make_last_frame(self, transition_count: int, room_bytes: int) -> Frame:
        """Return the last transitions with the values that fit, and record whether further values are left."""
        scan = self._scan
        unsent = self._unsent
        # This state replaces whatever was unsent before it.
        unsent.clear()
        value_count = self._count_fitting_values(transition_count, room_bytes)
        facets, fragments = scan.take_events(transition_count + value_count)
        self.ended = True
        unsent.needs_remaining_state = len(scan) > 0 or not scan.is_complete
        unsent.add_sent(fragments[transition_count:])
        unsent.use_snapshots_until(self._position)

        text = unsent.position_text(self._position)
        if not facets:
            return make_position_message(text, self._encoder)
        extras: dict[str, Any] = {"position": text}
        if unsent.needs_remaining_state or scan.is_truncated:
            extras["truncated"] = True
        return self._make_batch(facets, self._encoder.events(fragments), extras)

    def _count_fitting_values(self, transition_count: int, room_bytes: int) -> int:
        """Return how many phases and gauges fit in the last batch beside its transitions."""
        transitions = self._scan.fragments[:transition_count]
        transition_bytes = sum(map(len, transitions)) + transition_count
        longest_extras = {"position": self._unsent.position_text(self._position), "truncated": True}
        empty_batch = self._make_batch([], [], longest_extras)
        values = self._encoder.events(self._scan.fragments[transition_count:BATCH_EVENTS])
        return _count_fitting(values, room_bytes - len(empty_batch.payload) - transition_bytes)

    def _make_batch(self, facets: Sequence[Facet], events: Sequence[bytes], extras: dict[str, Any]) -> Frame:
        return _make_state_batch(self._encoder, self._position.end_ms or 0, facets, events, extras)


class RemainingState:
    """The phases and gauges that are sent beside the live stream, as of the position where the reader joined it.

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
        :param max_events: the maximum number of events of a whole state. Changed keys have no maximum.
        :param unsent: what is to be sent; it is cleared at the end.
        """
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
        self.ended = False

    def next_request(self) -> ScanStep | None:
        """Return a ``ScanStep`` while few events are prepared."""
        if self._scan.is_complete or len(self._scan) >= PREPARED_EVENTS:
            return None
        return ScanStep(self)

    def scan_entries(self) -> None:
        """Scan the next entries of the state.

        In a busy cluster most of them are outdated. If they were dropped only in ``pull``, each few hundred would need
        another ``ScanStep``.
        """
        for _ in range(MAX_SCANS_PER_STEP):
            count_before = len(self._scan)
            self._scan.scan_entries(PREPARED_EVENTS)
            has_found = len(self._scan) > count_before
            self._drop_outdated()
            if not has_found or self.next_request() is None:
                return

    def pull(self, position: Position, waiting_since: Position | None, now_ms: float) -> Frame | None:
        """Return a batch of the events that the budget allows; ``None``: none now.

        :param position: the position of the client's ``BudgetReader``.
        :param waiting_since: the attribute of that reader.
        """
        scan = self._scan
        room_bytes = self._budget.state_bytes(now_ms)
        allows_useful_batch = room_bytes >= self._budget.min_state_batch_bytes
        if self.next_request():
            return None
        # A smaller batch is sent only if it has all events, which is checked only for a few.
        if not allows_useful_batch and len(scan) > MAX_MEASURED_EVENTS:
            return None
        self._drop_outdated()
        if not len(scan):
            self._end_if_complete()
            return None

        # A batch is either a snapshot or not, so it ends before the first event that needs the other form.
        is_snapshot, first_run = next(groupby(scan.ends_ms, self._needs_snapshot))
        run_length = len(list(first_run))
        events = self._encoder.events(scan.fragments[:run_length])

        empty_batch = self._make_batch(scan.facets, [], is_snapshot, position, waiting_since)
        count = _count_fitting(events, room_bytes - len(empty_batch.payload))
        # An event that never fits must not block the others.
        if allows_useful_batch and self._budget.is_state_unused(now_ms):
            count = max(1, count)
        if not count or (not allows_useful_batch and count < len(events)):
            return None

        facets, fragments = scan.take_events(count)
        self._unsent.add_sent(fragments)
        # First, so that the position in the last batch says that nothing is unsent.
        self._end_if_complete()
        frame = self._make_batch(facets, events[:count], is_snapshot, position, waiting_since)
        self._budget.spend_on_state(len(frame.payload), now_ms)
        return frame

    def _make_batch(
        self,
        facets: Sequence[Facet],
        events: Sequence[bytes],
        is_snapshot: bool,
        position: Position,
        waiting_since: Position | None,
    ) -> Frame:
        if is_snapshot:
            return _make_state_batch(self._encoder, self._as_of_ms, facets, events, {})
        # It counts nothing, because an earlier batch has counted these events.
        return self._source.make_batch(
            start_ms=position.end_ms or 0,
            position=position,
            events=events,
            counts=count_by_type(()),
            encoder=self._encoder,
            position_text=self._unsent.position_text(position, waiting_since),
        )

    def _needs_snapshot(self, end_ms: int) -> bool:
        """Return whether an event of the window with this end is sent as state, and not as a part of the stream."""
        return self._unsent.needs_remaining_state or end_ms <= self._unsent.snapshot_until_ms

    def _end_if_complete(self) -> None:
        if self._scan.is_complete and not len(self._scan):
            self.ended = True
            self._unsent.clear()

    def _drop_outdated(self) -> None:
        """Drop transitions, events that were sent, and keys of which the stream sends or has sent a newer event."""
        scan = self._scan
        scan.keep_events(self._source.are_newest(scan.facets, scan.fragments))
        sent = self._unsent.sent
        are_unsent_values = [
            facet.kind.event_class is not EventClass.TRANSITION and event not in sent
            for facet, event in zip(scan.facets, scan.fragments, strict=True)
        ]
        scan.keep_events(are_unsent_values)
