"""Restored folds give the same answers as folds that were never interrupted."""

import json
import random
from typing import Any, cast

from hypothesis import strategies as st
from twisted.logger import ILogObserver, LogEvent, formatEvent, globalLogPublisher
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, elected, fsyncs, stepped_down, window_event
from tests.support.folds.restored import MAX_AGE_MS, Keyframes, answers, fold
from tests.support.folds.strategies import HASTY, LOUD, SPICES, Step, WindowWriter, spiced, steps
from tests.support.folds.windows import Windows, mark
from tests.support.search import examples, given
from vizd.diagnosis.findings import keyframe as insight_keyframe
from vizd.diagnosis.findings.cases import Cases
from vizd.diagnosis.findings.finding import FindingStore
from vizd.diagnosis.findings.rule import Subjects
from vizd.diagnosis.findings.thresholds_file import parse_thresholds
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.shards.shard_store import ShardStore
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Window
from vizd.events.catalogue import KINDS
from vizd.folds import PART_RETENTION_MS, Folds, Settings
from vizd.state import snapshots as copied_dict
from vizd.state.stored_publishers import StoredPublishers
from vizd.state.timeline import keyframe as timeline_keyframe


class AnyLogTests(SynchronousTestCase):
    """Folding all windows has the same result as restoring a keyframe and folding the windows after it."""

    def setUp(self) -> None:
        for module, name in (
            (copied_dict, "_ROWS"), (insight_keyframe, "_ROWS"), (timeline_keyframe, "_SERIES_PER_PIECE"),
            (timeline_keyframe, "_NODES_PER_PIECE"),
        ):  # fmt: skip
            self.patch(module, name, 1)

    def check(
        self, windows: list[Window], kept_ms: int, seed: int, *, is_slow: bool = False, alone: bool = False
    ) -> None:
        """Create keyframes and restore them at random positions.

        :param is_slow: the keyframes are created while windows are folded.
        :param alone: see ``Keyframes``.
        """
        chance = random.Random(seed)
        original, keyframes = Folds(Settings(3_000, thresholds=HASTY)), Keyframes(alone=alone)
        restored = Folds(Settings(3_000, thresholds=HASTY))
        for number, window in enumerate(windows):
            fold(original, window, kept_ms)
            fold(restored, window, kept_ms)
            self.assertEqual(answers(restored), answers(original))
            keyframes.make(chance.choice((0, 1, 3, 10, 30, 1_000)))
            if not chance.randrange(3):
                keyframes.draw(window.position, restored)
                if not is_slow:
                    keyframes.make_all()
            if not chance.randrange(4):
                keyframes.all = [each for each in keyframes.all if each.is_whole]
                restored, position = keyframes.restored(HASTY)
                for behind in windows[position.seq : number + 1]:
                    fold(restored, behind, kept_ms)
                self.assertEqual(answers(restored), answers(original))

    @examples(25)
    @given(steps(KINDS, max_size=15), st.lists(SPICES, min_size=1, max_size=5), st.integers())
    def test_any_log_with_slow_keyframes(self, log: list[Step], spices: list[dict[str, Any]], seed: int) -> None:
        self.check(spiced(WindowWriter().windows(log), spices), 600_000, seed, is_slow=True)

    @examples(25)
    @given(steps(LOUD, max_size=20), st.lists(SPICES, min_size=1, max_size=5), st.integers())
    def test_findings_with_slow_keyframes(self, log: list[Step], spices: list[dict[str, Any]], seed: int) -> None:
        self.check(spiced(WindowWriter().windows(log), spices), 600_000, seed, is_slow=True)

    @examples(15)
    @given(steps(KINDS, max_size=15), st.lists(SPICES, min_size=1, max_size=5), st.integers(0, 20_000), st.integers())
    def test_any_log(self, log: list[Step], spices: list[dict[str, Any]], kept_ms: int, seed: int) -> None:
        self.check(spiced(WindowWriter().windows(log), spices), kept_ms, seed)

    @examples(25)
    @given(steps(LOUD, max_size=20), st.lists(SPICES, min_size=1, max_size=5), st.integers(0, 60_000), st.integers())
    def test_findings(self, log: list[Step], spices: list[dict[str, Any]], kept_ms: int, seed: int) -> None:
        self.check(spiced(WindowWriter().windows(log), spices), kept_ms, seed)

    @examples(15)
    @given(steps(LOUD, max_size=20), st.lists(SPICES, min_size=1, max_size=5), st.integers(0, 20_000), st.integers())
    def test_small_limits(self, log: list[Step], spices: list[dict[str, Any]], kept_ms: int, seed: int) -> None:
        for owner, name, bound in (
            (Cases, "MAX_OPEN", 2), (Cases, "MAX_SUBJECTS", 3), (FindingStore, "MAX_CLOSED", 4), (Subjects, "MAX", 3),
            (Members, "MAX_MEMBERS", 2), (StoredPublishers, "MAX_KNOWN", 3),
            (ShardStore, "MAX_SHARDS", 2), (StatusHistory, "SEGMENT_CHANGES", 3), (StatusHistory, "MAX_BYTES", 1_000),
        ):  # fmt: skip
            self.patch(owner, name, bound)
        self.check(spiced(WindowWriter().windows(log), spices), kept_ms, seed)

    @examples(8)
    @given(
        steps(KINDS, max_size=30), st.sampled_from((20, 100)), st.integers(0, 4_000_000), st.integers(), st.booleans()
    )
    def test_logs_of_hours(self, log: list[Step], slower: int, kept_ms: int, seed: int, alone: bool) -> None:
        log = [(moved_ms * slower, length_ms, happenings) for moved_ms, length_ms, happenings in log]
        self.check(list(WindowWriter().windows(log)), kept_ms, seed, alone=alone)


