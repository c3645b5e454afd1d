"""What tests know about the kinds of events."""

import json
from typing import Any

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.paths import ROOT
from tests.support.processes.daemon import Daemon
from vizd.wire.vizd_pb2 import VizEvent

__all__ = []


RELEASED_KINDS = {
    "Wal.SegmentRoll": "log",
    "Wal.Fsync": "gauge Fsync: node shard",
    "Wal.CorruptionTruncated": "transition CorruptionTruncated: node shard",
    "Wal.SegmentGc": "log",
    "Compaction.Scheduled": "phase compaction: node shard level",
    "Compaction.Start": "phase compaction: node shard level",
    "Compaction.Progress": "phase compaction: node shard level",
    "Compaction.Finish": "phase compaction: node shard level",
    "Compaction.BanditSelection": "gauge BanditSelection: node shard level slot_id",
    "Compaction.BanditReward": "gauge BanditReward: node shard level slot_id",
    "Compaction.GuardRebalance": "log",
    "Lsm.FlushTriggered": "log",
    "Lsm.FlushStart": "phase flush: node shard",
    "Lsm.FlushComplete": "phase flush: node shard",
    "Lsm.L0Stall": "phase L0Stall: node shard",
    "Lsm.L0AdmissionStart": "log",
    "Lsm.L0AdmissionComplete": "log",
    "Lsm.GuardAdjustment": "phase GuardAdjustment: node shard level",
    "Lsm.WritePressureUpdate": "gauge WritePressureUpdate: node shard",
    "Raft.VoteReq": "log",
    "Raft.VoteGranted": "log",
    "Raft.LeaderElected": "transition leadership: shard",
    "Raft.StepDown": "transition leadership: shard",
    "Swim.Alive": "transition membership: node",
    "Swim.Suspect": "transition membership: node",
    "Swim.Confirm": "transition membership: node",
    "Swim.Leave": "transition membership: node",
    "Shard.Plan": "transition move: shard",
    "Shard.SnapshotStart": "transition move: shard",
    "Shard.SnapshotDone": "transition move: shard",
    "Shard.Cutover": "transition move: shard",
    "Cache": "gauge cache: publisher name",
    "SlotHeat": "gauge heat: node shard level slot",
}
"""The class, lifecycle and key of kinds that nodes and dashboards of earlier versions know. New kinds need no line."""


EMITTED = {
    "Wal.SegmentRoll",
    "Wal.Fsync",
    "Wal.CorruptionTruncated",
    "Wal.SegmentGc",
    "Compaction.Start",
    "Compaction.Finish",
    "Compaction.BanditSelection",
    "Compaction.BanditReward",
    "Lsm.FlushTriggered",
    "Lsm.FlushStart",
    "Lsm.FlushComplete",
    "Lsm.L0Stall",
    "Lsm.L0AdmissionStart",
    "Lsm.L0AdmissionComplete",
    "Lsm.GuardAdjustment",
    "Lsm.WritePressureUpdate",
    "Raft.LeaderElected",
    "SlotHeat",
}
"""The kinds that real nodes emit."""


VALUES = json.loads((ROOT / "tests/events/values.json").read_text())


WITH_FINDINGS = [
    event_json("Swim.Suspect", ts=1, node=3),
    event_json("Raft.LeaderElected", ts=2, shard=9, term=5, node=1),
    event_json("Raft.LeaderElected", ts=3, shard=9, term=5, node=2),
]
"""Events that cause findings."""


NOT_A_NUMBER = VizEvent(ts_ms=4)


def published(daemon: Daemon) -> Any:
    """Return a connected node that has published an event of each kind and some that cause findings."""
    node = daemon.publisher(7, "seven")
    whole = [each for each in VALUES if "null" not in json.dumps(each)]
    node.send([*map(event_of, whole), NOT_A_NUMBER, *map(event_of, WITH_FINDINGS)])
    node.send([VizEvent(ts_ms=1)])  # Invalid.
    node.wait_stored()
    return node
