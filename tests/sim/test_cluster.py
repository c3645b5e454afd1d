"""Properties of the events of a simulated cluster."""

from collections import Counter
from functools import cache

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.events.kinds import RELEASED_KINDS
from tests.support.search import examples, given
from tests.support.sim.event_record import History, history_of
from tests.support.sim.recording_context import START_MS
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.events.proto_kinds import kind_of
from vizd.sim.cluster import MAX_STEP_MS, SimulatedCluster
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SWIM_KIND_CONFIRM, SWIM_KIND_LEAVE


@cache
def four_minutes() -> History:
    """Return four minutes of the default cluster, at a tenth of its default rate so that rare events stand out."""
    return history_of(SimulatedCluster(nodes=5, shards=24, rate=100, seed=7, start_ms=START_MS), 240)


class SimulatedClusterTests(TestCase):
    def test_at_the_start_every_node_is_alive_and_every_shard_has_a_leader(self) -> None:
        cluster = SimulatedCluster(nodes=5, shards=24, rate=1_000, seed=1, start_ms=START_MS)
        first = cluster.advance(START_MS)
        kinds = Counter(str(kind_of(event)) for _, event in first)
        self.assertEqual(kinds, {"Swim.Alive": 5, "Raft.LeaderElected": 24})
        self.assertEqual({event.ts_ms for _, event in first}, {START_MS})

    def test_every_released_kind_of_event_occurs_within_four_minutes(self) -> None:
        seen = {str(kind_of(event)) for _, event in four_minutes()}
        self.assertEqual(RELEASED_KINDS.keys() - seen, set())

    def test_the_daemon_accepts_every_event(self) -> None:
        decoded = Decoder(1, Facets()).decode((event for _, event in four_minutes()), START_MS)
        self.assertEqual((decoded.rejections, decoded.unknown), ([], 0))

    def test_timestamps_never_decrease(self) -> None:
        times_ms = [event.ts_ms for _, event in four_minutes()]
        self.assertEqual(times_ms, sorted(times_ms))

    def test_a_node_that_died_or_left_reports_nothing_until_it_returns(self) -> None:
        down: set[int] = set()
        fell_silent = 0
        for node, event in four_minutes():
            if event.HasField("swim"):
                subject = event.swim.node
                if event.swim.kind == SWIM_KIND_ALIVE:
                    down.discard(subject)
                # A node that leaves reports this itself, and then nothing more. The others report it at the same time.
                elif event.swim.kind == SWIM_KIND_CONFIRM or (event.swim.kind == SWIM_KIND_LEAVE and node != subject):
                    down.add(subject)
                    fell_silent += 1
            self.assertNotIn(node, down)
        self.assertGreater(fell_silent, 0)

    def test_a_node_reports_nothing_while_its_process_is_down(self) -> None:
        cluster = SimulatedCluster(nodes=5, shards=24, rate=100, seed=7, start_ms=START_MS)
        fell_silent = 0
        for end_ms in range(START_MS + 20, START_MS + 240_000, 20):
            before = set(cluster.down_nodes)
            reported = cluster.advance(end_ms)
            if cluster.down_nodes - before:
                fell_silent += 1
            self.assertFalse({node for node, _ in reported} & before & cluster.down_nodes)
        self.assertGreater(fell_silent, 1)

    def test_engines_report_for_the_node_they_run_on(self) -> None:
        for node, event in four_minutes():
            event_type = event.WhichOneof("event")
            if event_type in ("wal", "compaction", "lsm", "slot_heat"):
                self.assertEqual(getattr(event, event_type).node, node)
                self.assertTrue(event.HasField("owner_shard"))

    def test_the_rate_is_kept_whatever_it_is(self) -> None:
        for nodes, shards, rate, seconds in ((5, 24, 10, 120), (3, 4, 1_000, 20), (40, 200, 20_000, 5)):
            cluster = SimulatedCluster(nodes, shards, rate, seed=3, start_ms=START_MS)
            cluster.advance(START_MS)
            count = len(history_of(cluster, seconds))
            self.assertApproximates(count / seconds, rate, 0.02 * rate)

    def test_the_rate_is_kept_every_few_seconds(self) -> None:
        cluster = SimulatedCluster(nodes=5, shards=24, rate=1_000, seed=4, start_ms=START_MS)
        cluster.advance(START_MS)
        seconds = Counter((event.ts_ms - START_MS - 1) // 3_000 for _, event in history_of(cluster, 90))
        self.assertEqual(len(seconds), 30)
        for count in seconds.values():
            self.assertApproximates(count, 3_000, 60)

    def test_the_smallest_clusters_work(self) -> None:
        for nodes, shards in ((1, 1), (2, 1), (3, 1), (7, 1)):
            history = history_of(SimulatedCluster(nodes, shards, 50, seed=2, start_ms=START_MS), 200)
            # Two nodes have no majority, and so no fsyncs, while one of them is away.
            min_events = 8_000 if nodes == 2 else 10_000
            self.assertGreaterEqual(len(history), min_events)

    def test_only_the_replicas_in_a_majority_have_fsyncs_and_only_their_shards_take_writes(self) -> None:
        cluster = SimulatedCluster(5, 5, 1_000, 1, START_MS, "healthy")
        cluster.parts.membership.partition_network([1], 60_000)
        cluster.parts.membership.crash(2, 60_000)
        events = [(node, event) for node, event in history_of(cluster, 5) if event.wal.HasField("fsync")]
        writing = {1: (3, 4), 2: (3, 4, 5), 3: (4, 5)}
        self.assertEqual(
            {(event.owner_shard, node) for node, event in events},
            {(shard, node) for shard, nodes in writing.items() for node in nodes},
        )
        self.assertEqual([shard for shard in range(5) if cluster.takes_writes(shard)], list(writing))

    def test_a_frozen_node_has_no_events_and_a_silent_stream_until_it_continues(self) -> None:
        cluster = SimulatedCluster(3, 3, 200, 1, START_MS, "healthy")
        cluster.advance(START_MS)
        cluster.parts.membership.freeze(1, 10_500)
        self.assertEqual({node for node, _ in history_of(cluster, 10)}, {2, 3})
        self.assertEqual((cluster.uplinks[1].is_silent, cluster.down_nodes), (True, set()))
        first, *_ = (
            event for node, event in cluster.advance(START_MS + 11_000) if node == 1 and event.HasField("raft")
        )
        self.assertEqual((first.raft.WhichOneof("kind"), first.ts_ms), ("step_down", START_MS + 10_500))
        self.assertFalse(cluster.uplinks[1].is_silent)

    def test_all_nodes_can_be_down_at_once(self) -> None:
        for as_of_today in (False, True):
            cluster = SimulatedCluster(3, 3, 50, 1, START_MS, "healthy", as_of_today)
            cluster.advance(START_MS)
            for node in cluster.names:
                cluster.parts.membership.crash(node, 30_000)
            self.assertEqual(history_of(cluster, 29), [])
            self.assertFalse(cluster.takes_writes(0))
            history_of(cluster, 35)
            self.assertTrue(cluster.takes_writes(0))

    @examples(8)
    @given(
        seed=st.integers(0, 2**32),
        nodes=st.integers(1, 6),
        shards=st.integers(1, 8),
        rate=st.integers(10, 3_000),
        steps_ms=st.lists(st.integers(0, MAX_STEP_MS), min_size=1, max_size=30),
    )
    def test_the_same_seed_gives_the_same_events_in_steps_of_any_size(
        self, seed: int, nodes: int, shards: int, rate: int, steps_ms: list[int]
    ) -> None:
        irregularly = SimulatedCluster(nodes, shards, rate, seed, START_MS)
        evenly = SimulatedCluster(nodes, shards, rate, seed, START_MS)
        now_ms = START_MS
        in_steps = []
        for step_ms in steps_ms:
            now_ms += step_ms
            in_steps += irregularly.advance(now_ms)
        even = [each for end_ms in range(START_MS, now_ms, 50) for each in evenly.advance(end_ms)]
        self.assertEqual(in_steps, even + evenly.advance(now_ms))

    def test_another_seed_gives_other_events(self) -> None:
        first, second = (SimulatedCluster(5, 24, 1_000, seed, START_MS).advance(START_MS + 500) for seed in (1, 2))
        self.assertNotEqual(first, second)

    def test_after_a_pause_the_simulation_continues_where_it_was(self) -> None:
        cluster = SimulatedCluster(5, 24, 1_000, 1, START_MS)
        paused = SimulatedCluster(5, 24, 1_000, 1, START_MS)
        cluster.advance(START_MS + 100)
        paused.advance(START_MS + 100)
        hour_ms = 3_600_000
        usual = cluster.advance(START_MS + 100 + MAX_STEP_MS)
        late = paused.advance(START_MS + 100 + MAX_STEP_MS + hour_ms)
        for _, event in usual:
            event.ts_ms += hour_ms
        self.assertEqual(late, usual)

    def test_a_clock_that_is_set_back_causes_no_events(self) -> None:
        cluster = SimulatedCluster(5, 24, 1_000, 1, START_MS)
        cluster.advance(START_MS + 100)
        self.assertEqual(cluster.advance(START_MS + 50), [])
        self.assertEqual(len(cluster.advance(START_MS + 200)), 100)

    def test_numbers_out_of_range_are_rejected(self) -> None:
        for nodes, shards, rate, what in ((0, 1, 10, "nodes 0"), (1, 0, 10, "shards 0"), (1, 1, 9, "rate 9")):
            with self.assertRaisesRegex(ValueError, f"^{what}: must be from \\d+ to \\d+"):
                SimulatedCluster(nodes, shards, rate, 1, START_MS)
