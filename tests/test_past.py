"""The promise that the past never changes: after later events, after a restart, and in an incident file."""

import random
from typing import Any

import msgspec
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.served_cluster import ServedCluster
from tests.support.search import examples, given
from tests.support.web.served_log import Served
from vizd.diagnosis.findings.finding import FindingStore
from vizd.diagnosis.incidents.history import versions
from vizd.diagnosis.incidents.history.store import IncidentStore
from vizd.diagnosis.verdicts.nodes.reports import Reports
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.folds import Folds, Settings
from vizd.state.codec import KeyframeCodec

QUESTIONS = ("state?types=raft,swim&at", "cluster?to", "incidents?at", "reachability?at", "shards?at")


def answers(served: Served, at_ms: int) -> dict[str, Any]:
    found = {question: served.json(f"/api/{question}={at_ms}") for question in QUESTIONS}
    # It is the number of the newest change, and not of that instant.
    del found["cluster?to"]["change"]
    return found


class PastTests(SynchronousTestCase):
    def assertAnswers(self, served: Served, at_ms: int, expected: dict[str, Any]) -> None:
        found = answers(served, at_ms)
        self.assertEqual([question for question in QUESTIONS if found[question] != expected[question]], [])

    def check(self, shards: int, seed: int) -> ServedCluster:
        dice = random.Random(seed)
        cluster = ServedCluster(shards)
        first_answers = {}
        for _ in range(3):
            at_ms = cluster.fail(dice)
            first_answers[at_ms] = answers(cluster.served(), at_ms)
        file_end_ms = cluster.now_ms
        for _ in range(3):
            cluster.fail(dice)
        for served in (cluster.served(), cluster.restarted(), cluster.exported(file_end_ms)):
            for at_ms, expected in first_answers.items():
                self.assertAnswers(served, at_ms, expected)
        return cluster

    @examples(1)
    @given(st.integers())
    def test_answers_stay_the_same_with_1024_shards(self, seed: int) -> None:
        cluster = self.check(1_024, seed)
        self.assertGreater(cluster.folds.cluster.history.change_count, 10_000)

    @examples(5)
    @given(st.integers())
    def test_answers_stay_the_same_across_many_chunks(self, seed: int) -> None:
        self.patch(StatusHistory, "SEGMENT_CHANGES", 1)
        self.patch(Reports, "CHUNK_REPORTS", 3)
        self.patch(versions, "_CHUNK_BYTES", 1_000)
        self.check(4, seed)

    def test_an_incident_stays_while_the_log_has_an_instant_at_which_it_was_open(self) -> None:
        cluster = ServedCluster(4)
        cluster.fail(random.Random(0))
        cluster.write(60, *cluster.nodes)
        at_ms = cluster.one().to_ms + 20_000
        target = f"/api/incidents?open=true&at={at_ms}"
        expected = cluster.served().json(target)
        self.assertEqual(len(expected["incidents"]), 1)
        self.assertEqual(cluster.exported(cluster.now_ms, from_ms=at_ms - 2_000).json(target), expected)
        cluster.folds.trim(at_ms - 2_000)
        self.assertEqual(cluster.served().json(target), expected)

    def test_a_file_has_an_open_finding_whose_last_event_is_before_its_start(self) -> None:
        cluster = ServedCluster(4)
        for _ in range(6):
            cluster.fail(random.Random(0))
        cluster.write(5, *cluster.nodes)
        to_ms = cluster.now_ms
        expected = {finding.id for finding in cluster.folds.insight.open_findings()}
        self.assertNotEqual(expected, set())
        cluster.wait(120)
        findings = cluster.exported(to_ms, from_ms=to_ms - 2_000).json("/api/insight")["findings"]
        self.assertEqual({finding["id"] for finding in findings if finding["open"]}, expected)


class LimitTests(SynchronousTestCase):
    """What a limit has removed is reported, also after a restart and in a file."""

    def check(self, *questions: str) -> None:
        cluster = ServedCluster(4)
        at_ms = cluster.fail(random.Random(0))
        for _ in range(2):
            cluster.wait(40)
            cluster.fail(random.Random(0))
        cluster.wait(120)
        for served in (cluster.served(), cluster.restarted(), cluster.exported(at_ms + 5_000)):
            for question in questions:
                self.assertTrue(served.json(f"/api/{question}={at_ms}")["truncated"], question)
        recent = answers(cluster.served(), cluster.now_ms - 1)
        self.assertEqual([question for question, answer in recent.items() if answer.get("truncated")], [])

    def test_statuses(self) -> None:
        self.patch(StatusHistory, "SEGMENT_CHANGES", 1)
        self.patch(StatusHistory, "MAX_BYTES", 0)
        self.check(*QUESTIONS, "cluster?from")

    def test_reports(self) -> None:
        self.patch(Reports, "CHUNK_REPORTS", 1)
        self.patch(Reports, "MAX_PACKED_BYTES", 0)
        self.check("reachability?at")

    def test_ended_incidents(self) -> None:
        self.patch(IncidentStore, "MAX_ENDED", 1)
        self.check("incidents?at", "incidents?from")

    def test_versions_that_were_dropped_before_the_log_starts_are_no_truncation(self) -> None:
        cluster = ServedCluster(4)
        self.patch(versions, "_MAX_PACKED_BYTES", 0)
        small_chunks = self.patch(versions, "_CHUNK_BYTES", 0)
        cluster.fail(random.Random(0))
        small_chunks.restore()
        complete_from_ms = cluster.served().json("/api/incidents")["complete_from_ms"]
        cluster.write(60, *cluster.nodes)
        cluster.folds.trim(complete_from_ms)
        self.assertNotIn("truncated", cluster.served().json("/api/incidents"))

    def test_closed_findings(self) -> None:
        self.patch(FindingStore, "MAX_CLOSED", 1)
        self.check("insight?_unused")

    def test_a_keyframe_of_release_1_0_is_complete_after_the_last_change_that_it_has_dropped(self) -> None:
        self.patch(StatusHistory, "SEGMENT_CHANGES", 1)
        self.patch(StatusHistory, "MAX_BYTES", 0)
        cluster = ServedCluster(4)
        cluster.fail(random.Random(0))
        codec = KeyframeCodec[Any](2, list[msgspec.Raw])
        header, *others = codec.decode_pieces(cluster.folds.insight.keyframe())
        folds = Folds(Settings())
        # Its header had a tag and four fields.
        folds.insight.restore(codec.encode_contents([header[:5], *others]))
        self.assertGreater(folds.cluster.history.complete_from_ms, 0)
        self.assertEqual(folds.cluster.history.complete_from_ms, cluster.folds.cluster.history.complete_from_ms)
