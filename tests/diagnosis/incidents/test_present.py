"""Tests of ``vizd.diagnosis.incidents.present``: what answers say while the daemon is stale, or silenced."""

import json
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import memory_log
from tests.support.folds.windows import mark
from tests.support.web.served_log import serve_log
from vizd.eventlog.marks import PublisherMark, SilenceRequest
from vizd.eventlog.window import WindowDraft
from vizd.folds import Folds, Settings
from vizd.staleness import Staleness
from vizd.stream.encoding import JSON

NOW_MS = 60_000


class PresentTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.log = memory_log()
        folds = Folds(Settings(3_600_000))
        folds.subscribe_to(self.log)
        self.served = serve_log(self.log, folds, NOW_MS)
        self.present = self.served.parts.present
        self.second = 0
        self.store(*(mark(node, connected=True) for node in (1, 2)))
        self.store(mark(1), mark(2))

    def store(self, *marks: PublisherMark) -> None:
        self.second += 1
        self.log.append(WindowDraft(self.second * 1_000, 50, [], [], marks))

    def become_stale(self, duration_ms: int = 7_000) -> None:
        self.present.stale = Staleness(self.second * 1_000, duration_ms, "the disk is slow").fields()

    def summary(self, query: str = "") -> Any:
        return self.served.json(f"/api/incidents{query}")["summary"]

    def test_a_stale_summary_claims_nothing_and_names_what_was_known(self) -> None:
        self.become_stale()
        summary = self.summary()
        self.assertEqual(summary["title"], "The state of the cluster is not known.")
        self.assertEqual(summary["rest"], "The daemon has stored no new events for 7 s: the disk is slow.")
        self.assertEqual(summary["also"], "Before that: Both nodes are up.")
        self.assertEqual(summary["nodes"], {"total": 2, "up": 0})
        self.assertIsNone(summary["severity"])

    def test_each_answer_from_the_folds_begins_with_the_staleness(self) -> None:
        paths = ("cluster", "state", "shards", "incidents", "insight", "reachability", "copies", "timeline", "coverage")
        for path in paths:
            self.assertNotIn("stale", self.served.json(f"/api/{path}"))
        self.become_stale()
        for path in paths:
            first_field = next(iter(self.served.json(f"/api/{path}").items()))
            self.assertEqual(first_field, ("stale", self.present.stale), path)

    def test_an_open_incident_and_its_report_begin_with_the_staleness(self) -> None:
        self.store(mark(1), mark(2, connected=False))
        for _ in range(20):
            self.store(mark(1))
        [incident] = self.served.json("/api/incidents?open=true")["incidents"]
        path = f"/api/incidents/{incident['id']}"
        self.assertRegex(self.served.get(f"{path}/report").body, b"^# ")
        self.become_stale()
        self.assertEqual(next(iter(self.served.json(path))), "stale")
        self.assertRegex(self.served.get(f"{path}/report").body, b"^> This may be out of date. .* since 1970-")

    def test_a_summary_of_the_past_has_neither_staleness_nor_silences(self) -> None:
        self.store(SilenceRequest(60_000).to_mark())
        self.store(mark(1), mark(2))
        self.become_stale()
        summary = self.summary("?at=3500")
        self.assertEqual(summary["title"], "Both nodes are up.")
        self.assertEqual({"stale", "silences"} & set(summary), set())

    def test_a_silence_changes_nothing_else_in_the_summary(self) -> None:
        before = self.summary()
        self.store(SilenceRequest(60_000, (2,), "new disk").to_mark())
        silence = {"nodes": [2], "about": "node 2", "from_ms": 3_050, "until_ms": 63_050, "reason": "new disk"}
        silence |= {"id": "54db8dd3", "by": None}
        self.assertEqual(self.summary(), before | {"silences": [silence], "at_ms": 3_050})

    def test_a_silence_ends_although_no_window_is_stored(self) -> None:
        self.store(SilenceRequest(10_000).to_mark())
        self.become_stale(9_000)
        self.assertIn("silences", self.summary())
        self.become_stale(11_000)
        self.assertNotIn("silences", self.summary())

    def test_a_client_receives_a_summary_for_each_change(self) -> None:
        updates = self.served.parts.updates.for_client(JSON, findings=False, incidents=True)
        assert updates is not None

        def new_fields() -> set[str]:
            [frame] = iter(updates.pull, None)
            return {"stale", "silences"} & set(json.loads(frame.payload))

        self.assertEqual(new_fields(), set())
        self.become_stale()
        self.assertEqual(new_fields(), {"stale"})
        self.present.stale = None
        self.assertEqual(new_fields(), set())
        self.store(SilenceRequest(60_000).to_mark())
        self.assertEqual(new_fields(), {"silences"})
