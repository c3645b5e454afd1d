"""Tests of ``vizd.web.endpoints.incidents``."""

from functools import partial
from typing import Any

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.logged_cluster import EPOCH, START_MS, LoggedCluster
from tests.support.web.memory_http import Browser
from tests.support.web.parts import some_parts
from tests.support.web.schemas import Described
from vizd.schema.schema import ref
from vizd.stream.position import position_to_text
from vizd.web.admission import Admission
from vizd.web.endpoints.incidents import CopiesEndpoint, IncidentsEndpoint, ReachabilityEndpoint
from vizd.web.routes import openapi
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root, with_gzip

DESCRIBED = Described(openapi())


class IncidentsCase(SynchronousTestCase):
    """Three nodes. Node 2 dies after 10 s and returns after 20 s."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.cluster = cluster = LoggedCluster()
        admission, scheduler, incidents = Admission(), ReadScheduler(self.clock), cluster.folds.incidents
        self.root = Root(admission)
        self.root.add_endpoint(
            "/api/incidents",
            with_gzip(
                IncidentsEndpoint(
                    some_parts(
                        admission,
                        availability=cluster.folds.availability,
                        incidents=incidents,
                        log=cluster.log,
                        position_text=partial(position_to_text, EPOCH),
                        read_scheduler=scheduler,
                    )
                )
            ),
        )
        self.root.add_endpoint(
            "/api/reachability",
            with_gzip(
                ReachabilityEndpoint(
                    some_parts(admission, incidents=incidents, log=cluster.log, read_scheduler=scheduler)
                )
            ),
        )
        statuses = cluster.folds.cluster.statuses
        self.root.add_endpoint(
            "/api/copies",
            with_gzip(CopiesEndpoint(some_parts(admission, statuses=statuses, read_scheduler=scheduler))),
        )

    def get(self, target: str, status: int = 200) -> Any:
        browser = Browser(self.root, self.clock)
        browser.ask(f"/api/{target}")
        self.clock.advance(0)
        answer = browser.heard()
        self.assertEqual(answer.status, status, answer.body)
        return answer.json

    def node_dies(self) -> None:
        self.cluster.connect(1, 2, 3)
        self.cluster.wait(10)
        self.cluster.kill(2)
        self.cluster.wait(10)

    def node_returns(self) -> None:
        self.cluster.restart(2)
        self.cluster.wait(60)


class IncidentsEndpointTests(IncidentsCase):
    """``GET /api/incidents``."""

    def incidents(self, query: str = "") -> Any:
        """Return the incidents of an answer that matches the OpenAPI document."""
        answer = self.get(f"incidents?{query}")
        self.assertEqual(DESCRIBED.faults(ref("Incidents"), answer), [])
        return answer["incidents"]

    def test_without_events_there_is_a_summary_and_no_incident(self) -> None:
        answer = self.get("incidents")
        self.assertEqual(list(answer), ["summary", "incidents"])
        self.assertEqual((answer["summary"]["severity"], answer["incidents"]), (None, []))
        self.assertEqual(answer["summary"]["nodes"], {"total": 0, "up": 0})

    def test_an_open_incident_and_the_summary_name_the_dead_node(self) -> None:
        self.node_dies()
        [incident] = self.incidents()
        self.assertEqual((incident["cause"], incident["severity"], incident["open"]), ("node-dead", "critical", True))
        self.assertEqual((incident["from_ms"], incident["to_ms"]), (START_MS + 10_100, None))
        self.assertIn("ode 2", incident["title"])
        summary = self.get("incidents")["summary"]
        self.assertEqual(summary["severity"], "critical")
        self.assertIn("ode 2", summary["title"])

    def test_open_selects_open_incidents(self) -> None:
        self.node_dies()
        self.assertEqual(len(self.incidents("open=true")), 1)
        self.node_returns()
        self.assertEqual((len(self.incidents()), self.incidents("open=true")), (1, []))
        self.assertEqual(len(self.incidents("open=false")), 1)

    def test_from_and_to_select_incidents_that_overlap_the_range(self) -> None:
        self.node_dies()
        self.node_returns()
        [incident] = self.incidents()
        from_ms, to_ms = incident["from_ms"], incident["to_ms"]
        for query, count in (
            (f"from={to_ms}", 1), (f"from={to_ms + 1}", 0), (f"to={from_ms}", 1), (f"to={from_ms - 1}", 0),
            (f"from={from_ms + 1}&to={from_ms + 2}", 1),
        ):  # fmt: skip
            self.assertEqual(len(self.incidents(query)), count, query)
            self.assertEqual(len(self.incidents(f"{query}&at={to_ms + 31_000}")), count, f"{query} at")

    def test_at_returns_the_incidents_as_they_were(self) -> None:
        self.node_dies()
        self.node_returns()
        at_ms = START_MS + 12_000
        [earlier] = self.incidents(f"at={at_ms}")
        self.assertEqual((earlier["open"], earlier["to_ms"]), (True, None))
        self.assertEqual(len(self.incidents(f"at={at_ms}&open=true")), 1)
        self.assertEqual(self.get(f"incidents?at={at_ms}")["summary"]["severity"], "critical")
        [now] = self.incidents()
        self.assertFalse(now["open"])
        self.assertIsNone(self.get("incidents")["summary"]["severity"])

    def test_a_time_in_the_future_means_now(self) -> None:
        self.node_dies()
        future = self.get(f"incidents?at={2**64 - 1}")
        self.assertEqual(future, self.get("incidents") | {"at_ms": self.cluster.log.head.end_ms})

    def test_before_the_log_there_are_no_data(self) -> None:
        self.node_dies()
        for at_ms in (0, START_MS - 1):
            answer = self.get(f"incidents?at={at_ms}")
            self.assertEqual((answer["incidents"], answer["summary"]["severity"]), ([], None))
            self.assertEqual(answer["summary"]["title"], "There is no data for this time.")

    def test_errors_name_the_parameter(self) -> None:
        for query in ("at=x", "at=-1", "from=2&to=1", "from=1e99", "to=", "open=maybe"):
            self.assertIn(query.partition("=")[0], self.get(f"incidents?{query}", 400)["error"]["message"], query)

    def test_only_unknown_parameters_with_an_underscore_are_ignored(self) -> None:
        self.assertEqual(self.incidents("_id=x"), [])
        self.get("incidents?severity=none", status=400)


class ReachabilityEndpointTests(IncidentsCase):
    """``GET /api/reachability``."""

    def reachability(self, query: str = "") -> Any:
        answer = self.get(f"reachability?{query}")
        self.assertEqual(DESCRIBED.faults(ref("Reachability"), answer), [])
        return answer

    def test_it_names_the_reporter_and_the_reported_node(self) -> None:
        self.node_dies()
        answer = self.reachability()
        self.assertEqual([each["node"] for each in answer["nodes"]], [1, 2, 3])
        [report] = answer["reports"]
        self.assertEqual((report["from"], report["to"], report["state"]), (1, 2, "dead"))

    def test_at_returns_earlier_reports(self) -> None:
        self.node_dies()
        self.node_returns()
        self.assertEqual(self.reachability()["reports"], [])
        self.assertEqual(len(self.reachability(f"at={START_MS + 12_000}")["reports"]), 1)
        self.assertEqual(self.reachability(f"at={START_MS + 5_000}")["reports"], [])
        self.assertEqual(self.reachability("at=0"), {"at_ms": 0, "nodes": [], "reports": [], "sides": []})

    def test_errors_name_the_parameter(self) -> None:
        self.assertIn("at", self.get("reachability?at=yesterday", 400)["error"]["message"])


class CopiesEndpointTests(IncidentsCase):
    """``GET /api/copies``."""

    def copies(self) -> Any:
        answer = self.get("copies")
        self.assertEqual(DESCRIBED.faults(ref("Copies"), answer), [])
        return answer["copies"]

    def test_a_node_that_reports_storage_events_of_a_shard_has_a_copy(self) -> None:
        self.cluster.connect(1, 2, 3)
        self.assertEqual(self.copies(), [])
        self.cluster.happen(
            [window_event("Wal.Fsync", node=node, owner=shard) for node, shard in ((3, 7), (1, 7), (2, 4))]
        )
        self.assertEqual(self.copies(), [{"shard": 4, "nodes": [2]}, {"shard": 7, "nodes": [1, 3]}])

    def test_many_shards(self) -> None:
        self.cluster.connect(1)
        for first in range(0, 1_200, 400):
            self.cluster.happen([window_event("Wal.Fsync", node=1, owner=shard) for shard in range(first, first + 400)])
            self.cluster.wait(1)
        self.assertEqual([each["shard"] for each in self.copies()], list(range(1_200)))
