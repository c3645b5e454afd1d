"""Tests of ``vizd.eventlog.redis.keyframe_schedule``, with one window a second."""

from itertools import pairwise

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.redis.keyframe_schedule import MAX_FAILURES, KeyframeSchedule, StreamStart
from vizd.eventlog.window import START, Position


def at(second: int) -> Position:
    return Position(second, 0, 1_000 * second)


class ScheduleTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.schedule = KeyframeSchedule(3_600_000, at(100), lacks_state=False)

    def test_a_keyframe_is_urgent_before_trimming_reaches_the_stored_one(self) -> None:
        self.schedule.note_stream(StreamStart(trimmed_seq=90, keyframe=at(100)))
        self.assertFalse(self.schedule.is_due(at(130)))
        self.schedule.note_stream(StreamStart(trimmed_seq=91, keyframe=at(100)))
        self.assertTrue(self.schedule.is_urgent(at(130)))
        self.assertFalse(self.schedule.is_redundant(at(130)))

    def test_a_recent_keyframe_of_another_daemon_is_enough(self) -> None:
        self.schedule.note_stream(StreamStart(trimmed_seq=110, keyframe=at(129)))
        self.assertTrue(self.schedule.is_redundant(at(130)))
        self.assertEqual(self.schedule.kept_from(at(130)), at(129))

    def test_after_a_time_without_a_keyframe_that_of_another_daemon_is_not_enough(self) -> None:
        self.schedule.note_stream(StreamStart(trimmed_seq=110, keyframe=START))
        self.schedule.note_stream(StreamStart(trimmed_seq=110, keyframe=at(129)))
        self.assertFalse(self.schedule.is_redundant(at(130)))
        self.schedule.note_sent()
        self.assertTrue(self.schedule.is_redundant(at(130)))

    def test_a_keyframe_that_may_lack_the_state_is_replaced_urgently(self) -> None:
        self.schedule.note_stream(StreamStart(trimmed_seq=110, keyframe=START))
        self.schedule.note_chosen(at(125))
        self.schedule.note_failure()
        self.schedule.note_stream(StreamStart(trimmed_seq=110, keyframe=at(129)))
        self.assertTrue(self.schedule.is_urgent(at(130)))
        self.schedule.note_sent()
        self.assertFalse(self.schedule.is_urgent(at(130)))

    def test_the_loss_of_the_keyframe_ends_the_wait_after_failures(self) -> None:
        self.schedule.note_stream(StreamStart(trimmed_seq=99, keyframe=at(100)))
        self.schedule.note_chosen(at(130))
        self.schedule.note_failure()
        self.assertFalse(self.schedule.is_urgent(at(132)))
        self.schedule.note_stream(StreamStart(trimmed_seq=105, keyframe=START))
        self.assertTrue(self.schedule.is_urgent(at(132)))

    def test_the_time_between_attempts_grows_with_the_size_and_with_each_failure(self) -> None:
        self.schedule.note_stream(StreamStart(trimmed_seq=100, keyframe=START))
        self.schedule.note_size(4 << 20)
        attempts = [100]
        for second in range(101, 1_200):
            if self.schedule.is_due(at(second)):
                attempts.append(second)
                self.schedule.note_chosen(at(second))
                self.schedule.note_failure()
        self.assertEqual([later - earlier for earlier, later in pairwise(attempts)], [16, 32, 64, 128, 256, 300, 300])

    def test_trimming_waits_for_a_keyframe_only_up_to_a_number_of_failures(self) -> None:
        for _ in range(MAX_FAILURES):
            self.assertEqual(self.schedule.kept_from(at(500)), at(100))
            self.schedule.note_failure()
        self.assertEqual(self.schedule.kept_from(at(500)), at(500))
        self.schedule.note_stream(StreamStart(trimmed_seq=400, keyframe=at(490)))
        self.assertEqual(self.schedule.kept_from(at(500)), at(490))
