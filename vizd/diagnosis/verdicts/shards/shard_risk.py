"""Whether a shard is at risk: it is not known whether it takes writes, but it probably takes none.

The worst failures leave no proof, because no node is left to report them. A fault between the nodes and the daemon
looks the same, but must wake nobody. This module tells which of the two is more probable.
``docs/reference/verdicts.md``, "Shards at risk", explains the rules.
"""

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import APPLYING_MS, Members
from vizd.diagnosis.verdicts.shards.new_writes import NewWritesJudge
from vizd.diagnosis.verdicts.shards.quorum import Quorum
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_recovery import MAX_RECOVERY_MS
from vizd.diagnosis.verdicts.shards.shard_writes import WRITING_CHECK_MS, writing_replicas
from vizd.diagnosis.verdicts.status import UNOPENED_REASONS, WRITES_REASONS, ShardStatus, WritesReason
from vizd.diagnosis.verdicts.storage.client_writes import ClientWrites
from vizd.diagnosis.verdicts.storage.disks import Disks
from vizd.eventlog.marks import SILENT

__all__ = ["RiskJudge"]

_OUTAGE_MS = 10_000
"""A shard that was without writes or at risk for this time needs evidence of its recovery. Shorter troubles need none,
because the wait for that evidence would turn each quick restart into an alarm."""
_RECENT_CAUSE_MS = 10_000
"""A failure dates a trouble only if it started within this time. An older one has not stopped the shard."""
_LATE_MS = 5_000
"""Events that arrive this late are older than an election takes."""
_ENGINE_REPORT_MS = 10_000
"""Each open engine reports at least this often. A shard that a new process has not reported by then is not in use."""


