"""Watches the node at one IP address: asks its two ports, and decides which node answers there.

The gRPC port answers with the node's *view* of the cluster, which shows which node is there, and whether it has
restarted. While that port answers, the HTTP port is asked for Raft terms and for counts of requests. Each port has a
``PortLoop`` of its own. The answers go to a ``WatchedNode``, which has them published.

A node is accepted at an address only if it passes the checks of ``vizd.watch.node_check``, and does not answer at
another address. The ``Roster`` records which address has which node.
"""

import asyncio
import time
from collections.abc import Iterable
from dataclasses import replace

from vizd.client.publisher import Publisher
from vizd.watch.address import NodeAddress
from vizd.watch.answers import View, WrongAnswer
from vizd.watch.daemon_link import DaemonLink
from vizd.watch.node_check import NodeCheck, check_cluster
from vizd.watch.peer_listing import PeerListing
from vizd.watch.port_loop import INTERVAL_S, PortLoop, WatchedElsewhere
from vizd.watch.probe import NoAnswer, Probe, Refused
from vizd.watch.restarts import Process
from vizd.watch.trouble import TroubleReporter
from vizd.watch.watched_node import WatchedNode, monotonic_ms

__all__ = ["CONNECTED_CHECK_S", "AddressWatcher", "Roster"]

CONNECTED_CHECK_S = 0.1
"""How often a watcher checks whether its stream to the daemon is open again."""


class Roster:
    """Knows which node is at which address. All ``AddressWatcher`` objects of one ``Watcher`` share it.

    :ivar watchers: one for each IP address that is asked.
    :ivar refusing: the names of the nodes that refuse connections.
    :ivar listing: decides when the peers of the nodes are published.
    """

    def __init__(self) -> None:
        self.watchers: set[AddressWatcher] = set()
        self.refusing: set[str] = set()
        self.listing = PeerListing()
        self._owners: dict[str, AddressWatcher] = {}
        """For the name of each accepted node, the watcher of its address."""

    def check_name_is_free(self, name: str, watcher: AddressWatcher) -> None:
        """Check that no node of this name answers at another address than that of ``watcher``.

        :raises WatchedElsewhere: it answers at another address of the same entry.
        :raises WrongAnswer: it answers at an address of another entry.
        """
        owner = self._owners.get(name)
        if owner is None or owner is watcher:
            return
        # A node that no longer answers at its other address has moved.
        if not owner.node.is_answering:
            return
        if owner.entry == watcher.entry:
            raise WatchedElsewhere
        raise WrongAnswer("has the name of a node at another address: list each node once, each with its own name")

    def assign(self, name: str, watcher: AddressWatcher) -> None:
        """Record that a node is at the address of ``watcher``. Its old address and the old node there are given up."""
        owner = self._owners.get(name)
        if owner is watcher:
            return
        watcher.forget_node()
        if owner is not None:
            owner.forget_node()
        self._owners[name] = watcher

    def remove(self, name: str) -> None:
        """Record that a node is at no watched address."""
        self._owners.pop(name, None)
        self.refusing.discard(name)

    def are_settled(self, names: Iterable[str]) -> bool:
        """Return whether all these nodes are watched and answer, and none has started recently."""
        return all(name in self._owners and self._owners[name].node.is_settled for name in names)

    def locate_absent_peers(self, view: View) -> dict[str, str]:
        """Return the peers that belong to a watched address at which no node has answered: their addresses by name.

        Nothing at such an address says which node should be there. But ``view`` lists where each peer listens for
        Swim, and that can be compared with the watched addresses.
        """
        vacant = {watcher.address.swim: watcher.shown_address for watcher in self.watchers if not watcher.has_node}
        if not vacant:
            return {}
        return {
            name: vacant[swim_address].grpc
            for name, swim_address in view.swim_addresses.items()
            if swim_address in vacant and name not in self._owners
        }


