"""Probes the disk of a node. ``publishers/rust/src/disk_probe.rs`` does the same.

One thread uses the disk, and may hang. A second one waits for it and reports. Nothing waits for either: a
``ThreadPoolExecutor`` is not used, because Python waits for its threads at the exit.
"""

import errno
import os
import shutil
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from queue import Empty, SimpleQueue

from vizd.client.fork_lock import FORK_LOCK
from vizd.wire.vizd_pb2 import LsmEvt, VizEvent

__all__ = ["DiskProbe"]

_INTERVAL_S = 1.0
"""The pause between two probes, and between two reports of one that has not returned."""
_SUBDIRECTORY = ".vizd-probe"
"""A backup with tar fails if a directory changes meanwhile. It can exclude this one."""
_FILE_BYTES = 4_096
"""One block. A file system can keep a smaller file in its inode, even if it is full."""
_MAX_ERROR_CHARS = 64
"""The daemon rejects a text of more than 256 bytes, and a character has up to four."""
_MAX_MS = 2**32 - 1


class DiskProbe:
    """Probes one directory from ``start`` until ``stop``."""

    def __init__(self, node: int, emit: Callable[[VizEvent], None], now_ms: Callable[[], int]) -> None:
        self._node = node
        self._emit = emit
        self._now_ms = now_ms
        self._file: Path | None = None
        self._is_stopped = False
        """Not a ``threading.Event``, whose lock the child of a fork could inherit from a waiting thread."""
        self._requests: SimpleQueue[Path | None] = SimpleQueue()
        """The file to probe, one at a time; ``None`` ends the thread."""
        self._results: SimpleQueue[LsmEvt] = SimpleQueue()

    def start(self, directory: Path) -> None:
        """Start the threads. This does not use the disk.

        :raises RuntimeError: it was started before.
        """
        if self._file is not None:
            raise RuntimeError(f"the publisher already probes {self._file.parents[1]}: call probe_disk only once")
        self._file = directory.absolute() / _SUBDIRECTORY / str(self._node)
        threading.Thread(target=self._run_probes, name="vizd-probe-io", daemon=True).start()
        threading.Thread(target=self._report_probes, name="vizd-probe", daemon=True).start()

    def stop(self) -> None:
        """Emit nothing more. This does not wait for the disk."""
        # An event after the publisher is closed would count as lost.
        with FORK_LOCK:
            self._is_stopped = True

    def _run_probes(self) -> None:
        while file := self._requests.get():
            self._results.put(_probe(file))

    def _report_probes(self) -> None:
        while not self._is_stopped:
            self._requests.put(self._file)
            self._report_until_returned()
            time.sleep(_INTERVAL_S)
        self._requests.put(None)

    def _report_until_returned(self) -> None:
        # The waits are added up. A clock would blame the disk for a time in which the whole process was frozen.
        waited_s = 0.0
        while not self._is_stopped:
            try:
                result = self._results.get(timeout=_INTERVAL_S)
            except Empty:
                waited_s += _INTERVAL_S
                pending = LsmEvt.DiskProbePending(ms=_milliseconds(waited_s))
                self._report(LsmEvt(disk_probe_pending=pending))
            else:
                self._report(result)
                return

    def _report(self, event: LsmEvt) -> None:
        event.node = self._node
        report = VizEvent(ts_ms=self._now_ms(), lsm=event)
        with FORK_LOCK:
            if not self._is_stopped:
                self._emit(report)


def _probe(file: Path) -> LsmEvt:
    began_s = time.monotonic()
    error = _write_and_sync(file)
    ms = _milliseconds(time.monotonic() - began_s)
    # Each probe needs a new file: a full disk still lets one be overwritten. One that stays is truncated next time.
    with suppress(OSError):
        file.unlink()
    if error is not None:
        text = error.strerror or type(error).__name__
        is_full = error.errno in (errno.ENOSPC, errno.EDQUOT)
        return LsmEvt(disk_probe_failed=LsmEvt.DiskProbeFailed(ms=ms, error=text[:_MAX_ERROR_CHARS], full=is_full))
    try:
        space = shutil.disk_usage(file.parent)
    except OSError:
        # A file system that reports no size still works.
        return LsmEvt(disk_probe=LsmEvt.DiskProbe(ms=ms))
    return LsmEvt(disk_probe=LsmEvt.DiskProbe(ms=ms, free_bytes=space.free, total_bytes=space.total))


def _write_and_sync(path: Path) -> OSError | None:
    try:
        path.parent.mkdir(exist_ok=True)
        with path.open("wb") as file:
            # Random, because zeros need no space in a file system that compresses.
            file.write(os.urandom(_FILE_BYTES))
            file.flush()
            os.fsync(file)
    except OSError as error:
        return error
    return None


def _milliseconds(seconds: float) -> int:
    return min(int(seconds * 1_000), _MAX_MS)
