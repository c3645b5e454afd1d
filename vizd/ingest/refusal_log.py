"""Counts refused gRPC calls by reason, and logs them.

``RefusalCounter`` counts them in the gRPC thread. It passes the counts in batches to ``RefusalLog`` in the reactor's
thread, which adds them to the daemon's statistics and writes the log line.
"""

from collections import Counter
from collections.abc import Callable

from twisted.logger import Logger

__all__ = ["RefusalCounter", "RefusalLog"]

_logger = Logger("vizd.turned_away")

REPORT_INTERVAL_S = 1.0
"""A flood of refused calls wakes the reactor only this often."""
LOG_INTERVAL_S = 60.0
"""Minimum time between two log lines. A node with an invalid token tries again every few seconds."""


class RefusalCounter:
    """Counts refused calls in the gRPC thread."""

    def __init__(self, call_later: Callable[..., object], report: Callable[[Counter[str], str], object]) -> None:
        """
        :param call_later: ``call_later`` of the thread's event loop.
        :param report: called with the counts by reason, and the address of the last refused call.
        """
        self._call_later = call_later
        self._report = report
        self._counts: Counter[str] = Counter()
        self._last_peer = ""

    def count_refusal(self, reason: str, peer: str) -> None:
        """Count a refused call.

        :param reason: one of the constants of ``access``, such as ``INVALID_TOKEN``.
        :param peer: the address of the peer, for the log.
        """
        # The first refusal after a report schedules the next report.
        if not self._counts:
            self._call_later(REPORT_INTERVAL_S, self.report_counts)
        self._counts[reason] += 1
        self._last_peer = peer

    def report_counts(self) -> None:
        """Pass on the current counts, if there are any."""
        if not self._counts:
            return
        # The other thread keeps the counter, so this one needs a new one.
        counts = self._counts
        self._counts = Counter()
        self._report(counts, self._last_peer)


class RefusalLog:
    """Collects and logs the counts in the reactor's thread."""

    def __init__(self, refusals: Counter[str], monotonic: Callable[[], float]) -> None:
        """
        :param refusals: all refusals of the daemon by reason, including those of HTTP; the counts are added to it.
        :param monotonic: a monotonic clock, in seconds.
        """
        self._refusals = refusals
        self._monotonic = monotonic
        self._unlogged: Counter[str] = Counter()
        self._logged_s = float("-inf")

    def add_counts(self, counts: Counter[str], last_peer: str) -> None:
        """Add counts, and log them if the last log line is old enough. Otherwise a later call logs them with its own.

        :param last_peer: the address of the last refused call.
        """
        self._refusals.update(counts)
        self._unlogged.update(counts)
        if self._monotonic() - self._logged_s < LOG_INTERVAL_S:
            return
        self._logged_s = self._monotonic()
        reasons = ", ".join(f"{reason} {count}" for reason, count in sorted(self._unlogged.items()))
        _logger.warn(
            "refused gRPC calls since the last report: {count} ({reasons}), the last one from {last}",
            count=self._unlogged.total(),
            reasons=reasons,
            last=last_peer,
        )
        self._unlogged.clear()
