"""The alerts and the dashboard in ``docs/``, checked with ``promtool``, and a scrape of a real daemon."""

import json
import re
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

import yaml
from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.grafana import queries
from tests.support.processes.daemon import Daemon, hear, hear_events
from tests.support.promtool import promtool
from tests.support.tokens import both_ports, token_named
from tests.support.web.scrape import Scrape
from vizd.monitoring.metric_definitions import METRICS, MetricType

ALERTS = DOCS / "alerts.yml"
ALERTS_TEST = Path(__file__).with_name("alerts_test.yml")
METRIC_NAME = re.compile(r"\b(?:norikv_vizd|process|python)_\w+")
LIBRARY_METRICS = {
    "process_resident_memory_bytes",
    "process_cpu_seconds_total",
    "process_open_fds",
    "process_max_fds",
    "process_start_time_seconds",
    "python_gc_collections_total",
}
"""The metrics of ``prometheus_client`` itself that the alerts and the dashboard may use."""


def exported_names() -> set[str]:
    """Return all names that an expression may use."""
    names = set(LIBRARY_METRICS)
    for metric in METRICS:
        if metric.kind is MetricType.HISTOGRAM:
            names.update(metric.name + suffix for suffix in ("_bucket", "_sum", "_count"))
        else:
            names.add(metric.name)
    return names


def dashboard_expressions() -> list[str]:
    """Return the expressions of all panels, with values for Grafana's variables."""
    return [expression for of_panel in queries().values() for expression in of_panel]


class Alerts(SynchronousTestCase):
    def test_promtool_accepts_them(self) -> None:
        checked = promtool("check", "rules", ALERTS)
        self.assertEqual(checked.returncode, 0, checked.stdout + checked.stderr)

    def test_each_alert_fires_only_when_it_should(self) -> None:
        tested = promtool("test", "rules", ALERTS_TEST)
        self.assertEqual(tested.returncode, 0, tested.stdout + tested.stderr)
        names = re.findall(r"- alert: (\w+)", ALERTS.read_text())
        self.assertGreater(len(names), 9)
        cases = ALERTS_TEST.read_text()
        for name in names:
            self.assertGreaterEqual(cases.count(f"alertname: {name},"), 1, f"{name} is never silent")
            self.assertGreaterEqual(cases.count(f'alertname="{name}"'), 1, f"{name} never fires")

    def test_their_metrics_exist(self) -> None:
        for file in (ALERTS, ALERTS_TEST):
            named = set(METRIC_NAME.findall(file.read_text()))
            self.assertEqual(named - exported_names(), set(), file.name)

    def test_each_has_a_severity_and_a_link_to_the_runbook(self) -> None:
        for name, body in re.findall(r"- alert: (\w+)\n(.*?)(?=\n\n|\Z)", ALERTS.read_text(), re.DOTALL):
            self.assertIn(f"runbook: docs/howto/alerts.md#{name.lower()}", body)
            # A page has the severity of its incident.
            self.assertRegex(body, r"severity: (critical|warning|info)\b|max by \([^)]*severity\)")

    def test_the_scrape_job_keeps_our_labels_and_none_of_them_replaces_job_or_instance(self) -> None:
        example, *_ = re.findall(r"```yaml\n(.*?)```", (DOCS / "howto/alerts.md").read_text(), re.DOTALL)
        [job] = yaml.safe_load(example)["scrape_configs"]
        self.assertIs(job.get("honor_labels"), True)
        labels = {label for metric in METRICS for label in metric.labels}
        self.assertEqual(labels & {"job", "instance"}, set())


class Dashboard(SynchronousTestCase):
    def test_its_queries_are_valid(self) -> None:
        expressions = dashboard_expressions()
        self.assertGreater(len(expressions), 30)
        self.assertEqual([expression for expression in expressions if "$" in expression], [])

        # promtool checks only files of rules, so each query becomes a recording rule.
        rules = [
            {"record": "panel:query", "labels": {"number": str(number)}, "expr": expression}
            for number, expression in enumerate(expressions)
        ]
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory) / "rules.yml"  # JSON is YAML.
            path.write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
            checked = promtool("check", "rules", path)
        self.assertEqual(checked.returncode, 0, checked.stdout + checked.stderr)

    def test_its_metrics_exist(self) -> None:
        named = {name for expression in dashboard_expressions() for name in METRIC_NAME.findall(expression)}
        self.assertEqual(named - exported_names(), set())


