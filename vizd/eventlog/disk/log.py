"""The log on disk. The blocks are in a database, and the head is the newest committed window.

    append ──▶ waiting ──▶ one thread writes, a transaction at a time ──▶ head, listeners
    read   ◀── two threads read and decompress ◀── blocks

A window has its position when it is appended, but readers see it only after the commit. The waiting windows are
committed together. Each transaction also adds at most one block and one keyframe and deletes a few trimmed rows, so
that no commit takes long.
"""

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from itertools import chain
from pathlib import Path

from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure
from zope.interface import implementer

from vizd.eventlog.disk.base_log import StoredKeyframe
from vizd.eventlog.disk.contents import Contents
from vizd.eventlog.disk.errors import SQLITE_ERRORS, is_damage
from vizd.eventlog.disk.free_space import MIN_FREE_BYTES, NoFreeSpace
from vizd.eventlog.disk.reader import READER_THREADS, BlockCache
from vizd.eventlog.disk.rows import add_kinds
from vizd.eventlog.disk.store import Store
from vizd.eventlog.disk.trimming import TrimmingDiskLog
from vizd.eventlog.disk.waiting import WaitingWindows
from vizd.eventlog.disk.worker_thread import IWorkerThread, WorkerThread
from vizd.eventlog.disk.writer import Entry, LogWriter, Sealing, WriteBatch, WriteResult
from vizd.eventlog.interfaces import ILog, IStalling, Stall
from vizd.eventlog.keyframe import MultipartKeyframe
from vizd.eventlog.segment import SegmentBoundaries
from vizd.eventlog.stall_detector import StallDetector
from vizd.eventlog.window import Window, WindowDraft
from vizd.util.reactor_interfaces import IThreadedReactor

__all__ = ["DiskLog"]

_logger = Logger("vizd.log")

MAX_WAITING_BYTES = 64 << 20
"""The memory for windows that are not committed yet: 20 s at 10,000 events/s, or hours of a quiet cluster. When it is
full, ``can_append`` is false, and new events wait before the log.
"""
MAX_BATCH_WINDOWS = 64
"""Windows that one transaction commits, so that no commit takes long. If it also seals a block, the number of windows
in that block is the limit instead.
"""
MAX_LOGGED_DAMAGES = 3
"""Damaged places that the log output names. The others are only counted."""
INDEXED_AT_ONCE = 32
"""Blocks whose kinds one job of a reader thread learns. This takes about 5 ms, for which a read may have to wait."""
RETRY_S = 1.0
"""Time until a failed transaction is repeated. A full disk may have free space again."""


