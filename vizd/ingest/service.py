"""The gRPC server as a Twisted service.

The server has its own thread. This module connects it with the reactor's thread: acks go from here to the server, and
its questions about the cluster come back.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from typing import Any

from twisted.application.service import Service
from twisted.internet.defer import Deferred, maybeDeferred

from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Window
from vizd.ingest.ack_pacer import AckPacer
from vizd.ingest.inbox import Inbox
from vizd.ingest.methods import ClusterCallbacks
from vizd.ingest.ownership import INodeOwnership, NodeClaims
from vizd.ingest.refusal_log import RefusalLog
from vizd.ingest.registry import Registry
from vizd.ingest.server import LOCAL_HOST, GrpcServer, ServerSettings
from vizd.util.reactor_interfaces import IThreadedReactor

__all__ = ["IngestService"]

STOP_TIMEOUT_S = 5.0
"""Time for nodes to receive their last acks before their streams are cut."""


class IngestService(Service):
    """Listens for nodes while it runs.

    The daemon passes each stored window to ``acknowledge_window``. To shut down, it calls ``stop_reading``, stores what
    is left in the inbox, and then calls ``end_streams``. So each received event is acked.

    :ivar hosts: the addresses to listen on.
    :ivar port: the configured port; after the start, the actual one.
    :ivar local_target: after the start, the address of a further port on loopback, without TLS; or ``None``.
    :ivar is_listening: whether the port is open and messages are read.
    """

    name = "ingest"

    def __init__(
        self,
        registry: Registry,
        inbox: Inbox,
        settings: ServerSettings,
        cluster: ClusterCallbacks,
        reactor: IThreadedReactor,
        *,
        refusal_log: RefusalLog,
        node_ownership: INodeOwnership | None = None,
    ) -> None:
        """
        :param refusal_log: counts and logs refused calls.
        :param node_ownership: claims nodes; ``None``: no other daemon shares the log.
        """
        self.daemon_id = settings.daemon_id
        self.hosts = settings.hosts
        self.port = settings.port
        self.local_target: str | None = None
        self.is_listening = False
        self._registry = registry
        self._inbox = inbox
        self._settings = settings
        self._cluster = cluster
        self._reactor = reactor
        self._refusal_log = refusal_log
        self._node_ownership = node_ownership
        self._server: GrpcServer | None = None
        self._ack_pacer = AckPacer(reactor, self._send_acks)

    def startService(self) -> None:
        """Open the port. gRPC is not used before this, because its threads would not survive twistd's fork.

        :raises OSError: the port cannot be opened.
        """
        claims = None
        if self._node_ownership is not None:
            claims = NodeClaims(self._node_ownership, self._registry, self._ask_reactor)
        self._server = GrpcServer(
            self._registry,
            self._inbox,
            self._settings,
            self._cluster,
            ask_reactor=self._ask_reactor,
            on_refused=self._report_refusals,
            claims=claims,
        )
        self.port = self._server.start()
        if self._server.local_port is not None:
            self.local_target = f"{LOCAL_HOST}:{self._server.local_port}"
        self.is_listening = True
        super().startService()

    def acknowledge_window(self, window: Window) -> None:
        """Schedule the acks for the events of a stored window."""
        self._ack_pacer.add_window(window)

    def _send_acks(self, marks: Sequence[PublisherMark]) -> None:
        if self._server is not None:
            self._server.acknowledge_marks(marks)

    def _report_refusals(self, counts: Counter[str], last_peer: str) -> None:
        """Pass refused calls to the reactor's thread. Called in the gRPC thread."""
        self._reactor.callFromThread(self._refusal_log.add_counts, counts, last_peer)

    def release_node(self, node: int) -> None:
        """End the stream of a node that belongs to another daemon now."""
        if self._server is not None:
            self._server.release_node(node)

    def call_in_thread(self, function: Callable[[], object]) -> None:
        """Let the gRPC thread call a function soon. Before the start, it is called at once."""
        if self._server is None:
            function()
        else:
            self._server.call_soon(function)

    async def _ask_reactor[T](self, question: Callable[[], Deferred[T]] | Callable[[], T]) -> T:
        """Call ``question`` in the reactor's thread, and return its result in the gRPC thread."""
        future: Future[Any] = Future()

        def ask() -> None:
            # False if the caller has disconnected. After this call, a disconnect no longer cancels the question.
            is_still_wanted = future.set_running_or_notify_cancel()
            if is_still_wanted:
                answer = maybeDeferred(question)
                answer.addCallbacks(future.set_result, lambda failure: future.set_exception(failure.value))

        self._reactor.callFromThread(ask)
        result: T = await asyncio.wrap_future(future)
        return result

    async def stop_reading(self) -> None:
        """Accept and read nothing more. Afterwards all received events are in the inbox."""
        if self._server is not None and self.is_listening:
            self.is_listening = False
            await self._to_deferred(self._server.stop_reading())

    async def end_streams(self) -> None:
        """Send the last acks, end the streams, and close the port."""
        if self._server is not None and self.running:
            self._ack_pacer.flush()
            await self._to_deferred(self._server.stop(STOP_TIMEOUT_S))

    def stopService(self) -> None:
        """Cancel the scheduled acks.

        This does not stop the server: the caller has to call ``stop_reading`` and ``end_streams`` first. If it has not,
        the port stays open until the process ends.
        """
        super().stopService()
        self._ack_pacer.cancel()

    def _to_deferred(self, future: Future[None]) -> Deferred[None]:
        """Return a Deferred that fires in the reactor's thread when the gRPC thread has completed ``future``."""
        deferred: Deferred[None] = Deferred()

        def done(result: Future[Any]) -> None:
            error = result.exception()
            if error is None:
                self._reactor.callFromThread(deferred.callback, None)
            else:
                self._reactor.callFromThread(deferred.errback, error)

        future.add_done_callback(done)
        return deferred
