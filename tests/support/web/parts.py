"""The parts of a daemon for the test of one endpoint."""

from dataclasses import fields
from typing import Any

from twisted.internet.task import Clock

from tests.support.events.decoded import draft, memory_log, updates_of
from vizd.diagnosis.incidents.present import Present
from vizd.eventlog.memory import MemoryLog
from vizd.folds import Folds, Settings
from vizd.state.newest.projection import Projection
from vizd.web.admission import Admission
from vizd.web.open_ranges import OpenRanges
from vizd.web.parts import DaemonParts
from vizd.web.read_slots import ReadSlots
from vizd.web.stream_parts import StreamParts, create_stream_parts

__all__ = ["some_parts", "stream_parts_of"]


def some_parts(admission: Admission, **parts: Any) -> DaemonParts:
    """Return these parts. By default, the log and the clock cover all times, and the daemon is not stale.

    All others are ``None``, so an endpoint that reads one of them fails.
    """
    log = memory_log()
    log.append(draft(0))
    folds = Folds(Settings(3_600_000))
    parts = {"log": log, "wall_ms": lambda: 2**64, "present": Present(folds.silences, folds.cluster)} | parts
    parts = {
        "coverage": folds.coverage,
        "availability": folds.availability,
        "file_times": (),
        "is_file_cut_off": False,
    } | parts
    parts.setdefault("silences", folds.silences)
    parts.setdefault("deliveries", folds.deliveries)
    parts.setdefault("file_slots", ReadSlots())
    parts.setdefault("open_ranges", OpenRanges(log, lambda _: None, Clock(), coalesce_ms=50))
    return DaemonParts(**{each.name: None for each in fields(DaemonParts)} | {"admission": admission} | parts)


def stream_parts_of(log: MemoryLog, projection: Projection, *, has_findings: bool, **options: Any) -> StreamParts:
    """Return the parts that serve ``log``. See ``updates_of`` and ``create_stream_parts`` for the parameters."""
    updates = updates_of(log, has_findings=has_findings)
    options.setdefault("coalesce_ms", 50)
    return create_stream_parts(
        log, projection, lambda: Projection(3_600_000), updates, admission=Admission(), **options
    )
