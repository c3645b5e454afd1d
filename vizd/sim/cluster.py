"""A simulated NoriKV cluster: it generates the events that the nodes publish.

The same seed and start time give the same events, whatever the number and size of the time steps. There is no clock
and no I/O here; ``runner`` adds both. ``scenarios`` defines what happens in the cluster.
"""

from collections.abc import Mapping, Set
from random import Random
from typing import cast

from vizd.sim.model.context import Pace, Scheduler, SimulationContext, Uplink
from vizd.sim.model.encoded import EncodedEvent, decode_event, encode_event, shift_timestamp
from vizd.sim.model.engine import StorageEngine
from vizd.sim.model.membership import Membership
from vizd.sim.model.raft import ElectionSchedule, RaftGroup
from vizd.sim.model.readings import Readings
from vizd.sim.model.real_nodes import (
    ShardOpener,
    TodaysEngine,
    TodaysRaftGroup,
    is_reported_today,
    node_number,
    raft_server_number,
    todays_pace,
)
from vizd.sim.model.replica import Disk
from vizd.sim.model.shard_moves import ShardMoves
from vizd.sim.scenarios import DEFAULT_SCENARIO, possible_scenarios
from vizd.sim.scenarios.scenario import ScenarioCluster
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["MAX_NODES", "MAX_RATE", "MAX_SHARDS", "MIN_RATE", "SimulatedCluster"]

MAX_NODES = 1_000
MAX_SHARDS = 10_000
MIN_RATE, MAX_RATE = 10, 100_000
MAX_STEP_MS = 1_000
"""The longest simulated step. If more time has passed, the simulation was suspended, and the excess has no events."""

REPLICAS = 3
_TodaysEngines = dict[tuple[int, int], TodaysEngine]
_DAMAGED_LOG_CHANCE = 0.25
_QUORUM_TIMEOUT_MS = 300
"""The time until a Raft group notices that its leader has no majority."""


