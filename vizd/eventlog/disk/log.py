"""The log on disk. The blocks are in a database, and the head is the newest committed window.

    append ──▶ waiting ──▶ one thread writes, a transaction at a time ──▶ head, listeners
    read   ◀── two threads read and decompress ◀── blocks

A window has its position when it is appended, but readers see it only after the commit. The waiting windows are
committed together. Each transaction also adds at most one block and one keyframe and deletes a few trimmed rows, so
that no commit takes long.
"""

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from functools import partial
from itertools import chain, islice, repeat
from operator import attrgetter
from pathlib import Path
from types import MappingProxyType
from typing import Any

from twisted.internet.defer import Deferred
from twisted.logger import Logger
from twisted.python.failure import Failure
from zope.interface import implementer

from vizd.eventlog.base_log import BaseLog
from vizd.eventlog.block import BlockHeader
from vizd.eventlog.disk.free_space import MIN_FREE_BYTES
from vizd.eventlog.disk.reader import READER_THREADS, BlockCache, Reader
from vizd.eventlog.disk.rows import Damaged, StoredKeyframe
from vizd.eventlog.disk.store import Contents, DamagedDatabase, LostBlocks, Store, is_damage
from vizd.eventlog.disk.worker_thread import IWorkerThread, WorkerThread
from vizd.eventlog.disk.writer import Entry, LogWriter, WriteBatch, WriteResult
from vizd.eventlog.interfaces import ILog, IStalling, Stall, StallDetector
from vizd.eventlog.keyframe import BEGINNING, Keyframe, MultipartKeyframe
from vizd.eventlog.pages import PageBuilder, SealedWindow, UnpackedCache
from vizd.eventlog.segment import Segment, SegmentBoundaries
from vizd.eventlog.window import Gap, Page, PageLimits, Position, Window, WindowContents, WindowDraft, limit_marks
from vizd.eventlog.zstd import decompress

__all__ = ["DiskLog"]

_logger = Logger("vizd.log")


class RestoredHistory:
    """The stored history, before the log is written again.

    :ivar position: the position of the newest keyframe; the oldest position of the log if there is none.
    """

    def __init__(
        self, reader: Reader, position: Position, heads: Sequence[BlockHeader], plain: Sequence[Window]
    ) -> None:
        """
        :param heads: of the blocks after ``position``.
        :param plain: the windows after these blocks.
        """
        self.position = position
        self._reader = reader
        self._headers = heads
        self._plain = plain

    def newest_pieces(self, part: str) -> Iterator[bytes]:
        """Yield the pieces of this part of the newest keyframe.

        :raises Damaged: they can't be read.
        """
        return self._pieces(self.position.seq, part)

    def pieces_by_keyframe(self, part: str) -> Iterator[Iterator[bytes]]:
        """Yield the pieces of this part for each keyframe that still has it, the oldest first. The newest keyframe is
        included.
        """
        return map(self._pieces, self._reader.keyframe_seqs(part, self.position.seq), repeat(part))

    def _pieces(self, seq: int, part: str) -> Iterator[bytes]:
        """Read the keyframe when the first piece is requested, so that a damaged one does not affect the others."""
        yield from map(decompress, self._reader.read_keyframe(seq, part) or ())

    def windows(self) -> Iterator[Window]:
        """Yield the windows after the keyframe, without damaged ones."""
        unpacker = UnpackedCache()
        for head in self._headers:
            try:
                found = None if isinstance(head, LostBlocks) else self._reader.read_block(head, "whole")
            except Damaged:
                continue  # Clients that read this block receive a gap.
            if found is not None:
                block, unpacked = found
                unpacker.add(block.all, unpacked)
                for index in range(max(0, self.position.seq - head.before.seq), len(head)):
                    yield SealedWindow(block, index, block.all, unpacker)
        yield from (window for window in self._plain if window.seq > self.position.seq)


_seq = attrgetter("seq")


