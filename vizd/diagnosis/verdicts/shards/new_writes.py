"""Whether a shard applies new writes although it seems to have no majority or no leader.

The daemon then does not know one of its replicas, or has missed an election. But a replica can also apply writes after
a fault that were committed before it. Such a *backlog* looks like new writes, and only ends sooner.
"""

from collections.abc import Mapping
from typing import NamedTuple

from vizd.diagnosis.verdicts.event import COUNTED_MS, NEVER_MS, LogTime
from vizd.diagnosis.verdicts.nodes.members import APPLYING_MS, Members
from vizd.diagnosis.verdicts.nodes.reports import CONFIRMED
from vizd.diagnosis.verdicts.shards.quorum import Quorum, Quorums
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import ShardStatus
from vizd.diagnosis.verdicts.timings import MAX_SUSPECTING_MS, USUAL_CONFIRMING_MS
from vizd.eventlog.window import Position

__all__ = ["REFUTED_BY_WRITES", "NewWritesJudge", "may_be_refuted"]

REFUTED_BY_WRITES = ("no-majority", "no-leader", "electing", "left")
"""The values of ``writes_reason`` that a new write refutes."""
_MAX_BACKLOG_MS = 30_000
"""Writes that continue for this time after a fault are no backlog. If they end later, the clients have stopped."""
_OTHER_SHARDS_CHECK_MS = 10_000
"""The writes of other shards cause no new verdict about a shard, so it looks for them at this interval."""
_ELECTING_MS = 6_000
"""A shard that has lost its leader, and is smaller than it seems, writes again within this time."""
_CONFIRMED_MS = MAX_SUSPECTING_MS + USUAL_CONFIRMING_MS
"""Swim confirms a node within this time of its failure. After a later report, the node had only lost its stream."""


def may_be_refuted(status: ShardStatus) -> bool:
    """Return whether a new write of any replica can change the status of a shard."""
    is_at_risk_without_leader = status.at_risk and status.leader is None
    return is_at_risk_without_leader or status.writes_reason in REFUTED_BY_WRITES


class _Writer(NamedTuple):
    """When a replica last showed a write, and since when it has done so without an unusual pause."""

    applied_ms: int
    steady_since_ms: int


