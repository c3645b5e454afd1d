"""``GET /api/shards``: the table of shards, with the measurements of their replicas.

The daemon keeps no measurements by replica. They are read from the log for each answer, from the minute before the
requested time. That is expensive, so only one span of the present and one of the past are read at a time, and
requests share the results.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import partial
from itertools import chain

from twisted.web.server import NOT_DONE_YET, Request

from vizd.diagnosis.verdicts.shard_table import ShardStorage, ShardTable
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import ExcerptLimits, WindowContents
from vizd.messages.statuses import Shards
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation
from vizd.schema.shared import ALL_FORMATS
from vizd.web.admission import Refused
from vizd.web.answer_limits import incomplete_fields
from vizd.web.api_endpoint import PacedEndpoint
from vizd.web.parts import DaemonParts
from vizd.web.query import AT, SHARDS
from vizd.web.read_slots import ReadSlots, SharedReads
from vizd.web.responses import PacedResponse, json_items, with_fields, write_slices
from vizd.web.scheduling import Urgency

__all__ = ["ShardsEndpoint"]

SPAN_MS = 60_000
"""The time that the measurements of an answer cover."""
MAX_EVENTS = 200_000
"""How many events one answer reads, in about 0.3 s of CPU time. If the span has more, it starts later."""
SHARED_MS = 3_000
"""Requests for the present get the same measurements for this time, so the load does not grow with the viewers."""
# How much is read from the log, and how much is written, before the reactor does other work.
_EXCERPT_LIMITS = ExcerptLimits(memory_bytes=128 * 1024)
_ROWS_PER_SLICE = 50

_SHARDS = replace(SHARDS, description="only these shards")


class ShardsEndpoint(PacedEndpoint[DaemonParts]):
    """Sends a row for each shard, now or at an earlier time."""

    is_costly = True
    log_source = "shards"
    operation = Operation(
        path="/api/shards",
        name="shards",
        summary="Each shard with its elections and the measurements of its replicas",
        parameters=(AT, _SHARDS),
        schemas=named_schemas(Shards, formats=ALL_FORMATS),
        refusals=(410, 503),
    )

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._present = SharedReads[ShardStorage](parts.read_scheduler, Urgency.ANSWER, max_kept=1)
        self._past = SharedReads[ShardStorage](parts.read_scheduler, Urgency.PAST, max_kept=1)

    def queue_of(self, request: Request) -> ReadSlots:
        at_ms = self.query(request)[AT]
        is_past = at_ms is not None and at_ms < self.parts.now_ms()
        return self._past.slots if is_past else self._present.slots

    def get(self, request: Request) -> int:
        query = self.query(request)
        requested_ms = query[AT]
        shards = frozenset(query[_SHARDS])
        now_ms = self.parts.now_ms()
        at_ms = now_ms if requested_ms is None else min(requested_ms, now_ms)
        is_present = at_ms == now_ms
        # An empty log counts as starting at the requested time, so that the request is answered.
        log_start_ms = self.parts.log.oldest_start_ms or at_ms
        # A request for the present is answered even if the clock was set back to before the log.
        oldest_ms = min(log_start_ms, now_ms)

        if at_ms < oldest_ms:
            raise Refused(410, "gone", f"at: the log no longer contains this time: the oldest is {oldest_ms}")
        if self.start_response(request):
            answering = self._write_answer(request, shards, oldest_ms=oldest_ms, at_ms=at_ms, is_present=is_present)
            self.run_response(request, answering)
        return NOT_DONE_YET

    async def _write_answer(
        self, request: Request, shards: Collection[int], *, oldest_ms: int, at_ms: int, is_present: bool
    ) -> None:
        from_ms = max(oldest_ms, at_ms - SPAN_MS)

        def is_recent(storage: ShardStorage) -> bool:
            # The difference is negative if the clock was set back.
            return abs(at_ms - storage.to_ms) <= SHARED_MS

        if is_present:
            read_span = partial(self._read_span, from_ms, at_ms, Urgency.ANSWER)
            storage = await self._present.read("now", read_span, is_fresh=is_recent)
        else:
            storage = await self._past.read(at_ms, partial(self._read_span, from_ms, at_ms, Urgency.PAST))
        fields = self.parts.limits.stale_field() | incomplete_fields(at_ms, self.parts.status_history.complete_from_ms)
        if not is_present:
            fields |= self.parts.limits.unknown_time_fields(described=(at_ms, at_ms))
        slices = with_fields(fields, self._slices(storage, oldest_ms, at_ms, shards))
        paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
        await write_slices(paced, slices)

    def _slices(self, storage: ShardStorage, oldest_ms: int, at_ms: int, shards: Collection[int]) -> Iterator[bytes]:
        table = ShardTable(self.parts.status_history, oldest_ms, at_ms)
        times_ms = storage.from_ms, storage.to_ms, table.elections_from_ms
        yield b'{"from_ms":%d,"to_ms":%d,"elections_from_ms":%d,"shards":[' % times_ms
        for _ in chain(table.count_elections(), table.find_new_leaders(storage)):
            # An empty slice ends the turn.
            yield b""
        yield from json_items(table.rows(storage, shards), _ROWS_PER_SLICE)
        yield b"]}"

    async def _read_span(self, from_ms: int, to_ms: int, urgency: Urgency) -> ShardStorage:
        """Read a span of the log, one excerpt in each turn. A span with over ``MAX_EVENTS`` loses its beginning."""
        log = self.parts.log
        from_ms = _limit_start_ms(log, from_ms, to_ms)
        storage = ShardStorage(from_ms, to_ms, self.parts.timeline.coverage)
        position = log.position_before_ms(from_ms)
        stop = log.position_before_ms(to_ms)
        while position.seq < stop.seq:
            await self.parts.read_scheduler.schedule_read(urgency)
            excerpt = await log.read_excerpt(position, stop, _has_events, _EXCERPT_LIMITS)
            position = excerpt.position
            for window in excerpt.windows:
                storage.add_window(window)
        return storage


def _limit_start_ms(log: ILog, from_ms: int, to_ms: int) -> int:
    """Return the earliest time in a span after which it has at most ``MAX_EVENTS``."""

    def events_before(at_ms: int) -> int:
        return log.position_before_ms(at_ms).total_events

    # Search the milliseconds of the span for the first that has at least this many events before it.
    min_events_before = events_before(to_ms) - MAX_EVENTS
    skipped_ms = bisect_left(range(from_ms, to_ms), min_events_before, key=events_before)
    return from_ms + skipped_ms


def _has_events(contents: WindowContents) -> bool:
    return bool(contents.types)
