"""Clients that poll the history of real daemons receive each event once."""

import ast
import http.client
import io
import json
import random
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.processes.bad_network import numbered, numbers
from tests.support.processes.child import Child
from tests.support.processes.daemon import LISTENING, TIMEOUT_S, Daemon, Publisher, environment, hear, hear_events
from tests.support.processes.incident_files import exported
from tests.support.processes.shared_case import SharedCase
from tests.support.search import SEARCH
from vizd.incident_file.reader import IncidentReader

EVENTS = 20
PATIENT = "import vizd.web.open_ranges as ranges; ranges.STORE_TIMEOUT_S = 600"
"""On a busy machine, the store can take longer than the usual timeout."""


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def leave_processor() -> None:
    """A client whose clock is behind is answered at once, and would poll without a pause."""
    time.sleep(0.02)


def poll(daemon: Daemon, ahead_ms: int, before_request: Callable[[], None]) -> list[int]:
    """Request adjacent ranges with a clock that is ``ahead_ms`` ahead, until the last event; return their numbers."""
    received: list[int] = []
    from_ms = 0
    give_up_s = time.monotonic() + TIMEOUT_S
    while EVENTS - 1 not in received and time.monotonic() < give_up_s:
        before_request()
        to_ms = now_ms() + ahead_ms
        _, answer = daemon.get(f"/api/history?from={from_ms}&to={to_ms}")
        received += [number for batch in answer["batches"] for number in numbers(batch["events"])]
        from_ms = to_ms
    return received


