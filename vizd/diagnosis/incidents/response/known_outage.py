"""Keeps the shards that people know to take no writes, or to be at risk. Times are those of the log.

One failure stops many shards, and their verdicts arrive one by one. The elections after a repair stop shards too, for a
moment. A page for each shard would ring all the time, but people must learn that an outage has spread. So ``Known``
pages for the first shards, and then uses this module to page only in these cases:

- Further shards have been stopped for 16 s. This pages once, until a node has a new fault or the outage pauses.
- The number of affected shards has doubled.
- Shards that a page has called at risk are known to stop, 20 s or more after that page.

A shard that had already stopped at the last page usually counts as covered by it. A shard is forgotten when it has
taken writes for 10 s, so its next stop is a further one. When the number of shards has halved for 10 to 45 s, the known
size falls, and receivers get ``BETTER``.
"""

from collections.abc import Callable, Collection, Sequence

import msgspec

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.tracking.problem import CRITICAL

__all__ = ["KnownOutage", "outage_size"]

_GROWTH_MS = 5_000
"""The verdicts of shards follow each other within seconds. A growing outage is news at most this often."""
_RECURRING_GROWTH_MS = 60_000
"""The same while writes keep stopping. Each stop is noticed for other shards, although the fault stays the same."""
_LONG_STOP_MS = 16_000
"""A shard stays stopped if it has been for this time. The elections after a repair are over by then, and the rules have
found the cause of a real stop. Its start is known only within some seconds, and it has to page within 30 s."""
_LATE_STOP_MS = 20_000
"""Shards that were at risk are worse off if they stop this long after their page. Earlier, they are better known."""
_SURE_STOP_MS = 5_000
"""Such a stop counts after this time. The elections with which shards recover stop them for a moment."""
_RECOVERY_MS = 10_000
"""For how long writes must work before they count as back. For a whole outage, it doubles with each recovery."""
_LONG_RECOVERY_MS = 45_000
"""The limit of that time, and its value for an incident that is about to end.

It is longer than an incident waits for its end by default, so that only the end is sent.
"""


def outage_size(incident: Incident) -> int:
    """Return the number of shards without writes or at risk. They count only while the incident is critical."""
    if not incident.open or incident.severity != CRITICAL:
        return 0
    return incident.impact.stopped_now + incident.impact.at_risk_now


