"""How much is at stake in an incident: its severity, the shards without writes, setbacks, and a possible loss of data.

A receiver gets a message for each change of the ``Stake``. The real number of shards without writes changes too often
for that. So ``Outage`` debounces it: the stake rises when writes stop or the number doubles, and falls when the number
has been at most half as high for some time.

A *stop* is a time in which shards take no writes. Times are seconds.
"""

import msgspec

from vizd.diagnosis.findings.finding import SEVERITIES

__all__ = ["CRITICAL", "ENDED", "NOTHING", "Outage", "Stake", "level_of", "severity_of"]

# A level is a severity as a number that grows with it, from 1 to ``CRITICAL``. The end of an incident follows these.
CRITICAL = len(SEVERITIES)
ENDED = CRITICAL + 1

_DIP_S = 3
"""While verdicts change, no shard may count as stopped for a second or two. A longer pause separates two stops."""
_GROWTH_S = 5
"""The verdicts of shards follow each other within seconds. A growing outage is reported at most this often."""
_RECURRING_GROWTH_S = 60
"""The same while writes keep stopping. Each stop is noticed for other shards, although the fault stays the same."""
_RECOVERY_S = 10
"""For how long writes must work before they count as back. The last node often follows within this time. It doubles
each time that they have stopped again afterwards."""
_LONG_RECOVERY_S = 45
"""The limit of that time, and its value for an incident that is about to end.

It is longer than an incident waits for its end by default, so that only the end is sent.
"""
_LONG_STOP_S = 16
"""A stop is news after this time, even if writes never counted as back before it. Its start is known only within some
seconds, and one of 20 s must be reported while it lasts."""
_EVIDENCE_S = 15
"""The verdicts of all shards that one stall has stopped follow its page within this time."""
_LATE_STOP_S = 20
"""Shards that were reported as at risk page again if they stop for certain this long after that page, or later."""


def level_of(severity: str) -> int:
    """Return 1 for the lowest severity, and ``CRITICAL`` for the highest."""
    return CRITICAL - SEVERITIES.index(severity)


def severity_of(level: int) -> str:
    """Return the severity for a result of ``level_of``."""
    return SEVERITIES[CRITICAL - level]


class Stake(msgspec.Struct, frozen=True):
    """What a receiver has to know about an incident. It gets a message when this differs from what it has got.

    :ivar level: that of the highest severity so far, or ``ENDED``.
    :ivar shards: how many shards take no writes, or are at risk.
    :ivar stops: how often it was reported that writes have stopped, or that the outage has doubled.
    :ivar is_forecast: it is critical only for a harm that is foreseen.
    :ivar setbacks: grows when a further node dies or goes missing after it became critical, and at a relapse. Its
        name in the stored format is ``deaths``.
    """

    level: int = 0
    shards: int = 0
    stops: int = 0
    may_have_lost_data: bool = False
    is_forecast: bool = False
    setbacks: int = msgspec.field(default=0, name="deaths")

    def is_worse_than(self, known: Stake) -> bool:
        """Return whether somebody who knows the other stake has to be alerted."""
        has_come_true = known.is_forecast and not self.is_forecast
        has_grown = self.level > known.level or self.setbacks > known.setbacks
        return self.level != ENDED and (has_grown or has_come_true or self.harms_users_more_than(known))

    def harms_users_more_than(self, known: Stake) -> bool:
        """Return whether writes have stopped anew and are not back, or data may be lost for the first time."""
        has_stopped = self.shards > 0 and self.stops > known.stops
        return has_stopped or (self.may_have_lost_data and not known.may_have_lost_data)

    def is_news_after(self, known: Stake) -> bool:
        """Return whether it differs in more than shards that ``Outage.take_late_verdicts`` has added."""
        return msgspec.structs.replace(self, shards=min(self.shards, known.shards)) != known

    def merged_with(self, other: Stake, shared_shards: int) -> Stake:
        """Return the stake of two incidents that have become one. Up to ``shared_shards`` are counted by both."""
        return Stake(
            level=max(self.level, other.level),
            shards=self.shards + other.shards - min(shared_shards, self.shards, other.shards),
            stops=self.stops + other.stops,
            may_have_lost_data=self.may_have_lost_data or other.may_have_lost_data,
            is_forecast={each.is_forecast for each in (self, other) if each.level >= CRITICAL} == {True},
            setbacks=self.setbacks + other.setbacks,
        )


NOTHING = Stake()
"""What a receiver knows before its first message."""


