"""Tests of ``vizd.client.disk_probe`` on real files. A FIFO without a reader lets the probe hang."""

import errno
import os
import shutil
import subprocess
import sys
from pathlib import Path
from queue import SimpleQueue
from tempfile import TemporaryDirectory

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import TIMEOUT_S, Daemon
from vizd.client.disk_probe import DiskProbe
from vizd.wire.vizd_pb2 import LsmEvt, VizEvent

NODE_PROGRAM = """
import sys, time
from vizd.client.publisher import Publisher

publisher = Publisher(sys.argv[1], node=7, node_name="seven")
publisher.start()
publisher.probe_disk(sys.argv[2])
while not publisher.stats.events.emitted:
    time.sleep(0.01)
assert publisher.close(timeout_s=60)
"""


class DiskProbeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(TemporaryDirectory()))
        self.file = self.directory / ".vizd-probe" / "7"
        self.file.parent.mkdir()
        self.events: SimpleQueue[VizEvent] = SimpleQueue()
        self.probe = DiskProbe(7, self.events.put, now_ms=lambda: 1)
        self.addCleanup(self.probe.stop)

    def next_of(self, kind: str) -> LsmEvt:
        """Return the next event, which must have this kind. On a busy disk, any probe can be pending first."""
        event = self.events.get(timeout=TIMEOUT_S).lsm
        while not event.HasField(kind):
            self.assertEqual(event.WhichOneof("kind"), "disk_probe_pending")
            event = self.events.get(timeout=TIMEOUT_S).lsm
        return event

    def test_a_working_disk_reports_its_space(self) -> None:
        self.probe.start(self.directory)
        result = self.next_of("disk_probe").disk_probe
        self.assertEqual(result.total_bytes, shutil.disk_usage(self.directory).total)
        self.assertTrue(0 < result.free_bytes <= result.total_bytes)

    def test_only_the_first_probe_changes_the_data_directory(self) -> None:
        self.file.parent.rmdir()
        self.probe.start(self.directory)
        self.next_of("disk_probe")
        changed_ns = self.directory.stat().st_mtime_ns
        self.next_of("disk_probe")
        self.assertEqual(self.directory.stat().st_mtime_ns, changed_ns)

    def test_a_full_disk_is_reported_and_the_next_probe_has_a_new_file(self) -> None:
        self.file.symlink_to("/dev/full")
        self.probe.start(self.directory)
        self.assertTrue(self.next_of("disk_probe_failed").disk_probe_failed.full)
        self.next_of("disk_probe")

    def test_another_error_is_no_full_disk(self) -> None:
        self.probe.start(self.directory / "missing")
        failed = self.next_of("disk_probe_failed").disk_probe_failed
        self.assertEqual((failed.error, failed.full), (os.strerror(errno.ENOENT), False))

    def test_a_probe_that_hangs_is_reported_until_it_returns(self) -> None:
        os.mkfifo(self.file)
        self.probe.start(self.directory)
        waits_ms = [self.next_of("disk_probe_pending").disk_probe_pending.ms for _ in range(2)]
        self.assertEqual(waits_ms, [1_000, 2_000])
        self.assertEqual(len(self.file.read_bytes()), 4_096)
        # The sync is what fails for a FIFO.
        failed = self.next_of("disk_probe_failed").disk_probe_failed
        self.assertEqual(failed.error, os.strerror(errno.EINVAL))

    def test_a_second_directory_is_refused(self) -> None:
        self.probe.start(self.directory / "first")
        error = self.assertRaises(RuntimeError, self.probe.start, self.directory / "second")
        self.assertIn("first", str(error))

    def test_a_node_publishes_and_exits_while_its_probe_hangs(self) -> None:
        os.mkfifo(self.file)
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        command = [sys.executable, "-c", NODE_PROGRAM, f"127.0.0.1:{daemon.grpc_port}", self.directory]
        subprocess.run(command, check=True, timeout=TIMEOUT_S)
        _, history = daemon.get("/api/history")
        first = history["batches"][0]["events"][0]
        self.assertEqual(first["event"]["data"], {"node": 7, "kind": {"kind": "DiskProbePending", "ms": 1_000}})
