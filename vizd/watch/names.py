"""Resolves the host names of ``--watch``. While DNS fails, their last addresses count, so that no node is blamed."""

import asyncio
import ipaddress
import logging
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Collection
from concurrent.futures import Future
from contextlib import suppress

from vizd.watch.address import MAX_ADDRESSES
from vizd.watch.last_addresses import LastAddresses

__all__ = ["HostName", "Resolver", "resolve_host"]

_PATIENCE_S = 2.0
"""A slower look-up counts as failed until it ends. After a restart, the daemon waits only 10 s for its nodes."""
_START_S = 60.0
"""For this time after the start, a name that is said not to exist keeps its last addresses: DNS may be starting too."""
_NO_SUCH_NAME = (socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME))

_log = logging.getLogger("vizd.watch")

Resolver = Callable[[str], Awaitable[Collection[str] | None]]
"""Returns the IP addresses of a host, which can be none; or ``None`` if DNS has failed."""


async def resolve_host(host: str) -> set[str] | None:
    """The ``Resolver`` of the system, for a name or an IP address."""
    with suppress(ValueError):
        return {str(ipaddress.ip_address(host))}
    answer: Future[set[str] | None] = Future()
    # A running future can't be cancelled, so the thread can always set its result.
    answer.set_running_or_notify_cancel()
    # Not the pool of asyncio: the process would wait for its threads at the exit.
    thread = threading.Thread(target=lambda: answer.set_result(_look_up(host)), name="vizd-resolve", daemon=True)
    try:
        thread.start()
    except RuntimeError:
        return None
    return await asyncio.wrap_future(answer)


def _look_up(host: str) -> set[str] | None:
    try:
        records = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except UnicodeError:
        return set()
    except OSError as error:
        return set() if error.errno in _NO_SUCH_NAME else None
    return {str(socket_address[0]) for *_, socket_address in records}


class HostName:
    """The host of one entry. It has at most one look-up at a time."""

    def __init__(
        self, host: str, resolve: Resolver, last: LastAddresses | None, patience_s: float = _PATIENCE_S
    ) -> None:
        """:param last: ``None``: the addresses are not kept for the next start."""
        self._host = host
        self._resolve = resolve
        self._last = last
        self._patience_s = patience_s
        self._look_up: asyncio.Future[Collection[str] | None] | None = None
        self._addresses: Collection[str] = ()
        self._starting_until_s = time.monotonic() + _START_S
        self._has_warned = False

    async def addresses(self) -> Collection[str]:
        """Return the IP addresses to watch now."""
        resolved = await self._ask()
        is_starting = time.monotonic() < self._starting_until_s
        if resolved:
            await self._use(resolved)
        elif resolved is not None and not is_starting:
            self._addresses = ()
        elif is_starting and not self._addresses and self._last is not None:
            self._addresses = await self._last.of(self._host)
        if self._addresses and not resolved and not self._has_warned:
            self._has_warned = True
            _log.warning("%s does not resolve, so its last addresses are watched: check DNS", self._host)
        return self._addresses

    async def _use(self, resolved: Collection[str]) -> None:
        self._addresses = resolved
        self._starting_until_s = 0
        self._has_warned = False
        # A host that is an IP address needs no DNS.
        if self._last is not None and self._host not in resolved:
            await self._last.remember(self._host, sorted(resolved)[:MAX_ADDRESSES])

    async def _ask(self) -> Collection[str] | None:
        """Return the answer of the resolver; ``None`` if it is late. The next call then waits for the same answer."""
        look_up = self._look_up or asyncio.ensure_future(self._resolve(self._host))
        await asyncio.wait([look_up], timeout=self._patience_s)
        if not look_up.done():
            self._look_up = look_up
            return None
        self._look_up = None
        return look_up.result()
