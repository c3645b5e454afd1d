"""``GET /api/storage``, ``/api/storage/fsyncs`` and ``/api/storage/heat``: what the storage engines did over time.

``vizd.diagnosis.engines`` computes the answers.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

import msgspec
from twisted.web.server import NOT_DONE_YET, Request

from vizd.diagnosis.engines.fsyncs import FsyncHistograms
from vizd.diagnosis.engines.heat import FSYNCS, OPERATIONS, HeatMap
from vizd.diagnosis.engines.lanes import KINDS, Lanes
from vizd.diagnosis.engines.outages import OutageReader
from vizd.eventlog.window import ExcerptLimits
from vizd.events.selection import split_list
from vizd.messages.storage import Storage, StorageFsyncs, StorageHeat
from vizd.schema.messages import named_schemas
from vizd.schema.openapi import Operation, Parameter
from vizd.schema.schema import array, string_enum
from vizd.schema.shared import ALL_FORMATS
from vizd.state.packed_history import TimeRange
from vizd.state.timeline.steps import Steps
from vizd.stream.filter import Filter
from vizd.web.answer_limits import incomplete_fields
from vizd.web.api_endpoint import PacedEndpoint
from vizd.web.parts import DaemonParts
from vizd.web.query import AT, FROM, NODES, SHARDS, TO, InvalidParameter, Query, invalid_value, number
from vizd.web.read_slots import ReadSlots
from vizd.web.responses import PacedResponse, json_items, write_slices
from vizd.web.scheduling import Urgency
from vizd.web.sliced_endpoint import SharedEndpoint

__all__ = ["FsyncsEndpoint", "HeatEndpoint", "StorageEndpoint"]

_DEFAULT_LIMIT = 2_000
_MAX_LIMIT = 10_000
"""So many spans are about 2.5 MB."""
_DAY_MS = 86_400_000
# How much is read from the log, and how much is written, before the reactor does other work.
_EXCERPT_LIMITS = ExcerptLimits(memory_bytes=512 * 1024)
_ROWS_PER_SLICE = 100


def _parse_metric(text: str | None) -> str | None:
    if text is not None and text not in (OPERATIONS, FSYNCS):
        raise invalid_value("metric", text, f"{OPERATIONS} or {FSYNCS}")
    return text


def _parse_kinds(text: str | None) -> frozenset[str]:
    kinds = split_list(text)
    for kind in kinds:
        if kind not in KINDS:
            raise invalid_value("kinds", kind, ", ".join(KINDS))
    return frozenset(kinds)


_KINDS = Parameter("kinds", array(string_enum(KINDS)), "only spans and marks of these kinds", _parse_kinds)
_NODES = replace(NODES, description="only these nodes")
_SHARDS = replace(SHARDS, description="only these shards")
_SHARD = number("shard", "only the replicas of this shard", "the number of a shard", maximum=2**32 - 1)
_LIMIT = number(
    "limit",
    f"the most single spans, and the most single marks; default: {_DEFAULT_LIMIT}",
    expected=f"a number from 1 to {_MAX_LIMIT}",
    minimum=1,
    maximum=_MAX_LIMIT,
)
_STEP = number(
    "step_ms",
    "the length of a step; rounded up to a multiple of the resolution that is kept",
    expected=f"a number from 1 to {_DAY_MS}",
    minimum=1,
    maximum=_DAY_MS,
)
_METRIC = Parameter(
    "metric", string_enum((OPERATIONS, FSYNCS)), "default: `operations` if the nodes count them", _parse_metric
)


class StorageEndpoint(SharedEndpoint):
    """Sends the spans and marks of a time range."""

    log_source = "storage"
    operation = Operation(
        path="/api/storage",
        name="storage",
        summary="Flushes, compactions and stalls, each from its start to its end",
        parameters=(FROM, TO, _NODES, _SHARDS, _KINDS, AT, _LIMIT),
        schemas=named_schemas(Storage, formats=ALL_FORMATS),
    )

    def slices(self, query: Query) -> Iterator[bytes]:
        at_ms = query[AT]
        time_range = _range_in_log(self.parts, query, at_ms)
        lanes = Lanes(time_range, frozenset(query[_SHARDS]), query[_KINDS], query[_LIMIT] or _DEFAULT_LIMIT)
        return self._slices(lanes, time_range, frozenset(query[_NODES]), at_ms)

    def _slices(
        self, lanes: Lanes, time_range: TimeRange, nodes: Collection[int], at_ms: int | None
    ) -> Iterator[bytes]:
        storage = self.parts.storage
        from_ms, to_ms = time_range
        yield b"{"
        yield from _turns(storage.pending_steps)
        fields = incomplete_fields(from_ms, storage.history.packed.complete_from_ms)
        if from_ms < to_ms:
            yield from _turns(lanes.collect(storage, nodes, at_ms))
        fields |= {"from_ms": from_ms, "to_ms": to_ms, "omitted": lanes.omitted}
        yield from _rest_of_object(fields, lanes.tables(), _ROWS_PER_SLICE)


class HeatEndpoint(SharedEndpoint):
    """Sends a row for each shard, with a count for each time step."""

    # Less than a period of the counts. With it, the work does not grow with the number of excerpts.
    shared_ms = 2_000
    log_source = "storage"
    operation = Operation(
        path="/api/storage/heat",
        name="storageHeat",
        summary="The operations or fsyncs of each shard over time, and when it took no writes",
        parameters=(FROM, TO, _STEP, _SHARDS, _METRIC),
        schemas=named_schemas(StorageHeat, formats=ALL_FORMATS),
    )

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self._outages = OutageReader(parts.status_history)

    def slices(self, query: Query) -> Iterator[bytes]:
        from_ms, to_ms = _range_in_log(self.parts, query)
        heat = HeatMap((from_ms, to_ms), query[_STEP], frozenset(query[_SHARDS]), query[_METRIC])
        return self._slices(heat, from_ms)

    def _slices(self, heat: HeatMap, from_ms: int) -> Iterator[bytes]:
        storage = self.parts.storage
        statuses = self.parts.status_history
        yield b"{"
        yield from _turns(storage.pending_steps)
        yield from _turns(heat.collect(storage.activity, self._outages, storage.cluster.coverage))
        limits_ms = (storage.activity.packed.complete_from_ms, statuses.complete_from_ms, heat.truncated_until_ms)
        fields = incomplete_fields(from_ms, max(limits_ms)) | heat.fields()
        yield from _rest_of_object(fields, {"shards": heat.rows()}, _ROWS_PER_SLICE)


class FsyncsEndpoint(PacedEndpoint[DaemonParts]):
    """Sends the histograms of whole nodes, or of the replicas of one shard."""

    is_costly = True
    log_source = "storage"
    operation = Operation(
        path="/api/storage/fsyncs",
        name="storageFsyncs",
        summary="Histograms of the fsync durations in equal time steps",
        parameters=(FROM, TO, _STEP, _NODES, _SHARD),
        schemas=named_schemas(StorageFsyncs, formats=ALL_FORMATS),
        refusals=(503,),
    )

    def queue_of(self, request: Request) -> ReadSlots | None:
        # The histograms of whole nodes are in the timeline.
        return None if self.query(request)[_SHARD] is None else self.parts.read_slots

    def get(self, request: Request) -> int:
        query = self.query(request)
        from_ms, to_ms = query.range_ms()
        shard = query[_SHARD]
        try:
            steps = self.parts.timeline.steps(from_ms, to_ms, query[_STEP]) or Steps(from_s=0, step_s=1, count=0)
            wanted = Filter.of(["Wal"], query[_NODES], [] if shard is None else [shard])
        except ValueError as why:
            raise InvalidParameter(str(why)) from None
        requested = from_ms, to_ms
        fields = self.parts.limits.stale_field() | self.parts.limits.unknown_time_fields(
            described=requested, requested=requested
        )
        if self.start_response(request):
            self.run_response(request, self._write_answer(request, steps, wanted, fields))
        return NOT_DONE_YET

    async def _write_answer(self, request: Request, steps: Steps, wanted: Filter, fields: dict[str, Any]) -> None:
        paced = PacedResponse(request, self.parts.read_scheduler, Urgency.ANSWER)
        paced.write(b"{")
        histograms = FsyncHistograms(steps, self.parts.timeline.coverage)
        if wanted.shards.included:
            complete_from_ms = await self._read_log(histograms, steps, wanted)
            fields |= incomplete_fields(steps.from_s * 1_000, complete_from_ms)
        else:
            for _ in histograms.collect(self.parts.timeline, wanted.nodes.included):
                await paced.wait_until_ready()
            if self.parts.timeline.truncated:
                fields["truncated"] = True
        slices = _rest_of_object(fields | histograms.fields(), {"nodes": histograms.rows()}, rows_per_slice=1)
        await write_slices(paced, slices)

    async def _read_log(self, histograms: FsyncHistograms, steps: Steps, wanted: Filter) -> int:
        """Count the events of the steps. Return the end of the last gap in them; 0 if there is none."""
        log = self.parts.log
        position = log.position_before_ms(steps.from_s * 1_000)
        stop = log.position_before_ms(steps.to_s * 1_000)
        complete_from_ms = 0
        while position.seq < stop.seq:
            async with self.parts.read_slots.hold(self.parts.read_scheduler):
                excerpt = await log.read_excerpt(position, stop, wanted.may_match, _EXCERPT_LIMITS)
            position = excerpt.position
            if excerpt.gap is not None:
                complete_from_ms = excerpt.gap.to_ms or steps.to_s * 1_000
            for window in excerpt.windows:
                fragments, _ = window.select_events(wanted.matches)
                histograms.add_events(window.start_ms // 1_000, fragments)
        return complete_from_ms


def _range_in_log(parts: DaemonParts, query: Query, at_ms: int | None = None) -> TimeRange:
    """Return the part of the requested range that the log has, or had at ``at_ms``."""
    from_ms, to_ms = query.range_ms()
    newest_ms = parts.log.head.end_ms or 0
    if at_ms is not None:
        newest_ms = min(newest_ms, at_ms)
    # The newest millisecond is a part of the range: an event can have the time at which its window ends.
    end_ms = newest_ms + 1 if to_ms is None else min(to_ms, newest_ms + 1)
    oldest_ms = parts.log.oldest_start_ms
    start_ms = end_ms if oldest_ms is None else max(from_ms or 0, oldest_ms)
    return min(start_ms, end_ms), end_ms


def _turns(steps: Iterator[None]) -> Iterator[bytes]:
    """Do each step in a turn of its own: an empty slice ends the turn."""
    for _ in steps:
        yield b""


def _rest_of_object(
    fields: dict[str, Any], tables: Mapping[str, Iterator[Any]], rows_per_slice: int
) -> Iterator[bytes]:
    """Yield a JSON object after its opening brace: some fields, and then an array for each table."""
    yield msgspec.json.encode(fields)[1:-1]
    for name, rows in tables.items():
        yield b',"%b":[' % name.encode()
        yield from json_items(rows, rows_per_slice)
        yield b"]"
    yield b"}"
