"""All conflated streams: one for each filter, encoding and budget that clients use."""

from collections.abc import Callable

from vizd.stream.budget.byte_budget import ByteBudget
from vizd.stream.budget.conflated_stream import ConflatedStream
from vizd.stream.budget.conflation_source import ConflationSource
from vizd.stream.filter import Filter
from vizd.stream.interfaces import IEncoder

__all__ = ["ConflatedStreams"]

MAX_WAITING_KEYS = 500_000
"""For all streams together, about 100 MB. Each has an equal share, but at least ``MIN_WAITING_KEYS``."""
MIN_WAITING_KEYS = 500


class ConflatedStreams:
    """The streams of one daemon. A stream without readers is removed.

    :ivar source: what they read from.
    :ivar on_created: called when there is a new stream.
    """

    def __init__(self, source: ConflationSource) -> None:
        self.source = source
        self.on_created: Callable[[], object] = lambda: None
        self._streams: dict[tuple[Filter, str, int, int], ConflatedStream] = {}

    def __len__(self) -> int:
        return len(self._streams)

    @property
    def has_waiting_events(self) -> bool:
        """Whether any stream has something to send as soon as its budget allows it."""
        return any(stream.is_waiting for stream in self._streams.values())

    @property
    def max_waiting_keys(self) -> int:
        """The limit of each stream."""
        return max(MIN_WAITING_KEYS, MAX_WAITING_KEYS // max(1, len(self._streams)))

    def get_stream(
        self,
        event_filter: Filter,
        encoder: IEncoder,
        kbps: int,
        now_ms: float,
        previous_budget: ByteBudget | None = None,
        interval_ms: int = 0,
    ) -> ConflatedStream:
        """Return the stream for these values. The caller has to join it at once.

        :param previous_budget: what the reader was sent recently by other streams. A new stream takes it into account.
        """
        key = event_filter, encoder.name, kbps, interval_ms
        stream = self._streams.get(key)
        if stream is None:
            stream = self._streams[key] = ConflatedStream(
                self.source,
                event_filter,
                encoder,
                kbps,
                now_ms,
                lambda: self.max_waiting_keys,
                self._remove_stream,
                previous_budget,
                interval_ms,
            )
            self.on_created()
        return stream

    def _remove_stream(self, stream: ConflatedStream) -> None:
        """Remove a stream without readers."""
        self._streams = {key: each for key, each in self._streams.items() if each is not stream}
