"""Which endpoints are costly, and what their queues promise. ``vizd.web.read_slots`` has the queues."""

from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

from twisted.internet.defer import Deferred, ensureDeferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.served_cluster import ServedCluster
from tests.support.web.memory_http import Browser
from tests.support.web.served_log import serve_log
from vizd.client.http_client import COSTLY_PATH
from vizd.web import read_slots
from vizd.web.api_endpoint import ApiEndpoint, PacedEndpoint
from vizd.web.endpoints import monitoring, ok_to_stop
from vizd.web.read_slots import Rank, ReadSlots, SharedReads
from vizd.web.routes import ENDPOINTS
from vizd.web.scheduling import ReadScheduler, Urgency
from vizd.web.site import Root

COSTLY = [endpoint for endpoint in ENDPOINTS if getattr(endpoint, "is_costly", False)]
# Those about the daemon itself need a whole daemon.
ABOUT_THE_LOG = [
    each
    for each in ENDPOINTS
    # ``ok_to_stop`` waits for the nodes, and has a limit of its own.
    if each.__module__ not in (monitoring.__name__, ok_to_stop.__name__) and each.operation.method == "GET"
]
PRESENT = ("/api/state", "/api/shards", "/api/storage", "/api/storage/heat", "/api/storage/fsyncs")


def is_answered(browser: Browser) -> bool:
    return browser.channel.requests == []


class EndpointTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = cluster = ServedCluster(shards=4)
        cluster.write(2, 1, 2, 3)
        cluster.kill(1, 2)
        cluster.wait(10)
        self.past_ms = cluster.now_ms
        cluster.wait(10)
        self.served = serve_log(cluster.log, cluster.folds, wall_ms=cluster.now_ms)
        self.incident = self.served.json("/api/incidents")["incidents"][0]["id"]
        self.root = Root(self.served.parts.admission)
        for endpoint_class in ABOUT_THE_LOG:
            self.root.add_endpoint(endpoint_class.operation.path, endpoint_class(self.served.parts))

    def ask(self, target: str) -> Browser:
        browser = Browser(self.root, self.served.clock)
        browser.ask(target)
        return browser

    def answer(self, target: str) -> Any:
        browser = self.ask(target)
        self.served.clock.advance(0)
        return browser.heard().json

    def past_target(self, endpoint: type[ApiEndpoint]) -> str:
        path = endpoint.operation.path.replace("{id}", self.incident)
        values = {"from": 0, "to": self.past_ms, "at": self.past_ms, "shard": 1}
        query = {name: value for name, value in values.items() if name in endpoint.operation.query_names}
        return f"{path}?{urlencode(query)}"

    def fill_queues_of_the_past(self) -> Deferred[None]:
        """Take all slots that requests for the past need, until the result is fired."""
        done: Deferred[None] = Deferred()

        async def occupy(queue: ReadSlots) -> None:
            async with queue.hold(self.served.parts.read_scheduler):
                released: Deferred[None] = Deferred()
                done.addCallback(released.callback)
                await released

        for endpoint_class in COSTLY:
            # The scheduler has no turn, so the request is still there. It is cancelled before it has read anything.
            browser = self.ask(self.past_target(endpoint_class))
            [request] = browser.channel.requests
            endpoint: Any = self.root.getChildWithDefault(b"", request)
            queue = endpoint.queue_of(request)
            browser.transport.gone()
            while queue.pending_count == queue.taken:
                ensureDeferred(occupy(queue))
        self.served.clock.advance(0)
        return done

    def test_each_endpoint_declares_whether_it_is_costly_and_the_client_agrees(self) -> None:
        for endpoint in ENDPOINTS:
            path = endpoint.operation.path
            self.assertEqual(endpoint.is_costly, bool(COSTLY_PATH.fullmatch(path)), path)
            self.assertTrue(issubclass(endpoint, PacedEndpoint) or not endpoint.is_costly, path)

    def test_exactly_the_costly_endpoints_wait_for_the_queues_of_the_past(self) -> None:
        done = self.fill_queues_of_the_past()
        browsers = {endpoint: self.ask(self.past_target(endpoint)) for endpoint in ABOUT_THE_LOG}
        self.served.clock.advance(0)
        self.assertEqual([endpoint for endpoint, browser in browsers.items() if not is_answered(browser)], COSTLY)
        done.callback(None)
        self.served.clock.advance(0)
        self.assertEqual({browser.heard().status for browser in browsers.values()}, {200})

    def test_an_endpoint_that_is_not_costly_does_not_read_the_log(self) -> None:
        self.patch(self.cluster.log, "read_excerpt", None)
        for endpoint in ABOUT_THE_LOG:
            if not endpoint.is_costly:
                browser = self.ask(self.past_target(endpoint))
                self.served.clock.advance(0)
                self.assertEqual((is_answered(browser), browser.heard().status), (True, 200), endpoint)

    def test_the_present_neither_waits_for_the_past_nor_is_refused_because_of_it(self) -> None:
        done = self.fill_queues_of_the_past()
        self.patch(read_slots, "MAX_WAITING", 0)
        for path in PRESENT:
            self.assertNotIn("error", self.answer(path))
        done.callback(None)
        self.served.clock.advance(0)

    def test_a_full_queue_refuses_exactly_where_the_operation_says_so(self) -> None:
        self.patch(read_slots, "MAX_WAITING", 0)
        for endpoint in ABOUT_THE_LOG:
            browser = self.ask(self.past_target(endpoint))
            self.served.clock.advance(0)
            self.assertEqual(browser.heard().status, 503 if 503 in endpoint.operation.refusals else 200, endpoint)

    def test_equal_heat_maps_are_made_once(self) -> None:
        storage = self.cluster.folds.storage
        reads = []

        class CountedSteps(Iterator[None]):
            def __next__(self) -> None:
                reads.append(None)
                raise StopIteration

        storage.pending_steps = CountedSteps()
        browsers = [self.ask("/api/storage/heat") for _ in range(200)]
        self.served.clock.advance(0)
        self.assertEqual((len({browser.heard().body for browser in browsers}), len(reads)), (1, 1))

    def test_only_a_heat_map_without_an_end_may_lack_the_last_two_seconds(self) -> None:
        targets = ["/api/storage/heat", f"/api/storage/heat?to={self.past_ms + 60_000}", "/api/storage"]
        first = [self.answer(target) for target in targets]
        self.cluster.wait(1)
        self.assertEqual(
            [self.answer(target) == old for target, old in zip(targets, first, strict=True)], [True, False, False]
        )
        self.cluster.wait(1)
        self.assertNotEqual(self.answer(targets[0]), first[0])

    def test_a_client_that_does_not_read_or_that_leaves_delays_no_other(self) -> None:
        slow, leaving = self.ask("/api/storage/heat?shards=1"), self.ask("/api/storage/heat")
        slow.transport.producer.pauseProducing()
        waiting = self.ask("/api/storage/heat")
        leaving.transport.gone()
        self.served.clock.advance(0)
        self.assertEqual(len(waiting.heard().json["shards"]), 4)


class RankTests(SynchronousTestCase):
    def test_the_archive_goes_first_and_then_live_streams_each_in_order(self) -> None:
        clock, order = Clock(), list[str]()
        reads = SharedReads[None](ReadScheduler(clock), Urgency.PAST, max_kept=1)
        for name in ("OTHER 1", "OTHER 2", "LIVE 1", "OTHER 3", "ARCHIVE 1", "LIVE 2"):

            async def compute(name: str = name) -> None:
                order.append(name)

            ensureDeferred(reads.read(name, compute, rank=Rank[name.split()[0]]))
        clock.advance(0)
        self.assertEqual(order, ["OTHER 1", "ARCHIVE 1", "LIVE 1", "LIVE 2", "OTHER 2", "OTHER 3"])
