"""A receiver that fails: the warning, the messages to the others, and the heartbeat."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.actions import begin
from tests.support.folds.paged_cluster import (
    CHAT,
    MAIL,
    PAGER,
    REFUSED,
    SECOND_PAGER,
    SILENT,
    UNAVAILABLE,
    Named,
    PagedCluster,
)


def with_failing_pager(*others: Named, error: str = REFUSED) -> PagedCluster:
    """Return a cluster in which a node has just died."""
    cluster = PagedCluster(PAGER, *others)
    cluster.errors[PAGER] = error
    cluster.lose(2)
    return cluster


def kinds(cluster: PagedCluster, receiver: Named = CHAT) -> list[str]:
    return [message.kind for message in cluster.reports(receiver)]


class WarningTests(SynchronousTestCase):
    def test_the_chat_gets_one_warning_after_30_s_and_the_recovery(self) -> None:
        for error in REFUSED, UNAVAILABLE, SILENT:
            cluster = with_failing_pager(CHAT, SECOND_PAGER, error=error)
            cluster.run(28)
            self.assertEqual((cluster.warnings(), kinds(cluster)), ([], []))
            cluster.run(12)
            self.assertEqual(cluster.warnings(), [f"notifications to pager of --notify-file fail: {error}"])
            [warning] = cluster.reports(CHAT)
            self.assertEqual(warning.title, "WARNING: Notifications to pager fail.")
            self.assertIn(f"{error}.\nIt has missed the page about the incident {cluster.one().id}: CRIT", warning.body)
            cluster.run(200)
            cluster.errors.clear()
            cluster.run(90)
            self.assertEqual((cluster.warnings(), kinds(cluster)), ([], ["warning", "info"]))
            self.assertEqual(cluster.reports(SECOND_PAGER) + cluster.reports(PAGER), [])

    def test_a_brief_failure_is_no_problem(self) -> None:
        cluster = with_failing_pager(CHAT)
        cluster.run(25)
        cluster.errors.clear()
        for _ in range(40):
            cluster.run(1)
            self.assertEqual((cluster.warnings(), kinds(cluster)), ([], []))

    def test_the_warning_outlasts_a_restart_and_the_incident_and_is_not_repeated(self) -> None:
        cluster = with_failing_pager(CHAT)
        cluster.run(45)
        cluster.restart()
        self.assertEqual(len(cluster.warnings()), 1)
        cluster.revive(2)
        cluster.run(120)
        self.assertFalse(cluster.one().open)
        self.assertEqual((len(cluster.warnings()), kinds(cluster)), (1, ["warning"]))

    def test_it_ends_with_another_url_and_claims_no_recovery(self) -> None:
        cluster = with_failing_pager(CHAT)
        cluster.run(50)
        cluster.receivers[0] = replace(PAGER, key="new pager")
        cluster.run(3)
        self.assertEqual(cluster.warnings(), [])
        self.assertEqual(cluster.reports(CHAT)[-1].title, "ENDED: The failing URL of pager is no longer in use.")

    def test_it_ends_a_day_after_the_last_failure(self) -> None:
        cluster = with_failing_pager(CHAT)
        cluster.run(50)
        cluster.request(begin(48 * 3_600_000))
        cluster.pause_daemon(86_300)
        cluster.run(2)
        self.assertEqual(len(cluster.warnings()), 1)
        cluster.run(100)
        self.assertEqual(cluster.warnings(), [])
        self.assertEqual(cluster.reports(CHAT)[-1].title, "ENDED: Nothing was sent to pager for a day.")

    def test_a_silence_for_the_cluster_holds_back_the_message_but_not_the_warning(self) -> None:
        cluster = with_failing_pager(CHAT, error=SILENT)
        cluster.run(10)
        cluster.request(begin(100_000))
        cluster.run(90)
        self.assertEqual((len(cluster.warnings()), kinds(cluster)), (1, []))
        cluster.run(15)
        self.assertEqual(kinds(cluster), ["warning"])

    def test_a_receiver_that_fails_now_and_then_causes_three_messages(self) -> None:
        cluster = PagedCluster(PAGER, CHAT)
        for _ in range(5):
            cluster.errors[PAGER] = UNAVAILABLE
            cluster.lose(2)
            cluster.run(50)
            self.assertEqual(len(cluster.warnings()), 1)
            cluster.errors.clear()
            cluster.revive(2)
            cluster.run(200, step_s=5)
        self.assertEqual(kinds(cluster), ["warning", "info", "warning"])
        cluster.run(3_600, step_s=200)
        self.assertEqual(kinds(cluster)[3:], ["info"])

    def test_two_failing_receivers_do_not_report_each_other_in_a_loop(self) -> None:
        cluster = with_failing_pager(CHAT, MAIL)
        cluster.run(10)
        cluster.errors |= {CHAT: REFUSED, MAIL: REFUSED}
        cluster.run(100)
        self.assertEqual(len(cluster.warnings()), 3)
        cluster.requests.clear()
        cluster.run(100)
        self.assertEqual({receiver for receiver, _ in cluster.requests}, {PAGER})


class HeartbeatTests(SynchronousTestCase):
    def test_it_is_withheld_from_2_minutes_until_the_pager_takes_the_page(self) -> None:
        for error in REFUSED, UNAVAILABLE, SILENT:
            cluster = with_failing_pager(CHAT, error=error)
            cluster.run(110)
            self.assertFalse(cluster.is_heartbeat_withheld())
            cluster.run(20)
            cluster.restart()
            self.assertTrue(cluster.is_heartbeat_withheld())
            cluster.errors.clear()
            cluster.run(60)
            self.assertFalse(cluster.is_heartbeat_withheld())

    def test_it_continues_beside_a_pager_that_works_and_if_only_a_chat_fails(self) -> None:
        beside_pager = with_failing_pager(SECOND_PAGER)
        without_pager = PagedCluster(CHAT, MAIL)
        without_pager.errors[CHAT] = REFUSED
        without_pager.lose(2)
        for cluster in beside_pager, without_pager:
            cluster.run(130)
            self.assertEqual((len(cluster.warnings()), cluster.is_heartbeat_withheld()), (1, False))

    def test_it_returns_with_the_end_of_the_incident(self) -> None:
        cluster = with_failing_pager(CHAT)
        cluster.run(130)
        cluster.revive(2)
        cluster.run(100)
        self.assertFalse(cluster.is_heartbeat_withheld())

    def test_a_page_that_a_silence_holds_back_does_not_count(self) -> None:
        cluster = with_failing_pager(CHAT)
        cluster.run(100)
        cluster.request(begin(100_000, 2))
        cluster.run(190)
        self.assertFalse(cluster.is_heartbeat_withheld())
        cluster.run(60)
        self.assertTrue(cluster.is_heartbeat_withheld())
