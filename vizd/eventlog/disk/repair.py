"""Replace a damaged database by a copy of its readable rows. The process may be killed at any step.

log.sqlite3.part       the new database while it is built; the next start discards it and builds a new one
log.sqlite3.rescued    the complete new database, which only has to be renamed

Rows are read from both ends up to the damage. Their checksums are checked later, whenever a row is read.
"""

import contextlib
import os
import sqlite3
from pathlib import Path

__all__ = ["Replacement", "copy_readable_rows"]

_BESIDE = ("-wal", "-shm")


class Replacement:
    """The new database, until it has the name of the damaged one.

    :ivar part: its path while it is built.
    :ivar is_complete: it only has to be renamed.
    """

    def __init__(self, path: Path) -> None:
        """:param path: the database to replace."""
        self._path = path
        self._complete = Path(f"{path}.rescued")
        self.part = Path(f"{path}.part")

    @property
    def is_complete(self) -> bool:
        """See the class."""
        return self._complete.exists()

    def remove_partial(self) -> None:
        """Delete an incomplete ``part`` of an earlier process."""
        for suffix in ("", *_BESIDE):
            Path(f"{self.part}{suffix}").unlink(missing_ok=True)

    def mark_complete(self) -> None:
        """Mark ``part`` as complete. It must be closed."""
        self.part.rename(self._complete)
        self._sync()

    def put_in_place(self, suspect: Path) -> Path:
        """Rename the damaged database and put the new one in its place. Return the new path of the damaged one.

        :param suspect: the file that marks the database as damaged.
        """
        number = 1
        while (aside := Path(f"{self._path}.damaged-{number}")).exists():
            number += 1
        for suffix in (*_BESIDE, ""):  # The database is last: until then the next start finds the same free number.
            beside = Path(f"{self._path}{suffix}")
            if beside.exists():
                beside.rename(f"{aside}{suffix}")
        suspect.unlink(missing_ok=True)
        self._complete.rename(self._path)
        self._sync()
        return aside

    def _sync(self) -> None:
        """Make the new names durable."""
        directory = os.open(self._path.parent, os.O_RDONLY | os.O_CLOEXEC)
        try:
            os.fsync(directory)
        finally:
            os.close(directory)


_TABLES = {"blocks": "(?, ?, ?, ?, ?, ?)", "keyframes": "(?, ?, ?, ?)"}
_ORDERS = ("ASC", "DESC")


def copy_readable_rows(damaged: Path, into: sqlite3.Connection) -> int:
    """Copy the readable rows of ``damaged``. Return their number."""
    rows = 0
    with contextlib.closing(sqlite3.connect(damaged, isolation_level=None)) as source:
        source.text_factory = bytes
        into.execute("BEGIN")
        for table, places in _TABLES.items():
            insert = f"INSERT OR IGNORE INTO {table} VALUES {places}"  # noqa: S608 -- of the table above
            for order in _ORDERS:
                with contextlib.suppress(sqlite3.Error, UnicodeDecodeError):
                    for row in source.execute(f"SELECT * FROM {table} ORDER BY seq {order}"):  # noqa: S608
                        if not into.execute(insert, row).rowcount:
                            break  # The other order has already copied the rest.
                        rows += 1
        into.execute("COMMIT")
    return rows
