"""A publisher: it sends the events of a node, or of a tool, to norikv-vizd.

    publisher = Publisher("127.0.0.1:9091", node=1, node_name="node-1")
    publisher.start()
    publisher.emit(VizEvent(ts_ms=..., swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE)))
    publisher.close(timeout_s=5)

``emit`` never waits. Events that the daemon does not accept fast enough are buffered. If the buffer is full, events are
dropped, the least important ones first, and counted. After a reconnect, the publisher sends the events again that are
not stored. If the daemon has lost its log, it requests the newest transition of each key again.
``vizd.client.stream`` implements the streams, and ``vizd.client.buffer`` the buffer.

The delays grow and have a random part, so that the nodes of a large cluster do not reconnect at the same moment. While
the daemon's port refuses connections, the publisher checks it with plain TCP connections, which cost almost nothing.
When the port opens, the rest of the delay is skipped. The checks are at random times, which spreads the reconnects of
the cluster over ``PORT_CHECK_S``.
"""

import asyncio
import contextlib
import logging
import random
import secrets
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import Future
from typing import Any

import grpc
import grpc.aio

from vizd.client.address import Token
from vizd.client.backoff import Backoff
from vizd.client.buffer import SendBuffer
from vizd.client.encode import event_class_of, framed, framed_event
from vizd.client.outbox import Outbox
from vizd.client.stats import PublisherStats
from vizd.client.stream import END_OF_STREAM_TIMEOUT_S, PublishStream, StreamEnded, StreamTiming, at_once
from vizd.client.thread import PublisherThread
from vizd.events.catalogue import EventClass
from vizd.wire.vizd_pb2 import Hello, VizEvent, Welcome

__all__ = ["Publisher", "PublisherStats", "Reconnect"]

FIRST_DELAY_S = 0.1
LONGEST_DELAY_S = 5.0
STEADY_STREAM_S = 1.0
"""After a stream that lasted at least this long, the delays start again with short ones."""
PORT_CHECK_S = 0.5
"""The maximum time between two checks of a closed port. The minimum is half of it."""

_RETRY_SOON = {
    grpc.StatusCode.UNAVAILABLE,  # The daemon is starting or stopping, or the network failed.
    grpc.StatusCode.ABORTED,  # Replaced by a newer stream of this process.
    grpc.StatusCode.CANCELLED,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.INTERNAL,
    grpc.StatusCode.UNKNOWN,
}
"""After other codes the cause has to be fixed first, so the next delay is the longest one."""


class Reconnect:
    """The delays of one publisher."""

    def __init__(self, target: str, backoff: Backoff | None = None) -> None:
        """
        :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``. If it is not a host and a port, the port is
            not checked.
        :param backoff: the delays; ``None``: from 0.1 s to 5 s.
        """
        rng = random.Random()  # noqa: S311
        host, _, port = target.rpartition(":")
        self._host = host.strip("[]")
        self._port = int(port) if port.isdecimal() and "/" not in host else 0
        self._backoff = backoff or Backoff(FIRST_DELAY_S, LONGEST_DELAY_S, rng)
        self._check_delays = Backoff(PORT_CHECK_S, PORT_CHECK_S, rng)

    async def wait(self, code: grpc.StatusCode, connected_s: float) -> None:
        """Return when it is time for the next stream.

        :param code: the status of the last stream.
        :param connected_s: how long the last stream lasted, in seconds; 0 if it received no ``Welcome``.
        """
        if code not in _RETRY_SOON:
            self._backoff.slow_down()
        elif connected_s >= STEADY_STREAM_S:
            self._backoff.reset()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._backoff.next_s()):
                if code is grpc.StatusCode.UNAVAILABLE and self._port:
                    await self._wait_for_port()
                    self._backoff.reset()
                else:
                    await _wait_until_cancelled()

    async def _wait_for_port(self) -> None:
        """Return when the port accepts a connection after it has refused one."""
        if await self._port_accepts():
            await _wait_until_cancelled()  # The daemon is running, but busy or shutting down: keep the whole delay.
        accepts = False
        while not accepts:
            await asyncio.sleep(self._check_delays.next_s())
            accepts = await self._port_accepts()

    async def _port_accepts(self) -> bool:
        try:
            transport, _ = await asyncio.get_running_loop().create_connection(asyncio.Protocol, self._host, self._port)
        except OSError:
            return False
        transport.close()
        return True


