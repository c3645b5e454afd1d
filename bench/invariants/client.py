"""One client: it sends requests, receives messages and records both in its transcript.

This module has the actions. ``kinds`` combines them to behaviours.
"""

import asyncio
import contextlib
import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any
from urllib.parse import urlencode, urlsplit

import httpx
import msgspec

from bench.harness.daemon import REQUEST_TIMEOUT_S
from bench.harness.filters import Asked
from bench.invariants.events import Forms, slot_of
from bench.invariants.log import read_position
from bench.invariants.received import record_of
from bench.invariants.transcript import Note, Transcript
from bench.invariants.wire import READ_BYTES, Closed, Wire

__all__ = ["Client", "Plan"]

FINISH_TIMEOUT_S = 100.0
STILL_COMES_S = 5.0
TRY_AGAIN_S = 0.1
SLICE_S = 0.2
"""The longest wait without a check whether the run has ended."""
SLOW_READS_PER_S = 20
_NOTHING = ""
"""The value for a ping that was sent without another message before it."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The plan for one client.

    :ivar kind: a key of ``kinds.KINDS``.
    :ivar others: filters to which it can change.
    :ivar max_lag_ms: the value in its query; ``None`` for no value.
    :ivar interval_ms: the same.
    :ivar max_kbps: the same. A client with a budget also requests the state.
    :ivar receive_bytes: see ``Wire``.
    :ivar survives: whether the daemon may be killed. The client then reconnects with its position until it succeeds.
    :ivar bytes_per_s: the reading speed of a slow client.
    :ivar retention_s: the approximate retention of the daemon's log; positions that are older come too late.
    """

    name: str
    kind: str
    asked: Asked
    seed: int
    others: tuple[Asked, ...] = ()
    max_lag_ms: int | None = None
    interval_ms: int | None = None
    max_kbps: int | None = None
    receive_bytes: int | None = None
    bytes_per_s: int = 0
    retention_s: float = 60.0
    seconds: float = 60.0
    takes_always: bool = False
    survives: bool = False


class _State(msgspec.Struct):
    events: msgspec.Raw


def _now_us() -> int:
    return time.time_ns() // 1000


def _end_ms(position: str) -> int:
    """Return the end of the window before a position. It only decides when a client stops; no check relies on it."""
    return read_position(position).end_ms or 0


def _axes(asked: Asked) -> dict[str, Any]:
    axes = {"types": asked.types, "nodes": asked.nodes, "shards": asked.shards}
    return {axis: list(values) for axis, values in axes.items() if values}


def _filter_query(asked: Asked) -> dict[str, str]:
    return {axis: ",".join(map(str, values)) for axis, values in _axes(asked).items()}


