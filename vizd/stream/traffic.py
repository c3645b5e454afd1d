"""Counts of what the WebSocket clients were sent, for ``/api/stats`` and the metrics."""

from collections import Counter
from copy import deepcopy
from dataclasses import dataclass, field, replace

from vizd.stream.frames import Frame

__all__ = ["SentCounts", "Traffic"]


@dataclass(slots=True)
class SentCounts:
    """How much was sent to a client, or to several.

    :ivar frames: messages of any type.
    :ivar batches: messages with events, of live streams, states and histories.
    :ivar events: the events in these.
    :ivar size_bytes: the size of all messages, without WebSocket framing.
    """

    frames: int = 0
    batches: int = 0
    events: int = 0
    size_bytes: int = 0

    def add_frame(self, frame: Frame) -> None:
        """Add one message."""
        self.frames += 1
        if frame.events:
            self.batches += 1
        self.events += frame.events
        self.size_bytes += len(frame.payload)

    def add_counts(self, other: SentCounts) -> None:
        """Add the counts of ``other``."""
        self.frames += other.frames
        self.batches += other.batches
        self.events += other.events
        self.size_bytes += other.size_bytes

    def since(self, earlier: SentCounts) -> SentCounts:
        """Return what was sent since ``earlier`` was copied from these counts."""
        return SentCounts(
            frames=self.frames - earlier.frames,
            batches=self.batches - earlier.batches,
            events=self.events - earlier.events,
            size_bytes=self.size_bytes - earlier.size_bytes,
        )

    def copy(self) -> SentCounts:
        """Return a copy."""
        return replace(self)


@dataclass(slots=True)
class Traffic:
    """What many clients were sent.

    :ivar sent: by the name of the encoding.
    :ivar gaps: the number of gaps, by reason.
    """

    sent: dict[str, SentCounts] = field(default_factory=dict)
    gaps: Counter[str] = field(default_factory=Counter)

    def add_client(self, encoding: str, sent: SentCounts, gaps: Counter[str]) -> None:
        """Add what one more client was sent."""
        self.sent.setdefault(encoding, SentCounts()).add_counts(sent)
        self.gaps.update(gaps)

    @property
    def batches(self) -> int:
        """The number of batches, in all encodings."""
        return sum(counts.batches for counts in self.sent.values())

    @property
    def events(self) -> int:
        """The number of events in these batches."""
        return sum(counts.events for counts in self.sent.values())

    def copy(self) -> Traffic:
        """Return an independent copy."""
        return deepcopy(self)
