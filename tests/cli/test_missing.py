"""What ``vizctl`` says about times and events that the daemon does not know."""

import asyncio
import io
import json
from contextlib import redirect_stderr, redirect_stdout
from typing import Any

import grpc
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.processes.daemon import TIMEOUT_S, hear
from tests.support.processes.vizctl import VizctlCase
from tests.support.waiting import wait_until
from tests.support.web.scripted_daemon import ScriptedDaemon
from vizd.cli import followed_losses
from vizd.cli.commands import tail
from vizd.cli.filters import FilterOptions
from vizd.cli.missing_text import lost_text, unrecorded_text
from vizd.cli.options import CommonOptions
from vizd.client.errors import DaemonError
from vizd.client.subscription import Subscription
from vizd.state.coverage import Coverage
from vizd.wire.vizd_pb2 import Hello, PublishRequest, VizEvent, WalEvt

FORMS = ((), ("--json",), ("--csv",))


class TextTests(SynchronousTestCase):
    def test_the_longest_periods_are_named_and_the_others_counted(self) -> None:
        seconds = [(0, 100), (110, 120), (130, 190), (200, 210), (220, 260)]
        text = unrecorded_text([{"from_ms": start * 1_000, "to_ms": end * 1_000} for start, end in seconds])
        self.assertIn(
            "time before 01:40, from 02:10 to 03:10, from 03:40 to 04:20 and in 2 further periods,",
            text.replace("1970-01-01T00:", "").replace(".000Z", ""),
        )

    def test_the_largest_losses_are_named_and_the_others_summed(self) -> None:
        losses = [{"node": node, "events": node, "from_ms": 0, "to_ms": 1_000} for node in range(1, 6)]
        expected = "5 events of db-5, 4 events of db-4, 3 events of db-3 and 3 events of 2 further nodes"
        self.assertIn(expected, lost_text(losses, "db-{}".format))


class DaemonTests(VizctlCase):
    def messages(self, *arguments: str) -> str:
        return self.vizctl("--url", self.url, *arguments).stderr

    def lose_events(self, count: int) -> None:
        publisher = self.daemon.publisher(4, "db-4")
        self.addCleanup(publisher.close)
        publisher.seq += count
        publisher.send([VizEvent(wal=WalEvt(node=4, fsync=WalEvt.Fsync(ms=1)))])
        publisher.wait_stored()

    def test_incidents_names_the_start_of_a_young_daemon_in_each_format(self) -> None:
        self.publish()
        start_ms = self.daemon.get("/api/history")[1]["log_from_ms"]
        for form in FORMS:
            self.assertRegex(self.messages("incidents", "--from", "-7d", *form), r"no record of the time before 20")
        self.assertIn("no record of the time before", self.messages("incidents", "--at", "-1d", "--json"))
        self.assertNotIn("warning", self.messages("incidents", "--from", str(start_ms)))

    def test_history_names_lost_events_in_each_format(self) -> None:
        self.publish()
        self.lose_events(900)
        for form in (*FORMS, ("--last", "9")):
            self.assertRegex(self.messages("history", *form), r"warning: .*lost.* 900 events of (db-4|node 4) ")
        self.assertEqual([loss["events"] for loss in self.items("history", "--last", "9")[-1]["lost"]], [900])
        self.assertNotIn("warning", self.messages("history", "--nodes", "1"))

    def test_history_says_that_its_losses_are_not_complete_beyond_the_limit_of_nodes(self) -> None:
        self.assertNotIn("truncated", self.items("history")[-1])
        with grpc.insecure_channel(f"127.0.0.1:{self.daemon.grpc_port}") as channel:
            publish = channel.stream_stream("/norikv.viz.v1.VizIngestService/Publish", PublishRequest.SerializeToString)
            for first in range(0, Coverage.MAX_NODES + 1, 50):
                hellos = [Hello(node=node, node_name="n", incarnation=1) for node in range(first, first + 50)]
                calls = [publish(iter([PublishRequest(hello=hello)])) for hello in hellos]
                self.assertTrue(all(list(call) for call in calls))
        self.daemon.wait_until(lambda: self.daemon.get("/api/history?types=raft")[1].get("truncated"))
        self.assertIn("further events may have been lost", self.messages("history"))
        later_ms = self.daemon.get("/api/state?types=raft")[1]["at"] + 1_000
        self.assertNotIn("truncated", self.daemon.get(f"/api/history?from={later_ms}&to={later_ms + 1}")[1])

    def test_export_names_lost_events(self) -> None:
        self.publish()
        self.assertNotIn("warning", self.messages("export", self.mktemp()))
        self.lose_events(900)
        self.assertRegex(self.messages("export", self.mktemp()), r"warning: .*lost.* 900 events of db-4 ")

    def test_history_with_follow_names_earlier_losses(self) -> None:
        self.lose_events(900)
        for options in ((), ("--last", "9")):
            command = self.start("history", "--follow", *options)
            self.line(command)
            # With --last, the events come before the warning, and the connection after it.
            self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 1)
            self.assertIn("900 events of db-4", self.end(command)[1])
            self.daemon.wait_for_stats(lambda stats: stats["connected_clients"] == 0)

    def test_a_history_on_the_websocket_ends_with_its_losses(self) -> None:
        self.lose_events(900)
        with self.daemon.watch() as ws:
            ws.send(json.dumps({"type": "history", "from_ms": 0, "to_ms": 2**50}))
            while (message := hear(ws))["type"] != "history_end":
                pass
        self.assertEqual([(loss["node"], loss["events"]) for loss in message["lost"]], [(4, 900)])

    def test_tail_names_a_new_loss_even_if_no_event_passes_its_filter(self) -> None:
        self.patch(followed_losses, "INTERVAL_S", 0.1)
        self.patch(followed_losses, "_SETTLE_MS", 500)
        messages = io.StringIO()

        async def follow() -> None:
            only_raft = FilterOptions(nodes=[], types=["Raft"], shards=[])
            printing = asyncio.create_task(tail.print_stream(CommonOptions(url=self.url), Subscription(), only_raft))
            await asyncio.to_thread(self.daemon.wait_for_stats, lambda stats: stats["connected_clients"] == 1)
            self.lose_events(900)
            await asyncio.to_thread(self.daemon.wait_until, lambda: "900 events of" in messages.getvalue())
            printing.cancel()

        with redirect_stderr(messages):
            asyncio.run(asyncio.wait_for(follow(), TIMEOUT_S))
        self.assertEqual(messages.getvalue().count("900 events of"), 1)