class RiskJudge:
    """Decides whether shards are at risk, and keeps track of how long each has been in trouble."""

    def __init__(
        self, time: LogTime, members: Members, client_writes: ClientWrites, disks: Disks, new_writes: NewWritesJudge
    ) -> None:
        self._time = time
        self._members = members
        self._client_writes = client_writes
        self._disks = disks
        self._new_writes = new_writes

    def judge_risk(self, shard: Shard, quorum: Quorum, leader: int | None, reason: WritesReason) -> bool:
        """Return whether a shard is at risk. If time alone can change the answer, also call ``shard.judge_again``.

        :param leader: its known leader, if it has one.
        :param reason: its ``ShardStatus.writes_reason``.
        """
        if WRITES_REASONS[reason] != "unknown":
            return False
        if reason in ("stalled", "failing", "recovering") or self._members.are_all_down:
            return True
        # With too few replicas, the verdict is ``unknown`` only if a leader was elected after the loss of the others.
        # That leader must have found a majority.
        if not quorum.is_possible:
            return False
        # A leader whose disk is full does not get better by losing its connection to the daemon.
        election = shard.leadership.election
        if reason == "leader-unseen" and election is not None and self._has_errors(election.node):
            return True
        if reason in ("leader-unseen", "majority-unseen"):
            if shard.progress.is_blocked and any(map(self._disks.hanging_since_ms, quorum.voters)):
                return True
            # The wait for closed streams delays a new risk, and does not end one.
            if shard.trouble_ms is not None and any(map(self._members.may_reconnect, quorum.voters)):
                shard.judge_again(self._time.now_ms + WRITING_CHECK_MS)
                return True
            if reason == "leader-unseen" and self._lacks_successor(shard, quorum):
                return True
            return self._lacks_probable_majority(shard, quorum) or self._continues_outage(shard, quorum, leader)
        # An election is no risk by itself, and does not end one.
        if reason == "electing":
            return shard.trouble_ms is not None and not self._has_late_leader(shard, quorum)
        if reason == "partly-open" and self._awaits_starts(shard, quorum):
            return True
        # Just after an outage, the new processes may not have reported the shard yet. A shard that stays closed for
        # longer only lacks clients.
        if reason in UNOPENED_REASONS:
            return self.has_outage(shard) and self._is_soon_after_return(shard, quorum, _ENGINE_REPORT_MS)
        return False

    def _awaits_starts(self, shard: Shard, quorum: Quorum) -> bool:
        """Return whether a shard wrote until some of its nodes ended, and their new processes do not work yet.

        If all its nodes have restarted, the clients were probably stopped for that.
        """
        deaths = self._members.deaths
        # With Swim, the other members confirm the death of such a node, and the page can name its cause.
        starting = filter(deaths.is_awaiting_work, quorum.voters)
        ends_ms = [deaths.by_node[node].ended_ms for node in starting if not self._members[node].reports_swim]
        progress = shard.progress
        if not (0 < len(ends_ms) < len(quorum.voters) and shard.reports_commits and progress.is_used):
            return False
        was_busy = max(ends_ms) - progress.written_ms <= progress.overdue_after_ms
        # The clients may have stopped as well, so this doubt expires.
        return was_busy and self._is_soon_after_return(shard, quorum, MAX_RECOVERY_MS)

    def _has_errors(self, node: int) -> bool:
        """Return whether the probe of a node, or the writes of its clients, have last ended with errors."""
        failures = self._client_writes.failing.get(node)
        return self._disks.has_errors(node) or (failures is not None and failures.has_own_errors)

    def _has_late_leader(self, shard: Shard, quorum: Quorum) -> bool:
        """Return whether a replica stores writes now, while the election may be among the late events of another."""
        members = self._members
        late = {node for node in quorum.voters if members.is_talking(node) and members[node].lag_ms >= _LATE_MS}
        return bool(late) and bool(writing_replicas(shard, self._time) - late)

    def _lacks_successor(self, shard: Shard, quorum: Quorum) -> bool:
        """Return whether a shard stopped writing when its leader went away or stepped down, and elects no other.

        The other replicas then do not reach each other, which only Swim would report. If it is too early to tell, ask
        for a new verdict.
        """
        progress = shard.progress
        are_down = bool(quorum.may_lead) and self._members.absent.probably_down.issuperset(quorum.may_lead)
        if not (are_down and shard.reports_commits and progress.is_used):
            return False
        election = shard.leadership.election
        stepped_down_ms = election.at_ms if election is not None and election.is_step_down else 0
        lost_ms = max(self._members.last_away_ms(quorum.may_lead), stepped_down_ms)
        followers = {node: each for node, each in shard.group.replicas.items() if self._is_witness(node)}
        applied_ms = max((each.applied_ms for each in followers.values() if each.counts_writes), default=0)
        if abs(applied_ms - lost_ms) > APPLYING_MS:
            return False
        observed_ms = min(self._members[node].observed_ms(self._time, applied_ms) for node in followers)
        # The writes of other shards cause no verdict about this one.
        if observed_ms < progress.longest_pause_ms + 2 * APPLYING_MS:
            shard.judge_again(self._time.now_ms + WRITING_CHECK_MS)
        # Without one of these signs, the leader may only have lost its connection to the daemon as the clients stopped.
        has_lost_leader = stepped_down_ms > 0 or shard.leadership.voted_ms >= lost_ms
        have_others_written = any(self._members[node].written_ms > lost_ms + APPLYING_MS for node in followers)
        return observed_ms >= progress.longest_pause_ms and (has_lost_leader or have_others_written)

    def _is_witness(self, node: int) -> bool:
        """Return whether a node would report writes. Each start that fails would begin the wait for them anew."""
        return self._members.is_talking(node) and not self._members.deaths.is_awaiting_work(node)

    def _lacks_probable_majority(self, shard: Shard, quorum: Quorum) -> bool:
        """Return whether the replicas that have probably failed leave a shard without a majority.

        If only recent writes speak against that, ask for a new verdict soon.
        """
        members = self._members
        # The shard is at risk if all replicas that send data have stopped storing writes.
        if quorum.stalled and not self._storing_voters(quorum):
            return True
        if quorum.probable >= quorum.needed or any(map(members.is_awaited, quorum.voters)):
            return False
        # The probable majority is lost. A report of Swim about a replica settles the matter.
        if any(members.reports.about(node) for node in quorum.voters):
            return True
        # Otherwise the nodes may only publish no Swim events. Then a follower that still stores writes shows that the
        # shard works.
        followers = writing_replicas(shard, self._time)
        election = shard.leadership.election
        # After a restart, the last leader is a follower too.
        if election is not None and not election.is_process_absent(members):
            followers.discard(election.node)
        if any(members.is_talking(node) for node in followers):
            shard.judge_again(self._time.now_ms + WRITING_CHECK_MS)
            return False
        return True

    def _continues_outage(self, shard: Shard, quorum: Quorum, leader: int | None) -> bool:
        """Return whether a shard has had an outage, and nothing speaks for its majority yet.

        After an outage, it is not enough that nothing speaks against a majority. If the doubt expires, ask for a new
        verdict at that time.
        """
        if not (self.has_outage(shard) or self._is_hidden_by_silence(shard, quorum)):
            return False
        # The writes of a known leader have changed ``writes`` already.
        if leader is None and self._new_writes.are_applied(shard, quorum, was_stopped=True):
            return False
        # These nodes send no data, but Swim would have suspected them by now if they had failed.
        reached = {node for node in quorum.unseen if self._members.is_still_reached(node)}
        if not quorum.is_majority(self._storing_voters(quorum) | reached):
            return True
        # If the daemon sees no leader, the majority can only be led by a node of ``reached``.
        if leader is None or not self._members.is_talking(leader):
            return not reached
        if quorum.is_majority(quorum.working | reached):
            return False
        # Enough replicas run, but Swim has not seen some of them reach the leader since a restart. The Swim of NoriKV
        # may never report that, so this doubt expires.
        return self._is_soon_after_return(shard, quorum, MAX_RECOVERY_MS)

    def _is_hidden_by_silence(self, shard: Shard, quorum: Quorum) -> bool:
        """Return whether a busy shard was in trouble when a replica turned out to send no data, as a frozen one does.

        That is no recovery, however short the trouble has been. The next writes would show one.
        """
        if shard.trouble_ms is None or not (shard.reports_commits and shard.progress.is_used):
            return False
        return any(node in self._members and self._members[node].stream == SILENT for node in quorum.unseen)

    def _storing_voters(self, quorum: Quorum) -> set[int]:
        """Return the voters that are talking, and are not known to store nothing."""
        return {node for node in quorum.voters if self._members.is_talking(node) and node not in quorum.stalled}

    def _is_soon_after_return(self, shard: Shard, quorum: Quorum, within_ms: int) -> bool:
        """Return whether a replica came back in the last ``within_ms``.

        If so, ask for a new verdict when that time is over.
        """
        last_return_ms = max(self._members.talking_since_ms(quorum.voters), default=0)
        expires_ms = last_return_ms + within_ms
        if self._time.now_ms >= expires_ms:
            return False
        shard.judge_again(expires_ms)
        return True

    # Outages.

    def has_outage(self, shard: Shard) -> bool:
        """Return whether a shard has been without writes, or at risk, for so long that it has to show its recovery."""
        # The rule ``shard-at-risk`` also counts from when the risk was noticed, and by default waits just as long.
        # With that default, the wait for a recovery prolongs an alarm, and does not cause one.
        return shard.trouble_ms is not None and self._time.now_ms - shard.noticed_ms >= _OUTAGE_MS

    def note_trouble(self, shard: Shard, quorum: Quorum, status: ShardStatus) -> None:
        """Set ``shard.trouble_ms`` when a shard becomes stopped or at risk, and clear it when it is neither."""
        if not (status.at_risk or status.is_stopped):
            shard.trouble_ms = None
            return
        shard.progress.note_trouble(self._time.now_ms)
        if shard.trouble_ms is None:
            shard.trouble_ms = self._trouble_start_ms(shard, quorum)
            shard.noticed_ms = self._time.now_ms

    def _trouble_start_ms(self, shard: Shard, quorum: Quorum) -> int:
        """Return when a trouble that is noticed now has started: at the latest of its recent causes, or else now."""
        now_ms = self._time.now_ms
        failing = self._client_writes.failing
        causes_ms = [quorum.away_ms]
        causes_ms += [self._disks.stopped_ms(node) for node in quorum.stalled if node not in shard.stalled]
        causes_ms += [failing[node].since_ms for node in quorum.voters if node in failing]
        if shard.progress.is_used:
            causes_ms.append(shard.progress.written_ms)
        recent_ms = [cause_ms for cause_ms in causes_ms if now_ms - cause_ms < _RECENT_CAUSE_MS]
        return max(recent_ms, default=now_ms)
