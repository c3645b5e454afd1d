"""Appends the windows of this daemon to the stream in Redis, one command at a time.

After an error, all pending windows are sent again on the next connection. The script ``APPEND`` recognises those that
the stream already has, so each is stored once.
"""

from collections.abc import Callable, Mapping
from typing import Any

from twisted.internet.defer import Deferred

from vizd.eventlog.redis.clock import RedisClock
from vizd.eventlog.redis.connection import RedisConnection, RedisError, RedisRefusal
from vizd.eventlog.redis.full_memory import make_room_for_window
from vizd.eventlog.redis.ownership import Claims
from vizd.eventlog.redis.pending import PendingWindow, PendingWindows
from vizd.eventlog.redis.reader import LogReplaced
from vizd.eventlog.redis.scripts import APPEND, LOG, NODES, STREAM, daemon_key
from vizd.eventlog.redis.trimming import StreamLimits
from vizd.eventlog.window import WindowDraft

__all__ = ["StreamWriter"]


class StreamWriter:
    """Sends the pending windows to Redis.

    :ivar pending: the windows that have not been read back yet.
    :ivar connection: the connection on which it sends; ``None`` if there is none.
    """

    def __init__(
        self,
        *,
        epoch: bytes,
        origin: str,
        claims: Claims,
        clock: RedisClock,
        stream_limits: Callable[[], StreamLimits],
        on_stored: Callable[[], object],
    ) -> None:
        """
        :param origin: the name of this daemon.
        :param claims: the nodes whose events this daemon may append.
        :param stream_limits: returns what Redis may delete from the stream now.
        :param on_stored: is called when Redis has stored a window.
        """
        self.pending = PendingWindows(origin)
        self.connection: RedisConnection | None = None
        self._epoch = epoch
        self._origin = origin
        self._claims = claims
        self._clock = clock
        self._stream_limits = stream_limits
        self._on_stored = on_stored
        self._wakeup: Deferred[None] | None = None
        """``send_windows`` waits for this while it has nothing to send."""

    def append_draft(self, draft: WindowDraft) -> None:
        """Add the next window. Events and marks of nodes that do not belong to this daemon are left out."""
        own_draft, tokens = self._claims.filter_draft(draft)
        self.pending.append_draft(own_draft, tokens)
        wakeup = self._wakeup
        if wakeup is not None:
            self._wakeup = None
            wakeup.callback(None)

    async def send_windows(self, connection: RedisConnection) -> None:
        """Send the pending windows and all new ones, until an error occurs.

        :raises LogReplaced: Redis contains another log.
        :raises RedisError: Redis does not answer, or refuses a window.
        """
        self.pending.mark_all_unsent()
        self.connection = connection
        try:
            while True:
                window = self.pending.next_to_send()
                if window is None:
                    self._wakeup = Deferred()
                    await self._wakeup
                else:
                    await self._send_or_make_room(connection, window)
        finally:
            self.connection = None
            self._wakeup = None

    async def _send_or_make_room(self, connection: RedisConnection, window: PendingWindow) -> None:
        """Send ``window``. If Redis has no memory left, make room instead, so that the next attempt succeeds.

        :raises RedisRefusal: there is nothing to delete, or Redis refuses for another reason.
        """
        try:
            await self._send(connection, window)
        except RedisRefusal as why:
            if not why.is_out_of_memory:
                raise
            oldest_id = self._stream_limits().oldest_id
            if not await make_room_for_window(connection, self._epoch, oldest_id, len(window.packed)):
                raise

    async def _send(self, connection: RedisConnection, window: PendingWindow) -> None:
        """Send ``window`` once, and act on the answer. ``APPEND`` lists the answers."""
        tokens = window.tokens
        sent_ms = self._clock.local_ms()
        match await self._run_append(connection, window, tokens):
            case [b"ok", time_ms]:
                self.pending.mark_sent(window)
                # Only now is Redis available again: it can answer other commands and refuse to store anything.
                self._claims.remove_guests()
                self._on_stored()
                self._clock.process_time(int(time_ms), sent_ms, self._clock.local_ms())
            case [b"again"]:
                self.pending.mark_sent(window)
            case [b"lacks"]:
                # A proxy can change the server behind an open connection.
                raise RedisError("the log in Redis lacks the previous window of this daemon")
            case [b"stale", *nodes]:
                # Other daemons have claimed these nodes. The window is sent again without them.
                lost_nodes = {int(node) for node in nodes}
                window.remove_nodes(lost_nodes)
                self._claims.remove_refused(tokens, lost_nodes)
            case [b"epoch"]:
                raise LogReplaced("there is another log in Redis")
            case answer:
                raise RedisError(f"Redis gave an unknown answer to an append: {answer!r}")

    async def _run_append(self, connection: RedisConnection, window: PendingWindow, tokens: Mapping[int, int]) -> Any:
        """Run ``APPEND``, with the arguments in the order in which it unpacks them."""
        limits = self._stream_limits()
        arguments: list[str | bytes | int] = [
            self._epoch.hex(),
            self._origin,
            window.number,
            window.draft.opened_ms,
            window.draft.length_ms,
            len(window.draft.fragments),
            limits.oldest_id,
            limits.max_windows,
            limits.kept_seq,
            window.packed,
        ]
        for node, token in tokens.items():
            arguments += [node, token]
        return await connection.run_script(APPEND, [LOG, STREAM, NODES, daemon_key(self._origin)], arguments)