class BaseDiskLog(BaseLog):
    """The reading methods of ``ILog``. A subclass opens the store and the block cache."""

    _store: Store
    _block_cache: BlockCache

    def _restore_contents(self, contents: Contents) -> None:
        sizes = dict(contents.keyframes)
        segments: list[Segment] = []
        for head in contents.heads:
            if head.before.seq in sizes:
                segments.append(Segment(StoredKeyframe(head.before, sizes[head.before.seq])))
            elif not segments:
                segments.append(Segment(None if head.before.seq else BEGINNING))
            segments[-1].add_block(head)
        first = contents.heads[0].latest_before_ms if contents.heads else contents.latest_before_ms
        self._restore(segments, contents.windows, contents.before, first)
        if self.head.seq:
            places = [self.tail, *(window.position for window in self._plain)]
            ahead: list[Keyframe] = [StoredKeyframe(place, sizes[place.seq]) for place in places if place.seq in sizes]
            drawn = [segment.keyframe for segment in segments if segment.keyframe] + ahead
            if not self.tail.seq:
                ahead[:0] = [BEGINNING]
            self._boundaries.restore(ahead, drawn[-1].position.end_ms if drawn else None)

    @contextmanager
    def open_restored_history(self) -> Iterator[RestoredHistory]:
        """Provide the stored history from the newest keyframe on, which the folds have to process. Call this before
        ``start``.
        """
        made = (keyframe.position for keyframe in self._keyframes_before(self.head) if keyframe.position.seq)
        position = next(made, self.oldest)
        with closing(self._store.connect_to_read()) as connection:
            heads = self._headers[self._block_index(position.seq + 1) :]
            yield RestoredHistory(Reader(connection), position, heads, self._plain)

    def _replace_keyframe(self, keyframe: Keyframe, stored: Keyframe) -> None:
        """Replace ``keyframe`` by ``stored``, because it is in the database now."""
        for segment in self._segments:
            if segment.keyframe is keyframe:
                segment.keyframe, self._older_bytes = stored, None
        ahead = self._boundaries.pending_keyframes
        for index, each in enumerate(ahead):
            if each is keyframe:
                ahead[index] = stored

    async def read_keyframe(self, position: Position) -> Keyframe:
        for keyframe in self._keyframes_before(position):
            if not isinstance(keyframe, StoredKeyframe):
                return keyframe
            try:
                packed = await self._block_cache.read_keyframe(keyframe.position.seq)
            except Damaged as why:
                _logger.error("a keyframe is damaged: {why}", why=why)
                continue
            if packed is not None:
                return Keyframe.from_packed(keyframe.position, packed)
        return self._first_keyframe(position)

    async def read_page(
        self,
        position: Position,
        stop: Position,
        wanted: Callable[[WindowContents], bool],
        limits: PageLimits = PageLimits(),  # noqa: B008 -- frozen
    ) -> Page:
        gap, begin = self._skip_trimmed(position, stop)
        end_seq = min(stop.seq, self.head.seq)
        page = PageBuilder(begin, end_seq, wanted, limits)
        damaged = await self._fill_page(page)
        if gap or page.position.seq > begin.seq or begin.seq >= end_seq:
            return Page(gap, page.windows, page.position)
        if damaged is None:  # The windows were trimmed during the read.
            return await self.read_page(position, stop, wanted, limits)
        behind = min(damaged.after, stop, key=_seq)
        return Page(Gap.between(position, behind, self._next_start_ms(behind), "corrupt"), [], behind)

    async def _fill_page(self, page: PageBuilder) -> BlockHeader | None:
        """Fill ``page`` until it is full or the range ends. Return a block that can't be read, if there is one."""
        while page.has_more and page.position.seq < self.tail.seq:
            if page.position.seq < self.oldest.seq:
                return None
            head = self._headers[self._block_index(page.position.seq + 1)]
            if isinstance(head, LostBlocks):
                return head
            if not page.enter_block(head):
                continue
            has_rare = head.everything.types != head.common.types
            try:
                block = await self._block_cache.read_block(
                    head, "rare" if has_rare and not page.wants_common(head) else "whole"
                )
            except Damaged as why:
                _logger.error("history is damaged: {why}", why=why)
                return head
            if block is None:
                return head if head.before.seq >= self.oldest.seq else None
            page.add_block(block, block.all, self._block_cache.unpacker)
        while page.has_more:
            page.add_window(self._plain[page.position.seq - self.tail.seq])
        return None

    def _next_start_ms(self, position: Position) -> int | None:
        """Return the start of the window after ``position``. If there is none yet, or if it is inside a block, return
        the end of the window before ``position``.
        """
        at = self._block_index(position.seq + 1)
        if at < len(self._headers) and self._headers[at].before.seq == position.seq:
            return self._headers[at].starts[0]
        window = self.window_after(position) if at == len(self._headers) else None
        return position.end_ms if window is None else window.start_ms


MAX_WAITING_BYTES = 64 << 20
"""Memory of windows that are not committed yet: 20 s at 10,000 events/s, or hours of a quiet cluster. When it is full,
the inbox fills.
"""
MAX_BATCH_WINDOWS = 64
"""Windows that one transaction commits."""
MAX_LOGGED_DAMAGES = 3
"""Damaged places that the daemon's own log names."""
RETRY_S = 1.0
"""Time until a failed transaction is repeated. A full disk may have free space again."""


