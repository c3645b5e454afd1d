"""``replay`` and ``simulate`` do not replace connected nodes, and stay out of the log of real ones."""

from pathlib import Path

import msgspec

from tests.support.certificates import Authority
from tests.support.events.decoded import event_json
from tests.support.grpc.scripted_peer import ScriptedPeer, store_all
from tests.support.processes.daemon import Daemon
from tests.support.processes.simulator import run_simulator as simulate
from tests.support.processes.vizctl import VizctlCase
from tests.support.tokens import token_named
from vizd.client.publisher import Publisher
from vizd.incident_file.writer import IncidentWriter
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SwimEvt, VizEvent


class ReplayMessageTests(VizctlCase):
    def setUp(self) -> None:
        """Write a file with an event in its state, and a window with an event of a newer version."""
        self.file = self.mktemp()
        known = event_json("Swim.Alive", node=1)
        newer = {"ts": 0, "node": 1, "event": {"type": "Spline", "data": {}}}
        with Path(self.file).open("wb") as file:
            writer = IncidentWriter(file)
            writer.start(
                url="", from_ms=0, to_ms=50, at_ms=50, state_is_truncated=False, unknown=(), coverage={"nodes": []}
            )
            writer.add_state(msgspec.msgpack.encode(known))
            writer.add_window(
                msgspec.msgpack.encode({"window_start": 0, "window_end": 50, "events": [newer]}), 0, 50, 1
            )
            writer.end()

    def test_a_missing_daemon_is_reported(self) -> None:
        closed = self.closed_port()
        self.assertIn(f"no daemon at {closed} accepted a stream", self.trouble("replay", self.file, "--grpc", closed))

    def test_events_of_a_newer_version_are_counted(self) -> None:
        with ScriptedPeer(store_all) as peer:
            done = self.vizctl("replay", self.file, "--grpc", peer.target, "--speed", "max", "--force")
        self.assertIn("skipped: 1 event of a type or kind that this version does not know", done.stderr)


