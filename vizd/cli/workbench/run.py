"""A run as an incident file with a time range. That of a daemon is exported first, so that one path serves both."""

import asyncio
import sys
import tempfile
from collections.abc import AsyncIterator, Collection
from dataclasses import dataclass, field
from functools import cached_property, lru_cache, partial
from itertools import chain
from typing import NamedTuple, cast

import msgspec

from vizd.cli.lookup import daemon_now_ms, resolve_span, span_at
from vizd.cli.options import CommonOptions
from vizd.cli.progress import progress_bar
from vizd.cli.times import Time
from vizd.cli.workbench.temporary import explaining_write_errors
from vizd.client.api import Api
from vizd.client.incidents import Incident
from vizd.client.timestamps import MAX_MS
from vizd.daemon.loaded_file import LoadedFile, load_stream
from vizd.diagnosis.availability.fold import MAX_STEP_MS
from vizd.diagnosis.availability.unrecorded import unrecorded_times
from vizd.diagnosis.engines.lanes import Lanes
from vizd.diagnosis.runs.processes import RECONNECTING_MS, Crash, Processes
from vizd.diagnosis.verdicts.status import ShardStatus
from vizd.eventlog.window import ExcerptLimits, Window
from vizd.incident_file.chunks import PackedChunk
from vizd.incident_file.export import download, export
from vizd.messages.storage import Mark, Span
from vizd.stream.filter import Filter
from vizd.stream.history import end_of_range
from vizd.stream.position import position_to_text

__all__ = ["LIVE", "Gap", "NoEvents", "Run", "incident_run", "live_run"]

LIVE = "live"
"""The name of a daemon's run."""


class NoEvents(ValueError):
    """The daemon has no event up to the end of the range, and so exports no file."""


class Gap(NamedTuple):
    """A time in which events are missing. What is not known is ``None``."""

    reason: str
    from_ms: int | None
    to_ms: int | None
    node: int | None = None
    events: int | None = None


class _Event(msgspec.Struct, gc=False):
    """The fields of an event that the table needs. ``event`` is MessagePack until ``_as_json`` replaces it."""

    ts: int
    node: int
    event: msgspec.Raw
    shard: int | msgspec.UnsetType | None = msgspec.UNSET


class _Batch(msgspec.Struct):
    """An item of a ``windows`` chunk. A gap has none of these fields."""

    window_start: int = 0
    events: list[_Event] = []


_encode_lines = msgspec.json.Encoder().encode_lines


@lru_cache(maxsize=16_384)
def _as_json(packed: bytes) -> msgspec.Raw:
    """Return MessagePack as JSON. Most events repeat an earlier one, apart from their times."""
    return msgspec.Raw(msgspec.json.encode(msgspec.msgpack.decode(packed)))


