"""The directory of a log: its lock, its database and version, its content at the start, and its free space.

lock                         locked while a daemon uses the directory
log.sqlite3                  the database, with its -wal and -shm files
log.sqlite3.suspect          exists if the database was found damaged while it was in use
log.sqlite3.damaged-1 ...    damaged databases that were replaced

This is a small part of the database. Damaged data is left out and reported:

- Blocks with damaged headers become a gap. Its size follows from the neighbouring blocks.
- If one of the newest windows is damaged, it remains a block, as do the windows before it. Its readers receive a gap.
- If the last rows are damaged, the end of the log is unknown, and ``lost_end`` is set.
"""

import contextlib
import fcntl
import os
import secrets
import sqlite3
from array import array
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from twisted.logger import Logger

from vizd.eventlog.block import BlockHeader
from vizd.eventlog.disk.free_space import MIN_FREE_BYTES, FreeSpace
from vizd.eventlog.disk.repair import Replacement, copy_readable_rows
from vizd.eventlog.disk.rows import Damaged, StoredSummary, block_of, head_of, window_of
from vizd.eventlog.interfaces import EPOCH_BYTES, UnusableDirectory
from vizd.eventlog.window import START, Position, Window
from vizd.events.catalogue import TYPES
from vizd.events.facet import Facets

__all__ = [
    "SCHEMA",
    "DamagedDatabase",
    "Store",
    "is_damage",
    "Contents",
    "LostBlocks",
    "MIN_FREE_BYTES",
]

_logger = Logger("vizd.store")

NOTHING = StoredSummary(0, frozenset(), frozenset())


class LostBlocks(BlockHeader):
    """A replacement for blocks with damaged headers. It has one window, of which only the bounds are known."""

    def __init__(self, left: BlockHeader, right: BlockHeader) -> None:
        """Fill the gap between ``left`` and ``right``."""
        start_ms, end_ms = left.starts[-1] + 1, right.before.end_ms or 0
        counts = array("I", [0] * len(TYPES))
        super().__init__(
            left.after, left.latest_ms, [""], array("Q", [start_ms]), array("Q", [end_ms]), counts, NOTHING, NOTHING, 0
        )
        self.latest_ms = right.latest_before_ms
        self.after = right.before

    def position(self, window: int) -> Position:
        return self.before if window < 0 else self.after


@dataclass(slots=True)
class Contents:
    """The headers and the newest windows of a stored log.

    :ivar heads: of consecutive blocks.
    :ivar windows: the windows after these blocks.
    :ivar keyframes: for each keyframe, in order, the seq of the window before it and its size in bytes.
    :ivar damaged: descriptions of the damaged data, for users.
    :ivar lost_end: the end of the log is unknown.
    :ivar before: the position before ``windows``.
    :ivar latest_before_ms: the latest end of all windows before ``windows``.
    """

    heads: list[BlockHeader] = field(default_factory=list)
    windows: list[Window] = field(default_factory=list)
    keyframes: list[tuple[int, int]] = field(default_factory=list)
    damaged: list[str] = field(default_factory=list)
    lost_end: bool = False
    before: Position = START
    latest_before_ms: int = 0

    @property
    def after(self) -> Position:
        """The position after the newest window."""
        return self.windows[-1].position if self.windows else self.before


def read_contents(connection: sqlite3.Connection) -> Contents:
    """Read the headers and the newest windows.

    :raises sqlite3.DatabaseError: the database can't be read.
    """
    contents = Contents()
    unsealed: set[int] = set()
    for seq, is_sealed, sealed in connection.execute("SELECT seq, is_sealed, head FROM blocks ORDER BY seq"):
        try:
            head = head_of(seq, sealed)
        except Damaged as why:
            contents.damaged.append(str(why))
            contents.lost_end = True
            continue
        last = contents.heads[-1].after.seq if contents.heads else head.before.seq
        if head.before.seq > last:
            contents.heads.append(LostBlocks(contents.heads[-1], head))
        elif head.before.seq < last:
            contents.damaged.append(f"row {seq}: another row has the same windows")
            continue
        contents.lost_end = False
        contents.heads.append(head)
        if not is_sealed and len(head) == 1:
            unsealed.add(seq)
    if contents.heads:
        contents.before, contents.latest_before_ms = contents.heads[-1].after, contents.heads[-1].latest_ms
    _restore_windows(connection, contents, unsealed)
    sizes = "SELECT seq, total(length(pieces)) FROM keyframes GROUP BY seq ORDER BY seq"
    contents.keyframes = [(seq, int(size_bytes)) for seq, size_bytes in connection.execute(sizes)]
    return contents


