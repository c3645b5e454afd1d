"""Tests of ``/api/history?last=N``: filters and backward paging are compared with brute force, in each kind of log."""

import io
import json
import random
import sqlite3
from contextlib import closing
from typing import Any
from urllib.parse import urlencode

from twisted.internet import reactor
from twisted.internet.task import Clock, deferLater
from twisted.trial.unittest import TestCase

from tests.support.eventlog.disk import Directories
from tests.support.eventlog.drafts import mark
from tests.support.eventlog.redis import Logs
from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import draft, memory_log, window_event
from tests.support.search import SEARCH
from tests.support.stream.reference_filter import ID_ITEMS, POOL, TYPE_ITEMS, passes
from tests.support.web.memory_http import Answer, Browser
from tests.support.web.parts import some_parts
from vizd.daemon.file_content import FileContent
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.redis import unread_blocks
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Window
from vizd.folds import Settings
from vizd.incident_file.reader import IncidentReader
from vizd.incident_file.stored import LogHeader
from vizd.incident_file.writer import IncidentWriter
from vizd.stream.backward_search import BackwardSearch
from vizd.stream.filter import Filter
from vizd.web import file_export
from vizd.web.admission import Admission
from vizd.web.endpoints.history import HistoryEndpoint
from vizd.web.read_slots import ReadSlots
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root

WINDOWS = 150
QUERIES = round(12 * SEARCH)
FSYNC = window_event("Wal.Fsync", node=2, owner=1)

Batches = list[tuple[int, list[Any]]]
"""The start and the events of each window."""


class Paging:
    """Mixed into a ``TestCase``: fills a log at random, and checks random requests to it."""

    def setUp(self) -> None:
        seal_early(self.patch)
        self.chance = random.Random(None if SEARCH != 1 else 82)
        self.windows: list[Window] = []
        self.clock = Clock()
        self.sites: dict[ILog, Root] = {}

    async def fill(self, log: ILog) -> None:
        """Append windows that are empty, mixed, or mostly fsyncs, so that some blocks have rare events."""
        log.listen(self.windows.append)
        seq = 0
        for number in range(WINDOWS):
            events = self.chance.choices(POOL, k=self.chance.choice((0, 0, 1, 1, 6)))
            events += [FSYNC] * self.chance.choice((0, 0, 0, 45))
            seq += len(events)
            log.append(draft(10_000 + 50 * number, events, marks=[mark(seq, len(events))] if events else []))
            if number % 5 == 4:
                await log.flush()
        self.events = {each.start_ms: [json.loads(text) for text in each.fragments] for each in self.windows}

    def site_of(self, log: ILog) -> Root:
        if log not in self.sites:
            admission = Admission()
            parts = some_parts(admission, log=log, read_slots=ReadSlots(), read_scheduler=ReadScheduler(self.clock))
            self.sites[log] = Root(admission)
            self.sites[log].add_endpoint("/api/history", HistoryEndpoint(parts))
        return self.sites[log]

    async def get(self, log: ILog, **parameters: Any) -> dict[str, Any]:
        browser = Browser(self.site_of(log), self.clock)
        given = {name: value for name, value in parameters.items() if value is not None}
        browser.ask(f"/api/history?{urlencode(given, doseq=True)}")
        self.clock.advance(0)
        while not browser.transport.value().endswith(b"\r\n0\r\n\r\n"):
            await deferLater(reactor, 0)  # A thread reads a block.
            self.clock.advance(0)
        answer: dict[str, Any] = Answer(browser.transport.value()).json
        return answer

    async def check_random_requests(self, log: ILog, missing: Any = ()) -> None:
        """:param missing: the seqs of the windows that are in gaps."""
        self.assertGreater(log.tail.seq - log.oldest.seq, 30, "the log has blocks")
        readable = [each.start_ms for each in self.windows if each.seq not in missing]
        chance = self.chance
        await self.check_request(log, readable, 1, None, {"types": [], "nodes": [], "shards": []}, last=150)
        for _ in range(QUERIES):
            lists = {
                "types": chance.sample(TYPE_ITEMS, chance.choice((0, 1, 1, 4))),
                "nodes": chance.sample(ID_ITEMS, chance.choice((0, 0, 1, 2))),
                "shards": chance.sample(ID_ITEMS, chance.choice((0, 0, 1, 2))),
            }
            earlier_ms, later_ms = sorted(chance.randrange(9_000, 19_000) for _ in range(2))
            from_ms, to_ms = chance.choice((None, earlier_ms)), chance.choice((None, later_ms))
            await self.check_request(log, readable, from_ms, to_ms, lists, last=chance.choice((3, 20, 60, 400)))

    async def check_request(
        self, log: ILog, readable: list[int], from_ms: int | None, to_ms: int | None, lists: dict[str, Any], last: int
    ) -> None:
        starts = [start for start in readable if (from_ms or 0) <= start < (to_ms or 2**63)]
        passing = [(start, [event for event in self.events[start] if passes(event, **lists)]) for start in starts]
        unread: Batches = [(start, events) for start, events in passing if events]
        request = {"from": from_ms, "to": to_ms, **lists}
        forwards = await self.get(log, **request)
        self.assertEqual(batches_of(forwards), unread, request)

        gaps = []
        while True:
            excerpt = await self.get(log, **request, last=last)
            right = take_newest(unread, last)
            self.assertEqual(batches_of(excerpt), right, (request, last))
            self.assertEqual(excerpt["next_to"], right[0][0] if unread else None, (request, last))
            self.assertEqual(excerpt["log_from_ms"], log.oldest_start_ms)
            gaps[:0] = excerpt["gaps"]
            if excerpt["next_to"] is None:
                break
            request["to"] = excerpt["next_to"]
        self.assertEqual(gaps, forwards["gaps"], (request, last))

    async def gap_reasons(self, log: ILog) -> list[str]:
        answer = await self.get(log, **{"from": 1})
        return [gap["reason"] for gap in answer["gaps"]]


