"""The state as of one position, as messages that a client receives before later windows.

    next_request() ─▶ a view of the state at the position, if that is not the head
                   ─▶ steps that scan some entries of the view
    pull()         ─▶ batches; the last one has the position

A view is immutable, so the client may read as slowly as it likes. See ``docs/reference/websocket.md``, "State".
"""

import enum
from bisect import bisect_left
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import compress, pairwise
from typing import Any, Protocol

from vizd.eventlog.window import Position, count_by_type
from vizd.events.facet import Facet
from vizd.state.newest.keys import KEYED_CLASSES
from vizd.state.newest.view import Slice, View, slices_oldest_first
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.interfaces import IEncoder

__all__ = ["ScanStep", "Snapshot", "StateRequest", "ViewRequest", "StateScan"]

ENTRIES_PER_STEP = 4_096
"""Entries of a view in one step: about 0.4 ms."""


class StateScan:
    """A scan of one view: transitions, then phases, then gauges, the newest first in each class.

    :ivar facets: of the events that were found and not taken yet.
    :ivar fragments: these events as JSON.
    :ivar ends_ms: see ``Slice``, for these events.
    :ivar is_complete: the scan is complete.
    :ivar is_truncated: the state of the cluster has more events than the scan finds.
    """

    def __init__(self, view: View, event_filter: Filter, max_events: int, newer_than_ms: int | None = None) -> None:
        """
        :param max_events: the maximum number of events to find.
        :param newer_than_ms: only find events of windows that ended later.
        """
        self._newer_than_ms = newer_than_ms
        self._slices = view.slices()
        self._filter = event_filter
        self._remaining_count = max_events
        self.facets: list[Facet] = []
        self.fragments: list[bytes] = []
        self.ends_ms: list[int] = []
        self.is_complete = False
        self.is_truncated = view.truncated

    def __len__(self) -> int:
        """Return how many events were found and not taken yet."""
        return len(self.facets)

    def scan_entries(self, enough: int) -> None:
        """Scan the next entries, until ``enough`` events can be taken or the step is complete."""
        left = ENTRIES_PER_STEP
        while left > 0 and len(self) < enough and not self.is_complete:
            part = next(self._slices, None)
            if part is None:
                self.is_complete = True
                return
            left -= max(1, len(part.facets))
            self._add_slice(part)

    def _add_slice(self, part: Slice) -> None:
        columns: tuple[Sequence[Facet], Sequence[bytes], Sequence[int]] = part.facets, part.fragments, part.ends_ms
        if self._newer_than_ms is not None:
            newer = list(map(self._newer_than_ms.__lt__, part.ends_ms))
            columns = _select(columns, newer)
        if not self._filter.matches_all:
            columns = _select(columns, list(map(self._filter.matches.__getitem__, columns[0])))
        facets, fragments, ends_ms = columns
        if len(facets) > self._remaining_count:
            self.is_truncated = self.is_complete = True
        self.facets += facets[: self._remaining_count]
        self.fragments += fragments[: self._remaining_count]
        self.ends_ms += ends_ms[: self._remaining_count]
        self._remaining_count -= min(len(facets), self._remaining_count)

    def take_events(self, count: int) -> tuple[Sequence[Facet], Sequence[bytes]]:
        """Remove the next ``count`` events that were found, and return them."""
        taken = self.facets[:count], self.fragments[:count]
        self.facets, self.fragments, self.ends_ms = (
            self.facets[count:],
            self.fragments[count:],
            self.ends_ms[count:],
        )
        return taken

    def keep_events(self, verdicts: Sequence[bool]) -> None:
        """Drop the events that were found, except those whose verdict is true."""
        self.facets, self.fragments, self.ends_ms = _select((self.facets, self.fragments, self.ends_ms), verdicts)


class OrderedStateScan(StateScan):
    """The same events in the order of their windows, the oldest first.

    If the view has more events than the scan may find, it first finds the newest ones and then puts them in order.
    Otherwise it reads the view in this order, so that a state of any size needs little memory.
    """

    def __init__(self, view: View, event_filter: Filter, max_events: int, newer_than_ms: int | None = None) -> None:
        super().__init__(view, event_filter, max_events, newer_than_ms)
        self._is_in_order = view.max_events <= max_events
        self._max_events = max_events
        if self._is_in_order:
            self._slices = slices_oldest_first(view)

    def can_take(self, count: int) -> bool:
        """Return whether the next ``count`` events were found, or all that there are."""
        return self.is_complete or (self._is_in_order and len(self) >= count)

    def scan_entries(self, enough: int) -> None:
        super().scan_entries(enough if self._is_in_order else self._max_events + 1)
        if self.is_complete and not self._is_in_order:
            self._is_in_order = True
            self._put_in_order()

    def _put_in_order(self) -> None:
        """Sort the events, which are ordered by class, and the newest first in each class."""
        bounds = [bisect_left(self.facets, rank, key=_class_rank) for rank in range(len(KEYED_CLASSES) + 1)]
        order = [at for begin, end in pairwise(bounds) for at in reversed(range(begin, end))]
        order.sort(key=self.ends_ms.__getitem__)
        self.facets = [self.facets[at] for at in order]
        self.fragments = [self.fragments[at] for at in order]
        self.ends_ms = [self.ends_ms[at] for at in order]


