"""The folds over the log, such as the state, the verdicts and the incidents. ``Folds`` lists all of them.

A keyframe contains them in named parts. After it has been restored, only the windows after it have to be folded.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Protocol, TypeVar

from twisted.logger import Logger

from vizd.availability.fold import Availability
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.window import Position, Window
from vizd.incident_file.stored import Settings
from vizd.incidents.fold import CLOSES_AFTER_MS, Incidents
from vizd.insight.fold import Insight
from vizd.insight.rules.shard_writes import ShardWithoutLeader
from vizd.insight.thresholds import Thresholds
from vizd.state.coverage import Coverage
from vizd.state.newest.keyframe import encode_view, restore_projection
from vizd.state.newest.projection import Projection
from vizd.state.silences import Silences
from vizd.state.stored_publishers import StoredPublishers
from vizd.state.timeline import keyframe as timeline_keyframe
from vizd.state.timeline.fold import Timeline
from vizd.verdicts.cluster import Cluster

__all__ = ["PART_RETENTION_MS", "Folds"]

_logger = Logger("vizd.folds")

T = TypeVar("T")

_COVERAGE, _TIMELINE, _INSIGHT, _POSITIONS = "coverage", timeline_keyframe.TIMELINE_PART, "insight", "positions"
_INCIDENTS = "incidents"
_SILENCES = "silences"
_AVAILABILITY = "availability"
PART_RETENTION_MS: Mapping[str, int | None] = {
    STATE: None,
    **dict.fromkeys((_COVERAGE, _TIMELINE, _INSIGHT, _INCIDENTS, _POSITIONS, _SILENCES, _AVAILABILITY), 0),
    **timeline_keyframe.RECORD_PARTS,
}
"""How long the log keeps each part of a keyframe. ``None``: as long as it has the windows after the keyframe. 0: until
the next keyframe is complete. Otherwise: for this many milliseconds after the time of the keyframe; such parts of
several keyframes are restored together."""


class Fold(Protocol):
    """Computes something from the windows of a log."""

    def fold(self, window: Window) -> None:
        """Process the next window."""


class Folds:
    """All folds over one log.

    :ivar settings: the arguments, for incident files.
    :ivar projection: the newest event of each key.
    :ivar coverage: when events of a node are missing.
    :ivar timeline: counts and measurements of each second.
    :ivar cluster: the verdicts about nodes and shards.
    :ivar insight: the findings.
    :ivar incidents: the findings that belong together, as incidents.
    :ivar availability: when all shards took writes.
    :ivar positions: what is stored of each publisher.
    :ivar silences: the silences of operators.
    :ivar failed_ms: the end of the last window that a fold could not process; ``None``: there was none.
    """

    def __init__(
        self, max_age_ms: int, thresholds: Thresholds | None = None, incident_end_ms: int = CLOSES_AFTER_MS
    ) -> None:
        """
        :param max_age_ms: the maximum age of the log; gauges expire after it, too.
        :param thresholds: ``None``: the defaults of the rules.
        :param incident_end_ms: an incident ends when all its findings have been closed for this time.
        """
        thresholds = thresholds or Thresholds()
        self.settings = Settings(max_age_ms, incident_end_ms, thresholds)
        self.failed_ms: int | None = None
        self.projection = self.new_projection()
        self.coverage = Coverage()
        self.timeline = Timeline(self.coverage)
        self.cluster = Cluster(
            self.coverage,
            self.timeline,
            election_ms=thresholds.values_of(ShardWithoutLeader)["after_s"] * 1_000,
            forget_after_ms=thresholds.forget_after_ms,
            replication_factor=thresholds.replication_factor,
        )
        self.insight = Insight(self.cluster, thresholds)
        self.incidents = Incidents(self.cluster, self.insight, incident_end_ms)
        self.timeline.members = self.cluster.members
        self.availability = Availability(self.cluster.statuses)
        self.positions = StoredPublishers()
        self.silences = Silences()

    def new_projection(self) -> Projection:
        """Return an empty projection, to fold windows into it again."""
        return Projection(self.settings.max_age_ms)

    @property
    def in_order(self) -> tuple[Fold, ...]:
        """All folds, each after those that it reads."""
        return (
            self.silences,
            self.projection,
            self.coverage,
            self.timeline,
            self.cluster,
            self.insight,
            self.incidents,
            self.availability,
            self.positions,
        )

    def fold(self, window: Window, oldest_ms: int | None) -> None:
        """Fold the next window. Windows before it may be missing if the log could not read them.

        :param oldest_ms: ``ILog.oldest_start_ms`` after the window was appended; ``None``: nothing has been trimmed
            since.
        """
        if 0 < self.projection.position.seq < window.seq - 1:
            events = window.position.total_events - sum(window.counts)
            self.projection.skip_unreadable(Position(window.seq - 1, events, self.projection.position.end_ms))
            self.coverage.skip_unreadable(window.start_ms)
        for each in self.in_order:
            try:
                each.fold(window)
            except Exception:  # An error in one fold must not keep the daemon from storing events.
                self.failed_ms = window.end_ms
                _logger.failure("{fold} could not fold {window}", fold=type(each).__name__, window=window)
        if oldest_ms is not None:
            self.trim(oldest_ms)

    def trim(self, oldest_ms: int) -> None:
        """Remove what is older than the oldest window of the log."""
        self.coverage.trim(oldest_ms)
        self.timeline.trim(oldest_ms)
        self.cluster.trim(oldest_ms)
        self.insight.trim(oldest_ms)
        self.incidents.trim(oldest_ms)
        self.availability.record.trim(oldest_ms)

    def subscribe_to(self, log: ILog) -> None:
        """Fold each window that is appended to ``log`` from now on."""
        log.listen(lambda window: self.fold(window, log.oldest_start_ms))

    # Keyframes.

    def state_pieces(self) -> Iterable[bytes]:
        """Return the pieces of the current state. A log in memory, which ends with the daemon, needs no other part."""
        return self._log_errors(encode_view(self.projection.view()))

    def keyframe_parts(self, *, whole: bool = False) -> Iterator[tuple[str, bytes]]:
        """Return the pieces of all folds as they are now, each with the name of its part, see ``PART_RETENTION_MS``.

        They can be created while windows are folded. The log must store all of them or none. If it stores none, some
        seconds of the timeline are missing after a restart, because the next keyframe does not repeat them.

        :param whole: the keyframe must not depend on others, so it repeats what they contain.
        """
        made = {
            STATE: encode_view(self.projection.view()),
            _COVERAGE: self.coverage.keyframe(),
            _INSIGHT: self.insight.keyframe(),
            _INCIDENTS: self.incidents.keyframe(),
            _POSITIONS: self.positions.keyframe(),
            _SILENCES: self.silences.keyframe(),
            _AVAILABILITY: self.availability.keyframe(),
            **self.timeline.keyframe(whole=whole),
        }
        return self._log_errors((part, piece) for part, of_part in made.items() for piece in of_part)

    def _log_errors(self, made: Iterable[T]) -> Iterator[T]:
        """Return ``made``. An error is logged when it occurs, because the log continues without that keyframe."""
        try:
            yield from made
        except Exception:
            _logger.failure("a keyframe could not be created; a restart has to read more of the log")
            raise

    def restore(
        self,
        position: Position,
        newest: Callable[[str], Iterable[bytes]],
        history: Callable[[str], Iterable[Iterable[bytes]]],
    ) -> None:
        """Restore a keyframe. Call it before the first window is folded and before the projection is used.

        A part that cannot be read is empty at ``position``, and this is logged.

        :param position: the position of the keyframe.
        :param newest: returns the pieces of a part; they raise ``ValueError`` if they cannot be read. The keyframe of
            an earlier version may not have all parts. Then there are no pieces, or a ``LookupError`` is raised.
        :param history: returns the pieces of a part for each keyframe up to this one that is still kept, the oldest
            first.
        """
        if not self._restore_part(STATE, position, lambda: self._restore_projection(newest(STATE))):
            self.projection = self.new_projection()
            self.projection.restore_position(position, position.end_ms or 0, lost_forever=True, lost_ms=None)
        self._restore_part(_COVERAGE, position, lambda: self.coverage.restore(newest(_COVERAGE)))
        self._restore_part(_TIMELINE, position, lambda: self.timeline.restore(newest(_TIMELINE)))
        of_incidents = partial(_optional, newest, _INCIDENTS)
        self._restore_part(_INSIGHT, position, lambda: self.insight.restore(newest(_INSIGHT), of_incidents))
        self._restore_part(_POSITIONS, position, lambda: self.positions.restore(newest(_POSITIONS)))
        self._restore_part(_SILENCES, position, lambda: self.silences.restore(_optional(newest, _SILENCES)))
        self._restore_part(_AVAILABILITY, position, lambda: self.availability.restore(_optional(newest, _AVAILABILITY)))
        for part in timeline_keyframe.RECORD_PARTS:
            for of_keyframe in history(part):
                self._restore_part(part, position, partial(self.timeline.restore_history, part, of_keyframe))
        # Last, because incidents are made from the findings and the timeline if the keyframe has none, or damaged ones.
        if not self._restore_part(_INCIDENTS, position, lambda: self.incidents.restore(of_incidents())):
            self.incidents.restore(())

    def _restore_projection(self, of_state: Iterable[bytes]) -> None:
        for _ in restore_projection(self.projection, of_state):
            pass

    def _restore_part(self, part: str, position: Position, take: Callable[[], None]) -> bool:
        """Call ``take``, and return whether it could read the part."""
        try:
            take()
        except ValueError as why:
            _logger.warn(
                "the part {part} of the keyframe before window {seq} can't be read, so it is empty there: {why}",
                part=part,
                seq=position.seq + 1,
                why=why,
            )
            return False
        return True


def _optional(newest: Callable[[str], Iterable[bytes]], part: str) -> Iterable[bytes]:
    """Return the pieces of a part that earlier versions did not store; none if it is missing."""
    try:
        return newest(part)
    except LookupError:
        return ()
