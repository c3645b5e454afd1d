"""Tests that ``vizctl`` does not answer about another time than the user means, nor with an outdated name."""

import asyncio
import io
import json
import re
from contextlib import redirect_stdout
from typing import Any

from tests.support.events.decoded import event_json
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.vizctl import VizctlCase
from tests.support.web.scripted_daemon import ScriptedDaemon
from vizd.cli import followed_names
from vizd.cli.commands import tail
from vizd.cli.filters import FilterOptions
from vizd.cli.options import CommonOptions
from vizd.client.errors import DaemonError
from vizd.client.subscription import Subscription
from vizd.client.timestamps import time_text
from vizd.wire.vizd_pb2 import VizEvent, WalEvt

COMMANDS_WITH_AT = ("state", "shards", "incidents")


class FutureTests(VizctlCase):
    def test_an_hour_ahead_of_the_daemon_is_refused_and_two_seconds_are_not(self) -> None:
        self.publish()
        now_ms = self.daemon.get("/api/state")[1]["at"]
        for command in COMMANDS_WITH_AT:
            error = self.trouble("--url", self.url, command, "--at", str(now_ms + 3_600_000))
            self.assertIn(f"--at is {time_text(now_ms + 3_600_000)}, but nothing is known after", error)
        self.assertIn("elected", self.ask("state", "--at", str(now_ms + 2_000)))

    def test_the_error_for_an_opened_file_names_its_end(self) -> None:
        self.publish()
        file = self.mktemp()
        [exported] = self.items("export", file)
        end_ms = exported["to_ms"]
        url = self.line(self.start("open", "--no-browser", file)).strip()
        self.vizctl("--url", url, "incidents", "--at", str(end_ms + 60_000))
        error = self.trouble("--url", url, "incidents", "--at", str(end_ms + 60_001))
        self.assertIn(f"nothing is known after {time_text(end_ms)}", error)


class ReplacedNodeTests(VizctlCase):
    # The replacing node then sends in the window that was open when the command connected.
    options = ("--coalesce-ms", "500")

    def test_tail_has_each_event_of_a_later_node_with_the_name_once(self) -> None:
        self.assertEqual(self.printed_by_tail(last=None), [2, 3, 4, 5, 6])

    def test_so_it_has_after_the_last_events(self) -> None:
        self.assertEqual(self.printed_by_tail(last=1), [1, 2, 3, 4, 5, 6])

    def printed_by_tail(self, last: int | None) -> list[int]:
        self.patch(followed_names, "INTERVAL_S", 3_600)
        output = io.StringIO()
        publishers = {1: self.daemon.publisher(1, "db"), 2: self.daemon.publisher(2, "other")}

        def send(node: int, ms: int) -> None:
            publishers[node].send([VizEvent(wal=WalEvt(node=node, fsync=WalEvt.Fsync(ms=ms)))])
            publishers[node].wait_stored()

        def printed() -> list[int]:
            lines = output.getvalue().split("\n")[:-1]
            return [json.loads(line)["event"]["data"]["kind"]["ms"] for line in lines]

        def replace_node() -> None:
            self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 1)
            publishers[15] = self.daemon.publisher(15, "db")
            send(15, ms=2)
            send(1, ms=3)
            self.daemon.wait_until(lambda: 3 in printed())
            followed_names.INTERVAL_S = 0
            for node, ms in (1, 4), (2, 99), (15, 5), (15, 6):
                send(node, ms)
            self.daemon.wait_until(lambda: 6 in printed())

        async def follow() -> None:
            options = CommonOptions(url=self.url, is_json=True)
            by_name = FilterOptions(nodes=["db"], types=["Wal"], shards=[])
            printing = asyncio.create_task(tail.print_stream(options, Subscription(state="none"), by_name, last=last))
            await asyncio.to_thread(replace_node)
            printing.cancel()

        self.addCleanup(lambda: [publisher.close() for publisher in publishers.values()])
        send(1, ms=1)
        with redirect_stdout(output):
            asyncio.run(asyncio.wait_for(follow(), TIMEOUT_S))
        return sorted(printed())


class WithoutDaemonTests(VizctlCase):
    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def test_a_capital_m_is_refused_with_both_meanings(self) -> None:
        for arguments in (("availability", "--from", "-1M"), ("history", "--to", "now-1d1M")):
            self.assertIn("M can mean a minute or a month", self.trouble(*arguments, status=2))

    def test_other_capitals_are_accepted(self) -> None:
        daemon = ScriptedDaemon(self, state=[{"at": 10_000_000}], incidents=[{"incidents": []}])
        self.vizctl("--url", daemon.url, "incidents", "--from", "-1H1MIN5000MS")
        self.assertIn(f"/api/incidents?from={10_000_000 - 3_665_000}", daemon.targets)

    def names_in_tail(self, at_start: str | None, *names: str, interval_s: float = -1.0) -> list[str]:
        """Return what ``tail`` calls node 1 in a line for each of its later names."""
        self.patch(tail, "NAMES_INTERVAL_S", interval_s)
        event = event_json("Swim.Alive", node=1) | {"ts": 1_000, "node": 1}
        batch = {"type": "batch", "data": {"window_start": 1, "window_end": 2, "events": [event], "summary": {}}}
        coverage: list[Any] = [{"nodes": [{"node": 1, "name": name}] if name else []} for name in (at_start, *names)]
        steps = [*[batch] * len(names), {"type": "error", "message": "the end"}]
        daemon = ScriptedDaemon(self, steps, coverage=coverage, state=[{"nodes": [{"node": 1, "label": "db-label"}]}])
        with redirect_stdout(io.StringIO()) as output, self.assertRaisesRegex(DaemonError, "the end"):
            asyncio.run(tail.print_stream(CommonOptions(daemon.url), Subscription(), FilterOptions((), (), ())))
        return re.findall(r"db-\w+", output.getvalue())

    def test_tail_prints_the_new_name_of_a_node(self) -> None:
        self.assertEqual(self.names_in_tail("db-old", "db-old", "db-new"), ["db-old", "db-new"])

    def test_tail_drops_the_label_of_a_node_whose_name_has_become_short(self) -> None:
        long_name = "db-" + "long" * 10
        self.assertEqual(self.names_in_tail(long_name, long_name, "db-new"), ["db-label", "db-new"])

    def test_tail_names_a_new_node_at_once_also_if_it_has_just_requested_the_names(self) -> None:
        self.assertEqual(self.names_in_tail(None, "db-new", interval_s=3_600), ["db-new"])
