"""What the daemon says about real servers that were watched from outside."""

from itertools import pairwise

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.score import true_writes
from tests.support.watch.recordings import NAMES, PAIRS, WatchedRecording, played
from vizd.state.timeline.readings import StorageReading
from vizd.watch.node_number import node_number


def _outages(recording: WatchedRecording, shard: int) -> list[list[int]]:
    """Return the spans in which a client could not write to a shard."""
    spans: list[list[int]] = []
    for line in recording.truth:
        if line["node"] == f"shard{shard}" and line["body"] == "fails":
            spans.append([line["t_ms"], 2**53])
        elif line["node"] == f"shard{shard}" and spans:
            spans[-1][1] = line["t_ms"]
    return spans


def _failing_spans(recording: WatchedRecording) -> list[list[int]]:
    """Return the spans in which writes of the client failed, with pauses of at most 2 s."""
    shards = {int(each["node"].removeprefix("shard")) for each in recording.truth if each["source"] == "writes"}
    joined: list[list[int]] = []
    for begin_ms, end_ms in sorted(span for shard in shards for span in _outages(recording, shard)):
        if joined and begin_ms - joined[-1][1] <= 2_000:
            joined[-1][1] = max(joined[-1][1], end_ms)
        else:
            joined.append([begin_ms, end_ms])
    return joined


def _watched_since_ms(recording: WatchedRecording) -> int:
    return next((each["t_ms"] for each in recording.truth if each["body"].startswith("daemon started")), 0)


def _sentences(name: str, second: int) -> str:
    summary = played(name).samples[second].summary
    return f"{summary.title} {summary.rest}"


class RecordingTests(SynchronousTestCase):
    def test_there_are_twenty_recordings(self) -> None:
        self.assertEqual(len(NAMES), 20)

    def test_writes_never_fail_for_20_s_without_a_critical_summary(self) -> None:
        for name in sorted(set(NAMES) - set(PAIRS)):
            recording = played(name)
            for begin_ms, end_ms in _failing_spans(recording):
                due_ms = max(begin_ms, _watched_since_ms(recording)) + 20_000
                late = [each for each in recording.samples if due_ms <= each.at_ms <= end_ms]
                self.assertEqual([each.at_ms for each in late if each.summary.severity != "critical"], [], name)
                self.assertEqual([each.at_ms for each in late if "ll shards take" in each.summary.rest], [], name)

    def test_a_stretch_in_which_nodes_run_and_writes_succeed_has_no_problem(self) -> None:
        for name, from_s, to_s in (
            ("1024-shards", 0, 51),
            ("healthy-cas-at-followers", 0, 95),
            ("healthy-idempotent-repeats", 0, 100),
            ("one-node", 0, 40),
            ("repaired-all-die", 0, 29),
            ("repaired-client-uses-one-node", 0, 8),
            ("repaired-cluster", 0, 16),
            ("repaired-cluster", 29, 61),
            ("repaired-cluster", 116, 124),
            ("repaired-followers-restart", 0, 50),
            ("single-cannot-open-shards", 0, 21),
            ("single-dies", 0, 69),
            ("single-dies", 174, 217),
            ("single-disk-full", 0, 24),
        ):
            samples = played(name).samples[from_s:to_s]
            self.assertEqual([each.at_ms for each in samples if each.summary.severity], [], name)

    def test_nodes_whose_ports_stay_closed_are_dead_without_swim(self) -> None:
        for name, second, title in (
            ("single-dies", 80, "Node 0 died."),
            ("repaired-all-die", 40, "Nodes 0, 1 and 2 died."),
            ("repaired-down-at-start", 80, "Nodes 1 and 2 died."),
        ):
            self.assertEqual(_sentences(name, second), f"{title} 4 shards take no writes.")

    def test_a_new_watcher_reports_no_address_of_a_known_node(self) -> None:
        for name in ("single-dies", "repaired-down-at-start"):
            self.assertNotIn("watch-failing", {finding.rule for finding, _ in played(name).told})

    def test_a_restarted_node_is_no_replica_of_the_shards_that_it_has_not_opened(self) -> None:
        recording = played("repaired-followers-restart")
        for shard in (2, 3):
            status = recording.folds.cluster.statuses.shards[shard]
            self.assertEqual((status.replicas, status.at_risk), ((node_number("node2"),), True))
            self.assertIn("nodes 0 and 1, which have restarted and not opened it again", status.writes_detail)
        self.assertIn('Run "vizctl open-shards" for nodes 0 and 1', recording.samples[-1].advice[0])

    def test_the_summary_says_how_writes_fail(self) -> None:
        refused = 'are answered with "not leader", and no other node serves them.'
        for name, text in (
            ("repaired-followers-restart", "Shards 2 and 3 probably take no writes."),
            ("single-disk-full", "Writes fail on node 0. At least 40 % of them end with an error."),
            ("single-cannot-open-shards", f"Writes fail on node 0. At least 70 % of them {refused}"),
            ("repaired-client-uses-one-node", f"Writes fail on node 0. At least 90 % of them {refused}"),
        ):
            self.assertIn(text, _sentences(name, -1))

    def test_many_reads_do_not_hide_failing_writes_and_the_sentences_are_steady(self) -> None:
        recording = played("single-disk-full")
        [incident] = recording.incidents.between(None, None)
        self.assertNotIn("succeed again", " ".join(each.text for each in incident.steps))
        sentences = [_sentences("single-disk-full", second) for second in range(40, 144)]
        self.assertLessEqual(sum(one != other for one, other in pairwise(sentences)), 4)

    def test_the_advice_for_three_nodes_as_shipped_names_the_cause_and_no_votes(self) -> None:
        advice = played("three-nodes").samples[33].advice
        self.assertIn("addresses it as node0-shard0", advice[0])
        self.assertNotIn("votes", " ".join(advice))

    def test_three_nodes_as_shipped_are_one_critical_incident_without_leaders(self) -> None:
        recording = played("three-nodes")
        [incident] = recording.incidents.between(None, None)
        self.assertEqual((incident.severity, incident.title), ("critical", "No shard has a leader."))
        self.assertNotIn("yes", {writes for each in recording.samples for writes in each.writes.values()})

    def test_a_node_that_swim_keeps_as_failed_after_its_restart_is_up(self) -> None:
        samples = played("three-nodes").samples
        dead = [each.at_ms // 1_000 for each in samples if node_number("node3") in each.dead]
        self.assertEqual(dead, [*range(73, 92), *range(113, 158)])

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
            # The counters do not show for which shard writes still hang, until some seconds after the last one.
            last_outage_s = _failing_spans(recording)[-1][0] // 1_000
            recovered_s = _failing_spans(recording)[-1][1] // 1_000 + 8
            clear = [*pairs[:last_outage_s], *pairs[recovered_s:]]
            self.assertLess(clear.count(("yes", "unknown")), 3, shard)  # During a change of the leader.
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
        statuses = recording.folds.cluster.history.at(recording.start_ms + 45_000)
        shards = [each for each in statuses if each.key[0] == "shard"]
        self.assertEqual((len(shards), {each.writes for each in shards}), (1_024, {"yes"}))
        self.assertEqual(sorted(each.shard for each in shards if each.term is not None), list(range(10)))
