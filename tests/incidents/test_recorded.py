"""The incidents in recordings of real nodes are the problems that occurred, and no others.

``tests/insight/test_recorded.py`` reads the recordings, and describes them.
"""

from twisted.trial.unittest import SynchronousTestCase

from tests.insight import test_recorded
from vizd.incident_file.reader import IncidentReader
from vizd.incidents.incident import Incident


class RecordedTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.recordings: list[test_recorded.Recording] = []

        class Kept(test_recorded.Recording):
            def __init__(kept, names: dict[int, str]) -> None:
                super().__init__(names)
                self.recordings.append(kept)

        self.patch(test_recorded, "Recording", Kept)

    def incidents(self) -> dict[str, Incident]:
        """Return the incidents of the recording by title."""
        [recording] = self.recordings
        return {incident.title: incident for incident in recording.folds.incidents.between(None, None)}

    def test_three_nodes_of_which_two_are_killed_on_a_busy_machine(self) -> None:
        test_recorded.ThreeNodesTests("setUp").setUp()
        incidents = self.incidents()
        self.assertEqual(
            {title: incident.cause for title, incident in incidents.items()},
            {
                "Shards 0 and 1 have had repeated elections.": "election-storm", "Node 2 died.": "node-dead",
                "fsync was slow on node 0.": "fsync-slow",
                "Fsyncs have stopped on node 0.": "fsync-stopped",
            },
        )  # fmt: skip
        with (test_recorded.REAL / "three-nodes.viz").open("rb") as file:
            [coverage] = (item for kind, item in IncidentReader(file).items() if kind == "coverage")
        away = {node["name"]: node["disconnected"][-1] for node in coverage["nodes"] if node["disconnected"]}
        # Node 1 has no fsyncs after its restart, like node 0 ten seconds later. So both are in one incident.
        for title, name in (("Fsyncs have stopped on node 0.", "node1"), ("Node 2 died.", "node2")):
            steps_ms = [step.at_ms for step in incidents[title].steps if step.text.startswith("Node")]
            self.assertLess(abs(steps_ms[0] - away[name]["from_ms"]), 1_000, title)
            self.assertLess(abs(steps_ms[-1] - away[name]["to_ms"]), 1_000, title)

    def test_two_killed_nodes(self) -> None:
        test_recorded.KilledNodesTests("test_only_the_killed_nodes_are_found").debug()
        self.assertEqual(set(self.incidents()), {"Node 1 died.", "Node 2 died.", "Shard 0 had no leader."})
        self.assertEqual(self.recordings[0].folds.incidents.summary().title[:18], "All 3 nodes are up")