async def _wait_until_cancelled() -> None:
    await asyncio.Event().wait()


MAX_BUFFERED_EVENTS = 100_000
MAX_BUFFERED_BYTES = 16 * 1024 * 1024
"""Enough for ten seconds of a very busy node, which is longer than a daemon takes to restart."""

_CHANNEL_OPTIONS: tuple[tuple[str, int | str], ...] = (
    ("grpc.use_local_subchannel_pool", 1),  # Each publisher has its own connection, as in separate processes.
    ("grpc.keepalive_time_ms", 10_000),  # Detects a lost connection within 15 s.
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
)

_log = logging.getLogger("vizd.client")


class Publisher:
    """The publisher of one incarnation of one node. Create one per start of the process.

    All methods can be called from any thread, except coroutines.
    """

    def __init__(
        self,
        target: str,
        node: int,
        node_name: str,
        *,
        node_version: str = "",
        incarnation: int | None = None,
        thread: PublisherThread | None = None,
        token: Token | None = None,
        credentials: grpc.ChannelCredentials | None = None,
        tls_name: str | None = None,
        proxy: str | None = None,
        max_buffered_events: int = MAX_BUFFERED_EVENTS,
        max_buffered_bytes: int = MAX_BUFFERED_BYTES,
        timing: StreamTiming | None = None,
        backoff: Backoff | None = None,
        now_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
        cleared: Callable[[], Awaitable[object]] = at_once,
        log: logging.Logger = _log,
    ) -> None:
        """
        :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
        :param node: the number of the node, as in its own events; an unsigned 32-bit number.
        :param node_name: the name that dashboards show; not empty.
        :param incarnation: for watchers. The publisher continues the events that the daemon has of this incarnation.
            ``None``: a new, random one.
        :param thread: the thread that sends the events. Several publishers can share one, and its owner stops it.
            ``None``: the publisher has its own.
        :param token: sent as ``authorization: Bearer``. A function is called for each stream, so a token file can
            change.
        :param credentials: TLS credentials, such as from ``tls_credentials``; ``None``: no TLS.
        :param tls_name: the name that the daemon's certificate must have; ``None``: the host of ``target``.
        :param proxy: an HTTP proxy that supports CONNECT, such as ``http://proxy.example:3128``. Variables such as
            ``http_proxy`` have no effect, because without TLS a proxy can read the token.
        :param max_buffered_events: the maximum number of events that are not stored yet, waiting and in flight.
        :param max_buffered_bytes: the maximum size of these events, as encoded.
        :param now_ms: the node's clock, in milliseconds since the Unix epoch.
        :param cleared: awaited on the event loop of the thread before each message, including heartbeats. The node
            sends nothing until it returns. For watchers, and for simulations of nodes that hang.
        :param log: receives lines about connections and about rejected events.
        :raises ValueError: ``target`` is a URL, the name is empty, the number is out of range, or a limit is not
            positive.
        """
        if target.startswith(("http://", "https://")):
            raise ValueError(f"{target!r} is a URL: use HOST:PORT, and the parameter credentials for TLS")
        if not node_name:
            raise ValueError("node_name is empty: dashboards show nodes by name")
        if not 0 <= node < 2**32:
            raise ValueError(f"node {node}: an unsigned 32-bit number is needed")
        self._target = target
        self._identity = Hello(node=node, node_name=node_name, node_version=node_version)
        self._identity.incarnation = secrets.randbits(64) if incarnation is None else incarnation
        self._thread = thread or PublisherThread(f"vizd-publisher-{node}")
        self._owns_thread = thread is None
        self._token = token
        self._credentials = credentials
        self._options = _CHANNEL_OPTIONS + ((("grpc.ssl_target_name_override", tls_name),) if tls_name else ())
        self._options += (("grpc.http_proxy", proxy),) if proxy else (("grpc.enable_http_proxy", 0),)
        self._timing = timing or StreamTiming()
        self._reconnect = Reconnect(target, backoff)
        self._now_ms = now_ms
        self._cleared = cleared
        self._log = log
        buffer = SendBuffer(max_buffered_events, max_buffered_bytes, continues=incarnation is not None)
        self._outbox = Outbox(buffer, self._thread.call_soon)
        self._running: Future[None] | None = None
        self._task: asyncio.Task[None] | None = None
        self._stream: PublishStream | None = None
        self._closing = False
        self._connected = False
        self._streams = 0
        self._rejected = 0
        self._fenced = False
        self._last_error: str | None = None

    def start(self) -> None:
        """Start to send events. The daemon can start later."""
        if self._running is None:
            self._thread.start()
            self._running = self._thread.submit(self._run())

    def emit(self, event: VizEvent) -> None:
        """Send ``event`` in the background. This never waits, and does not fail without a daemon or with a full buffer.

        The event is encoded immediately, so the caller can reuse the message.
        """
        self._outbox.add(((framed_event(event), event_class_of(event)),))

    def emit_all(self, events: Iterable[VizEvent]) -> None:
        """The same as ``emit`` for each event, at less cost."""
        self._outbox.add([(framed_event(event), event_class_of(event)) for event in events])

    def emit_encoded(self, events: Iterable[tuple[bytes, EventClass]]) -> None:
        """The same as ``emit_all`` for events that are already encoded, at a third of the cost.

        :param events: the bytes of each event, as from ``SerializeToString``, and its class, as from
            ``event_class_of``.
        """
        self._outbox.add([(framed(encoded), event_class) for encoded, event_class in events])

    def flush(self, timeout_s: float) -> bool:
        """Wait until all events emitted so far are stored, rejected or dropped. Return whether they are.

        :param timeout_s: the maximum time to wait, in seconds. If the publisher has stopped, this does not wait.
        :raises RuntimeError: the call is from the publisher's own thread. Use ``wait_flushed`` there.
        """
        return self._run_on_thread(self.wait_flushed, timeout_s)

    def close(self, timeout_s: float) -> bool:
        """Accept no more events, flush, and end the stream. Return whether the daemon has stored all events.

        It has not if the time is over before, or if events were rejected or dropped; ``stats`` has their numbers.
        Further calls have no effect.

        :param timeout_s: the maximum time for the flush, in seconds. Ending the stream can take another second.
        :raises RuntimeError: the call is from the publisher's own thread. Use ``wait_closed`` there.
        """
        self._outbox.close()
        flushed = self._run_on_thread(self.wait_closed, timeout_s)
        if self._owns_thread:
            self._thread.stop()
        return flushed and not self._has_lost_events

    def cancel(self) -> None:
        """Cut the stream, as a lost connection does, and send nothing more. This does not wait."""
        self._outbox.close()
        if self._running is not None:
            self._running.cancel()

    def _run_on_thread(self, wait: Callable[[float], Coroutine[Any, Any, bool]], timeout_s: float) -> bool:
        if self._running is not None and self._thread.runs:
            return self._thread.submit(wait(timeout_s)).result()
        return self._outbox.is_empty

    @property
    def _has_lost_events(self) -> bool:
        """Whether an event was rejected or dropped."""
        stats = self.stats
        return bool(stats.rejected or stats.events.dropped_total)

    @property
    def stats(self) -> PublisherStats:
        """The current counters and the last error."""
        stream = self._stream
        return PublisherStats(
            events=self._outbox.counts(),
            rejected=self._rejected + (stream.rejected if stream else 0),
            connected=self._connected,
            streams=self._streams,
            fenced=self._fenced,
            last_error=self._last_error,
        )

    @property
    def connected(self) -> bool:
        """Whether the current stream has received a ``Welcome``."""
        return self._connected

    async def wait_flushed(self, timeout_s: float) -> bool:
        """The same as ``flush``, for code on the event loop of the publisher's thread."""
        return await self._wait_unless_stopped(self._outbox.flushed(), timeout_s)

    async def wait_received(self) -> bool:
        """Wait until the daemon has received all emitted events. Return whether it has.

        It returns false if another process publishes as this node. With ``StreamTiming.confirms`` the daemon answers
        immediately, otherwise with the next ack. For code on the event loop of the publisher's thread.
        """
        return await self._wait_unless_stopped(self._outbox.received())

    async def _wait_unless_stopped(self, waiting: Coroutine[Any, Any, None], timeout_s: float | None = None) -> bool:
        """Wait for ``waiting``. Return false if the publisher stops or the time is over before."""
        task = asyncio.ensure_future(waiting)
        ended = [self._task] if self._task else []
        await asyncio.wait([task, *ended], timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        if task.done():
            return True
        task.cancel()
        return False

    async def wait_closed(self, timeout_s: float) -> bool:
        """The same as ``close``, for code on the event loop of the publisher's thread. It does not stop the thread."""
        self._outbox.close()
        flushed = await self.wait_flushed(timeout_s)
        self._closing = True
        if self._task is not None:
            if self._stream is not None and self._connected:
                self._stream.close()
                await asyncio.wait([self._task], timeout=END_OF_STREAM_TIMEOUT_S)
            self._task.cancel()
            await asyncio.wait([self._task])
        return flushed and not self._has_lost_events

    async def _run(self) -> None:
        self._task = asyncio.current_task()
        loop = asyncio.get_running_loop()
        while not self._closing:
            began_s = loop.time()
            try:
                await self._run_stream()
                return  # ``close`` was called.
            except Exception as failure:
                error = self._to_stream_ended(failure)
            finally:
                was_connected, self._connected = self._connected, False
            self._record_error(error, was_connected)
            if self._closing or error.code is grpc.StatusCode.FAILED_PRECONDITION:
                return
            await self._reconnect.wait(error.code, loop.time() - began_s if was_connected else 0)

    def _to_stream_ended(self, failure: Exception) -> StreamEnded:
        if isinstance(failure, StreamEnded):
            return failure
        # An unexpected exception, here or in gRPC, must not stop the publisher permanently.
        self._log.error("%s: the stream failed", self._identity.node_name, exc_info=failure)
        return StreamEnded(grpc.StatusCode.UNKNOWN, repr(failure))

    def _record_error(self, error: StreamEnded, was_connected: bool) -> None:
        name = self._identity.node_name
        reason = str(error)
        if error.code is grpc.StatusCode.FAILED_PRECONDITION:
            self._fenced = True
            self._outbox.close()
            self._log.error("%s: another process publishes as this node; stopped permanently (%s)", name, reason)
        elif was_connected or reason != self._last_error:
            self._log.warning("%s: not connected to %s, reconnecting (%s)", name, self._target, reason)
        self._last_error = reason

    async def _run_stream(self) -> None:
        hello = Hello()
        hello.CopyFrom(self._identity)
        hello.acked_through = self._outbox.counts().acked
        hello.next_seq = hello.acked_through + 1
        metadata = self._metadata()
        async with self._channel() as channel:
            self._stream = PublishStream(
                channel, self._outbox, self._timing, self._now_ms, self._log, metadata, self._cleared
            )
            try:
                await self._stream.run(hello, self._on_welcome)
            finally:
                self._rejected += self._stream.rejected
                self._stream = None

    def _metadata(self) -> tuple[tuple[str, str], ...]:
        try:
            token = self._token() if callable(self._token) else self._token
        except ValueError as why:
            raise StreamEnded(grpc.StatusCode.UNAUTHENTICATED, str(why)) from None
        return (("authorization", f"Bearer {token}"),) if token else ()

    def _channel(self) -> Any:
        # Each attempt has a new channel, because an old one has its own backoff.
        if self._credentials is None:
            return grpc.aio.insecure_channel(self._target, options=self._options)
        return grpc.aio.secure_channel(self._target, self._credentials, options=self._options)

    def _on_welcome(self, welcome: Welcome) -> None:
        self._connected = True
        self._streams += 1
        self._log.info(
            "%s: connected to norikv-vizd %s at %s", self._identity.node_name, welcome.daemon_version, self._target
        )
