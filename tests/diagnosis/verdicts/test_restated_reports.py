"""What nodes restate to a new daemon is history, in whichever order they connect."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster

ALL_UP = {1: "up", 2: "up", 3: "up"}
_REPORT_AGE_MS = 600_000
_NODE_3_CUT_OFF = {1: [3], 2: [3], 3: [1, 2]}


def restated(
    kind: str, reported: Mapping[int, Sequence[int]], *, leader: int = 1, election_age_ms: int = 900_000
) -> Iterator[NotifiedCluster]:
    """Yield an idle cluster with a new daemon for each order in which the nodes can connect, 2 s apart.

    :param reported: for each node that connects, those about which it restates a report of this kind.
    """
    for order in permutations(reported):
        cluster = NotifiedCluster(shards=1)
        cluster.restart_daemon(has_log=False)
        for node in order:
            cluster.wait(2)
            cluster.resume(node)
            cluster.report(kind, reported[node], [node], age_ms=_REPORT_AGE_MS, restated=True)
            if node == leader:
                cluster.send(cluster.election(leader, 0, 2, election_age_ms), restated=True)
            cluster.open_shards(node)
        yield cluster


class RestatedReportTests(SynchronousTestCase):
    def assert_stays_healthy(self, cluster: NotifiedCluster) -> None:
        cluster.wait(20)
        self.assertEqual((cluster.verdicts(), cluster.all_incidents()), (ALL_UP, []))
        cluster.apply(1, 1, 2, 3)
        self.assertEqual(cluster.reasons(), {"majority": 1})

    def test_reports_about_earlier_processes_open_nothing(self) -> None:
        for kind in ("Suspect", "Confirm", "Leave"):
            for cluster in restated(kind, {1: [2, 3], 2: [3], 3: []}):
                self.assert_stays_healthy(cluster)

    def test_a_confirmed_node_that_applies_no_writes_may_have_restarted_in_a_partition(self) -> None:
        for cluster in restated("Confirm", {1: [3], 2: [3], 3: []}):
            cluster.apply(20, 1, 2)
            cluster.kill(2)
            cluster.wait(30)
            self.assertEqual(cluster.reasons(), {"majority-unseen": 1})

    def test_later_writes_end_that_doubt(self) -> None:
        for cluster in restated("Confirm", {1: [3], 2: [3], 3: []}):
            cluster.wait(20)
            cluster.apply(2, 1, 2, 3)
            cluster.wait(60)
            cluster.leave(2)
            cluster.wait(30)
            self.assertEqual(cluster.reasons(), {"majority": 1})

    def test_an_old_leave_hides_no_death(self) -> None:
        for cluster in restated("Leave", {1: [3], 2: [3], 3: []}):
            cluster.wait(20)
            cluster.close(3)
            cluster.wait(20)
            self.assertEqual(cluster.titles(), ["CRITICAL: Node 3 disconnected."])

    def test_a_confirmed_node_that_does_not_connect_pages(self) -> None:
        for cluster in restated("Confirm", {1: [3], 2: [3]}):
            cluster.wait(12)
            self.assertEqual(cluster.titles(), ["CRITICAL: Node 3 does not answer."])

    def test_a_node_that_has_left_and_does_not_connect_stays_so_despite_an_older_alive(self) -> None:
        for cluster in restated("Leave", {1: [3], 2: []}):
            cluster.report("Alive", [3], [2], age_ms=2 * _REPORT_AGE_MS, restated=True)
            cluster.wait(300)
            self.assertEqual((cluster.verdicts()[3], cluster.titles()), ("left", []))

    def test_a_partition_that_lasts_is_shown(self) -> None:
        for cluster in restated("Confirm", _NODE_3_CUT_OFF):
            cluster.apply(10, 1, 2)
            self.assertEqual(cluster.verdicts(), ALL_UP | {3: "partitioned"})
            self.assertEqual(cluster.one().nodes, (3,))

    def test_writes_show_that_it_has_healed(self) -> None:
        for cluster in restated("Confirm", _NODE_3_CUT_OFF):
            cluster.apply(5, 1, 2, 3)
            self.assert_stays_healthy(cluster)

    def test_so_does_a_later_election(self) -> None:
        for cluster in restated("Confirm", _NODE_3_CUT_OFF, leader=3, election_age_ms=300_000):
            self.assert_stays_healthy(cluster)

    def test_a_death_and_a_start_while_the_daemon_was_stopped_do_not_page(self) -> None:
        cluster = NotifiedCluster(shards=1)
        cluster.restart_daemon(has_log=True, after_s=900)
        cluster.reconnect(1, 2)
        cluster.report("Confirm", [3], [1, 2], age_ms=_REPORT_AGE_MS, skew_ms=0)
        cluster.wait(4)
        cluster.revive(3)
        self.assert_stays_healthy(cluster)