class SimulatedCluster:
    """Nodes with the names ``node-1`` to ``node-N``, and shards 0 to ``shards - 1``.

    :ivar names: the node names by the node number in engine events: 1 to ``nodes``, or the hash of the name.
    :ivar uplinks: by node, how its process has to publish at present.
    :ivar clock_errors_ms: by node, the error of its clock (its time minus the correct time). Nodes with a correct
        clock are missing.
    :ivar parts: what scenarios change. Tests can add faults to it between two steps.
    """

    def __init__(
        self,
        nodes: int,
        shards: int,
        rate: int,
        seed: int,
        start_ms: int,
        scenario: str = DEFAULT_SCENARIO,
        as_of_today: bool = False,
    ) -> None:
        """
        :param nodes: number of nodes, 1 to ``MAX_NODES``.
        :param shards: number of shards, 1 to ``MAX_SHARDS``. Each has three replicas, or one on each node if there are
            fewer nodes.
        :param rate: events per second of the whole cluster, ``MIN_RATE`` to ``MAX_RATE``.
        :param seed: seed of the random number generator.
        :param start_ms: the current time, in milliseconds since the Unix epoch.
        :param scenario: a key of ``possible_scenarios``.
        :param as_of_today: simulate the behaviour and the events of today's real nodes; see ``today``.
        :raises ValueError: if a number is out of its range or the scenario does not exist.
        """
        for name, value, low, high in (
            ("nodes", nodes, 1, MAX_NODES),
            ("shards", shards, 1, MAX_SHARDS),
            ("rate", rate, MIN_RATE, MAX_RATE),
        ):
            if not low <= value <= high:
                raise ValueError(f"{name} {value}: must be from {low} to {high}")
        scenarios = possible_scenarios(as_of_today)
        if scenario not in scenarios:
            raise ValueError(f"scenario {scenario!r} is not one of {', '.join(scenarios)}")
        if nodes < scenarios[scenario].min_nodes:
            raise ValueError(f"nodes {nodes}: {scenario} needs {scenarios[scenario].min_nodes} or more")
        numbered = ((number, f"node-{number}") for number in range(1, nodes + 1))
        self.names: Mapping[int, str] = {
            node_number(name) if as_of_today else number: name for number, name in numbered
        }
        numbers = tuple(self.names)
        self.uplinks: Mapping[int, Uplink] = {node: Uplink() for node in numbers}
        self.clock_errors_ms: dict[int, int] = {}
        self._as_of_today = as_of_today
        self._rate = rate
        self._clients_write = True
        self._reported: list[tuple[int, EncodedEvent]] = []
        self._deferred: dict[int, list[VizEvent]] = {}
        """By frozen node, the events of the work that it does when it continues."""
        # In thousandths of an event, so that events per second times milliseconds is an integer.
        self._event_credit = 0
        self._readings_until_ms = start_ms
        self._damaged_log_chance = 1.0  # The first crash always damages a log, so that this event occurs at all.
        self._rng = rng = Random(seed)  # noqa: S311
        replicas = min(REPLICAS, nodes)
        self._scheduler = Scheduler(start_ms)
        pace = (todays_pace if as_of_today else Pace.for_cluster)(replicas * shards, shards, rate)
        context = SimulationContext(self._scheduler, rng, pace, self._report)
        self._context = context
        self._membership = membership = Membership(
            context, numbers, self._on_process_ended, self._on_process_started, self._on_nodes_changed
        )
        elections = ElectionSchedule(context)
        group_type = TodaysRaftGroup if as_of_today else RaftGroup
        self._groups = [
            group_type(
                context,
                elections,
                shard,
                [numbers[(shard + offset) % nodes] for offset in range(replicas)],
                membership.unreachable_nodes,
                membership.isolated_nodes,
            )
            for shard in range(shards)
        ]
        self._disks = {node: Disk() for node in numbers}
        self._engines: dict[tuple[int, int], StorageEngine] = {}
        self._retired_engines: dict[tuple[int, int], StorageEngine] = {}
        for group in self._groups:
            for node in group.replicas:
                self._create_replica(node, group.shard)
        # A few shards receive most of the writes, because a few keys do.
        self._shard_weights = [rng.choice((1, 1, 1, 2, 2, 4)) for _ in range(shards)]
        self._readings = Readings(rng, nodes, shards, rate, as_of_today)
        self._shard_opener = self._create_shard_opener() if as_of_today else None
        self.parts = self._collect_parts()
        membership.report_all_alive()
        for group in self._groups:
            group.report_leader()
        self._event_credit = 0  # The events of the initial state do not count against the rate.
        scenarios[scenario].start(self.parts)
        self._update_reading_sources()

    @property
    def down_nodes(self) -> Set[int]:
        """The nodes whose processes are not running."""
        return self._membership.down_nodes

    def takes_writes(self, shard: int) -> bool:
        """Return whether a shard has a leader that reaches a majority. A slow or stalled engine only delays writes."""
        return self._groups[shard].takes_writes

    def advance(self, to_ms: int) -> list[tuple[int, VizEvent]]:
        """Do the same as ``advance_encoded``, but return decoded events."""
        return [(node, decode_event(event)) for node, event in self.advance_encoded(to_ms)]

    def advance_encoded(self, to_ms: int) -> list[tuple[int, EncodedEvent]]:
        """Advance the simulation and return its events, each with the publishing node, ordered by ``ts_ms``.

        If the clock of a node is off, the ``ts_ms`` of its events differ by that error. The first call also returns the
        initial state: each node alive, and the leader of each shard.

        :param to_ms: the new time, in milliseconds since the Unix epoch. If it is more than ``MAX_STEP_MS`` ahead, the
            excess is skipped first, without events. If it is not ahead, nothing happens.
        """
        scheduler = self._scheduler
        idle_ms = to_ms - scheduler.now_ms - MAX_STEP_MS
        if idle_ms > 0:
            scheduler.postpone(idle_ms)
            self._readings_until_ms += idle_ms
        while (due_ms := scheduler.next_due_ms()) is not None and due_ms <= to_ms:
            self._add_readings_until(due_ms)
            scheduler.run_next_call()
        self._add_readings_until(to_ms)
        scheduler.now_ms = max(scheduler.now_ms, to_ms)
        reported, self._reported = self._reported, []
        return reported

    def _create_shard_opener(self) -> ShardOpener:
        """Start the shards as today's nodes do: most open at their first request."""
        groups, engines = cast("list[TodaysRaftGroup]", self._groups), cast("_TodaysEngines", self._engines)
        opener = ShardOpener(self._context, groups, engines, self._membership.down_nodes, self._update_reading_sources)
        opener.start_nodes()
        return opener

    def _collect_parts(self) -> ScenarioCluster:
        moves = ShardMoves(
            self._context,
            tuple(self.names),
            () if self._as_of_today else self._groups,  # Real nodes do not move shards yet.
            self._membership.unreachable_nodes,
            self._on_shard_moved,
            self._membership.isolated_nodes,
            self._is_behind,
        )
        return ScenarioCluster(
            self._context,
            tuple(self.names),
            self._membership,
            self._groups,
            moves,
            self._engines,
            self._disks,
            self.uplinks,
            self.clock_errors_ms,
            self._rate,
            self._pause_clients,
        )

    def _report(self, node: int, event: VizEvent) -> None:
        if node in self._membership.down_nodes:
            return  # From a call that was scheduled before the process ended.
        if node in self._membership.frozen_nodes:
            self._deferred.setdefault(node, []).append(event)
            return
        if self._as_of_today:
            if not is_reported_today(event):
                return
            if event.HasField("raft"):
                event.raft.leader_elected.node = raft_server_number(self.names[node], event.raft.shard)
        event.ts_ms = self._scheduler.now_ms + self.clock_errors_ms.get(node, 0)
        self._reported.append((node, encode_event(event)))
        self._event_credit -= 1_000

    def _add_readings_until(self, to_ms: int) -> None:
        """Generate readings for the rest of the rate, evenly spaced, so that the events do not depend on step sizes."""
        rate, credit, from_ms = self._rate, self._event_credit, self._readings_until_ms
        if to_ms <= from_ms:
            return
        count = max(0, (credit + rate * (to_ms - from_ms)) // 1_000)
        thousandths = range(1_000 - credit, 1_000 * count - credit + 1, 1_000)
        before = len(self._reported)
        self._readings.append_readings([from_ms - (-each // rate) for each in thousandths], self._reported)
        if self.clock_errors_ms:
            read, off_ms = self._reported[before:], self.clock_errors_ms
            self._reported[before:] = [(node, shift_timestamp(event, off_ms.get(node, 0))) for node, event in read]
        self._event_credit = credit + rate * (to_ms - from_ms) - 1_000 * count
        self._readings_until_ms = to_ms

    def _update_reading_sources(self) -> None:
        stopped = self._membership.down_nodes | self._membership.frozen_nodes
        majorities = [group.majority for group in self._groups]
        self._readings.set_sources(
            [
                (engine, self._shard_weights[shard], self._clients_write and node in majorities[shard])
                for (node, shard), engine in self._engines.items()
                if node not in stopped and engine.is_open
            ],
            [node for node in self.names if node not in stopped],
        )

    def _pause_clients(self, for_ms: float) -> None:
        self._set_clients_write(False)
        self._scheduler.after(for_ms, lambda: self._set_clients_write(True))

    def _set_clients_write(self, clients_write: bool) -> None:
        self._clients_write = clients_write
        self._update_reading_sources()

    def _on_nodes_changed(self) -> None:
        for node, uplink in self.uplinks.items():
            uplink.is_frozen = node in self._membership.frozen_nodes
            if not uplink.is_frozen:
                for event in self._deferred.pop(node, ()):
                    self._report(node, event)
        self._update_reading_sources()
        self._scheduler.after(_QUORUM_TIMEOUT_MS, self._check_quorums)

    def _check_quorums(self) -> None:
        for group in self._groups:
            group.check_quorum()

    def _on_process_ended(self, node: int) -> None:
        for group in self._groups:
            group.close(node)
        for engines in (self._engines, self._retired_engines):
            for (where, _), engine in engines.items():
                if where == node:
                    engine.reset()

    def _on_process_started(self, node: int, crashed: bool) -> None:
        if self._shard_opener:
            self._shard_opener.restart_node(node, killed=crashed)
        if crashed and not self._shard_opener and self._rng.random() < self._damaged_log_chance:
            self._damaged_log_chance = _DAMAGED_LOG_CHANCE
            if mine := self._engines_of(node):
                self._rng.choice(mine).report_truncated_log()

    def _engines_of(self, node: int) -> list[StorageEngine]:
        return [engine for (where, _), engine in self._engines.items() if where == node]

    def _is_behind(self, group: RaftGroup) -> bool:
        return any(self._engines[node, group.shard].is_behind for node in group.replicas)

    def _on_shard_moved(self, group: RaftGroup, source: int, target: int) -> None:
        # The old engine finishes what it is doing. If the replica moves back before that, it continues.
        self._retired_engines[source, group.shard] = self._engines.pop((source, group.shard))
        self._create_replica(target, group.shard)
        self._update_reading_sources()

    def _create_replica(self, node: int, shard: int) -> None:
        engine_type = TodaysEngine if self._as_of_today else StorageEngine
        former = self._retired_engines.pop((node, shard), None)
        self._engines[node, shard] = former or engine_type(self._context, node, shard, self._disks[node])
