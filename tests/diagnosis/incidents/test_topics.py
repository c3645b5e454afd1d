"""The summary keeps minor topics steady, and never delays an urgent one."""

from itertools import groupby
from random import Random

from tests.support.folds.scripted_cluster import ScriptedTests


class SteadyTests(ScriptedTests):
    def write_near_the_limit(self, rng: Random, slow_share: float) -> None:
        cluster = self.cluster
        durations_ms = {node: rng.randint(101, 140) if rng.random() < slow_share else 90 for node in cluster.nodes}
        cluster.send(*(cluster.event("Wal.Fsync", n, owner=0, node=n, ms=ms) for n, ms in durations_ms.items()))
        cluster.wait(0.95)

    def test_fsyncs_near_their_limit_change_the_headline_seldom(self) -> None:
        for slow_share in (0.5, 0.7, 0.9):
            self.setUp()
            rng = Random(3)
            said = []
            for _ in range(300):
                self.write_near_the_limit(rng, slow_share)
                said.append(self.cluster.said())
            durations_s = [len(list(run)) for _, run in groupby(said)]
            self.assertGreater(len(durations_s), 2)
            self.assertGreater(sum(durations_s) / len(durations_s), 8, slow_share)
            self.assertGreaterEqual(min(durations_s[1:-1]), 4, (slow_share, durations_s))

    def test_a_short_suspicion_can_be_read_and_is_past_when_the_node_is_back(self) -> None:
        cluster = self.cluster
        cluster.report("Suspect", [3], [1])
        self.assertEqual(cluster.said(), "[warning] Node 1 can't reach node 3.")
        cluster.report("Alive", [3], [1])
        self.assertEqual(cluster.said(), "[warning] Node 1 could not reach node 3.")
        cluster.wait(3)
        self.assertEqual(cluster.said(), "[warning] Node 1 could not reach node 3.")
        cluster.wait(2)
        self.assertEqual(cluster.said(), "All 3 nodes are up, all 12 shards take writes.")

    def test_a_stop_of_writes_replaces_a_held_warning_at_once(self) -> None:
        cluster = self.cluster
        cluster.write(5, 1, 2, 3, ms=300)
        cluster.close(1, 2, 3)
        # A stream that is back within a second is no risk.
        cluster.wait(2)
        self.assertEqual(
            cluster.said(),
            "[warning] Nodes 1, 2 and 3 disconnected. They have not come back. 12 shards probably take no writes.",
        )
