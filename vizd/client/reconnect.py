"""Decides how long a publisher waits between two streams.

The delays grow and have a random part, so that the nodes of a large cluster do not reconnect at the same moment. While
the daemon's port refuses connections, the publisher checks it with plain TCP connections, which cost almost nothing.
When the port opens, the rest of the delay is skipped. The checks are at random times, which spreads the reconnects of
the cluster over ``PORT_CHECK_S``.
"""

import asyncio
import contextlib
import random
from typing import NamedTuple

import grpc

from vizd.client.backoff import Backoff

__all__ = ["Reconnect"]

FIRST_DELAY_S = 0.1
"""By default, the first reconnect follows within this time. The bound doubles with each further attempt."""
LONGEST_DELAY_S = 5.0
"""The longest default delay. A longer one would spare a refusing daemon little, and fill the send buffer."""
STEADY_STREAM_S = 1.0
"""After a stream that lasted at least this long, the delays start again with short ones."""
PORT_CHECK_S = 0.5
"""The maximum time between two checks of a closed port. The minimum is half of it."""

_RETRY_SOON = {
    grpc.StatusCode.UNAVAILABLE,  # The daemon is starting or stopping, or the network failed.
    grpc.StatusCode.ABORTED,  # Replaced by a newer stream of this process.
    grpc.StatusCode.CANCELLED,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.INTERNAL,
    grpc.StatusCode.UNKNOWN,
}
"""After any other code, somebody has to fix the cause first. So the delays then have their longest bound at once."""


class _Port(NamedTuple):
    """The TCP port of a daemon."""

    host: str
    number: int

    async def is_open(self) -> bool:
        """Return whether the port accepts a connection now.

        :raises RuntimeError: the host is a name, and the program's main thread has ended. Python has then closed the
            executors in which asyncio resolves names.
        """
        loop = asyncio.get_running_loop()
        try:
            transport, _ = await loop.create_connection(asyncio.Protocol, self.host, self.number)
        # The other two are raised for a number above 65535, and for a host name with an empty or overlong part.
        except OSError, OverflowError, UnicodeError:
            return False
        transport.close()
        return True


def _port_of(target: str) -> _Port | None:
    """Return the port in a target of gRPC; ``None`` for other forms, such as ``unix:///path`` or ``dns:///host:1``."""
    host, _, number = target.rpartition(":")
    if "/" in host or not number.isdecimal():
        return None
    # An IPv6 address is in brackets.
    return _Port(host.strip("[]"), int(number))


class Reconnect:
    """The delays of one publisher."""

    def __init__(self, target: str, backoff: Backoff | None = None) -> None:
        """
        :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``. If it is not a host and a port, the port is
            not checked.
        :param backoff: the delays; ``None``: from ``FIRST_DELAY_S`` to ``LONGEST_DELAY_S``.
        """
        rng = random.Random()  # noqa: S311 -- no secret depends on it
        self._port = _port_of(target)
        self._backoff = backoff or Backoff(FIRST_DELAY_S, LONGEST_DELAY_S, rng)
        # With equal bounds, a backoff has only its jitter.
        self._check_delays = Backoff(first_s=PORT_CHECK_S, longest_s=PORT_CHECK_S, rng=rng)

    async def wait(self, code: grpc.StatusCode, connected_s: float) -> None:
        """Return when it is time for the next stream.

        :param code: the status of the last stream.
        :param connected_s: how long the last stream lasted, in seconds; 0 if it received no ``Welcome``.
        """
        if code not in _RETRY_SOON:
            self._backoff.slow_down()
        elif connected_s >= STEADY_STREAM_S:
            self._backoff.reset()
        delay_s = self._backoff.next_s()
        if code is grpc.StatusCode.UNAVAILABLE and self._port is not None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(delay_s):
                    try:
                        await self._wait_for_start(self._port)
                    except RuntimeError:
                        # gRPC has its own resolver, so the next stream takes the place of the next check.
                        await asyncio.sleep(self._check_delays.next_s())
        else:
            await asyncio.sleep(delay_s)

    async def _wait_for_start(self, port: _Port) -> None:
        """Wait until a closed port opens, and make the next delays short. If the port is open, this never returns."""
        if await port.is_open():
            # The daemon runs, but is busy or shutting down. It is spared a new stream for the whole delay.
            await asyncio.Event().wait()
        is_open = False
        while not is_open:
            await asyncio.sleep(self._check_delays.next_s())
            is_open = await port.is_open()
        # The daemon has just started. If it is not ready yet, it will be soon.
        self._backoff.reset()
