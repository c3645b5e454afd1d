"""One gRPC stream of a publisher, from ``Hello`` to its end.

``PublishStream`` sends the events of the outbox within the limits of the daemon, and processes each ``Ack``.
``Publisher`` decides when the next stream starts. See ``docs/reference/grpc.md``.

Events then wait for the end of the window in the node, and not in the daemon. The messages of all nodes arrive
together, so the daemon has to wake up only once for them.
"""

import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import Any

import grpc.aio

from vizd.client.encode import ENVELOPE_BYTES, events_message, hello_message
from vizd.client.outbox import DEFAULT_MAX_MESSAGE_BYTES, FULL_BATCH_EVENTS, Outbox
from vizd.events.watchers import is_stand_in
from vizd.wire.vizd_pb2 import Ack, Hello, NodeEnded, PublishRequest, PublishResponse, Welcome

__all__ = ["PublishStream", "StreamEnded", "StreamTiming", "at_once", "WindowClock"]

LEAD_S = 0.01
"""How long before the end of a window a message arrives. It is for jitter and for the messages of other nodes."""
MIN_WINDOW_S = 0.03
"""In a shorter window the lead would be too large a part of it."""


class WindowClock:
    """The daemon's windows, on the clock of the publisher."""

    def __init__(self) -> None:
        self._window_s = 0.0
        self._round_trip_s = 0.0
        self._end_s = 0.0

    def start(self, window_ms: int, round_trip_s: float = 0.0) -> None:
        """Set the length of the windows, from ``Welcome.window_ms``; 0: unknown.

        :param round_trip_s: the time from ``Hello`` to ``Welcome``. Messages are sent so much earlier: the end of a
            window is known half of it too late, and a message needs the other half.
        """
        self._round_trip_s = round_trip_s
        self._window_s = window_ms / 1000 if window_ms / 1000 >= MIN_WINDOW_S else 0.0

    def synchronize(self, window_left_ms: int, now_s: float) -> None:
        """Set the end of the current window, from a message that has just arrived."""
        self._end_s = now_s + window_left_ms / 1000

    def next_send_s(self, earliest_s: float) -> float | None:
        """Return the next time to send a message, not before ``earliest_s``; ``None``: the windows are unknown."""
        if not self._window_s:
            return None
        return earliest_s + (self._end_s - self._round_trip_s - LEAD_S - earliest_s) % self._window_s


PUBLISH_METHOD = "/norikv.viz.v1.VizIngestService/Publish"

MAX_BATCH_EVENTS = 10_000
"""The maximum number of events in a message, see ``docs/reference/grpc.md``, "Events and acks"."""

REJECTIONS_LOGGED_EVERY_S = 10
END_OF_STREAM_TIMEOUT_S = 1.0
"""The maximum time to wait until the daemon ends its side of the stream. No event depends on it."""

_ENDED_BY_THE_DAEMON = (grpc.StatusCode.UNAVAILABLE, "the daemon ended the stream")
_FAILED_WRITE = (grpc.StatusCode.INTERNAL, "Internal error from Core")
"""The status that grpcio makes up for a call if a write fails."""


@dataclass(frozen=True, slots=True)
class StreamTiming:
    """Time limits and intervals of a stream, in seconds.

    :ivar linger_s: the time between two batches, to collect events. A full batch does not wait. If the daemon reports
        its windows, batches are sent shortly before the end of a window, and at most one in each.
    :ivar heartbeat_s: the time without a message before a heartbeat. The protocol requires one message a second.
    :ivar welcome_s: the maximum time to wait for the ``Welcome``.
    :ivar confirms: whether a heartbeat follows each batch immediately. The daemon answers it with what it has received.
        Batches do not wait for the end of a window then.
    """

    linger_s: float = 0.02
    heartbeat_s: float = 0.9
    welcome_s: float = 5.0
    confirms: bool = False


async def at_once() -> None:
    """Return immediately: the default of ``cleared``."""


class StreamEnded(Exception):
    """The stream has ended, and not because of ``PublishStream.close``."""

    def __init__(self, code: grpc.StatusCode, details: str) -> None:
        super().__init__(f"{code.name}: {details}" if details else code.name)
        self.code = code


