"""The parts of the daemon that the endpoints read.

A running daemon and an opened incident file each fill a ``DaemonParts``, so the same endpoints serve both.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from vizd.actions.all_actions import Actions
from vizd.diagnosis.archive.service import Archive
from vizd.diagnosis.availability.fold import Availability
from vizd.diagnosis.deliveries.fold import Deliveries
from vizd.diagnosis.engines.fold import Storage
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.diagnosis.verdicts.status import Statuses
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.eventlog.window import Position
from vizd.events.selection import IdSelection
from vizd.folds import Folds, Settings
from vizd.incident_file.stored import StoredFolds
from vizd.messages.daemon import Health, Ready, Stats
from vizd.state.coverage import Coverage
from vizd.state.silences import Silences
from vizd.state.timeline.fold import Timeline
from vizd.web.answer_limits import AnswerLimits
from vizd.web.read_slots import ReadSlots
from vizd.web.stream_parts import StreamParts

__all__ = ["DaemonParts"]


@dataclass(frozen=True, slots=True, kw_only=True)
class DaemonParts(StreamParts):
    """What the endpoints answer from: the stream's parts, the folds, and the status of the daemon.

    The fields from ``coverage`` to ``availability`` are folds: what the daemon has computed from the log.

    :ivar file_slots: limits how many incident files are made from the log at a time.
    :ivar position_text: returns a position as the text that clients use.
    :ivar present: what the folds cannot know: whether their results are stale, and which silences hold now.
    :ivar ask_about_stops: calls a function with the answers about stopping nodes, as soon as there are some.
    :ivar health: returns the HTTP status and the body of ``/health``.
    :ivar ready: the same for ``/ready``.
    :ivar stats: returns the body of ``/api/stats``.
    :ivar metrics: returns a content type and a body: OpenMetrics if its argument is true, else Prometheus text.
    :ivar settings: the options that an incident file stores.
    :ivar past_folds: ``Folds.past``.
    :ivar stored_folds: the folds as that file stores them.
    :ivar file_times: that of ``AnswerLimits``.
    :ivar is_file_cut_off: the last windows of that file are missing.
    :ivar archive: ``None``: the daemon has none.
    :ivar actions: what operators can do; ``None`` for a file.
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
    silences: Silences
    deliveries: Deliveries
    availability: Availability
    present: Present
    ask_about_stops: Callable[[Callable[[StopAnswers], None]], None]
    health: Callable[[], tuple[int, Health]]
    ready: Callable[[], tuple[int, Ready]]
    stats: Callable[[], Stats]
    metrics: Callable[[bool], tuple[str, bytes]]
    settings: Settings
    past_folds: Callable[[Position, tuple[int, int]], Folds]
    stored_folds: StoredFolds | None = None
    file_times: Sequence[tuple[int, int]] = ()
    is_file_cut_off: bool = False
    archive: Archive | None = None
    actions: Actions | None = None
    cluster_name: str | None = None

    @property
    def limits(self) -> AnswerLimits:
        """Makes the fields that say what an answer does not know."""
        return AnswerLimits(self, self.present, self.coverage, self.availability, self.file_times)

    def missing_fields(self, from_ms: int | None, to_ms: int | None, nodes: IdSelection) -> dict[str, Any]:
        return self.limits.missing_fields(from_ms, to_ms, nodes)
