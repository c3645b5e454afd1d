"""Tests of ``vizd.client.follower`` with simulated connections."""

import asyncio
from random import Random
from typing import Any
from urllib.parse import parse_qs

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.grpc.scripted_peer import PATIENCE_S
from vizd.client import follower
from vizd.client.backoff import Backoff
from vizd.client.errors import DaemonError
from vizd.client.follower import Connection, ConnectionEnded, Follower
from vizd.client.messages import Disconnected


class _IdleConnection:
    """A connection that receives nothing, and that blocks on its first ``stuck`` messages."""

    def __init__(self, stuck: int, sent: list[dict[str, Any]]) -> None:
        self._stuck = stuck
        self.sent = sent
        self._closed = asyncio.Event()

    async def receive(self) -> str | bytes:
        await self._closed.wait()
        raise ConnectionEnded("closed")

    async def send(self, message: bytes) -> None:
        self.sent.append(msgspec.msgpack.decode(message))
        self._stuck -= 1
        if self._stuck >= 0:
            await asyncio.Event().wait()

    async def close(self) -> None:
        self._closed.set()


class _Client(Follower):
    """A client whose attempts to connect take ``dial_s`` seconds. Only the first ``lines`` attempts succeed.

    :ivar queries: the query of each attempt. :ivar rests: the delays between them. :ivar again: set by the second one.
    """

    def __init__(self, dial_s: float = 0.0, lines: int = 0, stuck: int = 0) -> None:
        super().__init__("http://127.0.0.1:1", wait=True, backoff=Backoff(1, 64, Random(1)))
        self.queries: list[dict[str, list[str]]] = []
        self.rests: list[float] = []
        self.sent: list[dict[str, Any]] = []
        self.again = asyncio.Event()
        self.is_connecting = asyncio.Event()
        self._dial_s, self._lines, self._stuck = dial_s, lines, stuck

    async def _open_connection(self, query: str, headers: dict[str, str]) -> Connection:
        self.queries.append(parse_qs(query))
        self.is_connecting.set()
        if len(self.queries) == 2:
            self.again.set()
        await asyncio.sleep(self._dial_s)
        if len(self.queries) > self._lines:
            raise DaemonError("no answer", retryable=True)
        return _IdleConnection(self._stuck if len(self.queries) == 1 else 0, self.sent)

    async def _wait_for_retry(self, seconds: float) -> None:
        self.rests.append(seconds)

    def _end_wait(self) -> None:
        """``_wait_for_retry`` returns immediately."""


class FollowerTests(SynchronousTestCase):
    """What happens when a connection is lost or cannot be opened."""

    def test_a_stream_that_is_resumed_while_it_connects_is_not_paused(self) -> None:
        client = _Client(dial_s=0.01, lines=1)

        async def talk() -> None:
            client.subscription.pause()
            connecting = asyncio.create_task(client.__aenter__())
            client._wait = False
            await client.is_connecting.wait()
            await client.resume()
            await connecting

        asyncio.run(talk())
        self.assertEqual(client.queries[0]["paused"], ["true"])
        self.assertEqual([message["type"] for message in client.sent], ["resume"])
        self.assertTrue(client.sent[0]["catch_up"])

    def test_a_filter_that_is_set_while_it_connects_is_sent(self) -> None:
        client = _Client(lines=1)

        async def talk() -> None:
            await asyncio.gather(client._connect(), client.filter(types=["raft"]))

        asyncio.run(talk())
        self.assertNotIn("types", client.queries[0])
        self.assertEqual([message["types"] for message in client.sent], [["raft"]])

    def test_a_history_can_be_cancelled(self) -> None:
        client = _Client(lines=1)

        async def talk() -> None:
            await client._connect()
            await client.cancel_history()

        asyncio.run(talk())
        self.assertEqual(client.sent, [{"type": "history_cancel"}])

    def test_delays_do_not_grow_after_connections_that_have_lasted(self) -> None:
        self.patch(follower, "STEADY_S", 0.0)
        client = _Client(lines=7)

        async def talk() -> None:
            for _ in range(7):
                await (await client._connect()).close()
                delays_s.append((await anext(aiter(client))).retry_s)

        delays_s: list[float] = []
        asyncio.run(talk())
        self.assertLess(max(delays_s), 2)

    def test_a_client_that_is_closed_after_a_disconnect_does_not_wait_for_the_retry(self) -> None:
        client = _Client()

        async def talk() -> None:
            async for message in client:
                self.assertIsInstance(message, Disconnected)
                await client.close()

        asyncio.run(talk())
        self.assertEqual((len(client.queries), client.rests), (1, []))

    def test_delays_grow_even_if_attempts_take_long_to_fail(self) -> None:
        self.patch(follower, "STEADY_S", 0.001)
        client = _Client(dial_s=0.002)

        async def talk() -> None:
            async for _ in client:
                if len(client.rests) == 6:
                    await client.close()

        asyncio.run(talk())
        self.assertGreaterEqual(client.rests[-1], 16)

    def test_a_filter_that_was_not_sent_applies_to_the_next_connection(self) -> None:
        client = _Client(lines=2, stuck=1)

        async def talk() -> None:
            await client._connect()
            telling = asyncio.create_task(client.filter(types=["raft"]))
            await asyncio.sleep(0)
            telling.cancel()
            await asyncio.wait([telling])
            async for _ in client:
                pass

        async def end() -> None:
            task = asyncio.create_task(talk())
            await client.again.wait()
            await client.close()
            await task

        asyncio.run(asyncio.wait_for(end(), PATIENCE_S))
        self.assertEqual([each.get("types") for each in client.queries], [None, ["raft"]])

    def test_a_paused_stream_is_paused_from_the_beginning_of_its_next_connection(self) -> None:
        client = _Client()

        async def talk() -> None:
            await client.pause()
            async for _ in client:
                if len(client.queries) == 2:
                    await client.close()
                await client.resume()

        asyncio.run(talk())
        self.assertEqual([each.get("paused") for each in client.queries], [["true"], None])
