"""One use of each package that ``setup.cfg`` requires, and a start in the background.

``.ci/run`` also runs these tests with the lowest versions that ``setup.cfg`` allows, and with the newest ones. They
import no package of the extra ``test`` except hypothesis.
"""

import contextlib
import io
import os
import signal
import ssl
import subprocess
import sys
from pathlib import Path
from typing import Any

import httpx
from click.testing import CliRunner
from prometheus_client.parser import text_string_to_metric_families
from twisted.internet import reactor
from twisted.internet.defer import ensureDeferred
from twisted.trial.unittest import TestCase
from websockets.sync.client import connect

from tests.support.certificates import Authority
from tests.support.ports import reserved_port
from tests.support.processes.daemon import RUN_TWISTD, TWISTD, Daemon, environment, hear, hear_events
from tests.support.waiting import TIMEOUT_S, wait_until
from tests.support.web.secure_client import threaded_client_context
from vizd.cli.main import main, vizctl
from vizd.client.messages import Connected
from vizd.client.tx.subscriber import TxSubscriber

_PRINT_NEW_THREADS = """
import os, threading
initialize = threading.Thread.__init__

def initialize_and_print(thread, *arguments, **named):
    initialize(thread, *arguments, **named)
    os.write(1, thread.name.encode())

threading.Thread.__init__ = initialize_and_print
"""
"""After its fork, ``twistd`` has no standard output. So this prints only the threads that are created before it."""


class SmokeTests(TestCase):
    """A daemon with TLS, a log on disk and a simulated cluster, which publishes over gRPC."""

    def setUp(self) -> None:
        place = Path(self.mktemp()).absolute()
        authority = Authority(place)
        cert, key = map(str, authority.signed("localhost"))
        self.ca = authority.path
        self.daemon = Daemon(
            "--demo", "--data-dir", str(place / "data"), "--tls-cert", cert, "--tls-key", key, twistd=[*TWISTD]
        )
        self.addCleanup(self.daemon.kill)
        self.url = f"https://localhost:{self.daemon.http_port}"

    def vizctl(self, *arguments: str) -> str:
        """Run ``vizctl`` in this process, where it replaces a signal handler. Return its output."""
        self.addCleanup(signal.signal, signal.SIGTERM, signal.getsignal(signal.SIGTERM))
        ran = CliRunner().invoke(vizctl, ["--url", self.url, "--ca", str(self.ca), *arguments])
        self.assertEqual(ran.exit_code, 0, ran.output)
        return ran.output

    def test_a_simulated_cluster_reaches_all_clients(self) -> Any:
        # The state lists a node as soon as it has connected. The export needs events, which can come a moment later.
        self.daemon.wait_until(lambda: {"node-1", "node-5"} <= set(self.vizctl("history").split()))
        self.assertIn("node-5", self.vizctl("state"))
        self.assertIn("node-1", self.vizctl("stats"))
        self.assertIn("events", self.vizctl("history", "--limit", "1"))
        self.assertIn("--force", self.vizctl("export", "--help"))
        file = Path(self.mktemp())
        self.vizctl("export", str(file))
        self.assertGreater(file.stat().st_size, 0)

        async def watch() -> None:
            async with TxSubscriber(reactor, self.url, ca=self.ca) as stream:
                self.assertIsInstance(await anext(aiter(stream)), Connected)

        return ensureDeferred(watch())

    def test_events_go_from_grpc_to_a_websocket(self) -> None:
        context = threaded_client_context(self.ca)
        with connect(f"wss{self.url.removeprefix('https')}/ws/events?types=wal&nodes=2&state=false", ssl=context) as ws:
            event, *_ = hear_events(ws, 1)
        self.assertEqual((event["node"], event["event"]["type"]), (2, "Wal"))

    def test_metrics_are_readable_and_invalid_input_is_answered(self) -> None:
        context = ssl.create_default_context(cafile=self.ca)
        answer = httpx.get(f"{self.url}/metrics", verify=context, trust_env=False)
        names = {family.name for family in text_string_to_metric_families(answer.text)}
        self.assertIn("norikv_vizd_clients", names)
        context = threaded_client_context(self.ca)
        with connect(f"wss{self.url.removeprefix('https')}/ws/events?json=true&state=false", ssl=context) as ws:
            ws.send("{")
            while hear(ws)["type"] != "error":
                pass
        self.patch(sys, "argv", ["vizctl", "--nonsense"])
        with self.assertRaises(SystemExit), contextlib.redirect_stderr(io.StringIO()) as output:
            main()
        self.assertIn("--nonsense", output.getvalue())


class BackgroundTests(TestCase):
    """``twistd`` without ``-n``, which forks."""

    def test_the_daemon_starts_and_stops_and_creates_no_thread_before_the_fork(self) -> None:
        place = Path(self.mktemp()).absolute()
        place.mkdir()
        pid_file, log_file = place / "twistd.pid", place / "twistd.log"
        port = reserved_port()
        twistd = [sys.executable, "-c", _PRINT_NEW_THREADS + RUN_TWISTD]
        command = [*twistd, "vizd", f"--port={port}", f"--grpc-port={reserved_port()}", "--data-dir=data"]
        self.addCleanup(self.kill, pid_file)
        started = subprocess.run(
            command, cwd=place, env=environment(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        self.assertEqual((started.returncode, started.stdout), (0, ""), started.stderr)

        wait_until(lambda: "listening" in log_file.read_text())
        answer = httpx.get(f"http://127.0.0.1:{port}/ready", timeout=TIMEOUT_S, trust_env=False)
        self.assertEqual(answer.status_code, 200)

        os.kill(int(pid_file.read_text()), signal.SIGTERM)
        wait_until(lambda: not pid_file.exists())
        wait_until(lambda: " stopped\n" in log_file.read_text())

    def kill(self, pid_file: Path) -> None:
        """Kill a daemon that has not stopped."""
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            os.kill(int(pid_file.read_text()), signal.SIGKILL)
