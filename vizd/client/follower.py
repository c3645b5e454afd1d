"""The live stream of a daemon over one or more connections, for any event loop.

``Follower`` decides what to request, and when to reconnect. Its subclasses open the sockets. ``Follower`` awaits only
methods of its subclasses, so it does not depend on an event loop.
"""

import random
import time
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Iterable
from pathlib import Path
from types import TracebackType
from typing import Protocol, Self

from vizd.client.address import Address, Token
from vizd.client.backoff import Backoff
from vizd.client.errors import DaemonError
from vizd.client.messages import Disconnected, FromDaemon, Message
from vizd.client.subscription import Subscription, SubscriptionState, encode_message

__all__ = ["Connection", "ConnectionEnded", "Follower"]

FIRST_BACKOFF_S = 0.2
LONGEST_BACKOFF_S = 10.0
STEADY_S = 1.0
"""After a connection that lasted at least this long, the delays start again with short ones."""


class ConnectionEnded(Exception):
    """The connection has ended. The text is the reason."""


class Connection(Protocol):
    """One WebSocket connection."""

    async def receive(self) -> str | bytes:
        """Return the next message.

        :raises ConnectionEnded: the connection has ended.
        :raises CancelledError: of asyncio, if the task is cancelled.
        """

    async def send(self, message: bytes) -> None:
        """
        :raises ConnectionEnded: the message cannot be sent.
        """

    async def close(self) -> None:
        """Close the connection. Further calls have no effect."""