def _restore_windows(connection: sqlite3.Connection, contents: Contents, unsealed: set[int]) -> None:
    """Turn the newest blocks into plain windows again, back to the first one that is sealed or damaged."""
    facets = Facets()
    windows: list[Window] = []
    while contents.heads and contents.heads[-1].before.seq + 1 in unsealed:
        try:
            windows.append(_read_window(connection, contents.heads[-1], facets))
        except Damaged as why:
            contents.damaged.append(str(why))
            break
        head = contents.heads.pop()
        contents.before, contents.latest_before_ms = head.before, head.latest_before_ms
    contents.windows = windows[::-1]


def _read_window(connection: sqlite3.Connection, head: BlockHeader, facets: Facets) -> Window:
    seq = head.before.seq + 1
    rest, whole = connection.execute("SELECT rest, whole FROM blocks WHERE seq = ?", (seq,)).fetchone()
    return window_of(block_of(head, rest, whole, "whole", facets))


SCHEMA = 1
"""``user_version`` of the database. Newer versions of the daemon have higher numbers."""
BUSY_S = 5.0
"""How long to wait for a lock of the database. Only another tool that opens the database can hold one."""
_APPLICATION = 0x76697A64

_ENVIRONMENT_ERRORS = frozenset(
    (
        sqlite3.SQLITE_BUSY, sqlite3.SQLITE_CANTOPEN, sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_LOCKED,
        sqlite3.SQLITE_NOMEM, sqlite3.SQLITE_PERM, sqlite3.SQLITE_READONLY,
    )
)  # fmt: skip
"""Errors that do not mean that the database is damaged."""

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
    """SQLite can't read the database."""


def is_damage(error: BaseException | None) -> bool:
    """Return whether ``error``, raised by a write, means that the database is damaged."""
    return _code(error) in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB) or isinstance(error, UnicodeDecodeError)


def _code(error: BaseException | None) -> int:
    return int(getattr(error, "sqlite_errorcode", 0)) & 0xFF


