"""A gRPC server without a reactor, and nodes that connect to it over real connections.

Each wait has a timeout, and ends as soon as its condition holds.
"""

import inspect
import queue
import socket
import struct
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

import grpc
from twisted.trial.unittest import TestCase

from tests.support.actions import ActingDaemon
from tests.support.grpc.channels import close_channel
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import Window
from vizd.eventlog.window_builder import WindowBuilder
from vizd.ingest.access import AccessRules
from vizd.ingest.inbox import Inbox
from vizd.ingest.methods import SERVICE, ClusterCallbacks
from vizd.ingest.operator_calls import GrpcActions
from vizd.ingest.refusal_log import RefusalLog
from vizd.ingest.registry import Registry
from vizd.ingest.server import GrpcServer, ServerSettings
from vizd.ingest.service import IngestService
from vizd.wire.vizd_pb2 import Ack, Events, Hello, PublishRequest, PublishResponse, VizEvent, Welcome

PATIENCE_S = 60.0
"""Timeout of everything that a test waits for."""
PUBLISH = f"/{SERVICE}/Publish"
Metadata = Sequence[tuple[str, str]]
NOW_MS = 1_764_547_200_000
"""The time of the daemon's wall clock, which stands still."""
_ACTING = ActingDaemon()
EMPTY_CLUSTER = ClusterCallbacks(
    GrpcActions(_ACTING.silences, _ACTING.removals, _ACTING.list_members), describe_members=tuple, has_real_nodes=bool
)
"""Its clock stands still, so it can only refuse actions."""


async def ask_directly(question: Callable[[], Any]) -> Any:
    """Replace ``ask_reactor`` for a server without a reactor."""
    answer = question()
    return await answer if inspect.iscoroutine(answer) else answer


def ingest_service(registry: Registry, inbox: Inbox, reactor: Any, port: int = 0) -> IngestService:
    """Return a service for a port on loopback, which is not started yet."""
    settings = ServerSettings(["127.0.0.1"], port, lambda: NOW_MS)
    refusal_log = RefusalLog(Counter(), reactor.seconds)
    return IngestService(registry, inbox, settings, EMPTY_CLUSTER, reactor, refusal_log=refusal_log)


class Daemon:
    """A server whose inbox is drained into a log by a thread that replaces the reactor's."""

    def __init__(self, access: AccessRules | None = None) -> None:
        self.refusals: Counter[str] = Counter()
        self.inbox = Inbox()
        self.registry = Registry()
        self.log = MemoryLog("here", 3_600_000, 1 << 30)
        self.windows: list[Window] = []
        settings = ServerSettings(["127.0.0.1"], 0, lambda: NOW_MS, access or AccessRules())
        self.server = GrpcServer(
            self.registry, self.inbox, settings, EMPTY_CLUSTER, ask_reactor=ask_directly, on_refused=self._refused
        )
        self.log.listen(self.windows.append)
        self.log.listen(lambda window: self.server.acknowledge_marks(window.marks))
        self._builder = WindowBuilder(self.log, NOW_MS, 0)
        self._ticked = threading.Condition()
        self._held = False
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._tick_always, name="ticks", daemon=True)
        self._stopped = False
        self.port = 0

    def _refused(self, counts: Counter[str], last: str) -> None:
        self.refusals.update(counts)

    def start(self) -> Daemon:
        """Listen on a free port."""
        self.port = self.server.start()
        self._thread.start()
        return self

    def _tick_always(self) -> None:
        while not self._ended.wait(0.005):
            with self._ticked:
                if not self._held:
                    self.tick()
                self._ticked.notify_all()

    def tick(self) -> None:
        """Append the received events to the log. Windows have no length, so that nothing depends on the time."""
        messages = self.inbox.drain_messages()
        if messages:
            self._builder.tick(messages, NOW_MS, 0)

    def hold(self) -> None:
        """Stop ticking until ``release``, as if the reactor were busy."""
        with self._ticked:
            self._held = True

    def release(self) -> None:
        """Tick again."""
        with self._ticked:
            self._held = False

    def until(self, condition: Callable[[], object], what: str) -> None:
        """Return when ``condition`` holds, which is checked after each tick.

        :param what: the condition in words, for the error message.
        """
        with self._ticked:
            if not self._ticked.wait_for(condition, PATIENCE_S):
                raise AssertionError(f"waited {PATIENCE_S:g} s in vain until {what}")

    @property
    def fragments(self) -> list[bytes]:
        """All events in the log, in order."""
        return [fragment for window in list(self.windows) for fragment in window.fragments]

    @property
    def marks(self) -> list[PublisherMark]:
        """All marks in the log, in order."""
        return [mark for window in list(self.windows) for mark in window.marks]

    def comings_and_goings(self, node: int = 1) -> list[bool]:
        """Return ``True`` for each connect of a node in the log, and ``False`` for each disconnect."""
        return [mark.connected for mark in self.marks if mark.connected is not None and mark.publisher.node == node]

    def stop(self) -> None:
        """Drain and stop the server, unless the test has done it."""
        if not self._stopped:
            self._stopped = True
            self.server.stop_reading().result(PATIENCE_S)
            self.release()
            with self._ticked:
                self.tick()
            self.server.stop(1.0).result(PATIENCE_S)
        self._ended.set()
        self._thread.join(PATIENCE_S)

    def drain_by_hand(self) -> None:
        """Leave the drain to the test."""
        self._stopped = True