class Parts(SynchronousTestCase):
    """A keyframe with parts that are damaged, missing or incomplete."""

    def setUp(self) -> None:
        self.folds, self.keyframes, self.windows = Folds(Settings(MAX_AGE_MS, thresholds=HASTY)), Keyframes(), Windows()
        life = [elected(), window_event("Swim.Suspect", node=2), window_event("Wal.Fsync", node=1, ms=50), *fsyncs(20)]
        for second in range(30, 40):
            marks = [mark(1, events=len(life), connected=True), mark(2, lost=1, connected=second % 2 == 0)]
            fold(self.folds, self.windows.make(1_000 * second, [*life, stepped_down()], marks), 600_000)
            self.keyframes.draw(self.folds.projection.position, self.folds)
            self.keyframes.make_all()
        self.before = answers(self.folds)
        self.behind = self.windows.make(41_000, fsyncs(1), [mark(1, events=1)])
        self.logged: list[str] = []
        globalLogPublisher.addObserver(cast(ILogObserver, self.hear))
        self.addCleanup(globalLogPublisher.removeObserver, cast(ILogObserver, self.hear))

    def hear(self, event: LogEvent) -> None:
        self.logged.append(formatEvent(event))

    def asked(self, thresholds: Any = HASTY) -> dict[str, Any]:
        folds, _ = self.keyframes.restored(thresholds)
        fold(folds, self.behind, 600_000)
        return answers(folds)

    def test_all_parts_are_in_the_table_of_parts(self) -> None:
        self.assertEqual(set(self.keyframes.all[-1].parts), set(PART_RETENTION_MS))
        self.assertGreater(len(self.before["findings"]), 3)

    def test_only_a_damaged_part_is_not_restored(self) -> None:
        whole = self.asked()
        told_by = {
            "state": {"state"}, "coverage": {"nodes", "covered", "charts", "truncated"}, "timeline": {"charts"},
            "insight": {"findings", "changed", "insight", "statuses"}, "positions": {"positions"},
        }  # fmt: skip
        for part, asked in told_by.items():
            pieces = self.keyframes.all[-1].parts[part]
            for index, damaged in ((0, b"\xff" + pieces[0][1:]), (-1, pieces[-1][:-1])):
                self.keyframes.all[-1].parts[part] = [*pieces]
                self.keyframes.all[-1].parts[part][index] = damaged
                found = self.asked()
                [said] = self.flushWarned(part)
                self.assertIn("keyframe, piece", said)
                changed = {name for name in found if found[name] != whole[name]}
                self.assertTrue(changed <= asked, (part, changed))
                self.assertTrue(changed, part)
            self.keyframes.all[-1].parts[part] = pieces

    def flushWarned(self, part: str) -> list[str]:
        """Return the warnings about a part since the last call."""
        said = [each for each in self.logged if f"the part {part} of the keyframe before window" in each]
        self.logged.clear()
        return said

    def test_a_damaged_history_is_incomplete_and_has_no_wrong_values(self) -> None:
        charts = [json.loads(each)["counts"]["wal"] for each in self.before["charts"]]
        for number in (4, 5):  # The next keyframe repeats the newest second of each.
            del self.keyframes.all[number].parts["timeline/1"][-1]
        folds, _ = self.keyframes.restored(HASTY)
        for said in self.flushWarned("timeline/1"):
            self.assertIn("the last piece is missing", said)
        found = [json.loads(each)["counts"]["wal"] for each in answers(folds)["charts"]]
        for right, told in zip(charts, found, strict=True):
            self.assertTrue(all(value is None or value <= sure for value, sure in zip(told, right, strict=True)))
        self.assertEqual([number for number in range(10) if found[0][number] != charts[0][number]], [4])

    def test_a_state_that_cannot_be_restored_is_truncated(self) -> None:
        self.keyframes.all[-1].parts["state"] = []
        folds, position = self.keyframes.restored(HASTY)
        view = folds.projection.view()
        self.assertEqual((view.position, view.truncated, len(folds.projection)), (position, True, 0))
        self.logged.clear()

    def test_the_findings_of_a_disabled_rule_are_not_restored(self) -> None:
        followed = {each.rule for each in self.before["findings"]}
        self.assertIn("node-suspected", followed)
        folds, _ = self.keyframes.restored(parse_thresholds('{"node-suspected": {"enabled": false}}'))
        self.assertEqual({each.rule for each in folds.insight.findings()}, followed - {"node-suspected"})

    def test_an_incomplete_keyframe_is_not_restored(self) -> None:
        fold(self.folds, self.behind, 600_000)
        self.keyframes.draw(self.folds.projection.position, self.folds)
        self.keyframes.make(3)
        folds, _ = self.keyframes.restored(HASTY)
        self.assertEqual(answers(folds), self.before)


