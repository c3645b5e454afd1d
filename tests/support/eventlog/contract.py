"""Tests for all implementations of ``ILog``. The test module of each implementation mixes them in."""

from collections.abc import Callable, Iterable
from typing import Any

from zope.interface.verify import verifyObject

from tests.support.eventlog.drafts import PUBLISHER, draft, mark
from tests.support.eventlog.state_machine import ALIVE, FSYNC, HEAT, Wanted
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import START, ExcerptLimits, Gap, Position, Window
from vizd.events.catalogue import KINDS

SIZES = (
    ExcerptLimits(),
    ExcerptLimits(windows=1),
    ExcerptLimits(windows=3),
    ExcerptLimits(scanned=1),
    ExcerptLimits(memory_bytes=1),
)
"""Limits that divide the same range into excerpts in different ways."""


everything = Wanted(empty=True)
"""A reader without a filter that also wants empty windows."""
nothing = Wanted(nodes=frozenset([99]))
with_events = Wanted()


class LogContract:
    """Mixed into a ``twisted.trial.unittest.TestCase``.

    :cvar TRIMS_LATE_BY: the number of windows that the log may keep beyond the limit by age, because it trims many at
        once.
    :cvar OVERLAPS: after the clock has been set back, a window may begin before the end of the previous one.
    """

    TRIMS_LATE_BY = 0
    OVERLAPS = True

    async def make(
        self,
        *,
        max_age_ms: int = 3_600_000,
        max_bytes: int = 1 << 30,
        keyframe: Callable[[], Iterable[bytes]] = tuple,
    ) -> ILog:
        """Return an empty log, which is closed at the end of the test."""
        raise NotImplementedError

    async def settle(self, log: ILog) -> None:
        """Return when all appended windows are durable."""

    async def append(self, log: ILog, *drafts: object) -> None:
        for each in drafts:
            log.append(each)
        await self.settle(log)

    async def read_all(
        self,
        log: ILog,
        position: Position = START,
        stop: Position | None = None,
        wanted: Callable[[Any], bool] = everything,
        limits: ExcerptLimits = SIZES[0],
    ) -> tuple[list[Gap], list[Window]]:
        """Read excerpt after excerpt up to ``stop``, by default the current head."""
        stop = stop or log.head
        gaps, windows = [], []
        while position.seq < stop.seq:
            excerpt = await log.read_excerpt(position, stop, wanted, limits)
            self.assertGreater(excerpt.position.seq, position.seq, "an excerpt must make progress")
            gaps += [excerpt.gap] if excerpt.gap else []
            windows += excerpt.windows
            position = excerpt.position
        return gaps, windows

    async def follow(self, log: ILog, position: Position = START) -> list[Window]:
        """Read like a live client: excerpts up to the tail, then one window after the other."""
        windows: list[Window] = []
        while position.seq < log.tail.seq:
            excerpt = await log.read_excerpt(position, log.tail, everything)
            windows += excerpt.windows
            position = excerpt.position
        while (window := log.window_after(position)) is not None:
            windows.append(window)
            position = window.position
        return windows

    async def test_it_provides_the_interface(self) -> None:
        verifyObject(ILog, await self.make())

    async def test_an_empty_log_is_at_the_start(self) -> None:
        log = await self.make()
        self.assertEqual((log.head, log.tail, log.oldest), (START, START, START))
        self.assertIsNone(log.oldest_start_ms)
        self.assertEqual(len(log.epoch), 8)
        self.assertIsNone(log.window_after(START))
        self.assertEqual(log.position_before_ms(0), START)
        self.assertEqual((log.oldest_event_ms, log.newest_event_ms), (None, None))
        excerpt = await log.read_excerpt(START, Position(10, 0, None), everything)
        self.assertEqual((excerpt.gap, list(excerpt.windows), excerpt.position), (None, [], START))

    async def test_windows_are_read_once_and_in_order(self) -> None:
        log = await self.make()
        await self.append(log, *[draft(100 * number, number % 3) for number in range(20)])
        for windows in (await self.follow(log), (await self.read_all(log))[1]):
            self.assertEqual([window.seq for window in windows], list(range(1, 21)))
            self.assertEqual(
                [list(window.fragments) for window in windows],
                [list(draft(100 * number, number % 3).fragments) for number in range(20)],
            )

    async def test_a_window_has_the_content_of_its_draft(self) -> None:
        log = await self.make()
        marks = [mark(2, 2), mark(3, 1)]
        given = draft(1_000, 3, 40, kind=5, marks=marks)
        await self.append(log, given)
        [window] = await self.follow(log)
        self.assertEqual((window.start_ms, window.end_ms), (1_000, 1_040))
        self.assertEqual(list(window.fragments), list(given.fragments))
        said = [(facet.kind, facet.nodes, facet.shard) for facet in window.facets]
        self.assertEqual(said, [(facet.kind, facet.nodes, facet.shard) for facet in given.facets])
        self.assertEqual(list(window.marks), marks)

    async def test_numbers_of_marks_are_limited_to_64_bits_and_later_windows_are_stored(self) -> None:
        log = await self.make()
        wild = PublisherMark(PUBLISHER, 2**64, 2**64 - 1, events=1, lost=2**70, given_up=2**65)
        await self.append(log, draft(1_000, marks=[wild]), *[draft(1_050 + 50 * number) for number in range(600)])
        windows = await self.follow(log)
        self.assertEqual(len(windows), 601)
        most = 2**64 - 1
        limited = PublisherMark(PUBLISHER, most, most, events=1, lost=most, given_up=most)
        self.assertEqual(list(windows[0].marks), [limited])

    async def test_starts_increase_strictly_whatever_the_clock_does(self) -> None:
        log = await self.make()
        clock = [5_000, 5_050, 5_050, 5_049, 1_000, 0, 5_051, 5_100, 5_100, 90_000, 5_200]
        await self.append(log, *[draft(opened_ms, length_ms=0) for opened_ms in clock])
        windows = await self.follow(log)
        starts = [window.start_ms for window in windows]
        self.assertEqual(starts[:8], [5_000, 5_050, 5_051, 5_052, 5_053, 5_054, 5_055, 5_100])
        self.assertEqual(sorted(set(starts)), starts)
        self.assertTrue(all(window.end_ms > window.start_ms for window in windows))

    async def test_a_reader_at_the_head_receives_the_next_window(self) -> None:
        log = await self.make()
        await self.append(log, draft(0), draft(50))
        head = log.head
        self.assertIsNone(log.window_after(head))
        await self.append(log, draft(100, 4))
        window = log.window_after(head)
        self.assertEqual((window.seq, len(window.fragments)), (3, 4))
        self.assertEqual(window.position, log.head)

    async def test_a_position_counts_the_events_and_windows_before_it(self) -> None:
        log = await self.make()
        await self.append(log, draft(0, 3), draft(50, 0), draft(100, 4))
        positions = [window.position for window in await self.follow(log)]
        self.assertEqual(positions, [Position(1, 3, 50), Position(2, 3, 100), Position(3, 7, 150)])
        self.assertEqual(log.head, positions[-1])

    async def test_listeners_receive_each_window_in_order_when_it_is_readable(self) -> None:
        log = await self.make()
        heard: list[tuple[str, int, int]] = []
        for name in "ab":
            log.listen(lambda window, name=name: heard.append((name, window.seq, log.head.seq)))
        await self.append(log, draft(0), draft(50, 0), draft(100))
        for name in "ab":
            self.assertEqual([each[1:] for each in heard if each[0] == name], [(1, 1), (2, 2), (3, 3)])

    async def test_a_listener_receives_only_later_windows(self) -> None:
        log = await self.make()
        await self.append(log, draft(0))
        heard: list[int] = []
        log.listen(lambda window: heard.append(window.seq))
        await self.append(log, draft(50))
        self.assertEqual(heard, [2])

    async def test_the_excerpt_limits_do_not_change_what_is_read(self) -> None:
        log = await self.make()
        kinds = [KINDS.index(kind) for kind in (FSYNC, FSYNC, FSYNC, ALIVE, HEAT)]
        drafts = [draft(50 * number, number % 4, kind=kinds[number * number % 5]) for number in range(300)]
        await self.append(log, *drafts)
        for wanted in (everything, with_events, nothing, Wanted(types=1 << ALIVE.type.index)):
            matching = [wanted.of(each.facets, each.fragments) for each in drafts]
            expected = [(seq, found) for seq, found in enumerate(matching, 1) if found or wanted.empty]
            for limits in SIZES:
                gaps, windows = await self.read_all(log, wanted=wanted, limits=limits)
                got = [(window.seq, wanted.of(window.facets, window.fragments)) for window in windows]
                self.assertEqual(gaps, [])
                self.assertEqual([each for each in got if each[1] or wanted.empty], expected)

    async def test_an_excerpt_ends_with_the_window_that_reaches_a_limit(self) -> None:
        log = await self.make()
        await self.append(log, *[draft(50 * number, number % 2) for number in range(30)])
        by_count = await log.read_excerpt(START, log.head, with_events, ExcerptLimits(windows=3))
        self.assertEqual(([window.seq for window in by_count.windows], by_count.position.seq), ([2, 4, 6], 6))
        by_scan = await log.read_excerpt(START, log.head, with_events, ExcerptLimits(scanned=3))
        self.assertEqual(([window.seq for window in by_scan.windows], by_scan.position.seq), ([2], 3))
        by_bytes = await log.read_excerpt(START, log.head, everything, ExcerptLimits(memory_bytes=1))
        self.assertEqual([window.seq for window in by_bytes.windows], [1])

    async def test_reading_stops_at_the_given_position(self) -> None:
        log = await self.make()
        await self.append(log, *[draft(50 * number) for number in range(10)])
        windows = await self.follow(log)
        behind_3, behind_7 = windows[2].position, windows[6].position
        gaps, windows = await self.read_all(log, behind_3, behind_7)
        self.assertEqual((gaps, [window.seq for window in windows]), ([], [4, 5, 6, 7]))
        excerpt = await log.read_excerpt(behind_3, behind_3, everything)
        self.assertEqual((list(excerpt.windows), excerpt.position), ([], behind_3))

    async def test_the_oldest_windows_are_trimmed_by_age(self) -> None:
        log = await self.make(max_age_ms=10_000)
        for number in range(1_000):
            await self.append(log, draft(100 * number, 3, length_ms=100))
            kept = log.head.seq - log.oldest.seq
            self.assertGreaterEqual(kept, min(log.head.seq, 101), "what ended 10,000 ms before the newest is kept")
            self.assertLessEqual(kept, 101 + self.TRIMS_LATE_BY)
        left = [window.seq for window in await self.follow(log, log.oldest)]
        self.assertEqual(left, list(range(log.oldest.seq + 1, 1_001)))

    async def test_the_oldest_windows_are_trimmed_by_size(self) -> None:
        log = await self.make(max_bytes=50_000)
        for number in range(600):
            await self.append(log, draft(50 * number, 20))
            self.assertLessEqual(log.memory_bytes, 50_000)
        kept = await self.follow(log, log.oldest)
        self.assertEqual([window.seq for window in kept], list(range(log.oldest.seq + 1, 601)))
        self.assertGreater(len(kept), 5)

    async def test_the_newest_window_is_kept_whatever_its_size(self) -> None:
        log = await self.make(max_bytes=10)
        await self.append(log, draft(0, 20), draft(50, 20))
        self.assertEqual([window.seq for window in await self.follow(log, log.oldest)], [2])

    async def test_a_live_reader_receives_an_error_before_the_tail(self) -> None:
        log = await self.make(max_age_ms=1_000)
        await self.append(log, *[draft(1_000 * number) for number in range(300)])
        with self.assertRaises(LookupError) as raised:
            log.window_after(START)
        self.assertIn(str(log.tail.seq + 1), str(raised.exception))
        self.assertEqual(log.window_after(log.tail).seq, log.tail.seq + 1)

    async def test_a_reader_of_trimmed_windows_receives_a_gap_and_the_rest(self) -> None:
        log = await self.make(max_age_ms=1_000)
        await self.append(log, *[draft(1_000 * number, number) for number in range(5)])
        reader = log.head
        await self.append(log, *[draft(1_000 * number, number) for number in range(5, 300)])
        [oldest, *_] = await self.follow(log, log.oldest)
        self.assertEqual(log.oldest_start_ms, oldest.start_ms)
        for limits in SIZES:
            gaps, windows = await self.read_all(log, reader, limits=limits)
            missing = range(6, oldest.seq)
            events = sum(seq - 1 for seq in missing)
            self.assertEqual(gaps, [Gap(reader.end_ms, oldest.start_ms, len(missing), events, "trimmed")])
            self.assertEqual([window.seq for window in windows], list(range(oldest.seq, 301)))

    async def test_a_range_that_was_trimmed_completely_is_one_gap(self) -> None:
        log = await self.make(max_age_ms=1_000)
        await self.append(log, *[draft(1_000 * number, number) for number in range(5)])
        reader = log.head
        await self.append(log, *[draft(1_000 * number, number) for number in range(5, 8)])
        stop = log.head
        await self.append(log, *[draft(1_000 * number, number) for number in range(8, 300)])
        for limits in SIZES:
            gaps, windows = await self.read_all(log, reader, stop, limits=limits)
            self.assertEqual((gaps, windows), ([Gap(reader.end_ms, stop.end_ms, 3, 5 + 6 + 7, "trimmed")], []))

    async def test_a_gap_from_the_start_of_the_log_has_no_start_time(self) -> None:
        log = await self.make(max_age_ms=1_000)
        await self.append(log, *[draft(1_000 * number) for number in range(300)])
        [gap], _windows = await self.read_all(log)
        self.assertEqual((gap.from_ms, gap.windows, gap.events), (None, log.oldest.seq, log.oldest.total_events))

    async def test_a_time_is_found_as_the_first_window_that_does_not_start_before_it(self) -> None:
        log = await self.make(max_age_ms=1_500)
        clock = [100, 200, 200, 190, 500, 2_000, 1_000, 2_100]
        await self.append(log, *[draft(20 * turn + at_ms) for turn in range(40) for at_ms in clock])
        kept = await self.follow(log, log.oldest)
        for at_ms in range(kept[0].start_ms - 3, kept[-1].start_ms + 3):
            expected = next((window.seq for window in kept if window.start_ms >= at_ms), None)
            position = log.position_before_ms(at_ms)
            self.assertEqual(position.seq, (expected or log.head.seq + 1) - 1, f"at {at_ms}")

    async def test_a_time_before_the_log_is_found_as_its_oldest_window(self) -> None:
        log = await self.make(max_age_ms=1_000)
        await self.append(log, *[draft(1_000 * number) for number in range(300)])
        self.assertGreater(log.oldest.seq, 0)
        self.assertEqual(log.position_before_ms(0), log.oldest)
        self.assertEqual(log.position_before_ms(2**63), log.head)

    async def test_the_position_at_a_time_is_after_the_windows_that_had_ended(self) -> None:
        log = await self.make(max_age_ms=3_000)
        clock = [(0, 50), (50, 2_000), (100, 10), (200, 700), (1_000, 50), (2_500, 50), (2_550, 0)]
        steps = [(5_000 * turn + at_ms, length_ms) for turn in range(40) for at_ms, length_ms in clock]
        ends: list[int] = []
        log.listen(lambda window: ends.append(window.end_ms))
        await self.append(log, *[draft(at_ms, 1, length_ms) for at_ms, length_ms in steps])
        kept = await self.follow(log, log.oldest)
        trimmed_ms = max(ends[: log.oldest.seq], default=0)
        for at_ms in range(kept[0].start_ms - 30, log.head.end_ms + 30, 10):
            if at_ms < trimmed_ms:
                with self.assertRaises(LookupError):
                    log.position_ended_by(at_ms)
                continue
            behind = next((window.seq - 1 for window in kept if window.end_ms > at_ms), log.head.seq)
            self.assertEqual(log.position_ended_by(at_ms).seq, behind, f"at {at_ms}")
        self.assertEqual(log.position_ended_by(2**63), log.head)
        with self.assertRaises(LookupError):
            log.position_ended_by(0)

    async def test_in_an_empty_log_the_position_at_any_time_is_the_start(self) -> None:
        log = await self.make()
        self.assertEqual(log.position_ended_by(10**12), START)
        keyframe = await log.read_keyframe(START)
        self.assertEqual((keyframe.position, list(keyframe.pieces())), (START, []))

    async def test_a_keyframe_is_the_state_at_the_start_of_a_segment(self) -> None:
        folded: list[int] = []
        log = await self.make(max_age_ms=300_000, keyframe=lambda: [b"%d" % each for each in list(folded)])
        log.listen(lambda window: folded.append(window.seq))
        for number in range(1_000):
            await self.append(log, draft(1_000 * number, 2))
            if number % 97 == 0:
                await self.check_keyframes(log)
        await self.check_keyframes(log)
        self.assertGreater(log.oldest.seq, 600)

    async def check_keyframes(self, log: ILog) -> None:
        """Check that each position has a recent keyframe, which includes all windows before it."""
        known_by_content: dict[tuple[bytes, ...], list[int]] = {}
        for window in await self.follow(log, log.oldest):
            keyframe = await log.read_keyframe(window.position)
            self.assertLessEqual(keyframe.position.seq, window.seq)
            self.assertLess(window.seq - keyframe.position.seq, 150)
            self.assertGreaterEqual(keyframe.position.seq, log.oldest.seq)
            # Many positions have the same keyframe, which is decompressed once.
            while keyframe.make_pieces(100):
                pass
            content = tuple(keyframe._packed)
            if content not in known_by_content:
                known_by_content[content] = [int(piece) for piece in keyframe.pieces()]
            self.assertEqual(known_by_content[content], list(range(1, keyframe.position.seq + 1)))
        self.assertEqual((await log.read_keyframe(log.oldest)).position, log.oldest)
        if log.oldest.seq:
            with self.assertRaises(LookupError):
                await log.read_keyframe(START)

    async def test_the_times_of_events_ignore_empty_windows(self) -> None:
        log = await self.make(max_age_ms=1_000)
        await self.append(log, draft(0, 0), draft(100, 2), draft(200, 0), draft(300, 1), draft(400, 0))
        self.assertEqual((log.oldest_event_ms, log.newest_event_ms), (100, 350))
        await self.append(log, draft(1_200, 0))
        self.assertEqual((log.oldest_event_ms, log.newest_event_ms), (300, 350))
        await self.append(log, draft(2_000, 0))
        self.assertEqual((log.oldest_event_ms, log.newest_event_ms), (None, None))
        await self.append(log, draft(2_100, 1))
        self.assertEqual((log.oldest_event_ms, log.newest_event_ms), (2_100, 2_150))

    async def test_after_a_clock_jumps_ahead_all_earlier_windows_are_trimmed(self) -> None:
        log = await self.make(max_age_ms=1_000)
        await self.append(log, *[draft(10 * number) for number in range(500)])
        await self.append(log, *[draft(10**9 + number) for number in range(800)])
        self.assertGreaterEqual(log.oldest.seq, 500)
        kept = await self.follow(log, log.oldest)
        self.assertEqual([window.seq for window in kept], list(range(501, 1_301)))

    async def test_after_a_clock_is_set_back_an_hour_nothing_is_trimmed(self) -> None:
        log = await self.make(max_age_ms=60_000)
        hour_ms = 3_600_000
        await self.append(log, *[draft(hour_ms + 50 * number) for number in range(200)])
        await self.append(log, *[draft(50 * number) for number in range(200)])
        windows = await self.follow(log)
        self.assertEqual([window.seq for window in windows], list(range(1, 401)))
        starts = [window.start_ms for window in windows]
        goes_on_ms = starts[199] + 1 if self.OVERLAPS else windows[199].end_ms
        self.assertEqual(starts[200:], list(range(goes_on_ms, goes_on_ms + 200)))
