"""The incident of slow fsyncs: the compaction that it names, and its duration."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.engine_cluster import EngineCluster


class CoincidenceTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = EngineCluster()

    def sync(self, seconds: int, ms: int) -> None:
        for _ in range(seconds):
            self.cluster.engine("Wal.Fsync", ms=ms)
            self.cluster.wait(0.95)

    def check(self) -> str:
        [incident] = self.cluster.folds.incidents.between(None, None)
        return incident.advice[-1].text

    def test_it_names_the_compaction_that_ran_also_after_the_end(self) -> None:
        self.cluster.engine("Compaction.Start", level=1)
        self.sync(20, ms=300)
        self.cluster.engine("Compaction.Finish", level=1)
        self.sync(1, ms=300)
        self.sync(45, ms=2)
        self.assertRegex(
            self.check(), r"lanes of node.1 .* An L1 compaction of shard 0 ran when .* may be a coincidence"
        )

    def test_it_names_none_that_ended_early_or_began_later(self) -> None:
        self.cluster.engine("Compaction.Start", level=1)
        self.sync(4, ms=300)
        self.cluster.engine("Compaction.Finish", level=1)
        self.cluster.engine("Compaction.Start", level=2)
        self.sync(15, ms=300)
        self.assertRegex(self.check(), r"^Look for compactions or other disk load on node.1 around")

    def test_the_summary_has_the_duration_of_the_whole_incident(self) -> None:
        cluster = self.cluster
        for second in range(70):
            slow = {1: second < 20, 2: 3 <= second < 23}
            cluster.send(*(cluster.event("Wal.Fsync", n, owner=0, node=n, ms=300 if slow[n] else 2) for n in slow))
            cluster.wait(0.95)
        [incident] = cluster.folds.incidents.between(None, None)
        self.assertEqual((incident.to_ms or 0) - incident.from_ms, 23_000)
        self.assertIn("It lasted 23 s.", cluster.folds.incidents.summary().also)
