"""The summary that all clients receive. It is made only while a client needs it."""

from vizd.eventlog.interfaces import ILog
from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Summary

__all__ = ["LatestSummary"]

_INTERVAL_MS = 1_000
"""It changes at most this often. A large incident takes many milliseconds to summarise."""


class LatestSummary:
    """The newest summary. It can be up to a second old, in the time of the log.

    A new incident changes it at once, unless it has changed within the last second.
    """

    def __init__(self, incidents: Incidents, log: ILog) -> None:
        self._incidents = incidents
        self._log = log
        self._summary: Summary | None = None
        self._made_ms = self._changed_ms = self._seen_incidents = 0
        self._changes = 0

    def newest(self) -> Summary:
        """Return the summary."""
        now_ms = self._log.head.end_ms or 0
        if self._summary is None or self._is_outdated(now_ms):
            self._made_ms, self._seen_incidents = now_ms, self._incidents.change_count
            summary = self._incidents.summary()
            if summary != self._summary:
                self._summary, self._changed_ms = summary, now_ms
                self._changes += 1
            return summary
        return self._summary

    def _is_outdated(self, now_ms: int) -> bool:
        has_new_incident = self._incidents.change_count != self._seen_incidents
        return now_ms - (self._changed_ms if has_new_incident else self._made_ms) >= _INTERVAL_MS

    def change_count(self) -> int:
        """Return the number of the newest summary. It increases when the summary changes."""
        self.newest()
        return self._changes