def _class_rank(facet: Facet) -> int:
    return KEYED_CLASSES.index(facet.kind.event_class)


def _select(
    columns: tuple[Sequence[Facet], Sequence[bytes], Sequence[int]], verdicts: Sequence[bool]
) -> tuple[list[Facet], list[bytes], list[int]]:
    """Return the rows for which the verdict is true."""
    facets, fragments, ends_ms = columns
    return list(compress(facets, verdicts)), list(compress(fragments, verdicts)), list(compress(ends_ms, verdicts))


BATCH_EVENTS = 1_000
"""The maximum of one message."""


class StateRequest(enum.Enum):
    """How much of the state a client requests. The value is that of the parameter ``state``."""

    NONE = "false"
    NEWEST = "true"
    ALL = "all"
    ONCE = "once"
    """As ``NEWEST``, but after a gap only the keys that have changed in it."""

    @property
    def max_events(self) -> int:
        """The maximum number of events."""
        return _MAX_EVENTS[self]

    @property
    def explicit(self) -> "StateRequest":
        """The value for a client that requests the state explicitly: ``ALL`` or ``NEWEST``."""
        return self if self is StateRequest.ALL else StateRequest.NEWEST


_MAX_EVENTS = {StateRequest.NONE: 0, StateRequest.NEWEST: 5_000, StateRequest.ALL: 2**63, StateRequest.ONCE: 5_000}


@dataclass(frozen=True, slots=True)
class ViewRequest:
    """A request for the state at ``position``."""

    snapshot: "Snapshot"
    position: Position


@dataclass(frozen=True, slots=True)
class ScanStep:
    """A request for time to scan some entries of a state."""

    scanner: "Scanner"


class Scanner(Protocol):
    """A state that is scanned in steps."""

    def scan_entries(self) -> None:
        """Scan the next entries."""


class Snapshot:
    """One state for one client.

    :ivar state_request: how much of it was requested.
    :ivar changed_after_ms: see the constructor.
    :ivar view: the state; ``None``: it is not available yet.
    :ivar ended: all messages were pulled.
    """

    def __init__(
        self,
        position: Position,
        event_filter: Filter,
        state_request: StateRequest,
        encoder: IEncoder,
        frames: FrameCache,
        changed_after_ms: int | None = None,
    ) -> None:
        """
        :param changed_after_ms: only send keys that have changed in windows that ended later; ``None``: all keys.
        """
        self.changed_after_ms = changed_after_ms
        self._position = position
        self._filter = event_filter
        self.state_request = state_request
        self._encoder = encoder
        self._frames = frames
        self._scan: OrderedStateScan | None = None
        self.view: View | None = None
        self._batches = 0
        self.ended = False

    def next_request(self) -> ViewRequest | ScanStep | None:
        """Return what is needed to continue; ``None``: nothing."""
        if self.ended or self._is_due:
            return None
        return ViewRequest(self, self._position) if self._scan is None else ScanStep(self)

    def set_view(self, view: View) -> None:
        """Set the state at the position."""
        self.view = view
        self._scan = OrderedStateScan(view, self._filter, self.state_request.max_events, self.changed_after_ms)

    def scan_entries(self) -> None:
        """Scan the next entries, until there is a batch or the step is complete."""
        if self._scan is not None:
            self._scan.scan_entries(BATCH_EVENTS + 1)

    @property
    def _is_due(self) -> bool:
        """Whether there is a batch, and it is known whether it is the last one."""
        return self._scan is not None and self._scan.can_take(BATCH_EVENTS + 1)

    def is_due(self) -> bool:
        """Return whether ``pull`` has a message or ends the snapshot."""
        return not self.ended and self._is_due

    def pull(self, *, in_history: bool = False) -> Frame | None:
        """Return the next message; ``None``: it needs what ``next_request`` returns, or has ended."""
        scan = self._scan
        if scan is None or not self.is_due():
            return None
        facets, fragments = scan.take_events(BATCH_EVENTS)
        self.ended = is_last = scan.is_complete and not len(scan)
        if not facets:
            return None if in_history else self._frames.position_message(self._position, self._encoder)
        extras: dict[str, Any] = {"history": True} if in_history else {}
        extras["snapshot"] = True
        if is_last and not in_history:
            extras["position"] = self._frames.position_text(self._position)
        if is_last and scan.is_truncated:
            extras["truncated"] = True
        which = self.state_request, self.changed_after_ms, self._batches, in_history
        key = self._filter, self._encoder.name, self._position.seq, which
        self._batches += 1
        counts = count_by_type(Counter(facets).items())
        return self._frames.state_batch(key, self._position.end_ms or 0, fragments, counts, self._encoder, extras)
