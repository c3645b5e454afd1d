"""Tests of ``vizd.diagnosis.incidents.text.titles``: how the sentences after a title refer to its absent nodes."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.eventlog.marks import SILENT

GIB = 1 << 30
LOW = 100 << 20
"""A disk with so many free bytes is running out."""
RUNS_OUT = "the disk of db-3 is running out of space."


class ProbedCluster(ScriptedCluster):
    """The nodes ``db-1`` to ``db-5``, which probe their disks. Each leads two shards."""

    def __init__(self, *, low_disks: tuple[int, ...] = ()) -> None:
        super().__init__(nodes=5, shards=10, names={node: f"db-{node}" for node in range(1, 6)})
        self._low_disks = low_disks
        self.report("Alive", self.nodes, self.nodes)
        self.probe(20)

    def probe(self, seconds: int) -> None:
        for _ in range(seconds):
            probes = []
            for node in self.talking():
                free_bytes = LOW if node in self._low_disks else 80 * GIB
                sizes = {"free_bytes": free_bytes, "total_bytes": 100 * GIB}
                probes.append(self.event("Lsm.DiskProbe", node, node=node, ms=1, **sizes))
            self.send(*probes)
            self.wait(0.95)

    def sentences(self) -> tuple[str, str]:
        incident = self.one()
        return incident.title, incident.rest


class NewLeadersTests(SynchronousTestCase):
    def test_a_title_about_one_node_is_followed_by_a_pronoun(self) -> None:
        cluster = ProbedCluster()
        cluster.kill(2)
        cluster.replace_leader(2, 1)
        self.assertEqual(cluster.sentences(), ("db-2 died.", "Its 2 shards have new leaders."))

    def test_a_title_about_absent_nodes_only_is_followed_by_a_pronoun(self) -> None:
        cluster = ProbedCluster()
        cluster.kill(2)
        cluster.fall_silent(4)
        cluster.report("Confirm", [4], [1, 3])
        cluster.replace_leader(2, 1)
        cluster.replace_leader(4, 1)
        self.assertEqual(cluster.sentences(), ("db-2 died; db-4 does not answer.", "Their 4 shards have new leaders."))

    def test_no_pronoun_follows_the_disk_of_another_node(self) -> None:
        cluster = ProbedCluster(low_disks=(2, 3))
        cluster.kill(2)
        cluster.replace_leader(2, 1)
        self.assertEqual(cluster.sentences(), (f"db-2 died; {RUNS_OUT}", "2 shards have new leaders."))

    def test_no_pronoun_follows_a_broken_link(self) -> None:
        cluster = ProbedCluster()
        cluster.report("Confirm", [1], [3])
        cluster.replace_leader(1, 2)
        cluster.probe(10)
        self.assertEqual(cluster.sentences(), ("db-3 can't reach db-1.", "2 shards have new leaders."))

    def test_no_pronoun_follows_a_partition_in_either_tense(self) -> None:
        cluster = ProbedCluster()
        cluster.send(cluster.election(2, 0, 2))
        cluster.probe(40)
        cluster.partition([1], [2, 3, 4, 5])
        cluster.replace_leader(1, 2)
        cluster.probe(10)
        self.assertEqual(
            cluster.sentences(),
            ("The cluster is partitioned: db-1 can't reach db-2, db-3, db-4 and db-5.", "1 shard has a new leader."),
        )
        cluster.partition([1], [2, 3, 4, 5], kinds=["Alive"])
        cluster.probe(5)
        self.assertEqual(cluster.one().rest, "1 shard got a new leader.")


class AbsentNodesTests(SynchronousTestCase):
    def test_a_title_about_one_node_is_followed_by_a_pronoun(self) -> None:
        cluster = ProbedCluster()
        cluster.close(2)
        cluster.probe(25)
        self.assertEqual(cluster.one().headline.sentences[0], "No node reports it missing.")

    def test_the_name_replaces_the_pronoun_after_the_disk_of_another_node(self) -> None:
        cluster = ProbedCluster(low_disks=(2, 3))
        cluster.close(2)
        cluster.probe(25)
        self.assertEqual(cluster.one().title, f"db-2 disconnected; {RUNS_OUT}")
        self.assertEqual(cluster.one().headline.sentences[0], "No node reports db-2 missing.")

    def test_several_names_begin_a_sentence_in_the_plural(self) -> None:
        cluster = ProbedCluster(low_disks=(2, 3))
        cluster.close(2, 4, end=SILENT)
        cluster.report("Confirm", [2, 4], [1, 3])
        self.assertEqual(cluster.one().title, f"db-2 and db-4 do not answer; {RUNS_OUT}")
        self.assertEqual(cluster.one().headline.sentences[0], "db-2 and db-4 are down, frozen or cut off.")

    def test_nodes_that_are_away_in_different_ways_get_no_common_sentence(self) -> None:
        cluster = ProbedCluster()
        cluster.close(2)
        cluster.close(4, end=SILENT)
        cluster.probe(25)
        self.assertEqual(
            cluster.sentences(),
            ("db-2 disconnected; db-4 sends no data.", "It is not known whether 4 shards take writes."),
        )
