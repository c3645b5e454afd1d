"""What the daemon says about recordings of real clusters is true. ``tests/real/README.md`` describes them."""

import re
from collections import Counter
from collections.abc import Callable, Iterable
from itertools import groupby, pairwise

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.recordings import NAMES, Recording, played
from tests.support.sim.score import SAMPLE_MS, known_share, true_writes
from tests.support.web.served_log import serve_file, serve_log

PARTITION = "The cluster was partitioned: nodes 1 and 2 could not reach nodes 3, 4 and 5."
ISOLATED = "The cluster was partitioned: node 2 could not reach nodes 1, 3, 4 and 5."
ALL_RESTARTED = "Nodes 1, 2, 3, 4 and 5 restarted."
TITLES = {
    "norikv/all-restart": ["Nodes 1, 2 and 3 restarted."],
    "norikv/pause-then-two-killed": ["Nodes 1 and 2 died.", "Node 1 did not answer for 10 s."],
    "norikv/killed-twice": ["Node 1 disconnected.", "Node 1 died."],
    "norikv/never-elects": ["No shard has a leader."],
    "norikv/pause": ["Node 1 did not answer for 10 s."],
    "norikv/rolling-restart": ["Nodes 1, 2 and 3 restarted in turn."],
    "norikv/two-killed": ["Nodes 1 and 3 died."],
    "raft/all-exit": [ALL_RESTARTED],
    "raft/hung-disks": ["Fsyncs had stopped on nodes 2 and 3."],
    "raft/isolated": [ISOLATED],
    "raft/isolated+plain": [ISOLATED],
    "raft/isolated-then-killed": ["Node 2 died."],
    "raft/kill": ["Node 2 died."],
    "raft/no-line-to-daemon": ["Node 2 sent no data for 29 s."],
    "raft/one-way": [ISOLATED],
    "raft/partition": [PARTITION],
    "raft/partition-of-sites": [PARTITION],
    "raft/pause": ["Node 2 did not answer for 15 s."],
    "raft/replace-dead": ["Node 2 died."],
    "raft/replace-planned": ["Node 3 died."],
    "raft/rolling-unplanned": ["Nodes 1, 2, 3, 4 and 5 restarted in turn."],
    "raft/slow-disk": ["fsync was slow on node 2."],
    "raft/two-killed": ["Nodes 2 and 3 died."],
    "raft/two-killed+plain": ["Nodes 2 and 3 died."],
    "raft/two-left+plain": ["Nodes 2 and 3 left."],
}
"""The titles of the incidents at the end. The other recordings of ``raft/`` and ``norikv/`` have none."""
CRITICAL_TITLES = {
    "busy/all-frozen": ["Node 2 did not answer; nodes 1, 3, 4 and 5 sent no data."],
    "busy/all-killed": [ALL_RESTARTED],
    "busy/crash-in-rolling": ["Node 3 died; node 2 left."],
    "busy/crash-loop": ["Node 3 is in a restart loop."],
    "busy/each-alone": ["The cluster was partitioned: nodes 1, 2, 3, 4 and 5 could not reach each other."],
    "busy/two-crash-loops": ["Nodes 3 and 4 are in a restart loop."],
    "busy/two-frozen": ["Nodes 2 and 3 did not answer."],
    "doubt/all-disks-hang": ["11 shards probably took no writes."],
    "random/1": ["Nodes 1 and 2 did not answer."],
    "random/2": ["Nodes 3 and 4 died; nodes 1 and 5 did not answer; fsyncs had stopped on node 2."],
    "random/3": [
        "Nodes 2, 4 and 5 died; the cluster was partitioned: nodes 1 and 5 could not reach nodes 2, 3 and 4;"
        " fsyncs had stopped on node 3."
    ],
    "random/4": ["Fsyncs had stopped on nodes 1, 3 and 4.", "Nodes 1 and 3 died; node 5 did not answer."],
    "probed/hot-shard-disks-hang": ["The disks of nodes 1, 2 and 3 hung."],
    "probed/shared-storage-hangs": ["The disks of nodes 1, 2, 3, 4 and 5 hung."],
    "probed/sparse-disks-hang": ["The disks of nodes 2 and 3 hung."],
    "traffic/idle-two-killed": ["Nodes 2 and 3 died."],
    "traffic/night-202": ["The cluster was partitioned: nodes 1 and 3 could not reach nodes 2 and 4; node 5 left."],
    "traffic/night-204": ["The cluster was partitioned into 3 sides: node 3; node 5; nodes 1, 2 and 4."],
    "traffic/night-208": ["Node 3 died."],
    "traffic/random-302": [
        "Node 3 did not answer; the cluster was partitioned: node 4 could not reach nodes 1, 2, 3 and 5;"
        " node 1 sent no data; nodes 2 and 5 restarted."
    ],
}
"""The titles of the critical incidents of the remaining recordings. Their warnings depend on a busy host."""
WITHOUT_FAULT = ("norikv/healthy", "raft/cold-start", "raft/cold-start+plain", "raft/all-leave", "raft/rolling-planned")
DECIDABLE = [name for name in NAMES if not name.startswith("doubt/")]
"""The recordings without the cases that no daemon can tell apart."""
STEADY = [name for name in DECIDABLE if not name.startswith(("traffic/", "probed/"))]
"""Those in which each shard has writes all the time."""
TRAFFIC = [name for name in NAMES if name.startswith("traffic/")]
START_DELAY_MS = 1_000
"""Advice may ask to start a node that has already run for this time, because the node has not connected yet."""
CATCHING_UP_MS = 14_000
"""This long after the start of a node, the shards that needed it must take writes again."""


