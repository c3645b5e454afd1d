"""The rules that decide whether a shard is at risk. ``RISK_RULES`` at the end lists them in their order.

The worst failures leave no proof, because no node is left to report them. A fault between the nodes and the daemon
looks the same, but must wake nobody. These rules tell which of the two is more probable. They change nothing.
"""

from collections.abc import Callable
from typing import NamedTuple

from vizd.diagnosis.verdicts.event import NEVER_MS, LogTime
from vizd.diagnosis.verdicts.nodes.members import APPLYING_MS, Members
from vizd.diagnosis.verdicts.shards.new_writes import NewWritesJudge
from vizd.diagnosis.verdicts.shards.quorum import Quorum
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.shard_recovery import MAX_RECOVERY_MS
from vizd.diagnosis.verdicts.shards.shard_writes import WRITING_CHECK_MS, writing_replicas
from vizd.diagnosis.verdicts.status import UNOPENED_REASONS, WRITES_REASONS, WritesReason
from vizd.diagnosis.verdicts.storage.client_writes import ClientWrites
from vizd.diagnosis.verdicts.storage.disks import Disks
from vizd.diagnosis.verdicts.timings import ENGINE_REPORT_MS
from vizd.eventlog.marks import SILENT

__all__ = ["RISK_RULES", "RiskCase", "Ruling"]

_LATE_MS = 5_000
"""Events that arrive this late are older than an election takes."""


class RiskCase(NamedTuple):
    """A shard whose writes are ``unknown``, and the evidence about its cluster.

    :ivar leader: its known leader, if it has one.
    :ivar has_outage: it has been in trouble for so long that it has to show its recovery.
    """

    shard: Shard
    quorum: Quorum
    leader: int | None
    has_outage: bool
    time: LogTime
    members: Members
    client_writes: ClientWrites
    disks: Disks
    new_writes: NewWritesJudge


class Ruling(NamedTuple):
    """The answer of a rule.

    :ivar is_at_risk: ``None``: the next rule decides.
    :ivar due_ms: when time alone can change this answer.
    """

    is_at_risk: bool | None
    due_ms: int = NEVER_MS


_AT_RISK = Ruling(True)
_NO_RISK = Ruling(False)
_PASS = Ruling(None)


def _at_risk_if(condition: bool) -> Ruling:
    return _AT_RISK if condition else _PASS


# Whatever else is known.


def _always(case: RiskCase) -> Ruling:
    return _AT_RISK


def _all_nodes_down(case: RiskCase) -> Ruling:
    return _at_risk_if(case.members.are_all_down)


def _elected_without_majority(case: RiskCase) -> Ruling:
    """With too few replicas, a shard is ``unknown`` only if it has elected a leader since, and so has a majority."""
    return _PASS if case.quorum.is_possible else _NO_RISK


# The daemon can't see the leader, or a majority.


def _unseen_leader_has_errors(case: RiskCase) -> Ruling:
    """A leader whose disk is full does not get better by losing its connection to the daemon."""
    election = case.shard.leadership.election
    if election is None:
        return _PASS
    failures = case.client_writes.failing.get(election.node)
    return _at_risk_if(case.disks.has_errors(election.node) or (failures is not None and failures.has_own_errors))


def _blocked_by_hanging_replica(case: RiskCase) -> Ruling:
    return _at_risk_if(case.shard.progress.is_blocked and any(map(case.disks.hanging_since_ms, case.quorum.voters)))


def _stream_closes_in_trouble(case: RiskCase) -> Ruling:
    """The wait for a stream that has just closed delays a new risk, and does not end one."""
    if case.shard.trouble_ms is not None and any(map(case.members.may_reconnect, case.quorum.voters)):
        return Ruling(True, case.time.now_ms + WRITING_CHECK_MS)
    return _PASS


