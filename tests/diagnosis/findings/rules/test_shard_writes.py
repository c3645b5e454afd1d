"""Tests of ``vizd.diagnosis.findings.rules.shard_writes``."""

from tests.support.events.decoded import asked, elected, stepped_down, window_event
from tests.support.folds.folded_cluster import START_MS, RuleTests, restated
from tests.support.folds.windows import mark


class ShardWithoutLeaderTests(RuleTests):
    """A shard without a leader for 3 s."""

    rule = "shard-without-leader"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2, 3)

    def test_it_opens_three_seconds_after_a_step_down_and_closes_with_an_election(self) -> None:
        self.happen([elected()])
        self.happen([stepped_down()])
        self.wait(2_900)
        self.assertNothing()
        self.wait(150)
        finding = self.one()
        self.assertEqual((finding.severity, finding.subject), ("critical", {"shard": 7}))
        self.assertEqual(finding.detail, "Shard 7 has no leader: node-1 stepped down from term 5.")
        self.assertEqual(finding.first_ms, START_MS + 150)
        self.assertEqual([position.end_ms for position in finding.positions], [START_MS + 150, START_MS + 3_200])
        self.assertEqual(finding.id, f"shard-without-leader/shard-7/{finding.positions[-1].seq}")
        self.assertTrue(finding.conclusive)
        self.happen([elected(2, 6)])
        self.assertClosed()
        self.assertEqual(self.folded.words(self.rule), ["opened", "closed"])
        self.assertEqual(self.all[0].last_ms, self.folded.now_ms)

    def test_an_election_within_three_seconds_prevents_it(self) -> None:
        for term in range(5, 10):
            self.happen([elected(term=term)])
            self.happen([stepped_down(term=term)])
            self.happen([asked(2, term + 1)], after_ms=1_500)
        self.happen([elected(term=10)])
        self.wait(10_000)
        self.assertNothing()

    def test_later_votes_update_it_at_most_once_a_second(self) -> None:
        self.happen([elected(), stepped_down()])
        self.wait(4_000)
        self.happen([asked(1, 6)])
        self.happen([asked(2, 7)])
        self.wait(200)
        self.assertIn("1 candidate, no majority", self.one().detail)
        self.wait(1_000)
        self.assertIn("2 candidates, no majority", self.one().detail)
        for term in range(8, 100):
            self.happen([asked(2, term)])
        self.wait(5_000)
        self.assertEqual(self.folded.words(self.rule), ["opened", "updated", "updated"])
        self.assertEqual(len(self.one().positions), 4)

    def test_votes_for_a_shard_without_any_earlier_leader_open_it(self) -> None:
        self.happen([asked(1, 1)])
        self.wait(14_000)
        self.assertNothing()
        self.wait(1_000)
        self.assertIn("no election was reported; 1 candidate", self.one().detail)

    def test_votes_for_a_shard_with_a_leader_do_not_open_it(self) -> None:
        self.happen([elected(), asked(2, 6)])
        self.wait(10_000)
        self.assertNothing()

    def test_a_step_down_of_another_node_or_an_older_term_is_ignored(self) -> None:
        for late in (stepped_down(2, 5), stepped_down(1, 4), stepped_down(2, 3)):
            self.happen([elected(), late])
        self.wait(10_000)
        self.assertNothing()

    def test_a_leader_that_disconnects_or_restarts_is_no_finding(self) -> None:
        self.happen([elected()])
        self.disconnect(1)
        self.wait(10_000)
        self.connect(1, incarnation=2)
        self.wait(10_000)
        self.assertNothing()

    def test_late_events_of_a_replaced_process_do_not_open_it(self) -> None:
        self.happen([elected()])
        self.connect(1, incarnation=2)
        self.happen([stepped_down(), asked(1, 6)], mark(1, events=2))
        self.wait(10_000)
        self.assertNothing()

    def test_votes_for_a_shard_whose_leader_has_restarted_open_it(self) -> None:
        self.happen([elected(2)])
        self.connect(2, incarnation=2)
        self.happen([asked(3, 6)], mark(3, events=1))
        self.wait(3_000)
        self.assertEqual(self.one().detail.split(": ")[1], "its leader node-2 has restarted; 1 candidate, no majority.")

    def test_votes_for_a_shard_whose_leader_may_still_lead_do_not_open_it(self) -> None:
        self.happen([elected(2)])
        self.disconnect(2)
        self.happen([asked(3, 6)], mark(3, events=1))
        self.wait(10_000)
        self.assertNothing()

    def test_it_closes_when_a_new_process_of_the_dead_leader_connects_and_no_node_has_the_shard_open(self) -> None:
        self.happen([elected(2)])
        self.happen([window_event("Swim.Confirm", node=2)], mark(2, connected=False))
        self.wait(3_000)
        self.one()
        self.connect(2, incarnation=2)
        self.assertClosed()

    def test_it_opens_when_the_leader_is_dead_or_has_left(self) -> None:
        for kind, reason in (("Confirm", "was confirmed dead"), ("Leave", "has left")):
            self.setUp()
            self.happen([elected(2)])
            self.happen([window_event(f"Swim.{kind}", node=2)], mark(2, connected=False))
            self.wait(3_000)
            self.assertEqual(self.one().detail, f"Shard 7 has no leader: its leader node-2 {reason}.")
            self.connect(2)
            self.assertClosed()

    def test_the_publisher_is_the_leader_if_the_event_names_no_known_node(self) -> None:
        self.happen([elected(777, publisher=2)], mark(2, events=1))
        self.happen([window_event("Swim.Confirm", node=2)], mark(2, connected=False))
        self.wait(3_000)
        self.assertIn("its leader node-2 was confirmed dead", self.one().detail)

    def test_the_time_for_an_election_begins_again_when_events_are_lost(self) -> None:
        self.happen([elected(), window_event("Wal.Fsync", node=2, owner=7), stepped_down()])
        self.happen([], mark(2, lost=3), after_ms=2_000)
        self.wait(2_000)
        self.assertNothing()
        self.wait(1_000)
        self.one()

    def test_it_becomes_inconclusive_when_a_node_that_sends_no_data_may_lead_the_shard(self) -> None:
        self.happen([elected(), stepped_down()])
        self.wait(5_000)
        self.assertTrue(self.one().conclusive)
        self.disconnect(2)
        self.wait(2_000)
        self.assertFalse(self.one().conclusive)

    def test_a_restated_election_counts(self) -> None:
        self.happen([elected(), stepped_down()])
        self.happen([elected(2, 6)], restated(2, 1))
        self.wait(10_000)
        self.assertNothing()

    def test_it_stays_open_when_the_shard_no_longer_occurs_in_the_log(self) -> None:
        self.happen([elected(), stepped_down()])
        self.wait(20_000)
        self.folded.insight.trim(START_MS + 10_000)
        self.one()

    def test_without_elections_there_is_no_data(self) -> None:
        self.assertNoDataUntil([elected()])
