"""``/api/ok-to-stop`` and ``vizctl ok-to-stop`` with whole daemons, and the manual's rolling restart."""

import contextlib
import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.ports import reserved_port
from tests.support.processes.child import Child
from tests.support.processes.daemon import Daemon
from tests.support.processes.redis_server import RedisServer
from tests.support.processes.vizctl import VIZCTL, VizctlCase, environment
from tests.support.programs import program
from tests.support.watch.server import NodeServer
from tests.support.web.schemas import Described
from tests.support.web.webhook import Webhook
from vizd.schema.schema import ref
from vizd.web.endpoints.ok_to_stop import MAX_WAITING

NODE = """
import os, sys, time
from pathlib import Path
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent

name, target = sys.argv[1:]
node = int(name[-1])
Path(f"{name}.pid").write_text(str(os.getpid()))
publisher = Publisher(target, node, name)
publisher.start()
opened, announced = set(), None
while True:
    now_ms = time.time_ns() // 1_000_000
    for shard in {0, *(int(path.suffix[1:]) for path in Path().glob(f"{name}-open.*"))} - opened:
        opened.add(shard)
        publisher.emit(VizEvent(ts_ms=now_ms, owner_shard=shard, lsm={"node": node, "write_pressure_update": {}}))
    term, leader = Path("leader").read_text().split()
    if leader == name and announced != term:
        announced = term
        for shard in opened:
            elected = {"shard": shard, "term": int(term), "leader_elected": {"node": node}}
            publisher.emit(VizEvent(ts_ms=now_ms, raft=elected))
    time.sleep(0.1)
"""
"""An idle node, which sends only heartbeats. It opens shard 0 at its start, and another one when a file asks for it."""

STAND_INS = """
ssh() {
    # A majority is lost if another node lacks the shard.
    for other in db-1 db-2 db-3; do [ -e "$other-open.1" ] || exit 9; done
    kill "$(cat "$1.pid")"
    rm "$1-open.1"
    if grep -q "$1" leader; then
        echo "$((++term)) db-$(( ${1#db-} % 3 + 1 ))" > leader.new
        mv leader.new leader
    fi
    "$PYTHON" node.py "$1" "$TARGET" >/dev/null 2>&1 &
}
curl() { touch "$node-open.1"; }
term=1
"""


class NodesCase(VizctlCase):
    def setUp(self) -> None:
        self.place = Path(self.mktemp()).absolute()
        self.place.mkdir()
        (self.place / "node.py").write_text(NODE)
        (self.place / "leader").write_text("1 db-1")

    def start_daemon(self, *options: str) -> Daemon:
        self.daemon = Daemon(*options)
        self.addCleanup(self.daemon.kill)
        return self.daemon

    def start_node(self, name: str, daemon: Daemon) -> Child:
        (self.place / f"{name}-open.1").touch()
        command = [sys.executable, "node.py", name, f"127.0.0.1:{daemon.grpc_port}"]
        node = Child(command, cwd=self.place, stderr=subprocess.DEVNULL)
        self.addCleanup(node.wait)
        self.addCleanup(node.kill)
        return node

    def wait_for_nodes(self) -> None:
        self.daemon.wait_until(lambda: self.daemon.get("/api/incidents")[1]["summary"]["nodes"]["up"] == 3)


class RecipeTests(NodesCase):
    def end_restarted_nodes(self) -> None:
        for file in self.place.glob("*.pid"):
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(file.read_text()), signal.SIGKILL)

    def test_the_rolling_restart_of_the_manual_pages_nobody_and_loses_no_majority(self) -> None:
        webhook = Webhook()
        self.addCleanup(webhook.close)
        (self.place / "receivers").write_text(webhook.url)
        daemon = self.start_daemon(f"--notify-file={self.place}/receivers", f"--data-dir={self.place}/data")
        first_processes = [self.start_node(f"db-{number}", daemon) for number in (1, 2, 3)]
        self.addCleanup(self.end_restarted_nodes)
        self.wait_for_nodes()
        (self.place / "keys").write_text("one\n")
        recipe = (ROOT / "docs/howto/planned-work.md").read_text().split("```")[1]
        path = f"{Path(VIZCTL).parent}:{os.environ['PATH']}"
        variables = environment(
            PATH=path, VIZCTL_URL=self.url, PYTHON=sys.executable, TARGET=f"127.0.0.1:{daemon.grpc_port}"
        )
        command = [program("bash"), "-c", STAND_INS + recipe]
        done = subprocess.run(
            command, cwd=self.place, env=variables, capture_output=True, text=True, timeout=400, check=False
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertEqual([process.wait() for process in first_processes], [-signal.SIGTERM] * 3)
        self.assertIn("NO: db-1 has worked on shards 0 and 1 for less than 10 s. Ask again in 10 s.", done.stderr)
        self.assertEqual([each for each in webhook.posts if each["type"] == "failure"], [])
        self.assertEqual(daemon.get("/api/availability")[1]["total"]["no_writes_ms"], 0)


class QuestionTests(NodesCase):
    def test_a_frozen_node_of_another_daemon_does_not_count(self) -> None:
        redis = RedisServer()
        self.addCleanup(redis.close)
        other = self.start_daemon(f"--redis-url={redis.url}")
        daemon = self.start_daemon(f"--redis-url={redis.url}")
        _, frozen, _ = (self.start_node(name, at) for name, at in (("db-1", daemon), ("db-2", other), ("db-3", other)))
        self.wait_for_nodes()
        self.assertIn("YES: The other replicas work", self.ask("ok-to-stop", "db-1", "--wait=2m"))

        frozen.send_signal(signal.SIGSTOP)
        with ThreadPoolExecutor(MAX_WAITING + 1) as pool:
            results = list(pool.map(daemon.get, ["/api/ok-to-stop"] * (MAX_WAITING + 1)))
        answers = [answer for status, answer in results if status != 503]
        self.assertGreaterEqual(len(answers), MAX_WAITING)
        for answer in answers:
            self.assertEqual([each["answer"] for each in answer["nodes"]], ["no", "yes", "no"])
        self.assertEqual(Described(daemon.get("/api/openapi.json")[1]).faults(ref("OkToStop"), answers[0]), [])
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

    def test_a_watched_node_that_has_just_frozen_does_not_count(self) -> None:
        servers = [NodeServer(f"db-{number}") for number in (1, 2, 3)]
        for server in servers:
            peers = {other.name: "alive" for other in servers if other is not server}
            server.describe({0: server is servers[0]}, 100_000, peers)
            server.start()
            self.addCleanup(server.stop)
            self.addCleanup(server.running.set)
        daemon = self.start_daemon(f"--watch={','.join(map(str, servers))}")
        self.assertIn("YES: Any one node", self.ask("ok-to-stop", "--wait=2m"))
        servers[1].running.clear()
        self.assertIn("db-2 sends no data", daemon.get("/api/ok-to-stop?nodes=db-3")[1]["reason"])
