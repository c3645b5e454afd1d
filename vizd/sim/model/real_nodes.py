"""Nodes that report only what real NoriKV nodes report, for ``--as-of-today``.

By default, the simulation has *planned* nodes, which report all kinds of events. The classes here change its parts into
those of *today's* nodes.

Today's nodes differ in three ways:

- They report all Wal, Lsm and SlotHeat events, Compaction events without schedules and progress, and of Raft only
  ``LeaderElected``. They do not report Swim, Shard and Cache yet.
- The node number in engine events is a hash of the node name. In ``LeaderElected`` it is a hash of the name of the
  node's Raft server, which differs for each shard, so the two never match.
- They open a shard at its first request. Until then they report nothing about it, although it is healthy.
"""

from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import replace
from functools import partial
from math import inf
from zlib import crc32

from vizd.sim.model.compaction import Compactor
from vizd.sim.model.context import Pace, SimulationContext
from vizd.sim.model.engine import L0_STALL_THRESHOLD, StorageEngine
from vizd.sim.model.raft import ELECTION_TIMEOUT_MS, ElectionSchedule, RaftGroup
from vizd.sim.model.replica import Disk
from vizd.wire.vizd_pb2 import CompEvt, LsmEvt, VizEvent, WalEvt

__all__ = [
    "default_rate",
    "is_reported_today",
    "node_number",
    "todays_pace",
    "raft_server_number",
    "TodaysEngine",
    "TodaysRaftGroup",
    "ShardOpener",
]

_RATE_AT_REST = 25 / 3
"""The events per second of one idle node."""
_COMPACTION_KINDS = {"start", "finish", "bandit_selection", "bandit_reward"}
"""The kinds of Compaction events that today's nodes report."""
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


_RAFT_LOG_NODE = 0
"""The node number in WAL events of a Raft log, which does not know its node."""
_HIGH_SHARE = 0.5
"""Today's write pressure is the share of writes among all operations. Above this one, it is reported as high."""
_MOST_WRITES = 0.52
"""The share of writes at the highest pressure. It is never 1, because clients always read, too."""
_READ_SHARE = 0.1
"""The part of the distance to the target share that each read removes."""
_MAX_ENCODED_FSYNCS = 1_000
"""The cache of fsyncs of the Raft log is cleared at this size, because each new segment adds entries."""


class TodaysCompactor(Compactor):
    """Reports a slot's numbers from before the selection. A slot that was never selected has an infinite score."""

    def _selection_event(self, slot: int, explored: bool) -> CompEvt.BanditSelection:
        selection = super()._selection_event(slot, explored)
        selection.selection_count -= 1
        if not selection.selection_count:
            selection.ucb_score = inf
            selection.avg_reward = 0
        return selection


