"""Daemons and ``vizctl watch`` that watch servers with the ports of a NoriKV node."""

import contextlib
import signal
import sqlite3
import tempfile
import threading
import time
from itertools import count
from typing import Any

import grpc

from tests.support.grpc.channels import close_channel
from tests.support.ports import reserved_port
from tests.support.processes.daemon import Daemon
from tests.support.processes.shared_case import SharedCase
from tests.support.processes.vizctl import RunningCommand
from tests.support.watch.answers import events, open_findings, open_troubles, statuses, wait_for_stream
from tests.support.watch.server import VIEW, NodeServer, metrics_text
from vizd.client.connected_nodes import DESCRIBE_METHOD
from vizd.watch.node_number import node_number
from vizd.wire.vizd_pb2 import DescribeNodeRequest, DescribeNodeResponse, RaftEvt, VizEvent

DB_1 = node_number("db-1")


def incarnation(daemon: Daemon) -> int:
    channel = grpc.insecure_channel(f"127.0.0.1:{daemon.grpc_port}")
    try:
        answer = channel.unary_unary(DESCRIBE_METHOD)(DescribeNodeRequest(node=DB_1).SerializeToString())
    finally:
        close_channel(channel)
    return DescribeNodeResponse.FromString(answer).incarnation


class WatchTests(SharedCase):
    def node(self, name: str = "db-1", shard: int = 0) -> NodeServer:
        node = NodeServer(name, {shard: True}).start()
        self.addCleanup(node.stop)
        return node

    def alone(self, *options: str, **extra: str) -> Daemon:
        daemon = Daemon(*options, **extra)
        self.addCleanup(daemon.kill)
        return daemon

    def test_a_node_is_followed_through_a_freeze_its_end_and_a_restart(self) -> None:
        node, proxy, puts = self.node(), self.node("proxy"), count(0, 50)
        node.describe({0: True, 11: False}, 100_000, {"db-2": "follower"})

        def answer_metrics(request: Any) -> None:
            body = metrics_text(success=next(puts))
            request.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

        node.bodies["/metrics"] = answer_metrics
        proxies = dict.fromkeys(
            ("http_proxy", "https_proxy", "grpc_proxy", "ALL_PROXY"), f"http://{proxy.address.http}"
        )
        daemon = self.alone(VIZD_WATCH=str(node), no_proxy="", NO_PROXY="", **proxies)
        daemon.wait_until(lambda: events(daemon, "requests") and events(daemon, "raft"))
        first = events(daemon, "requests")[0]
        self.assertEqual((first["node"], first["event"]["data"]["succeeded"]), (DB_1, 50))
        self.assertEqual(
            {name: each["verdict"] for name, each in statuses(daemon, "name").items()},
            {"db-1": "up", "db-2": "not-reporting"},
        )
        shards = statuses(daemon, "shard")
        self.assertEqual([(shards[n]["leader"], shards[n]["term"]) for n in (0, 11)], [(DB_1, 7), (None, None)])
        self.assertEqual(shards[11]["writes_reason"], "leader-unseen")
        process = incarnation(daemon)

        node.running.clear()
        wait_for_stream(daemon, "silent")
        node.stop()
        wait_for_stream(daemon, "closed")
        self.assertEqual(node.most_at_once, 1)
        node.describe({0: True}, 1)
        node.start()
        wait_for_stream(daemon, "talking")
        self.assertNotEqual(incarnation(daemon), process)
        self.assertEqual((set(node.asked), proxy.asked), ({VIEW, "/health", "/metrics"}, {}))
        self.assertEqual(events(daemon, "wal,lsm,compaction"), [])
        self.assertEqual(daemon.end(), 0)

    def test_the_closed_http_port_of_a_slow_node_that_has_died_is_no_trouble(self) -> None:
        node = self.node()
        daemon = self.alone(f"--watch={node}")
        wait_for_stream(daemon, "talking")
        # A request to the HTTP port is still open when the node dies, in the pause after a slow answer of gRPC.
        is_asked, has_died = threading.Event(), threading.Event()
        self.addCleanup(has_died.set)
        node.bodies["/metrics"] = lambda _: (is_asked.set(), has_died.wait())
        daemon.wait_until(is_asked.is_set)
        answers = node.slow_down_view(2)
        daemon.wait_until(lambda: answers and not node.open_calls)
        node.stop()
        wait_for_stream(daemon, "closed")
        self.assertFalse(daemon.has_said("Its gRPC port answers"), daemon.lines)

    def test_a_closed_http_port_beside_a_slow_grpc_port_gets_its_warning(self) -> None:
        node, closed = self.node(), reserved_port()
        node.slow_down_view(0.5)
        daemon = self.alone(f"--watch={node.address.grpc}:{closed}")
        daemon.wait_until(lambda: open_troubles(daemon) == [f"The address 127.0.0.1:{closed} refuses connections"])

    def test_each_wrong_address_has_one_finding_that_closes_by_itself(self) -> None:
        good, closed, other, twin, no_http = map(
            self.node, ("db-1", "db-2", "db-3", "db-1", "db-4"), range(5), strict=True
        )
        closed.stop()
        twin.stop()
        view, other.view = other.view, b"\xff"
        health = no_http.bodies.pop("/health")
        # With these variables the name is not sent to a resolver.
        daemon = self.alone(
            f"--watch={good},{closed},{other},{twin},{no_http},db.invalid",
            RES_OPTIONS="attempts:0", GRPC_DNS_RESOLVER="native",
        )  # fmt: skip
        wait_for_stream(daemon, "talking")
        twin.start()
        expected = {
            closed.address.grpc: "refuses connections",
            other.address.grpc: "does not answer with the view of a NoriKV node",
            twin.address.grpc: "has the name of a node at another address",
            no_http.address.http: "answers /health with 404",
            "db.invalid:7447": "has a name that does not resolve",
        }
        lines = sorted(f"The address {address} {reason}" for address, reason in expected.items())
        with contextlib.suppress(AssertionError):
            daemon.wait_until(lambda: open_troubles(daemon) == lines)
        self.assertEqual(open_troubles(daemon), lines, daemon.lines)
        titles = [each["title"] for each in daemon.get("/api/incidents")[1]["incidents"]]
        self.assertEqual(sorted(titles), sorted(f"The address {address} can't be watched." for address in expected))
        self.assertEqual({each["verdict"] for each in statuses(daemon, "name").values()}, {"up"})

        closed.start()
        other.view, no_http.bodies["/health"] = view, health
        twin.name = "db-5"
        twin.describe({}, 100_000)
        daemon.wait_until(lambda: len(open_findings(daemon)) == 1 and len(statuses(daemon, "name")) == 5)
        for address in expected:
            opened = [line for line in daemon.lines if f"watch-failing: The address {address} " in line]
            self.assertEqual(len(opened), 1, daemon.lines)

    def test_a_node_that_publishes_replaces_its_stand_in_and_keeps_its_requests(self) -> None:
        node = self.node()
        daemon = self.alone(f"--watch={node}")
        wait_for_stream(daemon, "talking")
        own = self.client(daemon, DB_1, "db-1")
        own.emit(VizEvent(raft=RaftEvt(shard=0, term=9, leader_elected=RaftEvt.LeaderElected(node=DB_1))))
        wait_for_stream(daemon, "talking", watched=False)
        node.describe({0: False, 5: True}, 100_001)
        before = len(events(daemon, "requests"))
        daemon.wait_until(lambda: len(events(daemon, "requests")) >= before + 3)
        self.assertEqual({each["node"] for each in events(daemon, "requests,watch")}, {DB_1})
        self.assertEqual({n: each["term"] for n, each in statuses(daemon, "shard").items()}, {0: 9})
        self.assertEqual([each["node"] for each in daemon.get("/api/coverage")[1]["nodes"]], [DB_1])
        self.assertEqual((own.stats.streams, daemon.get("/api/insight")[1]["findings"]), (1, []))

    def test_a_node_that_restarts_without_its_publisher_is_watched_again(self) -> None:
        node = self.node()
        daemon = self.alone(f"--watch={node}")
        own = self.client(daemon, DB_1, "db-1")
        wait_for_stream(daemon, "talking", watched=False)
        daemon.wait_until(lambda: events(daemon, "requests"))
        own.close(0)
        node.describe({0: True}, 3)
        wait_for_stream(daemon, "talking")

    def test_a_node_that_has_published_may_reconnect_before_its_epoch_is_believed(self) -> None:
        node, place = self.node(), self.enterContext(tempfile.TemporaryDirectory())
        node.describe({0: True}, 0)
        daemon = self.alone(f"--data-dir={place}")
        self.client(daemon, DB_1, "db-1")
        wait_for_stream(daemon, "talking", watched=False)
        daemon.end()
        started_ms = time.time_ns() // 1_000_000
        daemon = self.alone(f"--data-dir={place}", f"--watch={node}")
        wait_for_stream(daemon, "talking")
        self.assertGreater(statuses(daemon, "node")[DB_1]["changed_ms"] - started_ms, 7_000)

    def test_a_node_with_a_number_of_its_own_is_not_shown_twice(self) -> None:
        node = self.node()
        node.stop()
        daemon = self.alone(f"--watch={node}")
        self.client(daemon, 1, "db-1")
        wait_for_stream(daemon, "talking", watched=False)
        node.start()
        daemon.wait_until(lambda: events(daemon, "requests"))
        self.assertEqual(events(daemon, "requests")[0]["event"]["data"]["node"], 1)
        self.assertEqual(len(daemon.get("/api/cluster")[1]["statuses"]), 1)

    def test_a_restart_of_the_daemon_is_none_of_the_node_unless_its_epoch_is_young(self) -> None:
        node, place = self.node(), self.enterContext(tempfile.TemporaryDirectory())
        processes = []
        for shard, epoch in enumerate((100_000, 100_001, 0)):
            node.describe({shard: True}, epoch)
            daemon = self.alone(f"--watch={node}", f"--data-dir={place}")
            daemon.wait_until(lambda: statuses(daemon, "shard").get(shard, {}).get("leader"))  # noqa: B023
            processes.append(incarnation(daemon))
            self.assertEqual(daemon.end(), 0)
        self.assertEqual([each == processes[0] for each in processes], [True, True, False])

    def test_a_node_is_published_also_while_the_log_on_disk_stores_nothing(self) -> None:
        node = self.node()
        place = self.enterContext(tempfile.TemporaryDirectory())
        daemon = self.alone(f"--data-dir={place}")
        with contextlib.closing(sqlite3.connect(f"{place}/log.sqlite3", timeout=60)) as other_writer:
            other_writer.execute("BEGIN IMMEDIATE")
            daemon.wait_until(lambda: daemon.get("/ready")[0] == 503)
            watcher = RunningCommand("watch", "--grpc", f"127.0.0.1:{daemon.grpc_port}", str(node))
            self.addCleanup(watcher.kill)
            daemon.wait_for_stats(lambda stats: stats["connected_publishers"] == 1)
        wait_for_stream(daemon, "talking")

    def test_of_two_daemons_with_one_log_one_asks_and_the_other_takes_over(self) -> None:
        node = self.node()
        self.redis()
        first = self.daemon(f"--watch={node}")
        wait_for_stream(first, "talking")
        process, second = incarnation(first), self.daemon(f"--watch={node}")
        second.wait_for("has another watcher")
        self.assertFalse(second.has_said("watching 'db-1'"))
        first.kill()
        node.describe({0: True, 1: True}, 100_010)
        second.wait_until(lambda: statuses(second, "shard").get(1, {}).get("writes") == "yes")
        self.assertEqual(incarnation(second), process)

    def test_vizctl_watch_with_only_a_url_goes_on_after_a_restart_of_its_daemon(self) -> None:
        node, first = self.node(), self.alone()
        command = RunningCommand("watch", str(node), f"--url=http://127.0.0.1:{first.http_port}")
        self.addCleanup(command.kill)
        wait_for_stream(first, "talking")
        self.assertEqual(first.end(), 0)
        second = self.alone(f"--port={first.http_port}", f"--grpc-port={first.grpc_port}")
        wait_for_stream(second, "talking")

    def test_the_end_of_vizctl_watch_is_not_the_end_of_its_nodes(self) -> None:
        node, daemon = self.node(), self.alone()
        command = RunningCommand("watch", str(node), f"--grpc=127.0.0.1:{daemon.grpc_port}")
        self.addCleanup(command.kill)
        wait_for_stream(daemon, "talking")
        status, messages = command.end(signal.SIGINT)
        self.assertEqual((status, messages[9:]), (0, f"watching 'db-1' at {node.address.grpc}\n"))
        wait_for_stream(daemon, "interrupted")
