"""Makes the messages of a client with a budget that is behind the head of the log.

Such a client receives all transitions that it has missed, and only the count of the other events. The newest phases and
gauges follow when it has reached the head.
"""

from collections import deque
from collections.abc import Sequence

from vizd.eventlog.window import Position
from vizd.events.catalogue import TYPES
from vizd.stream.budget.batch_frames import make_live_batch
from vizd.stream.budget.source import CatchUpStep
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import IEncoder
from vizd.stream.frames import MAX_EVENTS, Frame, fits_in_batch, sum_counts

__all__ = ["CatchUpReader"]


class CatchUpReader:
    """Joins steps into batches. A ``CatchUpStep`` has the counts and the transitions of the next few windows.

    ``CatchUp`` supplies the steps, and keeps the position.

    :ivar steps: the next steps from that position on. ``CatchUp`` may drop them, and supply them again.
    :ivar unreported_since: events after this position were counted and not reported yet; ``None``: all were reported.
    """

    def __init__(self, encoder: IEncoder, unsent: UnsentState) -> None:
        """
        :param unsent: records the events that are counted and not sent.
        """
        self._unsent = unsent
        self._encoder = encoder
        self.steps: deque[CatchUpStep] = deque()
        self.unreported_since: Position | None = None
        # The unreported events by type, and the start of the first window that was examined for them.
        self._counts: Sequence[int] = [0] * len(TYPES)
        self._counts_from_ms: int | None = None

    def reset(self) -> None:
        """Drop the steps and all counts, to continue at another position."""
        self.steps.clear()
        self._reset_counts()

    def _reset_counts(self) -> None:
        self.unreported_since = None
        self._counts = [0] * len(TYPES)
        self._counts_from_ms = None

    def read_message(self, start: Position) -> tuple[Position, Frame | None]:
        """Remove steps until their transitions fill a message, or none is left.

        :param start: the position before them.
        :return: the position after the steps that were read, and a message if they have transitions.
        """
        position = start
        transitions: list[bytes] = []
        size_bytes = 0
        all_counts = [self._counts]
        while self.steps and len(transitions) < MAX_EVENTS:
            step_bytes = sum(map(len, self.steps[0].transitions))
            if not fits_in_batch(size_bytes, step_bytes):
                break
            step = self.steps.popleft()
            position = step.position
            if self._counts_from_ms is None:
                self._counts_from_ms = step.start_ms
            all_counts.append(step.counts)
            transitions += step.transitions
            size_bytes += step_bytes
        self._counts = sum_counts(all_counts)

        event_count = sum(self._counts)
        if event_count and self.unreported_since is None:
            self.unreported_since = start
        has_other_events = event_count > len(transitions)
        if has_other_events:
            self._unsent.add_values_after(start)
        # Without transitions, the counts wait for a later batch.
        if not transitions:
            return position, None
        frame = self._make_batch(transitions, position)
        self._reset_counts()
        return position, frame

    def pull_counts(self, position: Position, max_bytes: float) -> Frame | None:
        """Return a batch with the counts up to ``position``; ``None``: there are none, or it exceeds ``max_bytes``."""
        if self.unreported_since is None:
            return None
        frame = self._make_batch([], position)
        if len(frame.payload) > max_bytes:
            return None
        self._reset_counts()
        return frame

    def _make_batch(self, transitions: Sequence[bytes], position: Position) -> Frame:
        return make_live_batch(
            self._encoder,
            start_ms=self._counts_from_ms or 0,
            position=position,
            events=self._encoder.events(transitions),
            counts=self._counts,
            position_text=self._unsent.position_text(position),
        )