class TodaysEngine(StorageEngine):
    """A storage engine that is closed until ``open`` is called, and again after the node's process has ended."""

    compactor_type = TodaysCompactor

    def __init__(self, context: SimulationContext, node: int, shard: int, disk: Disk) -> None:
        """Create a closed engine. The parameters are those of ``StorageEngine``."""
        super().__init__(context, node, shard, disk)
        self.is_open = False
        # Until it is open, scenarios wait for it or leave it out.
        self.is_busy = True
        self._segment = 0
        self._file = 0
        self._seqno = 1
        self._has_logs = False
        self._truncated: dict[int, int] = {}
        """For both logs, by the node number in their events, the segment that was truncated last."""
        self._write_share = _MOST_WRITES * self._pressure
        self._is_raft_log = False
        """Whether the last fsync was one of the Raft log."""
        self._raft_log_fsyncs: dict[bytes, bytes] = {}
        """The fsyncs of the Raft log, by the equal fsync of the engine's log."""

    def open(self, after_kill: bool) -> None:
        """Start the engine.

        :param after_kill: whether the previous process was killed and therefore did not close its logs.
        """
        self.is_open = True
        self.is_busy = False
        if after_kill and self._has_logs:
            self.report_truncated_log()
        self._has_logs = True

    def reset(self) -> None:
        """Close the engine, because the node's process has ended."""
        super().reset()
        self.is_open = False
        self.is_busy = True

    def report_truncated_log(self) -> None:
        """Report that the zeros after the last record of both logs were cut off; once per segment."""
        for node, segment in ((self.node, self._segment), (_RAFT_LOG_NODE, 0)):
            if self._truncated.get(node) != segment:
                self._truncated[node] = segment
                wal = WalEvt(node=node, seg=segment, corruption_truncated=WalEvt.CorruptionTruncated())
                self._context.report(self.node, VizEvent(owner_shard=self.shard, wal=wal))

    def encode_fsync(self, usual_ms: float) -> bytes:
        """Return a Wal.Fsync event, alternately of the engine's log and of the Raft log."""
        encoded = super().encode_fsync(usual_ms)
        self._is_raft_log = not self._is_raft_log
        if not self._is_raft_log:
            return encoded
        if encoded not in self._raft_log_fsyncs:
            if len(self._raft_log_fsyncs) >= _MAX_ENCODED_FSYNCS:
                self._raft_log_fsyncs.clear()
            event = VizEvent.FromString(encoded)
            event.wal.node = _RAFT_LOG_NODE
            event.wal.seg = 0
            self._raft_log_fsyncs[encoded] = event.SerializeToString()
        return self._raft_log_fsyncs[encoded]

    def move_hot_slot(self) -> None:
        """Let clients read: the hot slot moves, and the share of writes falls."""
        super().move_hot_slot()
        target_share = _MOST_WRITES * self._pressure
        self._write_share += _READ_SHARE * (target_share - self._write_share)

    def _write_pressure_event(self) -> LsmEvt:
        """Return the share of writes among all operations. It only changes when there are operations."""
        self._write_share = max(self._write_share, _MOST_WRITES * self._pressure)
        ratio = round(self._write_share, 4)
        reading = LsmEvt.WritePressureUpdate(ratio=ratio, high=ratio > _HIGH_SHARE, threshold=_HIGH_SHARE)
        return LsmEvt(node=self.node, write_pressure_update=reading)

    def _l0_files_at_stall(self) -> int:
        """Return a number below the threshold, because such stalls are caused by a full memtable."""
        return self._context.rng.randrange(L0_STALL_THRESHOLD)


_SECOND_ELECTION_MS = (600, 1_200)
"""The range of the time from the opening of a shard to its second election."""


class TodaysRaftGroup(RaftGroup):
    """A Raft group whose replicas take part while the shard is open on their node.

    The term is lost when no running process knows it. A leader without a majority does not step down.

    :ivar finds_peers: whether replicas reach each other. If not, no leader is elected, unless there is only one
        replica.
    """

    def __init__(
        self,
        context: SimulationContext,
        elections: ElectionSchedule,
        shard: int,
        replicas: list[int],
        unreachable_nodes: Set[int],
        isolated_nodes: Set[int] = frozenset(),
    ) -> None:
        """Create a group without a leader. The parameters are those of ``RaftGroup``."""
        super().__init__(context, elections, shard, replicas, unreachable_nodes, isolated_nodes)
        self.leader = None
        self.term = 0
        self.checks_quorum = False
        self.finds_peers = True
        self._open_replicas: set[int] = set()
        self._replicas_with_term: set[int] = set()
        """The replicas that have the current term in their memory."""
        self._has_started = False

    @property
    def reachable_replicas(self) -> list[int]:
        """The open replicas that can be reached and reach each other."""
        reachable = [node for node in super().reachable_replicas if node in self._open_replicas]
        return reachable if self.finds_peers else reachable[:1]

    def open(self, node: int) -> None:
        """Add the replica on ``node`` to the group. The first replica ever starts an election."""
        self._open_replicas.add(node)
        # It learns the term from the others.
        if self._replicas_with_term:
            self._replicas_with_term.add(node)
        self.check_quorum()
        if not self._has_started:
            self._has_started = True
            self._context.after_random(ELECTION_TIMEOUT_MS, lambda: self._start_election(None))
            # The shortest election timeout is as long as the heartbeat interval, so a second election follows.
            self._context.after_random(_SECOND_ELECTION_MS, self._elect_again)

    def close(self, node: int) -> None:
        """Remove the replica on ``node``, whose process has ended. The term was only in its memory."""
        super().close(node)
        self._open_replicas.discard(node)
        self._replicas_with_term.discard(node)
        if not self._replicas_with_term:
            self.term = 0

    def _elect_again(self) -> None:
        """Elect a random open replica in the next term, or in the one after it if an election had no winner."""
        majority = self.majority
        if self.leader is not None and majority:
            self.term += self._context.rng.randint(1, 2)
            self._replicas_with_term.update(majority)
            self.leader = self._context.rng.choice(majority)
            self.report_leader()

    def _request_votes(self, candidate: int) -> None:
        self._replicas_with_term.update(self.reachable_replicas)
        super()._request_votes(candidate)


