"""A daemon that is started as by a user, and clients that do not use ``vizd.client``."""

import contextlib
import http.client
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import grpc
import msgpack
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection, connect

from tests.support.grpc.channels import close_channel
from tests.support.ports import reserved_port
from tests.support.processes import preloaded
from tests.support.processes.child import Child
from tests.support.processes.preloaded import PreloadedProcess
from tests.support.waiting import TIMEOUT_S, source_of, wait_until
from vizd.wire.vizd_pb2 import Events, Hello, PublishRequest, PublishResponse, VizEvent

HEARTBEAT_S = 0.9
LAST_LINES = 30
"""A failed wait shows so many lines of the output: enough for a traceback, and few enough for one screen."""
LISTENING = r"listening: https?://\S+:(\d+) and gRPC on \S+:(\d+)"
TWISTD_OPTIONS = ["-n", "--pidfile="]
RUN_TWISTD = "from twisted.scripts.twistd import run; run()"
TWISTD = [sys.executable, "-c", RUN_TWISTD, *TWISTD_OPTIONS]


def environment(**extra: str) -> dict[str, str]:
    """Return the environment of this process, without variables that configure a daemon."""
    return {name: text for name, text in os.environ.items() if not name.startswith(("VIZD_", "RUST_LOG"))} | extra


def run_to_end(*options: str, **extra: str) -> subprocess.CompletedProcess[str]:
    """Start a daemon that is expected to end by itself."""
    with tempfile.TemporaryDirectory() as place:
        if preloaded.can_run(environment(**extra)):
            return preloaded.run(
                "twistd", *TWISTD_OPTIONS, "vizd", *options,
                cwd=place, environment=environment(**extra), timeout=TIMEOUT_S,
            )  # fmt: skip
        return subprocess.run(
            [*TWISTD, "vizd", *options],
            cwd=place, env=environment(**extra), capture_output=True, text=True, timeout=TIMEOUT_S, check=False,
        )  # fmt: skip


class Daemon:
    """A daemon that runs on reserved ports. After its end, another one can be started on them."""

    def __init__(
        self,
        *options: str,
        through: Iterable[str] = (),
        until: str = LISTENING,
        twistd: Iterable[str] = TWISTD,
        prelude: str = "",
        **extra: str,
    ) -> None:
        """
        :param through: a command that runs the command of the daemon.
        :param until: a pattern for the line to wait for.
        :param twistd: the command of ``twistd`` with its own options.
        :param prelude: Python code that runs before a preloaded ``twistd``, whose modules are already imported then.
        """
        self._place = tempfile.TemporaryDirectory()
        self.lines: list[str] = []
        self._changed = threading.Condition()
        arguments = ["vizd", "--port", str(reserved_port()), "--grpc-port", str(reserved_port()), *options]
        reading, writing = os.pipe()
        self._output = os.fdopen(reading)
        self.process: subprocess.Popen[bytes] | PreloadedProcess
        if twistd is TWISTD and not through and preloaded.can_run(environment(**extra)):
            program = ("-c", f"{prelude}\n{RUN_TWISTD}") if prelude else ("twistd",)
            self.process = PreloadedProcess(
                *program, *TWISTD_OPTIONS, *arguments,
                cwd=self._place.name, environment=environment(**extra), stdout=writing, stderr=writing,
            )  # fmt: skip
        else:
            assert not prelude, "this daemon is not preloaded"
            self.process = Child(
                [*through, *twistd, *arguments],
                cwd=self._place.name, env=environment(**extra), stdout=writing, stderr=writing,
            )  # fmt: skip
        os.close(writing)
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        try:
            found = self.wait_for(until)
        except BaseException:
            self.kill()
            raise
        if until == LISTENING:
            self.http_port, self.grpc_port = int(found[1]), int(found[2])

    def _read(self) -> None:
        for line in self._output:
            with self._changed:
                self.lines.append(line.rstrip("\n"))
                self._changed.notify_all()
        with self._changed:
            self.lines.append("<end>")
            self._changed.notify_all()

    def wait_for(self, pattern: str) -> re.Match[str]:
        """Return the first line of the output that matches, as soon as there is one."""

        def found() -> re.Match[str] | None:
            return next(filter(None, (re.search(pattern, line) for line in self.lines)), None)

        with self._changed:
            if not self._changed.wait_for(lambda: found() or "<end>" in self.lines, TIMEOUT_S) or not found():
                raise AssertionError(f"no line matches {pattern!r}:\n" + "\n".join(self.lines))
            return found()

    def has_said(self, text: str) -> bool:
        """Return whether a line of the output contains ``text``."""
        with self._changed:
            return any(text in line for line in self.lines)

    def end(self, number: int = signal.SIGTERM) -> int:
        """Send a signal, and return the exit status."""
        self.process.send_signal(number)
        return self.wait()

    def wait(self) -> int:
        status = self.process.wait(TIMEOUT_S)
        self._reader.join(TIMEOUT_S)
        return status

    def kill(self) -> None:
        """Kill the process if it is still running, and clean up."""
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        self._reader.join(TIMEOUT_S)
        self._output.close()
        self._place.cleanup()

    # Clients.

    def get(self, target: str, method: str = "GET", **headers: str) -> tuple[int, Any]:
        """Return the status and the JSON body of an answer."""
        connection = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=TIMEOUT_S)
        with contextlib.closing(connection):
            connection.request(method, target, headers=headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or b"null")

    def wait_until(self, is_so: Callable[[], bool], timeout_s: float = TIMEOUT_S) -> None:
        """Return as soon as ``is_so`` returns true. A timeout shows its source code and the end of the output."""
        wait_until(is_so, timeout_s, explain=lambda: self._with_last_lines(source_of(is_so)))

    def wait_for_stats(self, wanted: Callable[[dict[str, Any]], bool], timeout_s: float = TIMEOUT_S) -> None:
        """Request the stats until ``wanted`` returns true for them."""
        self._wait_for_answer("/api/stats", wanted, timeout_s)

    def wait_until_degraded(self, why: str, timeout_s: float = TIMEOUT_S) -> None:
        """Wait until ``/health`` has a reason with this text. On a busy machine, it can have other ones before."""

        def is_reported(health: dict[str, Any]) -> bool:
            return health["status"] == "degraded" and any(why in each for each in health["reasons"])

        self._wait_for_answer("/health", is_reported, timeout_s, what=f"the status degraded, with the reason {why!r}")

    def _wait_for_answer(self, target: str, wanted: Callable[[Any], bool], timeout_s: float, what: str = "") -> None:
        """Request ``target`` until ``wanted`` returns true for the answer. A timeout also shows the last answer."""
        answer = None

        def is_wanted() -> bool:
            nonlocal answer
            _, answer = self.get(target)
            return wanted(answer)

        def explain() -> str:
            condition = what or source_of(wanted)
            return self._with_last_lines(f"{condition}\nthe last answer of {target}: {answer}")

        wait_until(is_wanted, timeout_s, explain)

    def _with_last_lines(self, text: str) -> str:
        with self._changed:
            last_lines = self.lines[-LAST_LINES:]
        return "\n".join([text, "the last lines of the daemon:", *last_lines])

    def watch(self, query: str = "?json=true&state=false", **options: Any) -> ClientConnection:
        """Open a WebSocket, by default without the state."""
        address = f"ws://127.0.0.1:{self.http_port}/ws/events{query}"
        return connect(address, open_timeout=TIMEOUT_S, max_size=None, **options)

    def publisher(self, node: int = 1, name: str = "one") -> Publisher:
        """Open the stream of a node."""
        return Publisher(self.grpc_port, node, name)


