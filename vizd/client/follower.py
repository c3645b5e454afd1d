"""The live stream of a daemon over one or more connections, for any event loop.

``Follower`` decides what to request, and when to reconnect. Its subclasses, ``Subscriber`` for asyncio and
``TxSubscriber`` for Twisted, open the sockets and run the timers. It awaits only their methods, so it does not depend
on an event loop.
"""

import random
import re
import time
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Iterable
from http import HTTPStatus
from pathlib import Path
from types import TracebackType
from typing import Self

from vizd.client.address import Address, Token
from vizd.client.backoff import Backoff
from vizd.client.errors import VERSION_ADVICE, DaemonError
from vizd.client.messages import Disconnected, Error, FromDaemon, Message
from vizd.client.subscription import Subscription, SubscriptionState, encode_message
from vizd.client.websocket_connection import Connection, ConnectionEnded

__all__ = ["Connection", "ConnectionEnded", "Follower"]

FIRST_BACKOFF_S = 0.2
"""By default, the first reconnect follows within this time. The bound doubles with each further attempt."""
LONGEST_BACKOFF_S = 10.0
"""The longest default delay before a reconnect. A longer ``Retry-After`` of the daemon is shortened to it."""
STEADY_S = 1.0
"""After a connection that lasted at least this long, the delays start again with short ones."""


def _is_refused_filter(error: DaemonError) -> bool:
    """Return whether a connection was refused for one of the lists of its filter."""
    return error.status == HTTPStatus.BAD_REQUEST and bool(re.search(r"\b(types|nodes|shards): ", str(error)))


