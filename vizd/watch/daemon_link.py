"""The watcher's calls to the daemon: it publishes for each node, and asks what the log has about one."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

import grpc

from vizd.client.connected_nodes import request_node
from vizd.client.credentials import Token
from vizd.client.publisher import Publisher
from vizd.client.stream import at_once
from vizd.client.thread import PublisherThread
from vizd.client.tls_advice import TlsAdvice, TlsTerms
from vizd.watch.hang_check import HangCheck, WatcherPublisher
from vizd.watch.node_number import node_number
from vizd.wire.vizd_pb2 import DescribeNodeResponse

__all__ = ["DaemonLink"]

# ``Watcher`` already logs why it waits for the daemon. A line from each of its publishers would only repeat that.
_stream_log = logging.getLogger("vizd.watch.streams")
_stream_log.setLevel(logging.ERROR)

_MAX_DESCRIBING = 24
"""The most calls of ``describe_node`` at a time. The daemon accepts 32 from one address, and health checks need some.
Each call takes several turns of a busy event loop, so 100 nodes must not wait for each other."""


class DaemonLink:
    """Opens streams to one daemon, and asks it about nodes.

    :ivar target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
    :ivar hang_check: has all streams of this link. The owner of the link runs it.
    :ivar tls_advice: is shared by all streams of this link.
    """

    def __init__(
        self,
        target: str,
        thread: PublisherThread,
        token: Token | None,
        credentials: grpc.ChannelCredentials | None,
        tls_terms: TlsTerms | None = None,
    ) -> None:
        """
        :param thread: the thread on which the coroutines of this object run. Its publishers send on it, too.
        :param token: the token for the gRPC port; ``None``: send none.
        :param credentials: the TLS credentials; ``None``: no TLS.
        :param tls_terms: for the advice after a mistake with TLS; ``None``: no advice.
        """
        self.target = target
        self._thread = thread
        self._token = token
        self._credentials = credentials
        self.tls_advice = TlsAdvice(tls_terms, credentials)
        self._describing = asyncio.Semaphore(_MAX_DESCRIBING)
        # Only the success of the call counts, so it asks about a name that no node has.
        self.hang_check = HangCheck(target, lambda: self.describe_node(""))

    async def open_stream(
        self,
        node: int,
        name: str,
        incarnation: int,
        wait_to_send: Callable[[], Awaitable[object]] = at_once,
        poll_age_ms: Callable[[], int] = lambda: 0,
    ) -> Publisher:
        """Start a publisher with this number, name and incarnation, and return it without waiting for a connection.

        :param wait_to_send: is awaited before each message, so it can keep the stream silent.
        :param poll_age_ms: returns that field of each message.
        :raises ValueError: ``target`` is a URL.
        """
        publisher = WatcherPublisher(
            self.target,
            node,
            name,
            incarnation=incarnation,
            thread=self._thread,
            token=self._token,
            credentials=self._credentials,
            tls_advice=self.tls_advice,
            # 0 means that no time is sent. The daemon would take the watcher's time for the clock of the node.
            now_ms=lambda: 0,
            cleared=wait_to_send,
            poll_age_ms=poll_age_ms,
            log=_stream_log,
        )
        self.hang_check.add(publisher)
        # This coroutine runs in the publisher's thread, where ``start`` must not be called.
        await asyncio.to_thread(publisher.start)
        return publisher

    async def describe_node(self, name: str) -> DescribeNodeResponse:
        """Return what the daemon's log has about the newest process of a node.

        :raises DaemonError: the token file cannot be read, no daemon has answered, or it has refused the call.
        """
        async with self._describing:
            return await request_node(
                self.target,
                node=node_number(name),
                name=name,
                token=self._token,
                credentials=self._credentials,
            )