class DueTests(SynchronousTestCase):
    """What is due after the keyframe happens at the same time as without a restart."""

    def setUp(self) -> None:
        self.folds, self.keyframes, self.windows = Folds(Settings(MAX_AGE_MS)), Keyframes(), Windows()

    def happen(self, at_ms: int, *events: WindowEvent, marks: tuple[PublisherMark, ...] = ()) -> Window:
        window = self.windows.make(at_ms, events, marks or [mark(1, events=len(events))])
        fold(self.folds, window, 5_000)
        return window

    def draw(self) -> None:
        self.keyframes.draw(self.folds.projection.position, self.folds)

    def test_a_finding_that_was_due_while_the_keyframe_was_created_opens_in_time(self) -> None:
        self.happen(10_000, elected(), stepped_down())
        self.draw()
        due = self.happen(13_500)
        [finding] = self.folds.insight.findings()
        self.keyframes.make_all()
        restored, _ = self.keyframes.restored()
        self.assertEqual(restored.insight.findings(), [])
        fold(restored, due, 5_000)
        self.assertEqual(restored.insight.findings(), [finding])

    def test_a_node_that_had_left_is_no_finding(self) -> None:
        self.happen(10_000, window_event("Swim.Leave", node=2), marks=(mark(1, events=1), mark(2, connected=True)))
        self.happen(10_100, window_event("Swim.Leave", node=2))
        self.draw()
        self.keyframes.make_all()
        restored, _ = self.keyframes.restored()
        gone = [self.happen(11_000, marks=(mark(2, connected=False),)), self.happen(20_000)]
        for window in gone:
            fold(restored, window, 60_000)
        self.assertEqual([each.rule for each in restored.insight.findings()], [])

    def test_nodes_are_forgotten_in_the_same_order(self) -> None:
        self.happen(10_000, window_event("Swim.Suspect", node=2), window_event("Swim.Leave", node=3))
        self.happen(10_100, window_event("Swim.Leave", node=2))
        self.draw()
        self.keyframes.make_all()
        restored, _ = self.keyframes.restored()
        fold(restored, self.happen(500_000), 5_000)
        self.assertEqual(answers(restored), answers(self.folds))

    def test_nodes_leave_the_timeline_at_the_same_time(self) -> None:
        self.happen(10_000, *(event for node in range(1, 8) for event in fsyncs(1, node=node)))
        for second in range(11, 16):
            self.happen(1_000 * second)
        self.draw()
        self.keyframes.make_all()
        restored, _ = self.keyframes.restored()
        left = []
        for second in range(16, 40):
            fold(restored, self.happen(1_000 * second), 5_000)
            left.append(len(self.folds.timeline.nodes))
            self.assertEqual(len(restored.timeline.nodes), left[-1])
        self.assertEqual((left[0], left[-1]), (7, 0))
