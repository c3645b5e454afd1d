"""One gRPC stream of a publisher, from ``Hello`` to its end.

``PublishStream`` sends the events of the outbox within the limits of the daemon, and processes each ``Ack``.
``Sender`` decides when the next stream starts. See ``docs/reference/grpc.md``.
"""

import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import grpc.aio

from vizd.client.encode import ENVELOPE_BYTES, events_message, hello_message
from vizd.client.errors import grpc_reason
from vizd.client.grpc_calls import SERVICE, Metadata
from vizd.client.outbox import DEFAULT_MAX_MESSAGE_BYTES, FULL_BATCH_EVENTS, Outbox
from vizd.client.received_status import ReceivedStatus
from vizd.client.window_clock import WindowClock
from vizd.events.watchers import is_stand_in
from vizd.wire.vizd_pb2 import Ack, Hello, NodeEnded, PublishRequest, PublishResponse, Welcome

__all__ = ["PublishStream", "StreamEnded", "StreamTiming", "at_once"]

PUBLISH_METHOD = f"{SERVICE}/Publish"

MAX_BATCH_EVENTS = 10_000
"""The maximum number of events in a message, see ``docs/reference/grpc.md``, "Events and acks"."""

REJECTIONS_LOGGED_EVERY_S = 10
"""A node that keeps sending invalid events gets one warning in this time, and not one for each ack."""
END_OF_STREAM_TIMEOUT_S = 1.0
"""The maximum time to wait for the daemon's side of a stream to end, and for its status. No event depends on this."""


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
    """Return immediately. As the ``cleared`` of a stream, it never holds back a message."""


class StreamEnded(Exception):
    """The stream has ended, and not because of ``PublishStream.close``.

    :ivar code: the gRPC status. Its name is the start of the text.
    """

    def __init__(self, code: grpc.StatusCode, details: str) -> None:
        text = f"{code.name}: {details}" if details else code.name
        super().__init__(text)
        self.code = code


class _ProtocolError(Exception):
    """The daemon sent a message that the protocol does not allow."""


def _ended_by_daemon() -> StreamEnded:
    """Return the error for a stream that the daemon has ended without an error of its own."""
    return StreamEnded(grpc.StatusCode.UNAVAILABLE, "the daemon ended the stream")


