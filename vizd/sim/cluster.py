"""A simulated NoriKV cluster: it generates the events that the nodes publish.

The cluster creates the parts in ``model``, connects them, and lets a scenario schedule what happens to them. Each time
step makes the scheduled calls that are due, and returns the events that the parts report. ``model.collector`` fills
them up to the requested rate with readings, such as fsyncs.

The same seed and start time give the same events, however the time is divided into steps of up to ``MAX_STEP_MS``.
There is no clock and no I/O here; ``runner`` adds both.
"""

from collections.abc import Mapping, Set
from itertools import chain
from random import Random
from typing import cast

from vizd.sim.model.collector import EventCollector
from vizd.sim.model.context import Pace, Scheduler, SimulationContext
from vizd.sim.model.encoded import EncodedEvent, decode_event
from vizd.sim.model.engine import StorageEngine
from vizd.sim.model.membership import Membership
from vizd.sim.model.raft import ElectionSchedule, RaftGroup
from vizd.sim.model.readings import Readings, ReadingSource
from vizd.sim.model.real_nodes.engine import RealNodeEngine
from vizd.sim.model.real_nodes.raft import RealNodeRaftGroup
from vizd.sim.model.real_nodes.reporting import node_number, pace_of_real_nodes
from vizd.sim.model.real_nodes.shard_opener import ShardOpener
from vizd.sim.model.replica import Disk
from vizd.sim.model.shard_moves import ShardMoves
from vizd.sim.model.uplink import Uplink
from vizd.sim.options import MAX_NODES, MAX_RATE, MAX_SHARDS, MIN_RATE
from vizd.sim.scenarios import DEFAULT_SCENARIO, possible_scenarios
from vizd.sim.scenarios.scenario import Scenario, ScenarioCluster
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["SimulatedCluster"]

MAX_STEP_MS = 1_000
"""The longest simulated step. If more time has passed, the simulation was suspended, and the excess has no events."""

REPLICAS = 3
_SHARD_WEIGHTS = (1, 1, 1, 2, 2, 4)
"""Each shard draws one of these. A few shards receive most of the writes, because a few keys do."""
_DAMAGED_LOG_CHANCE = 0.25
"""The probability that a crash damages the end of a write-ahead log."""
_QUORUM_TIMEOUT_MS = 300
"""The time until a Raft group notices that its leader has no majority."""


