"""The gRPC server: an asyncio event loop in its own thread, with methods for the reactor's thread.

The synchronous gRPC server needs a thread for each open stream. This one serves all streams in one thread.

This module opens the port, and shuts the server down. ``methods`` has what can be called on it.
"""

import asyncio
import contextlib
import logging
import socket
import threading
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any

import grpc

from vizd.access.hosts import join_address, listen_remedy
from vizd.eventlog.marks import PublisherMark
from vizd.ingest.access import AccessControl, AccessRules
from vizd.ingest.inbox import Inbox
from vizd.ingest.methods import ClusterCallbacks, Methods
from vizd.ingest.ownership import NodeClaims
from vizd.ingest.publish import PublishCalls
from vizd.ingest.publish_call import WindowTimes
from vizd.ingest.refusal_log import RefusalCounter
from vizd.ingest.registry import Registry
from vizd.ingest.tls import ServerTls
from vizd.ingest.token_refusal_marks import TokenRefusalMarks
from vizd.util.daemon_id import new_daemon_id

__all__ = ["LOCAL_HOST", "GrpcServer", "ServerSettings"]

LOCAL_HOST = "127.0.0.1"
"""The address of ``GrpcServer.local_port``."""
START_TIMEOUT_S = 10.0
"""Opening the port takes milliseconds. The limit keeps a start from hanging without a message."""
LINGER_S = 0.2
"""Time to send the last messages after every stream has ended. Calls of health and reflection, which can stay open
without limit, are cut then."""
LAST_TASKS_TIMEOUT_S = 1.0
"""Time for gRPC's own tasks to end before the event loop is closed, for example those of calls that were cut."""


@dataclass(frozen=True, slots=True)
class ServerSettings:
    """Where the server listens, who may call it, and its clocks.

    :ivar hosts: the addresses to listen on.
    :ivar port: 0: any free port.
    :ivar wall_ms: a wall clock, in milliseconds since the Unix epoch.
    :ivar access: the conditions for calls. By default, every client that can reach the port may call.
    :ivar windows: when the windows of the log end, for the nodes. By default, this is unknown.
    :ivar has_local_port: also open ``GrpcServer.local_port``, unless clients need a certificate.
    :ivar daemon_id: by it, ``vizctl`` checks that the port belongs to the daemon that it has asked by HTTP.
    """

    hosts: Sequence[str]
    port: int
    wall_ms: Callable[[], int]
    access: AccessRules = field(default_factory=AccessRules)
    windows: WindowTimes = field(default_factory=WindowTimes)
    has_local_port: bool = False
    daemon_id: str = field(default_factory=new_daemon_id)


