"""A message brings good news only while the verdicts of the shards support it."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster


class WritesAreBackTests(SynchronousTestCase):
    """Nodes 2 and 3 have died. Node 2 is back, so the shard takes writes again."""

    def setUp(self) -> None:
        cluster = self.cluster = NotifiedCluster(shards=1)
        cluster.apply(5, 1, 2, 3)
        cluster.kill(2, 3)
        cluster.wait(10)
        cluster.revive(2)

    def reliefs(self) -> list[str]:
        return [message.title for _, message in self.cluster.received if "Writes are back" in message.body]

    def test_it_is_sent_after_10_s_of_writes(self) -> None:
        self.cluster.apply(12, 1, 2)
        self.assertEqual(self.reliefs(), ["BETTER: Node 3 died."])

    def test_it_is_not_sent_if_they_stop_again_just_before(self) -> None:
        self.cluster.apply(9, 1, 2)
        self.cluster.close(2)
        self.cluster.report("Suspect", [2], [1])
        for _ in range(40):
            self.cluster.wait(0.25)
        self.assertEqual(self.reliefs(), [])


class OtherShardTests(SynchronousTestCase):
    def test_an_unknown_shard_that_was_never_in_the_outage_does_not_hold_back_the_news(self) -> None:
        cluster = NotifiedCluster(5, shards=0)
        cluster.open_shards(1, 4, 5, shards=[0])
        cluster.open_shards(2, 3, 5, shards=[1])
        cluster.send(cluster.election(1, 0, 1), cluster.election(2, 1, 1))
        cluster.wait(40)
        cluster.fall_silent(2)
        cluster.wait(200)
        cluster.kill(4, 5)
        cluster.wait(5)
        cluster.start(4)
        cluster.open_shards(4, shards=[0])
        cluster.report("Alive", [4], cluster.talking())
        cluster.wait(15)
        self.assertEqual(cluster.reasons(), {"majority": 1, "leader-unseen": 1})
        self.assertIn("Writes are back.", cluster.received[-1][1].body)


class SuccessTests(SynchronousTestCase):
    def test_an_end_is_no_success_while_the_next_outage_waits_for_its_finding(self) -> None:
        cluster = NotifiedCluster(shards=1)
        cluster.apply(5, 1, 2, 3)
        cluster.kill(3)
        cluster.wait(5)
        cluster.revive(3)
        cluster.wait(26)
        for term in (2, 3, 4):
            cluster.send(cluster.election(1, 0, term))
        cluster.wait(4.5)
        self.assertEqual(cluster.reasons(), {"stalled": 1})
        self.assertEqual((cluster.titles()[1:], cluster.kinds()[1:]), (["ENDED: Node 3 died."], ["info"]))
