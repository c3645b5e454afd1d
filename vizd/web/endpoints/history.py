"""``GET /api/history``: the events of a time range, written as fast as the client reads.

The answer is created page by page. While the client's socket is full, nothing is read from the log, so memory does not
grow with the range. The reactor does other work between two pages, so live windows are not delayed.

All formats have the same content: the batches, the gaps and, at the end, the totals.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from twisted.web.server import NOT_DONE_YET, Request
from zope.interface import Attribute, Interface, implementer

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Gap, Page
from vizd.messages import websocket as messages
from vizd.schema.messages import schema_of
from vizd.schema.openapi import Operation
from vizd.schema.schema import (
    COUNT,
    STRING,
    array,
    integer,
    nullable,
    object_with,
    ref,
    with_description,
)
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.frames import SelectedEvents, select_events
from vizd.stream.gaps import gap_fields, trimmed_gap
from vizd.stream.history import PAGE_LIMITS, ReadSlots
from vizd.web.admission import Refused
from vizd.web.query import FILTER, FROM, OUTSIDE, TO, number, parse_weights
from vizd.web.responses import PacedEndpoint, PacedResponse

__all__ = ["HistoryAnswer", "HistoryEndpoint", "take_slot", "write_answer", "FORMATS", "select_format", "IFormat"]


class IFormat(Interface):
    """An answer that is being written: ``format_start``, then batches and gaps in order, then ``format_end``."""

    content_type: bytes = Attribute("The media type of the answer.")

    def format_start() -> bytes:
        """Return the beginning of the answer."""

    def format_batch(part: SelectedEvents) -> Sequence[bytes]:
        """Return a window in pieces, because joining them would copy much data."""

    def format_gap(gap: Gap) -> bytes:
        """Return a gap at the current place."""

    def format_end(totals: dict[str, Any]) -> bytes:
        """Return the end of the answer, with ``total_events`` and ``next_from``."""


@implementer(IFormat)
class _Json:
    content_type = b"application/json"

    def __init__(self) -> None:
        self._separator = b""
        self._gaps: list[dict[str, Any]] = []

    def format_start(self) -> bytes:
        return b'{"batches":['

    def format_batch(self, part: SelectedEvents) -> Sequence[bytes]:
        separator, self._separator = self._separator, b","
        return separator, *JSON.data_pieces(part.start_ms, part.end_ms, part.fragments, part.counts)

    def format_gap(self, gap: Gap) -> bytes:
        """See ``IFormat``. All gaps follow the batches."""
        self._gaps.append(gap_fields(gap))
        return b""

    def format_end(self, totals: dict[str, Any]) -> bytes:
        return b"]," + JSON.message({"gaps": self._gaps, **totals})[1:]


@implementer(IFormat)
class _Ndjson:
    content_type = b"application/x-ndjson"

    def format_start(self) -> bytes:
        return b""

    def format_batch(self, part: SelectedEvents) -> Sequence[bytes]:
        return *JSON.data_pieces(part.start_ms, part.end_ms, part.fragments, part.counts), b"\n"

    def format_gap(self, gap: Gap) -> bytes:
        return JSON.message({"gap": gap_fields(gap)}) + b"\n"

    def format_end(self, totals: dict[str, Any]) -> bytes:
        return JSON.message(totals) + b"\n"


@implementer(IFormat)
class _MessagePack:
    """The same maps as in NDJSON, one after the other."""

    content_type = b"application/msgpack"

    def format_start(self) -> bytes:
        return b""

    def format_batch(self, part: SelectedEvents) -> Sequence[bytes]:
        return (MESSAGEPACK.data(part.start_ms, part.end_ms, MESSAGEPACK.events(part.fragments), part.counts),)

    def format_gap(self, gap: Gap) -> bytes:
        return MESSAGEPACK.message({"gap": gap_fields(gap)})

    def format_end(self, totals: dict[str, Any]) -> bytes:
        return MESSAGEPACK.message(totals)


FORMATS: dict[bytes, type[_Json | _Ndjson | _MessagePack]] = {
    each.content_type: each for each in (_Json, _Ndjson, _MessagePack)
}
"""By media type."""


def select_format(accept: Sequence[bytes]) -> IFormat:
    """Return a new answer in the requested format.

    :param accept: the values of the ``Accept`` headers. The known media type with the highest weight is selected, or
        JSON if there is none.
    """
    best, best_weight = _Json, 0.0
    for media_type, weight in parse_weights(accept).items():
        if media_type in FORMATS and weight > best_weight:
            best, best_weight = FORMATS[media_type], weight  # type: ignore[assignment]
    made: IFormat = best()
    return made


RETRY_AFTER_S = 1
_LIMIT = number("limit", "whole windows with at most this many events, but at least one window", least=1)


class HistoryEndpoint(PacedEndpoint):
    """See ``docs/reference/http.md``, "Events of a time range"."""

    log_source = "history"
    operation = Operation(
        "/api/history",
        "history",
        "A part of the log, oldest first",
        (FROM, TO, *FILTER, _LIMIT),
        {
            "History": object_with(
                {
                    "batches": array(ref("Batch")),
                    "gaps": array(ref("Gap")),
                    "total_events": COUNT,
                    "next_from": ref("NextFrom"),
                },
                OUTSIDE,
            ),
            "HistoryItem": {
                "oneOf": [
                    ref("Batch"),
                    object_with({"gap": schema_of(messages.Gap, with_optional=False)}),
                    object_with({"total_events": COUNT, "next_from": ref("NextFrom")}, OUTSIDE),
                ],
                "description": "a batch, a gap, or the totals at the end",
            },
            "NextFrom": with_description(
                nullable(integer()), "the `from` of the next request; null: the answer is complete"
            ),
        },
        # OpenAPI 3.1 cannot describe the items of a sequence.
        content={
            "application/json": {"schema": ref("History")},
            "application/x-ndjson": {"schema": STRING, "x-item-schema": ref("HistoryItem")},
            "application/msgpack": {"x-item-schema": ref("HistoryItem")},
        },
        refusals=("503",),
    )

    def get(self, request: Request) -> int:
        query = self.query(request)
        (from_ms, to_ms), limit, by = query.range_ms(), query[_LIMIT], query.filter()
        form = select_format(request.requestHeaders.getRawHeaders(b"Accept", []))
        if self.start_response(request, form.content_type, b"Accept, Accept-Encoding"):
            take_slot(self.parts.read_slots)
            answer = HistoryAnswer(self.parts.log, by, from_ms, to_ms, limit, form)
            answer.further_totals = self.parts.outside_field(from_ms, to_ms)
            running = self.run_response(
                request, write_answer(answer, PacedResponse(request, self.parts.read_scheduler))
            )
            running.addBoth(lambda _: self.parts.read_slots.release_slot())
        return NOT_DONE_YET


def take_slot(slots: ReadSlots) -> None:
    """Take one of the slots for reading the log.

    :raises Refused: 503: all are taken.
    """
    if not slots.take_slot():
        raise Refused(503, "busy", f"{slots.MAX} histories are being read: try again", RETRY_AFTER_S)


class HistoryAnswer:
    """The content of an answer, page by page.

    :ivar further_totals: further fields of the totals.
    """

    def __init__(
        self, log: ILog, event_filter: Filter, from_ms: int | None, to_ms: int | None, limit: int | None, form: IFormat
    ) -> None:
        self.log = log
        self.filter = event_filter
        self.form = form
        self.position = log.position_before_ms(from_ms or 0)
        self.end_position = log.head if to_ms is None else log.position_before_ms(to_ms)
        self._gap_before_range = None if from_ms is None else trimmed_gap(log, from_ms, to_ms)
        self.further_totals: dict[str, Any] = {}
        self._limit = limit
        self._events = 0
        self._batches = 0
        self._next_from: int | None = None

    @property
    def is_complete(self) -> bool:
        """Whether nothing is left to read."""
        return self._next_from is not None or self.position.seq >= self.end_position.seq

    def format_start(self) -> bytes:
        """Return the beginning of the answer."""
        return self.form.format_start() + (
            self.form.format_gap(self._gap_before_range) if self._gap_before_range else b""
        )

    def format_page(self, page: Page) -> Iterator[bytes]:
        """Yield the windows of ``page``, in pieces."""
        self.position = page.position
        if page.gap:
            yield self.form.format_gap(page.gap)
        for window in page.windows:
            part = select_events(window, self.filter)
            if part is None:
                continue
            if self._limit is not None and self._batches and self._events + part.events > self._limit:
                self._next_from = window.start_ms
                return
            self._batches += 1
            self._events += part.events
            yield from self.form.format_batch(part)

    def format_end(self) -> bytes:
        """Return the end of the answer."""
        return self.form.format_end({"total_events": self._events, "next_from": self._next_from, **self.further_totals})


async def write_answer(answer: HistoryAnswer, paced: PacedResponse) -> None:
    """Write the answer as fast as the client reads, and finish it."""
    paced.write(answer.format_start())
    while not answer.is_complete:
        await paced.wait_until_ready()
        page = await answer.log.read_page(answer.position, answer.end_position, answer.filter.may_match, PAGE_LIMITS)
        paced.write(b"".join(answer.format_page(page)))
    await paced.wait_until_ready()
    paced.finish(answer.format_end())
