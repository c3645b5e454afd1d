"""A publisher: it sends the events of a node, or of a tool, to norikv-vizd.

    publisher = Publisher("127.0.0.1:9091", node=1, node_name="node-1")
    publisher.start()
    publisher.emit(VizEvent(ts_ms=..., swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE)))
    publisher.close(timeout_s=5)

``emit`` never waits. Events that the daemon does not accept fast enough are buffered. If the buffer is full, events are
dropped, the least important ones first, and counted. After a reconnect, the publisher resends all events that the
daemon has not stored. A daemon that has lost its log also gets the newest transition of each key again.

``Publisher`` adds the events to an ``Outbox``, which has the ``SendBuffer``. On a ``PublisherThread``, a ``Sender``
takes them from there. ``LifeCycle`` starts and ends the sending, and ``exit_flush`` flushes if the program ends
without ``close``.
"""

import logging
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path

import grpc

from vizd.client.backoff import Backoff
from vizd.client.buffer import SendBuffer
from vizd.client.credentials import Token
from vizd.client.disk_probe import DiskProbe
from vizd.client.encode import entry_of, entry_of_encoded
from vizd.client.life_cycle import LifeCycle
from vizd.client.outbox import Outbox
from vizd.client.reconnect import Reconnect
from vizd.client.sender import Sender, StreamSettings
from vizd.client.stats import PublisherStats
from vizd.client.stream import StreamTiming, at_once
from vizd.client.thread import PublisherThread
from vizd.client.tls_advice import PUBLISHER_TERMS, TlsAdvice
from vizd.events.catalogue import EventClass
from vizd.wire.vizd_pb2 import Hello, VizEvent

__all__ = ["Publisher", "PublisherStats"]

MAX_BUFFERED_EVENTS = 100_000
"""Enough for ten seconds of a very busy node, which is longer than a daemon takes to restart."""
MAX_BUFFERED_BYTES = 16 * 1024 * 1024
"""Bounds the memory if events are unusually large. Otherwise the number of events is reached first."""

_log = logging.getLogger("vizd.client")