def _no_successor(case: RiskCase) -> Ruling:
    """The shard stopped writing when its leader went away or stepped down, and elects no other.

    The other replicas then do not reach each other, which only Swim would report.
    """
    shard, members, may_lead = case.shard, case.members, case.quorum.may_lead
    are_down = bool(may_lead) and members.absent.probably_down.issuperset(may_lead)
    if not (are_down and _is_busy(shard)):
        return _PASS
    election = shard.leadership.election
    stepped_down_ms = election.at_ms if election is not None and election.is_step_down else 0
    lost_ms = max(members.last_away_ms(may_lead), stepped_down_ms)
    followers = {node: each for node, each in shard.group.replicas.items() if _is_witness(node, members)}
    applied_ms = max((each.applied_ms for each in followers.values() if each.counts_writes), default=0)
    if abs(applied_ms - lost_ms) > APPLYING_MS:
        return _PASS

    observed_ms = min(members[node].observed_ms(case.time, applied_ms) for node in followers)
    have_writes_ended = observed_ms >= shard.progress.longest_pause_ms
    # Without one of these signs, the leader may only have lost its connection to the daemon as the clients stopped.
    has_lost_leader = stepped_down_ms > 0 or shard.leadership.voted_ms >= lost_ms
    have_others_written = any(members[node].written_ms > lost_ms + APPLYING_MS for node in followers)
    ruling = _at_risk_if(have_writes_ended and (has_lost_leader or have_others_written))
    # The writes of other shards cause no verdict about this one.
    is_too_early = observed_ms < shard.progress.longest_pause_ms + 2 * APPLYING_MS
    return ruling._replace(due_ms=case.time.now_ms + WRITING_CHECK_MS) if is_too_early else ruling


def _no_replica_stores(case: RiskCase) -> Ruling:
    """All replicas that send data have stopped storing writes."""
    return _at_risk_if(bool(case.quorum.stalled) and not _storing_voters(case))


def _no_probable_majority(case: RiskCase) -> Ruling:
    """The replicas that have probably failed leave the shard without a majority."""
    members, quorum = case.members, case.quorum
    if quorum.probable >= quorum.needed or any(map(members.is_awaited, quorum.voters)):
        return _PASS
    if any(members.reports.about(node) for node in quorum.voters):
        return _AT_RISK
    # The nodes may only publish no Swim events. Then a follower that still stores writes shows that the shard works.
    followers = writing_replicas(case.shard, case.time)
    election = case.shard.leadership.election
    # After a restart, the last leader is a follower too.
    if election is not None and not election.is_process_absent(members):
        followers.discard(election.node)
    if any(map(members.is_talking, followers)):
        return Ruling(None, case.time.now_ms + WRITING_CHECK_MS)
    return _AT_RISK


def _no_outage_before(case: RiskCase) -> Ruling:
    """Only after an outage does a shard need evidence for its majority. Otherwise, none against it is enough.

    But a busy shard has not recovered from shorter trouble either if a replica then turns out to send no data, as a
    frozen one does. Its next writes would show a recovery.
    """
    members = case.members
    has_silent_replica = any(node in members and members[node].stream == SILENT for node in case.quorum.unseen)
    is_hidden_by_silence = case.shard.trouble_ms is not None and _is_busy(case.shard) and has_silent_replica
    return _PASS if case.has_outage or is_hidden_by_silence else _NO_RISK


def _writes_after_outage(case: RiskCase) -> Ruling:
    """New writes end the outage. Those of a known leader have changed ``writes`` already."""
    if case.leader is not None:
        return _PASS
    until_ms = case.new_writes.resumed_until_ms(case.shard, case.quorum)
    return Ruling(False, until_ms) if case.time.now_ms < until_ms else _PASS


def _no_majority_after_outage(case: RiskCase) -> Ruling:
    quorum = case.quorum
    # These nodes send no data, but Swim would have suspected them by now if they had failed.
    reached = set(filter(case.members.is_still_reached, quorum.unseen))
    if not quorum.is_majority(_storing_voters(case) | reached):
        return _AT_RISK
    # If the daemon sees no leader, the majority can only be led by a node of ``reached``.
    if case.leader is None or not case.members.is_talking(case.leader):
        return _at_risk_if(not reached)
    if quorum.is_majority(quorum.working | reached):
        return _NO_RISK
    # Enough replicas run, but Swim has not seen some of them reach the leader since a restart. The Swim of NoriKV
    # may never report that, so this doubt expires.
    return _at_risk_after_return(case, MAX_RECOVERY_MS)


