"""A publisher: it sends the events of a node, or of a tool, to norikv-vizd.

    publisher = Publisher("127.0.0.1:9091", node=1, node_name="node-1")
    publisher.start()
    publisher.emit(VizEvent(ts_ms=..., swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE)))
    publisher.close(timeout_s=5)  # Without this, the events that are not sent yet would be lost.

``emit`` never waits. Events that the daemon does not accept fast enough are buffered. If the buffer is full, events are
dropped, the least important ones first, and counted. After a reconnect, the publisher resends all events that the
daemon has not stored. A daemon that has lost its log also gets the newest transition of each key again.

``Publisher`` adds the events to an ``Outbox``, which has the ``SendBuffer``. On a ``PublisherThread``, a ``Sender``
takes them from there.
"""

import logging
import math
import secrets
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from pathlib import Path
from typing import Any

import grpc

from vizd.client.backoff import Backoff
from vizd.client.buffer import SendBuffer
from vizd.client.credentials import Token
from vizd.client.disk_probe import DiskProbe
from vizd.client.encode import event_class_of, framed, framed_event
from vizd.client.fork_lock import FORK_LOCK, holds_fork_lock
from vizd.client.outbox import Outbox
from vizd.client.reconnect import Reconnect
from vizd.client.sender import Sender, StreamSettings
from vizd.client.stats import PublisherStats
from vizd.client.stream import StreamTiming, at_once
from vizd.client.thread import PublisherThread
from vizd.events.catalogue import EventClass
from vizd.wire.vizd_pb2 import Hello, VizEvent

__all__ = ["Publisher", "PublisherStats"]
# Version 0.1.0 had this name in this module.
__all__ += ["Reconnect"]

MAX_BUFFERED_EVENTS = 100_000
"""Enough for ten seconds of a very busy node, which is longer than a daemon takes to restart."""
MAX_BUFFERED_BYTES = 16 * 1024 * 1024
"""Bounds the memory if events are unusually large. Otherwise the number of events is reached first."""
_OVERTIME_S = 1.5
"""The thread observes the timeout of ``flush`` and ``close`` itself, and may then need a second to end the stream. So
its result is overdue only this long after the timeout. After twice this time, the thread counts as blocked."""
_MIN_LATE_FLUSH_S = 1.5
"""If ``close`` times out on a blocked thread, the thread closes the publisher in the background: a *late close*. This
is the minimum timeout of its flush, so that it can connect and send even after ``close(0)``."""
_SIGNAL_ADVICE = "In a signal handler, only set a flag, and call flush or close after the handler has returned"
_NOT_STARTED = "no event is sent, because start() was not called: call it before flush() or close()"
_CLOSED = "all events after close() or cancel() are dropped, even after another start(): create a new Publisher"
_THREAD_STOPPED = "events are not sent, because the PublisherThread was stopped: stop it only after close()"

_log = logging.getLogger("vizd.client")


class _ThreadBlocked(Exception):
    """The publisher's thread does not continue, for example because it waits for a lock that the caller holds."""


