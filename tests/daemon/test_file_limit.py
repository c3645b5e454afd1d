"""Tests of ``vizd.daemon.file_limits``. Each uses its own process, because a limit can't be raised again."""

import resource
import socket
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import TestCase

from tests.support.processes.child import Child
from tests.support.processes.daemon import RUN_TWISTD, TIMEOUT_S, TWISTD, TWISTD_OPTIONS, Daemon, environment
from vizd.daemon.file_limits import SELECT_CLIENTS

_PROGRAM = """
import resource
from vizd.daemon.file_limits import raise_file_limit
resource.setrlimit(resource.RLIMIT_NOFILE, ({soft}, {hard}))
print(raise_file_limit({dashboards}, {nodes}))
print(resource.getrlimit(resource.RLIMIT_NOFILE)[0])
"""

_KEEP_SILENT_CLIENTS = """
from vizd.web import tcp_progress
tcp_progress.INACTIVITY_TIMEOUT_S = float("inf")
"""
"""The test's clients answer no pings. On a slow machine, the first would be closed before the last one connects."""

_UPGRADE = (
    b"GET /ws/events HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)


def raise_limit(soft: int, hard: int, dashboards: int, nodes: int) -> tuple[str, int]:
    """Call ``raise_file_limit`` in a new process. Return the warning, and the soft limit afterwards."""
    program = _PROGRAM.format(soft=soft, hard=hard, dashboards=dashboards, nodes=nodes)
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=30, check=True)
    text, limit = done.stdout.splitlines()
    return text, int(limit)


class RaiseFileLimitTests(TestCase):
    def test_the_soft_limit_is_raised_as_far_as_necessary(self) -> None:
        self.assertEqual(raise_limit(256, 1_000, 100, 400), ("None", 564))

    def test_the_soft_limit_is_never_lowered(self) -> None:
        self.assertEqual(raise_limit(800, 1_000, 100, 400), ("None", 800))

    def test_there_is_a_warning_only_if_the_limit_is_too_low_for_dashboards(self) -> None:
        self.assertEqual(raise_limit(256, 512, 100, 4_000), ("None", 512))
        text, limit = raise_limit(256, 512, 300, 4_000)
        self.assertEqual(limit, 512)
        self.assertIn("512 open files is enough for 192 HTTP and WebSocket connections, but 300 are", text)

    def test_dashboards_can_have_all_files_that_nodes_do_not_need(self) -> None:
        self.assertEqual(raise_limit(256, 1_000, 800, 100), ("None", 964))
        text, limit = raise_limit(256, 1_000, 900, 100)
        self.assertEqual(limit, 1_000)
        self.assertIn("1000 open files is enough for 836 HTTP and WebSocket connections, but 900 are", text)


class DaemonTests(TestCase):
    timeout = 120

    def test_the_daemon_logs_at_its_start_that_the_limit_is_too_low(self) -> None:
        command = ["sh", "-c", 'ulimit -n 700; exec "$@"', "sh", *TWISTD, "vizd", "--port=0", "--grpc-port=0"]
        directory = self.mktemp()
        Path(directory).mkdir()
        daemon = Child(command, cwd=directory, env=environment(), text=True, stdout=subprocess.PIPE)
        assert daemon.stdout is not None
        self.addCleanup(daemon.stdout.close)
        self.addCleanup(daemon.wait)
        self.addCleanup(daemon.kill)
        first_line = next(line for line in daemon.stdout if "open files" in line or "listening" in line)
        self.assertIn("700 open files is enough for 286 HTTP and WebSocket connections, but 1256 are", first_line)

    def test_with_the_select_reactor_it_names_its_limit_and_keeps_to_it(self) -> None:
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(limits[0], 2_048), limits[1]))
        twistd = [sys.executable, "-c", _KEEP_SILENT_CLIENTS + RUN_TWISTD, *TWISTD_OPTIONS, "--reactor=select"]
        daemon = Daemon(f"--data-dir={Path(self.mktemp()).absolute()}", twistd=twistd)
        self.addCleanup(daemon.kill)
        self.assertTrue(daemon.has_said(f"limits this daemon to {SELECT_CLIENTS} WebSocket clients and nodes"))
        self.addCleanup(daemon.publisher().close)

        def connect(request: bytes = b"") -> socket.socket:
            client = socket.create_connection(("127.0.0.1", daemon.http_port), TIMEOUT_S)
            self.addCleanup(client.close)
            client.sendall(request)
            return client

        statuses = []
        for _ in range(SELECT_CLIENTS // 16):
            clients = [connect(_UPGRADE) for _ in range(16)]
            statuses += [client.recv(12)[-3:] for client in clients]
        self.assertEqual((statuses.count(b"101"), statuses.count(b"503")), (SELECT_CLIENTS - 1, 1))
        for _ in range(100):  # They send nothing, and displace each other.
            connect()
            self.assertEqual(daemon.get("/health")[0], 200)
