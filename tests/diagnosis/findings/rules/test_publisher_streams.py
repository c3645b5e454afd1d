"""Tests of ``vizd.diagnosis.findings.rules.publisher_streams``."""

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import START_MS, RuleTests
from tests.support.folds.windows import mark


class NodeSilentTests(RuleTests):
    """A node that is not connected for five seconds."""

    rule = "node-silent"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2)

    def test_it_opens_after_five_seconds_and_closes_when_the_node_reconnects(self) -> None:
        for incarnation in (1, 2):
            self.setUp()
            self.disconnect(2)
            self.wait(4_900)
            self.assertNothing()
            self.wait(150)
            finding = self.one()
            self.assertEqual((finding.severity, finding.subject), ("warning", {"node": 2, "name": "node-2"}))
            self.assertEqual(finding.detail, "node-2 has disconnected.")
            self.assertEqual((finding.first_ms, finding.positions[0].end_ms), (START_MS + 100, START_MS + 100))
            self.assertTrue(finding.conclusive)
            self.connect(2, incarnation=incarnation)
            self.assertClosed()
            self.assertEqual(self.folded.words(self.rule)[-2:], ["opened", "closed"])

    def test_short_disconnects_are_no_finding(self) -> None:
        for _ in range(10):
            self.disconnect(2)
            self.wait(3_000)
            self.connect(2)
        self.assertNothing()

    def test_a_message_on_the_stream_shows_that_it_is_open(self) -> None:
        self.disconnect(2)
        self.wait(3_000)
        self.happen([], mark(2))
        self.wait(10_000)
        self.assertNothing()

    def test_a_node_that_leaves_is_no_finding_whether_before_or_after_its_stream_ends(self) -> None:
        self.happen([window_event("Swim.Leave", node=2)])
        self.disconnect(2)
        self.wait(10_000)
        self.assertNothing()
        self.disconnect(1)
        self.wait(10_000)
        self.one()
        self.happen([window_event("Swim.Leave", node=1)], mark(3, events=1))
        self.assertClosed()

    def test_it_opens_again_for_a_node_that_left_and_returned(self) -> None:
        self.happen([window_event("Swim.Leave", node=2)])
        self.disconnect(2)
        self.connect(2, incarnation=2)
        self.disconnect(2, incarnation=2)
        self.wait(6_000)
        self.one()

    def test_the_end_of_a_replaced_process_is_ignored(self) -> None:
        self.connect(2, incarnation=2)
        self.disconnect(2, incarnation=1)
        self.wait(10_000)
        self.assertNothing()

    def test_it_stays_open_when_the_log_no_longer_contains_the_node(self) -> None:
        self.disconnect(2)
        self.wait(20_000)
        self.folded.coverage.trim(START_MS + 15_000)
        self.folded.insight.trim(START_MS + 15_000)
        self.one()

    def test_without_nodes_there_is_no_data(self) -> None:
        self.assertNotIn(self.rule, self.folded.insight.no_data)
        # Start again, without the connected nodes.
        RuleTests.setUp(self)
        self.assertNoDataUntil([], mark(1, connected=True))


class NodeLossyTests(RuleTests):
    """A node whose events were lost."""

    rule = "node-lossy"

    def test_it_opens_immediately_counts_losses_and_closes_a_minute_after_the_last_one(self) -> None:
        self.connect(1, 2)
        self.happen([], mark(2, lost=1))
        finding = self.one()
        self.assertEqual((finding.severity, finding.subject), ("warning", {"node": 2, "name": "node-2"}))
        self.assertEqual((finding.detail, finding.conclusive), ("node-2 has lost 1 event.", True))
        self.assertEqual([position.end_ms for position in finding.positions], [START_MS + 100])
        for _ in range(30):
            self.happen([], mark(2, lost=100), after_ms=50)
        self.assertEqual(self.folded.words(self.rule), ["opened", "updated", "updated", "updated"])
        self.wait(59_900)
        self.assertEqual(self.one().detail, "node-2 has lost 3,001 events.")
        self.wait(200)
        self.assertClosed()
        self.happen([], mark(2, lost=5))
        self.assertEqual(self.one().detail, "node-2 has lost 5 events.")

    def test_a_disconnect_without_losses_is_no_finding(self) -> None:
        self.connect(1)
        self.disconnect(1)
        self.wait(60_000)
        self.connect(1)
        self.assertNothing()

    def test_it_closes_after_the_node_has_disconnected(self) -> None:
        self.happen([], mark(2, lost=1))
        self.disconnect(2)
        self.wait(60_000)
        self.assertClosed()

    def test_without_nodes_there_is_no_data(self) -> None:
        self.assertNoDataUntil([], mark(1, connected=True))


class ClockSkewTests(RuleTests):
    """A node's clock that differs from the daemon's by more than a second for five seconds."""

    rule = "clock-skew"

    def publish_skew(self, skew_ms: int, node: int = 1, times: int = 60, incarnation: int = 1) -> None:
        """Let a node send this many messages with a skew, ten in a second."""
        for _ in range(times):
            self.happen([], mark(node, incarnation, skew_ms=skew_ms), after_ms=50)

    def test_it_opens_after_five_seconds_and_closes_when_the_difference_is_small(self) -> None:
        self.publish_skew(-2_400, times=40)
        self.assertNothing()
        self.publish_skew(-2_400, times=20)
        finding = self.one()
        self.assertEqual((finding.severity, finding.subject), ("warning", {"node": 1, "name": "node-1"}))
        self.assertEqual(finding.detail, "The clock of node-1 is 2.4 s behind the daemon's.")
        self.assertEqual((finding.first_ms, finding.conclusive), (START_MS + 100, True))
        self.assertEqual(finding.positions[0].end_ms, START_MS + 100)
        self.publish_skew(900)
        self.one()
        self.publish_skew(799, times=1)
        self.assertClosed()

    def test_only_larger_changes_of_the_difference_update_it(self) -> None:
        for skew_ms in range(3_000, 3_240, 2):
            self.publish_skew(skew_ms, times=1)
        self.assertEqual(self.folded.words(self.rule), ["opened"])
        self.publish_skew(4_000, times=20)
        self.assertEqual(self.folded.words(self.rule), ["opened", "updated"])
        self.assertEqual(self.one().detail, "The clock of node-1 is 4.0 s ahead of the daemon's.")

    def test_single_delayed_messages_are_no_finding(self) -> None:
        for _ in range(10):
            self.publish_skew(-4_000, times=1)
            self.publish_skew(0, times=10)
        self.publish_skew(1_000, times=200)
        self.assertNothing()

    def test_it_closes_when_the_node_disconnects_or_leaves(self) -> None:
        self.publish_skew(5_000)
        self.disconnect(1)
        self.assertClosed()
        self.connect(1, incarnation=2)
        self.publish_skew(5_000, incarnation=2, times=55)
        self.one()
        self.happen([window_event("Swim.Leave", node=1)], mark(1, 2, events=1))
        self.assertEqual(self.open, [])

    def test_without_times_there_is_no_data(self) -> None:
        self.connect(1)
        self.assertNoDataUntil([], mark(1, skew_ms=0))