class Publisher:
    """The publisher of one incarnation of one node. Create one per start of the process.

    It sends on a ``PublisherThread``. The coroutines are for code on that thread, and ``start``, ``flush`` and
    ``close`` for code on any other. The remaining methods can be called from anywhere.
    """

    def __init__(
        self,
        target: str,
        node: int,
        node_name: str,
        *,
        node_version: str = "",
        voters: int = 0,
        incarnation: int | None = None,
        thread: PublisherThread | None = None,
        token: Token | None = None,
        credentials: grpc.ChannelCredentials | None = None,
        tls_name: str | None = None,
        proxy: str | None = None,
        max_buffered_events: int = MAX_BUFFERED_EVENTS,
        max_buffered_bytes: int = MAX_BUFFERED_BYTES,
        timing: StreamTiming | None = None,
        backoff: Backoff | None = None,
        now_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
        cleared: Callable[[], Awaitable[object]] = at_once,
        log: logging.Logger = _log,
        tls_advice: TlsAdvice | None = None,
    ) -> None:
        """
        :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
        :param node: the number of the node, as in its own events; an unsigned 32-bit number.
        :param node_name: the name that dashboards show; not empty.
        :param node_version: the version of the node's program, which the reports of incidents show.
        :param voters: the number of voters in the Raft group of each of its shards; 0: the daemon infers it.
        :param incarnation: identifies one run of the node's process; ``None``: a new, random one. A watcher passes one
            that the daemon may know, and the publisher then continues its sequence numbers.
        :param thread: the thread that sends the events. Several publishers can share one, and its owner stops it.
            ``None``: the publisher has its own.
        :param token: sent as ``authorization: Bearer``. A function is called for each stream, so a token file can
            change.
        :param credentials: TLS credentials, such as from ``tls_credentials``; ``None``: no TLS.
        :param tls_name: the name that the daemon's certificate must have; ``None``: the host of ``target``.
        :param proxy: an HTTP proxy that supports CONNECT, such as ``http://proxy.example:3128``. Variables such as
            ``http_proxy`` have no effect, because without TLS a proxy can read the token.
        :param max_buffered_events: the maximum number of events that are not stored yet, waiting and in flight.
        :param max_buffered_bytes: the maximum size of these events, as encoded.
        :param timing: the intervals and time limits of the streams; ``None``: the defaults of ``StreamTiming``.
        :param backoff: the delays before reconnects; ``None``: the defaults of ``Reconnect``.
        :param now_ms: the node's clock, in milliseconds since the Unix epoch.
        :param cleared: awaited on the event loop of the thread before each batch, and before each heartbeat of an
            idle stream. The stream is silent until it returns. For watchers, and for simulations of nodes that hang.
        :param log: receives lines about connections and about rejected events.
        :param tls_advice: that of a tool, which its publishers share; ``None``: advice in the terms of this class.
        :raises ValueError: ``target`` is a URL, the name is empty, a number is out of range, the incarnation is 0,
            or a limit is not positive.
        """
        if target.startswith(("http://", "https://")):
            raise ValueError(f"{target!r} is a URL: use HOST:PORT, and the parameter credentials for TLS")
        if not node_name:
            raise ValueError("node_name is empty: dashboards show nodes by name")
        if not 0 <= node < 2**32:
            raise ValueError(f"node {node}: an unsigned 32-bit number is needed")
        if not 0 <= voters < 2**32:
            raise ValueError(f"voters {voters}: give the size of a shard's Raft group, or 0 if it is not known")
        if incarnation == 0:
            raise ValueError("incarnation is 0, which the daemon refuses: leave it out to get a random one")
        identity = Hello(node=node, node_name=node_name, node_version=node_version, voters=voters)
        identity.incarnation = secrets.randbits(64) if incarnation is None else incarnation
        settings = StreamSettings(
            target=target,
            token=token,
            credentials=credentials,
            tls_name=tls_name,
            tls_advice=tls_advice or TlsAdvice(PUBLISHER_TERMS, credentials),
            proxy=proxy,
            timing=timing or StreamTiming(),
            now_ms=now_ms,
            cleared=cleared,
        )
        buffer = SendBuffer(max_buffered_events, max_buffered_bytes, continues=incarnation is not None)
        sending_thread = thread or PublisherThread(f"vizd-publisher-{node}")
        self._outbox = Outbox(buffer, sending_thread.call_soon)
        self._sender = Sender(identity, self._outbox, settings, Reconnect(target, backoff), log)
        self._disk_probe = DiskProbe(node, self.emit, now_ms)
        self._life_cycle = LifeCycle(
            publisher=self,
            thread=sending_thread,
            owns_thread=thread is None,
            outbox=self._outbox,
            sender=self._sender,
            disk_probe=self._disk_probe,
            node_name=node_name,
            log=log,
        )

    def start(self) -> None:
        """Start to send events. The daemon can start later. Further calls have no effect, even after ``close``.

        A process that forks has to do so before this call. Afterwards, only the parent sends events.

        :raises RuntimeError: the thread was stopped, or the call is from that thread.
        """
        self._life_cycle.start()

    def emit(self, event: VizEvent) -> None:
        """Send ``event`` in the background. This never waits, and does not fail without a daemon or with a full buffer.

        The event is encoded immediately, so the caller can reuse the message. One that is invalid, or has a kind or
        an enum value that the proto file lacks, counts as rejected.
        """
        self._outbox.add((entry_of(event),))

    def emit_all(self, events: Iterable[VizEvent]) -> None:
        """The same as ``emit`` for each event, at less cost."""
        # A list and no generator, so that the events are encoded before the outbox takes its lock.
        self._outbox.add(list(map(entry_of, events)))

    def emit_encoded(self, events: Iterable[tuple[bytes, EventClass]]) -> None:
        """The same as ``emit_all`` for events that are already encoded.

        :param events: the bytes of each event, as from ``SerializeToString``, and its class, as from
            ``event_class_of``.
        """
        self._outbox.add([entry_of_encoded(encoded, event_class) for encoded, event_class in events])

    def probe_disk(self, directory: str | Path) -> None:
        """Write and sync a small file in ``directory`` about once a second, until the publisher is closed.

        Events report the duration and the free space, an error, or that the probe has not returned. No method waits
        for the disk. A directory that does not exist is reported like any other error of the disk.

        :raises RuntimeError: it was called before.
        """
        self._disk_probe.start(Path(directory))

    def flush(self, timeout_s: float) -> bool:
        """Wait until all events emitted so far are stored, rejected or dropped. Return whether they are.

        :param timeout_s: the maximum time to wait, in seconds. If the publisher has stopped, this does not wait.
        :raises RuntimeError: the call is from the publisher's own thread. Use ``wait_flushed`` there.
        """
        return self._life_cycle.flush(timeout_s)

    def close(self, timeout_s: float) -> bool:
        """Accept no more events, flush, and end the stream. Return whether the daemon has stored all events.

        The result is false after the timeout, and if events were rejected or dropped; ``stats`` has their numbers.
        It is also false, with a logged error, if the thread is blocked: the publisher then closes when the thread
        continues. In a signal handler that has interrupted ``emit``, the call only logs an error.

        :param timeout_s: the maximum time for the flush, in seconds. Ending the stream can take up to
            ``stream.END_OF_STREAM_TIMEOUT_S`` longer.
        :raises RuntimeError: the call is from the publisher's own thread. Use ``wait_closed`` there.
        """
        return self._life_cycle.close(timeout_s)

    def cancel(self) -> None:
        """Abort the stream, as a lost connection does, and send nothing more. This does not wait."""
        self._life_cycle.cancel()

    @property
    def stats(self) -> PublisherStats:
        """The current counters and the last error."""
        return self._sender.stats

    @property
    def connected(self) -> bool:
        """Whether the current stream has received a ``Welcome``."""
        return self._sender.connected

    async def wait_flushed(self, timeout_s: float) -> bool:
        """The same as ``flush``, for code on the event loop of the publisher's thread."""
        return await self._life_cycle.wait_flushed(timeout_s)

    async def wait_received(self) -> bool:
        """Wait until the daemon has received all emitted events. Return whether it has.

        The result is false if the publisher stops first, for example because another process publishes as this node.
        With ``StreamTiming.confirms`` the daemon answers immediately, otherwise with the next ack. For code on the
        event loop of the publisher's thread.
        """
        return await self._life_cycle.wait_received()

    async def wait_closed(self, timeout_s: float) -> bool:
        """The same as ``close``, for code on the event loop of the publisher's thread. It does not stop the thread."""
        return await self._life_cycle.wait_closed(timeout_s)
