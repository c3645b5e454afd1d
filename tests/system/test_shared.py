"""Several daemons that share a log in a real Redis."""

import contextlib
import http.client
import json
import re
import shlex
import signal
import socket
import ssl
import time
from functools import partial
from pathlib import Path
from typing import Any

import grpc
from websockets.sync.client import connect

from tests.support.certificates import Authority
from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.processes.bad_network import numbered, numbers
from tests.support.processes.daemon import (
    LISTENING,
    TIMEOUT_S,
    Daemon,
    Publisher,
    close_of,
    hear,
    hear_events,
    run_to_end,
)
from tests.support.processes.reverse_proxies import GUIDE, Balancer
from tests.support.processes.shared_case import SharedCase
from tests.support.tcp_proxy import Proxy
from tests.support.tokens import both_ports, token_named
from tests.support.waiting import wait_until
from vizd.client.connected_nodes import request_connected_nodes
from vizd.client.publisher import Publisher as Client
from vizd.eventlog.redis.scripts import CLUSTER_NAME, NODES, STREAM
from vizd.wire.vizd_pb2 import Hello, PublishRequest

MIN_REPLICAS = ("min-replicas-to-write", "1")
SHARED = ("/api/state", "/api/coverage", "/api/insight", "/api/history?from=0&to=99999999999999")


