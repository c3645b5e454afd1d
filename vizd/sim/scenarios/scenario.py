"""What a scenario is, the parts of a cluster that it can change, and the wording of times in its description."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from vizd.sim.model.context import SimulationContext
from vizd.sim.model.engine import StorageEngine
from vizd.sim.model.membership import Membership
from vizd.sim.model.raft import RaftGroup
from vizd.sim.model.replica import Disk
from vizd.sim.model.shard_moves import ShardMoves
from vizd.sim.model.uplink import Uplink

__all__ = ["MINUTE_MS", "Action", "Scenario", "ScenarioCluster", "schedule_text", "time_text"]

MINUTE_MS = 60_000

Action = Callable[["ScenarioCluster"], object]
"""Does something to a cluster: it starts a scenario, or causes a fault."""


@dataclass(frozen=True, slots=True)
class ScenarioCluster:
    """The parts of a simulated cluster.

    :ivar context: the simulated time, the random numbers, and the sink for events.
    :ivar nodes: the node numbers.
    :ivar membership: crashes, freezes and partitions nodes.
    :ivar groups: the Raft groups, by shard.
    :ivar engines: the storage engines by node and shard. They change when replicas move.
    :ivar disks: by node.
    :ivar uplinks: by node, how its process publishes.
    :ivar clock_errors_ms: by node, the error of its clock (its time minus the correct time), if it has one.
    :ivar rate: events per second of the whole cluster.
    :ivar pause_clients: stops all writes for the given milliseconds, although the shards would take them.
    :ivar are_clients_writing: returns whether the clients try to write now.
    :ivar takes_writes: ``SimulatedCluster.takes_writes``.
    """

    context: SimulationContext
    nodes: Sequence[int]
    membership: Membership
    groups: Sequence[RaftGroup]
    shard_moves: ShardMoves
    engines: Mapping[tuple[int, int], StorageEngine]
    disks: Mapping[int, Disk]
    uplinks: Mapping[int, Uplink]
    clock_errors_ms: dict[int, int]
    rate: int
    pause_clients: Callable[[float], None]
    are_clients_writing: Callable[[], bool]
    takes_writes: Callable[[int], bool]

    @property
    def has_open_engine(self) -> bool:
        """Whether a running node has an open engine."""
        return any(self._is_running(engine) for engine in self.engines.values())

    def random_node(self) -> int:
        """Return a random node, which may be down."""
        return self.context.rng.choice(self.nodes)

    def random_group(self) -> RaftGroup:
        """Return the Raft group of a random shard."""
        return self.context.rng.choice(self.groups)

    def random_engine(self) -> StorageEngine:
        """Return a random open engine of a running node.

        :raises LookupError: there is none; see ``has_open_engine``.
        """
        if not self.has_open_engine:
            raise LookupError("no running node has an open engine")
        # The loop ends, because at least one engine runs. Usually most do, so drawing is faster than listing them.
        while True:
            group = self.random_group()
            node = self.context.rng.choice(group.replicas)
            engine = self.engines[node, group.shard]
            if self._is_running(engine):
                return engine

    def engines_of(self, node: int) -> list[StorageEngine]:
        """Return the engines of ``node``."""
        return [engine for engine in self.engines.values() if engine.node == node]

    def groups_with_leader(self) -> list[RaftGroup]:
        """Return the groups of the shards that have a leader."""
        return [group for group in self.groups if group.leader is not None]

    def groups_led_by(self, node: int) -> list[RaftGroup]:
        """Return the groups of the shards that ``node`` leads."""
        return [group for group in self.groups if group.leader == node]

    def busiest_leader(self) -> int:
        """Return the node that leads most shards, because a fault of this node has the most visible effects."""
        led_shards = Counter(group.leader for group in self.groups)
        return max(self.nodes, key=lambda node: led_shards[node])

    def schedule_repeatedly(self, first_ms: float, every_ms: float, act: Action) -> None:
        """Call ``act`` after ``first_ms``, and then every ``every_ms``."""

        def repeat() -> None:
            act(self)
            self.context.scheduler.after(every_ms, repeat)

        self.context.scheduler.after(first_ms, repeat)

    def _is_running(self, engine: StorageEngine) -> bool:
        return engine.is_open and engine.node not in self.membership.down_nodes


@dataclass(frozen=True, slots=True)
class Scenario:
    """A scenario of a simulated cluster.

    :ivar description: what happens, and when; for the help text.
    :ivar start: called once, after the cluster has reported its initial state. It schedules all that happens later.
    :ivar findings: the rules of ``vizd/diagnosis/findings/`` that detect the fault: first the rule that the scenario is
        for, then all others. ``tests/diagnosis/findings/test_scenarios.py`` tests each rule with its scenario. Empty:
        the scenario is not for a rule.
    :ivar min_nodes: the smallest cluster in which it works.
    :ivar needs_planned_nodes: whether it needs features that real nodes do not have yet.
    """

    description: str
    start: Action
    findings: tuple[str, ...] = ()
    min_nodes: int = 1
    needs_planned_nodes: bool = False


def time_text(duration_ms: int) -> str:
    """Return a duration as ``20 s`` or ``2 minutes``."""
    if duration_ms > MINUTE_MS and duration_ms % MINUTE_MS == 0:
        return f"{duration_ms // MINUTE_MS} minutes"
    return f"{duration_ms / 1_000:g} s"


def schedule_text(first_ms: int, every_ms: int) -> str:
    """Return a text such as ``after 5 s and then every minute``."""
    interval = "minute" if every_ms == MINUTE_MS else time_text(every_ms)
    return f"after {time_text(first_ms)} and then every {interval}"
