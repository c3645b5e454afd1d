"""Follows the entries of ``--watch`` to their IP addresses, and starts an ``AddressWatcher`` for each address.

An *entry* is a host with its ports, as the user has listed it. Its name can have several addresses, which can change.

A watcher opens a stream of its own for each entry, and the daemon accepts only one such stream at a time. The entry's
addresses are asked only while this stream is open. So two watchers never ask them at the same time, whether they run in
daemons that share a log, or in ``vizctl watch``. ``vizd.events.watchers`` describes the streams.
"""

import asyncio
import logging
import secrets
import time
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import Future

import grpc

from vizd.client.credentials import Token
from vizd.client.publisher import Publisher
from vizd.client.thread import PublisherThread
from vizd.client.tls_advice import TlsTerms
from vizd.events.watchers import FREE_BITS, UNANSWERED, WATCHER
from vizd.watch.address import MAX_ADDRESSES, NodeAddress, is_ipv6
from vizd.watch.address_watcher import CONNECTED_CHECK_S, AddressWatcher, Roster
from vizd.watch.daemon_link import DaemonLink
from vizd.watch.last_addresses import LastAddresses
from vizd.watch.names import HostName, Resolver, resolve_host
from vizd.watch.node_number import node_number
from vizd.watch.port_loop import INTERVAL_S
from vizd.watch.trouble import TroubleReporter

__all__ = ["Watcher"]

_RESOLVE_S = 5.0
"""While all its addresses answer, a name is resolved at this interval. A new address can take longer to appear,
because the DNS server may answer from its cache."""
_UNLISTED_S = 60.0
"""If a name no longer resolves to an address, that address is still asked until it has been silent for this time. A
headless service of Kubernetes drops a pod that is not ready, and only the pod's port shows whether its node has ended.
"""

_log = logging.getLogger("vizd.watch")


class Watcher:
    """Watches some addresses from ``start`` to ``stop``, in a thread of its own. It logs to ``vizd.watch``."""

    def __init__(
        self,
        addresses: Sequence[NodeAddress],
        target: str,
        token: Token | None = None,
        credentials: grpc.ChannelCredentials | None = None,
        resolve: Resolver = resolve_host,
        last_addresses: LastAddresses | None = None,
        tls_terms: TlsTerms | None = None,
    ) -> None:
        """
        :param addresses: the entries of ``--watch``.
        :param target: the daemon's gRPC port. ``token`` and ``credentials`` are for this port, as in ``Publisher``.
        :param resolve: finds the IP addresses of the entries.
        :param last_addresses: keeps these for the next start; ``None``: they are not kept.
        :param tls_terms: for the advice after a mistake with TLS; ``None``: no advice.
        """
        self._entries = addresses
        self._thread = PublisherThread("vizd-watch")
        self._link = DaemonLink(target, self._thread, token, credentials, tls_terms)
        self._resolve = resolve
        self._last_addresses = last_addresses

    def start(self) -> Future[None]:
        """Start to watch. The daemon and the nodes can start later.

        :return: a future that ``stop`` cancels. It fails with ``ValueError`` if ``target`` is a URL.
        """
        self._thread.start()
        return self._thread.submit(self._run())

    def call_soon(self, function: Callable[[], object]) -> None:
        """Let the thread call a function soon, if it runs."""
        self._thread.call_soon(function)

    def stop(self) -> None:
        """Stop watching. The streams are cancelled, so the daemon does not conclude that the nodes have ended."""
        self._thread.stop()

    async def _run(self) -> None:
        roster = Roster()
        watches = [self._watch_entry(entry, roster) for entry in self._entries]
        await asyncio.gather(*watches, self._link.hang_check.run())

    async def _watch_entry(self, entry: NodeAddress, roster: Roster) -> None:
        """Open the stream of an entry, and keep resolving its host until the task is cancelled."""
        name = f"watcher of {entry.grpc}"
        # The prefix tells the daemon that this is the stream of a watcher, and not of a node.
        incarnation = WATCHER | secrets.randbits(FREE_BITS)
        stream = await self._link.open_stream(node_number(name), name, incarnation)
        addresses = _EntryAddresses(entry, stream, self._link, roster)
        host = HostName(entry.host, self._resolve, self._last_addresses)
        try:
            while True:
                # Resolve before the stream is open, so that all addresses are in the roster when the first one answers.
                addresses.update(await host.addresses())
                await self._wait_for_stream(entry, stream)
                # A node that does not answer may have moved to another address.
                pause_s = _RESOLVE_S if addresses.are_all_answering else INTERVAL_S
                await asyncio.sleep(pause_s)
        finally:
            addresses.stop()

    async def _wait_for_stream(self, entry: NodeAddress, stream: Publisher) -> None:
        """Wait until the daemon has accepted the stream of an entry. Log the reason for the wait when it changes."""
        logged_reason = None
        while not stream.connected:
            error = stream.stats.last_error or ""
            # The text starts with the name of the gRPC status.
            code, _, _ = error.partition(":")
            # A daemon that is not running yet has the same status as one with other TLS settings.
            reason = (code, self._link.tls_advice.advice_for(error))
            # ABORTED only asks for a reconnect, which follows at once.
            if code and code != grpc.StatusCode.ABORTED.name and reason != logged_reason:
                logged_reason = reason
                if code == grpc.StatusCode.ALREADY_EXISTS.name:
                    _log.info("%s has another watcher; this one takes over when that one stops", entry.grpc)
                else:
                    _log.warning("%s: waiting for the daemon at %s (%s)", entry.grpc, self._link.target, error)
            await asyncio.sleep(CONNECTED_CHECK_S)


