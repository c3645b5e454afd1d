"""Tests of ``vizd.daemon.updates``, and of the session that sends findings and incidents."""

import json
from typing import Any

import msgpack
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import fsyncs, window_event
from tests.support.folds.logged_cluster import EPOCH, START_MS, LoggedCluster
from vizd.daemon.updates import ClusterUpdates
from vizd.diagnosis.incidents.present import Present
from vizd.messages.websocket import Connected
from vizd.state.newest.projection import Projection
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import FrameCache
from vizd.stream.live import LiveCursor
from vizd.stream.session import Session
from vizd.stream.snapshot import StateRequest
from vizd.stream.updates import ClientUpdates


class UpdatesCase(SynchronousTestCase):
    """A cluster in which nodes die and return."""

    def setUp(self) -> None:
        self.cluster = LoggedCluster()
        self.cluster.connect(1)
        self.frames = FrameCache(EPOCH)
        folds = self.cluster.folds
        self.updates = ClusterUpdates(folds.insight, folds.incidents, Present(folds.silences, folds.cluster), EPOCH)

    def happen(self, kind: str, *nodes: int) -> None:
        self.cluster.happen([window_event(f"Swim.{kind}", node=node) for node in nodes])

    def for_client(self, encoder: Any = JSON, **requested: bool) -> ClientUpdates:
        updates = self.updates.for_client(encoder, **{"findings": False, "incidents": False} | requested)
        assert updates is not None
        return updates

    def heard(self, updates: ClientUpdates) -> list[Any]:
        """Return all messages that are available now."""
        heard = []
        while updates.is_due():
            frame = updates.pull()
            if frame is not None:
                heard.append((msgpack.unpackb if frame.is_binary else json.loads)(frame.payload))
        self.assertIsNone(updates.pull())
        return heard


class FindingsTests(UpdatesCase):
    """The findings that one client receives."""

    def findings(self, encoder: Any = JSON) -> ClientUpdates:
        return self.for_client(encoder, findings=True)

    def heard(self, updates: ClientUpdates) -> list[Any]:
        """Return only the findings about dead nodes. Other rules have their own tests."""
        return [each for each in super().heard(updates) if each["rule"] == "node-dead"]

    def test_there_is_no_message_without_findings(self) -> None:
        findings = self.findings()
        self.assertEqual((findings.is_due(), findings.pull()), (False, None))

    def test_open_findings_are_sent_first_and_closed_ones_are_not_sent(self) -> None:
        self.happen("Confirm", 2, 3)
        self.happen("Alive", 3)
        heard = self.heard(self.findings())
        self.assertEqual([(each["type"], each["subject"]["node"], each["open"]) for each in heard],
                         [("finding", 2, True)])  # fmt: skip

    def test_a_finding_is_opened_and_closed_with_the_same_id(self) -> None:
        findings = self.findings()
        self.happen("Confirm", 2)
        [opened] = self.heard(findings)
        self.happen("Alive", 2)
        [closed] = self.heard(findings)
        self.assertEqual((opened["id"], opened["open"], closed["open"]), (closed["id"], True, False))
        self.assertEqual(self.heard(findings), [])

    def test_only_the_newest_version_is_sent_of_a_finding_that_changes_several_times(self) -> None:
        findings = self.findings()
        for kind in ("Confirm", "Alive"):
            self.happen(kind, 2)
        self.assertEqual([each["open"] for each in self.heard(findings)], [False])

    def test_an_open_finding_that_is_closed_before_it_is_sent_is_sent_as_closed_too(self) -> None:
        self.happen("Confirm", 2)
        findings = self.findings()
        self.happen("Alive", 2)
        self.assertEqual(self.heard(findings)[-1]["open"], False)

    def test_changes_are_sent_in_their_order(self) -> None:
        findings = self.findings()
        for node in (5, 3, 4):
            self.happen("Confirm", node)
        self.assertEqual([each["subject"]["node"] for each in self.heard(findings)], [5, 3, 4])

    def test_a_finding_has_the_fields_of_the_api_in_both_encodings(self) -> None:
        self.happen("Confirm", 2)
        [text], [packed] = self.heard(self.findings()), self.heard(self.findings(MESSAGEPACK))
        self.assertEqual(packed, text)
        names = ["type", "id", "rule", "severity", "subject", "first_ms", "last_ms", "open", "conclusive", "detail"]
        self.assertEqual(list(text), [*names, "positions"])

    def test_equal_clients_receive_the_same_frame(self) -> None:
        self.happen("Confirm", 2)
        self.assertIs(self.findings().pull(), self.findings().pull())


