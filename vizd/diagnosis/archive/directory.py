"""The files of the archive. All methods block, and raise ``OSError`` unless they say otherwise.

    NAME.entry.json.gz   the ``Entry``; gzip has a checksum
    NAME.begin.vizd      the incident file of the start, or of a whole short incident
    NAME.outage-N.vizd   that of an outage in the middle
    NAME.end.vizd        that of the end
    availability.json.gz the periods in which shards took writes, or did not
    availability-interim.json.gz   takes the place of that file while it can't be read
    deleted.json.gz      the end of the newest incident that was deleted
    .lock                locked by the daemon that writes

Files with other names are left alone.
"""

import errno
import gzip
import logging
import os
import re
import tempfile
import zlib
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from io import BufferedReader, RawIOBase
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple

import msgspec

from vizd.diagnosis.archive.catalog import NAME, PARTS, Entry, Usage
from vizd.diagnosis.archive.file_writer import FileWriter
from vizd.diagnosis.archive.lock import Lock
from vizd.diagnosis.availability.record import Period
from vizd.util.set_aside import set_aside

__all__ = ["AVAILABILITY", "DELETED", "INTERIM_AVAILABILITY", "Directory", "Listing", "describe_error"]

_log = logging.getLogger("vizd.archive")

_ENTRY = "entry.json.gz"
_SUFFIXES = (_ENTRY, *(f"{part}.vizd" for part in PARTS))
_ANY_SUFFIX = "|".join(map(re.escape, _SUFFIXES))
_FILE = re.compile(rf"(?P<name>{NAME})\.(?:{_ANY_SUFFIX})")
AVAILABILITY = "availability.json.gz"
INTERIM_AVAILABILITY = "availability-interim.json.gz"
DELETED = "deleted.json.gz"
_MAX_JSON_BYTES = 4 * 1024 * 1024
"""No more of a JSON file is unpacked. It is far more than the largest entry, or the longest record of availability."""
_PIECE_BYTES = 64 * 1024
"""An incident file is read into memory in pieces of this size."""


class Listing(NamedTuple):
    """What a directory contains.

    :ivar entries: by name.
    :ivar usage: by name; also for the files whose entry can't be read.
    :ivar problems: a sentence about each entry that can't be read.
    """

    entries: dict[str, Entry]
    usage: dict[str, Usage]
    problems: list[str]


class _Pieces(RawIOBase):
    """A stream that frees what has been read, so that a file is not in memory twice while it is loaded."""

    def __init__(self, pieces: deque[bytes]) -> None:
        self._pieces = pieces

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        piece = self._pieces.popleft() if self._pieces else b""
        size = min(len(piece), len(buffer))
        buffer[:size] = piece[:size]
        if size < len(piece):
            self._pieces.appendleft(piece[size:])
        return size


