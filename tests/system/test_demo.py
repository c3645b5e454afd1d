"""``--demo`` with tokens that change, and with a certificate that it cannot use."""

from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.processes.daemon import Daemon, run_to_end
from tests.support.processes.redis_server import RedisServer
from tests.support.tokens import both_ports, token_named
from vizd.eventlog.redis.scripts import NODES

OLD, NEW = token_named("old"), token_named("new")


class DemoTests(SynchronousTestCase):
    def test_a_certificate_without_a_host_name_is_refused_in_one_line(self) -> None:
        cert, key = Authority(Path(self.mktemp()).absolute()).signed("operator@vizd.example")
        ended = run_to_end("--demo", "--tls-cert", str(cert), "--tls-key", str(key))
        self.assertEqual(ended.returncode, 1)
        self.assertRegex(ended.stderr, r"\Avizd: --demo: the certificate in .* has no DNS name.*\n\Z")

    def test_the_simulated_nodes_disconnect_when_the_daemon_stops(self) -> None:
        daemon = Daemon("--demo")
        self.addCleanup(daemon.kill)
        daemon.wait_for("5 of 5 simulated nodes are connected")
        self.assertEqual(daemon.end(), 0)
        self.assertEqual(sum(" disconnected after " in line for line in daemon.lines), 5)
        self.assertEqual([line for line in daemon.lines if "Traceback" in line], [])

    def test_a_simulated_node_reconnects_after_the_token_file_was_replaced(self) -> None:
        tokens = Path(self.mktemp()).absolute()
        tokens.write_text(OLD)
        redis = RedisServer(keeps=False)
        self.addCleanup(redis.close)
        daemon = Daemon("--demo", *both_ports(tokens), "--redis-url", redis.url)
        self.addCleanup(daemon.kill)
        daemon.wait_for("5 of 5 simulated nodes are connected")
        tokens.write_text(NEW)

        def stats() -> tuple[int, Any]:
            return daemon.get("/api/stats", Authorization=f"Bearer {NEW}")

        daemon.wait_until(lambda: stats()[0] == 200)
        redis.ask("DEL", NODES)  # The daemon loses its claims, and ends the streams of all nodes.
        daemon.wait_until(lambda: int(redis.ask("HLEN", NODES)) == 5)
        self.assertFalse(stats()[1]["refusals"].get("grpc_token"))
