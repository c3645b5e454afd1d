"""Answers a process that connects while an earlier one of the same node is still connected.

After a restart, the old stream usually ends within a moment; after the death of a host, it falls silent. A publisher
that is refused waits seconds before it tries again, so the answer to its Hello waits for either instead. Only a process
that stays refused for longer than a dead one can seem connected is a second process, which the log records.
"""

import asyncio
from collections.abc import Awaitable, Callable

from twisted.logger import Logger

from vizd.eventlog.marks import PublisherId
from vizd.ingest.errors import CallError
from vizd.ingest.registry import MAX_KNOWN, EarlierProcessRuns

__all__ = ["SecondProcesses"]

_logger = Logger("vizd.publish")

WAIT_S = 3.0
"""The longest wait for an earlier process that still sends. Publishers wait 5 s for their ``Welcome``."""
QUIET_AFTER_S = 2.0
"""A process that has sent nothing for two heartbeats may be dead."""
QUIET_WAIT_S = 6.5
"""The longest wait for such a one: its 5 s of silence, and the time to notice them. A publisher that gives up before
tries again at once, and its next Hello waits for the rest."""
RETRY_S = 0.02
"""The time between two attempts of a waiting Hello. It is short beside a window."""
CERTAIN_AFTER_S = 10.0
"""A dead process seems connected until it has been silent for 5 s, or its dead daemon's nodes are adopted."""


class SecondProcesses:
    """Remembers when up to ``MAX_KNOWN`` processes first found their node connected. Used in the gRPC thread."""

    def __init__(self) -> None:
        self._first_hello_s: dict[PublisherId, float] = {}
        self._certain: set[PublisherId] = set()
        """Those of them that had been refused for ``CERTAIN_AFTER_S`` when the earlier process ended."""

    def note_end(self, node: int, ago_s: float) -> None:
        """Note that the process which had the number of a node has ended this many seconds ago."""
        latest_s = asyncio.get_running_loop().time() - ago_s - CERTAIN_AFTER_S
        for publisher, first_s in self._first_hello_s.items():
            if publisher.node == node and first_s <= latest_s:
                self._certain.add(publisher)

    def take_certainty(self, publisher: PublisherId) -> bool:
        """Return whether a publisher that has just got its number was a second process, and no restart."""
        is_certain = publisher in self._certain
        self._certain.discard(publisher)
        return is_certain

    async def connect[Result](self, publisher: PublisherId, attempt: Callable[[], Awaitable[Result]]) -> Result:
        """Return the result of ``attempt``, which is repeated while the earlier process may be about to end.

        :raises EarlierProcessRuns: two processes run.
        :raises CallError: the earlier process is still connected, but may be dead; or any other error of ``attempt``.
        """
        clock = asyncio.get_running_loop().time
        progress = None
        sending_until_s = 0.0
        while True:
            try:
                result = await attempt()
            except EarlierProcessRuns as refusal:
                refused_s = self._note_refusal(publisher, clock())
                if refused_s >= CERTAIN_AFTER_S:
                    raise
                if progress not in (None, refusal.progress):
                    sending_until_s = clock() + QUIET_AFTER_S
                progress = refusal.progress
                wait_s = WAIT_S if clock() < sending_until_s else QUIET_WAIT_S
                # The wait counts from its first Hello. Else it would take the number whenever the first process
                # reconnects.
                if refused_s >= wait_s:
                    raise CallError(refusal.code, refusal.details) from None
                await asyncio.sleep(RETRY_S)
            else:
                self._first_hello_s.pop(publisher, None)
                return result

    def _note_refusal(self, publisher: PublisherId, now_s: float) -> float:
        """Return for how many seconds this process has been refused."""
        if publisher not in self._first_hello_s:
            if len(self._first_hello_s) >= MAX_KNOWN:
                oldest = next(iter(self._first_hello_s))
                del self._first_hello_s[oldest]
                self._certain.discard(oldest)
            self._first_hello_s[publisher] = now_s
            _logger.info(
                "a new process of {name} (node {node}) waits until the connected one has ended",
                name=publisher.name,
                node=publisher.node,
            )
        return now_s - self._first_hello_s[publisher]
