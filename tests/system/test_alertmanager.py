"""Pages of real daemons in ``/metrics``, and through Prometheus and Alertmanager with the manual's settings."""

import json
import re
import signal
import subprocess
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlencode
from urllib.request import urlopen

import yaml
from prometheus_client import generate_latest

from tests.support.durations import record_duration
from tests.support.paths import ROOT
from tests.support.ports import reserved_port
from tests.support.processes import preloaded
from tests.support.processes.child import Child
from tests.support.processes.daemon import Daemon, Publisher, environment
from tests.support.processes.shared_case import SharedCase
from tests.support.programs import program
from tests.support.waiting import TIMEOUT_S, wait_until
from tests.support.web.scrape import Scrape
from tests.support.web.webhook import Webhook
from vizd.diagnosis.notify.pages import Page
from vizd.monitoring.page_metrics import page_metrics
from vizd.wire.vizd_pb2 import SWIM_KIND_CONFIRM, RaftEvt, SwimEvt, VizEvent

RULE_OF_3_1 = """
max by (job, cluster, incident, page, severity) (norikv_vizd_page_info)
or max by (job, cluster, incident, page, severity) (ALERTS{alertname="Copy"})
and on (job, page) last_over_time(norikv_vizd_page_info[1h])
unless on (job, page) (last_over_time(norikv_vizd_page_info[1h]) and on (job, instance) norikv_vizd_pages_open)
"""


def get(port: int, target: str) -> str:
    with urlopen(f"http://127.0.0.1:{port}{target}", timeout=TIMEOUT_S) as answer:
        return answer.read().decode()


def pages_of(daemon: Daemon) -> list[dict[str, str]] | None:
    """Return the labels of each page; ``None`` if the daemon does not know its pages."""
    scrape = Scrape(get(daemon.http_port, "/metrics"))
    if "norikv_vizd_pages_open" not in scrape.names:
        return None
    return [dict(labels) for name, labels in scrape.series if name == "norikv_vizd_page_info"]


def series_of(prometheus_port: int, expression: str) -> list[dict[str, str]]:
    """Return the labels of each series in the result of a query."""
    answer = json.loads(get(prometheus_port, f"/api/v1/query?{urlencode({'query': expression})}"))
    return [each["metric"] for each in answer["data"]["result"]]


def election(leader: int, shard: int, term: int) -> VizEvent:
    return VizEvent(raft=RaftEvt(shard=shard, term=term, leader_elected=RaftEvt.LeaderElected(node=leader)))


