"""Decides whether some nodes may be stopped together. ``docs/reference/ok-to-stop.md`` has the rules."""

from collections import defaultdict
from collections.abc import Iterator, Set
from dataclasses import dataclass, field
from functools import cached_property
from itertools import combinations, islice
from typing import NamedTuple

from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.status import NEVER_OPENED, TALKING, UNOPENED_REASONS
from vizd.diagnosis.verdicts.stops.obstacles import FAULTS, Obstacle
from vizd.diagnosis.verdicts.stops.replica_checks import EvidenceChecks, StatusChecks, Voters

__all__ = ["Blame", "StopJudge", "is_safe_to_end", "unopened_replicas"]

_SHARDS_PER_SLICE = 128
"""Their checks take about 3 ms."""


@dataclass(slots=True)
class Blame:
    """The nodes and the shards that one obstacle is about."""

    nodes: set[int] = field(default_factory=set)
    shards: set[int] = field(default_factory=set)


class _CheckedShard(NamedTuple):
    """A shard in use.

    :ivar obstacles: of each replica that is not seen to work.
    :ivar unsettled: why the shard has not settled; ``None`` if it has.
    """

    number: int
    voters: Voters
    obstacles: dict[int, Obstacle]
    unsettled: Obstacle | None


class StopJudge:
    """Answers any number of questions about one instant, and checks each replica only once for them."""

    def __init__(self, cluster: Cluster, checks: StatusChecks) -> None:
        self._cluster = cluster
        self._checks = checks
        self._checked: dict[int, _CheckedShard | None] = {}

    def have_ended(self, nodes: Set[int]) -> bool:
        """Return whether the processes of these members have ended, so that a stop changes nothing."""
        return all(map(self._checks.has_ended, nodes))

    def shards_of(self, nodes: Set[int]) -> set[int]:
        """Return the shards of which one of these nodes is a replica."""
        return set().union(*map(self._shards_of_node, nodes))

    def check_some_shards(self, nodes: Set[int]) -> bool:
        """Do a slice of the work of ``judge`` in advance. Return whether more is left."""
        unchecked = self.shards_of(nodes) - self._checked.keys()
        for number in islice(unchecked, _SHARDS_PER_SLICE):
            self._check_shard(number)
        return len(unchecked) > _SHARDS_PER_SLICE

    def unopened_by(self, node: int) -> list[int]:
        """Return the shards that keep other nodes from being stopped, because this one has not opened them again."""
        # The summary asks this each second, so it does without the other checks of these shards.
        closed = (number for number in self._cluster.shards.of_node(node) if self._checks.is_unopened(number, node))
        voters_by_shard = {number: self._checks.voters(number).nodes for number in closed}
        return [number for number, nodes in voters_by_shard.items() if node in nodes and self._is_in_use(number, nodes)]

    def _is_in_use(self, number: int, nodes: tuple[int, ...]) -> bool:
        """Return whether a client can be using a shard with these voters."""
        reason = self._cluster.statuses.shards[number].writes_reason
        are_unopened = (self._checks.is_unopened(number, node) for node in nodes)
        # Too few nodes have it open. If none of them had it open before its restart, it was never used.
        if reason in UNOPENED_REASONS:
            return 0 < sum(are_unopened) < len(nodes)
        return reason != "left" and not all(are_unopened)

    def _shards_of_node(self, node: int) -> Set[int]:
        # The index is a part of the evidence.
        if self._cluster.is_rewound:
            return self._shards_by_status[node]
        return self._cluster.shards.of_node(node)

    @cached_property
    def _shards_by_status(self) -> dict[int, set[int]]:
        shards = defaultdict[int, set[int]](set)
        for number, status in self._cluster.statuses.shards.items():
            for node in status.replicas:
                shards[node].add(number)
        return shards

    def judge(self, nodes: Set[int]) -> dict[Obstacle, Blame]:
        """Return what speaks against stopping these members together; nothing if they may be stopped."""
        blames = defaultdict[Obstacle, Blame](Blame)
        if self.have_ended(nodes):
            return blames
        if self._has_just_started:
            return {Obstacle.JUST_STARTED: Blame()}
        if not self._cluster.statuses.shards:
            return {Obstacle.NO_SHARDS: Blame()}
        for node in nodes:
            if self._cluster.statuses.nodes[node].stream == NEVER_OPENED:
                blames[Obstacle.NEVER_SEEN].nodes.add(node)
            elif self._checks.has_just_connected(node):
                blames[Obstacle.JUST_CONNECTED].nodes.add(node)
        if not all(map(self._checks.reports_its_shards, nodes)) and self._with_hidden_replicas:
            blames[Obstacle.HIDDEN_REPLICAS].shards.update(self._with_hidden_replicas)
        for shard in filter(None, map(self._check_shard, self.shards_of(nodes))):
            for obstacle, blamed_nodes in self._judge_shard(shard, nodes):
                blames[obstacle].nodes.update(blamed_nodes)
                blames[obstacle].shards.add(shard.number)
        return blames

    @cached_property
    def _has_just_started(self) -> bool:
        """Whether the daemon may not know what the nodes did in the last 10 s."""
        cluster = self._cluster
        if cluster.is_rewound:
            return False
        talking = [node for node, status in cluster.statuses.nodes.items() if status.stream == TALKING]
        return cluster.has_just_resumed or (bool(talking) and all(map(self._checks.has_just_connected, talking)))

    @cached_property
    def _with_hidden_replicas(self) -> list[int]:
        """The shards in use that may have a replica on any node that does not report its shards."""
        cluster = self._cluster
        candidates = cluster.statuses.shards if cluster.is_rewound else cluster.shards.incomplete
        return [shard.number for shard in map(self._check_shard, candidates) if shard and shard.voters.are_hidden]

    def _judge_shard(self, shard: _CheckedShard, stopped: Set[int]) -> Iterator[tuple[Obstacle, Set[int]]]:
        """Yield each obstacle in one shard, with the nodes that it is about."""
        voters = shard.voters
        others = [node for node in voters.nodes if node not in stopped]
        stopped_voters = stopped & set(voters.nodes)
        size = max(voters.size, len(voters.nodes))
        needed = size // 2 + 1
        if size - len(stopped_voters) < needed:
            yield Obstacle.TOO_FEW_REPLICAS, stopped_voters
            return
        if voters.are_hidden:
            yield Obstacle.HIDDEN_REPLICAS, frozenset()
        elif len(others) < needed:
            yield Obstacle.FORGOTTEN, frozenset()

        is_trouble_explained = False
        for node, obstacle in shard.obstacles.items():
            if node not in stopped:
                yield obstacle, {node}
            elif obstacle in FAULTS:
                is_trouble_explained = True
        if shard.unsettled is not None and not is_trouble_explained:
            yield shard.unsettled, frozenset()

        # The others may have to elect a leader among themselves. Reports by an isolated node change no verdict.
        members = self._cluster.members
        if members.reports and not self._cluster.is_rewound and shard.obstacles.keys().isdisjoint(others):
            for pair in combinations(others, 2):
                if members.has_report_between(*pair):
                    yield Obstacle.CUT_OFF, set(pair)

    def _check_shard(self, number: int) -> _CheckedShard | None:
        """Return a shard with its checks; ``None`` if no client can be using it."""
        if number not in self._checked:
            self._checked[number] = self._run_checks(number)
        return self._checked[number]

    def _run_checks(self, number: int) -> _CheckedShard | None:
        voters = self._checks.voters(number)
        if not self._is_in_use(number, voters.nodes):
            return None
        status = self._cluster.statuses.shards[number]
        obstacles = {node: obstacle for node in voters.nodes if (obstacle := self._checks.obstacle(number, node))}
        # The replica that has moved away is listed for 15 s more, and never catches up.
        if len(voters.nodes) > voters.size:
            obstacles |= {node: Obstacle.MOVING for node in obstacles if obstacles[node] is Obstacle.BEHIND}
        unsettled = None
        if status.at_risk or status.is_stopped:
            unsettled = Obstacle.AT_RISK
        elif self._checks.keeps_electing(number):
            unsettled = Obstacle.ELECTING
        return _CheckedShard(number, voters, obstacles, unsettled)


def unopened_replicas(cluster: Cluster) -> Iterator[tuple[int, int]]:
    """Yield the node and the shard of each replica in use that is closed since its node has restarted."""
    if cluster.is_rewound:
        return
    judge = StopJudge(cluster, EvidenceChecks(cluster))
    for node in cluster.statuses.nodes:
        if cluster.members[node].is_restart:
            yield from ((node, shard) for shard in judge.unopened_by(node))


def is_safe_to_end(cluster: Cluster, node: int) -> bool:
    """Return whether a member may be stopped, by the evidence so far. This does not wait for further events."""
    return not StopJudge(cluster, EvidenceChecks(cluster)).judge({node})
