"""Tests of ``vizd.insight.fold``, ``cases`` and ``finding_store``: what applies to all rules."""

from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import elected, fsyncs, stepped_down, window_event
from tests.support.folds.folded_cluster import START_MS, FoldedCluster
from tests.support.folds.strategies import HASTY, LOUD, SPICES, Step, WindowWriter, spiced, steps
from tests.support.folds.windows import mark
from tests.support.search import examples, given
from vizd.eventlog.window import Window
from vizd.insight.cases import Cases
from vizd.insight.finding import SEVERITIES, Finding, FindingStore
from vizd.insight.fold import Insight
from vizd.insight.rule import Subjects
from vizd.insight.rules import RULES
from vizd.verdicts.members import Members


class AnyStreamTests(SynchronousTestCase):
    """Properties that hold for each sequence of events."""

    def setUp(self) -> None:
        self.patch(Cases, "MAX_OPEN", 2)
        self.patch(Cases, "MAX_SUBJECTS", 3)
        self.patch(FindingStore, "MAX_CLOSED", 4)
        self.patch(Subjects, "MAX", 3)
        self.patch(Members, "MAX_MEMBERS", 2)

    @examples(37)
    @given(steps(LOUD, max_size=30), st.lists(SPICES, min_size=1, max_size=5), st.integers(0, 20_000))
    def test_findings_open_once_close_once_and_are_limited_in_number(
        self, log: list[Step], spices: list[dict[str, Any]], kept_ms: int
    ) -> None:
        folded = FoldedCluster(HASTY)
        newest: dict[str, Finding] = {}
        for window in spiced(WindowWriter().windows(log), spices):
            folded.fold(window)
            folded.insight.trim(window.end_ms - kept_ms)
            self.check(folded.insight, window)
        for number, (word, finding) in enumerate(folded.heard, 1):
            before = newest.get(finding.id)
            self.assertEqual((finding.change, finding.open), (number, word != "closed"))
            self.assertEqual(word == "opened", before is None, "each id belongs to one finding")
            if before is not None:
                self.assertTrue(before.open, "a closed finding has changed")
                self.assertEqual(
                    (finding.rule, finding.severity, finding.subject, finding.first_ms),
                    (before.rule, before.severity, before.subject | finding.subject, before.first_ms),
                )
                self.assertLessEqual(finding.conclusive, before.conclusive)
            newest[finding.id] = finding
        kept = {each.id: each for each in folded.insight.findings()}
        self.assertEqual(kept, {name: newest[name] for name in kept})
        self.assertLessEqual({each.id for each in newest.values() if each.open}, set(kept))
        for change in range(folded.insight.change_count + 1):
            changed = list(folded.insight.changed_since(change))
            self.assertEqual([each.change for each in changed], sorted(each.change for each in changed))
            self.assertEqual(
                {each.id: each for each in changed},
                {name: each for name, each in kept.items() if each.change > change},
            )

    def check(self, insight: Insight, window: Window) -> None:
        findings = insight.findings()
        by_rule = [each.rule for each in findings if each.open]
        self.assertTrue(all(by_rule.count(rule) <= Cases.MAX_OPEN for rule in by_rule))
        self.assertLessEqual(len(findings) - len(by_rule), FindingStore.MAX_CLOSED)
        self.assertEqual(insight.open_findings(), [each for each in findings if each.open])
        ranks = [(not each.open, SEVERITIES.index(each.severity), -each.change) for each in findings]
        self.assertEqual(ranks, sorted(ranks))
        for each in findings:
            self.assertRegex(each.id, rf"\A{each.rule}/[a-z0-9/-]{{1,100}}\Z")
            self.assertLessEqual(len(each.id), 128)
            self.assertTrue(1 <= len(each.positions) <= 8)
            self.assertEqual(list(each.positions), sorted(set(each.positions), key=lambda at: at.seq))
            self.assertLessEqual(each.positions[-1].seq, window.seq)
            self.assertLessEqual(each.first_ms, each.last_ms)

    @examples(12)
    @given(steps(LOUD, max_size=20), st.lists(SPICES, min_size=1, max_size=5))
    def test_the_same_log_has_the_same_findings(self, log: list[Step], spices: list[dict[str, Any]]) -> None:
        both = []
        for _ in range(2):
            folded = FoldedCluster(HASTY)
            for window in spiced(WindowWriter().windows(log), spices):
                folded.fold(window)
            both.append(folded.heard)
        self.assertEqual(*both)


