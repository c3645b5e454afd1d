"""Reads, writes and deletes the saved incidents. Each change is made in both the directory and the catalog."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from io import BytesIO
from pathlib import Path

from twisted.logger import Logger

from vizd.diagnosis.archive.catalog import Catalog, Entry, Usage
from vizd.diagnosis.archive.directory import DELETED, describe_error
from vizd.diagnosis.archive.disk import Disk
from vizd.diagnosis.archive.expiry import Expiry
from vizd.diagnosis.archive.file_writer import FileWriter
from vizd.messages.notifications import Account

__all__ = ["IncidentStore", "LostWindows", "PartTooLarge", "WriteFile"]

_logger = Logger("vizd.archive")

_MAX_SHARE_OF_INCIDENT = 0.9
"""One incident may have this share of the archive. The rest is left for the growth of its entry, and for others."""
_REQUEST_MS = 60_000
"""A request for exactly the days that the archive keeps can take this long to arrive, and still counts as complete."""

WriteFile = Callable[[BytesIO, str, int, int | None, Callable[[], Awaitable[None]]], Awaitable[None]]
"""``write_file(buffer, incident_id, from_ms, to_ms, flush)`` writes a time range of an incident into the buffer.

``to_ms`` is ``None`` for the newest window. It works in slices, and awaits ``flush`` between them to empty the buffer.
It raises ``OSError`` if the log has no window of that range.
"""


class PartTooLarge(OSError):
    """A file does not fit into the archive."""


class LostWindows(Exception):
    """A file would lack windows that its previous version has.

    :ivar until_ms: all of them start before this time.
    """

    def __init__(self, until_ms: int) -> None:
        super().__init__(until_ms)
        self.until_ms = until_ms


class IncidentStore:
    """The saved incidents, within the limits of age and size. Only this class changes the catalog.

    :ivar catalog: lists them, without using the disk.
    """

    def __init__(
        self,
        *,
        disk: Disk,
        catalog: Catalog,
        expiry: Expiry,
        max_bytes: int,
        write_file: WriteFile,
        read_window_starts: Callable[[Path], set[int]],
        copy_with_account: Callable[[Path, FileWriter, str, Account], None],
    ) -> None:
        """
        :param max_bytes: the size of all incidents. One file may have half of it.
        :param read_window_starts: returns when the windows of an incident file start. It blocks.
        :param copy_with_account: copies such a file, with other notifications about one incident. It blocks.
        """
        self.catalog = catalog
        self._disk = disk
        self._expiry = expiry
        self._max_bytes = max_bytes
        self._read_window_starts = read_window_starts
        self._copy_with_account = copy_with_account
        self._write_file = write_file
        self._read_changed_ns: int | None = None
        """``Directory.changed_ns`` when ``read_if_changed`` last read it."""
        self._deleted_until_ms = 0
        """Each incident that was deleted had ended before this time."""

    # Reading.

    @property
    def complete_from_ms(self) -> int:
        """The time before which incidents may have been deleted."""
        # The limit of age counts, too, because the file ``DELETED`` can be missing or damaged.
        return max(self._deleted_until_ms, self._expiry.kept_from_ms() - _REQUEST_MS)

    async def load(self) -> None:
        """Fill the catalog from the directory. What can't be read is reported."""
        directory = self._disk.directory
        try:
            self.catalog.entries, self.catalog.usage, problems = await self._disk.run_at_start(directory.read)
        except OSError as error:
            problems = [f"the incidents in {directory.path} can't be read: {describe_error(error)}"]
        else:
            try:
                self._deleted_until_ms = await self._disk.run_at_start(directory.read_deleted_until_ms)
            except (OSError, ValueError) as error:
                problems.append(f"{directory.path / DELETED} can't be read: {describe_error(error)}")
        for problem in problems:
            self._disk.report_error(problem)

    async def read_if_changed(self) -> bool:
        """Fill the catalog again if the directory has changed, and return whether it has. Nothing is reported.

        :raises OSError: the directory can't be read.
        """
        directory = self._disk.directory
        changed_ns = await self._disk.run(directory.changed_ns)
        if changed_ns == self._read_changed_ns:
            return False
        self.catalog.entries, self.catalog.usage, _ = await self._disk.run(directory.read)
        self._read_changed_ns = changed_ns
        with suppress(OSError, ValueError):
            self._deleted_until_ms = await self._disk.run(directory.read_deleted_until_ms)
        return True

    async def continue_or_start(self, new: Entry) -> Entry:
        """Return the saved entry that has the name of a new one, or else the new one.

        The catalog lacks an entry that could not be read at the start, and the new one must not replace it.

        :raises OSError: it still can't be read.
        """
        saved = await self._disk.run(partial(self._disk.directory.read_entry_to_continue, new.name))
        return saved or new

    # Writing.

    async def write_entry(self, entry: Entry) -> None:
        """Put an entry into the catalog, and then write it.

        :raises OSError: it can't be written. It stays in the catalog.
        """
        catalog = self.catalog
        directory = self._disk.directory
        catalog.entries[entry.name] = entry
        catalog.usage.setdefault(entry.name, Usage(entry.saved_ms, size_bytes=0))
        await self._disk.run(partial(directory.write_entry, entry))
        size_bytes = await self._disk.run(partial(directory.size, entry.name))
        catalog.usage[entry.name] = Usage(entry.saved_ms, size_bytes)

    async def write_part(self, entry: Entry, part: str, from_ms: int, to_ms: int | None) -> None:
        """Write a file. After an error, the previous one stays.

        :param to_ms: ``None``: up to the newest window.
        :raises OSError: the file can't be written; ``PartTooLarge`` if its size is the reason.
        :raises LostWindows: the log has deleted windows of the previous file meanwhile, or can't read them.
        """
        directory = self._disk.directory
        others_bytes = await self._disk.run(partial(directory.size, entry.name, without_part=part))
        buffer = BytesIO()
        size_bytes = 0

        async def flush() -> None:
            nonlocal size_bytes
            data = buffer.getvalue()
            if not data:
                return
            size_bytes += len(data)
            if size_bytes > self._max_bytes // 2:
                raise PartTooLarge("its file needs more than half of --keep-incidents-mb: use a higher limit")
            # An incident that is larger than the archive would be deleted, with all parts that it has so far.
            if others_bytes + size_bytes > self._max_bytes * _MAX_SHARE_OF_INCIDENT:
                raise PartTooLarge("its files need nearly all of --keep-incidents-mb: use a higher limit")
            buffer.seek(0)
            buffer.truncate()
            await self._disk.run(partial(directory.writer.write, data))

        try:
            await self._write_file(buffer, entry.incident.id, from_ms, to_ms, flush)
            await flush()
            path = directory.part_path(entry.name, part)
            if part in entry.parts:
                await self._disk.run(partial(self._protect_previous_file, path, from_ms, to_ms))
            await self._disk.run(partial(directory.writer.commit, path))
        finally:
            # Not awaited, so that a save that is cancelled ends at once. The thread runs its jobs in order.
            self._disk.run(directory.writer.discard)

    async def write_account(self, entry: Entry, part: str, account: Account) -> None:
        """Replace the notifications in a file. After an error, which is reported, the previous one stays."""
        directory = self._disk.directory
        path = directory.part_path(entry.name, part)
        try:
            await self._disk.run(partial(self._copy_with_account, path, directory.writer, entry.incident.id, account))
            await self._disk.run(partial(directory.writer.commit, path))
        except (OSError, ValueError) as error:
            self._disk.report_error(f"the later notifications can't be added to {path}: {describe_error(error)}")
        finally:
            self._disk.run(directory.writer.discard)

    def _protect_previous_file(self, previous: Path, from_ms: int, to_ms: int | None) -> None:
        """Keep the new file from destroying windows of the previous one, which is renamed if unreadable. This blocks.

        :raises LostWindows: the new file lacks windows that the previous one has of its time.
        """
        new_path = self._disk.directory.writer.temporary_path
        try:
            previous_starts = self._read_window_starts(previous)
        except OSError as error:
            _logger.warn("{path} can't be read: {reason}", path=str(previous), reason=error.strerror)
            # It may have more than the new file. To wait for its repair would lose the later events instead.
            self._disk.directory.set_aside(previous.name)
            return
        missing = previous_starts - self._read_window_starts(new_path)
        lost = [start_ms for start_ms in missing if from_ms <= start_ms and (to_ms is None or start_ms < to_ms)]
        if lost:
            raise LostWindows(until_ms=max(lost) + 1)

    # Deleting.

    async def delete_old(self, on_delete: Callable[[Entry], None]) -> None:
        """Delete the incidents that are too old, and those that do not fit beside the newer ones.

        :param on_delete: is called with each entry when it leaves the catalog.
        """
        cutoff_ms = self._expiry.cutoff_ms()
        names = self.catalog.to_delete(cutoff_ms, self._max_bytes)
        if not names:
            return
        expired_count = sum(self.catalog.usage[name].saved_ms < cutoff_ms for name in names)
        _logger.info(
            "deleting incidents: {expired} for --keep-incidents-days, {others} for the size of the archive",
            expired=expired_count,
            others=len(names) - expired_count,
        )
        for name in names:
            end_ms = self.catalog.usage.pop(name).saved_ms
            # Files whose entry can't be read have only a usage.
            entry = self.catalog.entries.pop(name, None)
            if entry is not None:
                end_ms = entry.incident.to_ms or end_ms
                on_delete(entry)
            self._deleted_until_ms = max(self._deleted_until_ms, end_ms + 1)
            await self._delete_files(name)
        # Only now, because a full disk has room again.
        await self._save_deleted_until()

    async def _save_deleted_until(self) -> None:
        directory = self._disk.directory
        try:
            await self._disk.run(partial(directory.write_deleted_until_ms, self._deleted_until_ms))
        except OSError as error:
            self._disk.report_error(f"{directory.path / DELETED} can't be written: {describe_error(error)}")

    async def _delete_files(self, name: str) -> None:
        try:
            await self._disk.run(partial(self._disk.directory.delete, name))
        except OSError as error:
            self._disk.report_error(f"{error.filename} can't be deleted: {error.strerror}")
