"""Tests of ``vizd.web.endpoints.shards`` and ``vizd.diagnosis.verdicts.shard_table``."""

from typing import Any

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.slow_logs import FoldedLog
from tests.support.events.decoded import WindowEvent, draft, elected, stepped_down, window_event
from tests.support.folds.served_cluster import ServedCluster
from tests.support.folds.windows import mark
from tests.support.web.memory_http import Browser
from tests.support.web.parts import some_parts
from vizd.web import read_slots
from vizd.web.admission import Admission
from vizd.web.endpoints import shards
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root


def fsync(node: int, ms: int) -> WindowEvent:
    return window_event("Wal.Fsync", node, owner=7, node=node, ms=ms)


class ShardsTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.log = FoldedLog(all_folds=True)
        self.clock, self.root, self.now_ms = Clock(), Root(Admission()), 1_000_000
        parts = some_parts(
            Admission(), log=self.log, status_history=self.log.folds.cluster.history,
            read_scheduler=ReadScheduler(self.clock), wall_ms=lambda: self.now_ms, timeline=self.log.folds.timeline,
        )  # fmt: skip
        self.root.add_endpoint("/api/shards", shards.ShardsEndpoint(parts))
        self.add([], [mark(node, connected=True) for node in (1, 2)])

    def add(self, events: list[WindowEvent], marks: Any = ()) -> None:
        self.log.append(draft(self.now_ms, events, marks=marks))
        self.now_ms += 1_000

    def get(self, query: str = "", status: int = 200) -> Any:
        browser = Browser(self.root, self.clock)
        browser.ask(f"/api/shards?{query}")
        self.clock.advance(0)
        answer = browser.heard()
        self.assertEqual(answer.status, status, answer.body)
        return answer.json

    def test_a_shard_has_the_worst_values_of_its_replicas(self) -> None:
        self.add([elected(1, 5), elected(1, 5, shard=8), *(fsync(1, ms) for ms in range(1, 201)), fsync(2, 2**32 - 1)])
        self.add(
            [
                elected(2, 6),
                window_event("Lsm.L0Stall", 2, owner=7, node=2),
                window_event("Lsm.WritePressureUpdate", 2, owner=7, node=2, ratio=0.5),
                *(window_event("SlotHeat", 1, owner=7, node=1, heat=heat) for heat in (0.75, 0.25)),
            ]
        )
        busy, quiet = self.get()["shards"]
        uncounted = {"reads_per_s": None, "writes_per_s": None}
        columns = "shard", "leader", "elections", "fsync_p99_ms", "stalls", "heat"
        self.assertEqual([busy[name] for name in columns], [7, 2, 1, 2**32 - 1, 1, 0.75])
        self.assertEqual(
            busy["replicas"],
            [
                {"node": 1, "fsync_p99_ms": 198, "stalls": 0, "pressure": None, "heat": 0.75} | uncounted,
                {"node": 2, "fsync_p99_ms": 2**32 - 1, "stalls": 1, "pressure": 0.5, "heat": None} | uncounted,
            ],
        )
        self.assertEqual([quiet[name] for name in columns], [8, 1, 0, None, None, None])
        self.assertEqual(self.get("shards=8,9")["shards"], [quiet])

    def test_an_election_in_the_term_of_a_step_down_counts(self) -> None:
        for event in (elected(1, 5), stepped_down(1, 6), elected(2, 6), elected(2, 6, publisher=1)):
            self.add([event])
        self.assertEqual(self.get()["shards"][0]["elections"], 1)

    def test_nothing_is_known_about_a_replica_that_has_been_away_for_the_whole_span(self) -> None:
        self.add([elected(1, 5), fsync(1, 3), fsync(2, 4)])
        self.add([], [mark(2, connected=False)])
        self.now_ms += 60_000
        self.assertEqual([each["stalls"] for each in self.get()["shards"][0]["replicas"]], [0, None])

    def test_an_earlier_time_has_its_own_leader_and_measurements(self) -> None:
        self.add([elected(1, 5), fsync(1, 3)])
        at_ms = self.now_ms
        self.add([elected(2, 6), fsync(1, 900)])
        answer = self.get(f"at={at_ms}")
        self.assertEqual((answer["from_ms"], answer["to_ms"]), (1_000_000, at_ms))
        self.assertEqual([answer["shards"][0][name] for name in ("leader", "elections", "fsync_p99_ms")], [1, 0, 3])
        self.get("at=999999", 410)

    def test_a_request_for_the_past_is_refused_while_too_many_wait(self) -> None:
        self.patch(read_slots, "MAX_WAITING", 1)
        self.add([elected(1, 5)])
        query = f"at={self.now_ms - 1}"
        self.log.wait = Deferred()
        for _ in range(2):
            Browser(self.root, self.clock).ask(f"/api/shards?{query}")
        self.get(query, 503)
        self.log.wait.callback(None)
        self.get(query)

    def test_hundreds_of_requests_can_wait_for_the_same_measurements(self) -> None:
        self.add([elected(1, 5)])
        self.log.wait = Deferred()
        browsers = [Browser(self.root, self.clock) for _ in range(300)]
        for browser in browsers:
            browser.ask("/api/shards")
            self.clock.advance(0)
        self.log.wait.callback(None)
        self.clock.advance(0)
        self.assertEqual({browser.heard().status for browser in browsers}, {200})

    def test_of_too_many_events_the_newest_are_read(self) -> None:
        self.patch(shards, "MAX_EVENTS", 3)
        self.add([elected(1, 5), fsync(1, 900)])
        self.add([fsync(1, 3), fsync(1, 4)])
        answer = self.get()
        self.assertEqual((answer["from_ms"], answer["shards"][0]["fsync_p99_ms"]), (1_001_001, 4))

    def test_requests_at_about_the_same_time_share_measurements_but_not_statuses(self) -> None:
        self.add([elected(1, 5), fsync(1, 3)])
        self.get()
        reads = self.log.reads
        self.add([elected(2, 6), fsync(1, 900)])
        (shard,) = self.get()["shards"]
        self.assertEqual((shard["leader"], shard["fsync_p99_ms"], self.log.reads), (2, 3, reads))
        self.now_ms += shards.SHARED_MS
        self.assertEqual(self.get()["shards"][0]["fsync_p99_ms"], 900)


