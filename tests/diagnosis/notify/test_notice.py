"""Tests of ``vizd.diagnosis.notify.notice``: what a message says about a large incident."""

from collections.abc import Sequence
from itertools import combinations

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.state import decode_state


def _text(cluster: ScriptedCluster) -> str:
    notice = Notice("id")
    notice.update(cluster.one(), now_s=0)
    return "\n".join([notice.title, *notice.lines])


def _partitioned(sides: Sequence[Sequence[int]], name: str, shards: int = 0) -> ScriptedCluster:
    """Return a partitioned cluster whose last side has all replicas. ``name`` is followed by the number of a node."""
    nodes = [node for side in sides for node in side]
    names = {node: f"{name}{node}" for node in nodes}
    cluster = ScriptedCluster(len(nodes), shards, leaders=(), names=names, has_storage=False)
    cluster.open_shards(*sides[-1])
    cluster.send(*(cluster.election(sides[-1][0], shard, 1) for shard in range(shards)))
    cluster.wait(40)
    for one, other in combinations(sides, 2):
        cluster.partition(one, other, kinds=["Confirm"])
    cluster.wait(10)
    return cluster


def _impact(cluster: ScriptedCluster) -> str:
    [line] = [line for line in _text(cluster).splitlines() if line.startswith("Impact: ")]
    return line.removeprefix("Impact: ")


class NoticeTests(SynchronousTestCase):
    def test_the_advice_that_an_older_release_has_stored_can_be_replaced(self) -> None:
        stored = b'{"format": 2, "notices": {"x": {"id": "x", "lines": ["Impact: none.", "What to do: Look.", "ls"]}}}'
        notice = decode_state(stored, receivers=(), cluster_name=None, now_s=0).notices["x"]
        self.assertEqual((notice.lines, notice.advice), (["Impact: none."], ["What to do: Look.", "ls"]))

    def test_the_first_of_many_nodes_are_named(self) -> None:
        cluster = ScriptedCluster(19, 1)
        cluster.kill(*range(11, 20))
        self.assertIn("Nodes 11, 12, 13 and 6 more died.", _text(cluster))

    def test_the_impact_counts_the_shards_of_all_effects(self) -> None:
        cluster = ScriptedCluster(leaders=(1,))
        cluster.start(4)
        cluster.open_shards(4, shards=range(5))
        cluster.wait(2)
        cluster.kill(1, 2)
        cluster.wait(10)
        self.assertEqual([len(effect.shards) for effect in cluster.one().effects], [7, 5])
        self.assertIn("Impact: 12 shards take no writes.", _text(cluster))

    def test_the_impact_of_a_partition_has_all_sides(self) -> None:
        cluster = _partitioned([[1], [2, 3, 4]], "db-", shards=3)
        self.assertEqual(_impact(cluster), "Side A (db-1) leads 0 shards. Side B (db-2, db-3 and db-4) leads 3 shards.")

    def test_sides_with_long_names_only_count_their_nodes(self) -> None:
        cluster = _partitioned([[1], range(2, 10)], "norikv-prod-eu-", shards=1_024)
        self.assertEqual(_impact(cluster), "Side A (1 node) leads 0 shards. Side B (8 nodes) leads 1,024 shards.")
        self.assertIn("Side A (norikv-prod-eu-1) leads 0 shards.", cluster.effects())

    def test_the_impact_counts_the_sides_after_the_eighth(self) -> None:
        impact = _impact(_partitioned([[node] for node in range(1, 11)], "db-"))
        self.assertEqual(impact.count("Side "), 8)
        self.assertTrue(impact.endswith("Side H (1 node) leads 0 shards. There are 2 more sides."), impact)

    def test_a_worse_effect_of_a_partition_is_the_whole_impact(self) -> None:
        cluster = ScriptedCluster(shards=2, leaders=[1, 2])
        cluster.partition([1], [2, 3])
        self.assertEqual(_impact(cluster), "1 shard probably takes no writes.")
