"""Watches the node at one IP address: asks its two ports, and decides which node and which process answers there.

The gRPC port says which node is there, and whether it has restarted. While it answers, the HTTP port adds terms and
requests. Each port has a ``PortLoop`` of its own, and a ``NodeReporter`` publishes the answers on the node's
*stand-in*: a stream with its name and its number.

Before a node is accepted at an address, the watcher checks that the address is no load balancer, that no other address
has this node, and that the node belongs to the watched cluster.
"""

import asyncio
import contextlib
import logging
import time
from dataclasses import dataclass, field, replace

from vizd.client.publisher import Publisher
from vizd.watch.address import NodeAddress
from vizd.watch.answers import View, WrongAnswer
from vizd.watch.clusters import is_foreign
from vizd.watch.daemon_link import DaemonLink
from vizd.watch.node_reporter import NodeReporter
from vizd.watch.port_loop import INTERVAL_S, PortLoop, WatchedElsewhere
from vizd.watch.probe import NoAnswer, Probe, Refused
from vizd.watch.restarts import Process
from vizd.watch.trouble import TroubleReporter

__all__ = ["CONNECTED_CHECK_S", "AddressWatcher", "Roster"]

CONNECTED_CHECK_S = 0.1
"""How often a watcher checks whether its stream to the daemon is open again."""
_CONFIRMATIONS = 4
"""When a new name answers, the address is asked up to this many more times. A load balancer that chooses among three
nodes at random passes this check once in ``3 ** _CONFIRMATIONS`` times."""
_BALANCED_S = 60.0
"""An address counts as a load balancer for this time after it has answered with two names."""
_SETTLED_EPOCH = 60
"""A process with this epoch has run for about a minute, and the verdicts no longer doubt it because of its start."""
_SILENT_S = 3.0
"""Swim can have suspected a node that has not answered for this time."""

_log = logging.getLogger("vizd.watch")


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


@dataclass(slots=True)
class Roster:
    """What the addresses of one watcher know of each other.

    :ivar watchers: those of all addresses that are asked.
    :ivar owners: for the name of each accepted node, the watcher of its address.
    :ivar refusing: the names of the nodes that refuse connections.
    """

    watchers: set["AddressWatcher"] = field(default_factory=set)
    owners: dict[str, "AddressWatcher"] = field(default_factory=dict)
    refusing: set[str] = field(default_factory=set)


