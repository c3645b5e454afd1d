"""A daemon with an archive, in memory and in simulated time."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import InlineWorker
from tests.support.events.decoded import fsyncs, window_event
from tests.support.folds.logged_cluster import START_MS, LoggedCluster
from tests.support.folds.windows import mark
from tests.support.web.served_log import Served, serve_file, serve_log
from vizd.config.reading import read_config
from vizd.daemon.archive import create_archive, create_opened_files
from vizd.diagnosis.archive import disk
from vizd.diagnosis.archive.service import Archive
from vizd.eventlog.window import WindowDraft
from vizd.web.routes import create_root

MINUTE_MS = 60_000
HOUR_MS = 3_600_000
DAY_MS = 86_400_000
ALL = "/api/incidents?from=0"


class ArchiveCase(SynchronousTestCase):
    """A daemon with a log of one minute in memory, and two nodes.

    :ivar wall_offset_ms: how far the wall clock is ahead of the log's.
    """

    def setUp(self) -> None:
        self.path = Path(self.mktemp())
        self.archives: list[Archive] = []
        self.patch(disk, "START_WAIT_S", 0)  # A job is done at once, or held by the test.
        self.start()

    def start(self, later_ms: int = 0, history_ms: int = MINUTE_MS, worker: Any = None) -> None:
        """Start a daemon with a new log. The previous one does nothing any more, as if it was killed."""
        for each in self.archives:
            each.disk.directory._lock.release()
        self.cluster = LoggedCluster(history_ms)
        self.cluster.log.append(WindowDraft(START_MS + later_ms, 1_000, [], [], []))
        self.monotonic_s = 0
        self.wall_offset_ms = 0
        self._clocks: list[Clock] = []
        self._history_ms = history_ms
        self.add_daemon(worker)
        self.cluster.connect(1, 2)
        self.pass_time(70)

    def add_daemon(self, worker: Any = None) -> None:
        """Start a daemon with the present log and directory. It answers the further requests."""
        options = {"incident-dir": str(self.path), "buffer-minutes": self._history_ms // MINUTE_MS}
        served = serve_log(self.cluster.log, self.cluster.folds)
        with_clock = replace(served.parts, wall_ms=lambda: self.cluster.now_ms + self.wall_offset_ms)
        self.archive = create_archive(
            read_config(options, {}),
            with_clock,
            self.cluster.folds,
            lambda: with_clock,
            start_thread=lambda: worker or InlineWorker(),
            monotonic=lambda: self.monotonic_s,
        )
        self.files = create_opened_files(self.archive, served.parts, served.clock)
        self.archives.append(self.archive)
        self.addCleanup(self.archive.disk.directory.release)
        parts = replace(served.parts, archive=self.archive)
        self.served = Served(parts, create_root(parts, self.files), served.clock)
        self._clocks.append(served.clock)
        self.archive.startService()
        self.files.startService()

    def pass_time(self, seconds: int) -> None:
        for _ in range(seconds):
            self.monotonic_s += 1
            self.cluster.happen(fsyncs(1), length_ms=1_000)
            for clock in self._clocks:
                clock.advance(0)

    def step_clock(self, ms: int) -> None:
        """Let the log follow a step of the wall clock, and pass the time until the archive deletes old incidents."""
        self.cluster.log.append(WindowDraft(self.cluster.now_ms + ms, 1_000, [], [], []))
        self.pass_time(61)

    def skip_time(self, ms: int) -> None:
        """Let much time pass on all clocks."""
        self.monotonic_s += ms // 1_000
        self.step_clock(ms)

    def outage(self, seconds: int | None) -> str:
        """Let node 2 be dead, by default until further notice. Return the path of the incident."""
        self.died_ms = self.cluster.now_ms
        self.cluster.kill(2)
        self.pass_time(seconds or 20)
        [incident] = self.served.json("/api/incidents?open=true")["incidents"]
        if seconds:
            self.cluster.restart(2)
            self.pass_time(40)
        return f"/api/incidents/{incident['id']}"

    def outage_in_a_long_incident(self) -> str:
        """Let node 2 be dead for a long time, and node 3 for 15 s in the middle. Return the path of the incident."""
        self._open_shard_on_three_nodes()
        path = self.outage(None)
        self.pass_time(130)
        self.stopped_ms = self.cluster.now_ms
        self.cluster.kill(3)
        self.pass_time(15)
        self.cluster.restart(3)
        self._report_replica(3, process=2)
        self.cluster.happen([window_event("Raft.LeaderElected", 1, shard=0, term=2, node=1)])
        self.pass_time(130)
        self.cluster.restart(2)
        self._report_replica(2, process=2)
        self.pass_time(50)
        return path

    def long_death(self, days: int) -> str:
        """Let node 2 be dead for some days, and then return. Return the path of the incident."""
        self._open_shard_on_three_nodes()
        path = self.outage(None)
        self.skip_time(days * DAY_MS)
        self.cluster.restart(2)
        self._report_replica(2, process=2)
        self.pass_time(50)
        return path

    def _open_shard_on_three_nodes(self) -> None:
        self.cluster.connect(3)
        for node in (1, 2, 3):
            self._report_replica(node, process=1)
        self.cluster.happen([window_event("Raft.LeaderElected", 1, shard=0, term=1, node=1)])

    def _report_replica(self, node: int, process: int) -> None:
        """Let a node show that it has opened shard 0."""
        replica = window_event("Lsm.WritePressureUpdate", node, owner=0, node=node)
        self.cluster.happen([replica], mark(node, process, events=1))

    def files_on_disk(self) -> list[Path]:
        return [
            each
            for each in self.path.iterdir()
            if each.name not in (".lock", "availability.json.gz", "deleted.json.gz")
        ]

    def listed(self, target: str = ALL) -> list[tuple[str, bool]]:
        return [(each["title"], each["archived"]) for each in self.served.json(target)["incidents"]]

    def report(self, path: str) -> str:
        answer = self.served.get(f"{path}/report")
        self.assertEqual(answer.status, 200, answer.body)
        return answer.body.decode()

    def file_of(self, path: str, query: str = "") -> Served:
        return serve_file(self.served.get(f"{path}/file{query}").body)
