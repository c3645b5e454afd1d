"""No fold changes a value of a ``CopiedDict`` without looking it up by its key.

Such a change would get into a keyframe that was started before it. So here a copy of each such dict is running during
every window, and is compared afterwards with one that was finished before the window.
"""

import gc
from collections.abc import Iterable
from itertools import chain
from types import FunctionType, ModuleType
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import HOUR_MS, ScriptedCluster
from tests.support.sim.daemon import SimulatedDaemon, Simulation
from tests.support.sim.recordings import played
from vizd.diagnosis.findings.cases import Cases
from vizd.diagnosis.findings.rules import RULES
from vizd.eventlog.window import Position, Window
from vizd.folds import Folds, Settings
from vizd.sim.scenarios import SCENARIOS
from vizd.state.snapshots import CopiedDict


def copied_dicts(root: object) -> list[CopiedDict[Any, Any]]:
    """Return each ``CopiedDict`` that an object holds, however deeply, so that a new one is checked too."""
    seen = {id(root): root}
    pending = [root]
    while pending:
        for each in gc.get_referents(pending.pop()):
            if id(each) not in seen and not isinstance(each, type | ModuleType | FunctionType):
                seen[id(each)] = each
                pending.append(each)
    return [each for each in seen.values() if isinstance(each, CopiedDict)]


def windows_of(daemon: SimulatedDaemon) -> list[Window]:
    return [daemon.window(Position(seq, 0, None)) for seq in range(1, daemon.log.head.seq + 1)]


class CopyTests(SynchronousTestCase):
    def check(self, windows: Iterable[Window], where: str = "") -> None:
        folds = Folds(Settings(HOUR_MS))
        dicts = copied_dicts(folds)
        self.assertGreater(len(dicts), len(RULES))
        for window in windows:
            copies = [(each, list(each.copy_in_parts()), each.copy_in_parts()) for each in dicts if each]
            for fold in folds.in_order:
                fold.fold(window)
            folds.trim(window.end_ms - 20_000)
            for copied, finished, running in copies:
                for before, after in zip(chain(*finished), chain(*running), strict=True):
                    if before != after:
                        old, new = copied.decode_entries([before, after])
                        self.fail(f"window {window.seq} {where} has changed, without a look-up,\n{old} into\n{new}")

    def test_cases_that_wait_for_a_finding_and_nodes_that_are_forgotten(self) -> None:
        cluster = ScriptedCluster(shards=Cases.MAX_OPEN + 5, leaders=[1])
        cluster.kill(1)
        cluster.wait(6)
        cluster.send(*(cluster.election(2, shard, 2) for shard in range(10)))
        cluster.wait(3)
        cluster.forget(1)
        cluster.leave(2, 3)
        cluster.wait(3)
        self.check(cluster.windows)

    def test_replicas_that_move_away(self) -> None:
        cluster = ScriptedCluster(shards=2, leaders=[1])
        for _ in range(40):
            cluster.open_shards(1, 2)
            cluster.open_shards(3, shards=[0])
            cluster.wait(10)
        self.assertEqual(cluster.statuses.shards[1].replicas, (1, 2))
        self.check(cluster.windows)

    def test_real_failures(self) -> None:
        self.check(windows_of(played("traffic/night-202")))

    def test_each_scenario_with_findings(self) -> None:
        for name, scenario in SCENARIOS.items():
            if scenario.findings:
                simulation = Simulation(name, rate=20, tick_ms=1_000, shards=4).receive(40).end()
                self.check(windows_of(simulation), f"of {name}")