class IncidentsTests(UpdatesCase):
    """The incidents and the summary that one client receives."""

    def incidents(self, encoder: Any = JSON) -> ClientUpdates:
        return self.for_client(encoder, incidents=True)

    def test_the_summary_comes_first_then_the_open_incidents(self) -> None:
        self.assertEqual([each["type"] for each in self.heard(self.incidents())], ["summary"])
        self.happen("Confirm", 2)
        summary, incident = self.heard(self.incidents())
        self.assertEqual((summary["type"], incident["type"]), ("summary", "incident"))
        self.assertEqual((incident["cause"], incident["open"]), ("node-dead", True))

    def test_an_incident_is_sent_when_it_opens_changes_and_ends(self) -> None:
        incidents = self.incidents()
        self.heard(incidents)
        versions = []
        for kind in ("Confirm", "Alive"):
            self.happen(kind, 2)
            versions += self.heard(incidents)
            for _ in range(40):
                self.cluster.wait(1)
                versions += self.heard(incidents)
        versions = [each for each in versions if each["type"] == "incident"]
        self.assertEqual(len({each["id"] for each in versions}), 1)
        self.assertGreater(len(versions), 2)
        self.assertEqual([each["open"] for each in versions], [True] * (len(versions) - 1) + [False])

    def test_a_client_that_reads_late_receives_only_the_newest_version(self) -> None:
        incidents = self.incidents()
        self.heard(incidents)
        self.happen("Confirm", 2)
        self.cluster.wait(5)
        self.happen("Alive", 2)
        self.cluster.wait(40)
        summary, incident = self.heard(incidents)
        self.assertEqual((summary["type"], incident["open"]), ("summary", False))

    def test_the_messages_have_the_fields_of_the_api_in_both_encodings(self) -> None:
        self.happen("Confirm", 2)
        texts, packed = self.heard(self.incidents()), self.heard(self.incidents(MESSAGEPACK))
        self.assertEqual(packed, texts)
        incidents = self.cluster.folds.incidents
        [incident] = incidents.open_incidents()
        for message, fields in zip(
            texts, (incidents.summary().fields(), incident.fields(self.frames.position_text)), strict=True
        ):
            self.assertEqual({"type": message["type"], **json.loads(json.dumps(fields))}, message)

    def test_equal_clients_receive_the_same_frames(self) -> None:
        self.happen("Confirm", 2)
        one, two = self.incidents(), self.incidents()
        for _ in range(2):
            self.assertIs(one.pull(), two.pull())

    def test_the_summary_is_sent_with_a_new_incident_and_then_once_a_second(self) -> None:
        for calm_s, expected_ms in ((0, [100, 2_050, 3_050]), (5, [5_100, 7_050, 8_050])):
            self.setUp()
            incidents = self.incidents()
            self.heard(incidents)
            self.cluster.wait(calm_s)
            self.heard(incidents)
            self.happen("Confirm", 2)
            sent_ms = []
            for _ in range(60):
                sent_ms += [self.cluster.now_ms for each in self.heard(incidents) if each["type"] == "summary"]
                self.cluster.happen()
            self.assertEqual([each - START_MS for each in sent_ms], expected_ms)

    def test_the_summary_the_incident_and_the_statuses_are_of_one_instant_while_shards_elect(self) -> None:
        cluster, folds, early = self.cluster, self.cluster.folds, self.incidents()
        cluster.connect(2)
        cluster.happen([window_event("Raft.LeaderElected", shard=each, node=2, term=1) for each in range(60)])
        cluster.kill(2)
        cluster.wait(4)
        newest, counts = {}, set()
        for shard in range(55):
            cluster.happen([window_event("Raft.LeaderElected", shard=shard, node=1, term=2)])
            newest |= {each["type"]: each for each in self.heard(early)}
            then = folds.incidents.summary(cluster.now_ms - 30), folds.incidents.at(cluster.now_ms - 30)[0]
            past = [each.fields(*more) for each, more in zip(then, ((), (str,)), strict=True)]
            for summary, incident in (newest.values(), self.heard(self.incidents()), past):
                statuses = folds.cluster.history.at(summary["at_ms"])
                count = sum(getattr(each, "writes", "") == "no" for each in statuses)
                counts.add(count)
                self.assertEqual(summary["shards"]["without_writes"], count)
                self.assertEqual({summary["rest"], incident["rest"]}, {f"{count} shards take no writes."})
        self.assertGreater(len(counts), 3)

    def test_a_calm_cluster_sends_no_further_summary(self) -> None:
        incidents = self.incidents()
        self.heard(incidents)
        self.cluster.wait(60)
        self.assertEqual(self.heard(incidents), [])

    def test_findings_and_incidents_can_be_requested_together(self) -> None:
        both = self.for_client(findings=True, incidents=True)
        self.heard(both)
        self.happen("Confirm", 2)
        self.assertEqual([each["type"] for each in self.heard(both)], ["summary", "incident", "finding"])

    def test_a_client_that_has_requested_neither_has_no_updates(self) -> None:
        self.assertIsNone(self.updates.for_client(JSON, findings=False, incidents=False))


