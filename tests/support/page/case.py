"""The base class for tests of the page: it starts a daemon, nodes and pages, and checks the browser's console."""

import atexit
import functools
import re
import time
from collections.abc import Callable
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.page.chromium import Page, open_page
from tests.support.page.content import PATIENCE_S, PageContent
from tests.support.processes.daemon import Daemon
from tests.support.processes.simulator import Cluster
from tests.support.tcp_proxy import Proxy
from vizd.client.publisher import Publisher

__all__ = ["STOPPED_SERVER", "PageTestCase", "alive", "elected"]

STOPPED_SERVER = r"net::ERR_|WebSocket connection to \S+ failed"
"""Matches Chromium's console messages about a server that stops: it refuses new requests, and cuts off running ones."""


class PageTestCase(SynchronousTestCase):
    """A test fails if its page has left errors in the browser's console.

    :cvar forgiven: a regular expression for console messages that are ignored; ``None`` ignores none.
    :cvar open_url: opens a URL in the browser that the tests use.
    """

    forgiven: str | None = None
    open_url: Callable[..., Any] = staticmethod(open_page)

    def setUp(self) -> None:
        self._pages: list[PageContent] = []
        self.daemon = self.start_daemon()

    def tearDown(self) -> None:
        for page in self._pages:
            complaints = page.complaints()
            self.assertEqual(
                [each for each in complaints if not (self.forgiven and re.search(self.forgiven, each))], []
            )

    def start_daemon(self, *options: str) -> Daemon:
        """Start a daemon that runs until the end of the test."""
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def start_cluster(self, *options: str) -> Cluster:
        """Start a simulated cluster that publishes to ``self.daemon`` until the end of the test."""
        cluster = Cluster(self.daemon.grpc_port, *options)
        self.addCleanup(cluster.stop)
        return cluster

    def port_without_websockets(self) -> int:
        """Start a proxy that refuses WebSockets in front of ``self.daemon``, and return its port."""
        proxy = Proxy(self.daemon.http_port, refused="/ws/events")
        self.addCleanup(proxy.close)
        return proxy.port

    def connect(self, node: int = 1, name: str = "node-1", token: str | None = None) -> Publisher:
        """Open the stream of a node to ``self.daemon``. It publishes only the events given to ``tell``."""
        publisher = Publisher(f"127.0.0.1:{self.daemon.grpc_port}", node, name, token=token)
        publisher.start()
        self.addCleanup(publisher.close, 0)
        return publisher

    def tell(self, publisher: Publisher, *events: dict[str, Any]) -> None:
        """Publish events with the current time, and wait until the daemon has stored them."""
        now_ms = time.time_ns() // 1_000_000
        publisher.emit_all(event_of(event | {"ts": now_ms}) for event in events)
        self.assertTrue(publisher.flush(PATIENCE_S), publisher.stats)

    def open(self, path: str = "/", port: int | None = None, **look: Any) -> Any:
        """Open the page in a new tab.

        :param path: path and query.
        :param port: the port, if it is not the daemon's.
        :param look: see ``open_page``.
        """
        page = self.open_url(f"http://127.0.0.1:{port or self.daemon.http_port}{path}", **look)
        self._pages.append(page)
        self.addCleanup(page.close)
        return page


def alive(node: int) -> dict[str, Any]:
    """Return a Swim event for a node that is alive."""
    return event_json("Swim.Alive", node=node)


def elected(shard: int, node: int, term: int = 1) -> dict[str, Any]:
    """Return a Raft event for an elected leader."""
    return event_json("Raft.LeaderElected", shard=shard, node=node, term=term)


SHARDS = 24


class DeadNodeCase(PageTestCase):
    """All tests share one daemon. Node 3 has died, and shard 2 has no leader."""

    def start_daemon(self, *options: str) -> Daemon:
        return _daemon_with_dead_node()

    def open_incident(self, path: str = "/", **look: object) -> Page:
        page = self.open(path, **look)
        # Each of these comes from another answer or message.
        page.wait_for("the incident is shown", lambda: page.find(".step") and page.has_data and page.text("#clock"))
        return page


@functools.cache
def _daemon_with_dead_node() -> Daemon:
    daemon = Daemon()
    atexit.register(daemon.kill)
    case = PageTestCase()
    case.daemon = daemon
    nodes = [Publisher(f"127.0.0.1:{daemon.grpc_port}", number, f"node-{number}") for number in (1, 2, 3)]
    for number, node in enumerate(nodes, 1):
        node.start()
        atexit.register(node.close, 0)
        case.tell(node, alive(number), *(elected(shard, number) for shard in range(number - 1, SHARDS, 3)))
    nodes[2].close(PATIENCE_S)
    case.tell(
        nodes[0], event_json("Swim.Confirm", node=3), *(elected(shard, 1, term=2) for shard in range(5, SHARDS, 3))
    )
    case.tell(nodes[1], *[event_json("Wal.Fsync", 2, 1, node=2, ms=number) for number in range(50)])
    return daemon
