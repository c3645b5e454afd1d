"""Whether a shard takes writes, and why.

The answer depends first on whether the shard has enough replicas, and then on whether it has a leader.
``docs/reference/verdicts.md`` has the table of reasons.
"""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import GONE, SEEN, Members
from vizd.diagnosis.verdicts.shards.quorum import Quorum
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_leader import LeaderState
from vizd.diagnosis.verdicts.shards.shard_recovery import RecoveryJudge
from vizd.diagnosis.verdicts.status import LEFT, PARTITIONED, ShardStatus, Statuses, WritesReason
from vizd.diagnosis.verdicts.storage.client_writes import ClientWrites
from vizd.diagnosis.verdicts.storage.disks import Disks
from vizd.diagnosis.verdicts.storage.write_failures import NOT_LEADER, UNANSWERED
from vizd.diagnosis.verdicts.timings import FIRST_ELECTION_MS, RESTART_ELECTION_MS, USUAL_SUSPECTING_MS
from vizd.eventlog.window import Position

__all__ = ["OPENING_S", "WRITING_CHECK_MS", "Writes", "WritesJudge", "majority_lost_ms", "writing_replicas"]

_MAX_ELECTION_LAG_MS = 60_000
"""The time for an election is longer by the lag of the replicas' messages, up to this limit. A clock that was set back
looks like a lag, and could otherwise put off the verdict for hours."""
_WRITING_S = 2
"""A replica is seen writing for this time after an fsync."""
WRITING_CHECK_MS = 1_000
"""A verdict that rests on recent writes is made again after this time, because no event shows that they have ended."""
_VOTING_MS = 5_000
"""For this time after a vote, fsyncs may store votes and not writes."""
OPENING_S = 5
"""For this time after an engine has opened, its fsyncs may come from its startup and not from writes."""
_VOTE_DELAY_MS = 2_000
"""A node can still have voted in an election that is reported up to this long after the node went away."""


class Writes(NamedTuple):
    """A verdict about the writes of a shard: its ``ShardStatus.writes_reason`` and ``ShardStatus.writes_detail``."""

    reason: WritesReason
    detail: str = ""


_MAJORITY = Writes("majority")
_QUIET = Writes("quiet", "It has a leader and a majority, and has stored no write for some time.")
_LEFT = Writes("left", "All its replicas have left.")
_STARTING = Writes("left", "All its replicas had left, and too few have started again.")


