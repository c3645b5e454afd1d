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

    def test_a_connected_node_that_restates_its_own_leave_has_left(self) -> None:
        for cluster in restated("Leave", {1: [], 2: [], 3: [3]}):
            cluster.wait(20)
            self.assertEqual((cluster.verdicts(), cluster.talking()), (ALL_UP | {3: "left"}, [1, 2, 3]))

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


class OldConfirmationTests(SynchronousTestCase):
    """Nodes 1 and 2 have confirmed an earlier process of node 3. Only writes show whether it is still cut off."""

    def clusters(self) -> Iterator[NotifiedCluster]:
        return restated("Confirm", {1: [3], 2: [3], 3: []})

    def assert_warns(self, cluster: NotifiedCluster) -> None:
        self.assertEqual(cluster.verdicts(), ALL_UP | {3: "partitioned"})
        self.assertIn("[warning] Nodes 1 and 2 can't reach node 3.", cluster.said())
        self.assertEqual(cluster.titles(), [])

    def test_it_holds_if_the_others_apply_writes_and_also_after_these_end(self) -> None:
        for cluster in self.clusters():
            cluster.apply(15, 1, 2)
            self.assert_warns(cluster)
            cluster.wait(135)
            self.assert_warns(cluster)

    def test_it_holds_about_13_s_after_the_node_has_connected(self) -> None:
        for report_writes in (NotifiedCluster.apply, NotifiedCluster.write):
            cluster = next(self.clusters())
            report_writes(cluster, 12, 1, 2)
            self.assertEqual(cluster.verdicts(), ALL_UP)
            report_writes(cluster, 2, 1, 2)
            self.assert_warns(cluster)

    def test_the_leave_of_a_second_node_then_pages(self) -> None:
        for cluster in self.clusters():
            cluster.apply(15, 1, 2)
            cluster.leave(2)
            cluster.wait(20)
            self.assertEqual(cluster.kinds(), ["failure"])

    def test_the_reload_of_a_proxy_does_not_page_but_its_death_does(self) -> None:
        cluster = next(self.clusters())
        cluster.apply(15, 1, 2)
        cluster.close(3)
        cluster.wait(0.2)
        cluster.reconnect(3)
        cluster.apply(20, 1, 2)
        self.assert_warns(cluster)
        cluster.close(3)
        cluster.apply(10, 1, 2)
        self.assertEqual(cluster.titles(), ["CRITICAL: Node 3 died."])

    def test_a_long_gap_in_its_stream_does_not_make_it_a_freeze(self) -> None:
        cluster = next(self.clusters())
        cluster.report("Alive", [3], [3])
        cluster.apply(15, 1, 2)
        cluster.fall_silent(3)
        cluster.wait(7)
        cluster.reconnect(3)
        cluster.wait(10)
        self.assertEqual(cluster.verdicts(), ALL_UP | {3: "partitioned"})

    def test_it_is_kept_while_the_cluster_is_idle_and_one_write_decides(self) -> None:
        cluster = next(self.clusters())
        cluster.wait(200)
        cluster.restart_daemon(has_log=True)
        cluster.reconnect(1, 2, 3)
        cluster.wait(20)
        self.assertEqual(cluster.all_incidents(), [])
        cluster.apply(1, 1, 2)
        cluster.wait(10)
        self.assert_warns(cluster)

    def test_writes_that_only_the_leader_stores_page(self) -> None:
        cluster = next(self.clusters())
        cluster.leave(2)
        cluster.wait(60)
        self.assertEqual(cluster.kinds(), [])
        cluster.write(25, 1)
        self.assertEqual((cluster.verdicts()[3], cluster.kinds()), ("partitioned", ["failure"]))

    def test_a_node_that_reports_its_writes_late_or_only_as_fsyncs_opens_nothing(self) -> None:
        for report_writes in (NotifiedCluster.apply, NotifiedCluster.write):
            cluster = next(self.clusters())
            cluster.wait(60)
            cluster.apply(4, 1, 2)
            report_writes(cluster, 1, 3)
            cluster.wait(30)
            self.assertEqual(cluster.all_incidents(), [])

    def test_the_fsync_of_its_own_vote_is_no_work_with_others(self) -> None:
        cluster = next(self.clusters())
        cluster.send(cluster.event("Raft.VoteReq", 3, shard=0, term=1, **{"from": 3}))
        cluster.write(1, 3)
        cluster.apply(15, 1, 2)
        self.assert_warns(cluster)

    def test_a_follower_that_catches_up_and_writes_to_other_shards_show_nothing(self) -> None:
        cluster = next(self.clusters())
        cluster.open_shards(1, 2, shards=[1])
        cluster.send(cluster.election(1, 1, 1))
        for _ in range(20):
            cluster.send(cluster.applied(1, 1), cluster.applied(2, 1))
            cluster.apply(1, 2)
        self.assertEqual(cluster.all_incidents(), [])

    def test_an_election_that_it_wins_makes_it_history(self) -> None:
        cluster = next(self.clusters())
        cluster.wait(20)
        cluster.send(cluster.election(3, 0, 3))
        cluster.wait(20)
        cluster.send(cluster.election(1, 0, 4))
        cluster.apply(20, 1, 2)
        self.assertEqual(cluster.verdicts(), ALL_UP)

    def test_an_election_from_before_the_confirmation_does_not(self) -> None:
        for cluster in restated("Confirm", {1: [3], 2: [3], 3: []}, leader=3):
            cluster.wait(10)
            cluster.send(cluster.election(1, 0, 3))
            cluster.apply(15, 1, 2)
            self.assertEqual(cluster.verdicts()[3], "partitioned")

    def test_its_writes_end_the_warning_even_if_it_only_catches_up(self) -> None:
        for report_writes in (NotifiedCluster.apply, NotifiedCluster.write):
            cluster = next(self.clusters())
            cluster.apply(15, 1, 2)
            cluster.wait(10)
            report_writes(cluster, 1, 3)
            cluster.wait(60)
            self.assertEqual((cluster.verdicts(), cluster.one().open), (ALL_UP, False))

    def test_so_does_an_election_that_has_needed_its_vote(self) -> None:
        cluster = next(self.clusters())
        cluster.apply(15, 1, 2)
        cluster.leave(1)
        cluster.send(cluster.election(2, 0, 3))
        cluster.wait(30)
        self.assertEqual((cluster.verdicts()[3], cluster.titles()), ("up", []))

    def test_an_outage_pages_after_the_only_reporter_has_left(self) -> None:
        cluster = next(restated("Confirm", {1: [], 2: [3], 3: []}))
        cluster.apply(15, 1, 2)
        cluster.leave(2)
        cluster.write(25, 1)
        self.assertEqual(cluster.kinds(), ["failure"])

    def test_a_new_process_first_has_a_minute_to_start(self) -> None:
        cluster = next(restated("Confirm", {1: [3], 2: []}))
        cluster.start(3)
        cluster.open_shards(3)
        cluster.report("Confirm", [3], [2], age_ms=_REPORT_AGE_MS, restated=True)
        cluster.apply(55, 1, 2)
        self.assertEqual(cluster.all_incidents(), [])
        cluster.apply(10, 1, 2)
        self.assert_warns(cluster)


