"""The roll call with watched nodes, in simulated time."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.daemon import SimulatedDaemon
from tests.support.sim.node_process import Stream
from tests.support.sim.stop_questions import SimulatedQuestions
from vizd.events.watchers import STAND_IN
from vizd.wire.vizd_pb2 import Events, Hello, PublishRequest

_NODE = 1


class _WatchingDaemon(SimulatedDaemon):
    """Its only stand-in sends a heartbeat in each tick.

    :ivar polls_ms: when the answered polls begin, also the future ones.
    """

    def __init__(self) -> None:
        super().__init__(tick_ms=250)
        self.polls_ms = [self.now_ms]
        self._stream = Stream()
        self._stream.task = self.loop.create_task(self._stream.converse(self.calls))
        hello = Hello(node=_NODE, node_name="db-1", incarnation=STAND_IN | 1, next_seq=1)
        self._stream.send(PublishRequest(hello=hello).SerializeToString())

    def has_unread(self) -> bool:
        return bool(self._stream.unread)

    def publish(self) -> None:
        polled_ms = max(at_ms for at_ms in self.polls_ms if at_ms < self.now_ms)
        heartbeat = Events(first_seq=1, poll_age_ms=self.now_ms - polled_ms)
        self._stream.send(PublishRequest(events=heartbeat).SerializeToString())


class WatchedTests(SynchronousTestCase):
    def ask(self, poll_after_s: float) -> tuple[bool, float]:
        """Return whether the node is heard if its last poll begins at this time, and the seconds until the answer."""
        daemon = _WatchingDaemon().run(2)
        self.addCleanup(daemon.end)
        asked_ms = daemon.now_ms
        daemon.polls_ms.append(asked_ms + round(1_000 * poll_after_s))
        answers = SimulatedQuestions(daemon).answers()
        return _NODE in answers.heard, (daemon.now_ms - asked_ms) / 1_000

    def test_heartbeats_after_an_earlier_poll_do_not_count_and_the_wait_ends_within_8_s(self) -> None:
        is_heard, seconds = self.ask(poll_after_s=-0.25)
        self.assertFalse(is_heard)
        self.assertLessEqual(seconds, 8)

    def test_the_answer_waits_for_the_next_poll_and_no_longer(self) -> None:
        for poll_after_s, most_s in ((1, 3.25), (6, 7.5)):
            is_heard, seconds = self.ask(poll_after_s)
            self.assertTrue(is_heard)
            self.assertLessEqual(seconds, most_s)