def batches_of(answer: dict[str, Any]) -> Batches:
    return [(batch["window_start"], batch["events"]) for batch in answer["batches"]]


def take_newest(batches: Batches, count: int) -> Batches:
    """Remove and return the fewest batches at the end that have ``count`` events, or all."""
    taken: Batches = []
    while batches and sum(len(events) for _, events in taken) < count:
        taken.insert(0, batches.pop())
    return taken


class MemoryTests(Paging, TestCase):
    async def test_in_a_trimmed_log(self) -> None:
        self.patch(Segment, "MAX_AGE_MS", 1_000)
        log = memory_log(max_age_ms=5_000)
        await self.fill(log)
        self.assertEqual(await self.gap_reasons(log), ["trimmed"])
        await self.check_random_requests(log, missing=range(log.oldest.seq + 1))

    async def test_a_search_ends_if_its_range_is_trimmed_meanwhile(self) -> None:
        log = memory_log(max_age_ms=10_000)
        await self.fill(log)
        search = BackwardSearch(log, log.oldest, log.head, Filter.of(), event_count=10**6)
        await search.step()
        for number in range(20):
            log.append(draft(10**9 + number))
        self.assertGreaterEqual(log.oldest.seq, WINDOWS)
        self.assertEqual((search.is_done, search.from_ms), (True, None))


class DiskTests(Paging, Directories):
    async def test_in_the_log_that_has_written_the_blocks(self) -> None:
        log = await self.opened(self.directory())
        await self.fill(log)
        await self.check_random_requests(log)

    async def test_after_a_restart_with_a_damaged_header_and_damaged_events(self) -> None:
        directory = self.directory()
        log = await self.opened(directory)
        await self.fill(log)
        await self.shut(log)
        with closing(sqlite3.connect(directory / "log.sqlite3")) as connection:
            seqs = [seq for (seq,) in connection.execute("SELECT seq FROM blocks ORDER BY seq")]
            connection.execute("UPDATE blocks SET head = x'00' WHERE seq = ?", (seqs[5],))
            connection.execute("UPDATE blocks SET rest = x'00' WHERE seq = ?", (seqs[20],))
            connection.commit()
        log = await self.opened(directory)
        self.assertEqual(await self.gap_reasons(log), ["restart", "corrupt", "corrupt"])
        await self.check_random_requests(log, missing={*range(seqs[5], seqs[6]), *range(seqs[20], seqs[21])})

    async def test_a_search_for_a_kind_skips_the_other_blocks_of_its_type_also_after_a_restart(self) -> None:
        directory = self.directory()
        log = await self.opened(directory)
        for number in range(60):
            log.append(draft(50 * number, [window_event("Lsm.L0Stall" if number == 7 else "Lsm.FlushStart")] * 5))
            await log.flush()
        stalls = Filter.of(["Lsm.L0Stall"])

        def blocks_to_read() -> int:
            return sum(stalls.may_match(header.everything) for header in log._headers)

        self.assertEqual((blocks_to_read(), len(log._headers) > 10), (1, True))
        await self.shut(log)
        log = await self.opened(directory)
        while blocks_to_read() > 1:
            await deferLater(reactor, 0)
        answer = await self.get(log, types="Lsm.L0Stall", last=1)
        self.assertEqual([start for start, _ in batches_of(answer)], [350])


class RedisTests(Paging, Logs):
    KEEPS = False

    async def test_in_the_log_that_has_written_the_windows_and_in_one_that_has_joined(self) -> None:
        self.patch(unread_blocks, "BLOCK_EVENTS", 30)
        url = self.redis().url
        log = await self.opened(url)
        await self.fill(log)
        await self.check_random_requests(log)
        await self.check_random_requests(await self.opened(url, nodes=()))


class FileTests(Paging, TestCase):
    async def test_in_a_file_that_lacks_some_windows(self) -> None:
        await self.fill(memory_log())
        self.patch(file_export, "_MAX_BLOCK_WINDOWS", 4)
        file = io.BytesIO()
        writer = IncidentWriter(file)
        header = LogHeader(bytes(8), START, Settings(), exact=True)
        writer.start(
            url="", from_ms=0, to_ms=None, at_ms=0, state_is_truncated=False, unknown=(), coverage={}, log=header
        )
        blocks = file_export._BlockWriter(writer)
        for first, end in ((0, 60), (70, WINDOWS)):
            blocks.add_windows(self.windows[first - 1].position if first else START, self.windows[first:end])
            blocks.end_block()
        writer.end()
        content = FileContent(IncidentReader(io.BytesIO(file.getvalue()), 1 << 30), 1 << 30)
        list(content.read())
        self.assertEqual(await self.gap_reasons(content.log), ["restart", "corrupt"])
        await self.check_random_requests(content.log, missing=range(61, 71))
