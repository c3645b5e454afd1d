"""The lock that lets only one daemon at a time write to a directory. It ends with the process, even at a crash."""

import fcntl
import os
from pathlib import Path

from vizd.util.paths import status_of

__all__ = ["Lock"]


class Lock:
    """A lock on a file. Its methods block."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._descriptor: int | None = None

    def acquire(self) -> bool:
        """Take or keep the lock. Return false if another process has it.

        :raises OSError: the file can't be created, or the filesystem has no locks.
        """
        if self._is_held():
            return True
        # This object may still lock a file that has been deleted.
        self.release()
        descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            return False
        except OSError:
            os.close(descriptor)
            raise
        self._descriptor = descriptor
        return True

    def _is_held(self) -> bool:
        """Return whether the locked file is still at the path. An operator may have emptied the directory."""
        if self._descriptor is None:
            return False
        at_path = status_of(self._path)
        return at_path is not None and os.path.samestat(os.fstat(self._descriptor), at_path)

    def release(self) -> None:
        """Give up the lock, if this object has it."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None
