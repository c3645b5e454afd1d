"""Tests of ``vizd.web.endpoints.incidents``."""

import gzip
import json
from functools import partial

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import START_MS, FoldedCluster
from tests.support.folds.windows import mark
from tests.support.web.memory_http import Answer, Browser
from tests.support.web.parts import some_parts
from vizd.diagnosis.findings.thresholds_file import parse_thresholds
from vizd.stream.position import parse_position, position_to_text
from vizd.web.admission import Admission
from vizd.web.endpoints.incidents import InsightEndpoint
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root, with_gzip

EPOCH = b"an epoch"


class InsightEndpointTests(SynchronousTestCase):
    """``GET /api/insight``."""

    def setUp(self) -> None:
        self.serve(FoldedCluster())

    def serve(self, folded: FoldedCluster) -> None:
        self.clock = Clock()
        self.folded = folded
        admission = Admission()
        position_text = partial(position_to_text, EPOCH)
        endpoint = InsightEndpoint(
            some_parts(
                admission, insight=folded.insight, position_text=position_text, read_scheduler=ReadScheduler(self.clock)
            )
        )
        self.root = Root(admission)
        self.root.add_endpoint("/api/insight", with_gzip(endpoint))

    def get(self, query: str = "", **headers: str) -> Answer:
        browser = Browser(self.root, self.clock)
        browser.ask(f"/api/insight?{query}", **headers)
        self.clock.advance(0)
        return browser.heard()

    def test_without_events_there_are_no_findings_and_the_rules_have_no_data(self) -> None:
        said = self.get().json
        self.assertEqual((list(said), said["findings"]), (["findings", "no_data", "thresholds"], []))
        self.assertIn("two-leaders", said["no_data"])
        self.assertIn("node-silent", said["no_data"])

    def test_a_finding_has_the_documented_fields_in_order(self) -> None:
        self.folded.connect(1, 2)
        self.folded.happen([window_event("Swim.Confirm", node=2)], mark(2, connected=False))
        answer = self.get()
        self.assertEqual(answer.headers["content-type"], "application/json")
        [finding] = answer.json["findings"]
        [position] = finding["positions"]
        self.assertEqual(parse_position(EPOCH, position).position, self.folded.windows_position)
        self.assertEqual(
            list(finding.items()),
            [
                ("id", "node-dead/node-2/2"),
                ("rule", "node-dead"),
                ("severity", "critical"),
                ("subject", {"node": 2, "name": "node-2"}),
                ("first_ms", START_MS + 100),
                ("last_ms", START_MS + 100),
                ("open", True),
                ("conclusive", True),
                ("detail", "node-2 was confirmed dead."),
                ("positions", [position]),
            ],
        )

    def test_open_findings_come_first_then_the_highest_severity_then_the_newest(self) -> None:
        self.folded.connect(1)
        for kind, node in (("Suspect", 2), ("Confirm", 3), ("Suspect", 4), ("Confirm", 5), ("Alive", 3)):
            self.folded.happen([window_event(f"Swim.{kind}", node=node)])
        self.assertEqual([each["subject"]["node"] for each in self.get().json["findings"]], [5, 4, 2, 3])

    def test_many_findings_are_sent_in_slices_and_compressed_on_request(self) -> None:
        self.folded.connect(1)
        self.folded.happen([window_event("Swim.Suspect", node=node) for node in range(200)])
        answer = self.get(accept_encoding="gzip")
        said = json.loads(gzip.decompress(answer.body))
        self.assertEqual((len(said["findings"]), said["truncated"]), (100, True))
        self.assertEqual(len({each["id"] for each in said["findings"]}), 100)

    def test_a_disabled_rule_is_not_in_the_answer(self) -> None:
        self.serve(FoldedCluster(parse_thresholds('{"node-dead": {"enabled": false}}')))
        self.assertNotIn("node-dead", self.get().json["no_data"])
        self.folded.happen([window_event("Swim.Confirm", node=2)])
        self.assertEqual(self.get().json["findings"], [])