class NewerReportTests(SynchronousTestCase):
    def test_no_old_event_weakens_a_live_confirmation(self) -> None:
        for kind in ("Alive", "Suspect", "Confirm", "Leave"):
            cluster = next(restated(kind, {1: [], 2: []}))
            cluster.report("Confirm", [3], [1])
            cluster.report(kind, [3], [2], age_ms=_REPORT_AGE_MS, restated=True)
            self.assertEqual(cluster.verdicts()[3], "unreachable", kind)
            cluster.wait(60)
            self.assertEqual(cluster.titles(), ["CRITICAL: Node 3 does not answer."], kind)

    def test_an_old_confirmation_leaves_a_live_suspicion_as_it_is(self) -> None:
        for connected in ({1: [], 2: []}, {1: [], 2: [], 3: []}):
            cluster = next(restated("Confirm", connected))
            cluster.report("Suspect", [3], [1])
            cluster.report("Confirm", [3], [2], age_ms=_REPORT_AGE_MS, restated=True)
            self.assertEqual(cluster.statuses.nodes[3].state, "suspect")

    def test_an_old_confirmation_does_not_outlast_a_live_one_that_is_withdrawn(self) -> None:
        cluster = next(restated("Confirm", {1: [], 2: [], 3: []}))
        cluster.report("Confirm", [3], [1])
        cluster.report("Confirm", [3], [2], age_ms=_REPORT_AGE_MS, restated=True)
        cluster.report("Alive", [3], [1])
        cluster.wait(10)
        self.assertEqual(cluster.verdicts(), ALL_UP)

    def test_a_leave_that_is_restated_late_explains_an_old_confirmation(self) -> None:
        cluster = next(restated("Confirm", {1: [3], 2: []}))
        cluster.wait(12)
        cluster.report("Leave", [3], [2], age_ms=2 * _REPORT_AGE_MS, restated=True)
        self.assertEqual(cluster.verdicts()[3], "left")
