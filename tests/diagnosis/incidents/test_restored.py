"""Restored incidents give the same answers as incidents that were never interrupted."""

import random
from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.restored import Keyframes, fold
from tests.support.folds.strategies import HASTY, LOUD, SPICES, Step, WindowWriter, spiced, steps
from tests.support.search import examples, given
from tests.support.sim.incidents import run
from vizd.diagnosis.findings.cases import Cases
from vizd.diagnosis.findings.finding import FindingStore
from vizd.diagnosis.findings.thresholds_file import parse_thresholds
from vizd.diagnosis.incidents import condense, keyframe
from vizd.diagnosis.incidents.history import versions
from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.diagnosis.incidents.tracking.grouping import Groups
from vizd.diagnosis.verdicts.nodes.reports import Reports
from vizd.eventlog.window import Window
from vizd.folds import Folds, Settings
from vizd.state import snapshots

KEPT_MS = 3_600_000


def answers(folds: Folds) -> dict[str, Any]:
    """Return the answers of all queries about incidents."""
    incidents = folds.incidents
    newest_ms = folds.coverage.newest_ms or 0
    instants = [newest_ms - age_ms for age_ms in (1, 700, 5_000, 20_000, 60_000)]
    return {
        "changes": (incidents.change_count, list(incidents.changed_since(0))),
        "incidents": incidents.between(None, None),
        "earlier": [incidents.at(at_ms) for at_ms in instants],
        "summaries": [incidents.summary(at_ms) for at_ms in (None, *instants)],
        "reachability": [incidents.reachability(at_ms) for at_ms in (None, *instants)],
        "complete": incidents.complete_from_ms,
        "copies": folds.cluster.statuses.replicas_by_shard(),
    }


def folded(windows: list[Window]) -> Folds:
    folds = Folds(Settings(KEPT_MS))
    for window in windows:
        fold(folds, window, KEPT_MS)
    return folds


def keyframe_of(folds: Folds) -> Keyframes:
    """Return one complete keyframe of the folds as they are now."""
    keyframes = Keyframes(alone=True)
    keyframes.draw(folds.projection.position, folds)
    keyframes.make_all()
    return keyframes


class ScenarioTests(SynchronousTestCase):
    """Folding a scenario has the same result as restoring a keyframe from its middle and folding the rest."""

    def check(self, windows: list[Window], at: int) -> None:
        original = folded(windows[:at])
        keyframes = Keyframes(alone=True)
        keyframes.draw(windows[at - 1].position, original)
        for window in windows[at:]:
            fold(original, window, KEPT_MS)  # While the pieces are made.
            keyframes.make(1)
        keyframes.make_all()
        restored, position = keyframes.restored()
        for window in windows[position.seq :]:
            fold(restored, window, KEPT_MS)
        expected = answers(original)
        self.assertTrue(expected["incidents"])
        for name, answer in answers(restored).items():
            self.assertEqual(answer, expected[name], name)

    def test_a_crash(self) -> None:
        for at_s in (5.2, 9, 20):
            self.check(run("node-crash", 50).windows, round(at_s * 10))

    def test_a_partition(self) -> None:
        self.check(run("partition", 60).windows, 62)


class ReaderTests(SynchronousTestCase):
    def test_answers_do_not_depend_on_earlier_questions(self) -> None:
        """Daemons with the same log have the same incidents, whatever their clients ask for."""
        asked = Folds(Settings(KEPT_MS))
        other = Folds(Settings(KEPT_MS))
        for number, window in enumerate(run("slow-disk", 30, 500).windows):
            fold(asked, window, KEPT_MS)
            fold(other, window, KEPT_MS)
            if number % 7 == 0:
                asked.timeline.flush()
                asked.incidents.summary()
                asked.incidents.at(window.start_ms - 3_000)
        self.assertEqual(answers(asked), answers(other))


