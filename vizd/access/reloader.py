"""Reads the files of tokens, certificates and receivers again while the daemon runs.

Each has a thread of its own. So a file system that hangs stops neither the daemon nor the reloading of other files.
"""

import threading
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from twisted.application.internet import TimerService
from twisted.internet.interfaces import IReactorTime
from twisted.logger import Logger

from vizd.util.hang_detector import CHECK_INTERVAL_S, HangDetector

__all__ = ["HANGS_AFTER_S", "Reloadable", "Reloader", "Stamp"]

_logger = Logger("vizd.reloader")

HANGS_AFTER_S = 5
"""A read of these small files is reported after this time. Even a busy disk needs less."""


class Stamp(NamedTuple):
    """Changes when a file is written or replaced. ``status_ns`` also changes with its mode and its owner."""

    written_ns: int
    size_bytes: int
    inode: int
    device: int
    status_ns: int

    def has_content_of(self, other: Stamp | None) -> bool:
        """Return whether at most the mode or the owner has changed between the two."""
        return other is not None and self._replace(status_ns=other.status_ns) == other


class Reloadable(ABC):
    """The content of a file, which other threads use while it is read again.

    :ivar is_hanging: a read has not ended for ``HANGS_AFTER_S``. ``Reloader`` sets it.
    :cvar RELOAD_INTERVAL_S: the time between two reads.
    """

    RELOAD_INTERVAL_S: float

    def __init__(self, path: Path) -> None:
        self.path = path
        self.is_hanging = False

    @abstractmethod
    def reload(self) -> None:
        """Use what the file contains now. If that is not possible, keep the previous content, and log why."""

    def stamp(self) -> Stamp:
        """Return the stamp of the file.

        :raises OSError, ValueError: its status can't be read.
        """
        status = self.path.stat()
        return Stamp(status.st_mtime_ns, status.st_size, status.st_ino, status.st_dev, status.st_ctime_ns)

    def problem(self) -> str | None:
        """Return a clause for ``/health`` if the file can't be used as it is now. It has no path and no secret."""
        return None


class Reloader(TimerService):
    """Reloads files, and reports the reads that hang."""

    name = "reloader"

    def __init__(self, files: Sequence[Reloadable], reactor: IReactorTime) -> None:
        super().__init__(CHECK_INTERVAL_S, self._report_hangs)
        self.clock = reactor
        self._reads = {file: HangDetector() for file in files}

    def startService(self) -> None:
        """Start the threads. They end after ``stopService``, which does not wait for them."""
        super().startService()
        for file in self._reads:
            threading.Thread(target=self._keep_reloading, args=(file,), name="reloader", daemon=True).start()

    def _keep_reloading(self, file: Reloadable) -> None:
        reads = self._reads[file]
        pause = threading.Event()
        while not pause.wait(file.RELOAD_INTERVAL_S) and self.running:
            reads.begin_job()
            try:
                file.reload()
            except Exception:
                # Otherwise the thread would end, and a removed token would stay valid.
                _logger.failure("{path} could not be read again", path=file.path)
            reads.end_job()

    def _report_hangs(self) -> None:
        for file, reads in self._reads.items():
            reads.check()
            is_hanging = reads.hanging_s >= HANGS_AFTER_S
            if is_hanging and not file.is_hanging:
                _logger.warn(
                    "{path}: a read has not ended for {seconds} s; what was read last stays in force, and changes have"
                    " no effect; check its file system",
                    path=file.path,
                    seconds=HANGS_AFTER_S,
                )
            elif file.is_hanging and not is_hanging:
                _logger.info("{path}: the read has ended", path=file.path)
            file.is_hanging = is_hanging
