"""Publishes what the node at one address answers.

The events go to a *stand-in*: a stream with the name and the number of the node, which is silent while the node is,
and closed when the node's port is.

A stream with a new incarnation would look like a restart of the node. So before a stand-in is opened, the daemon is
asked which process it knows, and the stand-in continues that incarnation if the process is still the same.

A node that publishes itself gets no stand-in. Only its requests are published then, on the watcher's own stream.
"""

import secrets
import time
from collections.abc import Awaitable, Callable, Container, Mapping
from typing import NamedTuple

from vizd.client.errors import DaemonError
from vizd.client.publisher import Publisher
from vizd.events.simulations import is_simulated
from vizd.events.watchers import FREE_BITS, STAND_IN, is_stand_in
from vizd.watch.answers import Health, RequestTotals, View
from vizd.watch.changes import Changes
from vizd.watch.daemon_link import DaemonLink
from vizd.watch.node_number import node_number
from vizd.watch.peer_listing import PeerListing
from vizd.watch.probe import NoAnswer
from vizd.watch.request_counter import RequestCounter
from vizd.wire.vizd_pb2 import DescribeNodeResponse

__all__ = ["NodeReporter"]

_DESCRIBE_INTERVAL_S = 30.0
"""How often the daemon is asked whether a node that publishes itself still does."""
_RECONNECT_S = 7.0
"""Publishers try to connect at least every 5 s. After 10 s, the daemon would count the node as silent."""
_MAX_QUOTE_LENGTH = 150
"""A trouble quotes at most this many characters of the daemon's error, so that its text usually fits into an event."""


class _StandIn(NamedTuple):
    """The stream that publishes for a node.

    :ivar node: the node's number.
    :ivar changes: remembers what this stream has reported.
    """

    node: int
    publisher: Publisher
    changes: Changes


class _Incarnations:
    """Chooses the incarnations for the stand-ins of one node, so that the daemon sees a restart only after one."""

    def __init__(self) -> None:
        self._last: int | None = None
        """The incarnation of the last stand-in, even if that has ended."""
        self._has_restarted = False
        """Whether the process has changed since ``choose`` last returned."""

    def record_restart(self) -> None:
        """Note that the node has a new process."""
        self._has_restarted = True

    def choose(self, known: DescribeNodeResponse, view: View) -> int | None:
        """Return the incarnation for the process that has sent ``view``; ``None`` if it publishes itself.

        :param known: what the daemon knows about the node.
        :raises NoAnswer: another watcher publishes for this node.
        """
        is_same_process = self._is_same_process(known, view)
        self._has_restarted = False
        if is_same_process and not is_stand_in(known.incarnation):
            return None
        if is_same_process:
            self._last = known.incarnation
        else:
            # The prefix tells the daemon that this stream is a stand-in.
            self._last = STAND_IN | secrets.randbits(FREE_BITS)
        return self._last

    def _is_same_process(self, known: DescribeNodeResponse, view: View) -> bool:
        """Return whether the process that has sent ``view`` is the one that the daemon knows."""
        # The daemon has never had a stream of this node.
        if not known.HasField("incarnation"):
            return False
        is_own_stand_in = known.incarnation == self._last
        if is_own_stand_in:
            return not self._has_restarted
        if known.is_sending and is_stand_in(known.incarnation):
            raise NoAnswer("has the name of a node that another watcher publishes: watch each node at one address")
        # The node itself is sending right now.
        if known.is_sending:
            return True
        # The epoch rises each second, so it shows whether this process ran when the daemon last heard of the node.
        was_running = view.epoch * 1_000 >= known.heard_ms_ago
        return was_running and not self._has_restarted


