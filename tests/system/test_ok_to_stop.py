"""``vizctl ok-to-stop`` and ``open-shards`` with whole daemons, and the manual's rolling restart."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.ports import reserved_port
from tests.support.processes import idle_node
from tests.support.processes.child import Child
from tests.support.processes.daemon import Daemon
from tests.support.processes.preloaded import PreloadedProcess
from tests.support.processes.redis_server import RedisServer
from tests.support.processes.vizctl import VIZCTL, VizctlCase, environment
from tests.support.programs import program
from tests.support.watch.server import NodeServer
from tests.support.web.schemas import Described
from tests.support.web.webhook import Webhook
from vizd.opener.node_port import READS_AT_ONCE
from vizd.schema.schema import ref
from vizd.web.endpoints.ok_to_stop import MAX_WAITING

IN_USE = [0, 1, 17, 300, 511, 894, 1_023]
SSH = """
ssh() {
    touch "$1.stopped"
    kill "$(cat "$1.pid")"
    while [ -e "/proc/$(cat "$1.pid")/fd/0" ]; do sleep 0.1; done
    if grep -q "$1" leader; then
        echo "$((++term)) db-$(( ${1#db-} % 3 + 1 ))" > leader.new
        mv leader.new leader
    fi
    "$PYTHON" "$NODE" "$1" "$TARGET" >/dev/null 2>&1 &
}
term=1
"""
"""The nodes have no hosts of their own, so this restarts one here."""
SHORT_WAITS = """
from vizd.diagnosis.verdicts.stops import replica_checks
replica_checks.STEADY_MS = replica_checks.LISTING_MS = 2_000
"""
"""For tests that are not about these times. The nodes here report their shards at once."""


class NodesCase(VizctlCase):
    def setUp(self) -> None:
        self.place = Path(self.mktemp()).absolute()
        self.place.mkdir()
        self.http_ports: dict[str, int] = {}
        (self.place / "leader").write_text("1 db-1")

    def start_daemon(self, *options: str, prelude: str = "") -> Daemon:
        self.daemon = Daemon(*options, prelude=prelude)
        self.addCleanup(self.daemon.kill)
        return self.daemon

    def start_node(self, name: str, daemon: Daemon, shards: Iterable[int] = IN_USE) -> PreloadedProcess:
        self.http_ports[name] = reserved_port()
        (self.place / f"{name}.port").write_text(str(self.http_ports[name]))
        (self.place / f"{name}.open").write_text(" ".join(map(str, shards)))
        with Path(os.devnull).open("wb") as nowhere:
            node = PreloadedProcess(
                idle_node.__name__, name, f"127.0.0.1:{daemon.grpc_port}",
                cwd=str(self.place), environment=os.environ, stdout=nowhere.fileno(), stderr=nowhere.fileno(),
            )  # fmt: skip
        self.addCleanup(node.wait)
        self.addCleanup(node.kill)
        return node

    def reads(self, name: str) -> list[list[int]]:
        """Return the shard of each read from a node, and how many were pending then."""
        return [list(map(int, line.split())) for line in (self.place / f"{name}.reads").read_text().splitlines()]

    def wait_for_nodes(self) -> None:
        self.daemon.wait_until(lambda: self.daemon.get("/api/incidents")[1]["summary"]["nodes"]["up"] == 3)


class RecipeTests(NodesCase):
    def end_restarted_nodes(self) -> None:
        for file in self.place.glob("*.pid"):
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(file.read_text()), signal.SIGKILL)

    def test_the_rolling_restart_of_the_manual_pages_nobody_loses_no_majority_and_ends_its_silences(self) -> None:
        webhook = Webhook()
        self.addCleanup(webhook.close)
        (self.place / "receivers").write_text(webhook.url)
        daemon = self.start_daemon(f"--notify-file={self.place}/receivers", f"--data-dir={self.place}/data")
        first_processes = [self.start_node(f"db-{number}", daemon) for number in (1, 2, 3)]
        self.addCleanup(self.end_restarted_nodes)
        self.wait_for_nodes()
        recipe = (ROOT / "docs/howto/planned-work.md").read_text().split("```")[1]
        local_recipe = recipe.replace("$node:8080", "127.0.0.1:$(cat $node.port)")
        path = f"{Path(VIZCTL).parent}:{os.environ['PATH']}"
        target = f"127.0.0.1:{daemon.grpc_port}"
        variables = environment(
            PATH=path, VIZCTL_URL=self.url, PYTHON=sys.executable, NODE=idle_node.__file__, TARGET=target
        )
        command = [program("bash"), "-c", SSH + local_recipe]
        done = subprocess.run(
            command, cwd=self.place, env=variables, capture_output=True, text=True, timeout=400, check=False
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertEqual([process.wait() for process in first_processes], [-signal.SIGTERM] * 3)
        for restarted, following in (("db-1", "db-2"), ("db-2", "db-3")):
            last_read_s = (self.place / f"{restarted}.reads").stat().st_mtime
            self.assertGreaterEqual((self.place / f"{following}.stopped").stat().st_mtime - last_read_s, 10)
        self.assertNotIn("somebody may be about to stop", done.stdout)
        for name in self.http_ports:
            self.assertEqual(sorted(shard for shard, _ in self.reads(name)), IN_USE)
        silences = daemon.get("/api/silences")[1]["silences"]
        self.assertEqual([each for each in silences if each["until_ms"] - each["from_ms"] > 1_000], [])
        daemon.wait_until(lambda: not daemon.get("/api/silences")[1]["silences"])
        self.assertEqual([each for each in webhook.posts if each["type"] == "failure"], [])
        self.assertEqual(daemon.get("/api/availability")[1]["total"]["no_writes_ms"], 0)


class OpenShardsTests(NodesCase):
    def open_shards(self, name: str, *arguments: str, port_of: str = "") -> list[str]:
        url = f"http://127.0.0.1:{self.http_ports[port_of or name]}"
        return ["--url", self.url, "open-shards", name, "--http", url, *arguments]

    def test_it_reads_each_shard_in_use_once_and_succeeds_only_when_the_daemon_sees_them_open(self) -> None:
        daemon = self.start_daemon(prelude=SHORT_WAITS)
        for name, shards in (("db-1", IN_USE), ("db-2", []), ("db-3", [])):
            self.start_node(name, daemon, shards)
        (self.place / "db-3.broken").write_text("17 300")
        self.wait_for_nodes()
        with ThreadPoolExecutor() as pool:
            failure = pool.submit(self.vizctl, *self.open_shards("db-3"), status=1)
            answer = json.loads(self.vizctl(*self.open_shards("db-2", "--json")).stdout)
            self.assertEqual((answer["in_use"], answer["open"]), (IN_USE, IN_USE))
            self.assertEqual(Described(daemon.get("/api/openapi.json")[1]).faults(ref("OpenShards"), answer), [])

            wrong_node = self.trouble(*self.open_shards("db-2", port_of="db-1"))
            self.assertIn("is the port of 'db-1', and not of 'db-2'", wrong_node)
            self.assertFalse((self.place / "db-1.reads").exists())
            self.assertIn("'db-9' is not a member", self.trouble(*self.open_shards("db-9", port_of="db-1")))
            for url, problem in (
                ("db-1:8080", "--http: it is not the URL of a node's HTTP port, such as http://db-1:8080"),
                ("http://db-1:80800", "--http: it is not the URL"),
                (self.url, "/health does not answer as NoriKV does: Object missing required field `node_id`"),
                (f"http://127.0.0.1:{reserved_port()}", "does not answer: "),
            ):
                self.assertIn(problem, self.trouble("--url", self.url, "open-shards", "1", "--http", url, "--wait=1s"))
            self.assertIn("db-3 has not opened shards 17 and 300; read its log", failure.result().stderr)
        for name in ("db-2", "db-3"):
            self.assertEqual(sorted(shard for shard, _ in self.reads(name)), IN_USE)
            self.assertLessEqual(max(pending for _, pending in self.reads(name)), READS_AT_ONCE)


class QuestionTests(NodesCase):
    def test_a_frozen_node_of_another_daemon_does_not_count(self) -> None:
        redis = RedisServer()
        self.addCleanup(redis.close)
        other = self.start_daemon(f"--redis-url={redis.url}")
        daemon = self.start_daemon(f"--redis-url={redis.url}", prelude=SHORT_WAITS)
        _, frozen, _ = (self.start_node(name, at) for name, at in (("db-1", daemon), ("db-2", other), ("db-3", other)))
        self.wait_for_nodes()
        self.assertIn("YES: The other replicas work", self.ask("ok-to-stop", "db-1", "--wait=2m"))

        frozen.send_signal(signal.SIGSTOP)
        with ThreadPoolExecutor(MAX_WAITING + 1) as pool:
            results = list(pool.map(daemon.get, ["/api/ok-to-stop"] * (MAX_WAITING + 1)))
        answers = [answer for status, answer in results if status != 503]
        self.assertGreaterEqual(len(answers), MAX_WAITING)
        for answer in answers:
            self.assertEqual([each["answer"] for each in answer["nodes"] if each["label"] != "db-2"], ["no", "no"])
        self.assertEqual(Described(daemon.get("/api/openapi.json")[1]).faults(ref("OkToStop"), answers[0]), [])
        # On a busy machine, another node can miss a roll call too. So this answer may need a further question.
        self.assertIn("YES: ", self.ask("ok-to-stop", "db-2", "--wait=2m"))
        self.assertIn("db-2 sends no data", self.vizctl("--url", self.url, "ok-to-stop", "3", status=1).stdout)
        never = self.vizctl("--url", self.url, "ok-to-stop", "db-1", "db-2", "--wait=1h", "--json", status=1)
        self.assertIn('"can_become_yes":false', never.stdout)

        redis.kill()
        daemon.wait_until(lambda: daemon.get("/ready")[0] == 503)
        self.assertIn("UNKNOWN: ", self.vizctl("--url", self.url, "ok-to-stop", status=3).stdout)

    def test_it_waits_across_a_restart_of_the_daemon_and_a_file_answers_for_its_end(self) -> None:
        options = (f"--port={reserved_port()}", f"--grpc-port={reserved_port()}", f"--data-dir={self.place}/data")
        first = self.start_daemon(*options)
        *_, third = (self.start_node(f"db-{number}", first) for number in (1, 2, 3))
        self.wait_for_nodes()
        for arguments in (["db-9"], ["db-1", ""], ["--wait=soon"], ["--at=now"]):
            self.trouble("--url", self.url, "ok-to-stop", *arguments, status=3)
        self.assertEqual(first.get("/api/ok-to-stop?at=1")[0], 400)

        first.end()
        waiting = self.start("ok-to-stop", "db-1", "--wait=2m")
        daemon = self.start_daemon(*options)
        self.assertIn("YES: ", self.line(waiting))

        healthy_ms = daemon.get("/api/ok-to-stop")[1]["at_ms"]
        third.kill()
        ended_ms = daemon.get("/api/ok-to-stop")[1]["at_ms"]
        for to_ms, expected in ((healthy_ms, "yes"), (ended_ms, "no")):
            file = self.place / f"{expected}.vizd"
            self.ask("export", "--to", str(to_ms), str(file))
            opened = self.start("open", "--no-browser", "--port=0", str(file))
            [url] = re.findall(r"http://[\d.:]+", self.line(opened))
            self.vizctl("--url", url, "ok-to-stop", "db-1", status=0 if expected == "yes" else 1)

    def test_it_waits_for_a_node_that_a_daemon_without_its_log_does_not_know_yet(self) -> None:
        port = reserved_port()
        command = [VIZCTL, "--url", f"http://127.0.0.1:{port}", "ok-to-stop", "db-1", "--wait=2m"]
        waiting = Child(command, env=environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(waiting.stdout.close)
        self.addCleanup(waiting.wait)
        self.addCleanup(waiting.kill)
        self.assertIn("UNKNOWN: ", waiting.stdout.readline())
        self.start_daemon(f"--port={port}")
        self.assertRegex(waiting.stdout.readline(), "^UNKNOWN: .*'db-1' is not a member")

    def test_a_watched_node_counts_only_with_a_poll_that_began_after_the_question(self) -> None:
        servers = [NodeServer(f"db-{number}") for number in (1, 2, 3)]
        for server in servers:
            peers = {other.name: "alive" for other in servers if other is not server}
            server.describe({0: server is servers[0]}, 100_000, peers)
            server.start()
            self.addCleanup(server.stop)
            self.addCleanup(server.running.set)
        daemon = self.start_daemon(prelude=SHORT_WAITS)
        self.start("watch", *map(str, servers), f"--grpc=127.0.0.1:{daemon.grpc_port}")
        self.assertIn("YES: Any one node", self.ask("ok-to-stop", "--wait=2m"))

        # After this answer, the watcher pauses for 5 s, in which the stand-in goes on with its heartbeats.
        slow_answers = servers[1].slow_down_view(1.7)
        daemon.wait_until(lambda: slow_answers)
        servers[1].running.clear()
        self.assertIn("db-2 sends no data", daemon.get("/api/ok-to-stop?nodes=db-3")[1]["reason"])
