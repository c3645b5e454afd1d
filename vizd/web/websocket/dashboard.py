"""One WebSocket client: sends the frames of its session to its socket, and disconnects it if it does not respond.

The ``Session`` decides what the client receives, but has no clock and no socket. ``Dashboard`` pulls its frames until
there are no more or the socket is full. Then it waits for one of these:

- The socket drains. Until then no frames are created, and nothing is read from the client.
- A timer, if the session knows when its next frame is due.
- A read, if the session needs an excerpt of the log or a state.
- The next window. If other clients receive the same frames, it joins their group, which sends to its socket directly.
  Otherwise ``ClientWaker`` wakes it.
"""

from collections.abc import Callable
from enum import Enum, auto
from typing import NamedTuple, Protocol, cast

from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.internet.interfaces import IDelayedCall
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from vizd import __version__
from vizd.messages.daemon import StatsClient
from vizd.messages.websocket import Connected
from vizd.stream.frames import Frame
from vizd.stream.groups import MAX_BYTES_PER_ITERATION
from vizd.stream.position import is_after_head
from vizd.stream.requests import KEYS_BY_TYPE, InvalidMessage
from vizd.stream.session import Session
from vizd.stream.traffic import Traffic
from vizd.util.debug_lines import DEBUG_FILTER
from vizd.util.name_hints import name_hint
from vizd.web.log_text import logged_names, without_quoted
from vizd.web.scheduling import Urgency
from vizd.web.stream_parts import StreamParts
from vizd.web.tcp_progress import INACTIVITY_TIMEOUT_S
from vizd.web.websocket.liveness import Liveness
from vizd.web.websocket.options import ConnectionOptions
from vizd.web.websocket.reads import ClientReads

__all__ = ["Dashboard", "Socket"]

_logger = Logger("vizd.dashboard", observer=DEBUG_FILTER)

START_RETRY_S = 0.02
"""How often a client that waits for the log checks it. Its stream starts up to this much later than it could."""
FIRST_MESSAGE_WAIT_S = 0.1
"""How long the first state waits for a filter: longer than most round trips, and too short for a user to notice."""

# Close codes.
GOING_AWAY = 1001
INTERNAL_ERROR = 1011
TRY_AGAIN_LATER = 1013
TOO_SLOW = 4008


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


class _Message(NamedTuple):
    payload: bytes
    is_binary: bool


class _Stage(Enum):
    """The stages of a connection, in their order. Most connections skip the first and the third."""

    WAITING_FOR_LOG = auto()
    """The log has not reached the position of the client. The session has not started, and nothing is read."""
    STREAMING = auto()
    """The frames of the session are sent."""
    FINISHING = auto()
    """The daemon is shutting down. The rest of the stream is sent, and then a close frame."""
    CLOSING = auto()
    """No more frames are sent, and messages of the client are ignored."""


_SENDING_STAGES = (_Stage.STREAMING, _Stage.FINISHING)


async def _wait_for_log(parts: StreamParts, position: str) -> None:
    """Wait until the log has reached ``position``, for at most the log's ``peer_lag_s``."""
    deadline_s = parts.monotonic() + parts.log.peer_lag_s
    while is_after_head(parts.log, position) and parts.monotonic() < deadline_s:
        await deferLater(parts.reactor, START_RETRY_S)


