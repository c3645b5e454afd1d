"""The findings about recordings of real nodes are the problems that occurred, and no others."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.recorded_logs import killed_nodes, three_nodes
from vizd.verdicts.status import NodeStatus, ShardStatus


class ThreeNodesTests(SynchronousTestCase):
    """Three nodes. Two of them are killed and restarted. The machine is so busy that there are many elections."""

    def setUp(self) -> None:
        self.recording = three_nodes()

    def test_only_the_election_storm_the_dead_nodes_and_the_disks_are_found(self) -> None:
        self.assertEqual(
            self.recording.opened(),
            {
                ("election-storm", "0"), ("election-storm", "1"), ("fsync-slow", "node0"),
                ("node-silent", "node1"), ("node-silent", "node2"),
                ("node-suspected", "node2"), ("node-dead", "node2"),
                # Each has no fsync for 40 s, while the two other replicas have hundreds.
                ("fsync-stopped", "node0"), ("fsync-stopped", "node1"),
                ("shard-at-risk", "0"), ("shard-at-risk", "1"),  # Node 2 dies in that time.
            },
        )  # fmt: skip

    def test_at_the_end_all_nodes_are_alive_and_both_shards_have_a_leader(self) -> None:
        statuses = self.recording.folds.cluster.statuses.newest()
        self.assertEqual({each.state for each in statuses if isinstance(each, NodeStatus)}, {"alive"})
        self.assertEqual(
            {(each.shard, each.state) for each in statuses if isinstance(each, ShardStatus)}, {(0, "led"), (1, "led")}
        )


class KilledNodesTests(SynchronousTestCase):
    """A few events of each kind from 5 minutes in which nodes were killed. At the end all nodes were restarted."""

    def test_only_the_killed_nodes_are_found(self) -> None:
        recording = killed_nodes()
        self.assertEqual(
            recording.opened(),
            {
                ("node-suspected", "node2"), ("node-silent", "node2"), ("node-dead", "node2"), ("node-dead", "node1"),
                ("shard-without-leader", "0"),  # Its leader was killed, and the sample lacks the next elections.
                ("shard-at-risk", "0"),  # It also lacks the fsyncs that would show the recovery.
            },
        )  # fmt: skip
        self.assertEqual(recording.folds.insight.open_findings(), [])
