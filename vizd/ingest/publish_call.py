"""One open ``Publish`` call: the answers to the node, and how other parts of the daemon end the call.

The answers are one ``Welcome``, and then ``Ack`` messages. ``docs/reference/grpc.md`` has their fields. ``publish``
reads the messages of the node. All of this runs in the gRPC thread.
"""

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple

from vizd import __version__
from vizd.ingest.errors import MAX_MESSAGE_BYTES, CallError
from vizd.ingest.registry import KnownPublisher, Stream
from vizd.ingest.turns import StreamUsage, Turns
from vizd.wire.vizd_pb2 import Ack, PublishResponse, Rejected, Welcome

__all__ = ["MAX_IN_FLIGHT", "LinkLimit", "PublishCall", "WindowTimes"]

MAX_IN_FLIGHT = 50_000
"""Events that a node may send beyond ``Ack.received_through``: half the inbox, so that one node cannot fill it."""
SLOW_LINK_IN_FLIGHT = 1_200
"""The highest advice for a link that has not shown that it is fast. At 64 kbit/s, so many usual events of 25 bytes
need about 4 s. With exactly two ``PIECE_EVENTS``, nodes in a flood get unequal shares."""
_LINK_PERIOD_S = 2.0
"""A link is measured over this time. It exceeds a round trip, so the advice also grows on a link with a long delay."""
WATCHER_ACK_S = 3.0
"""The longest time between two acks on a stream of a watcher. It notices by their absence that the daemon hangs."""
MAX_REJECTED_LISTED = 16
"""The rejected events that an ack describes. A few examples show what is wrong; the others are only counted."""
_MAX_UINT32 = 2**32 - 1
"""The highest value of ``Ack.rejected_count``."""


@dataclass(frozen=True, slots=True)
class WindowTimes:
    """The windows of the log, for nodes that send their events shortly before a window ends.

    :ivar length_ms: how long each window lasts; 0: unknown.
    :ivar seconds_left: returns how long the current window still lasts.
    """

    length_ms: int = 0
    seconds_left: Callable[[], float] = lambda: 0.0

    @property
    def left_ms(self) -> int:
        """How long the current window still lasts, in the unit of the protocol."""
        return int(self.seconds_left() * 1000)


class _Progress(NamedTuple):
    """The seqs that an ack confirms."""

    stored_through: int
    received_through: int


class LinkLimit:
    """Limits the events in flight to those that the link has carried in the last ``_LINK_PERIOD_S``.

    Pings and their answers wait behind these events, and both sides end the connection if that takes 10 s.
    """

    def __init__(self) -> None:
        self._answers: deque[tuple[float, int]] = deque()
        """The time and the ``received_through`` of each answer in the period."""
        self._received_before: int | None = None

    def renew(self, received_through: int, now_s: float) -> int:
        """Record an answer, and return the highest advice for it."""
        if self._received_before is None:
            self._received_before = received_through
        self._answers.append((now_s, received_through))
        while self._answers[0][0] < now_s - _LINK_PERIOD_S:
            _, self._received_before = self._answers.popleft()
        return max(received_through - self._received_before, SLOW_LINK_IN_FLIGHT)