class AddressWatcher:
    """Watches one IP address of an *entry*: a host with its ports, as the user has listed it in ``--watch``.

    The owner of this object sets ``shown``, ``is_listed`` and ``is_spare`` each time that it resolves the entry.

    :ivar address: the IP address, with the ports.
    :ivar shown: the address in events and messages: the entry itself, unless that has several nodes.
    :ivar is_listed: the entry still resolves to this address. Otherwise only its present node is watched.
    :ivar is_spare: another address of the entry is shown in the same way, and reports the trouble of both.
    :ivar answered_s: when its node last answered; at first, when the watch started.
    """

    def __init__(self, entry: NodeAddress, ip: str, stream: Publisher, link: DaemonLink, roster: Roster) -> None:
        """
        :param ip: one address of the entry's host.
        :param stream: the watcher's own stream for the entry. The address is asked only while it is open.
        """
        self.address = replace(entry, host=ip)
        self.shown = entry
        self.is_listed = True
        self.is_spare = False
        self.answered_s = time.monotonic()
        self._entry = entry
        self._stream = stream
        self._roster = roster
        self._probe = Probe(self.address, host_name=entry.host)

        # What has answered at this address. The other addresses look at it, too.
        self._answering = asyncio.Event()
        """Set while the gRPC port answers. Otherwise the stand-in sends nothing, not even heartbeats."""
        self._was_asked = asyncio.Event()
        """Set when the first question has ended, with or without an answer."""
        self._cluster_names: set[str] = set()
        """The names in the newest view, also if its node is not accepted."""
        self._balanced_until_s = 0.0

        # The accepted node.
        self._process: Process | None = None
        self._reporter = NodeReporter(link, own_stream=stream, wait_until_answering=self._answering.wait)
        self._is_known_to_daemon = False
        """The daemon knows that the node has answered. From then on, the node's stream shows when it does not."""
        self._former_name: str | None = None
        """The name of the last node that was accepted, also if it has moved."""
        self._view_at_health: View | None = None
        """The view at the time of the previous HTTP question, if that included ``/health`` and was answered."""

    @property
    def has_node(self) -> bool:
        """Whether a node has answered here, and no other address has taken it over since."""
        return self._process is not None

    async def run(self) -> None:
        """Watch until the task is cancelled."""
        grpc_loop = PortLoop(
            TroubleReporter(self._stream),
            wait=self._wait_for_stream,
            ask=self._ask_grpc,
            shown_address=lambda: self.shown.grpc,
            reports_trouble=self._reports_trouble,
        )
        http_loop = PortLoop(
            TroubleReporter(self._stream),
            wait=self._answering.wait,
            ask=self._ask_http,
            shown_address=lambda: self.shown.http,
            reports_trouble=self._reports_trouble,
        )
        try:
            await asyncio.gather(grpc_loop.run(), http_loop.run())
        finally:
            self._forget_node()
            await self._probe.close()

    def _reports_trouble(self) -> bool:
        return self.is_listed and not self.is_spare

    # The gRPC port.

    async def _wait_for_stream(self) -> None:
        """Wait until the entry's own stream is open. Until then, another watcher may be in charge of the node."""
        while not self._stream.connected:
            self._answering.clear()
            self._is_known_to_daemon = False
            self._reporter.cancel_stand_in()
            await asyncio.sleep(CONNECTED_CHECK_S)

    async def _ask_grpc(self) -> bool:
        """Ask for the node's view, and publish what has changed. Return whether the node has answered."""
        # The stand-in falls silent as soon as an answer is late, and not only when the question times out.
        overdue = asyncio.get_running_loop().call_later(INTERVAL_S, self._answering.clear)
        try:
            view = await self._ask_view()
            is_known_node = self._process is not None and self._process.view.name == view.name
            # Behind a load balancer, the known node is only one of several that answer.
            if not is_known_node or self._is_balanced:
                await self._check_new_node(view)
                self._take_node(view.name)
        except WrongAnswer:
            self._answering.clear()
            raise
        except NoAnswer as error:
            self._answering.clear()
            if isinstance(error, Refused) and self._process is not None:
                await self._record_refusal(self._process)
            # The silence of a known node is no trouble of the address: the daemon's verdict about the node tells it.
            if self._is_known_to_daemon:
                return False
            raise
        finally:
            overdue.cancel()
        await self._accept_view(view)
        return True

    async def _ask_view(self) -> View:
        """Return the node's view, and let the other addresses know of it for ``_check_cluster``."""
        try:
            view = await self._probe.view()
        finally:
            self._was_asked.set()
        self._cluster_names = view.names
        return view

    # Which node is at this address.

    @property
    def _is_balanced(self) -> bool:
        return time.monotonic() < self._balanced_until_s

    async def _check_new_node(self, view: View) -> None:
        """Check that the node which answers can be taken for a member at this address.

        :raises WrongAnswer: it cannot.
        :raises WatchedElsewhere: it is already watched at another address of this entry.
        """
        if not self.is_listed:
            raise WrongAnswer(f"is no longer an address of {self._entry.host}")
        self._check_name_is_free(view.name)
        await self._check_one_node(view.name)
        await self._check_cluster(view)
        # Another address can have taken the name during the waits.
        self._check_name_is_free(view.name)

    async def _check_cluster(self, view: View) -> None:
        """Check that the node belongs to the same cluster as those at the other addresses."""
        others = [watcher for watcher in self._roster.watchers if watcher is not self]
        # At the start, wait briefly for the others. Otherwise the first answer would decide which cluster is meant.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(INTERVAL_S):
                for watcher in others:
                    await watcher._was_asked.wait()
        name_lists = [watcher._cluster_names for watcher in others if watcher._cluster_names]
        if is_foreign(view, self._former_name, name_lists):
            raise WrongAnswer("has a node of another cluster: none of the watched nodes knows it")

    async def _check_one_node(self, name: str) -> None:
        """Ask again several times, to see whether always the same node answers."""
        # A slow or missing answer ends the check: an overloaded node must be shown soon, and not get more questions.
        deadline_s = time.monotonic() + INTERVAL_S
        with contextlib.suppress(NoAnswer):
            for _ in range(_CONFIRMATIONS):
                view = await self._probe.view()
                if view.name != name:
                    self._balanced_until_s = time.monotonic() + _BALANCED_S
                    break
                if time.monotonic() >= deadline_s:
                    break
        if self._is_balanced:
            raise WrongAnswer("leads to several nodes, as a load balancer does: list each node, or a name that has all")

    def _check_name_is_free(self, name: str) -> None:
        """Check that no node of this name answers at another address."""
        owner = self._roster.owners.get(name)
        # A node that no longer answers at its other address has moved here.
        if owner is None or owner is self or not owner._answering.is_set():
            return
        if owner._entry == self._entry:
            raise WatchedElsewhere
        raise WrongAnswer("has the name of a node at another address: list each node once, each with its own name")

    def _take_node(self, name: str) -> None:
        """Become the address of a node, in place of any other one."""
        owner = self._roster.owners.get(name)
        if owner is not self:
            self._forget_node()
            if owner is not None:
                owner._forget_node()
        self._roster.owners[name] = self
        self._former_name = name

    def _forget_node(self) -> None:
        """Give up the accepted node: it has moved, another one has its address, or the watch ends."""
        if self._process is not None:
            self._roster.owners.pop(self._process.view.name, None)
            self._roster.refusing.discard(self._process.view.name)
        self._answering.clear()
        self._reporter.forget_node()
        self._is_known_to_daemon = False
        self._process = None

    # What the answers of the gRPC port mean for the node.

    async def _record_refusal(self, process: Process) -> None:
        """Tell the daemon and the other addresses that the node's port is closed, as after the end of its process."""
        process.has_refused = True
        self._roster.refusing.add(process.view.name)
        await self._reporter.close_stand_in()

    async def _accept_view(self, view: View) -> None:
        """Notice a restart, open the stand-in if it is needed, and publish what has changed."""
        was_silent = time.monotonic() - self.answered_s >= _SILENT_S
        self.answered_s = time.monotonic()
        self._roster.refusing.discard(view.name)
        if self._process is None or not self._process.continue_with(view, _now_ms()):
            await self._follow_new_process(view)
        self._reporter.cancel_failed_stand_in()
        self._answering.set()
        had_stand_in = self._reporter.has_stand_in
        if not had_stand_in:
            await self._open_stand_in(view)
        self._is_known_to_daemon = True
        self._reporter.publish_view(
            view,
            address=self.shown.grpc,
            peer_addresses=self._locate_absent_peers(view),
            refusing=self._roster.refusing,
            is_back=was_silent or not had_stand_in,
        )

    async def _follow_new_process(self, view: View) -> None:
        is_restart = self._process is not None
        if not is_restart:
            _log.info("watching %a at %s", view.name, self.shown.grpc)
        self._process = Process(view, _now_ms())
        await self._reporter.follow_new_process(is_restart=is_restart)

    async def _open_stand_in(self, view: View) -> None:
        try:
            await self._reporter.open_stand_in(view)
        except NoAnswer:
            self._answering.clear()
            raise

    def _locate_absent_peers(self, view: View) -> dict[str, str]:
        """Return the watched address of each peer whose address has no node, by name.

        Such an address can't tell its node. But the view lists where each peer listens for Swim.
        """
        vacant = {watcher.address.swim: watcher.shown for watcher in self._roster.watchers if not watcher.has_node}
        if not vacant:
            return {}
        return {
            name: vacant[swim_address].grpc
            for name, swim_address in view.swim_addresses.items()
            if swim_address in vacant and name not in self._roster.owners
        }

    # The HTTP port.

    async def _ask_http(self) -> bool:
        """Ask for the node's health and requests, and publish them. Return whether the node has answered."""
        process = self._process
        try:
            if process is not None:
                await self._ask_health_if_needed(process)
            totals = await self._probe.requests()
        except NoAnswer:
            # This is a trouble of the HTTP port only while the gRPC port answers.
            if self._answering.is_set():
                raise
            return False
        # The node can have restarted during the questions.
        if process is self._process:
            self._reporter.publish_requests(totals, _now_ms())
        return True

    async def _ask_health_if_needed(self, process: Process) -> None:
        """Ask for ``/health``. While nothing happens, omit it every second time: it matters only in doubt."""
        previous_view = self._view_at_health
        self._view_at_health = None
        if previous_view is not None and self._is_quiet(previous_view, process.view):
            return
        health = await self._probe.health()
        if health.node_id != process.view.name:
            raise WrongAnswer(f"is the HTTP port of another node than {self.shown.grpc}: check the ports")
        # The node can have restarted during the question.
        if process is self._process:
            self._view_at_health = process.view
            self._reporter.publish_health(health)

    def _is_quiet(self, previous: View, view: View) -> bool:
        """Return whether the node has kept its roles in all shards, and all nodes of its cluster are settled."""
        is_unchanged = previous.name == view.name and previous.shards == view.shards
        if not is_unchanged or not view.are_peers_alive:
            return False
        owners = [self._roster.owners.get(name) for name in view.names]
        return all(owner is not None and owner._is_settled for owner in owners)

    @property
    def _is_settled(self) -> bool:
        """Whether the node answers, and has not started recently."""
        return self._answering.is_set() and self._process is not None and self._process.view.epoch >= _SETTLED_EPOCH
