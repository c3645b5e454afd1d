"""Tests of ``vizd.web.endpoints.incident_file``."""

import io
import urllib.request
from dataclasses import replace
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json, fsyncs
from tests.support.events.protobuf import event_of
from tests.support.folds.logged_cluster import START_MS, LoggedCluster
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.processes.incident_files import exported
from tests.support.web.memory_http import Answer, Browser
from tests.support.web.served_log import serve_log
from vizd.access.forwarded import parse_network
from vizd.incident_file.reader import IncidentReader
from vizd.web import read_slots
from vizd.web.admission import Admission
from vizd.web.endpoints.incident_file import MARGIN_MS, ExportEndpoint
from vizd.web.site import Root


def content_of(file: bytes) -> tuple[dict[str, Any], dict[str, list[Any]]]:
    """Return the header of an undamaged incident file, and its items by kind."""
    reader = IncidentReader(io.BytesIO(file))
    items: dict[str, list[Any]] = {"coverage": [], "state": [], "window": [], "gap": []}
    for kind, item in reader.items():
        items[kind].append(item)
    assert reader.damage == [], reader.damage
    return reader.header, items


class DaemonUrlTests(SynchronousTestCase):
    """The ``url`` in the header of a file that is requested through a proxy with TLS."""

    def exported_url(self, *, is_trusted: bool) -> Any:
        cluster = LoggedCluster()
        cluster.connect(1)
        cluster.happen(fsyncs(1))
        served = serve_log(cluster.log, cluster.folds)
        admission = Admission(trusted_proxies=frozenset([parse_network("0.0.0.0/0")] if is_trusted else []))
        root = Root(admission)
        root.add_endpoint("/api/export", ExportEndpoint(replace(served.parts, admission=admission)))
        browser = Browser(root, served.clock)
        browser.ask("/api/export", X_Forwarded_Proto="https")
        served.clock.advance(0)
        header, _ = content_of(browser.heard().body)
        return header["url"]

    def test_it_has_the_scheme_that_a_trusted_proxy_reports(self) -> None:
        self.assertEqual(self.exported_url(is_trusted=True), "https://localhost:9090")

    def test_the_scheme_that_another_peer_reports_is_ignored(self) -> None:
        self.assertEqual(self.exported_url(is_trusted=False), "http://localhost:9090")


