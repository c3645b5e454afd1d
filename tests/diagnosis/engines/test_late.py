"""Events that arrive late, as after a restart of the daemon or a break of the network."""

import random
from itertools import groupby
from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.engine_cluster import EngineCluster
from tests.support.folds.scripted_cluster import START_MS
from tests.support.search import examples, given
from vizd.diagnosis.engines.span_history import SpanHistory
from vizd.eventlog.marks import INTERRUPTED
from vizd.eventlog.window import WindowDraft

KINDS = (
    *["Lsm.L0Stall"] * 4,
    *["Raft.LeaderElected"] * 3,
    "Raft.StepDown",
    "Lsm.FlushStart",
    "Lsm.FlushComplete",
    "Compaction.Start",
    "Compaction.Finish",
    "Wal.SegmentRoll",
)
HAPPENINGS = st.tuples(
    st.sampled_from([1, 30, 900, 2_500, 4_900, 5_100]), st.sampled_from(KINDS), st.integers(1, 2), st.integers(1, 4)
)
"""The time since the previous one, the kind of its event, its node, and a number for its fields."""


def timed_cluster() -> EngineCluster:
    """Return a cluster whose nodes have sent their time."""
    cluster = EngineCluster()
    cluster.send(marks=[cluster.mark(node, skew_ms=0) for node in cluster.nodes])
    cluster.wait(0.8)
    return cluster


def elections(cluster: EngineCluster) -> int:
    return cluster.served().json("/api/shards")["shards"][0]["elections"]


