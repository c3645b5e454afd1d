"""Tests of ``vizd.diagnosis.findings.rules.membership``."""

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.folds.folded_cluster import START_MS, RuleTests, restated
from tests.support.folds.windows import mark


def swim(kind: str, node: int = 2, publisher: int = 1) -> WindowEvent:
    """Return the Swim event in which ``publisher`` reports on ``node``."""
    return window_event(f"Swim.{kind}", publisher, node=node)


class MembershipTests(RuleTests):
    """The base class of the tests in this module: three connected nodes."""

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2, 3)

    def report(self, *kinds: str, after_ms: int = 0) -> None:
        """Let node 1 publish these Swim events about node 2, in one window."""
        self.happen([swim(kind) for kind in kinds], after_ms=after_ms)


class NodeSuspectedTests(MembershipTests):
    """A node that is suspected, and sends no data."""

    rule = "node-suspected"

    def setUp(self) -> None:
        super().setUp()
        self.disconnect(2)

    def test_it_opens_immediately_and_closes_with_any_other_report(self) -> None:
        for kind in ("Alive", "Confirm", "Leave"):
            self.setUp()
            self.report("Suspect")
            finding = self.one()
            self.assertEqual((finding.severity, finding.subject), ("warning", {"node": 2, "name": "node-2"}))
            self.assertEqual((finding.detail, finding.first_ms), ("node-2 is suspected.", START_MS + 150))
            self.assertEqual([position.end_ms for position in finding.positions], [START_MS + 150])
            self.report(kind)
            self.assertClosed()

    def test_reports_of_other_nodes_neither_open_another_finding_nor_update_it(self) -> None:
        self.happen([swim("Suspect", publisher=1)])
        self.happen([swim("Suspect", publisher=3)], mark(3, events=1))
        self.wait(10_000)
        self.assertEqual(self.folded.words(self.rule), ["opened"])

    def test_the_last_report_in_a_window_counts(self) -> None:
        self.report("Suspect", "Alive")
        self.assertNothing()
        self.report("Suspect", "Alive", "Suspect")
        self.one()
        self.report("Alive", "Suspect")
        self.one()

    def test_the_next_suspicion_is_a_new_finding(self) -> None:
        self.report("Suspect")
        self.report("Alive")
        self.report("Suspect")
        self.assertEqual(len({finding.id for finding in self.all}), 2)

    def test_it_closes_when_the_reporting_node_disconnects(self) -> None:
        self.report("Suspect")
        self.disconnect(1)
        self.assertClosed()

    def test_a_talking_node_that_is_confirmed_has_only_lost_contact(self) -> None:
        self.happen([swim("Confirm", node=3)])
        self.assertEqual(self.one().detail, "node-3 has lost contact with other nodes.")
        self.assertEqual(self.folded.words("node-dead"), [])

    def test_without_swim_there_is_no_data(self) -> None:
        self.assertNoDataUntil([swim("Alive")])


class NodeDeadTests(MembershipTests):
    """A node that was confirmed dead."""

    rule = "node-dead"

    def setUp(self) -> None:
        super().setUp()
        self.disconnect(2)

    def test_it_opens_immediately_and_closes_when_the_node_is_alive_or_has_left(self) -> None:
        for kind in ("Alive", "Leave"):
            self.setUp()
            self.report("Confirm")
            finding = self.one()
            self.assertEqual((finding.severity, finding.subject), ("critical", {"node": 2, "name": "node-2"}))
            self.assertEqual(finding.detail, "node-2 was confirmed dead.")
            self.assertEqual(len(finding.positions), 1)
            self.report(kind)
            self.assertClosed()

    def test_a_late_suspicion_does_not_close_it(self) -> None:
        self.report("Confirm")
        self.report("Suspect")
        self.one()

    def test_it_replaces_the_finding_about_the_suspicion(self) -> None:
        self.report("Suspect")
        self.report("Confirm")
        self.assertEqual([finding.rule for finding in self.folded.insight.open_findings()], ["node-dead"])

    def test_a_node_that_has_never_published_is_shown_with_its_number(self) -> None:
        self.happen([swim("Confirm", node=77)])
        self.assertEqual(
            (self.one().subject, self.one().detail),
            ({"node": 77, "name": None}, "node 77 does not answer: it is down, frozen or cut off."),
        )

    def test_without_swim_there_is_no_data(self) -> None:
        self.assertNoDataUntil([swim("Alive")])


class SwimFlappingTests(MembershipTests):
    """A node that is suspected four times in five minutes, and alive in between."""

    rule = "swim-flapping"

    def flap(self, times: int, after_ms: int = 10_000) -> None:
        """Let node 2 be suspected and then alive this many times, with ``after_ms`` before each suspicion."""
        for _ in range(times):
            self.report("Suspect", after_ms=after_ms)
            self.report("Alive")

    def test_the_fourth_suspicion_opens_it_and_five_minutes_without_one_close_it(self) -> None:
        self.flap(3)
        self.assertNothing()
        self.flap(1)
        finding = self.one()
        self.assertEqual((finding.severity, finding.subject), ("warning", {"node": 2, "name": "node-2"}))
        self.assertEqual(finding.detail, "node-2 was suspected 4 times within 31 s, and was alive in between.")
        self.assertEqual((finding.first_ms, len(finding.positions)), (START_MS + 10_100, 4))
        self.assertTrue(finding.conclusive)
        self.wait(299_000)
        self.one()
        self.wait(2_000)
        self.assertClosed()

    def test_another_suspicion_updates_it(self) -> None:
        self.flap(4)
        self.flap(1, after_ms=20_000)
        self.assertEqual(self.folded.words(self.rule), ["opened", "updated"])

    def test_several_observers_of_one_suspicion_count_once(self) -> None:
        for _ in range(3):
            self.report("Suspect", "Suspect", "Suspect")
            self.report("Suspect")
            self.report("Alive", "Alive")
        self.assertNothing()

    def test_a_suspicion_that_gossip_spreads_after_it_was_refuted_counts_once(self) -> None:
        for reporter in range(3, 9):
            self.happen([swim("Suspect", publisher=reporter), swim("Alive", publisher=reporter)])
        self.assertNothing()

    def test_suspicions_at_long_intervals_or_of_nodes_that_died_are_no_finding(self) -> None:
        self.flap(10, after_ms=101_000)
        self.wait(300_000)
        for _ in range(10):
            self.report("Suspect")
            self.report("Confirm")
        self.assertNothing()

    def test_restated_suspicions_are_not_counted(self) -> None:
        for _ in range(10):
            self.happen([swim("Suspect")], restated(1, 1))
            self.happen([swim("Alive")], restated(1, 1))
        self.assertNothing()

    def test_it_closes_when_the_node_leaves_and_the_count_restarts(self) -> None:
        self.flap(4)
        self.report("Leave")
        self.assertClosed()
        self.report("Alive")
        self.flap(3)
        self.assertClosed()

    def test_without_swim_there_is_no_data(self) -> None:
        self.assertNoDataUntil([swim("Alive")])
