"""The side of a publisher that runs on its event loop: it connects to the daemon, and reconnects.

``Sender`` opens one ``PublishStream`` after the other, with the delays of ``Reconnect`` between them.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field
from typing import Any

import grpc

from vizd.client.credentials import Token
from vizd.client.fork_lock import FORK_LOCK
from vizd.client.grpc_calls import ChannelOption, Metadata, channel_options, open_async_channel, token_metadata
from vizd.client.outbox import Outbox
from vizd.client.reconnect import Reconnect
from vizd.client.stats import PublisherStats
from vizd.client.stream import END_OF_STREAM_TIMEOUT_S, PublishStream, StreamEnded, StreamTiming
from vizd.client.tls_advice import TlsAdvice
from vizd.wire.vizd_pb2 import Hello, Welcome

__all__ = ["Sender", "StreamSettings"]

_PING_AFTER_MS = 8_000
"""gRPC pings a daemon that has sent nothing for this time. The daemon allows one ping in 5 s. Behind a load
balancer, the node has to reach another daemon within 20 s in all, because that one then pages."""
_PONG_TIMEOUT_MS = 10_000
"""The connection ends if a ping has no answer in this time. A ping waits behind the events that are being sent, so 5 s
would cut a link of 64 kbit/s during a backlog."""


def _keepalive_options(pong_timeout_ms: int) -> list[ChannelOption]:
    """Return the options with which gRPC notices a daemon that hangs, or whose host is gone."""
    return [
        ("grpc.keepalive_time_ms", _PING_AFTER_MS),
        ("grpc.http2.ping_timeout_ms", pong_timeout_ms),
        # In spite of its name, this limits only the wait for an acknowledgement of TCP.
        ("grpc.keepalive_timeout_ms", 5_000),
        ("grpc.http2.max_pings_without_data", 0),
    ]


@dataclass(frozen=True, slots=True, kw_only=True)
class StreamSettings:
    """How each stream is opened and run. ``Publisher`` describes the fields, as its parameters."""

    target: str
    # A token is secret, and the URL of a proxy can have a password.
    token: Token | None = field(repr=False)
    proxy: str | None = field(repr=False)
    credentials: grpc.ChannelCredentials | None
    tls_name: str | None
    tls_advice: TlsAdvice
    timing: StreamTiming
    now_ms: Callable[[], int]
    cleared: Callable[[], Awaitable[object]]


class Sender:
    """Sends the events of an outbox. The coroutines are for its event loop; the properties are for any thread."""

    def __init__(
        self, identity: Hello, outbox: Outbox, settings: StreamSettings, reconnect: Reconnect, log: logging.Logger
    ) -> None:
        """:param identity: the ``Hello`` of each stream, without its sequence numbers."""
        self._identity = identity
        self._outbox = outbox
        self._settings = settings
        self._reconnect = reconnect
        self._log = log
        self._task: asyncio.Task[None] | None = None
        """The call of ``run``."""
        self._stream: PublishStream | None = None
        self._closing = False
        self.is_reading_token = False
        """Whether the event loop is in the program's token function. Any thread may read it."""
        self.pong_timeout_ms = _PONG_TIMEOUT_MS
        """A change applies from the next stream on."""
        self.poll_age_ms: Callable[[], int] = lambda: 0
        """Returns that field of ``Events``. A watcher sets it before the start."""

        # For ``stats``. Only the event loop changes these.
        self._connected = False
        self._streams = 0
        self._rejected_on_earlier_streams = 0
        self._fenced = False
        self._last_error: str | None = None

    @property
    def stats(self) -> PublisherStats:
        """The current counters and the last error."""
        # Without the lock, the rejected events of a stream could be counted twice while that stream ends.
        with FORK_LOCK:
            rejected = self._rejected_on_earlier_streams
            if self._stream is not None:
                rejected += self._stream.rejected
        return PublisherStats(
            events=self._outbox.counts(),
            rejected=rejected,
            connected=self._connected,
            streams=self._streams,
            fenced=self._fenced,
            last_error=self._last_error,
        )

    @property
    def connected(self) -> bool:
        """Whether the current stream has received a ``Welcome``."""
        return self._connected

    @property
    def accepted_stream(self) -> PublishStream | None:
        """The current stream, if it has received a ``Welcome``. Its methods are for the event loop."""
        return self._stream if self._connected else None

    async def wait_unless_stopped(self, waiting: Coroutine[Any, Any, None], timeout_s: float | None = None) -> bool:
        """Wait for ``waiting``. Return false if ``run`` ends, or the time is over, before it is done."""
        task = asyncio.ensure_future(waiting)
        tasks = [task]
        if self._task is not None:
            tasks.append(self._task)
        try:
            await asyncio.wait(tasks, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
            return task.done()
        finally:
            task.cancel()

    async def close(self) -> None:
        """End the stream, and wait until ``run`` has ended. Events that are not sent yet stay in the outbox."""
        self._closing = True
        if self._task is not None:
            # An open stream gets the chance to end normally. A connection attempt, or a delay, is just cancelled.
            if self._stream is not None and self._connected:
                self._stream.close()
                await asyncio.wait([self._task], timeout=END_OF_STREAM_TIMEOUT_S)
            self._task.cancel()
            await asyncio.wait([self._task])

    def reopen(self) -> None:
        """Allow a further ``run`` after ``close`` has ended, on any event loop."""
        self._closing = False
        self._task = None

    async def run(self) -> None:
        """Run one stream after the other, until ``close``, or until another process replaces this one."""
        self._task = asyncio.current_task()
        loop = asyncio.get_running_loop()
        while not self._closing:
            started_s = loop.time()
            try:
                await self._run_stream()
                return  # ``close`` was called.
            except Exception as failure:
                error = self._to_stream_ended(failure)
            finally:
                was_connected = self._connected
                self._connected = False
            reason = self._settings.tls_advice.add_to(str(error))
            if error.code is grpc.StatusCode.FAILED_PRECONDITION:
                self._stop_for_good(error)
            else:
                self._log_reconnect(reason, was_connected=was_connected)
            self._last_error = reason
            if self._closing or self._fenced:
                return
            connected_s = loop.time() - started_s if was_connected else 0
            await self._reconnect.wait(error.code, connected_s)

    def _to_stream_ended(self, failure: Exception) -> StreamEnded:
        if isinstance(failure, StreamEnded):
            return failure
        # An unexpected exception, here or in gRPC, must not stop the publisher permanently.
        self._log.error("%s: the stream failed", self._identity.node_name, exc_info=failure)
        return StreamEnded(grpc.StatusCode.UNKNOWN, repr(failure))

    def _stop_for_good(self, error: StreamEnded) -> None:
        """Give way to a newer process of this node. The daemon would refuse each further stream of this one."""
        self._fenced = True
        self._outbox.close()
        name = self._identity.node_name
        self._log.error("%s: another process publishes as this node; stopped permanently (%s)", name, str(error))

    def _log_reconnect(self, reason: str, *, was_connected: bool) -> None:
        # Attempts that keep failing for the same reason are logged once.
        if was_connected or reason != self._last_error:
            self._log.warning(
                "%s: not connected to %s, reconnecting (%s)", self._identity.node_name, self._settings.target, reason
            )

    async def _run_stream(self) -> None:
        """Open a stream, and publish on it until ``close``.

        :raises StreamEnded: it could not be opened, or has ended before.
        """
        hello = Hello()
        hello.CopyFrom(self._identity)
        hello.acked_through = self._outbox.counts().acked
        hello.next_seq = hello.acked_through + 1
        metadata = self._metadata()
        settings = self._settings
        options = [*channel_options(settings.tls_name, settings.proxy), *_keepalive_options(self.pong_timeout_ms)]
        # Each attempt has a new channel, because an old one has its own backoff.
        async with open_async_channel(settings.target, settings.credentials, options) as channel:
            self._stream = PublishStream(
                channel,
                self._outbox,
                timing=settings.timing,
                now_ms=settings.now_ms,
                log=self._log,
                metadata=metadata,
                cleared=settings.cleared,
                poll_age_ms=self.poll_age_ms,
            )
            try:
                await self._stream.run(hello, self._on_welcome)
            finally:
                with FORK_LOCK:
                    self._rejected_on_earlier_streams += self._stream.rejected
                    self._stream = None

    def _metadata(self) -> Metadata:
        self.is_reading_token = True
        try:
            return token_metadata(self._settings.token)
        except ValueError as error:
            # An unreadable token file counts as a refused token: the publisher retries until the file is there.
            raise StreamEnded(grpc.StatusCode.UNAUTHENTICATED, str(error)) from None
        finally:
            self.is_reading_token = False

    def _on_welcome(self, welcome: Welcome) -> None:
        self._connected = True
        self._streams += 1
        self._settings.tls_advice.note_connection()
        self._log.info(
            "%s: connected to norikv-vizd %s at %s",
            self._identity.node_name,
            welcome.daemon_version,
            self._settings.target,
        )
