"""Finds the restarts that may have caused the trouble of some shards. A quick restart has no finding of its own."""

from collections.abc import Iterable

from vizd.diagnosis.verdicts.cluster import Cluster

__all__ = ["restarts_before"]

_CAUSE_MS = 120_000
"""A replica that does not catch up after its restart disturbs its shards within this time, if clients use them."""


def restarts_before(cluster: Cluster, shards: Iterable[int], from_ms: int) -> dict[int, int]:
    """Return by node when replicas of some shards have restarted, if that was shortly before an instant, or since."""
    evidence = cluster.shards.evidence
    replicas = {node for shard in shards if shard in evidence for node in evidence[shard].group.replicas}
    restarts_ms = {}
    for node in sorted(replicas):
        member = cluster.members.get(node)
        # A process that is not new has only got its number back from another one.
        has_restarted = member is not None and member.is_restart and member.is_new
        if has_restarted and cluster.members[node].running_since_ms >= from_ms - _CAUSE_MS:
            restarts_ms[node] = cluster.members[node].running_since_ms
    return restarts_ms
