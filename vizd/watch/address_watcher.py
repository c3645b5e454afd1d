"""Watches the node at one IP address: asks its two ports, and publishes for it.

Each port is asked in a loop of its own. The gRPC port says which node is there, and whether it has restarted. While it
answers, the HTTP port adds terms and requests. The events go to a *stand-in*: a stream with the name and the number of
the node, which is silent or closed when the node is. A node that publishes itself gets no stand-in.

Before a node is accepted at an address, the watcher checks that the address is no load balancer, that no other address
has this node, and that the node belongs to the watched cluster.
"""

import asyncio
import contextlib
import logging
import secrets
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from vizd.client.errors import DaemonError
from vizd.client.publisher import Publisher
from vizd.events.watchers import FREE_BITS, STAND_IN, is_stand_in
from vizd.watch.address import NodeAddress
from vizd.watch.answers import View, WrongAnswer
from vizd.watch.changes import Changes
from vizd.watch.clusters import is_foreign
from vizd.watch.daemon_link import DaemonLink
from vizd.watch.node_number import node_number
from vizd.watch.probe import NoAnswer, Probe, Refused
from vizd.watch.request_counter import RequestCounter
from vizd.watch.restarts import Process
from vizd.watch.trouble import TroubleReporter
from vizd.wire.vizd_pb2 import DescribeNodeResponse

__all__ = ["CONNECTED_CHECK_S", "INTERVAL_S", "AddressWatcher", "Roster", "pause_s"]

INTERVAL_S = 1.0
"""A node updates its view at this interval."""
MAX_PAUSE_S = 5.0
"""The pause after a wrong answer, and the longest one after a slow answer."""
CONNECTED_CHECK_S = 0.1
"""How often a watcher checks whether its stream to the daemon is open again."""
_PAUSE_FACTOR = 3
"""The pause after a slow answer is this many times as long, so that the node mostly has no question to answer."""
_DESCRIBE_S = 30.0
"""How often the daemon is asked whether a node that publishes itself still does."""
_AFTER_BUG_S = 30.0
"""The pause after an unexpected exception, so that its traceback does not flood the log output."""
_MAX_QUOTE_LENGTH = 150
"""With its other words, a trouble that quotes the daemon has to fit into the 256 bytes of a string in an event."""
_CONFIRMATIONS = 4
"""A new name is asked for this many more times. A load balancer that chooses among three nodes at random passes this
once in 81 times."""
_BALANCED_S = 60.0
"""An address counts as a load balancer for this time after it has answered with two names."""
_SETTLED_EPOCH = 60
"""A process with this epoch has run for about a minute, and the verdicts no longer doubt it because of its start."""
_SILENT_S = 3.0
"""Swim can have suspected a node that has not answered for this time."""

_log = logging.getLogger("vizd.watch")


def pause_s(took_s: float) -> float:
    """Return the time from an answer that took this long to the next question."""
    rest_of_interval_s = INTERVAL_S - took_s
    relief_s = min(_PAUSE_FACTOR * took_s, MAX_PAUSE_S)
    return max(rest_of_interval_s, relief_s)


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


@dataclass(slots=True)
class Roster:
    """What the addresses of one watcher know of each other.

    :ivar watchers: those that run.
    :ivar owners: the one that watches each node, by name.
    :ivar refusing: the names of the nodes that refuse connections.
    """

    watchers: set["AddressWatcher"] = field(default_factory=set)
    owners: dict[str, "AddressWatcher"] = field(default_factory=dict)
    refusing: set[str] = field(default_factory=set)


class _StandIn(NamedTuple):
    """The stream that publishes for a node, and what it has reported."""

    node: int
    publisher: Publisher
    changes: Changes


class _OtherAddress(Exception):
    """A name has several addresses of one node, and another one of them is watched."""