class SameTests(SharedCase):
    """All daemons and Redis are available."""

    def test_a_daemon_also_lists_the_nodes_of_other_daemons(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        there = self.publisher(one, 7, "seven")
        self.publisher(two, 8, "eight")
        connected = partial(request_connected_nodes, f"127.0.0.1:{two.grpc_port}", None, None)
        two.wait_until(lambda: len(two.get("/api/coverage")[1]["nodes"]) == 2)
        self.assertEqual(connected(), ({7: "seven", 8: "eight"}, True))
        there.close()
        two.wait_until(lambda: not two.get("/api/coverage")[1]["nodes"][0]["connected"])
        self.assertEqual(connected().connected, {8: "eight"})

    def test_a_node_moves_and_all_daemons_have_the_same_events(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        watching = [self.watch(one), self.watch(two)]
        here = self.publisher(one)
        here.send(numbered(0, 100))
        here.wait_stored()
        for ws in watching:
            self.assertEqual(numbers(hear_events(ws, 100)), list(range(100)))
        there = self.publisher(two)
        self.assertEqual(there.welcome.stored_through, 100)
        self.assertEqual(here.wait_end()[1], grpc.StatusCode.ABORTED)
        # It sends events again of which it has received no ack.
        there.seq = 50
        there.send(numbered(50, 100))
        there.wait_stored()
        for ws in watching:
            self.assertEqual(numbers(hear_events(ws, 50)), list(range(100, 150)))
        again = self.publisher(one)
        self.assertEqual(again.welcome.stored_through, 150)
        again.seq = 150
        again.send([event_of(event_json("Raft.LeaderElected", shard=4, term=9, node=1)), *numbered(150, 5)])
        again.wait_stored()
        for ws in watching:
            self.assertEqual(numbers(hear_events(ws, 5)), list(range(150, 155)))
        late = self.daemon()
        for path in SHARED:
            answers = [self.settled(daemon, path) for daemon in (one, two, late)]
            self.assertEqual(answers[0], answers[1], path)
            self.assertEqual(answers[0], answers[2], path)
        marks = [daemon.get("/api/storage")[1]["marks"] for daemon in (one, two, late)]
        self.assertEqual((marks[0][0]["term"], marks), (9, [marks[0]] * 3))
        self.assertEqual(self.stored(late), list(range(155)))
        self.assertIn("LeaderElected", json.dumps(self.settled(late, "/api/state")))

    @staticmethod
    def settled(daemon: Daemon, path: str) -> Any:
        """Return the answer without what depends on the time of the request, since empty windows may be appended."""
        answer = daemon.get(path)[1]
        for moving in ("at", "position", "as_of_ms", "as_of", "now_ms", "server_time_ms", "newest_ms", "time_ms"):
            answer.pop(moving, None)
        return answer

    def test_the_nodes_of_a_stopped_daemon_count_as_disconnected_at_once(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        self.publisher(one)
        two.wait_until(lambda: two.get("/api/coverage")[1]["nodes"] != [])
        self.assertEqual(one.end(), 0)
        other = self.publisher(two, 2, "two")
        other.send(numbered(0, 1))
        other.wait_stored()  # So the daemon has read all windows of the stopped one.
        connected = {node["name"]: node["connected"] for node in two.get("/api/coverage")[1]["nodes"]}
        self.assertEqual(connected, {"one": False, "two": True})

    def test_a_dashboard_can_continue_at_another_daemon(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        node = self.publisher(one)
        ws = self.watch(one)
        node.send(numbered(0, 10))
        node.wait_stored()
        message = hear(ws)
        self.assertEqual(numbers(message["data"]["events"]), list(range(10)))
        node.send(numbered(10, 10))
        node.wait_stored()
        other = self.watch(two, f"?json=true&state=false&types=wal&position={message['position']}")
        self.assertEqual(numbers(hear_events(other, 10)), list(range(10, 20)))

    def test_a_dashboard_that_is_ahead_of_a_daemon_waits_for_it(self) -> None:
        server = self.redis()
        one = self.daemon()
        proxy = Proxy(server.port)
        self.addCleanup(proxy.close)
        two = Daemon(f"--redis-url=redis://127.0.0.1:{proxy.port}")
        self.addCleanup(two.kill)
        node, ws = self.publisher(one), self.watch(one)
        proxy.stall(proxy.down)
        node.send(numbered(0, 10))
        node.wait_stored()
        position = hear(ws)["position"]
        ahead = two.watch(f"?json=true&state=false&types=wal&position={position}")
        self.addCleanup(ahead.close)
        ahead.send('{"type":"ping"}')
        self.assertEqual(two.get("/api/stats")[1]["total_events_received"], 0)
        proxy.heal()
        connected = hear(ahead)
        self.assertEqual((connected["type"], connected.get("position")), ("connected", position))
        self.assertEqual(hear(ahead)["type"], "pong")
        node.send(numbered(10, 10))
        self.assertEqual(numbers(hear_events(ahead, 10)), list(range(10, 20)))

    def test_a_client_receives_one_batch_per_tick_from_several_daemons(self) -> None:
        self.redis()
        daemons = [self.daemon("--coalesce-ms=100") for _ in range(3)]
        nodes = [self.publisher(daemon, number, f"n{number}") for number, daemon in enumerate(daemons, 1)]
        ws = self.watch(daemons[0])
        batches = heard = 0
        first_tick = int(time.time() * 10)
        for sent in range(0, 500, 5):
            for node in nodes:
                node.send(numbered(sent, 5))
            time.sleep(0.02)  # Each daemon has a window in each tick.
        while heard < 1_500:
            heard += len(hear(ws)["data"]["events"])
            batches += 1
        ticks = int(time.time() * 10) - first_tick
        self.assertLessEqual(batches, ticks + 3, "one for each tick, and a few where a tick is early")

    def test_a_node_number_can_only_be_connected_once_at_all_daemons(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        self.publisher(one)
        two.wait_until(lambda: len(two.get("/api/coverage")[1]["nodes"]) == 1)
        with self.assertRaises(grpc.RpcError) as raised:
            two.publisher(1, "another")
        self.assertEqual(raised.exception.code(), grpc.StatusCode.ALREADY_EXISTS)
        self.assertIn("is connected as 'one'", raised.exception.details())

    def test_a_second_process_waits_at_another_daemon_and_loses_no_event(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        first = self.publisher(one)
        two.wait_until(lambda: len(two.get("/api/coverage")[1]["nodes"]) == 1)
        second = self.client(two)
        second.emit_all(numbered(10, 10))
        two.wait_until(lambda: "ALREADY_EXISTS" in (second.stats.last_error or ""))
        first.send(numbered(0, 10))
        first.wait_stored()
        first.close()
        self.assertTrue(second.flush(TIMEOUT_S))
        self.assertEqual(self.stored(two), list(range(20)))

        # The process that was replaced does not even interrupt the stream of its successor.
        one.wait_for_stats(lambda stats: stats["total_events_received"] == 20)
        with self.assertRaises(grpc.RpcError) as raised:
            one.publisher()
        # The first code holds until the successor has had the number for 10 s.
        self.assertIn(raised.exception.code(), (grpc.StatusCode.ALREADY_EXISTS, grpc.StatusCode.FAILED_PRECONDITION))
        second.emit_all(numbered(20, 1))
        self.assertTrue(second.flush(TIMEOUT_S))
        self.assertEqual(second.stats.streams, 1)

    def test_a_process_whose_end_no_daemon_could_record_does_not_lock_out_the_next(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        first = self.publisher(one)
        two.wait_until(lambda: len(two.get("/api/coverage")[1]["nodes"]) == 1)
        # The process was about to move to a further daemon, which has claimed it.
        self.server.ask("HSET", NODES, "1", "1000:further")
        first.close()
        second = Publisher(two.grpc_port, 1, "one", incarnation=100)
        self.addCleanup(second.close)
        second.send(numbered(0, 1))
        second.wait_stored()


class DownTests(SharedCase):
    """Redis is not available."""

    def test_new_events_are_provisional_and_stored_once_when_redis_is_back(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        node = self.publisher(one)
        node.send(numbered(0, 10))
        node.wait_stored()
        # An ack does not wait until other daemons have read the events.
        two.wait_for_stats(lambda stats: stats["total_events_received"] == 10)
        mine, others = self.watch(one), self.watch(two)
        plain = self.watch(one, "?json=true&state=false&types=wal")
        self.server.kill()
        node.send(numbered(10, 10))
        shown = hear(mine)
        self.assertEqual((shown.get("provisional"), shown.get("position")), (True, None))
        self.assertEqual(numbers(shown["data"]["events"]), list(range(10, 20)))
        status, health = one.get("/health")
        self.assertEqual((status, health["status"]), (200, "degraded"))
        self.assertIn("Redis", health["reasons"][0])
        self.assertEqual(one.get("/ready")[0], 503)
        node.send(numbered(20, 10))
        self.assertEqual(numbers(hear(mine)["data"]["events"]), list(range(20, 30)))
        self.assertEqual(one.get("/api/stats")[1]["publishers"][0]["stored_through"], 10)
        began = hear(plain)
        self.assertEqual((began["type"], began["open"]), ("log_stall", True))
        self.assertIn("Redis", began["reason"])
        self.server.start()
        node.wait_stored()
        events, is_stalled = [], True
        while len(events) < 20 or is_stalled:
            message = hear(plain)
            is_stalled = message.get("open", is_stalled)
            events += numbers(message["data"]["events"]) if message["type"] == "batch" else []
        self.assertEqual(events, list(range(10, 30)))
        # Clients of the first daemon receive the events again, with a position; the others for the first time.
        for ws in (mine, others):
            events, is_provisional = [], False
            while len(events) < 20:
                message = hear(ws)
                is_provisional |= "provisional" in message
                events += numbers(message["data"]["events"])
            self.assertEqual((events, is_provisional), (list(range(10, 30)), False))
        for daemon in (one, two):
            daemon.wait_for_stats(lambda stats: stats["total_events_received"] >= 30)
            self.assertEqual(self.stored(daemon), list(range(30)))
        # The connection that reads can be back before the one that appends.
        one.wait_until(lambda: all(each.get("/health")[1]["status"] == "ok" for each in (one, two)))

    def test_if_redis_is_empty_afterwards_clients_receive_a_gap_and_a_new_log(self) -> None:
        self.redis(keeps=False)
        one = self.daemon()
        client = self.client(one)
        ws = self.watch(one)
        for event in numbered(0, 10):
            client.emit(event)
        client.flush(TIMEOUT_S)
        position = hear(ws)["position"]
        self.server.kill()
        for event in numbered(10, 10):
            client.emit(event)
        self.assertTrue(hear(ws)["provisional"])
        self.server.start()
        one.wait_for("there is another log in Redis: restarting|lacks windows.*: restarting")
        client.flush(TIMEOUT_S)
        query = f"?json=true&state=false&types=wal&position={position}"
        one.wait_until(lambda: one.get("/ready")[0] == 200 if self.answers(one) else False)
        with one.watch(query) as again:
            told = [hear(again), hear(again)]
            self.assertEqual([each["type"] for each in told], ["connected", "gap"])
            self.assertEqual(told[1]["reason"], "restart")
            for event in numbered(20, 10):
                client.emit(event)
            client.flush(TIMEOUT_S)
            self.assertEqual(numbers(hear_events(again, 10))[-10:], list(range(20, 30)))
        self.assertEqual(self.stored(one), list(range(10, 30)))
        self.assertEqual(one.end(), 0)
        self.assertEqual([line for line in one.lines if "Traceback" in line or "Unhandled" in line], [])

    @staticmethod
    def answers(daemon: Daemon) -> bool:
        with contextlib.suppress(OSError):
            daemon.get("/ready")
            return True
        return False

    def test_the_events_of_a_node_that_connects_meanwhile_are_stored_once(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        mine = self.watch(one)
        node = self.client(two)
        for event in numbered(0, 10):
            node.emit(event)
        self.assertTrue(node.flush(TIMEOUT_S))
        self.assertEqual(numbers(hear_events(mine, 10)), list(range(10)))
        node.close(0)
        self.server.kill()
        one.wait_until_degraded("Redis")
        raw = self.publisher(one)
        raw.send(numbered(10, 10))
        shown = hear(mine)
        self.assertEqual((shown.get("provisional"), numbers(shown["data"]["events"])), (True, list(range(10, 20))))
        self.server.start()
        stored, code = raw.wait_end()
        self.assertEqual((stored, code), (0, grpc.StatusCode.ABORTED))
        again = self.publisher(one)
        again.send(numbered(10, 20))
        again.wait_stored()
        heard = hear_events(mine, 20)
        self.assertEqual(numbers(heard), list(range(10, 30)))
        self.assertEqual(self.stored(one), list(range(30)))

    def test_a_daemon_that_starts_without_redis_stores_its_events_when_it_is_available(self) -> None:
        server = self.redis()
        server.kill()
        daemon = self.daemon()
        daemon.wait_for("the log in Redis is unavailable: .*Connection refused; no events are acked")
        status, health = daemon.get("/health")
        self.assertEqual((status, health["status"]), (200, "degraded"))
        self.assertEqual(daemon.get("/ready")[0], 503)
        ws = self.watch(daemon)
        node = self.client(daemon)
        for event in numbered(0, 10):
            node.emit(event)
        shown: list[int] = []
        while len(shown) < 10:
            message = hear(ws)
            self.assertTrue(message["provisional"])
            shown += numbers(message["data"]["events"])
        self.assertEqual(shown, list(range(10)))
        server.start()
        self.assertTrue(node.flush(TIMEOUT_S))
        self.assertEqual(self.stored(daemon), list(range(10)))
        self.assertEqual(daemon.get("/ready")[0], 200)
        self.assertEqual(daemon.end(), 0)
        server.kill()
        alone = self.daemon()
        self.assertEqual(alone.end(), 0)
        self.assertEqual([line for each in (daemon, alone) for line in each.lines if "Traceback" in line], [])


class RefusedWritesTests(SharedCase):
    """Redis answers, but stores nothing."""

    def refuse(self, cause: str) -> None:
        """Let Redis refuse writes.

        :param cause: the code in its answers.
        """
        if cause == "READONLY":
            self.server.ask("REPLICAOF", "127.0.0.1", str(self.server.port))  # It keeps its data.
        else:
            self.server.ask("CONFIG", "SET", *{"OOM": ("maxmemory", "1"), "NOREPLICAS": MIN_REPLICAS}[cause])

    def accept(self) -> None:
        self.server.ask("REPLICAOF", "NO", "ONE")
        self.server.ask("CONFIG", "SET", "maxmemory", "0", MIN_REPLICAS[0], "0")

    def wait_for_refusals(self, count: int) -> None:
        """Wait until Redis has refused this number of further commands."""

        def refused() -> int:
            return sum(map(int, re.findall(r"(?:OOM|READONLY|NOREPLICAS):count=(\d+)", self.server.ask("INFO", "all"))))

        before = refused()
        wait_until(lambda: refused() >= before + count)

    def test_nodes_stay_connected_and_their_events_are_stored_once(self) -> None:
        self.redis()
        daemon = self.daemon()
        early = self.publisher(daemon)
        early.send(numbered(0, 10))
        early.wait_stored()
        for number, (cause, why) in enumerate(
            {
                "OOM": "memory of Redis is full",
                "READONLY": "read-only replica: use the address of the primary",
                "NOREPLICAS": "NOREPLICAS",
            }.items(),
            1,
        ):
            self.refuse(cause)
            daemon.wait_until_degraded(why)
            late = self.publisher(daemon, 1 + number, f"late-{number}")
            early.send(numbered(10 * number, 10))
            late.send(numbered(1_000, 10))
            self.wait_for_refusals(4)
            self.assertEqual(daemon.get("/api/stats")[1]["connected_publishers"], 2)
            self.assertEqual((daemon.get("/health")[1]["status"], daemon.get("/ready")[0]), ("degraded", 503))
            self.accept()
            early.wait_stored()
            self.assertEqual(late.wait_end(), (0, grpc.StatusCode.ABORTED))  # It has to send its events again.
            daemon.wait_until(lambda: daemon.get("/ready")[0] == 200)
            # Another thread writes the log output, so a line can follow the answer.
            daemon.wait_until(lambda count=number: sum("is available again" in line for line in daemon.lines) >= count)
            for text in ("is unavailable", "is available again"):
                self.assertEqual(sum(text in line for line in daemon.lines), number, daemon.lines)
        self.assertEqual(self.stored(daemon), list(range(40)))

    def test_a_daemon_that_starts_meanwhile_has_the_history(self) -> None:
        self.redis()
        one = self.daemon()
        node = self.publisher(one)
        node.send(numbered(0, 10))
        node.wait_stored()
        self.refuse("READONLY")
        two = self.daemon()
        self.assertEqual(self.stored(two), list(range(10)))
        late = self.publisher(two, 2, "two")
        self.wait_for_refusals(4)
        self.assertEqual(two.get("/api/stats")[1]["connected_publishers"], 1)
        self.accept()
        self.assertEqual(late.wait_end()[1], grpc.StatusCode.ABORTED)
        two.wait_until(lambda: two.get("/ready")[0] == 200)

    def test_a_daemon_that_starts_with_an_empty_replica_runs_without_a_log(self) -> None:
        self.redis()
        self.refuse("READONLY")
        daemon = self.daemon()
        node = self.client(daemon)
        daemon.wait_until(lambda: node.connected)
        self.wait_for_refusals(4)
        self.assertFalse(daemon.has_said("restarting"))
        self.assertEqual((node.connected, node.stats.last_error), (True, None))
        for event in numbered(0, 10):
            node.emit(event)
        self.accept()
        self.assertTrue(node.flush(TIMEOUT_S))
        self.assertEqual(self.stored(daemon), list(range(10)))


class RecreatedTests(SharedCase):
    """A daemon that is created anew in the same process."""

    def test_it_keeps_its_tokens_and_certificates_while_their_files_are_changed(self) -> None:
        server = self.redis()
        server.kill()
        authority, tokens = Authority(Path(self.mktemp()).absolute()), Path(self.mktemp()).absolute()
        cert, key = authority.signed("localhost")
        tokens.write_text(token_named("old"))
        options = ("--tls-cert", str(cert), "--tls-key", str(key), *both_ports(tokens))
        daemon = self.daemon(*options)
        tokens.write_text(f"{token_named('old')}\nshort\n")
        key.write_bytes(authority.signed("localhost")[1].read_bytes())
        server.start()
        daemon.wait_for("restarting with")
        trust = ssl.create_default_context(cafile=str(authority.path))
        daemon.wait_until(lambda: self.status(daemon, trust, "/ready") == 200)
        self.assertEqual(self.status(daemon, trust, "/api/stats"), 200)
        connection = http.client.HTTPSConnection("localhost", daemon.http_port, timeout=TIMEOUT_S, context=trust)
        self.addCleanup(connection.close)

        def health() -> bytes:
            connection.request("GET", "/health")
            return connection.getresponse().read()

        daemon.wait_until(lambda: b"the file of --token-file is rejected" in health())
        self.assertEqual(daemon.end(), 0)

    def status(self, daemon: Daemon, trust: ssl.SSLContext, path: str) -> int:
        """Return the HTTP status, or 0 if the port is not open."""
        connection = http.client.HTTPSConnection("localhost", daemon.http_port, timeout=TIMEOUT_S, context=trust)
        with contextlib.closing(connection), contextlib.suppress(ConnectionError):
            connection.request("GET", path, headers={"Authorization": "Bearer " + token_named("old")})
            return connection.getresponse().status
        return 0


class CancelledTests(SharedCase):
    """A node disconnects before Redis has answered."""

    def test_a_disconnect_during_the_claim_of_a_node_is_no_error(self) -> None:
        server = self.redis()
        proxy = Proxy(server.port)
        self.addCleanup(proxy.close)
        daemon = Daemon(f"--redis-url=redis://127.0.0.1:{proxy.port}")
        self.addCleanup(daemon.kill)
        proxy.stall(proxy.down)
        with grpc.insecure_channel(f"127.0.0.1:{daemon.grpc_port}") as channel:
            publish = channel.stream_stream(
                "/norikv.viz.v1.VizIngestService/Publish", request_serializer=PublishRequest.SerializeToString
            )
            hello = PublishRequest(hello=Hello(node=1, node_name="one", incarnation=1, next_seq=1))
            with self.assertRaises(grpc.RpcError) as raised:
                next(publish(iter([hello]), timeout=0.3))
        self.assertEqual(raised.exception.code(), grpc.StatusCode.DEADLINE_EXCEEDED)
        proxy.heal()
        node = self.publisher(daemon)
        node.send(numbered(0, 10))
        node.wait_stored()
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([line for line in daemon.lines if "Unhandled" in line or "Traceback" in line], [])


class StartTests(SharedCase):
    """The ports open after the log has been read."""

    def test_a_port_in_use_is_an_error_of_one_line(self) -> None:
        self.redis()
        daemon = self.daemon()
        for option, port in (("--port", daemon.http_port), ("--grpc-port", daemon.grpc_port)):
            other = "--grpc-port" if option == "--port" else "--port"
            ended = run_to_end(f"--redis-url={self.server.url}", f"{option}={port}", f"{other}=0")
            self.assertEqual(ended.returncode, 1)
            said = [line for line in (ended.stdout + ended.stderr).splitlines() if line.startswith("vizd: ")]
            self.assertEqual(len(said), 1, ended)
            self.assertIn(f":{port} for ", said[0])
            self.assertNotIn("Traceback", ended.stdout + ended.stderr)


class ClusterNameTests(SharedCase):
    """A database belongs to the first cluster with a name."""

    def test_another_name_is_refused_until_the_advice_to_rename_is_followed(self) -> None:
        self.redis()
        self.daemon().end()
        self.daemon("--cluster-name=prod-ü").end()
        ended = run_to_end(f"--redis-url={self.server.url}", "--port=0", "--grpc-port=0")
        self.assertEqual(ended.returncode, 1)
        self.assertRegex(ended.stderr, r"^vizd: .*'prod-ü', but this daemon has no --cluster-name")
        self.daemon("--cluster-name=prod-ü").end()
        before = self.server.ask("XLEN", STREAM), self.server.ask("DBSIZE")
        ended = run_to_end(f"--redis-url={self.server.url}", "--cluster-name=staging", "--port=0", "--grpc-port=0")
        self.assertEqual(ended.returncode, 1)
        advice = re.fullmatch(r"vizd: .*'prod-ü'.*'staging'.* redis-cli -u URL (.*)\n", ended.stderr)
        self.assertTrue(advice, ended)
        self.assertEqual((self.server.ask("XLEN", STREAM), self.server.ask("DBSIZE")), before)
        self.server.ask(*shlex.split(advice[1]))
        self.assertEqual(self.daemon("--cluster-name=staging").get("/ready")[0], 200)

    def test_a_daemon_that_finds_the_other_name_later_reports_it_and_stores_nothing(self) -> None:
        self.redis()
        self.daemon("--cluster-name=prod").end()
        window_count = self.server.ask("XLEN", STREAM)
        self.server.kill()
        daemon = self.daemon("--cluster-name=staging")
        self.client(daemon).emit_all(numbered(1, 3))
        self.server.start()
        daemon.wait_until_degraded("belongs to the cluster 'prod'")
        self.assertEqual(daemon.get("/ready")[0], 503)
        self.assertEqual(self.server.ask("XLEN", STREAM), window_count)

    def test_a_name_locks_out_only_the_daemons_without_one_that_have_not_joined_yet(self) -> None:
        self.redis()
        running = self.daemon()
        self.daemon("--cluster-name=prod").end()
        self.server.kill()
        late = self.daemon()
        running.wait_until_degraded("can't be reached")
        self.server.start()
        late.wait_until_degraded("belongs to the cluster 'prod'")
        running.wait_until(lambda: running.get("/ready")[0] == 200)

    def test_the_name_is_stored_when_redis_takes_writes_again(self) -> None:
        self.redis()
        self.daemon().end()
        self.server.ask("CONFIG", "SET", *MIN_REPLICAS)
        daemon = self.daemon("--cluster-name=prod")
        daemon.wait_until_degraded("NOREPLICAS")
        self.server.ask("CONFIG", "SET", "min-replicas-to-write", "0")
        daemon.wait_until(lambda: self.server.ask("GET", CLUSTER_NAME).strip() == "prod")


class ArchiveTests(SharedCase):
    def test_the_default_directory_has_an_archive(self) -> None:
        self.redis()
        directory = Path(self.mktemp()).absolute()
        daemon = self.daemon(f"--default-data-dir={directory}")
        self.assertIsNotNone(daemon.get("/api/stats")[1].get("archive"))
        daemon.wait_until((directory / "incidents").is_dir)


class EvictionTests(SharedCase):
    """Redis has a policy that deletes any key."""

    def test_it_evicts_nothing_without_a_limit(self) -> None:
        self.redis("--maxmemory-policy", "allkeys-lru", "--maxmemory", "0")
        self.assertEqual(self.daemon().get("/health")[1]["status"], "ok")

    def test_only_a_new_installation_is_refused(self) -> None:
        server = self.redis("--maxmemory-policy", "allkeys-lru", "--maxmemory", "1gb")
        directory = Path(self.mktemp()).absolute()
        (directory / "lost+found").mkdir(parents=True)
        options = (f"--default-data-dir={directory}", "--keep-incidents-days=0", "--cluster-name=prod")
        for _ in range(2):
            ended = run_to_end(f"--redis-url={server.url}", *options, "--port=0", "--grpc-port=0")
            self.assertEqual(ended.returncode, 1)
            self.assertRegex(ended.stderr, "^vizd: Redis has the maxmemory-policy allkeys-lru, .* set it to noeviction")

        server.ask("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
        first = self.daemon(*options)
        self.assertEqual(first.get("/health")[1]["status"], "ok")
        first.end()

        server.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
        self.daemon("--cluster-name=prod").end()
        server.ask("FLUSHALL")
        after_eviction = self.daemon(*options)
        _, health = after_eviction.get("/health")
        self.assertEqual(health["reasons"], health["warnings"])
        self.assertIn("allkeys-lfu", health["warnings"][0])
        self.assertEqual(after_eviction.get("/ready")[0], 200)

    def test_a_server_that_hides_its_policy_is_accepted(self) -> None:
        self.redis("--maxmemory-policy", "allkeys-lru", "--maxmemory", "1gb").ask("ACL", "SETUSER", "default", "-info")
        self.assertEqual(self.daemon().get("/health")[1]["status"], "ok")


class RedisAccessTests(SharedCase):
    """TLS, passwords and users of Redis."""

    def setUp(self) -> None:
        self.authority = Authority(Path(self.mktemp()).absolute())

    def start(self, ca: Path | None, url: str, until: str = LISTENING) -> Daemon:
        daemon = Daemon(*([f"--redis-ca={ca}"] if ca else []), until=until, VIZD_REDIS_URL=url)
        self.addCleanup(daemon.kill)
        return daemon

    def test_the_certificate_of_redis_is_checked_and_the_password_is_not_logged(self) -> None:
        tls = self.authority.signed("localhost", "127.0.0.1")
        server = self.redis("--bind", "127.0.0.1", "127.0.0.2", password="s3cret", tls=tls)
        daemon = self.start(self.authority.path, server.url)
        node = self.publisher(daemon)
        node.send(numbered(0, 10))
        node.wait_stored()
        self.assertEqual(daemon.end(), 0)
        self.assertEqual([line for line in daemon.lines if "s3cret" in line], [])
        other = Authority(Path(self.mktemp()).absolute())
        for ca, url, why in (
            (other.path, server.url, "TLS failed: .*certificate verify failed"),
            (self.authority.path, server.url.replace("s3cret", "wr0ng"), "login failed"),
            (self.authority.path, server.url.replace("127.0.0.1", "127.0.0.2"), "not valid for '127.0.0.2'"),
        ):
            waiting = self.start(ca, url, f"the log in Redis is unavailable: .*({why})")
            self.assertEqual(waiting.end(), 0)
            self.assertEqual([line for line in waiting.lines if "s3cret" in line or "wr0ng" in line], [])

    def test_a_user_of_redis_needs_only_the_rights_in_the_guide(self) -> None:
        server = self.redis()
        guide = GUIDE.read_text(encoding="utf-8")
        rights = guide.partition("An ACL user needs\n  `")[2].partition("`")[0].split()
        self.assertIn("+@stream", rights)
        server.ask("ACL", "SETUSER", "vizd", "on", ">pw", "resetkeys", "-@all", *rights)
        daemon = self.start(None, f"redis://vizd:pw@127.0.0.1:{server.port}")
        node = self.publisher(daemon)
        node.send(numbered(0, 10))
        node.wait_stored()
        self.assertEqual(self.stored(daemon), list(range(10)))
        self.assertEqual(server.ask("ACL", "LOG"), "\n")
        self.assertEqual(daemon.end(), 0)

    def test_a_certificate_for_another_host_is_refused(self) -> None:
        server = self.redis(tls=self.authority.signed("elsewhere.example"))
        self.start(self.authority.path, server.url, "the certificate is not valid for '127.0.0.1'")


class BalancedTests(SharedCase):
    """Daemons behind a real load balancer."""

    def setUp(self) -> None:
        self.redis()
        self.daemons = [self.daemon() for _ in range(2)]
        self.balancer = Balancer(self.daemons)
        self.addCleanup(self.balancer.close)
        self.url = f"ws://127.0.0.1:{self.balancer.http_port}/ws/events?json=true&state=false&types=wal"

    def test_clients_continue_at_the_same_address_when_a_daemon_is_killed(self) -> None:
        client = Client(f"127.0.0.1:{self.balancer.grpc_port}", 1, "one")
        self.addCleanup(client.close, 0)
        client.start()
        position, got = "", []
        for turn in range(3):
            with connect(f"{self.url}&position={position}" if position else self.url, open_timeout=TIMEOUT_S) as ws:
                self.assertEqual(hear(ws)["type"], "connected")
                for event in numbered(turn * 50, 50):
                    client.emit(event)
                while len(got) < 50 * (turn + 1):
                    message = hear(ws)
                    if message["type"] == "batch" and "provisional" not in message:
                        got += numbers(message["data"]["events"])
                        position = message["position"]
            if turn < 2:  # The one that the node is connected to.
                at = next(
                    at for at, each in enumerate(self.daemons) if each.get("/api/stats")[1]["connected_publishers"]
                )
                ports = (f"--port={self.daemons[at].http_port}", f"--grpc-port={self.daemons[at].grpc_port}")
                self.daemons[at].kill()
                self.daemons[at] = self.daemon(*ports)
        self.assertEqual(got, list(range(150)))
        for daemon in self.daemons:
            daemon.wait_for_stats(lambda stats: stats["total_events_received"] >= 150)
            self.assertEqual(self.stored(daemon), list(range(150)))

    def test_new_connections_of_nodes_avoid_a_frozen_daemon(self) -> None:
        with connect(self.url, open_timeout=TIMEOUT_S) as ws:
            self.assertEqual(hear(ws)["type"], "connected")
            (frozen,) = (each for each in self.daemons if each.get("/api/stats")[1]["connected_clients"])
            frozen.process.send_signal(signal.SIGSTOP)
            # The load balancer closes the dashboard when it has noticed the freeze.
            _, close_code, _ = close_of(ws)
            self.assertEqual(close_code, 1006)
        # They stay open, so the rule of the fewest connections would choose the frozen daemon for the second one.
        for _ in range(3):
            connection = socket.create_connection(("127.0.0.1", self.balancer.grpc_port), TIMEOUT_S)
            self.addCleanup(connection.close)
            self.assertTrue(connection.recv(1), "gRPC sends its settings first")

    def test_a_dashboard_stays_connected_while_the_daemons_pause_briefly(self) -> None:
        with connect(self.url, open_timeout=TIMEOUT_S) as ws:
            self.assertEqual(hear(ws)["type"], "connected")
            for daemon in self.daemons:
                daemon.process.send_signal(signal.SIGSTOP)
            time.sleep(1.5)  # The pause is the input: it spans several intervals of the health check.
            for daemon in self.daemons:
                daemon.process.send_signal(signal.SIGCONT)
            self.assertTrue(ws.ping().wait(TIMEOUT_S))


class KilledTests(SharedCase):
    """A daemon is killed, and its nodes do not reconnect."""

    def test_another_daemon_marks_its_nodes_as_disconnected(self) -> None:
        self.redis()
        one, two = self.daemon(), self.daemon()
        node = self.publisher(one)
        node.send(numbered(0, 10))
        node.wait_stored()
        one.kill()
        # ``tests.eventlog.redis.test_many`` checks when, in simulated time.
        two.wait_until(lambda: any(each["disconnected"] for each in two.get("/api/coverage")[1]["nodes"]))
        # The node can still reconnect, and stored events are not stored again.
        again = self.publisher(two)
        self.assertEqual(again.welcome.stored_through, 10)
        again.send(numbered(0, 20))
        again.wait_stored()
        self.assertEqual(self.stored(two), list(range(20)))
