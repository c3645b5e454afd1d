"""The first part of the state for a client with a budget, which is sent before its live stream starts.

It has all transitions, whatever the budget, and as many values (phases and gauges) as the budget allows at once. The
other values follow beside the live stream, in ``remaining_state``. So live transitions never wait for old gauges.
"""

from collections.abc import Sequence
from typing import Any

from vizd.events.catalogue import EventClass
from vizd.events.facet import Facet
from vizd.state.newest.view import View
from vizd.stream.budget.batch_frames import count_fitting, make_state_batch
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, make_position_message
from vizd.stream.snapshot import BATCH_EVENTS, ScanStep
from vizd.stream.state_scan import StateScan

__all__ = ["InitialState"]


class InitialState:
    """Makes full batches of transitions, and then a last message with the other transitions and the values that fit.

    :ivar ended: the last message was pulled.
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
        :param view: the state at the position where the live stream will start.
        :param max_events: the maximum number of events, together with those of ``RemainingState``.
        :param budget: each message is charged to it.
        :param unsent: the last message records in it what is left to send.
        """
        self.ended = False
        self._budget = budget
        self._unsent = unsent
        self._position = view.position
        self._scan = StateScan(view, event_filter, max_events)
        self._encoder = encoder

    def next_request(self) -> ScanStep | None:
        """Return a request to call ``scan_entries``, if the next message needs more events."""
        if self.ended or self.is_due():
            return None
        return ScanStep(self)

    def scan_entries(self) -> None:
        """Scan the next entries of the state."""
        self._scan.scan_entries(enough=BATCH_EVENTS + 1, max_values=self._budget.max_state_values)

    def is_due(self) -> bool:
        """Return whether ``pull`` has a message."""
        return not self.ended and (self._scan.is_complete or self._has_more_than_fits)

    @property
    def _has_more_than_fits(self) -> bool:
        """Whether events would be left after the next message: it is full, or has all values that can fit."""
        return len(self._scan) > BATCH_EVENTS or self._scan.has_more_values_than(self._budget.max_state_values)

    def pull(self, now_ms: float) -> Frame | None:
        """Return the next message; ``None``: it needs its ``next_request``, or has ended."""
        if not self.is_due():
            return None
        batch_count = self._scan.count_for_batch(BATCH_EVENTS)
        transition_count = self._count_transitions(batch_count)
        if transition_count == batch_count and len(self._scan) > batch_count:
            facets, fragments = self._scan.take_events(batch_count)
            frame = self._make_batch(facets, fragments, extras={})
        else:
            frame = self._pull_last_message(transition_count, now_ms)
        self._budget.spend_on_state(len(frame.payload), now_ms)
        return frame

    def _count_transitions(self, batch_count: int) -> int:
        """Return how many events of the next batch are transitions. The scan finds these before any value."""
        facets = self._scan.facets[:batch_count]
        return len([facet for facet in facets if facet.kind.event_class is EventClass.TRANSITION])

    def _pull_last_message(self, transition_count: int, now_ms: float) -> Frame:
        """Return the last transitions with the values that fit, and record what is left to send."""
        scan = self._scan
        unsent = self._unsent
        self.ended = True
        # This state replaces whatever was unsent before it.
        unsent.clear()

        value_count = self._count_fitting_values(transition_count, now_ms)
        facets, fragments = scan.take_events(transition_count + value_count)
        sent_values = fragments[transition_count:]
        unsent.add_sent(sent_values)
        unsent.needs_remaining_state = not scan.is_exhausted
        unsent.use_snapshots_until(self._position)

        position_text = unsent.position_text(self._position)
        if not facets:
            return make_position_message(position_text, self._encoder)
        extras: dict[str, Any] = {"position": position_text}
        if unsent.needs_remaining_state or scan.is_truncated:
            extras["truncated"] = True
        return self._make_batch(facets, fragments, extras)

    def _count_fitting_values(self, transition_count: int, now_ms: float) -> int:
        """Return how many values the budget allows in the last batch, beside its transitions."""
        transitions = self._scan.fragments[:transition_count]
        batch_count = self._scan.count_for_batch(BATCH_EVENTS)
        values = self._scan.fragments[transition_count:batch_count]

        longest_extras = {"position": self._unsent.position_text(self._position), "truncated": True}
        empty_batch = self._make_batch(facets=[], fragments=[], extras=longest_extras)
        comma_bytes = len(transitions)
        used_bytes = len(empty_batch.payload) + sum(map(len, transitions)) + comma_bytes
        room_bytes = self._budget.state_bytes(now_ms) - used_bytes
        return count_fitting(self._encoder.events(values), room_bytes)

    def _make_batch(self, facets: Sequence[Facet], fragments: Sequence[bytes], extras: dict[str, Any]) -> Frame:
        return make_state_batch(
            self._encoder,
            as_of_ms=self._position.end_ms or 0,
            facets=facets,
            events=self._encoder.events(fragments),
            extras=extras,
        )