class Node:
    """A node process with one stream.

    :ivar acks: the acks that were read so far.
    """

    def __init__(self, port: int, metadata: Metadata = (), credentials: grpc.ChannelCredentials | None = None) -> None:
        self._channel = channel_to(port, credentials)
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._answers: queue.SimpleQueue[PublishResponse | None] = queue.SimpleQueue()
        publish = self._channel.stream_stream(PUBLISH, response_deserializer=PublishResponse.FromString)
        self._call = publish(iter(self._requests.get, None), timeout=2 * PATIENCE_S, metadata=metadata)
        self._next_seq = 1
        self.acks: list[Ack] = []
        threading.Thread(target=self._read_always, daemon=True).start()

    def _read_always(self) -> None:
        try:
            for answer in self._call:
                self._answers.put(answer)
        except grpc.RpcError:
            pass  # ``ended`` returns the status.
        self._answers.put(None)

    def say(self, request: PublishRequest | bytes) -> None:
        """Send a request, or bytes instead of one."""
        self._requests.put(request if isinstance(request, bytes) else request.SerializeToString())

    def hello(self, **fields: Any) -> Welcome:
        """Send Hello, and return the Welcome."""
        self.say_hello(**fields)
        answer = self.answer()
        assert answer.WhichOneof("message") == "welcome", answer
        self._next_seq = answer.welcome.stored_through + 1
        return answer.welcome

    def say_hello(self, **fields: Any) -> None:
        """Send Hello, without waiting for the answer."""
        fields = {"node": 1, "node_name": "one", "incarnation": 0xA, "next_seq": 1} | fields
        self.say(PublishRequest(hello=Hello(**fields)))

    def send(self, events: int | Sequence[VizEvent] = 1, first_seq: int | None = None, **fields: Any) -> int:
        """Send events, and return the seq of the last one."""
        some = [fsync(ms) for ms in range(events)] if isinstance(events, int) else events
        first_seq = self._next_seq if first_seq is None else first_seq
        self.say(PublishRequest(events=Events(first_seq=first_seq, events=some, **fields)))
        self._next_seq = first_seq + len(some)
        return self._next_seq - 1

    def heartbeat(self, **fields: Any) -> None:
        """Send a message without events."""
        self.send(0, **fields)

    def answer(self) -> PublishResponse:
        """Return the next answer."""
        answer = self._answers.get(timeout=PATIENCE_S)
        assert answer is not None, f"the stream has ended: {self._call.code()}, {self._call.details()}"
        return answer

    @property
    def has_answer(self) -> bool:
        """Whether there is an answer, or the end of the stream, that was not read yet."""
        return not self._answers.empty()

    def ack(self) -> Ack:
        """Return the next answer, which must be an ack."""
        answer = self.answer()
        assert answer.WhichOneof("message") == "ack", answer
        self.acks.append(answer.ack)
        return answer.ack

    def stored_through(self, seq: int) -> None:
        """Read acks until ``seq`` is stored."""
        while self.ack().stored_through < seq:
            pass

    def no_more(self) -> None:
        """Close the stream for sending."""
        self._requests.put(None)

    def ended(self) -> tuple[grpc.StatusCode, str]:
        """Read the remaining answers, and return the status of the stream."""
        deadline = time.monotonic() + PATIENCE_S
        while (answer := self._answers.get(timeout=max(0.0, deadline - time.monotonic()))) is not None:
            if answer.WhichOneof("message") == "ack":
                self.acks.append(answer.ack)
        return self._call.code(), self._call.details()

    def cut(self) -> None:
        """Cancel the call."""
        self._call.cancel()

    def close(self) -> None:
        """Close the stream and the connection."""
        self.no_more()
        close_channel(self._channel)


