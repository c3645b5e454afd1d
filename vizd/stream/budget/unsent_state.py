"""What a client with a budget still has to receive of the state: all of it, its rest, or the keys that have changed.

A conflated stream sends a client only the events that came after the client joined it. Earlier phases and gauges that
were counted and not sent are recorded here as one time. ``RemainingState`` takes them from the state at the head.

A client with ``state=false`` receives no state when it resumes. So its positions also say what is unsent, and the next
connection continues with it, at any daemon of the log.

    InitialState      all transitions, and as many other events as the budget allows at once
    RemainingState    the other events as soon as the budget allows, unless their keys have newer ones

So live transitions never wait for old gauges, and the client has the newest event of each key in the end.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import Any

from vizd.eventlog.window import Position, count_by_type
from vizd.events.catalogue import EventClass
from vizd.events.facet import Facet
from vizd.state.newest.view import View
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.conflated_stream import MAX_MEASURED_EVENTS
from vizd.stream.budget.source import ConflationSource
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, make_position_message
from vizd.stream.interfaces import IEncoder
from vizd.stream.position import is_before_state, position_to_text, unsent_after_ms
from vizd.stream.snapshot import BATCH_EVENTS, ScanStep, StateRequest, StateScan

__all__ = ["UnsentState", "InitialState", "RemainingState"]

MAX_REMEMBERED = 5_000
"""How many events are remembered as sent. Further ones are sent again if the client changes to another stream."""


class UnsentState:
    """See the module docstring.

    :ivar is_in_positions: the positions of the client say what is unsent.
    :ivar is_due: the client needs the whole state.
    :ivar is_partial: the client has the transitions of the state, and needs its phases and gauges.
    :ivar after_ms: the client needs the phases and gauges of windows that ended later; ``None``: it needs none.
    :ivar snapshot_until_ms: the client may have the events of windows that ended by this time, so only a snapshot may
        contain them.
    :ivar sent: events that are not sent again.
    """

    def __init__(self, epoch: bytes, *, is_in_positions: bool) -> None:
        """
        :param epoch: the epoch of the log.
        """
        self._epoch = epoch
        self.is_in_positions = is_in_positions
        self.is_due = self.is_partial = False
        self.after_ms: int | None = None
        self.snapshot_until_ms = 0
        self.sent: set[bytes] = set()

    @property
    def has_values(self) -> bool:
        """Whether phases or gauges may have to be sent beside the stream."""
        return self.is_partial or self.after_ms is not None

    def add_values_after(self, position: Position) -> None:
        """Record that phases and gauges after ``position`` were not sent."""
        self.after_ms = self._earliest_ms(position)

    def _earliest_ms(self, position: Position) -> int:
        after_ms = position.end_ms or 0
        return after_ms if self.after_ms is None else min(after_ms, self.after_ms)

    def use_snapshots_until(self, position: Position) -> None:
        """Record that the client has received or skipped events up to ``position``."""
        self.snapshot_until_ms = max(self.snapshot_until_ms, position.end_ms or 0)

    def add_sent(self, events: Iterable[bytes]) -> None:
        """Record phases and gauges that were sent beside the stream."""
        if len(self.sent) < MAX_REMEMBERED:
            self.sent.update(events)

    def clear(self) -> None:
        """Record that nothing is unsent."""
        self.is_due = self.is_partial = False
        self.after_ms = None
        self.sent = set()

    def position_text(self, position: Position, waiting_since: Position | None = None) -> str:
        """Encode ``position`` for the client.

        :param waiting_since: phases or gauges after this position wait in the client's stream; ``None``: none do.
        """
        if not self.is_in_positions:
            return position_to_text(self._epoch, position)
        return position_to_text(
            self._epoch,
            position,
            is_before_state=self.is_due or self.is_partial,
            unsent_after_ms=self._earliest_ms(waiting_since) if waiting_since else self.after_ms,
        )

    def gap_position_text(self, position: Position) -> str:
        """Encode the position of a ``gap``. It says to each client whether the state follows."""
        if self.is_due:
            return position_to_text(self._epoch, position, is_before_state=True)
        return self.position_text(position)

    def restore(self, position_text: str) -> None:
        """Continue with what was unsent when the client received this position."""
        self.is_due |= is_before_state(position_text)
        self.after_ms = unsent_after_ms(position_text)


PREPARED_EVENTS = 200
"""How many events are prepared: more than most budgets allow at once."""
MAX_SCANS_PER_STEP = 8
"""Each finds about 500 events in a busy cluster. All together take about 2 ms."""


def _make_state_batch(
    encoder: IEncoder,
    as_of_ms: int,
    facets: Sequence[Facet],
    events: Sequence[bytes],
    extras: dict[str, Any],
) -> Frame:
    """Return one batch of a snapshot.

    :param events: encoded.
    """
    counts = count_by_type(Counter(facets).items())
    data = encoder.data(as_of_ms, as_of_ms, events, counts)
    return Frame(encoder.batch(data, {"snapshot": True, **extras}), encoder.is_binary, len(events))


def _count_fitting(events: Sequence[bytes], room: int) -> int:
    """Return how many of these events fit in ``room`` bytes."""
    for number, event in enumerate(events):
        room -= len(event) + 1
        if room < 0:
            return number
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
        return None if self.ended or self.is_due() else ScanStep(self)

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
        transitions = sum(each.kind.event_class is EventClass.TRANSITION for each in scan.facets[:BATCH_EVENTS])
        if transitions == BATCH_EVENTS and len(scan) > BATCH_EVENTS:
            facets, events = scan.take_events(BATCH_EVENTS)
            frame = self._make_batch(facets, self._encoder.events(events), {})
        else:
            frame = self._make_last_frame(transitions, self._budget.state_bytes(now_ms))
        self._budget.spend_on_state(len(frame.payload), now_ms)
        return frame

    def _make_last_frame(self, transitions: int, room: int) -> Frame:
        scan, unsent = self._scan, self._unsent
        unsent.clear()
        others = self._encoder.events(scan.fragments[transitions:BATCH_EVENTS])
        empty = self._make_batch([], [], {"position": unsent.position_text(self._position), "truncated": True})
        urgent = sum(map(len, scan.fragments[:transitions])) + transitions
        facets, events = scan.take_events(transitions + _count_fitting(others, room - len(empty.payload) - urgent))
        self.ended = True
        unsent.is_partial = bool(len(scan)) or not scan.is_complete
        unsent.add_sent(events[transitions:])
        unsent.use_snapshots_until(self._position)
        text = unsent.position_text(self._position)
        if not facets:
            return make_position_message(text, self._encoder)
        truncated = {"truncated": True} if unsent.is_partial or scan.is_truncated else {}
        return self._make_batch(facets, self._encoder.events(events), {"position": text, **truncated})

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
        if unsent.is_partial:
            self._scan = StateScan(view, event_filter, max_events)
        else:
            self._scan = StateScan(view, event_filter, StateRequest.ALL.max_events, unsent.after_ms)
        self.ended = False

    def next_request(self) -> ScanStep | None:
        """Return a ``ScanStep`` while few events are prepared."""
        return None if self._scan.is_complete or len(self._scan) >= PREPARED_EVENTS else ScanStep(self)

    def scan_entries(self) -> None:
        """Scan the next entries of the state.

        In a busy cluster most of them are outdated. Dropping them here saves a turn for each few hundred.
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

        :param position: see ``BudgetReader``.
        :param waiting_since: see ``BudgetReader``.
        """
        scan, room = self._scan, self._budget.state_bytes(now_ms)
        is_roomy = room >= self._budget.min_state_batch_bytes
        if self.next_request() or not (is_roomy or len(scan) <= MAX_MEASURED_EVENTS):
            return None
        self._drop_outdated()
        if not len(scan):
            self._end_if_complete()
            return None
        is_snapshot, similar = next(groupby(scan.ends_ms, self._needs_snapshot))
        events = self._encoder.events(scan.fragments[: len(list(similar))])

        def make_batch(facets: Sequence[Facet], events: Sequence[bytes]) -> Frame:
            if is_snapshot:
                return _make_state_batch(self._encoder, self._as_of_ms, facets, events, {})
            text = self._unsent.position_text(position, waiting_since)
            return self._source.make_batch(
                position.end_ms or 0, position, events, count_by_type(()), self._encoder, text
            )

        fitting = _count_fitting(events, room - len(make_batch(scan.facets, []).payload))
        if is_roomy and self._budget.is_state_unused(now_ms):
            fitting = max(1, fitting)  # An event that never fits must not block the others.
        if not fitting or (not is_roomy and fitting < len(events)):
            return None
        facets, fragments = scan.take_events(fitting)
        self._unsent.add_sent(fragments)
        self._end_if_complete()
        frame = make_batch(facets, events[:fitting])
        self._budget.spend_on_state(len(frame.payload), now_ms)
        return frame

    def _needs_snapshot(self, end_ms: int) -> bool:
        """Return whether an event of the window with this end is sent as state, and not as a part of the stream."""
        return self._unsent.is_partial or end_ms <= self._unsent.snapshot_until_ms

    def _end_if_complete(self) -> None:
        if self._scan.is_complete and not len(self._scan):
            self.ended = True
            self._unsent.clear()

    def _drop_outdated(self) -> None:
        """Drop transitions, events that were sent, and keys of which the stream sends or has sent a newer event."""
        scan, sent = self._scan, self._unsent.sent
        scan.keep_events(self._source.are_newest(scan.facets, scan.fragments))
        scan.keep_events(
            [
                facet.kind.event_class is not EventClass.TRANSITION and event not in sent
                for facet, event in zip(scan.facets, scan.fragments, strict=True)
            ]
        )
