"""The programs in ``examples/javascript`` and ``docs/howto/dashboard.md`` run against a real daemon."""

import json
import re
import shutil
import signal
import socket
import subprocess
import time
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS, ROOT
from tests.support.page.chromium import Page, open_page
from tests.support.ports import reserved_port
from tests.support.processes.bad_network import numbered, numbers
from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, Daemon, Publisher
from tests.support.processes.reverse_proxies import Nginx, replace_all
from tests.support.programs import installed_file, program
from tests.support.tcp_proxy import Proxy
from tests.support.tokens import both_ports, token_named
from tests.support.waiting import wait_until
from vizd.wire.vizd_pb2 import VizEvent

GUIDE = (DOCS / "howto/dashboard.md").read_text()
NODE_MODULES = ROOT / "tests/page/node_modules"

PROXY = """
server {
    listen PORT;
    location / {
        proxy_pass http://127.0.0.1:DAEMON;
        proxy_http_version 1.1;
        proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Connection upgrade;
    }
}
"""
FILE_SERVER = "server { listen PORT; root FOLDER; types { text/html html; text/javascript mjs; } }"
USE_OF_MESSAGES = """
import { follow } from "./follow.mjs";
import type { ClientMessage, ServerMessage } from "./vizd.js";

export const start = () =>
  follow("", () => {}, { token: "", onState: (events) => events[0].event.type, onConnection: (is: boolean) => is });

export function answer(message: ServerMessage): ClientMessage {
  if (message.type === "history_end" && !message.cancelled) return { type: "resume", catch_up: true };
  // @ts-expect-error Only a batch has data.
  message.data;
  // @ts-expect-error The field is named "nodes".
  return { type: "filter", node: [1] };
}
"""
PRINT_CALLS = """
import { follow } from "./follow.mjs";

const [url, token] = process.argv.slice(2);
const print = (...values) => console.log(JSON.stringify(values));
const shardOf = (event) => event.event.data.shard;
follow(url, (event) => print("event", shardOf(event)), {
  token,
  onState(events) {
    print("state", events.map(shardOf));
    throw new Error("a bug of the dashboard");
  },
  onConnection: (isConnected) => print("connection", isConnected),
});
"""
SMALL_STATE = """
import functools, vizd.folds
vizd.folds.Projection = functools.partial(vizd.folds.Projection, max_keys=2)
"""
"""A prelude for a daemon that keeps only two keys."""
ROWS = "return [...document.querySelectorAll('tbody tr')].map((row) => [...row.cells].map((cell) => cell.textContent))"


def elected(shard: int, term: int = 1, leader: int = 1) -> VizEvent:
    return VizEvent(raft={"shard": shard, "term": term, "leader_elected": {"node": leader}})


def stepped_down(shard: int, term: int) -> VizEvent:
    return VizEvent(raft={"shard": shard, "term": term, "step_down": {}})


ELECTION = elected(shard=2, term=5)


def npm_package(name: str) -> Path:
    return installed_file(NODE_MODULES / name, name, "npm ci --prefix tests/page")


