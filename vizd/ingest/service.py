"""The gRPC server as a Twisted service.

The server has its own thread. This module connects it with the reactor's thread: acks go from here to the server, and
its questions about the cluster come back.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from functools import partial
from typing import Any, TypeVar

from twisted.application.service import Service
from twisted.internet.defer import Deferred, maybeDeferred

from vizd.eventlog.window import PublisherMark, Window
from vizd.ingest.access import AccessRules
from vizd.ingest.ack_pacer import AckPacer
from vizd.ingest.inbox import Inbox
from vizd.ingest.members import ClusterMember
from vizd.ingest.ownership import INodeOwnership, NodeClaims
from vizd.ingest.publish_call import WindowTimes
from vizd.ingest.refusal_log import RefusalLog
from vizd.ingest.registry import Registry
from vizd.ingest.server import LOCAL_HOST, GrpcServer
from vizd.state.silences import Silence

__all__ = ["IngestService"]

STOP_TIMEOUT_S = 5.0
"""Time for nodes to receive their last acks before their streams are cut."""

_T = TypeVar("_T")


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
        hosts: Sequence[str],
        port: int,
        reactor: Any,
        wall_ms: Callable[[], int],
        *,
        access: AccessRules | None = None,
        refusal_log: RefusalLog | None = None,
        node_ownership: INodeOwnership | None = None,
        windows: WindowTimes | None = None,
        list_members: Callable[[], Sequence[ClusterMember]] = tuple,
        list_silences: Callable[[], Sequence[Silence]] = tuple,
        describe_members: Callable[[], Sequence[ClusterMember]] = tuple,
        has_local_port: bool = False,
    ) -> None:
        """The callbacks about members and silences are called in the reactor's thread. By default they list nothing.

        :param reactor: provides IReactorFromThreads and IReactorTime.
        :param wall_ms: a wall clock, in milliseconds since the Unix epoch.
        :param access: the conditions for calls; ``None``: every client that can reach the port may call.
        :param refusal_log: counts and logs refused calls.
        :param node_ownership: claims nodes; ``None``: no other daemon shares the log.
        :param windows: when the windows of the log end, for the nodes; ``None``: unknown.
        :param list_members: returns the members of the cluster, for the requests of operators.
        :param list_silences: returns the silences that have not ended.
        :param describe_members: as ``list_members``, for ``DescribeNode``. Unlike that, it may answer while the log
            stores nothing.
        :param has_local_port: also listen on ``local_target``, unless clients need a certificate.
        """
        self.hosts = hosts
        self.port = port
        self.local_target: str | None = None
        self.is_listening = False
        self._has_local_port = has_local_port
        self._registry = registry
        self._inbox = inbox
        self._wall_ms = wall_ms
        self._access = access
        self._refusal_log = refusal_log
        self._node_ownership = node_ownership
        self._server: GrpcServer | None = None
        self._reactor = reactor
        self._windows = windows
        self._list_members = list_members
        self._list_silences = list_silences
        self._describe_members = describe_members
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
            self._wall_ms,
            access=self._access,
            on_refused=self._report_refusals,
            windows=self._windows,
            claims=claims,
            list_members=partial(self._ask_reactor, self._list_members),
            list_silences=partial(self._ask_reactor, self._list_silences),
            describe_members=partial(self._ask_reactor, self._describe_members),
        )
        self.port = self._server.start(self.hosts, self.port, with_local_port=self._has_local_port)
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
        if self._refusal_log is not None:
            self._reactor.callFromThread(self._refusal_log.add_counts, counts, last_peer)

    def release_node(self, node: int) -> None:
        """End the stream of a node that belongs to another daemon now."""
        if self._server is not None:
            self._server.release_node(node)

    async def _ask_reactor(self, question: Callable[[], Deferred[_T]] | Callable[[], _T]) -> _T:
        """Call ``question`` in the reactor's thread, and return its result in the gRPC thread."""
        future: Future[Any] = Future()

        def ask() -> None:
            # False if the caller has disconnected. After this call, a disconnect no longer cancels the question.
            is_still_wanted = future.set_running_or_notify_cancel()
            if is_still_wanted:
                answer = maybeDeferred(question)
                answer.addCallbacks(future.set_result, lambda failure: future.set_exception(failure.value))

        self._reactor.callFromThread(ask)
        result: _T = await asyncio.wrap_future(future)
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

    def _to_deferred(self, future: "Future[None]") -> Deferred[None]:
        """Return a Deferred that fires in the reactor's thread when the gRPC thread has completed ``future``."""
        deferred: Deferred[None] = Deferred()

        def done(result: "Future[Any]") -> None:
            error = result.exception()
            if error is None:
                self._reactor.callFromThread(deferred.callback, None)
            else:
                self._reactor.callFromThread(deferred.errback, error)

        future.add_done_callback(done)
        return deferred