class Store:
    """An open directory. It has a lock but no open connection, so the daemon may fork and keeps the lock.

    :ivar epoch: see ``ILog``.
    """

    def __init__(self, directory: Path) -> None:
        """Open the directory and its database. Create them if they do not exist.

        :raises UnusableDirectory: the directory can't be used.
        """
        self._directory = directory
        self._path = directory / "log.sqlite3"
        self._damage_mark = directory / "log.sqlite3.suspect"
        self._replacement = Replacement(self._path)
        self.epoch = b""
        try:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._lock = os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as why:
            raise UnusableDirectory(f"{directory} can't be used: {why.strerror}; use a writable directory") from None
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(self._lock)
            raise UnusableDirectory(f"another daemon uses {directory}: each needs a directory of its own") from None
        try:
            self._open()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Unlock the directory."""
        os.close(self._lock)

    def connect(self) -> sqlite3.Connection:
        """Return a new connection, which the caller closes. It commits only explicitly."""
        return self._connect(self._path)

    @staticmethod
    def _connect(path: Path) -> sqlite3.Connection:
        connection = sqlite3.connect(path, timeout=BUSY_S, isolation_level=None, check_same_thread=False)
        connection.execute("PRAGMA synchronous = FULL")
        connection.execute("PRAGMA fullfsync = ON")  # On macOS, fsync leaves the data in the cache of the disk.
        connection.text_factory = bytes  # Damaged text must not raise an error.
        return connection

    def connect_to_read(self) -> sqlite3.Connection:
        """Return a new read-only connection."""
        connection = self.connect()
        connection.execute("PRAGMA query_only = ON")
        return connection

    def contents(self) -> Contents:
        """Read the headers and the newest windows of the log. Delete an end that is damaged.

        :raises DamagedDatabase: the database can't be read.
        :raises UnusableDirectory: the directory can't be used.
        """
        with self._open_connection() as connection:
            contents = read_contents(connection)
            if contents.lost_end:
                self._delete_end(connection, contents.after)
        return contents

    def _delete_end(self, connection: sqlite3.Connection, behind: Position) -> None:
        """Delete everything after ``behind``, because the end of the log is unknown. The new epoch makes old positions
        invalid.
        """
        epoch = secrets.token_bytes(EPOCH_BYTES)
        connection.execute("BEGIN IMMEDIATE")
        connection.execute("DELETE FROM blocks WHERE seq > ?", (behind.seq,))
        connection.execute("DELETE FROM keyframes WHERE seq > ?", (behind.seq,))
        connection.execute("UPDATE meta SET value = ? WHERE name = 'epoch'", (epoch,))
        connection.execute("COMMIT")
        self.epoch = epoch

    def free_space(self, min_free_bytes: int, monotonic: Callable[[], float]) -> FreeSpace:
        """Return the ``FreeSpace`` of the database."""
        return FreeSpace(self._path, min_free_bytes, monotonic)

    def mark_damaged(self) -> None:
        """Mark the database as damaged while it is in use. The next start replaces it by one with all readable rows."""
        self._damage_mark.touch()

    def replace_damaged(self, why: str) -> None:
        """Replace the database by a new one with all readable rows, and keep the damaged file under another name.

        The new database has another epoch, because the end of the log is unknown. If the process is killed in the
        meantime, the next one completes the replacement.

        :raises UnusableDirectory: the new database can't be written, for example because the disk is full.
        """
        self.mark_damaged()
        self._replacement.remove_partial()
        with self._open_connection(self._replacement.part) as connection:
            self.epoch = self._create(connection, self._replacement.part)
            rows = copy_readable_rows(self._path, connection)
        self._replacement.mark_complete()
        aside = self._replacement.put_in_place(self._damage_mark)
        _logger.critical(
            "the history was damaged ({why}); {rows} readable rows are kept, the damaged file is now {path}",
            why=why, rows=rows, path=aside,
        )  # fmt: skip

    def _open(self) -> None:
        """Read the epoch of the database. Create the database if it does not exist, and replace it if it is damaged."""
        try:
            if self._replacement.is_complete:
                self._replacement.put_in_place(self._damage_mark)
            if self._damage_mark.exists():
                raise DamagedDatabase("found while it was in use")
            with self._open_connection() as connection:
                self.epoch = self._epoch_in(connection)
                connection.execute("BEGIN IMMEDIATE")
                connection.execute("UPDATE meta SET value = value")  # SQLite also opens read-only files.
                connection.execute("ROLLBACK")
        except DamagedDatabase as why:
            self.replace_damaged(str(why))

    @contextlib.contextmanager
    def _open_connection(self, path: Path | None = None) -> Iterator[sqlite3.Connection]:
        try:
            with contextlib.closing(self._connect(path or self._path)) as connection:
                yield connection
        except (sqlite3.Error, OSError, UnicodeDecodeError) as why:  # The last: damaged text in a message.
            if isinstance(why, OSError) or _code(why) in _ENVIRONMENT_ERRORS:
                raise UnusableDirectory(
                    f"{self._path} can't be used: {why}; use a writable directory with free space"
                ) from None
            raise DamagedDatabase(str(why)) from why

    def _epoch_in(self, connection: sqlite3.Connection) -> bytes:
        [version] = connection.execute("PRAGMA user_version").fetchone()
        [application] = connection.execute("PRAGMA application_id").fetchone()
        if application == _APPLICATION and version > SCHEMA:
            raise UnusableDirectory(
                f"{self._path} was written by a newer version (schema {version}, this one supports {SCHEMA}):"
                " use that version or another directory"
            )
        if application == version == 0:
            return self._create(connection, self._path)
        if application != _APPLICATION or version != SCHEMA:
            raise DamagedDatabase(f"unknown schema {version} of application {application:#x}")
        found = connection.execute("SELECT value FROM meta WHERE name = 'epoch'").fetchone()
        if found is None or not isinstance(found[0], bytes) or len(found[0]) != EPOCH_BYTES:
            raise DamagedDatabase("the epoch is missing")
        return found[0]

    @staticmethod
    def _create(connection: sqlite3.Connection, path: Path) -> bytes:
        path.chmod(0o600)  # Reading the file needs no token. SQLite gives -wal and -shm the same mode.
        epoch = secrets.token_bytes(EPOCH_BYTES)
        connection.execute("PRAGMA auto_vacuum = INCREMENTAL")  # Has no effect after other statements.
        connection.execute("PRAGMA journal_mode = WAL")
        connection.executescript(f"BEGIN;{_TABLES}")
        connection.execute("INSERT INTO meta VALUES ('epoch', ?)", (epoch,))
        connection.execute(f"PRAGMA application_id = {_APPLICATION}")
        connection.execute(f"PRAGMA user_version = {SCHEMA}")
        connection.execute("COMMIT")
        return epoch
