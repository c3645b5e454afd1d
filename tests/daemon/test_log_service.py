"""Tests of ``vizd.daemon.log_service``: a daemon restores what an earlier one has stored in its directory."""

import random
import sqlite3
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

from hypothesis import strategies as st
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.disk import InlineWorker
from tests.support.eventlog.small_blocks import seal_early
from tests.support.eventlog.state_machine import now
from tests.support.events.decoded import draft, elected, stepped_down
from tests.support.folds.restored import answers
from tests.support.folds.strategies import LOUD, SPICES, Step, WindowWriter, spiced, steps
from tests.support.folds.windows import mark
from tests.support.log_lines import logged
from tests.support.search import examples, given
from vizd.config.reading import read_config
from vizd.daemon.log_service import known_publishers, open_log
from vizd.eventlog import segment
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.marks import PublisherId, PublisherMark, SilenceRequest
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import Window, WindowDraft
from vizd.folds import Folds, Settings
from vizd.ingest.registry import Registry
from vizd.state.stored_publishers import StoredPublishers

HOUR_MS = 3_600_000


class RestartTests(SynchronousTestCase):
    """Several daemons use one directory, one after the other."""

    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 500)
        self.patch(segment, "PIECES_PER_APPEND", 30)

    def open(self, directory: Path, buffer_minutes: int = 60) -> tuple[DiskLog, Folds]:
        config = read_config({"data-dir": str(directory), "buffer-minutes": str(buffer_minutes)}, {})
        folds = Folds(Settings(config.buffer_minutes * 60_000))
        log = open_log(config, folds, Registry(), Clock())
        assert isinstance(log, DiskLog)
        return log, folds

    def test_short_runs_after_a_stop_that_was_longer_than_the_history_lose_nothing_of_the_folds(self) -> None:
        self.patch(segment, "PIECES_PER_APPEND", 4)
        directory = Path(self.mktemp())

        def run(from_ms: int, windows: int, *marks: PublisherMark) -> DiskLog:
            log, folds = self.open(directory)
            folds.subscribe_to(log)
            log._start(InlineWorker(), [InlineWorker()])
            for number in range(windows):
                window_marks = marks if number == 0 else ()
                log.append(WindowDraft(from_ms + 50 * number, 50, [], [], window_marks))
            self.assertEqual(len(folds.silences.current), 1)
            now(log.close())
            return log

        run(0, 100, SilenceRequest(24 * HOUR_MS).to_mark())
        run(2 * HOUR_MS, 1)
        run(2 * HOUR_MS + 1_000, 2)
        run(2 * HOUR_MS + 2_000, 100)
        log = run(4 * HOUR_MS, 100)
        self.assertEqual(log.oldest_start_ms, 4 * HOUR_MS, "the old windows are trimmed after the next keyframe")
        run(4 * HOUR_MS + 10_000, 1)

    def restart_after(self, statement: str) -> tuple[list[bool], list[str]]:
        """Write a trimmed log, change it with SQL, and open it. Return who has to restate, and the log lines."""
        directory = Path(self.mktemp())
        log, folds = self.open(directory, buffer_minutes=1)
        folds.subscribe_to(log)
        log._start(InlineWorker(), [InlineWorker()])
        for number in range(30):
            log.append(WindowDraft(5_000 * number, 5_000, [], [], [mark(1)]))
        now(log.close())
        with closing(sqlite3.connect(directory / "log.sqlite3", isolation_level=None)) as database:
            database.execute(statement)
        with logged() as lines:
            log, folds = self.open(directory, buffer_minutes=1)
        now(log.close())
        return [known.restate for known in known_publishers(folds.publishers)], [text for _, text in lines]

    def test_with_a_keyframe_no_node_has_to_restate(self) -> None:
        self.assertEqual(self.restart_after("VACUUM"), ([False], []))

    def test_without_a_keyframe_it_warns_once_and_the_nodes_have_to_restate(self) -> None:
        restating, [warning] = self.restart_after("DELETE FROM keyframes")
        self.assertEqual(restating, [True])
        self.assertRegex(warning, "no usable keyframe.*silences")

    def test_with_a_damaged_state_or_damaged_verdicts_the_nodes_have_to_restate(self) -> None:
        for part in ("state", "insight"):
            restating, _ = self.restart_after(f"UPDATE keyframes SET pieces = zeroblob(9) WHERE part = '{part}'")
            self.assertEqual(restating, [True], part)

    def test_a_node_that_has_not_returned_before_the_next_keyframe_does_not_send_stored_events_again(self) -> None:
        publisher = PublisherId(1, "one", 7)
        marks = [PublisherMark(publisher, first_seq=6, last_seq=5, connected=False)]
        publishers = StoredPublishers()
        publishers.fold(Window(1, 0, "", WindowDraft(0, 50, [], [], marks), 0))
        publishers.require_restating()
        restored = StoredPublishers()
        restored.restore(publishers.keyframe())
        registry = Registry()
        for known in known_publishers(restored):
            registry.add_stored_publisher(known)
        # The daemon had stored five events, and was killed before it had acked the last two.
        stream, _ = registry.connect(publisher, next_seq=4, acked_through=3, abort=self.fail)
        self.assertEqual((stream.known.stored_through, stream.known.restate), (5, False))

    @examples(10)
    @given(steps(LOUD, max_size=30), st.lists(SPICES, min_size=1, max_size=5), st.integers(), st.sampled_from([1, 60]))
    def test_each_daemon_restores_everything_from_the_previous_one(
        self, given_steps: list[Step], spices: list[dict[str, Any]], seed: int, buffer_minutes: int
    ) -> None:
        rng = random.Random(seed)
        directory = Path(self.mktemp())
        before = None
        left = list(spiced(WindowWriter().windows(given_steps * 6), spices))
        while left or before is None:
            log, folds = self.open(directory, buffer_minutes)
            if before is not None:
                self.assertEqual(answers(folds), before)
            folds.subscribe_to(log)
            log._start(InlineWorker(), [InlineWorker()])
            count = rng.randrange(1, 40)
            for window in left[:count]:
                length_ms = window.end_ms - window.start_ms
                log.append(WindowDraft(window.start_ms, length_ms, window.facets, window.fragments, window.marks))
            del left[:count]
            now(log.close())
            before = answers(folds)

    def test_an_open_finding_is_the_same_one_after_a_restart(self) -> None:
        """The first events of its shard are trimmed when there are newer ones, and not before."""
        self.patch(Segment, "MAX_AGE_MS", 25_000)
        directory = Path(self.mktemp())
        log, folds = self.open(directory, buffer_minutes=1)
        folds.subscribe_to(log)
        log._start(InlineWorker(), [InlineWorker()])
        news = {0: [elected(), stepped_down()], 74: [stepped_down()]}
        marks = {0: [mark(1, connected=True)]}
        for number in range(81):
            log.append(replace(draft(1_100 * number, news.get(number, []), 1_100), marks=marks.get(number, [])))
        newest = next(iter(log._keyframes_before(log.head)))
        self.assertLess(newest.position.seq, 73, "the windows after it are folded again")
        self.assertGreater(log.oldest.seq, 1, "meanwhile the beginning was trimmed")
        now(log.close())
        before = folds.insight.findings()
        self.assertEqual([each.rule for each in before], ["shard-without-leader"])
        again, folds = self.open(directory, buffer_minutes=1)
        self.addCleanup(now, again.close())
        self.assertEqual(folds.insight.findings(), before)