class GrpcServer:
    """A server that is used once: ``start``, then ``stop_reading``, then ``stop``.

    Its public methods are called in the reactor's thread.

    :ivar local_port: a further port on ``LOCAL_HOST``, without TLS, for a publisher in this process; ``None`` if it is
        not open.
    """

    def __init__(
        self,
        registry: Registry,
        inbox: Inbox,
        settings: ServerSettings,
        cluster: ClusterCallbacks,
        *,
        ask_reactor: Callable[[Callable[[], Any]], Awaitable[Any]],
        on_refused: Callable[[Counter[str], str], object],
        claims: NodeClaims | None = None,
    ) -> None:
        """
        :param ask_reactor: awaited in the gRPC thread; calls a function in the reactor's, and returns its result.
        :param on_refused: called in the gRPC thread from time to time, with the number of refused calls by reason, and
            the address of the last one.
        :param claims: ``None``: no other daemon shares the log.
        """
        self.local_port: int | None = None
        self._registry = registry
        self._inbox = inbox
        self._settings = settings
        self._claims = claims
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run, name="grpc", daemon=True)

        self._refusal_counter = RefusalCounter(self._loop.call_later, on_refused)
        self._access_control = AccessControl(
            settings.access,
            on_refused=self._refusal_counter.count_refusal,
            on_invalid_publish_token=TokenRefusalMarks(inbox, self._loop.call_later).count_refusal,
            monotonic=self._loop.time,
        )
        self._methods = Methods(self._access_control, registry, cluster, ask_reactor, claims)

        # These need a running loop, so ``_start`` makes them.
        self._server: Any = None
        self._calls: PublishCalls | None = None
        self._marking_silent_nodes: asyncio.Task[None] | None = None

    def start(self) -> int:
        """Listen, and return the port. Blocks until the port is open or an error is known.

        :raises OSError: the port cannot be opened; the message names it.
        :raises TimeoutError: it is not open after ``START_TIMEOUT_S``.
        """
        logging.getLogger("grpc._cython.cygrpc").addFilter(_should_log)
        self._thread.start()
        try:
            return asyncio.run_coroutine_threadsafe(self._start(), self._loop).result(START_TIMEOUT_S)
        except BaseException:
            self._loop.call_soon_threadsafe(self._loop.stop)
            raise

    def _run(self) -> None:
        asyncio.set_event_loop(self._loop)
        self._loop.run_forever()
        remaining_tasks = asyncio.all_tasks(self._loop)
        if remaining_tasks:
            self._loop.run_until_complete(asyncio.wait(remaining_tasks, timeout=LAST_TASKS_TIMEOUT_S))
        self._loop.close()

    async def _start(self) -> int:
        settings = self._settings
        calls = PublishCalls(
            registry=self._registry,
            inbox=self._inbox,
            now_ms=settings.wall_ms,
            check_name=self._access_control.check_node_name,
            watch_token=self._access_control.watch_token,
            windows=settings.windows,
            claims=self._claims,
        )
        self._calls = calls
        limits = settings.access.limits
        options = limits.channel_options(len(settings.hosts))
        self._server = grpc.aio.server(maximum_concurrent_rpcs=limits.calls, options=options)
        self._server.add_generic_rpc_handlers(self._methods.grpc_handlers(calls))

        port = settings.port
        for host in settings.hosts:
            # With port 0, the first address gets a free port, and the others then use the same.
            port = _bind(self._server, host, port, settings.access.tls)
        # The local port has no TLS, so it would bypass client certificates.
        if settings.has_local_port and not settings.access.requires_certificate:
            self.local_port = _bind(self._server, LOCAL_HOST, port=0, tls=None)
        await self._server.start()

        await self._methods.start_serving(settings.daemon_id)
        self._inbox.on_drained = lambda: self.call_soon(calls.resume_reading)
        self._marking_silent_nodes = asyncio.create_task(calls.mark_silent_nodes())
        return port

    def acknowledge_marks(self, marks: Sequence[PublisherMark]) -> None:
        """Send the acks that wait for these marks, which the log has stored."""
        if marks and self._calls is not None:
            self.call_soon(self._calls.acknowledge_marks, marks)

    def release_node(self, node: int) -> None:
        """End the stream of a node that belongs to another daemon now."""
        if self._claims is not None:
            self.call_soon(self._claims.release_node, node)

    def call_soon(self, function: Callable[..., object], *arguments: object) -> None:
        """Call a function in the gRPC thread. After the stop, the loop is closed and nothing is called."""
        # A closed loop raises this error. A check before the call would not do: the other thread can close it any time.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(function, *arguments)

    def stop_reading(self) -> Future[None]:
        """Accept no new streams, and read nothing more. When this is done, all received events are in the inbox."""
        return asyncio.run_coroutine_threadsafe(self._stop_reading(), self._loop)

    async def _stop_reading(self) -> None:
        assert self._calls is not None  # noqa: S101
        await self._methods.stop_serving()
        self._calls.stop_reading()

    def stop(self, timeout_s: float) -> Future[None]:
        """Send the last acks, end every stream with UNAVAILABLE, and close the port.

        :param timeout_s: streams that are still open after this time are cut.
        """
        return asyncio.run_coroutine_threadsafe(self._stop(timeout_s), self._loop)

    async def _stop(self, timeout_s: float) -> None:
        assert self._calls is not None  # noqa: S101
        await self._calls.end_calls(timeout_s)
        await self._server.stop(LINGER_S)
        if self._marking_silent_nodes is not None:
            self._marking_silent_nodes.cancel()
        self._refusal_counter.report_counts()
        # One iteration later, because the loop still has to complete the future that ``stop`` has returned.
        self._loop.call_soon(self._loop.stop)


def _should_log(record: logging.LogRecord) -> bool:
    """Return false for the traceback that gRPC logs if a peer disconnects while the end of its call is being sent."""
    if not record.exc_info:
        return True
    _, error, _ = record.exc_info
    # The class is private to gRPC, so it is not imported.
    return type(error).__name__ != "ExecuteBatchError"


def _bind(server: Any, host: str, port: int, tls: ServerTls | None) -> int:
    """Listen on one address, and return the port.

    The socket is tested first, because gRPC's own error does not name the cause.

    :raises OSError: the port cannot be opened.
    """
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    address = join_address(host, port)
    try:
        with socket.socket(family) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host, port))
    except OSError as why:
        remedy = listen_remedy(why, "grpc-")
        raise OSError(why.errno, f"can't listen on {address} for gRPC: {why.strerror or why}; {remedy}") from None
    try:
        if tls is not None:
            return int(server.add_secure_port(address, tls.server_credentials()))
        return int(server.add_insecure_port(address))
    except RuntimeError as why:
        raise OSError(f"can't listen on {address} for gRPC: {why}") from None
