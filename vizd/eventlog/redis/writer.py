"""Append windows to the stream, one command at a time. A command is repeated until it is answered."""

from collections.abc import Awaitable, Callable
from itertools import chain

from twisted.internet.defer import Deferred
from twisted.logger import Logger

from vizd.eventlog.redis.claims import Claims
from vizd.eventlog.redis.clock import RedisClock
from vizd.eventlog.redis.connection import Connection, RedisError, RedisRefusal
from vizd.eventlog.redis.pending_windows import PendingWindow, PendingWindows
from vizd.eventlog.redis.reader import LogReplaced
from vizd.eventlog.redis.scripts import APPEND, LOG, NODES, STREAM, TRIM, daemon_key
from vizd.eventlog.window import WindowDraft

__all__ = ["StreamWriter"]

_logger = Logger("vizd.stream_writer")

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
        check_position: Callable[[Connection], Awaitable[object]],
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
        self.connection: Connection | None = None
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

    async def send_windows(self, connection: Connection) -> None:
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

    async def _send_or_trim(self, connection: Connection, window: PendingWindow) -> None:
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

    async def _send(self, connection: Connection, window: PendingWindow) -> None:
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
