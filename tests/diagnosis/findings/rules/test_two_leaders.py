"""Tests of ``vizd.diagnosis.findings.rules.two_leaders``."""

from tests.support.events.decoded import elected
from tests.support.folds.folded_cluster import START_MS, RuleTests, restated
from tests.support.folds.windows import mark


class TwoLeadersTests(RuleTests):
    """Two leaders of a shard in one term."""

    rule = "two-leaders"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2, 3)

    def elect(self, leader: int, term: int = 5, publisher: int | None = None, shard: int = 7) -> None:
        """Publish an election. By default, the leader itself reports it."""
        node = leader if publisher is None else publisher
        self.happen([elected(leader, term, shard, publisher)], mark(node, events=1))

    def test_it_opens_with_a_second_leader_in_a_term_and_closes_with_a_later_election(self) -> None:
        self.elect(1)
        self.wait(1_000)
        self.elect(2)
        finding = self.one()
        self.assertEqual((finding.severity, finding.subject), ("critical", {"shard": 7, "term": 5}))
        self.assertEqual(finding.detail, "Shard 7 has elected two leaders in term 5: node-1 and node-2.")
        self.assertEqual((finding.first_ms, finding.last_ms), (START_MS + 100, START_MS + 1_150))
        self.assertEqual([position.end_ms for position in finding.positions], [START_MS + 100, START_MS + 1_150])
        self.assertEqual(finding.id, f"two-leaders/shard-7/term-5/{finding.positions[1].seq}")
        self.assertTrue(finding.conclusive)
        self.elect(1, 6)
        self.assertClosed()

    def test_a_third_leader_updates_it(self) -> None:
        for leader in (1, 2, 3):
            self.elect(leader)
            self.wait(1_000)
        self.assertIn("node-1 and node-3", self.one().detail)
        self.assertEqual(self.folded.words(self.rule), ["opened", "updated"])

    def test_it_closes_after_ten_minutes(self) -> None:
        self.elect(1)
        self.elect(2)
        self.wait(599_000)
        self.one()
        self.wait(2_000)
        self.assertClosed()

    def test_leaders_are_compared_by_number_even_if_it_is_not_a_known_node(self) -> None:
        self.elect(777_001, publisher=1)
        self.elect(777_001, publisher=2)
        self.assertNothing()
        self.elect(777_002, publisher=2)
        self.assertIn("777001 (reported by node-1) and 777002 (reported by node-2)", self.one().detail)

    def test_each_term_and_each_shard_is_checked_separately(self) -> None:
        for term in range(1, 30):
            self.elect(1 + term % 3, term)
            self.elect(3 - term % 3, term, shard=8)
        self.assertNothing()

    def test_a_late_election_is_compared_with_its_own_term(self) -> None:
        self.elect(1, 5)
        self.elect(2, 6)
        self.elect(1, 5)
        self.assertNothing()
        self.elect(3, 5)
        self.assertEqual(self.one().subject["term"], 5)

    def test_a_restated_election_can_be_the_first_but_not_the_second(self) -> None:
        self.elect(1)
        self.happen([elected(2)], restated(2, 1))
        self.assertNothing()
        self.happen([elected(1, 9)], restated(1, 1))
        self.elect(2, 9)
        self.one()

    def test_equal_terms_after_a_reset_of_the_cluster_are_no_finding(self) -> None:
        self.elect(1, publisher=1)
        self.elect(1, publisher=3)
        self.connect(1, incarnation=2)
        self.elect(2)
        self.assertEqual(len(self.open), 1, "node 3 has not restarted")
        self.connect(3, incarnation=2)
        self.elect(2, 6)
        self.connect(2, incarnation=2)
        self.happen([elected(3, 6)], mark(3, incarnation=2, events=1))
        self.assertEqual(self.open, [])

    def test_late_events_of_a_replaced_process_are_ignored(self) -> None:
        self.elect(1)
        self.connect(2, incarnation=2)
        self.happen([elected(2)], mark(2, incarnation=1, events=1))
        self.assertNothing()

    def test_it_is_inconclusive_if_a_reporter_was_disconnected_between_the_elections(self) -> None:
        self.elect(1)
        self.disconnect(2)
        self.connect(2)
        self.elect(2)
        self.assertFalse(self.one().conclusive)

    def test_events_that_are_missing_later_do_not_make_it_inconclusive(self) -> None:
        self.elect(1)
        self.elect(2)
        self.disconnect(1, 2)
        self.wait(10_000)
        self.assertTrue(self.one().conclusive)

    def test_it_stays_open_when_the_log_no_longer_contains_its_events(self) -> None:
        self.elect(1)
        self.elect(2)
        self.wait(20_000)
        self.folded.insight.trim(START_MS + 10_000)
        self.one()

    def test_without_elections_there_is_no_data(self) -> None:
        self.assertNoDataUntil([elected()])
