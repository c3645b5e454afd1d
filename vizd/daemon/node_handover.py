"""Moves nodes between daemons that share a log in Redis.

Only one daemon at a time may store the events of a node. When a node connects, its daemon claims it, and learns from
the log which of its events are stored already. When a daemon dies, another one adopts its nodes, and records in the log
that they have disconnected.
"""

from collections.abc import Callable, Iterable
from typing import NoReturn

from twisted.application.service import Service
from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall
from twisted.logger import Logger
from twisted.python.failure import Failure

from vizd.daemon.log_service import disconnect_mark, known_publishers
from vizd.daemon.orphaned_simulation import OrphanedSimulation
from vizd.eventlog.marks import PublisherId
from vizd.eventlog.redis.connection import RedisError
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.window import WindowDraft
from vizd.ingest.errors import CallError
from vizd.ingest.registry import EarlierProcessRuns, KnownPublisher, check_number_is_free
from vizd.state.stored_publishers import StoredPublishers

__all__ = ["NodeAdoption", "NodeHandover"]

_logger = Logger("vizd.moves")

CLAIM_TIMEOUT_S = 5.0
"""Time for Redis to confirm the claim of a node, and for this daemon to read the log up to it."""
ADOPTION_INTERVAL_S = 1.0
"""How often a daemon looks for nodes whose daemon has died."""


class NodeHandover:
    """Claims nodes for this daemon. It is the ``INodeOwnership`` of the gRPC port."""

    def __init__(
        self, log: RedisLog, publishers: StoredPublishers, tick: Callable[[], None], reactor: IReactorTime
    ) -> None:
        """:param tick: appends the received events to the log."""
        self._log = log
        self._publishers = publishers
        self._tick = tick
        self._reactor = reactor
        self._orphaned_simulation = OrphanedSimulation(log, publishers, reactor)

    def owns_node(self, node: int) -> bool:
        """Return whether this daemon has a claim on ``node``."""
        return node in self._log.nodes.claims

    def connected_publishers(self) -> list[PublisherId]:
        """Return the publishers that the log shows as connected to any daemon, and not replaced by a newer process."""
        return self._publishers.connected()

    def claim_node(self, publisher: PublisherId) -> Deferred[Iterable[KnownPublisher]]:
        """Claim the node of ``publisher``, and return what the log contains about the publishers of this node.

        Fails with a ``CallError`` if another process has its number, or if Redis does not answer in time.
        """
        return ensureDeferred(self._claim_in_time(publisher))

    async def _claim_in_time(self, publisher: PublisherId) -> Iterable[KnownPublisher]:
        if publisher.is_real_node:
            await self._orphaned_simulation.wait_until_decided()
        claimed = ensureDeferred(self._claim(publisher))
        claimed.addTimeout(CLAIM_TIMEOUT_S, self._reactor)
        return await claimed.addErrback(self._raise_timeout)

    async def _claim(self, publisher: PublisherId) -> Iterable[KnownPublisher]:
        try:
            self._check_against_log(publisher)
        except EarlierProcessRuns:
            # A daemon that has lost its claim can't mark the end of the stream, so the log alone could refuse for ever.
            if await self._log.nodes.is_at_other_daemon(publisher.node):
                raise
        if self._log.nodes.claims.was_claimed(publisher.node):
            # Events that were received under the old claim must not be stored under the new one.
            self._tick()
        try:
            await self._log.nodes.claim(publisher.node)
        except RedisError:
            # Without Redis, the daemon accepts the node as a guest, and still shows its events to its own clients.
            self._log.nodes.claims.add_guest(publisher.node)
        return list(known_publishers(self._publishers, publisher.node))

    def _check_against_log(self, publisher: PublisherId) -> None:
        """Raise a ``CallError`` if the log shows a connected publisher that this one may not replace."""
        is_fenced = self._publishers.is_fenced(publisher)
        for other, stored in self._publishers:
            if other.node == publisher.node and stored.connected and not stored.fenced:
                check_number_is_free(publisher, other, is_fenced=is_fenced, progress=stored.stored_through)

    @staticmethod
    def _raise_timeout(failure: Failure) -> NoReturn:
        """Turn a timeout or a cancellation into a ``CallError``. Any other failure is raised as it is."""
        failure.trap(DeferredTimeout, CancelledError)
        raise CallError("UNAVAILABLE", f"received no answer about this node from Redis within {CLAIM_TIMEOUT_S:g} s")


class NodeAdoption(Service):
    """Marks nodes as disconnected whose daemon has died."""

    name = "adoption"

    def __init__(
        self, log: RedisLog, publishers: StoredPublishers, wall_ms: Callable[[], int], reactor: IReactorTime
    ) -> None:
        """:param wall_ms: a wall clock, in milliseconds since the Unix epoch."""
        self._shared_log = log
        self._publishers = publishers
        self._wall_ms = wall_ms
        self._has_read_owners = False
        self._timer = LoopingCall(lambda: ensureDeferred(self._adopt_nodes()))
        self._timer.clock = reactor

    def startService(self) -> None:
        super().startService()
        self._timer.start(ADOPTION_INTERVAL_S, now=False)

    def stopService(self) -> None:
        super().stopService()
        if self._timer.running:
            self._timer.stop()

    async def _adopt_nodes(self) -> None:
        try:
            # Once, ask for the daemons of nodes that connected before the oldest window that the log still has.
            if not self._has_read_owners:
                connected = [publisher for publisher, stored in self._publishers if stored.connected]
                await self._shared_log.nodes.read_owners(connected)
                self._has_read_owners = True
            adopted = set(await self._shared_log.adopt_orphans())
        except RedisError:
            # The log reports this itself.
            return
        except Exception:
            # An error that escaped would stop the timer for good.
            _logger.failure("could not look for nodes of daemons that have died")
            return
        marks = [
            disconnect_mark(publisher, stored)
            for publisher, stored in self._publishers
            if publisher in adopted and stored.connected
        ]
        # The service may have been stopped while it waited for Redis.
        if marks and self.running:
            _logger.info("marked the nodes of a daemon that has died as disconnected: {count}", count=len(marks))
            draft = WindowDraft(opened_ms=self._wall_ms(), length_ms=0, facets=[], fragments=[], marks=marks)
            self._shared_log.append(draft)
