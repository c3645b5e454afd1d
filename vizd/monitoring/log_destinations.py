"""Where the daemon's log lines go: to standard output, to a rotated file, or to syslog.

The options of ``twistd`` select the destination, as they do for any other Twisted application.
"""

import os
import signal
import sys
import syslog
from collections.abc import Callable, Mapping
from io import TextIOWrapper
from pathlib import Path
from typing import Any, TextIO

from twisted.python.logfile import LogFile

__all__ = ["Output", "select_output"]

Output = Callable[[str, str], None]
"""Writes a message. The arguments are the name of its level, and one or more lines."""

MAX_FILE_BYTES = 10 << 20
"""A log file is rotated at this size."""
MAX_OLD_FILES = 10
"""So many rotated files are kept, which is enough for days of normal operation."""
_DEFAULT_PATH = "twistd.log"
"""The file that ``twistd`` uses without ``--logfile``."""
_PRIORITIES = {
    "debug": syslog.LOG_DEBUG,
    "info": syslog.LOG_INFO,
    "warn": syslog.LOG_WARNING,
    "error": syslog.LOG_ERR,
    "critical": syslog.LOG_CRIT,
}


class _LogFile(LogFile):
    """A log file that other programs may move."""

    def rotate_or_reopen(self) -> None:
        """Rotate the file. If another program has moved it, create a new one under its name."""
        if not self.reopen_if_moved():
            self.rotate()

    def reopen_if_moved(self) -> bool:
        """If another program has moved the file, create a new one under its name. Return whether it had moved."""
        try:
            is_in_place = os.path.samestat(Path(self.path).stat(), os.fstat(self._file.fileno()))
        except FileNotFoundError:
            is_in_place = False
        if is_in_place:
            return False
        self.reopen()
        return True


def select_output(twistd: Mapping[str, Any], reactor: Any) -> Output:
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
        return _stdout_output()
    if path == "-":
        raise SystemExit("vizd: --logfile: '-' is wrong: a background process has no stdout; use a file, or --nodaemon")
    return _log_file_output(path or _DEFAULT_PATH, reactor)


def _log_file_output(path: str, reactor: Any) -> Output:
    """Open the log file. From now on, SIGUSR1 rotates it, and SIGHUP reopens it if it has been moved."""
    try:
        file = _LogFile.fromFullPath(path, rotateLength=MAX_FILE_BYTES, maxRotatedFiles=MAX_OLD_FILES)
    except OSError as error:
        raise SystemExit(
            f"vizd: --logfile: {path!r} is wrong: {error.strerror}; use a file that can be written"
        ) from None
    signal.signal(signal.SIGUSR1, lambda *_: reactor.callFromThread(file.rotate_or_reopen))
    signal.signal(signal.SIGHUP, lambda *_: reactor.callFromThread(file.reopen_if_moved))
    return _file_output(file)


def _file_output(file: _LogFile | TextIO) -> Output:
    def write(_level: str, lines: str) -> None:
        file.write(lines)
        file.flush()

    return write


def _stdout_output() -> Output:
    if isinstance(sys.stdout, TextIOWrapper):
        # Some terminals cannot show all characters.
        sys.stdout.reconfigure(errors="backslashreplace")
    return _file_output(sys.stdout)


def _write_to_syslog(level: str, lines: str) -> None:
    for line in lines.splitlines():
        syslog.syslog(_PRIORITIES.get(level, syslog.LOG_INFO), line)
