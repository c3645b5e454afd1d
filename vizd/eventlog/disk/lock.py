"""Lets only one daemon use a data directory. The locks end with the process, even at a crash.

The file ``lock`` is locked on every system. On Linux the directory itself is locked too, so that a second daemon is
also refused after someone has deleted that file. That lock is not an ``flock``, because operators start the daemon with
``flock DIRECTORY twistd ...``.
"""

import fcntl
import os
import struct
import sys
from contextlib import ExitStack, suppress
from pathlib import Path

from vizd.eventlog.interfaces import UnusableDirectory

__all__ = ["access_problem", "lock_directory"]

_FLOCK = struct.Struct("hhqqi0q")
"""Linux's ``struct flock``: type, whence, start, length and process. Zeros after the type mean the whole file."""


def lock_directory(directory: Path) -> ExitStack:
    """Create ``directory`` if necessary, and lock it until the result is closed.

    :raises UnusableDirectory: it is not writable, it can't be locked, or another daemon has the lock.
    """
    with ExitStack() as locks:
        lock_file = _open_lock_file(directory)
        locks.callback(os.close, lock_file)
        try:
            fcntl.flock(lock_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise _in_use(directory) from None
        except OSError as why:
            raise UnusableDirectory(f"{directory} can't be locked: {why.strerror}; use a local filesystem") from None
        if sys.platform == "linux":
            # Some filesystems can't lock a directory. The lock of the file is then the only one.
            with suppress(OSError):
                descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
                locks.callback(os.close, descriptor)
                # A directory can't be opened for writing, which an exclusive lock would need. So each daemon takes a
                # shared one, and asks whether another holder would prevent an exclusive one.
                fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, _FLOCK.pack(fcntl.F_RDLCK, 0, 0, 0, 0))
                answer = fcntl.fcntl(descriptor, fcntl.F_OFD_GETLK, _FLOCK.pack(fcntl.F_WRLCK, 0, 0, 0, 0))
                other_lock, *_ = _FLOCK.unpack(answer)
                if other_lock != fcntl.F_UNLCK:
                    raise _in_use(directory)
        return locks.pop_all()


def _open_lock_file(directory: Path) -> int:
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        return os.open(directory / "lock", os.O_RDWR | os.O_CREAT, 0o600)
    except OSError as why:
        problem = f"{directory} can't be used: {why.strerror}; use a writable directory"
        raise UnusableDirectory(access_problem(directory, str(why.strerror)) or problem) from None


def _in_use(directory: Path) -> UnusableDirectory:
    return UnusableDirectory(f"another daemon uses {directory}: each needs a directory of its own")


def access_problem(directory: Path, reason: str) -> str | None:
    """Return an error that names a file of the log without access; ``None`` if there is none. SQLite names no file."""
    # If the directory itself is not writable, as on a read-only filesystem, its files are not the cause.
    if not os.access(directory, os.W_OK, effective_ids=True):
        return None
    for name in ("lock", "log.sqlite3", "log.sqlite3-wal", "log.sqlite3-shm", "log.sqlite3.suspect"):
        path = directory / name
        if os.path.lexists(path) and not os.access(path, os.R_OK | os.W_OK, effective_ids=True):
            return f"{path} can't be used: {reason}; let the daemon's user own, read and write this file"
    return None
