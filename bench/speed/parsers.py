"""Checks that the time to parse an input grows no faster than its size. It is a part of ``python -m bench --guard``.

Each input is built to be slow, and is sent to a daemon at the largest allowed size and at an eighth of it. The ratio of
the CPU times is 8 if the time is proportional to the size, and 64 if it grows with its square.
"""

import contextlib
import io
import socket
import struct
import time
import zlib
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import grpc
import zstandard
from websockets.sync.client import connect

from bench.harness.daemon import Daemon, cpu_s
from vizd.client.stream import PUBLISH_METHOD
from vizd.incident_file import chunks
from vizd.incident_file.decoded_size import MAX_VALUES
from vizd.monitoring.log_format import message_of
from vizd.web.http_channel import MAX_HEADER_BYTES
from vizd.web.websocket.protocol import MAX_CLIENT_MESSAGE_BYTES
from vizd.wire.vizd_pb2 import Hello, PublishRequest

__all__ = ["check_parsers"]

STEP = 8
MAX_RATIO = 24
"""Three times that of a linear parser."""
NEGLIGIBLE_S = 0.02
"""Below this time at the largest size, the ratio is not judged."""
ROUNDS = 3
"""For an input whose time is not negligible."""
TIMEOUT_S = 600
HTTP_BYTES = MAX_HEADER_BYTES - 1_024
METADATA_BYTES = 7_000
GRPC_MESSAGE_BYTES = (1 << 20) - 64
INCIDENT_BYTES = 1 << 20

TEXTS = ("a", "9", ",", "a,", ";", "a=b;", '"', '"\\', "a b", "a.", "/", "%", "%20", "[", ":", "=", "+", "(")
"""Each is repeated to the size of a header or parameter."""
HEADERS = (
    "Forwarded", "X-Forwarded-For", "X-Forwarded-Proto", "Host", "Origin", "Authorization", "Vizd-Token", "Accept",
    "Accept-Encoding", "If-None-Match", "Connection", "Upgrade", "Content-Type", "Content-Length", "Transfer-Encoding",
    "Cookie", "User-Agent", "Sec-WebSocket-Protocol", "Sec-WebSocket-Extensions", "Sec-WebSocket-Version",
    "Sec-WebSocket-Key",
)  # fmt: skip
PREFIXES = {"Origin": "http://", "Authorization": "Bearer ", "Content-Type": "multipart/form-data; ", "Accept": "a;q="}
TARGETS = (
    "/", "http://", "/api/incidents/", "/api/history?", "/api/history?from=", "/api/state?types=", "/api/state?nodes=",
    "/api/state?at=", "/api/state?position=", "/api/timeline?nodes=", "/api/incidents?id=", "/ws/events?shards=",
    "/ws/events?position=",
)  # fmt: skip
UPGRADE = {
    "Host": "localhost", "Upgrade": "websocket", "Connection": "upgrade", "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "A" * 22 + "==", "Content-Length": "0",
}  # fmt: skip

Input = tuple[str, int, Callable[[int], object]]
"""A name, the largest size in bytes, and a function that lets an input of a size be parsed."""