class Client:
    """A client of the daemon.

    :ivar runs: whether the run has not ended yet.
    :ivar position: the position of the last message that it received.
    :ivar starts_ms: ``window_start`` of the received batches, oldest first.
    :ivar is_history_open: whether a requested history has not ended yet.
    :ivar wire: the connection, if it is open.
    """

    def __init__(self, plan: Plan, url: str, transcript: Transcript, forms: Forms, finishing: asyncio.Event) -> None:
        self.plan = plan
        self.random = Random(plan.seed)
        self.position: str | None = None
        self.asked = plan.asked
        self.starts_ms: list[int] = []
        self.wire: Wire | None = None
        self._url = url
        self._transcript = transcript
        self._forms = forms
        self._finishing = finishing
        self._pings: list[str] = []
        self._pongs: dict[str, int] = {}
        self._announced_ms = 0
        self._newest_values: dict[object, int] = {}
        """With a budget: for the key of each phase and gauge, the id of the last event that was received."""
        self._is_held = False
        self.is_history_open = False
        self._connections = 0
        self._is_lost = False

    @property
    def runs(self) -> bool:
        """Whether the run has not ended yet."""
        return not self._finishing.is_set()

    def note(self, word: str, fields: dict[str, Any] | None = None) -> None:
        """Write a note with the current time to the transcript."""
        self._transcript.note(_now_us(), word, fields or {})

    # Connections.

    async def connect(self, position: str | None = None, *, is_stranger: bool = False) -> None:
        """Open a connection with the current filter.

        :param position: the position at which to resume.
        :param is_stranger: whether the position does not belong to this log.
        """
        by_query = not self.plan.asked.by_message
        query: dict[str, Any] = {"state": "false", "provisional": "true", "json": str(self.asked.is_json).lower()}
        if by_query or position is not None:
            query |= _filter_query(self.asked)
        if position is not None:
            query["position"] = position
        if self.plan.max_lag_ms is not None:
            query["max_lag_ms"] = self.plan.max_lag_ms
        if self.plan.interval_ms is not None:
            query["interval_ms"] = self.plan.interval_ms
        if self.plan.max_kbps is not None:
            query |= {"max_kbps": self.plan.max_kbps, "state": "true"}
        self._pings, self._is_held, self.is_history_open = [], False, False
        self.note("connect", {
            "position": position, "is_stranger": is_stranger, "max_lag_ms": self.plan.max_lag_ms,
            "filter": _axes(self.asked) if by_query or position is not None else {},
            "is_json": self.asked.is_json, "takes_always": self.plan.takes_always, "max_kbps": self.plan.max_kbps,
        })  # fmt: skip
        wire = Wire(f"{self._url}?{urlencode(query, safe=',')}", self.plan.receive_bytes)
        self._connections += 1
        try:
            await wire.open()
        except (Closed, OSError) as why:
            wire.cut()
            self._was_closed(why)
            return
        self.wire = wire
        if not by_query and position is None:
            await self.change_filter(self.asked)

    def leave(self) -> None:
        """Reset the connection. Messages that were not read are not received."""
        if self.wire is not None:
            self.wire.cut()
            self.wire = None
            self.note("left")

    async def _come_back(self) -> None:
        """Reconnect to a daemon that was killed, until one answers."""
        while self._is_lost:
            self._is_lost = False
            await asyncio.sleep(TRY_AGAIN_S)
            await self.connect(self.position)

    def _was_closed(self, why: Exception) -> None:
        self._is_lost = self.plan.survives
        self.note("left" if self._is_lost else "closed", {"why": str(why)})
        if self.wire is not None:
            self.wire.cut()
            self.wire = None

    # Requests.

    def say(self, *messages: dict[str, Any]) -> None:
        """Send these messages together. The pong for a ``ping`` refers to the message before it."""
        if self.wire is None:
            return
        payloads = []
        before = _NOTHING
        for message in messages:
            word = str(message["type"])
            if word == "ping":
                self._pings.append(before)
            else:
                before = word
                self.note(word, {key: value for key, value in message.items() if key != "type"})
            encode = msgspec.json.encode if self.asked.is_json else msgspec.msgpack.encode
            payloads.append((encode(message), self.asked.is_json))
        try:
            self.wire.send(*payloads)
        except Closed as why:
            self._was_closed(why)

    async def change_filter(self, asked: Asked) -> None:
        """Send another filter, and receive messages until it is active."""
        self.asked = asked
        await self._say_and_wait({"type": "filter", **_axes(asked)})

    async def pause(self) -> None:
        """Pause the live stream, and receive messages until it is paused."""
        await self._say_and_wait({"type": "pause"})
        self._is_held = True

    async def resume(self, *, catch_up: bool) -> None:
        """Resume the live stream."""
        self._is_held = False
        await self._say_and_wait({"type": "resume", "catch_up": True} if catch_up else {"type": "resume"})

    async def _say_and_wait(self, message: dict[str, Any]) -> None:
        word = str(message["type"])
        before, connection = self._pongs.get(word, 0), self._connections
        self.say(message, {"type": "ping"})
        await self.take(
            FINISH_TIMEOUT_S,
            until=lambda: self._pongs.get(word, 0) > before or self._connections != connection,
            to_the_end=True,
        )

    # Receiving.

    async def idle(self, seconds: float) -> None:
        """Read nothing for ``seconds``, or until the run ends."""
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._finishing.wait(), seconds)

    async def take(
        self, seconds: float, until: Any = lambda: False, *, to_the_end: bool = False, max_bytes: int = READ_BYTES
    ) -> None:
        """Receive messages for ``seconds``, or until the run or the connection ends or ``until`` returns true.

        :param to_the_end: continue after the end of the run.
        """
        give_up_s = time.monotonic() + seconds
        await self._come_back()
        while self.wire is not None and not until() and (to_the_end or self.runs):
            left_s = give_up_s - time.monotonic()
            if left_s <= 0:
                return
            if not await self.wire.readable(min(left_s, SLICE_S)):
                continue
            try:
                messages = self.wire.take(max_bytes)
            except Closed as why:
                self._was_closed(why)
                await self._come_back()
                continue
            for payload, is_text in messages:
                self._took(payload, is_text)

    async def take_slowly(self, seconds: float) -> None:
        """Receive ``bytes_per_s`` for ``seconds``."""
        give_up_s = time.monotonic() + seconds
        while self.wire is not None and self.runs and time.monotonic() < give_up_s:
            reads = iter([True, False])
            piece = max(1, self.plan.bytes_per_s // SLOW_READS_PER_S)
            await self.take(SLICE_S, until=lambda reads=reads: not next(reads, False), max_bytes=piece)
            await self.idle(1 / SLOW_READS_PER_S)

    def _took(self, payload: bytes, is_text: bool) -> None:
        has_budget = self.plan.max_kbps is not None
        record = record_of(payload, is_text, self.asked.is_json, _now_us(), self._forms, has_budget=has_budget)
        if isinstance(record, Note):
            self._told(record)
            self._transcript.note(record.at_us, record.word, record.fields)
            return
        self._transcript.batch(record)
        if not record.is_history:
            self.position = record.position or self.position
            self.starts_ms.append(record.start_ms)

    def _told(self, note: Note) -> None:
        match note.word:
            case "pong":
                behind = self._pings.pop(0) if self._pings else _NOTHING
                self._pongs[behind] = self._pongs.get(behind, 0) + 1
                note.fields["behind"] = behind
            case "connected" | "gap" | "position" | "budgeted":
                self.position = note.fields.get("position") or self.position
                if note.word == "position":
                    self._announced_ms = _end_ms(note.fields["position"])
                if note.word == "budgeted" and not note.fields["is_provisional"]:
                    self._newest_values |= self._values_among(note.fields["ids"])
            case "history_end":
                self.is_history_open = False
            case "error":
                self.is_history_open = self.is_history_open and note.fields.get("code") != "busy"

    def _values_among(self, ids: Sequence[int]) -> dict[object, int]:
        """Return the ids of the phases and gauges among these events, by their keys."""
        keys = self._forms.keys
        return {key: event_id for event_id in ids if (key := keys[slot_of(event_id)]) is not None}

    async def _is_served(self) -> bool:
        """Return whether the daemon still sends new events."""
        before = self.position
        await self.take(STILL_COMES_S, until=lambda: self.position != before, to_the_end=True)
        return self.position != before

    # The end of the run.

    async def finish(self) -> None:
        """Receive all remaining messages. All events are in the log when this is called.

        The client is done when a ``position`` message names a window that ended after this call. An earlier position
        is not enough: a client that is behind also receives one after 5 s without a batch, as when the log has stalled.
        A client with a budget then reads on while it lacks values.
        """
        called_ms = _now_us() // 1000
        give_up_s = time.monotonic() + FINISH_TIMEOUT_S
        await self._come_back()
        if self.wire is None:
            await self.connect(self.position)
        if self._is_held:
            await self.resume(catch_up=self.random.random() < 0.5)
        if self.is_history_open:
            self.say({"type": "history_cancel"})
            await self.take(FINISH_TIMEOUT_S, until=lambda: not self.is_history_open, to_the_end=True)
        pongs = self._pongs.get(_NOTHING, 0)
        while self._pongs.get(_NOTHING, 0) == pongs and self.wire is not None and time.monotonic() < give_up_s:
            self.say({"type": "ping"})  # Again after a reconnect, which empties ``_pings``.
            await self.take(FINISH_TIMEOUT_S, until=lambda: not self._pings, to_the_end=True)
        left_s = give_up_s - time.monotonic()
        await self.take(left_s, until=lambda: self._announced_ms > called_ms, to_the_end=True)
        if self._announced_ms > called_ms and self.plan.max_kbps is not None:
            await self._take_waiting_values(give_up_s)
        if self._announced_ms > called_ms and self.wire is not None:
            self.note("finished")
        elif self.plan.receive_bytes is not None and await self._is_served():
            self.note("left")  # A small receive buffer limits the speed. The client is behind, but misses nothing.
        else:
            self.note("unfinished")
        if self.wire is not None:
            self.wire.close()
            self.wire = None

    async def _take_waiting_values(self, give_up_s: float) -> None:
        """Receive messages until the client has the phases and gauges of the daemon's state, or the time is over.

        After the client has caught up, they wait until their share of the budget has paid for the transitions. No
        message marks their end. The state only decides when the client stops; the check compares with the log.
        """
        while self.wire is not None and time.monotonic() < give_up_s:
            # The state is read again each time, because a gauge can expire before it is sent.
            ids = await asyncio.to_thread(self._read_state)
            has_all = partial(self._has_values, self._values_among(ids))
            await self.take(STILL_COMES_S, until=has_all, to_the_end=True)
            if has_all():
                return

    def _has_values(self, values: dict[object, int]) -> bool:
        return values.items() <= self._newest_values.items()

    def _read_state(self) -> Sequence[int]:
        """Return the ids of the events in ``/api/state`` that pass the filter. This blocks."""
        url = f"http://{urlsplit(self._url).netloc}/api/state"
        answer = httpx.get(url, params=_filter_query(self.asked), timeout=REQUEST_TIMEOUT_S, trust_env=False)
        state = msgspec.json.decode(answer.raise_for_status().content, type=_State)
        return self._forms.ids_from_json(bytes(state.events))
