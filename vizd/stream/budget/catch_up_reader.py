"""Reads windows behind the head for a client with a budget: the transitions are sent, all other events are counted."""

from collections.abc import Sequence

from vizd.eventlog.window import Page, Position, Window
from vizd.events.catalogue import TYPES
from vizd.stream.budget.conflation_source import ConflationSource
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.filter import Filter
from vizd.stream.frames import MAX_BYTES, MAX_EVENTS, Frame
from vizd.stream.interfaces import IEncoder

__all__ = ["CatchUpReader"]


class CatchUpReader:
    """Reads one page of windows after the other.

    :ivar page_end: the position after the current page; ``None``: there is no page.
    :ivar unreported_since: events after this position were counted and not reported yet; ``None``: all were reported.
    """

    def __init__(self, source: ConflationSource, encoder: IEncoder, unsent: UnsentState) -> None:
        """
        :param unsent: records the events that are counted and not sent.
        """
        self._unsent = unsent
        self._source = source
        self._encoder = encoder
        self._windows: Sequence[Window] = ()
        self.page_end: Position | None = None
        self.reset()

    def reset(self) -> None:
        """Drop the page and all counts, to continue at another position."""
        self.drop_page()
        self._reset_counts()

    def _reset_counts(self) -> None:
        self._counts: Sequence[int] = [0] * len(TYPES)
        self._counts_from_ms: int | None = None
        self.unreported_since: Position | None = None

    def drop_page(self) -> None:
        """Drop the page; it can be read again."""
        self._windows, self.page_end = (), None

    def set_page(self, page: Page) -> None:
        """Set the next page."""
        self._windows, self.page_end = page.windows, page.position

    def read_message(self, start: Position, event_filter: Filter) -> tuple[Position, Frame | None]:
        """Read the page up to the end of one message.

        :param start: the position before the page.
        :returns: the position after the windows that were read, and a message if they have transitions.
        :raises ValueError: there is no page.
        """
        if self.page_end is None:
            raise ValueError("there is no page to read")
        transitions: list[bytes] = []
        position, windows = self.page_end, self._windows
        self.drop_page()
        for at, window in enumerate(windows):
            transitions += self._read_window(window, event_filter)
            if len(transitions) >= MAX_EVENTS or sum(map(len, transitions)) >= MAX_BYTES:
                self._windows, self.page_end = windows[at + 1 :], position
                position = window.position
                break
        if any(self._counts) and self.unreported_since is None:
            self.unreported_since = start
        if sum(self._counts) > len(transitions):
            self._unsent.add_values_after(start)
        if not transitions:
            return position, None
        frame = self._make_batch(transitions, position)
        self._reset_counts()
        return position, frame

    def pull_counts(self, position: Position, max_bytes: float) -> Frame | None:
        """Return a batch with the counts up to ``position``; ``None``: all were reported, or it is too large."""
        if self.unreported_since is None:
            return None
        frame = self._make_batch([], position)
        if len(frame.payload) > max_bytes:
            return None
        self._reset_counts()
        return frame

    def _read_window(self, window: Window, event_filter: Filter) -> Sequence[bytes]:
        """Count all events of the window that pass, and return the transitions."""
        if not event_filter.matches_types(window.types):
            return ()
        if self._counts_from_ms is None:
            self._counts_from_ms = window.start_ms
        counts = window.counts if event_filter.matches_all else window.count_events(event_filter.matches)
        self._counts = list(map(sum, zip(self._counts, counts, strict=True)))
        return window.select_events(event_filter.transition_matches)[0]

    def _make_batch(self, transitions: Sequence[bytes], position: Position) -> Frame:
        events, text = self._encoder.events(transitions), self._unsent.position_text(position)
        return self._source.make_batch(self._counts_from_ms or 0, position, events, self._counts, self._encoder, text)