def _repeated(text: str, size: int) -> str:
    return text * (size // len(text))


def _ids(size: int, step: int) -> str:
    """Return different ids. With a large ``step``, their hashes collide."""
    return ",".join(str(number * step) for number in range(size // 11))


def _announced_arrays(size: int) -> bytes:
    """Return MessagePack in which nested arrays announce items that do not follow."""
    return (b"\xdd" + struct.pack(">I", size // 2)) * (size // 5)


def _request(port: int, method: str, target: str, headers: dict[str, str]) -> None:
    lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in (UPGRADE | headers).items())]
    with socket.create_connection(("127.0.0.1", port), TIMEOUT_S) as client, contextlib.suppress(ConnectionError):
        client.sendall("\r\n".join([*lines, "", ""]).encode())
        client.recv(1)


def _http_inputs(port: int) -> Iterator[Input]:
    def header(name: str, text: str, size: int) -> None:
        value = PREFIXES.get(name, "") + _repeated(text, size) + "!"
        for method, target in (("GET", "/ws/events"), ("GET", "/"), ("GET", "/api/history"), ("POST", "/metrics")):
            _request(port, method, target, {name: value})

    def target(start: str, text: str, size: int) -> None:
        _request(port, "GET", start + _repeated(text, size), {})

    for name in HEADERS:
        yield from ((f"header {name}", HTTP_BYTES, partial(header, name, text)) for text in TEXTS)
    for start in TARGETS:
        yield from ((f"target {start}", HTTP_BYTES, partial(target, start, text)) for text in TEXTS)
    for step in (1, 1 << 18):
        yield (
            "filter",
            HTTP_BYTES,
            lambda size, step=step: _request(port, "GET", f"/api/state?nodes={_ids(size, step)}", {}),
        )
    for name in ("Sec-WebSocket-Protocol", "Sec-WebSocket-Extensions"):
        yield (
            f"header {name}",
            HTTP_BYTES,
            lambda size, name=name: _request(port, "GET", "/ws/events", {name: _ids(size, 1 << 18)}),
        )


def _websocket_inputs(port: int) -> Iterator[Input]:
    def send(make: Callable[[int], str | bytes], size: int) -> None:
        url = f"ws://127.0.0.1:{port}/ws/events?json=true&state=false"
        with connect(url, proxy=None, compression=None) as client:
            client.send(make(size))
            client.send('{"type":"ping"}')
            while "pong" not in client.recv(TIMEOUT_S):
                pass

    messages: dict[str, Callable[[int], str | bytes]] = {
        "nested JSON": lambda size: "[" * size,
        "a long number": lambda size: '{"type":"history","to_ms":1,"from_ms":' + "9" * size + "}",
        "a long fraction": lambda size: '{"type":"history","to_ms":1,"from_ms":0.' + "9" * size + "}",
        "equal keys": lambda size: "{" + _repeated('"a":1,', size) + '"type":"pause"}',
        "ids": lambda size: '{"type":"filter","nodes":[' + _ids(size, 1 << 18) + "]}",
        "types": lambda size: '{"type":"filter","types":[' + _repeated('"wal",', size) + '"wal"]}',
        "nested MessagePack": lambda size: b"\x91" * size,
        "announced arrays": _announced_arrays,
    }
    for name, make in messages.items():
        yield f"WebSocket: {name}", MAX_CLIENT_MESSAGE_BYTES - 100, partial(send, make)


def _grpc_inputs(channel: grpc.Channel) -> Iterator[Input]:
    def call(messages: list[bytes], metadata: tuple[tuple[str, str], ...] = (), name: str = "one") -> None:
        hello = PublishRequest(hello=Hello(node=1, node_name=name, incarnation=1, next_seq=1)).SerializeToString()
        with contextlib.suppress(grpc.RpcError):
            list(channel.stream_stream(PUBLISH_METHOD)(iter([hello, *messages]), TIMEOUT_S, metadata))

    def metadata(key: str, text: str, size: int) -> None:
        call([], ((key, _repeated(text, size)),))

    for key in ("forwarded", "x-forwarded-for", "authorization"):
        yield from ((f"gRPC metadata {key}", METADATA_BYTES, partial(metadata, key, text)) for text in TEXTS)
    yield "gRPC: a node name", GRPC_MESSAGE_BYTES, lambda size: call([], name="a" * size)
    for name, piece in (("merged messages", b"\x12\x02\x1a\x00"), ("unknown fields", b"\x78\x01"), ("groups", b"\x7b")):
        yield f"gRPC: {name}", GRPC_MESSAGE_BYTES, lambda size, piece=piece: call([piece * (size // len(piece))])


def _local_inputs() -> Iterator[Input]:
    def read(content: bytes) -> None:
        file = io.BytesIO()
        chunks.write_file_header(file)
        list(chunks.read_chunks(io.BytesIO(file.getvalue() + content)))

    def read_body(items: bytes) -> None:
        head, body = b"\x82\xa6number\x00\xa4kind\xa5state", zstandard.compress(items)
        read(chunks._pack_prefix(head, len(body), zlib.crc32(body)) + head + body)

    yield "incident file: markers", INCIDENT_BYTES, lambda size: read(chunks._MARKER * (size // 8))
    # The values of a body are counted only if it has more than MAX_VALUES bytes. That step is no growth.
    for largest in (MAX_VALUES, STEP * (MAX_VALUES + 1)):
        yield "incident file: nested arrays", largest, lambda size: read_body(b"\x91" * size)
    yield "incident file: announced arrays", INCIDENT_BYTES, lambda size: read_body(_announced_arrays(size))
    for text in ("bearer", "bearer ", " ", "+", "%20", "token="):
        yield (
            "log line",
            HTTP_BYTES,
            lambda size, text=text: message_of({"log_format": f"bearer{_repeated(text, size)}!"}),
        )


def _cpu_time_s(parse: Callable[[int], object], size: int, clock: Callable[[], float]) -> float:
    began_s = clock()
    parse(size)
    return clock() - began_s


def _growth(parse: Callable[[int], object], size: int, clock: Callable[[], float]) -> float:
    """Return the CPU time at ``size`` divided by that at ``size / STEP``; 0 if the time is negligible."""
    if _cpu_time_s(parse, size, clock) <= NEGLIGIBLE_S:
        return 0.0
    large_s = min(_cpu_time_s(parse, size, clock) for _ in range(ROUNDS))
    if large_s <= NEGLIGIBLE_S:
        return 0.0
    small_s = min(_cpu_time_s(parse, size // STEP, clock) for _ in range(ROUNDS))
    return large_s / small_s


def _check_inputs(group: str, inputs: Iterable[Input], clock: Callable[[], float]) -> tuple[str, bool]:
    """Return a line about a group of inputs, and whether none of them grows too fast."""
    ratios = [(name, _growth(parse, size, clock)) for name, size, parse in inputs]
    too_fast = [f"\n    {name}: {ratio:.1f}" for name, ratio in ratios if ratio > MAX_RATIO]
    highest = max(ratio for _, ratio in ratios)
    text = f"time to parse {len(ratios)} {group}, by 1/{STEP} of their size: {highest:.1f}, at most {MAX_RATIO}"
    if too_fast:
        return f"BROKEN: {text}{''.join(too_fast)}", False
    return f"kept: {text}", True


def check_parsers() -> Iterator[tuple[str, bool]]:
    """Yield a line for each group of inputs, and whether the limit is kept. An error in the daemon's log breaks it."""
    yield _check_inputs("files and log lines", _local_inputs(), time.process_time)
    with TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        daemon = Daemon(Path(directory), "--trusted-proxies=127.0.0.1", "--allow-anonymous")
        stack.callback(daemon.kill)
        options = [("grpc.enable_http_proxy", 0)]
        channel = stack.enter_context(grpc.insecure_channel(f"127.0.0.1:{daemon.grpc_port}", options))
        daemon_clock = partial(cpu_s, daemon.pid)
        yield _check_inputs("WebSocket messages", _websocket_inputs(daemon.http_port), daemon_clock)
        yield _check_inputs("gRPC calls", _grpc_inputs(channel), daemon_clock)
        yield _check_inputs("HTTP requests", _http_inputs(daemon.http_port), daemon_clock)
        for complaint in daemon.complaints:
            yield f"BROKEN: the log of the daemon that has parsed them: {complaint}", False
