"""Tests of ``IncidentsLogger`` in ``vizd.monitoring.announcements``."""

from dataclasses import replace

from twisted.logger import capturedLogs, formatEvent
from twisted.trial.unittest import TestCase

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import FoldedIncidents
from vizd.monitoring.announcements import IncidentsLogger


class IncidentsLoggerTests(TestCase):
    def setUp(self) -> None:
        self.folded = FoldedIncidents()
        self.folded.connect(1, 2, 3)
        self.folded.incidents.listen(IncidentsLogger())

    def lines(self, *kinds: str) -> list[tuple[str, str]]:
        """Return the level and the text of the lines about a node with these Swim events."""
        with capturedLogs() as logged:
            self.folded.disconnect(2)
            for kind in kinds:
                if kind == "Alive":
                    self.folded.connect(2)
                self.folded.happen([window_event(f"Swim.{kind}", node=2)])
                self.folded.wait(4_000)
            self.folded.wait(60_000)
        return [(line["log_level"].name, str(formatEvent(line))) for line in logged]

    def test_an_incident_is_logged_when_it_opens_and_when_it_ends(self) -> None:
        opened, ended = self.lines("Confirm", "Alive")
        incident = self.folded.one()
        self.assertEqual(opened, ("critical", f"{incident.id}: {self.folded.told[0][1].title}"))
        self.assertEqual(ended[0], "info")
        self.assertTrue(ended[1].startswith(f"{incident.id}: ended after 4.1 s: {incident.title}"), ended)

    def test_it_is_logged_again_when_it_becomes_more_severe(self) -> None:
        lines = self.lines("Suspect", "Confirm", "Alive")
        self.assertEqual([level for level, _ in lines], ["warn", "critical", "info"])

    def test_an_incident_that_was_open_at_the_start_is_logged_when_it_ends(self) -> None:
        self.folded.happen([window_event("Swim.Confirm", node=2)])
        again = IncidentsLogger()
        with capturedLogs() as logged:
            for word in ("updated", "updated", "closed"):
                again(self.folded.one(), word)
        self.assertEqual(len(logged), 1)

    def test_an_incident_that_is_a_part_of_another_one_names_it(self) -> None:
        self.folded.happen([window_event("Swim.Confirm", node=2)])
        part = replace(self.folded.one(), part_of="node-dead.node-3.1")
        with capturedLogs() as logged:
            IncidentsLogger()(part, "closed")
        self.assertEqual([formatEvent(line) for line in logged], [f"{part.id}: is a part of node-dead.node-3.1"])
