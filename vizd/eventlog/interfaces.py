"""What the rest of the daemon can do with a log, whether it is in memory, on disk or in Redis.

Every log provides ``ILog``. A log that has to wait for a disk or a server also provides ``IStalling``. A *stall* is a
time in which it can't store windows. The windows that wait are not in the log yet: no client receives their positions,
and their events are not acked. But live clients can receive the events as provisional batches
(``docs/reference/websocket.md``, "Batches").
"""

from collections.abc import Callable
from dataclasses import dataclass

from zope.interface import Attribute, Interface, implementer

from vizd.eventlog.keyframe import Keyframe
from vizd.eventlog.window import Excerpt, ExcerptLimits, Position, Window, WindowContents, WindowDraft

__all__ = ["EPOCH_BYTES", "NEVER_STALLING", "ILog", "IStalling", "Stall", "Trimmed", "UnusableDirectory", "as_stalling"]

EPOCH_BYTES = 8
"""The length of ``ILog.epoch``."""


class UnusableDirectory(Exception):
    """A log on disk can't be opened. The message is for users: it names the path, the problem and the solution."""


class Trimmed(LookupError):
    """The log has deleted the windows that an answer needs."""


class ILog(Interface):
    """An append-only log of windows.

    The newest windows are in memory, and ``window_after`` returns them without waiting. Older windows are read in
    excerpts:

        oldest ──── read_excerpt ────▶ tail ──── window_after ────▶ head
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
    has_unsealed_block: bool = Attribute("Whether ``seal_block`` would compress something.")
    retention_ms: int = Attribute("The time from the start of the oldest window to the end of the newest one.")
    is_trimmed_by_size: bool = Attribute("Whether windows were last trimmed because of the log's size, not their age.")
    oldest_event_ms: int | None = Attribute("start_ms of the oldest window with events; None if there is none.")
    newest_event_ms: int | None = Attribute("end_ms of the newest window with events; None if there is none.")
    after_pause_seq: int = Attribute("The first window after the last time in which no daemon ran, or 0.")
    warning: str | None = Attribute("Why the store may delete the log, with the solution; None if it is safe.")

    peer_lag_s: float = Attribute(
        "How many seconds another daemon of the same log may be ahead. A client that comes from it with a position"
        " after the head waits this long for the window."
    )
    is_lagging: bool = Attribute("Whether windows that other daemons have stored ``peer_lag_s`` ago may be unread.")
    can_append: bool = Attribute("Whether windows can be appended now. False while too many bytes wait to be stored.")

    def start() -> None:
        """Start accepting appends and reads."""

    async def flush() -> None:
        """Return when all windows appended until now are durable, or when they can't be stored at the moment."""

    async def close() -> None:
        """Release all resources. Call ``flush`` first, so that no window is lost, and append nothing afterwards."""

    def append(draft: WindowDraft) -> None:
        """Append ``draft`` as the next window, and call the listeners when it is durable."""

    def listen(listener: Callable[[Window], None]) -> None:
        """Call ``listener`` with each new window, in order, when it is durable and readable."""

    def next_start_ms(opened_ms: int) -> int:
        """Return the earliest time at which a window after the head can start.

        :param opened_ms: the start of the next draft that this daemon appends.
        """

    def seal_block() -> None:
        """Compress the next block without waiting for an append. A log that has a thread for this does nothing."""

    def window_after(position: Position) -> Window | None:
        """Return the window after ``position``; ``None`` at the head.

        :raises LookupError: ``position`` is before the tail.
        """

    def position_after(seq: int) -> Position | None:
        """Return the position after the window ``seq``; ``None`` if the log does not have it or can't read it."""

    def position_before_ms(start_ms: int) -> Position:
        """Return the position before the first window that starts at ``start_ms`` or later; the head if none does."""

    def position_ended_by(at_ms: int) -> Position:
        """Return the position before the first window that ends after ``at_ms``; the head if none does.

        :raises Trimmed: that window has been trimmed.
        """

    def next_keyframe_position(position: Position) -> Position | None:
        """Return the position of the oldest keyframe after ``position``; ``None`` if there is none."""

    async def read_keyframe(position: Position) -> Keyframe:
        """Return the newest keyframe, a saved state, at or before ``position``.

        :raises Trimmed: there is none.
        """

    def stretch_before(
        position: Position, start: Position, wanted: Callable[[WindowContents], bool]
    ) -> tuple[Position, Position]:
        """Return the two ends of a few windows before ``position``, for a reader that goes backwards to ``start``.

        The reader wants nothing between these windows and ``position``. If it wants nothing in as many blocks as
        an excerpt may check, both ends are the position before those blocks.
        """

    async def read_excerpt(
        position: Position, stop: Position, wanted: Callable[[WindowContents], bool], limits: ExcerptLimits = ...
    ) -> Excerpt:
        """Return an excerpt of the windows between ``position`` and ``stop`` for which ``wanted`` is true.

        ``wanted`` may also be called with the contents of several windows together, to skip all of them. A window in
        the excerpt may lack events that the reader does not want.

        If the windows after ``position`` are trimmed or damaged, the excerpt starts with a gap for them.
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
        """Call ``listener`` when a stall starts, and for each window that is appended during the stall."""


@implementer(IStalling)
class _NeverStalling:
    """The ``IStalling`` of a log that stores windows immediately."""

    stall = None
    waiting_count = 0
    late_through_seq = 0

    def waiting_window_after(self, seq: int) -> Window | None:
        return None

    def listen_stalled(self, listener: Callable[[], None]) -> None:
        pass


NEVER_STALLING: IStalling = _NeverStalling()
"""Also for a reader that is not to see the waiting windows of a log."""


def as_stalling(log: ILog) -> IStalling:
    """Return ``log``, or an object that never stalls if ``log`` does not provide ``IStalling``."""
    # Calling a zope interface returns the first argument if that provides the interface, and else the second.
    return IStalling(log, NEVER_STALLING)