class PublishCall:
    """An open call, and the answers that the daemon still has to send.

    :ivar context: gRPC's object for the call.
    :ivar peer: the address of the node. gRPC may have forgotten it when the call ends.
    :ivar stream: its entry in the registry; ``None`` until its Hello is accepted.
    :ivar task: handles the messages; cancelled to end the call from outside.
    :ivar end_error: why the call was ended from outside.
    :ivar last_message_s: when the last message arrived, in ``ListeningTime``; ``None`` while the daemon does not read
        the stream.
    :ivar ack_needed: set when events were stored, after a heartbeat, and by ``request_early_ack``.
    :ivar usage: how many events it has delivered in the last ticks, and when it had to wait.
    :ivar is_marked_waiting: the daemon has last recorded in the log that it makes the node wait.
    """

    def __init__(self, context: Any, windows: WindowTimes, turns: Turns, peer: str = "") -> None:
        self.context = context
        self.peer = peer
        self.stream: Stream | None = None
        self.task: asyncio.Task[None] | None = None
        self.end_error: CallError | None = None
        self.last_message_s: float | None = None
        self.ack_needed = asyncio.Event()
        self.usage = StreamUsage()
        self.is_marked_waiting = False
        self._windows = windows
        self._turns = turns
        self._link_limit = LinkLimit()
        self._advised_in_flight = 0
        """How many events the last answer has advised the node to send beyond the acked ones; 0: no advice."""
        self._last_acked = _Progress(stored_through=0, received_through=0)
        self._answered_at_s = 0.0
        """When the last answer was sent, by the clock of the event loop."""
        self._sending_ack = asyncio.Lock()
        self._rejected: list[Rejected] = []
        self._rejected_count = 0

    def end(self, error: CallError) -> None:
        """End the call from outside. Only the first ``error`` counts."""
        if self.end_error is None and self.task is not None and not self.task.done():
            self.end_error = error
            self.task.cancel()

    def add_rejection(self, seq: int, path: str, reason: str) -> None:
        """Report an event as rejected in the next ack.

        :param path: names its invalid field.
        """
        self._rejected_count += 1
        if len(self._rejected) < MAX_REJECTED_LISTED:
            self._rejected.append(Rejected(seq=seq, field=path, reason=reason))

    def request_early_ack(self, known: KnownPublisher) -> None:
        """Request an ack if the node has sent half of what it was advised, so that a slow log does not stop it."""
        if not self._advised_in_flight:
            return
        unconfirmed_events = known.received_through - self._last_acked.received_through
        if unconfirmed_events >= self._advised_in_flight / 2:
            self.ack_needed.set()

    def _renew_advice(self, known: KnownPublisher) -> int:
        """Return ``advised_in_flight`` for the next answer, and remember it for ``request_early_ack``."""
        link_limit = self._link_limit.renew(known.received_through, asyncio.get_running_loop().time())
        self._advised_in_flight = min(self._turns.advised_in_flight(self.usage), link_limit, MAX_IN_FLIGHT)
        return self._advised_in_flight

    async def send_welcome(self, known: KnownPublisher) -> None:
        """Answer the Hello."""
        self._last_acked = _Progress(known.stored_through, known.received_through)
        self._answered_at_s = asyncio.get_running_loop().time()
        welcome = Welcome(
            stored_through=known.stored_through,
            max_in_flight=MAX_IN_FLIGHT,
            max_message_bytes=MAX_MESSAGE_BYTES,
            daemon_version=__version__,
            restate=known.restate,
            window_ms=self._windows.length_ms,
            window_left_ms=self._windows.left_ms,
            advised_in_flight=self._renew_advice(known),
        )
        await self.context.write(PublishResponse(welcome=welcome))

    async def send_ack(self, known: KnownPublisher, *, even_if_unchanged: bool = False) -> None:
        """Send an ack if more events were received, stored or rejected since the previous answer."""
        progress = _Progress(known.stored_through, known.received_through)
        if progress == self._last_acked and not self._rejected_count and not even_if_unchanged:
            return
        ack = Ack(
            stored_through=progress.stored_through,
            received_through=progress.received_through,
            rejected=self._rejected,
            rejected_count=min(self._rejected_count, _MAX_UINT32),
            window_left_ms=self._windows.left_ms,
            advised_in_flight=self._renew_advice(known),
            # This lets a node send its gauges last. A watcher must not: they are the evidence for its other events.
            backed_up=self._turns.is_backed_up(self.usage) and not known.publisher.is_of_watcher,
        )
        self._last_acked = progress
        self._answered_at_s = asyncio.get_running_loop().time()
        self._rejected = []
        self._rejected_count = 0
        await self.context.write(PublishResponse(ack=ack))

    async def send_acks(self, known: KnownPublisher) -> None:
        """Call ``send_ack`` whenever an ack is due, until the task is cancelled."""
        is_of_watcher = known.publisher.is_of_watcher
        while True:
            has_to_repeat = await self._wait_until_ack_is_due(is_of_watcher=is_of_watcher)
            self.ack_needed.clear()
            async with self._sending_ack:
                await self.send_ack(known, even_if_unchanged=has_to_repeat)

    async def _wait_until_ack_is_due(self, *, is_of_watcher: bool) -> bool:
        """Wait for ``ack_needed``, or until a watcher needs an ack in any case. Return true for the latter."""
        if not is_of_watcher:
            await self.ack_needed.wait()
            return False
        try:
            async with asyncio.timeout_at(self._answered_at_s + WATCHER_ACK_S):
                await self.ack_needed.wait()
        except TimeoutError:
            return True
        return False

    async def stop_acks(self, task: asyncio.Task[None], timeout_s: float) -> None:
        """Cancel the task of ``send_acks`` between two acks, or after the timeout.

        gRPC goes on with a write that is cancelled. It would refuse the next one, and the node would get no status.
        """
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._sending_ack.acquire()
        finally:
            task.cancel()

    async def wait_until_stored(self, known: KnownPublisher) -> None:
        """Wait until all received events are stored."""
        while known.stored_through < known.received_through:
            await self.ack_needed.wait()
            self.ack_needed.clear()
