"""Tests of ``vizd.web.past_states``. The expected states are folded from the first window on."""

import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

from twisted.internet.defer import CancelledError, Deferred, ensureDeferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import opened_here
from tests.support.eventlog.slow_logs import HOUR_MS, FoldedLog, busy
from tests.support.eventlog.small_blocks import seal_early
from tests.support.events.decoded import draft, fsyncs, window_event
from tests.support.folds.state_model import view_contents
from tests.support.folds.strategies import Step, WindowWriter, steps
from tests.support.search import examples, given
from tests.support.stream.conversation import now
from tests.support.web.memory_http import step
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Position, Window
from vizd.folds import Folds, Settings
from vizd.state.newest import keyframe as keyframe_module
from vizd.state.newest.projection import Projection
from vizd.state.newest.view import View
from vizd.web import past_states
from vizd.web.past_states import PastStates
from vizd.web.scheduling import ReadScheduler


class CorruptTests(SynchronousTestCase):
    """A log with a damaged block."""

    def test_a_state_after_a_damaged_block_is_truncated(self) -> None:
        seal_early(self.patch)
        directory, folds = Path(self.mktemp()), Folds(Settings(HOUR_MS))
        log = opened_here(directory, Clock(), HOUR_MS, 1 << 30)
        folds.subscribe_to(log)
        for number in range(40):
            log.append(draft(1_000 + 50 * number, [*fsyncs(2), window_event("Swim.Alive", node=number % 3)]))
        self.addCleanup(lambda: now(log.close()))
        damaged, other = log._headers[2], log._headers[1].after
        with closing(sqlite3.connect(directory / "log.sqlite3")) as connection:
            connection.execute("UPDATE blocks SET whole = x'00' WHERE seq = ?", (damaged.before.seq + 1,))
            connection.commit()
        clock = Clock()
        instants = PastStates(log, folds.projection, folds.new_projection, ReadScheduler(clock))
        views: list[View] = []
        for position in (other, log.tail):
            ensureDeferred(instants.view_at(position)).addCallback(views.append)
            clock.pump([0] * 100)
        self.assertEqual([(each.position, each.truncated) for each in views], [(other, False), (log.tail, True)])


class Case(SynchronousTestCase):
    """A log with short segments, and its past states."""

    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        self.patch(keyframe_module, "PIECE_ROWS", 8)
        self.clock = Clock()
        self.watch(FoldedLog())

    def watch(self, log: FoldedLog) -> None:
        self.log = log
        self.turns = ReadScheduler(self.clock)
        self.instants = PastStates(log, log.folds.projection, log.folds.new_projection, self.turns)

    def fill(self, windows: int = 60) -> None:
        for number in range(windows):
            self.log.add(busy(number))

    def ask(self, position: Position) -> Deferred[View]:
        return ensureDeferred(self.instants.view_at(position))

    def at(self, position: Position) -> View:
        asked = self.ask(position)
        self.clock.advance(0)
        view: View = self.successResultOf(asked)
        return view

    def lookup_error(self, position: Position) -> None:
        asked = self.ask(position)
        self.clock.advance(0)
        self.failureResultOf(asked, LookupError)

    def check(self, position: Position) -> None:
        self.assertEqual(view_contents(self.at(position)), view_contents(self.log.folded(position)), position)


class AnyPositionTests(Case):
    def test_every_position_of_a_log_with_several_segments(self) -> None:
        self.fill()
        self.assertGreater(len(self.log.borders()), 5)
        for place in self.log.places():
            self.check(place)

    def test_windows_that_are_folded_in_several_parts(self) -> None:
        self.patch(past_states, "MAX_REPLAYED_EXCERPTS", 1)
        self.patch(Segment, "MAX_AGE_MS", HOUR_MS)
        self.patch(Segment, "MIN_BLOCKS_RATIO", 10**9)
        self.fill(110)
        self.check(self.log.places()[-2])

    def test_every_position_of_a_trimmed_log(self) -> None:
        for max_age_ms, max_bytes in ((1_500, 1 << 30), (HOUR_MS, 120_000)):
            self.watch(FoldedLog(max_age_ms, max_bytes))
            self.fill(110)
            self.assertGreater(self.log.oldest.seq, 30)
            self.assertGreater(len(self.log.borders()), 2)
            for place in self.log.places():
                self.check(place)

    @examples(8)
    @given(steps(max_size=25))
    def test_any_log(self, given_steps: list[Step]) -> None:
        self.watch(FoldedLog(4_000))
        self.log.add_windows(list(WindowWriter().windows(given_steps)))
        places = self.log.places()
        if self.log.oldest.seq:  # After a jump of the clock there may be no keyframe before the oldest position.
            while places[0] != self.log.head and not self.has_keyframe(places[0]):
                self.lookup_error(places.pop(0))
        for place in places:
            self.check(place)

    def has_keyframe(self, place: Position) -> bool:
        try:
            return bool(now(self.log.read_keyframe(place)).position)
        except LookupError:
            return False

    def test_an_empty_log_has_an_empty_state(self) -> None:
        self.check(START)

    def test_a_state_does_not_change_when_windows_are_appended(self) -> None:
        self.fill(30)
        place = self.log.places()[17]
        view, before = self.at(place), self.log.folded(place)
        head, at_head = self.at(self.log.head), self.log.folded(self.log.head)
        self.fill(30)
        self.assertEqual(view_contents(view), view_contents(before))
        self.assertEqual(view_contents(head), view_contents(at_head))


