"""``/api/storage/heat``."""

from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.served_cluster import ServedCluster
from vizd.diagnosis.engines import heat


class HeatTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = ServedCluster(shards=4)

    def heat(self, query: str = "") -> dict[str, Any]:
        return self.cluster.served().json(f"/api/storage/heat?{query}")

    def sums(self, query: str = "") -> list[int]:
        return [sum(row["counts"]) for row in self.heat(query)["shards"]]

    def count_operations(self, node: int) -> None:
        self.cluster.send(self.cluster.event("Lsm.Operations", node, owner=2, node=node, reads_begun=7, writes_begun=3))
        self.cluster.wait(7)

    def test_operations_replace_fsyncs_when_most_nodes_count_them(self) -> None:
        self.cluster.write(2, 1, 2, 3, shards=[1])
        self.count_operations(node=1)
        self.assertEqual((self.heat()["metric"], self.sums()), ("fsyncs", [0, 6, 0, 0]))
        self.count_operations(node=2)
        self.assertEqual((self.heat()["metric"], self.sums()), ("operations", [0, 0, 20, 0]))
        self.assertEqual(self.heat()["uncounted_nodes"], [3])
        self.assertEqual(self.sums("metric=fsyncs&shards=1"), [6])

    def test_a_time_in_which_the_daemon_did_not_run_is_not_covered(self) -> None:
        self.cluster.wait(6.85)
        self.cluster.pause_daemon(9)
        self.cluster.wait(10)
        self.assertEqual(self.heat()["covered_ms"], [5_000, 2_000, 0, 4_000, 5_000, 1_000])

    def test_the_times_without_writes_are_those_of_the_verdicts(self) -> None:
        cluster = self.cluster
        cluster.kill(1, 2)
        cluster.wait(10)
        [[from_ms, to_ms]] = self.heat(f"to={cluster.now_ms}")["shards"][0]["no_writes"]
        history = cluster.folds.cluster.history
        writes = [each.writes for ms in (from_ms - 1, from_ms) for each in history.at(ms) if each.key == ("shard", 0)]
        self.assertEqual((writes, to_ms), (["unknown", "no"], cluster.now_ms))

    def test_a_long_outage_is_one_time_also_in_a_repeated_answer(self) -> None:
        served = self.cluster.served()
        self.cluster.kill(1, 2)
        stopped_ms = self.heat()["shards"][0]["no_writes"][0][0]
        for _ in range(3):
            self.cluster.wait(80)
            [row] = served.json(f"/api/storage/heat?shards=0&to={self.cluster.now_ms}")["shards"]
            self.assertEqual(row["no_writes"], [[stopped_ms, self.cluster.now_ms]])

    def test_the_hot_and_the_stopped_shard_stay_beyond_the_limit(self) -> None:
        self.patch(heat, "_MAX_ROWS", 2)
        cluster = self.cluster
        cluster.write(1, 1, 2, 3, shards=[0, 1, 2, 2])
        cluster.send(cluster.event("Raft.StepDown", 1, shard=3, term=1))
        cluster.wait(20)
        answer = self.heat()
        self.assertEqual(([row["shard"] for row in answer["shards"]], answer["omitted_shards"]), ([2, 3], 2))
