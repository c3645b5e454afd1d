"""The log that several daemons share. Its windows come from a Redis stream and are kept in memory.

    append ──▶ waiting ──▶ one command at a time ──▶ Redis ──▶ reader ──▶ head, listeners
                                                       ▲
                          other daemons ───────────────┘

Redis assigns the position of a window. The window is at the head when it has been read back from the stream, like the
windows of the other daemons, so the log is the same everywhere. Appending and reading share one connection.
"""

import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from itertools import chain
from typing import Any

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger
from zope.interface import implementer

from vizd.eventlog.block import Block, BlockHeader
from vizd.eventlog.interfaces import STALLED_AFTER_S, ILog, IStalling, Stall, StallDetector
from vizd.eventlog.keyframe import STATE, Keyframe, MultipartKeyframe
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.connector import Connector, SentinelWatch
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.redis.keyframes import KeyframeUploader, longest_interval_ms
from vizd.eventlog.redis.ownership import SILENT_AFTER_S, NodeTakeover
from vizd.eventlog.redis.reader import PAGE_ENTRIES, LogReplaced, check_position, read_entries
from vizd.eventlog.redis.reconnecting import ReconnectingConnection
from vizd.eventlog.redis.scripts import CHANGE_EPOCH, FOLDS, KEYFRAMES, LOG
from vizd.eventlog.redis.startup import StartingPoint, UnreadBlock, open_epoch
from vizd.eventlog.redis.writer import RedisClock, StreamWriter
from vizd.eventlog.window import Position, PublisherId, Window, WindowDraft, limit_marks

__all__ = ["RedisLog"]

_logger = Logger("vizd.log")

MIN_KEPT_WINDOWS = 1_000
"""Windows that stay in the stream, however few fit into the memory of this daemon."""
READ_DELAY_S = 0.01
READ_DELAY_SHARE = 0.2
"""All daemons append at multiples of the pace, see ``Coalescer``. They read READ_DELAY_S later, or this fraction of the
pace if that is less. The windows are then in the stream.
"""


