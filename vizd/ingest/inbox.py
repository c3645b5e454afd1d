"""The bounded queue between the gRPC thread and the reactor.

The gRPC thread appends all received events, and each tick removes them in the reactor's thread.
"""

from collections import deque
from collections.abc import Callable

from vizd.eventlog.window import PublisherMark
from vizd.eventlog.window_builder import ReceivedMessage

__all__ = ["Inbox"]


class Inbox:
    """The received messages that are in no window yet.

    ``append_message`` accepts every message. Callers check ``is_full`` first and read nothing from their streams while
    it is true, so the queue exceeds its limits by at most one message per stream.

    These limits matter while the log stores nothing. Otherwise the queue holds little more than ``allowance``.

    :ivar allowance: how many events the streams may append until the next tick, see ``Turns``; ``None``: no limit.
    :ivar tick_count: how often the allowance was renewed.
    :ivar reading_s: the CPU time of the gRPC thread when it last had events.
    :ivar on_drained: called after a drain or a renewal if a caller has set ``is_awaited``.
    :ivar is_awaited: whether a caller waits for one of these. It is set before ``is_full`` or ``tick_count`` is read.
    :ivar on_appended: called once, in the gRPC thread, after the next message; ``None``: no callback is set.
    :cvar MAX_EVENTS: twenty ticks at 100,000 events/s.
    :cvar MAX_BYTES: of the JSON of all events. It is reached first only if they are several times as long as usual.
    """

    MAX_EVENTS = 100_000
    MAX_BYTES = 32 << 20

    def __init__(self) -> None:
        self._messages: deque[ReceivedMessage] = deque()
        # Each counter is written by one thread only. The differences are the size of the queue.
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
        """The number of events in the queue. A message without events counts as one."""
        return self._appended_events - self._drained_events

    @property
    def is_full(self) -> bool:
        """Whether callers have to wait for ``on_drained`` before they append more."""
        size_bytes = self._appended_bytes - self._drained_bytes
        return self.event_count >= self.MAX_EVENTS or size_bytes >= self.MAX_BYTES

    def append_message(self, message: ReceivedMessage) -> None:
        """Append a message. Called in the gRPC thread."""
        self._appended_events += max(1, len(message.fragments))
        self._appended_bytes += message.size_bytes
        self._messages.append(message)
        notify = self.on_appended
        if notify is not None:
            self.on_appended = None
            notify()

    def append_mark(self, mark: PublisherMark) -> None:
        """Append a message without events. Called in the gRPC thread."""
        self.append_message(ReceivedMessage(mark, facets=[], fragments=[], size_bytes=0))

    def drain_messages(self) -> list[ReceivedMessage]:
        """Remove and return all messages, in order. Called in the reactor's thread."""
        # The other thread may append meanwhile. Those messages stay for the next tick.
        drained = [self._messages.popleft() for _ in range(len(self._messages))]
        if drained:
            self._drained_events += sum(max(1, len(message.fragments)) for message in drained)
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
