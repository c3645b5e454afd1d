"""Which shards are open, for a client that opens them on a restarted node."""

from vizd.diagnosis.verdicts.cluster import Cluster

__all__ = ["open_anywhere", "open_on"]


def open_on(cluster: Cluster, node: int) -> set[int]:
    """Return the shards that the last process of a node has reported."""
    evidence = cluster.shards.evidence
    replicas = ((number, evidence[number].group.replicas.get(node)) for number in cluster.shards.of_node(node))
    return {number for number, replica in replicas if replica and cluster.members.has_open(node, replica.seen_s)}


def open_anywhere(cluster: Cluster) -> set[int]:
    """Return the shards that the last process of any node has reported."""
    has_open = cluster.members.has_open
    return {
        number
        for number, shard in cluster.shards.evidence.items()
        if any(has_open(node, replica.seen_s) for node, replica in shard.group.replicas.items())
    }
