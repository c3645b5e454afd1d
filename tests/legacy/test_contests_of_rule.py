"""``keyframe-displaced.msgpack`` has the parts that release 2.0.0 wrote after the steps of ``displaced_cluster``."""

from pathlib import Path

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.eventlog.marks import PublisherId, PublisherMark

PARTS = msgspec.msgpack.decode(Path(__file__).with_name("keyframe-displaced.msgpack").read_bytes())
OTHER = PublisherId(3, "other", 77)


def displaced_cluster() -> ScriptedCluster:
    cluster = ScriptedCluster(names={1: "db-1", 2: "db-2", 3: "db-3"}, leaders=[1])
    cluster.send(marks=[PublisherMark(OTHER, first_seq=1, last_seq=0, refused=True)])
    cluster.wait(2)
    cluster.close(3)
    cluster.send(marks=[PublisherMark(OTHER, first_seq=1, last_seq=0, connected=True)])
    cluster.wait(11)
    return cluster


class ContestsOfRuleTests(SynchronousTestCase):
    def test_a_node_stays_displaced_until_it_is_back(self) -> None:
        cluster = displaced_cluster()
        # 2.0.0 did not store when the node ended, nor when its number was taken.
        contest = cluster.folds.cluster.members.contests.by_node[3]
        contests = {3: msgspec.structs.replace(contest, ended_ms=0, taken_ms=0)}
        cluster.start_from(PARTS)
        self.assertEqual(cluster.folds.cluster.members.contests.by_node, contests)
        cluster.wait(600)
        self.assertEqual(cluster.one().title, "The process of db-3 is gone, and other has taken its number.")
        cluster.start(3)
        cluster.wait(120)
        self.assertEqual(cluster.incidents.open_incidents(), [])
