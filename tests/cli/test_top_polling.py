"""Tests of the requests that ``vizctl top`` repeats beside its live stream."""

import asyncio
import io

from rich.console import Console
from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import TIMEOUT_S
from tests.support.web.scripted_daemon import Answer, ScriptedDaemon
from vizd.cli.options import CommonOptions
from vizd.cli.top import run
from vizd.client.errors import DaemonError
from vizd.client.messages import Connected
from vizd.client.subscription import Subscription


class PollingTests(SynchronousTestCase):
    def prepare(self, **answers: list[Answer]) -> None:
        """Create a ``top`` for a server with these answers."""
        daemon = ScriptedDaemon(self, [{"type": "connected", "version": ""}], **answers)
        self.options = CommonOptions(url=daemon.url)
        self.top = run.Top(self.options, Console(file=io.StringIO()), is_live=False)

    def poll_until_error(self) -> DaemonError:
        """Run the stream and the polling loops, and return the error that ends one of them."""

        async def poll() -> None:
            async with self.options.api() as api, self.options.subscriber(Subscription()) as stream:
                coroutines = [self.top.read_stream(stream), *self.top.polling_loops(api)]
                tasks = [asyncio.create_task(each) for each in coroutines]
                try:
                    await asyncio.wait_for(asyncio.gather(*tasks), TIMEOUT_S)
                finally:
                    for task in tasks:
                        task.cancel()
                    await asyncio.wait(tasks)

        return self.assertRaises(DaemonError, asyncio.run, poll())

    def test_a_refused_token_ends_the_polling(self) -> None:
        self.prepare(cluster=[401])
        self.assertEqual(self.poll_until_error().status, 401)

    def test_a_page_of_a_proxy_ends_the_polling(self) -> None:
        self.prepare(cluster=[b"<html>Sign in</html>"])
        self.assertIn("the answer is not JSON", str(self.poll_until_error()))

    def test_a_busy_or_older_daemon_is_asked_again(self) -> None:
        self.patch(run, "POLL_NODES_S", 0)
        self.prepare(timeline=[503, 404, 401])
        self.assertEqual(self.poll_until_error().status, 401)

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
