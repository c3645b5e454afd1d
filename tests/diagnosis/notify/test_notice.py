"""Tests of ``vizd.diagnosis.notify.notice``: what a message says about a large incident."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.state import decode_state


def _text(cluster: ScriptedCluster) -> str:
    notice = Notice("id")
    notice.update(cluster.one(), now_s=0)
    return "\n".join([notice.title, *notice.lines])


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