class LoadTests(SynchronousTestCase):
    """Clients read 400 times and write 40 times a second. At first, node 1 leads."""

    def setUp(self) -> None:
        self.cluster = ServedCluster(shards=1)

    def serve(self, seconds: int, reads: dict[int, int]) -> None:
        """Let some nodes count in each second. ``reads`` has the rate of each."""
        cluster = self.cluster
        writes = {"writes_begun": 40, "writes_ended": 40}
        for _ in range(seconds):
            reports = [
                cluster.event("Lsm.Operations", node, owner=0, node=node, reads_begun=rate, **writes)
                for node, rate in reads.items()
            ]
            cluster.send(*reports)
            cluster.wait(0.95)

    def fail_over(self) -> None:
        self.serve(61, {1: 400, 2: 0, 3: 0})
        self.cluster.close(1)
        self.cluster.replace_leader(1, 2)

    def assertTrueLoad(self) -> None:
        """Check instants of the last second. The span can lack the report of a second in which a stream has ended."""
        served = self.cluster.served()
        for back_ms in (0, 300, 700):
            [shard] = served.json(f"/api/shards?at={self.cluster.now_ms - back_ms}")["shards"]
            self.assertApproximates(shard["reads_per_s"], 400, 15)
            self.assertApproximates(shard["writes_per_s"], 40, 1.5)

    def test_reads_count_once_in_the_minute_after_a_failover(self) -> None:
        self.fail_over()
        for _ in range(5):
            self.serve(14, {2: 400, 3: 0})
            self.assertTrueLoad()

    def test_a_leader_that_is_only_disconnected_keeps_its_rate_of_writes(self) -> None:
        self.fail_over()
        self.serve(30, {2: 400, 3: 0})
        [shard] = self.cluster.served().json("/api/shards")["shards"]
        self.assertEqual(shard["replicas"][0]["writes_per_s"], 40)

    def shard(self, query: str = "") -> Any:
        [shard] = self.cluster.served().json(f"/api/shards?{query}")["shards"]
        return shard

    def replica_rates(self, query: str = "") -> list[tuple[float | None, float | None]]:
        return [(each["reads_per_s"], each["writes_per_s"]) for each in self.shard(query)["replicas"]]

    def test_a_dead_leader_has_no_rates_but_its_shard_and_its_past_keep_them(self) -> None:
        self.fail_over()
        before_ms = self.cluster.now_ms - 1_000
        self.cluster.report("Confirm", [1], by=[2, 3])
        self.serve(14, {2: 400, 3: 0})
        self.assertEqual(self.cluster.verdicts()[1], "dead")
        self.assertEqual(self.replica_rates()[0], (None, None))
        self.assertTrueLoad()
        self.assertEqual(self.replica_rates(f"at={before_ms}")[0], (400, 40))

    def test_a_shard_without_a_majority_has_no_writes_and_only_the_reads_of_its_survivor(self) -> None:
        self.serve(20, {1: 400, 2: 0, 3: 0})
        self.cluster.kill(1, 2)
        self.cluster.wait(2)
        shard = self.shard()
        self.assertEqual((shard["writes"], shard["reads_per_s"], shard["writes_per_s"]), ("no", 0, 0))
        self.assertEqual(self.replica_rates(), [(None, None), (None, None), (0, 0)])

    def test_a_shard_whose_nodes_have_all_left_has_no_rates(self) -> None:
        self.serve(20, {1: 400, 2: 0, 3: 0})
        self.cluster.leave(1, 2, 3)
        self.assertEqual([self.shard()[name] for name in ("reads_per_s", "writes_per_s")], [None, None])

    def test_the_second_before_the_first_report_of_a_node_is_not_counted(self) -> None:
        self.cluster.wait(0.9)
        self.serve(3, {1: 400, 2: 0, 3: 0})
        self.assertEqual(self.replica_rates()[0], (400, 40))

    def test_reports_that_arrive_just_before_or_after_the_end_of_a_second_do_not_change_a_young_rate(self) -> None:
        for delays_s in ([0.1, 0, 0.1, 0], [0, 0.1, 0, 0.1]):
            cluster = self.cluster = ServedCluster(shards=1)
            start_ms = cluster.served().json("/api/shards")["from_ms"]
            rates = []
            for second, delay_s in enumerate(delays_s, start=(cluster.now_ms - start_ms) // 1_000):
                cluster.wait((start_ms - cluster.now_ms) / 1_000 + second + 0.95 + delay_s)
                cluster.send(cluster.event("Lsm.Operations", 1, owner=0, node=1, writes_begun=40))
                cluster.wait(0.5)
                rates.append(self.shard()["writes_per_s"])
            self.assertEqual(rates[1:], [40, 40, 40], delays_s)

    def test_reads_count_once_if_the_first_leader_returns_and_leads_again(self) -> None:
        self.fail_over()
        self.serve(20, {2: 400, 3: 0})
        self.cluster.start(1)
        self.cluster.replace_leader(2, 1, term=3)
        self.serve(10, {1: 400, 2: 0, 3: 0})
        self.assertTrueLoad()

    def test_seconds_in_which_no_replica_has_counted_are_left_out_after_a_failover(self) -> None:
        self.fail_over()
        self.cluster.close(2, 3)
        self.cluster.wait(20)
        self.cluster.reconnect(2, 3)
        self.serve(10, {2: 400, 3: 0})
        self.assertTrueLoad()

    def test_reads_do_not_fall_if_the_leader_was_cut_off_from_the_daemon(self) -> None:
        self.serve(61, {1: 400, 2: 0, 3: 0})
        self.cluster.close(1)
        self.serve(20, {2: 0, 3: 0})
        self.cluster.reconnect(1)
        self.cluster.replace_leader(1, 1)
        self.serve(10, {1: 400, 2: 0, 3: 0})
        self.assertTrueLoad()

    def test_reads_do_not_fall_if_a_follower_is_cut_off_a_minute_after_an_election(self) -> None:
        self.cluster.replace_leader(1, 2)
        self.serve(61, {1: 200, 2: 200, 3: 0})
        self.cluster.close(1)
        self.serve(20, {2: 200, 3: 0})
        self.assertTrueLoad()

    def test_reads_do_not_fall_if_the_leader_begins_to_publish_later(self) -> None:
        self.cluster = ServedCluster(shards=0)
        self.serve(30, {2: 0, 3: 0})
        self.cluster.start(4)
        self.cluster.send(self.cluster.election(4, shard=0, term=1))
        self.serve(31, {2: 0, 3: 0, 4: 400})
        self.assertTrueLoad()

    def test_reads_do_not_fall_if_the_replica_of_the_leader_moves_to_a_new_node(self) -> None:
        self.serve(61, {1: 400, 2: 0, 3: 0})
        self.cluster.start(4)
        self.cluster.replace_leader(1, 4)
        self.serve(31, {2: 0, 3: 0, 4: 400})
        self.assertEqual(self.cluster.statuses.shards[0].replicas, (2, 3, 4))
        self.assertTrueLoad()

    def test_the_seconds_before_the_first_connection_of_a_node_do_not_count_as_zero(self) -> None:
        cluster = self.cluster = ServedCluster(shards=0)
        # After a start without a log, each node restates the last election that it has won.
        cluster.send(cluster.election(2, shard=0, term=1, age_ms=600_000))
        self.serve(10, {1: 0, 2: 0})
        cluster.start(4)
        cluster.send(cluster.election(4, shard=0, term=2, age_ms=300_000))
        self.serve(40, {1: 0, 2: 0, 4: 400})
        self.assertTrueLoad()
