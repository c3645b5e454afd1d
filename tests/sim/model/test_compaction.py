"""Tests of ``Compactor`` in ``vizd.sim.model.compaction``."""

from twisted.trial.unittest import TestCase

from tests.support.sim.recording_context import RecordingContext
from vizd.sim.model.compaction import Compactor, Heat
from vizd.sim.model.replica import Replica


class CompactorTests(TestCase):
    def setUp(self) -> None:
        self.context = RecordingContext()
        self.replica = Replica(self.context, node=3, shard=7)
        self.compactor = Compactor(self.replica, Heat(self.context.rng))
        self.finished = 0

    def compact(self, level: int = 2, quarter_ms: float = 100) -> None:
        def finish() -> None:
            self.finished += 1

        self.compactor.compact(level, quarter_ms, then=finish)
        self.context.run_for(60_000)

    def test_it_reports_all_phases_and_calls_back_when_it_has_finished(self) -> None:
        self.compact()
        phases = [kind.removeprefix("Compaction.") for kind in self.context.kinds[:8]]
        steps = ["BanditSelection", "Scheduled", "Start", "Progress", "Progress", "Progress", "Finish", "BanditReward"]
        self.assertEqual((phases, self.finished), (steps, 1))
        node, event = self.context.reported[0]
        self.assertEqual((node, event.owner_shard, event.compaction.level), (3, 7, 2))

    def test_it_reports_its_progress_after_each_quarter(self) -> None:
        self.compact(quarter_ms=20_000)
        self.assertNotIn("Compaction.Finish", self.context.kinds)
        self.context.run_for(60_000)
        percents = [event.compaction.progress.pct for _, event in self.context.reported]
        self.assertEqual([pct for pct in percents if pct], [25, 50, 75])

    def test_a_compaction_that_hangs_reports_nothing_between_its_start_and_first_quarter(self) -> None:
        self.compactor.compact(2, 100, then=lambda: None, hangs_ms=300_000)
        self.context.run_for(299_000)
        self.assertEqual(self.context.kinds[-1], "Compaction.Start")
        self.context.run_for(2_000)
        self.assertIn("Compaction.Finish", self.context.kinds)

    def test_the_output_is_smaller_than_the_input(self) -> None:
        self.compact()
        (finish,) = (
            event.compaction.finish for _, event in self.context.reported if event.compaction.HasField("finish")
        )
        self.assertLess(finish.out_bytes, finish.in_bytes)

    def test_selections_are_counted_and_rewards_change_the_average(self) -> None:
        for _ in range(40):
            self.compact()
        chosen = [event.compaction.bandit_selection for _, event in self.context.reported]
        counts = [selection.selection_count for selection in chosen if selection.selection_count]
        self.assertEqual(len(counts), 40)
        self.assertGreater(max(counts), 5)
        self.assertGreater(len({selection.avg_reward for selection in chosen}), 10)

    def test_nothing_is_reported_after_the_process_has_died(self) -> None:
        self.compactor.compact(2, 100, then=self.fail)
        self.context.run_for(200)
        self.replica.cancel_calls()
        reported_count = len(self.context.reported)
        self.context.run_for(60_000)
        self.assertEqual(len(self.context.reported), reported_count)
