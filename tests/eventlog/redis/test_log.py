"""The tests for all logs, with the log in Redis and a real server."""

from typing import Any

from tests.support.eventlog.contract import LogContract
from tests.support.eventlog.redis import Logs
from vizd.eventlog import base_log
from vizd.eventlog.interfaces import ILog


class RedisLogContractTests(LogContract, Logs):
    TRIMS_LATE_BY = base_log.BLOCK_WINDOWS_QUIET
    OVERLAPS = False
    KEEPS = False

    async def make(self, **options: Any) -> ILog:
        return await self.opened(self.redis().url, **options)

    async def settle(self, log: ILog) -> None:
        await log.flush()
