"""Tests of ``vizd.diagnosis.findings.fold``, ``cases`` and ``finding``: what applies to all rules."""

from collections import Counter
from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import elected, fsyncs, stepped_down, window_event
from tests.support.folds.folded_cluster import START_MS, FoldedCluster
from tests.support.folds.strategies import HASTY, LOUD, SPICES, Step, WindowWriter, spiced, steps
from tests.support.folds.windows import mark
from tests.support.search import examples, given
from vizd.diagnosis.findings.cases import Cases
from vizd.diagnosis.findings.finding import SEVERITIES, Finding, FindingStore
from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.findings.rule import Subjects
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.eventlog.window import Window


class AnyStreamTests(SynchronousTestCase):
    """Properties that hold for any log. ``tests.support.folds.strategies`` makes random logs with many problems."""

    def setUp(self) -> None:
        # Low limits, so that short logs reach them.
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
        for window in spiced(WindowWriter().windows(log), spices):
            folded.fold(window)
            folded.insight.trim(window.end_ms - kept_ms)
            self.check_findings(folded.insight, window)
        self.check_versions(folded.heard)
        self.check_kept(folded.insight, newest={finding.id: finding for _, finding in folded.heard})

    def check_versions(self, versions: list[tuple[str, Finding]]) -> None:
        """Check that each finding opens once, keeps its identity, and does not change after it has closed."""
        newest: dict[str, Finding] = {}
        for number, (transition, finding) in enumerate(versions, 1):
            before = newest.get(finding.id)
            self.assertEqual((finding.change, finding.open), (number, transition != "closed"))
            self.assertEqual(transition == "opened", before is None, "each id belongs to one finding")
            if before is not None:
                self.assertTrue(before.open, "a closed finding has changed")
                self.assertEqual(
                    (finding.rule, finding.severity, finding.subject, finding.first_ms),
                    (before.rule, before.severity, before.subject | finding.subject, before.first_ms),
                )
                self.assertTrue(before.conclusive or not finding.conclusive, "a finding has become conclusive again")
            newest[finding.id] = finding

    def check_kept(self, insight: Insight, newest: dict[str, Finding]) -> None:
        """Check that all open findings are kept, that only newest versions are, and that clients get them in order.

        :param newest: the newest version of each finding that there ever was, by id.
        """
        kept = sorted(insight.findings(), key=lambda finding: finding.change)
        self.assertEqual(kept, [newest[finding.id] for finding in kept])
        open_ids = {finding.id for finding in newest.values() if finding.open}
        self.assertLessEqual(open_ids, {finding.id for finding in kept})
        for change in range(insight.change_count + 1):
            expected = [finding for finding in kept if finding.change > change]
            self.assertEqual(list(insight.changed_since(change)), expected)

    def check_findings(self, insight: Insight, window: Window) -> None:
        """Check the limits, the order and the form of the findings after a window."""
        findings = insight.findings()
        open_findings = [finding for finding in findings if finding.open]
        for open_count in Counter(finding.rule for finding in open_findings).values():
            self.assertLessEqual(open_count, Cases.MAX_OPEN)
        self.assertLessEqual(len(findings) - len(open_findings), FindingStore.MAX_CLOSED)
        self.assertEqual(insight.open_findings(), open_findings)
        ranks = [(not finding.open, SEVERITIES.index(finding.severity), -finding.change) for finding in findings]
        self.assertEqual(ranks, sorted(ranks))
        for finding in findings:
            self.assertRegex(finding.id, rf"\A{finding.rule}/[a-z0-9/-]{{1,100}}\Z")
            self.assertLessEqual(len(finding.id), 128)
            self.assertTrue(1 <= len(finding.positions) <= 8)
            self.assertEqual(list(finding.positions), sorted(set(finding.positions), key=lambda position: position.seq))
            self.assertLessEqual(finding.positions[-1].seq, window.seq)
            self.assertLessEqual(finding.first_ms, finding.last_ms)

    @examples(12)
    @given(steps(LOUD, max_size=20), st.lists(SPICES, min_size=1, max_size=5))
    def test_the_same_log_has_the_same_findings(self, log: list[Step], spices: list[dict[str, Any]]) -> None:
        versions_of_runs = []
        for _ in range(2):
            folded = FoldedCluster(HASTY)
            for window in spiced(WindowWriter().windows(log), spices):
                folded.fold(window)
            versions_of_runs.append(folded.heard)
        self.assertEqual(*versions_of_runs)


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
        folded.happen([window_event("Swim.Suspect", node=node) for node in range(100, 220)])
        self.assertEqual((len(folded.insight.open_findings()), folded.insight.truncated), (100, True))
        folded.happen([window_event("Swim.Alive", node=node) for node in range(100, 110)])
        self.assertEqual((len(folded.insight.open_findings()), folded.insight.truncated), (100, True))
        folded.happen([window_event("Swim.Alive", node=node) for node in range(100, 220)])
        self.assertEqual((folded.insight.open_findings(), folded.insight.truncated), ([], False))
        # The last ten nodes were alive again before their findings could open.
        self.assertEqual(len({finding.id for _, finding in folded.heard}), 110)

    def test_the_findings_are_truncated_while_a_rule_can_track_no_more_subjects(self) -> None:
        self.patch(Subjects, "MAX", 3)
        folded = FoldedCluster()
        folded.connect(1)
        for kind, is_truncated in (("Compaction.Start", True), ("Compaction.Finish", False)):
            folded.happen([window_event(kind, owner=shard, node=1) for shard in range(4)])
            self.assertEqual(folded.insight.truncated, is_truncated)

    def test_closed_findings_are_removed_beyond_the_limit_and_the_time_range_of_the_log(self) -> None:
        self.patch(FindingStore, "MAX_CLOSED", 3)
        folded = FoldedCluster()
        folded.connect(1)
        for node in range(10, 15):
            folded.happen([window_event("Swim.Suspect", node=node)])
            folded.happen([window_event("Swim.Alive", node=node)])
        self.assertEqual([finding.subject["node"] for finding in folded.insight.findings()], [14, 13, 12])
        # Each window lasts 50 ms, so this time is after the end of the finding about node 12.
        folded.insight.trim(START_MS + 450)
        self.assertEqual([finding.subject["node"] for finding in folded.insight.findings()], [14, 13])

    def test_there_are_no_changes_after_the_last_one(self) -> None:
        folded = FoldedCluster()
        folded.connect(1)
        folded.happen([elected(), stepped_down()])
        self.assertEqual((folded.insight.change_count, list(folded.insight.changed_since(0))), (0, []))
        folded.wait(5_000)
        changes = folded.insight.change_count
        self.assertEqual([finding.change for finding in folded.insight.changed_since(0)], [changes])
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
