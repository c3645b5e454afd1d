"""The refusals and warnings of a real daemon for clients that would lose events, or get others than they want."""

import json
import signal
from pathlib import Path

from tests.support.processes.bad_network import numbered
from tests.support.processes.daemon import TIMEOUT_S, Daemon, hear
from tests.support.processes.shared_case import SharedCase
from vizd.monitoring.log_rate_limit import LogRateLimiter

REMEDY = "incarnation has to be random at each start"


def lines_with(text: str, daemon: Daemon) -> list[str]:
    """Stop the daemon if it still runs, and return the warnings that contain a text."""
    if daemon.process.poll() is None:
        daemon.end()
    return [line for line in daemon.lines if " warn " in line and text in line]


class MistakeTests(SharedCase):
    def start(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def check_incarnations_after_a_restart(self, log_option: str) -> None:
        """Node 1 restarts with the same incarnation. Node 2 has our own publisher, which only reconnects."""
        first = self.start(log_option)
        by_hand = self.publisher(first, 1, "by-hand")
        by_hand.send(numbered(0, 3))
        by_hand.wait_stored()
        ours = self.client(first, 2, "ours")
        ours.emit(*numbered(3, 1))
        self.assertTrue(ours.flush(TIMEOUT_S))
        first.end(signal.SIGKILL)

        second = self.start(log_option, f"--grpc-port={first.grpc_port}")
        self.publisher(second, 1, "by-hand")
        ours.emit(*numbered(4, 1))
        self.assertTrue(ours.flush(TIMEOUT_S))
        [warning] = lines_with(REMEDY, second)
        self.assertIn("by-hand (node 1) connects like a new process", warning)

    def test_a_reused_incarnation_is_noticed_with_a_log_on_disk(self) -> None:
        self.check_incarnations_after_a_restart(f"--data-dir={Path(self.mktemp()).absolute()}")

    def test_a_reused_incarnation_is_noticed_with_a_log_in_redis(self) -> None:
        self.check_incarnations_after_a_restart(f"--redis-url={self.redis().url}")

    def test_a_mistaken_parameter_is_refused_with_a_hint(self) -> None:
        daemon = self.start()
        for target, text in (
            ("/api/history?type=Raft", "'type' is unknown here: use types"),
            ("/api/history?node%5B0%5D=1", "'node' is unknown here: use nodes"),
            ("/api/export?start=1", "'start' is unknown here: use from"),
            ("/api/state?to=1", "'to' is unknown here: the known names are at, types, nodes, shards"),
            ("/api/state?_=1&time=1", "'time' is unknown here: the known names are at, types, nodes, shards"),
            ("/api/history?since=1", "use from; the known names are from, to, types, nodes, shards, limit, last"),
            ("/api/history?filter%5Btypes%5D=raft", "'filter[types]' is unknown here"),
            ("/api/history?12345", "'12345' is unknown here"),
            ("/api/insight?open=true", "'open' is unknown here: this path has no parameters"),
            ("/api/silences?nodes=2", "this path has no parameters"),
            ("/api/incidents/a.b.1?id=a.b.2", "'id' is unknown here"),
            ("/api/history?format=csv", "'format' is unknown here"),
            ("/api/history?types=Raft;Swim", "types: a semicolon ends the list"),
            ("/api/history?shards%5B%5D=1;;2", "shards: a semicolon ends the list"),
            ("/ws/events?jsn", "'jsn' is unknown here: use json"),
            ("/ws/events?from=0", "'from' is unknown here"),
        ):
            status, body = daemon.get(target)
            self.assertEqual((status, body["error"]["code"]), (400, "parameter"), target)
            self.assertIn(text, body["error"]["message"])

    def test_other_parameters_are_ignored_with_a_warning(self) -> None:
        daemon = self.start()
        for target in (
            "/api/history?_pretty=1",
            "/api/stats?json=true",
            "/health?node=1;2",
            "/ready?probe=1",
            "/api/history?_=1&_rnd=2&format=json&json=true&types[]=wal&from_ms=0",
            "/api/history?types=wal;nodes=1;",
            "/api/history?limit=1&to_ms",
        ):
            self.assertEqual(daemon.get(target)[0], 200, target)
        with daemon.watch("?json=true&signature=abc&expires=1") as ws:
            self.assertEqual(hear(ws)["type"], "connected")
        hints = [line.rpartition(": ")[2] for line in lines_with("ignores the parameter", daemon)]
        known = "the known ones are from, to, types, nodes, shards, limit, last"
        self.assertEqual(hints[:2], [known, "it has no parameters"])

    def test_a_flag_without_a_value_is_true(self) -> None:
        daemon = self.start()
        with daemon.watch("?json&incidents=") as ws:
            self.assertEqual([json.loads(ws.recv(TIMEOUT_S))["type"] for _ in range(2)], ["connected", "summary"])

    def test_a_program_with_the_origin_of_a_websocket_is_told_to_send_none(self) -> None:
        daemon = self.start()
        status, body = daemon.get("/ws/events", Origin=f"ws://127.0.0.1:{daemon.http_port}")
        self.assertEqual(status, 403)
        self.assertIn("a program should send no Origin header", body["error"]["message"])
        self.assertEqual(len(lines_with(body["error"]["message"], daemon)), 1)

    def test_clients_cannot_flood_the_log_or_hide_a_wrong_filter(self) -> None:
        daemon = self.start()
        with daemon.watch() as ws:
            for number in range(20):
                ws.send(json.dumps({"type": "pause", f"key-{number}": 1}))
            ws.send('{"type":"filter","level":1}')
            ws.send('{"type":"ping"}')
            self.assertEqual([hear(ws)["type"] for _ in range(2)], ["connected", "pong"])
        for node in range(10):
            by_hand = self.publisher(daemon, node, f"db-{node}")
            by_hand.send(numbered(0, 1))
            daemon.wait_for_stats(lambda stats, count=node + 1: stats["total_events_received"] == count)
            self.publisher(daemon, node, f"db-{node}")
        # One further line counts the others.
        self.assertEqual(len(lines_with("the message pause ignores", daemon)), LogRateLimiter.BURST + 1)
        self.assertEqual(len(lines_with(REMEDY, daemon)), LogRateLimiter.BURST + 1)
        self.assertEqual(len(lines_with("the message filter ignores the key 'level'", daemon)), 1)
