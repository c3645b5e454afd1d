"""``GET /api/shards``: the table of shards, with the measurements of their replicas."""

from bisect import bisect_left
from collections.abc import Collection, Iterator
from dataclasses import replace

from twisted.internet.defer import DeferredLock
from twisted.web.server import NOT_DONE_YET, Request

from vizd.eventlog.window import PageLimits
from vizd.schema.messages import schema_of
from vizd.schema.openapi import Operation
from vizd.schema.schema import COUNT, MS, NUMBER, U32, Schema, array, nullable, object_with, with_description
from vizd.verdicts.shard_table import ShardStorage, ShardTable
from vizd.verdicts.status import ShardStatus
from vizd.web.admission import Refused
from vizd.web.parts import DaemonParts
from vizd.web.query import AT, SHARDS, STALE
from vizd.web.responses import PacedEndpoint, PacedResponse, json_items, with_fields, write_slices
from vizd.web.scheduling import Urgency

__all__ = ["ShardsEndpoint"]

SPAN_MS = 60_000
MAX_EVENTS = 200_000
"""Read for one answer, in about 0.3 s of CPU time. If the span has more, it begins later."""
SHARED_MS = 3_000
"""Requests for the present get the same measurements for this time, so the load does not grow with the viewers."""
MAX_PENDING = 8
"""Requests for earlier times, of all clients together. Further ones are answered with 503."""
_PAGE_LIMITS = PageLimits(memory_bytes=128 * 1024)
_SHARDS = replace(SHARDS, description="only these shards")


def _schema() -> Schema:
    measured = {
        "fsync_p99_ms": with_description(nullable(COUNT), "null: no fsync in the span"),
        "stalls": with_description(nullable(COUNT), "`L0Stall` events; null: nothing is known about the storage"),
        "heat": with_description(nullable(NUMBER), "the highest `SlotHeat`; null: none in the span"),
    }
    pressure = with_description(nullable(NUMBER), "the highest write pressure; null: none in the span")
    replicas = array(object_with({"node": U32, **measured, "pressure": pressure}))
    shard = object_with({**schema_of(ShardStatus)["properties"], "elections": COUNT, **measured, "replicas": replicas})
    return object_with({"from_ms": MS, "to_ms": MS, "elections_from_ms": MS, "shards": array(shard)}, STALE)


class ShardsEndpoint(PacedEndpoint):
    """See ``docs/reference/http.md``, "Table of shards". One span is read at a time."""

    log_source = "shards"
    operation = Operation(
        "/api/shards",
        "shards",
        "Each shard with its elections and the measurements of its replicas",
        (AT, _SHARDS),
        {"Shards": _schema()},
        refusals=("410", "503"),
    )

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._lock = DeferredLock()
        self._pending_count = 0
        self._kept: dict[bool, ShardStorage] = {}
        """The last result for the present, and the last one for an earlier time."""

    def get(self, request: Request) -> int:
        query, log = self.query(request), self.parts.log
        asked_ms, only = query[AT], frozenset(query[_SHARDS])
        now_ms = self.parts.now_ms()
        at_ms = now_ms if asked_ms is None else min(asked_ms, now_ms)
        oldest_ms, is_present = min(log.oldest_start_ms or at_ms, now_ms), at_ms == now_ms
        if at_ms < oldest_ms:
            raise Refused(410, "gone", f"at: the log no longer contains this time: the oldest is {oldest_ms}")
        if not is_present and self._pending_count >= MAX_PENDING:
            raise Refused(503, "busy", f"{MAX_PENDING} requests for past tables are waiting: try again", 1)
        if self.start_response(request):
            self.run_response(request, self._write_answer(request, oldest_ms, at_ms, is_present, only))
        return NOT_DONE_YET

    async def _write_answer(
        self, request: Request, oldest_ms: int, at_ms: int, is_present: bool, only: Collection[int]
    ) -> None:
        self._pending_count += not is_present
        try:
            await self._lock.acquire()
            try:
                storage = self._kept.get(is_present)
                if storage is None or abs(at_ms - storage.to_ms) > (SHARED_MS if is_present else 0):
                    urgency = Urgency.ANSWER if is_present else Urgency.PAST
                    storage = self._kept[is_present] = await self._read(max(oldest_ms, at_ms - SPAN_MS), at_ms, urgency)
            finally:
                self._lock.release()
        finally:
            self._pending_count -= not is_present
        slices = with_fields(self.parts.stale_field(), self._slices(storage, oldest_ms, at_ms, only))
        await write_slices(PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER), slices)

    async def _read(self, from_ms: int, to_ms: int, urgency: Urgency) -> ShardStorage:
        log = self.parts.log
        stop = log.position_before_ms(to_ms)
        least = stop.total_events - MAX_EVENTS
        from_ms += bisect_left(range(from_ms, to_ms), least, key=lambda ms: log.position_before_ms(ms).total_events)
        storage, position = ShardStorage(from_ms, to_ms), log.position_before_ms(from_ms)
        while position.seq < stop.seq:
            await self.parts.read_scheduler.schedule_read(urgency)
            page = await log.read_page(position, stop, lambda contents: bool(contents.types), _PAGE_LIMITS)
            position = page.position
            for window in page.windows:
                storage.add_window(window)
        return storage

    def _slices(self, storage: ShardStorage, oldest_ms: int, at_ms: int, only: Collection[int]) -> Iterator[bytes]:
        table = ShardTable(self.parts.statuses, oldest_ms, at_ms)
        times = storage.from_ms, storage.to_ms, table.elections_from_ms
        yield b'{"from_ms":%d,"to_ms":%d,"elections_from_ms":%d,"shards":[' % times
        yield from json_items(table.rows(storage, only), 50)
        yield b"]}"
