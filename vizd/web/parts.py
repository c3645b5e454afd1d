"""The parts of the daemon that the endpoints read, and optional fields that many answers take from them.

A running daemon and an opened incident file each fill a ``DaemonParts``, so the same endpoints serve both.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from vizd.diagnosis.archive.service import Archive
from vizd.diagnosis.availability.fold import Availability
from vizd.diagnosis.engines.fold import Storage
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.verdicts.status import Statuses
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.eventlog.window import Position
from vizd.folds import Settings
from vizd.incident_file.stored import StoredFolds
from vizd.messages.incidents import Stale
from vizd.schema.messages import schema_of
from vizd.schema.schema import TRUNCATED, timestamp
from vizd.state.coverage import Coverage
from vizd.state.timeline.fold import Timeline
from vizd.web.read_slots import ReadSlots
from vizd.web.stream_parts import StreamParts

__all__ = ["INCOMPLETE", "STALE", "DaemonParts", "incomplete_fields"]

STALE = {"stale": schema_of(Stale, "only while the daemon stores no new events")}
"""The schema of ``DaemonParts.stale_field``, for each answer that is made from the folds."""
INCOMPLETE = TRUNCATED | {"complete_from_ms": timestamp("only with `truncated`: data before this time is missing")}
"""The schema of ``incomplete_fields``."""


def incomplete_fields(from_ms: int, complete_from_ms: int) -> dict[str, Any]:
    """Return the fields of an answer from ``from_ms`` on that say that a limit has removed a part of it, or none."""
    if from_ms >= complete_from_ms:
        return {}
    return {"truncated": True, "complete_from_ms": complete_from_ms}


@dataclass(frozen=True, slots=True, kw_only=True)
class DaemonParts(StreamParts):
    """What the endpoints answer from: the stream's parts, the folds, and the status of the daemon.

    The fields from ``coverage`` to ``availability`` are folds: what the daemon has computed from the log.

    :ivar file_slots: limits how many incident files are made from the log at a time.
    :ivar position_text: returns a position as the text that clients use.
    :ivar present: what the folds cannot know: whether their results are stale, and which silences hold now.
    :ivar health: returns the HTTP status and the body of ``/health``.
    :ivar ready: the same for ``/ready``.
    :ivar stats: returns the body of ``/api/stats``.
    :ivar metrics: returns a content type and a body: OpenMetrics if its argument is true, else Prometheus text.
    :ivar settings: the options that an incident file stores.
    :ivar stored_folds: the folds as that file stores them, which an export of it copies.
    :ivar archive: ``None``: the daemon has none.
    """

    file_slots: ReadSlots = field(default_factory=ReadSlots)
    position_text: Callable[[Position], str]
    coverage: Coverage
    timeline: Timeline
    statuses: Statuses
    status_history: StatusHistory
    storage: Storage
    insight: Insight
    incidents: Incidents
    availability: Availability
    present: Present
    health: Callable[[], tuple[int, dict[str, Any]]]
    ready: Callable[[], tuple[int, dict[str, Any]]]
    stats: Callable[[], dict[str, Any]]
    metrics: Callable[[bool], tuple[str, bytes]]
    settings: Settings
    stored_folds: StoredFolds | None = None
    archive: Archive | None = None
    cluster_name: str | None = None

    def at_field(self, requested_ms: int | None) -> dict[str, Any]:
        """Return the field ``at_ms`` of an answer from the folds about a requested time; without one, no field."""
        if requested_ms is None:
            return {}
        known_until_ms = self.log.head.end_ms or self.now_ms()
        return {"at_ms": min(requested_ms, known_until_ms)}

    def stale_field(self) -> dict[str, Any]:
        """Return the field ``stale`` of an answer while the log stores no new events, or else no field."""
        if self.present.stale is None:
            return {}
        return {"stale": self.present.stale}