class NodeReporter:
    """Opens and ends the stand-ins of one address, and publishes on them."""

    def __init__(
        self,
        link: DaemonLink,
        own_stream: Publisher,
        wait_until_answering: Callable[[], Awaitable[object]],
        poll_age_ms: Callable[[], int],
    ) -> None:
        """
        :param own_stream: the watcher's own stream.
        :param wait_until_answering: is awaited before each message of a stand-in, also before a heartbeat.
        :param poll_age_ms: returns that field of each such message.
        """
        self._link = link
        self._own_stream = own_stream
        self._wait_until_answering = wait_until_answering
        self._poll_age_ms = poll_age_ms
        self._stand_in: _StandIn | None = None
        self._requests: RequestCounter | None = None
        """Counts the requests of the present process; ``None`` until the daemon has been asked about that process."""
        self._incarnations = _Incarnations()
        self._started_s = time.monotonic()
        self._describe_at_s = 0.0
        """For a node that publishes itself: when the daemon is asked about it again, by ``time.monotonic``."""

    @property
    def has_stand_in(self) -> bool:
        """Whether the node has a stand-in. It need not be connected yet."""
        return self._stand_in is not None

    @property
    def is_connecting(self) -> bool:
        """Whether the node has a stand-in that the daemon has not accepted yet."""
        return self._stand_in is not None and not self._stand_in.publisher.connected

    # The node and its processes.

    async def follow_restart(self) -> None:
        """Close the stand-in of the node's old process, and start over for the new one."""
        self._incarnations.record_restart()
        self._requests = None
        await self.close_stand_in()

    def forget_node(self) -> None:
        """Stop publishing for the node, without suggesting to the daemon that the node has ended."""
        self.cancel_stand_in()
        self._incarnations = _Incarnations()
        self._requests = None

    # Opening the stand-in.

    async def open_stand_in(self, view: View) -> None:
        """Open a stream for the node that has sent ``view``, unless it publishes itself.

        :raises NoAnswer: the daemon can't be asked about the node, or another watcher publishes for it.
        """
        # The node published itself when the daemon was last asked, and it is too early to ask again.
        if time.monotonic() < self._describe_at_s:
            return
        known = await self._describe_node(view.name)
        if self._may_reconnect(known):
            return
        incarnation = self._incarnations.choose(known, view)
        if self._requests is None:
            self._requests = RequestCounter(known.node)
        if incarnation is None:
            self._describe_at_s = time.monotonic() + _DESCRIBE_INTERVAL_S
            return
        publisher = await self._link.open_stream(
            known.node, view.name, incarnation, wait_to_send=self._wait_until_answering, poll_age_ms=self._poll_age_ms
        )
        self._stand_in = _StandIn(known.node, publisher, Changes(known.node))

    def _may_reconnect(self, known: DescribeNodeResponse) -> bool:
        """Return whether a node has published itself, and still has time to find a daemon that has just started.

        Its own stream shows for certain whether it has restarted meanwhile. Its epoch only suggests that.
        """
        has_published = known.HasField("incarnation") and not is_stand_in(known.incarnation)
        return has_published and not known.is_sending and time.monotonic() - self._started_s < _RECONNECT_S

    async def _describe_node(self, name: str) -> DescribeNodeResponse:
        try:
            known = await self._link.describe_node(name)
        except DaemonError as error:
            quote = str(error)[:_MAX_QUOTE_LENGTH]
            raise NoAnswer(f"is not published, because a call to the daemon has failed: {quote!a}") from None
        if is_simulated(known.incarnation):
            # A simulated node only has the same name. Neither its number nor its process is that of the real one.
            return DescribeNodeResponse(node=node_number(name))
        return known

    # Ending the stand-in.

    async def close_stand_in(self) -> None:
        """Close the stream, which the daemon takes as a sign that the node's process has ended."""
        publisher = self._remove_stand_in()
        if publisher is not None:
            await publisher.wait_closed(timeout_s=0)

    def cancel_stand_in(self) -> None:
        """Cancel the stream. The daemon takes that for an interruption, which says nothing about the node."""
        publisher = self._remove_stand_in()
        if publisher is not None:
            publisher.cancel()

    def cancel_failed_stand_in(self) -> None:
        """Keep a stream that has failed from reconnecting, because the node may have started to publish itself."""
        if self._stand_in is not None and self._stand_in.publisher.stats.last_error:
            self.cancel_stand_in()

    def _remove_stand_in(self) -> Publisher | None:
        """Forget the stand-in, and return its publisher for the caller to end; ``None`` if there is none.

        The next ``open_stand_in`` asks the daemon at once.
        """
        stand_in = self._stand_in
        self._stand_in = None
        self._describe_at_s = 0.0
        return stand_in.publisher if stand_in else None

    # Publishing.

    def publish_view(
        self,
        view: View,
        *,
        address: str,
        peer_addresses: Mapping[str, str],
        refusing: Container[str],
        listing: PeerListing,
        is_back: bool,
    ) -> None:
        """Publish what has changed in the node's view, if it has a stand-in.

        :param address: where the node is watched.
        :param peer_addresses: the watched addresses of the peers that have no stand-in of their own, by name.
        :param refusing: the names of the nodes whose ports refuse connections.
        :param listing: decides when the peers are listed.
        :param is_back: whether to report the node as alive: on a new stand-in, or after a silence.
        """
        if self._stand_in is None:
            return
        changes = self._stand_in.changes
        events = []
        if is_back:
            events += changes.alive_events()
        events += changes.view_events(view, refusing, listing)
        events += changes.location_events(self._stand_in.node, address)
        # The daemon ignores the address of a peer that is not listed yet.
        if not listing.is_held:
            for name, peer_address in peer_addresses.items():
                events += changes.location_events(node_number(name), peer_address)
        self._stand_in.publisher.emit_all(events)

    def publish_health(self, health: Health) -> None:
        """Publish the terms and commit indexes that have changed, if the node has a stand-in."""
        if self._stand_in is not None:
            events = self._stand_in.changes.health_events(health)
            self._stand_in.publisher.emit_all(events)

    def publish_requests(self, totals: RequestTotals, now_ms: int) -> None:
        """Publish the requests since the last totals: on the stand-in, or without one on the watcher's own stream.

        :param now_ms: when the totals were read, by a monotonic clock.
        """
        if self._requests is not None:
            stream = self._stand_in.publisher if self._stand_in else self._own_stream
            stream.emit_all(self._requests.advance(totals, now_ms))
