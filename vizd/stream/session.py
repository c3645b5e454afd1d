"""The subscription of one client: what it receives, and when. It is a state machine without a socket.

    receive(message) ─▶ ┌─────────┐ ─▶ pull() -> frame, or ``None``
                        │ Session │
    head of the log  ─▶ └─────────┘ ◀─ complete_request(): the excerpts of the log that its cursors have requested

A session has no queue of events. What the client has not read stays in the log, and ``pull`` is called only while the
socket accepts a frame. Replies to messages of the client are queued. Their number is bounded, because the owner of the
session does not read from the client while its socket is full.

The client first receives ``connected``, then batches. Meanwhile it may send ``filter``, ``pause``, ``resume``,
``history``, ``history_cancel`` and ``ping``. An invalid message is answered with ``error`` and has no other effect.
"""

from collections import deque
from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from vizd.eventlog.interfaces import NEVER_STALLING, ILog, as_stalling
from vizd.eventlog.window import Excerpt
from vizd.messages.websocket import Connected, Error, FromDaemon, LogStall, Pong
from vizd.state.newest.view import View
from vizd.stream.encoding import IEncoder
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache, make_message
from vizd.stream.groups import ClientGroups, GroupClient, GroupMembership
from vizd.stream.history import ExcerptRequest, FindMissing, HistoryCursor, RangeWait, ReadRequest
from vizd.stream.interfaces import ICursor
from vizd.stream.requests import (
    ClientMessage,
    FilterMessage,
    HistoryCancelMessage,
    HistoryMessage,
    InvalidMessage,
    PauseMessage,
    PingMessage,
    ResumeMessage,
    parse_message,
)
from vizd.stream.snapshot import ScanStep, StateRequest, ViewRequest
from vizd.stream.traffic import SentCounts, Traffic
from vizd.stream.updates import ClientUpdates

__all__ = ["Cursor", "Session"]

Cursor = ICursor | HistoryCursor