class ConnectedNodesTests(VizctlCase):
    """Node 1 is connected."""

    def setUp(self) -> None:
        super().setUp()
        self.node = self.publish()
        self.target = f"127.0.0.1:{self.daemon.grpc_port}"
        self.options = ("--grpc", self.target)

    def check_connected(self) -> None:
        """Check that the first stream of the node is still open."""
        self.node.send([VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))])
        self.node.wait_stored()

    def disconnect(self) -> None:
        """Close the stream of the node, and wait until the daemon has noticed it."""
        self.node.close()
        self.daemon.wait_until(lambda: not self.daemon.get("/api/coverage")[1]["nodes"][0]["connected"])

    def exported(self) -> str:
        file = Path(self.mktemp())
        self.ask("export", str(file))
        return str(file)

    def test_a_replay_is_refused_while_one_of_its_nodes_is_connected(self) -> None:
        file = self.exported()
        line = self.trouble("replay", file, *self.options, "--speed", "max")
        self.assertIn("no\\x1b[31mde (1)", line)
        self.assertIn("--force", line)
        self.check_connected()

    def test_the_log_of_a_real_node_that_is_away_is_refused_and_stays_unchanged(self) -> None:
        file = self.exported()
        self.disconnect()
        event_count = self.daemon.get("/api/stats")[1]["total_events_received"]
        for command in (("replay", file, "--speed", "max"), ("simulate", "--seconds", "1")):
            self.assertRegex(self.trouble(*command, *self.options), "the log of a real cluster.* --force$")
        self.assertEqual(self.daemon.get("/api/stats")[1]["total_events_received"], event_count)

    def test_a_replay_with_force_replaces_the_node(self) -> None:
        self.vizctl("replay", self.exported(), *self.options, "--speed", "max", "--force")
        self.assertEqual(self.node.wait_end()[1].name, "ABORTED")

    def test_a_file_without_its_coverage_is_refused_too(self) -> None:
        file = Path(self.exported())
        content = bytearray(file.read_bytes())
        marker = b"\xf1\x56\x49\x5a\x0d\x0a\x1a\xf2"
        coverage = content.index(marker, content.index(marker) + 1)
        content[coverage + 40] ^= 0xFF
        file.write_bytes(content)
        self.assertIn("(1)", self.trouble("replay", str(file), *self.options, "--speed", "max"))
        self.check_connected()

    def test_a_simulation_is_refused_while_one_of_its_nodes_is_connected(self) -> None:
        [line] = self.vizctl("simulate", *self.options, "--seconds", "1", status=1).stderr.splitlines()
        self.assertIn("(1)", line)
        self.check_connected()
        with_other_numbers = self.trouble("simulate", *self.options, "--seconds", "1", "--as-of-today")
        self.assertIn("the log of a real cluster", with_other_numbers)
        self.check_connected()

    def test_the_url_is_not_needed(self) -> None:
        file = self.exported()
        options = (*self.options, "--url", f"http://{self.closed_port()}")
        self.assertIn("(1)", self.trouble("replay", file, *options))
        self.assertIn("(1)", self.trouble("simulate", *options, "--seconds", "1"))

    def test_the_module_of_the_simulator_is_refused_too(self) -> None:
        done = simulate(*self.options, "--seconds", "1")
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertRegex(done.stderr, rf"connected to {self.target}: .* \(1\)\..* --force")
        self.check_connected()

    def test_a_simulation_with_force_replaces_the_node(self) -> None:
        self.disconnect()
        self.node = self.daemon.publisher(1, "node-1")
        self.addCleanup(self.node.close)
        self.vizctl("simulate", *self.options, "--seconds", "1", "--force")
        self.assertEqual(self.node.wait_end()[1].name, "ABORTED")

    def test_a_simulation_that_has_waited_for_the_daemon_is_refused_too(self) -> None:
        token = Path(self.mktemp()).absolute()
        token.write_text("wrong")
        right = token.with_name("right")
        right.write_text(token_named("right"))
        daemon = Daemon("--publish-token-file", str(right))
        self.addCleanup(daemon.kill)
        target = f"127.0.0.1:{daemon.grpc_port}"
        process = self.start("simulate", "--grpc", target, "--token-file", str(token))
        daemon.wait_for_stats(lambda stats: "grpc_token" in stats["refusals"])
        node = Publisher(target, 1, "node-1", token=token_named("right"))
        self.addCleanup(node.close, 0)
        node.start()
        daemon.wait_until(lambda: node.connected)
        token.write_text(token_named("right"))
        status, messages = process.end(0)  # 0 is no signal.
        self.assertIn("node-1 (1)", messages)
        self.assertEqual((status, node.stats.streams), (1, 1))

    def test_behind_a_proxy_that_passes_on_only_publish_there_is_a_warning(self) -> None:
        proxy = self.enterContext(ScriptedPeer(store_all))
        for command in (("replay", self.exported(), "--speed", "max"), ("simulate", "--seconds", "0.3")):
            messages = self.vizctl(*command, "--grpc", proxy.target).stderr
            self.assertRegex(messages, "does not list the daemon's nodes.*let the proxy pass on .*/ListConnectedNodes")


class ConnectionOptionsTests(VizctlCase):
    """A daemon with TLS, and with different tokens for its two ports."""

    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def test_simulate_takes_the_options_of_all_commands(self) -> None:
        authority = Authority(Path(self.mktemp()).absolute())
        cert, key = authority.signed("localhost")
        viewing, publishing = Path(self.mktemp()).absolute(), Path(self.mktemp()).absolute()
        viewing.write_text(token_named("view"))
        publishing.write_text(token_named("publish"))
        tokens = ("--token-file", str(viewing), "--publish-token-file", str(publishing))
        self.daemon = Daemon("--tls-cert", str(cert), "--tls-key", str(key), *tokens)
        self.addCleanup(self.daemon.kill)
        url, target = f"https://localhost:{self.daemon.http_port}", f"localhost:{self.daemon.grpc_port}"
        options = ("--url", url, *tokens, "--ca", str(authority.path), "--json", "--no-color")
        simulation = ("--grpc", target, "--seconds", "1", "--nodes", "2")
        self.assertIn('"acked"', self.vizctl("simulate", *simulation, *options).stdout)
        refused = self.vizctl("simulate", *simulation, "--ca", str(authority.path), status=1)
        self.assertIn("UNAUTHENTICATED", refused.stderr)
