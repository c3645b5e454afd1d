"""Check the free space on the filesystem of a log, including unused space in the database."""

import os
import sqlite3
from collections.abc import Callable
from pathlib import Path

__all__ = ["MIN_FREE_BYTES", "NoFreeSpace", "FreeSpace"]

MIN_FREE_BYTES = 256 << 20
"""This space is left to other programs, and to the -wal file of the database, which grows during long reads."""
CHECK_EVERY_S = 1.0
MAX_RELEASED_PAGES = 256
"""Pages of 4 KiB that one transaction releases. They are moved within the file, which takes some milliseconds."""
MIB = 1 << 20


class NoFreeSpace(Exception):
    """The message contains the free and the required space."""


class FreeSpace:
    """The free space for one database. All methods are called in the writer thread.

    :ivar is_short: at the last check there was too little space, even with the unused space in the database.
    """

    def __init__(self, path: Path, min_free_bytes: int, monotonic: Callable[[], float]) -> None:
        """
        :param path: the database.
        :param min_free_bytes: the required space.
        :param monotonic: returns seconds from any start.
        """
        self._path = path
        self._min_free_bytes = min_free_bytes
        self._monotonic = monotonic
        self._checked_s = float("-inf")
        self._free_bytes = 0
        self._spare_bytes = 0
        self.is_short = False

    def check(self, connection: sqlite3.Connection) -> bool:
        """Check the free space once a second, and each time while it is low. Return whether it was checked now."""
        now_s = self._monotonic()
        if not self.is_low and now_s - self._checked_s < CHECK_EVERY_S:
            return False
        self._checked_s = now_s
        filesystem = os.statvfs(self._path)
        self._free_bytes = filesystem.f_bavail * filesystem.f_frsize
        # The size of the file changes only at a checkpoint, so it may differ from the size of the pages.
        ((page_bytes,), (pages,), (unused,)) = (
            connection.execute(f"PRAGMA {name}").fetchone() for name in ("page_size", "page_count", "freelist_count")
        )
        self._spare_bytes = self._path.stat().st_size - (pages - unused) * page_bytes
        self.is_short = self._free_bytes + self._spare_bytes < self._min_free_bytes
        return True

    @property
    def is_low(self) -> bool:
        """Whether the filesystem had too little free space at the last check."""
        return self._free_bytes < self._min_free_bytes

    def release_pages(self, connection: sqlite3.Connection) -> None:
        """Release some unused space of the database if the free space is low. Call this within a transaction."""
        if self.is_low:
            connection.execute(
                f"PRAGMA incremental_vacuum({MAX_RELEASED_PAGES})"
            ).fetchall()  # Each row releases a page.

    def make_error(self) -> NoFreeSpace:
        """Return the error to raise if nothing is left to trim."""
        return NoFreeSpace(
            f"{self._free_bytes // MIB} MiB are free on the filesystem of {self._path.parent}, but"
            f" {self._min_free_bytes // MIB} MiB are required: free some disk space"
        )