class AddressWatcher:
    """Watches one IP address of an *entry*: a host with its ports, as the user has listed it in ``--watch``.

    ``vizd.watch.watcher`` sets ``shown_address``, ``is_listed`` and ``is_spare`` each time that it resolves the entry.

    :ivar entry: the entry to which the address belongs.
    :ivar address: the IP address, with the ports.
    :ivar shown_address: how events and messages name this address: as the entry, unless that has several nodes.
    :ivar is_listed: whether the entry still resolves to this address. If not, no new node is accepted here.
    :ivar is_spare: whether this is the unused IPv6 address of an entry that also has one of IPv4. Both are shown as the
        entry, so only the other one reports troubles.
    :ivar node: follows the node that is accepted here.
    :ivar node_check: asks this address for its views. The other watchers compare their new nodes with what it finds.
    """

    def __init__(self, entry: NodeAddress, ip: str, stream: Publisher, link: DaemonLink, roster: Roster) -> None:
        """
        :param ip: one address of the entry's host.
        :param stream: the watcher's own stream for the entry. The address is asked only while it is open.
        """
        self.entry = entry
        self.address = replace(entry, host=ip)
        self.shown_address = entry
        self.is_listed = True
        self.is_spare = False
        self.node = WatchedNode(link, own_stream=stream)
        self._stream = stream
        self._roster = roster
        self._probe = Probe(self.address, host_name=entry.host)
        self.node_check = NodeCheck(self._probe)
        self._was_asked = False
        """Whether the first question to the gRPC port is complete, with all checks of its answer."""
        self._former_name: str | None = None
        """The name of the last node that was accepted, also if it has moved."""
        self._view_at_health: View | None = None
        """The node's view when it last answered ``/health``; ``None`` if the last round skipped that, or it failed."""
        self._http_failed_at_s = 0.0
        """When the HTTP port last gave no answer, by ``time.monotonic``."""

    @property
    def has_node(self) -> bool:
        """Whether a node has answered here, and no other address has taken it over since."""
        return self.node.process is not None

    @property
    def is_starting(self) -> bool:
        """Whether a node at this address may be about to get its stream."""
        return not self._was_asked or self.node.reporter.is_connecting

    async def run(self) -> None:
        """Watch until the task is cancelled."""
        grpc_loop = PortLoop(
            TroubleReporter(self._stream),
            wait=self._wait_for_stream,
            ask=self._ask_grpc,
            shown_address=lambda: self.shown_address.grpc,
            reports_trouble=self._reports_trouble,
        )
        http_loop = PortLoop(
            TroubleReporter(self._stream),
            wait=self.node.wait_until_answering,
            ask=self._ask_http,
            shown_address=lambda: self.shown_address.http,
            reports_trouble=self._reports_trouble,
        )
        try:
            await asyncio.gather(grpc_loop.run(), http_loop.run())
        finally:
            self.forget_node()
            await self._probe.close()

    def forget_node(self) -> None:
        """Give up the accepted node: it has moved, another one has its address, or the watch ends."""
        if self.node.process is not None:
            self._roster.remove(self.node.process.view.name)
        self.node.forget()

    def _reports_trouble(self) -> bool:
        return self.is_listed and not self.is_spare

    # The gRPC port.

    async def _wait_for_stream(self) -> None:
        """Wait until the entry's own stream is open, and publish nothing for the node meanwhile.

        While that stream is closed, another watcher may be in charge of the node.
        """
        while not self._stream.connected:
            self.node.suspend()
            await asyncio.sleep(CONNECTED_CHECK_S)

    async def _ask_grpc(self) -> bool:
        """Ask for the node's view, and publish what has changed. ``PortLoop`` explains the result and the errors."""
        listing = self._roster.listing
        asked_ms = monotonic_ms()
        try:
            view = await self._ask_view()
            if view is None:
                return False
            is_back = await self.node.accept_view(view, self.shown_address.grpc, asked_ms)
        finally:
            if not self._was_asked:
                self._was_asked = True
                listing.note_progress(time.monotonic())
        are_starting = (watcher.is_starting for watcher in self._roster.watchers if watcher is not self)
        listing.update(are_starting, time.monotonic())
        self.node.reporter.publish_view(
            view,
            address=self.shown_address.grpc,
            peer_addresses=self._roster.locate_absent_peers(view),
            refusing=self._roster.refusing,
            listing=listing,
            is_back=is_back,
        )
        return True

    async def _ask_view(self) -> View | None:
        """Return the view of the accepted node; ``None`` after a silence that is no trouble."""
        try:
            view = await self._identify_node()
        except WrongAnswer, WatchedElsewhere:
            self.node.mark_silent()
            raise
        except NoAnswer as error:
            self.node.mark_silent()
            if isinstance(error, Refused) and self.node.process is not None:
                self._roster.refusing.add(self.node.process.view.name)
                await self.node.record_refusal()
            # The silence of a known node is not reported as a trouble, because the daemon's verdict already shows it.
            if self.node.is_known_to_daemon:
                return None
            raise
        self._roster.refusing.discard(view.name)
        return view

    # Which node is at this address.

    async def _identify_node(self) -> View:
        """Ask for the view and return it. If a new node has sent it, check that node, and assign it to this address.

        :raises NoAnswer, WrongAnswer, WatchedElsewhere: as ``NodeCheck.ask_view`` and ``_check_new_node``.
        """
        # The stand-in falls silent as soon as an answer is late, and not only when the question times out.
        overdue = asyncio.get_running_loop().call_later(INTERVAL_S, self.node.mark_silent)
        try:
            view = await self.node_check.ask_view()
            process = self.node.process
            is_known_node = process is not None and process.view.name == view.name
            # Behind a load balancer, the known node is only one of several that answer.
            if not is_known_node or self.node_check.is_load_balancer:
                await self._check_new_node(view)
                self._roster.assign(view.name, self)
                self._former_name = view.name
        finally:
            overdue.cancel()
        return view

    async def _check_new_node(self, view: View) -> None:
        """Check that the node which has sent ``view`` can be accepted at this address.

        :raises WrongAnswer: it can't be accepted. The text says why.
        :raises WatchedElsewhere: it is already watched at another address of this entry.
        """
        if not self.is_listed:
            raise WrongAnswer(f"is no longer an address of {self.entry.host}")
        self._roster.check_name_is_free(view.name, self)
        await self.node_check.check_no_load_balancer(view.name)
        others = [watcher.node_check for watcher in self._roster.watchers if watcher is not self]
        await check_cluster(view, self._former_name, others)
        # Another address can have taken the name during the waits.
        self._roster.check_name_is_free(view.name, self)

    # The HTTP port.

    async def _ask_http(self) -> bool:
        """Ask for the node's health and requests, and publish them. ``PortLoop`` explains the result and the errors."""
        process = self.node.process
        try:
            if process is not None:
                await self._ask_health_if_needed(process)
            totals = await self._probe.requests()
        except NoAnswer:
            # This is a trouble of the HTTP port only while the gRPC port answers. After a slow answer, that port is not
            # asked for some seconds, in which the node may have died. So each further failure needs a new answer.
            has_new_grpc_answer = self.node.answered_at_s > self._http_failed_at_s
            self._http_failed_at_s = time.monotonic()
            if self.node.is_answering and has_new_grpc_answer:
                raise
            return False
        # The node can have restarted during the questions.
        if process is self.node.process:
            self.node.reporter.publish_requests(totals, monotonic_ms())
        return True

    async def _ask_health_if_needed(self, process: Process) -> None:
        """Ask for ``/health``, and publish it. While the cluster is quiet, every second round skips the question.

        Its terms and commit indexes matter only while leaders or nodes change.
        """
        previous_view = self._view_at_health
        self._view_at_health = None
        if previous_view is not None and self._is_quiet(previous_view, process.view):
            return
        health = await self._probe.health()
        if health.node_id != process.view.name:
            raise WrongAnswer(f"is the HTTP port of another node than {self.shown_address.grpc}: check the ports")
        # The node can have restarted during the question.
        if process is self.node.process:
            self._view_at_health = process.view
            self.node.reporter.publish_health(health)

    def _is_quiet(self, previous: View, view: View) -> bool:
        """Return whether the node has kept its roles in all shards, and all nodes of its cluster are settled."""
        is_unchanged = previous.name == view.name and previous.shards == view.shards
        return is_unchanged and view.are_peers_alive and self._roster.are_settled(view.names)
