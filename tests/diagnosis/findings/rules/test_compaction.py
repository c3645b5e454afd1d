"""Tests of ``vizd.diagnosis.findings.rules.compaction``."""

from tests.support.events.decoded import compaction, window_event
from tests.support.folds.folded_cluster import START_MS, RuleTests
from tests.support.folds.windows import mark
from vizd.diagnosis.findings.cases import Cases


class CompactionFailingTests(RuleTests):
    """A compaction that starts repeatedly and never finishes."""

    rule = "compaction-failing"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1)

    def start(self, times: int, level: int = 0) -> None:
        """Start a compaction of shard 7 on node 1 this many times, once in 10 s."""
        for _ in range(times):
            self.happen([compaction("Start", level)], after_ms=9_950)

    def test_it_opens_with_the_third_failure_in_a_row_and_closes_when_one_finishes(self) -> None:
        self.start(3)
        self.assertNothing()
        self.start(1)
        finding = self.one()
        self.assertEqual(finding.subject, {"node": 1, "name": "node-1", "shard": 7, "level": 0})
        self.assertEqual((finding.severity, finding.conclusive), ("warning", True))
        self.assertEqual(finding.detail, "Compactions of level 0 of shard 7 on node-1 fail: 3 in a row did not finish.")
        self.assertEqual(finding.first_ms, START_MS + 10_050)
        self.start(1)
        self.assertIn("4 in a row", self.one().detail)
        self.happen([compaction("Finish")])
        self.assertClosed()

    def test_a_finished_compaction_resets_the_count_and_each_level_is_counted_separately(self) -> None:
        for _ in range(5):
            self.start(3)
            self.happen([compaction("Finish")])
            self.start(1, level=1)
            self.happen([compaction("Finish", level=1)])
        self.assertNothing()

    def test_a_compaction_that_ended_with_its_process_does_not_count_as_failed(self) -> None:
        for incarnation in range(2, 8):
            self.happen([compaction("Start")])
            self.disconnect(1, incarnation=incarnation - 1)
            self.connect(1, incarnation=incarnation)
        self.assertNothing()

    def test_it_closes_when_no_compaction_has_started_for_ten_minutes(self) -> None:
        self.start(4)
        self.wait(599_000)
        self.one()
        self.wait(2_000)
        self.assertClosed()

    def test_it_is_inconclusive_where_events_of_its_node_were_lost(self) -> None:
        self.start(2)
        self.happen([], mark(1, lost=1))
        self.start(2)
        self.assertFalse(self.one().conclusive)

    def test_without_compactions_there_is_no_data(self) -> None:
        self.assertNoDataUntil([compaction("Start")])


class CompactionUnfinishedTests(RuleTests):
    """A compaction that reports nothing for ten minutes."""

    rule = "compaction-unfinished"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1)

    def test_it_opens_ten_minutes_after_the_last_report_and_closes_with_the_next(self) -> None:
        for kind in ("Finish", "Progress", "Scheduled"):
            self.setUp()
            self.happen([compaction("Start", 3)])
            self.wait(599_900)
            self.assertNothing()
            self.wait(150)
            finding = self.one()
            self.assertEqual(finding.subject, {"node": 1, "name": "node-1", "shard": 7, "level": 3})
            self.assertEqual((finding.severity, finding.conclusive), ("warning", True))
            self.assertEqual(
                finding.detail, "A compaction of level 3 of shard 7 on node-1 started, and has reported nothing since."
            )
            self.assertEqual((finding.first_ms, finding.positions[0].end_ms), (START_MS + 100, START_MS + 100))
            self.happen([compaction(kind, 3)])
            self.assertClosed()
            self.assertEqual(self.folded.words(self.rule), ["opened", "closed"])

    def test_each_progress_report_restarts_the_time(self) -> None:
        self.happen([compaction("Start")])
        for pct in range(0, 100, 10):
            self.wait(500_000)
            self.happen([window_event("Compaction.Progress", owner=7, node=1, pct=pct)])
        self.assertNothing()
        self.wait(600_000)
        self.assertIn("was at 90%", self.one().detail)

    def test_a_compaction_that_continues_and_stops_again_is_a_new_finding(self) -> None:
        self.happen([compaction("Start")])
        self.wait(601_000)
        self.happen([compaction("Progress")])
        self.assertClosed()
        self.wait(601_000)
        self.assertEqual([finding.open for finding in self.all], [True, False])

    def test_a_compaction_that_continues_while_it_waits_for_a_finding_gets_none(self) -> None:
        self.patch(Cases, "MAX_OPEN", 1)
        self.happen([compaction("Start", 1), compaction("Start", 2)])
        self.wait(601_000)
        self.assertEqual(self.one().subject["level"], 1)
        self.happen([compaction("Progress", 2)])
        self.happen([compaction("Finish", 1)])
        self.assertEqual([(finding.subject["level"], finding.open) for finding in self.all], [(1, False)])

    def test_a_finished_compaction_is_no_finding_and_each_level_and_shard_is_checked_separately(self) -> None:
        self.happen([compaction("Start", 1), compaction("Start", 2), compaction("Start", 1, shard=None)])
        self.happen([compaction("Finish", 1), compaction("Finish", 1, shard=None)])
        self.wait(601_000)
        self.assertEqual(self.one().subject["level"], 2)

    def test_a_scheduled_compaction_has_not_started(self) -> None:
        self.happen([compaction("Scheduled")])
        self.wait(601_000)
        self.assertNothing()

    def test_a_restart_of_the_node_ends_its_compactions_without_a_finding(self) -> None:
        self.happen([compaction("Start")])
        self.disconnect(1)
        self.connect(1, incarnation=2)
        self.wait(601_000)
        self.assertNothing()

    def test_it_is_inconclusive_while_the_node_is_disconnected(self) -> None:
        self.happen([compaction("Start")])
        self.wait(500_000)
        self.disconnect(1)
        self.wait(120_000)
        self.assertFalse(self.one().conclusive)
        self.connect(1)
        self.happen([compaction("Finish")])
        self.assertClosed()

    def test_it_closes_when_the_node_leaves(self) -> None:
        self.happen([compaction("Start")])
        self.wait(601_000)
        self.happen([window_event("Swim.Leave", node=1)])
        self.assertClosed()

    def test_it_is_inconclusive_where_events_of_its_node_were_lost(self) -> None:
        self.happen([compaction("Start")])
        self.happen([], mark(1, lost=1))
        self.wait(601_000)
        self.assertFalse(self.one().conclusive)

    def test_without_compactions_there_is_no_data(self) -> None:
        self.happen([compaction("Finish"), compaction("Scheduled")])
        self.assertNoDataUntil([compaction("Start")])
