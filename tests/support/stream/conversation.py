"""A session and its client, without a socket and with a clock that is a number."""

import json
from collections.abc import Callable
from typing import Any

import msgpack

from tests.support.events.decoded import draft, fsyncs
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import Excerpt, Position
from vizd.messages.websocket import Connected
from vizd.state.newest.projection import Projection
from vizd.state.newest.view import View
from vizd.stream.budget.conflated_stream import ConflatedStreams
from vizd.stream.budget.cursor import BudgetCursor
from vizd.stream.budget.source import ConflationSource
from vizd.stream.encoding import JSON
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame, FrameCache
from vizd.stream.groups import ClientGroups
from vizd.stream.history import ExcerptRequest
from vizd.stream.live import MAX_LAG_MS, LiveCursor
from vizd.stream.session import Session
from vizd.stream.snapshot import ScanStep, StateRequest, ViewRequest


def now(coroutine: Any) -> Any:
    """Return the result of a coroutine that never waits, such as those of the log in memory."""
    try:
        coroutine.send(None)
    except StopIteration as stopped:
        return stopped.value
    raise AssertionError("it waits")


class Conversation:
    """A connected client of ``log``.

    :ivar connected: the first message that it has received.
    """

    def __init__(
        self,
        log: MemoryLog,
        encoder: Any = JSON,
        history_refusal: Callable[[], str | None] = lambda: None,
        by: Filter | None = None,
        position: str | None = None,
        max_lag_ms: int = MAX_LAG_MS,
        now_ms: float = 0.0,
        state: StateRequest = StateRequest.NONE,
        projection: Projection | None = None,
        frames: FrameCache | None = None,
        max_kbps: int | None = None,
        streams: ConflatedStreams | None = None,
        interval_ms: int = 0,
        provisional: bool = True,
    ) -> None:
        """
        :param projection: the state of ``log``, for a client that requests it.
        :param max_kbps: the budget.
        :param streams: the streams that it shares with others.
        """
        self.log = log
        by = by or Filter.of()
        projection = Projection(0) if projection is None else projection
        frames = frames or FrameCache(log.epoch)
        if max_kbps is None:
            self.cursor: Any = LiveCursor(
                log, projection.view, frames, encoder, by, max_lag_ms, state, interval_ms, sends_provisional=provisional
            )
        else:
            if streams is None:  # Without readers, ``streams`` is empty and therefore false.
                streams = ConflatedStreams(ConflationSource(log, frames, projection.view, projection.are_newest))
            self.cursor = BudgetCursor(
                log, streams, encoder, by, max_kbps, state, interval_ms, sends_provisional=provisional
            )
        self.session = Session(
            log, frames, encoder, self.cursor, history_refusal=history_refusal, reports_stalls=not provisional
        )
        self.now_ms = now_ms
        self._loads = json.loads if encoder is JSON else msgpack.unpackb
        self.session.start_stream(Connected(version="test"), position, now_ms)
        self.connected: dict[str, Any] = self.hear() or {}

    def tell(self, **fields: Any) -> None:
        self.session.receive(json.dumps(fields).encode(), False, 1_234)

    def hear(self) -> dict[str, Any] | None:
        """Return the next message."""
        frame = self.session.pull(self.now_ms)
        return None if frame is None else self._loads(frame.payload)

    def wants(self) -> ExcerptRequest | ViewRequest | ScanStep | None:
        """Return what one of the cursors needs: the live one, if it needs something."""
        return next((wanted for each in self.session.cursors if (wanted := each.next_request())), None)

    def feed(self) -> bool:
        """Give each cursor what it needs, such as an excerpt or a state; return whether any needed something."""
        wishes = [wanted for each in self.session.cursors if (wanted := each.next_request())]
        for wanted in wishes:
            match wanted:
                case ExcerptRequest():
                    self.session.complete_request(wanted, self.read(wanted))
                case ViewRequest():
                    self.session.complete_request(wanted, self.state_at(wanted.position))
                case ScanStep():
                    self.session.complete_request(wanted, None)
        return bool(wishes)

    def state_at(self, position: Position) -> View | None:
        """Return the state at ``position``; ``None``: the first windows were trimmed."""
        if self.log.oldest.seq:
            return None
        projection = Projection(3_600_000)
        while projection.position.seq < position.seq:
            for window in now(self.log.read_excerpt(projection.position, position, lambda _: True)).windows:
                projection.fold(window)
        return projection.view()

    def read(self, wanted: ExcerptRequest) -> Excerpt:
        excerpt: Excerpt = now(self.log.read_excerpt(wanted.position, wanted.stop, wanted.wanted, wanted.limits))
        return excerpt

    def hear_all(self) -> list[dict[str, Any]]:
        """Return all messages that are available now, also those that need excerpts."""
        heard = []
        while True:
            message = self.hear()
            if message is not None:
                heard.append(message)
            elif self.session.due_in_ms(self.now_ms) != 0 and not self.feed():
                return heard


def numbers(heard: list[dict[str, Any]]) -> list[int]:
    """Return the ``ms`` of all Fsyncs in live batches."""
    return [
        event["event"]["data"]["kind"]["ms"]
        for each in heard
        if each["type"] == "batch" and "history" not in each
        for event in each["data"]["events"]
    ]


def append(log: MemoryLog, first: int, count: int = 1, node: int = 1) -> None:
    """Append a window of 50 ms with ``count`` Fsyncs, numbered from ``first``."""
    at_ms = (log.head.end_ms or 1_000) if log.head.seq else 1_000
    log.append(draft(at_ms, fsyncs(count, node, first)))


class Listener(Conversation):
    """A client that joins a group whenever it can."""

    def __init__(self, audiences: ClientGroups, *arguments: Any, **named: Any) -> None:
        super().__init__(*arguments, **named)
        self.audiences = audiences
        self.given: list[Frame] = []
        self.errors: list[Exception] = []
        self.dismissals = 0
        self.fails = False

    def sit_down(self) -> bool:
        self.alone = self.hear_all()
        return self.session.join_group(self.audiences, self.take, self)

    def take(self, frame: Frame) -> None:
        if self.fails:
            raise ZeroDivisionError
        self.given.append(frame)

    def on_send_failed(self, error: Exception) -> None:
        self.errors.append(error)
        self.session.leave_group()

    def on_group_dissolved(self) -> None:
        self.dismissals += 1
        self.session.leave_group()

    @property
    def heard(self) -> list[dict[str, Any]]:
        return [json.loads(frame.payload) for frame in self.given]
