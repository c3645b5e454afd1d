"""A daemon with tokens and TLS on its gRPC port."""

import json
import ssl
import subprocess
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import grpc
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.grpc.channels import close_channel
from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, Daemon, environment, run_to_end
from tests.support.processes.vizctl import VIZCTL
from vizd.client.credentials import tls_credentials

VIEWING, PUBLISHING = "viewing-token-0123456789", "publishing-token-0123456789"


class AccessTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.place = Path(self.mktemp()).absolute()
        self.authority = Authority(self.place, "daemons")
        cert, key = self.authority.signed("vizd.example", "127.0.0.1")
        self.viewing = self.file("viewing", VIEWING)
        self.publishing = self.file("publishing", PUBLISHING)
        self.options = (
            *("--interface", "127.0.0.1", "--tls-cert", str(cert), "--tls-key", str(key)),
            *("--token-file", str(self.viewing), "--publish-token-file", str(self.publishing)),
        )

    def file(self, name: str, text: str) -> Path:
        path = self.place / name
        path.write_text(text)
        return path

    def daemon(self, *options: str) -> Daemon:
        daemon = Daemon(*self.options, *options)
        self.addCleanup(daemon.kill)
        return daemon

    def stats(self, daemon: Daemon) -> dict[str, Any]:
        request = urllib.request.Request(
            f"https://127.0.0.1:{daemon.http_port}/api/stats", headers={"Authorization": f"Bearer {VIEWING}"}
        )
        context = ssl.create_default_context(cafile=str(self.authority.path))
        with urllib.request.urlopen(request, timeout=TIMEOUT_S, context=context) as answer:
            stats: dict[str, Any] = json.load(answer)
        return stats

    def simulate(self, daemon: Daemon, token_file: Path, until: Callable[[dict[str, Any]], bool]) -> tuple[int, str]:
        """Run a simulation until ``until`` is true of the stats. Return its exit status and its output."""
        options = ("--grpc", f"127.0.0.1:{daemon.grpc_port}", "--token-file", str(token_file), "--nodes", "3")
        with Child(
            [VIZCTL, "simulate", *options, "--ca", str(self.authority.path)],
            env=environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        ) as process:  # fmt: skip
            try:
                daemon.wait_until(lambda: until(self.stats(daemon)))
            finally:
                process.terminate()
            output = process.communicate(timeout=TIMEOUT_S)[0]
        return process.returncode, output

    def test_only_publish_tokens_are_valid_for_publishing(self) -> None:
        daemon = self.daemon()
        status, output = self.simulate(daemon, self.publishing, lambda stats: stats["total_events_received"] > 0)
        self.assertEqual(status, 0, output)
        status, output = self.simulate(daemon, self.viewing, lambda stats: stats["refusals"].get("grpc_token", 0) >= 3)
        self.assertEqual(status, 1, output)
        self.assertNotIn(VIEWING, output)
        daemon.wait_for(r"refused gRPC calls since the last report: \d+ \(grpc_token \d+\), the last one from 127")
        for token in (VIEWING, PUBLISHING):
            self.assertNotIn(token, "\n".join(daemon.lines))

    def test_failed_handshakes_are_not_logged(self) -> None:
        daemon = self.daemon()
        stranger = tls_credentials(Authority(self.place, "a stranger").path)
        for credentials in (stranger, None):
            channel = (
                grpc.secure_channel(f"127.0.0.1:{daemon.grpc_port}", credentials)
                if credentials
                else grpc.insecure_channel(f"127.0.0.1:{daemon.grpc_port}")
            )
            self.addCleanup(close_channel, channel)
            with self.assertRaises(grpc.RpcError) as raised:
                channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=TIMEOUT_S)
            self.assertIs(raised.exception.code(), grpc.StatusCode.UNAVAILABLE)
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([line for line in daemon.lines if "andshake" in line], [])

    def test_the_demo_connects_with_token_and_tls(self) -> None:
        self.daemon("--demo").wait_for(r"5 of 5 simulated nodes are connected")

    def test_the_demo_cannot_be_combined_with_a_client_ca(self) -> None:
        options = (*self.options, "--tls-client-ca", str(self.authority.path))
        ended = run_to_end(*options, "--demo")
        self.assertEqual(ended.returncode, 1)
        self.assertIn("--demo", ended.stderr)
        self.assertIn("--tls-client-ca", ended.stderr)
