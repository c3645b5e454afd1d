"""The state as of one position, as messages that a client receives before later windows.

    next_request() ─▶ a view of the state at the position, if that is not the head
                   ─▶ steps that scan some entries of the view
    pull()         ─▶ batches; the last one has the position

The state is the newest event of each key. A view of it never changes, so the client may read as slowly as it likes.
``docs/reference/websocket.md``, "State", describes the messages.
"""

import enum
import sys
from collections import Counter
from copy import copy
from dataclasses import dataclass
from typing import Any, Protocol

from vizd.eventlog.window import Position, count_by_type
from vizd.state.newest.view import View
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.state_scan import OrderedStateScan

__all__ = ["BATCH_EVENTS", "ScanStep", "Snapshot", "StateRequest", "ViewRequest"]

BATCH_EVENTS = 1_000
"""The maximum number of events in one batch of a state, as the manual promises."""
_MAX_NEWEST_EVENTS = 5_000
"""The limit of a state with ``state=true``, as the manual promises. It bounds how long live events wait for a state."""


class StateRequest(enum.Enum):
    """How much of the state a client requests. The value is that of the parameter ``state``."""

    NONE = "false"
    NEWEST = "true"
    """Up to ``max_events``: transitions before phases before gauges, and newer before older."""
    ALL = "all"
    ONCE = "once"
    """As ``NEWEST``, but after a gap only the keys that have changed in it."""

    @property
    def max_events(self) -> int:
        """The maximum number of events."""
        if self is StateRequest.NONE:
            return 0
        if self is StateRequest.ALL:
            return sys.maxsize
        return _MAX_NEWEST_EVENTS

    @property
    def explicit(self) -> StateRequest:
        """What a client that has connected with this value receives if it later asks for the state."""
        if self is StateRequest.ALL:
            return StateRequest.ALL
        return StateRequest.NEWEST


@dataclass(frozen=True, slots=True)
class ViewRequest:
    """A request to compute the state at ``position``, and to pass it to ``snapshot.set_view``."""

    snapshot: Snapshot
    position: Position


@dataclass(frozen=True, slots=True)
class ScanStep:
    """A request to call ``scanner.scan_entries`` when the reactor has time."""

    scanner: Scanner


class Scanner(Protocol):
    """A state that is scanned in steps."""

    def scan_entries(self) -> None:
        """Scan the next entries."""


class Snapshot:
    """One state for one client.

    :ivar view: the state; ``None``: it is not available yet.
    :ivar shared_scan: a scan that finds all events before the first is sent, so that others can use it too.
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
        *,
        in_history: bool = False,
    ) -> None:
        """
        :param state_request: how much of the state is sent.
        :param changed_after_ms: only keys that have changed in windows that ended later are sent; ``None``: all keys.
        :param in_history: the state belongs to a history. Its messages have no position, because a position is where
            the live stream resumes.
        """
        self.view: View | None = None
        self.shared_scan: OrderedStateScan | None = None
        self.ended = False
        self._state_request = state_request
        self._changed_after_ms = changed_after_ms
        self._position = position
        self._filter = event_filter
        self._encoder = encoder
        self._frames = frames
        self._in_history = in_history
        self._scan: OrderedStateScan | None = None
        self._batch_count = 0

    def next_request(self) -> ViewRequest | ScanStep | None:
        """Return what is needed to continue; ``None``: nothing."""
        if self.ended or self.is_due():
            return None
        if self._scan is None:
            return ViewRequest(self, self._position)
        return ScanStep(self)

    def set_view(self, view: View, scan: OrderedStateScan | None = None) -> None:
        """Set the state at the position, and perhaps the ``shared_scan`` of an equal snapshot."""
        self.view = view
        if scan is None:
            scan = OrderedStateScan(view, self._filter, self._state_request.max_events, self._changed_after_ms)
        self._scan = scan
        self.shared_scan = scan if scan.needs_sorting else None

    def scan_entries(self) -> None:
        """Do one step of the scan. It ends early once a batch is due."""
        if self._scan is not None:
            self._scan.scan_in_order(enough=BATCH_EVENTS + 1)

    def is_due(self) -> bool:
        """Return whether ``pull`` has a message or ends the snapshot."""
        if self.ended or self._scan is None:
            return False
        # The last batch has further fields, so a full batch waits until one more event shows that it is not the last.
        return self._scan.can_take(BATCH_EVENTS + 1)

    def pull(self) -> Frame | None:
        """Return the next message; ``None``: it needs what ``next_request`` returns, or has ended."""
        scan = self._scan
        if scan is None or not self.is_due():
            return None
        if scan is self.shared_scan:
            # Taking events replaces the lists of a scan, and does not change them.
            scan = self._scan = copy(scan)
        facets, fragments = scan.take_events(scan.count_for_batch(BATCH_EVENTS))
        self.ended = scan.is_exhausted
        # An empty state has no batch that could have its position.
        if not facets:
            if self._in_history:
                return None
            return self._frames.position_message(self._position, self._encoder)

        key = self._batch_key()
        self._batch_count += 1
        return self._frames.state_batch(
            key,
            as_of_ms=self._position.end_ms or 0,
            fragments=fragments,
            counts=count_by_type(Counter(facets).items()),
            encoder=self._encoder,
            extras=self._batch_extras(scan.is_truncated),
        )

    def _batch_key(self) -> tuple[Any, ...]:
        """Return all that the next batch depends on, so that equal clients share it."""
        return (
            self._filter.cache_key,
            self._encoder.name,
            self._position.seq,
            self._state_request,
            self._changed_after_ms,
            self._batch_count,
            self._in_history,
        )

    def _batch_extras(self, is_truncated: bool) -> dict[str, Any]:
        """Return the fields of the next batch besides its data."""
        extras: dict[str, Any] = {}
        if self._in_history:
            extras["history"] = True
        extras["snapshot"] = True
        if self.ended and not self._in_history:
            extras["position"] = self._frames.position_text(self._position)
        if self.ended and is_truncated:
            extras["truncated"] = True
        return extras
