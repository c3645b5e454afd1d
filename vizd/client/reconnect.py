"""Decides how long a publisher waits between two streams.

The delays grow and have a random part, so that the nodes of a large cluster do not reconnect at the same moment. While
the daemon's port refuses connections, the publisher checks it with plain TCP connections, which cost almost nothing.
When the port opens, the rest of the delay is skipped. The checks are at random times, which spreads the reconnects of
the cluster over ``PORT_CHECK_S``.
"""

import asyncio
import contextlib
import random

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


class Reconnect:
    """The delays of one publisher."""

    def __init__(self, target: str, backoff: Backoff | None = None) -> None:
        """
        :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``. If it is not a host and a port, the port is
            not checked.
        :param backoff: the delays; ``None``: from ``FIRST_DELAY_S`` to ``LONGEST_DELAY_S``.
        """
        rng = random.Random()  # noqa: S311 -- no secret depends on it
        host, _, port = target.rpartition(":")
        self._host = host.strip("[]")
        # gRPC also accepts targets such as ``unix:///path`` and ``dns:///host:port``.
        is_host_and_port = port.isdecimal() and "/" not in host
        self._port = int(port) if is_host_and_port else 0
        """0 if the target has no port that can be checked."""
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
        # The timeout is the delay. Only a port that opens ends it earlier.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._backoff.next_s()):
                if code is grpc.StatusCode.UNAVAILABLE and self._port:
                    await self._wait_for_port()
                    # The daemon has just started. If it is not ready yet, it will be soon.
                    self._backoff.reset()
                else:
                    await _wait_until_cancelled()

    async def _wait_for_port(self) -> None:
        """Return when the port accepts a connection after it has refused one."""
        # If it is open already, the daemon runs, but is busy or shutting down. Then the whole delay is kept.
        if await self._port_accepts():
            await _wait_until_cancelled()
        accepts = False
        while not accepts:
            await asyncio.sleep(self._check_delays.next_s())
            accepts = await self._port_accepts()

    async def _port_accepts(self) -> bool:
        loop = asyncio.get_running_loop()
        try:
            transport, _ = await loop.create_connection(asyncio.Protocol, self._host, self._port)
        except OSError:
            return False
        transport.close()
        return True


async def _wait_until_cancelled() -> None:
    await asyncio.Event().wait()
