"""Tests of ``vizd.web.endpoints.state``."""

from typing import Any

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.drafts import draft
from tests.support.events.decoded import elected, memory_log, window_event
from tests.support.folds.folded_cluster import START_MS, FoldedCluster
from tests.support.folds.windows import mark
from tests.support.web.memory_http import Browser
from tests.support.web.parts import some_parts
from vizd.web.admission import Admission
from vizd.web.endpoints.state import ClusterEndpoint
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root


class ClusterTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.start_log()

    def start_log(self, epoch: bytes = b"original") -> None:
        """Serve a new log, as after a restart without a stored one."""
        self.folded = FoldedCluster()
        log = memory_log()
        log.epoch = epoch
        log.append(draft(0))
        self.root = Root(Admission())
        endpoint = ClusterEndpoint(
            some_parts(
                Admission(),
                log=log,
                statuses=self.folded.cluster.statuses,
                status_history=self.folded.cluster.history,
                read_scheduler=ReadScheduler(self.clock),
            )
        )
        self.root.add_endpoint("/api/cluster", endpoint)

    def get(self, query: str = "", status: int = 200) -> Any:
        browser = Browser(self.root, self.clock)
        browser.ask(f"/api/cluster?{query}")
        self.clock.advance(0)
        answer = browser.heard()
        self.assertEqual(answer.status, status, answer.body)
        return answer.json

    def states(self, query: str = "") -> list[tuple[int, str]]:
        return [(each.get("node", each.get("shard")), each["state"]) for each in self.get(query)["statuses"]]

    def test_an_empty_log_has_no_statuses(self) -> None:
        self.assertEqual(self.get()["statuses"], [])

    def test_the_answer_contains_nodes_and_shards(self) -> None:
        self.folded.connect(1)
        self.folded.happen([elected(1, 5)])
        node, shard = self.get()["statuses"]
        self.assertEqual(
            node,
            {
                "node": 1, "name": "node-1", "state": "connected", "since_ms": START_MS + 50, "verdict": "up",
                "stream": "talking", "label": "node 1", "changed_ms": START_MS + 50, "watched": False,
            },
        )  # fmt: skip
        self.assertEqual(
            shard,
            {
                "shard": 7, "state": "led", "reason": "elected", "since_ms": START_MS + 100, "leader": 1,
                "last_leader": None, "term": 5, "candidates": 0, "writes": "yes", "writes_reason": "majority",
                "writes_detail": "", "replicas": [], "changed_ms": START_MS + 100, "at_risk": False,
            },
        )  # fmt: skip

    def test_statuses_of_a_time_range_and_after_a_change(self) -> None:
        self.folded.connect(1)
        self.folded.happen([elected(1, 5)])
        change = self.get()["change"]
        self.folded.disconnect(1)
        self.assertEqual(self.states(), [(1, "disconnected"), (7, "unknown")])
        self.assertEqual(self.states(f"to={START_MS + 60}"), [(1, "connected")])
        self.assertEqual(
            self.states(f"from={START_MS + 110}"),
            [(1, "connected"), (7, "led"), (1, "disconnected"), (7, "unknown")],
        )
        self.assertEqual(self.states(f"after={change}"), [(1, "disconnected"), (7, "unknown")])
        self.assertEqual(self.states(f"after={change + 2}"), [])

    def test_after_a_change_of_another_log_all_statuses_are_returned(self) -> None:
        self.folded.connect(1)
        old_change = self.get()["change"]
        self.start_log(epoch=b"replaced")
        self.folded.connect(1, 2)
        self.assertEqual(self.states(f"after={old_change}"), [(1, "connected"), (2, "connected")])
        self.assertTrue(self.get(f"after={old_change}")["truncated"])

    def test_a_change_is_exact_in_javascript(self) -> None:
        self.start_log(epoch=b"\xff" * 8)
        self.assertEqual(self.get()["change"], 2**52 - 1)

    def test_many_statuses_are_sent_in_slices(self) -> None:
        self.folded.happen([window_event("Swim.Alive", node=node) for node in range(1, 1_001)], mark(1, events=1_000))
        self.assertEqual(len(self.get()["statuses"]), 1_000)

    def test_errors_name_the_parameter(self) -> None:
        for query, words in (("after=x", "after:"), ("from=2&to=1", "from:")):
            self.assertIn(words, self.get(query, 400)["error"]["message"])
