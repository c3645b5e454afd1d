"""``GET /api/history``: the events of a time range, written as fast as the client reads.

The answer is created excerpt by excerpt. While the client's socket is full, nothing is read from the log, so memory
does not grow with the range. The reactor does other work between two excerpts, so live windows are not delayed. With
``last``, a ``BackwardSearch`` first finds where the answer begins.

``vizd.web.history_formats`` has the formats of the answer. ``vizd.web.open_ranges`` says when it has to wait.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from twisted.web.server import NOT_DONE_YET, Request

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Excerpt, ExcerptLimits, Gap
from vizd.messages.history import History, Totals
from vizd.messages.websocket import Gap as GapMessage
from vizd.schema.messages import named_schemas, schema_of
from vizd.schema.openapi import Operation
from vizd.schema.schema import (
    STRING,
    integer,
    nullable,
    object_with,
    ref,
    with_description,
)
from vizd.stream.backward_search import BackwardSearch
from vizd.stream.filter import Filter
from vizd.stream.frames import select_events
from vizd.stream.gaps import pending_gap, start_gap
from vizd.stream.history import EXCERPT_LIMITS, end_of_range, log_from_ms
from vizd.web.api_endpoint import PacedEndpoint
from vizd.web.history_formats import IFormat, select_format
from vizd.web.query import FILTER, FROM, TO, number
from vizd.web.read_slots import ReadSlots
from vizd.web.responses import PacedResponse
from vizd.web.stream_parts import StreamParts

__all__ = ["HistoryEndpoint"]

_LIMIT = number("limit", "whole windows with at most this many events, but at least one window", minimum=1)
_LAST = number("last", "only the newest whole windows that together have this many events", minimum=1)
_SPARSE_SHARE = 0.01
"""A shard is *sparse* if it has less than this share of the events. Its events are searched for, which is quick."""
_SPARSE_EXCERPT_LIMITS = ExcerptLimits(memory_bytes=4 * EXCERPT_LIMITS.memory_bytes)
"""The excerpts of a sparse shard are larger. With usual ones, the turns and writes would add a quarter to the work."""


class _Wanted(NamedTuple):
    """The parameters of a request, parsed."""

    from_ms: int | None
    to_ms: int | None
    limit: int | None
    event_filter: Filter
    last: int | None


class HistoryEndpoint(PacedEndpoint[StreamParts]):
    """Sends the events of a time range that pass a filter, in the format that ``Accept`` selects."""

    is_costly = True
    log_source = "history"
    operation = Operation(
        path="/api/history",
        name="history",
        summary="A part of the log, oldest first",
        parameters=(FROM, TO, *FILTER, _LIMIT, _LAST),
        schemas={
            **named_schemas(History),
            "HistoryItem": {
                "oneOf": [
                    ref("Batch"),
                    object_with({"gap": schema_of(GapMessage, with_optional=False)}),
                    schema_of(Totals),
                ],
                "description": "a batch, a gap, or the totals at the end",
            },
            "NextFrom": with_description(
                nullable(integer()), "the `from` of the next request; null: `limit` has left nothing out"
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
        wanted = _Wanted(from_ms, to_ms, limit=query[_LIMIT], event_filter=query.filter(), last=query[_LAST])
        if self.start_response(request, answer_format.content_type, vary=b"Accept, Accept-Encoding"):
            self.run_response(request, self._write_answer(request, wanted, answer_format))
        return NOT_DONE_YET

    async def _write_answer(self, request: Request, wanted: _Wanted, answer_format: IFormat) -> None:
        open_ranges = self.parts.open_ranges
        await open_ranges.wait(wanted.to_ms)
        now_ms = self.parts.now_ms()
        answer = _Answer(
            log=self.parts.log,
            from_ms=wanted.from_ms,
            to_ms=wanted.to_ms,
            pending=pending_gap(wanted.from_ms, wanted.to_ms, open_ranges.pending_from_ms(wanted.to_ms)),
            now_ms=now_ms,
            limit=wanted.limit,
            event_filter=wanted.event_filter,
            answer_format=answer_format,
            further_totals={
                "log_from_ms": log_from_ms(self.parts.log, now_ms),
                **self.parts.outside_field(wanted.from_ms, wanted.to_ms),
            },
        )
        paced = PacedResponse(request, self.parts.read_scheduler)
        if wanted.last is not None:
            search = answer.create_search(wanted.last)
            while not search.is_done:
                async with self.parts.read_slots.hold(self.parts.read_scheduler):
                    await search.step()
            answer.leave_out_before(search.from_ms)
        paced.write(answer.format_start())
        while not answer.is_complete:
            await paced.wait_for_socket()
            async with self.parts.read_slots.hold(self.parts.read_scheduler):
                excerpt = await answer.read_excerpt()
            paced.write(b"".join(answer.format_excerpt(excerpt)))
        await paced.wait_until_ready()
        missing_fields = self.parts.missing_fields(*answer.covered_range(), wanted.event_filter.nodes)
        paced.finish(answer.format_end(missing_fields))


class _Answer:
    """The content of an answer, excerpt by excerpt."""

    def __init__(
        self,
        *,
        log: ILog,
        from_ms: int | None,
        to_ms: int | None,
        pending: Gap | None,
        now_ms: int,
        limit: int | None,
        event_filter: Filter,
        answer_format: IFormat,
        further_totals: dict[str, Any],
    ) -> None:
        """
        :param pending: the end of the range that is not final.
        :param limit: the maximum number of events, unless the first window has more.
        :param further_totals: further fields for the end of the answer.
        """
        self._log = log
        self._limit = limit
        self._filter = event_filter
        self._format = answer_format
        self._further_totals = further_totals
        self._pending = pending
        self._now_ms = now_ms
        self._to_ms = pending.from_ms if pending else to_ms
        self._end = end_of_range(log, self._to_ms)
        self._start_at(from_ms)
        self._event_count = 0
        self._excerpt_limits = EXCERPT_LIMITS
        # The start of the first window that the limit has left out.
        self._next_from: int | None = None

    def _start_at(self, from_ms: int | None) -> None:
        self._from_ms = from_ms
        self._position = self._log.position_before_ms(from_ms or 0)
        # Without ``from``, the client requests whatever the log has, so nothing is missing.
        self._first_gap = None if from_ms is None else start_gap(self._log, from_ms, self._to_ms, self._now_ms)

    def create_search(self, event_count: int) -> BackwardSearch:
        """Return the search for the newest events of the answer."""
        return BackwardSearch(self._log, self._position, self._end, self._filter, event_count, self._limit)

    def leave_out_before(self, from_ms: int | None) -> None:
        """Leave the windows before this time to the client's next request; for ``None``, leave out nothing."""
        self._further_totals["next_to"] = from_ms
        if from_ms is not None:
            self._start_at(from_ms)

    @property
    def is_complete(self) -> bool:
        """Whether nothing is left to read."""
        return self._next_from is not None or self._position.seq >= self._end.seq

    async def read_excerpt(self) -> Excerpt:
        """Read the next excerpt."""
        excerpt = await self._log.read_excerpt(self._position, self._end, self._filter.may_match, self._excerpt_limits)
        self._position = excerpt.position
        return excerpt

    def format_start(self) -> bytes:
        """Return the start of the answer."""
        start = self._format.format_start()
        if self._first_gap:
            start += self._format.format_gap(self._first_gap)
        return start

    def format_excerpt(self, excerpt: Excerpt) -> Iterator[bytes]:
        """Yield the gap and the batches of ``excerpt``, in pieces. At the limit, the answer becomes complete."""
        if excerpt.gap:
            yield self._format.format_gap(excerpt.gap)
        count_before = self._event_count
        for window in excerpt.windows:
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
        self._choose_excerpt_limits(excerpt, passed_events=self._event_count - count_before)

    def _choose_excerpt_limits(self, last_excerpt: Excerpt, passed_events: int) -> None:
        if len(self._filter.shards.included) == 1:
            read_events = sum(sum(window.counts) for window in last_excerpt.windows)
            is_sparse = passed_events < _SPARSE_SHARE * read_events
            self._excerpt_limits = _SPARSE_EXCERPT_LIMITS if is_sparse else EXCERPT_LIMITS

    def covered_range(self) -> tuple[int | None, int]:
        """Return the start and the end of the time that the complete answer has, which a limit may have shortened."""
        return self._from_ms, min(
            end_ms for end_ms in (self._next_from, self._to_ms, self._now_ms) if end_ms is not None
        )

    def format_end(self, missing_fields: dict[str, Any]) -> bytes:
        """Return the end of the answer."""
        # If the limit has ended the answer, the end of the range belongs to a later request.
        last_gap = self._format.format_gap(self._pending) if self._pending and self._next_from is None else b""
        totals = {"total_events": self._event_count, "next_from": self._next_from}
        return last_gap + self._format.format_end(totals | self._further_totals | missing_fields)