class HeadTests(Case):
    def test_the_current_state_is_available_immediately(self) -> None:
        self.fill(5)
        view = self.successResultOf(self.ask(self.log.head))
        self.assertEqual(view_contents(view), view_contents(self.log.folded(self.log.head)))
        self.assertIs(view, self.instants.current_view())
        self.assertEqual((self.log.reads, self.clock.getDelayedCalls()), (0, []))

    def test_the_current_state_does_not_wait_for_past_states(self) -> None:
        self.fill()
        past = self.ask(self.log.places()[10])
        self.assertEqual(self.successResultOf(self.ask(self.log.head)).position, self.log.head)
        self.assertNoResult(past)
        self.clock.advance(0)
        self.successResultOf(past)


class TrimmedTests(Case):
    def setUp(self) -> None:
        super().setUp()
        self.watch(FoldedLog(1_500))

    def test_a_position_before_the_oldest_raises_lookup_error(self) -> None:
        self.fill(150)
        for seq in (0, self.log.oldest.seq - 1):
            self.lookup_error(Position(seq, 0, None))
        self.check(self.log.oldest)
        self.assertEqual(self.instants.slots.pending_count, 0)

    def test_a_position_that_is_trimmed_during_the_request_raises_lookup_error(self) -> None:
        self.fill(150)
        place = self.log.windows[self.log.oldest.seq + 3].position
        asked = self.ask(place)
        step(self.clock)
        while self.log.oldest.seq <= place.seq:
            self.log.add(length_ms=1_000)
        self.clock.advance(0)
        self.failureResultOf(asked, LookupError)
        self.check(self.log.oldest)

    def test_the_same_applies_to_the_first_segment_of_the_log(self) -> None:
        self.fill(20)
        place = self.log.places()[2]
        asked = self.ask(place)
        while self.log.oldest.seq <= place.seq:
            self.log.add(length_ms=1_000)
        self.clock.advance(0)
        self.failureResultOf(asked, LookupError)


class QueueTests(Case):
    """Only one state is computed at a time."""

    def setUp(self) -> None:
        super().setUp()
        self.fill()
        self.here, self.there, self.elsewhere = (self.log.places()[at] for at in (11, 33, 45))

    def test_the_next_state_begins_when_the_previous_one_is_complete(self) -> None:
        self.log.wait = Deferred()
        first, second = self.ask(self.here), self.ask(self.there)
        self.clock.advance(0)
        self.assertEqual((self.log.reads, self.instants.slots.pending_count), (1, 2))
        waited, self.log.wait = self.log.wait, None
        waited.callback(None)
        self.clock.advance(0)
        self.assertEqual(self.successResultOf(first).position, self.here)
        self.assertEqual(self.successResultOf(second).position, self.there)
        self.assertEqual(self.instants.slots.pending_count, 0)

    def test_requests_for_the_same_position_share_one_state(self) -> None:
        self.at(self.here)
        once = self.log.reads
        asked = [self.ask(self.there) for _ in range(20)]
        self.clock.advance(0)
        views = {id(self.successResultOf(each)) for each in asked}
        self.assertEqual(len(views), 1)
        self.at(self.there)
        self.assertLess(self.log.reads, 3 * once)

    def test_hundreds_of_requests_can_wait_for_the_same_state(self) -> None:
        asked = [self.ask(self.there) for _ in range(300)]
        self.clock.advance(0)
        self.assertEqual({self.successResultOf(each).position for each in asked}, {self.there})
        self.check(self.here)

    def test_a_kept_state_is_returned_immediately(self) -> None:
        view = self.at(self.here)
        self.ask(self.there)
        self.assertIs(self.successResultOf(self.ask(self.here)), view)
        self.clock.advance(0)

    def test_only_the_newest_states_are_kept(self) -> None:
        views = [self.at(place) for place in (self.here, self.there, self.elsewhere)]
        reads = self.log.reads
        self.assertEqual([self.at(self.there), self.at(self.elsewhere)], views[1:])
        self.assertEqual(self.log.reads, reads)
        self.check(self.here)
        self.assertGreater(self.log.reads, reads)

    def test_a_request_can_be_cancelled_at_any_time_without_effect_on_others(self) -> None:
        for turns in range(8):
            self.watch(self.log)
            asked = [self.ask(place) for place in (self.here, self.there, self.elsewhere)]
            for _ in range(turns):
                step(self.clock)
            for each in asked[:2]:
                each.cancel()
                self.failureResultOf(each, CancelledError)
            self.clock.advance(0)
            self.assertEqual(self.successResultOf(asked[2]).position, self.elsewhere)
            self.assertEqual((self.instants.slots.pending_count, self.clock.getDelayedCalls()), (0, []))
            self.check(self.here)

    def test_an_error_does_not_block_other_requests(self) -> None:
        self.log.wait = Deferred()
        first, second = self.ask(self.here), self.ask(self.there)
        self.clock.advance(0)
        waited, self.log.wait = self.log.wait, None
        waited.errback(OSError("the disk is gone"))
        self.clock.advance(0)
        self.failureResultOf(first, OSError)
        self.assertEqual(self.successResultOf(second).position, self.there)
        self.assertEqual(self.instants.slots.pending_count, 0)


