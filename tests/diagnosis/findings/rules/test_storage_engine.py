"""Tests of ``vizd.diagnosis.findings.rules.storage_engine``."""

from tests.support.events.decoded import WindowEvent, compaction, fsyncs, window_event
from tests.support.folds.folded_cluster import START_MS, RuleTests
from tests.support.folds.scripted_cluster import ScriptedTests
from tests.support.folds.windows import mark


def stall(files: int = 12, node: int = 1, shard: int | None = 7) -> WindowEvent:
    """Return the event of a stall with this many files in level 0, where 8 are allowed."""
    return window_event("Lsm.L0Stall", node, owner=shard, node=node, file_count=files, threshold=8)


def pressure(ratio: float, node: int = 1, shard: int | None = 7) -> WindowEvent:
    """Return a reading of the write pressure. It is high above 75 %."""
    high = ratio > 0.75
    return window_event("Lsm.WritePressureUpdate", node, owner=shard, node=node, ratio=ratio, high=high, threshold=0.75)


class StallAndWritesTests(ScriptedTests):
    """The engine of shard 7 on node 1 reports stalls, and counts its writes once a second."""

    def stall(self, seconds: float) -> None:
        for _ in range(round(seconds * 4)):
            self.cluster.send(self.cluster.event("Lsm.L0Stall", 1, owner=7, node=1, file_count=12, threshold=8))
            self.cluster.wait(0.2)

    def has_finding(self) -> bool:
        return "stall-without-compaction" in self.cluster.rules()

    def test_writes_that_go_on_end_a_short_stall(self) -> None:
        self.stall(1)
        self.cluster.apply(10, 1)
        self.assertFalse(self.has_finding())

    def test_stalls_between_steady_writes_do_not_add_up(self) -> None:
        for _ in range(30):
            self.stall(1)
            self.cluster.send(self.cluster.applied(1, 7))
        self.assertFalse(self.has_finding())

    def count(self, *counts: tuple[int, int]) -> None:
        """Stall for a second before each count of the writes that have begun and ended."""
        for begun, ended in counts:
            self.stall(1)
            fields = {"writes_begun": begun, "writes_ended": ended}
            self.cluster.send(self.cluster.event("Lsm.Operations", 1, owner=7, node=1, **fields))

    def test_writes_that_are_delayed_but_keep_up_are_no_stall(self) -> None:
        for delay_s in 1, 2, 3:
            self.setUp()
            self.count(*[(200, 0)] * delay_s, *[(210, 190), (190, 210)] * 10)
            self.assertFalse(self.has_finding(), delay_s)

    def test_a_trickle_is_one_also_if_the_clients_wait(self) -> None:
        for later_count in (200, 1), (200, 100), (1, 1):
            self.setUp()
            self.count((200, 0), *[later_count] * 10)
            self.assertTrue(self.has_finding(), later_count)

    def test_writes_that_keep_up_only_now_and_then_are_one(self) -> None:
        self.count(*[(200, 0), (200, 0), (200, 0), (200, 200)] * 4)
        self.assertTrue(self.has_finding())

    def test_silence_and_other_writes_are_no_recovery(self) -> None:
        cluster = self.cluster
        self.stall(1)
        # These writes may have ended before the stall.
        cluster.send(cluster.applied(1, 7))
        cluster.wait(2)
        cluster.send(cluster.applied(1, 6), cluster.applied(2, 7), cluster.applied(1, 7, age_ms=5_000))
        cluster.wait(5)
        self.assertTrue(self.has_finding())

    def test_later_writes_close_the_finding(self) -> None:
        self.stall(8)
        self.assertTrue(self.cluster.folds.insight.open_findings())
        self.cluster.send(self.cluster.applied(1, 7))
        self.assertEqual(self.cluster.folds.insight.open_findings(), [])


