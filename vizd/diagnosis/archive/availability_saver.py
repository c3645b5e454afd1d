"""Keeps the record of availability, which says when all shards took writes, for longer than the log does."""

from collections.abc import Iterable
from functools import partial

from vizd.diagnosis.archive.directory import describe_error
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

    async def load(self) -> None:
        """Read the saved record, and add that of the log. A file that can't be read is reported."""
        try:
            self._add(await self._disk.run_at_start(self._disk.directory.read_availability))
        except ValueError as error:
            self._disk.report_error(str(error))
        self._copy()

    async def read_again(self) -> None:
        """Add what another daemon has saved.

        :raises ValueError: the file is damaged or can't be read.
        """
        self._add(await self._disk.run(self._disk.directory.read_availability))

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
        self._copy()
        self.record.trim(self._expiry.cutoff_ms(_MIN_AGE_MS))
        if not self.record.periods:
            return
        try:
            await self._disk.run(partial(self._disk.directory.write_availability, list(self.record.periods)))
        except OSError as error:
            path = self._disk.directory.path
            self._disk.report_error(f"the availability can't be saved in {path}: {describe_error(error)}")

    def _copy(self) -> None:
        self._add(self._of_log.record.periods)

    def _add(self, periods: Iterable[Period]) -> None:
        for period in periods:
            self.record.add(period)
