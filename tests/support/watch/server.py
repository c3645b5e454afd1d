"""Stands in for a norikv-server, with real gRPC and HTTP. It encodes its answers without the code of the watcher."""

import contextlib
import json
import socket
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import grpc

from tests.support.ports import reserved_port
from vizd.watch.address import NodeAddress

__all__ = ["VIEW", "NodeServer", "encode_view", "metrics_text"]

VIEW = "/norikv.v1.Meta/WatchCluster"
"""The gRPC method that answers with the view of a node."""


def _varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + _varint(value >> 7)


def _field(number: int, value: int | str | bytes) -> bytes:
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value) if value else b""
    data = value.encode() if isinstance(value, str) else value
    return _varint(number << 3 | 2) + _varint(len(data)) + data


def encode_view(view: Mapping[str, Any]) -> bytes:
    """Encode a view as it is in the recordings."""
    nodes = (_field(1, each["id"]) + _field(2, each["addr"]) + _field(3, each["role"]) for each in view["nodes"])
    shards = (
        _field(1, shard["id"])
        + b"".join(_field(2, _field(1, each["node_id"]) + _field(2, each["leader"])) for each in shard["replicas"])
        for shard in view["shards"]
    )
    return _field(1, view["epoch"]) + b"".join([*(_field(2, x) for x in nodes), *(_field(3, x) for x in shards)])


def metrics_text(unanswered: int = 0, **counts: int) -> bytes:
    """Return metrics with this many puts of each status, and without one. Each took 2 ms."""
    lines = [
        f'kv_request_duration_ms_{part}{{operation="put",status="{status}"}} {value}\n'
        for status, count in counts.items()
        for part, value in (("sum", 2.0 * count), ("count", count))
    ]
    begun = f'kv_requests_total_total{{operation="put"}} {unanswered + sum(counts.values())}\n'
    return "".join([begun, *lines, "# EOF\n"]).encode()


class _HttpServer(ThreadingHTTPServer):
    def handle_error(self, *_: Any) -> None:
        """The watcher closes connections whose answers are too long."""


class NodeServer:
    """A node on two ports of its own, which refuse connections while it is stopped.

    :ivar view: the answer to ``WatchCluster``, or a function that returns it.
    :ivar swim_addresses: those that ``describe`` lists for other nodes, by name.
    :ivar bodies: by path: the body, or a function that writes the whole answer.
    :ivar running: cleared while the node is frozen.
    :ivar starts: how often the ports were opened.
    :ivar asked: how often each method and path was requested.
    :ivar open_calls: the calls of ``WatchCluster`` that the client has not cancelled.
    :ivar most_at_once: the most HTTP requests that were open at the same time.
    """

    def __init__(self, name: str = "db-1", shards: Mapping[int, bool] | None = None, epoch: int = 100_000) -> None:
        """
        :param shards: whether the node leads each of its open shards; default: it leads shard 0.
        """
        self.name = name
        self.swim_addresses: dict[str, str] = {}
        self.view: bytes | Callable[[], bytes] = b""
        self.bodies: dict[str, bytes | Callable[[BaseHTTPRequestHandler], object]] = {"/metrics": metrics_text()}
        self.describe({0: True} if shards is None else shards, epoch)
        self.running = threading.Event()
        self.running.set()
        self.starts = 0
        self.asked = Counter[str]()
        self.open_calls: set[object] = set()
        self.most_at_once = 0
        self._connections: set[socket.socket] = set()
        self._requests: set[object] = set()
        self.address = NodeAddress("127.0.0.1", reserved_port(), reserved_port())
        self._servers: tuple[grpc.Server, _HttpServer] | None = None

    def __str__(self) -> str:
        return f"{self.address.grpc}:{self.address.http_port}"

    def describe(self, shards: Mapping[int, bool], epoch: int, peers: Mapping[str, str] | None = None) -> None:
        """Set the view, and the answer to ``/health``. All shards are in term 7."""
        roles = {self.name: "unknown", **(peers or {})}
        nodes = [{"id": name, "addr": self.swim_addresses.get(name, ""), "role": role} for name, role in roles.items()]
        replicas = [{"id": n, "replicas": [{"node_id": self.name, "leader": leads}]} for n, leads in shards.items()]
        self.view = encode_view({"epoch": epoch, "nodes": nodes, "shards": replicas})
        self.describe_health(shards)

    def describe_health(self, shards: Mapping[int, bool]) -> None:
        """Set only the answer to ``/health``."""
        samples = [{"shard_id": n, "is_leader": shards[n], "term": 7, "commit_index": 1} for n in sorted(shards)[:10]]
        self.bodies["/health"] = json.dumps({"node_id": self.name, "shard_samples": samples}).encode()

    def slow_down_view(self, seconds: float) -> list[bytes]:
        """Send the present view only after this time, as an overloaded node does. Return a list of the late answers."""
        view = self.view
        answers = []

        def answer_late() -> bytes:
            time.sleep(seconds)
            answers.append(view)
            return view

        self.view = answer_late
        return answers

    @property
    def is_started(self) -> bool:
        return self._servers is not None

    def start(self) -> NodeServer:
        """Open the ports, unless they are open."""
        if self._servers is None:
            server = grpc.server(ThreadPoolExecutor(8), handlers=[_AnyMethod(self)])
            server.add_insecure_port(self.address.grpc)
            http = _HttpServer((self.address.host, self.address.http_port), self._handler())
            threading.Thread(target=http.serve_forever, args=(0.02,), daemon=True).start()
            server.start()
            self._servers = server, http
            self.starts += 1
        return self

    def stop(self) -> None:
        """Close the ports and all connections, as the end of a process does."""
        servers, self._servers = self._servers, None
        if servers is not None:
            servers[0].stop(None).wait()
            servers[1].shutdown()
            servers[1].socket.close()
            for each in list(self._connections):
                with contextlib.suppress(OSError):
                    each.shutdown(socket.SHUT_RDWR)
        self.running.set()

    def watch_cluster(self, _request: bytes, context: Any) -> Iterator[bytes]:
        """Send the view, and keep the stream open, as NoriKV does."""
        ended = threading.Event()
        self.open_calls.add(ended)
        if not context.add_callback(ended.set):
            ended.set()
        try:
            self.running.wait()
            yield self.view() if callable(self.view) else self.view
            ended.wait()
        finally:
            self.open_calls.discard(ended)

    def _handler(self) -> type[BaseHTTPRequestHandler]:
        node = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def handle(self) -> None:
                node._connections.add(self.connection)
                try:
                    super().handle()
                finally:
                    node._connections.discard(self.connection)

            def do_GET(self) -> None:
                node.asked[self.path] += 1
                node._requests.add(self)
                node.most_at_once = max(node.most_at_once, len(node._requests))
                node.running.wait()
                node._requests.discard(self)
                body = node.bodies.get(self.path, b"")
                if callable(body):
                    body(self)
                    return
                self.send_response(200 if body else 404)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_: Any) -> None:
                """Log nothing."""

        return Handler


class _AnyMethod(grpc.GenericRpcHandler):
    def __init__(self, node: NodeServer) -> None:
        self._node = node

    def service(self, details: Any) -> Any:
        self._node.asked[details.method] += 1
        is_known = details.method == VIEW
        return grpc.unary_stream_rpc_method_handler(self._node.watch_cluster) if is_known else None
