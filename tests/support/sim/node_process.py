"""A simulated process of a node: the client library's send buffer and encoding, and both ends of the stream."""

import asyncio
import contextlib
from collections import deque
from typing import Any

import grpc

from vizd.client.buffer import SendBuffer
from vizd.client.encode import events_message, framed, hello_message
from vizd.ingest.publish import PublishCalls
from vizd.sim.model.encoded import EncodedEvent
from vizd.wire.vizd_pb2 import Hello, PublishResponse

MANY_EVENTS, _MANY_BYTES = 100_000, 16 << 20
_HEARTBEAT_S = 0.5
_RETRIED = (grpc.StatusCode.ABORTED, grpc.StatusCode.ALREADY_EXISTS)
_MAX_MESSAGE_EVENTS, _MAX_MESSAGE_BYTES = 10_000, 1_000_000


class Process:
    """One process of a node. It connects when it first speaks. It reconnects when its stream ends with ABORTED or its
    number is in use, but not when another process has replaced it.

    :ivar is_offline: it neither sends nor connects.
    """

    def __init__(
        self, hello: Hello, max_buffered_events: int, loop: asyncio.AbstractEventLoop, calls: PublishCalls
    ) -> None:
        self.node = hello.node
        self.is_offline = False
        self._hello = hello
        self._buffer = SendBuffer(max_buffered_events, _MANY_BYTES)
        self._loop = loop
        self._calls = calls
        self._spoken_s = 0.0
        self._is_disconnected = True
        self._stream = Stream()

    @property
    def unread(self) -> bool:
        return self._stream.unread

    def emit(self, events: list[EncodedEvent]) -> None:
        for encoded, event_class in events:
            self._buffer.add(framed(encoded), event_class)

    def speak(self, now_ms: int) -> None:
        """Send the buffered events, or a heartbeat.

        :param now_ms: the time by the clock of the node.
        """
        if self.is_offline:
            return
        self._listen()
        if not self._stream.is_welcome:
            return
        while True:
            batch = self._buffer.take(_MAX_MESSAGE_EVENTS, _MAX_MESSAGE_BYTES)
            if batch.events or self._loop.time() - self._spoken_s >= _HEARTBEAT_S:
                self._spoken_s = self._loop.time()
                message = events_message(batch.first_seq, now_ms, self._buffer.dropped_total, batch.events)
                self._stream.send(message)
            if not batch.events:
                return

    def disconnect(self) -> None:
        """End the stream, as a proxy does that resets the connection. ``speak`` connects again."""
        if not self._is_disconnected:
            self._is_disconnected = True
            self.end()

    def move_to(self, loop: asyncio.AbstractEventLoop, calls: PublishCalls) -> None:
        """Let ``speak`` connect to the next process of the daemon."""
        self._loop = loop
        self._calls = calls
        self._is_disconnected = True
        self._stream = Stream()

    def end(self) -> None:
        """End the stream, as a process does that stops."""
        self._stream.send(None)

    def _connected(self) -> Stream:
        stream = Stream()
        self._hello.acked_through = self._buffer.acked_through
        self._hello.next_seq = self._buffer.acked_through + 1
        stream.send(hello_message(self._hello))
        stream.task = self._loop.create_task(stream.converse(self._calls))
        return stream

    def _listen(self) -> None:
        stream = self._stream
        while stream.answers:
            answer = stream.answers.popleft()
            if answer.HasField("welcome"):
                stream.is_welcome = True
                self._buffer.rewind(answer.welcome.stored_through, answer.welcome.max_in_flight)
                self._buffer.follow_advice(answer.welcome.advised_in_flight, is_backed_up=False)
            else:
                self._buffer.follow_advice(answer.ack.advised_in_flight, is_backed_up=answer.ack.backed_up)
                self._buffer.acked(answer.ack.stored_through)
                self._buffer.received(answer.ack.received_through)
        if stream.ended in _RETRIED or self._is_disconnected:
            self._stream, self._is_disconnected = self._connected(), False


class Stream:
    """Both ends of a call. The daemon uses it as the context that gRPC passes."""

    def __init__(self) -> None:
        self.task: asyncio.Task[None] | None = None
        self.answers: deque[PublishResponse] = deque()
        self.is_welcome = False
        self.ended: grpc.StatusCode | None = None
        self._sent: deque[bytes | None] = deque()
        self._news = asyncio.Event()
        self._is_answered = False

    @property
    def unread(self) -> bool:
        # A Hello can wait for an earlier process, and so for the simulated time.
        return bool(self._sent) and self._is_answered and self.task is not None and not self.task.done()

    def send(self, message: bytes | None) -> None:
        self._sent.append(message)
        self._news.set()

    async def converse(self, calls: PublishCalls) -> None:
        with contextlib.suppress(grpc.aio.AbortError):
            await calls.publish(None, self)

    # Called by the daemon.

    def peer(self) -> str:
        return "simulated"

    async def read(self) -> Any:
        while not self._sent:
            self._news.clear()
            await self._news.wait()
        message = self._sent.popleft()
        return grpc.aio.EOF if message is None else message

    async def write(self, response: PublishResponse) -> None:
        self._is_answered = True
        self.answers.append(response)

    async def abort(self, code: grpc.StatusCode, details: str) -> None:
        self.ended, self.is_welcome = code, False
        raise grpc.aio.AbortError(details)