class ScriptedTests(VizctlCase):
    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def test_tail_goes_on_without_the_coverage_and_says_so_once(self) -> None:
        self.patch(followed_losses, "INTERVAL_S", 0.01)
        self.patch(followed_losses, "_SETTLE_MS", -2_000)
        event = event_json("Swim.Alive", node=1) | {"ts": 1_000, "node": 1}
        batch = {"type": "batch", "data": {"window_start": 1, "window_end": 2, "events": [event], "summary": {}}}
        for status, is_json, nodes in (403, False, ["1"]), (301, False, []), (404, True, []):

            def wait_for_requests(_: object) -> None:
                wait_until(lambda: "".join(daemon.targets).count("/api/coverage") > 4)  # noqa: B023

            steps = [
                {"type": "connected", "version": ""},
                wait_for_requests,
                batch,
                {"type": "error", "message": "end"},
            ]
            daemon = ScriptedDaemon(self, steps, coverage=[status])
            options = CommonOptions(url=daemon.url, is_json=is_json)
            with redirect_stdout(io.StringIO()) as output, redirect_stderr(io.StringIO()) as messages:
                printing = tail.print_stream(options, Subscription(), FilterOptions(nodes, types=[], shards=[]))
                self.assertRaisesRegex(DaemonError, ": end$", asyncio.run, printing)
            self.assertIn("alive", output.getvalue().lower())
            [warning] = messages.getvalue().splitlines()
            self.assertRegex(warning, f"cannot report lost events.* status {status}")

    def test_a_resumed_history_has_the_losses_of_its_whole_range(self) -> None:
        batch = {"window_start": 1_000, "window_end": 1_050, "events": [], "summary": {}}
        totals: dict[str, Any] = {"total_events": 0, "next_from": None, "log_from_ms": 0}
        lost = [{"node": 4, "events": 900, "from_ms": 0, "to_ms": 1_000}]
        daemon = ScriptedDaemon(self, history=[[batch], totals, totals | {"lost": lost}])
        done = self.vizctl("--url", daemon.url, "history", "--from", "500", "--to", "9000", "--json")
        self.assertEqual(json.loads(done.stdout)["lost"], lost)
        self.assertIn("from=500&to=9000", daemon.targets[-1])

    def test_findings_says_that_the_daemon_has_reached_a_limit(self) -> None:
        answer = {"findings": [], "no_data": [], "truncated": True}
        daemon = ScriptedDaemon(self, insight=[answer], state=[{"at": 4}], stats=[{"retention_ms": 4}])
        self.assertIn("findings may be missing", self.vizctl("--url", daemon.url, "findings", "--json").stderr)

    def test_a_range_that_the_archive_knows_needs_no_warning(self) -> None:
        outside = {"from_ms": 1, "to_ms": 2, "stored_from_ms": 3, "stored_to_ms": 4}
        answer = {"incidents": [], "outside": outside, "unrecorded": []}
        daemon = ScriptedDaemon(self, incidents=[answer], state=[{"at": 4}])
        self.assertNotIn("warning", self.vizctl("--url", daemon.url, "incidents", "--from", "1", "--to", "2").stderr)
