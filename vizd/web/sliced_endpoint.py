"""The base classes of the endpoints that answer from the folds, with a JSON object in slices."""

from collections.abc import Iterator
from functools import partial
from typing import Any, ClassVar, NamedTuple

from twisted.web.server import NOT_DONE_YET, Request

from vizd.eventlog.window import Position
from vizd.eventlog.zstd import compress, decompress
from vizd.web.answer_limits import TimeRange
from vizd.web.api_endpoint import PacedEndpoint
from vizd.web.parts import DaemonParts
from vizd.web.query import AT, FROM, TO, Query
from vizd.web.read_slots import ReadSlots, SharedReads
from vizd.web.responses import PacedResponse, with_fields, write_slices
from vizd.web.scheduling import Urgency

__all__ = ["SharedEndpoint", "SlicedEndpoint"]

_MAX_KEPT_ANSWERS = 16
"""Enough for the lengths of time that pages show, each whole and as its newest steps. One has up to about 1 MB."""
_PRESENT_MS = 5_000
"""A range that ends within this time before the end of the log is about the present. A client's clock can be behind."""


class SlicedEndpoint(PacedEndpoint[DaemonParts]):
    """An endpoint whose answer is a JSON object that depends only on the query.

    This class adds the fields ``stale``, ``outside`` and ``unrecorded`` to the answer when they apply.
    """

    def slices(self, query: Query) -> Iterator[bytes]:
        """Return the slices of the body.

        A method that reads ``query`` must not be a generator. Its errors would be raised only after the status 200.

        :raises InvalidParameter: a parameter is invalid.
        """
        raise NotImplementedError

    def unknown_time_fields(self, query: Query) -> dict[str, Any]:
        """Return the field ``outside``, or else ``unrecorded``, if it applies."""
        return self.parts.limits.unknown_time_fields(self.described_range(query), self._requested_range(query))

    def _requested_range(self, query: Query) -> TimeRange:
        return query.range_ms() if FROM in self.operation.parameters else (None, None)

    def described_range(self, query: Query) -> TimeRange | None:
        """Return the start and the end of the time that an answer is about; ``None``: only the present."""
        has_range = FROM in self.operation.parameters
        from_ms, to_ms = self._requested_range(query)
        at_ms = query[AT] if AT in self.operation.parameters else None
        if at_ms is None:
            return (from_ms, to_ms) if has_range else None
        to_ms = at_ms if to_ms is None else min(to_ms, at_ms)
        return to_ms if from_ms is None else min(from_ms, to_ms), to_ms

    def get(self, request: Request) -> int:
        query = self.query(request)
        slices = self.slices(query)
        further_fields = self.parts.limits.stale_field() | self.unknown_time_fields(query)
        if self.start_response(request):
            self.run_response(request, self._write_answer(request, further_fields, slices))
        return NOT_DONE_YET

    async def _write_answer(self, request: Request, further_fields: dict[str, Any], slices: Iterator[bytes]) -> None:
        paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
        await write_slices(paced, with_fields(further_fields, slices))


class _SharedAnswer(NamedTuple):
    """The slices of a body, and the head of the log when it was begun. They are compressed, for slow clients."""

    head: Position
    slices: list[bytes]


class SharedEndpoint(SlicedEndpoint):
    """A costly ``SlicedEndpoint``. It has a queue for the present and one for the past.

    An answer is made whole before it is sent, so a slow client holds no slot. ``slices`` must return a generator that
    starts its work only when it is read, and the answer must be limited to a few MB.

    :cvar shared_ms: an answer without ``to`` may lack this much of the newest time. All others lack nothing.
    """

    is_costly = True
    shared_ms: ClassVar[int] = 0

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._present = SharedReads[_SharedAnswer](parts.read_scheduler, Urgency.ANSWER, _MAX_KEPT_ANSWERS)
        self._past = SharedReads[_SharedAnswer](parts.read_scheduler, Urgency.ANSWER, _MAX_KEPT_ANSWERS)

    def queue_of(self, request: Request) -> ReadSlots:
        return self._reads_of(self.query(request)).slots

    def _reads_of(self, query: Query) -> SharedReads[_SharedAnswer]:
        present_from_ms = (self.parts.log.head.end_ms or 0) - _PRESENT_MS
        ends_ms = [query[parameter] for parameter in (TO, AT) if parameter in self.operation.parameters]
        is_past = any(end_ms is not None and end_ms < present_from_ms for end_ms in ends_ms)
        return self._past if is_past else self._present

    async def _write_answer(self, request: Request, further_fields: dict[str, Any], slices: Iterator[bytes]) -> None:
        query = self.query(request)
        head = self.parts.log.head
        shared_ms = self.shared_ms if query[TO] is None else 0

        def is_fresh(answer: _SharedAnswer) -> bool:
            age_ms = (head.end_ms or 0) - (answer.head.end_ms or 0)
            return answer.head.seq >= head.seq or 0 <= age_ms < shared_ms

        answer = await self._reads_of(query).read(query.key, partial(self._make_answer, query), is_fresh=is_fresh)
        await super()._write_answer(request, further_fields, map(decompress, answer.slices))

    async def _make_answer(self, query: Query) -> _SharedAnswer:
        # The slices are requested again, because the log has grown while the request has waited.
        answer = _SharedAnswer(self.parts.log.head, [])
        for text in self.slices(query):
            if text:
                answer.slices.append(compress(text))
            await self.parts.read_scheduler.schedule_read(Urgency.ANSWER)
        return answer