class PublishStream:
    """One call of ``Publish``.

    :ivar ack_count: the number of acks that were received.
    """

    def __init__(
        self,
        channel: Any,
        outbox: Outbox,
        timing: StreamTiming,
        now_ms: Callable[[], int],
        log: logging.Logger,
        metadata: Metadata = (),
        cleared: Callable[[], Awaitable[object]] = at_once,
        poll_age_ms: Callable[[], int] = lambda: 0,
    ) -> None:
        """Start the call. ``run`` has to follow, which also ends it.

        :param channel: a ``grpc.aio.Channel``.
        :param now_ms: the node's clock, in milliseconds since the Unix epoch.
        :param metadata: the metadata of the call, such as a token.
        :param cleared: is awaited before each batch, and before each heartbeat of an idle stream. It can keep the
            stream silent.
        :param poll_age_ms: returns that field of ``Events``, for a watcher.
        """
        self.ack_count = 0
        self._outbox = outbox
        self._timing = timing
        self._now_ms = now_ms
        self._poll_age_ms = poll_age_ms
        self._clearance = _Clearance(cleared)
        self._rejections = _Rejections(log)
        self._windows = WindowClock()
        self._closing = False
        self._abandoned = asyncio.Event()
        publish = channel.stream_stream(
            PUBLISH_METHOD,
            request_serializer=None,  # Messages are already encoded.
            response_deserializer=PublishResponse.FromString,
        )
        self._call = publish(metadata=metadata)
        self._status = ReceivedStatus(self._call)

    @property
    def rejected(self) -> int:
        """The number of events that the daemon rejected on this stream."""
        return self._rejections.total

    def close(self) -> None:
        """Send no more messages and end the stream, so that ``run`` returns."""
        self._closing = True
        self._outbox.wake.set()
        self._clearance.end_wait()

    def abandon(self) -> None:
        """Give up an accepted stream whose daemon is silent, so that ``run`` raises ``StreamEnded``."""
        self._abandoned.set()

    async def run(self, hello: Hello, on_welcome: Callable[[Welcome], object]) -> None:
        """Publish until ``close`` is called.

        :param on_welcome: is called when the daemon has accepted the stream.
        :raises StreamEnded: the stream ended before.
        """
        try:
            await self._exchange_messages(hello, on_welcome)
        # gRPC raises InvalidStateError for a write to a call that has ended.
        except grpc.aio.AioRpcError, asyncio.InvalidStateError:
            code, details = await self._status.wait(END_OF_STREAM_TIMEOUT_S)
            if code is grpc.StatusCode.OK:
                raise _ended_by_daemon() from None
            raise StreamEnded(code, grpc_reason(details)) from None
        except _ProtocolError as error:
            raise StreamEnded(grpc.StatusCode.INTERNAL, f"invalid message from the daemon: {error}") from None
        finally:
            self._call.cancel()

    async def _exchange_messages(self, hello: Hello, on_welcome: Callable[[Welcome], object]) -> None:
        welcome, round_trip_s = await self._send_hello(hello)
        self._process_welcome(welcome, round_trip_s)
        on_welcome(welcome)
        tasks = [
            asyncio.create_task(self._read_acks(hello.node_name)),
            asyncio.create_task(self._write_batches(welcome.max_message_bytes)),
        ]
        abandoning = asyncio.create_task(self._fail_when_abandoned())
        all_tasks = [*tasks, abandoning]
        try:
            done, _ = await asyncio.wait(all_tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()  # Raises its error, if it has one.
            if not self._closing:
                raise _ended_by_daemon()
            await self._end_writing(hello)
            # The acks continue until the daemon ends its side. The caller of ``close`` limits this time.
            await asyncio.wait(tasks)
        finally:
            for task in all_tasks:
                task.cancel()
            await asyncio.gather(*all_tasks, return_exceptions=True)

    async def _fail_when_abandoned(self) -> None:
        await self._abandoned.wait()
        raise StreamEnded(grpc.StatusCode.DEADLINE_EXCEEDED, "no answer on this connection")

    async def _end_writing(self, hello: Hello) -> None:
        # The end of a watcher's stream says nothing about the watched node, unless this message precedes it.
        if is_stand_in(hello.incarnation):
            await self._call.write(PublishRequest(node_ended=NodeEnded()).SerializeToString())
        await self._call.done_writing()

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
            details = f"no Welcome within {self._timing.welcome_s:g} s"
            raise StreamEnded(grpc.StatusCode.DEADLINE_EXCEEDED, details) from None
        if response is grpc.aio.EOF:
            raise StreamEnded(grpc.StatusCode.UNAVAILABLE, "the daemon ended the stream without a Welcome")
        message_type = response.WhichOneof("message")
        if message_type != "welcome":
            raise _ProtocolError(f"{message_type} instead of a Welcome")
        return response.welcome, loop.time() - sent_s

    def _process_welcome(self, welcome: Welcome, round_trip_s: float) -> None:
        try:
            self._outbox.process_welcome(welcome)
        except ValueError as error:
            raise _ProtocolError(str(error)) from None
        # Batches that are to be confirmed at once do not wait for the end of a window.
        if not self._timing.confirms:
            self._windows.start(welcome.window_ms, round_trip_s)
            self._windows.synchronize(welcome.window_left_ms, asyncio.get_running_loop().time())

    async def _read_acks(self, node_name: str) -> None:
        loop = asyncio.get_running_loop()
        while (response := await self._call.read()) is not grpc.aio.EOF:
            # A newer daemon can send other types of messages.
            if response.WhichOneof("message") != "ack":
                continue
            ack = response.ack
            self.ack_count += 1
            self._windows.synchronize(ack.window_left_ms, loop.time())
            if ack.rejected_count:
                self._rejections.add(ack, node_name)
            self._outbox.follow_advice(ack.advised_in_flight, is_backed_up=ack.backed_up)
            try:
                self._outbox.acknowledge(ack.stored_through, ack.received_through)
            except ValueError as error:
                raise _ProtocolError(str(error)) from None

    async def _write_batches(self, max_message_bytes: int) -> None:
        loop = asyncio.get_running_loop()
        max_bytes = (max_message_bytes or DEFAULT_MAX_MESSAGE_BYTES) - ENVELOPE_BYTES
        written_s = loop.time()
        while True:
            await self._wait_until_due(loop, written_s)
            if not self._closing:
                await self._clearance.wait()
            if self._closing:
                return
            # A batch without events is a heartbeat.
            batch, dropped = self._outbox.take(MAX_BATCH_EVENTS, max_bytes)
            message = events_message(
                first_seq=batch.first_seq,
                sent_ms=self._now_ms(),
                dropped=dropped,
                framed_events=batch.events,
                restated=batch.restated,
                poll_age_ms=self._poll_age_ms(),
            )
            await self._call.write(message)
            if self._timing.confirms and batch.events:
                await self._write_heartbeat()
            written_s = loop.time()

    async def _write_heartbeat(self) -> None:
        empty_batch, dropped = self._outbox.take(max_events=0, max_bytes=0)
        await self._call.write(events_message(empty_batch.first_seq, self._now_ms(), dropped))

    async def _wait_until_due(self, loop: asyncio.AbstractEventLoop, written_s: float) -> None:
        """Wait until it is time for a batch or a heartbeat, or until ``close``.

        :param written_s: the time of the previous message.
        """
        wake = self._outbox.wake
        batch_due_s: float | None = None
        while True:
            wake.clear()
            sendable = self._outbox.sendable
            if sendable:
                # The time is computed only once, so that a late wake-up does not move the batch to the next window.
                if batch_due_s is None:
                    batch_due_s = self._batch_due_s(written_s, loop.time())
                due_s = batch_due_s
            else:
                due_s = written_s + self._timing.heartbeat_s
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
        # Half of the linger is enough here, because a batch that misses this window waits for a whole further one.
        earliest_s = max(now_s, written_s + linger_s / 2)
        due_s = self._windows.next_send_s(earliest_s)
        if due_s is None:
            return written_s + linger_s
        return due_s


class _Clearance:
    """The wait for the ``cleared`` of a stream, which another task can end."""

    def __init__(self, cleared: Callable[[], Awaitable[object]]) -> None:
        self._cleared = cleared
        self._timeout: asyncio.Timeout | None = None
        """Encloses the current wait. It has no deadline until ``end_wait`` sets one."""

    async def wait(self) -> None:
        """Wait until ``cleared`` returns or raises ``TimeoutError``, or until ``end_wait`` is called."""
        # Most streams have nothing to wait for, and are spared the timeout for each message.
        if self._cleared is at_once:
            return
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(None) as self._timeout:
                    await self._cleared()
        finally:
            self._timeout = None

    def end_wait(self) -> None:
        """End the current call of ``wait``, if there is one."""
        if self._timeout is not None and not self._timeout.expired():
            # A deadline in the past ends the wait at once.
            self._timeout.reschedule(0)


class _Rejections:
    """Counts the events that the daemon rejects on one stream, and warns about them at a limited rate."""

    def __init__(self, log: logging.Logger) -> None:
        self.total = 0
        self._log = log
        self._unlogged = 0
        self._logged_s = float("-inf")

    def add(self, ack: Ack, node_name: str) -> None:
        """Count the rejected events of an ack, and log those since the last warning if it is time for another."""
        self.total += ack.rejected_count
        self._unlogged += ack.rejected_count
        now_s = time.monotonic()
        if now_s - self._logged_s < REJECTIONS_LOGGED_EVERY_S:
            return
        example = "no example"
        if ack.rejected:
            first = ack.rejected[0]
            example = f"seq {first.seq}, {first.field}: {first.reason}"
        self._log.warning("%s: the daemon rejected %d events (%s)", node_name, self._unlogged, example)
        self._logged_s = now_s
        self._unlogged = 0
