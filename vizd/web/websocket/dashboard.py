"""One WebSocket client: sends the frames of its session to its socket, and disconnects it if it does not respond.

While the socket is full, no frames are created, and nothing is read from the client. This module knows the reactor and
the time, but of the socket only ``Socket``.

A client with nothing of its own to receive joins a group, which sends to its socket directly. Otherwise ``Clients``
wakes it for each window, and it pulls its frames from the session.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol

from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.interfaces import IDelayedCall, IReactorTime
from twisted.logger import Logger
from twisted.python.failure import Failure

from vizd import __version__
from vizd.eventlog.interfaces import ILog
from vizd.messages.websocket import Connected, FileInfo
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.cursor import BudgetCursor
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.groups import MAX_BYTES_PER_ITERATION
from vizd.stream.history import ReadSlots
from vizd.stream.interfaces import ICursor, IEncoder
from vizd.stream.live import MAX_LAG_MS, LiveCursor
from vizd.stream.position import is_after_head
from vizd.stream.session import Session
from vizd.stream.snapshot import StateRequest
from vizd.stream.traffic import Traffic
from vizd.stream.updates import ClusterUpdates
from vizd.web.past_states import PastStates
from vizd.web.scheduling import ReadScheduler, Urgency
from vizd.web.tcp_progress import INACTIVITY_TIMEOUT_S
from vizd.web.websocket.clients import Clients
from vizd.web.websocket.reads import ClientReads

__all__ = ["ConnectionOptions", "DaemonServices", "Dashboard", "Socket"]

_logger = Logger("vizd.dashboard")

PING_AFTER_S = 20.0
"""A third of ``INACTIVITY_TIMEOUT_S``, so a client that sends nothing by itself has several chances to answer."""
START_RETRY_S = 0.02
"""How often a client whose position is ahead of the log checks it again: more often than a window arrives."""

# Close codes.
GOING_AWAY = 1001
INTERNAL_ERROR = 1011
TOO_SLOW = 4008


@dataclass(frozen=True, slots=True)
class DaemonServices:
    """What all connections need from the daemon.

    :ivar monotonic: a monotonic clock, in seconds.
    :ivar wall_ms: the wall clock, in milliseconds since the Unix epoch.
    :ivar file: ``None`` unless the log is that of a file.
    """

    log: ILog
    frames: FrameCache
    conflated_streams: ConflatedStreams
    read_slots: ReadSlots
    read_scheduler: ReadScheduler
    past_states: PastStates
    updates: ClusterUpdates
    clients: Clients
    reactor: IReactorTime
    monotonic: Callable[[], float]
    wall_ms: Callable[[], int]
    coalesce_ms: int
    file: FileInfo | None = None


@dataclass(frozen=True, slots=True)
class ConnectionOptions:
    """What a client requests when it connects.

    :ivar position: continue after this position.
    :ivar max_lag_ms: see ``LagLimit``.
    :ivar state: how much of the state to send, without a position and after a gap.
    :ivar max_kbps: the budget; ``None``: no budget.
    :ivar findings: also send findings.
    :ivar incidents: also send incidents and the summary.
    :ivar paused: start as after a ``pause`` message.
    :ivar interval_ms: see ``HeadReader``.
    """

    encoder: IEncoder
    filter: Filter
    position: str | None = None
    max_lag_ms: int = MAX_LAG_MS
    state: StateRequest = StateRequest.NEWEST
    max_kbps: int | None = None
    findings: bool = False
    incidents: bool = False
    paused: bool = False
    interval_ms: int = 0

    def create_cursor(self, services: DaemonServices) -> ICursor:
        """Return the cursor of the live stream."""
        if self.max_kbps is not None:
            return BudgetCursor(
                log=services.log,
                streams=services.conflated_streams,
                encoder=self.encoder,
                event_filter=self.filter,
                kbps=self.max_kbps,
                state_request=self.state,
                interval_ms=self.interval_ms,
            )
        return LiveCursor(
            log=services.log,
            view=services.past_states.current_view,
            frames=services.frames,
            encoder=self.encoder,
            event_filter=self.filter,
            max_lag_ms=self.max_lag_ms,
            state_request=self.state,
            interval_ms=self.interval_ms,
        )


class Socket(Protocol):
    """A WebSocket, as this module needs it."""

    def send(self, frame: Frame, /) -> None:
        """Send one message."""

    def ping(self) -> None:
        """Send a ping."""

    def set_reading(self, is_reading: bool) -> None:
        """Start or stop reading from the client."""

    def acknowledged_bytes(self) -> int | None:
        """Return how many bytes the client has acknowledged, or ``None`` if that is not known."""

    def close(self, code: int, reason: str) -> None:
        """Send a close frame, and wait for the answer for a limited time."""

    def abort(self) -> None:
        """Close the connection immediately."""


class Dashboard:
    """One connected client. It is the ``ConnectedClient`` of ``Clients``, and the ``GroupClient`` of its group."""

    def __init__(self, services: DaemonServices, socket: Socket, peer: str, options: ConnectionOptions) -> None:
        """
        :param peer: the address of the client, for log lines and ``/api/stats``.
        """
        self._services = services
        self._socket = socket
        self._peer = peer
        self._position = options.position
        self._starts_paused = options.paused
        self._session = Session(
            log=services.log,
            frames=services.frames,
            slots=services.read_slots,
            encoder=options.encoder,
            live=options.create_cursor(services),
            updates=services.updates.for_client(
                options.encoder, findings=options.findings, incidents=options.incidents
            ),
        )
        self._reads = ClientReads(
            session=self._session,
            log=services.log,
            past_states=services.past_states,
            read_scheduler=services.read_scheduler,
            on_read=self._continue_alone,
            on_failed=self._on_read_failed,
        )
        self._is_full = False
        self._scheduled_call: IDelayedCall | None = None

        # The start. Early messages are few, because reading stops while the client waits for the log.
        self._has_started = False
        self._is_waiting_for_log = False
        self._start_deadline_s = 0.0
        self._start_turn: Deferred[None] | None = None
        self._early_messages: list[tuple[bytes, bool]] = []

        # Liveness.
        now_s = services.monotonic()
        self._last_received_s = now_s
        self._last_progress_s = now_s
        self._last_ping_s = now_s
        self._acknowledged_bytes: int | None = None

        # The end: the rest of the stream is sent, then a close frame, and then the connection ends.
        self._is_finishing = False
        self._is_closing = False
        self._disconnected: Deferred[None] = Deferred()

    # The start.

    def start(self) -> None:
        """Send ``connected`` and start the live stream.

        If the client's position is ahead of this log, because another daemon has issued it, first wait until the log
        reaches it, for at most ``peer_lag_s``.
        """
        self._services.clients.add_client(self)
        self._start_deadline_s = self._services.monotonic() + self._services.log.peer_lag_s
        self._start_when_log_is_ready()

    def _start_when_log_is_ready(self) -> None:
        self._scheduled_call = None
        services = self._services
        is_ahead = self._position is not None and is_after_head(services.log, self._position)
        if is_ahead and services.monotonic() < self._start_deadline_s:
            if not self._is_waiting_for_log:
                self._is_waiting_for_log = True
                self._socket.set_reading(is_reading=False)
            self._scheduled_call = services.reactor.callLater(START_RETRY_S, self._start_when_log_is_ready)
            return
        self._start_session()
        if self._is_waiting_for_log and not self._is_full:
            self._socket.set_reading(is_reading=True)
        early_messages = self._early_messages
        self._early_messages = []
        for payload, is_binary in early_messages:
            self.on_message(payload, is_binary)

    def _start_session(self) -> None:
        services = self._services
        self._has_started = True
        greeting = Connected(
            version=__version__,
            oldest_timestamp_ms=services.log.oldest_event_ms,
            newest_timestamp_ms=services.log.newest_event_ms,
            server_time_ms=services.wall_ms(),
            coalesce_ms=services.coalesce_ms,
            file=services.file,
        )
        self._session.start_stream(greeting, self._position, services.monotonic() * 1000, is_paused=self._starts_paused)
        if services.read_scheduler.is_overloaded():
            self._wait_for_start_turn()
        else:
            self._send_frames()

    def _wait_for_start_turn(self) -> None:
        """Send only ``connected`` for now. If a thousand clients started their states at once, none would finish."""
        greeting = self._session.pull(self._services.monotonic() * 1000)
        assert greeting is not None  # noqa: S101
        self._socket.send(greeting)
        self._services.clients.stop_waking(self)
        self._start_turn = self._services.read_scheduler.schedule_read(Urgency.START)
        self._start_turn.addCallbacks(self._on_start_turn, lambda failure: failure.trap(CancelledError))

    def _on_start_turn(self, _: None) -> None:
        self._start_turn = None
        self._continue_alone()

    def _cancel_start_turn(self) -> None:
        turn = self._start_turn
        self._start_turn = None
        if turn is not None:
            turn.cancel()

    # Called by the socket.

    def on_message(self, payload: bytes, is_binary: bool) -> None:
        """Process a message of the client."""
        self.record_activity()
        if not self._has_started:
            self._early_messages.append((payload, is_binary))
        elif not self._is_closing:
            self.leave_group()
            self._session.receive(payload, is_binary, self._services.wall_ms())
            self._send_frames()

    def record_activity(self) -> None:
        """Record that the client is alive."""
        self._last_received_s = self._services.monotonic()

    def on_socket_full(self) -> None:
        """The socket is full."""
        if not self._is_full:
            self.leave_group()
            self._is_full = True
            self._last_progress_s = self._services.monotonic()
            self._socket.set_reading(is_reading=False)

    def on_socket_drained(self) -> None:
        """The socket accepts data again."""
        if self._is_full:
            self._is_full = False
            self._last_progress_s = self._services.monotonic()
            self._socket.set_reading(is_reading=True)
            self._send_frames()

    def on_close_sent(self) -> None:
        """A close frame was sent. Nothing may follow it."""
        self._is_closing = True
        self._cancel_scheduled_call()
        self._cancel_start_turn()
        self._reads.cancel()
        self.leave_group()

    def on_disconnected(self, code: int, reason: str) -> None:
        """The connection has ended."""
        self.on_close_sent()
        self._services.clients.remove_client(self, code)
        self._session.close()
        _logger.info(
            "{peer} disconnected after {batches} batches of {encoding}, close code {code} {reason}",
            peer=self._peer,
            batches=self._session.sent.batches,
            encoding=self.encoding,
            code=code,
            reason=reason,
        )
        self._disconnected.callback(None)

    # From the session to the socket.

    def _send_frames(self) -> None:
        """Send the available frames until the socket is full, then schedule the next call."""
        if self._is_closing or not self._has_started:
            return
        # A client that still waits for its turn gets here if it has sent a message, or the daemon is shutting down.
        self._cancel_start_turn()
        session = self._session
        monotonic_ms = self._services.monotonic() * 1000
        sent_bytes = 0
        while sent_bytes < MAX_BYTES_PER_ITERATION and not self._is_full:
            try:
                frame = session.pull(monotonic_ms)
            except Exception as error:
                # The cursor may have moved, so the client would miss events without a gap.
                self.on_send_failed(error)
                return
            if frame is None:
                break
            sent_bytes += len(frame.payload)
            self._socket.send(frame)
        if not self._is_full:
            self._schedule_next_call(session.due_in_ms(monotonic_ms))

    def _schedule_next_call(self, due_ms: float | None) -> None:
        """Arrange what continues the stream: a timer, a read, a group, or else the next wake by ``Clients``.

        :param due_ms: when the session has its next frame; ``None``: not by waiting alone.
        """
        self._cancel_scheduled_call()
        clients = self._services.clients
        is_reading = self._reads.start()
        if due_ms is not None:
            self._scheduled_call = self._services.reactor.callLater(due_ms / 1000, self._run_scheduled_call)
        elif is_reading:
            # Waking a thousand blocked clients would leave no time for their reads.
            if self._session.is_blocked:
                clients.stop_waking(self, until_update=self._session.has_updates)
        elif self._is_finishing:
            self._close(GOING_AWAY, "the daemon is shutting down")
        else:
            has_joined = self._session.join_group(clients.client_groups, self._socket.send, self)
            if has_joined:
                clients.stop_waking(self, until_update=self._session.has_updates)

    def _run_scheduled_call(self) -> None:
        self._scheduled_call = None
        self._send_frames()

    def _cancel_scheduled_call(self) -> None:
        if self._scheduled_call is not None:
            self._scheduled_call.cancel()
            self._scheduled_call = None

    def _continue_alone(self) -> None:
        """Continue after a wait, in which the client was not woken. It may also have joined a group meanwhile."""
        self.leave_group()
        self._send_frames()

    def _on_read_failed(self, failure: Failure) -> None:
        _logger.failure("cannot read the log for {peer}", failure, peer=self._peer)
        self._close(INTERNAL_ERROR, "the daemon cannot read the log")

    # Called by its group.

    def on_group_dissolved(self) -> None:
        self.leave_group()
        self._schedule_next_call(0)

    def on_send_failed(self, error: Exception) -> None:
        _logger.failure("cannot send to {peer}, closing the connection", Failure(error), peer=self._peer)
        self.abort()

    # Called by ``Clients``.

    @property
    def encoding(self) -> str:
        return self._session.encoding

    def lag_ms(self) -> int:
        return self._session.lag_ms()

    def add_traffic_to(self, traffic: Traffic) -> None:
        self._session.add_traffic_to(traffic)

    def stats_fields(self) -> dict[str, Any]:
        return {"peer": self._peer, **self._session.stats_fields()}

    def wake(self) -> None:
        self._send_frames()

    def leave_group(self) -> None:
        self._session.leave_group()
        self._services.clients.resume_waking(self)

    def check_liveness(self, now_s: float) -> None:
        # Nothing is read while the socket is full, so a pong could not arrive.
        if self._is_full:
            self._check_progress(now_s)
            return
        silent_s = now_s - max(self._last_received_s, self._last_progress_s)
        if silent_s > INACTIVITY_TIMEOUT_S:
            self._close(TOO_SLOW, f"sent nothing for {INACTIVITY_TIMEOUT_S:g} s, not even a pong")
        elif now_s - self._last_ping_s >= PING_AFTER_S and not self._is_closing:
            self._last_ping_s = now_s
            self._socket.ping()

    def _check_progress(self, now_s: float) -> None:
        """Disconnect the client if it has taken nothing from its full socket for too long."""
        acknowledged = self._socket.acknowledged_bytes()
        if acknowledged != self._acknowledged_bytes:
            self._acknowledged_bytes = acknowledged
            self._last_progress_s = now_s
        if now_s - self._last_progress_s > INACTIVITY_TIMEOUT_S:
            self._close(TOO_SLOW, f"read nothing for {INACTIVITY_TIMEOUT_S:g} s")

    def drain_and_close(self) -> Deferred[None]:
        # It has received nothing, so it can resume with its position.
        if not self._has_started:
            self._close(GOING_AWAY, "the daemon is shutting down")
            return self._disconnected
        self._is_finishing = True
        self.leave_group()
        self._session.finish()
        self._send_frames()
        return self._disconnected

    def abort(self) -> None:
        self.on_close_sent()
        self._socket.abort()

    def _close(self, code: int, reason: str) -> None:
        if not self._is_closing:
            self.on_close_sent()
            # Otherwise the answer to the close frame would not be read.
            self._socket.set_reading(is_reading=True)
            self._socket.close(code, reason)
