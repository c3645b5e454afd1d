"""A series of failed writes on one node: when it starts, when it counts as lasting, and when successes end it.

In this module, a *report* is the content of one Requests event, and has nothing to do with Swim.
"""

from itertools import pairwise

import msgspec
from msgspec.structs import replace

__all__ = [
    "ERROR_MEMORY_MS",
    "FAILED",
    "MAX_REPORTS",
    "NOT_LEADER",
    "RECOVERED_MS",
    "UNANSWERED",
    "Failures",
    "WriteReport",
    "continue_series",
]

# The outcomes of a write that has not succeeded.
FAILED = "failed"
UNANSWERED = "unanswered"
NOT_LEADER = "not-leader"

_FAILING_PERCENT = 10
"""A series starts only if at least this share of the writes fails. The limit is low because a client sends nothing
while it waits for a timeout: in a recording, only 20 % of the writes failed while half of the shards took none."""
_STRAY_FAILURE_RATIO = 100
"""The failures in a report are stray ones if it has more than this many successes for each of them."""
_MIN_REPORTS = 3
"""A series counts as lasting only with this many reports of failures, however far apart they are."""
_MIN_DURATION_MS = 5_000
"""A series counts as lasting only after this time. An ordinary election can cause a shorter one."""
_MIN_UNANSWERED_MS = 10_000
"""The same if its writes only have no outcome, because the next success would show that this is harmless."""
ERROR_MEMORY_MS = 300_000
"""Errors that follow each other within this time can be one problem. At night, writes are minutes apart."""
_ENOUGH_WRITES = 20
"""Fewer writes say little about the share of errors. A series with errors keeps older reports until it has so many."""
RECOVERED_MS = 7_000
"""A series ends after only successes for this time. A client with a timeout of 5 s would have failed again by then."""
_MIN_RECOVERED_MS = 3_000
"""A series whose failures have followed each other closely ends sooner, but not before this time."""
_KEPT_MS = 20_000
"""A series keeps its reports for this time. The share of unsuccessful writes is computed from them."""
MAX_REPORTS = 40
"""At most this many reports are kept beside the newest. A watcher, which sends one a second, stays below that."""


class WriteReport(msgspec.Struct, array_like=True, frozen=True):
    """The numbers of writes in one Requests event, by outcome. ``at_ms`` is when the event reached the log."""

    at_ms: int
    succeeded: int
    failed: int
    unanswered: int
    not_leader: int

    @property
    def unsuccessful(self) -> int:
        """The number of writes that have not succeeded."""
        return self.failed + self.unanswered + self.not_leader


