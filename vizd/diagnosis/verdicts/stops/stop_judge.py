"""Decides whether some nodes may be stopped together. ``docs/reference/ok-to-stop.md`` has the rules."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Set
from dataclasses import dataclass, field
from functools import cached_property
from itertools import batched, combinations
from typing import NamedTuple

from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.status import NEVER_OPENED, TALKING, UNOPENED_REASONS
from vizd.diagnosis.verdicts.stops.obstacles import CLOSED_SHARD, FAULTS, Obstacle
from vizd.diagnosis.verdicts.stops.proofs import Proof
from vizd.diagnosis.verdicts.stops.replica_checks import EvidenceChecks, StatusChecks, Voters

__all__ = ["Blame", "Judgement", "StopJudge", "is_safe_to_end", "unopened_replicas"]

_SHARDS_PER_SLICE = 128
"""Their checks take about 3 ms."""


@dataclass(slots=True)
class Blame:
    """The nodes and the shards that one obstacle is about."""

    nodes: set[int] = field(default_factory=set)
    shards: set[int] = field(default_factory=set)


@dataclass(slots=True)
class Judgement:
    """The result for some nodes.

    :ivar blames: what speaks against stopping them; nothing if they may be stopped.
    :ivar unchecked: their shards in which another replica can give no proof that it has caught up.
    :ivar have_others_proof: the node of each such replica has proof in another shard.
    """

    blames: defaultdict[Obstacle, Blame] = field(default_factory=lambda: defaultdict(Blame))
    unchecked: set[int] = field(default_factory=set)
    have_others_proof: bool = True


class _ShardState(NamedTuple):
    """All that a stop depends on in a shard in use. Most shards have the same, so they are judged together.

    :ivar holders: the nodes whose stop takes a replica from it.
    :ivar obstacles: each voter that is not seen to work, with the reason.
    :ivar unchecked: the other voters that can give no proof.
    :ivar unsettled: why the shard has not settled; ``None`` if it has.
    """

    holders: frozenset[int]
    voters: Voters
    obstacles: tuple[tuple[int, Obstacle], ...]
    unchecked: tuple[int, ...]
    unsettled: Obstacle | None
    is_moving: bool


class StopJudge:
    """Answers any number of questions about one instant, and checks each replica only once for them."""

    def __init__(self, cluster: Cluster, checks: StatusChecks) -> None:
        self._cluster = cluster
        self._checks = checks
        self._checked: set[int] = set()
        self._shards_by_state: dict[_ShardState, list[int]] = {}
        self._states_by_holder = defaultdict[int, list[_ShardState]](list)
        self._with_hidden_replicas: list[int] = []
        """The checked shards that may have a replica on any node that does not report its shards."""
        self._with_proof: set[int] = set()
        """The nodes that have proof in one of the checked shards."""
        self._owing_proof: set[int] = set()
        """The nodes that lack it in one that could give it."""

    def have_ended(self, nodes: Set[int]) -> bool:
        """Return whether the processes of these members have ended, so that a stop changes nothing."""
        return all(map(self._checks.has_ended, nodes))

    def shards_of(self, nodes: Set[int]) -> set[int]:
        """Return the shards of which one of these nodes is a replica."""
        return set().union(*map(self._shards_of_node, nodes))

    def unopened_by(self, node: int) -> list[int]:
        """Return the shards in use that this node has not opened again since its restart."""
        # The summary asks this each second, so it does without the other checks of these shards.
        closed = (number for number in self._cluster.shards.of_node(node) if self._checks.is_unopened(number, node))
        voters_by_shard = {number: self._checks.voters(number) for number in closed}
        of_node = {number: voters for number, voters in voters_by_shard.items() if node in voters.nodes}
        return [number for number, voters in of_node.items() if self._is_in_use(number, voters)]

    def _is_in_use(self, number: int, voters: Voters) -> bool:
        """Return whether a client can be using a shard."""
        reason = self._cluster.statuses.shards[number].writes_reason
        are_unopened = (self._checks.is_unopened(number, node) for node in voters.replicas)
        # Too few nodes have it open. If none of them had it open before its restart, it was never used.
        if reason in UNOPENED_REASONS:
            return 0 < sum(are_unopened) < len(voters.replicas)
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

    # Checking the shards.

    def check_shards(self, nodes: Set[int]) -> Iterator[None]:
        """Do the long work of ``judge`` in advance, and yield after each slice. The cluster may change meanwhile."""
        cluster = self._cluster
        shards = self.shards_of(nodes)
        if not all(map(self._checks.reports_its_shards, nodes)):
            shards.update(cluster.statuses.shards if cluster.is_rewound else cluster.shards.incomplete)
        yield from self._check_in_slices(shards)

        # A replica that can give no proof depends on the other shards of its node.
        unchecked = {other for state in self._states_of(nodes) for other in state.unchecked}
        for other in unchecked - self._with_proof:
            for _ in self._check_in_slices(self._shards_of_node(other)):
                yield
                if other in self._with_proof:
                    break

    def _check_in_slices(self, shards: Set[int]) -> Iterator[None]:
        for numbers in batched(shards - self._checked, _SHARDS_PER_SLICE, strict=False):
            for number in numbers:
                # Another question may have checked it meanwhile.
                if number not in self._checked and number in self._cluster.statuses.shards:
                    self._check_shard(number)
            yield

    def _check_shard(self, number: int) -> None:
        self._checked.add(number)
        voters = self._checks.voters(number)
        if not self._is_in_use(number, voters):
            return
        state = self._state_of(number, voters)
        if state not in self._shards_by_state:
            self._shards_by_state[state] = []
            for node in state.holders:
                self._states_by_holder[node].append(state)
        self._shards_by_state[state].append(number)
        if voters.are_hidden:
            self._with_hidden_replicas.append(number)

    def _state_of(self, number: int, voters: Voters) -> _ShardState:
        """Check the voters of a shard, and note which of their nodes have proof."""
        checks = self._checks
        # The replica that has moved away is listed for 15 s more, and never catches up.
        is_oversized = len(voters.nodes) > voters.size
        obstacles = []
        unchecked = []
        for node in voters.nodes:
            obstacle, proof = checks.check_voter(number, node)
            if proof is Proof.GIVEN:
                self._with_proof.add(node)
            elif proof is not Proof.IMPOSSIBLE:
                self._owing_proof.add(node)
            if obstacle is not None:
                obstacles.append((node, Obstacle.MOVING if is_oversized and obstacle is Obstacle.BEHIND else obstacle))
            elif proof is Proof.IMPOSSIBLE:
                unchecked.append(node)

        status = self._cluster.statuses.shards[number]
        unsettled = None
        if status.at_risk or status.is_stopped:
            unsettled = Obstacle.AT_RISK
        elif checks.keeps_electing(number):
            unsettled = Obstacle.ELECTING
        is_moving = checks.is_moving(number, voters.size)
        return _ShardState(checks.holders(number), voters, tuple(obstacles), tuple(unchecked), unsettled, is_moving)

    def _states_of(self, nodes: Iterable[int]) -> set[_ShardState]:
        return {state for node in nodes for state in self._states_by_holder[node]}

    # Judging them.

    def judge(self, nodes: Set[int]) -> Judgement:
        """Return whether these members may be stopped together."""
        judgement = Judgement()
        blames = judgement.blames
        if self.have_ended(nodes):
            return judgement
        if sum(not stating <= nodes for stating in self.nodes_by_stated_voters.values()) > 1:
            # The daemon takes the largest number. Any other obstacle, and its advice, may follow from that mistake.
            blames[Obstacle.VOTERS_DIFFER] = Blame(shards=self.shards_of(nodes))
            return judgement
        if self.has_just_started or not self._cluster.statuses.shards:
            blames[Obstacle.JUST_STARTED if self.has_just_started else Obstacle.NO_SHARDS] = Blame()
            return judgement
        for _ in self.check_shards(nodes):
            pass

        for node in nodes:
            if self._cluster.statuses.nodes[node].stream == NEVER_OPENED:
                blames[Obstacle.NEVER_SEEN].nodes.add(node)
            elif self._checks.has_just_connected(node):
                blames[Obstacle.JUST_CONNECTED].nodes.add(node)
        if self._with_hidden_replicas and not all(map(self._checks.reports_its_shards, nodes)):
            blames[Obstacle.HIDDEN_REPLICAS].shards.update(self._with_hidden_replicas)
        for state in self._states_of(nodes):
            shards = self._shards_by_state[state]
            for obstacle, blamed_nodes in self._judge_shard(state, nodes):
                blames[obstacle].nodes.update(blamed_nodes)
                blames[obstacle].shards.update(shards)
            unchecked = set(state.unchecked) - nodes
            if unchecked:
                judgement.unchecked.update(shards)
                judgement.have_others_proof &= unchecked <= self._with_proof
        return judgement

    def judge_beside(self, nodes: Set[int], others: Set[int]) -> Blame:
        """Return the shards of some members that do not allow their stop if others stop too, and which of these matter.

        Call it only if ``judge`` allows the stop of ``nodes`` alone.
        """
        blame = Blame()
        if self.have_ended(nodes):
            return blame
        for state in self._states_of(nodes):
            stopped_voters = others & set(state.voters.nodes)
            if stopped_voters and any(self._judge_shard(state, nodes | others)):
                blame.nodes.update(stopped_voters)
                blame.shards.update(self._shards_by_state[state])
        return blame

    @cached_property
    def nodes_by_stated_voters(self) -> dict[int, set[int]]:
        """The members that state a number of voters, by that number. An added node of NoriKV states a higher one."""
        nodes_by_voters = defaultdict[int, set[int]](set)
        for node, member in self._cluster.members.evidence.items():
            if member.voters:
                nodes_by_voters[member.voters].add(node)
        return nodes_by_voters

    @cached_property
    def has_just_started(self) -> bool:
        """Whether the daemon may not know what the nodes did in the last 10 s."""
        cluster = self._cluster
        if cluster.is_rewound:
            return False
        talking = [node for node, status in cluster.statuses.nodes.items() if status.stream == TALKING]
        return cluster.has_just_resumed or (bool(talking) and all(map(self._checks.has_just_connected, talking)))

    def _judge_shard(self, state: _ShardState, stopped: Set[int]) -> Iterator[tuple[Obstacle, Set[int]]]:
        """Yield each obstacle in a shard, with the nodes that it is about."""
        voters = state.voters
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

        obstacles = {node: obstacle for node, obstacle in state.obstacles if node not in stopped}
        opened = [node for node in others if obstacles.get(node) not in CLOSED_SHARD]
        for node, obstacle in obstacles.items():
            # A shard can do without a voter that has it closed. Unlike one with a fault, that holds up no leader.
            if obstacle not in CLOSED_SHARD or len(opened) < needed:
                yield obstacle, {node}
        for node in state.unchecked:
            if node not in stopped and node in self._owing_proof and node not in self._with_proof:
                yield Obstacle.NO_PROOF, {node}
        if voters.may_be_all_members and not self._holds_if_all_vote(voters, len(opened), stopped):
            yield Obstacle.SIZE_UNKNOWN, frozenset()

        # A replica with a fault can be what holds up the shard, or its move.
        faulty = {node for node, obstacle in state.obstacles if obstacle in FAULTS}
        if state.is_moving and not stopped_voters <= faulty:
            yield Obstacle.MOVING, frozenset()
        # So can the nodes that state another number of voters. Only their stop gets this far.
        has_cause = not faulty.isdisjoint(stopped) or len(self.nodes_by_stated_voters) > 1
        if state.unsettled is not None and not has_cause:
            yield state.unsettled, frozenset()

        # The others may have to elect a leader among themselves. Reports by an isolated node change no verdict.
        members = self._cluster.members
        if members.reports and not self._cluster.is_rewound and obstacles.keys().isdisjoint(opened):
            for pair in combinations(opened, 2):
                if members.has_report_between(*pair):
                    yield Obstacle.CUT_OFF, set(pair)

    def _holds_if_all_vote(self, voters: Voters, open_count: int, stopped: Set[int]) -> bool:
        """Return whether a shard allows a stop if each member is a voter of it.

        :param open_count: the number of its open replicas after the stop.
        """
        are_others_running = self._checks.members_down.issubset({*voters.nodes, *stopped})
        return are_others_running and 2 * open_count > len(self._cluster.statuses.nodes)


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
    return not StopJudge(cluster, EvidenceChecks(cluster)).judge({node}).blames
