"""Tells the errors of a damaged database from those of its environment, such as a full disk.

An error of the environment must not cause a repair, which drops the rows that it can't read, and invalidates all
positions. At the start, any other error causes a repair. A running daemon requests a repair only if ``is_damage`` is
true.
"""

import sqlite3

__all__ = ["SQLITE_ERRORS", "is_damage", "is_environment_error", "is_locked"]

SQLITE_ERRORS = (sqlite3.Error, UnicodeDecodeError)
"""What a call of SQLite can raise. Its message can quote damaged text, which Python then fails to decode."""

_DAMAGE_CODES = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
_ENVIRONMENT_CODES = (
    sqlite3.SQLITE_BUSY,
    sqlite3.SQLITE_CANTOPEN,
    sqlite3.SQLITE_FULL,
    sqlite3.SQLITE_IOERR,
    sqlite3.SQLITE_LOCKED,
    sqlite3.SQLITE_NOMEM,
    sqlite3.SQLITE_PERM,
    sqlite3.SQLITE_READONLY,
)


def is_damage(error: BaseException | None) -> bool:
    """Return whether ``error`` proves that the database is damaged."""
    return isinstance(error, UnicodeDecodeError) or _result_code(error) in _DAMAGE_CODES


def is_environment_error(error: BaseException) -> bool:
    """Return whether the cause of ``error`` is outside the database.

    Some errors are neither this nor a proof of damage, such as "no such table".
    """
    return isinstance(error, OSError) or _result_code(error) in _ENVIRONMENT_CODES


def is_locked(error: BaseException) -> bool:
    """Return whether another connection to the database has a lock that was needed."""
    return _result_code(error) == sqlite3.SQLITE_BUSY


def _result_code(error: BaseException | None) -> int:
    """Return the primary result code of SQLite, the low byte of the extended one; 0 for other errors."""
    return int(getattr(error, "sqlite_errorcode", 0)) & 0xFF
