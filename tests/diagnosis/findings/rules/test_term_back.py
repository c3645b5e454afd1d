"""Tests of ``vizd.diagnosis.findings.rules.term_back``."""

from tests.support.events.decoded import WindowEvent, asked, elected, stepped_down, window_event
from tests.support.folds.folded_cluster import START_MS, RuleTests, restated
from tests.support.folds.windows import mark


class TermBackTests(RuleTests):
    """A term that decreases. In ``elected(1, 5)``, node 1 reports that it leads shard 7 in term 5."""

    rule = "term-back"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2)

    def report(self, node: int, *events: WindowEvent, incarnation: int = 1) -> None:
        """Let a process of a node publish these events in one window."""
        self.happen(events, mark(node, incarnation, events=len(events)))

    def test_a_process_that_reports_a_lower_term_than_before_opens_it(self) -> None:
        for event in (elected(1, 3), asked(1, 3), window_event("Raft.VoteGranted", 1, shard=7, term=3)):
            self.setUp()
            self.report(1, elected(1, 5))
            self.report(1, event)
            finding = self.one()
            self.assertEqual((finding.severity, finding.subject), ("critical", {"shard": 7}))
            self.assertEqual(finding.detail, "Shard 7 went back from term 5 to 3, as reported by node-1.")
            self.assertEqual([position.end_ms for position in finding.positions], [START_MS + 100, START_MS + 150])
            self.assertTrue(finding.conclusive)

    def test_an_election_in_a_higher_term_than_any_closes_it(self) -> None:
        self.report(1, elected(1, 5), elected(1, 3))
        self.report(2, elected(2, 5))
        self.one()
        self.report(2, elected(2, 6))
        self.assertClosed()

    def test_another_step_back_updates_it(self) -> None:
        self.report(1, elected(1, 5), elected(1, 3))
        self.wait(1_000)
        self.report(1, elected(1, 2))
        self.assertIn("to 2", self.one().detail)

    def test_it_closes_after_ten_minutes_without_a_report(self) -> None:
        self.report(1, elected(1, 5), elected(1, 3))
        self.wait(601_000)
        self.assertClosed()

    def test_reports_of_another_node_may_be_late(self) -> None:
        self.report(1, elected(1, 5))
        self.report(2, asked(2, 3), elected(2, 4))
        self.wait(60_000)
        self.report(2, asked(2, 4), stepped_down(2, 4))
        self.assertNothing()

    def test_an_election_that_another_node_reports_much_later_opens_it(self) -> None:
        self.report(1, elected(1, 5))
        self.wait(30_000)
        self.report(2, elected(2, 4))
        self.assertIn("from term 5 to 4, as reported by node-2", self.one().detail)

    def test_an_election_reported_after_a_disconnect_may_be_late(self) -> None:
        self.report(1, elected(1, 5))
        self.wait(30_000)
        self.disconnect(2)
        self.connect(2)
        self.report(2, elected(2, 4))
        self.connect(3)
        self.report(3, elected(3, 4))
        self.assertNothing()

    def test_a_step_down_may_name_the_term_that_has_just_ended(self) -> None:
        self.report(1, asked(1, 5), stepped_down(1, 4))
        self.assertNothing()
        self.wait(30_000)
        self.report(1, stepped_down(1, 4))
        self.one()

    def test_the_term_of_another_candidate_may_be_outdated(self) -> None:
        self.report(1, elected(1, 5), window_event("Raft.VoteReq", 1, shard=7, term=4, **{"from": 2}))
        self.assertNothing()

    def test_a_restated_election_is_ignored(self) -> None:
        self.report(1, elected(1, 5))
        self.happen([elected(1, 3)], restated(1, 1))
        self.assertNothing()

    def test_late_events_of_a_replaced_process_are_ignored(self) -> None:
        self.report(1, elected(1, 5))
        self.connect(1, incarnation=2)
        self.report(1, elected(1, 3))
        self.assertNothing()

    def test_lower_terms_after_a_reset_of_the_cluster_are_no_finding(self) -> None:
        self.report(1, elected(1, 5))
        self.report(2, elected(1, 5, publisher=2))
        self.wait(60_000)
        self.connect(1, 2, incarnation=2)
        self.report(1, elected(1, 1), incarnation=2)
        self.wait(60_000)
        self.report(2, elected(2, 2), incarnation=2)
        self.assertNothing()

    def test_a_restart_of_one_node_does_not_count_as_a_reset_of_the_cluster(self) -> None:
        self.report(1, elected(1, 5))
        self.report(2, elected(1, 5, publisher=2))
        self.wait(60_000)
        self.connect(1, incarnation=2)
        self.wait(60_000)
        self.report(1, elected(1, 4), incarnation=2)
        self.one()

    def test_it_is_inconclusive_if_the_process_has_lost_events_in_between(self) -> None:
        self.report(1, elected(1, 5))
        self.happen([], mark(1, lost=1))
        self.report(1, elected(1, 3))
        self.assertFalse(self.one().conclusive)

    def test_it_stays_open_when_the_log_no_longer_contains_its_events(self) -> None:
        self.report(1, elected(1, 5), elected(1, 3))
        self.wait(20_000)
        self.folded.insight.trim(START_MS + 10_000)
        self.one()

    def test_without_raft_there_is_no_data(self) -> None:
        self.assertNoDataUntil([asked(1, 1)])
