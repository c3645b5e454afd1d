"""Where the daemon's log lines go: to standard output, to a rotated file, or to syslog.

The options of ``twistd`` select the destination, as they do for any other Twisted application. Once it is open, only
the thread of the ``LogQueue`` uses it.
"""

import os
import stat
import sys
import syslog
import textwrap
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from logging.handlers import RotatingFileHandler
from pathlib import Path
from typing import Any, NamedTuple

from twisted.logger import Logger

from vizd.util.waiting_write import write_all

__all__ = ["Entry", "LogFile", "Output", "select_output"]

_logger = Logger("vizd.log_output")


class Entry(NamedTuple):
    """A formatted message: the name of its level, and one or more lines."""

    level: str
    lines: str


Output = Callable[[Sequence[Entry]], None]
"""Writes messages. It may block, and raise ``OSError``."""

MAX_FILE_BYTES = 10 << 20
"""A log file is rotated at this size."""
MAX_OLD_FILES = 10
"""So many rotated files are kept, which is enough for days of normal operation."""
_DEFAULT_PATH = "twistd.log"
"""The file that ``twistd`` uses without ``--logfile``."""
_STDOUT = 1
"""The descriptor. ``twistd`` replaces ``sys.stdout`` with an object that logs what is printed."""
_PRIORITIES = {
    "debug": syslog.LOG_DEBUG,
    "info": syslog.LOG_INFO,
    "warn": syslog.LOG_WARNING,
    "error": syslog.LOG_ERR,
    "critical": syslog.LOG_CRIT,
}


class LogFile:
    """An ``Output`` that appends to a file, which other programs may move or truncate."""

    def __init__(self, path: str) -> None:
        """:raises OSError: the file cannot be opened."""
        self._handler = RotatingFileHandler(path, backupCount=MAX_OLD_FILES)
        self._path = Path(self._handler.baseFilename)
        assert self._handler.stream is not None  # noqa: S101 -- it is opened without delay
        self._file = self._handler.stream
        self._max_bytes = MAX_FILE_BYTES

    def __call__(self, entries: Sequence[Entry]) -> None:
        if os.fstat(self._file.fileno()).st_size >= self._max_bytes:
            self.rotate_or_reopen()
        _write_entries(self._file.fileno(), "utf-8", entries)

    def rotate_or_reopen(self) -> None:
        """Rotate the file. If another program has moved it, open the one that now has its name."""
        self._replace_file(rotates=True)

    def reopen_if_moved(self) -> None:
        """If another program has moved the file, open the one that now has its name."""
        self._replace_file(rotates=False)

    def _replace_file(self, *, rotates: bool) -> None:
        """Continue in a new file. If none can be opened, keep the present one and log what is missing."""
        status = os.fstat(self._file.fileno())
        # A device or a pipe, such as /dev/stdout, must keep its name.
        if not stat.S_ISREG(status.st_mode):
            return
        try:
            if self._is_named(status):
                if not rotates:
                    return
                # The handler would close the present file first. A user without privileges may not open it again.
                self._handler.stream = None
                self._handler.delay = True
                self._handler.doRollover()
            is_new = not self._path.exists()
            new_file = self._path.open("a")
        except OSError as error:
            # Not again at the next line: each attempt may delete the oldest of the rotated files.
            self._max_bytes = status.st_size + MAX_FILE_BYTES
            _logger.warn(
                "the log output stays in its present file, because {path} can't be rotated or reopened ({why});"
                " user {user} needs the right to write to the directory, and to a file that logrotate creates",
                path=str(self._path),
                why=error.strerror,
                user=os.geteuid(),
            )
            return
        # A file that logrotate has created keeps its mode.
        if is_new:
            with suppress(OSError):
                os.fchmod(new_file.fileno(), stat.S_IMODE(status.st_mode))
        with suppress(OSError):
            self._file.close()
        self._file = new_file
        self._max_bytes = MAX_FILE_BYTES

    def _is_named(self, status: os.stat_result) -> bool:
        """Return whether the path still leads to the file with this status."""
        try:
            return os.path.samestat(self._path.stat(), status)
        except FileNotFoundError:
            return False


def select_output(twistd: Mapping[str, Any]) -> Output:
    """Return the output that the options of ``twistd`` select.

    :param twistd: its options ``syslog``, ``prefix``, ``logfile`` and ``nodaemon``.
    :raises SystemExit: the file cannot be opened, or the output would be lost; with a message of one line.
    """
    if twistd.get("syslog"):
        syslog.openlog(twistd.get("prefix") or "norikv-vizd", syslog.LOG_PID, syslog.LOG_DAEMON)
        return _write_to_syslog
    # "-" stands for standard output.
    path = twistd.get("logfile") or ""
    if twistd.get("nodaemon") and path in ("", "-"):
        write = partial(_write_entries, _STDOUT, getattr(sys.stdout, "encoding", "utf-8"))
        return partial(_write_with_priorities, write) if _is_journal(_STDOUT) else write
    if path == "-":
        raise SystemExit("vizd: --logfile: '-' is wrong: a background process has no stdout; use a file, or --nodaemon")
    path = path or _DEFAULT_PATH
    try:
        return LogFile(path)
    except OSError as error:
        raise SystemExit(
            f"vizd: --logfile: {path!r} is wrong: {error.strerror}; use a file that can be written"
        ) from None


def _is_journal(descriptor: int) -> bool:
    """Return whether systemd has connected a descriptor to its journal. The variable alone may be inherited."""
    try:
        status = os.fstat(descriptor)
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


def _write_with_priorities(write: Output, entries: Sequence[Entry]) -> None:
    """Begin each line with its priority, such as ``<4>``. The journal stores that, and removes it from the text."""
    prefixed = []
    for level, lines in entries:
        prefix = f"<{_PRIORITIES.get(level, syslog.LOG_INFO)}>"
        prefixed.append(Entry(level, textwrap.indent(lines, prefix)))
    write(prefixed)


def _write_entries(descriptor: int, encoding: str, entries: Sequence[Entry]) -> None:
    """Write without Python's buffer: a thread that blocks while it has the buffer's lock would block the exit."""
    text = "".join(entry.lines for entry in entries)
    # Some terminals cannot show all characters.
    write_all(descriptor, text.encode(encoding, errors="backslashreplace"))


def _write_to_syslog(entries: Sequence[Entry]) -> None:
    for level, lines in entries:
        for line in lines.splitlines():
            syslog.syslog(_PRIORITIES.get(level, syslog.LOG_INFO), line)
