"""A gRPC server in its own thread that behaves as the scripts of a test define.

Each script handles one stream. The last one also handles all further streams.
"""

import threading
from collections import defaultdict
from collections.abc import Awaitable, Callable
from typing import Any

import grpc
from twisted.trial.unittest import TestCase

from tests.support.ports import reserved_port
from vizd.client.stream import StreamTiming
from vizd.client.thread import PublisherThread
from vizd.wire.vizd_pb2 import (
    Ack,
    Events,
    PublishRequest,
    PublishResponse,
    VizEvent,
    Welcome,
)

PATIENCE_S = 60.0
"""The maximum time that a test waits."""


class Conversation:
    """One stream, as a script uses it.

    :ivar hello: the first message of the node.
    :ivar metadata: the metadata of the call.
    :ivar messages: the ``Events`` messages read so far, including heartbeats.
    """

    def __init__(self, peer: ScriptedPeer, context: Any) -> None:
        self.hello: Any = None
        self.metadata = dict(context.invocation_metadata())
        self.messages: list[Events] = []
        self._peer = peer
        self._context = context

    @property
    def events(self) -> list[tuple[int, VizEvent]]:
        """The events read so far, each with its seq."""
        return [(m.first_seq + i, event) for m in self.messages for i, event in enumerate(m.events)]

    async def read_hello(self) -> None:
        self.hello = (await self._context.read()).hello
        self._peer.changed()

    async def welcome(self, max_in_flight=50_000, max_message_bytes=1 << 20, **fields: Any) -> None:
        welcome = Welcome(max_in_flight=max_in_flight, max_message_bytes=max_message_bytes, **fields)
        await self._context.write(PublishResponse(welcome=welcome))

    async def read(self) -> Events | None:
        """Return the next message; ``None`` at the end of the stream."""
        request = await self._context.read()
        if request is grpc.aio.EOF:
            return None
        self.messages.append(request.events)
        self._peer.changed()
        return request.events

    async def read_batch(self) -> Events:
        """Return the next message that has events."""
        while True:
            message = await self.read()
            assert message is not None, "the node ended the stream"
            if message.events:
                return message

    async def ack(self, stored_through: int, received_through: int = 0, **rejected: Any) -> None:
        through = max(stored_through, received_through)
        ack = Ack(stored_through=stored_through, received_through=through, **rejected)
        await self._context.write(PublishResponse(ack=ack))

    async def say(self, response: PublishResponse) -> None:
        await self._context.write(response)

    async def abort(self, code: grpc.StatusCode, details: str = "as the script says") -> None:
        await self._context.abort(code, details)

    async def store_all(self) -> None:
        """Store and ack all events until the node ends the stream, as a daemon does."""
        stored = self._peer.logs[self.hello.node]
        await self.welcome(stored_through=len(stored))
        while (message := await self.read()) is not None:
            self.store(message)
            await self.ack(len(stored))

    def store(self, message: Events) -> None:
        """Store the new events, as a daemon does, and check that none is missing."""
        stored = self._peer.logs[self.hello.node]
        for seq, event in enumerate(message.events, message.first_seq):
            assert seq <= len(stored) + 1, f"seq {seq} follows {len(stored)}"
            if seq <= len(stored):
                self._peer.duplicates += 1
            else:
                stored.append(event)
        self._peer.changed()


Script = Callable[[Conversation], Awaitable[None]]


async def store_all(talk: Conversation) -> None:
    """A script that stores and acks all events."""
    await talk.store_all()


class ScriptedPeer:
    """A server for one test. Use it as a context manager.

    :ivar conversations: all streams so far, in order.
    :ivar logs: the stored events of each node, beginning with the one with seq 1.
    :ivar duplicates: the number of events that were received again after they were stored.
    :ivar ended_cleanly: the number of streams whose script has run to its end.
    """

    def __init__(self, *scripts: Script, port: int = 0) -> None:
        self.conversations: list[Conversation] = []
        self.logs: defaultdict[int, list[VizEvent]] = defaultdict(list)
        self.duplicates = 0
        self.ended_cleanly = 0
        self._scripts = list(scripts) or [store_all]
        self._changed = threading.Condition()
        self._thread = PublisherThread("test-peer")
        self._port = port or reserved_port()
        self._server: Any = None

    @property
    def target(self) -> str:
        return f"127.0.0.1:{self._port}"

    @property
    def stored(self) -> list[VizEvent]:
        """The events of node 1."""
        return self.logs[1]

    def changed(self) -> None:
        with self._changed:
            self._changed.notify_all()

    def until(self, condition: Callable[[], object]) -> None:
        """Wait in the thread of the test until ``condition`` is true."""
        with self._changed:
            assert self._changed.wait_for(condition, PATIENCE_S), "the condition did not become true"

    def __enter__(self) -> ScriptedPeer:
        self._thread.start()
        self._thread.submit(self._start()).result(PATIENCE_S)
        return self

    def __exit__(self, *_: object) -> None:
        if self._server is not None:
            self.stop()
        self._thread.stop()

    def stop(self) -> None:
        """Stop the server."""
        server, self._server = self._server, None
        self._thread.submit(server.stop(None)).result(PATIENCE_S)

    async def _start(self) -> None:
        self._server = grpc.aio.server(options=[("grpc.so_reuseport", 0)])
        handler = grpc.stream_stream_rpc_method_handler(
            self._publish,
            request_deserializer=PublishRequest.FromString,
            response_serializer=PublishResponse.SerializeToString,
        )
        service = grpc.method_handlers_generic_handler("norikv.viz.v1.VizIngestService", {"Publish": handler})
        self._server.add_generic_rpc_handlers((service,))
        self._server.add_insecure_port(self.target)
        await self._server.start()

    async def _publish(self, _requests: object, context: Any) -> None:
        talk = Conversation(self, context)
        self.conversations.append(talk)
        script = self._scripts.pop(0) if len(self._scripts) > 1 else self._scripts[0]
        await talk.read_hello()
        await script(talk)
        self.ended_cleanly += 1
        self.changed()


class PeerTestCase(TestCase):
    """A test case whose servers stop after each test."""

    def converse(self, *scripts: Script, port: int = 0) -> ScriptedPeer:
        """Start a server that runs ``scripts``. Without scripts, it stores and acks all events."""
        peer = ScriptedPeer(*scripts, port=port)
        peer.__enter__()
        self.addCleanup(peer.__exit__)
        return peer


async def store_each_life(talk: Conversation) -> None:
    """Store and acknowledge all events of a stream, which is the only one of its incarnation."""
    await talk.welcome(stored_through=talk.hello.acked_through)
    while await talk.read() is not None:
        await talk.ack(talk.hello.acked_through + len(talk.events))


def aborting(code: grpc.StatusCode, after_batches: int = 0, store: bool = False) -> Any:
    """Return a script that reads ``after_batches`` batches, sends no ack, and ends the stream with ``code``."""

    async def script(talk: Conversation) -> None:
        if after_batches:
            await talk.welcome()
        for _ in range(after_batches):
            batch = await talk.read_batch()
            if store:
                talk.store(batch)
        await talk.abort(code)

    return script


QUICK = StreamTiming(linger_s=0.005, heartbeat_s=0.05, welcome_s=PATIENCE_S)
