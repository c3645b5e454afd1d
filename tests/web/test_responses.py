"""Tests of ``vizd.web.responses``."""

from typing import Any

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.server import NOT_DONE_YET, Request

from tests.support.web.memory_http import Browser, step
from vizd.web.admission import Admission
from vizd.web.base_endpoint import Endpoint
from vizd.web.responses import PacedResponse
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root
from vizd.web.tcp_progress import INACTIVITY_TIMEOUT_S


class Counting(Endpoint):
    """Writes the numbers below ``END``, one in each reactor iteration."""

    END = 5

    def __init__(self, turns: ReadScheduler) -> None:
        super().__init__(Admission())
        self._turns = turns
        self.written = 0

    def get(self, request: Request) -> int:
        """See ``Endpoint``."""
        Deferred.fromCoroutine(self._write(PacedResponse(request, self._turns)))
        return NOT_DONE_YET

    async def _write(self, paced: PacedResponse) -> None:
        while self.written < self.END:
            await paced.wait_until_ready()
            paced.write(b"%d " % self.written)
            self.written += 1
        paced.finish(b"end")


class PacedResponseTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.turns = ReadScheduler(self.clock)
        self.endpoint = Counting(self.turns)
        root = Root(Admission())
        root.add_endpoint("/", self.endpoint)
        self.browser = Browser(root, self.clock)
        self.browser.ask("/")
        self.producer: Any = self.browser.transport.producer

    def test_one_part_is_written_in_each_iteration(self) -> None:
        for count in range(1, 6):
            step(self.clock)
            self.assertEqual(self.endpoint.written, count)
        self.assertEqual(self.browser.heard().body, b"0 1 2 3 4 end")

    def test_nothing_is_written_while_the_socket_is_full(self) -> None:
        step(self.clock)
        self.producer.pauseProducing()
        step(self.clock)
        written = self.endpoint.written
        for _ in range(5):
            step(self.clock)
        self.assertEqual((self.endpoint.written, self.clock.getDelayedCalls()[1:]), (written, []))
        other: list[None] = []
        self.turns.schedule_read().addCallback(other.append)
        step(self.clock)
        self.assertEqual(other, [None], "others can read meanwhile")
        self.producer.resumeProducing()
        self.clock.advance(0)
        self.assertEqual(self.browser.heard().body, b"0 1 2 3 4 end")

    def test_an_answer_that_is_not_read_for_a_minute_is_aborted(self) -> None:
        step(self.clock)
        for seconds in (50, 70):
            self.producer.pauseProducing()
            for _ in range(seconds):
                self.clock.advance(1)
            self.assertEqual(self.browser.transport.aborted, seconds >= INACTIVITY_TIMEOUT_S)
            self.producer.resumeProducing()

    def test_the_socket_can_be_full_and_drained_in_one_iteration(self) -> None:
        self.producer.pauseProducing()
        self.producer.pauseProducing()
        self.producer.resumeProducing()
        self.producer.resumeProducing()
        self.clock.advance(0)
        self.assertEqual(self.browser.heard().body, b"0 1 2 3 4 end")
