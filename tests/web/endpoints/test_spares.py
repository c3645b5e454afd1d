"""``GET /api/spares``."""

import json
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.served_cluster import ServedCluster
from tests.support.web.served_log import Served
from vizd.diagnosis.verdicts.status import NodeStatus, ShardStatus
from vizd.diagnosis.verdicts.stops.spares import SpareCount, count_spares

COMPLETE = {"fewest": 3, "of": 3, "no_spare": [], "by_partition": []}
LACKING = {"fewest": 2, "of": 3, "no_spare": [0, 1, 2], "by_partition": []}


def spares(served: Served, query: str = "") -> dict[str, Any]:
    return json.loads(served.get(f"/api/spares{query}").body)


class EndpointTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = ServedCluster(shards=3)
        self.cluster.write(15, 1, 2, 3)
        self.served = self.cluster.served()

    def kill_node_3(self) -> None:
        self.cluster.kill(3)
        self.cluster.replace_leader(3, 1)
        self.cluster.write(3, 1, 2)

    def test_dead_nodes_do_not_count_now_in_the_past_and_in_a_file(self) -> None:
        healthy_ms = self.cluster.now_ms
        self.assertEqual(spares(self.served), COMPLETE)
        self.kill_node_3()
        one_dead_ms = self.cluster.now_ms
        self.assertEqual(spares(self.served), LACKING)
        self.cluster.kill(2)
        self.cluster.wait(3)
        self.assertEqual(spares(self.served), COMPLETE | {"fewest": 1})
        self.assertEqual(spares(self.served, f"?at={healthy_ms}"), COMPLETE)
        self.assertEqual(spares(self.served, f"?at={one_dead_ms}"), LACKING)
        self.assertEqual(spares(self.cluster.exported(one_dead_ms)), LACKING)

    def test_voters_that_have_not_opened_a_shard_are_missing(self) -> None:
        cluster = ServedCluster(nodes=5, shards=3, leaders=[1], has_storage=False, voters=5)
        cluster.write(15, 1, 2, 3)
        self.assertEqual(spares(cluster.served()), LACKING | {"fewest": 3, "of": 5})

    def test_a_restarted_node_counts_as_soon_as_it_has_opened_its_shards(self) -> None:
        self.kill_node_3()
        self.cluster.start(3)
        self.cluster.report("Alive", [3], by=[1, 2, 3])
        self.cluster.open_shards(3, shards=[0])
        self.cluster.write(2, 1, 2)
        self.assertEqual(spares(self.served), LACKING | {"no_spare": [1, 2]})
        self.cluster.write(2, 1, 2, 3)
        self.assertEqual(spares(self.served), COMPLETE)

    def test_a_node_whose_fsyncs_have_stopped_does_not_count_while_that_lasts(self) -> None:
        self.cluster.replace_leader(3, 1)
        for _ in range(30):
            self.cluster.write(1, *[1, 2] * 10, *[3] * 10)
        self.cluster.write(30, *[1, 2] * 10)
        stopped_ms = self.cluster.now_ms
        self.assertEqual(spares(self.served), LACKING)
        self.cluster.write(60, *[1, 2, 3] * 10)
        self.assertEqual(spares(self.served), COMPLETE)
        self.assertEqual(spares(self.served, f"?at={stopped_ms}"), LACKING)


def count(verdicts: list[str], *replicas: tuple[int, ...], sides: tuple[tuple[int, ...], ...] = ()) -> SpareCount:
    """Count shards that take writes. The first replica of each is its leader."""
    nodes = [NodeStatus(node, "", "alive", 0, verdict, "talking") for node, verdict in enumerate(verdicts)]
    shards = [
        ShardStatus(shard, "led", "elected", 0, of_shard[0], writes="yes", writes_reason="majority", replicas=of_shard)
        for shard, of_shard in enumerate(replicas)
    ]
    return count_spares([*nodes, *shards], sides, impaired=set())


class CountTests(SynchronousTestCase):
    def test_only_a_lost_replica_that_leaves_a_bare_majority_is_marked(self) -> None:
        verdicts = ["up", "dead", "up", "up", "up"]
        self.assertEqual(count(verdicts, (0, 1, 2), (0, 2, 3)), SpareCount((2, 3), [0]))
        self.assertEqual(count(verdicts, (0, 1, 2, 3, 4)), SpareCount((4, 5)))
        self.assertEqual(count(verdicts, (0,)), SpareCount((1, 1)))
        self.assertEqual(count(verdicts), SpareCount())

    def test_in_a_partition_the_side_of_the_leader_counts(self) -> None:
        uneven = count(["partitioned"] * 2 + ["up"] * 3, (0, 1, 2), (2, 3, 0), (2, 3, 4))
        self.assertEqual(uneven, SpareCount((2, 3), [0, 1], [0, 1]))
        even = count(["partitioned"] * 6, (0, 1, 3), (0, 1, 2), sides=((0, 1, 2), (3, 4, 5)))
        self.assertEqual(even, SpareCount((2, 3), [0], [0]))
