"""Turns the passing of time into evidence about nodes.

No mark or event shows that a node has failed to reconnect, that a doubt about it has expired, or that it has been away
for too long to stay a member.
"""

from collections.abc import Callable

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.nodes.node_evidence import SILENCE_NOTICED_MS, Member, is_reload
from vizd.diagnosis.verdicts.pause import RECONNECT_MS
from vizd.diagnosis.verdicts.status import TALKING
from vizd.diagnosis.verdicts.timings import ENGINE_REPORT_MS, HEALING_MS
from vizd.eventlog.marks import INTERRUPTED, SILENT

__all__ = ["NodeTimeouts"]

_FOLLOWED_MS = 10_000
"""A write that a follower applies shows for this time that its leader works."""
_BEHIND_MS = 2_000
"""When a node stops waiting because its process has ended, the daemon reads the end of its stream within this time."""
_OPENING_MS = 2_000
"""An engine reports as soon as it opens. This wait saves a verdict about each shard that clients open at once."""
_NEXT_REPORT_MS = ENGINE_REPORT_MS + _OPENING_MS
"""If that report may be lost, the next one arrives within this time."""


class NodeTimeouts:
    """Records in ``Members`` what has timed out."""

    def __init__(self, time: LogTime, members: Members, has_replicas: Callable[[int], bool]) -> None:
        """
        :param has_replicas: returns whether any shard needs a node, so that the node must stay a member.
        """
        self._time = time
        self._members = members
        self._has_replicas = has_replicas

    def process_second(self) -> None:
        """Check the timeouts of all members and former members. Call it once a second, before they are judged."""
        members = self._members
        # A copy, because the loop may forget members.
        for node, member in list(members.evidence.items()):
            self._apply_deadlines(node, member)
            if member.stream == TALKING:
                self._follow_start(node, member)
                self._follow_freeze(node)
                continue
            if member.stream == INTERRUPTED:
                self._await_reconnect(node, member)
            elif self._has_expired(node, member):
                members.forget(node, by_operator=False)
            elif members.absent.is_outdated(node):
                members.reconsider_node(node)
        members.expire_former()
        members.contests.process_second(members.forget_after_ms)
        members.deaths.process_second()

    def _apply_deadlines(self, node: int, member: Member) -> None:
        """End what holds for a member only for some time, and declare it dead if its port stays closed."""
        now_ms = self._time.now_ms
        if member.healed_ms is not None and now_ms - member.healed_ms >= HEALING_MS:
            member.healed_ms = None
            self._members.end_reports_of_freeze(node)
            self._members.reconsider_node(node)
        if member.is_behind and not member.is_waiting and now_ms - member.waited_ms >= _BEHIND_MS:
            member.is_behind = False
            if self._members.reports.about(node):
                self._members.reconsider_node(node)
        if member.expire_doubts(now_ms):
            self._members.reconsider_node(node)
        if member.may_reconnect and not is_reload(member.stream_ms, now_ms):
            member.may_reconnect = False
            self._members.reconsider_node(node)
        if member.followed_ms and now_ms - member.followed_ms >= _FOLLOWED_MS:
            member.followed_ms = 0
            self._members.reconsider_node(node)
        if member.left_ms is not None and member.stream == TALKING and member.has_outlived(member.left_ms, now_ms):
            member.left_ms = None
            self._members.reconsider_node(node)
        # If no other node is left, as in a cluster of one, no confirmation is to be expected.
        if not member.is_dead and member.keeps_refusing(now_ms, self._time.pause):
            member.is_dead = True
            member.is_alive = False
            self._members.reconsider_node(node)

    def _follow_start(self, node: int, member: Member) -> None:
        """Notice when the start of a talking node has taken too long, and when it should have reported its shards."""
        members = self._members
        if member.awaits_contact and not member.is_starting(self._time.now_ms):
            # Without a sign of its Swim, the node is probably stuck in its start, and the reports about it are right.
            members.end_start(node, keeps_reports=member.awaits_swim)
        if (member.reports_engines or member.is_watched) and not member.has_listed_shards:
            # A watcher lists all open shards at the start of each stream.
            has_all_events = member.is_watched or (member.is_new and not member.lost_ms)
            wait_ms = _OPENING_MS if has_all_events else _NEXT_REPORT_MS
            if member.observed_ms(self._time, member.process_ms) >= wait_ms + member.lag_ms:
                member.has_listed_shards = True
                members.reconsider_node(node)

    def _follow_freeze(self, node: int) -> None:
        """Have a talking node judged while it may be frozen, and once more. Its own events cause no verdict."""
        time = self._time
        reported_ms = min((report.since_ms for report in self._members.reports.about(node).values()), default=0)
        if reported_ms + SILENCE_NOTICED_MS >= time.previous_second * 1_000:
            self._members.reconsider_reported(node)

    def _await_reconnect(self, node: int, member: Member) -> None:
        """Count a node as silent if it does not connect again after the daemon has ended its stream."""
        expected_since_ms = member.stream_observed_from_ms(self._time)
        if self._time.now_ms - expected_since_ms >= RECONNECT_MS:
            self._members.set_stream(node, SILENT)
            member.away_ms = expected_since_ms
            # An election while the daemon did not run belongs to this absence.
            if member.deposed_ms > member.heard_ms:
                member.deposed_ms = max(member.deposed_ms, expected_since_ms)

    def _has_expired(self, node: int, member: Member) -> bool:
        """Return whether a node has been away for so long that it is no member any more."""
        if member.away_ms is None or self._time.now_ms - member.away_ms < self._members.forget_after_ms:
            return False
        if member.has_left:
            return True
        # Time alone is no recovery. A node that is still needed stays a problem until an operator removes it.
        is_needed = member.is_watched or bool(member.address) or self._has_replicas(node) or self._members.are_all_down
        return not is_needed
