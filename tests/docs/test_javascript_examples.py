"""The programs in ``examples/javascript`` and ``docs/howto/dashboard.md`` run against a real daemon."""

import json
import re
import shutil
import socket
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS, ROOT
from tests.support.page.chromium import open_page
from tests.support.ports import reserved_port
from tests.support.processes.bad_network import numbered, numbers
from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.processes.reverse_proxies import Nginx, replace_all
from tests.support.programs import installed_file, program
from tests.support.tcp_proxy import Proxy
from tests.support.waiting import wait_until
from vizd.wire.vizd_pb2 import VizEvent

GUIDE = (DOCS / "howto/dashboard.md").read_text()
NODE_MODULES = ROOT / "tests/page/node_modules"
ELECTION = VizEvent(raft={"shard": 2, "term": 5, "leader_elected": {"node": 1}})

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
import type { ClientMessage, ServerMessage } from "./vizd.js";

export function answer(message: ServerMessage): ClientMessage {
  if (message.type === "history_end" && !message.cancelled) return { type: "resume", catch_up: true };
  // @ts-expect-error Only a batch has data.
  message.data;
  // @ts-expect-error The field is named "nodes".
  return { type: "filter", node: [1] };
}
"""


def npm_package(name: str) -> Path:
    return installed_file(NODE_MODULES / name, name, "npm ci --prefix tests/page")


class JavaScriptCase(SynchronousTestCase):
    """Each test has a folder with a copy of the examples, and a port for its daemons."""

    def setUp(self) -> None:
        self.folder = Path(self.mktemp()).absolute()
        shutil.copytree(ROOT / "examples/javascript", self.folder, ignore=shutil.ignore_patterns("node_modules"))
        self.port = reserved_port()
        self.node_count = 0

    def start_daemon(self, *options: str) -> Daemon:
        self.daemon = Daemon("--port", str(self.port), *options)
        self.addCleanup(self.daemon.kill)
        return self.daemon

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
        websocket = "--experimental-websocket"
        if self.run_node("--version").startswith("v18."):
            # Debian 12 has this version, which has no WebSocket of its own.
            (self.folder / "ws.cjs").write_text(f"globalThis.WebSocket = require({json.dumps(str(npm_package('ws')))})")
            websocket = "--require=./ws.cjs"
        with (self.folder / "stdout").open("w") as stdout, (self.folder / "stderr").open("w") as stderr:
            self.client = Child([program("node"), websocket, *arguments], cwd=self.folder, stdout=stdout, stderr=stderr)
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
        file = self.folder / "follow.mjs"
        source = file.read_text()
        for name, value in ({"RETRY_MS": 100, "HISTORY_MS": 600_000} | constants).items():
            source, count = re.subn(rf"const {name} = \w+;", f"const {name} = {value};", source)
            self.assertEqual(count, 1, name)
        file.write_text(source)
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
        nginx = Nginx(FILE_SERVER, {"FOLDER": str(self.folder)})
        self.addCleanup(nginx.close)
        page = open_page(f"http://127.0.0.1:{nginx.ports[0]}/")
        self.addCleanup(page.close)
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
