"""Watches the free space on the filesystem of the log, so that the log shrinks before the disk is full."""

import os
import sqlite3
from collections.abc import Callable
from pathlib import Path

__all__ = ["MIN_FREE_BYTES", "FreeSpace", "NoFreeSpace"]

MIN_FREE_BYTES = 256 << 20
"""This space is left to other programs, and to the -wal file of the database, which grows during long reads."""
CHECK_EVERY_S = 1.0
"""A check needs system calls and queries, so not every transaction makes one."""
MAX_RELEASED_PAGES = 256
"""Pages of 4 KiB that one transaction releases. They are moved within the file, which takes some milliseconds."""
_MIB = 1 << 20


class NoFreeSpace(Exception):
    """The disk is too full to write the log. The message contains the free and the required space."""


class FreeSpace:
    """The free space for one database. All methods are called in the writer thread.

    If the filesystem has too little space, the database first releases its unused pages. If these are too few, the log
    has to be trimmed.

    :ivar missing_bytes: the space that was missing at the last measurement, even with all unused pages released.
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
        self._measured_s = float("-inf")
        self._free_bytes = 0
        self.missing_bytes = 0

    @property
    def is_low(self) -> bool:
        """Whether the filesystem had too little space at the last measurement."""
        return self._free_bytes < self._min_free_bytes

    def measure_if_due(self, connection: sqlite3.Connection) -> bool:
        """Measure the space if it is low, or ``CHECK_EVERY_S`` has passed. Return whether it was measured now."""
        if not self.is_low and self._monotonic() - self._measured_s < CHECK_EVERY_S:
            return False
        self.measure(connection)
        return True

    def measure(self, connection: sqlite3.Connection) -> None:
        """Measure the space now. Within a transaction, its changes count."""
        self._measured_s = self._monotonic()
        filesystem = os.statvfs(self._path)
        self._free_bytes = filesystem.f_bavail * filesystem.f_frsize
        available_bytes = self._free_bytes + self._unused_bytes(connection)
        self.missing_bytes = max(0, self._min_free_bytes - available_bytes)

    def _unused_bytes(self, connection: sqlite3.Connection) -> int:
        """Return by how much the file of the database is larger than its data; negative if it has yet to grow."""
        [page_bytes] = connection.execute("PRAGMA page_size").fetchone()
        [pages] = connection.execute("PRAGMA page_count").fetchone()
        [unused_pages] = connection.execute("PRAGMA freelist_count").fetchone()
        used_bytes = (pages - unused_pages) * page_bytes
        # The size of the file changes only at a checkpoint, so it may differ from the size of the pages.
        return self._path.stat().st_size - used_bytes

    def release_pages(self, connection: sqlite3.Connection) -> None:
        """Release some unused pages of the database if the space is low. Call this within a transaction."""
        if not self.is_low:
            return
        # SQLite releases one page for each row that is fetched.
        connection.execute(f"PRAGMA incremental_vacuum({MAX_RELEASED_PAGES})").fetchall()

    def make_error(self) -> NoFreeSpace:
        """Return the error to raise if trimming can't free the missing space."""
        return NoFreeSpace(
            f"{self._free_bytes // _MIB} MiB are free on the filesystem of {self._path.parent}, but"
            f" {self._min_free_bytes // _MIB} MiB are required: free some disk space"
        )