class PagesCase(SharedCase):
    def alone(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def connect(self, daemon: Daemon, suffix: str = "") -> dict[int, Publisher]:
        """Connect three nodes with one shard, which the first has led last."""
        nodes = {node: self.publisher(daemon, node, f"db-{node}{suffix}") for node in (3, 2, 1)}
        for term, (node, publisher) in enumerate(nodes.items(), start=1):
            publisher.send([election(node, shard=0, term=term)])
            publisher.wait_stored()
        return nodes

    def kill(self, daemon: Daemon, nodes: dict[int, Publisher], *dead: int) -> None:
        for node in dead:
            nodes.pop(node).close()
        daemon.wait_for_stats(lambda stats: len(stats["publishers"]) == len(nodes))
        nodes[1].send([VizEvent(swim=SwimEvt(node=node, kind=SWIM_KIND_CONFIRM)) for node in dead])


class RestartTests(PagesCase):
    def test_a_daemon_has_the_same_page_after_a_crash(self) -> None:
        directory = Path(self.mktemp()).absolute()
        first = self.alone(f"--data-dir={directory}")
        self.kill(first, self.connect(first), 2)
        record = directory / "notifications-prometheus.json"
        first.wait_until(lambda: record.exists() and json.loads(record.read_text())["pages"]["by_alert"])
        [page] = pages_of(first)
        first.end(signal.SIGKILL)
        second = self.alone(f"--data-dir={directory}")
        second.wait_until(lambda: pages_of(second) is not None)
        self.assertEqual(pages_of(second), [page])

    def test_all_daemons_of_a_redis_have_the_same_pages_also_after_the_first_has_stopped(self) -> None:
        self.redis()
        first = self.daemon()
        first.wait_until(lambda: pages_of(first) == [])
        second = self.daemon()
        nodes = self.connect(second)
        self.kill(second, nodes, 2)
        second.wait_until(lambda: pages_of(second))
        [page] = pages_of(first)
        self.assertEqual(pages_of(second), [page])

        first.end()
        third = self.daemon()
        self.kill(second, nodes, 3)
        third.wait_until(lambda: len(pages_of(third) or ()) == 2 and pages_of(third) == pages_of(second))
        self.assertEqual(pages_of(third)[0], page)


class AlertmanagerTests(PagesCase):
    def setUp(self) -> None:
        self.place = Path(self.mktemp()).absolute()
        self.place.mkdir()
        examples = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/howto/alerts.md").read_text(), re.DOTALL)
        self.scraping, self.routing, self.relabeling = map(yaml.safe_load, examples)
        self.pager = Webhook()
        self.addCleanup(self.pager.close)

    def serve(self, name: str, config: dict[str, Any], *options: str) -> int:
        """Start Prometheus or Alertmanager, and return its port when it is ready."""
        port = reserved_port()
        path = self.place / f"{name}.yml"
        path.write_text(yaml.safe_dump(config))
        command = [program(name), f"--config.file={path}", f"--web.listen-address=127.0.0.1:{port}", *options]
        output = self.place / f"{name}.log"
        with output.open("w") as file:
            server = Child(command, stdout=file, stderr=subprocess.STDOUT)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)

        def is_ready() -> bool:
            self.assertIsNone(server.poll(), output.read_text())
            try:
                return bool(get(port, "/-/ready"))
            except OSError:
                return False

        wait_until(is_ready, explain=output.read_text)
        return port

    def start_alertmanager(self) -> int:
        webhook = {"url": f"http://127.0.0.1:{self.pager.port}/"}
        receivers = [{"name": "nobody"}, {"name": "pager", "webhook_configs": [webhook]}]
        config = {"route": self.routing["route"] | {"receiver": "nobody"}, "receivers": receivers}
        storage = f"--storage.path={self.place}/alertmanager"
        return self.serve("prometheus-alertmanager", config, storage, "--cluster.listen-address=")

    def start_prometheus(self, *daemons: Daemon) -> int:
        [job] = self.scraping["scrape_configs"]
        del job["authorization"]
        job["static_configs"] = [{"targets": [f"127.0.0.1:{daemon.http_port}" for daemon in daemons]}]
        alertmanager = {"static_configs": [{"targets": [f"127.0.0.1:{self.start_alertmanager()}"]}]}
        config = {
            "scrape_configs": [job],
            "rule_files": [str(ROOT / "docs/alerts.yml")],
            "alerting": {"alertmanagers": [alertmanager]},
        }
        return self.serve("prometheus", config, f"--storage.tsdb.path={self.place}/prometheus")

    def test_an_outage_that_is_over_before_its_scrape_reaches_the_pager_and_a_silenced_death_does_not(self) -> None:
        planned = self.alone("--cluster-name=planned")
        failing = self.alone("--cluster-name=prod-eu", "--public-url=https://v.example", "--incident-end-s=1")
        planned_nodes = self.connect(planned)
        silence = ("silence", "1h", "db-2", f"--grpc=127.0.0.1:{planned.grpc_port}")
        url = f"--url=http://127.0.0.1:{planned.http_port}"
        done = preloaded.run("vizctl", url, *silence, environment=environment(), timeout=TIMEOUT_S)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.kill(planned, planned_nodes, 2)

        self.kill(failing, self.connect(failing), 2, 3)
        failing.wait_until(lambda: pages_of(failing))
        paged_s = time.monotonic()
        [incident] = failing.get("/api/incidents")[1]["incidents"]
        self.client(failing, 2, "db-2")
        self.client(failing, 3, "db-3")
        failing.wait_until(lambda: not failing.get("/api/incidents?open")[1]["incidents"])
        # It scrapes no earlier than 5 s after its start, so this is slower than a Prometheus that already runs.
        prometheus_port = self.start_prometheus(planned, failing)

        wait_until(lambda: self.pager.posts)
        record_duration("alertmanager", time.monotonic() - paged_s)
        [alert] = self.pager.posts[0]["alerts"]
        labels, annotations = alert["labels"], alert["annotations"]
        self.assertEqual((alert["status"], labels["severity"]), ("firing", "critical"))
        self.assertEqual((labels["cluster"], labels["incident"]), ("prod-eu", incident["id"]))
        self.assertEqual(self.pager.posts[0]["groupLabels"].keys(), {"cluster", "incident", "page"})
        self.assertEqual((annotations["cause"], annotations["nodes"]), (incident["cause"], "2, 3"))
        self.assertEqual(annotations["link"], f"https://v.example/?incident={incident['id']}")
        self.assertIn("db-2 and db-3 died", annotations["title"])
        self.assertIn("no writes", annotations["description"])

        query = partial(series_of, prometheus_port)

        # The scrape that has the silenced death has no page, so the rule has nothing to fire on.
        instance = f'instance="127.0.0.1:{planned.http_port}"'
        wait_until(lambda: query(f'norikv_vizd_incident_info{{{instance}, severity="critical"}}'))
        self.assertEqual([each["cluster"] for each in query("norikv_vizd_page_info")], ["prod-eu"])
        self.assertEqual([each["cluster"] for each in query('ALERTS{alertname="NorikvVizdPage"}')], ["prod-eu"])
        self.assertEqual(len(self.pager.posts), 1)

    def start_quick_prometheus(self, ports: list[int], **job_options: Any) -> int:
        """Start one that scrapes and evaluates often. Its alert ``Copy`` is a user's copy of the rule of 3.1.0."""
        [pages, _] = yaml.safe_load((ROOT / "docs/alerts.yml").read_text())["groups"]
        rules = [*pages["rules"], {"alert": "Copy", "expr": RULE_OF_3_1}]
        path = self.place / "rules.yml"
        path.write_text(yaml.safe_dump({"groups": [pages | {"interval": "250ms", "rules": rules}]}))
        [job] = self.scraping["scrape_configs"]
        del job["authorization"]
        targets = [f"127.0.0.1:{port}" for port in ports]
        job |= {"scrape_interval": "1s", "static_configs": [{"targets": targets}], **job_options}
        config = {"scrape_configs": [job], "rule_files": [str(path)]}
        return self.serve("prometheus", config, f"--storage.tsdb.path={self.place}/prometheus")

    def test_a_restart_with_a_new_log_keeps_the_alert_and_the_same_log_ends_it_at_another_address(self) -> None:
        memory_port, first_port, second_port = ports = [reserved_port() for _ in range(3)]
        query = partial(series_of, self.start_quick_prometheus(ports))

        def firing(name: str) -> set[str]:
            return {each["cluster"] for each in query(f'ALERTS{{alertname="{name}"}}')}

        in_memory = ("--cluster-name=memory", f"--port={memory_port}")
        on_disk = ("--cluster-name=disk", f"--data-dir={self.place}/data", "--incident-end-s=1")
        daemons = [self.alone(*in_memory), self.alone(*on_disk, f"--port={first_port}")]
        for daemon in daemons:
            self.kill(daemon, self.connect(daemon), 2)
        wait_until(lambda: firing("NorikvVizdPage") == firing("Copy") == {"memory", "disk"})
        for daemon in daemons:
            daemon.end()

        # The pod that returns has no page left, as if the incident had ended before its first scrape.
        record = self.place / "data/notifications-prometheus.json"
        record.write_text(json.dumps(json.loads(record.read_text()) | {"pages": {}}))
        self.alone(*in_memory)
        wait_until(lambda: firing("Copy") == {"disk"})
        self.assertEqual(firing("NorikvVizdPage"), {"memory", "disk"})
        self.alone(*on_disk, f"--port={second_port}")
        wait_until(lambda: firing("NorikvVizdPage") == {"memory"})

    def test_the_relabeling_of_the_manual_keeps_all_labels_within_200_bytes(self) -> None:
        daemon = self.alone("--public-url=https://v.example")
        self.kill(daemon, self.connect(daemon, suffix="-of-the-east-rack"), 2, 3)
        sentence = "A sentence about db-12."
        texts = {
            "fits": ("x" * 200, "x" * 200),
            "sentences": (f"{sentence}\n" * 30, "\n".join([sentence] * 8)),
            "word": ("x" * 201, "x" * 200),
            "wide": ("\U0001f4be" * 200, "\U0001f4be" * 50),
        }
        link = "https://v.example/".ljust(201, "a")
        pages = {
            name: Page("x.1", "critical", "", text, text, "node-dead", tuple(range(1_000)), link, at_ms=0)
            for name, (text, _) in texts.items()
        }
        extreme = Webhook()
        self.addCleanup(extreme.close)
        extreme.page = generate_latest(SimpleNamespace(collect=lambda: page_metrics(pages, "log")))
        ports = [daemon.http_port, extreme.port]
        query = partial(series_of, self.start_quick_prometheus(ports, label_value_length_limit=200, **self.relabeling))

        wait_until(lambda: len(query("norikv_vizd_page_info")) > len(texts), explain=lambda: str(query("up == 0")))
        scraped = {each["page"]: each for each in query("norikv_vizd_page_info")}
        for name, (_, expected) in texts.items():
            self.assertEqual(scraped[name]["description"], expected)
            self.assertRegex(scraped[name]["nodes"], r"^0, 1, .*\d,$")
            self.assertNotIn("link", scraped[name])
        [whole] = pages_of(daemon)
        short = scraped[whole["page"]]
        self.assertGreater(len(whole["description"]), 200)
        self.assertTrue(whole.pop("description").startswith(short["description"]))
        self.assertEqual({name: short[name] for name in whole}, whole)
