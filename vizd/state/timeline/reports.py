"""A report: what the disk probe and the counters of one node have sent in one period of the timeline."""

from collections.abc import Iterable

import msgspec

__all__ = ["Report", "merge_reports", "sum_of_reports"]


class Report(msgspec.Struct, array_like=True):
    """Keyframes store the fields by position. ``None``: nothing was reported.

    :ivar space: by the newest probe that knew them: the free bytes, the total bytes, and the seconds until it is full.
    :ivar probe_ms: the longest probe, including those that have failed or not yet returned.
    :ivar reads: those that have begun in all engines of the node; ``writes`` likewise.
    """

    space: tuple[int, int, int | None] | None = None
    probe_ms: int | None = None
    reads: int = 0
    writes: int = 0


def sum_of_reports(records: Iterable[bytes]) -> Report:
    """Return the sum of packed reports, which are in the order of time."""
    total = Report()
    for record in records:
        report = msgspec.msgpack.decode(record, type=Report)
        total.space = report.space or total.space
        if report.probe_ms is not None:
            total.probe_ms = max(report.probe_ms, total.probe_ms or 0)
        total.reads += report.reads
        total.writes += report.writes
    return total


def merge_reports(records: Iterable[bytes]) -> bytes:
    """Merge several packed reports into one."""
    return msgspec.msgpack.encode(sum_of_reports(records))