class Dashboard:
    """One connected client. It is the ``ConnectedClient`` of ``Clients``, and the ``GroupClient`` of its group."""

    def __init__(self, parts: StreamParts, socket: Socket, peer: str, options: ConnectionOptions) -> None:
        """
        :param peer: the address of the client, for log lines and ``/api/stats``.
        """
        self._parts = parts
        self._socket = socket
        self._peer = peer
        self._requested_position = options.position
        self._starts_paused = options.paused
        self._first_filter = options.filter
        self._may_send_filter = options.may_send_filter
        # The socket would blame the client for a connection that ``abort`` has ended.
        self._abort_reason: str | None = None
        self._session = Session(
            log=parts.log,
            frames=parts.frames,
            history_refusal=parts.read_slots.refusal,
            must_wait=parts.open_ranges.must_wait,
            find_pending=parts.open_ranges.pending_from_ms,
            find_missing=parts.missing_fields,
            on_unknown_keys=self._log_unknown_keys,
            reports_stalls=not options.provisional,
            encoder=options.encoder,
            live=options.create_cursor(parts),
            updates=parts.updates.for_client(options.encoder, findings=options.findings, incidents=options.incidents),
        )
        self._reads = ClientReads(
            session=self._session,
            log=parts.log,
            past_states=parts.past_states,
            open_ranges=parts.open_ranges,
            read_scheduler=parts.read_scheduler,
            read_slots=parts.read_slots,
            on_read=self._continue_alone,
            on_failed=self._on_read_failed,
        )
        self._liveness = Liveness(parts.monotonic())
        self._stage = _Stage.STREAMING
        self._is_full = False
        # The next call of ``_send_frames``.
        self._timer: IDelayedCall | None = None
        # A new client may have to wait for the log, and then for its first message and its turn.
        self._start_wait: Deferred[None] | None = None
        # What it has sent while it waits for the log. These are few, because reading stops during the wait.
        self._early_messages: list[_Message] = []
        self._disconnected: Deferred[None] = Deferred()

    # The start.

    def start(self) -> None:
        """Send ``connected`` and start the live stream.

        A client that comes from another daemon can have a position that this log has not reached yet. It first waits
        for the log, for at most the log's ``peer_lag_s``.
        """
        _logger.info(
            "{peer} connected with {encoding}, filter {filter}",
            peer=self._peer,
            encoding=self.encoding,
            filter=self._first_filter.stats_fields() or "none",
        )
        self._parts.clients.add_client(self)
        log = self._parts.log
        position = self._requested_position
        if position is not None and log.peer_lag_s > 0 and is_after_head(log, position):
            self._stage = _Stage.WAITING_FOR_LOG
            self._socket.set_reading(is_reading=False)
            log_wait = ensureDeferred(_wait_for_log(self._parts, position))
            self._continue_after(log_wait, lambda: self._start_after_log_wait(position))
        else:
            self._start_session()

    def _start_after_log_wait(self, position: str) -> None:
        log = self._parts.log
        if log.is_lagging and is_after_head(log, position):
            # The position may be valid. A stream from the head would then repeat events.
            self._close(TRY_AGAIN_LATER, "the daemon has not read the shared log up to this position yet")
            return
        self._stage = _Stage.STREAMING
        self._start_session()
        if not self._is_full:
            self._socket.set_reading(is_reading=True)
        for message in self._early_messages:
            self.on_message(message.payload, message.is_binary)
        self._early_messages.clear()

    def _start_session(self) -> None:
        parts = self._parts
        greeting = Connected(
            version=__version__,
            oldest_timestamp_ms=parts.log.oldest_event_ms,
            newest_timestamp_ms=parts.log.newest_event_ms,
            server_time_ms=parts.wall_ms(),
            coalesce_ms=parts.coalesce_ms,
            file=parts.file,
        )
        monotonic_ms = parts.monotonic() * 1000
        self._session.start_stream(greeting, self._requested_position, monotonic_ms, is_paused=self._starts_paused)
        if self._may_send_filter or parts.read_scheduler.is_overloaded():
            self._hold_back_stream()
        else:
            self._send_frames()

    def _hold_back_stream(self) -> None:
        """Send only ``connected`` for now. The stream keeps its position, and a message of the client ends the wait."""
        greeting = self._session.pull(self._parts.monotonic() * 1000)
        assert greeting is not None  # noqa: S101 -- ``start_stream`` has just queued it
        self._socket.send(greeting)
        self._parts.clients.waker.stop_waking(self)
        self._continue_after(ensureDeferred(self._wait_before_stream()), self._continue_alone)

    async def _wait_before_stream(self) -> None:
        if self._may_send_filter:
            await deferLater(self._parts.reactor, FIRST_MESSAGE_WAIT_S)
        # If a thousand clients started their states at once, none would finish.
        if self._parts.read_scheduler.is_overloaded():
            await self._parts.read_scheduler.schedule_read(Urgency.START)

    def _continue_after(self, wait: Deferred[None], next_step: Callable[[], None]) -> None:
        """Call ``next_step`` when ``wait`` fires, unless ``_cancel_start_wait`` is called before."""
        self._start_wait = wait
        wait.addCallback(lambda _: next_step()).addErrback(self._on_start_failed)

    def _on_start_failed(self, failure: Failure) -> None:
        if not failure.check(CancelledError):
            _logger.failure("cannot start the stream of {peer}, closing the connection", failure, peer=self._peer)
            self.abort()

    def _cancel_start_wait(self) -> None:
        wait = self._start_wait
        if wait is not None:
            self._start_wait = None
            # This does nothing if it has fired.
            wait.cancel()

    # Called by the socket.

    def on_message(self, payload: bytes, is_binary: bool) -> None:
        """Process a message of the client."""
        self.record_activity()
        if self._stage is _Stage.WAITING_FOR_LOG:
            self._early_messages.append(_Message(payload, is_binary))
        elif self._stage in _SENDING_STAGES:
            self.leave_group()
            outcome = self._session.receive(payload, is_binary, self._parts.wall_ms())
            if isinstance(outcome, InvalidMessage):
                why = without_quoted(str(outcome))
                _logger.debug("{peer} sent a message that is refused: {why}", peer=self._peer, why=why)
            else:
                _logger.debug("{peer} sent {request}: accepted", peer=self._peer, request=outcome)
            self._send_frames()

    def _log_unknown_keys(self, message_type: str, keys: list[str]) -> None:
        """Log them, because nothing that the client receives shows that they are ignored."""
        known_keys = KEYS_BY_TYPE[message_type]
        for key in logged_names(keys):
            _logger.warn(
                "the message {about} ignores the key {key!r} of {peer}: {hint}",
                # The log limits its lines for each ``about``, so frequent pings can't hide a wrong filter.
                about=message_type,
                key=key,
                peer=self._peer,
                hint=name_hint(key, known_keys) if known_keys else "it has no key but type",
            )

    def record_activity(self) -> None:
        """Record that the client is alive."""
        self._liveness.record_received(self._parts.monotonic())

    def on_socket_full(self) -> None:
        """Stop sending, and stop reading, because each message of the client could add a reply."""
        if not self._is_full:
            self.leave_group()
            self._is_full = True
            self._liveness.record_progress(self._parts.monotonic())
            self._socket.set_reading(is_reading=False)

    def on_socket_drained(self) -> None:
        """Send and read again."""
        if self._is_full:
            self._is_full = False
            self._liveness.record_progress(self._parts.monotonic())
            self._socket.set_reading(is_reading=True)
            self._send_frames()

    def on_close_sent(self) -> None:
        """Stop sending, because nothing may follow a close frame."""
        self._stop_sending()

    def on_disconnected(self, code: int, reason: str) -> None:
        """Release the client and its session, and log the close code."""
        self._stop_sending()
        self._parts.clients.remove_client(self, code)
        self._session.close()
        _logger.info(
            "{peer} disconnected after {batches} batches of {encoding}, close code {code} {reason}",
            peer=self._peer,
            batches=self._session.sent.batches,
            encoding=self.encoding,
            code=code,
            reason=self._abort_reason or reason,
        )
        self._disconnected.callback(None)

    # From the session to the socket.

    def _send_frames(self) -> None:
        """Send the available frames until the socket is full, or this client has had its share of the iteration."""
        if self._stage not in _SENDING_STAGES:
            return
        # A client whose stream is held back gets here if it has sent a message, or the daemon is shutting down.
        self._cancel_start_wait()
        session = self._session
        monotonic_ms = self._parts.monotonic() * 1000
        sent_bytes = 0
        while sent_bytes < MAX_BYTES_PER_ITERATION and not self._is_full:
            try:
                frame = session.pull(monotonic_ms)
            except Exception as error:
                # The session may have skipped events. If the stream went on, the client would never learn of that.
                self.on_send_failed(error)
                return
            if frame is None:
                break
            if frame.gap is not None:
                _logger.debug("{peer} is sent {gap}", peer=self._peer, gap=frame.gap)
            sent_bytes += len(frame.payload)
            self._socket.send(frame)
        if not self._is_full:
            self._wait_for_frames(session.due_in_ms(monotonic_ms))

    def _wait_for_frames(self, due_in_ms: float | None) -> None:
        """Arrange what continues the stream: a timer, a read, a group, or else the next wake by ``ClientWaker``.

        :param due_in_ms: the time until the session has its next frame; ``None``: time alone brings none.
        """
        self._cancel_timer()
        waker = self._parts.clients.waker
        has_pending_read = self._reads.start()
        if due_in_ms is not None:
            self._timer = self._parts.reactor.callLater(due_in_ms / 1000, self._on_timer)
        elif has_pending_read:
            # Waking a thousand blocked clients would leave no time for their reads.
            if self._session.is_blocked:
                waker.stop_waking(self, until_update=self._session.has_updates)
        elif self._stage is _Stage.FINISHING:
            # The rest of the stream has been sent.
            self._close(GOING_AWAY, "the daemon is shutting down")
        else:
            has_joined = self._session.join_group(waker.groups, self._socket.send, self)
            if has_joined:
                waker.stop_waking(self, until_update=self._session.has_updates)

    def _on_timer(self) -> None:
        self._timer = None
        self._send_frames()

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _continue_alone(self) -> None:
        """Send again after a read or the start turn. The client must be out of its group to pull frames."""
        self.leave_group()
        self._send_frames()

    def _on_read_failed(self, failure: Failure) -> None:
        _logger.failure("cannot read the log for {peer}", failure, peer=self._peer)
        self._close(INTERNAL_ERROR, "the daemon cannot read the log")

    # Called by its group. ``GroupClient`` describes these methods.

    def on_group_dissolved(self) -> None:
        self.leave_group()
        self._wait_for_frames(due_in_ms=0)

    def on_send_failed(self, error: Exception) -> None:
        _logger.failure("cannot send to {peer}, closing the connection", Failure(error), peer=self._peer)
        self.abort()

    # Called by ``Clients`` and its waker. ``ConnectedClient`` describes these methods.

    @property
    def encoding(self) -> str:
        return self._session.encoding

    def lag_ms(self) -> int:
        return self._session.lag_ms()

    def add_traffic_to(self, traffic: Traffic) -> None:
        self._session.add_traffic_to(traffic)

    def stats_fields(self) -> StatsClient:
        return cast(StatsClient, {"peer": self._peer, **self._session.stats_fields()})

    def wake(self) -> None:
        self._send_frames()

    def leave_group(self) -> None:
        self._session.leave_group()
        self._parts.clients.waker.resume_waking(self)

    def check_liveness(self, now_s: float) -> None:
        liveness = self._liveness
        if self._stage is _Stage.CLOSING:
            # Autobahn has a timeout only if the daemon has closed first. Otherwise it waits until all data is sent.
            if self._is_stuck(now_s):
                self._abort_reason = f"read nothing for {INACTIVITY_TIMEOUT_S:g} s during the close"
                self._socket.abort()
        elif self._is_full:
            # Nothing is read while the socket is full, so a pong could not arrive.
            if self._is_stuck(now_s):
                self._close(TOO_SLOW, f"read nothing for {INACTIVITY_TIMEOUT_S:g} s")
        elif liveness.is_silent(now_s):
            self._close(TOO_SLOW, f"sent nothing for {INACTIVITY_TIMEOUT_S:g} s, not even a pong")
        elif liveness.is_ping_due(now_s):
            liveness.record_ping(now_s)
            self._socket.ping()

    def _is_stuck(self, now_s: float) -> bool:
        self._liveness.record_acknowledged(self._socket.acknowledged_bytes(), now_s)
        return self._liveness.is_stuck(now_s)

    def drain_and_close(self) -> Deferred[None]:
        # A client that still waits for the log has received nothing, so it can resume elsewhere with its position.
        if self._stage is _Stage.WAITING_FOR_LOG:
            self._close(GOING_AWAY, "the daemon is shutting down")
        elif self._stage is _Stage.STREAMING:
            self._stage = _Stage.FINISHING
            self.leave_group()
            self._session.finish()
            self._send_frames()
        return self._disconnected

    def abort(self) -> None:
        if self._stage is not _Stage.CLOSING:
            is_draining = not self._parts.clients.is_accepting
            self._abort_reason = "too slow for the daemon's shutdown" if is_draining else "an error in the daemon"
        self._stop_sending()
        self._socket.abort()

    # The end.

    def _stop_sending(self) -> None:
        """Cancel all that could send a frame."""
        if self._stage is not _Stage.CLOSING:
            # The close has its own timeout, also if the client was already stuck.
            self._liveness.record_progress(self._parts.monotonic())
        self._stage = _Stage.CLOSING
        self._cancel_timer()
        self._cancel_start_wait()
        self._reads.cancel()
        self.leave_group()

    def _close(self, code: int, reason: str) -> None:
        if self._stage is not _Stage.CLOSING:
            self._stop_sending()
            # Otherwise the answer to the close frame would not be read.
            self._socket.set_reading(is_reading=True)
            self._socket.close(code, reason)
