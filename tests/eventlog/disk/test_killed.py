"""A process that is killed at any moment loses no window that its listeners have received.

``SEARCH=20 trial tests.eventlog.disk.test_killed`` kills 100 processes.
"""

import os
import random
import threading
from pathlib import Path

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.appender import MAX_AGE_MS
from tests.support.eventlog.disk import opened_here
from tests.support.eventlog.small_blocks import numbered_draft
from tests.support.eventlog.state_machine import Wanted, now
from tests.support.processes.preloaded import PreloadedProcess
from tests.support.search import SEARCH
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.window import Window

ROUNDS = max(5, round(5 * SEARCH))
TIMEOUT_S = 60


class KilledTests(SynchronousTestCase):
    def test_no_reported_window_is_lost(self) -> None:
        directory = Path(self.mktemp()).absolute()
        chance = random.Random(7)
        reported: dict[int, int] = {}
        epochs = set()
        for _ in range(ROUNDS):
            before = len(reported)
            self.run_and_kill(directory, chance.randrange(1, 400), reported)
            self.assertGreater(len(reported), before)
            log = opened_here(directory, Clock(), MAX_AGE_MS, 1 << 30)
            epochs.add(log.epoch)
            self.check(log, reported)
            now(log.close())
            trimmed = log.oldest.seq
        self.assertEqual(len(epochs), 1)
        self.assertGreater(trimmed, 0, "some windows were trimmed")
        self.assertEqual(set(reported), set(range(1, max(reported) + 1)))

    def run_and_kill(self, directory: Path, windows: int, reported: dict[int, int]) -> None:
        """Run the appender until it has reported ``windows`` windows, then kill it.

        :param reported: receives the ``start_ms`` of each reported window, by its seq.
        """
        reading, writing = os.pipe()
        child = PreloadedProcess(
            "tests.support.eventlog.appender",
            str(directory),
            cwd=str(Path.cwd()),
            environment=os.environ,
            stdout=writing,
            stderr=2,
        )
        os.close(writing)
        output = os.fdopen(reading)
        stuck = threading.Timer(TIMEOUT_S, child.kill)
        stuck.start()
        lines = []
        try:
            for line in output:
                lines.append(line)
                if len(lines) == windows:
                    child.kill()
        finally:
            child.kill()
            child.wait()
            stuck.cancel()
            output.close()
        for line in lines:
            # The kill can cut off the last line.
            if line.endswith("\n"):
                seq, start_ms = map(int, line.split())
                self.assertNotIn(seq, reported, "each position is used once")
                reported[seq] = start_ms

    def check(self, log: DiskLog, reported: dict[int, int]) -> None:
        """Check that the log has no gaps, and has the original content of all reported windows that are not trimmed.

        Windows that were committed just before the kill, but not reported any more, are added to ``reported``.
        """
        newest = max(reported)
        self.assertGreaterEqual(log.head.seq, newest)
        trimming_limit = newest - 200 if newest > 1_000 else 1_000
        self.assertLess(log.oldest.seq, trimming_limit)
        position = log.oldest
        windows: list[Window] = []
        while position.seq < log.head.seq:
            excerpt = now(log.read_excerpt(position, log.head, Wanted(empty=True)))
            self.assertIsNone(excerpt.gap)
            windows += excerpt.windows
            position = excerpt.position
        self.assertEqual([window.seq for window in windows], list(range(log.oldest.seq + 1, log.head.seq + 1)))
        starts = [window.start_ms for window in windows]
        self.assertEqual(starts, sorted(set(starts)))
        for window in windows:
            self.assertEqual(list(window.fragments), list(numbered_draft(window.seq).fragments))
            self.assertEqual(list(window.marks), list(numbered_draft(window.seq).marks))
            reported.setdefault(window.seq, window.start_ms)
            self.assertEqual(reported[window.seq], window.start_ms)