@dataclass
class Run:
    """The windows of a file that start at or after ``from_ms`` and before ``to_ms``; ``None``: as far as it reaches.

    :ivar name: the file's path as typed, or ``LIVE``.
    """

    name: str
    loaded: LoadedFile
    from_ms: int | None = None
    to_ms: int | None = None
    _found_gaps: list[Gap] = field(default_factory=list)

    @classmethod
    def of_file(cls, name: str, loaded: LoadedFile, start: Time | None, end: Time | None) -> Run:
        """Return the run of a file, whose end is the present for times such as ``-5m``.

        :raises ValueError: ``start`` is after ``end``.
        """
        return cls(name, loaded, *span_at(loaded.info.to_ms, start, end))

    @property
    def first_ms(self) -> int:
        """The start of the part of the range that the file has."""
        return max(self.from_ms or 0, self.loaded.info.from_ms)

    @property
    def _past_ms(self) -> int | None:
        """The end of the range if the file continues after it. Only what was known then belongs to the run."""
        return self.to_ms if self.to_ms is not None and self.to_ms < self.loaded.info.to_ms else None

    @property
    def last_ms(self) -> int:
        """The end of the part of the range that the file has."""
        return self.loaded.info.to_ms if self._past_ms is None else self._past_ms

    @property
    def active_ms(self) -> int:
        """The time from the first window with events to the end of the last one; 0 without any."""
        times = [time for time in self.loaded.log.times_with_events() if self._has_window(time[0])]
        return times[-1][1] - times[0][0] if times else 0

    def _has_window(self, start_ms: int) -> bool:
        return self.first_ms <= start_ms and (self.to_ms is None or start_ms < self.to_ms)

    async def find_missing_windows(self) -> None:
        """Note the missing windows for ``gaps``, without unpacking the others."""
        async for _ in self.windows(only_gaps=True):
            pass

    async def windows(self, *, only_gaps: bool = False) -> AsyncIterator[Window]:
        """Yield the readable windows, and show the progress.

        Call only one of this, ``event_lines`` and ``find_missing_windows``, and only once.

        :param only_gaps: unpack and yield none, and only note those that are missing.
        """
        log = self.loaded.log
        position = log.position_before_ms(self.from_ms or 0)
        stop = end_of_range(log, self.to_ms)
        with progress_bar(not only_gaps) as update_bar:
            while position.seq < stop.seq:
                excerpt = await log.read_excerpt(position, stop, wanted=lambda _: not only_gaps)
                position = excerpt.position
                if excerpt.gap:
                    self._found_gaps.append(
                        Gap("corrupt", excerpt.gap.from_ms, excerpt.gap.to_ms, events=excerpt.gap.events)
                    )
                for window in excerpt.windows:
                    yield window
                update_bar(position.end_ms or 0, self.first_ms, self.last_ms)
                await asyncio.sleep(0)  # Lets Ctrl-C cancel the task.

    async def event_lines(self, wanted: Filter) -> AsyncIterator[tuple[bytes, int]]:
        """As ``windows``, but yield the events of each window that pass a filter, as JSON lines, and their number."""
        if not (wanted.matches_all and self.loaded.log_chunks):
            async for window in self.windows():
                events, _ = window.select_events(wanted.matches)
                yield b"\n".join([*events, b""]), len(events)
            return
        # A window also has the facets and the marks of its events. Without these, reading takes half the time.
        await self.find_missing_windows()
        with progress_bar() as update_bar:
            for chunk in self.loaded.log_chunks:
                for batch in self._batches_in(chunk):
                    yield _encode_lines(batch.events), len(batch.events)
                update_bar(chunk.head.to_ms or 0, self.first_ms, self.last_ms)
                await asyncio.sleep(0)

    def _batches_in(self, chunk: PackedChunk) -> list[_Batch]:
        """Return the windows of a chunk that are in the range."""
        head = chunk.head
        end_ms = MAX_MS if self.to_ms is None else self.to_ms
        if (head.to_ms or 0) < self.first_ms or (head.from_ms or 0) >= end_ms:
            return []
        try:
            batches = chunk.items(_Batch)
            for event in chain.from_iterable(batch.events for batch in batches):
                event.event = _as_json(bytes(event.event))
        except ValueError:
            self._found_gaps.append(Gap("corrupt", head.from_ms, head.to_ms, events=head.events))
            return []
        return [batch for batch in batches if batch.events and self._has_window(batch.window_start)]

    def names(self) -> dict[int, str]:
        """Return the name of each node that has published by the end of the range, by its number."""
        nodes = self.loaded.folds.coverage.describe_nodes(to_ms=self.to_ms)
        return {node["node"]: node["name"] for node in nodes}

    @cached_property
    def _processes(self) -> Processes:
        log = self.loaded.log
        processes = Processes(self.first_ms, self.last_ms)
        stop = log.position_before_ms(self.last_ms + RECONNECTING_MS)
        for window in log.windows(log.position_before_ms(self.first_ms), stop, ExcerptLimits(needs_events=False)):
            processes.add_marks(window.start_ms, window.end_ms, window.marks)
        for _ in processes.read_statuses(self.loaded.folds.cluster.history):
            pass
        return processes

    def crashes(self) -> list[Crash]:
        """Return the processes that have ended without a leave in the range, the oldest first."""
        return self._processes.crashes()

    def restarted_nodes(self) -> set[int]:
        """Return the nodes whose process has started in the range, and was not their first."""
        return self._processes.restarted_nodes()

    def knows_leader(self) -> bool:
        """Return whether any shard has, or has had, a known leader at the end of the range."""
        statuses = self.loaded.folds.cluster.history.at(self.last_ms)
        return any(isinstance(status, ShardStatus) and status.latest_leader is not None for status in statuses)

    def incidents(self) -> list[Incident]:
        """Return the items of ``/api/incidents`` that overlap the range, the oldest first."""
        if self.first_ms >= self.last_ms:
            return []
        fold = self.loaded.folds.incidents
        known = fold.between(None, None) if self._past_ms is None else fold.at(self._past_ms)
        in_range = [incident for incident in known if incident.overlaps(self.from_ms, self.to_ms)]
        in_range.sort(key=lambda incident: incident.from_ms)
        epoch = self.loaded.log.epoch
        return [cast(Incident, incident.fields(partial(position_to_text, epoch))) for incident in in_range]

    async def storage(self, kinds: Collection[str]) -> AsyncIterator[Span | Mark]:
        """Yield all ``spans`` and then all ``marks`` of ``/api/storage`` that have these kinds. Call it only once."""
        if self.first_ms >= self.last_ms:
            return
        storage = self.loaded.folds.storage
        # An event can have the time at which the last window ends.
        end_ms = self.last_ms + 1 if self._past_ms is None else self._past_ms
        lanes = Lanes((self.first_ms, end_ms), shards=(), kinds=kinds, limit=sys.maxsize)
        for steps in (storage.pending_steps, lanes.collect(storage, nodes=(), at_ms=self._past_ms)):
            for _ in steps:
                await asyncio.sleep(0)
        if lanes.omitted:
            self._found_gaps.append(Gap("limit", self.first_ms, self.last_ms))
        tables = lanes.tables()
        for name in ("spans", "marks"):
            for row in tables[name]:
                yield row

    def gaps(self) -> list[Gap]:
        """Return the gaps in the order of their starts. ``windows`` and ``storage`` find some, so call them first."""
        folds = self.loaded.folds
        gaps = [*self._found_gaps, *self._unrecorded_gaps()]
        gaps += [Gap("crash", crash.at_ms, crash.replaced_ms, crash.node) for crash in self.crashes()]
        for node in folds.coverage.describe_nodes(self.from_ms, self.to_ms):
            for reason in ("lost", "disconnected"):
                gaps += [Gap(reason, node=node["node"], **span) for span in node[reason]]
        if folds.coverage.is_truncated_since(self.first_ms):
            gaps.append(Gap("limit", self.first_ms, None))
        for complete_from_ms in (folds.storage.history.packed.complete_from_ms, folds.incidents.complete_from_ms):
            if complete_from_ms > self.first_ms:
                gaps.append(Gap("limit", self.first_ms, complete_from_ms))
        return sorted(gaps, key=lambda gap: gap.from_ms or 0)

    def _unrecorded_gaps(self) -> list[Gap]:
        """Return the times of the range before the file, after it, and in which its daemon did not run."""
        loaded = self.loaded
        info = loaded.info
        times = unrecorded_times(loaded.log.running_times(MAX_STEP_MS), self.first_ms, self.last_ms)
        gaps = [Gap("unrecorded", time["from_ms"], time["to_ms"]) for time in times]
        if loaded.lacks_start(self.from_ms):
            reason = "trimmed" if loaded.is_start_lost else "unrecorded"
            gaps.append(Gap(reason, self.from_ms or None, min(info.from_ms, self.to_ms or info.from_ms)))
        end_ms = max(info.to_ms, self.from_ms or 0)
        if loaded.is_cut_off and self._past_ms is None:
            gaps.append(Gap("corrupt", end_ms, self.to_ms))
        elif max(self.to_ms or 0, end_ms) > info.to_ms + MAX_STEP_MS:
            gaps.append(Gap("unrecorded", end_ms, self.to_ms))
        return gaps


