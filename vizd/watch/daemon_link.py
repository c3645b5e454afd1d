"""The watcher's calls to the daemon."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

import grpc

from vizd.client.address import Token
from vizd.client.connected_nodes import request_node
from vizd.client.publisher import Publisher
from vizd.client.stream import at_once
from vizd.client.thread import PublisherThread
from vizd.watch.node_number import node_number
from vizd.wire.vizd_pb2 import DescribeNodeResponse

__all__ = ["DaemonLink"]

_stream_log = logging.getLogger("vizd.watch.streams")
_stream_log.setLevel(logging.ERROR)  # The watcher reports the state of its streams itself.


class DaemonLink:
    """Opens streams to one daemon, and asks it about nodes. See ``Publisher`` for the parameters.

    :ivar target: the daemon's gRPC port.
    """

    def __init__(
        self,
        target: str,
        thread: PublisherThread,
        token: Token | None,
        credentials: grpc.ChannelCredentials | None,
        tls_name: str | None,
    ) -> None:
        self.target = target
        self._thread = thread
        self._token = token
        self._credentials = credentials
        self._tls_name = tls_name
        self._describing = asyncio.Lock()

    async def open_stream(
        self, node: int, name: str, incarnation: int, cleared: Callable[[], Awaitable[object]] = at_once
    ) -> Publisher:
        """Start a publisher. It sends no time, which the daemon would take for the clock of the node."""
        publisher = Publisher(
            self.target,
            node,
            name,
            incarnation=incarnation,
            thread=self._thread,
            token=self._token,
            credentials=self._credentials,
            tls_name=self._tls_name,
            now_ms=lambda: 0,
            cleared=cleared,
            log=_stream_log,
        )
        await asyncio.to_thread(publisher.start)  # It cannot be called in the thread of this event loop.
        return publisher

    async def describe_node(self, name: str) -> DescribeNodeResponse:
        """Ask the daemon about a node. It limits the number of such calls at the same time.

        :raises DaemonError: it has not answered.
        """
        async with self._describing:
            return await request_node(
                self.target, node_number(name), name, self._token, self._credentials, self._tls_name
            )