class PublishStream:
    """One call of ``Publish``.

    :ivar rejected: the number of events that the daemon rejected on this stream.
    """

    def __init__(
        self,
        channel: Any,
        outbox: Outbox,
        timing: StreamTiming,
        now_ms: Callable[[], int],
        log: logging.Logger,
        metadata: tuple[tuple[str, str], ...] = (),
        cleared: Callable[[], Awaitable[object]] = at_once,
    ) -> None:
        """
        :param channel: a ``grpc.aio.Channel``.
        :param now_ms: the node's clock, in milliseconds since the Unix epoch.
        :param metadata: the metadata of the call, such as a token.
        :param cleared: awaited before each message after ``Hello`` is created.
        """
        self.rejected = 0
        self._outbox = outbox
        self._timing = timing
        self._now_ms = now_ms
        self._log = log
        self._cleared = cleared
        self._node_name = ""
        self._closing = False
        self._held: asyncio.Timeout | None = None
        self._windows = WindowClock()
        self._rejections_logged_s = float("-inf")
        self._rejected_unlogged = 0
        publish = channel.stream_stream(
            PUBLISH_METHOD,
            request_serializer=None,  # Messages are already encoded.
            response_deserializer=PublishResponse.FromString,
        )
        self._call = publish(metadata=metadata)
        self._status = _ReceivedStatus(self._call)

    def close(self) -> None:
        """Send no more messages and end the stream, so that ``run`` returns."""
        self._closing = True
        self._outbox.wake.set()
        if self._held is not None and not self._held.expired():
            self._held.reschedule(0)

    async def run(self, hello: Hello, on_welcome: Callable[[Welcome], object]) -> None:
        """Publish until ``close`` is called.

        :raises StreamEnded: the stream ended before.
        """
        self._node_name = hello.node_name
        try:
            await self._exchange_messages(hello, on_welcome)
        except (grpc.aio.AioRpcError, asyncio.InvalidStateError):  # The second: the call ended before a write.
            code, details = await self._status.wait()
            raise StreamEnded(*_ENDED_BY_THE_DAEMON if code is grpc.StatusCode.OK else (code, details)) from None
        except _ProtocolError as error:
            raise StreamEnded(grpc.StatusCode.INTERNAL, f"invalid message from the daemon: {error}") from None
        finally:
            self._call.cancel()

    async def _exchange_messages(self, hello: Hello, on_welcome: Callable[[Welcome], object]) -> None:
        welcome, round_trip_s = await self._send_hello(hello)
        try:
            self._outbox.process_welcome(welcome)
        except ValueError as error:
            raise _ProtocolError(str(error)) from None
        if not self._timing.confirms:
            self._windows.start(welcome.window_ms, round_trip_s)
            self._windows.synchronize(welcome.window_left_ms, asyncio.get_running_loop().time())
        on_welcome(welcome)
        tasks = [
            asyncio.create_task(self._read_acks()),
            asyncio.create_task(self._write_batches(welcome.max_message_bytes)),
        ]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
            if not self._closing:
                raise StreamEnded(*_ENDED_BY_THE_DAEMON)
            if is_stand_in(hello.incarnation):
                await self._call.write(PublishRequest(node_ended=NodeEnded()).SerializeToString())
            await self._call.done_writing()
            await asyncio.wait(tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _send_hello(self, hello: Hello) -> tuple[Welcome, float]:
        """Return the ``Welcome``, and the seconds from ``Hello`` until it arrived."""
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(self._timing.welcome_s):
                await self._call.wait_for_connection()
                sent_s = loop.time()
                await self._call.write(hello_message(hello))
                response = await self._call.read()
        except TimeoutError:
            raise StreamEnded(
                grpc.StatusCode.DEADLINE_EXCEEDED, f"no Welcome within {self._timing.welcome_s:g} s"
            ) from None
        if response is grpc.aio.EOF:
            raise StreamEnded(grpc.StatusCode.UNAVAILABLE, "the daemon ended the stream without a Welcome")
        if response.WhichOneof("message") != "welcome":
            raise _ProtocolError(f"{response.WhichOneof('message')} instead of a Welcome")
        return response.welcome, loop.time() - sent_s

    async def _read_acks(self) -> None:
        loop = asyncio.get_running_loop()
        while (response := await self._call.read()) is not grpc.aio.EOF:
            if response.WhichOneof("message") != "ack":
                continue  # A message type of a newer daemon.
            ack = response.ack
            self._windows.synchronize(ack.window_left_ms, loop.time())
            if ack.rejected_count:
                self._count_rejected(ack)
            self._outbox.follow_advice(ack.advised_in_flight, is_backed_up=ack.backed_up)
            try:
                self._outbox.acknowledge(ack.stored_through, ack.received_through)
            except ValueError as error:
                raise _ProtocolError(str(error)) from None

    def _count_rejected(self, ack: Ack) -> None:
        self.rejected += ack.rejected_count
        self._rejected_unlogged += ack.rejected_count
        now_s = time.monotonic()
        if now_s - self._rejections_logged_s >= REJECTIONS_LOGGED_EVERY_S:
            example = "; ".join(f"seq {each.seq}, {each.field}: {each.reason}" for each in ack.rejected[:1])
            self._log.warning(
                "%s: the daemon rejected %d events (%s)",
                self._node_name,
                self._rejected_unlogged,
                example or "no example",
            )
            self._rejections_logged_s = now_s
            self._rejected_unlogged = 0

    async def _write_batches(self, max_message_bytes: int) -> None:
        loop = asyncio.get_running_loop()
        max_bytes = (max_message_bytes or DEFAULT_MAX_MESSAGE_BYTES) - ENVELOPE_BYTES
        written_s = loop.time()
        while True:
            await self._wait_until_due(loop, written_s)
            if not self._closing and self._cleared is not at_once:
                await self._wait_until_cleared()
            if self._closing:
                return
            batch, dropped = self._outbox.take(MAX_BATCH_EVENTS, max_bytes)
            # A batch without events is a heartbeat.
            message = events_message(batch.first_seq, self._now_ms(), dropped, batch.events, batch.restated)
            await self._call.write(message)
            if self._timing.confirms and batch.events:
                following, dropped = self._outbox.take(0, 0)
                await self._call.write(events_message(following.first_seq, self._now_ms(), dropped))
            written_s = loop.time()

    async def _wait_until_cleared(self) -> None:
        """Wait for ``cleared``, or for ``close``."""
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(None) as self._held:
                    await self._cleared()
        finally:
            self._held = None

    async def _wait_until_due(self, loop: asyncio.AbstractEventLoop, written_s: float) -> None:
        wake = self._outbox.wake
        batch_due_s: float | None = None
        while True:
            wake.clear()
            sendable = self._outbox.sendable
            if sendable and batch_due_s is None:
                batch_due_s = self._batch_due_s(written_s, loop.time())
            due_s = batch_due_s if sendable and batch_due_s is not None else written_s + self._timing.heartbeat_s
            left_s = due_s - loop.time()
            if self._closing or sendable >= FULL_BATCH_EVENTS or left_s <= 0:
                return
            try:
                async with asyncio.timeout(left_s):
                    await wake.wait()
            except TimeoutError:
                return

    def _batch_due_s(self, written_s: float, now_s: float) -> float:
        """Return when to send a batch.

        :param written_s: the time of the previous message.
        """
        linger_s = self._timing.linger_s
        # Half of the time is enough: the next window would be later than ``linger_s`` after the message.
        due_s = self._windows.next_send_s(max(now_s, written_s + linger_s / 2))
        return written_s + linger_s if due_s is None else due_s


class _ReceivedStatus:
    """The status with which the daemon or the network has ended a call.

    If a write meets the end of the call, grpcio sets ``_FAILED_WRITE`` before or after the received status. The call
    keeps only the later one, but it runs its callbacks for both. In rare cases the received status is set without a
    callback, so the call is read once more.
    """

    def __init__(self, call: Any) -> None:
        self._call = call
        self._status = _FAILED_WRITE
        self._is_received = asyncio.Event()
        call.add_done_callback(self._read)

    async def wait(self) -> tuple[grpc.StatusCode, str]:
        """Return the code and the details, after the call has ended."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(END_OF_STREAM_TIMEOUT_S):
                await self._is_received.wait()
        if self._call.done():
            self._read(self._call)
        return self._status

    def _read(self, call: Any) -> None:
        status = _result_now(call.code()), _result_now(call.details()) or ""
        if status != _FAILED_WRITE and not self._is_received.is_set():
            self._status = status
            self._is_received.set()


def _result_now(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """Return the result of a coroutine that has nothing to wait for."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise RuntimeError(f"{coroutine!r} has no result yet")


class _ProtocolError(Exception):
    """The daemon sent a message that the protocol does not allow."""
