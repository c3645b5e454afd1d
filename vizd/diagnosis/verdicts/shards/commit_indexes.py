"""The recent commit indexes of a watched replica. A watcher reports one only when it changes."""

__all__ = ["FOLLOWING_INDEX_MS", "CommitIndexes", "index_at", "risen_after_ms", "with_index"]

FOLLOWING_INDEX_MS = 5_000
"""A follower that works reaches an index of its leader within this time, also if a watcher asks them in turn."""
_MAX_REPORTS = 16
"""A watcher asks once in a second. If reports arrive faster, the oldest is dropped, and a comparison is stricter."""

type CommitIndexes = tuple[tuple[int, int], ...]
"""The time of each report, and its index; the oldest first."""


def with_index(reports: CommitIndexes, index: int, now_ms: int) -> CommitIndexes:
    """Return the reports with a new one, and without those that ``index_at`` no longer needs."""
    old = [report for report in reports if report[0] <= now_ms - FOLLOWING_INDEX_MS]
    recent = reports[len(old) :]
    return (*old[-1:], *recent, (now_ms, index))[-_MAX_REPORTS:]


def index_at(reports: CommitIndexes, at_ms: int, *, process_ms: int) -> int | None:
    """Return the index at a recent time, or else the first one after it; ``None`` if the process has reported none.

    :param process_ms: when the process of the node connected. NoriKV begins at the index 0 after each restart.
    """
    of_process = [report for report in reports if report[0] >= process_ms]
    if not of_process:
        return None
    earlier = [index for reported_ms, index in of_process if reported_ms <= at_ms]
    return earlier[-1] if earlier else of_process[0][1]


def risen_after_ms(reports: CommitIndexes, now_ms: int, *, polled_since_ms: int) -> int:
    """Return a time after which the index has risen, if its last report is recent and shows a rise; else 0.

    :param polled_since_ms: since when the node has answered its watcher without a break.
    """
    if len(reports) < 2:
        return 0
    (earlier_ms, earlier_index), (last_ms, last_index) = reports[-2:]
    if last_index <= earlier_index or now_ms - last_ms > FOLLOWING_INDEX_MS:
        return 0
    # The first answer after a break can show a rise from before it.
    if earlier_ms < polled_since_ms:
        return earlier_ms
    return max(earlier_ms, last_ms - FOLLOWING_INDEX_MS)
