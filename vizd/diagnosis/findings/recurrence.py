"""Treats a condition that returns as one fault: its times add up, and each return delays the end of its finding.

Clients that fail for 8 s of each 10 have an outage, although no single failure lasts long. In this module, an *episode*
is one uninterrupted time in which the condition of a rule holds for a subject.
"""

import msgspec
from msgspec.structs import replace

__all__ = ["MAX_HOLD_MS", "Recurrence"]

_DRAIN_FACTOR = 2
"""Each second between two episodes subtracts half a second. So a condition that holds a third of the time never adds
up, and one that holds most of the time does."""
_HOLD_PER_RETURN_MS = 15_000
MAX_HOLD_MS = 45_000
"""A recovery has to last ``_HOLD_PER_RETURN_MS`` for each return so far, up to this time."""
_REMEMBERED_MS = 60_000
"""An episode that starts later than this after the last one is a new fault. It is longer than ``MAX_HOLD_MS``."""
_MIN_EPISODE_MS = 2_000
_MIN_PAUSE_MS = 1_000
"""While verdicts change, a condition can hold or pause for a moment. A shorter episode makes no return, and a shorter
pause does not end an episode."""
_MAX_EARLIER = 20
"""So many episodes before a finding are kept for the record of its incident. Usually two or three open a finding."""


class Recurrence(msgspec.Struct, array_like=True, frozen=True):
    """The episodes of one subject. Keyframes store it as an array, so the fields must keep their order.

    :ivar began_ms: when the newest episode began.
    :ivar lead_ms: for how long it had lasted when the wait for a finding started.
    :ivar ended_ms: when it ended; ``None`` while it lasts.
    :ivar has_recovered: since that end, the rule has seen a recovery, and has not only lost its evidence.
    :ivar collected_ms: how much of the wait for a finding the earlier episodes had covered at ``began_ms``.
    :ivar earlier: the start and the end of those episodes.
    :ivar returns: how often the condition has returned after a recovery.
    :ivar is_reported: a finding has covered the episodes so far, so they do not shorten the wait for another one.
    :ivar follows_recovery: a recovery separates the newest episode from the one before it. Else they are one stop.
    """

    began_ms: int
    lead_ms: int = 0
    ended_ms: int | None = None
    has_recovered: bool = False
    collected_ms: int = 0
    earlier: tuple[tuple[int, int], ...] = ()
    returns: int = 0
    is_reported: bool = False
    follows_recovery: bool = True

    @property
    def first_ms(self) -> int:
        """When the first of the episodes began that count for the wait."""
        return self.earlier[0][0] if self.earlier else self.began_ms + self.lead_ms

    def covers_at_ms(self, wait_ms: int) -> int:
        """Return when the episodes add up to a wait, if the newest one goes on."""
        return self.began_ms + self.lead_ms + wait_ms - self.collected_ms

    @property
    def hold_ms(self) -> int:
        """For how long after an episode the finding stays open."""
        return min(self.returns * _HOLD_PER_RETURN_MS, MAX_HOLD_MS)

    def is_forgotten(self, now_ms: int) -> bool:
        """Return whether the last episode ended too long ago to be continued."""
        return self.ended_ms is not None and now_ms - self.ended_ms > _REMEMBERED_MS

    def ended(self, at_ms: int, *, has_recovered: bool) -> Recurrence:
        """Return it with its episode ended. If that has ended already, only a recovery is added."""
        ended_ms = max(at_ms, self.began_ms) if self.ended_ms is None else self.ended_ms
        return replace(self, ended_ms=ended_ms, has_recovered=self.has_recovered or has_recovered)

    def resumed(self, episode: Recurrence, now_ms: int) -> Recurrence:
        """Return it with a further episode, which is noticed at ``now_ms``."""
        if self.ended_ms is None:
            return self
        is_same_episode = now_ms - self.ended_ms < _MIN_PAUSE_MS
        if is_same_episode and self.is_reported:
            return Recurrence(self.began_ms, lead_ms=max(0, episode.first_ms - self.began_ms), returns=self.returns)
        if is_same_episode:
            return replace(self, ended_ms=None, has_recovered=False)

        began_ms = max(episode.began_ms, self.ended_ms)
        lead_ms = max(0, episode.first_ms - began_ms)
        lasted_ms = self.ended_ms - self.began_ms
        collected_ms = self.collected_ms + lasted_ms - (began_ms - self.ended_ms) // _DRAIN_FACTOR
        # An episode that had no finding and no longer adds up, such as an ordinary election, was no part of this fault.
        still_counts = self.is_reported or collected_ms > 0
        is_return = self.has_recovered and lasted_ms >= _MIN_EPISODE_MS and still_counts
        further = Recurrence(began_ms, lead_ms, returns=self.returns + is_return, follows_recovery=self.has_recovered)
        if self.is_reported or collected_ms <= 0:
            return further
        until_ms = self.ended_ms if self.has_recovered else began_ms
        earlier = (*self.earlier, (self.began_ms, until_ms))[-_MAX_EARLIER:]
        return replace(further, collected_ms=collected_ms, earlier=earlier)