class GroupingTests(SynchronousTestCase):
    def results(self, happenings: list[tuple[int, str, int, int]], dice: random.Random | None) -> tuple[Any, ...]:
        """Return spans, marks and the number of elections.

        :param dice: choose a time from which the nodes buffer their events, their order, and the windows in which they
            deliver them. ``None``: each event arrives at once.
        """
        cluster = timed_cluster()
        ts = cluster.now_ms
        events = []
        for term, (after_ms, kind, node, number) in enumerate(happenings, start=2):
            ts += after_ms + 50
            fields = {"shard": 0, "term": term} if kind.startswith("Raft") else {"owner": 0}
            if kind != "Raft.StepDown":
                fields["node"] = node
            if kind == "Lsm.L0Stall":
                fields |= {"file_count": 10 + number, "threshold": 12}
            events.append((ts, cluster.event(kind, node, cluster.now_ms - ts, **fields)))

        timely_count = dice.randint(0, len(events)) if dice else len(events)
        for at_ms, event in events[:timely_count]:
            cluster.wait((at_ms - cluster.now_ms) / 1_000)
            cluster.send(event, skew_ms=0)
        if dice:
            cluster.close(*cluster.nodes, end=INTERRUPTED)
            dice.choice([cluster.wait, cluster.pause_daemon])((ts - cluster.now_ms) / 1_000 + 1)
            cluster.reconnect(*cluster.nodes)
            order = dice.sample([1, 2], 2)
            buffered = sorted((event for _, event in events[timely_count:]), key=lambda event: order.index(event[0]))
            cuts = sorted(dice.randrange(3) for _ in buffered)
            for _, window in groupby(zip(cuts, buffered, strict=True), key=lambda pair: pair[0]):
                cluster.send(*(event for _, event in window), skew_ms=0)
        cluster.wait((ts - cluster.now_ms) / 1_000 + 20)
        answer = cluster.served().json(f"/api/storage?from={START_MS}")
        # Until when a span without an end is drawn depends on when the daemon could know about it.
        spans = [span if span["to_ms"] else span | {"until_ms": None} for span in answer["spans"]]
        return spans, answer["marks"], elections(cluster)

    @examples(40)
    @given(st.lists(HAPPENINGS, min_size=6, max_size=16), st.integers(0, 1_000))
    def test_spans_marks_and_elections_do_not_depend_on_the_windows(self, happenings: list[Any], seed: int) -> None:
        timely = self.results(happenings, dice=None)
        self.assertEqual(timely[-1], sum(kind == "Raft.LeaderElected" for _, kind, _, _ in happenings))
        self.assertEqual(self.results(happenings, random.Random(seed)), timely)

    def test_a_stall_is_lost_while_its_node_is_silent_and_then_continues(self) -> None:
        cluster = timed_cluster()
        cluster.engine("Lsm.L0Stall", file_count=13, threshold=12)
        cluster.wait(2)
        cluster.fall_silent(1)
        cluster.wait(3)
        self.assertEqual(cluster.ends(), ["lost"])
        cluster.reconnect(1)
        reports = [cluster.event("Lsm.L0Stall", 1, age_ms, owner=0, node=1) for age_ms in (7_000, 3_000, 0)]
        cluster.send(*reports, skew_ms=0)
        [span] = cluster.spans()
        self.assertEqual((span["end"], span["to_ms"] - span["from_ms"]), ("running", 10_150))

    def test_a_stall_that_was_over_when_it_arrived_is_no_finding(self) -> None:
        cluster = timed_cluster()
        cluster.pause_daemon(30)
        for age_ms in range(29_000, 9_000, -1_000):
            cluster.send(
                cluster.event("Lsm.L0Stall", 1, age_ms, owner=0, node=1, file_count=20, threshold=12), skew_ms=0
            )
        cluster.talk(8)
        self.assertEqual((cluster.ends(), cluster.rules()), (["done"], set()))

    def test_an_election_that_is_restated_counts_once(self) -> None:
        cluster = timed_cluster()
        cluster.send(*(cluster.election(2, shard=0, term=term, age_ms=900 - term) for term in (2, 3)))
        cluster.send(
            *(cluster.event("Raft.LeaderElected", 3, 900 - term, shard=0, term=term, node=2) for term in (2, 3))
        )
        cluster.send(cluster.election(1, shard=0, term=1, age_ms=1_000), restated=True)
        self.assertEqual(elections(cluster), 2)

    def test_a_limited_answer_about_the_past_keeps_its_items(self) -> None:
        self.patch(SpanHistory, "CHUNK_SPANS", 12)
        cluster = timed_cluster()

        def roll() -> None:
            cluster.send(*(cluster.event("Wal.SegmentRoll", 1 + s % 3, owner=s, node=1 + s % 3) for s in range(9)))

        roll()
        path = f"/api/storage?limit=3&at={cluster.now_ms}"
        cluster.wait(1)
        before = cluster.served().json(path)
        roll()
        self.assertEqual(cluster.served().json(path), before)


class ClockTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = timed_cluster()

    def errors_ms(self, seconds: int, behind_ms: int, **fields: Any) -> list[int]:
        """Report a mark in each second, with a timestamp that is so far behind. Return by how much each is early."""
        cluster = self.cluster
        true_ms = []
        for _ in range(seconds):
            true_ms.append(cluster.now_ms)
            cluster.send(cluster.event("Wal.SegmentRoll", 1, behind_ms, owner=0, node=1), **fields)
            cluster.wait(0.95)
        marks = cluster.folds.storage.history.newest[-seconds:]
        return [at_ms - mark.from_ms for at_ms, mark in zip(true_ms, marks, strict=True)]

    def test_a_clock_that_is_set_back_or_forward_is_followed_at_once(self) -> None:
        for behind_ms in (0, 120_000, -60_000, 0):
            errors_ms = self.errors_ms(3, behind_ms, skew_ms=-behind_ms)
            self.assertLessEqual(max(map(abs, errors_ms)), 50)

    def test_a_lasting_difference_is_taken_for_the_clock(self) -> None:
        errors_ms = self.errors_ms(32, 900, skew_ms=-900)
        self.assertEqual((errors_ms[0], errors_ms[-1]), (900, -50))

    def test_the_events_of_a_node_that_waits_keep_their_time(self) -> None:
        self.assertEqual(set(self.errors_ms(32, 900, skew_ms=-900, is_waiting=True)), {900})

    def test_nothing_moves_if_the_clock_of_the_daemon_is_set_back(self) -> None:
        self.assertEqual(self.errors_ms(3, 0, skew_ms=60_000), [0, 0, 0])


