"""The process of a simulated node, as the daemon sees it: a publisher that ends, restarts, pauses or exists twice.

Each start of the process is a new incarnation with a publisher of its own. ``runner`` has one ``NodeProcess`` for each
node, and keeps it in step with the simulated cluster.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from typing import Any, NamedTuple

from vizd.client.publisher import Publisher
from vizd.sim.accounting import NodeAccount
from vizd.sim.model.encoded import EncodedEvent
from vizd.sim.model.uplink import Uplink

__all__ = ["NodeProcess", "WaitUntilCleared"]

CLOSE_TIMEOUT_S = 1.0
"""How long a process that ends may take to deliver its last events, so that the simulation itself loses none."""

WaitUntilCleared = Callable[[], Awaitable[object]]
"""A publisher awaits this before each message, to be cleared for sending. It waits while the process is silent."""
_MakePublisher = Callable[[WaitUntilCleared], Publisher]


class _Incarnations(NamedTuple):
    """All incarnations of a process. They are one value, so that another thread counts each exactly once.

    :ivar closed: the sum of those whose publishers are closed.
    :ivar publishers: the publishers of the others.
    """

    closed: NodeAccount
    publishers: tuple[Publisher, ...]


class NodeProcess:
    """A process with one publisher per incarnation. Call methods on the publishers' loop, unless noted otherwise."""

    def __init__(
        self, node: int, node_name: str, make_publisher: _MakePublisher, make_duplicate: _MakePublisher | None = None
    ) -> None:
        """
        :param node: the number under which it publishes.
        :param make_publisher: creates the publisher of a new incarnation, without starting it.
        :param make_duplicate: the same for one beside the current one, if that differs.
        """
        self._node = node
        self._name = node_name
        self._make_publisher = make_publisher
        self._make_duplicate = make_duplicate or make_publisher
        self._may_send = asyncio.Event()
        self._may_send.set()
        self._publisher: Publisher | None = make_publisher(self._may_send.wait)
        """That of the current incarnation; ``None`` while the node is down."""
        self._duplicate_publisher: Publisher | None = None
        """A later incarnation without events, while it runs beside the current one."""
        self._incarnations = _Incarnations(closed=NodeAccount(node, node_name), publishers=(self._publisher,))
        self._tasks: set[asyncio.Task[Any]] = set()
        """The starts and ends of incarnations that are in progress."""

    def start(self) -> None:
        """Start the first incarnation; from any thread except the publishers' own."""
        if self._publisher is not None:
            self._publisher.start()

    @property
    def is_running(self) -> bool:
        """Whether the process is running."""
        return self._publisher is not None

    @property
    def connected(self) -> bool:
        """Whether a daemon has accepted its current stream; from any thread."""
        # Read once, because the publishers' thread may end the incarnation in between.
        publisher = self._publisher
        return publisher is not None and publisher.connected

    @property
    def account(self) -> NodeAccount:
        """The event counts of all incarnations so far; from any thread."""
        total, publishers = self._incarnations
        for publisher in publishers:
            total += self._account_of(publisher)
        return total

    def apply_uplink(self, uplink: Uplink) -> None:
        """Apply the settings of ``uplink``. Calls without a change have no effect."""
        if uplink.is_silent:
            self._may_send.clear()
        else:
            self._may_send.set()
        if uplink.has_duplicate:
            self._start_duplicate()
        else:
            self._end_duplicate()

    def emit(self, events: Iterable[EncodedEvent]) -> None:
        """Publish ``events`` if the process is running."""
        if self._publisher is not None:
            self._publisher.emit_encoded(events)

    def start_incarnation(self) -> None:
        """Start a new incarnation if none is running. Return without waiting for it."""
        if self._publisher is None:
            self._publisher = self._start_publisher(self._make_publisher)

    def _start_publisher(self, make: _MakePublisher) -> Publisher:
        publisher = make(self._may_send.wait)
        closed, publishers = self._incarnations
        self._incarnations = _Incarnations(closed, (*publishers, publisher))
        # ``start`` waits for this event loop, so it has to be called from another thread.
        self._start_task(asyncio.to_thread(publisher.start))
        return publisher

    def end_incarnation(self) -> None:
        """End the current incarnation. Return without waiting for it."""
        if self._publisher is not None:
            self._start_task(self._close_publisher(self._publisher))
            self._publisher = None

    async def wait_closed(self, timeout_s: float) -> None:
        """Reset the uplink, deliver what is left for at most ``timeout_s``, and close all publishers."""
        self.apply_uplink(Uplink())
        await asyncio.gather(*self._tasks)
        if self._publisher is not None:
            await self._publisher.wait_closed(timeout_s)

    def _start_duplicate(self) -> None:
        if self._duplicate_publisher is None and self._publisher is not None:
            self._duplicate_publisher = self._start_publisher(self._make_duplicate)

    def _end_duplicate(self) -> None:
        if self._duplicate_publisher is not None:
            self._start_task(self._close_publisher(self._duplicate_publisher))
            self._duplicate_publisher = None

    def _start_task(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _close_publisher(self, publisher: Publisher) -> None:
        await publisher.wait_closed(CLOSE_TIMEOUT_S)
        closed, publishers = self._incarnations
        others = tuple(other for other in publishers if other is not publisher)
        self._incarnations = _Incarnations(closed + self._account_of(publisher), others)

    def _account_of(self, publisher: Publisher) -> NodeAccount:
        return NodeAccount.from_stats(self._node, self._name, publisher.stats)
