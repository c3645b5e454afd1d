"""Tests of ``vizd.monitoring.health``."""

import math
from pathlib import Path
from typing import Any

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.coalescer import some_coalescer
from tests.support.eventlog.disk import InlineWorker
from tests.support.eventlog.state_machine import now
from tests.support.events.decoded import draft, fsyncs, memory_log
from tests.support.folds.windows import mark
from tests.support.grpc.server import ingest_service
from tests.support.web.schemas import Described
from vizd import __version__
from vizd.diagnosis.incidents.present import Present
from vizd.eventlog.disk.log import RETRY_S, DiskLog
from vizd.eventlog.marks import PublisherId
from vizd.eventlog.window import WindowDraft
from vizd.eventlog.window_builder import WindowBuilder
from vizd.folds import Folds, Settings
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Registry
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.log_time import LogTimeCheck
from vizd.schema.schema import ref
from vizd.web.admission import Admission
from vizd.web.routes import openapi
from vizd.web.websocket.clients import Clients


class StatusTests(SynchronousTestCase):
    """``/health``, ``/ready``, ``/api/stats``."""

    def setUp(self) -> None:
        self.clock = Clock()
        self.log = memory_log()
        self.registry = Registry()
        inbox = Inbox()
        clients = Clients(
            self.log, 10, self.clock, self.clock.seconds, count_updates=lambda: 0, reactor_limit=lambda: math.inf
        )
        coalescer = some_coalescer(inbox, WindowBuilder(self.log, 0, 0), 50, self.clock, lambda: 0)
        coalescer.startService()
        self.ingest = ingest_service(self.registry, inbox, self.clock)
        self.admission = Admission()
        folds = Folds(Settings(3_600_000))
        folds.subscribe_to(self.log)
        self.status = DaemonStatus(
            log=self.log,
            clients=clients,
            coalescer=coalescer,
            ingest=self.ingest,
            inbox=inbox,
            registry=self.registry,
            admission=self.admission,
            insight=folds.insight,
            monotonic=self.clock.seconds,
            started_s=0.0,
            present=Present(folds.silences, folds.cluster),
        )

    def test_it_is_healthy_while_it_ticks(self) -> None:
        self.assertEqual(self.status.health(), (200, {"status": "ok", "version": __version__}))

    def test_it_is_unhealthy_when_the_tick_is_over_five_seconds_late(self) -> None:
        self.clock.rightNow += 5.04
        self.assertEqual(self.status.health()[0], 200)
        self.clock.rightNow += 0.02
        status, body = self.status.health()
        self.assertEqual((status, body["status"], body["version"]), (503, "unhealthy", __version__))
        self.assertIn("5.0 s late", body["reasons"][0])
        self.clock.advance(0)
        self.assertEqual(self.status.health()[0], 200)

    def test_it_is_degraded_for_a_minute_after_a_failed_tick(self) -> None:
        self.log.listen(lambda _: 1 / 0)
        self.clock.advance(1.05)
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)
        self.log._listeners.clear()
        status, body = self.status.health()
        self.assertEqual((status, body["status"]), (200, "degraded"))
        self.assertEqual(
            body["reasons"], ["a tick failed 0 s ago: ZeroDivisionError: division by zero; its events are lost"]
        )
        self.clock.pump([1.0] * 60)
        self.assertEqual(self.status.health()[1]["status"], "ok")

    def test_it_is_degraded_while_it_reads_the_nodes_late(self) -> None:
        def read(seconds: range, skew_ms: int) -> dict[str, Any]:
            for second in seconds:
                connected = True if second == 1 else None
                marks = [mark(node, connected=connected, skew_ms=skew_ms) for node in (1, 2, 3)]
                self.log.append(WindowDraft(second * 1_000, 50, [], [], marks))
            status, body = self.status.health()
            self.assertEqual(status, 200)
            return body

        self.assertEqual(read(range(1, 3), 0)["status"], "ok")
        late = read(range(3, 10), -20_000)
        self.assertEqual(late["status"], "degraded")
        [reason] = late["reasons"]
        self.assertIn("20 s late", reason)
        self.assertEqual(read(range(10, 15), 0)["status"], "ok")

    def test_it_is_degraded_while_the_log_is_far_ahead_of_the_clock(self) -> None:
        self.status.log_time = LogTimeCheck(self.log, lambda: 0)
        self.log.append(draft(7_200_000))
        status, body = self.status.health()
        self.assertEqual((status, body["status"]), (200, "degraded"))
        self.assertIn("2 h ahead of the clock", body["reasons"][0])

    def test_it_is_ready_when_both_ports_listen_and_it_is_not_draining(self) -> None:
        def reasons() -> tuple[int, Any]:
            status, body = self.status.ready()
            return status, body.get("reasons")

        self.assertEqual(reasons(), (503, ["the HTTP port is not open", "the gRPC port is not open"]))
        self.status.is_http_listening = True
        self.assertEqual(reasons(), (503, ["the gRPC port is not open"]))
        self.ingest.is_listening = True
        self.assertEqual(self.status.ready(), (200, {"status": "ready"}))
        self.status.is_draining = True
        self.assertEqual(reasons(), (503, ["shutting down"]))

    def test_it_is_degraded_and_not_ready_while_the_log_cannot_store_events(self) -> None:
        log = DiskLog(Path(self.mktemp()), "here", 3_600_000, 1 << 30, self.clock, tuple, monotonic=self.clock.seconds)
        log._start(InlineWorker(), [InlineWorker()])
        self.status.log = log
        self.status.is_http_listening = self.ingest.is_listening = True
        log._log_writer._connection.execute("PRAGMA query_only = ON")
        log.append(draft(0))
        self.clock.rightNow += 3
        reasons = ["nothing has been stored for 3 s: attempt to write a readonly database"]
        self.assertEqual(
            self.status.health(), (200, {"status": "degraded", "version": __version__, "reasons": reasons})
        )
        self.assertEqual(self.status.ready(), (503, {"status": "not ready", "reasons": reasons}))
        log._log_writer._connection.execute("PRAGMA query_only = OFF")
        self.clock.advance(RETRY_S)
        self.assertEqual(self.status.health()[1]["status"], "ok")
        self.assertEqual(self.status.ready()[0], 200)
        now(log.close())

    def test_the_stats_of_an_empty_daemon(self) -> None:
        stats = self.status.stats()
        for name, expected in (
            ("total_events_received", 0),
            ("total_batches_sent", 0),
            ("buffer_size", 0),
            ("buffer_events", 0),
            ("connected_clients", 0),
            ("oldest_event_ms", None),
            ("newest_event_ms", None),
            ("publishers", []),
            ("closes", {}),
            ("refusals", {}),
            ("tick_failures", 0),
            ("version", __version__),
            ("grpc", {"interfaces": ["127.0.0.1"], "port": 0}),
        ):
            self.assertEqual(stats[name], expected, name)

    def test_the_stats_count_all_stored_events_and_those_still_in_the_log(self) -> None:
        self.log.append(draft(1_000, fsyncs(3)))
        self.log.append(draft(1_050, fsyncs(2), 100))
        stats = self.status.stats()
        self.assertEqual((stats["total_events_received"], stats["buffer_size"], stats["buffer_events"]), (5, 2, 5))
        self.assertEqual((stats["oldest_event_ms"], stats["newest_event_ms"]), (1_000, 1_150))
        self.assertGreater(stats["buffer_bytes"], 0)

    def test_the_stats_list_every_publisher(self) -> None:
        stream, _ = self.registry.connect(PublisherId(7, "seven", 1), 1, 0, lambda _: None)
        self.registry.account_message(stream, 1, 10, 2)
        self.registry.add_event_counts(stream.known, 8, 1, 1)
        stats = self.status.stats()
        [publisher] = stats["publishers"]
        self.assertEqual(
            {name: publisher[name] for name in ("node", "name", "connected", "received", "invalid", "unknown", "lost")},
            {"node": 7, "name": "seven", "connected": True, "received": 8, "invalid": 1, "unknown": 1, "lost": 2},
        )
        self.assertEqual(stats["connected_publishers"], 1)
        self.registry.mark_silent(stream)
        stats = self.status.stats()
        self.assertEqual((stats["connected_publishers"], stats["publishers"][0]["connected"]), (0, False))

    def test_the_stats_match_their_schema(self) -> None:
        self.registry.connect(PublisherId(7, "seven", 1), 1, 0, lambda _: None)
        stats = self.status.stats()
        self.assertEqual(Described(openapi()).faults(ref("Stats"), stats), [])
        self.assertEqual(len(stats["publishers"]), 1)

    def test_the_stats_contain_uptime_lateness_and_refusals(self) -> None:
        self.clock.rightNow += 3.0
        self.admission.refusals["host"] += 2
        stats = self.status.stats()
        self.assertEqual((stats["uptime_ms"], stats["tick_late_ms"], stats["refusals"]), (3_000, 2_950, {"host": 2}))