class PollingTests(SharedCase):
    def alone(self, *options: str) -> Daemon:
        daemon = Daemon(*options, prelude=PATIENT)
        self.addCleanup(daemon.kill)
        return daemon

    def check_adjacent_ranges(self, reader: Daemon, node: Publisher) -> None:
        """Let clients with different clocks poll while the node sends."""
        chance = random.Random(SEARCH)
        leads_ms = [5, 250, -250, 800, *(chance.randint(-250, 800) for _ in range(2))]

        def send_next() -> None:
            if node.seq < EVENTS:
                node.send(numbered(node.seq, 1))

        with ThreadPoolExecutor(len(leads_ms)) as pool:
            polls = {ahead_ms: pool.submit(poll, reader, ahead_ms, leave_processor) for ahead_ms in leads_ms}
            self.assertEqual(poll(reader, ahead_ms=0, before_request=send_next), list(range(EVENTS)))
            for ahead_ms, received in polls.items():
                self.assertEqual(received.result(), list(range(EVENTS)), f"{ahead_ms} ms ahead")

    def test_adjacent_ranges_in_memory(self) -> None:
        daemon = self.alone()
        self.check_adjacent_ranges(daemon, self.publisher(daemon))

    def test_adjacent_ranges_on_disk(self) -> None:
        daemon = self.alone(f"--data-dir={Path(self.mktemp()).absolute()}")
        self.check_adjacent_ranges(daemon, self.publisher(daemon))

    def test_adjacent_ranges_with_a_node_at_another_daemon(self) -> None:
        self.redis()
        reader = self.daemon(prelude=PATIENT)
        writer = self.daemon("--coalesce-ms=200")
        self.check_adjacent_ranges(reader, self.publisher(writer))

    def test_the_recipe_for_a_history_before_the_live_stream(self) -> None:
        """Each client connects while events are on their way. It uses a pause, and so receives them in order."""
        daemon = self.alone()
        node = self.publisher(daemon)
        for _ in range(10):
            node.send(numbered(node.seq, 2))
            with daemon.watch("?json=true&state=false&paused=true") as ws:
                to_ms = hear(ws)["newest_timestamp_ms"]
                node.send(numbered(node.seq, 2))
                past = []
                if to_ms is not None:
                    ws.send(json.dumps({"type": "history", "from_ms": 0, "to_ms": to_ms}))
                    while (message := hear(ws))["type"] != "history_end":
                        past += message["data"]["events"]
                ws.send('{"type":"resume","catch_up":true}')
                live = hear_events(ws, node.seq - len(past))
            self.assertEqual(numbers(past + live), list(range(node.seq)))

    def test_an_open_connection_gets_no_answer_from_a_log_that_redis_has_lost(self) -> None:
        self.redis()
        daemon = self.daemon()
        with closing(http.client.HTTPConnection("127.0.0.1", daemon.http_port, timeout=TIMEOUT_S)) as connection:

            def status() -> int:
                connection.request("GET", "/api/history")
                response = connection.getresponse()
                response.read()
                return response.status

            self.assertEqual(status(), 200)
            self.server.ask("FLUSHALL")
            daemon.wait_until(lambda: sum(bool(re.search(LISTENING, line)) for line in daemon.lines) == 2)
            self.assertRaises(ConnectionError, status)
            # The client then opens a new connection.
            connection.close()
            self.assertEqual(status(), 200)

    def test_an_export_until_now_has_the_open_window(self) -> None:
        daemon = self.alone("--coalesce-ms=1000")
        node = self.publisher(daemon)
        node.send(numbered(0, 3))
        # Not ``received`` of the publisher: the gRPC thread counts that before the events are in the open window.
        daemon.wait_for_stats(lambda stats: stats["total_events_received"] + stats["ingest"]["waiting"] >= 3)
        with closing(http.client.HTTPConnection("127.0.0.1", daemon.http_port, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", f"/api/export?to={now_ms()}")
            response = connection.getresponse()
            self.assertEqual(response.status, 200)
            items = list(IncidentReader(io.BytesIO(response.read())).items())
        [window] = [content for kind, content in items if kind == "window"]
        self.assertEqual(numbers(window["events"]), [0, 1, 2])

    def test_an_export_into_the_future_ends_where_the_log_is_final_and_says_so(self) -> None:
        daemon = self.alone()
        node = self.publisher(daemon)
        node.send(numbered(0, 3))
        node.wait_stored()
        to_ms = now_ms() + 3_600_000
        with closing(http.client.HTTPConnection("127.0.0.1", daemon.http_port, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", f"/api/export?to={to_ms}")
            response = connection.getresponse()
            items = list(IncidentReader(io.BytesIO(response.read())).items())
            pending_from_ms = int(response.headers["Vizd-Pending-From"])
            self.assertLessEqual(pending_from_ms, now_ms())
            self.assertEqual([kind for kind, _ in items if kind in ("window", "gap")], ["window"])

            connection.request("GET", f"/api/export?from={to_ms - 1}&to={to_ms}")
            self.assertIn("its end is not final", json.load(connection.getresponse())["error"]["message"])

    def test_a_change_is_valid_at_each_daemon_of_a_log(self) -> None:
        self.redis()
        first, second = self.daemon(), self.daemon()
        self.publisher(first)
        first.wait_until(lambda: first.get("/api/cluster")[1]["statuses"])
        change = first.get("/api/cluster")[1]["change"]
        second.wait_until(lambda: second.get("/api/cluster")[1]["change"] >= change)
        self.assertNotIn("truncated", second.get(f"/api/cluster?after={change}")[1])

    def test_no_range_waits_after_the_end_of_a_recording(self) -> None:
        source = self.alone()
        node = self.publisher(source)
        node.send(numbered(0, 3))
        node.wait_stored()
        file = Path(self.mktemp()).absolute()
        file.write_bytes(exported(source).read())
        daemon = self.alone("--demo-file", str(file))
        daemon.wait_until(lambda: "stale" in daemon.get("/api/incidents")[1]["summary"])
        self.assertEqual(daemon.get(f"/api/history?to={now_ms()}")[1]["total_events"], 3)

    def test_the_loop_of_the_manual(self) -> None:
        daemon = self.alone()
        node = self.publisher(daemon)
        [program] = re.findall(r"```python\n(.*?)```", (ROOT / "docs/reference/http.md").read_text(), re.DOTALL)
        program = program.replace("localhost:9090", f"127.0.0.1:{daemon.http_port}")
        program = program.replace("sleep(1)", "sleep(0.01)")
        process = Child([sys.executable, "-u", "-c", program], stdout=subprocess.PIPE, text=True, env=environment())
        timeout = threading.Timer(TIMEOUT_S, process.kill)
        timeout.start()
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        self.addCleanup(timeout.cancel)
        assert process.stdout is not None
        for first in range(0, 10, 2):
            node.send(numbered(first, 2))
            events = ast.literal_eval(process.stdout.readline())
            self.assertEqual(numbers(events), [first, first + 1])
