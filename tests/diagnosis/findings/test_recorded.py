"""The findings about recordings of real nodes are the problems that occurred, and no others.

``opened`` returns the findings as pairs of a rule and a subject: the name of a node, or the number of a shard.
"""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.recorded_logs import killed_nodes, three_nodes


class ThreeNodesTests(SynchronousTestCase):
    """Three nodes. Two of them are killed and restarted. The machine is so busy that there are many elections."""

    def setUp(self) -> None:
        self.recording = three_nodes()

    def test_only_the_election_storm_the_dead_nodes_and_the_disks_are_found(self) -> None:
        self.assertEqual(
            self.recording.opened(),
            {
                ("election-storm", "0"),
                ("election-storm", "1"),
                ("fsync-slow", "node0"),
                ("node-silent", "node1"),
                ("node-silent", "node2"),
                # Swim does not report the death of node 1.
                ("node-missing", "node1"),
                ("node-suspected", "node2"),
                ("node-dead", "node2"),
                # Each of these two nodes has no fsync for 40 s, while the two other replicas have hundreds.
                ("fsync-stopped", "node0"),
                ("fsync-stopped", "node1"),
                # Node 2 dies in that time.
                ("shard-at-risk", "0"),
                ("shard-at-risk", "1"),
            },
        )

    def test_at_the_end_all_nodes_are_alive_and_both_shards_have_a_leader(self) -> None:
        statuses = self.recording.folds.cluster.statuses
        self.assertEqual({status.state for status in statuses.nodes.values()}, {"alive"})
        self.assertEqual({shard: status.state for shard, status in statuses.shards.items()}, {0: "led", 1: "led"})


class KilledNodesTests(SynchronousTestCase):
    """A few events of each kind from 5 minutes in which nodes were killed. At the end all nodes were restarted."""

    def test_only_the_killed_nodes_are_found(self) -> None:
        recording = killed_nodes()
        self.assertEqual(
            recording.opened(),
            {
                ("node-suspected", "node2"),
                ("node-silent", "node2"),
                ("node-dead", "node2"),
                ("node-dead", "node1"),
                # The leader of shard 0 was killed, and the sample lacks the next elections.
                ("shard-without-leader", "0"),
                # Around the death of node 2, both shards go through 200 terms in 45 s.
                ("shard-at-risk", "0"),
                ("shard-at-risk", "1"),
            },
        )
        self.assertEqual(recording.folds.insight.open_findings(), [])
