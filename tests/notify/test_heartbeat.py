"""The heartbeat, in simulated time and with a real server."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.log_lines import logged
from tests.support.notifications import ThreadsClock
from tests.support.web.webhook import SECRET, Webhook
from vizd.notify.heartbeat import Heartbeat


class HeartbeatTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.monitor = Webhook()
        self.addCleanup(self.monitor.close)
        self.clock = ThreadsClock()
        self.problem: str | None = None
        self.lines = self.enterContext(logged())
        url = f"http://127.0.0.1:{self.monitor.port}/{SECRET}?status=up"
        self.heartbeat = Heartbeat(url, lambda: self.problem, self.clock, self.clock.seconds)
        self.addCleanup(self.heartbeat.stopService)

    def texts(self) -> list[str]:
        return [text for _, text in self.lines]

    def test_the_url_is_requested_at_the_start_and_then_each_minute(self) -> None:
        self.heartbeat.startService()
        counts = []
        for seconds in (0, 59, 1, 60):
            self.clock.run(seconds)
            counts.append(len(self.monitor.gets))
        self.assertEqual(counts, [1, 1, 2, 3])
        self.assertEqual(self.monitor.gets[0], f"/{SECRET}?status=up")

    def test_it_is_withheld_while_there_is_a_problem_and_sent_when_that_is_over(self) -> None:
        self.problem = "the disk is full"
        self.heartbeat.startService()
        self.clock.run(150)
        self.assertEqual((self.monitor.gets, self.heartbeat.counts["withheld"]), ([], 3))
        self.assertEqual(self.texts(), ["the heartbeat is withheld: the disk is full"])
        self.problem = None
        self.clock.run(1)
        self.assertEqual(self.heartbeat.counts["sent"], 1)

    def test_a_failure_is_counted_and_logged_without_the_url(self) -> None:
        self.monitor.status = 302
        self.heartbeat.startService()
        self.clock.run(60)
        self.monitor.close()
        self.clock.run(60)
        self.assertEqual(self.heartbeat.counts, {"sent": 0, "failed": 3, "withheld": 0})
        self.assertEqual(
            self.texts(),
            [
                "could not send the heartbeat: it answered with HTTP status 302",
                "could not send the heartbeat: it refused the connection",
            ],
        )
