"""The log that several daemons share. Its windows come from a Redis stream and are kept in memory.

    append ──▶ waiting ──▶ one command at a time ──▶ Redis ──▶ reader ──▶ head, listeners
                                                       ▲
                          other daemons ───────────────┘

Redis assigns the position of a window. The window is at the head when it has been read back from the stream, like the
windows of the other daemons, so the log is the same everywhere.

A ``ReconnectingConnection`` runs three tasks on one connection: ``_write_stream`` sends the waiting windows,
``_read_stream`` adds the entries of the stream to the log in memory, and ``SentinelWatch.watch`` notices a failover.
If Redis loses windows that this daemon has read, this log ends, and the daemon continues with a new one. It
also ends if it has started without the state, and another daemon then stores a keyframe.
"""

import time
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from functools import partial

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import deferLater
from twisted.logger import Logger
from zope.interface import implementer

from vizd.eventlog.interfaces import ILog, IStalling, Stall
from vizd.eventlog.marks import PublisherId
from vizd.eventlog.redis.base_log import BaseRedisLog
from vizd.eventlog.redis.clock import RedisClock
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.redis.epoch import prepare_next_log
from vizd.eventlog.redis.keyframes import read_stream_start
from vizd.eventlog.redis.ownership import SILENT_AFTER_S, NodeTakeover
from vizd.eventlog.redis.reader import LogReplaced, ReadResult, StreamReader
from vizd.eventlog.redis.reconnecting import ReconnectingConnection
from vizd.eventlog.redis.sentinel import SentinelWatch
from vizd.eventlog.redis.startup import StartingPoint
from vizd.eventlog.redis.waiters import Waiters
from vizd.eventlog.redis.writer import StreamWriter
from vizd.eventlog.stall_detector import StallDetector
from vizd.eventlog.window import Position, Window, WindowDraft

__all__ = ["RedisLog"]

_logger = Logger("vizd.log")