def hear(ws: ClientConnection) -> Any:
    """Return the next message."""
    payload = ws.recv(TIMEOUT_S)
    return msgpack.unpackb(payload) if isinstance(payload, bytes) else json.loads(payload)


def hear_events(ws: ClientConnection, count: int) -> list[Any]:
    """Return the next ``count`` events of live batches."""
    events: list[Any] = []
    while len(events) < count:
        message = hear(ws)
        if message["type"] == "batch":
            events += message["data"]["events"]
    return events


def send_bytes(ws: ClientConnection, data: bytes) -> None:
    """Write to the socket of a client, which need not be a valid frame."""
    # The client's own thread answers a close frame under this lock. With TLS, two writes at once fail.
    with ws.protocol_mutex:
        ws.socket.sendall(data)


def close_of(ws: ClientConnection) -> tuple[list[Any], int, str]:
    """Return all messages until the server closes the connection, the close code and the reason."""
    heard = []
    with contextlib.suppress(ConnectionClosed):
        while True:
            heard.append(hear(ws))
    received = ws.protocol.close_rcvd
    return heard, received.code if received else 1006, received.reason if received else ""


class Publisher:
    """A node that sends the given events, and heartbeats as a real one does."""

    def __init__(self, port: int, node: int, name: str, incarnation: int = 99) -> None:
        self._channel = grpc.insecure_channel(f"127.0.0.1:{port}")
        self._requests: list[PublishRequest | None] = []
        self._more = threading.Condition()
        publish = self._channel.stream_stream(
            "/norikv.viz.v1.VizIngestService/Publish",
            request_serializer=PublishRequest.SerializeToString,
            response_deserializer=PublishResponse.FromString,
        )
        self.seq = 0
        self._put(PublishRequest(hello=Hello(node=node, node_name=name, incarnation=incarnation, next_seq=1)))
        self._call = publish(self._iterate(), timeout=10 * TIMEOUT_S)
        self._responses: Iterator[PublishResponse] = iter(self._call)
        self.welcome = next(self._responses).welcome

    def _iterate(self) -> Iterator[PublishRequest]:
        while True:
            with self._more:
                if self._more.wait_for(lambda: self._requests, HEARTBEAT_S):
                    request = self._requests.pop(0)
                else:
                    request = PublishRequest(events=Events(first_seq=self.seq + 1))
            if request is None:
                return
            yield request

    def _put(self, request: PublishRequest | None) -> None:
        with self._more:
            self._requests.append(request)
            self._more.notify_all()

    def send(self, events: Iterable[VizEvent]) -> None:
        """Send events."""
        with self._more:
            message = Events(first_seq=self.seq + 1, events=events)
            self.seq += len(message.events)
            self._put(PublishRequest(events=message))

    def wait_stored(self) -> None:
        """Return when all sent events are acked as stored."""
        for response in self._responses:
            if response.ack.stored_through >= self.seq:
                return
        raise AssertionError("the stream has ended")

    def wait_end(self) -> tuple[int, grpc.StatusCode]:
        """Return the highest ``stored_through`` until the end of the stream, and its status."""
        stored = 0
        try:
            for response in self._responses:
                stored = max(stored, response.ack.stored_through)
        except grpc.RpcError as why:
            return stored, why.code()
        return stored, self._call.code()

    def close(self) -> None:
        """Close the stream and the connection."""
        self._put(None)
        self._call.cancel()
        close_channel(self._channel)
