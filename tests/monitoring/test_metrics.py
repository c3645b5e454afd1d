"""Tests of ``vizd.monitoring.metrics``: the counters of the daemon and the response to a scrape."""

import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.coalescer import some_coalescer
from tests.support.durations import timed
from tests.support.events.decoded import WindowEvent, draft, fsyncs, memory_log, window_event
from tests.support.folds.windows import mark
from tests.support.grpc.server import ingest_service
from tests.support.notifications import expiry_in
from tests.support.watch.requests import requests_event
from tests.support.web.fake_sockets import FakeSocketClient, FakeSocketServer
from tests.support.web.scrape import Scrape
from vizd.config.reading import read_config
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.notify.pages import Page
from vizd.eventlog.marks import CLOSED, PublisherId, PublisherMark, SilenceRequest
from vizd.eventlog.window import Window, WindowDraft
from vizd.eventlog.window_builder import WindowBuilder
from vizd.folds import Folds, Settings
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Registry
from vizd.monitoring import cluster_metrics
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.metric_definitions import METRICS, MetricType
from vizd.monitoring.metrics import MAX_REASONS, DaemonCollector, Exposition
from vizd.monitoring.tally import Tally
from vizd.stream.encoding import MESSAGEPACK
from vizd.web.admission import Admission


def _requests(succeeded: int, not_leader: int, failed: int, total_ms: float) -> WindowEvent:
    counts = {"succeeded": succeeded, "not_leader": not_leader, "failed": failed, "total_ms": total_ms}
    return window_event("Requests", node=1, interval_ms=2_000, **counts)


class CollectorTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.server = FakeSocketServer(memory_log())
        self.log = self.server.log
        self.registry = Registry()
        self.admission = Admission()
        self.tally = Tally()
        self.log.listen(self.tally.count_window)
        clock = Clock()
        inbox = Inbox()
        self.coalescer = some_coalescer(inbox, WindowBuilder(self.log, 0, 0), 50, clock, lambda: 0)
        ingest = ingest_service(self.registry, inbox, clock)
        folds = Folds(Settings(3_600_000))
        folds.subscribe_to(self.log)
        status = DaemonStatus(
            log=self.log,
            clients=self.server.clients,
            coalescer=self.coalescer,
            ingest=ingest,
            inbox=inbox,
            registry=self.registry,
            admission=self.admission,
            insight=folds.insight,
            monotonic=clock.seconds,
            started_s=0.0,
            present=Present(folds.silences, folds.cluster),
            expiries=lambda: [expiry_in(days=1)],
        )
        config = read_config({"buffer-mb": "64", "buffer-minutes": "5", "max-clients": "7"}, {})
        self.incidents = folds.incidents
        sent = {("1", "Slack", "sent", "Team chat"): 1}
        page = Page("x.1", "critical", "prod", "2 died.", "Start it.", "node-dead", (2,), "https://v.example", at_ms=0)
        pages = {"norikv-vizd-1f": page}
        collector = DaemonCollector(
            config, status, folds, self.tally, lambda: pages, notifications=sent, heartbeats={"sent": 1}
        )
        self.exposition = Exposition(collector)

    def scrape(self) -> Scrape:
        return Scrape(self.exposition.response()[1].decode())

    def publish(self, at_ms: int, events: Sequence[WindowEvent] = (), node: int = 1, name: str | None = None) -> None:
        marks = [mark(node, events=len(events), connected=True, name=name)]
        self.log.append(replace(draft(at_ms, events), marks=marks))

    def test_it_has_each_metric_of_the_catalogue_with_its_type_and_labels_and_no_other(self) -> None:
        self.tally.lost_events["one"] = 0
        self.admission.refusals["host"] += 1
        self.publish(950, [window_event("Lsm.DiskProbe", node=1, total_bytes=1)])
        self.publish(1_000, [window_event("Swim.Confirm", node=2), *fsyncs(1), requests_event(1, reads_succeeded=1)])
        self.log.append(replace(draft(1_050), marks=[SilenceRequest(60_000, (1,)).to_mark()]))
        scrape = self.scrape()
        own = {name: type_ for name, type_ in scrape.types.items() if name.startswith("norikv_vizd_")}
        self.assertEqual(own, {metric.name.removesuffix("_total"): metric.kind for metric in METRICS})
        for metric in METRICS:
            name = f"{metric.name}_count" if metric.kind is MetricType.HISTOGRAM else metric.name
            labels = {frozenset(dict(pairs)) for each, pairs in scrape.series if each == name}
            self.assertEqual(labels, {frozenset(metric.labels)}, metric.name)
            self.assertEqual(scrape.help[metric.name.removesuffix("_total")], metric.meaning)

    def test_a_certificate_has_its_remaining_time_and_that_of_its_warning(self) -> None:
        scrape = self.scrape()
        self.assertEqual(scrape.by("certificate_remaining_seconds", "option"), {"--tls-cert": 86_400})
        self.assertEqual(scrape.by("certificate_warning_seconds", "option"), {"--tls-cert": 14 * 86_400})

    def test_writes_and_reads_have_rates_of_their_own(self) -> None:
        self.publish(1_000, [requests_event(1, writes_succeeded=3, writes_unanswered=2, reads_failed=7)])
        self.publish(2_000, [_requests(10, 4, 2, 32.0)])  # An earlier watcher.
        rate = partial(self.scrape().value, "node_operations_per_second", node="node-1", number="1")
        self.assertEqual(rate(operation="write", status="success"), 3)
        self.assertEqual(rate(operation="write", status="unanswered"), 2)
        self.assertEqual((rate(operation="write", status="error"), rate(operation="read", status="error")), (0, 7))

    def test_requests_are_rates_over_the_time_that_was_measured(self) -> None:
        self.publish(1_000, [_requests(10, 4, 2, 32.0)])
        self.publish(9_000, [_requests(30, 0, 0, 60.0)])
        scrape = self.scrape()
        self.assertEqual(
            scrape.by("node_requests_per_second", "status"), {"success": 10, "not_leader": 1, "error": 0.5}
        )
        self.assertEqual(scrape.by("node_request_mean_seconds", "number"), {"1": 0.002})

    def test_a_node_loses_its_rates_with_its_verdict_and_not_with_its_connection(self) -> None:
        def nodes_with_rates() -> list[set[str]]:
            names = ("node_requests_per_second", "node_operations_per_second", "node_request_mean_seconds")
            series = self.scrape().series
            return [{dict(pairs)["number"] for each, pairs in series if each.endswith(name)} for name in names]

        for node in (1, 2):
            self.publish(950 + 50 * node, [requests_event(node, writes_succeeded=100)], node=node)
        self.log.append(replace(draft(2_000), marks=[mark(2, connected=False, end=CLOSED)]))
        self.assertEqual(nodes_with_rates(), [{"1", "2"}] * 3)
        self.publish(4_000, [window_event("Swim.Confirm", 1, node=2)])
        self.assertEqual(nodes_with_rates(), [{"1"}] * 3)

    def test_names_follow_the_conventions_of_prometheus(self) -> None:
        for metric in METRICS:
            self.assertRegex(metric.name, r"^norikv_vizd(_[a-z]+)+$")
            self.assertEqual(metric.name.endswith("_total"), metric.kind is MetricType.COUNTER, metric.name)
            self.assertNotRegex(metric.name, r"_(ms|minutes|mb|kb)\b")

    def test_both_formats_have_the_same_values(self) -> None:
        self.log.append(draft(1_000, fsyncs(3)))
        content_type, body = self.exposition.response(is_openmetrics=True)
        self.assertTrue(content_type.startswith("application/openmetrics-text"), content_type)
        openmetrics = Scrape(body.decode(), is_openmetrics=True)
        text = self.scrape()

        def own(scrape: Scrape) -> dict[object, float]:
            return {key: value for key, value in scrape.series.items() if key[0].startswith("norikv")}

        self.assertEqual(own(openmetrics), own(text))

    def test_two_daemons_in_one_process_have_separate_metrics(self) -> None:
        other = CollectorTests()
        other.setUp()
        other.log.append(draft(1_000, fsyncs(3)))
        self.assertEqual(
            (self.scrape().value("events_total", type="Wal"), self.scrape().value("windows_total")), (0, 0)
        )
        self.assertEqual(other.scrape().value("events_total", type="Wal"), 3)

    def test_the_size_of_the_log_and_its_limits(self) -> None:
        self.log.append(draft(1_000, fsyncs(3)))
        self.log.append(draft(3_500, fsyncs(2), 100))
        scrape = self.scrape()
        self.assertEqual((scrape.value("log_windows"), scrape.value("log_events")), (2, 5))
        self.assertEqual(
            (scrape.value("log_bytes"), scrape.value("log_limit_bytes")), (self.log.memory_bytes, 64 << 20)
        )
        self.assertEqual((scrape.value("log_oldest_age_seconds"), scrape.value("log_wanted_age_seconds")), (2.6, 300))
        self.assertEqual(scrape.value("log_shortened"), 0)

    def test_the_lateness_duration_and_failures_of_ticks_are_counted(self) -> None:
        self.coalescer.lateness.observe(0.3)
        self.coalescer.durations.observe(0.004)
        self.coalescer.failures = 2
        scrape = self.scrape()
        lateness = scrape.by("tick_lateness_seconds_bucket", "le")
        self.assertEqual((lateness["0.25"], lateness["0.5"], lateness["+Inf"]), (0, 1, 1))
        self.assertEqual(scrape.value("tick_duration_seconds_sum"), 0.004)
        self.assertEqual((scrape.value("tick_duration_seconds_count"), scrape.value("tick_failures_total")), (1, 2))

    def test_publishers_and_their_invalid_and_unknown_events(self) -> None:
        streams = [
            self.registry.connect(PublisherId(node, f"node-{node}", 1), 1, 0, lambda _: None)[0] for node in (1, 2, 3)
        ]
        self.registry.mark_silent(streams[0])
        self.registry.add_event_counts(streams[1].known, received=5, invalid=3, unknown=2)
        self.registry.account_message(streams[2], 1, 4, 0)
        scrape = self.scrape()
        self.assertEqual(scrape.by("publishers", "state"), {"connected": 2, "silent": 1})
        self.assertEqual((scrape.value("events_invalid_total"), scrape.value("events_unknown_total")), (3, 2))

    def test_findings_that_opened_before_the_collector_existed_are_counted(self) -> None:
        self.publish(10_000, [window_event("Swim.Confirm", ts=10_000, node=2)])
        open_now = {rule: count for rule, count in self.scrape().by("findings_open", "rule").items() if count}
        self.assertEqual(open_now, {"node-dead": 1})

    def test_open_incidents_by_severity_and_with_their_titles(self) -> None:
        self.assertEqual(self.scrape().by("incidents_open", "severity"), {"critical": 0, "warning": 0, "info": 0})
        self.publish(1_000, [window_event("Swim.Confirm", node=2), *fsyncs(1)])
        scrape = self.scrape()
        self.assertEqual(scrape.by("incidents_open", "severity"), {"critical": 1, "warning": 0, "info": 0})
        [incident] = self.incidents.open_incidents()
        self.assertIn("ode 2", incident.title)
        self.assertEqual(scrape.value("incident_info", id=incident.id, severity="critical", title=incident.title), 1)

    def test_the_number_of_incidents_with_a_title_is_limited(self) -> None:
        count = 5
        self.patch(cluster_metrics, "MAX_INCIDENTS", 3)
        self.log.append(WindowDraft(1_000, 50, [], [], [mark(node, connected=True) for node in range(count)]))
        for node in range(count):  # The same problem of several nodes at one time would be one incident.
            marks = [mark(each, lost=1) for each in range(node + 1)]
            for second in range(0, 300, 30):
                self.log.append(WindowDraft((2 + node * 300 + second) * 1_000, 50, [], [], marks))
        scrape = self.scrape()
        self.assertEqual(scrape.value("incidents_open", severity="warning"), count)
        self.assertEqual(len(scrape.by("incident_info", "id")), 3)

    def test_a_node_may_have_any_name(self) -> None:
        name = 'a"b\\c d é {}'
        self.tally.count_window(_window_with(PublisherMark(PublisherId(1, name, 1), 1, 0, lost=4)))
        self.assertEqual(self.scrape().value("events_lost_total", node=name), 4)

    def test_control_characters_in_names_are_escaped(self) -> None:
        self.publish(1_000, fsyncs(1), name="a\x1b[31m\x9b\n\u202eb")
        scrape = self.scrape()
        for metric in ("events_lost_total", "node_led_shards", "node_fsync_seconds"):
            self.assertEqual(list(scrape.by(metric, "node")), [r"a\x1b[31m\x9b\n\u202eb"])

    def test_nodes_shards_and_leaders_follow_the_verdicts(self) -> None:
        def counts(metric: str, label: str) -> dict[str, float]:
            return {value: count for value, count in self.scrape().by(metric, label).items() if count}

        self.assertEqual(self.scrape().value("shards", writes="no", reason="no-majority"), 0)
        for node in (1, 2, 3):
            self.publish(1_000, [window_event("Wal.Fsync", node, owner=7, node=node)], node)
        self.publish(1_100, [window_event("Raft.LeaderElected", shard=7, term=1, node=1)])
        self.assertEqual((counts("nodes", "verdict"), counts("shards", "reason")), ({"up": 3}, {"majority": 1}))
        self.assertEqual(self.scrape().by("node_led_shards", "node"), {"node-1": 1, "node-2": 0, "node-3": 0})
        # Without windows, the daemon would seem to have paused, and the streams would only be interrupted.
        for at_ms in range(2_000, 20_000, 1_000):
            self.log.append(WindowDraft(at_ms, 1_000, [], [], []))
        self.log.append(WindowDraft(20_000, 50, [], [], [mark(node, connected=False) for node in (2, 3)]))
        self.publish(25_000, [window_event("Swim.Confirm", ts=25_000, node=node) for node in (2, 3)])
        self.assertEqual(counts("nodes", "verdict"), {"up": 1, "dead": 2})
        self.assertEqual(self.scrape().value("shards", writes="no", reason="no-majority"), 1)

    def test_fsyncs_count_for_a_minute(self) -> None:
        self.publish(1_000, [*fsyncs(1, first=2) * 150, *fsyncs(1, first=9) * 49])
        self.publish(55_000, fsyncs(1, first=1_500))
        self.assertEqual(self.scrape().by("node_fsync_seconds", "rank"), {"0.5": 0.002, "0.99": 0.009, "1": 1.5})
        self.publish(61_000)
        self.assertGreater(self.scrape().by("node_fsync_seconds", "rank")["0.5"], 1.4)
        self.publish(111_000)
        self.assertEqual(self.scrape().by("node_fsync_seconds", "rank"), {})

    def test_a_limited_number_of_nodes_has_series_and_names_may_be_equal(self) -> None:
        self.patch(cluster_metrics, "MAX_NODES", 2)
        self.publish(1_000, [window_event("Swim.Alive", node=0)], name="same")
        self.publish(1_100, node=2, name="same")
        scrape = self.scrape()
        self.assertEqual(scrape.by("node_led_shards", "number"), {"1": 0, "2": 0})
        self.assertEqual(sum(scrape.by("nodes", "verdict").values()), 3)

    def test_clients_and_sent_messages_by_encoding(self) -> None:
        before = self.scrape()
        self.assertEqual(
            (before.by("clients", "encoding"), before.value("clients_limit")), ({"json": 0, "messagepack": 0}, 7)
        )
        one = FakeSocketClient(self.server)
        two = FakeSocketClient(self.server, MESSAGEPACK)
        self.server.append(3)
        scrape = self.scrape()
        self.assertEqual(scrape.by("clients", "encoding"), {"json": 1, "messagepack": 1})
        for client, encoding in ((one, "json"), (two, "messagepack")):
            frames = client.socket.frames
            self.assertEqual(scrape.value("sent_frames_total", encoding=encoding), len(frames))
            self.assertEqual(
                scrape.value("sent_bytes_total", encoding=encoding), sum(len(frame.payload) for frame in frames)
            )
            self.assertEqual(scrape.value("sent_batches_total", encoding=encoding), 1)
            self.assertEqual(scrape.value("sent_events_total", encoding=encoding), 3)

    def test_no_counter_goes_down_when_clients_leave(self) -> None:
        client = FakeSocketClient(self.server, max_lag_ms=100)
        client.stall()
        for _ in range(10):
            self.server.append(1)
        client.take()
        before = self.scrape()
        self.assertEqual(before.value("gaps_total", reason="slow"), 1)
        client.dashboard.on_disconnected(4008, "")
        after = self.scrape()
        counters = [key for key in before.series if key[0].endswith("_total") and key[0].startswith("norikv")]
        self.assertGreater(len(counters), 50)
        for key in counters:
            self.assertGreaterEqual(after.series[key], before.series[key], key)
        self.assertEqual(after.value("gaps_total", reason="slow"), 1)
        self.assertEqual(
            (after.value("client_closes_total", code="4008"), after.by("clients", "encoding")["json"]), (1, 0)
        )

    def test_the_lag_of_clients_by_rank(self) -> None:
        clients = [FakeSocketClient(self.server, max_lag_ms=0) for _ in range(10)]
        clients[0].stall()
        for _ in range(10):
            self.server.append(1)
        lag = self.scrape().by("client_lag_seconds", "rank")
        slowest_s = clients[0].dashboard.lag_ms() / 1_000
        self.assertGreater(slowest_s, 0.3)
        self.assertEqual(lag, {"0.5": 0, "0.9": 0, "0.99": slowest_s, "1": slowest_s})

    def test_a_paused_client_has_no_lag_until_it_resumes(self) -> None:
        clients = [FakeSocketClient(self.server, max_kbps=budget) for budget in (None, 150)]
        for client in clients:
            client.tell(type="pause")
        for _ in range(10):
            self.server.append(1)
        self.assertEqual(self.scrape().by("client_lag_seconds", "rank"), {"0.5": 0, "0.9": 0, "0.99": 0, "1": 0})
        self.assertEqual([client.dashboard.stats_fields()["lag_ms"] for client in clients], [450, 500])
        clients[0].stall()
        clients[0].tell(type="resume", catch_up=True)
        self.assertEqual(self.scrape().value("client_lag_seconds", rank="1"), 0.45)

    def test_unusual_close_codes_are_one_series(self) -> None:
        self.server.clients.closes.update({1001: 2, 3000: 1, 4999: 3})
        codes = self.scrape().by("client_closes_total", "code")
        self.assertEqual((codes["1001"], codes["other"], codes["4008"], len(codes)), (2, 4, 0, 14))

    def test_refusals_by_reason_with_a_limited_number_of_reasons(self) -> None:
        self.admission.refusals["host"] += 3
        self.assertEqual(self.scrape().by("refusals_total", "reason"), {"host": 3})
        for number in range(MAX_REASONS + 9):
            self.admission.refusals[f"reason-{number}"] += 1
        reasons = self.scrape().by("refusals_total", "reason")
        self.assertEqual(
            (len(reasons), reasons["other"], sum(reasons.values())), (MAX_REASONS + 1, 10, MAX_REASONS + 12)
        )

    def test_a_scrape_with_a_thousand_clients_has_all_of_them(self) -> None:
        for _ in range(1_000):
            FakeSocketClient(self.server)
        for number in range(Tally.MAX_NODES):
            self.tally.lost_events[f"node-{number}"] = number
        scrape = self.scrape()
        self.assertEqual(sum(scrape.by("clients", "encoding").values()), 1_000)
        self.assertEqual(len(scrape.by("events_lost_total", "node")), Tally.MAX_NODES)
        with timed("scrape", time.process_time):
            self.exposition.response()


def _window_with(mark: PublisherMark) -> Window:
    return Window(1, 1_000, "test", WindowDraft(1_000, 50, [], [], [mark]), 0)
