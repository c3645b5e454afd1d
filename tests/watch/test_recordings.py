"""What the daemon says about real servers that were watched from outside."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.score import true_writes
from tests.support.watch.recordings import NAMES, WatchedRecording, played
from vizd.state.timeline.readings import StorageReading
from vizd.watch.node_number import node_number


def _outages(recording: WatchedRecording, shard: int) -> list[list[int]]:
    """Return the spans in which a client could not write to a shard."""
    spans: list[list[int]] = []
    for line in recording.truth:
        if line["node"] == f"shard{shard}" and line["body"] == "fails":
            spans.append([line["t_ms"], 2**53])
        elif line["node"] == f"shard{shard}":
            spans[-1][1] = line["t_ms"]
    return spans


class RecordingTests(SynchronousTestCase):
    def test_there_are_five_recordings(self) -> None:
        self.assertEqual(NAMES, ["1024-shards", "one-node", "repaired-cluster", "starved-node", "three-nodes"])

    def test_three_nodes_as_shipped_are_one_critical_incident_without_leaders(self) -> None:
        recording = played("three-nodes")
        [incident] = recording.incidents.between(None, None)
        self.assertEqual((incident.severity, incident.title), ("critical", "No shard has a leader."))
        self.assertNotIn("yes", {writes for each in recording.samples for writes in each.writes.values()})

    def test_a_node_that_swim_keeps_as_failed_after_its_restart_is_up(self) -> None:
        samples = played("three-nodes").samples
        dead = [each.at_ms // 1_000 for each in samples if node_number("node3") in each.dead]
        self.assertEqual(dead, [*range(74, 92), *range(113, 158)])

    def test_a_starved_node_is_never_dead_and_keeps_its_process(self) -> None:
        recording = played("starved-node")
        self.assertEqual([each.at_ms for each in recording.samples if each.dead], [])
        self.assertEqual(
            {finding.rule for finding, _ in recording.told} & {"node-silent", "node-dead"}, {"node-silent"}
        )
        self.assertFalse(recording.folds.cluster.members[node_number("node1")].is_restart)

    def test_the_verdicts_about_writes_agree_with_a_client_that_writes(self) -> None:
        recording = played("repaired-cluster")
        for shard in range(6):
            outages = _outages(recording, shard)
            pairs = [(true_writes(outages, each.at_ms), each.writes.get(shard)) for each in recording.samples]
            self.assertEqual({("yes", "no"), ("no", "yes")}.intersection(pairs), set(), shard)
            self.assertLess(pairs.count(("yes", "unknown")), 3, shard)  # During a change of the leader.
            self.assertGreater(pairs.count(("no", "no")), 15, shard)
            self.assertGreater(pairs.count(("yes", "yes")), 45, shard)

    def test_failed_requests_belong_to_the_incident_about_the_lost_majority(self) -> None:
        killed, frozen = played("repaired-cluster").incidents.between(None, None)
        self.assertEqual((killed.title, frozen.title), ("Nodes 1 and 2 died.", "Node 1 did not answer for 12 s."))
        self.assertIn("Requests began to fail on node 3.", [each.text for each in killed.steps])
        self.assertIn("mean request time of node 3: 1 → 645 ms", [each.text for each in frozen.changes])

    def test_the_timeline_has_each_request_that_a_node_has_answered(self) -> None:
        recording, reading = played("one-node"), StorageReading()
        from_s = recording.start_ms // 1_000
        for _, record in recording.folds.timeline.nodes[node_number("node1")].readings.read(from_s, from_s + 56, 1):
            reading.add_packed(record)
        self.assertEqual(reading.requests[1:4], (437 + 25, 0, 0))
        self.assertEqual((reading.bins, reading.pressure), ({}, None))

    def test_each_restart_is_a_new_process_and_a_freeze_is_none(self) -> None:
        self.assertEqual(played("one-node").folds.cluster.members.incarnation(node_number("node1")) & 0xFF, 4)

    def test_only_the_ten_lowest_of_1024_shards_have_terms(self) -> None:
        recording = played("1024-shards")
        statuses = recording.folds.cluster.statuses.at(recording.start_ms + 45_000)
        shards = [each for each in statuses if each.key[0] == "shard"]
        self.assertEqual((len(shards), {each.writes for each in shards}), (1_024, {"yes"}))
        self.assertEqual(sorted(each.shard for each in shards if each.term is not None), list(range(10)))
