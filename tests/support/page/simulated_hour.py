"""Writes the data directory of a daemon that has watched a simulated cluster for almost an hour.

Its pictures show a time line as operators see it. The cluster of ``Cluster`` can continue this history.
"""

import time
from pathlib import Path
from unittest.mock import patch

from twisted.internet.defer import ensureDeferred
from twisted.internet.task import Clock

from tests.support.eventlog.disk import InlineWorker
from tests.support.sim.daemon import Simulation
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.window import Window, WindowDraft
from vizd.folds import PART_RETENTION_MS, Folds, Settings
from vizd.sim.scenarios import SCENARIOS
from vizd.sim.scenarios.healthy import start_healthy_activity
from vizd.sim.scenarios.node_faults import _crash
from vizd.sim.scenarios.scenario import MINUTE_MS, Scenario, ScenarioCluster

__all__ = ["write_hour"]

HOUR_MS = 60 * MINUTE_MS
MINUTES = 55
RATE = 40
"""Events per second. More would take longer than the pictures are worth."""
SLOW_DISK_MS, CRASH_MS = 4 * MINUTE_MS, 30 * MINUTE_MS


def write_hour(directory: Path) -> None:
    """Simulate a cluster of five nodes whose history ends now: a disk is slow at first, and later a node dies."""
    now_ms = time.time_ns() // 1_000_000
    folds = Folds(Settings(HOUR_MS))
    log = DiskLog(directory, "here", HOUR_MS, 1 << 30, Clock(), folds.keyframe_parts, PART_RETENTION_MS)
    log._start(InlineWorker(), [InlineWorker()])  # It writes at once, in this thread.
    folds.subscribe_to(log)
    with patch.dict(SCENARIOS, hour=Scenario("a slow disk, and later a dead node", _start)):
        simulation = Simulation("hour", RATE, tick_ms=1_000, seed=1, start_ms=now_ms - MINUTES * MINUTE_MS)
    simulation.log.listen(lambda window: log.append(_draft(window)))
    simulation.receive(MINUTES * 60).end()
    ensureDeferred(log.close())


def _start(cluster: ScenarioCluster) -> None:
    start_healthy_activity(cluster)
    cluster.schedule_repeatedly(SLOW_DISK_MS, 2 * HOUR_MS, _slow_down)
    cluster.schedule_repeatedly(CRASH_MS, 2 * HOUR_MS, _crash)


def _slow_down(cluster: ScenarioCluster) -> None:
    cluster.disks[cluster.busiest_leader()].slow_down(cluster.context.scheduler, 40, 2 * MINUTE_MS)


def _draft(window: Window) -> WindowDraft:
    return WindowDraft(window.start_ms, window.end_ms - window.start_ms, window.facets, window.fragments, window.marks)
