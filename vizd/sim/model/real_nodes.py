"""The events that real nodes publish today, and their node numbers.

Nodes report all Wal, Lsm and SlotHeat events, Compaction events without schedules and progress, and of Raft only
``LeaderElected``. They do not report Swim, Shard and Cache yet. The node number in engine events is a hash of the node
name. In ``LeaderElected`` it is a hash of the name of the node's Raft server, which differs for each shard, so the two
never match. ``today_engine`` and ``today_raft`` have the behaviour of engines and Raft groups, and ``shard_opener``
decides when shards open.
"""

from dataclasses import replace
from zlib import crc32

from vizd.sim.model.pace import Pace
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["default_rate", "is_reported_today", "node_number", "todays_pace", "raft_server_number"]

_RATE_AT_REST = 25 / 3
_COMPACTION_KINDS = {"start", "finish", "bandit_selection", "bandit_reward"}
_READINGS_SHARE = 0.9
"""Fsyncs are nine tenths of all events, so everything else has to be slower than with planned nodes."""


def default_rate(nodes: int) -> int:
    """Return the events per second of an idle cluster; 25 for three nodes."""
    return round(nodes * _RATE_AT_REST)


def todays_pace(engines: int, shards: int, rate: int) -> Pace:
    """Return the pace for a cluster that reports mostly fsyncs."""
    pace = Pace.for_cluster(engines, shards, rate)
    slowness = 0.5 / (1 - _READINGS_SHARE)
    return replace(pace, cycle_ms=slowness * pace.cycle_ms, stall_ms=slowness * pace.stall_ms)


def is_reported_today(event: VizEvent) -> bool:
    """Return whether real nodes report this kind of event."""
    arm = event.WhichOneof("event")
    if arm == "compaction":
        return event.compaction.WhichOneof("kind") in _COMPACTION_KINDS
    if arm == "raft":
        return event.raft.HasField("leader_elected")
    return arm in ("wal", "lsm", "slot_heat")


def node_number(node_name: str) -> int:
    """Return the node number in engine events: the CRC-32 of the name.

    Real nodes use 32 bits of Rust's hasher. For the daemon, any stable hash is equivalent.
    """
    return crc32(node_name.encode())


def raft_server_number(node_name: str, shard: int) -> int:
    """Return the node number of the Raft server for ``shard``: the CRC-32 of ``name-shardN``."""
    return crc32(f"{node_name}-shard{shard}".encode())
