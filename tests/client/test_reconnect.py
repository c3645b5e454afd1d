"""Tests of ``vizd.client.reconnect`` with real ports."""

import asyncio
import socket
from random import Random

import grpc
from twisted.trial.unittest import TestCase

from tests.support.durations import timed
from tests.support.grpc.scripted_peer import PATIENCE_S
from tests.support.ports import reserved_port
from vizd.client.backoff import Backoff
from vizd.client.reconnect import PORT_CHECK_S, Reconnect

LONG_S = 3_600.0
"""Longer than any test waits."""
UNAVAILABLE = grpc.StatusCode.UNAVAILABLE


async def is_done_within(wait: asyncio.Future[None], timeout_s: float) -> bool:
    done, _ = await asyncio.wait([wait], timeout=timeout_s)
    wait.cancel()
    return bool(done)


class ReconnectTests(TestCase):
    def test_a_long_delay_ends_when_the_port_accepts_connections_again(self) -> None:
        async def scenario() -> bool:
            port = reserved_port()
            reconnect = Reconnect(f"127.0.0.1:{port}", Backoff(LONG_S, LONG_S, Random(1)))
            wait = asyncio.ensure_future(reconnect.wait(UNAVAILABLE, 0))
            self.assertFalse((await asyncio.wait([wait], timeout=2 * PORT_CHECK_S))[0])
            with timed("reconnect"), socket.create_server(("127.0.0.1", port)):
                return await is_done_within(wait, PATIENCE_S)

        self.assertTrue(asyncio.run(scenario()))

    def test_the_whole_delay_passes_if_a_running_daemon_has_refused_the_stream(self) -> None:
        async def scenario() -> bool:
            with socket.create_server(("127.0.0.1", 0)) as server:
                reconnect = Reconnect(f"127.0.0.1:{server.getsockname()[1]}", Backoff(LONG_S, LONG_S, Random(1)))
                return await is_done_within(asyncio.ensure_future(reconnect.wait(UNAVAILABLE, 0)), 2 * PORT_CHECK_S)

        self.assertFalse(asyncio.run(scenario()))

    def test_an_invalid_host_or_port_counts_as_a_closed_port(self) -> None:
        """Python refuses both addresses before it opens a connection or looks up a name."""

        async def ends_early(target: str) -> bool:
            reconnect = Reconnect(target, Backoff(LONG_S, LONG_S, Random(1)))
            return await is_done_within(asyncio.ensure_future(reconnect.wait(UNAVAILABLE, 0)), 0.2)

        for target in ("127.0.0.1:65536", "a..invalid:9091"):
            self.assertFalse(asyncio.run(ends_early(target)), "neither an error nor an open port ends the wait")

    def test_after_a_long_stream_the_delays_are_short_again(self) -> None:
        async def scenario() -> list[bool]:
            reconnect = Reconnect("unix:/nowhere", Backoff(0.01, LONG_S, Random(1)))
            await reconnect.wait(UNAVAILABLE, 0)
            refused = asyncio.ensure_future(reconnect.wait(grpc.StatusCode.UNAUTHENTICATED, 60))
            steady = asyncio.ensure_future(reconnect.wait(UNAVAILABLE, 60))
            return [await is_done_within(refused, 0.1), await is_done_within(steady, PATIENCE_S)]

        self.assertEqual(asyncio.run(scenario()), [False, True])