class _EntryAddresses:
    """The watched IP addresses of one entry, each with its ``AddressWatcher`` and the task that runs it."""

    def __init__(self, entry: NodeAddress, stream: Publisher, link: DaemonLink, roster: Roster) -> None:
        self._entry = entry
        self._stream = stream
        self._link = link
        self._roster = roster
        self._trouble = TroubleReporter(stream)
        self._has_had_node = False
        # Both are by IP address.
        self._watchers: dict[str, AddressWatcher] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}

    @property
    def are_all_answering(self) -> bool:
        """Whether there are addresses, and each has a node that has answered within ``_RESOLVE_S``."""
        recent_from_s = time.monotonic() - _RESOLVE_S
        watchers = self._watchers.values()
        if not watchers:
            return False
        return all(watcher.has_node and watcher.node.answered_at_s >= recent_from_s for watcher in watchers)

    def update(self, resolved: Collection[str]) -> None:
        """Adapt to the IP addresses that the entry has now: watch the new ones, and end those that are gone."""
        wanted = self._select_family(resolved)
        for ip, watcher in list(self._watchers.items()):
            watcher.is_listed = ip in wanted
            self._has_had_node |= watcher.has_node
            has_lost_node = not watcher.has_node or time.monotonic() - watcher.node.answered_at_s >= _UNLISTED_S
            if not watcher.is_listed and has_lost_node:
                self._end_watch(ip)
        new_ips = sorted(wanted - self._watchers.keys())
        room = max(0, MAX_ADDRESSES - len(self._roster.watchers))
        for ip in new_ips[:room]:
            self._start_watch(ip)
        self._choose_shown_addresses()
        self._report_trouble(has_room=len(new_ips) <= room)

    def stop(self) -> None:
        """End the watch of all addresses."""
        for ip in list(self._watchers):
            self._end_watch(ip)

    def _select_family(self, resolved: Collection[str]) -> set[str]:
        """Return the addresses of the family, IPv4 or IPv6, in which a node has answered. If that leaves none, all.

        A name such as ``localhost`` has an address of each family for one node, which may listen on only one of them.
        """
        answering_families = {is_ipv6(ip) for ip, watcher in self._watchers.items() if watcher.has_node}
        selected = {ip for ip in resolved if is_ipv6(ip) in answering_families}
        return selected or set(resolved)

    def _start_watch(self, ip: str) -> None:
        watcher = AddressWatcher(self._entry, ip, self._stream, self._link, self._roster)
        self._watchers[ip] = watcher
        self._roster.watchers.add(watcher)
        self._tasks[ip] = asyncio.create_task(watcher.run())

    def _end_watch(self, ip: str) -> None:
        watcher = self._watchers.pop(ip)
        self._roster.watchers.discard(watcher)
        self._tasks.pop(ip).cancel()

    def _choose_shown_addresses(self) -> None:
        """Decide how messages name each address: by the entry, which users know, unless that has several nodes."""
        listed = [ip for ip, watcher in self._watchers.items() if watcher.is_listed]
        # While the name does not resolve, its addresses keep the names under which they were reported.
        if not listed:
            return
        # One node has at most one address of each family. So two addresses of the same family mean several nodes.
        families = {is_ipv6(ip) for ip in listed}
        is_one_node = len(families) == len(listed)
        is_dual_stack = is_one_node and len(families) == 2
        for ip, watcher in self._watchers.items():
            if watcher.is_listed:
                watcher.shown_address = self._entry if is_one_node else watcher.address
                # Both addresses are shown as the entry, so only one of them may report a trouble.
                watcher.is_spare = is_dual_stack and is_ipv6(ip) and not watcher.has_node
            else:
                watcher.shown_address = watcher.address

    def _report_trouble(self, *, has_room: bool) -> None:
        """Report that the entry has too many addresses or none, or end that report.

        The troubles of a single address are reported by its ``AddressWatcher``.
        """
        if not has_room:
            reason = f"has addresses that are not watched: a watcher asks at most {MAX_ADDRESSES}"
            self._trouble.report(self._entry.grpc, reason)
        elif self._watchers:
            self._trouble.end()
        elif self._stream.connected:
            reason = "has a name that does not resolve: check the name and DNS"
            # With a cause, the verdict about a known node replaces the finding. That is right only if it was asked.
            cause = UNANSWERED if self._has_had_node else ""
            self._trouble.report_if_lasting(self._entry.grpc, reason, cause, since_s=time.monotonic())
