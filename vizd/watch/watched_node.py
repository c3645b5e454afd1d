"""The node that was accepted at a watched address: which process it is, and whether it answers.

Its *stand-in*, a stream to the daemon with the node's name and number, follows this state. The stand-in is silent while
the node is, and is closed when the node's process ends.
"""

import asyncio
import logging
import time

from vizd.client.publisher import Publisher
from vizd.util.suspend import suspended_ms
from vizd.watch.answers import View
from vizd.watch.daemon_link import DaemonLink
from vizd.watch.node_reporter import NodeReporter
from vizd.watch.probe import NoAnswer
from vizd.watch.restarts import Process

__all__ = ["WatchedNode", "monotonic_ms"]

_SETTLED_EPOCH = 60
"""A process with this epoch has run for about a minute, and the verdicts no longer doubt it because of its start."""
_SILENT_S = 3.0
"""After a silence of this length, Swim may have suspected the node, so its next answer is published as ``Alive``."""
_MAX_POLL_AGE_MS = 2**32 - 1
"""The limit of the field. A suspend of the machine can be longer."""

_log = logging.getLogger("vizd.watch")


def monotonic_ms() -> int:
    """Return the time of a monotonic clock in milliseconds. It includes suspends, in which other machines go on."""
    return time.monotonic_ns() // 1_000_000 + suspended_ms()


class WatchedNode:
    """Follows the node at one address through its silences and restarts. After ``forget``, it follows the next one.

    :ivar process: the process that has answered last; ``None`` while the address has no node.
    :ivar answered_at_s: when a node last answered, by ``time.monotonic``; at first, when the watch started.
    :ivar is_known_to_daemon: the daemon knows that the node has answered. A later silence then shows in its stream.
    :ivar reporter: publishes the answers of the node.
    """

    def __init__(self, link: DaemonLink, own_stream: Publisher) -> None:
        """
        :param own_stream: the watcher's own stream.
        """
        self.process: Process | None = None
        self.answered_at_s = time.monotonic()
        self.is_known_to_daemon = False
        self.reporter = NodeReporter(link, own_stream, self.wait_until_answering, self._poll_age_ms)
        self._answering = asyncio.Event()
        self._polled_ms = 0
        """When the last question began that the node has answered, by ``monotonic_ms``."""

    @property
    def is_answering(self) -> bool:
        """Whether the node answers on its gRPC port, and its answer is not late."""
        return self._answering.is_set()

    @property
    def is_settled(self) -> bool:
        """Whether the node answers, and has not started recently."""
        return self.is_answering and self.process is not None and self.process.view.epoch >= _SETTLED_EPOCH

    async def wait_until_answering(self) -> None:
        """Return as soon as ``is_answering`` is true."""
        await self._answering.wait()

    def _poll_age_ms(self) -> int:
        """Return how old the evidence is that the node runs. The stand-in also sends in a pause between questions."""
        # 0 would mean that it is not stated.
        return max(1, min(monotonic_ms() - self._polled_ms, _MAX_POLL_AGE_MS))

    # Answers.

    async def accept_view(self, view: View, address: str, asked_ms: int) -> bool:
        """Process an answer of the node: notice a restart, and open the stand-in if there is none.

        Return whether the node has to be published as alive, because it had no stand-in or was silent.

        :param address: how the log output names the address.
        :param asked_ms: when the question began, by ``monotonic_ms``.
        :raises NoAnswer: as ``NodeReporter.open_stand_in``.
        """
        was_silent = time.monotonic() - self.answered_at_s >= _SILENT_S
        self.answered_at_s = time.monotonic()
        await self._follow_process(view, address)
        self.reporter.cancel_failed_stand_in()
        self._polled_ms = asked_ms
        self._answering.set()
        had_stand_in = self.reporter.has_stand_in
        if not had_stand_in:
            await self._open_stand_in(view)
        self.is_known_to_daemon = True
        return was_silent or not had_stand_in

    async def _follow_process(self, view: View, address: str) -> None:
        """Record which process has sent ``view``: the node's first one here, the same one, or one after a restart."""
        now_ms = monotonic_ms()
        if self.process is None:
            _log.info("watching %a at %s", view.name, address)
            self.process = Process(view, now_ms)
        elif self.process.is_source_of(view, now_ms):
            self.process.update(view, now_ms)
        else:
            self.process = Process(view, now_ms)
            await self.reporter.follow_restart()

    async def _open_stand_in(self, view: View) -> None:
        try:
            await self.reporter.open_stand_in(view)
        except NoAnswer:
            self.mark_silent()
            raise

    # The end of the answers.

    def mark_silent(self) -> None:
        """Note that an answer is late or unusable. Until the next one, the stand-in sends not even heartbeats."""
        self._answering.clear()

    async def record_refusal(self) -> None:
        """Tell the daemon that the node's port is closed, as after the end of its process."""
        if self.process is not None:
            self.process.has_refused = True
        await self.reporter.close_stand_in()

    def suspend(self) -> None:
        """Stop publishing until the next answer, but remember the process."""
        self.mark_silent()
        self.is_known_to_daemon = False
        self.reporter.cancel_stand_in()

    def forget(self) -> None:
        """Stop publishing, and forget the process."""
        self.mark_silent()
        self.is_known_to_daemon = False
        self.reporter.forget_node()
        self.process = None
