"""Which events real nodes report, how often, and under which node numbers.

They report all Wal, Lsm and SlotHeat events, some Compaction events, and of Raft only ``LeaderElected``. They do not
report Swim, Shard and Cache yet.

The node number in engine events is a hash of the node's name. In ``LeaderElected`` it is a hash of the name of the
node's Raft server, which differs for each shard. So the two never match.
"""

from dataclasses import replace
from zlib import crc32

from vizd.sim.model.context import Pace
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["default_rate", "is_reported_by_real_nodes", "node_number", "pace_of_real_nodes", "raft_server_number"]

_RATE_AT_REST = 25 / 3
"""The events per second of one idle node: 25 in a cluster of three."""
_COMPACTION_KINDS = {"start", "finish", "bandit_selection", "bandit_reward"}
"""The kinds of Compaction events that real nodes report."""
_READINGS_SHARE = 0.9
"""The share of readings, nearly all of them fsyncs, among the events of real nodes."""
_PLANNED_OTHER_SHARE = 0.5
"""About the largest share of the rate that ``Pace`` gives to all other events of planned nodes."""


def default_rate(nodes: int) -> int:
    """Return the events per second of an idle cluster of so many nodes."""
    return round(nodes * _RATE_AT_REST)


def pace_of_real_nodes(engines: int, shards: int, rate: int) -> Pace:
    """Return a pace with fewer flushes and stalls than ``Pace.for_cluster``, which leaves the readings their share."""
    pace = Pace.for_cluster(engines, shards, rate)
    # The intervals grow by the factor by which the share of the other events has to shrink.
    real_other_share = 1 - _READINGS_SHARE
    slowness = _PLANNED_OTHER_SHARE / real_other_share
    return replace(pace, cycle_ms=slowness * pace.cycle_ms, stall_ms=slowness * pace.stall_ms)


def is_reported_by_real_nodes(event: VizEvent) -> bool:
    """Return whether real nodes report this kind of event."""
    event_type = event.WhichOneof("event")
    if event_type == "compaction":
        return event.compaction.WhichOneof("kind") in _COMPACTION_KINDS
    if event_type == "raft":
        return event.raft.HasField("leader_elected")
    return event_type in ("wal", "lsm", "slot_heat")


def node_number(node_name: str) -> int:
    """Return the node number in engine events: the CRC-32 of the name.

    Real nodes use 32 bits of Rust's hasher. For the daemon, any stable hash is equivalent.
    """
    return crc32(node_name.encode())


def raft_server_number(node_name: str, shard: int) -> int:
    """Return the node number of the Raft server for ``shard``: the CRC-32 of ``name-shardN``."""
    return crc32(f"{node_name}-shard{shard}".encode())