class SimulatedCluster:
    """Nodes with the names ``node-1`` to ``node-N``, and shards 0 to ``shards - 1``.

    :ivar names: the node names by the node number in engine events: 1 to ``nodes``, or the hash of the name.
    :ivar voters: the number of replicas of each shard.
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
        :param shards: number of shards, 1 to ``MAX_SHARDS``. Each has ``REPLICAS`` replicas, or one on each node if
            there are fewer nodes.
        :param rate: events per second of the whole cluster, ``MIN_RATE`` to ``MAX_RATE``.
        :param seed: seed of the random number generator.
        :param start_ms: the current time, in milliseconds since the Unix epoch.
        :param scenario: a key of ``possible_scenarios``.
        :param as_of_today: simulate the behaviour and the events of real nodes; see ``model.real_nodes``.
        :raises ValueError: a number is out of its range, or the scenario does not exist or needs more nodes.
        """
        _check_range("nodes", nodes, 1, MAX_NODES)
        _check_range("shards", shards, 1, MAX_SHARDS)
        _check_range("rate", rate, MIN_RATE, MAX_RATE)
        chosen_scenario = _find_scenario(scenario, nodes, as_of_today)

        self.names: Mapping[int, str] = _name_nodes(nodes, as_of_today)
        self.uplinks: Mapping[int, Uplink] = {node: Uplink() for node in self.names}
        self._nodes = tuple(self.names)
        self._as_of_today = as_of_today
        self._are_clients_writing = True
        # The first crash always damages a log, so that this event occurs at all.
        self._damaged_log_chance = 1.0

        self._scheduler = Scheduler(start_ms)
        # ``Membership`` changes these two sets, and the collector reads them.
        down_nodes: set[int] = set()
        frozen_nodes: set[int] = set()
        self._collector = EventCollector(
            self._scheduler,
            self.names,
            rate=rate,
            as_of_today=as_of_today,
            down_nodes=down_nodes,
            frozen_nodes=frozen_nodes,
        )
        self.clock_errors_ms = self._collector.clock_errors_ms

        # The parts draw random numbers when they are created, so their order decides the events of a seed.
        self._rng = Random(seed)  # noqa: S311
        replicas = self.voters = min(REPLICAS, nodes)
        pace_for = pace_of_real_nodes if as_of_today else Pace.for_cluster
        pace = pace_for(engines=replicas * shards, shards=shards, rate=rate)
        self._context = SimulationContext(self._scheduler, self._rng, pace, self._collector.report)
        self._membership = Membership(
            self._context,
            self._nodes,
            down_nodes=down_nodes,
            frozen_nodes=frozen_nodes,
            on_ended=self._on_process_ended,
            on_started=self._on_process_started,
            on_changed=self._on_nodes_changed,
        )
        self._groups = self._create_groups(shards, replicas)
        self._disks = {node: Disk() for node in self._nodes}
        self._engines: dict[tuple[int, int], StorageEngine] = {}
        """The engines by node and shard."""
        self._retired_engines: dict[tuple[int, int], StorageEngine] = {}
        """The engines whose replica has moved to another node, by their old node and their shard."""
        for group in self._groups:
            for node in group.replicas:
                self._create_replica(node, group.shard)
        self._shard_weights = [self._rng.choice(_SHARD_WEIGHTS) for _ in range(shards)]
        self._readings = Readings(self._rng, nodes, shards, rate, as_of_today)
        self._shard_opener = self._create_shard_opener() if as_of_today else None
        self.parts = self._collect_parts(rate)

        self._report_initial_state()
        chosen_scenario.start(self.parts)
        self._update_reading_sources()

    @property
    def down_nodes(self) -> Set[int]:
        """The nodes whose processes are not running."""
        return self._membership.down_nodes

    def takes_writes(self, shard: int) -> bool:
        """Return whether a shard has a leader that reaches a majority, without the replicas in a lasting stall.

        A slow engine, and one that stalls in bursts, only delays writes.
        """
        group = self._groups[shard]
        working = [node for node in group.majority if self._engines[node, shard].max_writes is None]
        return group.leader in working and 2 * len(working) > len(group.replicas)

    def advance(self, to_ms: int) -> list[tuple[int, VizEvent]]:
        """Do the same as ``advance_encoded``, but return decoded events."""
        return [(node, decode_event(event)) for node, event in self.advance_encoded(to_ms)]

    def advance_encoded(self, to_ms: int) -> list[tuple[int, EncodedEvent]]:
        """Advance the simulation and return its events, each with the publishing node, ordered by ``ts_ms``.

        If the clock of a node is off, the ``ts_ms`` of its events differ by that error. The first call also returns the
        initial state: each node alive, and the leader of each shard.

        :param to_ms: the new time, in milliseconds since the Unix epoch. If it is more than ``MAX_STEP_MS`` ahead, the
            excess is skipped first, without events. If it is not ahead, no time passes.
        """
        scheduler = self._scheduler
        idle_ms = to_ms - scheduler.now_ms - MAX_STEP_MS
        if idle_ms > 0:
            scheduler.postpone(idle_ms)
            self._collector.skip(idle_ms)
        while (due_ms := scheduler.next_due_ms()) is not None and due_ms <= to_ms:
            self._collector.add_readings_until(due_ms, self._readings)
            scheduler.run_next_call()
        self._collector.add_readings_until(to_ms, self._readings)
        scheduler.now_ms = max(scheduler.now_ms, to_ms)
        return self._collector.take_events()

    # Setting up.

    def _create_groups(self, shards: int, replicas: int) -> list[RaftGroup]:
        """Create the Raft group of each shard. Shard N has its replicas on consecutive nodes, from the Nth on."""
        elections = ElectionSchedule(self._context)
        group_type = RealNodeRaftGroup if self._as_of_today else RaftGroup
        return [
            group_type(
                self._context,
                elections,
                shard=shard,
                replicas=[self._nodes[(shard + offset) % len(self._nodes)] for offset in range(replicas)],
                unreachable_nodes=self._membership.unreachable_nodes,
                isolated_nodes=self._membership.isolated_nodes,
            )
            for shard in range(shards)
        ]

    def _create_replica(self, node: int, shard: int) -> None:
        """Give a node an engine for a shard: its retired one if it has had the shard before, and else a new one."""
        engine = self._retired_engines.pop((node, shard), None)
        if engine is None:
            engine_type = RealNodeEngine if self._as_of_today else StorageEngine
            engine = engine_type(self._context, node, shard, self._disks[node])
        self._engines[node, shard] = engine

    def _create_shard_opener(self) -> ShardOpener:
        """Start the shards as real nodes do: most open at their first request."""
        # With ``as_of_today``, all groups and engines were created with the classes for real nodes.
        opener = ShardOpener(
            self._context,
            groups=cast("list[RealNodeRaftGroup]", self._groups),
            engines=cast("dict[tuple[int, int], RealNodeEngine]", self._engines),
            down_nodes=self._membership.down_nodes,
            on_opened=self._update_reading_sources,
        )
        opener.start_nodes()
        return opener

    def _collect_parts(self, rate: int) -> ScenarioCluster:
        # Real nodes do not move shards yet.
        movable_groups = () if self._as_of_today else self._groups
        shard_moves = ShardMoves(
            self._context,
            self._nodes,
            movable_groups,
            unreachable_nodes=self._membership.unreachable_nodes,
            isolated_nodes=self._membership.isolated_nodes,
            on_moved=self._on_shard_moved,
            is_behind=self._is_behind,
            is_stalled=self._is_stalled,
        )
        return ScenarioCluster(
            context=self._context,
            nodes=self._nodes,
            membership=self._membership,
            groups=self._groups,
            shard_moves=shard_moves,
            engines=self._engines,
            disks=self._disks,
            uplinks=self.uplinks,
            clock_errors_ms=self.clock_errors_ms,
            rate=rate,
            pause_clients=self._pause_clients,
            are_clients_writing=lambda: self._are_clients_writing,
            takes_writes=self.takes_writes,
        )

    def _report_initial_state(self) -> None:
        self._membership.report_all_alive()
        for group in self._groups:
            group.report_leader()
        # These events do not count against the rate.
        self._collector.reset_credit()

    # Reacting to changes of the parts.

    def _update_reading_sources(self) -> None:
        """Tell ``Readings`` which engines run, and which of them store writes. Call it after each change of these."""
        stopped_nodes = self._membership.down_nodes | self._membership.frozen_nodes
        majorities = [group.majority for group in self._groups]
        sources = []
        for (node, shard), engine in self._engines.items():
            if engine.is_open and node not in stopped_nodes:
                stores_writes = self._are_clients_writing and node in majorities[shard]
                sources.append(ReadingSource(engine, self._shard_weights[shard], stores_writes))
        running_nodes = [node for node in self._nodes if node not in stopped_nodes]
        self._readings.set_sources(sources, running_nodes)

    def _pause_clients(self, for_ms: float) -> None:
        self._are_clients_writing = False
        self._update_reading_sources()
        self._scheduler.after(for_ms, self._resume_clients)

    def _resume_clients(self) -> None:
        self._are_clients_writing = True
        self._update_reading_sources()

    def _on_nodes_changed(self) -> None:
        """Apply a fault or its end to the streams, the readings and, after their timeout, the Raft groups."""
        for node, uplink in self.uplinks.items():
            uplink.is_frozen = node in self._membership.frozen_nodes
        self._collector.report_deferred()
        self._update_reading_sources()
        self._scheduler.after(_QUORUM_TIMEOUT_MS, self._check_quorums)

    def _check_quorums(self) -> None:
        for group in self._groups:
            group.check_quorum()

    def _on_process_ended(self, node: int) -> None:
        for group in self._groups:
            group.close(node)
        for engine in chain(self._engines.values(), self._retired_engines.values()):
            if engine.node == node:
                engine.reset()

    def _on_process_started(self, node: int, crashed: bool) -> None:
        if self._shard_opener is not None:
            self._shard_opener.restart_node(node, killed=crashed)
        elif crashed and self._rng.random() < self._damaged_log_chance:
            self._damaged_log_chance = _DAMAGED_LOG_CHANCE
            engines = self.parts.engines_of(node)
            if engines:
                self._rng.choice(engines).report_truncated_log()

    def _is_behind(self, group: RaftGroup) -> bool:
        return any(self._engines[node, group.shard].is_behind for node in group.replicas)

    def _is_stalled(self, group: RaftGroup) -> bool:
        return any(self._engines[node, group.shard].max_writes is not None for node in group.replicas)

    def _on_shard_moved(self, group: RaftGroup, source: int, target: int) -> None:
        # The old engine finishes what it is doing. If the replica moves back before that, it continues.
        self._retired_engines[source, group.shard] = self._engines.pop((source, group.shard))
        self._create_replica(target, group.shard)
        self._update_reading_sources()


def _check_range(name: str, value: int, low: int, high: int) -> None:
    if not low <= value <= high:
        raise ValueError(f"{name} {value}: must be from {low} to {high}")


def _find_scenario(name: str, nodes: int, as_of_today: bool) -> Scenario:
    scenarios = possible_scenarios(as_of_today)
    if name not in scenarios:
        raise ValueError(f"scenario {name!r} is not one of {', '.join(scenarios)}")
    scenario = scenarios[name]
    if nodes < scenario.min_nodes:
        raise ValueError(f"nodes {nodes}: {name} needs {scenario.min_nodes} or more")
    return scenario


def _name_nodes(count: int, as_of_today: bool) -> dict[int, str]:
    names = [f"node-{number}" for number in range(1, count + 1)]
    if as_of_today:
        return {node_number(name): name for name in names}
    return dict(enumerate(names, start=1))