class AddressWatcher:
    """Watches one IP address of an entry of ``--watch``.

    :ivar address: the IP address, with the ports.
    :ivar shown: the address in events and messages: the entry itself, unless that has several nodes.
    :ivar is_listed: the entry still resolves to this address. Otherwise only its present node is watched.
    :ivar is_spare: another address of the entry is shown in the same way, and reports the trouble of both.
    :ivar answered_s: when its node last answered; at first, when the watch started.
    """

    def __init__(self, entry: NodeAddress, ip: str, stream: Publisher, link: DaemonLink, roster: Roster) -> None:
        """
        :param entry: the host and the ports that the user has listed.
        :param ip: one address of that host.
        :param stream: the watcher's own stream for the entry. The address is asked only while it is open.
        """
        self.address = replace(entry, host=ip)
        self.shown = entry
        self.is_listed = True
        self.is_spare = False
        self.answered_s = time.monotonic()
        self._entry = entry
        self._stream = stream
        self._link = link
        self._roster = roster
        self._probe = Probe(self.address, name=entry.host)

        # What has answered at this address.
        self._answering = asyncio.Event()
        """Set while the gRPC port answers. Otherwise the stand-in sends nothing, not even heartbeats."""
        self._was_asked = asyncio.Event()
        """Set when the first question has ended, with or without an answer."""
        self._names: set[str] = set()
        """The names in the newest view, also if its node is not accepted."""
        self._former_name: str | None = None
        """The name of the last node that was accepted, also if it has moved."""
        self._balanced_until_s = 0.0

        # The accepted node.
        self._process: Process | None = None
        self._is_known_to_daemon = False
        """The daemon knows that the node has answered. From then on, the node's stream shows when it does not."""
        self._requests: RequestCounter | None = None
        self._stand_in: _StandIn | None = None
        self._incarnation: int | None = None
        """The incarnation of the last stand-in."""
        self._has_restarted = False
        """The process has changed since the daemon was last asked about the node."""
        self._describe_at_s = 0.0
        """When the daemon is asked about the node again, if that has no stand-in."""
        self._health_view: View | None = None
        """The view at the last correct answer to ``/health``; ``None``: the next question must ask for it."""

    @property
    def has_node(self) -> bool:
        """Whether a node has answered here, and has not answered at another address since."""
        return self._process is not None

    async def run(self) -> None:
        """Watch until the task is cancelled."""
        try:
            await asyncio.gather(
                self._repeat(self._wait_for_stream, self._ask_grpc, lambda: self.shown.grpc),
                self._repeat(self._answering.wait, self._ask_http, lambda: self.shown.http),
            )
        finally:
            self._forget_process()
            await self._probe.close()

    async def _repeat(
        self, wait: Callable[[], Awaitable[object]], ask: Callable[[], Awaitable[bool]], shown: Callable[[], str]
    ) -> None:
        """Ask one port again and again.

        :param wait: returns when the port may be asked.
        :param ask: asks once, and returns whether the port has answered. An error is reported as a trouble.
        :param shown: returns the address under which a trouble is reported.
        """
        trouble = TroubleReporter(self._stream)
        try:
            while True:
                await wait()
                delay_s = await self._ask_once(ask, trouble, shown)
                await asyncio.sleep(delay_s)
        finally:
            trouble.end()

    async def _ask_once(
        self, ask: Callable[[], Awaitable[bool]], trouble: TroubleReporter, shown: Callable[[], str]
    ) -> float:
        """Ask one question, report its trouble or the end of it, and return the seconds until the next question."""
        asked_s = time.monotonic()
        try:
            has_answered = await ask()
        except NoAnswer as error:
            if self._reports_trouble:
                trouble.report_if_lasting(shown(), str(error), error.cause, asked_s)
            return INTERVAL_S
        except WrongAnswer as error:
            if self._reports_trouble:
                trouble.report(shown(), str(error))
            return MAX_PAUSE_S
        except _OtherAddress:
            trouble.end()
            return MAX_PAUSE_S
        except Exception:
            # A bug must not end the watch of this address, or of the others.
            _log.exception("%s could not be watched", shown())
            return _AFTER_BUG_S
        if not has_answered:
            return INTERVAL_S
        trouble.report_answer()
        return pause_s(time.monotonic() - asked_s)

    @property
    def _reports_trouble(self) -> bool:
        return self.is_listed and not self.is_spare

    async def _wait_for_stream(self) -> None:
        """Wait until the entry's own stream is open. Until then, another watcher may be in charge of the node."""
        while not self._stream.connected:
            self._answering.clear()
            self._is_known_to_daemon = False
            self._cancel_stand_in()
            await asyncio.sleep(CONNECTED_CHECK_S)

    # The gRPC port.

    async def _ask_grpc(self) -> bool:
        """Ask for the node's view, and publish what has changed. Return whether the node has answered."""
        # The stand-in falls silent as soon as an answer is late, and not only when the question times out.
        overdue = asyncio.get_running_loop().call_later(INTERVAL_S, self._answering.clear)
        try:
            view = await self._ask_view()
            is_known_node = self._process is not None and self._process.view.name == view.name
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
        try:
            view = await self._probe.view()
        finally:
            self._was_asked.set()
        self._names = view.names
        return view

    # Which node is at this address.

    @property
    def _is_balanced(self) -> bool:
        return time.monotonic() < self._balanced_until_s

    async def _check_new_node(self, view: View) -> None:
        """Check that the node which answers can be taken for a member at this address.

        :raises WrongAnswer: it cannot.
        :raises _OtherAddress: it is already watched at another address of this entry.
        """
        if not self.is_listed:
            raise WrongAnswer(f"is no longer an address of {self._entry.host}")
        self._check_name_is_free(view.name)
        await self._check_one_node(view.name)
        await self._check_cluster(view)
        # Another address can have taken the name during the waits.
        self._check_name_is_free(view.name)

    async def _check_cluster(self, view: View) -> None:
        others = [watcher for watcher in self._roster.watchers if watcher is not self]
        # At the start, the first answer must not decide which cluster is meant.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(INTERVAL_S):
                for watcher in others:
                    await watcher._was_asked.wait()
        name_lists = [watcher._names for watcher in others if watcher._names]
        if is_foreign(view, self._former_name, name_lists):
            raise WrongAnswer("has a node of another cluster: none of the watched nodes knows it")

    async def _check_one_node(self, name: str) -> None:
        """Ask again several times, to see whether always the same node answers."""
        # An overloaded node must be shown soon, and get no more questions.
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
        owner = self._roster.owners.get(name)
        # A node that no longer answers at its other address has moved here.
        if owner is None or owner is self or not owner._answering.is_set():
            return
        if owner._entry == self._entry:
            raise _OtherAddress
        raise WrongAnswer("has the name of a node at another address: list each node once, each with its own name")

    def _take_node(self, name: str) -> None:
        """Become the address of a node, in place of any other one."""
        owner = self._roster.owners.get(name)
        if owner is not self:
            self._forget_process()
            if owner is not None:
                owner._forget_process()
        self._roster.owners[name] = self
        self._former_name = name

    def _forget_process(self) -> None:
        if self._process is not None:
            self._roster.owners.pop(self._process.view.name, None)
            self._roster.refusing.discard(self._process.view.name)
        self._answering.clear()
        self._cancel_stand_in()
        self._is_known_to_daemon = False
        self._process = None
        self._incarnation = None
        self._requests = None

    # What the answers of the gRPC port mean for the node.

    async def _record_refusal(self, process: Process) -> None:
        process.has_refused = True
        self._roster.refusing.add(process.view.name)
        await self._close_stand_in()

    async def _accept_view(self, view: View) -> None:
        """Notice a restart, open the stand-in if it is needed, and publish what has changed."""
        was_silent = time.monotonic() - self.answered_s >= _SILENT_S
        self.answered_s = time.monotonic()
        self._roster.refusing.discard(view.name)
        if self._process is None or not self._process.continue_with(view, _now_ms()):
            await self._follow_new_process(view)
        # The stream may have ended because the node has started to publish itself. So ask before opening another one.
        if self._stand_in is not None and self._stand_in.publisher.stats.last_error:
            self._cancel_stand_in()
        self._answering.set()
        is_new_stream = self._stand_in is None
        if is_new_stream and time.monotonic() >= self._describe_at_s:
            await self._open_stand_in(view)
        self._is_known_to_daemon = True
        if self._stand_in is not None:
            self._publish_view(self._stand_in, view, is_first=is_new_stream or was_silent)

    async def _follow_new_process(self, view: View) -> None:
        self._has_restarted = self._process is not None
        if not self._has_restarted:
            _log.info("watching %a at %s", view.name, self.shown.grpc)
        self._process = Process(view, _now_ms())
        self._requests = None
        await self._close_stand_in()

    def _publish_view(self, stand_in: _StandIn, view: View, *, is_first: bool) -> None:
        changes = stand_in.changes
        events = []
        if is_first:
            events += changes.alive_events()
        events += changes.view_events(view, self._roster.refusing)
        events += changes.location_events(stand_in.node, self.shown.grpc)
        for name, address in self._locate_absent_peers(view).items():
            events += changes.location_events(node_number(name), address.grpc)
        stand_in.publisher.emit_all(events)

    def _locate_absent_peers(self, view: View) -> dict[str, NodeAddress]:
        """Return the watched address of each peer that has never answered. Only the views of other nodes have it."""
        vacant = {watcher.address.swim: watcher.shown for watcher in self._roster.watchers if not watcher.has_node}
        if not vacant:
            return {}
        return {
            name: vacant[swim_address]
            for name, swim_address in view.swim_addresses.items()
            if swim_address in vacant and name not in self._roster.owners
        }

    # The stand-in.

    async def _open_stand_in(self, view: View) -> None:
        """Open a stream for the node, unless it publishes itself. Only a restart is a new incarnation."""
        try:
            known = await self._describe_node(view.name)
            is_same_process = self._is_same_process(known, view)
        except NoAnswer:
            self._answering.clear()
            raise
        self._has_restarted = False
        if self._requests is None:
            self._requests = RequestCounter(known.node)
        publishes_itself = is_same_process and not is_stand_in(known.incarnation)
        if publishes_itself:
            self._describe_at_s = time.monotonic() + _DESCRIBE_S
            return
        if is_same_process:
            self._incarnation = known.incarnation
        else:
            self._incarnation = STAND_IN | secrets.randbits(FREE_BITS)
        publisher = await self._link.open_stream(known.node, view.name, self._incarnation, self._answering.wait)
        self._stand_in = _StandIn(known.node, publisher, Changes(known.node))

    async def _describe_node(self, name: str) -> DescribeNodeResponse:
        try:
            return await self._link.describe_node(name)
        except DaemonError as error:
            quote = str(error)[:_MAX_QUOTE_LENGTH]
            raise NoAnswer(f"is not published, because the daemon says {quote!a}") from None

    def _is_same_process(self, known: DescribeNodeResponse, view: View) -> bool:
        """Return whether the process that has sent ``view`` is the one that the daemon knows.

        :raises NoAnswer: another watcher publishes for this node.
        """
        if not known.HasField("incarnation"):
            return False
        if known.incarnation == self._incarnation:
            return not self._has_restarted
        if known.is_sending and is_stand_in(known.incarnation):
            raise NoAnswer("has the name of a node that another watcher publishes: watch each node at one address")
        if known.is_sending:
            return True
        # The epoch rises each second, so it shows whether this process ran when the daemon last heard of the node.
        was_running = view.epoch * 1_000 >= known.heard_ms_ago
        return was_running and not self._has_restarted

    def _remove_stand_in(self) -> Publisher | None:
        stand_in = self._stand_in
        self._stand_in = None
        self._describe_at_s = 0.0
        return stand_in.publisher if stand_in else None

    async def _close_stand_in(self) -> None:
        """End the stream as the end of a process does."""
        publisher = self._remove_stand_in()
        if publisher is not None:
            await publisher.wait_closed(timeout_s=0)

    def _cancel_stand_in(self) -> None:
        """End the stream without a statement about the node."""
        publisher = self._remove_stand_in()
        if publisher is not None:
            publisher.cancel()

    # The HTTP port.

    async def _ask_http(self) -> bool:
        """Ask for the node's health and requests, and publish them. Return whether the node has answered."""
        process = self._process
        try:
            if process is not None and self._needs_health(process.view):
                await self._ask_health(process)
            totals = await self._probe.requests()
        except NoAnswer:
            # This is a trouble of the HTTP port only while the gRPC port answers.
            if self._answering.is_set():
                raise
            return False
        # The node can have restarted during the questions.
        if self._requests is not None and process is self._process:
            stream = self._stand_in.publisher if self._stand_in else self._stream
            stream.emit_all(self._requests.events(totals, _now_ms()))
        return True

    def _needs_health(self, view: View) -> bool:
        """Return whether the next question includes ``/health``.

        Its commit indexes matter only in doubt. So while nothing happens, every second question omits it.
        """
        previous = self._health_view
        self._health_view = None
        is_unchanged = previous is not None and previous.name == view.name and previous.shards == view.shards
        if not is_unchanged or not view.are_peers_alive:
            return True
        owners = [self._roster.owners.get(name) for name in view.names]
        return not all(owner is not None and owner._is_settled for owner in owners)

    @property
    def _is_settled(self) -> bool:
        """Whether the node answers, and has not started recently."""
        return self._answering.is_set() and self._process is not None and self._process.view.epoch >= _SETTLED_EPOCH

    async def _ask_health(self, process: Process) -> None:
        health = await self._probe.health()
        if health.node_id != process.view.name:
            raise WrongAnswer(f"is the HTTP port of another node than {self.shown.grpc}: check the ports")
        if process is not self._process:
            return
        self._health_view = process.view
        if self._stand_in is not None:
            events = self._stand_in.changes.health_events(health)
            self._stand_in.publisher.emit_all(events)
