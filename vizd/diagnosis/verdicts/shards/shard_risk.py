"""Whether a shard is at risk: it is not known whether it takes writes, but it probably takes none.

``risk_rules`` has the rules. This module applies them, and follows for how long each shard has been in trouble.
"""

from vizd.diagnosis.verdicts.event import NEVER_MS, LogTime
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.shards.new_writes import NewWritesJudge
from vizd.diagnosis.verdicts.shards.quorum import Quorum
from vizd.diagnosis.verdicts.shards.risk_rules import RISK_RULES, RiskCase
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import WRITES_REASONS, ShardStatus, WritesReason
from vizd.diagnosis.verdicts.storage.client_writes import ClientWrites
from vizd.diagnosis.verdicts.storage.disks import Disks

__all__ = ["RiskJudge"]

_OUTAGE_MS = 10_000
"""A shard that was without writes or at risk for this time needs evidence of its recovery. Shorter troubles need none,
because the wait for that evidence would turn each quick restart into an alarm."""
_RECENT_CAUSE_MS = 10_000
"""A failure dates a trouble only if it started within this time. An older one has not stopped the shard."""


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
        case = RiskCase(
            shard=shard,
            quorum=quorum,
            leader=leader,
            has_outage=self.has_outage(shard),
            time=self._time,
            members=self._members,
            client_writes=self._client_writes,
            disks=self._disks,
            new_writes=self._new_writes,
        )
        for rule, reasons in RISK_RULES:
            if reason not in reasons:
                continue
            is_at_risk, due_ms = rule(case)
            if due_ms != NEVER_MS:
                shard.judge_again(due_ms)
            if is_at_risk is not None:
                return is_at_risk
        return False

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