@implementer(ILog, IStalling)
class DiskLog(TrimmingDiskLog):
    """``ILog`` and ``IStalling`` on disk.

    :ivar write_error: why nothing can be written now; ``None`` if there is no error.
    :ivar is_started: between ``start`` and ``close``.
    """

    def __init__(
        self,
        directory: Path,
        origin: str,
        max_age_ms: int,
        max_bytes: int,
        reactor: IThreadedReactor,
        parts: Callable[[], Iterable[tuple[str, bytes]]],
        part_retention_ms: Mapping[str, int | None] = frozendict(),
        monotonic: Callable[[], float] = time.monotonic,
        min_free_bytes: int = MIN_FREE_BYTES,
    ) -> None:
        """Read the stored log. Only ``start`` opens threads and connections, so the daemon may fork until then.

        :param origin: the name of this daemon, for the windows that it appends.
        :param max_age_ms: the age at which windows are trimmed.
        :param max_bytes: the limit for the size of the blocks on disk, plus that of the unsealed windows in memory.
        :param parts: returns the pieces of a keyframe at the head, each with the name of its part.
        :param part_retention_ms: how long a part of a keyframe is kept after the time of the keyframe. 0: until the
            next keyframe; ``None``, or no entry: as long as the windows after the keyframe.
        :param monotonic: returns seconds from any start.
        :param min_free_bytes: the required space on the filesystem. With less, the oldest segments are trimmed early.
        :raises UnusableDirectory: the directory can't be used.
        """
        self._store = Store(directory)
        self._part_retention_ms = part_retention_ms
        contents = self._read_contents()
        create_boundaries = partial(SegmentBoundaries, parts, create_keyframe=MultipartKeyframe)
        super().__init__(origin, max_age_ms, max_bytes, self._store.epoch, create_boundaries)
        self._restore_contents(contents)

        self._reactor = reactor
        self._monotonic = monotonic
        self._min_free_bytes = min_free_bytes
        self._stall_detector = StallDetector(monotonic, "the disk is slow")
        self.late_through_seq = 0
        self.write_error: str | None = None
        self._repair_advice = ""
        self.is_started = False

        latest_ms = max([self._latest_sealed_ms(), *(window.end_ms for window in self._plain)])
        self._waiting = WaitingWindows(self.head, self._newest_start_ms(), latest_ms)
        self._flush_waiters: list[Deferred[None]] = []
        self._batch: WriteBatch | None = None
        """The batch that is being written, or waits to be repeated."""
        self._deleted_seq = 0
        """The rows up to this window are deleted. This follows ``oldest`` with a delay."""
        self._allowed_excess_bytes = self._plain_excess_bytes
        """By how much the plain windows may still exceed their share, after a restart with a lower limit."""

    def _read_contents(self) -> Contents:
        """Read the stored log and report its damages."""
        # Only the newest keyframe has these parts, so trimming would not remove them. The writer leaves them out, too.
        replaced_parts = [part for part, retention_ms in self._part_retention_ms.items() if retention_ms == 0]
        contents = self._store.load_contents(uncounted_parts=replaced_parts)
        if contents.damaged:
            _logger.error(
                "history is damaged in {places} places: {what}",
                places=len(contents.damaged),
                what=", ".join(contents.damaged[:MAX_LOGGED_DAMAGES]),
            )
        return contents

    # Starting and stopping.

    def start(self) -> None:
        writer_thread = WorkerThread("log writer", self._reactor)
        reader_threads = [WorkerThread(f"log reader {number}", self._reactor) for number in range(READER_THREADS)]
        self._start(writer_thread, reader_threads)
        indexing = Deferred.fromCoroutine(self._index_kinds())
        indexing.addErrback(lambda failure: _logger.failure("reading the kinds of the stored events failed", failure))

    async def _index_kinds(self) -> None:
        """Learn the kinds of the blocks from before the start, the newest first. Stored headers have only types."""
        headers = self._headers.copy()
        while headers and self.is_started:
            masks = await self._block_cache.read_kinds(headers[-INDEXED_AT_ONCE:])
            del headers[-INDEXED_AT_ONCE:]
            for header, kind_mask in masks.items():
                add_kinds(header, kind_mask)

    def _start(self, writer_thread: IWorkerThread, reader_threads: Sequence[IWorkerThread]) -> None:
        """Start with these threads. Tests pass their own, to decide when a job runs."""
        self._writer_thread = writer_thread
        self.is_started = True
        free_space = self._store.free_space(self._min_free_bytes, self._monotonic)
        self._log_writer = LogWriter(self._store.connect(), self._part_retention_ms, free_space)
        self._block_cache = BlockCache(self._store, reader_threads)
        self._write_next_batch()

    async def flush(self) -> None:
        if self._batch is not None and self.write_error is None:
            flushed: Deferred[None] = Deferred()
            self._flush_waiters.append(flushed)
            await flushed

    def _finish_flush(self) -> None:
        waiters = self._flush_waiters
        self._flush_waiters = []
        for waiter in waiters:
            waiter.callback(None)

    async def close(self) -> None:
        """Store the waiting windows, unless nothing can be written now, and release the directory."""
        if self.is_started:
            await self.flush()
            self._block_cache.close()
            self._writer_thread.stop()
            self._log_writer.close()
            self.is_started = False
        self._store.close()

    # Stalls.

    @property
    def stall(self) -> Stall | None:
        return self._stall_detector.current_stall(self.write_error, is_waiting=bool(self._waiting))

    @property
    def waiting_count(self) -> int:
        return len(self._waiting)

    def waiting_window_after(self, seq: int) -> Window | None:
        if self.stall is None:
            return None
        return self._waiting.window_after(seq)

    def listen_stalled(self, listener: Callable[[], None]) -> None:
        self._stall_detector.listen(listener)

    def _notify_if_stalled(self) -> None:
        if self.stall is not None:
            self._stall_detector.notify_listeners()

    # Writing.

    @property
    def can_append(self) -> bool:
        return self._waiting.memory_bytes < MAX_WAITING_BYTES

    def append(self, draft: WindowDraft) -> None:
        if not self._waiting:
            self._stall_detector.note_progress()
        window = self._make_window(draft.with_limited_marks(), self._waiting.end, self._waiting.newest_start_ms)
        self._waiting.add(window)
        self._write_next_batch()
        self._notify_if_stalled()

    def next_start_ms(self, opened_ms: int) -> int:
        first_waiting = self._waiting.window_after(self.head.seq)
        return opened_ms if first_waiting is None else first_waiting.start_ms

    def _write_next_batch(self) -> None:
        """Give the writer thread the next batch, if it runs and is idle."""
        if self._batch is not None or not self.is_started:
            return
        self._batch = self._next_batch()
        if self._batch is not None:
            self._write_batch(self._batch)
        else:
            self._finish_flush()

    def _write_batch(self, batch: WriteBatch) -> None:
        writing = self._writer_thread.run(partial(self._write_in_thread, batch))
        writing.addCallbacks(partial(self._handle_result, batch), partial(self._handle_failure, batch))
        writing.addErrback(lambda failure: _logger.failure("can't process the result of a write", failure))

    def _write_in_thread(self, batch: WriteBatch) -> WriteResult:
        try:
            return self._log_writer.write(batch)
        except Exception as error:
            if is_damage(error):
                # This creates a file, so the reactor must not do it.
                self._repair_advice = self._request_repair()
            raise

    def _next_batch(self) -> WriteBatch | None:
        """Return the changes for the next transaction; ``None`` if the database is up to date."""
        sealing = self._next_sealing()
        keyframe = self._unstored_keyframe()
        trim_seq = self.oldest.seq if self._has_rows_to_delete else 0
        # The next pieces of an urgent keyframe are made after each transaction, even after an empty one.
        is_making_keyframe = self._boundaries.unfinished is not None and self._is_keyframe_urgent()
        if not (self._waiting or sealing or keyframe or trim_seq or is_making_keyframe):
            return None
        return WriteBatch(
            entries=self._next_entries(sealing),
            sealing=sealing,
            keyframe=keyframe,
            trim_seq=trim_seq,
            trimmable_bytes=self._older_segments_bytes,
        )

    def _next_entries(self, sealing: Sealing | None) -> list[Entry]:
        """Return the waiting windows to commit with ``sealing``. More would fill the memory with plain windows."""
        room_bytes = self._retention.max_plain_bytes + self._allowed_excess_bytes - self._plain_bytes
        if sealing is None:
            # Without a further window, the next block would never be full.
            return self._waiting.oldest_entries(MAX_BATCH_WINDOWS, max(1, room_bytes))
        return self._waiting.oldest_entries(len(sealing.windows), room_bytes + sealing.plain_bytes)

    def _next_sealing(self) -> Sealing | None:
        """Return the oldest plain windows, if they fill a block."""
        count = self._count_next_block()
        if count is None:
            return None
        return Sealing(before=self.tail, latest_before_ms=self._latest_sealed_ms(), windows=self._plain[:count])

    @property
    def _has_rows_to_delete(self) -> bool:
        return self._deleted_seq < self.oldest.seq

    def _unstored_keyframe(self) -> MultipartKeyframe | None:
        """Return the oldest keyframe whose pieces are all made, but not stored yet."""
        pending_keyframes = reversed(self._boundaries.pending_keyframes)
        segment_keyframes = (segment.keyframe for segment in reversed(self._segments))
        oldest_unstored = None
        for keyframe in chain(pending_keyframes, segment_keyframes):
            if isinstance(keyframe, StoredKeyframe):
                # Keyframes are stored in order, so no older one is left.
                break
            if isinstance(keyframe, MultipartKeyframe) and keyframe.is_made:
                oldest_unstored = keyframe
        return oldest_unstored

    # The results of transactions.

    def _handle_result(self, batch: WriteBatch, result: WriteResult) -> None:
        """Apply to the log in memory what a transaction has changed in the database, and start the next one."""
        self._batch = None
        self._end_stall()
        if result.header is not None:
            self._prepare_segment()
            self._add_block(result.header)
        if batch.keyframe is not None:
            # This releases the memory of its pieces.
            self._replace_keyframe(batch.keyframe, StoredKeyframe(batch.keyframe.position, result.keyframe_bytes))
        if result.has_deleted_all:
            self._deleted_seq = max(self._deleted_seq, batch.trim_seq)
        for _ in batch.entries:
            self._add_committed_window(self._waiting.pop_oldest())
        if not batch.entries:
            # ``_add_committed_window`` has not trimmed, but a new block or keyframe may allow it.
            self._trim()
        # Deleting the rows that are already trimmed may free enough space, so that is done first.
        if not self._has_rows_to_delete:
            self._trim_for_space(result.missing_bytes)
        if self._is_keyframe_urgent() and self._unstored_keyframe() is None:
            self._boundaries.make_urgent_keyframe(self.head)
        self._reduce_allowed_excess(batch.sealing)
        self._write_next_batch()

    def _reduce_allowed_excess(self, sealing: Sealing | None) -> None:
        """Subtract half of the sealed memory. The other half is for new windows, so that acks continue."""
        sealed_bytes = sealing.plain_bytes if sealing else 0
        remaining_bytes = max(0, self._allowed_excess_bytes - sealed_bytes // 2)
        self._allowed_excess_bytes = min(remaining_bytes, self._plain_excess_bytes)

    def _end_stall(self) -> None:
        """Note a successful transaction. If it ends a stall, all windows that were appended until now are late."""
        if self.stall is not None:
            self.late_through_seq = self._waiting.end.seq
        self._stall_detector.note_progress()
        if self.write_error is not None:
            _logger.info("the log can be written again")
            self.write_error = None

    def _add_committed_window(self, window: Window) -> None:
        """Make ``window`` the head, where readers see it."""
        self._add_to_head(window)
        self._trim()
        self._notify_listeners(window)

    def _notify_listeners(self, window: Window) -> None:
        for listener in self._listeners:
            try:
                listener(window)
            except Exception:
                # The other listeners need this window, and the rest of the batch must reach the head.
                _logger.failure("a listener failed to process {window}", window=window)

    def _handle_failure(self, batch: WriteBatch, failure: Failure) -> None:
        """Repeat the same batch later. With another batch, a block could be sealed twice."""
        # This comes first, so that an error of a listener does not end the retries.
        self._reactor.callLater(RETRY_S, self._repeat_batch, batch)
        why = str(failure.value)
        if is_damage(failure.value):
            why += f": the history is damaged; {self._repair_advice}"
        if self.write_error is None:
            _logger.error("the log can't be written: {why}; no events are acked", why=why)
            if not failure.check(OSError, NoFreeSpace, *SQLITE_ERRORS):
                _logger.failure("unexpected error in the writer of the log", failure)
        self.write_error = why
        self._finish_flush()
        self._notify_if_stalled()

    def _repeat_batch(self, batch: WriteBatch) -> None:
        # ``close`` does not wait for a batch that has failed.
        if self.is_started:
            self._write_batch(batch)

    def _request_repair(self) -> str:
        """Mark the database for a repair at the next start. Return what the operator has to do."""
        advice = "restart the daemon, which then keeps all readable data"
        try:
            self._store.mark_damaged()
        except OSError as why:
            # The repeated batch fails in the same way, so the mark is tried again.
            return f"{why.filename} can't be created ({why.strerror}): correct that, and then {advice}"
        return advice
