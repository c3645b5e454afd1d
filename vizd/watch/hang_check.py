"""Notices that the daemon of a watcher's streams hangs, and leaves it only for a daemon that answers.

A node can reconnect at any time, because it keeps its events. A watcher can't: without its streams, another watcher may
be in charge, so it stops polling and drops its events. On the open connections, a daemon that continues still receives
all that was observed meanwhile. So these stay, unless a new connection gets an answer, as behind a load balancer.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple
from weakref import WeakSet

from vizd.client.errors import DaemonError
from vizd.client.publisher import Publisher
from vizd.client.stream import PublishStream

__all__ = ["HangCheck", "WatcherPublisher"]

_CHECK_S = 2.0
"""The time between two checks."""
_HUNG_AFTER_CHECKS = 5
"""A stream hangs after so many checks without an ack. Unlike a time, this count excludes a pause of the watcher."""
_PONG_TIMEOUT_MS = 62_000
"""With the wait before the ping, gRPC ends a silent connection within 70 s, even if no other daemon answers."""

_log = logging.getLogger("vizd.watch")


class WatcherPublisher(Publisher):
    """A publisher that waits long for a silent daemon, so that a ``HangCheck`` can decide when to leave it."""

    def __init__(self, *arguments: Any, poll_age_ms: Callable[[], int] = lambda: 0, **options: Any) -> None:
        """:param poll_age_ms: returns that field of ``Events``. The other parameters are those of ``Publisher``."""
        super().__init__(*arguments, **options)
        self._sender.pong_timeout_ms = _PONG_TIMEOUT_MS
        self._sender.poll_age_ms = poll_age_ms

    @property
    def stream(self) -> PublishStream | None:
        """The stream that the daemon has accepted; ``None`` while there is none."""
        return self._sender.accepted_stream


class _Silence(NamedTuple):
    """A stream has had ``ack_count`` acks, and no further one for so many ``checks``."""

    ack_count: int
    checks: int


class HangCheck:
    """Checks all streams of one watcher. Use it on their event loop."""

    def __init__(self, target: str, ask_daemon: Callable[[], Awaitable[object]]) -> None:
        """
        :param target: the daemon's gRPC port, for the log output.
        :param ask_daemon: calls that port on a new connection, and raises ``DaemonError`` if that fails or times out.
        """
        self._target = target
        self._ask_daemon = ask_daemon
        self._publishers: WeakSet[WatcherPublisher] = WeakSet()
        self._silences: dict[PublishStream, _Silence] = {}
        self._has_warned = False

    def add(self, publisher: WatcherPublisher) -> None:
        """Check the streams of a publisher for as long as it exists."""
        self._publishers.add(publisher)

    async def run(self) -> None:
        """Check until the task is cancelled."""
        async with asyncio.TaskGroup() as attempts:
            while True:
                await asyncio.sleep(_CHECK_S)
                self._count_silences()
                self._log_change()
                if self._hung_streams():
                    # The attempts overlap, because a load balancer leads some of them to the daemon that hangs.
                    attempts.create_task(self._move_if_a_daemon_answers())

    def _count_silences(self) -> None:
        silences = {}
        for publisher in self._publishers:
            stream = publisher.stream
            if stream is None:
                continue
            previous = self._silences.get(stream)
            if previous is not None and previous.ack_count == stream.ack_count:
                silences[stream] = _Silence(stream.ack_count, previous.checks + 1)
            else:
                silences[stream] = _Silence(stream.ack_count, checks=0)
        self._silences = silences

    def _hung_streams(self) -> list[PublishStream]:
        return [
            stream
            for stream, silence in self._silences.items()
            if silence.checks >= _HUNG_AFTER_CHECKS and silence.ack_count == stream.ack_count
        ]

    def _log_change(self) -> None:
        hangs = bool(self._hung_streams())
        has_new_answer = any(silence.checks == 0 for silence in self._silences.values())
        if hangs and not self._has_warned:
            self._has_warned = True
            silent_s = _HUNG_AFTER_CHECKS * _CHECK_S
            _log.warning("waiting for the daemon at %s (no answer for %g s)", self._target, silent_s)
        elif self._has_warned and not hangs and has_new_answer:
            self._has_warned = False
            _log.info("a daemon answers at %s again", self._target)

    async def _move_if_a_daemon_answers(self) -> None:
        try:
            await self._ask_daemon()
        except DaemonError:
            return
        # If the answer is from the same daemon, its acks follow in this time.
        await asyncio.sleep(_CHECK_S)
        for stream in self._hung_streams():
            stream.abandon()