class LoadTests(SynchronousTestCase):
    """Nodes 1 and 2 have 10 fsyncs a second, in shard 2 and 3. Those that node 1 delivers late are slow."""

    def setUp(self) -> None:
        self.cluster = timed_cluster()
        self.work(10, 1, 2)

    def fsyncs(self, node: int, age_ms: int = 0, ms: int = 1) -> list[Any]:
        return [self.cluster.event("Wal.Fsync", node, age_ms, owner=node + 1, node=node, ms=ms)] * 10

    def work(self, seconds: int, *nodes: int) -> None:
        for _ in range(seconds):
            self.cluster.send(*(event for node in nodes for event in self.fsyncs(node)), skew_ms=0)
            self.cluster.wait(0.95)

    def deliver(self, seconds: int, *, was_sent: bool) -> None:
        """:param was_sent: the messages have waited in the network, and not in the buffer of the node."""
        for age_ms in range(seconds * 1_000, 0, -1_000):
            self.cluster.send(*self.fsyncs(1, age_ms, ms=500), skew_ms=-age_ms if was_sent else 0)

    def assertLateTimeIsNotKnown(self) -> None:
        self.work(15, 1, 2)
        served = self.cluster.served()
        timeline = served.json("/api/timeline?nodes=1")["nodes"][0]
        self.assertEqual((set(timeline["fsyncs"]), set(timeline["fsync_max"])), ({10, None}, {1, None}))
        for query in ("", "&shard=2"):
            self.assertEqual(served.json(f"/api/storage/fsyncs?nodes=1{query}")["nodes"][0]["max_ms"], 1)
        [late] = served.json("/api/coverage")["nodes"][0]["late"]
        self.assertApproximates(late["to_ms"] - late["from_ms"], 23_000, 1_000)
        heat = served.json("/api/storage/heat?shards=2")
        self.assertEqual(heat["covered_ms"][:9], [5_000] * 2 + [0] * 5 + [5_000] * 2)
        self.assertEqual(heat["shards"][0]["counts"][:9], [40, 50, 0, 0, 0, 0, 0, 50, 50])

    def test_after_a_break_of_the_network_the_fsyncs_of_other_nodes_stay_known(self) -> None:
        self.work(20, 2)
        self.deliver(20, was_sent=True)
        self.assertLateTimeIsNotKnown()
        [other] = self.cluster.served().json("/api/timeline?nodes=2")["nodes"]
        self.assertEqual(other["fsyncs"][1:31], [10] * 30)

    def test_after_a_restart_of_the_daemon(self) -> None:
        self.cluster.close(*self.cluster.nodes, end=INTERRUPTED)
        self.cluster.pause_daemon(19.9)
        self.cluster.reconnect(*self.cluster.nodes)
        self.deliver(20, was_sent=False)
        self.assertLateTimeIsNotKnown()
        self.work(30, 1, 2)
        self.assertEqual(self.cluster.served().json("/api/shards?shards=2")["shards"][0]["fsync_p99_ms"], 1)

    def test_in_the_long_window_of_a_daemon_that_was_paused(self) -> None:
        cluster = self.cluster
        events = [event for second in range(21) for _, event in self.fsyncs(1, -1_000 * second, ms=500)]
        facets, fragments = zip(*events, strict=True)
        marks = [cluster.mark(1, events=len(events), skew_ms=-20_000)]
        cluster.log.append(WindowDraft(cluster.now_ms, 21_000, facets, fragments, marks))
        self.assertLateTimeIsNotKnown()
