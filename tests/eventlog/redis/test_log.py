"""The tests for all logs, with the log in Redis and a real server."""

from typing import Any

from tests.support.eventlog.contract import LogContract
from tests.support.eventlog.drafts import draft
from tests.support.eventlog.redis import Logs
from vizd.eventlog import base_log
from vizd.eventlog.interfaces import ILog
from vizd.eventlog.window import Window


class RedisLogContractTests(LogContract, Logs):
    TRIMS_LATE_BY = base_log.BLOCK_WINDOWS_QUIET
    OVERLAPS = False
    KEEPS = False

    async def make(self, **options: Any) -> ILog:
        return await self.opened(self.redis().url, **options)

    async def settle(self, log: ILog) -> None:
        await log.flush()

    async def test_it_lags_until_it_has_read_the_stream_to_its_end_again(self) -> None:
        now_s = 0.0
        log = await self.make(monotonic=lambda: now_s)
        self.assertFalse(log.is_lagging)
        now_s += log.peer_lag_s
        self.assertTrue(log.is_lagging)
        await self.until(lambda: not log.is_lagging)

    async def test_a_listener_receives_a_window_although_an_earlier_listener_has_failed(self) -> None:
        log = await self.make()
        received: list[Window] = []
        log.listen(lambda window: 1 / 0)
        log.listen(received.append)
        log.append(draft(0))
        await log.flush()
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)
        self.assertEqual([window.seq for window in received], [1])