class RealDaemon(SynchronousTestCase):
    def setUp(self) -> None:
        self.daemon = self.start()

    def start(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def get(self, **headers: str) -> tuple[str, str]:
        """Return the content type and the body of ``/metrics``."""
        request = urllib.request.Request(f"http://127.0.0.1:{self.daemon.http_port}/metrics", headers=headers)
        with urllib.request.urlopen(request, timeout=20) as answer:
            return answer.headers["Content-Type"], answer.read().decode()

    def test_a_scrape_is_valid_and_agrees_with_the_stats(self) -> None:
        node = self.daemon.publisher(1, "one")
        self.addCleanup(node.close)
        node.send([event_of(event_json("Wal.Fsync", ts=1, node=1, ms=number)) for number in range(20)])
        node.send([event_of(event_json("Swim.Confirm", ts=1, node=2))])
        node.seq += 5  # Five are lost.
        node.send([event_of(event_json("Wal.Fsync", ts=1, node=1, ms=1))])
        node.wait_stored()
        with self.daemon.watch() as ws:
            hear(ws)
            node.send([event_of(event_json("Wal.Fsync", ts=1, node=1, ms=number)) for number in range(3)])
            hear_events(ws, 3)
            self.daemon.get("/api/history?from=x")
            _, stats = self.daemon.get("/api/stats")
            _, body = self.get()
        scrape = Scrape(body)
        for name, labels, expected in (
            ("events_total", {"type": "Wal"}, 24),
            ("events_total", {"type": "Swim"}, 1),
            ("events_lost_total", {"node": "one"}, 5),
            ("publishers", {"state": "connected"}, 1),
            ("clients", {"encoding": "json"}, 1),
            ("sent_events_total", {"encoding": "json"}, 3),
            ("findings_open", {"rule": "node-dead", "severity": "critical"}, 1),
            ("findings_opened_total", {"rule": "node-dead", "severity": "critical"}, 1),
            ("incidents_open", {"severity": "critical"}, 1),
            ("rule_has_data", {"rule": "node-dead"}, 1),
            ("rule_has_data", {"rule": "two-leaders"}, 0),
            ("refusals_total", {"reason": "parameter"}, 1),
            ("ready", {}, 1),
        ):
            self.assertEqual(scrape.value(name, **labels), expected, (name, labels))
        self.assertEqual(sum(scrape.by("events_total", "type").values()), stats["total_events_received"])
        self.assertEqual(sum(scrape.by("events_lost_total", "node").values()), stats["ingest"]["lost"])
        self.assertEqual(scrape.value("log_events"), stats["buffer_events"])
        self.assertEqual(scrape.by("refusals_total", "reason"), stats["refusals"])
        [client] = stats["clients"]
        self.assertGreaterEqual(scrape.value("sent_bytes_total", encoding="json"), client["bytes_sent"])
        self.assertGreaterEqual(scrape.value("tick_duration_seconds_count"), 2)
        self.assertLessEqual(LIBRARY_METRICS, scrape.names)
        checked = promtool("check", "metrics", stdin=body)
        self.assertEqual((checked.returncode, checked.stdout + checked.stderr), (0, ""))

    def test_the_accept_header_selects_the_format(self) -> None:
        content_type, _ = self.get()
        self.assertEqual(content_type, "text/plain; version=0.0.4; charset=utf-8")

        prometheus = "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.1"
        content_type, body = self.get(Accept=prometheus)
        self.assertTrue(content_type.startswith("application/openmetrics-text; version=1.0.0"), content_type)
        self.assertTrue(body.endswith("# EOF\n"))
        self.assertEqual(Scrape(body, is_openmetrics=True).value("ready"), 1)

    def test_with_a_token_file_it_needs_a_token(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            tokens = Path(directory) / "tokens"
            tokens.write_text(token_named("scraper"))
            self.daemon = self.start(*both_ports(tokens))
        with self.assertRaises(urllib.error.HTTPError) as raised:
            self.get()
        raised.exception.close()
        self.assertEqual(raised.exception.code, 401)
        _, body = self.get(Authorization="Bearer " + token_named("scraper"))
        scrape = Scrape(body)
        self.assertEqual(scrape.value("refusals_total", reason="UNAUTHENTICATED"), 1)
