"""Adds up the times with and without writes, for a time range and for each of its days.

The main source is the record of periods, each of which says whether all shards took writes. Incidents add two
things: the true start of each outage, and the outages of a time for which there is no record.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import datetime, time, timedelta, timezone, tzinfo

from vizd.diagnosis.availability.fold import backdate_outages
from vizd.diagnosis.availability.record import Period, Record, State
from vizd.diagnosis.incidents.incident import Incident
from vizd.messages.availability import Times
from vizd.util.time_units import DAY_MS

__all__ = ["Totals", "split_into_days", "zone_with_midnight"]

_SHARE_STEPS = 1_000_000
"""A share has six decimals, and is rounded down: only a time without any outage has the share 1."""


class Totals:
    """All that is known about writes in a time range."""

    def __init__(self, periods: Iterable[Period], incidents: Iterable[Incident], now_ms: int) -> None:
        """
        :param periods: the record. Where two overlap, the one counts that comes later in this list.
        :param incidents: those that overlap the range.
        :param now_ms: the end of outages that last.
        """
        self._recorded = Record(periods)
        self._unrecorded = Record()
        for incident in incidents:
            end_ms = now_ms if incident.to_ms is None else incident.to_ms
            if incident.has_ended_with_simulation:
                # Days can pass between a simulation and the first real node. They are no outage of the real cluster.
                self._recorded.add(Period(incident.from_ms, end_ms, "unknown"))
                continue
            # The fold has done this, except for an outage that lasts, and in a record of version 1.0.0 or older.
            backdate_outages(self._recorded, incident, now_ms)
            self._add_unrecorded(incident, end_ms)

    def _add_unrecorded(self, incident: Incident, end_ms: int) -> None:
        """Add the outage of an incident of which the record has nothing.

        Only its lengths are used: the time without writes is put at its start, and the time at risk after that.
        """
        if self._recorded.between(incident.from_ms, end_ms):
            return
        impact = incident.impact
        stopped_to_ms = incident.from_ms + impact.no_writes_ms
        # Shards can be at risk while others take no writes, so the sum can be longer than the incident.
        risk_to_ms = min(end_ms, stopped_to_ms + impact.unknown_ms)
        self._unrecorded.add(Period(stopped_to_ms, risk_to_ms, "risk"))
        self._unrecorded.add(Period(incident.from_ms, min(end_ms, stopped_to_ms), "no"))

    def times(self, from_ms: int, to_ms: int) -> Times:
        """Return for how long each state held between two times, and the share of the time with writes."""
        recorded = _sum_by_state(self._recorded.between(from_ms, to_ms))
        unrecorded = _sum_by_state(self._unrecorded.between(from_ms, to_ms))
        # The share counts only the record. Of other times only the outages are known, which would make it far too low.
        judged_ms = recorded["yes"] + recorded["no"] + recorded["risk"]
        share = None
        if judged_ms:
            whole_steps = recorded["yes"] * _SHARE_STEPS // judged_ms
            share = whole_steps / _SHARE_STEPS
        return Times(
            from_ms=from_ms,
            to_ms=to_ms,
            with_writes_ms=recorded["yes"],
            no_writes_ms=recorded["no"] + unrecorded["no"],
            at_risk_ms=recorded["risk"] + unrecorded["risk"],
            not_known_ms=to_ms - from_ms - judged_ms - unrecorded.total(),
            judged_ms=judged_ms,
            share=share,
        )


def _sum_by_state(periods: Iterable[Period]) -> Counter[State]:
    sums = Counter[State]()
    for period in periods:
        sums[period.state] += period.to_ms - period.from_ms
    return sums


def zone_with_midnight(midnight_ms: int) -> tzinfo:
    """Return a time zone in which a day starts at this time, and each day has 24 hours."""
    return timezone(timedelta(milliseconds=-midnight_ms % DAY_MS))


def split_into_days(from_ms: int, to_ms: int, zone: tzinfo) -> Iterator[tuple[int, int]]:
    """Yield the start and the end of each calendar day of a range. The first and the last day are cut to the range."""
    day = datetime.fromtimestamp(from_ms / 1_000, zone).date()
    while from_ms < to_ms:
        day += timedelta(days=1)
        midnight = datetime.combine(day, time.min, zone)
        end_ms = min(round(midnight.timestamp() * 1_000), to_ms)
        # A zone that moves across the date line skips a day.
        if end_ms > from_ms:
            yield from_ms, end_ms
            from_ms = end_ms
