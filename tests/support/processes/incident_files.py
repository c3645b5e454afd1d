"""Exports incident files from a daemon, and replays them into one."""

import asyncio
import io
from concurrent.futures import wait
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import TIMEOUT_S, Daemon
from vizd.client.api import Api
from vizd.incident_file.export import export
from vizd.incident_file.reader import IncidentReader
from vizd.incident_file.replay import Replay
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.runner import SimulationRunner, wall_ms

__all__ = []


def exported(daemon: Daemon, **span: Any) -> io.BytesIO:
    """Export a time span of the log, by default all of it. Return the file."""
    file = io.BytesIO()

    async def work() -> None:
        async with Api(f"http://127.0.0.1:{daemon.http_port}") as api:
            await export(api, file, **span)

    asyncio.run(asyncio.wait_for(work(), TIMEOUT_S))
    file.seek(0)
    return file


def events_in(file: io.BytesIO, kind: str = "window") -> list[dict[str, Any]]:
    file.seek(0)
    incident = IncidentReader(file)
    found = list(incident.items())
    assert incident.damage == []
    file.seek(0)
    if kind == "state":
        return [item for each, item in found if each == "state"]
    return [event for each, item in found if each == "window" for event in item["events"]]


class ReplayCase(SynchronousTestCase):
    def daemon(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def simulate(self, daemon: Daemon, scenario: str, events: int) -> None:
        """Publish events of a simulated cluster until the daemon has stored this number of events."""
        cluster = SimulatedCluster(4, 8, 2_000, 7, wall_ms(), scenario)
        runner = SimulationRunner(cluster, f"127.0.0.1:{daemon.grpc_port}")
        runner.start()
        try:
            daemon.wait_for_stats(lambda stats: stats["total_events_received"] >= events)
        finally:
            runner.stop(TIMEOUT_S)

    def replay(self, file: io.BytesIO, daemon: Daemon, **options: Any) -> Replay:
        player = Replay(IncidentReader(file), f"127.0.0.1:{daemon.grpc_port}", **({"speed": None} | options))
        self.addCleanup(player.close)
        # Each change of the node takes a round trip, so the total time depends on how busy the machine is.
        ended, events = player.start(), 0
        while wait([ended], TIMEOUT_S).not_done:
            self.assertGreater(player.result.events, events, f"no event was replayed for {TIMEOUT_S} s")
            events = player.result.events
        ended.result()
        return player
