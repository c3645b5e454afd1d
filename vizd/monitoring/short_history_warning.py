"""Logs when the log of events keeps less history than configured."""

from twisted.logger import Logger

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window

__all__ = ["ShortHistoryWarning"]

_logger = Logger("vizd.retention")


class ShortHistoryWarning:
    """A listener of the log. It logs when the limit in bytes begins to shorten the history, and when this has ended."""

    def __init__(self, log: ILog, configured_minutes: int) -> None:
        """
        :param configured_minutes: ``--buffer-minutes``.
        """
        self._event_log = log
        self._configured_minutes = configured_minutes
        self._was_shortened = False

    def __call__(self, _: Window) -> None:
        """See ``ILog.listen``."""
        if self._event_log.is_trimmed_by_size == self._was_shortened:
            return
        self._was_shortened = self._event_log.is_trimmed_by_size
        minutes = self._event_log.retention_ms / 60_000
        if self._was_shortened:
            _logger.warn(
                "the log keeps {minutes:.1f} minutes instead of {asked}, because it is full: increase --buffer-mb,"
                " or free space on its disk",
                minutes=minutes,
                asked=self._configured_minutes,
            )
        else:
            _logger.info("the log keeps {minutes:.1f} minutes again", minutes=minutes)
