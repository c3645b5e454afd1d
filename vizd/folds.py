"""All folds over the log, such as the state, the verdicts and the incidents.

A fold is an object that processes each window of the log in order, and computes something from them. A keyframe is the
saved content of the folds at one position, in named parts. After it has been restored, only the windows after it have
to be folded.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Protocol

import msgspec
from twisted.logger import Logger

from vizd.diagnosis.availability.fold import Availability
from vizd.diagnosis.deliveries.fold import DELIVERIES_PART, Deliveries
from vizd.diagnosis.engines.fold import STORAGE_PART, Storage
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.findings.rules.shard_writes import ShardWithoutLeader
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.incidents.fold import CLOSES_AFTER_MS, Incidents
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.window import Position, Window
from vizd.legacy import incidents_v1, insight_v1, silences_v1, tables_v1
from vizd.legacy.contests_of_rule import with_contests
from vizd.legacy.running_compactions import with_open_spans
from vizd.legacy.time_at_risk import with_recurrences
from vizd.state.coverage import Coverage
from vizd.state.newest.keyframe import encode_view, restore_projection
from vizd.state.newest.projection import Projection
from vizd.state.packed_history import TimeRange
from vizd.state.silences import SILENCES_PART, Silences
from vizd.state.stored_publishers import StoredPublishers
from vizd.state.timeline import keyframe as timeline_keyframe
from vizd.state.timeline.fold import Timeline

__all__ = ["PART_RETENTION_MS", "Folds", "Settings"]

_logger = Logger("vizd.folds")


_PartReader = Callable[[str], Iterable[bytes]]
"""Returns the pieces of the part with this name."""

_COVERAGE = "coverage"
_TIMELINE = timeline_keyframe.TIMELINE_PART
_INSIGHT = "insight"
_INCIDENTS = "incidents"
_PUBLISHERS = "positions"
"""Stored keyframes have this name for the part, so it cannot change."""
_AVAILABILITY = "availability"

PART_RETENTION_MS: Mapping[str, int | None] = {
    STATE: None,
    _COVERAGE: 0,
    _TIMELINE: 0,
    _INSIGHT: 0,
    _INCIDENTS: 0,
    _PUBLISHERS: 0,
    SILENCES_PART: 0,
    _AVAILABILITY: 0,
    STORAGE_PART: 0,
    DELIVERIES_PART: 0,
    **timeline_keyframe.RECORD_PARTS,
}
"""How long the log keeps each part of a keyframe.

- ``None``: as long as it has the windows after the keyframe.
- 0: until the next keyframe is complete.
- Otherwise: for this many milliseconds after the time of the keyframe. Such parts of several keyframes are restored
  together.