class Failures(msgspec.Struct, array_like=True, frozen=True):
    """A series of reports with failed writes.

    :ivar since_ms: the time of the first report with failures.
    :ivar last_ms: the time of the last report with failures.
    :ivar count: the number of reports with failures.
    :ivar succeeding_ms: since when writes have only succeeded; ``None`` if none has since the last failure.
    :ivar reports: the recent reports, also those without failures. Their ``not_leader`` counts only
        the writes that no other node can have served.
    :ivar is_explained: at the last failure, a shard of the node lacked a leader or a majority.
    :ivar blocked_ms: when a write last had no outcome while none succeeded in the cluster.
    """

    since_ms: int
    last_ms: int
    count: int = 0
    succeeding_ms: int | None = None
    reports: tuple[WriteReport, ...] = ()
    is_explained: bool = False
    blocked_ms: int = 0

    @property
    def has_own_errors(self) -> bool:
        """Whether writes have ended with errors that no outage explains. Only successes disprove these."""
        return not self.is_explained and any(report.failed for report in self.reports)

    @property
    def is_only_unanswered(self) -> bool:
        """Whether all its failures are writes without an outcome."""
        return not any(report.failed or report.not_leader for report in self.reports)

    @property
    def duration_ms(self) -> int:
        """The time from the first failure to the last one."""
        return self.last_ms - self.since_ms

    @property
    def percent(self) -> int:
        """The share of the writes in ``reports`` that have not succeeded."""
        return self._percent_of(sum(report.unsuccessful for report in self.reports))

    @property
    def outcome(self) -> str:
        """The most common outcome of the unsuccessful writes: ``FAILED``, ``UNANSWERED`` or ``NOT_LEADER``."""
        counts = self._count_outcomes()
        return max(counts, key=lambda outcome: counts[outcome])

    @property
    def outcome_percent(self) -> int:
        """The share of the writes in ``reports`` that had this ``outcome``."""
        return self._percent_of(max(self._count_outcomes().values()))

    def _percent_of(self, write_count: int) -> int:
        total = sum(report.unsuccessful + report.succeeded for report in self.reports)
        return 100 * write_count // max(1, total)

    def _count_outcomes(self) -> dict[str, int]:
        return {
            FAILED: sum(report.failed for report in self.reports),
            UNANSWERED: sum(report.unanswered for report in self.reports),
            NOT_LEADER: sum(report.not_leader for report in self.reports),
        }

    def has_recovered(self, now_ms: int) -> bool:
        """Return whether writes have only succeeded for twice the longest pause between failures, within limits."""
        if self.succeeding_ms is None:
            return False
        successes = sum(report.succeeded for report in self.reports if report.at_ms > self.last_ms)
        may_be_chance = self.has_own_errors and successes < _ENOUGH_WRITES
        needed_ms = ERROR_MEMORY_MS if may_be_chance else RECOVERED_MS
        times_ms = [report.at_ms for report in self.reports if report.unsuccessful]
        if self.is_lasting and len(times_ms) >= _MIN_REPORTS:
            longest_ms = max(later_ms - earlier_ms for earlier_ms, later_ms in pairwise(times_ms))
            needed_ms = min(max(_MIN_RECOVERED_MS, 2 * longest_ms), needed_ms)
        return now_ms - self.succeeding_ms >= needed_ms

    @property
    def is_lasting(self) -> bool:
        """Whether the series is too long for an election, and has more than a few stray failures."""
        needed_ms = _MIN_UNANSWERED_MS if self.is_only_unanswered else _MIN_DURATION_MS
        return self.count >= _MIN_REPORTS and self.duration_ms >= needed_ms


def continue_series(failures: Failures | None, report: WriteReport) -> Failures | None:
    """Return a series of failures after the next report; ``None`` if there is none, or it has ended."""
    # A report without writes shows nothing.
    if not report.unsuccessful and not report.succeeded:
        return failures
    if failures is None:
        if not report.unsuccessful:
            return None
        failures = Failures(since_ms=report.at_ms, last_ms=report.at_ms)
    continued = _with_report(failures, report)
    return None if _has_ended(continued, was_lasting=failures.is_lasting) else continued


def _with_report(failures: Failures, report: WriteReport) -> Failures:
    """Return a series with one more report, and without those that are too old."""
    needed_writes = _ENOUGH_WRITES if failures.has_own_errors else 0
    kept: list[WriteReport] = []
    for earlier in reversed(failures.reports[-MAX_REPORTS:]):
        if report.at_ms - earlier.at_ms >= _KEPT_MS and needed_writes <= 0:
            break
        kept.append(earlier)
        needed_writes -= earlier.succeeded + earlier.unsuccessful
    reports = (*reversed(kept), report)
    if report.unsuccessful:
        return replace(failures, reports=reports, last_ms=report.at_ms, count=failures.count + 1, succeeding_ms=None)
    if failures.succeeding_ms is None:
        return replace(failures, reports=reports, succeeding_ms=report.at_ms)
    return replace(failures, reports=reports)


def _has_ended(failures: Failures, *, was_lasting: bool) -> bool:
    """Return whether the newest report of a series ends it.

    :param was_lasting: ``Failures.is_lasting`` before that report.
    """
    report = failures.reports[-1]
    if failures.has_recovered(report.at_ms):
        return True
    if report.unsuccessful and not was_lasting:
        # Stray failures must not prolong a series that a short burst has started.
        are_stray = _STRAY_FAILURE_RATIO * report.unsuccessful < report.succeeded
        return are_stray or failures.percent < _FAILING_PERCENT
    # Half the limit, so that a series does not end and start again and again at a share near it.
    return failures.percent < _FAILING_PERCENT // 2