class IncidentFileTests(SynchronousTestCase):
    """``GET /api/incidents/ID/file``."""

    def serve(self, cluster: LoggedCluster) -> None:
        served = serve_log(cluster.log, cluster.folds, wall_ms=7, cluster_name='"prod/eu"')
        self.cluster, self.clock, self.slots, self.root = cluster, served.clock, served.parts.file_slots, served.root

    def setUp(self) -> None:
        """Node 2 dies after five minutes, and returns ten seconds later."""
        self.serve(LoggedCluster())
        self.cluster.connect(1, 2)
        self.pass_time(300)
        self.died_ms = self.cluster.now_ms
        self.cluster.kill(2)
        self.pass_time(10)

    def pass_time(self, seconds: int) -> None:
        """Let node 1 send an event each second."""
        for _ in range(seconds):
            self.cluster.happen(fsyncs(1), length_ms=1_000)

    def node_returns(self) -> None:
        self.cluster.restart(2)
        self.pass_time(200)

    @property
    def path(self) -> str:
        [incident] = self.cluster.folds.incidents.between(None, None)
        return f"/api/incidents/{incident.id}/file"

    def ask(self, path: str, method: str = "GET") -> Browser:
        browser = Browser(self.root, self.clock)
        browser.ask(path, method)
        return browser

    def get(self, path: str) -> Answer:
        browser = self.ask(path)
        self.clock.advance(0)
        return browser.heard()

    def test_each_answer_about_a_range_outside_the_log_says_so(self) -> None:
        first_ms, last_ms = self.cluster.log.oldest_start_ms or 0, self.cluster.log.head.end_ms or 0
        stored = {"stored_from_ms": first_ms, "stored_to_ms": last_ms}
        for name in ("history", "incidents", "cluster", "timeline", "coverage"):
            early, late = (self.get(f"/api/{name}?{each}").json for each in ("to=1700000000", f"from={last_ms + 1}"))
            self.assertEqual(early["outside"], {"from_ms": None, "to_ms": 1_700_000_000_000, **stored})
            self.assertEqual(late["outside"], {"from_ms": last_ms + 1, "to_ms": None, **stored})
            self.assertNotIn("outside", self.get(f"/api/{name}?from={first_ms - 9_000}&to={first_ms + 1}").json)

    def test_it_contains_the_incident_with_a_margin_and_the_state_before(self) -> None:
        self.node_returns()
        answer = self.get(self.path)
        self.assertEqual((answer.status, answer.headers["content-type"]), (200, "application/octet-stream"))
        name = "prod-eu_2025-12-06_055140Z_node-dead.vizd"
        self.assertEqual(answer.headers["content-disposition"], f'attachment; filename="{name}"')
        header, items = content_of(answer.body)
        windows = items["window"]
        self.assertEqual(windows[0]["window_start"], header["from_ms"])
        self.assertLess(abs(header["from_ms"] - (self.died_ms - MARGIN_MS)), 1_100)
        self.assertEqual(header["to_ms"], self.died_ms + 10_100 + MARGIN_MS)
        self.assertLess(abs(windows[-1]["window_end"] - header["to_ms"]), 1_100)
        kinds = [each["event"]["data"]["kind"] for window in windows for each in window["events"]]
        self.assertEqual([each for each in kinds if isinstance(each, str)], ["Confirm", "Alive"])
        self.assertEqual(len(kinds) - 2, len(windows) - 2)
        self.assertEqual(([each["event"]["type"] for each in items["state"]], items["gap"]), (["Wal"], []))
        self.assertEqual([node["name"] for node in items["coverage"][0]["nodes"]], ["node-1", "node-2"])
        self.assertEqual((header["at_ms"], header["unknown"]), (7, []))
        self.assertEqual(header["url"], "http://localhost:9090")

    def test_the_file_of_an_open_incident_ends_now(self) -> None:
        header, items = content_of(self.get(self.path).body)
        self.assertIsNone(header["to_ms"])
        self.assertEqual(items["window"][-1]["window_end"], self.cluster.now_ms)

    def test_a_log_that_begins_later_is_a_gap_in_the_file(self) -> None:
        self.serve(LoggedCluster(max_age_ms=300_000))
        self.cluster.connect(1, 2)
        self.cluster.kill(2)
        self.pass_time(900)
        header, items = content_of(self.get(self.path).body)
        [gap] = items["gap"]
        self.assertEqual((gap["reason"], gap["from_ms"]), ("trimmed", START_MS + 100 - MARGIN_MS))
        self.assertEqual(gap["to_ms"], header["from_ms"])
        self.assertEqual(items["window"][0]["window_start"], header["from_ms"])

    def test_without_events_in_the_log_the_answer_is_410(self) -> None:
        self.serve(LoggedCluster(max_age_ms=300_000))
        self.cluster.connect(1, 2)
        self.cluster.kill(2)
        self.cluster.wait(900)
        answer = self.get(self.path)
        self.assertEqual((answer.status, answer.json["error"]["code"]), (410, "gone"))
        self.assertNotIn("content-disposition", answer.headers)

    def test_an_unknown_incident_is_answered_with_404_and_a_sentence(self) -> None:
        for name in (
            "x", "..", "%2e%2e%2fetc", "a%00b", "%ff%fe", "%22%0d%0aX:y", "{id}", "%c3%a9", "a" * 900,
            "node-dead.node-2.", "'%20or%201",
        ):  # fmt: skip
            answer = self.get(f"/api/incidents/{name}/file")
            self.assertEqual((answer.status, answer.json["error"]["code"]), (404, "not_found"), name)
            self.assertRegex(answer.json["error"]["message"], r"^there is no incident ['\"].+['\"] in the log: use ")
            self.assertLess(len(answer.json["error"]["message"]), 700)
        for path in ("/api/incidents//file", "/api/incidents/a/b/file", "/api/incidents/a/file/"):
            self.assertIn("there is no /api/incidents/", self.get(path).json["error"]["message"])

    def test_head_has_no_body_and_reads_nothing(self) -> None:
        browser = self.ask(self.path, "HEAD")
        answer = browser.heard(to_head=True)
        self.assertEqual((answer.status, answer.headers["content-type"]), (200, "application/octet-stream"))

    def test_requests_wait_their_turn_and_too_many_are_answered_with_503(self) -> None:
        self.patch(read_slots, "MAX_WAITING", 1)
        accepted = [self.ask(self.path) for _ in range(9)]
        answer = self.get(self.path)
        self.assertEqual((answer.status, answer.json["error"]["code"]), (503, "busy"))
        self.assertNotIn("content-disposition", answer.headers)
        self.clock.advance(0)
        self.assertEqual(([each.heard().status for each in accepted], self.slots.taken), ([200] * 9, 0))

    def test_nothing_is_created_while_the_socket_is_full(self) -> None:
        for _ in range(40):
            self.cluster.happen(fsyncs(1_000), length_ms=50)
        browser = self.ask(self.path)
        while not browser.transport.value():
            self.clock.advance(0)
        browser.transport.producer.pauseProducing()
        size = len(browser.transport.value())
        for _ in range(50):
            self.clock.advance(0.01)
        self.assertEqual(len(browser.transport.value()), size)
        browser.transport.producer.resumeProducing()
        self.clock.advance(0)
        _, items = content_of(browser.heard().body)
        self.assertEqual(sum(len(each["events"]) for each in items["window"][-40:]), 40_000)


class DaemonTests(SynchronousTestCase):
    def test_a_daemon_writes_the_same_file_as_vizctl_export(self) -> None:
        daemon = Daemon("--coalesce-ms", "10")
        self.addCleanup(daemon.kill)
        node = daemon.publisher(1, "one")
        self.addCleanup(node.close)
        for events in (
            [event_json("Swim.Alive", ts=1, node=1), event_json("Raft.LeaderElected", ts=1, shard=3, term=1, node=2)],
            [event_json("Swim.Confirm", ts=2, node=2)],
            [event_json("Cache", ts=3, hit_ratio=0.25)],
        ):
            node.send(map(event_of, events))
            node.wait_stored()
        [incident] = daemon.get("/api/incidents?open=true")[1]["incidents"]
        url = f"http://127.0.0.1:{daemon.http_port}/api/incidents/{incident['id']}/file"
        with urllib.request.urlopen(url, timeout=TIMEOUT_S) as answer:
            header, items = content_of(answer.read())
        expected_header, expected = content_of(exported(daemon, from_ms=incident["from_ms"] - MARGIN_MS).read())
        self.assertEqual(header | {"at_ms": 0}, expected_header | {"at_ms": 0, "incident": incident["id"]})
        for kind in ("state", "window", "gap"):
            self.assertEqual(items[kind], expected[kind], kind)
        self.assertEqual(items["coverage"][0]["nodes"][0].keys(), expected["coverage"][0]["nodes"][0].keys())
