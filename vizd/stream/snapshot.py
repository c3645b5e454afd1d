"""The state as of one position, as messages that a client receives before later windows.

    next_request() ─▶ a view of the state at the position, if that is not the head
                   ─▶ steps that scan some entries of the view
    pull()         ─▶ batches; the last one has the position

A view is immutable, so the client may read as slowly as it likes. See ``docs/reference/websocket.md``, "State".
"""

import enum
from collections import Counter
from dataclasses import dataclass
from typing import Any, Protocol

from vizd.eventlog.window import Position, count_by_type
from vizd.state.newest.view import View
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.interfaces import IEncoder
from vizd.stream.state_scan import OrderedStateScan

__all__ = ["ScanStep", "Snapshot", "StateRequest", "ViewRequest"]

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

    :ivar state_request: how much of it was requested. :ivar changed_after_ms: see the constructor.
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

    def __repr__(self) -> str:
        return f"<Snapshot at {self._position.seq}>"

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
