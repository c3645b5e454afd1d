"""The interfaces of all logs: in memory, on disk and in Redis. A stall is a time in which a log can't store.

A waiting window is not in the log yet. No client receives its position, and its events are not acked. Live clients can
receive its events before they are stored (``docs/reference/websocket.md``, "Batches": provisional batches).

Logs that store windows immediately do not need this module. For them, ``as_stalling`` returns an object that never
stalls.
"""

from collections.abc import Callable
from dataclasses import dataclass

from zope.interface import Attribute, Interface, implementer

from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.window import Page, PageLimits, Position, Window, WindowContents, WindowDraft

__all__ = [
    "EPOCH_BYTES",
    "ILog",
    "IStalling",
    "Stall",
    "UnusableDirectory",
    "STALLED_AFTER_S",
    "StallDetector",
    "as_stalling",
]

EPOCH_BYTES = 8


class UnusableDirectory(Exception):
    """A log on disk can't be opened. The message names the directory, the error and the solution."""


class ILog(Interface):
    """An append-only log of windows.

    The newest windows are in memory, and ``window_after`` returns them without waiting. Older windows are read in
    pages:

        oldest ──── read_page ────▶ tail ──── window_after ────▶ head
    """

    epoch: bytes = Attribute(
        "EPOCH_BYTES random bytes that identify this log. Positions are invalid in a log with another epoch."
    )
    head: Position = Attribute("The position after the newest window.")
    tail: Position = Attribute("The position before the oldest window that ``window_after`` can return.")
    oldest: Position = Attribute("The position before the oldest window in the log.")
    oldest_start_ms: int | None = Attribute("start_ms of the oldest window in the log; None if the log is empty.")
    memory_bytes: int = Attribute("The estimated size of the windows, in memory or on disk.")
    uncompressed_bytes: int = Attribute("The estimated size in memory of the windows that are not compressed yet.")
    has_unsealed_block: bool = Attribute("Whether ``seal_block`` has something to compress.")
    retention_ms: int = Attribute("The time from the start of the oldest window to the end of the newest one.")
    is_trimmed_by_size: bool = Attribute("Whether windows were last trimmed because of the log's size, not their age.")
    oldest_event_ms: int | None = Attribute("start_ms of the oldest window with events; None if there is none.")
    newest_event_ms: int | None = Attribute("end_ms of the newest window with events; None if there is none.")

    peer_lag_s: float = Attribute(
        "Clients of other daemons may have positions that this log reaches only up to this many seconds later."
    )
    can_append: bool = Attribute("Whether windows can be appended now. False while too many bytes wait to be stored.")

    def start() -> None:
        """Start accepting appends and reads."""

    async def flush() -> None:
        """Return when all windows appended until now are durable, or when they can't be stored at the moment."""

    async def close() -> None:
        """Store the appended windows and release all resources. Nothing may be appended after this call."""

    def append(draft: WindowDraft) -> None:
        """Append ``draft`` as the next window, and call the listeners when it is durable."""

    def listen(listener: Callable[[Window], None]) -> None:
        """Call ``listener`` with each new window, in order, when it is durable and readable."""

    def seal_block() -> None:
        """Compress the next block now, and not after the next appends. A log with a thread for this does nothing."""

    def window_after(position: Position) -> Window | None:
        """Return the window after ``position``; ``None`` at the head.

        :raises LookupError: ``position`` is before the tail.
        """

    def position_after(seq: int) -> Position | None:
        """Return the position after the window ``seq``; ``None`` if the log does not have it or can't read it."""

    def position_before_ms(start_ms: int) -> Position:
        """Return the position before the first window that starts at ``start_ms`` or later; the head if none does."""

    def position_ended_by(at_ms: int) -> Position:
        """Return the last position before which all windows had ended at ``at_ms``.

        :raises LookupError: this position is before the oldest window.
        """

    def next_keyframe_position(position: Position) -> Position | None:
        """Return the position of the oldest keyframe after ``position``; ``None`` if there is none."""

    async def read_keyframe(position: Position) -> Keyframe:
        """Return the newest keyframe at or before ``position``.

        :raises LookupError: there is none.
        """

    async def read_page(
        position: Position, stop: Position, wanted: Callable[[WindowContents], bool], limits: PageLimits = ...
    ) -> Page:
        """Return a page of the windows between ``position`` and ``stop`` for which ``wanted`` is true.

        ``wanted`` may also be called with the summary of a part of the log. A window in the page may lack events with
        types, nodes or shards for which ``wanted`` alone is false.

        If windows between the two positions have been trimmed, the page begins with a gap for them.
        """


@dataclass(frozen=True, slots=True)
class Stall:
    """Why a log can't store windows.

    :ivar reason: a text for users, with the solution if it is known.
    :ivar duration_s: for how many seconds nothing has been stored.
    """

    reason: str
    duration_s: float


class IStalling(Interface):
    """A log that may be unable to store its newest windows for some time."""

    stall: Stall | None = Attribute("Why windows can't be stored now; ``None`` if they can.")
    waiting_count: int = Attribute("The number of windows that are not durable yet.")
    late_through_seq: int = Attribute(
        "The seq of the newest window that was stored late. For readers up to this window, the delay does not count as"
        " lag."
    )

    def waiting_window_after(seq: int) -> Window | None:
        """While the log stalls, return the first waiting window after ``seq``. Its events are stored later."""

    def listen_stalled(listener: Callable[[], None]) -> None:
        """Call ``listener`` when a stall begins, and for each window that is appended during the stall."""


STALLED_AFTER_S = 1.0
"""A log stalls if windows wait and none has been stored for this time (``docs/reference/websocket.md``, "Batches")."""


class StallDetector:
    """Detect stalls and notify listeners."""

    def __init__(self, monotonic: Callable[[], float], default_reason: str) -> None:
        """
        :param monotonic: returns seconds from any start.
        :param default_reason: the reason to report if no error is known.
        """
        self._monotonic = monotonic
        self._default_reason = default_reason
        self._made_s = monotonic()
        self._listeners: list[Callable[[], None]] = []

    def note_progress(self) -> None:
        """Note that a window has been stored, or that the first one begins to wait."""
        self._made_s = self._monotonic()

    def current_stall(self, error: str | None, *, is_waiting: bool) -> Stall | None:
        """See ``IStalling``.

        :param error: the current error, if there is one.
        :param is_waiting: whether windows wait.
        """
        for_s = self._monotonic() - self._made_s
        if error is not None:
            return Stall(error, for_s)
        return Stall(self._default_reason, for_s) if is_waiting and for_s > STALLED_AFTER_S else None

    def listen(self, listener: Callable[[], None]) -> None:
        self._listeners.append(listener)

    def notify_listeners(self) -> None:
        """Notify the listeners of a stall."""
        for listener in self._listeners:
            listener()


@implementer(IStalling)
class _NeverStalling:
    """A log that stores windows immediately."""

    stall = None
    waiting_count = 0
    late_through_seq = 0

    def waiting_window_after(self, seq: int) -> Window | None:
        return None

    def listen_stalled(self, listener: Callable[[], None]) -> None:
        """See ``IStalling``."""


_NEVER_STALLING = _NeverStalling()


def as_stalling(log: ILog) -> IStalling:
    """Return ``log``, or an object that never stalls if ``log`` does not provide ``IStalling``."""
    return IStalling(log, _NEVER_STALLING)