class NewWritesJudge:
    """Decides whether applied writes refute that a shard takes none."""

    def __init__(self, time: LogTime, members: Members, quorums: Quorums, shards: Mapping[int, Shard]) -> None:
        self._time = time
        self._members = members
        self._quorums = quorums
        self._shards = shards
        self._last_writers: dict[frozenset[int], _Writer] = {}
        """For the open replicas of each group, the one that has last applied a write in any shard of these nodes."""
        self._last_writers_at: Position | None = None

    def are_applied(self, shard: Shard, quorum: Quorum, *, was_stopped: bool) -> bool:
        """Return whether writes get through since the last fault of a shard. If that expires, call ``judge_again``.

        :param was_stopped: its last verdict was that it takes no writes.
        """
        if self._show_writes(self._writers(shard), shard, quorum, was_stopped=was_stopped):
            return True
        if not self._may_have_majority(quorum):
            return False
        # This shard may be idle, or be electing. The unknown node of another shard probably has it too.
        others = self._last_writer_like(shard)
        if self._show_writes(others, shard, quorum, was_stopped=was_stopped):
            return True
        shard.judge_again(self._time.now_ms + _OTHER_SHARDS_CHECK_MS)
        return False

    def size_refuted_until_ms(self, shard: Shard, quorum: Quorum, *, was_stopped: bool) -> int:
        """Return until when writes show that a shard needs fewer nodes than its size says; ``NEVER_MS``: lastingly."""
        # Writes from before a stall show nothing, and its start is not known here.
        if quorum.stalled:
            return 0
        # An idle shard has the same size as the others.
        writers = self._writers(shard) + self._last_writer_like(shard)
        ends_ms = self._shown_until_ms(writers, shard, quorum, was_stopped=was_stopped, may_be_smaller=True)
        if ends_ms <= self._time.now_ms:
            shard.judge_again(self._time.now_ms + _OTHER_SHARDS_CHECK_MS)
        elif ends_ms < NEVER_MS:
            shard.judge_again(ends_ms)
        return ends_ms

    def resumed_until_ms(self, shard: Shard, quorum: Quorum) -> int:
        """Return until when the writes of a shard that was stopped show that it works. This changes nothing."""
        return self._shown_until_ms(self._writers(shard), shard, quorum, was_stopped=True, may_be_smaller=False)

    def _may_have_majority(self, quorum: Quorum) -> bool:
        """Return whether a shard lacks its majority only by a count that is probably too low."""
        return not quorum.is_possible and quorum.possible > 0 and self._quorums.may_be_larger(quorum)

    def _is_loss_probable(self, shard: Shard, quorum: Quorum) -> bool:
        """Return whether a shard lacks its majority, and nothing suggests a replica that the daemon can't see."""
        may_have_unseen = self._quorums.may_be_larger(quorum) or bool(self._members.unpublished)
        return not quorum.is_possible and (shard.group.forgotten > 0 or not may_have_unseen)

    def _show_writes(self, writers: list[_Writer], shard: Shard, quorum: Quorum, *, was_stopped: bool) -> bool:
        """As ``are_applied``, by the writes of some replicas."""
        ends_ms = self._shown_until_ms(writers, shard, quorum, was_stopped=was_stopped, may_be_smaller=False)
        if self._time.now_ms < ends_ms < NEVER_MS:
            shard.judge_again(ends_ms)
        return self._time.now_ms < ends_ms

    def _shown_until_ms(
        self, writers: list[_Writer], shard: Shard, quorum: Quorum, *, was_stopped: bool, may_be_smaller: bool
    ) -> int:
        """Return until when the writes of some replicas show that a shard works; ``NEVER_MS``: until its next fault.

        :param may_be_smaller: the size of the quorum may be too high.
        """
        if not writers:
            return 0
        is_loss_probable = not may_be_smaller and self._is_loss_probable(shard, quorum)
        may_have_majority = may_be_smaller or self._may_have_majority(quorum)
        fault_ms = self._last_fault_ms(shard, quorum, is_loss_probable=is_loss_probable)
        if may_be_smaller:
            fault_ms = max(fault_ms, self._last_cut_ms(quorum))
        delay_ms = COUNTED_MS if may_be_smaller or self._quorums.may_be_larger(quorum) else APPLYING_MS
        pause_ms = shard.progress.steady_pause_ms
        # By default, the finding about a lost majority waits for two reports too. A risk is reported much later.
        undecided_ms = _ELECTING_MS if may_be_smaller and not quorum.is_possible else 2 * COUNTED_MS
        ends_ms = 0
        for replica in writers:
            # A single report after a pause can be the backlog of a node that has hung.
            from_ms = max(fault_ms, replica.steady_since_ms) if was_stopped else fault_ms
            if replica.applied_ms > from_ms + delay_ms:
                if replica.applied_ms >= fault_ms + _MAX_BACKLOG_MS and not is_loss_probable:
                    return NEVER_MS
                ends_ms = max(ends_ms, replica.applied_ms + pause_ms)
            elif may_have_majority and not was_stopped and replica.applied_ms >= fault_ms - pause_ms:
                # Its next report decides.
                ends_ms = max(ends_ms, fault_ms + undecided_ms)
        return ends_ms

    def _writers(self, shard: Shard) -> list[_Writer]:
        """Return the talking replicas that have applied writes, and whose writes can be new."""
        members = self._members
        replicas = shard.group.replicas
        nodes = [node for node in replicas if members.is_talking(node)]
        leader = shard.leadership.current_winner(members)
        # A follower can catch up with its leader for a long time, also without a majority.
        if leader is not None and leader in nodes and not members[leader].has_left:
            nodes = [leader]
        # A lasting delay of the messages looks like a wrong clock, so the times of their events can be too late.
        timely = [node for node in nodes if members[node].lag_ms <= APPLYING_MS]
        # A watcher sees no applied writes. But the commit index of a leader rises only with a majority.
        if timely == [leader] and members.is_watched(timely[0]) and shard.reports_commits:
            # A single report can be a late one from before a fault, so the last but one counts.
            earlier = replicas[timely[0]].commit_indexes[-2:-1]
            return [_Writer(min(at_ms, shard.progress.written_ms), steady_since_ms=0) for at_ms, _ in earlier]
        writing = (replicas[node] for node in timely if replicas[node].applied_ms)
        return [_Writer(replica.applied_ms, replica.steady_since_ms) for replica in writing]

    def _last_writer_like(self, shard: Shard) -> list[_Writer]:
        """Return the last writer of the shards that are open on the same nodes; an empty list if there is none."""
        # One pass serves all shards that are judged in a window.
        if self._last_writers_at != self._time.position:
            self._last_writers_at = self._time.position
            writers = [(each, writer) for each in self._shards.values() for writer in self._writers(each)]
            writers.sort(key=lambda pair: pair[1].applied_ms)
            self._last_writers = {self._open_on(each): writer for each, writer in writers}
        nodes = self._open_on(shard)
        return [self._last_writers[nodes]] if nodes in self._last_writers else []

    def _open_on(self, shard: Shard) -> frozenset[int]:
        replicas = shard.group.replicas
        return frozenset(node for node in replicas if self._members.has_open(node, replicas[node].seen_s))

    def _last_cut_ms(self, quorum: Quorum) -> int:
        """Return when Swim last reported a voter that still talks to the daemon, as in a partition; else 0."""
        talking = filter(self._members.is_talking, quorum.voters)
        reports = (report for node in talking for report in self._members.reports.about(node).values())
        return max((report.since_ms for report in reports), default=0)

    def _last_fault_ms(self, shard: Shard, quorum: Quorum, *, is_loss_probable: bool) -> int:
        """Return the last time at which a shard may have lost its majority or its leader."""
        members = self._members.evidence.keys()
        # Any member may have a replica that is not known.
        nodes = members if len(quorum.voters) < quorum.size else members & shard.nodes
        faults_ms = [shard.group.forgotten_ms, shard.leadership.voted_ms]
        faults_ms += [self._last_change_ms(node, is_loss_probable=is_loss_probable) for node in nodes]
        election = shard.leadership.election
        if election is not None and election.is_step_down:
            faults_ms.append(election.at_ms)
        return max(faults_ms)

    def _last_change_ms(self, node: int, *, is_loss_probable: bool) -> int:
        """Return when a member has last started, or stopped working with the others."""
        member = self._members[node]
        # A node that leaves closes its stream much later, and only its own writes show for how long it has worked.
        if member.left_ms is not None:
            return max(member.process_ms, member.left_ms, member.written_ms)
        if member.away_ms is None:
            return member.process_ms
        changes_ms = [member.away_ms]
        for report in self._members.reports.about(node).values():
            usual_ms = _CONFIRMED_MS if report.state == CONFIRMED else MAX_SUSPECTING_MS
            # A probable loss counts from its last report, so that no backlog delays its verdict.
            if is_loss_probable or report.since_ms - member.away_ms > usual_ms:
                changes_ms.append(report.since_ms)
        return max(changes_ms)