class InsightTests(SynchronousTestCase):
    """Behaviour that all rules have in common."""

    def test_a_healthy_cluster_has_no_findings(self) -> None:
        folded = FoldedCluster()
        folded.connect(1, 2)
        life = [
            elected(1),
            window_event("Swim.Alive", node=1),
            *fsyncs(20),
            window_event("Compaction.Start", owner=7, node=1),
            window_event("Compaction.Finish", owner=7, node=1),
            window_event("Lsm.WritePressureUpdate", owner=7, node=1, ratio=0.3),
            window_event("Shard.Plan", shard=7),
            window_event("Shard.SnapshotStart", shard=7),
            window_event("Shard.SnapshotDone", shard=7),
            window_event("Shard.Cutover", shard=7),
        ]
        for _ in range(100):
            folded.happen(life, mark(1, events=len(life), skew_ms=20), after_ms=500)
        self.assertEqual(folded.heard, [])

    def test_without_events_no_data_lists_all_rules_in_order(self) -> None:
        folded = FoldedCluster()
        folded.wait(10_000)
        self.assertEqual(folded.insight.no_data, [rule.name for rule in RULES])

    def test_at_most_a_hundred_findings_of_a_rule_are_open_and_the_others_open_later(self) -> None:
        folded = FoldedCluster()
        folded.connect(1)
        for word in ("Suspect", "Alive"):
            folded.happen([window_event(f"Swim.{word}", node=node) for node in range(100, 220)])
            if word == "Suspect":
                self.assertEqual((len(folded.insight.open_findings()), folded.insight.truncated), (100, True))
                folded.happen([window_event("Swim.Alive", node=node) for node in range(100, 110)])
                self.assertEqual((len(folded.insight.open_findings()), folded.insight.truncated), (100, True))
        self.assertEqual((folded.insight.open_findings(), folded.insight.truncated), ([], False))
        self.assertEqual(len({finding.id for _, finding in folded.heard}), 110)

    def test_closed_findings_are_removed_beyond_the_limit_and_the_time_range_of_the_log(self) -> None:
        self.patch(FindingStore, "MAX_CLOSED", 3)
        folded = FoldedCluster()
        folded.connect(1)
        for node in range(10, 15):
            folded.happen([window_event("Swim.Suspect", node=node)])
            folded.happen([window_event("Swim.Alive", node=node)])
        self.assertEqual([each.subject["node"] for each in folded.insight.findings()], [14, 13, 12])
        folded.insight.trim(START_MS + 450)
        self.assertEqual([each.subject["node"] for each in folded.insight.findings()], [14, 13])

    def test_there_are_no_changes_after_the_last_one(self) -> None:
        folded = FoldedCluster()
        folded.connect(1)
        folded.happen([elected(), stepped_down()])
        self.assertEqual((folded.insight.change_count, list(folded.insight.changed_since(0))), (0, []))
        folded.wait(5_000)
        changes = folded.insight.change_count
        self.assertEqual([each.change for each in folded.insight.changed_since(0)], [changes])
        self.assertEqual(list(folded.insight.changed_since(changes)), [])

    def test_steps_of_the_clock_do_not_close_findings(self) -> None:
        folded = FoldedCluster()
        folded.connect(1)
        folded.happen([elected(), stepped_down()])
        folded.wait(4_000)
        [before] = folded.insight.open_findings()
        folded.now_ms -= 3_600_000
        folded.wait(10_000)
        self.assertEqual(folded.insight.open_findings(), [before])
        folded.now_ms += 7_200_000
        folded.wait(1_000)
        self.assertEqual(folded.insight.open_findings(), [before])