class WritesJudge:
    """Decides whether shards take writes.

    Some verdicts wait for something. That is recorded in the ``Shard``: in its ``leaderless`` or its ``recovery``,
    and by a call of its ``judge_again`` with the time at which the verdict expires.
    """

    def __init__(
        self,
        time: LogTime,
        statuses: Statuses,
        members: Members,
        client_writes: ClientWrites,
        disks: Disks,
        election_ms: int,
    ) -> None:
        """
        :param election_ms: a shard that has had no leader for this time takes no writes.
        """
        self._time = time
        self._statuses = statuses
        self._members = members
        self._client_writes = client_writes
        self._disks = disks
        self._election_ms = election_ms
        self._recovery_judge = RecoveryJudge(time)
        self._details: dict[tuple[str, tuple[int, ...]], str] = {}
        """The sentences made so far, by their template and their nodes."""

    def clear_cache(self) -> None:
        """Forget the sentences, which contain the labels of nodes. Call it when evidence about a node has changed."""
        self._details.clear()

    def judge_writes(
        self, shard: Shard, quorum: Quorum, leader_state: LeaderState, before: ShardStatus | None, *, has_outage: bool
    ) -> Writes:
        """Return whether a shard takes writes, and update its ``leaderless`` and ``recovery``.

        :param before: its last status.
        :param has_outage: it has been in trouble for so long that it has to show its recovery.
        """
        # The waits for a leader and for a recovery end here, unless the new verdict continues one and stores it again.
        leaderless = shard.leaderless
        recovery = shard.recovery
        shard.leaderless = None
        shard.recovery = None

        leader = leader_state.leader
        start_ends_ms = self._members.planned_start_ends_ms(self._stopping(shard, quorum)) if leader is None else None
        # The replicas are coming back from an orderly stop, and still have time for it.
        is_planned = False
        if start_ends_ms is not None and self._time.now_ms < start_ends_ms:
            is_planned = True
            shard.judge_again(start_ends_ms)
        if is_planned and not quorum.is_majority([node for node in quorum.voters if not self._members[node].has_left]):
            return _STARTING
        if not quorum.is_possible:
            return self._without_majority(shard, quorum)
        if leader is None:
            # Nodes that have left may publish for some time. They are not expected to elect a leader.
            if self._have_all_left(shard, quorum):
                return _LEFT
            # In a planned start, a leader that has not come back yet is like one that has restarted.
            state = "unknown" if is_planned else leader_state.state
            return self._without_leader(shard, quorum, state, leaderless, before)
        writes = self._with_leader(shard, quorum, leader)
        failing = self._failing_nodes(shard, leader)
        if failing and _do_failures_outrank(writes, quorum):
            return self._with_failures(failing)
        # While only writes failed, the shard had its majority, so no replica has to catch up.
        was_failing = before is not None and before.writes_reason == "failing"
        if writes.reason == "majority" and has_outage and not was_failing and not self._has_committed(shard):
            shard.recovery = self._recovery_judge.continue_recovery(shard, quorum, leader, recovery)
            if shard.recovery is not None:
                return self._verdict("recovering", "it has a leader again, but its replicas may still be catching up")
        # After an outage of any length, an election does not show that writes get through again.
        if writes.reason == "majority" and self._time.now_ms < shard.progress.expected_until_ms:
            ended_ms = shard.progress.written_ms + shard.progress.longest_pause_ms
            if self._time.now_ms >= ended_ms:
                shard.judge_again(shard.progress.expected_until_ms)
                return _QUIET
            shard.judge_again(ended_ms)
        return writes

    def _verdict(self, reason: WritesReason, template: str, nodes: tuple[int, ...] = ()) -> Writes:
        """Return a reason with its sentence. All shards with the same sentence share one string.

        :param template: ``{node}`` stands for ``nodes``, and ``[is|are]`` has the forms for one and for several.
        """
        key = (template, nodes)
        if key not in self._details:
            labels = self._members.labels
            self._details[key] = labels.sentence(labels.clause(template, nodes))
        return Writes(reason, self._details[key])

    # Too few replicas.

    def _without_majority(self, shard: Shard, quorum: Quorum) -> Writes:
        """Judge a shard of which too few replicas are left, even if all that can't be seen are alive."""
        if self.was_elected_without(shard, quorum):
            return self._verdict("majority-unseen", "it has elected a leader, but too few replicas can be seen")
        if self._have_all_left(shard, quorum):
            return _LEFT
        template = f"it has {quorum.possible} of {quorum.size} replicas, and needs {quorum.needed}"
        away = (*quorum.gone, *quorum.unseen)
        if away:
            template += ": {node} [is|are] missing"
        return self._verdict("no-majority", template, away)

    def _stopping(self, shard: Shard, quorum: Quorum) -> set[int]:
        """Return the nodes that a planned stop of a shard has to include."""
        # A replica that stores nothing is no voter, because it may have moved. A move adds another replica first.
        has_moving_replica = len(shard.group.replicas) > quorum.size
        has_stayed = self._disks.has_bad_probe if has_moving_replica else self._members.is_talking
        return {*quorum.voters, *filter(has_stayed, shard.group.replicas)}

    def _have_all_left(self, shard: Shard, quorum: Quorum) -> bool:
        statuses = self._statuses.nodes
        # If no replica is known, any member may be one.
        nodes = self._stopping(shard, quorum) if shard.group.replicas else statuses.keys()
        return bool(nodes) and all(node in statuses and statuses[node].verdict == LEFT for node in nodes)

    def was_elected_without(self, shard: Shard, quorum: Quorum) -> bool:
        """Return whether a talking leader was elected after the missing replicas went away, and so without them."""
        election = shard.leadership.election
        if election is None or election.is_step_down or self._members.liveness(election.node) != SEEN:
            return False
        return election.at_ms > majority_lost_ms(shard, quorum) + _VOTE_DELAY_MS

    # With a leader.

    def _with_leader(self, shard: Shard, quorum: Quorum, leader: int) -> Writes:
        """Judge a shard whose last elected leader still leads it."""
        if self._members.liveness(leader) != SEEN:
            return self._verdict("leader-unseen", "its leader, {node}, sends no data", (leader,))
        if leader in quorum.stalled:
            return self._verdict("stalled", "its leader, {node}, stores no writes", (leader,))
        stalled = self._judge_challenge(shard, quorum, leader) or self._judge_elections(shard)
        if stalled is not None:
            return stalled
        if quorum.is_majority(quorum.working):
            return self._with_majority(shard, quorum, leader)
        if self._is_seen_committing(shard, quorum, leader) and not self._needs_stalled_engine(shard, quorum, leader):
            shard.judge_again(self._time.now_ms + WRITING_CHECK_MS)
            return _MAJORITY

        # No majority can be seen. Name the replicas that it lacks.
        if quorum.stalled and not quorum.is_majority(quorum.working | self._reconnecting(quorum)):
            return self._verdict("stalled", "{node} [stores|store] no writes", quorum.stalled)
        if quorum.unopened:
            have_restarted = all(node in shard.group.replicas for node in quorum.unopened)
            closed = "restarted and not opened it again" if have_restarted else "not opened it"
            template = f"its majority needs {{node}}, which [has|have] {closed}"
            return self._verdict("majority-unseen", template, quorum.unopened)
        if quorum.unseen:
            template = "its majority needs {node}, which [sends|send] no data"
            return self._verdict("majority-unseen", template, quorum.unseen)
        return self._verdict("majority-unseen", "its leader, {node}, may not reach a majority", (leader,))

    def _needs_stalled_engine(self, shard: Shard, quorum: Quorum, leader: int) -> bool:
        """Return whether a shard has no majority without its engines that stall. A few writes still end in a stall."""
        if not shard.stalled:
            return False
        members = self._members
        # A leader that has restarted has no reports yet.
        cut_off = {node for node in quorum.voters if members.has_report_between(node, leader) or self._cut_off_ms(node)}
        idle = (cut_off | members.absent.probably_down) - writing_replicas(shard, self._time)
        return not quorum.is_majority(set(filter(self._may_work, quorum.voters)) - idle - shard.stalled)

    def _may_work(self, node: int) -> bool:
        members = self._members
        is_failed = members.liveness(node) == GONE or members.is_confirmed_dead(node)
        return not is_failed and not self._disks.has_bad_probe(node)

    def _reconnecting(self, quorum: Quorum) -> set[int]:
        """Return the voters whose streams the daemon has ended. That does not make the other ones needed."""
        return {node for node in quorum.unseen if self._members.is_interrupted(node) and self._may_work(node)}

    def _judge_challenge(self, shard: Shard, quorum: Quorum, leader: int) -> Writes | None:
        """Return the verdict if a replica that reaches the leader has begun a higher term, and nothing has followed.

        A leader that works would have stepped down. So its Raft is blocked, usually in an fsync that hangs.
        This forgets a challenger that shows nothing, and schedules the next verdict while the leader still has time.
        """
        leadership = shard.leadership
        challenger = leadership.challenger
        replicas = shard.group.replicas
        if challenger not in replicas or leader not in replicas or len(replicas) > quorum.size:
            return None
        if not self._should_have_reacted(shard, leader, challenger):
            leadership.challenger = None
            return None
        due_ms = self._report_due_ms(quorum, from_ms=leadership.voted_ms, wait_ms=self._election_ms)
        if self._time.now_ms < due_ms:
            shard.judge_again(due_ms)
            return None
        return self._verdict("stalled", "its leader, {node}, does not react to a new election", (leader,))

    def _should_have_reacted(self, shard: Shard, leader: int, challenger: int) -> bool:
        """Return whether a challenger reaches the leader, and the leader has stored nothing since the vote."""
        members = self._members
        is_leader_active = shard.group.replicas[leader].fsync_s >= shard.leadership.voted_ms // 1_000
        # Only Swim can show that the request could arrive.
        has_contact = members[leader].reports_swim and members.is_up(challenger)
        return has_contact and not is_leader_active and not members.has_report_between(challenger, leader)

    def _judge_elections(self, shard: Shard) -> Writes | None:
        """Return the verdict if a shard elects one leader after another, and stores no writes or few.

        This schedules the next verdict while such elections go on.
        """
        progress = shard.progress
        now_ms = self._time.now_ms
        # If its nodes report neither writes nor fsyncs, their absence shows nothing.
        if progress.is_in_storm(now_ms) and (progress.written_ms or shard.group.last_fsync_s):
            shard.judge_again(progress.storm_ends_ms)
            return self._verdict("stalled", "it elects one leader after another, and no write is seen")
        if progress.is_churning(now_ms) and shard.reports_commits:
            shard.judge_again(now_ms + WRITING_CHECK_MS)
            if progress.is_faltering(now_ms):
                return self._verdict("stalled", "it elects one leader after another, and few writes get through")
        return None

    def _judge_block(self, shard: Shard, quorum: Quorum, leader: int) -> Writes | None:
        """Return the verdict if the writes of a shard ended when the trouble of a replica began.

        Raft can do without such a replica, but a leader of NoriKV waits for all its followers. The kind of trouble only
        selects the sentence. This records the block in ``Shard.progress``, and schedules the next verdict.
        """
        progress = shard.progress
        now_ms = self._time.now_ms
        if not progress.is_used:
            return None
        signs: dict[str, Callable[[int], int | None]] = {"{node} began to hang": self._disks.hanging_since_ms}
        if shard.reports_commits:
            signs["{node} [was|were] cut off"] = self._cut_off_ms
            signs["the [disk|disks] of {node} became slow"] = self._disks.probes.slow_since_ms
            signs["{node} had to catch up"] = partial(self._catching_up_since_ms, shard)
        for clause, since_ms_of in signs.items():
            troubles_ms = {node: since_ms for node in quorum.voters if (since_ms := since_ms_of(node))}
            blocking = tuple(node for node, since_ms in troubles_ms.items() if progress.may_be_blocked_by(since_ms))
            if not blocking:
                continue
            remaining_ms = self._remaining_pause_ms(shard, quorum, leader, blocking)
            # A leader that loses events or has to wait may have written unseen. That is no recovery from a known block.
            if remaining_ms > 0 and not progress.is_blocked:
                shard.judge_again(now_ms + remaining_ms)
                continue
            progress.blocked_ms = now_ms
            # Any event shows that a node which counts as talking is not frozen, and causes no new verdict by itself.
            if not quorum.working.isdisjoint(blocking):
                shard.judge_again(now_ms + WRITING_CHECK_MS)
            return self._verdict("stalled", f"its writes ended when {clause}", blocking)
        return None

    def _cut_off_ms(self, node: int) -> int | None:
        """Return since about when a node is partitioned; ``None`` if it is not."""
        status = self._statuses.nodes.get(node)
        if status is None or status.verdict != PARTITIONED:
            return None
        # The status starts again with each stream of the node, but the reports stay.
        reported_ms = [report.since_ms for report in self._members.reports.about(node).values()]
        return min([status.since_ms, *reported_ms]) - USUAL_SUSPECTING_MS

    def _catching_up_since_ms(self, shard: Shard, node: int) -> int | None:
        """Return when a restarted follower opened a shard, if it is storing entries now; else ``None``."""
        replica = shard.group.replicas.get(node)
        if replica is None or node == shard.leadership.winner or not self._members[node].is_restart:
            return None
        is_storing = self._time.second - max(replica.first_s, replica.fsync_s) <= _WRITING_S
        return replica.first_s * 1_000 if is_storing else None

    def _remaining_pause_ms(self, shard: Shard, quorum: Quorum, leader: int, blocking: tuple[int, ...]) -> int:
        """Return for how much longer a shard may store no write before these replicas count as blocking it."""
        progress = shard.progress
        has_majority_without = quorum.is_majority(quorum.working.difference(blocking))
        allowed_ms = progress.longest_pause_ms if has_majority_without else progress.overdue_after_ms
        return allowed_ms - self._members[leader].observed_ms(self._time, progress.written_ms)

    def _with_majority(self, shard: Shard, quorum: Quorum, leader: int) -> Writes:
        """Judge a shard whose leader and majority talk to the daemon. They can still store nothing."""
        with_errors = set(filter(self._disks.has_errors, quorum.working)) if self._disks.probes.evidence else set()
        if with_errors and _are_needed(with_errors, quorum, leader):
            reconnecting = self._reconnecting(quorum)
            if leader not in with_errors and quorum.is_majority((quorum.working | reconnecting) - with_errors):
                template = "its majority needs {node}, which [sends|send] no data"
                return self._verdict("majority-unseen", template, tuple(sorted(reconnecting)))
            return self._verdict("failing", "{node} can't write to [its disk|their disks]", tuple(sorted(with_errors)))
        blocked = self._judge_block(shard, quorum, leader)
        if blocked is not None:
            return blocked
        quiet = {node for node, replica in shard.group.replicas.items() if self._disks.is_quiet(node, replica.fsync_s)}
        if quiet and _are_needed(quiet, quorum, leader):
            return _QUIET
        return _MAJORITY

    def _is_seen_committing(self, shard: Shard, quorum: Quorum, leader: int) -> bool:
        """Return whether recent writes show a majority, whatever Swim reports."""
        if self._has_committed(shard):
            return True
        writing = writing_replicas(shard, self._time)
        if leader not in writing:
            return False
        return quorum.is_majority(quorum.working | writing.difference(quorum.stalled))

    def _has_committed(self, shard: Shard) -> bool:
        """Return whether the leader has just applied a write, or raised its commit index. Both need a majority."""
        return self._time.second - shard.leadership.committed_s <= _WRITING_S

    def _with_failures(self, nodes: tuple[int, ...]) -> Writes:
        """Judge a shard by the result of ``_failing_nodes``."""
        if all(self._client_writes.failing[node].outcome == UNANSWERED for node in nodes):
            return self._verdict(
                "failing", "writes to {node} have no outcome: they hang, or are invalid or repeated", nodes
            )
        return self._verdict("failing", "many writes to {node} fail, and it is not known for which shards", nodes)

    def _failing_nodes(self, shard: Shard, leader: int) -> tuple[int, ...]:
        """Return the nodes of a shard on which writes fail that may have been meant for this shard."""
        failing = self._client_writes.failing
        if not failing:
            return ()
        nodes = sorted(shard.nodes.intersection(failing))
        # Only the leader can fail to store a write, but each replica can answer "not leader".
        return tuple(node for node in nodes if node == leader or failing[node].outcome == NOT_LEADER)

    # Without a leader.

    def _without_leader(
        self, shard: Shard, quorum: Quorum, state: str, leaderless: Position | None, before: ShardStatus | None
    ) -> Writes:
        """Judge a shard without a known leader.

        :param state: its new ``ShardStatus.state``: ``none`` or ``unknown``.
        :param leaderless: ``Shard.leaderless``, as of the last verdict.
        :param before: its last status.
        """
        if quorum.may_lead:
            return self._verdict("leader-unseen", "{node} [sends|send] no data, and may lead it", quorum.may_lead)
        if quorum.may_have_unseen_leader:
            return self._verdict("leader-unseen", "a node that sends no data may lead it")
        if state == "unknown":
            writes = self._needing_no_election(shard, quorum)
            if writes is not None:
                return writes

        shard.leaderless = leaderless or self._time.position
        # The wait for an election can start again, but a shard that is ``no-leader`` does not go back to ``electing``.
        if before is None or before.writes_reason != "no-leader":
            due_ms = self._election_due_ms(shard, quorum, state, shard.leaderless)
            if self._time.now_ms < due_ms:
                shard.judge_again(due_ms)
                return self._verdict("electing", "no new leader has been reported yet")
        if shard.leadership.election is None:
            return self._verdict("no-leader", "it has never elected a leader")
        return self._verdict("no-leader", "it has no leader")

    def _needing_no_election(self, shard: Shard, quorum: Quorum) -> Writes | None:
        """Return the verdict if no report of an election is to be expected; ``None`` if one is."""
        opened = [
            replica
            for node, replica in shard.group.replicas.items()
            if node not in quorum.gone and self._members.has_open(node, replica.seen_s)
        ]
        if not opened:
            return self._verdict("not-open", "no node reports that it has it open")
        if len(opened) < quorum.needed:
            return self._verdict("partly-open", "too few nodes report that they have it open")
        # A majority that stores writes must have a leader, even though no election was reported.
        writing = [replica for replica in opened if replica.fsync_s >= replica.first_s + OPENING_S]
        if shard.leadership.election is None and len(writing) >= quorum.needed:
            return self._verdict("unreported", "its replicas store writes, but no election was reported")
        return None

    def _election_due_ms(self, shard: Shard, quorum: Quorum, state: str, leaderless: Position) -> int:
        """Return until when the report of an election may still arrive."""
        wait_ms = self._election_ms
        if shard.leadership.election is None:
            wait_ms = max(wait_ms, FIRST_ELECTION_MS)
        elif state == "unknown":
            # The last leader has not been seen to fail, as after a restart.
            wait_ms = max(wait_ms, RESTART_ELECTION_MS)
        return self._report_due_ms(quorum, from_ms=leaderless.end_ms or 0, wait_ms=wait_ms)

    def _report_due_ms(self, quorum: Quorum, from_ms: int, wait_ms: int) -> int:
        """Return when the replicas would have reported a Raft event that happens within ``wait_ms`` of an instant."""
        seen = [self._members[node] for node in quorum.voters if self._members.liveness(node) == SEEN]
        lost_ms = max((member.lost_ms for member in seen), default=0)
        lag_ms = max((member.lag_ms for member in seen), default=0)
        # An election may have been lost with other events, or have happened while the daemon did not run.
        from_ms = self._time.pause.observed_from_ms(max(from_ms, lost_ms))
        return from_ms + wait_ms + min(lag_ms, _MAX_ELECTION_LAG_MS)


def _are_needed(nodes: set[int], quorum: Quorum, leader: int) -> bool:
    """Return whether a shard can't take writes without some of its replicas."""
    return leader in nodes or not quorum.is_majority(quorum.working - nodes)


def _do_failures_outrank(writes: Writes, quorum: Quorum) -> bool:
    """Return whether failing writes of clients turn this verdict about a shard into ``failing``."""
    # If the shard has probably lost its majority, that is the better explanation.
    if writes.reason == "majority-unseen":
        return quorum.probable >= quorum.needed
    return writes.reason in ("majority", "quiet")


def writing_replicas(shard: Shard, time: LogTime) -> set[int]:
    """Return the replicas that have just stored writes; none shortly after a vote, which causes fsyncs, too."""
    if time.now_ms - shard.leadership.voted_ms <= _VOTING_MS:
        return set()
    return {node for node, replica in shard.group.replicas.items() if time.second - replica.fsync_s <= _WRITING_S}


def majority_lost_ms(shard: Shard, quorum: Quorum) -> int:
    """Return when the last missing replica went away, even if it has been forgotten since; 0 if none is missing."""
    if shard.group.forgotten:
        return max(quorum.away_ms, shard.group.forgotten_ms)
    return quorum.away_ms
