"""Tests of the requests that ``vizctl top`` repeats beside its live stream."""

import asyncio
import io
import socket
from collections.abc import Awaitable, Callable

from rich.console import Console
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.scripted_daemon import Answer, ScriptedDaemon
from vizd.cli.options import CommonOptions
from vizd.cli.top import run
from vizd.cli.top.sections import connection_line
from vizd.cli.top.verdict import Verdict, verdict_of
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Connected, Summary


class PollingTests(SynchronousTestCase):
    def prepare(self, **answers: list[Answer]) -> None:
        """Create a connected ``top`` for a server with these answers."""
        daemon = ScriptedDaemon(self, **answers)
        self.options = CommonOptions(url=daemon.url)
        self.top = run.Top(self.options, Console(file=io.StringIO()), is_live=False)
        self.top.model.process_message(Connected(version=""), 0)

    def poll(self, read: Callable[[Api], Awaitable[None]]) -> str:
        """Make one request, and return the line of the screen that says whether it is current."""

        async def request() -> None:
            async with self.options.api() as api:
                await self.top.poll(api, read)

        asyncio.run(request())
        return connection_line(self.top.model, now_ms=0, url="", is_paused=False).plain

    def test_a_failed_request_is_shown_until_one_of_its_kind_succeeds(self) -> None:
        self.prepare(cluster=[503, 401, b"<html>Sign in</html>", {"change": 1, "statuses": []}])
        for reason in ("status 503", "status 401", "not JSON"):
            self.assertRegex(self.poll(self.top.read_statuses), f"^partly outdated: .*{reason}")
        self.assertRegex(self.poll(self.top.read_coverage), "^partly outdated")
        self.assertRegex(self.poll(self.top.read_statuses), "^live")

    def verdict_after_a_hang(self, severity: str | None, title: str) -> Verdict:
        """Show a summary, and request the statuses from a port that answers nothing."""
        self.prepare(cluster=[{"change": 1, "statuses": []}])
        counts = {"nodes": {"total": 3, "up": 3}, "shards": {"total": 1, "led": 1, "with_writes": 1}}
        self.top.model.process_message(Summary(severity=severity, title=title, rest="", also="", short="", **counts), 0)
        _, port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()

        async def request() -> None:
            async with Api(f"http://127.0.0.1:{port}", timeout_s=0.05) as api:
                await self.top.poll(api, self.top.read_statuses)

        asyncio.run(request())
        return verdict_of(self.top.model)

    def test_a_healthy_cluster_is_unknown_while_its_daemon_hangs(self) -> None:
        severity, text = self.verdict_after_a_hang(None, "All 3 nodes are up.")
        self.assertEqual(severity, "unknown")
        self.assertRegex(text, "^No current data: .*: timeout$")
        self.poll(self.top.read_statuses)
        self.assertEqual(verdict_of(self.top.model), ("well", "All 3 nodes are up."))

    def test_a_known_problem_stays_visible_while_the_daemon_hangs(self) -> None:
        self.assertEqual(self.verdict_after_a_hang("critical", "A disk is full."), ("critical", "A disk is full."))

    def test_a_path_that_a_proxy_lacks_is_reported(self) -> None:
        self.prepare(timeline=[404])
        self.poll(self.top.read_nodes)
        self.assertRegex(self.top.model.request_error, "/api/timeline refused the request with status 404")

    def test_json_of_another_shape_ends_the_polling(self) -> None:
        self.prepare(coverage=[b"{}"])
        with self.assertRaisesRegex(DaemonError, "not understood"):
            self.poll(self.top.read_nodes)

    def test_a_reconnect_during_a_request_for_changes_loses_no_statuses(self) -> None:
        self.prepare(cluster=[{"change": 1, "statuses": []}])
        model = self.top.model
        model.update_statuses({"change": 1, "statuses": [{"shard": 7, "state": "led", "leader": 1}]})

        async def reconnect_during_request() -> None:
            async with self.options.api() as api:
                asyncio.get_running_loop().call_soon(model.process_message, Connected(version=""), 0)
                await self.top.read_statuses(api)

        asyncio.run(reconnect_during_request())
        self.assertEqual(list(model.shards), [7])
        self.assertIsNone(model.change, "the next request has to ask for all statuses")
