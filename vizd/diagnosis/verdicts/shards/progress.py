"""Whether the writes of a shard get through. A majority is a reason to expect that, and no proof of it.

A shard has *written* if its leader has applied a write, or its commit index has risen. If the leader reports neither,
the fsyncs of a majority stand in for these. Writes that only end show nothing, because the clients may have stopped. So
a shard counts as blocked only if its writes pause for much longer than usual, and its group shows trouble at that time:
a replica hangs, is cut off or has a slow disk, or the shard elects one leader after another.
"""

import msgspec

__all__ = ["Progress"]

_MAX_GAP_MS = 20_000
_USED_GAP_MS = 10_000
"""If the usual gap between the writes of a shard is longer than this, their end can't be dated."""
_GAP_DECAY = 0.75
"""Each second with a write shortens the usual gap by this factor. Steady writes undo the longest one in 10 s."""
_USUAL_GAPS = 3
_MIN_PAUSE_MS = 4_000
"""Writes have ended after ``_USUAL_GAPS`` usual gaps without one, and at least after this time."""
_OVERDUE_MS = 1_000
"""If other evidence makes an outage probable, writes have ended when the next one is late by this time."""
_RESUMING_MS = 10_000
"""After an election, the writes that had ended before it are expected back for this time."""
_OVERTAKING_MS = 2_000
"""The events of one node can arrive this much earlier than those that another node had at the same time."""
_BEFORE_MS = 10_000
"""Trouble of a replica that began up to this long before the last write can explain their end."""
_AFTER_MS = 3_000
"""So can trouble that began up to this long after the next write was due. A probe runs only once a second."""
_RESUMED_MS = 20_000
"""If such trouble has blocked the writes, it explains each further pause until they have gone on for this time."""
_STORM_ELECTIONS = 3
"""So many elections in a row are a storm. A restart or a transfer of leadership causes one or two."""
_TERM_MS = 5_000
_MAX_TERMS_MS = 20_000
"""Elections are in a row if they are at most ``_TERM_MS`` apart for each term, up to this time. Terms in which no
leader is elected are not reported."""


