"""Records whether all shards take writes. It is a fold: it processes each window of the log, in order.

The record reaches back as far as the log does. The archive copies it, and keeps it for longer.
"""

from collections.abc import Iterable, Iterator

import msgspec

from vizd.diagnosis.availability.record import Period, Record, State
from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.incident import Impact, Incident
from vizd.diagnosis.incidents.spans import exact_spans
from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.status import UNUSED_REASONS, Statuses
from vizd.eventlog.window import Window
from vizd.state.codec import KeyframeCodec

__all__ = ["MAX_STEP_MS", "Availability", "backdate_outages"]

MAX_STEP_MS = 5_000
"""A working daemon stores a window each second. If none ends for longer than this, the daemon has seen nothing."""


class _Stored(msgspec.Struct, array_like=True):
    """The content of a keyframe, from which a restart continues.

    :ivar newest_ms: the end of the last window; ``None`` before the first.
    """

    newest_ms: int | None
    periods: list[Period]


_codec: KeyframeCodec[_Stored] = KeyframeCodec(1, _Stored)


class Availability:
    """Follows the verdicts about the shards, and the incidents. It has to be folded after both.

    :ivar record: the periods within the time of the log.
    """

    def __init__(self, time: LogTime, statuses: Statuses, incidents: Incidents) -> None:
        self.record = Record()
        self._time = time
        self._statuses = statuses
        self._newest_ms: int | None = None
        self._changed_incidents: list[Incident] = []
        """The versions that the current window has made."""
        incidents.listen(lambda incident, _: self._changed_incidents.append(incident))

    def fold(self, window: Window) -> None:
        """Record the time since the last window, with the state that the verdicts have now."""
        from_ms = self._newest_ms
        self._newest_ms = window.end_ms
        if from_ms is not None and window.end_ms - from_ms <= MAX_STEP_MS:
            self.record.add(Period(from_ms, window.end_ms, _state_of(self._statuses)))
        # An incident keeps only some of its outages, and is deleted before the record. So the record gets them now.
        for incident in self._changed_incidents:
            self._add_downtime(incident.impact)
            backdate_outages(self.record, incident, window.end_ms)
        self._changed_incidents.clear()

    def _add_downtime(self, impact: Impact) -> None:
        """Record the outages whose start or end buffered events have dated into the last pause of the daemon."""
        pause = self._time.pause
        state = _outage_state(impact)
        for from_ms, to_ms in impact.outages:
            has_ended_in_pause = to_ms is not None and pause.is_inside(to_ms)
            if has_ended_in_pause:
                self._take_back_outage(pause.observed_from_ms(from_ms))
            if (pause.is_inside(from_ms) or has_ended_in_pause) and not impact.is_upper_limit:
                self.record.add(Period(*pause.part_of(from_ms, to_ms), state))

    def _take_back_outage(self, from_ms: int) -> None:
        """Count the outage with which the record resumes as unknown: the verdicts were still those before the pause."""
        for period in self.record.between(from_ms, self._time.now_ms):
            if period.state in ("yes", "unknown"):
                return
            self.record.add(period._replace(state="unknown"))

    def keyframe(self) -> Iterator[bytes]:
        """Return the pieces of a keyframe with the current content. Windows can be folded while they are read."""
        return _codec.encode_contents([_Stored(self._newest_ms, list(self.record.periods))])

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :param pieces: none if an older daemon has stored the keyframe.
        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        pieces = list(pieces)
        if pieces:
            [stored] = _codec.decode_pieces(pieces)
            self._newest_ms = stored.newest_ms
            self.record = Record(stored.periods)


def backdate_outages(record: Record, incident: Incident, now_ms: int) -> None:
    """Make a record count each outage of an incident from its start, which can be seconds before the verdict."""
    impact = incident.impact
    state = _outage_state(impact)
    for from_ms, to_ms in exact_spans(impact.outages):
        end_ms = to_ms or incident.to_ms or now_ms
        for period in record.between(from_ms, end_ms):
            if period.state in ("yes", "unknown"):
                record.add(period._replace(state=state))


def _outage_state(impact: Impact) -> State:
    """Return the state of the time that an incident adds. If shards were at risk, it may have had writes."""
    had_risk = impact.unknown_ms != 0 or impact.at_risk_ms is not None
    return "risk" if had_risk else "no"


def _state_of(statuses: Statuses) -> State:
    if statuses.stopped_count:
        return "no"
    if statuses.shards_at_risk:
        return "risk"
    # A shard is known to take writes if its leader has a majority.
    working_count = statuses.shards_by_reason["majority"]
    unused_count = sum(statuses.shards_by_reason[reason] for reason in UNUSED_REASONS)
    if working_count and working_count + unused_count == len(statuses.shards):
        return "yes"
    return "unknown"
