"""The stream works without the diagnosis. ``tests/test_layers.py`` checks that this module imports none of it."""

import json
import time
from collections.abc import Iterator
from typing import Any

import httpx
from twisted.internet import reactor
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase
from websockets.sync.client import connect

from tests.support.events.protobuf import alive
from tests.support.grpc.server import NOW_MS, PATIENCE_S, ingest_service
from vizd.client.publisher import Publisher
from vizd.coalescer import Coalescer
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window_builder import WindowBuilder
from vizd.ingest.allowance import CpuTimes
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Registry
from vizd.state.newest.projection import Projection
from vizd.stream.encoding import IEncoder
from vizd.web.admission import Admission
from vizd.web.endpoints.history import HistoryEndpoint
from vizd.web.service import HttpService
from vizd.web.site import Root, make_site
from vizd.web.stream_parts import create_stream_parts
from vizd.web.websocket.endpoint import EventsEndpoint

HOUR_MS = 3_600_000
WINDOW_MS = 50


class NoUpdates:
    """The ``UpdateSource`` of a stream without a diagnosis."""

    def change_count(self) -> int:
        return 0

    def for_client(self, encoder: IEncoder, *, findings: bool, incidents: bool) -> None:
        return None


class StreamAlone(TestCase):
    timeout = 120

    def setUp(self) -> None:
        log = MemoryLog(origin="test", max_age_ms=HOUR_MS, max_bytes=1 << 20, epoch=b"an epoch")
        projection = Projection(HOUR_MS)
        log.listen(projection.fold)
        inbox = Inbox()
        coalescer = Coalescer(
            inbox=inbox,
            builder=WindowBuilder(log, NOW_MS, int(time.monotonic() * 1_000)),
            coalesce_ms=WINDOW_MS,
            reactor=reactor,
            monotonic=time.monotonic,
            wall_ms=lambda: NOW_MS,
            can_append=lambda: True,
            call_from_thread=None,
            cpu_times=lambda: CpuTimes(0, 0, 0, 0),
        )
        self.parts = create_stream_parts(
            log=log,
            projection=projection,
            new_projection=lambda: Projection(HOUR_MS),
            updates=NoUpdates(),
            admission=Admission(),
            reactor=reactor,
            monotonic=time.monotonic,
            wall_ms=lambda: NOW_MS,
            coalesce_ms=WINDOW_MS,
            max_clients=2,
        )
        self.ingest = ingest_service(Registry(), inbox, reactor)
        log.listen(self.ingest.acknowledge_window)
        root = Root(self.parts.admission)
        root.add_endpoint("/api/history", HistoryEndpoint(self.parts))
        root.add_endpoint("/ws/events", EventsEndpoint(self.parts))
        self.http = HttpService(make_site(root, reactor), ["127.0.0.1"], 0, reactor)
        for service in (self.parts.clients, coalescer, self.ingest, self.http):
            service.startService()
            self.addCleanup(service.stopService)
        self.addCleanup(self.parts.clients.drain)

    def connect(self) -> Any:
        return connect(f"ws://127.0.0.1:{self.http.port}/ws/events?json=true", open_timeout=PATIENCE_S)

    def publish_and_read(self) -> dict[str, Any]:
        """Publish an event, and return the events of the first batch on each way to a dashboard."""
        publisher = Publisher(f"127.0.0.1:{self.ingest.port}", node=1, node_name="node-1")
        with self.connect() as early:
            # The greeting shows that the session exists.
            early.recv(PATIENCE_S)
            publisher.start()
            publisher.emit(alive(7))
            self.assertTrue(publisher.close(PATIENCE_S), "the event is acked")
            live = next(batches_of(early))
        history = httpx.get(f"http://127.0.0.1:{self.http.port}/api/history", timeout=PATIENCE_S, trust_env=False)
        with self.connect() as late:
            state = next(batches_of(late))
        return {"live": live, "history": history.json()["batches"][0]["events"], "state": state}

    async def test_an_event_reaches_the_live_stream_the_history_and_the_state(self) -> None:
        received = await deferToThread(self.publish_and_read)
        for way, events in received.items():
            self.assertEqual([event["ts"] for event in events], [7], way)


def batches_of(websocket: Any) -> Iterator[list[Any]]:
    """Yield the events of each batch that has any."""
    while True:
        message = json.loads(websocket.recv(PATIENCE_S))
        if message["type"] == "batch" and message["data"]["events"]:
            yield message["data"]["events"]
