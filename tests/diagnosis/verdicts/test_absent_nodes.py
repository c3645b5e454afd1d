"""Each absence pages once. The evidence decides only how soon."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.folds.windows import mark
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.eventlog.marks import SILENT, SilenceRequest
from vizd.events.watchers import STAND_IN, WATCHER

DISCONNECTED = "CRITICAL: Node 3 disconnected."


class Case(SynchronousTestCase):
    """Node 3 leads the only shard. Swim has reported all nodes as alive, and reports no failure."""

    def setUp(self) -> None:
        self.cluster = NotifiedCluster(shards=1, leaders=[3])
        self.cluster.wait(20)

    def assert_pages_after(self, seconds: int, title: str = DISCONNECTED) -> None:
        self.cluster.wait(seconds - 2)
        self.assertEqual(self.cluster.titles(), [])
        self.cluster.wait(5)
        self.assertEqual(self.cluster.titles(), [title])


class TwoMinutesTests(Case):
    def test_a_node_that_no_other_one_misses_pages_after_2_minutes(self) -> None:
        self.cluster.close(3)
        self.assert_pages_after(120)

    def test_the_time_is_a_threshold(self) -> None:
        thresholds = Thresholds(values_by_rule={"node-missing": {"always_after_s": 40}})
        self.cluster = NotifiedCluster(shards=1, thresholds=thresholds)
        self.cluster.close(3)
        self.assert_pages_after(40)

    def test_only_the_time_counts_in_which_a_daemon_listens(self) -> None:
        self.cluster.close(3)
        self.cluster.wait(70)
        self.cluster.restart_daemon(has_log=True, after_s=600)
        self.cluster.reconnect(1, 2)
        self.assert_pages_after(50)

    def test_a_return_starts_the_time_again(self) -> None:
        self.cluster.close(3)
        self.cluster.wait(100)
        self.cluster.reconnect(3)
        self.cluster.close(3)
        self.assert_pages_after(120)

    def test_nodes_that_go_away_within_seconds_page_once(self) -> None:
        self.cluster.close(3)
        self.cluster.wait(3)
        self.cluster.close(2)
        self.cluster.wait(130)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Nodes 2 and 3 disconnected."])

    def test_a_confirmation_of_weeks_ago_makes_no_member(self) -> None:
        self.cluster.report("Confirm", [4], [1], age_ms=30 * 86_400_000, restated=True)
        self.assertNotIn(4, self.cluster.verdicts())

    def test_a_watched_node_pages(self) -> None:
        self.cluster.send(marks=[mark(4, STAND_IN, connected=True)])
        self.cluster.report("Alive", [4], [1])
        self.cluster.wait(5)
        self.cluster.send(marks=[mark(4, STAND_IN, connected=False, end=SILENT)])
        self.assert_pages_after(115, "CRITICAL: Node 4 sends no data.")

    def test_a_silenced_node_pages_only_when_its_silence_ends(self) -> None:
        self.cluster.send(marks=[SilenceRequest(300_000, nodes=(3,)).to_mark()])
        self.cluster.close(3)
        self.assert_pages_after(300)

    def test_a_node_that_has_left_or_is_forgotten_does_not(self) -> None:
        cluster = NotifiedCluster(5, shards=1)
        cluster.leave(4)
        cluster.close(5)
        cluster.forget(5)
        cluster.wait(300)
        self.assertEqual(cluster.titles(), [])

    def test_a_confirmation_that_is_withdrawn_neither_ends_the_alert_nor_pages_again(self) -> None:
        self.cluster.kill(2)
        self.cluster.wait(20)
        self.cluster.report("Alive", [2], [1, 3])
        self.cluster.wait(300)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Node 2 died."])

    def test_a_node_that_has_worked_for_2_minutes_after_a_restart_loop_pages_again(self) -> None:
        cluster = self.cluster
        for seconds in (80, 80, 120):
            cluster.kill(2)
            cluster.wait(5)
            cluster.revive(2)
            cluster.wait(seconds)
        earlier_count = len(cluster.received)
        cluster.kill(2)
        cluster.wait(20)
        self.assertEqual(cluster.kinds()[earlier_count:], ["failure"])


class UnconnectedNodeTests(Case):
    """Node 4 has never sent data."""

    def list_node(self) -> None:
        self.cluster.send(self.cluster.event("Watch.Peer", 1, node=4, name="node4"))

    def fail_to_watch(self, seconds: int) -> None:
        for _ in range(0, seconds, 10):
            trouble = self.cluster.event("Watch.Trouble", 9, address="db:7447", reason="does not resolve")
            self.cluster.send(trouble, publisher=mark(9, WATCHER).publisher)
            self.cluster.wait(10)

    def assert_pages_only_at_its_death(self) -> None:
        self.cluster.wait(300)
        self.assertEqual(self.cluster.titles(), [])
        self.assertIn("Node 4", self.cluster.said())
        self.cluster.report("Confirm", [4], [1])
        self.cluster.wait(10)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Node 4 does not answer."])

    def test_one_that_swim_has_once_suspected_pages_only_at_its_death(self) -> None:
        self.cluster.report("Suspect", [4], [1])
        self.cluster.wait(3)
        self.cluster.report("Alive", [4], [1])
        self.assert_pages_only_at_its_death()

    def test_so_does_one_that_is_not_watched(self) -> None:
        self.list_node()
        self.assert_pages_only_at_its_death()

    def test_one_whose_confirmation_is_never_withdrawn_is_unreachable_until_it_is_watched(self) -> None:
        self.cluster.report("Confirm", [4], [1, 2, 3])
        self.cluster.apply(60, 1, 2, 3)
        self.assertEqual(self.cluster.verdicts()[4], "unreachable")
        self.cluster.send(marks=[mark(4, STAND_IN, connected=True)])
        self.assertEqual(self.cluster.verdicts()[4], "up")
        self.cluster.apply(70, 1, 2, 3)
        self.assertEqual((self.cluster.verdicts()[4], self.cluster.one().open), ("up", False))

    def test_one_that_left_a_week_ago_does_not_page_for_a_still_older_alive(self) -> None:
        self.cluster.report("Leave", [4], [1, 2], age_ms=7 * 86_400_000, restated=True)
        self.cluster.report("Alive", [4], [3], age_ms=30 * 86_400_000, restated=True)
        self.cluster.wait(300)
        self.assertEqual(self.cluster.titles(), [])

    def test_one_whose_address_is_watched_pages(self) -> None:
        self.list_node()
        self.cluster.send(self.cluster.event("Watch.Located", 1, node=4, address="db:7447"))
        self.assert_pages_after(120, "CRITICAL: Node 4 sends no data.")

    def test_one_that_may_have_a_failing_address_pages_once_across_a_restart(self) -> None:
        self.list_node()
        self.fail_to_watch(130)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Node 4 sends no data."])
        self.cluster.restart_daemon(has_log=True, after_s=600)
        self.cluster.reconnect(1, 2, 3)
        self.cluster.wait(10)
        self.fail_to_watch(200)
        self.assertEqual(self.cluster.kinds(), ["failure"])

    def test_the_failing_address_of_another_node_does_not_make_it_page(self) -> None:
        self.list_node()
        self.cluster.send(self.cluster.event("Watch.Located", 1, node=1, address="db:7447"))
        self.fail_to_watch(200)
        self.assertEqual(self.cluster.titles(), [])

    def test_a_stored_alert_that_is_needless_now_ends_without_claiming_a_return(self) -> None:
        self.list_node()
        self.fail_to_watch(130)
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2, 3)
        self.cluster.wait(120)
        [_, (_, end)] = self.cluster.received
        self.assertTrue(end.closes_alert)
        self.assertIn("Node 4 has never sent data, and the daemon no longer expects any.", end.body)


class LeaveTests(Case):
    def test_a_process_that_applies_writes_for_2_minutes_has_not_left(self) -> None:
        self.cluster.report("Leave", [2], [1, 2, 3])
        self.cluster.apply(110, 1, 2, 3)
        self.assertEqual(self.cluster.verdicts()[2], "left")
        self.cluster.apply(10, 1, 2, 3)
        self.assertEqual(self.cluster.verdicts()[2], "up")

    def test_nor_has_a_watched_one_that_answers_for_2_minutes(self) -> None:
        self.cluster.send(marks=[mark(4, STAND_IN, connected=True)])
        self.cluster.report("Leave", [4], [1])
        self.cluster.wait(120)
        self.assertEqual(self.cluster.verdicts()[4], "up")

    def test_one_that_only_takes_long_to_end_has(self) -> None:
        self.cluster.report("Leave", [2], [1, 2, 3])
        self.cluster.apply(130, 1, 3)
        self.cluster.close(2)
        self.cluster.wait(300)
        self.assertEqual((self.cluster.verdicts()[2], self.cluster.titles()), ("left", []))

    def test_so_has_one_that_reconnects_while_it_leaves(self) -> None:
        self.cluster.report("Leave", [2], [1, 2, 3])
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2, 3)
        self.cluster.close(2)
        self.cluster.wait(300)
        self.assertEqual((self.cluster.verdicts()[2], self.cluster.titles()), ("left", []))

    def test_a_reconnect_ends_a_stored_leave_that_is_older_than_the_process(self) -> None:
        self.cluster.report("Leave", [2], [2], age_ms=60_000, skew_ms=0)
        self.cluster.restart_daemon(has_log=True)
        self.assertEqual(self.cluster.verdicts()[2], "left")
        self.cluster.reconnect(1, 2, 3)
        self.assertEqual(self.cluster.verdicts()[2], "up")

    def test_a_leave_and_a_return_while_the_daemon_was_stopped_hide_no_death(self) -> None:
        self.cluster.restart_daemon(has_log=True, after_s=900)
        self.cluster.reconnect(1, 3)
        for kind, age_ms in (("Leave", 800_000), ("Alive", 750_000), ("Confirm", 30_000)):
            self.cluster.report(kind, [2], [1, 3], age_ms=age_ms, skew_ms=0)
        self.assert_pages_after(10, "CRITICAL: Node 2 does not answer.")


class LeaderTests(Case):
    def test_a_death_while_the_daemon_was_stopped_pages_once(self) -> None:
        self.cluster.restart_daemon(has_log=True, after_s=60)
        self.cluster.reconnect(1, 2)
        self.cluster.report("Confirm", [3], [1, 2], age_ms=30_000, skew_ms=0)
        self.cluster.wait(100)
        self.assertEqual(self.cluster.titles(), ["CRITICAL: Node 3 does not answer."])

    def test_an_election_while_the_daemon_was_stopped_counts(self) -> None:
        self.cluster.restart_daemon(has_log=True, after_s=60)
        self.cluster.reconnect(1, 2)
        self.cluster.send(self.cluster.election(1, 0, 2, age_ms=30_000), skew_ms=0)
        self.assert_pages_after(15, "CRITICAL: Node 3 sends no data.")

    def test_a_node_that_is_cut_off_much_later_does_not_confirm_its_death(self) -> None:
        cluster = self.cluster
        cluster.kill(3)
        cluster.start(3)
        cluster.close(3)
        cluster.wait(30)
        cluster.partition([1], [2])
        cluster.report("Confirm", [3], [2])
        self.assertEqual(cluster.verdicts()[3], "not-reporting")

    def test_an_election_in_its_place_pages_after_15_s(self) -> None:
        self.cluster.close(3)
        self.cluster.replace_leader(3, 1)
        self.assert_pages_after(15)

    def test_an_election_before_it_went_away_does_not(self) -> None:
        self.cluster.replace_leader(3, 1)
        self.cluster.wait(3)
        self.cluster.close(3)
        self.assert_pages_after(120)

    def test_while_its_followers_apply_its_writes_it_is_a_warning_for_2_minutes(self) -> None:
        self.cluster = NotifiedCluster(shards=1, leaders=[3], has_swim=False)
        self.cluster.close(3)
        self.cluster.apply(115, 1, 2)
        self.assertIn("[warning] Node 3 disconnected. The other nodes still reach it.", self.cluster.said())
        self.assert_pages_after(5)

    def test_its_last_writes_do_not_delay_the_page(self) -> None:
        self.cluster = NotifiedCluster(shards=1, leaders=[3], has_swim=False)
        self.cluster.close(3)
        self.cluster.apply(3, 1, 2)
        self.assert_pages_after(12)


class BacklogTests(SynchronousTestCase):
    def test_rare_writes_before_and_after_an_outage_do_not_disprove_it(self) -> None:
        cluster = NotifiedCluster(shards=1)
        cluster.apply(1, 1, 2, 3)
        cluster.fall_silent(1, 2, 3)
        cluster.wait(30)
        cluster.reconnect(1, 2, 3)
        cluster.apply(40, 1, 2, 3)
        self.assertEqual(cluster.one().impact.unknown_shards, 1)

    def test_a_shard_whose_writes_have_paused_keeps_its_outage(self) -> None:
        cluster = NotifiedCluster(shards=2)
        cluster.apply(20, 1, 2, 3)
        cluster.fall_silent(1, 2, 3)
        cluster.wait(40)
        cluster.reconnect(1, 2, 3)
        for age_s in range(45, 0, -1):
            shards = [0] if 10 < age_s < 30 else [0, 1]
            age_ms = age_s * 1_000
            cluster.send(*(cluster.applied(node, shard, age_ms) for node in (1, 2, 3) for shard in shards), skew_ms=0)
        cluster.apply(40, 1, 2, 3)
        self.assertEqual((cluster.one().shards, cluster.one().impact.unknown_shards), ((1,), 1))
