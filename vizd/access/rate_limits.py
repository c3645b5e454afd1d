"""Limits how often each client address may do something, such as send an invalid token.

Each address has a bucket of permits that refills at a constant rate. An action takes one permit.
"""

import functools
import ipaddress
import math
from collections.abc import Callable

__all__ = ["RateLimits", "client_network"]

_IPV6_PREFIX = 64
"""A customer of a provider has at least a /64 network, and can use any address in it."""


# Parsing an address costs more than the limit itself, and the same clients come again and again.
@functools.lru_cache(maxsize=4_096)
def client_network(address: str) -> str:
    """Return the key under which an IP address is limited.

    IPv6 addresses count as their /64 network, except ``::1`` and mapped IPv4 addresses. Other texts are returned
    unchanged.
    """
    without_zone, _, _ = address.partition("%")
    try:
        ip = ipaddress.ip_address(without_zone)
    except ValueError:
        return address
    if isinstance(ip, ipaddress.IPv4Address):
        return str(ip)
    if ip.ipv4_mapped is not None:
        return str(ip.ipv4_mapped)
    if ip.is_loopback:
        return str(ip)
    return str(ipaddress.ip_network((ip, _IPV6_PREFIX), strict=False))


class RateLimits:
    """A limit of ``per_s`` actions a second for each key, with bursts of ``max_burst``.

    :cvar MAX_KEYS: about 2 MB. Beyond it the key that has been inactive longest is removed, and its limit starts again.
    """

    MAX_KEYS = 10_000

    def __init__(self, per_s: float, max_burst: int, monotonic: Callable[[], float]) -> None:
        """:param monotonic: a monotonic clock, in seconds."""
        self._per_s = per_s
        self._max_burst = max_burst
        self._monotonic = monotonic
        self._buckets: dict[str, tuple[float, float]] = {}
        """By key, the permits that were left at its last use, and the time of that. The most recent key is last."""

    def __len__(self) -> int:
        return len(self._buckets)

    def try_acquire(self, key: str) -> bool:
        """Take a permit of ``key`` if it has one, and return whether it had. A refused attempt costs nothing."""
        now_s = self._monotonic()
        full_bucket = (self._max_burst, now_s)
        # Removing the key and adding it again moves it to the end, so the first key is the one inactive longest.
        permits, used_s = self._buckets.pop(key, full_bucket)
        refill = (now_s - used_s) * self._per_s
        permits = min(self._max_burst, permits + refill)
        is_allowed = permits >= 1
        if is_allowed:
            permits -= 1
        self._buckets[key] = (permits, now_s)
        if len(self._buckets) > self.MAX_KEYS:
            oldest_key = next(iter(self._buckets))
            del self._buckets[oldest_key]
        return is_allowed

    def retry_after_s(self) -> int:
        """Return the number of whole seconds after which a refused key can try again."""
        return math.ceil(1 / self._per_s)
