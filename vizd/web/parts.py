"""The parts of the daemon that the endpoints read, and two optional fields that many answers take from them.

A running daemon and an opened incident file each fill a ``DaemonParts``, so the same endpoints serve both.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from vizd.archive.service import Archive
from vizd.availability.fold import Availability
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Position
from vizd.folds import Settings
from vizd.incident_file.stored import StoredFolds
from vizd.incidents.fold import Incidents
from vizd.insight.fold import Insight
from vizd.messages.incidents import Stale
from vizd.messages.websocket import FileInfo
from vizd.schema.messages import schema_of
from vizd.schema.schema import MS, TRUNCATED, nullable, object_with, timestamp
from vizd.state.coverage import Coverage
from vizd.state.timeline.fold import Timeline
from vizd.storage.fold import Storage
from vizd.stream.present import Present
from vizd.verdicts.status import Statuses
from vizd.verdicts.status_history import StatusHistory
from vizd.web.admission import Admission
from vizd.web.past_states import PastStates
from vizd.web.read_slots import ReadSlots
from vizd.web.scheduling import ReadScheduler
from vizd.web.websocket.services import DaemonServices

__all__ = ["INCOMPLETE", "OUTSIDE", "STALE", "DaemonParts", "incomplete_fields"]

STALE = {"stale": schema_of(Stale, "only while the daemon stores no new events")}
"""The schema of ``DaemonParts.stale_field``, for each answer that is made from the folds."""
OUTSIDE = {
    "outside": object_with(
        {"from_ms": nullable(MS), "to_ms": nullable(MS), "stored_from_ms": MS, "stored_to_ms": MS},
        description="only if the range lies wholly outside the log: the range as it was read, and that of the log",
    )
}
"""The schema of ``DaemonParts.outside_field``, for each answer about a time range."""
INCOMPLETE = TRUNCATED | {"complete_from_ms": timestamp("only with `truncated`: data before this time is missing")}
"""The schema of ``incomplete_fields``."""


def incomplete_fields(from_ms: int, complete_from_ms: int) -> dict[str, Any]:
    """Return the fields of an answer from ``from_ms`` on that say that a limit has removed a part of it, or none."""
    if from_ms >= complete_from_ms:
        return {}
    return {"truncated": True, "complete_from_ms": complete_from_ms}


@dataclass(frozen=True, slots=True, kw_only=True)
class DaemonParts:
    """What the endpoints answer from: one log with its folds and readers, and the status of the daemon that serves it.

    The fields from ``coverage`` to ``availability`` are folds: what the daemon has computed from the log.

    :ivar read_slots: limits how many histories are read at a time.
    :ivar file_slots: limits how many incident files are made from the log at a time.
    :ivar position_text: returns a position as the text that clients use.
    :ivar wall_ms: returns the wall clock, in milliseconds since the Unix epoch.
    :ivar present: what the folds cannot know: whether their results are stale, and which silences hold now.
    :ivar health: returns the HTTP status and the body of ``/health``.
    :ivar ready: the same for ``/ready``.
    :ivar stats: returns the body of ``/api/stats``.
    :ivar metrics: returns a content type and a body: OpenMetrics if its argument is true, else Prometheus text.
    :ivar sessions: what the WebSocket clients share.
    :ivar settings: the options that an incident file stores.
    :ivar file: describes the opened file; ``None`` in a running daemon.
    :ivar stored_folds: the folds as that file stores them, which an export of it copies.
    :ivar archive: ``None``: the daemon has none.
    """

    admission: Admission
    log: ILog
    read_scheduler: ReadScheduler
    read_slots: ReadSlots
    file_slots: ReadSlots = field(default_factory=ReadSlots)
    past_states: PastStates
    position_text: Callable[[Position], str]
    wall_ms: Callable[[], int]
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
    sessions: DaemonServices
    settings: Settings
    file: FileInfo | None = None
    stored_folds: StoredFolds | None = None
    archive: Archive | None = None
    cluster_name: str | None = None

    def now_ms(self) -> int:
        """Return the wall clock, or the end of the log if that is later because the clock was set back."""
        return max(self.wall_ms(), self.log.head.end_ms or 0)

    def stale_field(self) -> dict[str, Any]:
        """Return the field ``stale`` of an answer while the log stores no new events, or else no field."""
        if self.present.stale is None:
            return {}
        return {"stale": self.present.stale}

    def outside_field(self, from_ms: int | None, to_ms: int | None) -> dict[str, Any]:
        """Return the field ``outside`` of an answer if a time range lies wholly outside the log, or else no field.

        ``None`` leaves that end of the range open.
        """
        if from_ms is None and to_ms is None:
            return {}
        now_ms = self.now_ms()
        oldest_ms = self.log.oldest_start_ms
        if oldest_ms is None:
            oldest_ms = now_ms
        is_in_future = from_ms is not None and from_ms > now_ms
        is_before_log = to_ms is not None and to_ms < oldest_ms
        if not (is_in_future or is_before_log):
            return {}
        return {"outside": {"from_ms": from_ms, "to_ms": to_ms, "stored_from_ms": oldest_ms, "stored_to_ms": now_ms}}
