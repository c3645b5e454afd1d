"""Finds replicas that have moved away, and shards that were deleted.

No event reports either. The only sign is that the events of the replica or the shard stop, and a failure looks the
same. So this module waits for minutes or longer, and concludes nothing while a failure can explain the silence.
"""

from collections.abc import Iterable, Mapping

from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import Statuses

__all__ = ["Departures", "last_reports_s"]

_MOVED_S = 300
"""A replica has moved away if its node has reported only other shards for longer than this."""


def last_reports_s(shards: Iterable[Shard]) -> dict[int, int]:
    """Return for each node the second in which it last reported the storage of any of these shards."""
    seconds: dict[int, int] = {}
    for shard in shards:
        for node, replica in shard.group.replicas.items():
            seconds[node] = max(replica.seen_s, seconds.get(node, 0))
    return seconds


class Departures:
    """Decides which shards were deleted and which replicas have moved. It changes nothing: ``Shards`` removes them."""

    def __init__(self, time: LogTime, statuses: Statuses, members: Members) -> None:
        self._time = time
        self._statuses = statuses
        self._members = members

    def is_deleted(self, number: int, shard: Shard) -> bool:
        """Return whether a shard has no leader, no event for ``forget_after_ms``, and no failed node to explain this.

        :param number: the number of the shard.
        """
        members = self._members
        status = self._statuses.shards.get(number)
        if status is None or status.leader is not None:
            return False
        missing_since_s = self._time.pause.observed_from_ms(shard.seen_s * 1_000) // 1_000
        oldest_s = (self._time.now_ms - members.forget_after_ms) // 1_000
        if missing_since_s >= oldest_s:
            return False
        # A shard that waits for a failed node can't occur in the log, and has not been deleted.
        down_nodes = shard.nodes & members.absent.probably_down
        has_failed_node = any(not members[node].has_left for node in down_nodes)
        return not has_failed_node

    def moved_replicas(self, shard: Shard, node_reports_s: Mapping[int, int]) -> list[int]:
        """Return the nodes whose replicas of a shard have moved away.

        Such a node has long reported only other shards, while other nodes have gone on reporting this shard.

        :param node_reports_s: the result of ``last_reports_s`` for all shards.
        """
        replicas = shard.group.replicas
        silent = [node for node, replica in replicas.items() if shard.seen_s - replica.seen_s > _MOVED_S]
        return [node for node in silent if self._has_moved(shard, node, node_reports_s[node])]

    def _has_moved(self, shard: Shard, node: int, last_report_s: int) -> bool:
        """Return whether only a move explains the silence of a replica.

        :param last_report_s: the second in which its node last reported any shard.
        """
        members = self._members
        replicas = shard.group.replicas
        # A replica that can't reach its leader stores nothing, and has not moved.
        if not all(members.is_up(other) for other in replicas):
            return False
        # After a restart, the node may only not have opened the shard yet.
        if not members.has_open(node, replicas[node].seen_s):
            return False
        # The silence counts only while the node was up, the daemon ran, and both the node and the shard had events.
        up_since_s = self._time.pause.observed_from_ms(self._statuses.nodes[node].changed_ms) // 1_000
        silent_from_s = max(replicas[node].seen_s, up_since_s)
        silent_until_s = min(last_report_s, shard.seen_s)
        return silent_until_s - silent_from_s > _MOVED_S