class Progress(msgspec.Struct, array_like=True):
    """The recent writes and elections of one shard. Keyframes store the fields by position.

    :ivar written_ms: when it has last written; 0 if it never has.
    :ivar gap_ms: about the longest recent time between two writes that was due to the clients.
    :ivar blocked_ms: until when the trouble of a replica was last found to block its writes; 0 if none ever was.
    :ivar elections: the number of elections in a row since ``written_ms``.
    :ivar elected_ms: when the last election was, and ``term`` in which term.
    :ivar storm_ends_ms: until when the next election is expected, if these are a storm.
    :ivar reported_ms: when the report of the last election arrived.
    :ivar first_trouble_ms: when the shard was first at risk or known to take no writes, since ``written_ms``; else 0.
    :ivar churn: the number of unplanned elections in a row, whether or not it has written between them.
    :ivar resumed_ms: when it last wrote after a short pause in which a write was overdue.
    :ivar earlier_gap_ms: ``gap_ms`` before that pause.
    :ivar worked_ms: the time of its last write that was not one of the few in a stall. See ``stalls``.
    :ivar stall_stop: the start and the end of its last pause of work during a stall.
    """

    written_ms: int = 0
    gap_ms: int = _MAX_GAP_MS
    blocked_ms: int = 0
    elections: int = 0
    elected_ms: int = 0
    term: int = 0
    storm_ends_ms: int = 0
    reported_ms: int = 0
    first_trouble_ms: int = 0
    churn: int = 0
    resumed_ms: int = 0
    earlier_gap_ms: int = _MAX_GAP_MS
    worked_ms: int = 0
    stall_stop: tuple[int, int] = (0, 0)

    def note_write(self, now_ms: int) -> None:
        """Record that the shard has written."""
        pause_ms = min(now_ms - self.written_ms, _MAX_GAP_MS)
        # A pause during an outage is not due to the clients. If they had stopped before it, the usual gap is outdated.
        was_outage = self.first_trouble_ms > 0 or (self.elections > 0 and pause_ms < _MAX_GAP_MS)
        if self.is_blocked:
            self.blocked_ms = now_ms
        # The end of a long stop counts at once, so that its length is right.
        if self.overdue_after_ms < pause_ms <= _USED_GAP_MS:
            self.resumed_ms = now_ms
            self.earlier_gap_ms = self.gap_ms
        if not was_outage and now_ms // 1_000 != self.written_ms // 1_000:
            self.gap_ms = max(pause_ms, int(self.gap_ms * _GAP_DECAY))
        self.written_ms = now_ms
        self.elections = 0
        self.first_trouble_ms = 0

    def note_trouble(self, now_ms: int) -> None:
        """Record that the shard is at risk, or is known to take no writes."""
        self.first_trouble_ms = self.first_trouble_ms or now_ms

    def note_election(self, term: int, at_ms: int, now_ms: int, *, is_expected: bool = False) -> None:
        """Record an election. Further reports of the same term have no effect.

        :param is_expected: the last leader has left or restarted. An idle shard shows no write between such elections.
        """
        if term == self.term:
            return
        # The former leader can report the new one's first write before this. The pause was then not due to the clients.
        if now_ms - self.resumed_ms <= _OVERTAKING_MS:
            self.gap_ms = min(self.gap_ms, self.earlier_gap_ms)
        # Terms start again after a restart of all nodes.
        allowed_ms = min(max(1, term - self.term) * _TERM_MS, _MAX_TERMS_MS)
        is_idle = not self.is_used or at_ms - self.written_ms > _MAX_GAP_MS
        is_in_row = at_ms - self.elected_ms <= allowed_ms
        self.elections = self.elections + 1 if is_in_row and not (is_expected and is_idle) else 1
        self.churn = self.churn + 1 if is_in_row and not is_expected else 1
        self.elected_ms = at_ms
        self.reported_ms = now_ms
        self.term = term
        self.storm_ends_ms = at_ms + allowed_ms

    def is_in_storm(self, now_ms: int) -> bool:
        """Return whether the shard elects one leader after another, and writes nothing in between."""
        return self.elections >= _STORM_ELECTIONS and now_ms < self.storm_ends_ms

    def is_churning(self, now_ms: int) -> bool:
        """Return whether a shard that was in use elects one leader after another, whatever it writes in between."""
        return self.churn >= _STORM_ELECTIONS and now_ms < self.storm_ends_ms and self.is_used

    def is_faltering(self, now_ms: int) -> bool:
        """Return whether a write is overdue, or was a moment ago. A few writes after a pause are no recovery."""
        return now_ms - self.written_ms > self.overdue_after_ms or now_ms - self.resumed_ms < _MIN_PAUSE_MS

    @property
    def is_blocked(self) -> bool:
        """Whether the trouble of a replica was found to block its writes, and none has followed."""
        return self.blocked_ms > self.written_ms

    @property
    def is_used(self) -> bool:
        """Whether its last writes were so regular that their end would be noticed."""
        return self.gap_ms <= _USED_GAP_MS

    @property
    def longest_pause_ms(self) -> int:
        """The writes have ended if there is none for this time."""
        return max(_MIN_PAUSE_MS, _USUAL_GAPS * self.gap_ms)

    @property
    def steady_pause_ms(self) -> int:
        """The longest pause in writes that disprove an outage. A longer one could hide it, however usual it is."""
        return min(self.longest_pause_ms, _USED_GAP_MS)

    @property
    def overdue_after_ms(self) -> int:
        """The next write is overdue if there is none for this time."""
        return max(self.gap_ms, _OVERDUE_MS) + _OVERDUE_MS

    @property
    def expected_until_ms(self) -> int:
        """Until when a write is expected as proof that the last election has ended an outage; 0 if none is."""
        outage_ms = min(self.first_trouble_ms or self.elected_ms, self.elected_ms)
        was_idle_before = outage_ms - self.written_ms > _MAX_GAP_MS
        follows_outage = self.elections > 0 and not was_idle_before
        return self.elected_ms + _RESUMING_MS if self.is_used and follows_outage else 0

    def may_be_blocked_by(self, trouble_ms: int) -> bool:
        """Return whether trouble of a replica since this time would explain that no further write follows."""
        if trouble_ms <= self.blocked_ms and self.written_ms - self.blocked_ms <= _RESUMED_MS:
            return True
        return self.written_ms - _BEFORE_MS <= trouble_ms <= self.written_ms + self.gap_ms + _AFTER_MS