class KnownOutage(msgspec.Struct):
    """The outage of one incident, as its pages have described it. The names of the fields are stored.

    :ivar shards: each with the time since which it takes writes again; ``None`` while it does not.
    :ivar size: the number that people know. It follows the real one at a page, and when that has halved.
    :ivar has_spread: further shards have paged since the last new fault.
    :ivar has_paused: at some time since the last page, no shard was stopped.
    :ivar is_only_risk: the pages so far have said only that shards are at risk.
    :ivar certain_ms: since when a shard is known to take no writes; ``None`` if none is.
    :ivar halved_ms: since when there is evidence that the real number has halved.
    :ivar recoveries: how often all writes have counted as back.
    """

    shards: dict[int, int | None] = {}
    size: int = 0
    has_spread: bool = False
    has_paused: bool = False
    is_only_risk: bool = False
    certain_ms: int | None = None
    halved_ms: int | None = None
    recoveries: int = 0

    def forget_working(self, incident: Incident, now_ms: int, may_fail: Callable[[int], bool]) -> None:
        """Remove the shards whose writes have been back for long enough.

        :param may_fail: returns whether a shard may take no writes, although the incident does not list it.
        """
        headline = incident.headline
        stopping = {shard for stop in headline.stops for shard in stop.shards}.union(headline.recurring_shards)
        for shard, back_ms in list(self.shards.items()):
            if shard in stopping or may_fail(shard):
                self.shards[shard] = None
            elif back_ms is None:
                self.shards[shard] = now_ms
            elif now_ms - back_ms >= _RECOVERY_MS:
                del self.shards[shard]
                self.has_spread &= bool(self.shards)

    def forget_all(self) -> None:
        """Let any shard that stays stopped be news again."""
        self.shards = {}
        self.has_spread = False

    def follow_size(self, incident: Incident, now_ms: int, *, is_calm: bool) -> None:
        """Lower the size if it has halved for long enough.

        :param is_calm: nothing else speaks against good news.
        """
        headline = incident.headline
        size = outage_size(incident)
        self.has_paused |= self.size > 0 and not size
        if not (size and incident.impact.stopped_now):
            self.certain_ms = None
        elif self.certain_ms is None:
            self.certain_ms = now_ms

        if not (self.has_halved(size) and is_calm) or headline.is_recurring:
            self.halved_ms = None
            return
        if self.halved_ms is None:
            self.halved_ms = now_ms
        wait_ms = _LONG_RECOVERY_MS if headline.ended_ms else min(_RECOVERY_MS << self.recoveries, _LONG_RECOVERY_MS)
        if now_ms - self.halved_ms >= wait_ms:
            self.size = size
            self.halved_ms = None
            if not size:
                self.forget_all()
                self.recoveries += 1

    def find_further(self, incident: Incident, others: Sequence[KnownOutage], page_ms: int | None) -> dict[int, int]:
        """Return the shards that no page has covered, with the starts of their stops. Take late evidence as known.

        :param others: those of all open incidents.
        :param page_ms: when the last page went out; shards that had stopped by then are late evidence of what it has
            said. ``None``: no shard is.
        """
        starts_ms = {shard: stop.from_ms for stop in incident.headline.stops for shard in stop.shards}
        unknown = [shard for shard in starts_ms if shard not in self.shards]
        further = {
            shard: starts_ms[shard]
            for shard in unknown
            if (page_ms is None or starts_ms[shard] > page_ms) and not any(shard in each.shards for each in others)
        }
        known_size = outage_size(incident) - len(further)
        if page_ms is not None and len(further) < len(starts_ms):
            self.shards |= {shard: None for shard in unknown if shard not in further}
            self._raise_size(known_size, incident)
        return further

    def has_halved(self, size: int) -> bool:
        """Return whether a real number of shards is at most half of the known one."""
        return self.size > 0 and 2 * size <= self.size

    def has_doubled(self, incident: Incident, since_news_ms: int) -> bool:
        """Return whether it has twice the known size, and enough time has passed since the last news."""
        wait_ms = _RECURRING_GROWTH_MS if incident.headline.is_recurring else _GROWTH_MS
        return outage_size(incident) >= 2 * self.size and since_news_ms >= wait_ms

    def has_long_stop(self, starts_ms: Collection[int], now_ms: int) -> bool:
        """Return whether one of the stops that began at these times is no passing effect."""
        return any(now_ms - from_ms >= _LONG_STOP_MS for from_ms in starts_ms)

    def has_late_stop(self, now_ms: int, page_ms: int, *, is_mending: bool) -> bool:
        """Return whether shards that a page has called at risk have stopped much later.

        :param is_mending: nodes are returning one by one since that page, and nothing further has failed.
        """
        if not self.is_only_risk or self.certain_ms is None or now_ms - self.certain_ms < _SURE_STOP_MS:
            return False
        # A node that returns can confirm the deaths of the others. That is more certainty, and no more harm.
        self.is_only_risk = self.certain_ms - page_ms >= _LATE_STOP_MS and not is_mending
        return self.is_only_risk

    def accept(self, incident: Incident) -> None:
        """Take the present shards as known."""
        if outage_size(incident):
            self.shards |= {shard: None for stop in incident.headline.stops for shard in stop.shards}
            self._raise_size(outage_size(incident), incident)
            self.has_paused = False
            self.is_only_risk = not incident.impact.stopped_now

    def accept_uncounted(self, incident: Incident, threatened: int) -> None:
        """Take the shards as known that the text of a page says take no writes, before they have findings.

        :param threatened: how many shards may turn out to take none. If that is twice as many, they have to page.
        """
        headline = incident.headline
        named = [shard for stop in headline.stops for shard in stop.shards] if headline.about_writes else []
        if not self.size and incident.severity == CRITICAL and threatened < 2 * len(named):
            self.shards |= dict.fromkeys(named)
            self._raise_size(len(named), incident)

    def _raise_size(self, size: int, incident: Incident) -> None:
        if size > self.size:
            self.is_only_risk |= not (self.size or incident.impact.stopped_now)
            self.size = size
            self.halved_ms = None

    def include(self, other: KnownOutage, shared_shards: int) -> None:
        """Add the outage of an incident that has become a part of this one. Up to ``shared_shards`` are in both."""
        self.is_only_risk = all(each.is_only_risk for each in (self, other) if each.size)
        self.size += other.size - min(shared_shards, self.size, other.size)
        self.is_only_risk &= self.size > 0
        self.shards = other.shards | self.shards
        self.has_spread &= other.has_spread
        self.recoveries = max(self.recoveries, other.recoveries)