class SessionTests(UpdatesCase):
    """Findings and incidents among the other messages."""

    def session(self, updates: ClientUpdates | None) -> Session:
        log = self.cluster.log
        live = LiveCursor(log, Projection(0).view, self.frames, JSON, Filter.of(), 0, StateRequest.NONE)
        session = Session(log, self.frames, JSON, live, updates)
        session.start_stream(Connected(version="test"), None, 0)
        return session

    def kinds(self, session: Session) -> list[str]:
        kinds = []
        while frame := session.pull(0):
            kinds.append(json.loads(frame.payload)["type"])
        return kinds

    def test_they_are_sent_after_replies_and_before_batches(self) -> None:
        session = self.session(self.for_client(findings=True, incidents=True))
        self.happen("Confirm", 2)
        session.receive(b'{"type":"ping"}', False, 0)
        self.assertEqual(self.kinds(session), ["connected", "pong", "summary", "incident", "finding", "batch"])

    def test_they_are_sent_to_a_paused_client(self) -> None:
        session = self.session(self.for_client(findings=True, incidents=True))
        session.receive(b'{"type":"pause"}', False, 0)
        self.assertEqual((self.kinds(session), session.due_in_ms(0)), (["connected", "summary"], None))
        self.happen("Confirm", 2)
        self.assertEqual((session.due_in_ms(0), self.kinds(session)), (0, ["summary", "incident", "finding"]))

    def test_a_filter_does_not_affect_them(self) -> None:
        session = self.session(self.for_client(incidents=True))
        session.receive(b'{"type":"filter","types":["wal"],"nodes":[1]}', False, 0)
        self.happen("Confirm", 2)
        self.assertEqual(self.kinds(session), ["connected", "summary", "incident"])

    def test_they_are_not_counted_as_batches(self) -> None:
        self.happen("Confirm", 2)
        session = self.session(self.for_client(findings=True, incidents=True))
        self.kinds(session)
        self.assertEqual((session.sent.batches, session.sent.events, session.sent.size_bytes > 200), (0, 0, True))

    def test_a_client_that_has_not_requested_them_receives_none(self) -> None:
        session = self.session(None)
        self.cluster.happen(fsyncs(1))
        self.happen("Confirm", 2)
        self.assertEqual(self.kinds(session), ["connected", "batch"])
