"""Tests of ``FindingsLogger`` in ``vizd.monitoring.announcements``."""

from twisted.logger import capturedLogs, formatEvent
from twisted.trial.unittest import TestCase

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import FoldedCluster
from tests.support.folds.windows import mark
from vizd.monitoring.announcements import FindingsLogger


class FindingsLoggerTests(TestCase):
    def test_each_finding_is_logged_when_it_opens_and_when_it_closes(self) -> None:
        folded = FoldedCluster()
        folded.insight.listen(FindingsLogger())
        with capturedLogs() as lines:
            folded.connect(1, 2, 3)
            folded.disconnect(3)
            folded.happen([window_event("Swim.Suspect", node=3)])
            folded.happen([window_event("Swim.Confirm", node=3)])
            for _ in range(15):
                folded.happen([], mark(2, lost=1), after_ms=200)
            folded.connect(3)
        self.assertEqual(
            [(line["log_level"].name, formatEvent(line)) for line in lines],
            [
                ("warn", "node-suspected: node-3 is suspected."),
                ("critical", "node-dead: node-3 was confirmed dead."),
                ("info", "node-suspected: closed after 0.1 s: node-3 is suspected."),
                ("warn", "node-lossy: node-2 has lost 1 event."),
                ("info", "node-dead: closed after 3.8 s: node-3 was confirmed dead."),
            ],
        )

    def test_the_line_says_if_a_finding_is_not_conclusive(self) -> None:
        folded = FoldedCluster()
        folded.insight.listen(FindingsLogger())
        folded.connect(1)
        with capturedLogs() as lines:
            folded.happen([window_event("Swim.Suspect", node=7)], mark(1, events=1, lost=2))
        self.assertIn("events are missing", str(formatEvent(lines[0])))
