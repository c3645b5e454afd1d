"""Replaces a damaged database by a copy of its readable rows. The process may be killed at any step.

    log.sqlite3.part       the new database while it is built; the next start discards it and builds a new one
    log.sqlite3.rescued    the complete new database, which only has to be renamed

Rows are read from both ends up to the damage. Their checksums are checked later, whenever a row is read.
"""

import contextlib
import itertools
import os
import sqlite3
from pathlib import Path

from vizd.eventlog.disk.errors import SQLITE_ERRORS, is_environment_error
from vizd.util.paths import exists

__all__ = ["Replacement", "copy_readable_rows"]

_SUFFIXES = ("-wal", "-shm", "")
"""The endings of the files of a database. ``put_in_place`` needs the main file to be the last."""
_PLACEHOLDERS = {"blocks": "(?, ?, ?, ?, ?, ?)", "keyframes": "(?, CAST(? AS TEXT), ?, ?)"}
"""The tables to copy, each with a placeholder for every column.

The name of a part is read as bytes. Without the cast, it would be stored as a blob, which no query for a text finds.
"""


class Replacement:
    """The new database, until it has the name of the damaged one.

    :ivar partial_path: its path while it is built.
    """

    def __init__(self, path: Path) -> None:
        """:param path: the database to replace."""
        self._path = path
        self._complete_path = Path(f"{path}.rescued")
        self.partial_path = Path(f"{path}.part")

    @property
    def is_complete(self) -> bool:
        """Whether the new database only has to be renamed."""
        return exists(self._complete_path)

    def remove_partial(self) -> None:
        """Delete the files at ``partial_path``, if there are any."""
        for suffix in _SUFFIXES:
            Path(f"{self.partial_path}{suffix}").unlink(missing_ok=True)

    def mark_complete(self) -> None:
        """Mark the database at ``partial_path`` as complete. It must be closed."""
        self.partial_path.rename(self._complete_path)
        self._sync()

    def put_in_place(self, suspect: Path) -> Path:
        """Rename the damaged database and put the new one in its place. Return the new path of the damaged one.

        :param suspect: the file that marks the database as damaged. It is deleted.
        """
        damaged_path = self._unused_damaged_path()
        # The main file is renamed last. If the process is killed before, the next one chooses the same path.
        for suffix in _SUFFIXES:
            file = Path(f"{self._path}{suffix}")
            if exists(file):
                file.rename(f"{damaged_path}{suffix}")
        suspect.unlink(missing_ok=True)
        self._complete_path.rename(self._path)
        self._sync()
        return damaged_path

    def _unused_damaged_path(self) -> Path:
        paths = (Path(f"{self._path}.damaged-{number}") for number in itertools.count(1))
        return next(path for path in paths if not exists(path))

    def _sync(self) -> None:
        """Make the new names durable."""
        directory = os.open(self._path.parent, os.O_RDONLY | os.O_CLOEXEC)
        try:
            os.fsync(directory)
        finally:
            os.close(directory)


def copy_readable_rows(damaged: Path, target: sqlite3.Connection) -> int:
    """Copy the readable rows of the database ``damaged`` into the main file of ``target``. Return their number.

    :raises sqlite3.Error: the copy has failed for another reason than damage, such as a full disk.
    """
    copied = 0
    with contextlib.closing(sqlite3.connect(damaged, isolation_level=None)) as source:
        # Damaged text must not raise an error.
        source.text_factory = bytes
        target.execute("BEGIN")
        for table in _PLACEHOLDERS:
            copied += _copy_until_damage(source, target, table, "ASC")
            copied += _copy_until_damage(source, target, table, "DESC")
        target.execute("COMMIT")
    # Only the main file is renamed. Closing the connection also moves the rows there, but reports no full disk.
    target.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    return copied


def _copy_until_damage(source: sqlite3.Connection, target: sqlite3.Connection, table: str, order: str) -> int:
    """Copy rows from one end of a table, until one can't be read or is already there. Return their number.

    :param order: ``ASC`` starts with the oldest row, ``DESC`` with the newest.
    """
    select = f"SELECT * FROM {table} ORDER BY seq {order}"  # noqa: S608 -- made of constants
    insert = f"INSERT OR IGNORE INTO {table} VALUES {_PLACEHOLDERS[table]}"  # noqa: S608 -- made of constants
    copied = 0
    try:
        for row in source.execute(select):
            if target.execute(insert, row).rowcount == 0:
                break
            copied += 1
    except SQLITE_ERRORS as why:
        # Any other error is the damage at which the copy ends. The target can raise it too, for an invalid row.
        if is_environment_error(why):
            raise
    return copied
