"""How many replicas of the shards work at one instant, and which shards have none to spare.

A replica counts as for a stop of a node. But one that has worked for less than 10 s counts too, and so does one about
which the daemon has only a doubt.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Set
from dataclasses import dataclass, field

from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.nodes.partitions import Sides
from vizd.diagnosis.verdicts.status import (
    NEVER_OPENED,
    PARTITIONED,
    UNUSED_REASONS,
    NodeStatus,
    ShardStatus,
    SubjectStatus,
)
from vizd.diagnosis.verdicts.stops.obstacles import FAULTS, Obstacle
from vizd.diagnosis.verdicts.stops.replica_checks import status_obstacle

__all__ = ["SpareCount", "count_spares", "visible_voters"]


@dataclass(slots=True)
class SpareCount:
    """The result for all shards in use.

    :ivar fewest: the lowest number of working replicas, and how many that shard should have; ``None``: none is known.
    :ivar no_spare: the shards that take writes, lack a replica, and would lose their majority with one more.
    :ivar by_partition: those of them that would have a spare replica without the partition.
    """

    fewest: tuple[int, int] | None = None
    no_spare: list[int] = field(default_factory=list)
    by_partition: list[int] = field(default_factory=list)


def count_spares(
    statuses: Collection[SubjectStatus], sides: Sides, impaired: Set[tuple[int, int | None]], voters: int = 0
) -> SpareCount:
    """Count the working replicas.

    :param sides: those of a partition, if they are known.
    :param impaired: the node and the shard of each replica that stores no writes. ``None`` stands for all shards.
    :param voters: the result of ``visible_voters``.
    """
    nodes = {status.node: status for status in statuses if isinstance(status, NodeStatus)}
    all_shards = (status for status in statuses if isinstance(status, ShardStatus))
    shards = [status for status in all_shards if status.replicas and status.writes_reason not in UNUSED_REASONS]
    count = SpareCount()
    if not shards:
        return count
    # Not the highest number: while a shard moves, it has more replicas.
    [(usual_size, _)] = Counter(len(status.replicas) for status in shards).most_common(1)
    side_of = _sides_by_node(nodes.values(), sides)
    # Whether a partition costs a replica depends on the side of the shard's leader.
    running = {node for node, status in nodes.items() if _is_running(status) and (node, None) not in impaired}
    for status in shards:
        usable = [node for node in status.replicas if node in running and (node, status.shard) not in impaired]
        working = _count_together(usable, status.leader, side_of)
        known_count = max(len(status.replicas), voters)
        size = max(known_count, usual_size)
        count.fewest = min(count.fewest or (working, size), (working, size))
        # A shard with one or two replicas never has a spare one. That is no news while all of them work.
        least_with_spare = min(known_count, size // 2 + 2)
        if status.writes == "yes" and working < least_with_spare:
            count.no_spare.append(status.shard)
            if len(usable) >= least_with_spare:
                count.by_partition.append(status.shard)
    count.no_spare.sort()
    count.by_partition.sort()
    return count


def visible_voters(cluster: Cluster) -> int:
    """Return the number of members if each votes in each shard, and would report that it has one open; else 0."""
    statuses = cluster.statuses.nodes.values()
    do_all_vote = cluster.shards.quorums.least_size == len(statuses)
    return len(statuses) if do_all_vote and all(status.stream != NEVER_OPENED for status in statuses) else 0


def _is_running(status: NodeStatus) -> bool:
    obstacle = status_obstacle(status)
    return obstacle not in FAULTS or (obstacle is Obstacle.CUT_OFF and status.verdict == PARTITIONED)


def _sides_by_node(nodes: Iterable[NodeStatus], sides: Sides) -> dict[int, int]:
    """Return a number for the side of each node; nothing without a partition."""
    if sides:
        return {node: index for index, side in enumerate(sides) for node in side}
    # Until the sides are known, only the verdicts tell them: the nodes of the smaller side are partitioned.
    return {status.node: 0 for status in nodes if status.verdict == PARTITIONED}


def _count_together(replicas: list[int], leader: int | None, side_of: dict[int, int]) -> int:
    """Return how many of these are on the side of the leader. Without a leader, the largest side counts."""
    if not side_of:
        return len(replicas)
    counts = Counter(map(side_of.get, replicas))
    return max(counts.values(), default=0) if leader is None else counts[side_of.get(leader)]
