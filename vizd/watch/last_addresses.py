"""Keeps the last IP addresses of the watched names, for a restart while DNS is down."""

import asyncio
import ipaddress
import logging
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from vizd.util.private_file import replace_private_file
from vizd.util.set_aside import set_aside

__all__ = ["AddressFile", "LastAddresses", "checked_addresses"]

_log = logging.getLogger("vizd.watch")


class LastAddresses(Protocol):
    """The addresses by host name. An error is only logged, because the watcher works without them."""

    async def of(self, host: str) -> Sequence[str]:
        """Return the last addresses of a host; none if it has never resolved."""

    async def remember(self, host: str, addresses: Sequence[str]) -> None:
        """Store the addresses of a host if they have changed."""


class AddressFile:
    """``LastAddresses`` in a file. One that can't be read stays for the next start, and a damaged one is set aside."""

    def __init__(self, path: Path, hosts: Collection[str]) -> None:
        """
        :param path: is read now.
        :param hosts: those that are watched. The others are dropped from the file.
        """
        self._path = path
        self._by_host: dict[str, Sequence[str]] = {}
        self._is_unread = False
        try:
            self._by_host = {host: addresses for host, addresses in _read(path).items() if host in hosts}
        except OSError as error:
            self._is_unread = True
            _log.warning("%s can't be read, so each start needs DNS until this is corrected: %s", path, error.strerror)
        self._writing = asyncio.Lock()

    async def of(self, host: str) -> Sequence[str]:
        return self._by_host.get(host, [])

    async def remember(self, host: str, addresses: Sequence[str]) -> None:
        if addresses == self._by_host.get(host):
            return
        self._by_host[host] = addresses
        if self._is_unread:
            return
        async with self._writing:
            await asyncio.to_thread(_write, self._path, msgspec.json.encode(self._by_host))


def checked_addresses(stored: Iterable[str]) -> list[str]:
    """Return stored IP addresses in their usual form.

    :raises ValueError: one of them is no IP address.
    """
    return [str(ipaddress.ip_address(ip)) for ip in stored]


def _read(path: Path) -> dict[str, list[str]]:
    try:
        stored = msgspec.json.decode(path.read_bytes(), type=dict[str, list[str]])
        return {host: checked_addresses(addresses) for host, addresses in stored.items()}
    except FileNotFoundError:
        return {}
    except (ValueError, msgspec.DecodeError) as error:
        _log.warning("%s can't be read, so this start needs DNS: %s", path, error)
        set_aside(path, _log)
        return {}


def _write(path: Path, content: bytes) -> None:
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        replace_private_file(path, content)
    except OSError as error:
        _log.warning("%s can't be written, so the next start needs DNS: %s", error.filename or path, error.strerror)
