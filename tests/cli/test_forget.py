"""``vizctl forget``, with real daemons."""

import json
import signal
from pathlib import Path
from typing import Any

from tests.support.certificates import Authority
from tests.support.grpc.scripted_peer import ScriptedPeer, store_all
from tests.support.processes.daemon import TIMEOUT_S, Daemon, Publisher
from tests.support.processes.redis_server import RedisServer
from tests.support.processes.vizctl import VizctlCase
from tests.support.tcp_proxy import Proxy
from tests.support.tokens import token_named
from vizd.client.credentials import tls_credentials
from vizd.client.publisher import Publisher as Client
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, SwimEvt, VizEvent, WalEvt


def members(daemon: Daemon) -> dict[int, Any]:
    return {each["node"]: each for each in daemon.get("/api/cluster")[1]["statuses"] if "node" in each}


class ForgetCase(VizctlCase):
    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def start_daemon(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def connect(self, daemon: Daemon, node: int, name: str) -> Publisher:
        publisher = daemon.publisher(node, name)
        self.addCleanup(publisher.close)
        daemon.wait_until(lambda: members(daemon).get(node, {}).get("stream") == "talking")
        return publisher

    def lose_nodes(self, daemon: Daemon) -> None:
        """Node 1 keeps sending, and confirms node 2, which has closed its stream, and node 9, which never had one."""
        reporter = Client(f"127.0.0.1:{daemon.grpc_port}", 1, "db-a")
        self.addCleanup(reporter.close, 0)
        reporter.start()
        self.connect(daemon, 2, "db b").close()
        for node in (2, 9):
            reporter.emit(VizEvent(swim=SwimEvt(node=node, kind=SWIM_KIND_CONFIRM)))
        daemon.wait_until(lambda: 9 in members(daemon) and members(daemon)[2]["verdict"] == "dead")

    def forget(self, daemon: Daemon, *arguments: str, status: int = 0) -> str:
        done = self.vizctl("forget", "--grpc", f"127.0.0.1:{daemon.grpc_port}", *arguments, status=status)
        [line] = (done.stderr if status else done.stdout).splitlines()
        return line


class OneDaemonTests(ForgetCase):
    def test_a_node_is_removed_everywhere_until_it_connects(self) -> None:
        daemon = self.start_daemon()
        self.lose_nodes(daemon)
        self.assertIn("db-a (number 1) is sending", self.forget(daemon, "db-a", status=1))
        self.assertEqual(self.forget(daemon, "db b"), "db_b (number 2) is forgotten")
        self.assertEqual(json.loads(self.forget(daemon, "9", "--json")), {"node": 9, "name": None, "label": "node 9"})
        self.assertEqual(list(members(daemon)), [1])
        state = daemon.get("/api/state")[1]
        self.assertEqual((state["events"], state["unknown"]), ([], []))
        self.assertEqual(sorted(each["node"] for each in daemon.get("/api/coverage")[1]["nodes"]), [1, 2])
        self.assertEqual([each for each in daemon.get("/api/insight")[1]["findings"] if each["open"]], [])
        self.assertIn("'2' is not a member", self.forget(daemon, "2", status=1))
        daemon.wait_for(r"db_b \(node 2\) is forgotten at the request of ")
        self.connect(daemon, 2, "db b")

    def test_a_name_selects_the_events_of_a_forgotten_node_and_of_its_replacement(self) -> None:
        self.daemon = self.start_daemon()
        name = "db-2.norikv.default.svc.cluster.local"
        for node in (2, 15):
            publisher = self.connect(self.daemon, node, name)
            publisher.send([VizEvent(wal=WalEvt(node=node, fsync=WalEvt.Fsync(ms=1)))])
            publisher.wait_stored()
            if node == 2:
                publisher.close()
                self.daemon.wait_until(lambda: members(self.daemon)[2]["stream"] != "talking")
                self.forget(self.daemon, "2")
        expected = {name: [2, 15], "db-2": [2, 15], "not:db-2": [], "db-2#15": [15], f"{name}#2": [2], "2": [2]}
        for word, nodes in expected.items():
            self.assertEqual([event["node"] for event in self.items("history", "--nodes", word)[:-1]], nodes, word)

    def test_the_removal_is_on_the_disk_when_it_is_answered(self) -> None:
        options = ("--data-dir", str(Path(self.mktemp()).absolute()))
        daemon = self.start_daemon(*options)
        self.lose_nodes(daemon)
        self.forget(daemon, "db_b")
        daemon.end(signal.SIGKILL)
        self.assertEqual(sorted(members(self.start_daemon(*options))), [1, 9])

    def test_it_needs_the_token_for_publishing_and_the_certificate_of_the_node(self) -> None:
        place = Path(self.mktemp()).absolute()
        authority = Authority(place)
        (place / "view").write_text(token_named("view"))
        (place / "publish").write_text(token_named("publish"))
        cert, key = authority.signed("127.0.0.1")
        tokens = ("--token-file", str(place / "view"), "--publish-token-file", str(place / "publish"))
        daemon = self.start_daemon(
            "--tls-cert", str(cert), "--tls-key", str(key), "--tls-client-ca", str(authority.path), *tokens
        )
        own, other = authority.signed("db-a"), authority.signed("db-b")
        credentials = tls_credentials(authority.path, *own)
        node = Client(f"127.0.0.1:{daemon.grpc_port}", 1, "db-a", token=token_named("publish"), credentials=credentials)
        self.addCleanup(node.close, 0)
        node.start()
        node.emit(VizEvent(swim=SwimEvt(node=9, kind=SWIM_KIND_CONFIRM)))
        self.assertTrue(node.close(TIMEOUT_S))
        daemon.wait_for("db-a .* disconnected")

        def tls(files: tuple[Path, Path]) -> tuple[str, ...]:
            return "--ca", str(authority.path), "--tls-cert", str(files[0]), "--tls-key", str(files[1])

        self.assertIn("UNAUTHENTICATED", self.forget(daemon, "1", *tls(own), *tokens[:2], status=1))
        self.assertIn("PERMISSION_DENIED", self.forget(daemon, "1", *tls(other), *tokens, status=1))
        self.forget(daemon, "9", *tls(other), *tokens)  # Its answer also shows that the disconnect is stored.
        self.forget(daemon, "1", *tls(own), *tokens)

    def test_an_earlier_daemon_is_named_as_the_reason(self) -> None:
        with ScriptedPeer(store_all) as peer:
            self.assertIn("update the daemon", self.vizctl("forget", "2", "--grpc", peer.target, status=1).stderr)


class OptionTests(ForgetCase):
    """The token file does not exist, so the command ends before it connects, also if it accepts the options."""

    def error(self, *options: str, status: int = 2) -> str:
        return self.trouble("forget", "2", "--publish-token-file", "absent", *options, status=status)

    def test_a_certificate_needs_the_authority(self) -> None:
        self.assertIn("need --ca", self.error("--tls-cert", "cert", "--tls-key", "key", "--grpc", self.closed_port()))

    def test_the_url_of_another_host_needs_its_grpc_port(self) -> None:
        daemon = self.start_daemon("--interface", "127.0.0.2")
        self.assertIn("--grpc HOST:PORT", self.error("--url", f"http://127.0.0.2:{daemon.http_port}"))

    def test_the_url_of_another_host_is_accepted_with_a_grpc_port(self) -> None:
        error = self.error("--url", "http://vizd.invalid", "--grpc", self.closed_port(), status=1)
        self.assertRegex(error, "UNAUTHENTICATED: .*absent")

    def test_a_url_that_does_not_answer_does_not_lead_to_the_default_port(self) -> None:
        for url in (self.closed_port(), "http://[::1"):
            self.assertIn("--grpc HOST:PORT", self.error("--url", url, status=1))

    def test_the_grpc_port_of_a_daemon_behind_a_forwarded_port_is_not_believed(self) -> None:
        proxy = Proxy(self.start_daemon().http_port)
        self.addCleanup(proxy.close)
        url = f"http://127.0.0.1:{proxy.port}"
        self.assertRegex(self.error("--url", url, status=1), "is forwarded to port .* --grpc HOST:PORT")


class SharedLogTests(ForgetCase):
    def test_any_daemon_removes_a_node_for_all(self) -> None:
        server = RedisServer()
        self.addCleanup(server.close)
        option = f"--redis-url={server.url}"
        one, two = self.start_daemon(option), self.start_daemon(option)
        self.lose_nodes(one)
        two.wait_until(lambda: members(two) == members(one))
        self.assertIn("is sending", self.forget(two, "1", status=1))
        self.forget(two, "2")
        self.forget(two, "node 9")
        self.assertEqual(list(members(two)), [1])
        one.wait_until(lambda: list(members(one)) == [1])
        self.assertEqual(list(members(self.start_daemon(option))), [1])
        self.connect(two, 2, "db b").close()
        server.close()
        two.wait_until(lambda: two.get("/ready")[0] == 503)
        self.assertIn("the log stores nothing", self.forget(two, "2", status=1))


class DisplacedTests(ForgetCase):
    def test_the_name_of_a_displaced_node_accepts_the_process_that_has_its_number(self) -> None:
        thresholds = Path(self.mktemp())
        thresholds.write_text(json.dumps({"node-displaced": {"after_s": 0}}))
        daemon = self.start_daemon(f"--insight-config={thresholds.resolve()}")

        def rules() -> set[str]:
            return {each["rule"] for each in daemon.get("/api/insight")[1]["findings"] if each["open"]}

        real = self.connect(daemon, 3, "db 3")
        other = Client(f"127.0.0.1:{daemon.grpc_port}", 3, "other")
        self.addCleanup(other.close, 0)
        other.start()
        daemon.wait_until(lambda: "two-processes" in rules())
        real.close()
        daemon.wait_until(lambda: "node-displaced" in rules())
        self.assertIn("is sending", self.forget(daemon, "3", status=1))
        self.assertIn("db_3 (number 3) is forgotten", self.forget(daemon, "db_3"))
        self.assertNotIn("node-displaced", rules())
        self.assertEqual((members(daemon)[3]["name"], members(daemon)[3]["stream"]), ("other", "talking"))