async def live_run(options: CommonOptions, start: Time | None, end: Time | None) -> Run:
    """Return a range of the daemon's log.

    :raises DaemonError: a request has failed.
    :raises ValueError: an option is invalid, or the file is too large; ``NoEvents``.
    """
    async with options.api() as api:
        from_ms, to_ms = await resolve_span(api, start, end)
        # Only a range with an end waits for the newest windows.
        end_ms = await daemon_now_ms(api) if to_ms is None else to_ms
        # The daemon exports no range without an event, but such a range can have incidents and gaps.
        export_from_ms = await _last_event_ms(api, end_ms)
        with explaining_write_errors(), tempfile.TemporaryFile() as file, progress_bar() as update_bar:
            await export(
                api,
                file,
                from_ms=min(from_ms or 0, export_from_ms) or None,
                to_ms=end_ms,
                progress=lambda at_ms, first_ms: update_bar(at_ms, first_ms, end_ms),
            )
            file.seek(0)
            return Run(LIVE, load_stream(file), from_ms, to_ms)


async def _last_event_ms(api: Api, to_ms: int) -> int:
    """Return the start of the last window with events before a time.

    :raises NoEvents: there is none.
    """
    starts_ms = [item["window_start"] async for item in api.history(to_ms=to_ms, last=1) if "events" in item]
    if not starts_ms:
        raise NoEvents("the daemon has no events up to the end of this time span")
    return int(starts_ms[-1])


async def incident_run(api: Api, incident_id: str, part: str | None) -> Run:
    """Return the time of an incident, or of one of its parts in the archive.

    :raises DaemonError: a request has failed, or there is no such incident.
    """
    with explaining_write_errors(), tempfile.TemporaryFile() as file:
        await download(api, incident_id, file, part=part)
        file.seek(0)
        return Run(LIVE, load_stream(file))
