"""The directory of a log: its lock, and its database with the schema and the epoch.

    lock                         locked while a daemon uses the directory
    log.sqlite3                  the database, with its -wal and -shm files
    log.sqlite3.suspect          exists if the database was found damaged while it was in use
    log.sqlite3.damaged-1 ...    damaged databases that were replaced

A damaged database does not keep the daemon from starting: it is replaced by a copy of its readable rows.
"""

import contextlib
import secrets
import sqlite3
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from twisted.logger import Logger

from vizd.eventlog.disk.contents import Contents, read_contents
from vizd.eventlog.disk.errors import SQLITE_ERRORS, is_environment_error, is_locked
from vizd.eventlog.disk.free_space import FreeSpace
from vizd.eventlog.disk.lock import access_problem, lock_directory
from vizd.eventlog.disk.repair import Replacement, copy_readable_rows
from vizd.eventlog.interfaces import EPOCH_BYTES, UnusableDirectory
from vizd.eventlog.window import Position
from vizd.util.paths import exists

__all__ = ["SCHEMA", "DamagedDatabase", "Store"]

_logger = Logger("vizd.store")

SCHEMA = 1
"""``user_version`` of the database. Newer versions of the daemon have higher numbers."""
BUSY_S = 5.0
"""How long to wait for a lock of the database. Only another tool that opens the database can hold one."""
_APPLICATION_ID = int.from_bytes(b"vizd", "big")
"""Distinguishes the database from those of other programs."""

_TABLES = """
CREATE TABLE meta (name TEXT PRIMARY KEY, value) WITHOUT ROWID;
CREATE TABLE blocks (
    seq INTEGER PRIMARY KEY,    -- of the first window
    is_sealed INTEGER NOT NULL, -- else it is one of the newest windows
    head BLOB NOT NULL, rest BLOB NOT NULL, rare BLOB, whole BLOB NOT NULL
);
CREATE TABLE keyframes (seq INTEGER, part TEXT, end_ms INTEGER NOT NULL, pieces BLOB NOT NULL, PRIMARY KEY (seq, part));
"""


class DamagedDatabase(Exception):
    """SQLite can't read the database, or it does not contain a log."""


