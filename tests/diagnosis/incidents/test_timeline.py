"""Properties of the timeline of a shard, and of the bound that is made of its gaps. All happens in a downtime."""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from itertools import permutations
from typing import NamedTuple

import msgspec
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent
from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.search import examples, given
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.shards.work_timeline import find_gaps

NODES = (1, 2, 3)
Published = tuple[int, WindowEvent]


class State(Enum):
    WORKS = auto()
    FOLLOWER_STALLS = auto()
    DOWN = auto()
    FOLLOWER_REPLAYS = auto()
    LEADER_STALLS = auto()
    LAST_FOLLOWER_STALLS = auto()


class Phase(NamedTuple):
    """:ivar clients_wait: they begin a write only when the last one has ended, so a stalled engine keeps up."""

    state: State
    leader: int = 1
    seconds: int = 6
    clients_wait: bool = False

    @property
    def works(self) -> bool:
        return self.state in (State.WORKS, State.FOLLOWER_STALLS)

    def counts(self, second: int) -> dict[int, int]:
        """Return how many writes each replica ends in one of its seconds."""
        follower, third = (node for node in NODES if node != self.leader)
        return {
            State.WORKS: dict.fromkeys(NODES, 10),
            State.FOLLOWER_STALLS: {self.leader: 10, follower: 1, third: 10},
            State.DOWN: {},
            State.FOLLOWER_REPLAYS: {follower: 10} if 2 <= second < self.seconds - 2 else {},
            State.LEADER_STALLS: dict.fromkeys(NODES, 1),
            State.LAST_FOLLOWER_STALLS: {self.leader: 1, follower: 1},
        }[self.state]

    @property
    def stalled(self) -> int | None:
        if self.state in (State.FOLLOWER_STALLS, State.LAST_FOLLOWER_STALLS):
            return min(node for node in NODES if node != self.leader)
        return self.leader if self.state is State.LEADER_STALLS else None


PHASES = st.lists(
    st.builds(Phase, st.sampled_from(State), st.sampled_from(NODES), st.integers(5, 9), st.booleans()),
    min_size=1,
    max_size=5,
)


def each_second(phases: Sequence[Phase]) -> list[tuple[Phase, int]]:
    return [(phase, second) for phase in phases for second in range(phase.seconds)]


