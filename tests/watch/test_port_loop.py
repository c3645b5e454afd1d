"""How often a port is asked, and when its silence is a trouble. ``tests/system`` has the tests with nodes."""

import asyncio

from twisted.trial.unittest import SynchronousTestCase

from tests.support.stepped_loop import SteppedLoop, run_stepped
from vizd.client.publisher import Publisher
from vizd.watch.answers import WrongAnswer
from vizd.watch.port_loop import PortLoop, pause_s
from vizd.watch.trouble import TroubleReporter


class PauseTests(SynchronousTestCase):
    def test_a_node_is_asked_once_a_second_and_a_slow_one_less_often(self) -> None:
        self.assertEqual([took_s + pause_s(took_s) for took_s in (0, 0.125, 0.5, 1, 9)], [1, 1, 2, 4, 14])


class PausedWatcherTests(SynchronousTestCase):
    def count_troubles(self, steps_s: list[int]) -> int:
        """Ask a node that does not end its answer within 10 s, let time pass in these steps, and count the reports."""
        stream = Publisher("127.0.0.1:1", 1, "watcher")  # It is never started.

        async def ask() -> bool:
            await asyncio.sleep(10)
            raise WrongAnswer("does not end its answer")

        async def watch(loop: SteppedLoop) -> int:
            port = PortLoop(
                TroubleReporter(stream),
                wait=lambda: asyncio.sleep(0),
                ask=ask,
                shown_address=lambda: "db-1:8080",
                reports_trouble=lambda: True,
            )
            asking = asyncio.create_task(port.run())
            for step_s in [0, *steps_s]:
                await loop.advance(step_s)
            asking.cancel()
            return stream.stats.events.emitted

        return run_stepped(watch)

    def test_a_timeout_is_a_trouble(self) -> None:
        self.assertEqual(self.count_troubles([1] * 10), 1)

    def test_a_timeout_during_a_pause_of_the_watcher_is_none(self) -> None:
        self.assertEqual(self.count_troubles([60]), 0)
