"""The state machine of all logs, with bursts, stalls, low free space and changing limits for the log on disk.

After each transaction, it checks that nothing was trimmed without need, and that a daemon could start with the state.
"""

import shutil
import tempfile
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from hypothesis import strategies as st
from hypothesis.stateful import invariant, rule
from twisted.internet.task import Clock

from tests.support.eventlog.disk import HeldWorker, InlineWorker
from tests.support.eventlog.drafts import sized_draft
from tests.support.eventlog.state_machine import LogMachine, now
from vizd.eventlog import base_log
from vizd.eventlog.disk.free_space import CHECK_EVERY_S, MIN_FREE_BYTES
from vizd.eventlog.disk.log import RETRY_S, DiskLog
from vizd.eventlog.keyframe import STATE
from vizd.eventlog.segment import Segment

MAX_WINDOW_BYTES = 12_000
"""No window of the machine takes more memory."""
STATE_PIECES = 40
"""A keyframe takes several appends, and several transactions even if it is urgent."""
AMPLE_BYTES = 1 << 40


class LimitsMachine(LogMachine):
    """Its state is the number of windows. The size of its filesystem is simulated."""

    def __init__(self) -> None:
        self.directory = Path(tempfile.mkdtemp())
        self.clock = Clock()
        self.writer = HeldWorker()
        self.max_bytes = 150_000
        self.max_age_ms = 60_000
        self.space_bytes = AMPLE_BYTES
        """The size of the database at which exactly the required space is free."""
        self.may_trim_for_space = False
        self.filesystem = patch("os.statvfs", self.statvfs)
        self.filesystem.start()
        super().__init__()

    def teardown(self) -> None:
        while self.writer.jobs:
            self.writer.go()
        now(self.log.close())
        self.filesystem.stop()
        shutil.rmtree(self.directory)

    def statvfs(self, database: Path) -> SimpleNamespace:
        return SimpleNamespace(f_bavail=MIN_FREE_BYTES + self.space_bytes - database.stat().st_size, f_frsize=1)

    def make(self) -> DiskLog:
        log = DiskLog(
            self.directory,
            origin="here",
            max_age_ms=self.max_age_ms,
            max_bytes=self.max_bytes,
            reactor=self.clock,
            parts=lambda: [(STATE, b"%d" % len(self.heard))] * STATE_PIECES,
            monotonic=self.clock.seconds,
        )
        with log.open_restored_history() as history:
            state = int(next(history.newest_pieces(STATE), b"0"))
            assert state + len(list(history.windows())) == log.head.seq, "the state is lost"
        log._start(self.writer, [InlineWorker()])
        log._log_writer._connection.execute("PRAGMA synchronous = OFF")
        return log

    def query(self, statement: str) -> int:
        with closing(self.log._store.connect_to_read()) as connection:
            return connection.execute(statement).fetchone()[0] or 0

    def used_bytes(self) -> int:
        used_pages = self.query("PRAGMA page_count") - self.query("PRAGMA freelist_count")
        return used_pages * self.query("PRAGMA page_size")

    # The steps.

    @rule(count=st.integers(1, 50), stored_bytes=st.sampled_from([10, 500, 4_000]), stalls=st.booleans())
    def burst(self, count: int, stored_bytes: int, stalls: bool = False) -> None:
        for _ in range(count):
            self.append_large(stored_bytes)
            if not stalls:
                self.settle()
        self.settle()

    def append_large(self, stored_bytes: int) -> None:
        self.clock_ms = max(self.clock_ms, self.model[-1].start_ms if self.model else 0) + 50
        self.append_to_both(sized_draft(self.clock_ms, plain_bytes=8_000, stored_bytes=stored_bytes))

    @rule(max_bytes=st.sampled_from([40_000, 150_000, 2_000_000]), max_age_ms=st.sampled_from([2_000, 60_000]))
    def restart(self, max_bytes: int, max_age_ms: int = 60_000) -> None:
        self.reopen(max_bytes, max_age_ms)
        self.burst(1, stored_bytes=10)

    def reopen(self, max_bytes: int, max_age_ms: int = 60_000) -> None:
        now(self.log.close())
        self.max_bytes = max_bytes
        self.max_age_ms = max_age_ms
        self.log = self.make()
        self.log.listen(lambda window: self.heard.append((window.seq, list(window.fragments))))

    @rule(missing_bytes=st.sampled_from([1, 30_000, 100 << 20]), count=st.integers(1, 10))
    def fill_the_disk(self, missing_bytes: int, count: int) -> None:
        """Another program takes space while some windows are appended."""
        self.space_bytes = self.used_bytes() - missing_bytes
        self.may_trim_for_space = self.space_bytes > 0
        self.clock.advance(CHECK_EVERY_S)
        self.burst(count, stored_bytes=10)
        assert self.may_trim_for_space or self.log.stall is not None
        self.space_bytes = AMPLE_BYTES
        self.may_trim_for_space = False
        self.clock.advance(RETRY_S)
        self.settle()

    # The checks.

    def check_what_was_trimmed(self, before_bytes: int) -> None:
        self.settle()

    def settle(self) -> None:
        while self.writer.jobs:
            self.commit()

    def commit(self) -> None:
        """Run one transaction, and check its effects."""
        segments_before = list(self.log._segments)
        plain_bytes_before = self.log.uncompressed_bytes
        self.writer.go()
        assert self.log.uncompressed_bytes <= max(plain_bytes_before, self.max_plain_bytes) + MAX_WINDOW_BYTES
        if self.log.oldest.seq > self.trimmed:
            self.trimmed = self.log.oldest.seq
            assert self.query("SELECT max(seq) FROM keyframes") >= self.trimmed, "a restart would lose the state"
            last_segments = [each for each in segments_before if each.blocks[-1].after.seq == self.trimmed]
            assert self.had_to_trim(*last_segments), "trimmed without need"

    @property
    def max_plain_bytes(self) -> int:
        """A third of the limit, or the windows that do not fill a block yet."""
        return max(self.max_bytes // 3, base_log.BLOCK_BYTES + MAX_WINDOW_BYTES)

    def had_to_trim(self, segment: Segment | None = None) -> bool:
        """Return whether a limit would be exceeded with the last trimmed segment, or else the last trimmed window."""
        latest_ms = max(past.end_ms for past in self.model[: self.log.head.seq])
        if self.log.oldest.end_ms < latest_ms - self.max_age_ms:
            return True
        # The rows are deleted by the next transaction.
        if self.may_trim_for_space and self.used_bytes() > self.space_bytes:
            return True
        trimmed_bytes = segment.memory_bytes if segment else MAX_WINDOW_BYTES
        compressible_bytes = max(0, self.log.uncompressed_bytes - self.max_plain_bytes)
        return self.log.memory_bytes - compressible_bytes + trimmed_bytes > self.max_bytes

    @invariant()
    def at_rest_the_log_keeps_its_limit(self) -> None:
        assert self.log.memory_bytes <= self.max_bytes
        assert self.query("SELECT min(seq) - 1 FROM blocks") == self.trimmed
