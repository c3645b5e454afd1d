"""Tests of ``vizd.insight.fold``, ``cases`` and ``finding_store``: what applies to all rules."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.insight.rules.test_shard_writes import elected, stepped_down
from tests.insight.watched import START_MS, Watched
from tests.search import examples
from tests.state.streams import Chronicle, Step, steps
from tests.state.windows import mark
from tests.stream.made import fsyncs, made
from vizd.eventlog.window import PublisherMark, Window, WindowDraft
from vizd.events.catalogue import KINDS
from vizd.insight.cases import Cases
from vizd.insight.finding import SEVERITIES, Finding, FindingStore
from vizd.insight.fold import Insight
from vizd.insight.rule import Subjects
from vizd.insight.rules import RULES
from vizd.insight.thresholds import Thresholds
from vizd.verdicts.members import Members

HASTY = Thresholds(
    {rule.name: {each.name: each.minimum for each in rule.thresholds if each.name != "within_s"} for rule in RULES}
)
"""With these, short streams of events cause findings of all rules."""
LOUD = [each for each in KINDS if each.type.name in ("Compaction", "Lsm", "Raft", "Swim", "Shard")]
SPICES = st.sampled_from([{}, {}, {"lost": 3}, {"skew_ms": 50}, {"skew_ms": 0}, {"restated": True}, {"refused": True}])


def spiced(windows: Iterable[Window], spices: Sequence[dict[str, Any]]) -> list[Window]:
    """Return the windows with additional values in their marks. Marks with events or a connect are not changed to
    ``refused``.
    """
    made_of: list[Window] = []
    for number, window in enumerate(windows):
        spice = spices[number % len(spices)]
        marks: list[PublisherMark] = [
            each if "refused" in spice and (each.events or each.connected is not None) else replace(each, **spice)
            for each in window.marks
        ]
        events = window.position.total_events - len(window.fragments)
        length_ms = window.end_ms - window.start_ms
        draft = WindowDraft(window.start_ms, length_ms, window.facets, window.fragments, marks)
        made_of.append(Window(window.seq, window.start_ms, "test", draft, events))
    return made_of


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
        watched = Watched(HASTY)
        newest: dict[str, Finding] = {}
        for window in spiced(Chronicle().windows(log), spices):
            watched.fold(window)
            watched.insight.trim(window.end_ms - kept_ms)
            self.check(watched.insight, window)
        for number, (word, finding) in enumerate(watched.heard, 1):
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
        kept = {each.id: each for each in watched.insight.findings()}
        self.assertEqual(kept, {name: newest[name] for name in kept})
        self.assertLessEqual({each.id for each in newest.values() if each.open}, set(kept))
        for change in range(watched.insight.change_count + 1):
            changed = list(watched.insight.changed_since(change))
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
            watched = Watched(HASTY)
            for window in spiced(Chronicle().windows(log), spices):
                watched.fold(window)
            both.append(watched.heard)
        self.assertEqual(*both)


class InsightTests(SynchronousTestCase):
    """Behaviour that all rules have in common."""

    def test_a_healthy_cluster_has_no_findings(self) -> None:
        watched = Watched()
        watched.connect(1, 2)
        life = [
            elected(1), made("Swim.Alive", node=1), *fsyncs(20), made("Compaction.Start", owner=7, node=1),
            made("Compaction.Finish", owner=7, node=1), made("Lsm.WritePressureUpdate", owner=7, node=1, ratio=0.3),
            made("Shard.Plan", shard=7), made("Shard.SnapshotStart", shard=7), made("Shard.SnapshotDone", shard=7),
            made("Shard.Cutover", shard=7),
        ]  # fmt: skip
        for _ in range(100):
            watched.happen(life, mark(1, events=len(life), skew_ms=20), after_ms=500)
        self.assertEqual(watched.heard, [])

    def test_without_events_no_data_lists_all_rules_in_order(self) -> None:
        watched = Watched()
        watched.wait(10_000)
        self.assertEqual(watched.insight.no_data, [rule.name for rule in RULES])

    def test_at_most_a_hundred_findings_of_a_rule_are_open_and_the_others_open_later(self) -> None:
        watched = Watched()
        watched.connect(1)
        for word in ("Suspect", "Alive"):
            watched.happen([made(f"Swim.{word}", node=node) for node in range(100, 220)])
            if word == "Suspect":
                self.assertEqual((len(watched.insight.open_findings()), watched.insight.truncated), (100, True))
                watched.happen([made("Swim.Alive", node=node) for node in range(100, 110)])
                self.assertEqual((len(watched.insight.open_findings()), watched.insight.truncated), (100, True))
        self.assertEqual((watched.insight.open_findings(), watched.insight.truncated), ([], False))
        self.assertEqual(len({finding.id for _, finding in watched.heard}), 110)

    def test_closed_findings_are_removed_beyond_the_limit_and_the_time_range_of_the_log(self) -> None:
        self.patch(FindingStore, "MAX_CLOSED", 3)
        watched = Watched()
        watched.connect(1)
        for node in range(10, 15):
            watched.happen([made("Swim.Suspect", node=node)])
            watched.happen([made("Swim.Alive", node=node)])
        self.assertEqual([each.subject["node"] for each in watched.insight.findings()], [14, 13, 12])
        watched.insight.trim(START_MS + 450)
        self.assertEqual([each.subject["node"] for each in watched.insight.findings()], [14, 13])

    def test_there_are_no_changes_after_the_last_one(self) -> None:
        watched = Watched()
        watched.connect(1)
        watched.happen([elected(), stepped_down()])
        self.assertEqual((watched.insight.change_count, list(watched.insight.changed_since(0))), (0, []))
        watched.wait(5_000)
        changes = watched.insight.change_count
        self.assertEqual([each.change for each in watched.insight.changed_since(0)], [changes])
        self.assertEqual(list(watched.insight.changed_since(changes)), [])

    def test_steps_of_the_clock_do_not_close_findings(self) -> None:
        watched = Watched()
        watched.connect(1)
        watched.happen([elected(), stepped_down()])
        watched.wait(4_000)
        [before] = watched.insight.open_findings()
        watched.now_ms -= 3_600_000
        watched.wait(10_000)
        self.assertEqual(watched.insight.open_findings(), [before])
        watched.now_ms += 7_200_000
        watched.wait(1_000)
        self.assertEqual(watched.insight.open_findings(), [before])