def _wait_for_result(future: "Future[bool]", timeout_s: float | None) -> bool:
    """Return the result of a call on the thread that has this timeout; ``None`` stands for none.

    :raises _ThreadBlocked: the result is overdue. The call is cancelled then.
    """
    expected_s = math.inf if timeout_s is None else max(0, timeout_s) + _OVERTIME_S
    with suppress(TimeoutError):
        return future.result(min(expected_s, threading.TIMEOUT_MAX))
    # If the whole process was paused, as by SIGSTOP, the first wait has ended before the thread could run.
    with suppress(TimeoutError):
        return future.result(_OVERTIME_S)
    future.cancel()
    raise _ThreadBlocked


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
    ) -> None:
        """
        :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
        :param node: the number of the node, as in its own events; an unsigned 32-bit number.
        :param node_name: the name that dashboards show; not empty.
        :param node_version: the version of the node's program, which the reports of incidents show.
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
        :raises ValueError: ``target`` is a URL, the name is empty, the number is out of range, or a limit is not
            positive.
        """
        if target.startswith(("http://", "https://")):
            raise ValueError(f"{target!r} is a URL: use HOST:PORT, and the parameter credentials for TLS")
        if not node_name:
            raise ValueError("node_name is empty: dashboards show nodes by name")
        if not 0 <= node < 2**32:
            raise ValueError(f"node {node}: an unsigned 32-bit number is needed")
        identity = Hello(node=node, node_name=node_name, node_version=node_version)
        identity.incarnation = secrets.randbits(64) if incarnation is None else incarnation
        settings = StreamSettings(
            target=target,
            token=token,
            credentials=credentials,
            tls_name=tls_name,
            proxy=proxy,
            timing=timing or StreamTiming(),
            now_ms=now_ms,
            cleared=cleared,
        )
        buffer = SendBuffer(max_buffered_events, max_buffered_bytes, continues=incarnation is not None)
        self._thread = thread or PublisherThread(f"vizd-publisher-{node}")
        self._owns_thread = thread is None
        self._outbox = Outbox(buffer, self._thread.call_soon)
        self._sender = Sender(identity, self._outbox, settings, Reconnect(target, backoff), log)
        self._log = log
        self._node_name = node_name
        self._is_closed = False
        self._warnings: set[str] = set()
        self._disk_probe = DiskProbe(node, self.emit, now_ms)
        self._running: Future[None] | None = None
        """The call of ``Sender.run``; ``None`` before ``start``."""
        self._late_close: Future[bool] | None = None
        """The close that the thread completes by itself, because ``close`` has given up on it."""

    def start(self) -> None:
        """Start to send events. The daemon can start later. Further calls have no effect, even after ``close``.

        A process that forks has to do so before this call. Afterwards, only the parent sends events.

        :raises RuntimeError: the thread was stopped, or the call is from that thread.
        """
        if self._is_closed:
            self._warn_once(_CLOSED)
        if self._running is None:
            self._thread.start()
            self._running = self._thread.submit(self._sender.run())

    def emit(self, event: VizEvent) -> None:
        """Send ``event`` in the background. This never waits, and does not fail without a daemon or with a full buffer.

        The event is encoded immediately, so the caller can reuse the message.
        """
        entry = (framed_event(event), event_class_of(event))
        self._outbox.add((entry,))

    def emit_all(self, events: Iterable[VizEvent]) -> None:
        """The same as ``emit`` for each event, at less cost."""
        # A list and no generator, so that the events are encoded before the outbox takes its lock.
        self._outbox.add([(framed_event(event), event_class_of(event)) for event in events])

    def emit_encoded(self, events: Iterable[tuple[bytes, EventClass]]) -> None:
        """The same as ``emit_all`` for events that are already encoded, which costs least.

        :param events: the bytes of each event, as from ``SerializeToString``, and its class, as from
            ``event_class_of``.
        """
        self._outbox.add([(framed(encoded), event_class) for encoded, event_class in events])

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
        if self._is_emit_interrupted:
            self._log.error("can't flush: a signal has interrupted the publisher. %s", _SIGNAL_ADVICE)
            return False
        try:
            return self._run_on_thread(self.wait_flushed, timeout_s)
        except _ThreadBlocked:
            self._log_blocked("can't flush")
            return False

    def close(self, timeout_s: float) -> bool:
        """Accept no more events, flush, and end the stream. Return whether the daemon has stored all events.

        The result is false after the timeout, and if events were rejected or dropped; ``stats`` has their numbers.
        It is also false, with a logged error, if the thread is blocked: the publisher then closes when the thread
        continues. In a signal handler that has interrupted ``emit``, the call only logs an error.

        :param timeout_s: the maximum time for the flush, in seconds. Ending the stream can take up to
            ``stream.END_OF_STREAM_TIMEOUT_S`` longer.
        :raises RuntimeError: the call is from the publisher's own thread. Use ``wait_closed`` there.
        """
        if self._is_emit_interrupted:
            self._log.error("can't flush or close: a signal has interrupted the publisher. %s", _SIGNAL_ADVICE)
            return False
        can_wait = not (self._thread.is_inherited or self._thread.is_current or holds_fork_lock())
        if self._late_close is not None and can_wait:
            return self._close_again(self._late_close, timeout_s)
        return self._close(timeout_s)

    def _close(self, timeout_s: float) -> bool:
        try:
            flushed = self._run_on_thread(self.wait_closed, timeout_s)
        except _ThreadBlocked:
            self._close_late(timeout_s)
            self._log_blocked("can't flush now, and will close later")
            return False
        self._end_emitting()
        if self._owns_thread:
            self._thread.stop()
        return flushed and not self._has_lost_events

    def cancel(self) -> None:
        """Abort the stream, as a lost connection does, and send nothing more. This does not wait."""
        self._end_emitting()
        self._late_close = None
        # In the child of a fork, the future and its lock belong to a thread that does not exist.
        if self._running is not None and self._thread.runs:
            self._running.cancel()

    def _end_emitting(self) -> None:
        self._is_closed = True
        self._disk_probe.stop()
        self._outbox.close()

    def _warn_if_unsendable(self) -> None:
        """Name the cause if events are not sent because of the order of the program's calls."""
        if self._outbox.has_refused_events and self._is_closed:
            self._warn_once(_CLOSED)
        elif self._outbox.is_empty:
            return
        elif self._running is None:
            self._warn_once(_NOT_STARTED)
        elif self._thread.is_stopped and not self._is_closed:
            self._warn_once(_THREAD_STOPPED)

    def _warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            self._log.warning("%s: %s", self._node_name, text)

    def _run_on_thread(self, wait: Callable[[float], Coroutine[Any, Any, bool]], timeout_s: float) -> bool:
        """Return the result of ``wait``. If the publisher does not run, return whether no event is left.

        :raises _ThreadBlocked: the thread has not answered.
        """
        self._warn_if_unsendable()
        if not self._is_running:
            return self._outbox.is_empty
        if self._late_close is not None and self._late_close.done():
            return self._outbox.is_empty
        future = self._thread.submit(wait(timeout_s))
        try:
            return _wait_for_result(future, timeout_s)
        except CancelledError:
            # The thread was stopped meanwhile, as at the end of a late close.
            return self._outbox.is_empty

    @property
    def _is_emit_interrupted(self) -> bool:
        """Whether the caller is a signal handler within ``emit``, whose lock the running publisher needs."""
        return self._is_running and holds_fork_lock()

    @property
    def _is_running(self) -> bool:
        """Whether the publisher was started, and its thread runs in this process."""
        return self._running is not None and self._thread.runs

    def _close_late(self, timeout_s: float) -> None:
        """Let the thread flush and close the publisher as soon as it continues. This does not wait."""
        # ``_close_again`` may replace the thread before the callback runs.
        own_thread = self._thread if self._owns_thread else None

        def finish(closing: "Future[bool]") -> None:
            if own_thread is not None:
                own_thread.stop()
            # After ``cancel``, no further ``close`` sends anything.
            if self._late_close is closing and not self._outbox.is_empty:
                self._log.warning("%s: closed with unsent events; a further close() sends them", self._node_name)

        self._is_closed = True
        self._late_close = self._thread.submit(self.wait_closed(max(timeout_s, _MIN_LATE_FLUSH_S)))
        self._late_close.add_done_callback(finish)
        self._thread.delay_stop(self._late_close)

    def _close_again(self, late_close: "Future[bool]", timeout_s: float | None) -> bool:
        """Wait for a late close, and send what it has left, as a program expects after its signal handler."""
        limit_s = math.inf if timeout_s is None else timeout_s
        deadline_s = time.monotonic() + limit_s
        # It is not cancelled, because it may have begun to end the stream, or may delay the stop of a shared thread.
        with suppress(TimeoutError, CancelledError):
            late_close.result(min(limit_s + _OVERTIME_S, threading.TIMEOUT_MAX))
        if not late_close.done():
            self._log.error("%s: can't flush: the previous close has not ended yet", self._node_name)
            return False
        with FORK_LOCK:
            # During the wait, another thread may have called ``cancel``, or a ``close`` that has connected again.
            if self._late_close is late_close and not self._outbox.is_empty:
                self._send_on_new_thread()
                self._late_close = None
        return self._close(max(0, deadline_s - time.monotonic()))

    def _send_on_new_thread(self) -> None:
        """Connect again after a late close, whose thread may have ended. New events are still dropped."""
        self._thread = PublisherThread("vizd-publisher-closing")
        self._owns_thread = True
        self._outbox.use_loop(self._thread.call_soon)
        self._sender.reopen()
        self._thread.start()
        self._running = self._thread.submit(self._sender.run())

    def _log_blocked(self, effect: str) -> None:
        if self._sender.is_reading_token:
            cause = "waits for the token function, which has to be quick"
        else:
            cause = f"is blocked, as by a log handler that is slow or was interrupted. {_SIGNAL_ADVICE}"
        self._log.error("%s: %s: the publisher's thread %s", self._node_name, effect, cause)

    @property
    def _has_lost_events(self) -> bool:
        """Whether an event was rejected or dropped."""
        stats = self.stats
        return bool(stats.rejected or stats.events.dropped_total)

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
        if self._running is None:
            self._warn_if_unsendable()
        return await self._sender.wait_unless_stopped(self._outbox.flushed(), timeout_s)

    async def wait_received(self) -> bool:
        """Wait until the daemon has received all emitted events. Return whether it has.

        The result is false if the publisher stops first, for example because another process publishes as this node.
        With ``StreamTiming.confirms`` the daemon answers immediately, otherwise with the next ack. For code on the
        event loop of the publisher's thread.
        """
        if self._running is None:
            self._warn_if_unsendable()
        return await self._sender.wait_unless_stopped(self._outbox.received())

    async def wait_closed(self, timeout_s: float) -> bool:
        """The same as ``close``, for code on the event loop of the publisher's thread. It does not stop the thread."""
        self._end_emitting()
        flushed = await self.wait_flushed(timeout_s)
        await self._sender.close()
        return flushed and not self._has_lost_events