class Follower(ABC):
    """The live stream of one daemon. One task reads it; any task of the same event loop can call the other methods.

    If the connection is lost, the stream reconnects and continues after the last message. No event is repeated, and a
    ``Gap`` reports missing events.

    :ivar subscription: the current filter, the position, and whether the stream is paused.
    """

    def __init__(
        self,
        url: str,
        subscription: Subscription = Subscription(),  # noqa: B008 -- frozen
        *,
        token: Token | None = None,
        ca: str | Path | None = None,
        wait: bool = False,
        timeout_s: float = 10.0,
        backoff: Backoff | None = None,
    ) -> None:
        """
        :param url: such as ``http://127.0.0.1:9090``.
        :param subscription: what to receive; by default the state, and then all new events.
        :param token: the token, or a function that returns it.
        :param ca: PEM file with the CA of the daemon's certificate; ``None``: Python's CAs, or ``SSL_CERT_FILE``.
        :param wait: whether to retry if the first connection fails, as after a lost connection.
        :param timeout_s: the maximum time to connect, in seconds.
        :param backoff: the delays before reconnects; ``None``: from ``FIRST_BACKOFF_S`` to ``LONGEST_BACKOFF_S``.
        :raises ValueError: ``url`` or ``ca`` is invalid.
        """
        self.subscription = SubscriptionState(subscription)
        self._address = Address(url, token, ca)
        self._wait = wait
        self._timeout_s = timeout_s
        jitter = random.Random()  # noqa: S311 -- no secret depends on it
        self._backoff = backoff or Backoff(FIRST_BACKOFF_S, LONGEST_BACKOFF_S, jitter)
        self._connection: Connection | None = None
        self._connected_at_s: float | None = None
        self._is_closed = False

    @property
    def position(self) -> str | None:
        """The position after the last message. A later ``Subscription`` can continue there."""
        return self.subscription.position

    # What a subclass does with its event loop.

    @abstractmethod
    async def _open_connection(self, query: str, headers: dict[str, str]) -> Connection:
        """Open a connection.

        :param query: the query string of the URL, without ``?``.
        :param headers: additional headers for the handshake.
        :raises DaemonError: the connection cannot be opened.
        """

    @abstractmethod
    async def _wait_for_retry(self, seconds: float) -> None:
        """Wait for this time, or until ``_end_wait`` is called."""

    @abstractmethod
    def _end_wait(self) -> None:
        """End the current call of ``_wait_for_retry``, if there is one."""

    # Connecting and reading.

    async def __aenter__(self) -> Self:
        """Connect. If ``wait`` is set, the iteration connects instead.

        :raises DaemonError: the connection cannot be opened.
        """
        if not self._wait:
            await self._connect()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        """Close the connection, and end the iteration."""
        self._is_closed = True
        self._end_wait()
        await self._close_connection()

    async def _close_connection(self) -> None:
        connection = self._connection
        self._connection = None
        if connection is not None:
            await connection.close()

    async def __aiter__(self) -> AsyncIterator[Message]:
        """Yield the messages of all connections until ``close``. After a ``break`` the caller can iterate again.

        :raises DaemonError: another attempt would not help, as after a wrong token or an invalid message.
        """
        while not self._is_closed:
            try:
                connection = self._connection or await self._connect()
                # This loop ends only with a ``DaemonError``, also after ``close``.
                async for message in self._read_messages(connection):
                    yield message
            except DaemonError as error:
                failure = error
            await self._close_connection()
            if self._is_closed:
                return
            if _is_refused_filter(failure) and self.subscription.drop_filter():
                # As on an open connection, the program receives an error, and the filter before it stays in force.
                yield Error(message=f"filter: {failure}", code="invalid")
                continue
            if not failure.retryable:
                raise failure
            retry_s = self._next_delay_s(failure)
            yield Disconnected(reason=str(failure), retry_s=retry_s)
            # The caller may have called ``close`` when it received this message.
            if not self._is_closed:
                await self._wait_for_retry(retry_s)

    def _next_delay_s(self, failure: DaemonError) -> float:
        """Return the time until the next attempt to connect, in seconds."""
        was_steady = self._connected_at_s is not None and time.monotonic() - self._connected_at_s >= STEADY_S
        self._connected_at_s = None
        if was_steady:
            self._backoff.reset()
        requested_s = min(failure.retry_after_s, LONGEST_BACKOFF_S)
        return max(self._backoff.next_s(), requested_s)

    async def _read_messages(self, connection: Connection) -> AsyncIterator[FromDaemon]:
        """Yield the messages of one connection, without those of a type that only a newer daemon knows.

        :raises DaemonError: the connection has ended, or a message is invalid.
        """
        while True:
            try:
                frame = await connection.receive()
                message = self.subscription.receive(frame)
            except ConnectionEnded as reason:
                raise DaemonError(f"{self._address.url}: {reason}", retryable=True) from None
            except ValueError as error:
                raise DaemonError(f"{self._address.url}: invalid message ({error}); {VERSION_ADVICE}") from None
            if message is not None:
                yield message

    async def _connect(self) -> Connection:
        """Open a connection for the current subscription, and make it the current connection."""
        requested = self.subscription.wanted
        was_paused = self.subscription.is_paused
        connection = await self._open_connection(self.subscription.query(), self._address.headers())
        self.subscription.confirm(requested)
        self._connection = connection
        self._connected_at_s = time.monotonic()
        # While this task was connecting, another one may have closed the stream or changed the subscription.
        if self._is_closed:
            await self._close_connection()
            raise DaemonError(f"{self._address.url}: the stream is closed")
        await self._send_changes_since(requested, was_paused=was_paused)
        return connection

    async def _send_changes_since(self, requested: Subscription, *, was_paused: bool) -> None:
        """Send the changes that other tasks have made while the connection was being opened.

        :param requested: the subscription in the query of the connection.
        :param was_paused: whether that query has asked for a paused stream.
        """
        wanted = self.subscription.wanted
        if wanted != requested:
            await self._send_change(self.subscription.set_filter(wanted.nodes, wanted.types, wanted.shards))
        if self.subscription.is_paused and not was_paused:
            await self._send_change(self.subscription.pause())
        elif was_paused and not self.subscription.is_paused:
            # The connection starts at the position of the pause, so catching up skips nothing.
            await self._send_change(self.subscription.resume(catch_up=True))

    # Messages to the daemon.

    async def filter(
        self, *, nodes: Iterable[int | str] = (), types: Iterable[str] = (), shards: Iterable[int | str] = ()
    ) -> None:
        """Replace the filter. Without arguments, all events pass.

        If the daemon refuses it, the stream has an ``Error``, and the previous filter stays, also after a reconnect.
        """
        await self._send_change(self.subscription.set_filter(nodes, types, shards))

    async def pause(self) -> None:
        """Receive no live events until ``resume``."""
        await self._send_change(self.subscription.pause())

    async def resume(self, *, catch_up: bool = False) -> None:
        """Receive live events again.

        :param catch_up: whether to receive the events since ``pause`` first, as far as they are still in the log. They
            are always sent if the connection was lost in the meantime.
        """
        await self._send_change(self.subscription.resume(catch_up))

    async def history(self, from_ms: int, to_ms: int, *, speed: float | None = None, state: bool = False) -> None:
        """Request past events. They arrive between the live events: batches with ``history``, then a ``HistoryEnd``.

        If the daemon stops, the ``HistoryEnd`` is ``cancelled``. If the connection is lost, there is none. In both
        cases, request the rest from the ``window_start`` of the last batch plus 1.

        :param from_ms: the start, in milliseconds since the Unix epoch; ``to_ms`` is the end.
        :param speed: a multiple of real time; ``None``: as fast as the client reads.
        :param state: whether to receive the state as of ``from_ms`` first.
        :raises DaemonError: there is no connection.
        """
        # ``encode_message`` leaves out ``None``, and the daemon's default is false.
        with_state = True if state else None
        await self._send_request(encode_message("history", from_ms=from_ms, to_ms=to_ms, speed=speed, state=with_state))

    async def cancel_history(self) -> None:
        """Cancel the history. The daemon answers with a ``HistoryEnd``.

        :raises DaemonError: there is no connection.
        """
        await self._send_request(encode_message("history_cancel"))

    async def ping(self) -> None:
        """Send a ping. The daemon answers with a ``Pong``.

        :raises DaemonError: there is no connection.
        """
        await self._send_request(encode_message("ping"))

    async def _send_change(self, message: bytes) -> None:
        """Send a change of the subscription. Without a connection, it becomes part of the query of the next one."""
        try:
            await self._try_to_send(message)
        except BaseException:
            # The task was cancelled, maybe before the message was sent. A new connection has the change for certain.
            await self._close_connection()
            raise

    async def _send_request(self, message: bytes) -> None:
        """Send a message that the next connection does not repeat.

        :raises DaemonError: there is no connection.
        """
        if not await self._try_to_send(message):
            raise DaemonError(f"{self._address.url}: not connected", retryable=True)

    async def _try_to_send(self, message: bytes) -> bool:
        """Send a message, and return whether there was a connection for it."""
        if self._connection is None:
            return False
        try:
            await self._connection.send(message)
        except ConnectionEnded:
            return False
        return True
