"""Rules about shards that take no writes, or probably none. They turn the verdicts about shards into findings.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from vizd.diagnosis.findings.rule import Guidance, Rule, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.status import FORGOTTEN, LEFT, ShardStatus

__all__ = ["ShardWithoutMajority", "ShardWithoutLeader", "ShardAtRisk"]

_NO_LEADER_TEXTS = {
    "stepped-down": "{leader} stepped down from term {term}",
    "dead": "its leader {leader} was confirmed dead",
    "left": "its leader {leader} has left",
    "restarted": "its leader {leader} has restarted",
    "disconnected": "its leader {leader} is disconnected",
    "unreported": "no election was reported",
}
"""Why a shard has no leader, by ``ShardStatus.reason``."""
_OUT_OF_USE_REASONS = ("left", "not-open", "unreported")
"""The values of ``writes_reason`` with which nothing shows that a shard is still in use. ``partly-open`` is not among
them: such a shard is in use on some node, and still has no leader."""
_CLOSES_WHEN = (
    "The shard takes writes again. Or it is no longer in use: its nodes have left, are forgotten, or have not opened it"
    " again."
)


class _VerdictRule(Rule):
    """A rule about the verdicts of shards. A verdict that the daemon loses by ending a stream pauses its case."""

    adds_up = True

    def process_shard_status(self, status: ShardStatus) -> None:
        subject = {"shard": status.shard}
        if self.cases and not status.at_risk and self.cluster.statuses.is_unknown_by_interruption(status):
            self.cases.pause_case(subject)
        else:
            self.cases.resume_case(subject)
            self.judge_shard(status)

    def process_second(self) -> None:
        # An interruption can end without a new verdict.
        for subject in self.cases.paused_subjects():
            self.process_shard_status(self.cluster.statuses.shards[subject["shard"]])

    def judge_shard(self, status: ShardStatus) -> None:
        """Report, end or close the case of a shard."""
        raise NotImplementedError


class _ShardRule(_VerdictRule):
    """A rule about shards that take no writes for one reason.

    Once a shard has a finding, its problem also lasts while it is not known whether the shard takes writes.
    """

    def describe(self, status: ShardStatus) -> str | None:
        """Return the detail of the finding; ``None`` if the shard does not have the problem."""
        raise NotImplementedError

    def judge_shard(self, status: ShardStatus) -> None:
        subject = {"shard": status.shard}
        detail = self.describe(status)
        if detail is not None:
            since_ms, position = self.cluster.shards.stopped_since(status)
            self.cases.report_condition(subject, detail, since_ms=since_ms, evidence=(position,))
            return
        # Thousands of shards can change in one window, and usually none has a case.
        if self.cases.is_idle:
            return
        if status.writes == "yes":
            self.cases.end_condition(subject)
        elif self.cases.is_current_problem(subject) and not _is_out_of_use(status):
            self._continue_problem(status)
        else:
            self.cases.close_case(subject, may_return=not _is_out_of_use(status))

    def process_node_end(self, node: int, reason: str) -> None:
        # Each leave of a rolling restart can stop a shard. That is no fault that keeps returning by itself.
        if reason == LEFT:
            for shard in self.cluster.shards.of_node(node):
                self.cases.forget_episodes({"shard": shard})

    def _continue_problem(self, status: ShardStatus) -> None:
        """Keep the finding of a shard that has another verdict now, and has not shown that it takes writes."""
        writes = "takes no writes" if status.writes == "no" else "took no writes, and may still take none"
        self.cases.report_condition(
            {"shard": status.shard},
            f"Shard {status.shard} {writes}. {status.writes_detail}",
            # A leader that sends no data may take writes.
            conclusive=status.writes_reason != "leader-unseen",
        )


def _is_out_of_use(status: ShardStatus) -> bool:
    """Return whether a shard no longer needs to take writes. That ends its problem without a recovery."""
    if status.state == FORGOTTEN:
        return True
    return status.writes_reason in _OUT_OF_USE_REASONS and not status.at_risk


class ShardWithoutMajority(_ShardRule):
    """Too few replicas of a shard are left. It may still have a leader, which need not step down."""

    name = "shard-without-majority"
    severity = "critical"
    symbol = "noleader"
    traits = Traits(precedence=40, is_outage=True, writes_reason="no-majority")
    wording = Wording(
        title="{shard} [has|have] lost [its|their] majority",
        ended="{shard} had no majority",
        began="{shard} lost [its|their] majority",
        over="{shard} [takes|take] writes again",
    )
    advice = Guidance(
        action="Bring back the missing replicas of {shard}, with their data.",
        check="Check which replicas of {shard} were away at {since}.",
    )
    opens_when = "Too few replicas of a shard are left for a majority, for `after_s`."
    closes_when = f"{_CLOSES_WHEN} Or it has enough replicas and no leader (`shard-without-leader`)."
    limitations = "A node that sends no data counts as alive until its stream is closed and Swim suspects it."
    inputs = ("Swim", "Watch.Peer")
    thresholds = (after_s(2),)

    def judge_shard(self, status: ShardStatus) -> None:
        # A shard that only lacks a leader has enough replicas again, so ``shard-without-leader`` takes over.
        if status.writes_reason == "no-leader":
            self.cases.close_case({"shard": status.shard})
        else:
            super().judge_shard(status)

    def describe(self, status: ShardStatus) -> str | None:
        if status.writes_reason != "no-majority":
            return None
        return f"Shard {status.shard} takes no writes. {status.writes_detail}"


class ShardWithoutLeader(_ShardRule):
    """No node leads a shard. ``after_s`` is also the time that the verdict about a shard allows for an election."""

    name = "shard-without-leader"
    severity = "critical"
    symbol = "noleader"
    traits = Traits(precedence=41, is_outage=True, writes_reason="no-leader")
    wording = Wording(
        title="{shard} [has|have] no leader",
        ended="{shard} had no leader",
        began="{shard} [was|were] without a leader",
        over="{shard} [takes|take] writes again",
    )
    advice = Guidance(
        action="Check that the replicas of {shard} can reach each other, and store writes.",
        check="Look at the votes of {shard} around {since}.",
        event_types="raft",
    )
    opens_when = (
        "A shard has had no leader for `after_s`. The wait is at least 7 s if its leader has restarted, and at least"
        " 15 s if it never had one."
    )
    closes_when = _CLOSES_WHEN
    limitations = (
        "No finding opens while a replica that sends no data may lead the shard, or while too few nodes have it open."
    )
    inputs = ("Raft", "Lsm.WritePressureUpdate", "Watch.Leads", "Watch.Follows")
    thresholds = (after_s(3),)

    def describe(self, status: ShardStatus) -> str | None:
        is_leaderless = status.state == "none"
        if not is_leaderless or not status.is_stopped:
            return None
        leader = "?" if status.last_leader is None else self.cluster.node_text(status.last_leader)
        reason = _NO_LEADER_TEXTS[status.reason].format(leader=leader, term=status.term)
        if status.candidates:
            noun = "candidates" if status.candidates > 1 else "candidate"
            reason += f"; {status.candidates} {noun}, no majority"
        return f"Shard {status.shard} has no leader: {reason}."


class ShardAtRisk(_VerdictRule):
    """A shard probably takes no writes.

    The worst failures leave no proof: no node is left to confirm them, or the nodes that are left see nothing.
    """

    name = "shard-at-risk"
    severity = "critical"
    symbol = "noleader"
    traits = Traits(precedence=43, is_outage=True)
    wording = Wording(
        title="{shard} probably [takes|take] no writes",
        ended="{shard} probably took no writes",
        began="{shard} probably stopped taking writes",
        over="{shard} [takes|take] writes again",
    )
    advice = Guidance(
        action="Check whether clients can write to {shard}, and the hosts and disks of [its|their] replicas.",
        check="Look at the logs of the replicas of {shard} around {since}.",
    )
    opens_when = "A shard is [at risk](verdicts.md#shards-at-risk) for `after_s`."
    closes_when = (
        "The shard is no longer at risk. But the finding stays open while the shard is known to take no writes."
    )
    limitations = (
        "The shard may in fact take writes. A daemon that is cut off from the nodes can't tell this from a failure of"
        " all of them."
    )
    inputs = ("Raft", "Lsm.WritePressureUpdate", "Wal.Fsync", "Watch.Leads", "Watch.Follows")
    thresholds = (after_s(10),)

    def judge_shard(self, status: ShardStatus) -> None:
        subject = {"shard": status.shard}
        if status.at_risk:
            risk = "may fail to take writes" if status.writes_reason == "failing" else "probably takes no writes"
            detail = f"Shard {status.shard} {risk}. {status.writes_detail}"
            shard = self.cluster.shards.evidence[status.shard]
            # Trouble in which the shard was known to take no writes belongs to the other rules.
            now_ms = self.cluster.time.now_ms
            cause_ms = shard.trouble_ms if shard.noticed_ms == now_ms else None
            # The moment in which closed streams may come back does not delay the finding.
            since_ms = self.cluster.members.reconnect_wait_began_ms(status.replicas) if cause_ms else now_ms
            self.cases.report_condition(subject, detail, since_ms=since_ms, cause_ms=cause_ms)
            return
        # As in ``_ShardRule``, this saves the work for thousands of shards without a case.
        if self.cases.is_idle:
            return
        if status.writes == "yes":
            self.cases.end_condition(subject)
        elif status.is_stopped and self.cases.is_current_problem(subject):
            # The risk has become a certainty. The rule for that needs some seconds to open its finding, and the outage
            # must not end in between.
            self.cases.report_condition(subject, f"Shard {status.shard} takes no writes. {status.writes_detail}")
        else:
            self.cases.close_case(subject, may_return=not _is_out_of_use(status))