class Session:
    """The session of one client. ``monotonic_ms`` is always the time by a monotonic clock."""

    def __init__(
        self,
        log: ILog,
        frames: FrameCache,
        encoder: IEncoder,
        live: ICursor,
        updates: ClientUpdates | None = None,
        history_refusal: Callable[[], str | None] = lambda: None,
        must_wait: Callable[[int], bool] = lambda _: False,
        find_pending: Callable[[int], int | None] = lambda _: None,
        find_missing: FindMissing = lambda *_: {},
        on_unknown_keys: Callable[[str, list[str]], None] = lambda *_: None,
        *,
        reports_stalls: bool = False,
    ) -> None:
        """
        :param live: the cursor of the live stream.
        :param updates: ``None``: the client has requested neither findings nor incidents.
        :param history_refusal: returns why the daemon accepts no history now; ``None``: it accepts one.
        :param must_wait: is called with the end of a history; returns whether that has to wait for its newest windows.
        :param find_pending: as for ``HistoryCursor``.
        :param on_unknown_keys: as for ``parse_message``.
        :param reports_stalls: send ``log_stall`` when a stall of the log begins and ends.
        """
        self._updates = updates
        self._log = log
        self._frames = frames
        self._history_refusal = history_refusal
        self._must_wait = must_wait
        self._find_pending = find_pending
        self._find_missing = find_missing
        self._on_unknown_keys = on_unknown_keys
        self._encoder = encoder
        self._live = live
        self._stalling = as_stalling(log) if reports_stalls else NEVER_STALLING
        self._is_stall_reported = False
        self._history: HistoryCursor | None = None
        self._replies: deque[Frame] = deque()
        self._sent = SentCounts()
        self._membership: GroupMembership | None = None

    def start_stream(
        self, greeting: Connected, position: str | None, monotonic_ms: float, *, is_paused: bool = False
    ) -> None:
        """Send ``greeting`` with the position, and start the live stream.

        :param position: the position that the client has sent, to continue after it.
        :param is_paused: start as after a ``pause``.
        """
        start = self._live.start_at(position, monotonic_ms)
        self.send_message(replace(greeting, position=start.position_text))
        if start.gap:
            self._replies.append(start.gap)
        if is_paused:
            self._live.pause()

    def send_message(self, message: FromDaemon) -> None:
        """Queue a message that is not a batch, for ``pull``."""
        self._replies.append(make_message(message, self._encoder))

    def send_error(self, code: str, text: str) -> None:
        """Queue an ``error``, with a code for programs and a text for people."""
        self.send_message(Error(message=text, code=code))

    def receive(self, payload: bytes, is_binary: bool, wall_ms: int) -> ClientMessage | InvalidMessage:
        """Process a message of the client. Return it, or the error with which it is answered.

        :param wall_ms: milliseconds since the Unix epoch, for a ``pong`` or a history.
        """
        try:
            message = parse_message(payload, is_binary, self._on_unknown_keys)
            self._process_message(message, wall_ms)
        except InvalidMessage as why:
            self.send_error(why.code, str(why))
            return why
        return message

    def _process_message(self, message: ClientMessage, wall_ms: int) -> None:
        match message:
            case PingMessage():
                self.send_message(Pong(timestamp_ms=wall_ms))
            case FilterMessage():
                self._set_filter(message)
            case PauseMessage():
                self._live.pause()
            case ResumeMessage(catch_up):
                gap = self._live.resume(catch_up=bool(catch_up))
                if gap:
                    self._replies.append(gap)
            case HistoryMessage():
                self._start_history(message, wall_ms)
            case HistoryCancelMessage():
                self.cancel_history()

    def _set_filter(self, message: FilterMessage) -> None:
        try:
            event_filter = Filter.of(types=message.types or (), nodes=message.nodes or (), shards=message.shards or ())
        except ValueError as why:
            raise InvalidMessage("invalid", f"filter: {why}") from None
        # Setting a filter restarts a state that is being sent, so a message that changes nothing is ignored.
        if message.state or event_filter != self._live.filter:
            self._live.set_filter(event_filter, with_state=bool(message.state))

    def _start_history(self, message: HistoryMessage, wall_ms: int) -> None:
        # A client has one history at a time.
        self.cancel_history()
        refusal = self._history_refusal()
        if refusal is not None:
            raise InvalidMessage("busy", f"history: {refusal}")
        state_request = self._live.explicit_state_request if message.state else StateRequest.NONE
        self._history = HistoryCursor(
            log=self._log,
            frames=self._frames,
            event_filter=self._live.filter,
            encoder=self._encoder,
            from_ms=int(message.from_ms),
            to_ms=int(message.to_ms),
            speed=message.speed,
            state_request=state_request,
            wall_ms=wall_ms,
            must_wait=self._must_wait(int(message.to_ms)),
            find_pending=self._find_pending,
            find_missing=self._find_missing,
        )

    def cancel_history(self) -> None:
        """Cancel the history, if there is one, and send its ``history_end``."""
        if self._history:
            self._replies.append(self._history.end(cancelled=True))
            self._history = None

    def finish(self) -> None:
        """Send the rest of the live stream immediately, and cancel the history: the daemon is shutting down."""
        # A history with a ``speed`` could take longer than the shutdown.
        self.cancel_history()
        self._live.send_immediately()

    def close(self) -> None:
        """Release everything: the client has disconnected."""
        self.cancel_history()
        self._live.close()
        self._replies.clear()

    def pull(self, monotonic_ms: float) -> Frame | None:
        """Return the next frame to send: replies first, then updates, the live stream, the history.

        ``None``: there is none now. ``due_in_ms`` says when to ask again, and ``cursors`` may need a read first.
        """
        frame = None
        if not self._replies:
            self._report_stall()
        if self._replies:
            frame = self._replies.popleft()
        if frame is None and self._updates:
            frame = self._updates.pull()
        if frame is None:
            frame = self._live.pull(monotonic_ms)
        if frame is None and self._history:
            frame = self._history.pull(monotonic_ms)
            if self._history.ended:
                self._history = None
        if frame is not None:
            self._sent.add_frame(frame)
        return frame

    def _report_stall(self) -> None:
        """Queue a message if a stall has begun or ended since the last one."""
        stall = self._stalling.stall
        is_stalled = stall is not None
        if is_stalled != self._is_stall_reported:
            self._is_stall_reported = is_stalled
            self.send_message(LogStall(open=is_stalled, reason=stall.reason if stall else None))

    def join_group(self, groups: ClientGroups, send: Callable[[Frame], None], client: GroupClient) -> bool:
        """Join a group of equal clients if the client needs no messages of its own; return whether it has joined.

        The group then calls ``send`` with each frame. Call ``leave_group`` before the next ``receive``, ``pull`` or
        ``close``. A group sends no updates, so a client that ``has_updates`` must also leave it when there is one.
        """
        if self._replies or self._history:
            return False
        reader = self._live.shared_reader()
        if reader is None:
            return False
        self._membership = groups.join_group(reader, self._sent, send, client)
        return self._membership is not None

    def leave_group(self) -> None:
        """Leave the group, so that ``pull`` has frames again."""
        if self._membership:
            self._membership.leave_group()
            self._membership = None

    def due_in_ms(self, monotonic_ms: float) -> float | None:
        """Return in how many milliseconds ``pull`` may have a frame; 0: now.

        ``None``: not before a message of the client, an append to the log, or a call of ``complete_request``.
        """
        if self._replies or (self._updates and self._updates.is_due()):
            return 0
        delays_ms = [cursor.due_in_ms(monotonic_ms) for cursor in self.cursors]
        return min((delay_ms for delay_ms in delays_ms if delay_ms is not None), default=None)

    @property
    def is_blocked(self) -> bool:
        """Whether the live stream waits for ``complete_request``, so that new windows need not wake the client."""
        return not self._history and self._live.is_blocked()

    @property
    def has_updates(self) -> bool:
        """Whether the client has requested findings or incidents."""
        return self._updates is not None

    @property
    def cursors(self) -> tuple[Cursor, ...]:
        """The live stream, and the history if there is one. Their ``next_request`` returns what they need."""
        if self._history:
            return self._live, self._history
        return (self._live,)

    def use_cached_excerpt(self, request: ReadRequest) -> bool:
        """Serve a request of the live stream with another client's excerpt; return whether there was one."""
        if not isinstance(request, ExcerptRequest) or self._live.next_request() != request:
            return False
        return self._live.use_cached_excerpt()

    def complete_request(self, request: ReadRequest, result: Excerpt | View | None) -> None:
        """Pass on what a cursor has requested. It is ignored if no cursor needs it any more.

        :param result: an excerpt; a view, or ``None`` if it is no longer available; ``None`` for the other requests.
        """
        cursor = self._cursor_with_request(request)
        if cursor is None:
            return
        match request, result:
            case ExcerptRequest(), Excerpt():
                cursor.add_excerpt(result)
            case ViewRequest(), View():
                request.snapshot.set_view(result)
            case ViewRequest(), _:
                gap = cursor.skip_state()
                if gap:
                    self._replies.append(gap)
            case ScanStep(), _:
                request.scanner.scan_entries()
            case RangeWait(), _ if self._history:
                self._history.start()

    def _cursor_with_request(self, request: ReadRequest) -> Cursor | None:
        for cursor in self.cursors:
            if cursor.next_request() == request:
                return cursor
        return None

    # Statistics.

    @property
    def sent(self) -> SentCounts:
        """What the client was sent so far."""
        self._update_from_group()
        return self._sent

    def _update_from_group(self) -> None:
        """Bring the position and the counts up to date. They stand still while the client is in a group."""
        if self._membership:
            self._membership.update_client()

    @property
    def encoding(self) -> str:
        """The name of its encoding."""
        return self._encoder.name

    def stats_fields(self) -> dict[str, Any]:
        """Return the fields for ``/api/stats``."""
        self._update_from_group()
        sent = self._sent
        return {
            "encoding": self._encoder.name,
            "filter": self._live.filter.stats_fields(),
            "paused": self._live.is_paused,
            "lag_windows": self._live.lag_windows(),
            "lag_ms": self._live.lag_ms(),
            "gaps": dict(self._live.gaps),
            **self._live.stats_fields(),
            "batches_sent": sent.batches,
            "events_sent": sent.events,
            "bytes_sent": sent.size_bytes,
        }

    def lag_ms(self) -> int:
        """Return how far the live stream is behind the head, by the times of the windows; 0 at the head.

        A client that has paused is not slow, so its lag is 0 here. ``stats_fields`` says how far it is behind.
        """
        if self._live.is_paused:
            return 0
        self._update_from_group()
        return self._live.lag_ms()

    def add_traffic_to(self, traffic: Traffic) -> None:
        """Add what the client was sent to ``traffic``."""
        traffic.add_client(self._encoder.name, self.sent, self._live.gaps)