class JavaScriptCase(SynchronousTestCase):
    """Each test has a folder with a copy of the examples, and a port for its daemons."""

    def setUp(self) -> None:
        self.folder = Path(self.mktemp()).absolute()
        shutil.copytree(ROOT / "examples/javascript", self.folder, ignore=shutil.ignore_patterns("node_modules"))
        self.port = reserved_port()
        self.node_count = 0

    def start_daemon(self, *options: str, prelude: str = "") -> Daemon:
        self.daemon = Daemon("--port", str(self.port), *options, prelude=prelude)
        self.addCleanup(self.daemon.kill)
        return self.daemon

    def set_constants(self, name: str, **constants: int) -> None:
        """Give other values to some constants of an example."""
        file = self.folder / name
        source = file.read_text()
        for constant, value in constants.items():
            source, count = re.subn(rf"const {constant} = \w+;", f"const {constant} = {value};", source)
            self.assertEqual(count, 1, constant)
        file.write_text(source)

    def open_in_browser(self, path: str) -> Page:
        """Serve the folder, and open this path."""
        nginx = Nginx(FILE_SERVER, {"FOLDER": str(self.folder)})
        self.addCleanup(nginx.close)
        page = open_page(f"http://127.0.0.1:{nginx.ports[0]}/{path}")
        self.addCleanup(page.close)
        return page

    def publish(self, *windows: list[VizEvent]) -> None:
        """Store these events, as a new node."""
        self.node_count += 1
        node = self.daemon.publisher(self.node_count, f"node-{self.node_count}")
        for events in windows:
            node.send(events)
            node.wait_stored()
        node.close()

    def run_node(self, *arguments: str) -> str:
        """Run Node.js to its end, and return its output."""
        command = [program("node"), *arguments]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def start_client(self, *arguments: str) -> None:
        """Start Node.js, with its output in the files "stdout" and "stderr"."""
        with (self.folder / "stdout").open("w") as stdout, (self.folder / "stderr").open("w") as stderr:
            self.client = Child([program("node"), *arguments], cwd=self.folder, stdout=stdout, stderr=stderr)
        self.addCleanup(self.client.wait)
        self.addCleanup(self.client.kill)

    def output(self, stream: str) -> str:
        return (self.folder / stream).read_text()

    def wait_for(self, stream: str, text: str) -> None:
        wait_until(
            lambda: text in self.output(stream), explain=lambda: f"{text!r} in {stream}\n{self.output('stderr')}"
        )


