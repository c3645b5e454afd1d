"""Keeps the record of availability, which says when all shards took writes, for longer than the log does.

A file is replaced only after it has been read. While the usual file can't be read, as when it belongs to root, the
newer periods are saved in an interim file. The two are joined when both can be read.
"""

from collections.abc import Callable, Iterable
from functools import partial

from twisted.internet.defer import Deferred

from vizd.diagnosis.archive.directory import AVAILABILITY, INTERIM_AVAILABILITY, describe_error
from vizd.diagnosis.archive.disk import Disk
from vizd.diagnosis.archive.expiry import Expiry
from vizd.diagnosis.availability.fold import Availability
from vizd.diagnosis.availability.record import Period, Record
from vizd.util.time_units import DAY_MS

__all__ = ["AvailabilitySaver"]

_SAVE_INTERVAL_MS = 300_000
"""The record of availability is saved this often, and when the daemon stops.

After a crash, a stored log has the rest. More saves would make a daemon that stands by read the directory more often.
"""
_MIN_AGE_MS = 63 * DAY_MS
"""The record is kept at least this long, so that it has the whole last month on each day of this one, in any zone."""
_COPY_INTERVAL_MS = 10_000
"""The availability is copied from the log this often, before even the shortest log deletes it."""
_FILES = (AVAILABILITY, INTERIM_AVAILABILITY)
"""The record is saved in the first one that may be replaced."""

_RunJob = Callable[[Callable[[], list[Period]]], Deferred[list[Period]]]


class AvailabilitySaver:
    """Copies the record of the log, and saves it in the directory of the archive. Times are those of the log.

    :ivar record: the saved record, and that of the log up to some seconds ago. It is changed in place.
    """

    def __init__(self, *, disk: Disk, of_log: Availability, expiry: Expiry) -> None:
        """:param of_log: the fold that has the record of the log."""
        self.record = Record()
        self._disk = disk
        self._of_log = of_log
        self._expiry = expiry
        self._copied_ms = 0
        self._saved_ms: int | None = None
        self._errors: dict[str, OSError | ValueError] = {}
        """Why a file could not be read, by its name. A ``ValueError`` means that it is damaged."""

    async def load(self) -> None:
        """Read the saved record, and add that of the log. A file that can't be read is reported."""
        await self._read(_FILES, self._disk.run_at_start)
        self.report_errors()
        self._copy()

    async def read_again(self) -> None:
        """Add what another daemon has saved. Nothing is reported."""
        await self._read(_FILES, self._disk.run)

    def report_errors(self) -> None:
        """Report why the last read has failed, if it has."""
        for file_name, error in self._errors.items():
            path = self._disk.directory.path / file_name
            problem = "can't be read" if isinstance(error, OSError) else "is damaged"
            text = f"{path} {problem}, so the availability of earlier days is not known: {describe_error(error)}"
            if isinstance(error, PermissionError):
                text += "; the file is kept, and counts again when the daemon's user can read it"
            self._disk.report_error(text)
            if isinstance(error, OSError):
                # If the directory is the cause, the interim file has the same error even if it does not exist.
                break

    async def _read(self, file_names: Iterable[str], run: _RunJob) -> None:
        for file_name in file_names:
            try:
                periods = await run(partial(self._disk.directory.read_availability, file_name))
            except (OSError, ValueError) as error:
                self._errors[file_name] = error
            else:
                self._add(periods)
                self._errors.pop(file_name, None)

    def copy_if_due(self, now_ms: int) -> None:
        """Add the record of the log, if ``_COPY_INTERVAL_MS`` has passed."""
        if now_ms - self._copied_ms >= _COPY_INTERVAL_MS:
            self._copied_ms = now_ms
            self._copy()

    async def save_if_due(self, now_ms: int, *, is_stopping: bool) -> None:
        """Write the record, if ``_SAVE_INTERVAL_MS`` has passed or the daemon stops. A failure is reported."""
        is_recent = self._saved_ms is not None and now_ms - self._saved_ms < _SAVE_INTERVAL_MS
        if is_recent and not is_stopping:
            return
        self._saved_ms = now_ms
        await self._read(list(self._errors), self._disk.run)
        self._copy()
        self.record.trim(self._expiry.cutoff_ms(_MIN_AGE_MS))
        if not self.record.periods:
            return
        try:
            await self._write()
        except OSError as error:
            path = self._disk.directory.path
            self._disk.report_error(f"the availability can't be saved in {path}: {describe_error(error)}")

    async def _write(self) -> None:
        """Replace the files whose periods the record has, and set damaged ones aside.

        :raises OSError: this has failed, or no file may be replaced.
        """
        directory = self._disk.directory
        damaged = [file_name for file_name, error in self._errors.items() if not isinstance(error, OSError)]
        for file_name in damaged:
            await self._disk.run(partial(directory.set_aside, file_name))
            del self._errors[file_name]
        replaceable = [file_name for file_name in _FILES if file_name not in self._errors]
        if not replaceable:
            raise OSError(f"neither {AVAILABILITY} nor {INTERIM_AVAILABILITY} can be read")
        await self._disk.run(partial(directory.write_availability, list(self.record.periods), replaceable))

    def _copy(self) -> None:
        self._add(self._of_log.record.periods)

    def _add(self, periods: Iterable[Period]) -> None:
        for period in periods:
            self.record.add(period)