@implementer(ILog, IStalling)
class DiskLog(BaseDiskLog):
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
        reactor: Any,
        parts: Callable[[], Iterable[tuple[str, bytes]]] = tuple,
        part_retention_ms: Mapping[str, int | None] = MappingProxyType({}),
        monotonic: Callable[[], float] = time.monotonic,
        min_free_bytes: int = MIN_FREE_BYTES,
    ) -> None:
        """Read the stored log. Threads and connections are only opened by ``start``, so that the daemon may fork
        before.

        :param max_bytes: the estimated size in the directory and of windows that are not sealed yet.
        :param reactor: provides IReactorFromThreads and IReactorTime.
        :param parts: returns the pieces of the state of all folds that listen, each with the name of its part.
        :param part_retention_ms: how long a part of a keyframe is kept after the time of the keyframe. 0: until the
            next keyframe; ``None``, or no entry: as long as the windows after the keyframe.
        :param monotonic: returns seconds from any start.
        :param min_free_bytes: the required space on the filesystem. With less, the oldest segments are trimmed early.
        :raises UnusableDirectory: the directory can't be used.
        """
        self._store = Store(directory)
        contents = self._read_contents()
        super().__init__(
            origin, max_age_ms, max_bytes, self._store.epoch, partial(SegmentBoundaries, parts, kind=MultipartKeyframe)
        )
        self._part_retention_ms = part_retention_ms
        self._reactor = reactor
        self._waiting: deque[Entry] = deque()
        self._waiting_bytes = 0
        self._monotonic = monotonic
        self._min_free_bytes = min_free_bytes
        self._stall_detector = StallDetector(monotonic, "the disk is slow")
        self.late_through_seq = 0
        self._batch: WriteBatch | None = None
        self._trimmed_seq = 0
        self._flush_waiters: list[Deferred[None]] = []
        self.write_error: str | None = None
        self.is_started = False
        self._restore_contents(contents)
        self._appended = self.head
        self._appended_start_ms = self._newest_start_ms()
        self._appended_latest_ms = max([self._latest_sealed_ms(), *(window.end_ms for window in self._plain)])

    # Restoring.

    def _read_contents(self) -> Contents:
        try:
            contents = self._store.contents()
        except DamagedDatabase as why:
            self._store.replace_damaged(str(why))
            contents = self._store.contents()
        if contents.damaged:
            _logger.error(
                "history is damaged in {places} places: {what}",
                places=len(contents.damaged),
                what=", ".join(contents.damaged[:MAX_LOGGED_DAMAGES]),
            )
        return contents

    # Starting and stopping.

    def start(self) -> None:
        self._start(
            WorkerThread("log writer", self._reactor),
            [WorkerThread(f"log reader {each}", self._reactor) for each in range(READER_THREADS)],
        )

    def _start(self, writer_thread: IWorkerThread, reader_threads: Sequence[IWorkerThread]) -> None:
        self._writer_thread = writer_thread
        self.is_started = True
        room = self._store.free_space(self._min_free_bytes, self._monotonic)
        self._log_writer = LogWriter(self._store.connect(), self._part_retention_ms, room)
        self._block_cache = BlockCache(self._store, reader_threads)
        self._write_next_batch()

    async def flush(self) -> None:
        if self._batch is not None and self.write_error is None:
            idle: Deferred[None] = Deferred()
            self._flush_waiters.append(idle)
            await idle

    async def close(self) -> None:
        """See ``ILog``. It does not wait for windows that can't be written now."""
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
        if self.stall is None or not self._waiting:
            return None
        at = max(0, seq + 1 - self._waiting[0].window.seq)
        return self._waiting[at].window if at < len(self._waiting) else None

    def listen_stalled(self, listener: Callable[[], None]) -> None:
        self._stall_detector.listen(listener)

    def _notify_if_stalled(self) -> None:
        if self.stall is not None:
            self._stall_detector.notify_listeners()

    # Writing.

    @property
    def can_append(self) -> bool:
        return self._waiting_bytes < MAX_WAITING_BYTES

    def append(self, draft: WindowDraft) -> None:
        if not self._waiting:
            self._stall_detector.note_progress()
        window = self._make_window(limit_marks(draft), self._appended, self._appended_start_ms)
        self._waiting.append(Entry(self._appended, self._appended_latest_ms, window))
        self._waiting_bytes += window.memory_bytes
        self._appended = window.position
        self._appended_start_ms = window.start_ms
        self._appended_latest_ms = max(self._appended_latest_ms, window.end_ms)
        self._write_next_batch()
        self._notify_if_stalled()

    def _write_next_batch(self) -> None:
        """Give the writer thread the next batch, if it is idle."""
        if self._batch is not None:
            return
        self._batch = self._next_batch()
        if self._batch is not None:
            self._write_batch(self._batch)
        else:
            self._finish_flush()

    def _finish_flush(self) -> None:
        idle, self._flush_waiters = self._flush_waiters, []
        for each in idle:
            each.callback(None)

    def _write_batch(self, batch: WriteBatch) -> None:
        writing = self._writer_thread.run(partial(self._log_writer.write, batch))
        writing.addCallbacks(partial(self._handle_result, batch), partial(self._handle_failure, batch))
        writing.addErrback(lambda failure: _logger.failure("can't process the result of a write", failure))

    def _next_batch(self) -> WriteBatch | None:
        count = self._next_block_size() or 0
        keyframe = self._unstored_keyframe()
        trim_seq = self.oldest.seq if self.oldest.seq > self._trimmed_seq else 0
        if not (self._waiting or count or keyframe or trim_seq):
            return None
        # Commit no more windows than are sealed at the same time. Otherwise plain windows would fill the memory.
        return WriteBatch(
            list(islice(self._waiting, count or MAX_BATCH_WINDOWS)),
            self._plain[:count],
            self.tail if count else None,
            self._latest_sealed_ms(),
            keyframe,
            trim_seq,
            is_fully_trimmed=not trim_seq and len(self._segments) <= 1,
        )

    def _unstored_keyframe(self) -> MultipartKeyframe | None:
        """Return the oldest keyframe that is complete and not stored yet. They are stored in order."""
        found, of_segments = None, (segment.keyframe for segment in reversed(self._segments))
        for keyframe in chain(reversed(self._boundaries.pending_keyframes), of_segments):
            if isinstance(keyframe, StoredKeyframe):
                break
            if isinstance(keyframe, MultipartKeyframe) and keyframe.is_made:
                found = keyframe
        return found

    def _age_reference_ms(self) -> int:
        """Keep the keyframe from which a restart would begin, until a newer one is stored.

        After a long stop or a jump of the clock, all windows are too old at once. Without a keyframe, the next start
        would lose what is known from before them, such as dead nodes and silences.
        """
        head_ms = super()._age_reference_ms()
        keyframes = self._keyframes_before(self.head)
        restartable = next((each for each in keyframes if not isinstance(each, MultipartKeyframe)), None)
        if restartable is None:
            return head_ms
        keyframe_ms = restartable.position.end_ms or self.oldest_start_ms or head_ms
        # A history that is shorter than a segment can't wait for keyframes.
        return min(head_ms, keyframe_ms + max(self._retention.max_age_ms, Segment.MAX_AGE_MS))

    def _handle_result(self, batch: WriteBatch, result: WriteResult) -> None:
        self._batch = None
        if self.stall is not None:
            self.late_through_seq = self._appended.seq
        self._stall_detector.note_progress()
        if self.write_error is not None:
            _logger.info("the log can be written again")
            self.write_error = None
        if result.head is not None:
            self._next_segment()
            self._add_block(result.head)
        if batch.keyframe is not None:
            self._replace_keyframe(batch.keyframe, StoredKeyframe(batch.keyframe.position, result.keyframe_bytes))
        if result.is_trimmed:
            self._trimmed_seq = max(self._trimmed_seq, batch.trim_seq)
        for entry in batch.entries:
            self._waiting.popleft()
            self._waiting_bytes -= entry.window.memory_bytes
            self._add_to_head(entry.window)
            self._trim()
            try:
                self._notify_listeners(entry.window)
            except Exception:  # The next windows are committed, too.
                _logger.failure("a listener failed to process {window}", window=entry.window)
        if not batch.entries:
            self._trim()
        if result.is_short and result.is_trimmed and self.oldest.seq <= self._trimmed_seq:
            self._trim_segment_early()
        self._write_next_batch()

    def _handle_failure(self, batch: WriteBatch, failure: Failure) -> None:
        """Repeat the same batch later. With another batch, a block could be sealed twice."""
        why = str(failure.value)
        if is_damage(failure.value):
            self._store.mark_damaged()
            why += ": the history is damaged; restart the daemon, which then keeps all readable data"
        if self.write_error is None:
            _logger.error("the log can't be written: {why}; no events are acked", why=why)
        self.write_error = why
        self._finish_flush()
        self._notify_if_stalled()
        self._reactor.callLater(RETRY_S, self._write_batch, batch)
