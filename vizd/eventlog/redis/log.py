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
from typing import Any, NamedTuple

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger
from zope.interface import implementer

from vizd.eventlog.block import Block, BlockHeader
from vizd.eventlog.interfaces import ILog, IStalling, Stall
from vizd.eventlog.keyframe import STATE, Keyframe, MultipartKeyframe
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.redis.clock import RedisClock
from vizd.eventlog.redis.connection import RedisConnection, RedisError
from vizd.eventlog.redis.connector import Connector
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry
from vizd.eventlog.redis.keyframes import KeyframeUploader, longest_interval_ms
from vizd.eventlog.redis.ownership import SILENT_AFTER_S, NodeTakeover
from vizd.eventlog.redis.reader import PAGE_ENTRIES, LogReplaced, check_position, read_entries
from vizd.eventlog.redis.reconnecting import ReconnectingConnection
from vizd.eventlog.redis.scripts import CHANGE_EPOCH, FOLDS, KEYFRAMES, LOG
from vizd.eventlog.redis.sentinel import SentinelWatch
from vizd.eventlog.redis.startup import StartingPoint, open_epoch
from vizd.eventlog.redis.trimming import StreamLimits
from vizd.eventlog.redis.unread_blocks import UnreadBlock
from vizd.eventlog.redis.writer import StreamWriter
from vizd.eventlog.stall_detector import STALLED_AFTER_S, StallDetector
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


class _SeqWaiter(NamedTuple):
    """``reached`` fires when the head has reached ``seq``."""

    seq: int
    reached: Deferred[None]


