"""A command acts only on the daemon and the nodes that it was given."""

import subprocess
import sys

from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.processes.redis_server import RedisServer
from tests.support.processes.vizctl import VizctlCase, environment
from tests.support.web.scripted_daemon import ScriptedDaemon
from vizd.cli.table_text import next_steps

WITH_BUG = """
from vizd.cli.main import main
from vizd.cli.output import Output
Output.print_json = lambda *_: {}["bug"]
main()
"""


class TargetTests(VizctlCase):
    def test_another_daemon_on_the_grpc_port_of_the_url_is_left_alone(self) -> None:
        # The stats of a remote daemon, behind a tunnel with the same number as its HTTP port.
        remote = self.daemon.get("/api/stats")[1] | {"daemon_id": "remote"}

        def stats(_: str) -> object:
            return remote | {"http_port": int(tunnel.url.rpartition(":")[2])}

        tunnel = ScriptedDaemon(self, stats=[stats] * 5, operator=[{"has_operators": False}] * 5)
        for command in (
            ["silence", "1h"],
            ["silence", "off"],
            ["forget", "1"],
            ["simulate"],
            ["watch", self.closed_port()],
        ):
            self.assertIn("belongs to another daemon than --url", self.trouble("--url", tunnel.url, *command))
        self.assertEqual(self.daemon.get("/api/silences")[1]["silences"], [])

    def test_an_empty_name_beside_another_is_an_error(self) -> None:
        self.publish()
        self.trouble("--url", self.url, "silence", "1h", "1", "", status=2)
        self.assertIn("empty", self.trouble("--url", self.url, "silence", "1h", "1,"))
        self.assertEqual(self.daemon.get("/api/silences")[1]["silences"], [])

    def test_a_key_error_with_a_daemon_of_the_same_version_is_called_a_bug(self) -> None:
        command = [sys.executable, "-c", WITH_BUG, "--url", self.url, "stats", "--json"]
        done = subprocess.run(
            command, env=environment(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, "KeyError: 'bug'\nvizctl: this is a bug in vizctl")

    def test_the_hints_for_a_daemon_with_tls_have_its_grpc_port(self) -> None:
        *_, hint = next_steps("https://vizd.example:9090")
        self.assertIn("vizctl simulate --grpc vizd.example:9091 --ca FILE --publish-token-file FILE", hint)


class LoadBalancerTests(VizctlCase):
    def setUp(self) -> None:
        server = RedisServer()
        self.addCleanup(server.close)
        self.daemon = Daemon(f"--redis-url={server.url}")
        self.addCleanup(self.daemon.kill)
        self.other = Daemon(f"--redis-url={server.url}")
        self.addCleanup(self.other.kill)

    def test_the_two_ports_may_lead_to_different_daemons_of_one_log(self) -> None:
        of_other = self.other.get("/api/stats")[1] | {"grpc": self.daemon.get("/api/stats")[1]["grpc"]}

        def stats(_: str) -> object:
            return of_other | {"http_port": int(balancer.url.rpartition(":")[2])}

        balancer = ScriptedDaemon(self, stats=[stats], operator=[{"has_operators": False}])
        self.vizctl("--url", balancer.url, "silence", "1h")
        self.assertEqual(len(self.daemon.get("/api/silences")[1]["silences"]), 1)
