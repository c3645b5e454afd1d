"""Tests of ``vizd.diagnosis.incidents.tracking.handovers``. Node 2 leads the shards 1, 4, 7 and 10."""

from tests.support.folds.scripted_cluster import ScriptedTests


class QuickRestartTests(ScriptedTests):
    def restart(self) -> None:
        self.cluster.start(2)
        self.cluster.report("Alive", [2], [1, 3])
        self.cluster.wait(1)

    def elect(self, leader: int, shard: int, term: int) -> None:
        self.cluster.send(self.cluster.election(leader, shard, term))

    def elections(self) -> list[tuple[int, str]]:
        return [(step.at_ms, step.text) for step in self.cluster.one().steps if " elected " in step.text]

    def test_a_shard_that_the_node_wins_back_and_loses_does_not_change_the_failover(self) -> None:
        self.cluster.kill(2)
        self.cluster.replace_leader(2, 1)
        [failover] = self.elections()
        self.cluster.wait(3)
        self.restart()
        self.elect(2, shard=4, term=3)
        self.cluster.wait(2)
        self.elect(3, shard=4, term=4)
        self.cluster.wait(30)
        self.assertEqual(self.elections(), [failover])

    def test_the_first_election_of_a_shard_counts_after_the_restart(self) -> None:
        self.cluster.kill(2)
        self.elect(1, shard=1, term=2)
        self.restart()
        self.cluster.replace_leader(2, 3)
        [(_, text)] = self.elections()
        self.assertEqual(text, "Shards 1, 4, 7 and 10 elected new leaders: nodes 1 and 3.")
