"""Copy the readable rows of a database that SQLite finds damaged to a new one.

Rows are read from both ends up to the damage. Their checksums are checked later, whenever a row is read.
"""

import contextlib
import sqlite3
from pathlib import Path

__all__ = ["copy_readable_rows"]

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