class AnyLogTests(SynchronousTestCase):
    """The same for any sequence of events, with keyframes at random positions."""

    def setUp(self) -> None:
        self.patch(snapshots, "_ROWS", 1)
        self.patch(keyframe, "_ROWS", 1)

    def check(self, windows: list[Window], kept_ms: int, seed: int) -> None:
        chance = random.Random(seed)
        keyframes = Keyframes(alone=True)
        original = Folds(Settings(3_000, thresholds=HASTY))
        restored = Folds(Settings(3_000, thresholds=HASTY))
        for number, window in enumerate(windows):
            fold(original, window, kept_ms)
            fold(restored, window, kept_ms)
            self.assertEqual(answers(restored), answers(original))
            keyframes.make(chance.choice((0, 1, 10, 1_000)))
            if not chance.randrange(3):
                keyframes.draw(window.position, restored)
            if not chance.randrange(4):
                keyframes.all = [each for each in keyframes.all if each.is_whole]
                restored, position = keyframes.restored(HASTY)
                for behind in windows[position.seq : number + 1]:
                    fold(restored, behind, kept_ms)
                self.assertEqual(answers(restored), answers(original))

    @examples(15)
    @given(steps(LOUD, max_size=20), st.lists(SPICES, min_size=1, max_size=5), st.integers(0, 60_000), st.integers())
    def test_any_log(self, log: list[Step], spices: list[dict[str, Any]], kept_ms: int, seed: int) -> None:
        self.check(spiced(WindowWriter().windows(log), spices), kept_ms, seed)

    @examples(15)
    @given(steps(LOUD, max_size=20), st.lists(SPICES, min_size=1, max_size=5), st.integers())
    def test_small_limits(self, log: list[Step], spices: list[dict[str, Any]], seed: int) -> None:
        for owner, name, bound in (
            (Cases, "MAX_OPEN", 2),
            (FindingStore, "MAX_CLOSED", 4),
            (IncidentStore, "MAX_ENDED", 2),
            (Groups, "MAX_OF_RULE", 2),
            (Reports, "MAX_REPORTS", 3),
            (condense, "_MAX_ENDED", 2),
            (condense, "_MIN_SETTLED", 1),
            (Reports, "CHUNK_REPORTS", 2),
            (versions, "_CHUNK_BYTES", 500),
            (versions, "_MAX_PACKED_BYTES", 2_000),
        ):
            self.patch(owner, name, bound)
        self.check(spiced(WindowWriter().windows(log), spices), 60_000, seed)


class WithoutIncidentsTests(SynchronousTestCase):
    """Keyframes of versions that had no incidents: these are made from the findings."""

    def restored(self, windows: list[Window]) -> tuple[Folds, Folds]:
        """Return the original folds after these windows, and those that were restored without incidents."""
        original = folded(windows)
        keyframes = keyframe_of(original)
        del keyframes.all[0].parts["incidents"]
        restored, _ = keyframes.restored()
        return original, restored

    def test_open_and_ended_incidents(self) -> None:
        for at in (90, 590):
            original, restored = self.restored(run("partition", 60).windows[:at])
            [expected] = original.incidents.between(None, None)
            [incident] = restored.incidents.between(None, None)
            self.assertEqual((incident.id, incident.open, incident.cause), (expected.id, expected.open, expected.cause))
            self.assertLess(abs(incident.from_ms - expected.from_ms), 1_000)
            self.assertEqual(incident.to_ms, expected.to_ms)
            self.assertEqual(set(incident.findings), set(expected.findings))

    def test_a_damaged_keyframe(self) -> None:
        keyframes = keyframe_of(folded(run("node-crash", 50).windows[:125]))
        keyframes.all[0].parts["incidents"].pop()
        restored, _ = keyframes.restored()
        self.assertEqual([each.title for each in restored.incidents.between(None, None)], ["Node 1 died."])

    def test_they_continue(self) -> None:
        _, restored = self.restored(run("node-crash", 50).windows[:90])
        heard: list[str] = []
        restored.incidents.listen(lambda incident, word: heard.append(word))
        for window in run("node-crash", 50).windows[90:500]:
            fold(restored, window, KEPT_MS)
        [incident] = restored.incidents.between(None, None)
        self.assertEqual((incident.title, incident.open), ("Node 1 died.", False))
        self.assertEqual((heard.count("opened"), heard.count("closed")), (0, 1))

    def test_the_findings_of_a_rule_that_is_disabled_now_are_closed(self) -> None:
        windows = run("slow-disk", 30, 500).windows
        original = folded(windows[:-1])
        keyframes = keyframe_of(original)
        restored, _ = keyframes.restored(parse_thresholds('{"fsync-slow": {"enabled": false}}'))
        fold(restored, windows[-1], KEPT_MS)
        self.assertEqual(original.incidents.summary().title, "fsync is slow on node 1.")
        self.assertEqual(restored.incidents.summary().title[:18], "All 5 nodes are up")