@implementer(ILog, IStalling)
class RedisLog(BaseRedisLog):
    """``ILog`` and ``IStalling`` in Redis. Windows do not overlap: each starts at the end of the one before, or later.

    A daemon calls ``catch_up``, ``start`` and ``wait_connected``, in this order.

    :ivar nodes: to which daemon each node belongs.
    :ivar when_replaced: fires with the reason if Redis contains another log. This log then ends. During the start,
        ``catch_up`` or ``wait_connected`` raises ``LogReplaced`` instead.
    """

    peer_lag_s = 2.0
    """Each daemon reads the stream once a tick, so it is usually behind another one by far less."""

    def __init__(
        self,
        connector: Connector,
        starting_point: StartingPoint,
        origin: str,
        max_age_ms: int,
        max_bytes: int,
        reactor: IReactorTime,
        parts: Callable[[bool], Iterable[tuple[str, bytes]]],
        monotonic: Callable[[], float] = time.monotonic,
        pace_s: float = 0.05,
        wall_s: Callable[[], float] = time.time,
    ) -> None:
        """
        :param origin: the name of this run of the daemon. No other daemon of the log may have it.
        :param max_age_ms: the age at which windows are trimmed.
        :param max_bytes: the limit for the windows in the memory of this daemon.
        :param parts: returns the pieces of a keyframe at the head, each with the name of its part. Its argument is true
            if other daemons may start from this keyframe, so that it needs all parts and not only the state.
        :param monotonic: returns seconds from any start.
        :param pace_s: the time between two ticks. The stream is read once for each, so that clients receive one batch.
        :param wall_s: returns seconds since the Unix epoch.
        """
        super().__init__(starting_point, origin, max_age_ms, max_bytes, parts)
        self._reactor = reactor
        self._monotonic = monotonic
        self._eviction = connector.eviction
        self._clock = RedisClock(wall_s)
        self._connection = ReconnectingConnection(
            connector, reactor, monotonic, on_error=self._handle_error, on_replaced=self._end
        )
        self._waiters = Waiters(reactor)
        self.when_replaced = self._waiters.when_replaced
        self.nodes = NodeTakeover(self.epoch, origin, monotonic(), self.command_connection, self._wait_for_seq)
        self._writer = StreamWriter(
            epoch=self.epoch,
            origin=origin,
            claims=self.nodes.claims,
            clock=self._clock,
            stream_limits=self._stream_limits,
            on_stored=lambda: self._connection.clear_error("append"),
        )
        self._reader = StreamReader(
            epoch=self.epoch,
            origin=origin,
            point=starting_point.read_point,
            clock=self._clock,
            sentinel_watch=SentinelWatch(connector, reactor),
            monotonic=monotonic,
            pace_s=pace_s,
            continue_at=self._continue_at,
            on_entry=self._add_entry,
        )
        self._entry_decoder = EntryDecoder()
        self._stall_detector = StallDetector(monotonic, "Redis is slow")
        self._last_stalled_number = 0
        """The number of the newest window of this daemon that has waited during a stall."""
        self.late_through_seq = 0
        self._is_without_redis = False
        self._lacks_state = starting_point.lacks_state
        self._unusable_keyframe_seq = starting_point.unusable_seq
        self._skipped_seq: int | None = None
        """A window that the last read has found missing during ``catch_up``."""

    # Starting and stopping.

    async def catch_up(self) -> None:
        """Read the log to its end. Nothing may be appended before.

        :raises LogReplaced: Redis contains another log in the meantime.
        """
        self._start_reading()
        await self._waiters.when_caught_up
        self.nodes.owners.start_listening()

    def start(self) -> None:
        self._connection.keep_running("append", self._write_stream)

    def start_without_redis(self) -> None:
        """Start while Redis is unavailable, instead of ``catch_up`` and ``start``.

        This log stores nothing. As soon as Redis is available, it ends and fires ``when_replaced``.
        """
        self._is_without_redis = True
        self._waiters.skip_start()
        self._start_reading()
        self.start()

    def _start_reading(self) -> None:
        self._connection.keep_running("read", self._read_stream)
        self._connection.keep_running("read", self._reader.sentinel.watch)
        self._connection.keep_running("read", partial(self._eviction.watch, reactor=self._reactor))

    async def wait_connected(self) -> None:
        """Return when Redis answers the commands that store windows. Call this after ``start``.

        :raises LogReplaced: Redis contains another log in the meantime.
        """
        await self._waiters.when_connected

    async def flush(self) -> None:
        if self._writer.pending and self._connection.error is None:
            await self._waiters.when_flushed()

    async def close(self) -> None:
        """Close the connection. Windows that still wait are not stored, so call ``flush`` first."""
        await self._connection.close()
        self._waiters.finish_flush()

    async def _end(self, connection: RedisConnection, why: LogReplaced) -> None:
        """End this log, because its positions are not those of the log in Redis any more.

        :raises RedisError: Redis can't be reached, or refuses to start a new log. This log then continues.
        """
        if not self._waiters.has_ended:
            await prepare_next_log(connection, why.lacking_epoch, self._check_position)
            self._waiters.note_replaced(why)

    @property
    def warning(self) -> str | None:  # type: ignore[override]  # A constant in ``MemoryLog``.
        return self._eviction.warning

    # Stalls.

    @property
    def stall(self) -> Stall | None:
        return self._stall_detector.current_stall(self._connection.error, is_waiting=bool(self._writer.pending))

    @property
    def waiting_count(self) -> int:
        return len(self._writer.pending)

    def waiting_window_after(self, seq: int) -> Window | None:
        """Return a waiting window. Its seq is above all seqs of the log, because its position is not known yet."""
        if self.stall is None:
            return None
        return self._writer.pending.window_after(seq)

    def listen_stalled(self, listener: Callable[[], None]) -> None:
        self._stall_detector.listen(listener)

    def _notify_if_stalled(self) -> None:
        if self.stall is not None:
            self._last_stalled_number = self._writer.pending.last_number
            self._stall_detector.notify_listeners()

    def _handle_error(self) -> None:
        self._waiters.finish_flush()
        self._notify_if_stalled()

    # Appending.

    @property
    def can_append(self) -> bool:  # type: ignore[override]  # A constant in ``MemoryLog``.
        return self._writer.pending.can_append

    def append(self, draft: WindowDraft) -> None:
        """Append ``draft``. Events and marks of nodes that do not belong to this daemon are left out."""
        if not self._writer.pending:
            self._stall_detector.note_progress()
        self._writer.append_draft(draft.with_limited_marks())
        self._notify_if_stalled()

    def next_start_ms(self, opened_ms: int) -> int:
        """Return the end of the head. Another daemon may have an older draft, but Redis lets none start before that."""
        return self._head_ms

    async def _write_stream(self, connection: RedisConnection) -> None:
        """Send the waiting windows and all new ones, if Redis still has the log to which they belong."""
        await self._check_position(connection)
        self._waiters.note_connected()
        await self._writer.send_windows(connection)

    # Reading.

    async def _check_position(self, connection: RedisConnection) -> int:
        """Check that Redis still has this log, and return its newest seq.

        :raises LogReplaced: Redis lacks what this daemon has read.
        """
        try:
            return await self._reader.check_position(connection, self.head.seq)
        except LogReplaced as why:
            if not self._is_without_redis:
                raise
            # This log was never in Redis, so no other one has replaced it.
            raise LogReplaced("Redis answers, but this daemon has started without its log", why.lacking_epoch) from None

    @property
    def is_lagging(self) -> bool:  # type: ignore[override]  # A constant in ``BaseLog``.
        return self._monotonic() - self._reader.read_until_s >= self.peer_lag_s

    def now_ms(self) -> int:
        """Return the time of Redis, in milliseconds since the Unix epoch. Can be called in any thread."""
        return self._clock.now_ms()

    async def _read_stream(self, connection: RedisConnection) -> None:
        """Process the entries of the stream as they are appended, until an error occurs."""
        newest_seq = await self._check_position(connection)
        self._connection.clear_error("read")
        await self._reader.sentinel.confirm_primary(connection)
        while True:
            if self.head.seq >= newest_seq:
                self._waiters.note_caught_up()
            read = await self._reader.read_next_entries(connection)
            await self._check_skipped_window(connection)
            self._finish_read(read)
            await deferLater(self._reactor, self._reader.delay_after_s(read))

    async def _check_skipped_window(self, connection: RedisConnection) -> None:
        """Raise ``LogReplaced`` if trimming has overtaken ``catch_up``, because the state is then outdated."""
        if self._skipped_seq is None:
            return
        stream = await read_stream_start(connection, self.epoch)
        # A window that was deleted by hand, in the middle of the stream, would be missing in each further attempt too.
        if stream.trimmed_seq >= self._skipped_seq:
            raise LogReplaced(f"window {self._skipped_seq} was trimmed from the log in Redis before it was read")
        self._skipped_seq = None

    def _finish_read(self, read: ReadResult) -> None:
        """Do what is due after each read, also if it has brought no entry."""
        if read.is_late:
            # Windows that were read late must not count as lag of the clients.
            self.late_through_seq = self.head.seq
        if read.is_at_end:
            self.nodes.owners.note_read(self._reader.read_until_s)
        self._waiters.note_head(self.head.seq)
        if self._waiters.has_caught_up:
            self._convert_unread_block()
            self._maintain_keyframes()

    def _maintain_keyframes(self) -> None:
        """Keep a keyframe in Redis while it takes writes, or start again with one that has the missing state."""
        connection = self._writer.connection
        if connection is None or self._connection.error is not None:
            return
        self._advance_keyframes(connection, self._extra_connection)
        # This daemon can't ask the nodes of other daemons to restate, so it would never learn their state.
        if self._lacks_state and self._keyframe_uploader.foreign_seq > self._unusable_keyframe_seq:
            why = LogReplaced("another daemon has stored a keyframe, and this one has started without any")
            self._waiters.note_replaced(why)

    def _add_entry(self, entry_id: str, stored: StoredEntry) -> None:
        """Make the next window of the stream the head of this log."""
        if stored.origin == self._origin:
            window = self._add_own_window(stored)
        else:
            window = stored.make_window(self._entry_decoder.decode_draft(stored))
            self._append_window(window)
        self._trim_points.add_entry(window.end_ms, entry_id)
        self.nodes.fold(window, self._monotonic())

    @asynccontextmanager
    async def _extra_connection(self) -> AsyncIterator[RedisConnection]:
        """Open a further connection to a server that has this log.

        :raises RedisError: that has failed.
        """
        async with self._connection.extra_connection() as connection:
            try:
                await self._check_position(connection)
            except LogReplaced as why:
                # Only the shared connection decides that the log ends.
                raise RedisError(str(why)) from None
            yield connection

    def _add_own_window(self, stored: StoredEntry) -> Window:
        """Move a window of this daemon from the waiting ones to the head, and return it."""
        # Usually its draft is still in memory, and need not be decoded.
        draft = self._writer.pending.remove_stored(stored.number) or self._entry_decoder.decode_draft(stored)
        window = stored.make_window(draft)
        if stored.number <= self._last_stalled_number:
            self.late_through_seq = window.seq
        else:
            self._keyframe_schedule.note_working(window.position)
        self._append_window(window)
        self._stall_detector.note_progress()
        if not self._writer.pending:
            self._waiters.finish_flush()
        return window

    def _continue_at(self, position: Position) -> None:
        """If ``position`` is not the head, jump to it, as if all earlier windows had been trimmed.

        :raises LogReplaced: the jump goes back, or ``catch_up`` is over, so that clients may have received positions.
        """
        if position.seq == self.head.seq:
            return
        problem = f"window {position.seq + 1} follows window {self.head.seq} in Redis"
        if position.seq < self.head.seq:
            raise LogReplaced(problem, lacking_epoch=self.epoch)
        if self._waiters.has_caught_up:
            raise LogReplaced(problem)
        if self.head.seq:
            _logger.error("Redis lacks windows {first} to {last}", first=self.head.seq + 1, last=position.seq)
        # Without a keyframe, nothing can be outdated before the first window is read.
        if not self._lacks_state or self.head != self.oldest:
            self._skipped_seq = self.head.seq + 1
        self._restore(segments=(), plain=[], before=position, latest_before_ms=position.end_ms or 0)

    def _notify_listeners(self, window: Window) -> None:
        for listener in self._listeners:
            try:
                listener(window)
            except Exception:
                # The other listeners need this window, and the next windows of the stream must reach the head.
                _logger.failure("a listener failed to process {window}", window=window)

    # Nodes.

    async def adopt_orphans(self) -> list[PublisherId]:
        """Take over the nodes of silent daemons, and return them; none while this daemon can't judge their silence.

        :raises RedisError: Redis is unavailable.
        """
        # While this daemon could not reach Redis, the others may have been unable to append.
        has_just_recovered = self._monotonic() - self._connection.working_since_s < SILENT_AFTER_S
        # After a pause of this daemon, the silent ones may have returned.
        was_paused = self._monotonic() - self._reader.read_until_s > SILENT_AFTER_S
        if self.stall is not None or has_just_recovered or was_paused:
            return []
        return await self.nodes.adopt_orphans()

    def command_connection(self) -> RedisConnection:
        """Return the connection on which windows are appended, for other commands.

        :raises RedisError: there is none.
        """
        if self._writer.connection is None:
            raise RedisError(self._connection.error or "there is no connection to Redis yet")
        return self._writer.connection

    def _wait_for_seq(self, seq: int) -> Deferred[None]:
        """Return a deferred that fires when the head has reached ``seq``."""
        reached = self._waiters.when_reached(seq)
        self._waiters.note_head(self.head.seq)
        return reached
