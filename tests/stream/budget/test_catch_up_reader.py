"""Tests of ``vizd.stream.budget.catch_up_reader``."""

import json
from typing import Any

from tests.support.stream.budget_case import StreamCase, heats, swims
from vizd.eventlog.window import Excerpt, Position
from vizd.stream import frames as frames_module
from vizd.stream.budget import catch_up_reader
from vizd.stream.budget.catch_up_reader import CatchUpReader
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import JSON
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame

OPEN = Filter.of()


def content_of(frame: Frame | None) -> tuple[list[int], int, int]:
    """Return the ``ts`` of the events of a batch, how many events it counts, and its start."""
    assert frame is not None
    batch: dict[str, Any] = json.loads(frame.payload)
    data = batch["data"]
    return [each["ts"] for each in data["events"]], batch["of"], data["window_start"]


class CatchUpReaderTests(StreamCase):
    """Windows of a log."""

    def setUp(self) -> None:
        super().setUp()
        self.begin = self.log.head
        self.passing = CatchUpReader(JSON, UnsentState(self.log.epoch, is_in_positions=False))

    def set_excerpt(self, left: Position, windows: int, by: Filter = OPEN) -> None:
        """Set an excerpt of the next windows after ``left``."""
        found, position = [], left
        for _ in range(windows):
            window = self.log.window_after(position)
            assert window is not None
            found.append(window)
            position = window.position
        self.passing.steps += self.source.make_steps(left, Excerpt(None, found, position), by)

    def test_transitions_are_sent_and_all_events_are_counted(self) -> None:
        self.window(*swims(2), *heats(range(5)))
        self.window(*swims(1, 2), *heats(range(4)))
        self.set_excerpt(self.begin, 2)
        self.assertEqual(self.passing.steps[-1].position, self.log.head)
        position, frame = self.passing.read_message(self.begin)
        self.assertEqual((position, content_of(frame)), (self.log.head, ([1, 2, 3], 12, 1_000_000)))
        self.assertEqual((len(self.passing.steps), self.passing.unreported_since), (0, None))

    def test_counts_are_reported_with_the_next_transition(self) -> None:
        self.window(*heats(range(5)))
        self.window(*heats(range(4)))
        self.window(*swims(1))
        self.window()
        self.set_excerpt(self.begin, 2)
        position, frame = self.passing.read_message(self.begin)
        self.assertEqual((frame, self.passing.unreported_since), (None, self.begin))
        self.set_excerpt(position, 1)
        position, frame = self.passing.read_message(position)
        self.assertEqual(content_of(frame), ([1], 10, 1_000_000))
        self.assertIsNone(self.passing.unreported_since)

    def test_counts_are_reported_once_when_they_fit(self) -> None:
        self.window(*heats(range(5)))
        self.set_excerpt(self.begin, 1)
        position, _ = self.passing.read_message(self.begin)
        self.assertIsNone(self.passing.pull_counts(position, 100))
        self.assertEqual(content_of(self.passing.pull_counts(position, 400)), ([], 5, 1_000_000))
        self.assertIsNone(self.passing.pull_counts(position, 400))

    def test_there_is_no_message_if_no_event_passes(self) -> None:
        self.window(*heats(range(5)))
        self.set_excerpt(self.begin, 1, Filter.of(["raft"]))
        position, frame = self.passing.read_message(self.begin)
        self.assertEqual((position, frame, self.passing.unreported_since), (self.log.head, None, None))

    def test_a_message_ends_at_the_window_that_fills_it_and_the_excerpt_keeps_the_rest(self) -> None:
        for module, name, bound in ((catch_up_reader, "MAX_EVENTS", 4), (frames_module, "MAX_BYTES", 200)):
            self.patch(module, name, bound)
            begin = self.log.head
            for turn in range(3):
                self.window(*swims(3, 3 * turn))
            self.set_excerpt(begin, 3)
            position, frames = begin, []
            while self.passing.steps:
                position, frame = self.passing.read_message(position)
                frames += [content_of(frame)[0]] if frame else []
            right = [[1, 2, 3, 4, 5, 6], [7, 8, 9]] if name == "MAX_EVENTS" else [[1, 2, 3], [4, 5, 6], [7, 8, 9]]
            self.assertEqual((position, frames), (self.log.head, right))
            self.patch(module, name, 10**6)

    def test_an_excerpt_that_was_dropped_can_be_set_again_and_is_counted_once(self) -> None:
        self.window(*heats(range(5)))
        self.window(*swims(1))
        self.set_excerpt(self.begin, 1)
        position, _ = self.passing.read_message(self.begin)
        self.set_excerpt(position, 1)
        self.passing.steps.clear()
        self.set_excerpt(position, 1)
        _, frame = self.passing.read_message(position)
        self.assertEqual(content_of(frame)[:2], ([1], 6))

    def test_counts_start_again_at_another_position(self) -> None:
        self.window(*heats(range(5)))
        self.window(*swims(1))
        self.set_excerpt(self.begin, 1)
        position, _ = self.passing.read_message(self.begin)
        self.passing.reset()
        self.assertIsNone(self.passing.unreported_since)
        self.set_excerpt(position, 1)
        _, frame = self.passing.read_message(position)
        self.assertEqual(content_of(frame), ([1], 1, 1_000_050))
