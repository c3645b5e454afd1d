"""Writes a data directory with a day of a busy cluster, in minutes instead of an hour.

The daemon's own code writes the last minutes. Before them, the blocks of one minute are repeated with new positions
and times, and the folds for the keyframes see one window of each second. So these keyframes have fewer write pressures
than real ones, and the timeline has fewer events; the number and the format of all rows are real.
"""

import sqlite3
from array import array
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import msgspec
from twisted.internet.task import Clock

from bench.durability.writing import Inline
from bench.harness.logged import Filler, unbounded_log
from bench.harness.simulated import TICK_MS
from vizd.eventlog.block import Block, FacetTable
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.disk.rows import Row, add_checksum, encode_row
from vizd.eventlog.disk.store import Store
from vizd.eventlog.disk.writer import LogWriter, WriteBatch
from vizd.eventlog.keyframe import STATE, MultipartKeyframe
from vizd.eventlog.window import START, Position, Window, WindowDraft
from vizd.eventlog.zstd import compress, decompress
from vizd.folds import PART_RETENTION_MS, Folds, Settings
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["DAY_MS", "MAX_MB", "RATE", "REAL_MINUTES", "append_minutes", "write_directory"]

RATE = 1_000
DAY_MS = 86_400_000
MAX_MB = 100_000
REAL_MINUTES = 3
_WINDOWS = 1_000 // TICK_MS
"""In a second, which is also a block."""
_SEGMENT_S = 40
"""About the length of the segments that the daemon makes of these events."""
_CRC_BYTES = 4
_ALL_PIECES = 1_000_000


def write_directory(directory: Path, begin_ms: int, minutes: int) -> int:
    """Write ``minutes`` of history, more than ``REAL_MINUTES``. Return the number of events."""
    repeated_s = (minutes - REAL_MINUTES) * 60
    _write_repeated(directory, begin_ms, repeated_s)
    return append_minutes(directory, begin_ms + repeated_s * 1_000, REAL_MINUTES, RATE)


def append_minutes(
    directory: Path, begin_ms: int, minutes: float, rate: int, first_event: VizEvent | None = None
) -> int:
    """Append ``rate`` events per second with the daemon's own code. Return the number of events in the log."""
    folds = Folds(Settings(DAY_MS))
    log = DiskLog(directory, "bench", DAY_MS, MAX_MB << 20, Clock(), folds.keyframe_parts, PART_RETENTION_MS)
    with log.open_restored_history() as restored:
        folds.restore(restored.position, restored.newest_pieces, restored.pieces_by_keyframe)
        for window in restored.windows():
            folds.fold(window, None)
    folds.subscribe_to(log)
    log._start(Inline(), [Inline()])
    log._log_writer._connection.execute("PRAGMA synchronous = OFF")
    Filler(log, rate, begin_ms, is_real_mix=True, first_event=first_event).fill(minutes)
    log._log_writer.close()
    log._store.close()
    return log.head.total_events


def _write_repeated(directory: Path, begin_ms: int, seconds: int) -> None:
    minute: list[Window] = []
    log = unbounded_log()
    log.listen(minute.append)
    Filler(log, RATE, is_real_mix=True).fill(1)
    rows = [
        encode_row(Block.from_windows(START, minute[at : at + _WINDOWS], FacetTable()))
        for at in range(0, len(minute), _WINDOWS)
    ]
    store, folds, before = Store(directory), Folds(Settings(DAY_MS)), START
    with closing(store.connect()) as connection:
        connection.execute("PRAGMA synchronous = OFF")  # Faster, and this data may be lost.
        writer = LogWriter(connection, PART_RETENTION_MS, store.free_space(0, lambda: 0.0))
        for second in range(seconds):
            start_ms = begin_ms + second * 1_000
            _insert(connection, rows[second % 60], before, start_ms)
            before = Position(before.seq + _WINDOWS, before.total_events + RATE, start_ms + 1_000)
            _fold(folds, minute[second % 60 * _WINDOWS + second // 60 % _WINDOWS], before, start_ms)
            left_s = seconds - second - 1
            if left_s % _SEGMENT_S == 0:
                keyframe = MultipartKeyframe(before, _parts(folds) if left_s else folds.keyframe_parts())
                keyframe.make_pieces(_ALL_PIECES)
                writer.write(WriteBatch(keyframe=keyframe))
    store.close()


def _parts(folds: Folds) -> list[tuple[str, bytes]]:
    """Return the pieces of a keyframe, without the larger ones of those that the next keyframe replaces."""
    of_timeline = [(part, piece) for part, pieces in folds.timeline.keyframe().items() for piece in pieces]
    return [*((STATE, piece) for piece in folds.state_pieces()), *of_timeline]


def _fold(folds: Folds, window: Window, behind: Position, start_ms: int) -> None:
    """Fold a window as if it were the whole second before ``behind``."""
    folds.projection.position = replace(behind, seq=behind.seq - 1)
    draft = WindowDraft(start_ms, 1_000, window.facets, window.fragments, window.marks)
    folds.fold(Window(behind.seq, start_ms, "bench", draft, behind.total_events - len(window.facets)), None)


def _insert(connection: sqlite3.Connection, row: Row, before: Position, start_ms: int) -> None:
    """Insert a copy of a block at another position and time."""
    seq = before.seq + 1
    _, _, origins, _, _, *others = msgspec.msgpack.decode(decompress(row.head[_CRC_BYTES:]), type=list[msgspec.Raw])
    times = array("Q", range(start_ms, start_ms + 1_001, TICK_MS))
    head = [before, before.end_ms or 0, origins, times[:-1].tobytes(), times[1:].tobytes(), *others]
    columns: Sequence[tuple[str, bytes | None]] = (
        ("head", bytes(_CRC_BYTES) + compress(msgspec.msgpack.encode(head))),
        ("rest", row.rest),
        ("rare", row.rare),
        ("whole", row.whole),
    )
    values = (body and add_checksum(body[_CRC_BYTES:], seq, name) for name, body in columns)
    connection.execute("INSERT INTO blocks VALUES (?, 1, ?, ?, ?, ?)", (seq, *values))
