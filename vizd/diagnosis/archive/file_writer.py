"""Writes a file under a temporary name, and renames it when it is on disk. So a crash can't damage the previous one."""

import errno
import os
import shutil
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

__all__ = ["FileWriter"]


class FileWriter:
    """Writes the files of a directory, one at a time.

    Call ``write_whole``; or ``write``, then ``commit``, and ``discard`` in any case. All methods block, and raise
    ``OSError`` unless they say otherwise.

    :ivar temporary_path: has all that was appended, until the commit.
    """

    def __init__(self, directory: Path, min_free_bytes: int) -> None:
        """:param min_free_bytes: the space of the filesystem that ``write`` leaves free."""
        self._directory = directory
        self.temporary_path = directory / ".saving"
        self._min_free_bytes = min_free_bytes
        self._file: BinaryIO | None = None

    def write_whole(self, path: Path, data: bytes) -> None:
        """Create or replace a small file, even if less than ``min_free_bytes`` are left."""
        try:
            self._start_file().write(data)
            self.commit(path)
        finally:
            self.discard()

    def write(self, data: bytes) -> None:
        """Append to the new file. The first call creates it.

        :raises OSError: also if this would leave less than ``min_free_bytes``.
        """
        file = self._file or self._start_file()
        if self._min_free_bytes and shutil.disk_usage(self._directory).free - len(data) < self._min_free_bytes:
            raise OSError(errno.ENOSPC, f"the last {self._min_free_bytes >> 20} MiB of the disk are left to the log")
        file.write(data)
        file.flush()

    def commit(self, path: Path) -> None:
        """Wait until the new file is on disk, and give it its name. It is empty if nothing was appended."""
        file = self._file or self._start_file()
        file.flush()
        os.fsync(file.fileno())
        self.temporary_path.replace(path)

    def discard(self) -> None:
        """Close the new file, and delete it unless it was committed. It raises no error."""
        if self._file is None:
            return
        with suppress(OSError):
            self._file.close()
        self._file = None
        self.delete_leftover()

    def delete_leftover(self) -> None:
        """Delete a file that was not committed, such as one of a daemon that was killed. It raises no error."""
        with suppress(OSError):
            self.temporary_path.unlink()

    def _start_file(self) -> BinaryIO:
        # An operator may have deleted the directory.
        self._directory.mkdir(0o700, parents=True, exist_ok=True)
        self.discard()
        self.delete_leftover()
        descriptor = os.open(self.temporary_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        self._file = os.fdopen(descriptor, "wb")
        return self._file