@implementer(ILog, IStalling)
class RedisLog(MemoryLog):
    """``ILog`` and ``IStalling`` in Redis. Windows do not overlap: each begins at the end of the one before, or later.

    :ivar nodes: the nodes of this daemon and of the others.
    :ivar on_replaced: is called once with the reason if Redis contains another log. This log then ends.
    """

    peer_lag_s = 2.0

    def __init__(
        self,
        connector: Connector,
        starting_point: StartingPoint,
        origin: str,
        max_age_ms: int,
        max_bytes: int,
        reactor: Any,
        parts: Callable[[bool], Iterable[tuple[str, bytes]]] = lambda whole: (),
        monotonic: Callable[[], float] = time.monotonic,
        pace_s: float = 0.05,
        wall_s: Callable[[], float] = time.time,
    ) -> None:
        """
        :param max_bytes: of memory.
        :param reactor: provides IReactorTime.
        :param parts: returns the pieces of the state of all folds that listen, each with the name of its part. Its
            argument tells whether the keyframe has to be complete, because other daemons may start from it.
        :param monotonic: returns seconds from any start.
        :param pace_s: new windows are read together, once in this time, so that clients receive them in one batch.
        :param wall_s: returns seconds since the Unix epoch.
        """
        super().__init__(origin, max_age_ms, max_bytes, starting_point.epoch, self._keyframe_pieces, MultipartKeyframe)
        self._parts = parts
        self._keyframe_uploader = KeyframeUploader(starting_point.epoch, max_age_ms, starting_point.position.end_ms)
        self._unread = [(segment, index) for segment in starting_point.segments for index in range(len(segment.blocks))]
        if starting_point.position.seq:
            self._restore(starting_point.segments, [], starting_point.position, starting_point.latest_before_ms)
            if starting_point.parts:
                kept = Keyframe.from_packed(starting_point.position, starting_point.parts[STATE])
                self._boundaries.restore([kept], starting_point.position.end_ms)
        self._reactor = reactor
        self._monotonic = monotonic
        self._pace_s = pace_s
        self._wall_s = wall_s
        self._entry_decoder = EntryDecoder()
        self._connection = ReconnectingConnection(connector, reactor, monotonic, self._handle_error, self._end)
        self._sentinel = SentinelWatch(connector, reactor)
        self.nodes = NodeTakeover(self.epoch, origin, monotonic(), self.command_connection, self._wait_for_seq)
        self._clock = RedisClock()
        self._stream_writer = StreamWriter(
            self.epoch,
            origin,
            self.nodes.claims,
            self._check_position,
            self._handle_connected,
            lambda: self._connection.clear_error("append"),
            self._stream_limits,
            self._clock,
            self._wall_ms,
        )
        self._waiting = self._stream_writer.pending
        self.on_replaced: Callable[[str], object] = lambda why: None
        self._is_over = False
        self._read_point = replace(starting_point.read_point)
        self._trim_points = starting_point.trim_points
        self._stall_detector = StallDetector(monotonic, "Redis is slow")
        self._read_s = monotonic()  # Everything until then has been read.
        self._stalled_through = 0
        self.late_through_seq = 0
        self._flush_waiters: list[Deferred[None]] = []
        self._caught_up: Deferred[None] = Deferred()
        self._has_caught_up = False
        self._when_connected: Deferred[None] = Deferred()
        self._has_connected = False
        self._awaited: list[tuple[int, Deferred[None]]] = []

    # Starting and stopping.

    async def catch_up(self) -> None:
        """Read the log to its end. Nothing may be appended before.

        :raises LogReplaced: Redis contains another log in the meantime.
        """
        self._start_reading()
        await self._caught_up
        self.nodes.owners.start_listening()

    def start(self) -> None:
        self._connection.keep_running("append", self._stream_writer.send_windows)

    def start_without_redis(self) -> None:
        """Start without Redis, instead of ``catch_up`` and ``start``. Nothing is stored in this log. It is replaced by
        the log in Redis as soon as Redis is available, see ``on_replaced``.
        """
        self._has_caught_up = self._has_connected = True
        self._start_reading()
        self.start()

    def _start_reading(self) -> None:
        self._connection.keep_running("read", self._read_stream)
        self._connection.keep_running("read", self._sentinel.watch)

    async def wait_connected(self) -> None:
        """Return when Redis answers the commands that store windows. Call this after ``start``.

        :raises LogReplaced: Redis contains another log in the meantime.
        """
        await self._when_connected

    async def flush(self) -> None:
        if self._waiting and self._connection.error is None:
            idle: Deferred[None] = Deferred()
            self._flush_waiters.append(idle)
            await idle

    async def close(self) -> None:
        await self._connection.close()
        self._finish_flush()

    async def _end(self, connection: RedisConnection, why: LogReplaced) -> None:
        """End this log, because Redis contains another one, or because a new one has to begin: positions of this one
        would be wrong.

        :raises RedisError: Redis can't be reached, or refuses to begin a new log. This log then continues.
        """
        if self._is_over:
            return
        epoch = why.lacking_epoch
        if epoch is None:
            try:
                await self._check_position(connection)  # The server behind the connection may be another one now.
            except LogReplaced as checked:
                epoch = checked.lacking_epoch
        if epoch is None:
            await open_epoch(connection)
        else:
            await connection.run_script(CHANGE_EPOCH, [LOG, KEYFRAMES, FOLDS], [epoch.hex(), _next_epoch(epoch)])
        if self._is_over:  # Another task has noticed it, too.
            return
        self._is_over = True
        if self._has_caught_up and self._has_connected:
            self._reactor.callLater(0, self.on_replaced, str(why))
        else:
            awaited = self._when_connected if self._has_caught_up else self._caught_up
            self._reactor.callLater(0, awaited.errback, why)

    # Stalls.

    @property
    def stall(self) -> Stall | None:
        return self._stall_detector.current_stall(self._connection.error, is_waiting=bool(self._waiting))

    @property
    def waiting_count(self) -> int:
        return len(self._waiting)

    def waiting_window_after(self, seq: int) -> Window | None:
        """See ``IStalling``. The window has a seq after all seqs of the log, because its position is not known yet."""
        return None if self.stall is None else self._waiting.window_after(seq)

    def listen_stalled(self, listener: Callable[[], None]) -> None:
        self._stall_detector.listen(listener)

    def _notify_if_stalled(self) -> None:
        if self.stall is not None:
            self._stalled_through = self._waiting.last_number
            self._stall_detector.notify_listeners()

    def _handle_error(self) -> None:
        self._finish_flush()
        self._notify_if_stalled()

    def _finish_flush(self) -> None:
        idle, self._flush_waiters = self._flush_waiters, []
        self._fire_later(idle)

    def _fire_later(self, waiting: Iterable[Deferred[None]]) -> None:
        """Fire each deferred in its own reactor iteration. Its callback may close this log, which cancels the caller of
        this method.
        """
        for each in waiting:
            self._reactor.callLater(0, each.callback, None)

    # Appending.

    @property
    def can_append(self) -> bool:  # type: ignore[override]
        return self._waiting.can_append

    def append(self, draft: WindowDraft) -> None:
        """See ``ILog``. Events and marks of nodes that do not belong to this daemon are left out."""
        if not self._waiting:
            self._stall_detector.note_progress()
        self._stream_writer.append_draft(limit_marks(draft))
        self._notify_if_stalled()

    def _handle_connected(self) -> None:
        """Note that Redis answers commands."""
        if not self._has_connected:
            self._has_connected = True
            self._fire_later([self._when_connected])

    def _stream_limits(self) -> tuple[str, int]:
        """Return the limits of the stream, see ``StreamWriter``."""
        max_age_ms = self._retention.max_age_ms + 2 * longest_interval_ms(self._retention.max_age_ms)
        oldest_ms = (self.head.end_ms or 0) - max_age_ms
        # After a long stop all windows are too old at once. A daemon that starts needs those after the newest keyframe.
        if self._keyframe_uploader.needed_from_ms is not None:
            oldest_ms = min(oldest_ms, self._keyframe_uploader.needed_from_ms)
        least_id = self._trim_points.last_ended_entry(oldest_ms) or "0"
        return least_id, max(MIN_KEPT_WINDOWS, self.head.seq - self.oldest.seq) if self.is_trimmed_by_size else 0

    # Reading.

    async def _check_position(self, connection: RedisConnection) -> int:
        asked_ms = self._wall_ms()
        seq, time_ms = await check_position(connection, self.epoch, self._origin, self.head.seq, self._read_point)
        self._clock.process_time(time_ms, asked_ms, self._wall_ms())
        return seq

    def _wall_ms(self) -> int:
        return int(self._wall_s() * 1000)

    def now_ms(self) -> int:
        """Return the time of Redis, which all daemons use, in milliseconds since the Unix epoch. Can be called in any
        thread.
        """
        return self._wall_ms() + self._clock.ahead_ms

    async def _read_stream(self, connection: RedisConnection) -> None:
        seq = await self._check_position(connection)
        self._connection.clear_error("read")
        await self._sentinel.confirm_primary(connection)
        while True:
            if not self._has_caught_up and self.head.seq >= seq:
                self._has_caught_up = True
                self._fire_later([self._caught_up])
            asked_s = self._monotonic()
            page = await read_entries(connection, self._read_point.entry_id)
            if page:
                await self._sentinel.confirm_primary(connection)
            for entry_id, entry in page:
                self._process_entry(entry_id, entry)
            if self._monotonic() - self._read_s > self._pace_s + STALLED_AFTER_S:
                self.late_through_seq = self.head.seq
            if len(page) < PAGE_ENTRIES:
                self._read_s = asked_s
                self.nodes.owners.note_read(asked_s)
            self._fire_reached()
            self._convert_unread_block()
            await deferLater(self._reactor, 0.0 if len(page) == PAGE_ENTRIES else self._until_next_s())

    def _until_next_s(self) -> float:
        """Return the time until the next windows of all daemons should be in the stream."""
        after_s = min(READ_DELAY_S, self._pace_s * READ_DELAY_SHARE)
        return self._pace_s - (self.now_ms() / 1000 - after_s) % self._pace_s

    def _process_entry(self, entry_id: str, entry: bytes) -> None:
        try:
            stored = StoredEntry.parse(entry)
        except ValueError as why:
            _logger.error("entry {entry} of the stream is ignored: {why}", entry=entry_id, why=why)
            self._read_point.advance(entry_id, entry)
            return
        if not self._has_caught_up and stored.before.seq > self.head.seq:
            self._skip_missing_windows(stored.before)
        if stored.before.seq != self.head.seq:
            raise LogReplaced(
                f"window {stored.before.seq + 1} follows window {self.head.seq} in Redis",
                self.epoch if stored.before.seq < self.head.seq else None,
            )
        is_own = stored.origin == self._origin
        self._read_point.advance(entry_id, entry, stored.number if is_own else None)
        draft = self._waiting.remove_stored(stored.number) if is_own else None
        if draft is None:
            draft = self._entry_decoder.decode_draft(stored)
        window = stored.make_window(draft)
        if is_own and stored.number <= self._stalled_through:
            self.late_through_seq = window.seq
        self._append_window(window)
        self._trim_points.add_entry(window.end_ms, entry_id)
        self.nodes.fold(window, self._monotonic())
        if is_own:
            self._stall_detector.note_progress()
            if not self._waiting:
                self._finish_flush()
        self._offer_keyframe()

    def _skip_missing_windows(self, position: Position) -> None:
        """Continue after windows that were deleted from the stream, as if all windows before ``position`` had been
        trimmed.
        """
        if self.head.seq:
            _logger.error("Redis lacks windows {first} to {last}", first=self.head.seq + 1, last=position.seq)
        self._restore((), [], position, position.end_ms or 0)

    def _notify_listeners(self, window: Window) -> None:
        try:
            super()._notify_listeners(window)
        except Exception:  # The next windows are stored, too.
            _logger.failure("a listener failed to process {window}", window=window)

    # Nodes.

    async def adopt_orphans(self) -> list[PublisherId]:
        """See ``NodeTakeover``. A daemon that can't read the log does not take over any nodes."""
        if self.stall is not None or self._monotonic() - self._connection.working_since_s < SILENT_AFTER_S:
            return []
        if self._monotonic() - self._read_s > SILENT_AFTER_S:  # It was paused, and silent daemons may have returned.
            return []
        return await self.nodes.adopt_orphans()

    def command_connection(self) -> RedisConnection:
        """Return the connection for other commands.

        :raises RedisError: there is none.
        """
        if self._stream_writer.connection is None:
            raise RedisError(self._connection.error or "there is no connection to Redis yet")
        return self._stream_writer.connection

    def _wait_for_seq(self, seq: int) -> Deferred[None]:
        """Return a deferred that fires when the head has reached ``seq``."""
        come: Deferred[None] = Deferred()
        self._awaited.append((seq, come))
        self._fire_reached()
        return come

    def _fire_reached(self) -> None:
        come = [each for each in self._awaited if each[0] <= self.head.seq]
        self._awaited = [each for each in self._awaited if each[0] > self.head.seq]
        self._fire_later(each for _, each in come)

    # History from before the start.

    def _block(self, head: BlockHeader) -> Block:
        return head.block if isinstance(head, UnreadBlock) else super()._block(head)

    def _convert_unread_block(self) -> None:
        """Convert one more ``UnreadBlock`` to an ordinary block, the newest first."""
        if self._unread and self._has_caught_up:
            segment, index = self._unread.pop()
            if segment.blocks[index].before.seq < self.oldest.seq:  # It has been trimmed, like all earlier ones.
                self._unread.clear()
                return
            block = self._block(segment.blocks[index])
            segment.replace_block(index, block)
            self._older_bytes = None
            self._headers[self._block_index(block.after.seq)] = block

    # Keyframes.

    def _keyframe_pieces(self) -> Iterable[tuple[str, bytes]]:
        """Return the pieces of the next keyframe."""
        return self._parts(self._keyframe_uploader.begin_if_due(self.head))

    def _offer_keyframe(self) -> None:
        if self._has_caught_up and self._stream_writer.connection is not None:
            drawn = chain((segment.keyframe for segment in self._segments), self._boundaries.pending_keyframes)
            self._keyframe_uploader.store_when_made(self._stream_writer.connection, drawn)


def _next_epoch(epoch: bytes) -> str:
    """Return the epoch of the log that replaces this one. It is the same for all daemons."""
    return (int.from_bytes(epoch) + 1).to_bytes(len(epoch) + 1)[-len(epoch) :].hex()