class Store:
    """An open directory. It keeps no connection open, so the daemon may fork; the child inherits the lock.

    :ivar epoch: identifies the log. It changes if the end of the log is lost, which makes old positions invalid.
    """

    def __init__(self, directory: Path) -> None:
        """Open the directory and its database. Create them if they do not exist.

        :raises UnusableDirectory: the directory can't be used.
        """
        self._directory = directory
        self._path = directory / "log.sqlite3"
        self._suspect_path = directory / "log.sqlite3.suspect"
        self._replacement = Replacement(self._path)
        self.epoch = b""
        self._lock = lock_directory(directory)
        try:
            self._open()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Unlock the directory."""
        self._lock.close()

    def connect(self) -> sqlite3.Connection:
        """Return a new connection, which the caller closes. It commits only explicitly."""
        return _connect(self._path)

    def connect_to_read(self) -> sqlite3.Connection:
        """Return a new read-only connection."""
        connection = self.connect()
        connection.execute("PRAGMA query_only = ON")
        return connection

    def load_contents(self, uncounted_parts: Sequence[str] = ()) -> Contents:
        """Read the headers and the newest windows of the log. If its end is damaged, delete that and change ``epoch``.

        A database that can't be read is replaced first.

        :param uncounted_parts: as for ``read_contents``.
        :raises DamagedDatabase: its replacement can't be read either.
        :raises UnusableDirectory: the directory can't be used.
        """
        try:
            return self._load_once(uncounted_parts)
        except DamagedDatabase as why:
            self._replace_damaged(str(why))
            return self._load_once(uncounted_parts)

    def _load_once(self, uncounted_parts: Sequence[str]) -> Contents:
        with self._translating_errors(), contextlib.closing(self.connect()) as connection:
            contents = read_contents(connection, uncounted_parts)
            if contents.lost_end:
                self._delete_after(connection, contents.head)
        return contents

    def _delete_after(self, connection: sqlite3.Connection, head: Position) -> None:
        """Delete everything after ``head``, and change the epoch: clients may have positions that are now reused."""
        epoch = secrets.token_bytes(EPOCH_BYTES)
        connection.execute("BEGIN IMMEDIATE")
        connection.execute("DELETE FROM blocks WHERE seq > ?", (head.seq,))
        connection.execute("DELETE FROM keyframes WHERE seq > ?", (head.seq,))
        connection.execute("UPDATE meta SET value = ? WHERE name = 'epoch'", (epoch,))
        connection.execute("COMMIT")
        self.epoch = epoch

    def free_space(self, min_free_bytes: int, monotonic: Callable[[], float]) -> FreeSpace:
        """Return an object that watches whether the filesystem of the database has ``min_free_bytes``."""
        return FreeSpace(self._path, min_free_bytes, monotonic)

    def mark_damaged(self) -> None:
        """Mark the database as damaged while it is in use. The next start replaces it by one with all readable rows.

        :raises OSError: the mark can't be created.
        """
        self._suspect_path.touch()

    def _replace_damaged(self, why: str) -> None:
        """Replace the database by a new one with all readable rows, and keep the damaged file under another name.

        The new database has another epoch, because the end of the log is unknown. If the process is killed in the
        meantime, the next one completes the replacement.

        :raises UnusableDirectory: the new database can't be written, for example because the disk is full.
        """
        with self._translating_errors():
            self.mark_damaged()
            rows = self._build_replacement()
            damaged_path = self._replacement.put_in_place(self._suspect_path)
        _logger.critical(
            "the history was damaged ({why}); {rows} readable rows are kept, the damaged file is now {path}",
            why=why,
            rows=rows,
            path=damaged_path,
        )

    def _build_replacement(self) -> int:
        """Create a complete database with a new epoch and the readable rows. Return their number."""
        path = self._replacement.partial_path
        # An earlier process may have been killed while it built one.
        self._replacement.remove_partial()
        try:
            with contextlib.closing(_connect(path)) as connection:
                self.epoch = _create_database(connection, path)
                rows = copy_readable_rows(self._path, connection)
        except BaseException:
            # It may have filled the disk.
            self._replacement.remove_partial()
            raise
        self._replacement.mark_complete()
        return rows

    def _open(self) -> None:
        """Read the epoch of the database. Create the database if it does not exist, and replace it if it is damaged."""
        with self._translating_errors():
            if self._replacement.is_complete:
                # An earlier process was killed during a repair.
                self._replacement.put_in_place(self._suspect_path)
            is_suspect = exists(self._suspect_path)
        if is_suspect:
            self._replace_damaged("found while it was in use")
            return
        try:
            with self._translating_errors(), contextlib.closing(self.connect()) as connection:
                self.epoch = self._read_or_create_epoch(connection)
                _check_writable(connection)
                # A restored copy can have another mode, in which each reader would block the commits.
                connection.execute("PRAGMA journal_mode = WAL")
        except DamagedDatabase as why:
            self._replace_damaged(str(why))

    @contextlib.contextmanager
    def _translating_errors(self) -> Iterator[None]:
        """Turn the errors of SQLite and of the filesystem into ``UnusableDirectory`` or ``DamagedDatabase``."""
        try:
            yield
        except (OSError, *SQLITE_ERRORS) as why:
            if is_locked(why):
                raise UnusableDirectory(f"{self._path} is locked by another program: end that program") from None
            if is_environment_error(why):
                problem = f"{self._path} can't be used: {why}; use a writable directory with free space"
                raise UnusableDirectory(access_problem(self._directory, str(why)) or problem) from None
            raise DamagedDatabase(str(why)) from why

    def _read_or_create_epoch(self, connection: sqlite3.Connection) -> bytes:
        """Check that this version can use the database, or create its tables if it is new. Return its epoch.

        :raises UnusableDirectory: a newer version has written it.
        :raises DamagedDatabase: it is not a log, or has no valid epoch.
        """
        [version] = connection.execute("PRAGMA user_version").fetchone()
        [application] = connection.execute("PRAGMA application_id").fetchone()
        if application == _APPLICATION_ID and version > SCHEMA:
            raise UnusableDirectory(
                f"{self._path} was written by a newer version (schema {version}, this one supports {SCHEMA}):"
                " use that version or another directory"
            )
        if application == 0 and version == 0:
            return _create_database(connection, self._path)
        if application != _APPLICATION_ID or version != SCHEMA:
            raise DamagedDatabase(f"unknown schema {version} of application {application:#x}")
        row = connection.execute("SELECT value FROM meta WHERE name = 'epoch'").fetchone()
        epoch = row[0] if row else None
        if not isinstance(epoch, bytes) or len(epoch) != EPOCH_BYTES:
            raise DamagedDatabase("the epoch is missing")
        return epoch


def _connect(path: Path) -> sqlite3.Connection:
    # A connection is opened and closed in the reactor, but used in a worker thread.
    connection = sqlite3.connect(path, timeout=BUSY_S, isolation_level=None, check_same_thread=False)
    # Events are acked after the commit, so it must survive a power failure.
    connection.execute("PRAGMA synchronous = FULL")
    # On macOS, a plain fsync leaves the data in the cache of the disk.
    connection.execute("PRAGMA fullfsync = ON")
    # Damaged text must not raise an error.
    connection.text_factory = bytes
    return connection


def _create_database(connection: sqlite3.Connection, path: Path) -> bytes:
    """Create the tables in the empty database at ``path``, and return its new epoch."""
    # Other users could otherwise read all events without a token. SQLite gives -wal and -shm the same mode.
    path.chmod(0o600)
    epoch = secrets.token_bytes(EPOCH_BYTES)
    # This lets ``FreeSpace`` shrink the file. It has an effect only before anything is written.
    connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
    connection.execute("PRAGMA journal_mode = WAL")
    connection.executescript(f"BEGIN;{_TABLES}")
    connection.execute("INSERT INTO meta VALUES ('epoch', ?)", (epoch,))
    connection.execute(f"PRAGMA application_id = {_APPLICATION_ID}")
    connection.execute(f"PRAGMA user_version = {SCHEMA}")
    connection.execute("COMMIT")
    return epoch


def _check_writable(connection: sqlite3.Connection) -> None:
    """Try a write and undo it. SQLite opens a read-only file without an error."""
    connection.execute("BEGIN IMMEDIATE")
    connection.execute("UPDATE meta SET value = value")
    connection.execute("ROLLBACK")
