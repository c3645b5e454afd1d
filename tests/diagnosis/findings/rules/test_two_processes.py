"""Tests of ``vizd.diagnosis.findings.rules.two_processes``."""

from tests.support.folds.folded_cluster import START_MS, RuleTests
from tests.support.folds.strategies import sealed
from tests.support.folds.windows import Windows, mark
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.ingest.refused_publishers import RefusedPublishers


def refused(name: str = "node-2", incarnation: int = 1) -> PublisherMark:
    """Return the mark of a refused process that has the number of node 2."""
    return PublisherMark(PublisherId(2, name, incarnation), 1, 0, refused=True)


class TwoProcessesTests(RuleTests):
    """Two processes with the same node number."""

    rule = "two-processes"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2)
        # A second process of node 2 replaces the first one.
        self.connect(2, incarnation=2)

    def test_it_opens_with_a_refusal_and_closes_after_90_seconds_without_one(self) -> None:
        self.happen([], refused())
        finding = self.one()
        self.assertEqual((finding.severity, finding.subject), ("warning", {"node": 2, "name": "node-2"}))
        self.assertEqual(finding.detail, "Two processes publish as node-2; one of them was refused.")
        self.assertEqual((finding.first_ms, finding.conclusive), (START_MS + 150, True))
        self.assertEqual([position.end_ms for position in finding.positions], [START_MS + 150])
        self.wait(89_900)
        self.one()
        self.wait(200)
        self.assertClosed()

    def test_it_stays_open_while_the_log_contains_new_refusals(self) -> None:
        for _ in range(10):
            self.happen([], refused(), after_ms=RefusedPublishers.MARK_INTERVAL_MS)
        self.assertEqual(self.folded.words(self.rule), ["opened"])

    def test_a_refusal_because_of_another_name_updates_it(self) -> None:
        self.happen([], refused())
        self.happen([], refused("other"), after_ms=2_000)
        self.assertEqual(
            self.one().detail,
            "other was refused: node number 2 belongs to node-2, and each node needs its own number.",
        )
        self.assertEqual(self.folded.words(self.rule), ["opened", "updated"])

    def test_a_refused_process_does_not_change_the_status_of_the_node(self) -> None:
        self.disconnect(2, incarnation=2)
        self.happen([], refused("other", 7))
        self.wait(6_000)
        self.assertEqual(
            {finding.rule for finding in self.folded.insight.open_findings()}, {"two-processes", "node-silent"}
        )
        self.assertEqual(self.one().subject["name"], "node-2")

    def test_a_sealed_window_keeps_its_refusals(self) -> None:
        [window] = sealed([Windows().make(1_000, marks=[refused(), mark(2)])])
        self.assertEqual([stored.refused for stored in window.marks], [True, False])

    def test_restarts_are_no_finding(self) -> None:
        for incarnation in range(3, 20):
            self.connect(2, incarnation=incarnation)
            self.disconnect(2, incarnation=incarnation)
        self.assertNothing()

    def test_without_nodes_there_is_no_data(self) -> None:
        # Start again, without the connected nodes.
        RuleTests.setUp(self)
        self.assertNoDataUntil([], mark(1, connected=True))
