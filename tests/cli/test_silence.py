"""``vizctl silence``, and what ``vizctl`` says about a stale daemon, with real daemons."""

import json
import signal
from pathlib import Path
from typing import Any

import httpx

from tests.support.certificates import Authority
from tests.support.grpc.scripted_peer import ScriptedPeer, store_all
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.processes.redis_server import RedisServer
from tests.support.processes.vizctl import VizctlCase
from tests.support.tokens import token_named
from tests.support.web.scrape import Scrape
from vizd.client.credentials import tls_credentials
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import RaftEvt, VizEvent

UNTIL = r"until \d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ"


def summary_of(daemon: Daemon) -> Any:
    return daemon.get("/api/incidents")[1]["summary"]


def metrics_of(daemon: Daemon) -> Scrape:
    return Scrape(httpx.get(f"http://127.0.0.1:{daemon.http_port}/metrics", timeout=TIMEOUT_S, trust_env=False).text)


class SilenceCase(VizctlCase):
    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def start_daemon(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def connect(self, daemon: Daemon, node: int, **access: Any) -> None:
        """Connect a node that leads the shard with its number."""
        publisher = Publisher(f"127.0.0.1:{daemon.grpc_port}", node, f"db-{node}", **access)
        self.addCleanup(publisher.close, 0)
        publisher.start()
        publisher.emit(VizEvent(raft=RaftEvt(shard=node, term=1, leader_elected=RaftEvt.LeaderElected(node=node))))
        self.assertTrue(publisher.flush(TIMEOUT_S))

    def silence(self, daemon: Daemon, *arguments: str, status: int = 0) -> str:
        done = self.vizctl("silence", "--grpc", f"127.0.0.1:{daemon.grpc_port}", *arguments, status=status)
        [line] = (done.stderr if status else done.stdout).splitlines()
        return line

    def ask(self, daemon: Daemon, *arguments: str, status: int = 0) -> Any:
        return self.vizctl("--url", f"http://127.0.0.1:{daemon.http_port}", *arguments, status=status)


class OneDaemonTests(SilenceCase):
    def test_a_list_of_nodes_is_silenced_on_the_daemon_of_the_url(self) -> None:
        daemon = self.start_daemon()
        self.connect(daemon, 1)
        self.connect(daemon, 2)
        self.ask(daemon, "silence", "2H30min", "db-1,db-2")
        [silence] = summary_of(daemon)["silences"]
        self.assertEqual((silence["nodes"], silence["until_ms"] - silence["from_ms"]), ([1, 2], 150 * 60_000))

    def test_a_silence_is_shown_survives_a_kill_and_can_be_ended(self) -> None:
        options = ("--data-dir", str(Path(self.mktemp()).absolute()), "--replication-factor", "1")
        daemon = self.start_daemon(*options)
        self.connect(daemon, 2)
        said = self.silence(daemon, "1h30m", "db-2", "2", "--reason", "new [b]disk")
        self.assertRegex(said, rf"^Notifications about db-2 are silenced {UNTIL} \(new \[b\]disk\)\.$")
        [silence] = summary_of(daemon)["silences"]
        self.assertEqual(silence["until_ms"] - silence["from_ms"], 90 * 60_000)
        self.assertRegex(self.ask(daemon, "status").stdout, r"^OK: db-2 is up.* Notifications about db-2 are silenced")
        self.assertEqual(json.loads(self.ask(daemon, "status", "--json").stdout)["silences"], [silence])
        self.assertIn("Notifications about db-2 are silenced", self.ask(daemon, "top", "--once").stdout)
        metrics = metrics_of(daemon)
        self.assertGreater(metrics.value("node_silence_remaining_seconds", node="db-2", number="2"), 80 * 60)
        self.assertEqual(metrics.value("silence_remaining_seconds"), 0)
        daemon.end(signal.SIGKILL)

        daemon = self.start_daemon(*options)
        self.assertEqual(summary_of(daemon)["silences"], [silence])
        self.assertRegex(self.silence(daemon, "7d"), rf"^All notifications are silenced {UNTIL}\.$")
        self.assertEqual(self.silence(daemon, "off"), "2 silences have ended.")
        self.assertNotIn("silences", summary_of(daemon))

    def test_it_needs_the_token_and_a_certificate_with_the_name_of_each_node_that_it_is_for(self) -> None:
        place = Path(self.mktemp()).absolute()
        authority = Authority(place)
        (place / "publish").write_text(token_named("publish"))
        token = ("--publish-token-file", str(place / "publish"))
        cert, key = authority.signed("127.0.0.1")
        daemon = self.start_daemon(
            "--tls-cert", str(cert), "--tls-key", str(key), "--tls-client-ca", str(authority.path), *token
        )
        files = {node: authority.signed(f"db-{node}") for node in (1, 2)}
        for node, each in files.items():
            self.connect(daemon, node, token=token_named("publish"), credentials=tls_credentials(authority.path, *each))
        as_one = ("--ca", str(authority.path), "--tls-cert", str(files[1][0]), "--tls-key", str(files[1][1]))
        for arguments in (("1m", "db-1"), ("off",)):
            self.assertIn("UNAUTHENTICATED", self.silence(daemon, *arguments, *as_one, status=1))
        for nodes in (("db-2",), ()):
            self.assertIn("PERMISSION_DENIED", self.silence(daemon, "1m", *nodes, *as_one, *token, status=1))
        self.silence(daemon, "1m", "db-1", *as_one, *token)
        self.assertEqual(self.silence(daemon, "off", *as_one, *token), "The silence has ended.")

    def test_an_earlier_daemon_is_named_as_the_reason(self) -> None:
        with ScriptedPeer(store_all) as peer:
            error = self.vizctl("silence", "30m", "--grpc", peer.target, status=1).stderr
        self.assertIn("it has no BeginSilence: update the daemon", error)

    def test_wrong_arguments_are_refused_before_it_connects(self) -> None:
        for arguments, part in (
            (("db-2", "30m"), "'db-2' is not a duration"),
            (("30",), "'30' is not a duration"),
            (("1M",), "'1M': M can mean a minute or a month"),
            (("8d",), "from 1s to 7d"),
            (("off", "db-2"), "off ID needs a daemon with --operator-token-file"),
        ):
            self.assertIn(part, self.trouble("silence", *arguments, "--grpc", self.closed_port(), status=2))


class SharedLogTests(SilenceCase):
    def test_a_silence_holds_on_all_daemons_and_without_redis_all_outputs_are_stale(self) -> None:
        server = RedisServer()
        self.addCleanup(server.close)
        options = (f"--redis-url={server.url}", "--replication-factor", "1")
        one, two = self.start_daemon(*options), self.start_daemon(*options)
        self.connect(two, 2)
        self.silence(two, "30m", "db-2")
        one.wait_until(lambda: summary_of(one).get("silences") == summary_of(two)["silences"])

        server.kill()
        two.wait_until(lambda: "stale" in summary_of(two))
        not_known = "The state of the cluster is not known. The daemon has stored no new events for"
        self.assertIn(f"UNKNOWN: {not_known}", self.ask(two, "status", status=3).stdout)
        self.assertIn("not live: everything below is as of", self.ask(two, "top", "--once").stdout)
        for command in ("shards", "incidents", "state", "findings"):
            self.assertRegex(self.ask(two, command).stderr, "^vizctl: warning: nothing is known about the time after")
        metrics = metrics_of(two)
        self.assertEqual(metrics.value("stale"), 1)
        self.assertEqual([metrics.value("nodes", verdict=each) for each in ("up", "stale")], [0, 1])
        self.assertEqual(metrics.value("shards", writes="yes", reason="majority"), 0)
        self.assertEqual(metrics.value("shards", writes="unknown", reason="stale"), 1)
        self.assertIn("the log stores nothing", self.silence(two, "off", status=1))
