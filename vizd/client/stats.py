"""What ``Publisher.stats`` returns: where the emitted events are, and how the connection is doing."""

from dataclasses import dataclass

from vizd.events.catalogue import EventClass

__all__ = ["Counts", "PublisherStats"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Counts:
    """Each emitted event is in one state: emitted = acked + in_flight + waiting + dropped_total.

    If the publisher continues an ``incarnation``, ``sent`` and ``acked`` also count the events that the daemon had
    stored before. The sum is then larger than ``emitted`` by that number.

    :ivar emitted: all events that were passed to the publisher, and the restated ones.
    :ivar restated: events sent again at the daemon's request. Each of them counts as emitted again.
    :ivar dropped: events dropped before they were sent, by class.
    :ivar waiting: events that are not sent yet.
    :ivar in_flight: events that are sent and not acked.
    :ivar sent: events with a sequence number, sent once or more.
    :ivar acked: events that the daemon has stored or rejected. It may have lost stored ones since then.
    """

    emitted: int
    restated: int = 0
    dropped: dict[EventClass, int]
    waiting: int
    in_flight: int
    sent: int
    acked: int

    @property
    def dropped_total(self) -> int:
        """The number of dropped events of all classes."""
        return sum(self.dropped.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class PublisherStats:
    """The status of a publisher at one moment.

    :ivar events: the number of events in each state.
    :ivar rejected: events that the daemon rejected as invalid. They count as acked.
    :ivar connected: whether the current stream has received a ``Welcome``.
    :ivar streams: the number of streams that received a ``Welcome``.
    :ivar fenced: whether another process has replaced this one. If so, the publisher has stopped.
    :ivar last_error: why the last stream ended or could not start; ``None`` if there was no error.
    """

    events: Counts
    rejected: int
    connected: bool
    streams: int
    fenced: bool
    last_error: str | None

    @property
    def reconnects(self) -> int:
        """The number of streams after the first one."""
        return max(0, self.streams - 1)