# The shard has no leader.


def _election_in_trouble(case: RiskCase) -> Ruling:
    """An election is no risk by itself, and does not end one, unless it is probably over."""
    if case.shard.trouble_ms is None:
        return _NO_RISK
    # It may be among the late events of one replica, if another one stores writes now.
    members = case.members
    late = {node for node in case.quorum.voters if members.is_talking(node) and members[node].lag_ms >= _LATE_MS}
    may_be_over = bool(late) and bool(writing_replicas(case.shard, case.time) - late)
    return _at_risk_if(not may_be_over)


def _starts_stop_busy_shard(case: RiskCase) -> Ruling:
    """The shard wrote until some of its nodes ended, and their new processes do not work yet.

    If all its nodes have restarted, the clients were probably stopped for that.
    """
    members, voters, progress = case.members, case.quorum.voters, case.shard.progress
    # With Swim, the other members confirm the death of such a node, and the page can name its cause.
    starting = filter(members.deaths.is_awaiting_work, voters)
    ends_ms = [members.deaths.by_node[node].ended_ms for node in starting if not members[node].reports_swim]
    if not (0 < len(ends_ms) < len(voters) and _is_busy(case.shard)):
        return _PASS
    was_busy = max(ends_ms) - progress.written_ms <= progress.overdue_after_ms
    # The clients may have stopped as well, so this doubt expires.
    return _at_risk_after_return(case, MAX_RECOVERY_MS) if was_busy else _PASS


def _unopened_after_outage(case: RiskCase) -> Ruling:
    """The new processes may not have reported the shard yet. One that stays closed for longer only lacks clients."""
    return _at_risk_after_return(case, ENGINE_REPORT_MS) if case.has_outage else _PASS


# What several rules ask.


def _at_risk_after_return(case: RiskCase, for_ms: int) -> Ruling:
    """Return a risk that lasts for some time after the last replica has come back."""
    expires_ms = max(case.members.talking_since_ms(case.quorum.voters), default=0) + for_ms
    return Ruling(True, expires_ms) if case.time.now_ms < expires_ms else _PASS


def _is_busy(shard: Shard) -> bool:
    """Return whether the writes of a shard are known directly, and so regular that their end is noticed."""
    return shard.reports_commits and shard.progress.is_used


def _is_witness(node: int, members: Members) -> bool:
    """Return whether a node would report writes. Each start that fails would begin the wait for them anew."""
    return members.is_talking(node) and not members.deaths.is_awaiting_work(node)


def _storing_voters(case: RiskCase) -> set[int]:
    """Return the voters that are talking, and are not known to store nothing."""
    return {node for node in case.quorum.voters if case.members.is_talking(node) and node not in case.quorum.stalled}


_UNKNOWN = tuple(reason for reason, writes in WRITES_REASONS.items() if writes == "unknown")
_UNSEEN: tuple[WritesReason, ...] = ("leader-unseen", "majority-unseen")

RISK_RULES: tuple[tuple[Callable[[RiskCase], Ruling], tuple[WritesReason, ...]], ...] = (
    (_always, ("stalled", "failing", "recovering")),
    (_all_nodes_down, _UNKNOWN),
    (_elected_without_majority, _UNKNOWN),
    (_unseen_leader_has_errors, ("leader-unseen",)),
    (_blocked_by_hanging_replica, _UNSEEN),
    (_stream_closes_in_trouble, _UNSEEN),
    (_no_successor, ("leader-unseen",)),
    (_no_replica_stores, _UNSEEN),
    (_no_probable_majority, _UNSEEN),
    (_no_outage_before, _UNSEEN),
    (_writes_after_outage, _UNSEEN),
    (_no_majority_after_outage, _UNSEEN),
    (_election_in_trouble, ("electing",)),
    (_starts_stop_busy_shard, ("partly-open",)),
    (_unopened_after_outage, UNOPENED_REASONS),
)
"""Each rule, and the values of ``writes_reason`` for which it is asked. The first answer counts; none means no risk."""
