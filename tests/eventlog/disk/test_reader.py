"""How often blocks are read from the database, and how many are kept."""

from collections import Counter
from pathlib import Path

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import opened_here
from tests.support.eventlog.drafts import draft
from tests.support.eventlog.small_blocks import seal_early
from tests.support.stream.conversation import now
from vizd.eventlog.disk import reader
from vizd.eventlog.window import ExcerptLimits, Position

READERS = 30
BLOCKS_PER_READER = 3
MAX_KEPT_AHEAD = 5


class ManyReadersTests(SynchronousTestCase):
    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(reader, "MAX_KEPT_AHEAD", MAX_KEPT_AHEAD)
        self.log = opened_here(Path(self.mktemp()), Clock(), 3_600_000, 1 << 30)
        self.addCleanup(lambda: now(self.log.close()))
        self.log._log_writer._connection.execute("PRAGMA synchronous = OFF")
        self.queries: list[str] = []
        [(_, only_reader)] = self.log._block_cache._readers
        only_reader._connection.set_trace_callback(self.queries.append)

    def fill(self, blocks: int) -> list[Position]:
        """Append blocks of three windows, and return the position before each."""
        while len(self.log._headers) < blocks:
            self.log.append(draft(10_000 + 50 * self.log.head.seq, events=5))
        return [header.before for header in self.log._headers]

    def read(self, position: Position, stop: Position) -> Position:
        """Read an excerpt that has room for four windows."""
        return now(self.log.read_excerpt(position, stop, lambda _: True, ExcerptLimits(memory_bytes=400))).position

    def test_histories_that_take_turns_read_each_block_once(self) -> None:
        starts = self.fill(READERS * BLOCKS_PER_READER + 1)[::BLOCKS_PER_READER]
        positions, stops = starts[:-1], starts[1:]
        while positions != stops:
            positions = list(map(self.read, positions, stops, strict=False))
            self.assertLessEqual(len(self.log._block_cache._ahead), MAX_KEPT_AHEAD)
        self.assertEqual(list(Counter(self.queries).values()), [1] * READERS * BLOCKS_PER_READER)

    def test_the_blocks_of_an_abandoned_history_make_room_for_others(self) -> None:
        self.patch(reader, "ABANDONED_AFTER", 3)
        starts = self.fill(20)
        counts = []
        for index in 0, 10, 11, 12, 13:
            self.queries.clear()
            self.read(starts[index], self.log.tail)
            counts.append(len(self.queries))
        self.assertEqual(counts, [1 + MAX_KEPT_AHEAD, 1, 1, 1 + MAX_KEPT_AHEAD, 0])

    def test_an_excerpt_ends_when_its_blocks_have_many_facets_to_decode(self) -> None:
        starts = self.fill(10)
        # Each block counts 2, its windows 3, and its facets 3.
        excerpt = now(self.log.read_excerpt(starts[0], self.log.tail, lambda _: True, ExcerptLimits(scanned=16)))
        self.assertEqual(excerpt.position, starts[2])
