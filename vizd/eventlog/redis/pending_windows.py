"""The windows of this daemon that have not been read back from the stream yet."""

from collections import deque
from collections.abc import Collection, Mapping
from functools import cached_property
from itertools import islice

from vizd.eventlog.redis.claims import GUEST
from vizd.eventlog.redis.entry import pack_draft, without_nodes
from vizd.eventlog.window import Window, WindowDraft

__all__ = ["MAX_WAITING_BYTES", "PROVISIONAL_SEQ", "PendingWindows", "PendingWindow"]

MAX_WAITING_BYTES = 64 << 20
"""The approximate size of their events, the same limit as on disk. When it is reached, the inbox fills."""
PROVISIONAL_SEQ = 2**62
"""Is greater than every seq of a log. Clients that receive a window before it has a position receive it with this
number plus the number of the window as its seq.
"""
_EVENT_BYTES = 60
_WINDOW_BYTES = 1_000


class PendingWindow:
    """A window that waits to be stored.

    :ivar number: see ``entry``.
    :ivar draft: the part that still has to be stored.
    """

    def __init__(self, number: int, draft: WindowDraft, tokens: Mapping[int, int], origin: str) -> None:
        """:param tokens: the tokens of its nodes at the time of the append."""
        self.number = number
        guests = {node for node, token in tokens.items() if token == GUEST.token}
        self.draft = without_nodes(draft, guests) if guests else draft
        self._shown = draft
        self.size_bytes = sum(map(len, draft.fragments)) + _EVENT_BYTES * len(draft.fragments) + _WINDOW_BYTES
        self._tokens = tokens
        self._origin = origin

    @property
    def tokens(self) -> dict[int, int]:
        """For each node, the token that Redis has to check."""
        nodes = {mark.publisher.node for mark in self.draft.marks if mark.is_of_stream}
        return {node: self._tokens[node] for node in sorted(nodes)}

    @cached_property
    def packed(self) -> bytes:
        """The content as it is stored."""
        return pack_draft(self.draft)

    @cached_property
    def provisional_window(self) -> Window:
        """The window for clients that receive it before it has a position."""
        return Window(PROVISIONAL_SEQ + self.number, self._shown.opened_ms, self._origin, self._shown, 0)

    def remove_nodes(self, nodes: Collection[int]) -> None:
        """Remove these nodes, because they belong to another daemon."""
        self.draft = without_nodes(self.draft, nodes)
        self.__dict__.pop("packed", None)


class PendingWindows:
    """The pending windows, in the order of their numbers."""

    def __init__(self, origin: str) -> None:
        self._origin = origin
        self._windows: deque[PendingWindow] = deque()
        self._bytes = 0
        self._last = 0
        self._sent = 0

    def __len__(self) -> int:
        return len(self._windows)

    @property
    def can_append(self) -> bool:
        """See ``MAX_WAITING_BYTES``."""
        return self._bytes < MAX_WAITING_BYTES

    @property
    def last_number(self) -> int:
        """The newest number that was assigned."""
        return self._last

    def append_draft(self, draft: WindowDraft, tokens: Mapping[int, int]) -> None:
        """Add a window."""
        self._last += 1
        window = PendingWindow(self._last, draft, tokens, self._origin)
        self._windows.append(window)
        self._bytes += window.size_bytes

    def next_to_send(self) -> PendingWindow | None:
        """Return the first window that is not known to be in the stream; ``None`` if there is none."""
        if not self._windows:
            return None
        at = max(0, self._sent + 1 - self._windows[0].number)
        return self._windows[at] if at < len(self._windows) else None

    def mark_sent(self, window: PendingWindow) -> None:
        """Note that Redis has stored ``window``."""
        self._sent = window.number

    def mark_all_unsent(self) -> None:
        """Note that the windows may not be in the stream: another server may have stored them."""
        self._sent = 0

    def remove_stored(self, number: int) -> WindowDraft | None:
        """Remove the window that was read from the stream, and return its draft; ``None`` if it was not pending."""
        if not self._windows or self._windows[0].number != number:
            return None
        window = self._windows.popleft()
        self._bytes -= window.size_bytes
        self._sent = max(self._sent, number)
        return window.draft

    def window_after(self, seq: int) -> Window | None:
        """Return the window after the one that was shown as ``seq``; the first window if ``seq`` belongs to the log."""
        if not self._windows:
            return None
        at = max(0, seq - PROVISIONAL_SEQ + 1 - self._windows[0].number)
        return next((each.provisional_window for each in islice(self._windows, at, None)), None)
