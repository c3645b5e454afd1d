"""``GET /api/history``: the events of a time range, written as fast as the client reads.

The answer is created page by page. While the client's socket is full, nothing is read from the log, so memory does not
grow with the range. The reactor does other work between two pages, so live windows are not delayed.

``vizd.web.history_formats`` has the formats of the answer.
"""

from collections.abc import Iterator
from typing import Any

from twisted.web.server import NOT_DONE_YET, Request

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Page, PageLimits
from vizd.messages import websocket as messages
from vizd.schema.messages import schema_of
from vizd.schema.openapi import Operation
from vizd.schema.schema import COUNT, STRING, array, integer, nullable, object_with, ref, with_description
from vizd.stream.filter import Filter
from vizd.stream.frames import select_events
from vizd.stream.gaps import trimmed_gap
from vizd.stream.history import PAGE_LIMITS, end_of_range
from vizd.web.api_endpoint import PacedEndpoint
from vizd.web.history_formats import IFormat, select_format
from vizd.web.query import FILTER, FROM, TO, number
from vizd.web.read_slots import ReadSlots
from vizd.web.responses import PacedResponse
from vizd.web.stream_parts import OUTSIDE, StreamParts

__all__ = ["HistoryEndpoint"]

_LIMIT = number("limit", "whole windows with at most this many events, but at least one window", minimum=1)
_TOTAL_EVENTS = with_description(COUNT, "the number of events in the answer")
_SPARSE_SHARE = 0.01
"""A shard is *sparse* if it has less than this share of the events. Its events are searched for, which is quick."""
_SPARSE_PAGE_LIMITS = PageLimits(memory_bytes=4 * PAGE_LIMITS.memory_bytes)
"""The pages of a sparse shard are larger. With usual ones, the turns and writes would add a quarter to the work."""


class HistoryEndpoint(PacedEndpoint[StreamParts]):
    """Sends the events of a time range that pass a filter, in the format that ``Accept`` selects."""

    is_costly = True
    log_source = "history"
    operation = Operation(
        path="/api/history",
        name="history",
        summary="A part of the log, oldest first",
        parameters=(FROM, TO, *FILTER, _LIMIT),
        schemas={
            "History": object_with(
                {
                    "batches": array(ref("Batch")),
                    "gaps": array(ref("Gap")),
                    "total_events": _TOTAL_EVENTS,
                    "next_from": ref("NextFrom"),
                },
                OUTSIDE,
            ),
            "HistoryItem": {
                "oneOf": [
                    ref("Batch"),
                    object_with({"gap": schema_of(messages.Gap, with_optional=False)}),
                    object_with({"total_events": _TOTAL_EVENTS, "next_from": ref("NextFrom")}, OUTSIDE),
                ],
                "description": "a batch, a gap, or the totals at the end",
            },
            "NextFrom": with_description(
                nullable(integer()), "the `from` of the next request; null: the answer is complete"
            ),
        },
        # OpenAPI 3.1 cannot describe the items of a sequence, so their schema is in an extension.
        content={
            "application/json": {"schema": ref("History")},
            "application/x-ndjson": {"schema": STRING, "x-item-schema": ref("HistoryItem")},
            "application/msgpack": {"x-item-schema": ref("HistoryItem")},
        },
        refusals=(503,),
    )

    def queue_of(self, request: Request) -> ReadSlots:
        return self.parts.read_slots

    def get(self, request: Request) -> int:
        query = self.query(request)
        from_ms, to_ms = query.range_ms()
        answer_format = select_format(request.requestHeaders.getRawHeaders(b"Accept", []))
        answer = _Answer(
            log=self.parts.log,
            from_ms=from_ms,
            to_ms=to_ms,
            limit=query[_LIMIT],
            event_filter=query.filter(),
            answer_format=answer_format,
            further_totals=self.parts.outside_field(from_ms, to_ms),
        )
        if self.start_response(request, answer_format.content_type, vary=b"Accept, Accept-Encoding"):
            self.run_response(request, self._write_answer(request, answer))
        return NOT_DONE_YET

    async def _write_answer(self, request: Request, answer: "_Answer") -> None:
        paced = PacedResponse(request, self.parts.read_scheduler)
        paced.write(answer.format_start())
        while not answer.is_complete:
            await paced.wait_for_socket()
            async with self.parts.read_slots.hold(self.parts.read_scheduler):
                page = await answer.read_page()
            paced.write(b"".join(answer.format_page(page)))
        await paced.wait_until_ready()
        paced.finish(answer.format_end())


class _Answer:
    """The content of an answer, page by page."""

    def __init__(
        self,
        *,
        log: ILog,
        from_ms: int | None,
        to_ms: int | None,
        limit: int | None,
        event_filter: Filter,
        answer_format: IFormat,
        further_totals: dict[str, Any],
    ) -> None:
        """
        :param limit: the maximum number of events, unless the first window has more.
        :param further_totals: further fields for the end of the answer.
        """
        self._log = log
        self._limit = limit
        self._filter = event_filter
        self._format = answer_format
        self._further_totals = further_totals
        self._position = log.position_before_ms(from_ms or 0)
        self._end = end_of_range(log, to_ms)
        # Without ``from``, the client requests whatever the log has, so nothing is missing.
        self._first_gap = None if from_ms is None else trimmed_gap(log, from_ms, to_ms)
        self._event_count = 0
        self._page_limits = PAGE_LIMITS
        # The start of the first window that the limit has left out.
        self._next_from: int | None = None

    @property
    def is_complete(self) -> bool:
        """Whether nothing is left to read."""
        return self._next_from is not None or self._position.seq >= self._end.seq

    async def read_page(self) -> Page:
        """Read the next page."""
        page = await self._log.read_page(self._position, self._end, self._filter.may_match, self._page_limits)
        self._position = page.position
        return page

    def format_start(self) -> bytes:
        """Return the start of the answer."""
        start = self._format.format_start()
        if self._first_gap:
            start += self._format.format_gap(self._first_gap)
        return start

    def format_page(self, page: Page) -> Iterator[bytes]:
        """Yield the gap and the batches of ``page``, in pieces. At the limit, the answer becomes complete."""
        if page.gap:
            yield self._format.format_gap(page.gap)
        count_before = self._event_count
        for window in page.windows:
            batch = select_events(window, self._filter)
            if batch is None:
                continue
            new_count = self._event_count + batch.events
            exceeds_limit = self._limit is not None and new_count > self._limit
            # The first window is always sent. Otherwise a client that follows ``next_from`` would never get past it.
            if exceeds_limit and self._event_count > 0:
                self._next_from = window.start_ms
                return
            self._event_count = new_count
            yield from self._format.format_batch(batch)
        self._choose_page_limits(page, passed_events=self._event_count - count_before)

    def _choose_page_limits(self, last_page: Page, passed_events: int) -> None:
        if len(self._filter.shards) == 1:
            read_events = sum(sum(window.counts) for window in last_page.windows)
            is_sparse = passed_events < _SPARSE_SHARE * read_events
            self._page_limits = _SPARSE_PAGE_LIMITS if is_sparse else PAGE_LIMITS

    def format_end(self) -> bytes:
        """Return the end of the answer."""
        totals = {"total_events": self._event_count, "next_from": self._next_from}
        return self._format.format_end(totals | self._further_totals)
