"""Answers a process that connects while an earlier one of the same node is still connected.

After a restart, the old stream usually ends within a moment. A publisher that is refused waits seconds before it tries
again, so the answer to its first Hello waits for that end instead. Only a process that stays refused for longer than a
dead one can seem connected is a second process, which the log records.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

from twisted.logger import Logger

from vizd.eventlog.marks import PublisherId
from vizd.ingest.errors import CallError
from vizd.ingest.registry import MAX_KNOWN, EarlierProcessRuns

__all__ = ["SecondProcesses"]

_logger = Logger("vizd.publish")

WAIT_S = 3.0
"""The longest wait of a Hello. Publishers wait 5 s for their ``Welcome``."""
RETRY_S = 0.02
"""The time between two attempts of a waiting Hello. It is short beside a window."""
CERTAIN_AFTER_S = 10.0
"""A dead process seems connected until it has been silent for 5 s, or its dead daemon's nodes are adopted."""

_Result = TypeVar("_Result")


class SecondProcesses:
    """Remembers when up to ``MAX_KNOWN`` processes first found their node connected. Used in the gRPC thread."""

    def __init__(self) -> None:
        self._first_hello_s: dict[PublisherId, float] = {}

    async def connect(self, publisher: PublisherId, attempt: Callable[[], Awaitable[_Result]]) -> _Result:
        """Return the result of ``attempt``, which is repeated while the earlier process may be about to end.

        :raises EarlierProcessRuns: two processes run.
        :raises CallError: the earlier process is still connected, but may be dead; or any other error of ``attempt``.
        """
        clock = asyncio.get_running_loop().time
        while True:
            try:
                result = await attempt()
            except EarlierProcessRuns as refusal:
                refused_s = self._note_refusal(publisher, clock())
                if refused_s >= CERTAIN_AFTER_S:
                    raise
                # A later Hello does not wait. It would take the number whenever the first process reconnects.
                if refused_s >= WAIT_S:
                    raise CallError(refusal.code, refusal.details) from None
                await asyncio.sleep(RETRY_S)
            else:
                self._first_hello_s.pop(publisher, None)
                return result

    def _note_refusal(self, publisher: PublisherId, now_s: float) -> float:
        """Return for how many seconds this process has been refused."""
        if publisher not in self._first_hello_s:
            if len(self._first_hello_s) >= MAX_KNOWN:
                del self._first_hello_s[next(iter(self._first_hello_s))]
            self._first_hello_s[publisher] = now_s
            _logger.info(
                "a new process of {name} (node {node}) waits until the connected one has ended",
                name=publisher.name,
                node=publisher.node,
            )
        return now_s - self._first_hello_s[publisher]
