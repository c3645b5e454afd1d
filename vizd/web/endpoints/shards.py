"""``GET /api/shards``: the table of shards, with the measurements of their replicas.

The daemon keeps no measurements by replica. They are read from the log for each answer, from the minute before the
requested time. That is expensive, so only one span is read at a time, and requests share the result.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterator
from dataclasses import replace

from twisted.web.server import NOT_DONE_YET, Request

from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import PageLimits, WindowContents
from vizd.schema.messages import schema_of
from vizd.schema.openapi import Operation
from vizd.schema.schema import COUNT, NUMBER, U32, Schema, array, nullable, object_with, timestamp, with_description
from vizd.verdicts.shard_table import ShardStorage, ShardTable
from vizd.verdicts.status import ShardStatus
from vizd.web.admission import Refused
from vizd.web.api_endpoint import BUSY_RETRY_S, PacedEndpoint
from vizd.web.lock import IterativeLock
from vizd.web.parts import INCOMPLETE, STALE, DaemonParts, incomplete_fields
from vizd.web.query import AT, SHARDS
from vizd.web.read_slots import MAX_WAITING
from vizd.web.responses import PacedResponse, json_items, with_fields, write_slices
from vizd.web.scheduling import ReadScheduler, Urgency

__all__ = ["ShardsEndpoint"]

SPAN_MS = 60_000
"""The time that the measurements of an answer cover."""
MAX_EVENTS = 200_000
"""How many events one answer reads, in about 0.3 s of CPU time. If the span has more, it starts later."""
SHARED_MS = 3_000
"""Requests for the present get the same measurements for this time, so the load does not grow with the viewers."""
# How much is read from the log, and how much is written, before the reactor does other work.
_PAGE_LIMITS = PageLimits(memory_bytes=128 * 1024)
_ROWS_PER_SLICE = 50

_SHARDS = replace(SHARDS, description="only these shards")


def _schema() -> Schema:
    measured = {
        "fsync_p99_ms": with_description(nullable(COUNT), "p99 of the fsyncs, in milliseconds; null: none in the span"),
        "stalls": with_description(nullable(COUNT), "`L0Stall` events; null: nothing is known about the storage"),
        "heat": with_description(nullable(NUMBER), "the highest `SlotHeat`; null: none in the span"),
    }
    pressure = with_description(nullable(NUMBER), "the highest write pressure; null: none in the span")
    replicas = array(object_with({"node": U32, **measured, "pressure": pressure}))
    shard = {
        **schema_of(ShardStatus)["properties"],
        "elections": with_description(COUNT, "elections since `elections_from_ms`, without the shard's first one"),
        **measured,
        # This replaces the plain list of nodes in the status.
        "replicas": replicas,
    }
    answer = {
        "from_ms": timestamp("the start of the span that the measurements cover"),
        "to_ms": timestamp("the end of that span"),
        "elections_from_ms": timestamp("since when elections are counted"),
        "shards": array(object_with(shard)),
    }
    return object_with(answer, STALE | INCOMPLETE)


class ShardsEndpoint(PacedEndpoint):
    """Sends a row for each shard, now or at an earlier time."""

    log_source = "shards"
    operation = Operation(
        path="/api/shards",
        name="shards",
        summary="Each shard with its elections and the measurements of its replicas",
        parameters=(AT, _SHARDS),
        schemas={"Shards": _schema()},
        refusals=(410, 503),
    )

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._measurements = _Measurements(parts.log, parts.read_scheduler)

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
        if not is_present and self._measurements.pending_count >= MAX_WAITING:
            raise Refused(503, "busy", f"{MAX_WAITING} requests for past tables are waiting: try again", BUSY_RETRY_S)
        if self.start_response(request):
            answering = self._write_answer(request, shards, oldest_ms=oldest_ms, at_ms=at_ms, is_present=is_present)
            self.run_response(request, answering)
        return NOT_DONE_YET

    async def _write_answer(
        self, request: Request, shards: Collection[int], *, oldest_ms: int, at_ms: int, is_present: bool
    ) -> None:
        from_ms = max(oldest_ms, at_ms - SPAN_MS)
        if is_present:
            storage = await self._measurements.of_present(from_ms, at_ms)
        else:
            storage = await self._measurements.of_past(from_ms, at_ms)
        fields = self.parts.stale_field() | incomplete_fields(at_ms, self.parts.status_history.complete_from_ms)
        slices = with_fields(fields, self._slices(storage, oldest_ms, at_ms, shards))
        paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
        await write_slices(paced, slices)

    def _slices(self, storage: ShardStorage, oldest_ms: int, at_ms: int, shards: Collection[int]) -> Iterator[bytes]:
        table = ShardTable(self.parts.status_history, oldest_ms, at_ms)
        times_ms = storage.from_ms, storage.to_ms, table.elections_from_ms
        yield b'{"from_ms":%d,"to_ms":%d,"elections_from_ms":%d,"shards":[' % times_ms
        for _ in table.count_elections():
            # An empty slice ends the turn.
            yield b""
        yield from json_items(table.rows(storage, shards), _ROWS_PER_SLICE)
        yield b"]}"


class _Measurements:
    """Reads measurements from the log, one span at a time, and keeps the last results for further requests.

    :ivar pending_count: the number of requests for earlier times that are being read, or that wait for that.
    """

    def __init__(self, log: ILog, read_scheduler: ReadScheduler) -> None:
        self._log = log
        self._read_scheduler = read_scheduler
        self._lock = IterativeLock()
        # The last measurements that were read for the present, and for an earlier time.
        self._present_storage: ShardStorage | None = None
        self._past_storage: ShardStorage | None = None
        self.pending_count = 0

    async def of_present(self, from_ms: int, to_ms: int) -> ShardStorage:
        """Return the measurements of a span, or the last ones if they are at most ``SHARED_MS`` old."""
        async with self._lock:
            # The difference is negative if the clock was set back.
            if self._present_storage is None or abs(to_ms - self._present_storage.to_ms) > SHARED_MS:
                self._present_storage = await self._read_span(from_ms, to_ms, Urgency.ANSWER)
            return self._present_storage

    async def of_past(self, from_ms: int, to_ms: int) -> ShardStorage:
        """Return the measurements of an earlier span. The last ones are kept for further requests."""
        self.pending_count += 1
        try:
            async with self._lock:
                if self._past_storage is None or self._past_storage.to_ms != to_ms:
                    self._past_storage = await self._read_span(from_ms, to_ms, Urgency.PAST)
                return self._past_storage
        finally:
            self.pending_count -= 1

    async def _read_span(self, from_ms: int, to_ms: int, urgency: Urgency) -> ShardStorage:
        """Read a span of the log, one page in each turn. A span with over ``MAX_EVENTS`` loses its beginning."""
        log = self._log
        from_ms = _limit_start_ms(log, from_ms, to_ms)
        storage = ShardStorage(from_ms, to_ms)
        position = log.position_before_ms(from_ms)
        stop = log.position_before_ms(to_ms)
        while position.seq < stop.seq:
            await self._read_scheduler.schedule_read(urgency)
            page = await log.read_page(position, stop, _has_events, _PAGE_LIMITS)
            position = page.position
            for window in page.windows:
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
