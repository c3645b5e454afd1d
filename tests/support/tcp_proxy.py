"""A TCP proxy that can delay, stall, truncate and reset connections, separately for each direction.

It forwards bytes without changing them. All methods can be called from any thread.
"""

import asyncio
import contextlib
import socket
import struct
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any

__all__ = ["Proxy", "Direction"]

PIECE_BYTES = 1 << 16
"""The most bytes that are forwarded at once, and that wait in each direction of a connection."""
END_TIMEOUT_S = 60.0
"""It only ends a test that hangs."""
_LINGER_NOT = struct.pack("ii", 1, 0)


class Direction:
    """One direction of all current and future connections."""

    def __init__(self) -> None:
        self._open = asyncio.Event()
        self._open.set()
        self._delay_s = 0.0
        self._piece_bytes = PIECE_BYTES
        self._left_bytes: int | None = None

    def _heal(self) -> None:
        self._open.set()
        self._delay_s, self._piece_bytes, self._left_bytes = 0.0, PIECE_BYTES, None

    async def relay(
        self,
        source: asyncio.StreamReader,
        target: asyncio.StreamWriter,
        admit: Callable[[bytes], Awaitable[bool]] | None = None,
    ) -> None:
        """Forward data until one side closes its connection or ``truncate`` ends this direction.

        :param admit: receives the first data, and returns whether the connection may continue.
        """
        while waiting := await source.read(PIECE_BYTES):
            if admit and not await admit(waiting):
                return
            admit = None
            while waiting:
                # Read the settings for each piece, because they may have changed.
                await self._open.wait()
                if self._delay_s:
                    await asyncio.sleep(self._delay_s)
                piece, waiting = waiting[: self._piece_bytes], waiting[self._piece_bytes :]
                if self._left_bytes is not None:
                    piece = piece[: self._left_bytes]
                    self._left_bytes -= len(piece)
                target.write(piece)
                await target.drain()
                if self._left_bytes == 0:
                    return


class Proxy:
    """Forwards connections from its own port to another port, until ``close``.

    :ivar port: the port on which it listens.
    :ivar up: the direction to the target.
    :ivar down: the direction from the target.
    :ivar refused: as the parameter; it can be changed.
    :ivar first_lines: the first line that each connection has sent.
    """

    def __init__(self, target: int, *, refused: str = "", connect_s: float = 0, source: str | None = None) -> None:
        """
        :param target: a port of this machine.
        :param refused: a connection whose first line contains this text is closed.
        :param connect_s: an additional delay of the first data of each connection, as a handshake causes it.
        :param source: the loopback address from which it connects to the target.
        """
        self._source = (source, 0) if source else None
        self.first_lines: list[str] = []
        self.refused, self._connect_s = refused, connect_s
        self._released = asyncio.Event()
        self._released.set()
        self.up, self.down = Direction(), Direction()
        self._target = target
        self._writers: set[asyncio.StreamWriter] = set()
        self._changed = threading.Condition()
        self._led = self._ended = 0
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self._server: asyncio.Server = asyncio.run_coroutine_threadsafe(self._listen(), self._loop).result()
        self.port: int = self._server.sockets[0].getsockname()[1]

    async def _listen(self) -> asyncio.Server:
        return await asyncio.start_server(self._lead, "127.0.0.1", 0, limit=PIECE_BYTES)

    def stall(self, *ways: Direction) -> None:
        """Stop forwarding in these directions. The buffers of the senders become full."""
        self._do(lambda: [way._open.clear() for way in ways])

    def slow(self, *ways: Direction, delay_s: float, piece_bytes: int = PIECE_BYTES) -> None:
        """Delay each piece by ``delay_s``. A small ``piece_bytes`` causes many small writes."""

        def do() -> None:
            for way in ways:
                way._delay_s, way._piece_bytes = delay_s, piece_bytes

        self._do(do)

    def truncate(self, way: Direction, after_bytes: int) -> None:
        """Forward ``after_bytes`` more bytes, of all connections together, and then close them normally."""

        def do() -> None:
            way._left_bytes = after_bytes

        self._do(do)

    def reset(self) -> None:
        """Close all connections with an RST, as a crash does. Data that is in flight is lost."""

        def do() -> None:
            for writer in self._writers:
                if writer.transport.is_closing():
                    continue
                _socket_of(writer).setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_NOT)
                writer.transport.abort()

        self._do(do)

    def hold(self) -> None:
        """Close all connections, and keep new ones waiting until ``release``."""

        def do() -> None:
            self._released.clear()
            for writer in self._writers:
                writer.close()

        self._do(do)

    def release(self, target: int) -> None:
        """Forward waiting and new connections to the port ``target``."""
        self._target = target
        self._do(self._released.set)

    def heal(self) -> None:
        """Remove all faults in both directions."""
        self._do(lambda: [way._heal() for way in (self.up, self.down)])

    def wait_ended(self, count: int = 1) -> None:
        """Wait until ``count`` connections have ended since the start."""
        with self._changed:
            if not self._changed.wait_for(lambda: self._ended >= count, END_TIMEOUT_S):
                raise AssertionError(f"{self._ended} of {self._led} connections have ended, not {count}")

    @property
    def connections(self) -> int:
        """The number of connections since the start."""
        return self._led

    def close(self) -> None:
        """Close all connections and stop listening."""
        self.reset()
        self.heal()
        asyncio.run_coroutine_threadsafe(self._end(), self._loop).result(END_TIMEOUT_S)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(END_TIMEOUT_S)
        self._loop.close()

    async def _end(self) -> None:
        self._server.close()
        # A connection that was just accepted starts its task while the others end.
        while others := asyncio.all_tasks() - {asyncio.current_task()}:
            for task in others:
                task.cancel()
            await asyncio.gather(*others, return_exceptions=True)

    def _do(self, change: Callable[[], Any]) -> None:
        """Apply a change in the thread of the event loop, and wait for it."""
        done: Future[None] = Future()

        def do() -> None:
            change()
            done.set_result(None)

        self._loop.call_soon_threadsafe(do)
        done.result(END_TIMEOUT_S)

    async def _admit(self, first: bytes) -> bool:
        line = first.partition(b"\r\n")[0].decode("latin-1")
        self.first_lines.append(line)
        if self._connect_s:
            await asyncio.sleep(self._connect_s)
        return not (self.refused and self.refused in line)

    async def _lead(self, near_reader: asyncio.StreamReader, near: asyncio.StreamWriter) -> None:
        self._led += 1
        writers = [near]
        self._writers.add(near)
        try:
            with contextlib.suppress(OSError):
                await self._released.wait()
                far_reader, far = await asyncio.open_connection(
                    "127.0.0.1", self._target, limit=PIECE_BYTES, local_addr=self._source
                )
                writers.append(far)
                self._writers.add(far)
                relays = [
                    asyncio.ensure_future(self.up.relay(near_reader, far, self._admit)),
                    asyncio.ensure_future(self.down.relay(far_reader, near)),
                ]
                try:
                    await asyncio.wait(relays, return_when=asyncio.FIRST_COMPLETED)
                finally:
                    for relay in relays:
                        relay.cancel()
                    await asyncio.gather(*relays, return_exceptions=True)
        finally:
            for writer in writers:
                writer.close()
                self._writers.discard(writer)
            with self._changed:
                self._ended += 1
                self._changed.notify_all()


def _socket_of(writer: asyncio.StreamWriter) -> Any:
    return writer.get_extra_info("socket")
