"""The queue of the windows that this daemon has appended, but has not yet read back from the stream in Redis.

A window stays in the queue after Redis has confirmed it, because a failover can still lose it. While Redis is
unavailable, live clients receive the events of the queue as provisional windows.
"""

from collections import deque
from collections.abc import Collection, Mapping
from functools import cached_property

from vizd.eventlog.redis.entry import pack_draft
from vizd.eventlog.redis.ownership import GUEST, stream_nodes, without_nodes
from vizd.eventlog.window import Window, WindowDraft

__all__ = ["MAX_WAITING_BYTES", "PROVISIONAL_SEQ", "PendingWindow", "PendingWindows"]

MAX_WAITING_BYTES = 64 << 20
"""The memory for the queue, as for the log on disk. When it is full, new events wait before the log."""
PROVISIONAL_SEQ = 2**62
"""Greater than every seq of a log. A provisional window has this plus its ``number`` as its seq."""
_EVENT_BYTES = 60
"""The memory for an event, in addition to its JSON."""
_WINDOW_BYTES = 1_000
"""The memory for a window, in addition to its events."""


class PendingWindow:
    """A window that waits to be stored.

    :ivar number: counts the windows of this daemon, so that Redis recognises one that is sent twice.
    :ivar draft: the part that has to be stored.
    :ivar size_bytes: the estimated size in memory.
    """

    def __init__(self, number: int, draft: WindowDraft, tokens: Mapping[int, int], origin: str) -> None:
        """:param tokens: the fencing token of each node in ``draft``, at the time of the append."""
        self.number = number
        self._tokens = tokens
        self._origin = origin
        self._shown_draft = draft
        """What clients receive during a stall. It keeps the nodes that are removed from ``draft``."""
        self._packed: bytes | None = None
        self.size_bytes = sum(map(len, draft.fragments)) + _EVENT_BYTES * len(draft.fragments) + _WINDOW_BYTES

        self.draft = draft
        # Guests have connected while Redis was unavailable. Their events are shown, but not stored.
        guests = {node for node, token in tokens.items() if token == GUEST.token}
        if guests:
            self.remove_nodes(guests)

    @property
    def tokens(self) -> dict[int, int]:
        """For each node in ``draft``, the token that Redis has to check."""
        return {node: self._tokens[node] for node in sorted(stream_nodes(self.draft.marks))}

    @property
    def packed(self) -> bytes:
        """``draft`` as it is stored."""
        if self._packed is None:
            self._packed = pack_draft(self.draft)
        return self._packed

    @cached_property
    def provisional_window(self) -> Window:
        """The window for clients that receive it before it has a position."""
        draft = self._shown_draft
        return Window(PROVISIONAL_SEQ + self.number, draft.opened_ms, self._origin, draft, events_before=0)

    def remove_nodes(self, nodes: Collection[int]) -> None:
        """Do not store the events and marks of these nodes."""
        self.draft = without_nodes(self.draft, nodes)
        self._packed = None


class PendingWindows:
    """The pending windows, in the order of their numbers.

    :ivar last_number: the number of the newest window; the first is 1.
    """

    def __init__(self, origin: str) -> None:
        self._origin = origin
        self._windows: deque[PendingWindow] = deque()
        self._size_bytes = 0
        self._sent_number = 0
        self.last_number = 0

    def __len__(self) -> int:
        return len(self._windows)

    @property
    def can_append(self) -> bool:
        """Whether the queue has room."""
        return self._size_bytes < MAX_WAITING_BYTES

    def append_draft(self, draft: WindowDraft, tokens: Mapping[int, int]) -> None:
        """Add a window with the next number.

        :param tokens: the fencing token of each node in ``draft``.
        """
        self.last_number += 1
        window = PendingWindow(self.last_number, draft, tokens, self._origin)
        self._windows.append(window)
        self._size_bytes += window.size_bytes

    def next_to_send(self) -> PendingWindow | None:
        """Return the first window that is not known to be in the stream; ``None`` if there is none."""
        return self._first_after(self._sent_number)

    def mark_sent(self, window: PendingWindow) -> None:
        """Note that Redis has stored ``window``."""
        self._sent_number = window.number

    def mark_all_unsent(self) -> None:
        """Let all windows be sent again. After a failover, the new server may lack those that the old one stored."""
        self._sent_number = 0

    def remove_stored(self, number: int) -> WindowDraft | None:
        """Remove the window that was read from the stream, and return its draft; ``None`` if it was not pending."""
        if not self._windows or self._windows[0].number != number:
            return None
        window = self._windows.popleft()
        self._size_bytes -= window.size_bytes
        self._sent_number = max(self._sent_number, number)
        return window.draft

    def window_after(self, seq: int) -> Window | None:
        """Return the provisional window after the one with ``seq``; the first one if ``seq`` belongs to the log."""
        pending = self._first_after(seq - PROVISIONAL_SEQ)
        if pending is None:
            return None
        return pending.provisional_window

    def _first_after(self, number: int) -> PendingWindow | None:
        """Return the first window with a higher number; ``None`` if there is none."""
        if not self._windows:
            return None
        index = max(0, number + 1 - self._windows[0].number)
        if index >= len(self._windows):
            return None
        return self._windows[index]
