"""The bounded queue between the gRPC thread and the reactor.

The gRPC thread appends all received events. In the reactor's thread, each tick of the coalescer moves them to the log.
There is no lock: a ``deque`` is thread-safe, and each counter is written by one thread only.

The threads also control each other's pace through the inbox. The reactor sets how many events the streams may append
until the next tick, and wakes those that wait. The gRPC thread wakes a sleeping coalescer, and reports its CPU time.
"""

from collections import deque
from collections.abc import Callable

from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window_builder import ReceivedMessage

__all__ = ["Inbox"]


class Inbox:
    """The received messages that are in no window yet.

    ``append_message`` accepts every message. Callers check ``is_full`` first and read nothing from their streams while
    it is true, so the queue exceeds its limits by at most one message per stream.

    These limits matter while the log stores nothing. Otherwise the queue holds little more than ``allowance``.

    :ivar allowance: how many events the streams may append until the next tick, see ``Turns``; ``None``: no limit.
    :ivar tick_count: how often the allowance was renewed.
    :ivar reading_s: the CPU seconds that the gRPC thread has used. That thread updates it after a message with events.
    :ivar on_drained: called in the reactor's thread when the streams may continue, but only if ``is_awaited`` is set.
        That is after the renewal of the allowance or, if there is none, after a drain.
    :ivar is_awaited: a stream waits for ``on_drained``. It has to set this first, and then check ``is_full`` or
        ``tick_count`` again. Otherwise it could miss a tick in between.
    :ivar on_appended: called once, in the gRPC thread, after the next message; ``None``: no callback is set.
    :cvar MAX_EVENTS: the queue is full with this many events: about what the daemon can take in a second.
    :cvar MAX_BYTES: it is also full with this much JSON. Only unusually long events reach this limit first.
    """

    MAX_EVENTS = 100_000
    MAX_BYTES = 32 << 20

    def __init__(self) -> None:
        self._messages: deque[ReceivedMessage] = deque()
        # The size of the queue is what was appended minus what was drained.
        self._appended_events = 0
        self._appended_bytes = 0
        self._drained_events = 0
        self._drained_bytes = 0
        self.allowance: int | None = None
        self.tick_count = 0
        self.reading_s = 0.0
        self.on_drained: Callable[[], None] = lambda: None
        self.is_awaited = False
        self.on_appended: Callable[[], object] | None = None

    @property
    def event_count(self) -> int:
        """The number of events in the queue, plus the number of messages without events."""
        return self._appended_events - self._drained_events

    @property
    def is_full(self) -> bool:
        """Whether callers have to wait for ``on_drained`` before they append more."""
        size_bytes = self._appended_bytes - self._drained_bytes
        return self.event_count >= self.MAX_EVENTS or size_bytes >= self.MAX_BYTES

    def append_message(self, message: ReceivedMessage) -> None:
        """Append a message. Called in the gRPC thread."""
        self._appended_events += _counted_events(message)
        self._appended_bytes += message.size_bytes
        self._messages.append(message)
        notify = self.on_appended
        if notify is not None:
            self.on_appended = None
            notify()

    def append_mark(self, mark: PublisherMark) -> None:
        """Append a message without events, such as the note that a node has connected. Called in the gRPC thread."""
        self.append_message(ReceivedMessage.of_mark(mark))

    def drain_messages(self) -> list[ReceivedMessage]:
        """Remove and return all messages, in order. Called in the reactor's thread."""
        # The other thread may append meanwhile. Those messages stay for the next tick.
        drained = [self._messages.popleft() for _ in range(len(self._messages))]
        if drained:
            self._drained_events += sum(_counted_events(message) for message in drained)
            self._drained_bytes += sum(message.size_bytes for message in drained)
            # With an allowance, the streams continue after the tick, so that they do not compete with it.
            if self.allowance is None:
                self._wake_streams()
        return drained

    def renew_allowance(self, events: int) -> None:
        """Let the streams append this many events from now on. Called in the reactor's thread, after each tick."""
        self.allowance = events
        self.tick_count += 1
        self._wake_streams()

    def _wake_streams(self) -> None:
        if self.is_awaited:
            self.is_awaited = False
            self.on_drained()


def _counted_events(message: ReceivedMessage) -> int:
    # A message without events counts as one, so that the limit also holds for a flood of these.
    return max(1, len(message.fragments))