class Follower(ABC):
    """The live stream of one daemon. One task reads it; any task of the same event loop can call the other methods.

    If the connection is lost, the stream reconnects and continues after the last message. No event is repeated, and a
    ``Gap`` reports missing events.

    :ivar course: the current subscription.
    """

    def __init__(
        self,
        url: str,
        subscription: Subscription = Subscription(),  # noqa: B008 -- frozen
        *,
        token: Token | None = None,
        ca: Path | None = None,
        wait: bool = False,
        timeout_s: float = 10.0,
        backoff: Backoff | None = None,
    ) -> None:
        """
        :param url: such as ``http://127.0.0.1:9090``.
        :param token: see ``Address``.
        :param ca: see ``Address``.
        :param wait: whether to retry if the first connection fails, as after a lost connection.
        :param timeout_s: the maximum time to connect, in seconds.
        :raises ValueError: ``url`` or ``ca`` is invalid.
        """
        self.course = SubscriptionState(subscription)
        self._address = Address(url, token, ca)
        self._wait = wait
        self._timeout_s = timeout_s
        self._backoff = backoff or Backoff(FIRST_BACKOFF_S, LONGEST_BACKOFF_S, random.Random())  # noqa: S311
        self._connection: Connection | None = None
        self._connected_s: float | None = None
        self._is_closed = False

    @property
    def position(self) -> str | None:
        """The position after the last message, see ``SubscriptionState.position``."""
        return self.course.position

    @abstractmethod
    async def _open_connection(self, query: str, headers: dict[str, str]) -> Connection:
        """Open a connection.

        :param headers: additional headers for the handshake.
        :raises DaemonError: the connection cannot be opened.
        """

    @abstractmethod
    async def _wait_for_retry(self, seconds: float) -> None:
        """Wait for this time, or until ``_end_wait`` is called."""

    @abstractmethod
    def _end_wait(self) -> None:
        """End a call of ``_wait_for_retry``."""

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
        connection, self._connection = self._connection, None
        if connection is not None:
            await connection.close()

    async def __aiter__(self) -> AsyncIterator[Message]:
        """Yield the messages of all connections until ``close``. After a ``break`` the caller can iterate again.

        :raises DaemonError: the daemon refuses the connection, and waiting does not help.
        """
        while not self._is_closed:
            try:
                connection = self._connection or await self._connect()
                async for message in self._read_messages(connection):
                    yield message
            except DaemonError as error:
                trouble = error
            await self._close_connection()
            if self._is_closed:
                return
            if not trouble.may_pass:
                raise trouble
            connected_s, self._connected_s = self._connected_s, None
            if connected_s is not None and time.monotonic() - connected_s >= STEADY_S:
                self._backoff.reset()
            retry_s = max(self._backoff.next_s(), min(trouble.retry_after_s, LONGEST_BACKOFF_S))
            yield Disconnected(reason=str(trouble), retry_s=retry_s)
            if not self._is_closed:  # The caller may have called ``close`` after this message.
                await self._wait_for_retry(retry_s)

    async def _read_messages(self, connection: Connection) -> AsyncIterator[FromDaemon]:
        """Yield the messages of one connection.

        :raises DaemonError: the connection has ended, or a message is invalid.
        """
        while True:
            try:
                message = self.course.heard(await connection.receive())
            except ConnectionEnded as how:
                raise DaemonError(f"{self._address.url}: {how}", may_pass=True) from None
            except ValueError as error:
                raise DaemonError(f"{self._address.url}: invalid message ({error}); is this norikv-vizd?") from None
            if message is not None:
                yield message

    async def _connect(self) -> Connection:
        asked, was_paused = self.course.wanted, self.course.is_paused
        connection = await self._open_connection(self.course.query(), self._address.headers())
        # Another task may have closed the stream or changed the subscription while it was connecting.
        self._connection = connection
        self._connected_s = time.monotonic()
        if self._is_closed:
            await self._close_connection()
            raise DaemonError(f"{self._address.url}: the stream is closed")
        if self.course.wanted != asked:
            wanted = self.course.wanted
            await self._send(self.course.filtered(wanted.nodes, wanted.types, wanted.shards), is_kept=True)
        if self.course.is_paused != was_paused:
            # The connection begins at the position of the pause, so nothing is skipped.
            await self._send(self.course.paused() if self.course.is_paused else self.course.resumed(True), is_kept=True)
        return connection

    async def filter(self, *, nodes: Iterable[int] = (), types: Iterable[str] = (), shards: Iterable[int] = ()) -> None:
        """Replace the filter. Without arguments, all events pass."""
        await self._send(self.course.filtered(nodes, types, shards), is_kept=True)

    async def pause(self) -> None:
        """Receive no live events until ``resume``."""
        await self._send(self.course.paused(), is_kept=True)

    async def resume(self, *, catch_up: bool = False) -> None:
        """Receive live events again.

        :param catch_up: whether to receive the events since ``pause`` first, as far as they are still in the log. They
            are always sent if the connection was lost in the meantime.
        """
        await self._send(self.course.resumed(catch_up), is_kept=True)

    async def history(self, from_ms: int, to_ms: int, *, speed: float | None = None, state: bool = False) -> None:
        """Request past events. They arrive between the live events: batches with ``history``, then a ``HistoryEnd``.

        If the connection is lost, the history ends.

        :param speed: a multiple of real time; ``None``: as fast as the client reads.
        :param state: whether to receive the state as of ``from_ms`` first.
        :raises DaemonError: there is no connection.
        """
        await self._send(encode_message("history", from_ms=from_ms, to_ms=to_ms, speed=speed, state=state or None))

    async def cancel_history(self) -> None:
        """Cancel the history. The daemon answers with a ``HistoryEnd``.

        :raises DaemonError: there is no connection.
        """
        await self._send(encode_message("history_cancel"))

    async def ping(self) -> None:
        """Send a ping. The daemon answers with a ``Pong``.

        :raises DaemonError: there is no connection.
        """
        await self._send(encode_message("ping"))

    async def _send(self, message: bytes, is_kept: bool = False) -> None:
        """Send a message to the daemon.

        :param is_kept: whether the next connection repeats the message. If not, it has to be sent now.
        :raises DaemonError: there is no connection, and ``is_kept`` is false.
        """
        try:
            if self._connection is not None:
                await self._connection.send(message)
                return
        except ConnectionEnded:
            pass
        except BaseException:  # Cancelled, maybe before the message was sent: the next connection repeats it.
            if is_kept:
                await self._close_connection()
            raise
        if not is_kept:
            raise DaemonError(f"{self._address.url}: not connected", may_pass=True)
