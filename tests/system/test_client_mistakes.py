"""The warnings of a real daemon about clients that lose events, or get others than they have asked for."""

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

    def test_a_parameter_gets_the_nearest_name_or_all_names(self) -> None:
        daemon = self.start()
        for target in ("history?since=1&pretty=1", "export?start=1&until=2", "incidents/x/report?idd=1"):
            daemon.get(f"/api/{target}")
        self.assertEqual(
            [line.rpartition(": ")[2] for line in lines_with("ignores the parameter", daemon)],
            [
                "the nearest known one is from",
                "the known ones are from, to, types, nodes, shards, limit, last",
                "the nearest known one is from",
                "the nearest known one is to",
                "it has no parameters",
            ],
        )

    def test_a_flag_without_a_value_stays_false_and_the_log_names_the_remedy(self) -> None:
        daemon = self.start()
        with daemon.watch("?json&state=false&findings=&paused=false&incidents&incidents=0") as ws:
            self.assertIsInstance(ws.recv(TIMEOUT_S), bytes)
        self.assertEqual(daemon.get("/api/incidents?open")[0], 200)
        remedies = [line.rpartition(": ")[2] for line in lines_with("as false, because it has no value", daemon)]
        self.assertEqual(remedies, ["use findings=true", "use json=true", "use open=true"])

    def test_a_semicolon_still_ends_a_list_and_the_log_names_the_comma(self) -> None:
        daemon = self.start()
        with daemon.watch("?json=true&nodes=1;2") as ws:
            self.assertEqual(hear(ws)["type"], "connected")
        for query in ("types=wal;nonsense", "shards%5B%5D=1;;2", "types=wal;nodes=1;", "limit=1;2&nodes=1&2"):
            self.assertEqual(daemon.get(f"/api/history?{query}")[0], 200)
        names = [line.split("'")[3] for line in lines_with("separate items with a comma", daemon)]
        self.assertEqual(names, ["nodes", "types", "shards"])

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
            ws.send('{"type":"filter","node":[1]}')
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
        self.assertEqual(len(lines_with("the message filter ignores the key 'node'", daemon)), 1)