class Outage(msgspec.Struct):
    """The shards of an incident that take no writes. A first stop counts at once, and a recovery when it has lasted.

    :ivar shards: the number that receivers are told. It follows the real one at a reported stop, and when that has
        doubled or halved.
    :ivar stops: how often a stop or a doubling was reported. Each time, receivers are alerted.
    :ivar current: the real number.
    :ivar returns: how often writes have stopped after they counted as back.
    :ivar began_s: when the newest stop started.
    :ivar ended_s: when ``current`` last fell to 0.
    :ivar reported_s: when ``stops`` last grew.
    :ivar lower_s: since when there is evidence that the real number has halved.
    :ivar is_recurring: writes keep stopping.
    :ivar certain_s: since when a shard is known to take no writes, and not only at risk; ``None`` if none is.
    :ivar paged_s: when the last bad news about the incident went out.
    :ivar is_only_risk: so far, receivers are told only that shards are at risk.
    :ivar is_mending: a node has returned since ``paged_s``, nothing has failed since that, and others are still away.
    :ivar newest_stop_s: when the last of the ``current`` shards came into trouble; ``None`` if that is not known.
    :ivar late_shards: the part of ``shards`` that no message has counted, see ``take_late_verdicts``.
    :ivar is_page_about_stall: the page at ``paged_s`` has said that the writes of an engine stall.
    """

    shards: int = 0
    stops: int = 0
    current: int = 0
    returns: int = 0
    began_s: float = 0
    ended_s: float | None = None
    reported_s: float = 0
    lower_s: float | None = None
    is_recurring: bool = False
    certain_s: float | None = None
    paged_s: float = 0
    is_only_risk: bool = False
    is_mending: bool = False
    newest_stop_s: float | None = None
    late_shards: int = 0
    is_page_about_stall: bool = False

    @property
    def has_halved(self) -> bool:
        """Whether the real number is at most half of what receivers are told."""
        return self.shards > 0 and 2 * self.current <= self.shards

    def observe(
        self, shards: int, now_s: float, *, lasted_s: float = 0, is_recurring: bool = False, is_certain: bool = True
    ) -> None:
        """Process the number of shards that take no writes now. Then call ``raise_stake_if_due``.

        :param lasted_s: the longest time for which one of them has taken none.
        :param is_certain: one of them is known to take none.
        """
        has_stopped = shards > 0 and not self.current
        follows_pause = self.ended_s is None or now_s - self.ended_s >= _DIP_S
        # While writes keep stopping, even a short pause is real, and the stops of different shards are not one.
        if (has_stopped and follows_pause) or (shards and is_recurring):
            self.began_s = max(self.began_s, now_s - lasted_s)
        if has_stopped:
            self.lower_s = None
        elif self.current and not shards:
            self.ended_s = now_s
        self.current = shards
        self.is_recurring = is_recurring
        if not (shards and is_certain):
            self.certain_s = None
        elif self.certain_s is None:
            self.certain_s = now_s

    def precedes_page(self, paged: Outage) -> bool:
        """Return whether all these shards had stopped before the last page of an outage."""
        return self.newest_stop_s is not None and self.newest_stop_s < paged.paged_s

    def take_late_verdicts(self, now_s: float) -> None:
        """Raise ``shards`` without an alert if the stall of a recent page only turns out to have stopped more.

        For other faults, the further shards can show another cause, and bring other advice.
        """
        follows_page = self.is_page_about_stall and now_s - self.paged_s <= _EVIDENCE_S
        if follows_page and self.current > self.shards and self.precedes_page(self):
            self.is_only_risk |= not self.shards
            self.late_shards += self.current - self.shards
            self.shards = self.current
            self.reported_s = max(self.reported_s, self.began_s)

    def raise_stake_if_due(self, now_s: float) -> bool:
        """Raise the stake if writes stop after a recovery or a risk, for long, or for twice as many shards.

        Return whether it was raised.
        """
        if not self.current:
            return False
        is_reported = self.reported_s >= self.began_s
        is_long = now_s - self.began_s >= _LONG_STOP_S
        growth_s = _RECURRING_GROWTH_S if self.is_recurring else _GROWTH_S
        told_shards = self.shards - self.late_shards
        has_grown = self.current > self.shards and self.current >= 2 * told_shards
        has_doubled = has_grown and now_s - self.reported_s >= growth_s
        counts_as_recovered = self.shards == 0
        is_late_stop = False
        # The elections with which shards recover stop them for a moment.
        if self.is_only_risk and self.certain_s is not None and now_s - self.certain_s >= _GROWTH_S:
            self.is_only_risk = False
            # A node that returns can confirm the deaths of the others. That is more certainty, and no more harm.
            is_late_stop = self.certain_s - self.paged_s >= _LATE_STOP_S and not self.is_mending
        if not (counts_as_recovered or (is_long and not is_reported) or has_doubled or is_late_stop):
            return False
        if counts_as_recovered:
            self.is_only_risk = True
        if counts_as_recovered and self.stops:
            self.returns += 1
        self.shards = self.current
        self.late_shards = 0
        self.stops += 1
        self.reported_s = now_s
        self.paged_s = now_s
        return True

    def note_page(self, now_s: float, *, is_about_stall: bool) -> None:
        """Note that bad news goes out. Its text says whether shards have stopped."""
        self.paged_s = now_s
        self.late_shards = 0
        self.is_page_about_stall = is_about_stall
        self.is_mending = False
        self.is_only_risk = self.is_only_risk and self.certain_s is None

    def lower_stake_if_due(self, now_s: float, *, has_evidence: bool, is_ending: bool) -> bool:
        """Lower the stake if the outage has halved, and that has lasted. Return whether it was lowered.

        :param has_evidence: ``current`` has fallen because shards take writes, and not because they are unseen.
        :param is_ending: the problems of the incident are over, so its end will probably bring the news.
        """
        if not self.has_halved or not has_evidence:
            self.lower_s = None
            return False
        if self.lower_s is None:
            self.lower_s = now_s
        wait_s = _LONG_RECOVERY_S if is_ending else min(_RECOVERY_S << self.returns, _LONG_RECOVERY_S)
        if now_s - self.lower_s < wait_s:
            return False
        self.shards = self.current
        self.late_shards = 0
        self.lower_s = None
        return True