class CountingProjection(Projection):
    """A projection that counts what is added to it."""

    done = 0

    def fold(self, window: Window) -> None:
        type(self).done += 1
        super().fold(window)

    def restore_events(self, part: Any) -> bool:
        type(self).done += len(part.facets)
        return super().restore_events(part)


class IterationTests(Case):
    def test_each_piece_of_the_keyframe_and_each_excerpt_has_its_own_iteration(self) -> None:
        self.log.add([window_event("SlotHeat", node=1, slot=slot) for slot in range(200)])
        self.fill(120)
        place = self.log.places()[-1 - 4]
        keyframe = now(self.log.read_keyframe(place))
        windows_behind = place.seq - keyframe.position.seq
        pieces = list(keyframe.pieces())
        self.assertGreater(len(pieces), 30)
        self.instants = PastStates(self.log, self.log.folds.projection, lambda: CountingProjection(HOUR_MS), self.turns)
        asked, most, taken = self.ask(place), 0, 0
        while not asked.called:
            done, reads = CountingProjection.done, self.log.reads
            step(self.clock)
            taken += 1
            most = max(most, CountingProjection.done - done)
            self.assertLessEqual(self.log.reads - reads, 1)
        self.successResultOf(asked)
        self.assertGreater(windows_behind, 0)
        self.assertGreaterEqual(taken, len(pieces), "all pieces but the last, and an excerpt")
        self.assertLessEqual(most, max(keyframe_module.PIECE_ROWS, windows_behind))

    def test_many_windows_after_the_keyframe_are_read_in_excerpts(self) -> None:
        self.patch(Segment, "MAX_AGE_MS", HOUR_MS)
        self.patch(Segment, "MIN_BLOCKS_RATIO", 10**9)
        self.watch(FoldedLog())
        self.fill(500)
        self.instants = PastStates(self.log, self.log.folds.projection, lambda: CountingProjection(HOUR_MS), self.turns)
        asked = self.ask(self.log.places()[-2])
        while not asked.called:
            done = CountingProjection.done
            step(self.clock)
            self.assertLessEqual(CountingProjection.done - done, 100)
        self.assertGreater(self.log.reads, 4)

    def test_only_a_few_large_windows_are_folded_in_one_iteration(self) -> None:
        self.patch(Segment, "MAX_AGE_MS", HOUR_MS)
        self.patch(Segment, "MIN_BLOCKS_RATIO", 10**9)
        self.watch(FoldedLog())
        for number in range(60):
            self.log.add(fsyncs(200, first=1_000 * number))
        self.instants = PastStates(self.log, self.log.folds.projection, lambda: CountingProjection(HOUR_MS), self.turns)
        asked = self.ask(self.log.places()[-2])
        while not asked.called:
            done = CountingProjection.done
            step(self.clock)
            self.assertLessEqual(200 * (CountingProjection.done - done), 800)

    def test_other_readers_can_read_meanwhile(self) -> None:
        self.fill()
        asked = self.ask(self.log.places()[40])
        others = [self.turns.schedule_read() for _ in range(3)]
        for _ in range(4):
            step(self.clock)
        self.assertEqual([each.called for each in others], [True] * 3)
        self.assertFalse(asked.called)
        self.clock.advance(0)
        self.successResultOf(asked)
