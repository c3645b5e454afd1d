"""``vizctl simulate`` in a process of its own."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable

import grpc

from tests.support.grpc.scripted_peer import PATIENCE_S, PeerTestCase, aborting, store_all
from tests.support.ports import reserved_port
from tests.support.processes.child import Child
from tests.support.processes.signals import signal_other_thread
from tests.support.processes.simulator import run_simulator
from tests.support.processes.vizctl import VIZCTL
from tests.support.tcp_proxy import Proxy
from vizd.cli.commands.run_simulation import create_cluster
from vizd.sim.model.real_nodes.reporting import node_number
from vizd.sim.options import SimulationOptions
from vizd.sim.runner import wall_ms
from vizd.sim.scenarios import SCENARIOS, possible_scenarios
from vizd.sim.scenarios.real_nodes import REAL_NODE_SCENARIOS

COMMAND = [VIZCTL, "simulate"]
# The process has to find this package, also when trial runs in its own directory.
ENVIRONMENT = os.environ | {"PYTHONPATH": os.pathsep.join(filter(None, sys.path)), "GRPC_VERBOSITY": "ERROR"}


class CommandTests(PeerTestCase):
    def test_it_ends_after_its_seconds_and_prints_one_line_of_json(self) -> None:
        peer = self.converse(store_all)
        ended = run_simulator("--grpc", peer.target, "--nodes", "3", "--rate", "500", "--seconds", "0.5", "--json")
        self.assertEqual(ended.returncode, 0, ended.stderr)
        (line,) = ended.stdout.splitlines()
        accounting = json.loads(line)
        stored = sum(map(len, peer.logs.values()))
        self.assertEqual((accounting["emitted"], accounting["acked"]), (stored, stored))
        self.assertEqual([node["node_name"] for node in accounting["nodes"]], ["node-1", "node-2", "node-3"])

    def test_it_delivers_its_events_if_the_streams_open_after_its_seconds(self) -> None:
        peer = self.converse(store_all)
        proxy = Proxy(int(peer.target.rpartition(":")[2]), connect_s=1.5)
        self.addCleanup(proxy.close)
        ended = run_simulator("--grpc", f"127.0.0.1:{proxy.port}", "--nodes", "3", "--seconds", "0.2", "--force")
        self.assertEqual(ended.returncode, 0, ended.stderr)
        self.assertEqual(len(peer.logs), 3)

    def test_as_of_today_it_publishes_under_the_hash_of_the_name(self) -> None:
        peer = self.converse(store_all)
        options = ("--nodes", "3", "--scenario", "healthy", "--as-of-today", "--seconds", "0.5", "--json")
        ended = run_simulator("--grpc", peer.target, *options)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        self.assertEqual({node["node"] for node in json.loads(ended.stdout)["nodes"]}, set(peer.logs))
        self.assertIn(node_number("node-1"), peer.logs)

    def test_as_of_today_three_nodes_publish_25_events_a_second_by_default(self) -> None:
        options = SimulationOptions(
            nodes=3, shards=24, rate=None, scenario=None, as_of_today=True, seed=1, seconds=None, force=False
        )
        start_ms = wall_ms()
        cluster = create_cluster(options)
        emitted = sum(len(cluster.advance_encoded(start_ms + ms)) for ms in range(0, 20_001, 100))
        self.assertApproximates(emitted, 500, 50)

    def test_the_help_describes_every_scenario(self) -> None:
        ended = run_simulator("--help")
        self.assertEqual(ended.returncode, 0)
        # A line can also end after a hyphen.
        help_text = "".join(ended.stdout.split())
        for name, scenario in (*SCENARIOS.items(), *REAL_NODE_SCENARIOS.items()):
            self.assertIn(name + scenario.description.replace(" ", ""), help_text)

    def end_with(self, signal_number: int, send: Callable[[int, int], None] = os.kill) -> None:
        peer = self.converse(store_all)
        process = Child(
            [*COMMAND, "--grpc", peer.target],
            env=ENVIRONMENT,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(process.kill)
        peer.until(lambda: len(peer.logs) == 5 and all(peer.logs.values()))
        send(process.pid, signal_number)
        output, errors = process.communicate(timeout=PATIENCE_S)
        self.assertEqual(process.returncode, 0, errors)
        self.assertRegex(
            output, r"^5 nodes: [\d,]+ events emitted, [\d,]+ stored, 0 dropped, 0 undelivered, 0 rejected\n$"
        )
        self.assertNotIn("Traceback", errors)

    def test_ctrl_c_ends_it_cleanly(self) -> None:
        self.end_with(signal.SIGINT)

    def test_sigterm_ends_it_cleanly(self) -> None:
        self.end_with(signal.SIGTERM)

    def test_a_signal_that_another_thread_receives_ends_it(self) -> None:
        self.end_with(signal.SIGINT, signal_other_thread)

    def test_without_a_daemon_it_reports_this_and_fails(self) -> None:
        target = f"127.0.0.1:{reserved_port()}"
        ended = run_simulator("--grpc", target, "--seconds", "0.3")
        self.assertEqual(ended.returncode, 1)
        self.assertRegex(ended.stderr, rf"vizctl: no daemon at {target} accepted a stream \(UNAVAILABLE: .*\)\n$")

    def test_when_another_process_publishes_as_its_nodes_it_reports_this_and_fails(self) -> None:
        peer = self.converse(aborting(grpc.StatusCode.FAILED_PRECONDITION))
        ended = run_simulator("--grpc", peer.target, "--nodes", "1", "--seconds", "0.3")
        self.assertEqual(ended.returncode, 1)
        self.assertIn("vizctl: another process publishes as these nodes\n", ended.stderr)

    def test_an_invalid_option_is_reported_in_one_line_that_names_it(self) -> None:
        for options, complaint in (
            (["--nodes", "0"], "'--nodes': 0 is not in the range 1<=x<=1000"),
            (["--rate", "fast"], "'--rate': 'fast' is not a valid integer"),
            (["--seconds", "long"], "'--seconds': 'long' is not a valid"),
            (["--seconds", "nan"], "'--seconds': nan is not a number of seconds above 0"),
            (["--grpc", "http://a:1"], "--grpc: 'http://a:1' does not have the form HOST:PORT, such as 127.0.0.1:9091"),
            (["--grpc", "9091"], "--grpc: '9091' does not have the form HOST:PORT, such as 127.0.0.1:9091"),
            (["--scenario", "flood"], f"--scenario: 'flood' is not one of {', '.join(SCENARIOS)}"),
            (["--scenario", "partition", "--nodes", "2"], "--nodes: partition needs 3 or more"),
            (["--scenario", "no-leader"], "--scenario: no-leader needs --as-of-today"),
            (
                ["--scenario", "shard-move", "--as-of-today"],
                f"--scenario: 'shard-move' is not one of {', '.join(possible_scenarios(True))}",
            ),
            (["--token-file", "absent"], "cannot read 'absent'"),
            (["--tls-cert", "absent"], "--tls-cert and --tls-key need --ca"),
            (["--ca", "absent"], "'absent' is not a PEM file"),
            (["--url", "http://192.0.2.1:9090"], "give it as --grpc HOST:PORT"),
            (["--colour"], "no such option '--colour'"),
        ):
            ended = run_simulator(*options)
            [line] = ended.stderr.splitlines()
            self.assertEqual(ended.returncode, 2, line)
            self.assertIn(complaint, line)