def total_counts(names: Iterable[str]) -> Counter[tuple[str, str]]:
    """Return the samples of shards in these recordings, by the truth and by the verdict."""
    return sum((played(name).score.counts for name in names), Counter())


def summary_at(name: str, at_s: int) -> str:
    """Return the first two sentences of the summary at one instant of a recording."""
    summary = next(sample.summary for sample in played(name).samples if sample.at_ms == at_s * 1_000)
    return f"{summary.title} {summary.rest}"


def open_effects(name: str) -> list[str]:
    """Return the effects of the incidents that are open at the end of a recording."""
    return [effect.text for incident in played(name).incidents.open_incidents() for effect in incident.effects]


class RecordingTests(SynchronousTestCase):
    def check(self, name: str) -> None:
        """Check the verdicts and the incidents of a recording, and that its export gives the same answers."""
        recording = played(name)
        incidents = recording.incidents.between(None, None)
        if name in DECIDABLE:
            self.assertEqual(recording.score.errors, [])
        if recording.truth["incidents"]:
            least, most = recording.truth["incidents"]
            titles = [incident.title for incident in incidents]
            self.assertTrue(least <= len(titles) <= most, titles)
            self.assertEqual(titles, TITLES.get(name, []))
        else:
            titles = [incident.title for incident in incidents if incident.severity == "critical"]
            self.assertEqual(titles, CRITICAL_TITLES.get(name, []))
        self.assertTrue(all(1 <= len(incident.advice) <= 3 for incident in incidents))
        daemon = serve_log(recording.log, recording.folds)
        opened = serve_file(daemon.get("/api/export").body)
        for target in ("/api/incidents", "/api/insight", "/api/cluster?from=0"):
            self.assertEqual(opened.json(target), daemon.json(target), f"{target} of the opened export")

    def test_the_advice_starts_only_nodes_that_were_stopped_and_one_is_enough_if_it_says_so(self) -> None:
        # In the recording that is left out, the second node starts before the first one has caught up.
        names = [name for name in NAMES if played(name).truth["incidents"] and name != "norikv/pause-then-two-killed"]
        for name in names:
            recording = played(name)
            advice = [(sample.at_ms, text) for sample in recording.samples for text in sample.advice]
            start_advice = [(at_ms, text) for at_ms, text in advice if text.startswith("Start")]
            for at_ms, text in start_advice:
                self.check_start_advice(recording, at_ms, text, where=f"{name} at {at_ms} ms: {text}")
            says_enough = any("is enough" in text for _, text in start_advice)
            self.assertEqual(says_enough, "/two-" in name, name)
            # ``running`` omits frozen processes, so the check above would accept advice to start one.
            if "pause" in name:
                self.assertEqual(start_advice, [], name)

    def check_start_advice(self, recording: Recording, at_ms: int, text: str, where: str) -> None:
        """Check that the nodes which an advice names do not run, and that writes return if it says so."""
        nodes_by_label = {status.label: node for node, status in recording.folds.cluster.statuses.nodes.items()}
        first_sentence = text.partition(".")[0]
        later_starts_ms = []
        for number in re.findall(r"\d+", first_sentence):
            node = nodes_by_label[f"node {number}"]
            for start_ms, end_ms in recording.truth["running"][str(node)]:
                if at_ms <= start_ms + START_DELAY_MS:
                    later_starts_ms.append(start_ms)
                else:
                    self.assertGreaterEqual(at_ms, end_ms, where)
        if "is enough" in text:
            caught_up_ms = min(later_starts_ms) + CATCHING_UP_MS
            writes = {true_writes(outages, caught_up_ms) for outages in recording.truth["no_writes"].values()}
            self.assertEqual(writes, {"yes"}, where)

    def test_the_daemon_knows_most_of_the_time_whether_a_shard_takes_writes(self) -> None:
        self.assertEqual(len(STEADY), 43)
        self.assertGreaterEqual(known_share(total_counts(STEADY), "yes"), 0.95)
        # The other recordings have failures that leave no proof.
        provable = [name for name in NAMES if name.startswith(("raft/", "norikv/")) and name != "norikv/all-restart"]
        self.assertGreaterEqual(known_share(total_counts(provable), "no"), 0.80)

    def test_a_shard_without_writes_is_known_to_be_so_or_at_risk_and_others_seldom_are(self) -> None:
        counts = total_counts(STEADY)
        at_risk = sum((played(name).score.at_risk_counts for name in STEADY), Counter[str]())
        without_writes = sum(count for (true, _), count in counts.items() if true == "no")
        self.assertGreater((counts["no", "no"] + at_risk["no"]) / without_writes, 0.97)
        self.assertLess(at_risk["yes"] / counts["yes", "yes"], 0.01)

    def test_no_message_is_sent_without_a_fault(self) -> None:
        for name in (*WITHOUT_FAULT, "raft/rolling-unplanned", "norikv/rolling-restart", "raft/no-line-to-daemon"):
            self.assertEqual(played(name).messages.received, [], name)

    def test_changing_traffic_is_seldom_a_risk_and_never_blames_a_healthy_disk(self) -> None:
        with_writes = sum(count for (true, _), count in total_counts(TRAFFIC).items() if true == "yes")
        self.assertLess(sum(played(name).score.at_risk_counts["yes"] for name in TRAFFIC) / with_writes, 0.01)
        for recording in map(played, TRAFFIC):
            about_disks = [text for _, text in recording.said() if "hang" in text or "Fsyncs" in text]
            has_hanging_disk = any("hangs" in step["what"] for step in recording.truth["timeline"])
            self.assertEqual(bool(about_disks), has_hanging_disk, about_disks)
            self.assertEqual(not recording.messages.received, recording.truth["harmless"])

    def test_an_idle_cluster_recovers_within_seconds(self) -> None:
        self.assertRegex(summary_at("traffic/idle-two-killed", 136), "^All 5 nodes are up, all 12 shards")

    def test_disks_with_a_probe_page_once_within_15_s(self) -> None:
        for name in ("hot-shard-disks-hang", "shared-storage-hangs", "sparse-disks-hang"):
            recording = played(f"probed/{name}")
            hang_ms = next(step["t_ms"] for step in recording.truth["timeline"] if "hangs" in step["what"])
            [alarm_ms] = recording.messages.alarms_ms
            self.assertTrue(0 < alarm_ms - hang_ms < 15_000, name)
            self.assertRegex(recording.messages.received[0][1].title, "The disks of nodes .* hang", name)

    def test_one_failure_pages_once(self) -> None:
        for name in ("raft/hung-disks", "traffic/night-204"):
            self.assertEqual(len(played(name).messages.alarms_ms), 1, name)

    def test_leaders_that_ignore_elections_show_hanging_disks_without_a_probe(self) -> None:
        self.assertEqual(summary_at("doubt/all-disks-hang", 40), "11 shards probably take no writes. ")
        self.assertEqual(len(played("doubt/all-disks-hang").messages.alarms_ms), 1)

    def test_what_cannot_be_decided_is_not_claimed_and_wakes_nobody(self) -> None:
        self.assertEqual(summary_at("doubt/half-a-start", 40), "Both nodes are up, all 5 known shards take writes. ")
        self.assertEqual(played("doubt/half-a-start").messages.received, [])

    def test_doubt_says_in_which_direction_it_points(self) -> None:
        self.assertEqual(
            summary_at("busy/two-frozen", 40),
            "Nodes 2 and 3 do not answer. They are down, frozen or cut off. 6 shards probably take no writes.",
        )
        self.assertEqual(
            summary_at("raft/no-line-to-daemon", 35),
            "Node 2 disconnected. No node reports it missing. It is not known whether 4 shards take writes.",
        )

    def test_a_killed_node_that_swim_does_not_probe_any_more_is_not_said_to_be_reached(self) -> None:
        self.assertEqual(
            summary_at("norikv/killed-twice", 110), "Node 1 disconnected. It has not come back. All shards take writes."
        )

    def test_a_headline_about_a_measurement_stays_until_it_can_have_been_read(self) -> None:
        busy_names = [name for name in NAMES if name.startswith("busy/")]
        for name in busy_names:
            titles = [sample.summary.title for sample in played(name).samples]
            runs = [(title, len(list(run))) for title, run in groupby(titles)]
            for (title, count), (following, _) in pairwise(runs):
                if title.startswith("fsync ") and following.startswith(("fsync ", "All 5 nodes are up, all")):
                    self.assertGreaterEqual(count * SAMPLE_MS, 3_500, (name, title, following))

    def test_the_summary_leads_with_the_nodes_and_the_shards_without_writes(self) -> None:
        self.assertEqual(summary_at("raft/two-killed", 40), "Nodes 2 and 3 died. 6 shards take no writes.")
        self.assertEqual(summary_at("raft/two-left+plain", 40), "Nodes 2 and 3 have left. 6 shards take no writes.")
        self.assertEqual(summary_at("norikv/two-killed", 70), "Node 3 died. All shards take writes.")

    def test_an_ended_outage_keeps_its_impact(self) -> None:
        recording = played("raft/two-killed")
        [incident] = recording.incidents.between(None, None)
        outages = [outage for outages in recording.truth["no_writes"].values() for outage in outages]
        longest_ms = max(end_ms - start_ms for start_ms, end_ms in outages)
        self.assertEqual(incident.impact.shards, 6)
        self.assertLess(abs(incident.impact.no_writes_ms - longest_ms), 2_000)

    def test_a_frozen_node_has_a_step_about_its_shards(self) -> None:
        [incident] = played("raft/pause").incidents.between(None, None)
        self.assertIn("Shards 1, 6 and 11 elected a new leader: node 3.", [step.text for step in incident.steps])

    def test_replicas_are_those_of_now(self) -> None:
        self.assertEqual(open_effects("raft/replace-dead"), [])
        self.assertEqual(
            open_effects("raft/replace-planned"),
            ["8 shards have 2 of 3 replicas. If one more fails, they stop taking writes."],
        )

    def test_an_earlier_instant_has_the_answer_of_that_time(self) -> None:
        for name in ("raft/two-killed", "raft/partition-of-sites", "norikv/pause"):
            recording = played(name)
            # The instant lies between two samples, so it is known only if both say the same.
            for sample, after in zip(recording.samples, recording.samples[3:], strict=False):
                if (sample.summary.title, sample.summary.rest) == (after.summary.title, after.summary.rest):
                    then = recording.incidents.summary(recording.start_ms + sample.at_ms + 1_000)
                    self.assertEqual((then.title, then.rest), (sample.summary.title, sample.summary.rest), sample.at_ms)


def _test_of(name: str) -> Callable[[RecordingTests], None]:
    """Return a test method for one recording, so that each recording passes or fails by itself."""
    return lambda self: self.check(name)


for _name in NAMES:
    setattr(RecordingTests, "test_" + _name.translate(str.maketrans("/-+", "___")), _test_of(_name))
