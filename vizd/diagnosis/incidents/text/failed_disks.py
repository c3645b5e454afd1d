"""The disks whose probes show a failure now. An outage can page before their rules have waited long enough."""

from collections.abc import Iterator

from vizd.diagnosis.findings.rules.disk import DiskFailing, DiskFull, DiskHanging
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.verdicts.cluster import Cluster

__all__ = ["failed_disks"]

_RULES_BY_STATE = {rule.state: rule for rule in (DiskHanging, DiskFull, DiskFailing)}


def failed_disks(cluster: Cluster) -> Iterator[Problem]:
    """Yield the problem that each such disk has, or will have if its state lasts."""
    for node, probe in cluster.shards.disks.probes.evidence.items():
        rule = _RULES_BY_STATE.get(probe.state)
        if rule is not None and cluster.members.is_talking(node):
            yield Problem(rule.name, "", node, shard=None, from_ms=probe.since_ms, position=cluster.time.position)
