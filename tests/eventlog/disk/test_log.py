"""The tests for all logs, with the log on disk and real files."""

import shutil
import tempfile
from pathlib import Path
from typing import Any

from hypothesis.stateful import rule, run_state_machine_as_test
from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from tests.support.eventlog.contract import LogContract
from tests.support.eventlog.disk import Directories, opened_here
from tests.support.eventlog.small_blocks import seal_early
from tests.support.eventlog.state_machine import LogMachine, now
from tests.support.search import examples
from vizd.eventlog import base_log
from vizd.eventlog.disk.log import DiskLog
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.segment import Segment


class DiskLogContractTests(LogContract, Directories):
    TRIMS_LATE_BY = base_log.BLOCK_WINDOWS_QUIET

    async def make(self, **options: Any) -> ILog:
        return await self.opened(self.directory(), **options)

    async def settle(self, log: ILog) -> None:
        await log.flush()


class DiskLogMachine(LogMachine):
    MAX_BYTES = 24_000
    OVERHEAD_BYTES = 2 * 5_000

    def __init__(self) -> None:
        self.directory = Path(tempfile.mkdtemp())
        super().__init__()

    def make(self) -> DiskLog:
        return opened_here(self.directory, Clock(), self.MAX_AGE_MS, self.MAX_BYTES)

    @rule()
    def close_and_open_again(self) -> None:
        """The log continues with the same positions and times, and trimmed windows do not return."""
        before = self.log
        now(before.close())
        self.log = self.make()
        assert (self.log.epoch, self.log.head, self.log.oldest) == (before.epoch, before.head, before.oldest)
        self.log.listen(lambda window: self.heard.append((window.seq, list(window.fragments))))

    def teardown(self) -> None:
        now(self.log.close())
        shutil.rmtree(self.directory)


class StateMachineTests(TestCase):
    def test_after_any_steps_and_restarts_the_log_is_the_end_of_the_list(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        run_state_machine_as_test(DiskLogMachine, settings=examples(10, steps=25))