_FIRST_REQUEST_MS = (500, 30_000)
"""The range of the time from the start of the cluster to the first request for a shard."""
_NEXT_REQUEST_MS = (20_000, 60_000)
"""The same after the restart of a node."""
_OPENING_MS = (0, 150)
"""The replicas of a requested shard open within this time."""
_NOTIFICATION_DELAY_MS = 100
"""Replicas that open within this time share one call of ``on_opened``, which visits all engines."""


class ShardOpener:
    """Opens shards as today's nodes do: shard 0 at the start of a node, and each other one at its first request."""

    def __init__(
        self,
        context: SimulationContext,
        groups: Sequence[TodaysRaftGroup],
        engines: Mapping[tuple[int, int], TodaysEngine],
        down_nodes: Set[int],
        on_opened: Callable[[], object],
    ) -> None:
        """
        :param engines: the storage engines, by node and shard.
        :param down_nodes: nodes whose processes do not run. The caller updates this set.
        :param on_opened: called after shards have opened, at most ten times a second.
        """
        self._context = context
        self._groups = groups
        self._engines = engines
        self._down_nodes = down_nodes
        self._on_opened = on_opened
        self._killed_nodes: set[int] = set()
        self._is_notification_scheduled = False

    def start_nodes(self) -> None:
        """Start all nodes. Clients request each shard within 30 s."""
        for group in self._groups:
            if group.shard == 0:
                for node in group.replicas:
                    self._open_replica(group, node)
            else:
                self._context.after_random(_FIRST_REQUEST_MS, partial(self._request_shard, group))

    def restart_node(self, node: int, killed: bool) -> None:
        """Start a new process on ``node``. Clients request its shards within a minute.

        :param killed: whether the previous process was killed and therefore did not close its logs.
        """
        if killed:
            self._killed_nodes.add(node)
        else:
            self._killed_nodes.discard(node)
        for group in self._groups:
            if node in group.replicas:
                if group.shard == 0:
                    self._open_replica(group, node)
                else:
                    self._context.after_random(_NEXT_REQUEST_MS, partial(self._request_shard, group))

    def _request_shard(self, group: TodaysRaftGroup) -> None:
        for node in group.replicas:
            self._context.after_random(_OPENING_MS, partial(self._open_replica, group, node))

    def _open_replica(self, group: TodaysRaftGroup, node: int) -> None:
        engine = self._engines[node, group.shard]
        if node in self._down_nodes or engine.is_open:
            return
        engine.open(after_kill=node in self._killed_nodes)
        group.open(node)
        if not self._is_notification_scheduled:
            self._is_notification_scheduled = True
            self._context.scheduler.after(_NOTIFICATION_DELAY_MS, self._notify_opened)

    def _notify_opened(self) -> None:
        self._is_notification_scheduled = False
        self._on_opened()
