"""Append windows to the stream, one command at a time. A command is repeated until it is answered."""

from collections import deque
from collections.abc import Awaitable, Callable, Collection, Mapping
from functools import cached_property
from itertools import chain, islice

from twisted.internet.defer import Deferred
from twisted.logger import Logger

from vizd.eventlog.redis.connection import RedisConnection, RedisError, RedisRefusal
from vizd.eventlog.redis.entry import pack_draft, without_nodes
from vizd.eventlog.redis.ownership import GUEST, Claims
from vizd.eventlog.redis.reader import LogReplaced
from vizd.eventlog.redis.scripts import APPEND, LOG, NODES, STREAM, TRIM, daemon_key
from vizd.eventlog.window import Window, WindowDraft

__all__ = ["StreamWriter", "MAX_WAITING_BYTES", "PROVISIONAL_SEQ", "PendingWindows", "RedisClock"]

_logger = Logger("vizd.stream_writer")
_clock_logger = Logger("vizd.clock")

MAX_IGNORED_DIFFERENCE_MS = 100
"""Smaller differences between the clocks are ignored."""


class RedisClock:
    """Estimate the clock of Redis from the times in its answers.

    :ivar ahead_ms: the clock of Redis minus the clock of this machine; 0 if they differ by at most
        ``MAX_IGNORED_DIFFERENCE_MS``.
    """

    def __init__(self) -> None:
        self.ahead_ms = 0

    def process_time(self, time_ms: int, sent_ms: int, received_ms: int) -> None:
        """Process the time in an answer of Redis.

        :param time_ms: the time of Redis.
        :param sent_ms: the time of this machine when the command was sent.
        :param received_ms: the time of this machine when the answer arrived.
        """
        least_ms, most_ms = time_ms - received_ms, time_ms - sent_ms
        if least_ms - MAX_IGNORED_DIFFERENCE_MS <= self.ahead_ms <= most_ms + MAX_IGNORED_DIFFERENCE_MS:
            return
        ahead_ms = (least_ms + most_ms) // 2
        if abs(ahead_ms) <= MAX_IGNORED_DIFFERENCE_MS:
            self.ahead_ms = 0
            _clock_logger.info("the clock of this machine agrees with that of Redis again")
            return
        self.ahead_ms = ahead_ms
        _clock_logger.warn(
            "the clock of this machine is {seconds:.1f} s {way} that of Redis, which the log uses: synchronise them",
            seconds=abs(ahead_ms) / 1000,
            way="behind" if ahead_ms > 0 else "ahead of",
        )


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


MIN_WINDOWS = 240
"""Windows that stay in the stream when the memory of Redis is full: twice as many as daemons read at once."""


class StreamWriter:
    """Appends the windows of this daemon.

    :ivar pending: the windows that have not been read back yet.
    :ivar connection: the connection for commands; ``None`` if there is none.
    """

    def __init__(
        self,
        epoch: bytes,
        origin: str,
        claims: Claims,
        check_position: Callable[[RedisConnection], Awaitable[object]],
        on_connected: Callable[[], object],
        on_stored: Callable[[], object],
        stream_limits: Callable[[], tuple[str, int]],
        clock: RedisClock,
        wall_ms: Callable[[], int],
    ) -> None:
        """
        :param check_position: raises ``LogReplaced`` if Redis contains another log than the waiting windows belong to.
        :param on_connected: is called when Redis answers commands. It may still refuse to store windows.
        :param on_stored: is called when Redis has stored a window.
        :param stream_limits: returns the oldest entry to keep and, if that is still too much, the number of windows;
            0: no limit.
        :param wall_ms: returns milliseconds since the Unix epoch.
        """
        self.pending = PendingWindows(origin)
        self.connection: RedisConnection | None = None
        self._epoch = epoch
        self._origin = origin
        self._claims = claims
        self._check_position = check_position
        self._on_connected = on_connected
        self._on_stored = on_stored
        self._stream_limits = stream_limits
        self._clock = clock
        self._wall_ms = wall_ms
        self._new_draft: Deferred[None] | None = None

    def append_draft(self, draft: WindowDraft) -> None:
        """Add the next window. Events and marks of nodes that do not belong to this daemon are left out."""
        self.pending.append_draft(*self._claims.filter_draft(draft))
        more, self._new_draft = self._new_draft, None
        if more is not None:
            more.callback(None)

    async def send_windows(self, connection: RedisConnection) -> None:
        """Send the waiting windows and all new ones, until an error occurs.

        :raises LogReplaced: Redis contains another log.
        :raises RedisError: Redis does not answer.
        """
        await self._check_position(connection)
        self.pending.mark_all_unsent()
        self.connection = connection
        self._on_connected()
        try:
            while True:
                window = self.pending.next_to_send()
                if window is None:
                    self._new_draft = Deferred()
                    await self._new_draft
                else:
                    await self._send_or_trim(connection, window)
        finally:
            self.connection = self._new_draft = None

    async def _send_or_trim(self, connection: RedisConnection, window: PendingWindow) -> None:
        """Send ``window``. If Redis has no memory left, trim the stream instead; the caller then sends the window
        again.

        :raises RedisRefusal: there is nothing to trim, or another error.
        """
        try:
            await self._send(connection, window)
        except RedisRefusal as why:
            if not why.is_out_of_memory:
                raise
            least_id, _ = self._stream_limits()
            gone = int(await connection.run_script(TRIM, [LOG, STREAM], [self._epoch.hex(), least_id, MIN_WINDOWS]))
            if not gone:
                raise
            _logger.warn("the memory of Redis is full: the {count} oldest windows were deleted", count=gone)

    async def _send(self, connection: RedisConnection, window: PendingWindow) -> None:
        draft, tokens = window.draft, window.tokens
        asked_ms = self._wall_ms()
        word, *rest = await connection.run_script(
            APPEND,
            [LOG, STREAM, NODES, daemon_key(self._origin)],
            [
                self._epoch.hex(), self._origin, window.number, draft.opened_ms, draft.length_ms, len(draft.fragments),
                *self._stream_limits(), window.packed, *chain.from_iterable(tokens.items()),
            ],
        )  # fmt: skip
        match word:
            case b"ok":
                self.pending.mark_sent(window)
                self._claims.remove_guests()  # Not before: Redis can answer and refuse to store anything.
                self._on_stored()
                self._clock.process_time(int(rest[0]), asked_ms, self._wall_ms())
            case b"again":
                self.pending.mark_sent(window)
            case b"lacks":  # A proxy can change the server behind an open connection.
                raise RedisError("the log in Redis lacks the previous window of this daemon")
            case b"stale":
                stale = {int(node) for node in rest}
                window.remove_nodes(stale)
                self._claims.remove_refused(tokens, stale)
            case _:
                raise LogReplaced("there is another log in Redis")