class FollowTests(JavaScriptCase):
    def follow(self, port: int, **constants: int) -> None:
        """Start ``follow.mjs``, with other values for some of its constants."""
        self.set_constants("follow.mjs", RETRY_MS=100, HISTORY_MS=600_000, **constants)
        self.start_client("follow.mjs", f"http://127.0.0.1:{port}")

    def assert_printed(self, count: int) -> None:
        """Check that the client prints the events with the numbers below ``count``, in order and each once."""
        wait_until(lambda: self.output("stdout").count("\n") >= count, explain=lambda: self.output("stderr"))
        printed = numbers([json.loads(line) for line in self.output("stdout").splitlines()])
        self.assertEqual(printed, list(range(count)))

    def test_it_continues_a_history_after_a_stop_and_a_kill_of_the_daemon(self) -> None:
        # At this speed, each history delivers its first window, and then keeps running for hours.
        file = self.folder / "follow.mjs"
        file.write_text(replace_all(file.read_text(), {'type: "history",': 'type: "history", speed: 1e-7,'}))
        options = ("--data-dir", str(self.folder / "data"))
        self.start_daemon(*options)
        self.publish(numbered(0, 10), numbered(10, 10), numbered(20, 10))
        self.follow(self.port)
        self.assert_printed(10)

        self.daemon.end()
        self.wait_for("stderr", "cancelled the history")
        self.start_daemon(*options)
        self.publish(numbered(30, 10))
        self.assert_printed(20)

        self.daemon.kill()
        self.start_daemon(*options)
        self.publish(numbered(40, 10))
        self.assert_printed(50)

    def test_it_waits_behind_a_502_begins_with_an_empty_log_and_reports_a_lost_log(self) -> None:
        nginx = Nginx(PROXY, {"DAEMON": str(self.port)})
        self.addCleanup(nginx.close)
        self.follow(nginx.ports[0])
        self.wait_for("stderr", "connecting again")
        self.start_daemon().wait_for_stats(lambda stats: stats["clients"])
        self.publish(numbered(0, 10))
        self.assert_printed(10)

        self.daemon.kill()
        self.start_daemon()
        self.wait_for("stderr", '"reason":"restart"')
        self.publish(numbered(10, 10))
        self.assert_printed(20)

    def test_it_waits_for_a_daemon_that_is_not_up_yet(self) -> None:
        self.follow(self.port)
        self.wait_for("stderr", "connecting again")
        self.start_daemon()
        self.publish(numbered(0, 10))
        self.assert_printed(10)

    def test_it_resumes_the_live_stream_after_a_connection_has_become_silent(self) -> None:
        self.start_daemon()
        self.publish(numbered(0, 10))
        proxy = Proxy(self.port)
        self.addCleanup(proxy.close)
        self.follow(proxy.port, PING_MS=300)
        self.assert_printed(10)
        self.publish(numbered(10, 10))
        self.assert_printed(20)

        proxy.stall(proxy.down)
        self.publish(numbered(20, 10))
        self.wait_for("stderr", "no answer to a ping")
        proxy.heal()
        self.publish(numbered(30, 10))
        self.assert_printed(40)

    def test_it_gives_up_a_handshake_without_an_answer(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            self.follow(silent.getsockname()[1], CONNECT_TIMEOUT_MS=100)
            wait_until(lambda: self.output("stderr").count("no answer; connecting again") >= 2)
        self.assertIsNone(self.client.poll())


class StateTests(JavaScriptCase):
    """``follow`` with ``onState``, ``onConnection`` and ``token``. The handler of the state always fails at its end."""

    def follow(self, port: int, *token: str) -> None:
        self.set_constants("follow.mjs", RETRY_MS=100)
        (self.folder / "calls.mjs").write_text(PRINT_CALLS)
        self.start_client("calls.mjs", f"http://127.0.0.1:{port}", *token)

    def calls(self, *names: str) -> list[list[Any]]:
        """Return the calls of these handlers so far, each as its name and its argument."""
        *lines, _incomplete = self.output("stdout").split("\n")
        return [call for call in map(json.loads, lines) if call[0] in names]

    def assert_calls(self, expected: list[list[Any]], names: tuple[str, ...] = ("state", "event")) -> None:
        wait_until(lambda: len(self.calls(*names)) >= len(expected), explain=lambda: self.output("stderr"))
        self.assertEqual(self.calls(*names), expected)

    def test_the_state_comes_first_and_again_after_a_gap_even_if_it_is_empty(self) -> None:
        self.start_daemon()
        self.publish([elected(7)])
        self.follow(self.port)
        self.assert_calls([["state", [7]]])
        self.publish([elected(8)])
        self.assert_calls([["state", [7]], ["event", 8]])

        self.daemon.kill()
        wait_until(lambda: self.output("stderr").count("connecting again") >= 2)
        self.start_daemon()
        before_restart = [["connection", True], ["state", [7]], ["event", 8]]
        after_restart = [["connection", False], ["connection", True], ["state", []]]
        self.assert_calls(before_restart + after_restart, names=("connection", "state", "event"))
        self.assertIn("onState failed: Error: a bug of the dashboard", self.output("stderr"))

    def test_an_interrupted_state_arrives_whole_and_a_resumed_stream_brings_none(self) -> None:
        # More than the 5,000 events of state=true. The connection ends within the second batch.
        shards = list(range(5_001))
        proxy = Proxy(self.port)
        self.addCleanup(proxy.close)

        def start_with_state() -> None:
            self.start_daemon("--websocket-compression", "off")
            self.publish([elected(shard) for shard in shards])
            proxy.truncate(proxy.down, after_bytes=180_000)

        start_with_state()
        self.follow(proxy.port)
        proxy.wait_ended(1)
        proxy.heal()
        self.assert_calls([["state", shards]])

        proxy.reset()
        self.publish([elected(0, term=2)])
        self.assert_calls([["state", shards], ["event", 0]])

        # The state after a gap. The client must not connect before the new daemon has its events.
        self.client.send_signal(signal.SIGSTOP)
        self.daemon.kill()
        start_with_state()
        next_connection = proxy.connections + 1
        self.client.send_signal(signal.SIGCONT)
        proxy.wait_ended(next_connection)
        proxy.heal()
        self.assert_calls([["state", shards], ["event", 0], ["state", shards]])

    def test_a_truncated_state_is_passed_on_and_reported(self) -> None:
        self.start_daemon(prelude=SMALL_STATE)
        self.publish([elected(1), elected(2), elected(3)])
        self.follow(self.port)
        self.assert_calls([["state", [2, 3]]])
        self.wait_for("stderr", "the state is incomplete")

    def test_the_text_of_a_token_file_is_accepted_as_the_token(self) -> None:
        tokens = self.folder / "tokens"
        tokens.write_text(token_named("viewer") + "\n")
        self.start_daemon(*both_ports(tokens))
        self.follow(self.port, tokens.read_text())
        self.assert_calls([["state", []]])

    def test_an_invalid_token_is_refused_and_not_shown(self) -> None:
        self.follow(self.port, "Bearer s3cret")
        self.assertEqual(self.client.wait(), 1)
        self.assertIn("Error: the token is invalid", self.output("stderr"))
        self.assertNotIn("s3cret", self.output("stderr"))


class LeadersPageTests(JavaScriptCase):
    def setUp(self) -> None:
        super().setUp()
        self.set_constants("follow.mjs", RETRY_MS=100)
        self.nodes: dict[int, Publisher] = {}
        self.addCleanup(self.disconnect_nodes)

    def open_leaders(self, **constants: int) -> None:
        self.set_constants("leaders.html", DRAW_MS=20, **constants)
        self.page = self.open_in_browser(f"leaders.html?daemon=http://127.0.0.1:{self.port}")

    def report(self, node: int, *events: VizEvent) -> None:
        """Store events of a node, which stays connected."""
        if node not in self.nodes:
            self.nodes[node] = self.daemon.publisher(node, f"node-{node}")
        self.nodes[node].send(events)
        self.nodes[node].wait_stored()

    def disconnect_nodes(self) -> None:
        while self.nodes:
            self.nodes.popitem()[1].close()

    def assert_leaders(self, *leaders: tuple[int, int, int | None]) -> None:
        """Check that the daemon's state and the table have these shards, terms and leaders."""
        _, state = self.daemon.get("/api/state?types=Raft")
        newest = [event["event"]["data"] for event in state["events"]]
        self.assertEqual(sorted((each["shard"], each["term"], each["kind"].get("node")) for each in newest), [*leaders])
        rows = [[str(shard), str(term), f"node {leader}" if leader else "none"] for shard, term, leader in leaders]
        wait_until(lambda: self.page.run(ROWS) == rows, explain=lambda: f"{rows}, and not {self.page.run(ROWS)}")

    def says(self, text: str) -> bool:
        return text in self.page.run("return document.body.innerText")

    def test_late_events_change_nothing_without_another_state(self) -> None:
        self.start_daemon()
        self.report(1, elected(10, term=5), elected(9, term=5), elected(8, term=5, leader=2), elected(7, term=5))
        self.open_leaders(MIN_STATE_INTERVAL_MS=3_600_000)
        self.assert_leaders((7, 5, 1), (8, 5, 2), (9, 5, 1), (10, 5, 1))

        self.report(2, elected(10, term=7, leader=2), elected(9, term=6, leader=2))
        self.report(1, stepped_down(10, term=5), elected(10, term=6), stepped_down(9, term=6))
        # Events arrive in order, so a new row shows that the page has processed the earlier ones.
        self.report(1, elected(0))
        self.assert_leaders((0, 1, 1), (7, 5, 1), (8, 5, 2), (9, 6, 2), (10, 7, 2))
        self.assertEqual(self.page.complaints(), [])

    def test_a_leadership_ends_by_its_leader_by_its_publisher_or_in_a_higher_term(self) -> None:
        self.start_daemon()
        self.report(1, elected(0, leader=2), elected(1, leader=2), elected(2, leader=2), elected(3, leader=2))
        self.open_leaders(MIN_STATE_INTERVAL_MS=3_600_000)
        self.assert_leaders((0, 1, 2), (1, 1, 2), (2, 1, 2), (3, 1, 2))
        self.report(2, stepped_down(0, term=1))
        self.report(1, stepped_down(1, term=1))
        self.report(3, stepped_down(2, term=2), stepped_down(3, term=2), elected(3, term=2, leader=3))
        self.assert_leaders((0, 1, None), (1, 1, None), (2, 2, None), (3, 2, 3))

    def test_it_follows_a_wiped_cluster_and_a_restart_of_the_daemon(self) -> None:
        self.start_daemon()
        self.report(1, elected(0, term=9), elected(1, term=9))
        self.open_leaders(MIN_STATE_INTERVAL_MS=100, MAX_STATE_INTERVAL_MS=3_600_000)
        self.assert_leaders((0, 9, 1), (1, 9, 1))
        self.assertFalse(self.says("Not connected"))

        self.disconnect_nodes()
        self.daemon.wait_for("node-1.* disconnected")
        wiped = elected(0, term=1, leader=2)
        wiped.ts_ms = time.time_ns() // 1_000_000 + 60_000  # After the window that has the disconnect.
        self.report(2, wiped)
        self.assert_leaders((0, 1, 2), (1, 9, 1))

        self.daemon.kill()
        self.disconnect_nodes()
        wait_until(lambda: self.says("Not connected"))
        self.start_daemon()
        wait_until(lambda: self.says("No node has reported a leader."))
        self.report(3, elected(1, term=2, leader=3))
        self.assert_leaders((1, 2, 3))
        self.assertFalse(self.says("Not connected") or self.says("No node has reported"))

    def test_it_drops_a_shard_that_has_left_the_state_without_an_event(self) -> None:
        self.start_daemon(prelude=SMALL_STATE)
        self.report(1, elected(1), elected(2))
        self.open_leaders(MIN_STATE_INTERVAL_MS=100, MAX_STATE_INTERVAL_MS=300)
        self.assert_leaders((1, 1, 1), (2, 1, 1))
        self.report(1, elected(3))
        self.assert_leaders((2, 1, 1), (3, 1, 1))
        wait_until(lambda: self.says("the state is incomplete"))


class GuideTests(JavaScriptCase):
    def setUp(self) -> None:
        super().setUp()
        self.start_daemon()

    def save_blocks(self, language: str, name: str) -> None:
        """Save all of the guide's code in this language as one file."""
        code = "".join(re.findall(rf"```{language}\n(.*?)```", GUIDE, re.DOTALL))
        (self.folder / name).write_text(replace_all(code, {"localhost:9090": f"127.0.0.1:{self.port}"}))

    def test_the_first_client_receives_the_events_of_its_pause(self) -> None:
        self.save_blocks("js", "first.mjs")
        self.start_client("first.mjs")
        self.wait_for("stderr", "pong")
        self.publish([*numbered(0, 1), ELECTION])
        self.wait_for("stdout", "\n")
        self.assertRegex(self.output("stdout"), r"^new .*LeaderElected.*\n$")

    def test_the_typed_client_compiles_with_the_generated_types_and_runs(self) -> None:
        npm_package("json-schema-to-typescript")
        (self.folder / "node_modules").symlink_to(NODE_MODULES)
        (self.folder / "vizd.d.ts").write_text(self.run_node("types.mjs", f"http://127.0.0.1:{self.port}"))
        (self.folder / "messages.mts").write_text(USE_OF_MESSAGES)
        self.save_blocks("ts", "dashboard.mts")
        [arguments] = re.findall(r"npx tsc (.*)", GUIDE)
        self.run_node(str(npm_package("typescript") / "bin/tsc"), *arguments.split(), "messages.mts")

        self.publish([ELECTION])
        self.start_client("out/dashboard.mjs")
        self.wait_for("stdout", "\n")
        self.assertEqual(self.output("stdout"), "shard 2 has elected node 1\n")

    def test_a_web_page_follows_with_a_filter_and_a_failing_handler_until_it_aborts(self) -> None:
        (self.folder / "index.html").write_text("<!doctype html><title>Dashboard</title>")
        page = self.open_in_browser("index.html")
        self.publish([ELECTION, *numbered(0, 2)])
        page.run(
            """
            Object.assign(window, { events: [], problems: [], controller: new AbortController() });
            const filter = { types: "Wal", nodes: undefined };
            const options = { filter, onProblem: (text) => problems.push(text), signal: controller.signal };
            function onEvent(event) {
              events.push(event);
              if (events.length === 1) throw new Error("a bug of the dashboard");
            }
            import("/follow.mjs")
              .then(({ follow }) => follow(arguments[0], onEvent, options))
              .then(() => (window.hasEnded = true));
            """,
            f"http://127.0.0.1:{self.port}",
        )
        wait_until(lambda: page.run("return events.length") >= 2)
        self.publish([ELECTION, *numbered(2, 2)])
        wait_until(lambda: page.run("return events.length") >= 4)
        self.assertEqual(numbers(page.run("return events")), [0, 1, 2, 3])
        self.assertIn("a bug of the dashboard", page.run("return problems.join()"))

        page.run("controller.abort()")
        wait_until(lambda: page.run("return window.hasEnded"))
        self.daemon.wait_for_stats(lambda stats: not stats["clients"])