class ServerTests(TestCase):
    """A daemon for each test, and nodes that are closed when the test ends.

    :ivar metadata: of the nodes' calls.
    :ivar credentials: of all connections.
    """

    timeout = 4 * PATIENCE_S
    metadata: Metadata = ()
    credentials: grpc.ChannelCredentials | None = None

    def setUp(self) -> None:
        self.daemon = Daemon(self.access()).start()
        self.addCleanup(self.daemon.stop)

    def access(self) -> AccessRules:
        """Return the access rules of the daemon."""
        return AccessRules()

    def node(self) -> Node:
        """Open a stream on its own connection, without a Hello."""
        node = Node(self.daemon.port, self.metadata, self.credentials)
        self.addCleanup(node.close)
        return node

    def connected(self, **fields: Any) -> Node:
        """Open a stream, and send Hello."""
        node = self.node()
        node.hello(**fields)
        return node

    def channel(self) -> grpc.Channel:
        """Open a connection for other services than ``Publish``."""
        channel = channel_to(self.daemon.port, self.credentials)
        self.addCleanup(close_channel, channel)
        return channel


def channel_to(port: int, credentials: grpc.ChannelCredentials | None = None) -> grpc.Channel:
    """Return a connection that is not shared with other channels."""
    options = [("grpc.use_local_subchannel_pool", 1)]
    if credentials is None:
        return grpc.insecure_channel(f"127.0.0.1:{port}", options=options)
    return grpc.secure_channel(f"127.0.0.1:{port}", credentials, options=options)


def fsync(ms: int) -> VizEvent:
    """Return a valid event that can be identified by ``ms``."""
    return VizEvent(ts_ms=1, wal={"node": 1, "seg": 7, "fsync": {"ms": ms}})


def said(ms: int, node: int = 1) -> bytes:
    """Return the JSON that dashboards receive for ``fsync(ms)``."""
    return b'{"ts":1,"node":%d,"event":{"type":"Wal","data":{"node":1,"seg":7,"kind":{"kind":"Fsync","ms":%d}}}}' % (
        node,
        ms,
    )


class RawNode:
    """A node that writes HTTP/2 frames itself, so that a test can end the connection at any byte."""

    def __init__(self, port: int, takes: int = 65_535) -> None:
        """
        :param takes: bytes that the daemon may send; with 0 the node reads nothing.
        """
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S)
        headers = {
            ":method": "POST",
            ":scheme": "http",
            ":path": PUBLISH,
            ":authority": f"127.0.0.1:{port}",
            "content-type": "application/grpc",
            "te": "trailers",
        }
        settings = _frame(4, 0, 0, struct.pack(">HI", 4, takes))
        literal = b"".join(b"\0" + _text(name) + _text(value) for name, value in headers.items())
        self._socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + settings + _frame(1, 4, 1, literal))

    def say(self, request: PublishRequest, through: float = 1.0) -> None:
        """Send a message, or only its first part.

        :param through: the fraction to send, from 0 to 1.
        """
        message = request.SerializeToString()
        frame = _frame(0, 0, 1, struct.pack(">BI", 0, len(message)) + message)
        self._socket.sendall(frame[: int(len(frame) * through)])

    def reset(self) -> None:
        """Reset the connection, as after a crash."""
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self._socket.close()

    def close(self) -> None:
        """Close the connection, even in the middle of a message."""
        self._socket.close()


def _frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def _text(text: str) -> bytes:
    return bytes([len(text)]) + text.encode()
