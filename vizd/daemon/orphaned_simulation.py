"""With Redis, lets the first real node wait until it is known whether a simulation still runs.

The nodes of a daemon that was killed count as connected until another daemon adopts them, some seconds later. A real
node that connected in this time would stay mixed with a simulation that has ended. It buffers its events meanwhile.
"""

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime

from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.ownership import SILENT_AFTER_S
from vizd.eventlog.window import Window
from vizd.events.simulations import is_simulated
from vizd.state.stored_publishers import StoredPublishers

__all__ = ["OrphanedSimulation"]

MAX_WAIT_S = 2 * SILENT_AFTER_S
"""An adoption takes little more than half of this. The time counts from the first node, so a retry can't extend it."""


class OrphanedSimulation:
    """The real nodes that wait. Each has made a gRPC call in the last ``MAX_WAIT_S``, which limits their number."""

    def __init__(self, log: RedisLog, publishers: StoredPublishers, reactor: IReactorTime) -> None:
        self._log = log
        self._publishers = publishers
        self._reactor = reactor
        self._waiting: list[Deferred[None]] = []
        self._release: IDelayedCall | None = None
        self._living_origins: set[str] = set()
        """The daemons that have appended a window during the wait."""
        self._has_timed_out = False
        log.listen(self._process_window)

    async def wait_until_decided(self) -> None:
        """If only simulated nodes seem connected, wait until their daemon appends a window, or they are adopted."""
        if self._has_timed_out or not self._is_in_doubt():
            return
        if self._release is None:
            self._release = self._reactor.callLater(MAX_WAIT_S, self._release_nodes)
        released: Deferred[None] = Deferred()
        self._waiting.append(released)
        await released

    def _is_in_doubt(self) -> bool:
        # Without Redis, nothing would decide it.
        if self._log.stall is not None:
            return False
        connected = self._publishers.connected()
        if any(publisher.is_real_node for publisher in connected):
            return False
        simulated_nodes = [publisher.node for publisher in connected if is_simulated(publisher.incarnation)]
        origins = {self._log.nodes.owners.origin_of(node) for node in simulated_nodes}
        return bool(origins) and origins.isdisjoint(self._living_origins)

    def _process_window(self, window: Window) -> None:
        if self._release is None:
            return
        self._living_origins.add(window.origin)
        if not self._is_in_doubt():
            # Not at once: the other listeners have yet to process this window.
            self._release.reset(0)

    def _release_nodes(self) -> None:
        # After one wait in vain, no node waits again. Its publisher may give up each attempt before the timeout.
        self._has_timed_out = self._is_in_doubt()
        self._release = None
        self._living_origins.clear()
        waiting = self._waiting
        self._waiting = []
        for released in waiting:
            released.callback(None)