@implementer(ILog, IStalling)
class RedisLog(MemoryLog):
    """``ILog`` and ``IStalling`` in Redis. Windows do not overlap: each starts at the end of the one before, or later.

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
        :param max_bytes: the limit for the windows in the memory of this daemon.
        :param reactor: provides IReactorTime.
        :param parts: returns the pieces of the state of all folds that listen, each with the name of its part. Its
            argument tells whether the keyframe has to be complete, because other daemons may start from it.
        :param monotonic: returns seconds from any start.
        :param pace_s: new windows are read together, once in this time, so that clients receive them in one batch.
        :param wall_s: returns seconds since the Unix epoch.
        """
        super().__init__(
            origin,
            max_age_ms,
            max_bytes,
            epoch=starting_point.epoch,
            keyframe=self._keyframe_pieces,
            keyframe_class=MultipartKeyframe,
        )
        self._reactor = reactor
        self._monotonic = monotonic
        self._clock = RedisClock(wall_s)
        self._connection = ReconnectingConnection(
            connector, reactor, monotonic, on_error=self._handle_error, on_replaced=self._end
        )
        self.nodes = NodeTakeover(self.epoch, origin, monotonic(), self.command_connection, self._wait_for_seq)

        # Starting and stopping.
        self._when_caught_up: Deferred[None] = Deferred()
        self._has_caught_up = False
        self._when_connected: Deferred[None] = Deferred()
        self._has_connected = False
        self.on_replaced: Callable[[str], object] = lambda why: None
        self._has_ended = False

        # Appending.
        self._stream_writer = StreamWriter(
            epoch=self.epoch,
            origin=origin,
            claims=self.nodes.claims,
            clock=self._clock,
            stream_limits=self._stream_limits,
            on_stored=lambda: self._connection.clear_error("append"),
        )
        self._waiting = self._stream_writer.pending
        self._flush_waiters: list[Deferred[None]] = []
        self._trim_points = starting_point.trim_points

        # Stalls.
        self._stall_detector = StallDetector(monotonic, "Redis is slow")
        self._last_stalled_number = 0
        """The number of the newest window of this daemon that has waited during a stall."""
        self.late_through_seq = 0

        # Reading.
        self._pace_s = pace_s
        self._sentinel = SentinelWatch(connector, reactor)
        self._entry_decoder = EntryDecoder()
        self._read_point = replace(starting_point.read_point)
        self._read_s = monotonic()
        """All entries that the stream had at this time have been read."""
        self._seq_waiters: list[_SeqWaiter] = []

        # Keyframes, and the history from before the start.
        self._parts = parts
        self._keyframe_uploader = KeyframeUploader(self.epoch, max_age_ms, starting_point.position.end_ms)
        self._unread = [(segment, index) for segment in starting_point.segments for index in range(len(segment.blocks))]
        self._restore_history(starting_point)

    def _restore_history(self, starting_point: StartingPoint) -> None:
        position = starting_point.position
        if not position.seq:
            return
        self._restore(starting_point.segments, [], position, starting_point.latest_before_ms)
        if starting_point.parts:
            keyframe = Keyframe.from_packed(position, starting_point.parts[STATE])
            self._boundaries.restore([keyframe], position.end_ms)

    # Starting and stopping.

    async def catch_up(self) -> None:
        """Read the log to its end. Nothing may be appended before.

        :raises LogReplaced: Redis contains another log in the meantime.
        """
        self._start_reading()
        await self._when_caught_up
        self.nodes.owners.start_listening()

    def start(self) -> None:
        self._connection.keep_running("append", self._write_stream)

    def start_without_redis(self) -> None:
        """Start while Redis is unavailable, instead of ``catch_up`` and ``start``.

        This log stores nothing. As soon as Redis is available, it ends and calls ``on_replaced``.
        """
        self._has_caught_up = True
        self._has_connected = True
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
            flushed: Deferred[None] = Deferred()
            self._flush_waiters.append(flushed)
            await flushed

    async def close(self) -> None:
        await self._connection.close()
        self._finish_flush()

    async def _end(self, connection: RedisConnection, why: LogReplaced) -> None:
        """End this log, because its positions are not those of the log in Redis any more.

        :raises RedisError: Redis can't be reached, or refuses to start a new log. This log then continues.
        """
        if self._has_ended:
            return
        await self._prepare_next_log(connection, why.lacking_epoch)
        # Another task may have ended it in the meantime.
        if self._has_ended:
            return
        self._has_ended = True
        if not self._has_caught_up:
            self._reactor.callLater(0, self._when_caught_up.errback, why)
        elif not self._has_connected:
            self._reactor.callLater(0, self._when_connected.errback, why)
        else:
            self._reactor.callLater(0, self.on_replaced, str(why))

    async def _prepare_next_log(self, connection: RedisConnection, lacking_epoch: bytes | None) -> None:
        """Make sure that Redis has a log, and that it has a new epoch if it has lost windows."""
        if lacking_epoch is None:
            # The server behind the connection may be another one now.
            try:
                await self._check_position(connection)
            except LogReplaced as why:
                lacking_epoch = why.lacking_epoch
        if lacking_epoch is None:
            await open_epoch(connection)
        else:
            next_epoch = _next_epoch(lacking_epoch)
            await connection.run_script(CHANGE_EPOCH, [LOG, KEYFRAMES, FOLDS], [lacking_epoch.hex(), next_epoch.hex()])

    # Stalls.

    @property
    def stall(self) -> Stall | None:
        return self._stall_detector.current_stall(self._connection.error, is_waiting=bool(self._waiting))

    @property
    def waiting_count(self) -> int:
        return len(self._waiting)

    def waiting_window_after(self, seq: int) -> Window | None:
        """Return a waiting window. Its seq is above all seqs of the log, because its position is not known yet."""
        if self.stall is None:
            return None
        return self._waiting.window_after(seq)

    def listen_stalled(self, listener: Callable[[], None]) -> None:
        self._stall_detector.listen(listener)

    def _notify_if_stalled(self) -> None:
        if self.stall is not None:
            self._last_stalled_number = self._waiting.last_number
            self._stall_detector.notify_listeners()

    def _handle_error(self) -> None:
        self._finish_flush()
        self._notify_if_stalled()

    def _finish_flush(self) -> None:
        for waiter in self._flush_waiters:
            self._fire_later(waiter)
        self._flush_waiters = []

    def _fire_later(self, deferred: Deferred[None]) -> None:
        """Fire ``deferred`` from the reactor. Its callback may close this log, which would cancel the current task."""
        self._reactor.callLater(0, deferred.callback, None)

    # Appending.

    @property
    def can_append(self) -> bool:  # type: ignore[override]
        return self._waiting.can_append

    def append(self, draft: WindowDraft) -> None:
        """Append ``draft``. Events and marks of nodes that do not belong to this daemon are left out."""
        if not self._waiting:
            self._stall_detector.note_progress()
        self._stream_writer.append_draft(limit_marks(draft))
        self._notify_if_stalled()

    async def _write_stream(self, connection: RedisConnection) -> None:
        """Send the waiting windows and all new ones, if Redis still has the log to which they belong."""
        await self._check_position(connection)
        if not self._has_connected:
            self._has_connected = True
            self._fire_later(self._when_connected)
        await self._stream_writer.send_windows(connection)

    def _stream_limits(self) -> StreamLimits:
        # The state at the oldest retained time is computed from a keyframe before it, so the stream keeps more.
        margin_ms = 2 * longest_interval_ms(self._retention.max_age_ms)
        oldest_ms = self._head_ms - self._retention.max_age_ms - margin_ms
        # After a long stop all windows are too old at once. A daemon that starts needs those after the newest keyframe.
        if self._keyframe_uploader.needed_from_ms is not None:
            oldest_ms = min(oldest_ms, self._keyframe_uploader.needed_from_ms)
        oldest_id = self._trim_points.last_ended_entry(oldest_ms) or "0"
        max_windows = 0
        if self.is_trimmed_by_size:
            max_windows = max(MIN_KEPT_WINDOWS, self.head.seq - self.oldest.seq)
        return StreamLimits(oldest_id, max_windows)

    # Reading.

    async def _check_position(self, connection: RedisConnection) -> int:
        """Return the newest seq in Redis.

        :raises LogReplaced: Redis lacks what this daemon has read.
        """
        sent_ms = self._clock.local_ms()
        seq, time_ms = await check_position(connection, self.epoch, self._origin, self.head.seq, self._read_point)
        self._clock.process_time(time_ms, sent_ms, self._clock.local_ms())
        return seq

    def now_ms(self) -> int:
        """Return the time of Redis, in milliseconds since the Unix epoch. Can be called in any thread."""
        return self._clock.now_ms()

    async def _read_stream(self, connection: RedisConnection) -> None:
        """Process the entries of the stream as they are appended, until an error occurs."""
        newest_seq = await self._check_position(connection)
        self._connection.clear_error("read")
        await self._sentinel.confirm_primary(connection)
        while True:
            if not self._has_caught_up and self.head.seq >= newest_seq:
                self._has_caught_up = True
                self._fire_later(self._when_caught_up)
            is_at_end = await self._read_next_entries(connection)
            self._fire_reached()
            self._convert_unread_block()
            delay_s = self._until_next_read_s() if is_at_end else 0.0
            await deferLater(self._reactor, delay_s)

    async def _read_next_entries(self, connection: RedisConnection) -> bool:
        """Read and process one page of entries. Return whether it was the last one."""
        sent_s = self._monotonic()
        page = await read_entries(connection, self._read_point.entry_id)
        if page:
            await self._sentinel.confirm_primary(connection)
        for entry_id, entry in page:
            self._process_entry(entry_id, entry)
        is_late = self._monotonic() - self._read_s > self._pace_s + STALLED_AFTER_S
        if is_late:
            self.late_through_seq = self.head.seq
        is_at_end = len(page) < PAGE_ENTRIES
        if is_at_end:
            self._read_s = sent_s
            self.nodes.owners.note_read(sent_s)
        return is_at_end

    def _until_next_read_s(self) -> float:
        """Return the time until the next windows of all daemons should be in the stream."""
        read_delay_s = min(READ_DELAY_S, self._pace_s * READ_DELAY_SHARE)
        since_last_read_s = (self.now_ms() / 1000 - read_delay_s) % self._pace_s
        return self._pace_s - since_last_read_s

    def _process_entry(self, entry_id: str, entry: bytes) -> None:
        try:
            stored = StoredEntry.parse(entry)
        except ValueError as why:
            _logger.error("entry {entry} of the stream is ignored: {why}", entry=entry_id, why=why)
            self._read_point.advance(entry_id, entry)
            return
        self._check_sequence(stored.before)

        is_own = stored.origin == self._origin
        draft = None
        if is_own:
            self._read_point.advance(entry_id, entry, own_number=stored.number)
            # The draft is still in memory, so it need not be decoded.
            draft = self._waiting.remove_stored(stored.number)
        else:
            self._read_point.advance(entry_id, entry)
        if draft is None:
            draft = self._entry_decoder.decode_draft(stored)

        window = stored.make_window(draft)
        if is_own and stored.number <= self._last_stalled_number:
            self.late_through_seq = window.seq
        self._append_window(window)
        self._trim_points.add_entry(window.end_ms, entry_id)
        self.nodes.fold(window, self._monotonic())
        if is_own:
            self._stall_detector.note_progress()
            if not self._waiting:
                self._finish_flush()
        self._offer_keyframe()

    def _check_sequence(self, before: Position) -> None:
        """Make sure that the head is the position ``before`` the next window of the stream.

        :raises LogReplaced: the stream repeats seqs, or skips some after clients may have received positions.
        """
        if before.seq == self.head.seq:
            return
        problem = f"window {before.seq + 1} follows window {self.head.seq} in Redis"
        if before.seq < self.head.seq:
            raise LogReplaced(problem, lacking_epoch=self.epoch)
        if self._has_caught_up:
            raise LogReplaced(problem)
        self._skip_missing_windows(before)

    def _skip_missing_windows(self, position: Position) -> None:
        """Continue at ``position``, as if all earlier windows had been trimmed."""
        if self.head.seq:
            _logger.error("Redis lacks windows {first} to {last}", first=self.head.seq + 1, last=position.seq)
        self._restore((), [], position, position.end_ms or 0)

    def _notify_listeners(self, window: Window) -> None:
        try:
            super()._notify_listeners(window)
        except Exception:
            # The next windows are in the stream too, and must reach the head.
            _logger.failure("a listener failed to process {window}", window=window)

    # Nodes.

    async def adopt_orphans(self) -> list[PublisherId]:
        """Take over the nodes of silent daemons, and return them.

        :raises RedisError: Redis is unavailable.
        """
        # After an outage of Redis, the other daemons need time to append again.
        has_just_recovered = self._monotonic() - self._connection.working_since_s < SILENT_AFTER_S
        # After a pause of this daemon, the silent ones may have returned.
        was_paused = self._monotonic() - self._read_s > SILENT_AFTER_S
        if self.stall is not None or has_just_recovered or was_paused:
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
        reached: Deferred[None] = Deferred()
        self._seq_waiters.append(_SeqWaiter(seq, reached))
        self._fire_reached()
        return reached

    def _fire_reached(self) -> None:
        for waiter in self._seq_waiters:
            if waiter.seq <= self.head.seq:
                self._fire_later(waiter.reached)
        self._seq_waiters = [waiter for waiter in self._seq_waiters if waiter.seq > self.head.seq]

    # History from before the start.

    def _block(self, header: BlockHeader) -> Block:
        if isinstance(header, UnreadBlock):
            return header.block
        return super()._block(header)

    def _convert_unread_block(self) -> None:
        """Convert one more ``UnreadBlock`` to an ordinary block, the newest first."""
        if not self._unread or not self._has_caught_up:
            return
        segment, index = self._unread.pop()
        header = segment.blocks[index]
        if header.before.seq < self.oldest.seq:
            # It has been trimmed, like all earlier ones.
            self._unread.clear()
            return
        block = self._block(header)
        segment.replace_block(index, block)
        self._older_bytes = None
        self._headers[self._block_index(block.after.seq)] = block

    # Keyframes.

    def _keyframe_pieces(self) -> Iterable[tuple[str, bytes]]:
        """Return the pieces of the next keyframe."""
        is_complete = self._keyframe_uploader.start_if_due(self.head)
        return self._parts(is_complete)

    def _offer_keyframe(self) -> None:
        """Let the uploader store a complete keyframe, if one is ready."""
        connection = self._stream_writer.connection
        if self._has_caught_up and connection is not None:
            segment_keyframes = (segment.keyframe for segment in self._segments)
            keyframes = chain(segment_keyframes, self._boundaries.pending_keyframes)
            self._keyframe_uploader.store_when_made(connection, keyframes)


def _next_epoch(epoch: bytes) -> bytes:
    """Return the epoch of the log that replaces this one. It is not random, so that all daemons choose the same."""
    number = (int.from_bytes(epoch) + 1) % 256 ** len(epoch)
    return number.to_bytes(len(epoch))
