"""The live stream of a daemon for asyncio. ``vizd.client.tx.subscriber`` is the same for Twisted.

    async with Subscriber("http://127.0.0.1:9090", Subscription(types=["raft"])) as stream:
        async for message in stream:
            match message:
                case Batch(data=windows):
                    ...

``Follower`` describes the methods, and what happens when the connection is lost.
"""

import asyncio
import contextlib
from typing import cast
from urllib.parse import urlsplit

from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidHandshake, InvalidURI

from vizd.client.follower import Follower
from vizd.client.websocket_connection import (
    CLOSE_WITHIN_S,
    MAX_MESSAGE_BYTES,
    MAX_WAITING_MESSAGES,
    Connection,
    ConnectionEnded,
    close_text,
    handshake_error,
)

__all__ = ["Subscriber"]

PING_AFTER_S = 20.0
"""After this time without a message, the client sends a ping. The daemon pings its clients equally often."""
MAX_PONG_WAITS = 2
"""The connection is lost if this many periods of ``PING_AFTER_S`` pass after a ping without a pong. One period is not
enough, because the event loop may be too busy to read the pong."""


class _Connection:
    """A ``Connection`` for asyncio.

    It sends pings only while the program waits for a message. The keepalive of ``websockets`` would disconnect a busy
    program: when the queue of messages is full, the library reads nothing, not even a pong.

    A program that reads with a timeout cancels ``receive``. So the silence is measured across the calls.
    """

    def __init__(self, socket: ClientConnection) -> None:
        self._socket = socket
        self._loop = asyncio.get_running_loop()
        self._period_start_s = self._loop.time()
        """The time of the last message, or of the last check of the silence."""
        self._pong: asyncio.Future[float] | None = None
        """For the newest ping since the last message."""
        self._pong_waits = 0

    async def receive(self) -> str | bytes:
        while True:
            try:
                async with asyncio.timeout_at(self._period_start_s + PING_AFTER_S):
                    message = await self._socket.recv()
            except TimeoutError:
                await self._check_silence()
            except ConnectionClosed:
                raise self._ended() from None
            else:
                self._period_start_s = self._loop.time()
                self._pong = None
                return message

    async def _check_silence(self) -> None:
        """Process a period without a message: send a ping, or count the wait for its pong.

        :raises ConnectionEnded: the pong is overdue.
        """
        # However long the program was busy, that time counts as one period.
        self._period_start_s = self._loop.time()
        if self._pong is None or self._pong.done():
            self._pong_waits = 0
            self._pong = await self._ping()
            return
        self._pong_waits += 1
        if self._is_pong_overdue:
            # The silence includes the period before the ping.
            silent_s = (self._pong_waits + 1) * PING_AFTER_S
            raise ConnectionEnded(f"no answer for {silent_s:g} s")

    @property
    def _is_pong_overdue(self) -> bool:
        return self._pong_waits >= MAX_PONG_WAITS

    async def _ping(self) -> asyncio.Future[float]:
        """Send a ping, and return a future for its pong."""
        try:
            # ``websockets`` returns a future, but declares it only as awaitable.
            return cast(asyncio.Future[float], await self._socket.ping())
        except ConnectionClosed:
            raise self._ended() from None

    def _ended(self) -> ConnectionEnded:
        return ConnectionEnded(close_text(self._socket.close_code, self._socket.close_reason))

    async def send(self, message: bytes) -> None:
        try:
            await self._socket.send(message)
        except ConnectionClosed:
            raise self._ended() from None

    async def close(self) -> None:
        if self._is_pong_overdue:
            # A close frame would get no answer either. If the program's timeout cancelled the wait for that answer,
            # the socket would stay open, and the program would get no ``Disconnected``.
            self._socket.transport.abort()
        else:
            await self._socket.close()


class _Connect(connect):
    """Follows a redirect only to the same endpoint, and with a token only on the same server. It raises all others."""

    def process_redirect(self, exc: Exception) -> Exception | str:
        # ``connect`` may remove this header while it processes the redirect.
        has_token = "Authorization" in dict(self.additional_headers or {})
        with contextlib.suppress(InvalidURI, LookupError, ValueError):  # The header ``Location`` is unusable.
            target = super().process_redirect(exc)
            if isinstance(target, str) and target != self.uri:
                old, new = urlsplit(self.uri), urlsplit(target)
                is_same_endpoint = new.scheme == old.scheme and new.path.endswith("/ws/events")
                leaks_token = has_token and new.netloc != old.netloc
                return target if is_same_endpoint and not leaks_token else exc
        return exc


class Subscriber(Follower):
    """A ``Follower`` for asyncio."""

    _wait_ended: asyncio.Event | None = None
    """Ends the newest wait before a reconnect."""

    async def _open_connection(self, query: str, headers: dict[str, str]) -> Connection:
        try:
            socket = await _Connect(
                f"{self._address.websocket_url}?{query}",
                additional_headers=headers,
                ssl=self._address.tls(),
                proxy=None,  # A proxy could read the token.
                compression=None,
                open_timeout=self._timeout_s,
                close_timeout=CLOSE_WITHIN_S,
                ping_interval=None,  # ``_Connection`` sends the pings.
                max_size=MAX_MESSAGE_BYTES,
                max_queue=MAX_WAITING_MESSAGES,
            )
        except (InvalidHandshake, OSError) as error:  # TimeoutError is a subclass of OSError.
            raise handshake_error(self._address, error, self._timeout_s) from None
        return _Connection(socket)

    async def _wait_for_retry(self, seconds: float) -> None:
        self._wait_ended = asyncio.Event()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._wait_ended.wait(), seconds)

    def _end_wait(self) -> None:
        if self._wait_ended is not None:
            self._wait_ended.set()
