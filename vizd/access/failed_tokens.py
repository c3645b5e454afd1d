"""Limit how often an address may send invalid tokens, and log a warning about them.

A valid token is accepted however many invalid ones came from the same address: all clients behind a proxy have one
address, and an attacker must not be able to lock out the others. The length of a token protects it against guessing.
"""

import threading
from collections.abc import Callable

from twisted.logger import Logger

from vizd.access.rate_limits import RateLimits, client_network

__all__ = ["FailedTokens"]

_logger = Logger("vizd.failures")

FAILURES_PER_S = 1.0
MAX_BURST = 20
"""A page with an old token sends about a dozen requests before it receives the first refusal."""
LOG_EVERY_S = 60.0


class FailedTokens:
    """The invalid tokens of all addresses. Thread-safe."""

    def __init__(self, monotonic: Callable[[], float]) -> None:
        """
        :param monotonic: a monotonic clock, in seconds.
        """
        self._monotonic = monotonic
        self._rates = RateLimits(FAILURES_PER_S, MAX_BURST, monotonic)
        self._lock = threading.Lock()
        self._unlogged_count = 0
        self._logged_s: float | None = None

    def record_failure(self, address: str) -> bool:
        """Record an invalid token from ``address``, and return whether the address is still within its limit."""
        with self._lock:
            self._unlogged_count += 1
            now_s = self._monotonic()
            if self._logged_s is None or now_s - self._logged_s >= LOG_EVERY_S:
                _logger.warn(
                    "invalid tokens since the last report: {count}; last address: {peer}",
                    count=self._unlogged_count,
                    peer=address,
                )
                self._logged_s, self._unlogged_count = now_s, 0
            return self._rates.try_acquire(client_network(address))

    def retry_after_s(self) -> int:
        """Return the number of seconds after which a refused client can try again."""
        return self._rates.retry_after_s()