class StallWithoutCompactionTests(RuleTests):
    """Writes that stall for five seconds while no compaction runs."""

    rule = "stall-without-compaction"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1)

    def stall(self, for_ms: int, *also: WindowEvent, shard: int | None = 7) -> None:
        """Let an engine stall for this time: four windows a second have stalls, and the events of ``also``."""
        for _ in range(for_ms // 250):
            self.happen([stall(shard=shard), *also, stall(shard=shard)], after_ms=200)

    def test_it_opens_after_five_seconds_and_closes_when_a_compaction_starts(self) -> None:
        for kind in ("Start", "Progress"):
            self.setUp()
            self.stall(4_750)
            self.assertNothing()
            self.stall(1_000)
            finding = self.one()
            self.assertEqual(finding.severity, "critical")
            self.assertEqual(finding.subject, {"node": 1, "name": "node-1", "shard": 7})
            self.assertEqual(
                finding.detail,
                "Writes to shard 7 on node-1 stall: 12 files in level 0, 8 are allowed, and no compaction runs.",
            )
            self.assertEqual((finding.first_ms, finding.conclusive), (START_MS + 300, True))
            self.assertEqual(finding.positions[0].end_ms, START_MS + 300)
            self.stall(1_000, compaction("Scheduled"))
            self.one()
            self.happen([compaction(kind)])
            self.assertClosed()

    def test_more_files_update_it_and_five_seconds_without_a_stall_close_it(self) -> None:
        self.stall(6_000)
        self.happen([stall(13)])
        self.wait(2_000)
        self.assertIn("13 files", self.one().detail)
        self.wait(2_900)
        self.one()
        self.wait(200)
        self.assertClosed()

    def test_it_does_not_open_while_a_compaction_of_any_level_runs(self) -> None:
        self.happen([compaction("Start", 0), compaction("Start", 3)])
        self.stall(10_000)
        self.happen([compaction("Finish", 0)])
        self.stall(10_000)
        self.assertNothing()
        self.happen([compaction("Finish", 3)])
        self.stall(6_000)
        self.one()

    def test_an_overtaken_compaction_counts_only_if_it_reports_again(self) -> None:
        self.happen([compaction("Start", 1)])
        self.happen([compaction("Start", 0), compaction("Finish", 0)])
        self.stall(6_000)
        self.assertIn("no compaction runs", self.one().detail)
        self.happen([compaction("Progress", 1)])
        self.stall(6_000)
        self.assertClosed()

    def test_level_0_is_the_cause_only_from_a_tenth_above_its_threshold(self) -> None:
        for files, reason in ((8, "no flush runs"), (9, "no compaction runs")):
            self.setUp()
            for _ in range(7):
                self.happen([stall(files)], after_ms=950)
            self.assertIn(reason, self.one().detail)

    def test_compactions_of_other_engines_do_not_count(self) -> None:
        self.happen([compaction("Start", shard=8), compaction("Start", node=2), compaction("Start", shard=None)])
        self.stall(6_000)
        self.one()

    def test_events_without_a_shard_are_about_one_engine_of_their_node(self) -> None:
        self.stall(6_000, shard=None)
        self.assertEqual(self.one().subject, {"node": 1, "name": "node-1"})
        self.assertIn("Writes to node-1 stall", self.one().detail)
        self.happen([compaction("Start", shard=None)])
        self.assertClosed()

    def test_a_compaction_ends_with_its_process(self) -> None:
        self.happen([compaction("Start")])
        self.disconnect(1)
        self.connect(1, incarnation=2)
        for _ in range(30):
            self.happen([stall()], mark(1, 2, events=1), after_ms=200)
        self.one()

    def test_a_compaction_without_a_report_for_ten_minutes_counts_as_not_running(self) -> None:
        self.happen([compaction("Start")])
        self.wait(600_000)
        self.stall(6_000)
        self.one()

    def test_it_is_inconclusive_where_events_of_its_node_were_lost(self) -> None:
        self.stall(3_000)
        self.happen([], mark(1, lost=1))
        self.stall(3_000)
        self.assertFalse(self.one().conclusive)

    def test_it_closes_when_the_node_disconnects(self) -> None:
        self.stall(6_000)
        self.disconnect(1)
        self.assertClosed()

    def test_a_compaction_that_starts_again_without_having_finished_does_not_count_as_running(self) -> None:
        for _ in range(2):
            self.happen([compaction("Start")])
        self.stall(6_000)
        self.assertIn("its compactions fail", self.one().detail)
        self.happen([compaction("Progress")])
        self.assertClosed()

    def test_a_cause_is_named_only_if_the_numbers_support_it(self) -> None:
        for _ in range(25):
            self.happen([stall(2)], after_ms=200)
        self.assertEqual(
            self.one().detail,
            "Writes to shard 7 on node-1 stall, and no flush runs."
            " Level 0 is not the cause: it has 2 files, and 8 are allowed.",
        )
        self.happen([window_event("Lsm.FlushStart", owner=7, node=1)])
        self.happen([stall(2)])
        self.assertClosed()

    def test_with_few_files_in_level_0_flushes_prevent_it_and_compactions_do_not(self) -> None:
        self.happen([compaction("Start")])
        for _ in range(40):
            self.happen([stall(2), window_event("Lsm.FlushComplete", owner=7, node=1)], after_ms=200)
        self.assertNothing()
        for _ in range(80):
            self.happen([stall(2)], after_ms=200)
        self.one()

    def test_the_progress_of_a_compaction_does_not_hide_a_flush_that_hangs(self) -> None:
        self.happen([compaction("Start")])
        for _ in range(8):
            self.happen([stall(2)], after_ms=450)
            self.happen([compaction("Progress")], after_ms=450)
        self.assertIn("and no flush runs", self.one().detail)

    def test_of_many_stalls_in_a_window_only_the_newest_counts(self) -> None:
        self.happen([stall(files) for files in range(2_000)])
        self.wait(2_000)
        self.stall(4_000)
        self.one()

    def test_without_engines_there_is_no_data(self) -> None:
        self.assertNoDataUntil([window_event("Lsm.FlushTriggered", node=1)])


class WritePressureTests(RuleTests):
    """Write pressure that is high for half a minute, while writes stall."""

    rule = "write-pressure"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1)

    def report_pressure(self, ratio: float, for_ms: int, every_ms: int = 5_000) -> None:
        """Let an engine report a stall and this write pressure at each interval of ``every_ms``."""
        for _ in range(for_ms // every_ms):
            self.happen([stall(), pressure(ratio), *fsyncs(3)], after_ms=every_ms - 50)

    def test_high_pressure_without_stalls_is_no_finding(self) -> None:
        for _ in range(20):
            self.happen([pressure(0.97)], after_ms=5_000)
        self.assertNothing()
        self.report_pressure(0.97, 35_000)
        self.one()
        for _ in range(12):
            self.happen([pressure(0.97)], after_ms=5_000)
        self.assertClosed()

    def test_high_pressure_in_windows_after_that_of_a_stall_opens_it(self) -> None:
        self.happen([stall()])
        for _ in range(8):
            self.happen([pressure(0.97)], after_ms=5_000)
        self.one()

    def test_it_opens_after_half_a_minute_and_closes_when_it_is_not_high(self) -> None:
        self.report_pressure(0.97, 30_000)
        self.assertNothing()
        self.report_pressure(0.97, 5_000)
        finding = self.one()
        self.assertEqual(finding.subject, {"node": 1, "name": "node-1", "shard": 7})
        self.assertEqual((finding.severity, finding.conclusive), ("warning", True))
        self.assertEqual(
            finding.detail,
            "Writes to shard 7 on node-1 have stalled, and its write pressure stays high, at 97%.",
        )
        self.assertEqual((finding.first_ms, finding.positions[0].end_ms), (START_MS + 5_050, START_MS + 5_050))
        self.happen([pressure(0.7)])
        self.assertClosed()

    def test_a_change_of_the_pressure_updates_it(self) -> None:
        self.report_pressure(0.97, 40_000)
        self.report_pressure(0.80, 5_000)
        self.assertIn("at 80%", self.one().detail)
        self.assertEqual(self.folded.words(self.rule), ["opened", "updated"])

    def test_short_high_pressure_is_no_finding_and_the_last_reading_of_a_window_counts(self) -> None:
        for _ in range(10):
            self.report_pressure(0.97, 25_000)
            self.happen([pressure(0.97), pressure(0.2)])
        self.report_pressure(0.75, 60_000)
        self.assertNothing()

    def test_a_reading_of_nan_can_be_high(self) -> None:
        reading = window_event("Lsm.WritePressureUpdate", owner=7, node=1, ratio=float("nan"), high=True)
        for _ in range(7):
            self.happen([stall(), reading], after_ms=5_000)
        self.assertTrue(self.one().detail.endswith("its write pressure stays high."))

    def test_a_minute_without_a_reading_closes_it(self) -> None:
        self.report_pressure(0.97, 40_000)
        self.wait(59_000)
        self.one()
        self.wait(2_000)
        self.assertClosed()

    def test_it_is_inconclusive_where_events_of_its_node_were_lost(self) -> None:
        self.report_pressure(0.97, 20_000)
        self.happen([], mark(1, lost=1))
        self.report_pressure(0.97, 20_000)
        self.assertFalse(self.one().conclusive)

    def test_it_closes_when_the_node_has_left(self) -> None:
        self.report_pressure(0.97, 40_000)
        self.happen([window_event("Swim.Leave", node=1)])
        self.assertClosed()

    def test_without_readings_there_is_no_data(self) -> None:
        self.happen([stall()])
        self.assertNoDataUntil([pressure(0.1)])
