"""The incidents in recordings of real nodes are the problems that occurred, and no others.

``tests/diagnosis/findings/test_recorded.py`` describes the recordings.
"""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.recorded_logs import RecordedLog, killed_nodes, three_nodes
from tests.support.paths import REAL
from vizd.diagnosis.incidents.incident import Incident
from vizd.incident_file.reader import IncidentReader


def incidents_of(recording: RecordedLog) -> dict[str, Incident]:
    """Return the incidents of a recording by title."""
    return {incident.title: incident for incident in recording.folds.incidents.between(None, None)}


class RecordedTests(SynchronousTestCase):
    def test_three_nodes_of_which_two_are_killed_on_a_busy_machine(self) -> None:
        incidents = incidents_of(three_nodes())
        outage = "Fsyncs have stopped on node 0."
        self.assertEqual(
            {title: incident.cause for title, incident in incidents.items()},
            {outage: "fsync-stopped", "Node 2 died.": "node-dead"},
        )
        with (REAL / "three-nodes.viz").open("rb") as file:
            [coverage] = (item for kind, item in IncidentReader(file).items() if kind == "coverage")
        away = {node["name"]: node["disconnected"][-1] for node in coverage["nodes"] if node["disconnected"]}
        # The shards go through 500 terms in two minutes, and begin to do so long before node 2 dies.
        self.assertEqual(incidents[outage].impact.unknown_shards, 2)
        self.assertLess(incidents[outage].from_ms, away["node2"]["from_ms"] - 60_000)
        steps = sorted(
            (step for incident in incidents.values() for step in incident.steps), key=lambda step: step.at_ms
        )
        restart, *steps = steps
        self.assertEqual(restart.text, "Node 1 had restarted 19 s earlier.")
        for name in ("node1", "node2"):
            steps_ms = [step.at_ms for step in steps if step.text.startswith(f"Node {name[-1]}")]
            self.assertLess(abs(steps_ms[0] - away[name]["from_ms"]), 1_000, name)
            self.assertLess(abs(steps_ms[-1] - away[name]["to_ms"]), 1_000, name)

    def test_two_killed_nodes(self) -> None:
        recording = killed_nodes()
        self.assertEqual(set(incidents_of(recording)), {"Node 1 died.", "Node 2 died.", "Shard 0 had no leader."})
        self.assertEqual(recording.folds.incidents.summary().title[:18], "All 3 nodes are up")