"""


class Settings(msgspec.Struct, frozen=True):
    """The options of the daemon that its answers depend on. An incident file stores them.

    :ivar max_age_ms: the maximum age of the log; gauges expire after it, too.
    :ivar incident_end_ms: an incident ends when its problems have been over for this time.
    :ivar thresholds: those of the rules and the verdicts.
    :ivar coalesce_ms: the length of a window.
    """

    max_age_ms: int = 3_600_000
    incident_end_ms: int = CLOSES_AFTER_MS
    thresholds: Thresholds = Thresholds()
    coalesce_ms: int = 50


class Fold(Protocol):
    """Computes something from the windows of a log."""

    def fold(self, window: Window) -> None:
        """Process the next window."""


class _History(Protocol):
    """What a fold remembers of the past."""

    def trim(self, before_ms: int, /) -> None:
        """Remove what is older than this time."""


class Folds:
    """All folds over one log.

    :ivar settings: the options of the daemon that writes the log.
    :ivar projection: the newest event of each key.
    :ivar coverage: when events of a node are missing.
    :ivar timeline: counts and measurements of each second.
    :ivar cluster: the verdicts about nodes and shards.
    :ivar storage: what the storage engines did.
    :ivar insight: the findings.
    :ivar incidents: the findings that belong together, as incidents.
    :ivar availability: when all shards took writes.
    :ivar publishers: which events of each publisher are stored, for one that reconnects after a restart.
    :ivar silences: the silences of operators.
    :ivar deliveries: what has become of the notifications.
    :ivar failed_ms: the end of the last window that a fold could not process; ``None``: there was none.
    :ivar lacks_state: the folds have started in the middle of the log, without its state or its verdicts.
    """

    def __init__(self, settings: Settings) -> None:
        thresholds = settings.thresholds
        self.settings = settings
        self.failed_ms: int | None = None
        self.lacks_state = False
        self.projection = self.new_projection()
        self.coverage = Coverage()
        self.timeline = Timeline(self.coverage, is_member=self._is_member, disk_lasts_s=self._disk_lasts_s)
        self.cluster = Cluster(
            self.coverage,
            self.timeline,
            election_ms=ShardWithoutLeader.values_in(thresholds)["after_s"] * 1_000,
            forget_after_ms=thresholds.forget_after_ms,
            replication_factor=thresholds.replication_factor,
        )
        self.storage = Storage(self.cluster)
        self.insight = Insight(self.cluster, thresholds)
        self.silences = Silences(lambda: self.cluster.has_forgotten_simulation)
        self.incidents = Incidents(self.cluster, self.insight, self.silences, settings.incident_end_ms)
        self.availability = Availability(self.cluster.time, self.cluster.statuses, self.incidents)
        self.publishers = StoredPublishers()
        self.deliveries = Deliveries(self.incidents)

    def _is_member(self, node: int) -> bool:
        return node in self.cluster.members

    def _disk_lasts_s(self, node: int, second: int) -> int | None:
        space = self.cluster.shards.disks.probes.free_space(node)
        return space.lasts_s if space else None

    def new_projection(self) -> Projection:
        """Return an empty projection, to fold windows into it again."""
        return Projection(self.settings.max_age_ms)

    @property
    def in_order(self) -> tuple[Fold, ...]:
        """All folds, each after those that it reads."""
        return (
            self.projection,
            self.coverage,
            self.timeline,
            self.cluster,
            self.silences,
            self.storage,
            self.insight,
            self.incidents,
            self.availability,
            self.publishers,
            self.deliveries,
        )

    @property
    def _histories(self) -> tuple[_History, ...]:
        return (
            self.coverage,
            self.timeline,
            self.cluster,
            self.storage,
            self.insight,
            self.incidents,
            self.silences,
            self.availability.record,
            self.deliveries,
        )

    def fold(self, window: Window, oldest_ms: int | None) -> None:
        """Fold the next window. Windows before it may be missing if the log could not read them.

        An error in a fold must not keep the daemon from storing events. So it is only logged, and sets ``failed_ms``.

        :param oldest_ms: the start of the oldest window that the log still has. The folds then drop what is older.
            ``None``: they drop nothing.
        """
        follows_missing_windows = 0 < self.projection.position.seq < window.seq - 1
        if follows_missing_windows:
            try:
                self._skip_to(window)
            except Exception:
                self.failed_ms = window.end_ms
                _logger.failure("the folds could not skip the missing windows before {window}", window=window)
        for fold in self.in_order:
            try:
                fold.fold(window)
            except Exception:
                self.failed_ms = window.end_ms
                _logger.failure("{fold} could not fold {window}", fold=type(fold).__name__, window=window)
        if oldest_ms is not None and not self.try_to_trim(oldest_ms):
            self.failed_ms = window.end_ms

    def fold_initial_state(self, window: Window) -> None:
        """Fold a first window that stands for the state at the start of an incident file."""
        # The nodes only seem to connect in this window, so that does not outdate the reports about them.
        with self.cluster.swim_events.taken_as_current():
            self.fold(window, oldest_ms=None)

    def _skip_to(self, window: Window) -> None:
        """Note that the windows between the last one and this one could not be read."""
        events_before = window.position.total_events - sum(window.counts)
        # The end of the missing windows is not known, so the time stays that of the last one that was read.
        before_window = Position(window.seq - 1, events_before, self.projection.position.end_ms)
        self.projection.skip_unreadable(before_window)
        self.coverage.skip_unreadable(window.start_ms)

    def trim(self, oldest_ms: int) -> None:
        """Remove what is older than the oldest window of the log. An error in a fold is raised."""
        for history in self._histories:
            history.trim(oldest_ms)

    def try_to_trim(self, oldest_ms: int) -> bool:
        """Like ``trim``, but log an error and continue with the next fold. Return whether all were trimmed."""
        are_all_trimmed = True
        for history in self._histories:
            try:
                history.trim(oldest_ms)
            except Exception:
                are_all_trimmed = False
                _logger.failure("{fold} could not be trimmed", fold=type(history).__name__)
        return are_all_trimmed

    def subscribe_to(self, log: ILog) -> None:
        """Fold each window that is appended to ``log`` from now on."""
        log.listen(lambda window: self.fold(window, log.oldest_start_ms))

    # Making keyframes.

    def state_pieces(self) -> Iterable[bytes]:
        """Return the pieces of the current state. A log in memory, which ends with the daemon, needs no other part."""
        return _logging_errors(encode_view(self.projection.view()))

    def keyframe_parts(self, *, whole: bool = False) -> Iterator[tuple[str, bytes]]:
        """Return the pieces of all folds as they are now, each with the name of its part, see ``PART_RETENTION_MS``.

        They can be read while further windows are folded. The log must store all of them or none. If it stores none,
        some seconds of the timeline are missing after a restart, because the next keyframe does not repeat them.

        :param whole: the keyframe must not depend on others, so it repeats what they contain.
        """
        # All folds are asked now, and not when their pieces are read, so that the parts are of the same position.
        pieces_by_part = {
            STATE: encode_view(self.projection.view()),
            _COVERAGE: self.coverage.keyframe(),
            _INSIGHT: self.insight.keyframe(),
            _INCIDENTS: self.incidents.keyframe(),
            _PUBLISHERS: self.publishers.keyframe(),
            SILENCES_PART: self.silences.keyframe(),
            _AVAILABILITY: self.availability.keyframe(),
            STORAGE_PART: self.storage.keyframe(),
            DELIVERIES_PART: self.deliveries.keyframe(),
            **self.timeline.keyframe(whole=whole),
        }
        return _logging_errors((part, piece) for part, pieces in pieces_by_part.items() for piece in pieces)

    def past(self, position: Position, time_range: TimeRange) -> Folds:
        """Return new folds with what these knew at an earlier position, for an incident file that ends there.

        They get only the histories, and none of the evidence, which is about the present. No window may be folded.

        :param time_range: from the start of the file to the time of the log at ``position``.
        """
        past = Folds(self.settings)
        past.coverage.take_past(self.coverage, time_range[1], self.cluster.history.names_at(time_range[1]))
        past.cluster.take_past(self.cluster, position, time_range)
        past.silences.take_past(self.silences, time_range[1])
        past.storage.take_past(self.storage, time_range)
        past.insight.take_past(self.insight, position, time_range)
        past.incidents.take_past(self.incidents, time_range)
        return past

    # Restoring keyframes.

    def restore(
        self, position: Position, newest: _PartReader, history: Callable[[str], Iterable[Iterable[bytes]]]
    ) -> None:
        """Restore a keyframe. Call it before the first window is folded and before the projection is used.

        A part that cannot be read is empty at ``position``, and this is logged. It can set ``lacks_state``.

        :param position: the position of the keyframe.
        :param newest: returns the pieces of a part; they raise ``ValueError`` if they cannot be read. The keyframe of
            an older daemon may not have all parts. Then there are no pieces. For the incidents, the silences, the
            availability, the storage and the deliveries, ``newest`` may raise ``LookupError`` instead.
        :param history: returns the pieces of a part for each keyframe up to this one that is still kept, the oldest
            first.
        """
        try_part = partial(_try_to_restore, position)
        if not try_part(STATE, lambda: self._restore_projection(newest)):
            self._start_without_state(position)
        try_part(_COVERAGE, lambda: self.coverage.restore(newest(_COVERAGE)))
        try_part(_TIMELINE, lambda: self.timeline.restore(newest(_TIMELINE)))
        if not try_part(_INSIGHT, lambda: self._restore_insight(newest)):
            self.lacks_state = True
        try_part(_PUBLISHERS, lambda: self.publishers.restore(newest(_PUBLISHERS)))
        try_part(SILENCES_PART, lambda: self._restore_silences(newest, position))
        try_part(_AVAILABILITY, lambda: self.availability.restore(_optional_part(newest, _AVAILABILITY)))
        try_part(STORAGE_PART, lambda: self.storage.restore(_optional_part(newest, STORAGE_PART), position.end_ms or 0))
        try_part(DELIVERIES_PART, lambda: self.deliveries.restore(_optional_part(newest, DELIVERIES_PART)))
        for part in timeline_keyframe.RECORD_PARTS:
            for pieces in history(part):
                try_part(part, partial(self.timeline.restore_history, part, pieces))
        # Last, because incidents are made from the findings and the timeline if the keyframe has none, or damaged ones.
        if not try_part(_INCIDENTS, lambda: self._restore_incidents(newest)):
            self.incidents.restore(())

    def start_without_keyframe(self, position: Position) -> None:
        """Start empty at the oldest position of a trimmed log, instead of ``restore``, and log a warning."""
        _logger.warn(
            "the log has no usable keyframe, and its windows up to {seq} are deleted: this daemon does not know the"
            " silences, verdicts and open incidents of that time; it asks each node that connects to restate",
            seq=position.seq,
        )
        self._start_without_state(position)
        self.storage.restore((), position.end_ms or 0)
        self.incidents.restore(())

    def _start_without_state(self, position: Position) -> None:
        self.lacks_state = True
        # The old projection may be half restored. The new one tells its readers that it lacks events.
        self.projection = self.new_projection()
        self.projection.restore_position(
            position, position.end_ms or 0, is_permanently_truncated=True, newest_missing_gauge_ms=None
        )

    def _restore_projection(self, newest: _PartReader) -> None:
        # ``restore_projection`` works in steps, for callers that must not block. Here all steps run at once.
        for _ in restore_projection(self.projection, newest(STATE)):
            pass

    def _restore_insight(self, newest: _PartReader) -> None:
        pieces = list(newest(_INSIGHT))
        if insight_v1.codec.has_version(pieces):
            stored = insight_v1.read_insight(pieces, incident_pieces=partial(_optional_part, newest, _INCIDENTS))
            self.insight.restore_converted(with_open_spans(stored))
        else:
            self.insight.restore(
                pieces, upgrade=lambda stored: with_contests(with_recurrences(with_open_spans(stored)))
            )

    def _restore_silences(self, newest: _PartReader, position: Position) -> None:
        pieces = list(_optional_part(newest, SILENCES_PART))
        if silences_v1.codec.has_version(pieces):
            self.silences.restore_converted(silences_v1.read_silences(pieces), position.end_ms or 0)
        else:
            self.silences.restore(pieces)

    def _restore_incidents(self, newest: _PartReader) -> None:
        pieces = list(_optional_part(newest, _INCIDENTS))
        if tables_v1.incidents_codec.has_version(pieces):
            self.incidents.restore_converted(incidents_v1.read_incidents(pieces, self.cluster))
        else:
            self.incidents.restore(pieces)


def _logging_errors[T](pieces: Iterable[T]) -> Iterator[T]:
    """Yield the pieces of a keyframe. An error is logged here, because the log continues without that keyframe."""
    try:
        yield from pieces
    except Exception:
        _logger.failure("a keyframe could not be created; a restart has to read more of the log")
        raise


def _try_to_restore(position: Position, part: str, restore: Callable[[], None]) -> bool:
    """Call ``restore``, and return whether it could read the part. If not, log a warning."""
    try:
        restore()
    except ValueError as error:
        _logger.warn(
            "the part {part} of the keyframe before window {seq} can't be read, so it is empty there: {why}",
            part=part,
            seq=position.seq + 1,
            why=error,
        )
        return False
    return True


def _optional_part(newest: _PartReader, part: str) -> Iterable[bytes]:
    """Return the pieces of a part that older daemons did not store; none if it is missing."""
    try:
        return newest(part)
    except LookupError:
        return ()
