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
import logging
from dataclasses import replace
from http import HTTPStatus
from pathlib import Path
from typing import Any, Self, cast
from urllib.parse import parse_qs, parse_qsl, urlencode, urlsplit

from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidHandshake, InvalidStatus, InvalidURI, SecurityError
from websockets.uri import parse_uri

from vizd.client.errors import DaemonError, failed_redirect_error, other_server_error, removed_query_error, shown_target
from vizd.client.follower import Follower
from vizd.client.subscription import ESSENTIAL_PARAMETERS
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

_log = logging.getLogger("vizd.client")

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
    """Opens a WebSocket. It follows each redirect that keeps the scheme, and sends no token to another host or port.

    :ivar redirect_status: that of the last redirect that was followed.
    :ivar has_changed_server: whether a redirect has led to another host or port.
    :ivar has_restored_query: whether it has added a parameter to the target of a redirect.
    """

    def __init__(self, url: str, query: str, *, restores_query: bool, **options: Any) -> None:
        """:param restores_query: whether the target of a redirect gets the parameters of ``query`` that it lacks."""
        super().__init__(f"{url}?{query}", **options)
        self._query = query
        self._restores_query = restores_query
        self.redirect_status: int | None = None
        self.has_changed_server = False
        self.has_restored_query = False

    def process_redirect(self, exc: Exception) -> Exception | str:
        """Return the URL to try next, or else ``exc``. ``connect`` calls this after each failed handshake."""
        if not isinstance(exc, InvalidStatus):
            return exc
        try:
            target = super().process_redirect(exc)
        except InvalidURI, LookupError, ValueError:
            # ``Location`` is not a WebSocket URL, occurs twice, or has an invalid host or port.
            return exc
        if isinstance(target, Exception):
            # The answer is not a redirect, or ``websockets`` refuses to follow it.
            return exc

        old = parse_uri(self.uri)
        new = parse_uri(target)
        if new.secure != old.secure:
            return exc
        if (new.host, new.port) != (old.host, old.port):
            self.has_changed_server = True
            # The token is the only additional header. ``websockets`` before 16.1 would send it to the other server.
            self.additional_headers = None
        self.redirect_status = exc.response.status_code
        missing = _missing_parameters(target, self._query)
        if not missing or not self._restores_query:
            return target
        # Without the query, the daemon would ignore the filter and the position, and report no gap.
        self.has_restored_query = True
        return _with_parameters(target, missing)


def _missing_parameters(url: str, query: str) -> dict[str, str]:
    """Return those parameters of ``query`` for which ``url`` has no value."""
    present = parse_qs(urlsplit(url).query)
    return {name: value for name, value in parse_qsl(query) if name not in present}


def _with_parameters(url: str, parameters: dict[str, str]) -> str:
    """Return ``url`` with further parameters. Its own ones stay as they are."""
    parts = urlsplit(url)
    added = urlencode(parameters, safe=",")
    whole_query = f"{parts.query}&{added}" if parts.query else added
    return parts._replace(query=whole_query).geturl()


def _wrong_target_reason(error: Exception) -> str | None:
    """Return why the target of a redirect is no daemon, as with a login page or a loop; ``None`` if it may be one."""
    match error:
        case InvalidStatus(response=response) if response.status_code in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
            return f"status {response.status_code}"
        case InvalidStatus():
            # Any other status keeps its meaning. For example, the 503 of a maintenance page is retried.
            return None
        case InvalidHandshake(__cause__=EOFError()):
            # A daemon that dies closes the connection without an answer.
            return None
        case InvalidHandshake() | UnicodeError():
            # There are too many redirects, the answer is unreadable, or the host name is invalid.
            return str(error)
    return None


class Subscriber(Follower):
    """A ``Follower`` for asyncio."""

    _wait_ended: asyncio.Event | None = None
    """Ends the newest wait before a reconnect."""

    def use_socket(self, socket_path: Path) -> Self:
        """Connect to a Unix socket instead of the host of the URL. Call it before the first connection."""
        self._address = replace(self._address, socket_path=socket_path)
        return self

    async def _open_connection(self, query: str, headers: dict[str, str]) -> Connection:
        attempt = self._new_attempt(query, headers, restores_query=True)
        try:
            async with asyncio.timeout(self._timeout_s):
                try:
                    return _Connection(await attempt)
                except SecurityError:  # There are too many redirects.
                    if not attempt.has_restored_query:
                        raise
                # The server may redirect in order to remove the query. Any other loop also ends this second attempt.
                attempt = self._new_attempt(query, headers, restores_query=False)
                socket = await attempt
        except (InvalidHandshake, OSError, UnicodeError) as error:  # TimeoutError is a subclass of OSError.
            raise self._connection_error(attempt, error, has_token="Authorization" in headers) from None

        url = self._address.websocket_url
        lost = list(_missing_parameters(attempt.uri, query))
        essential = [name for name in lost if name in ESSENTIAL_PARAMETERS]
        if essential:
            await socket.close()
            raise removed_query_error(url, attempt.redirect_status, essential)
        if lost:
            _log.warning("%s removes the query by a redirect, so these parameters are lost: %s", url, ", ".join(lost))
        return _Connection(socket)

    def _new_attempt(self, query: str, headers: dict[str, str], *, restores_query: bool) -> _Connect:
        socket_path = self._address.socket_path
        socket_options = {"unix": True, "path": str(socket_path)} if socket_path else {}
        return _Connect(
            self._address.websocket_url,
            query,
            restores_query=restores_query,
            additional_headers=headers,
            ssl=self._address.tls(),
            proxy=None,  # A proxy could read the token.
            compression=None,
            open_timeout=None,  # ``_open_connection`` has one timeout for its attempts together.
            close_timeout=CLOSE_WITHIN_S,
            ping_interval=None,  # ``_Connection`` sends the pings.
            max_size=MAX_MESSAGE_BYTES,
            max_queue=MAX_WAITING_MESSAGES,
            **socket_options,
        )

    def _connection_error(self, attempt: _Connect, error: Exception, *, has_token: bool) -> DaemonError:
        """Return the error for a failed attempt. It names the redirect or the server that is the cause."""
        url = self._address.websocket_url
        reason = _wrong_target_reason(error)
        if attempt.redirect_status is not None and reason is not None:
            return failed_redirect_error(url, attempt.redirect_status, attempt.uri, reason)
        if attempt.has_changed_server:
            failure = handshake_error(self._address, error, self._timeout_s, target=shown_target(attempt.uri))
            return other_server_error(url, failure, has_token=has_token)
        return handshake_error(self._address, error, self._timeout_s)

    async def _wait_for_retry(self, seconds: float) -> None:
        self._wait_ended = asyncio.Event()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._wait_ended.wait(), seconds)

    def _end_wait(self) -> None:
        if self._wait_ended is not None:
            self._wait_ended.set()
