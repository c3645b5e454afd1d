"""Restored incidents give the same answers as incidents that were never interrupted."""

import random
from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.restored import Keyframes, fold
from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.folds.strategies import HASTY, LOUD, SPICES, Step, WindowWriter, spiced, steps
from tests.support.search import examples, given
from tests.support.sim.incidents import run
from vizd.eventlog.window import Window
from vizd.folds import Folds
from vizd.incidents import keyframe, record, versions
from vizd.incidents.fold import Incidents
from vizd.incidents.grouping import Groups
from vizd.insight.cases import Cases
from vizd.insight.finding import FindingStore
from vizd.insight.thresholds import parse_thresholds
from vizd.legacy.tables_v1 import incidents_codec
from vizd.state import snapshots
from vizd.verdicts.reports import Reports

KEPT_MS = 3_600_000


def answers(folds: Folds) -> dict[str, Any]:
    """Return the answers of all queries about incidents."""
    incidents, newest_ms = folds.incidents, folds.coverage.newest_ms or 0
    instants = [newest_ms - age_ms for age_ms in (1, 700, 5_000, 20_000, 60_000)]
    return {
        "changes": (incidents.change_count, list(incidents.changed_since(0))),
        "incidents": incidents.between(None, None),
        "earlier": [incidents.at(at_ms) for at_ms in instants],
        "summaries": [incidents.summary(at_ms) for at_ms in (None, *instants)],
        "reachability": [incidents.reachability(at_ms) for at_ms in (None, *instants)],
        "copies": incidents.shard_copies(),
    }


class ScenarioTests(SynchronousTestCase):
    """Folding a scenario has the same result as restoring a keyframe from its middle and folding the rest."""

    def check(self, windows: list[Window], at: int) -> None:
        original, keyframes = Folds(KEPT_MS), Keyframes(alone=True)
        for window in windows[:at]:
            fold(original, window, KEPT_MS)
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
        asked, other = Folds(KEPT_MS), Folds(KEPT_MS)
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
        original, keyframes = Folds(3_000, HASTY), Keyframes(alone=True)
        restored = Folds(3_000, HASTY)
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
            (Cases, "MAX_OPEN", 2), (FindingStore, "MAX_CLOSED", 4), (Incidents, "MAX_ENDED", 2),
            (Groups, "MAX_OF_RULE", 2), (Reports, "MAX_REPORTS", 3), (record, "_MAX_ENDED", 2),
            (versions, "_MAX_BYTES", 500),
        ):  # fmt: skip
            self.patch(owner, name, bound)
        self.check(spiced(WindowWriter().windows(log), spices), 60_000, seed)


class SecondReleaseTests(SynchronousTestCase):
    def test_an_open_incident_about_a_dead_node_continues_and_keeps_its_time_without_writes(self) -> None:
        cluster = ScriptedCluster()
        cluster.kill(2)
        cluster.wait(5)
        cluster.replace_leader(2, 1)
        before = cluster.one()
        [known] = cluster.incidents._groups.records.values()
        problems = {
            each.finding: (each.finding, each.rule, "", each.node, each.shard, each.from_ms, each.to_ms, each.position)
            for each in known.problems
            if each.finding
        }
        tables = [
            ("records", [(before.id, (before.id, before.from_ms, None, None, problems))]),
            ("incidents", [before]),
        ]
        keyframes = Keyframes(alone=True)
        keyframes.draw(cluster.windows[-1].position, cluster.folds)
        keyframes.make_all()
        keyframes.all[0].parts["incidents"] = list(incidents_codec.encode_contents(tables))
        restored, position = keyframes.restored()
        [incident] = restored.incidents.between(None, None)
        self.assertEqual((incident.id, incident.title, incident.open), (before.id, "Node 2 died.", True))
        self.assertEqual(incident.impact, before.impact)
        cluster.start(2)
        cluster.report("Alive", [2], [1, 3])
        cluster.wait(35)
        for window in cluster.windows[position.seq :]:
            fold(restored, window, KEPT_MS)
        [incident] = restored.incidents.between(None, None)
        self.assertEqual((incident.open, incident.steps[-1].text), (False, cluster.steps()[-1]))


class WithoutIncidentsTests(SynchronousTestCase):
    """Keyframes of versions that had no incidents: these are made from the findings."""

    def restored(self, windows: list[Window]) -> tuple[Folds, Folds]:
        """Return the original folds after these windows, and those that were restored without incidents."""
        original, keyframes = Folds(KEPT_MS), Keyframes(alone=True)
        for window in windows:
            fold(original, window, KEPT_MS)
        keyframes.draw(original.projection.position, original)
        keyframes.make_all()
        del keyframes.all[0].parts["incidents"]
        restored, _ = keyframes.restored()
        return original, restored

    def test_open_and_ended_incidents(self) -> None:
        for at in (90, 590):
            original, restored = self.restored(run("partition", 60).windows[:at])
            [expected], [incident] = original.incidents.between(None, None), restored.incidents.between(None, None)
            self.assertEqual((incident.id, incident.open, incident.cause), (expected.id, expected.open, expected.cause))
            self.assertLess(abs(incident.from_ms - expected.from_ms), 1_000)
            self.assertEqual(incident.to_ms, expected.to_ms)
            self.assertEqual(set(incident.findings), set(expected.findings))

    def test_a_damaged_keyframe(self) -> None:
        original, keyframes = Folds(KEPT_MS), Keyframes(alone=True)
        for window in run("node-crash", 50).windows[:125]:
            fold(original, window, KEPT_MS)
        keyframes.draw(original.projection.position, original)
        keyframes.make_all()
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
        original, keyframes = Folds(KEPT_MS), Keyframes(alone=True)
        windows = run("slow-disk", 30, 500).windows
        for window in windows[:-1]:
            fold(original, window, KEPT_MS)
        keyframes.draw(windows[-2].position, original)
        keyframes.make_all()
        restored, _ = keyframes.restored(parse_thresholds('{"fsync-slow": {"enabled": false}}'))
        fold(restored, windows[-1], KEPT_MS)
        self.assertEqual(original.incidents.summary().title, "fsync is slow on node 1.")
        self.assertEqual(restored.incidents.summary().title[:18], "All 5 nodes are up")
