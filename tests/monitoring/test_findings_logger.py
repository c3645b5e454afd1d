"""Tests of ``vizd.monitoring.announcements``."""

from twisted.logger import capturedLogs, formatEvent
from twisted.trial.unittest import TestCase

from tests.insight.watched import Watched
from tests.state.windows import mark
from tests.stream.made import made
from vizd.monitoring.announcements import FindingsLogger


class FindingsLoggerTests(TestCase):
    def test_each_finding_is_logged_when_it_opens_and_when_it_closes(self) -> None:
        watched = Watched()
        watched.insight.listen(FindingsLogger())
        with capturedLogs() as said:
            watched.connect(1, 2, 3)
            watched.disconnect(3)
            watched.happen([made("Swim.Suspect", node=3)])
            watched.happen([made("Swim.Confirm", node=3)])
            for _ in range(15):
                watched.happen([], mark(2, lost=1), after_ms=200)
            watched.connect(3)
        self.assertEqual(
            [(line["log_level"].name, formatEvent(line)) for line in said],
            [
                ("warn", "node-suspected: node-3 is suspected."),
                ("critical", "node-dead: node-3 was confirmed dead."),
                ("info", "node-suspected: closed after 0.1 s: node-3 is suspected."),
                ("warn", "node-lossy: node-2 has lost 1 event."),
                ("info", "node-dead: closed after 3.8 s: node-3 was confirmed dead."),
            ],
        )

    def test_the_line_says_if_a_finding_is_not_conclusive(self) -> None:
        watched = Watched()
        watched.insight.listen(FindingsLogger())
        watched.connect(1)
        with capturedLogs() as said:
            watched.happen([made("Swim.Suspect", node=7)], mark(1, events=1, lost=2))
        self.assertIn("events are missing", str(formatEvent(said[0])))
