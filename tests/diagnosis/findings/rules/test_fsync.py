"""Tests of ``vizd.diagnosis.findings.rules.fsync``."""

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import START_MS, RuleTests
from tests.support.folds.windows import mark


class SlowFsyncTests(RuleTests):
    """Fsyncs whose 99th percentile is above 100 ms for ten seconds."""

    rule = "fsync-slow"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2)

    def sync(self, seconds: int, *durations_ms: int, node: int = 1) -> None:
        """Simulate this many seconds, with these fsyncs in each."""
        for _ in range(seconds):
            self.happen([window_event("Wal.Fsync", node=node, ms=ms) for ms in durations_ms], after_ms=950)

    def test_it_opens_after_ten_slow_seconds_and_closes_after_ten_fast_ones(self) -> None:
        self.sync(10, 150)
        self.assertNothing()
        self.sync(3, 150)
        finding = self.one()
        self.assertEqual((finding.severity, finding.subject), ("warning", {"node": 1, "name": "node-1"}))
        self.assertEqual(finding.detail, "Fsyncs of node-1 are slow: 1% of them take 150 ms or longer.")
        self.assertTrue(finding.conclusive)
        self.assertLess(finding.first_ms, START_MS + 3_100)
        self.assertEqual(finding.positions[0].end_ms, finding.first_ms)
        self.sync(10, 5)
        self.one()
        self.sync(2, 5)
        self.assertClosed()

    def test_a_few_fast_seconds_do_not_close_it(self) -> None:
        self.sync(15, 150)
        for _ in range(5):
            self.sync(6, 5)
            self.sync(1, 150)
        self.assertEqual(self.folded.words(self.rule)[0], "opened")
        self.assertNotIn("closed", self.folded.words(self.rule))

    def test_slower_fsyncs_update_it_at_most_once_a_second(self) -> None:
        self.sync(15, 150)
        for ms in range(200, 1_200, 100):
            self.sync(1, ms)
        words = self.folded.words(self.rule)
        self.assertGreater(words.count("updated"), 5)
        self.assertLessEqual(words.count("updated"), 10)

    def test_one_slow_fsync_in_a_hundred_and_nine_slow_seconds_in_ten_are_no_finding(self) -> None:
        self.sync(20, *[5] * 99, 4_000)
        for _ in range(5):
            self.sync(9, 4_000)
            self.sync(1, 5)
        self.sync(20, 100)
        self.assertNothing()

    def test_each_node_is_checked_separately(self) -> None:
        self.happen([])
        for _ in range(15):
            self.sync(1, 150, node=2)
            self.happen([window_event("Wal.Fsync", node=1, ms=5)])
        self.assertEqual(self.one().subject["node"], 2)

    def test_a_minute_without_an_fsync_closes_it(self) -> None:
        self.sync(15, 150)
        self.wait(59_000)
        self.one()
        self.wait(3_000)
        self.assertClosed()

    def test_it_closes_when_the_node_disconnects(self) -> None:
        self.sync(15, 150)
        self.disconnect(1)
        self.wait(2_000)
        self.assertClosed()

    def test_it_is_inconclusive_where_events_of_the_node_were_lost(self) -> None:
        self.sync(8, 150)
        self.happen([], mark(1, lost=1))
        self.sync(8, 150)
        self.assertFalse(self.one().conclusive)

    def test_without_fsyncs_there_is_no_data(self) -> None:
        self.assertNoDataUntil([window_event("Wal.Fsync", node=1)])