def events_of(cluster: ScriptedCluster, phase: Phase, second: int, at_ms: int) -> Iterator[Published]:
    """Yield the events of one second of a phase, which begins at an instant."""
    age_ms = cluster.now_ms - at_ms
    if second == 0:
        yield cluster.election(phase.leader, 0, term=at_ms // 1_000, age_ms=age_ms)
    if (node := phase.stalled) is not None:
        yield cluster.event("Lsm.L0Stall", node, age_ms, owner=0, node=node, file_count=13, threshold=12)
    for node, ended in phase.counts(second).items():
        begun = 10 if node == phase.stalled and not phase.clients_wait else ended
        counts = {"writes_begun": begun, "writes_ended": ended}
        yield cluster.event("Lsm.Operations", node, age_ms - 900, owner=0, node=node, **counts)


def play_downtime(phases: Sequence[Phase], order: Sequence[int]) -> tuple[ScriptedCluster, int]:
    """Return a cluster whose nodes have delivered their buffers in this order, and the start of the downtime."""
    cluster = ScriptedCluster(shards=1, leaders=[1])
    cluster.apply(5, *NODES)
    seconds = each_second(phases)
    cluster.restart_daemon(has_log=True, after_s=len(seconds))
    from_ms = cluster.now_ms - 1_000 * len(seconds)
    for node in order:
        cluster.resume(node)
        events = (events_of(cluster, *each, from_ms + 1_000 * index) for index, each in enumerate(seconds))
        cluster.send(*(event for each in events for event in each if event[0] == node), skew_ms=0)
    return cluster, from_ms


def play_live(cluster: ScriptedCluster, *phases: Phase) -> None:
    for phase, second in each_second(phases):
        cluster.wait(0.95)
        cluster.send(*events_of(cluster, phase, second, cluster.now_ms - 950), skew_ms=0)


def shard_of(cluster: ScriptedCluster) -> Shard:
    return cluster.folds.cluster.shards.evidence[0]


def is_in_gap(cluster: ScriptedCluster, at_ms: int) -> bool:
    return any(from_ms <= at_ms < to_ms for from_ms, to_ms in find_gaps(shard_of(cluster)))


class GapTests(SynchronousTestCase):
    @examples(40)
    @given(PHASES, st.permutations(NODES))
    def test_each_stop_is_a_gap_and_steady_work_is_none(self, phases: list[Phase], order: list[int]) -> None:
        cluster, from_ms = play_downtime([Phase(State.WORKS), *phases], order)
        for index, (phase, second) in enumerate(each_second([Phase(State.WORKS), *phases])):
            is_gap = is_in_gap(cluster, from_ms + 1_000 * index + 500)
            if not phase.works:
                self.assertTrue(is_gap, (phase, second))
            elif 2 <= second < phase.seconds - 2:
                self.assertFalse(is_gap, (phase, second))

    def test_a_follower_shows_the_work_of_a_leader_whose_buffer_is_lost(self) -> None:
        cluster, from_ms = play_downtime([Phase(State.WORKS, seconds=20), Phase(State.DOWN)], order=[2])
        self.assertFalse(is_in_gap(cluster, from_ms + 15_000))
        self.assertTrue(is_in_gap(cluster, from_ms + 20_000))

    def test_a_storm_of_elections_does_not_displace_the_last_work(self) -> None:
        cluster = ScriptedCluster(shards=1, leaders=[1])
        play_live(cluster, Phase(State.WORKS))
        worked_ms = cluster.now_ms - 3_000
        play_live(cluster, *(Phase(State.DOWN, leader, seconds=1) for leader in NODES * 10))
        self.assertFalse(is_in_gap(cluster, worked_ms))

    def test_the_size_of_a_timeline_has_a_limit(self) -> None:
        cluster = ScriptedCluster(shards=1, leaders=[1])
        states = (State.LEADER_STALLS, State.WORKS, State.DOWN)
        phases = [Phase(state, leader, seconds=3) for leader in NODES for state in states]
        sizes = []
        for _ in range(2):
            play_live(cluster, *phases * 10)
            sizes.append(len(msgspec.msgpack.encode(shard_of(cluster))))
        self.assertApproximates(sizes[1], sizes[0], 10)
        self.assertLess(sizes[1], 1_500)


class BoundTests(SynchronousTestCase):
    def bound_s(self, phases: Sequence[Phase], order: Sequence[int]) -> float:
        """Return the bound of a stall that begins after these phases, in the downtime, and outlasts that by 15 s."""
        cluster, _ = play_downtime([*phases, Phase(State.LEADER_STALLS)], order)
        play_live(cluster, Phase(State.LEADER_STALLS, seconds=15), Phase(State.WORKS, seconds=12))
        [incident] = [each for each in cluster.all_incidents() if each.impact.outages]
        self.assertFalse(incident.impact.is_recovery_unknown)
        return incident.impact.outage_ms / 1_000

    @examples(8)
    @given(PHASES)
    def test_the_order_of_the_buffers_changes_no_bound(self, phases: list[Phase]) -> None:
        bounds_s = {order: self.bound_s(phases, order) for order in permutations(NODES)}
        self.assertEqual(len(set(bounds_s.values())), 1, bounds_s)

    @examples(20)
    @given(PHASES, st.permutations(NODES))
    def test_it_covers_the_last_stop_and_hardly_more_than_all(self, phases: list[Phase], order: list[int]) -> None:
        works = [phase.works for phase, _ in each_second(phases)]
        last_stop_s = 21 + [*reversed(works), True].index(True)
        most_s = 21 + works.count(False) + 2 * (len(phases) + 2)
        self.assertTrue(last_stop_s <= self.bound_s(phases, order) <= most_s)

    def test_an_open_outage_of_a_keyframe_without_timelines_keeps_its_start(self) -> None:
        cluster = ScriptedCluster(shards=1, leaders=[1])
        play_live(cluster, Phase(State.WORKS, seconds=20), Phase(State.DOWN))
        cluster.kill(2, 3)
        cluster.wait(10)
        counted_ms = cluster.one().impact.outage_ms
        self.assertGreater(counted_ms, 18_000)
        stopped_ms = cluster.now_ms - counted_ms
        # These are the values that the fields get which 3.1.0 has not stored.
        [record] = cluster.incidents._groups.records.values()
        record.settled_ms, record.onsets = None, []
        shard_of(cluster).leaders = ()
        for replica in shard_of(cluster).group.replicas.values():
            replica.work = []

        cluster.restart_daemon(has_log=True)
        cluster.resume(1)
        cluster.start(2, 3)
        cluster.report("Alive", NODES, by=NODES)
        resumed_ms = cluster.now_ms
        cluster.apply(10, *NODES)
        self.assertIn(cluster.one().impact.outage_ms - (resumed_ms - stopped_ms), range(2_000))
        self.assertFalse(is_in_gap(cluster, cluster.now_ms - 5_000))