class Directory:
    """One directory. Several daemons may read it, and the one that has acquired it writes.

    :ivar writer: writes its files. An incident file is written with it in pieces, and committed to its ``part_path``.
    """

    def __init__(self, path: Path, min_free_bytes: int = 0) -> None:
        """:param min_free_bytes: events are written only while the filesystem has more free space."""
        self.path = path
        self.writer = FileWriter(path, min_free_bytes)
        self._lock = Lock(path / ".lock")
        self._has_warned_of_lock = False

    def create(self) -> None:
        """Create the directory if necessary, and check that files can be written to it."""
        self.path.mkdir(0o700, parents=True, exist_ok=True)
        tempfile.TemporaryFile(dir=self.path).close()

    def acquire(self) -> bool:
        """Become or remain the daemon that writes. Return false if another one is. It raises no error."""
        try:
            self.path.mkdir(0o700, parents=True, exist_ok=True)
            return self._lock.acquire()
        except OSError as error:
            # A filesystem without locks can still be used. On one that can't be written, each save reports the error.
            if isinstance(error, PermissionError) and not self._has_warned_of_lock:
                self._has_warned_of_lock = True
                _log.warning("%s can't be opened, so the archive is not locked: %s", error.filename, error.strerror)
            return True

    def release(self) -> None:
        """Delete a file that was not committed, and let another daemon write."""
        self.writer.discard()
        self._lock.release()

    def changed_ns(self) -> int:
        """Return when a file was last added, replaced or deleted."""
        return self.path.stat().st_mtime_ns

    def read(self) -> Listing:
        """Read all entries. The files of a damaged one still count for the usage, so that they are deleted in time."""
        entries = {}
        usage = {}
        problems = []
        for name, stats in sorted(self._stats_by_name().items()):
            path = self.path / f"{name}.{_ENTRY}"
            size_bytes = sum(stat.st_size for stat in stats)
            try:
                entry = _read_json(path, Entry)
            except (OSError, ValueError) as error:
                problems.append(f"{path} can't be read, so this incident is not listed: {describe_error(error)}")
                modified_ms = max(stat.st_mtime_ns for stat in stats) // 1_000_000
                usage[name] = Usage(modified_ms, size_bytes)
            else:
                # The name of the file counts, because the paths of the other files are made from it.
                entries[name] = msgspec.structs.replace(entry, name=name)
                usage[name] = Usage(entry.saved_ms, size_bytes)
        return Listing(entries, usage, problems)

    def read_entry_to_continue(self, name: str) -> Entry | None:
        """Return the entry with this name; ``None`` if it is missing or damaged. Its files are then set aside."""
        try:
            entry = _read_json(self.path / f"{name}.{_ENTRY}", Entry)
        except FileNotFoundError, ValueError:
            # A new entry would replace or delete the parts, which can have events that the log has deleted.
            for suffix in reversed(_SUFFIXES):
                self.set_aside(f"{name}.{suffix}")
            return None
        return msgspec.structs.replace(entry, name=name)

    def set_aside(self, file_name: str) -> None:
        """Keep a file under another name, which the archive leaves alone."""
        set_aside(self.path / file_name, _log)

    def read_availability(self, file_name: str) -> list[Period]:
        """Return a record of availability; an empty one if the file does not exist.

        :raises ValueError: the file is damaged.
        """
        try:
            return _read_json(self.path / file_name, list[Period])
        except FileNotFoundError:
            return []

    def write_availability(self, periods: Sequence[Period], file_names: Sequence[str] = (AVAILABILITY,)) -> None:
        """Replace these files by one record of availability, which gets the first name."""
        first, *others = file_names
        self._write_json(self.path / first, periods)
        for file_name in others:
            (self.path / file_name).unlink(missing_ok=True)

    def read_deleted_until_ms(self) -> int:
        """Return what ``write_deleted_until_ms`` has saved; 0 if it has saved nothing.

        :raises ValueError: the file is damaged.
        """
        try:
            return _read_json(self.path / DELETED, int)
        except FileNotFoundError:
            return 0

    def write_deleted_until_ms(self, until_ms: int) -> None:
        """Save the time before which incidents may have been deleted."""
        self._write_json(self.path / DELETED, until_ms)

    def _stats_by_name(self) -> dict[str, list[os.stat_result]]:
        stats: dict[str, list[os.stat_result]] = {}
        for path in self.path.iterdir():
            match = _FILE.fullmatch(path.name)
            if match is None:
                continue
            # The daemon that writes may just have deleted it.
            with suppress(OSError):
                stat = path.stat()
                stats.setdefault(match["name"], []).append(stat)
        return stats

    def size(self, name: str, without_part: str = "") -> int:
        """Return the size of the files of an entry in bytes, except ``without_part``. It raises no error."""
        size_bytes = 0
        paths = {self.path / f"{name}.{suffix}" for suffix in _SUFFIXES}
        for path in paths - {self.part_path(name, without_part)}:
            with suppress(OSError):
                size_bytes += path.stat().st_size
        return size_bytes

    def part_path(self, name: str, part: str) -> Path:
        """Return the path of an incident file."""
        return self.path / f"{name}.{part}.vizd"

    def read_part(self, name: str, part: str, max_bytes: int) -> BinaryIO:
        """Return an incident file as a stream in memory.

        :raises OSError: it can't be read, or has more than ``max_bytes``.
        """
        with self.part_path(name, part).open("rb") as file:
            if os.fstat(file.fileno()).st_size > max_bytes:
                raise OSError(errno.EFBIG, f"it needs more than {max_bytes >> 20:,} MiB of memory")
            pieces = deque(iter(partial(file.read, _PIECE_BYTES), b""))
        return BufferedReader(_Pieces(pieces))

    def write_entry(self, entry: Entry) -> None:
        """Write an entry, and delete the files of parts that it does not have."""
        self._write_json(self.path / f"{entry.name}.{_ENTRY}", entry)
        for part in PARTS:
            if part not in entry.parts:
                self.part_path(entry.name, part).unlink(missing_ok=True)

    def _write_json(self, path: Path, content: object) -> None:
        self.writer.write_whole(path, gzip.compress(msgspec.json.encode(content)))

    def delete(self, name: str) -> None:
        """Delete the files of an entry. The entry itself is last, so that no file is left without one."""
        for suffix in reversed(_SUFFIXES):
            (self.path / f"{name}.{suffix}").unlink(missing_ok=True)


def describe_error(error: Exception) -> str:
    """Return the text of an error, for a message that already names the file: without the path of an ``OSError``."""
    return getattr(error, "strerror", None) or str(error)


def _read_json[T](path: Path, content_type: type[T]) -> T:
    """Return the content of a file of compressed JSON.

    :raises OSError: the file can't be read.
    :raises ValueError: it is damaged.
    """
    try:
        with gzip.open(path) as file:
            return msgspec.json.decode(file.read(_MAX_JSON_BYTES), type=content_type)
    except (gzip.BadGzipFile, EOFError, zlib.error, msgspec.DecodeError, RecursionError) as error:
        raise ValueError(str(error)) from None
