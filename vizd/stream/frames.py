"""Makes the messages to clients. A batch is made only once for all clients that receive the same one.

A batch of events is made in two steps. ``select_events`` applies a filter to one window of the log; its result is
called a *part*. ``make_batch`` joins the parts of one or more windows into a ``Frame``: one encoded message.

``FrameCache`` keeps parts and frames, so that only the first client that needs one has to make it.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any
from weakref import WeakValueDictionary

import msgspec

from vizd.eventlog.window import Gap, Position, Window
from vizd.eventlog.window_builder import WindowBuilder
from vizd.messages import websocket as messages
from vizd.messages.fields import message_fields
from vizd.stream.encoding import JSON, IEncoder
from vizd.stream.filter import Filter
from vizd.stream.gaps import gap_fields
from vizd.stream.position import position_to_text
from vizd.util.bounded import BoundedCache

__all__ = [
    "MAX_BYTES",
    "MAX_EVENTS",
    "EncodedExcerpt",
    "Frame",
    "FrameCache",
    "SelectedEvents",
    "fits_in_batch",
    "make_batch",
    "make_gap_message",
    "make_message",
    "make_position_message",
    "select_events",
    "select_from_windows",
    "sum_counts",
]

MAX_EVENTS = 10_000
"""A batch ends with the window that brings it to this many events (``docs/reference/websocket.md``, "Batches")."""
MAX_BYTES = WindowBuilder.MAX_WINDOW_BYTES
"""The limit of the events of a batch, as JSON. It keeps the message within 1 MiB, which many clients require. No event
is longer as MessagePack."""

_FRAGMENT_OVERHEAD_BYTES = 33 + 8
"""The memory of a ``bytes`` object without its content, and of the pointer to it."""


@dataclass(slots=True, eq=False)
class Frame:
    """One message to a client.

    :ivar events: how many events it has. Statistics count a message with events as a batch.
    :ivar gap: the message, if it is a gap. The connection logs it.
    :ivar websocket_bytes: the message with its WebSocket framing, made by the connection that sends it first.
    :ivar deflated_bytes: the same for the connections with compression.
    """

    payload: bytes
    is_binary: bool
    events: int = 0
    gap: messages.Gap | None = None
    websocket_bytes: bytes | None = field(default=None, repr=False)
    deflated_bytes: bytes | None = field(default=None, repr=False)


@dataclass(frozen=True, slots=True)
class SelectedEvents:
    """The events of one window that pass a filter.

    A batch is joined from such parts. A part does not refer to its window, because it stays in a cache for a while and
    would keep the window in memory after the log has released it.

    :ivar fragments: the events as JSON. Without a filter, one fragment may have several, with commas between them.
    :ivar counts: by type, in the order of the catalogue.
    :ivar size_bytes: the size of the fragments.
    :ivar window_bytes: the memory of the whole window.
    """

    seq: int
    start_ms: int
    end_ms: int
    window_bytes: int
    fragments: Sequence[bytes]
    counts: Sequence[int]
    size_bytes: int

    @property
    def events(self) -> int:
        """The number of events."""
        return sum(self.counts)


def select_events(window: Window, event_filter: Filter) -> SelectedEvents | None:
    """Return the events of ``window`` that pass ``event_filter``; ``None``: there are none."""
    if not event_filter.matches_types(window.types):
        return None
    if event_filter.matches_all:
        return _make_part(window, window.chunks, window.counts)
    fragments, counts = window.select_events(event_filter.matches)
    if not fragments:
        return None
    return _make_part(window, fragments, counts)


def _make_part(window: Window, fragments: Sequence[bytes], counts: Sequence[int]) -> SelectedEvents:
    return SelectedEvents(
        seq=window.seq,
        start_ms=window.start_ms,
        end_ms=window.end_ms,
        window_bytes=window.memory_bytes,
        fragments=fragments,
        counts=counts,
        size_bytes=sum(map(len, fragments)),
    )


def select_from_windows(windows: Iterable[Window], event_filter: Filter) -> list[SelectedEvents]:
    """Return the events that pass ``event_filter``, for each window that has any."""
    parts = []
    for window in windows:
        part = select_events(window, event_filter)
        if part is not None:
            parts.append(part)
    return parts


def fits_in_batch(batch_bytes: int, window_bytes: int) -> bool:
    """Return whether a batch has room for the events of another window. Both sizes are those of the events as JSON."""
    # An empty batch takes any window, because older versions have stored larger ones.
    return batch_bytes == 0 or batch_bytes + window_bytes <= MAX_BYTES


def sum_counts(all_counts: Iterable[Sequence[int]]) -> list[int]:
    """Add up several lists of counts by type."""
    return list(map(sum, zip(*all_counts, strict=True)))


def make_batch(
    parts: Sequence[SelectedEvents], events: Sequence[bytes], encoder: IEncoder, extras: dict[str, Any]
) -> Frame:
    """Return a batch of ``parts``, from the start of the first window to the end of the last.

    :param events: the events of ``parts`` in order, as encoded by ``encoder``.
    :param extras: more keys of the message, such as ``{"history": True}``.
    """
    if len(parts) == 1:
        counts = parts[0].counts
    else:
        counts = sum_counts([part.counts for part in parts])
    data = encoder.data(parts[0].start_ms, parts[-1].end_ms, events, counts)
    return Frame(encoder.batch(data, extras), encoder.is_binary, sum(counts))


def make_message(message: msgspec.Struct, encoder: IEncoder) -> Frame:
    """Return a message of ``vizd.messages`` that is not a batch."""
    gap = message if isinstance(message, messages.Gap) else None
    return Frame(encoder.message(message_fields(message)), encoder.is_binary, gap=gap)


def make_gap_message(gap: Gap, position_text: str, encoder: IEncoder) -> Frame:
    """Return a ``gap`` message of a live stream that continues at this position."""
    return make_message(messages.Gap(**gap_fields(gap), position=position_text), encoder)


def make_position_message(position_text: str, encoder: IEncoder) -> Frame:
    """Return a ``position`` message."""
    return make_message(messages.PositionAt(position=position_text), encoder)


@dataclass(frozen=True, slots=True)
class EncodedExcerpt:
    """An excerpt of the log as one message.

    :ivar frame: ``None``: no event of the excerpt passes the filter.
    :ivar position: the position after the excerpt.
    """

    frame: Frame | None
    position: Position


class FrameCache:
    """Makes messages, and caches the newest ones for other readers.

    The key of a message has everything on which its bytes depend. ``is_before_state`` is a part of the position in a
    message: it says that the client still has to receive a state.

    :cvar MAX_KEPT: the limit of items in each cache; 200 different filters in both encodings fit for two ticks.
    :cvar MAX_KEPT_BYTES: the limit of each cache of new events.
    :cvar MAX_PAST_BYTES: the limit of each other cache: excerpts behind the head, and snapshots.
    :cvar MAX_WINDOWS: for how many windows the single events are kept as MessagePack.
    """

    MAX_KEPT = 1_024
    MAX_KEPT_BYTES = 16 << 20
    MAX_PAST_BYTES = 4 << 20
    MAX_WINDOWS = 8

    def __init__(self, epoch: bytes) -> None:
        """
        :param epoch: the epoch of the log.
        """
        self._epoch = epoch
        # By filter and request: the first ``Snapshot`` of the newest client, for as long as that needs it.
        self.first_states: WeakValueDictionary[tuple[Filter, Any], Any] = WeakValueDictionary()
        self._parts = BoundedCache[tuple[bytes, int], SelectedEvents | None](self.MAX_KEPT, self.MAX_KEPT_BYTES)
        self._batches = BoundedCache[tuple[Any, ...], Frame](self.MAX_KEPT, self.MAX_KEPT_BYTES)
        self._excerpts = BoundedCache[tuple[bytes, str, int, bool], EncodedExcerpt](self.MAX_KEPT, self.MAX_PAST_BYTES)
        self._states = BoundedCache[tuple[Any, ...], Frame](self.MAX_KEPT, self.MAX_PAST_BYTES)
        # By the seq of a window: the MessagePack of its events, by their JSON.
        self._encoded = BoundedCache[int, dict[bytes, bytes]](self.MAX_WINDOWS, self.MAX_KEPT_BYTES)

    def selected_events(self, window: Window, event_filter: Filter) -> SelectedEvents | None:
        """Return ``select_events(window, event_filter)``, from a cache."""
        key = (event_filter.cache_key, window.seq)
        if key in self._parts:
            return self._parts[key]
        part = select_events(window, event_filter)
        size_bytes = 0
        if part is not None:
            size_bytes = part.size_bytes + _FRAGMENT_OVERHEAD_BYTES * len(part.fragments)
        return self._parts.store(key, part, size_bytes)

    def live_batch(
        self,
        parts: Sequence[SelectedEvents],
        event_filter: Filter,
        encoder: IEncoder,
        position: Position,
        *,
        is_before_state: bool = False,
    ) -> Frame:
        """Return one batch of new events, from a cache.

        :param parts: all events that pass ``event_filter``, from the window of the first part up to ``position``.
        """
        key = (event_filter.cache_key, encoder.name, parts[0].seq, position.seq, is_before_state)
        text = self.position_text(position, is_before_state=is_before_state)
        return self._cached_batch(key, parts, encoder, {"position": text})

    def provisional_batch(
        self, parts: Sequence[SelectedEvents], event_filter: Filter, encoder: IEncoder, through_seq: int
    ) -> Frame:
        """Return one batch of windows that are not in the log yet, from a cache.

        :param through_seq: the seq of the last window that was read, even if none of its events passes the filter.
        """
        key = (event_filter.cache_key, encoder.name, parts[0].seq, through_seq, "provisional")
        return self._cached_batch(key, parts, encoder, {"provisional": True})

    def _cached_batch(
        self, key: tuple[Any, ...], parts: Sequence[SelectedEvents], encoder: IEncoder, extras: dict[str, Any]
    ) -> Frame:
        if key in self._batches:
            return self._batches[key]
        events = [event for part in parts for event in self._encode_events(part, encoder)]
        frame = make_batch(parts, events, encoder, extras)
        return self._batches.store(key, frame, len(frame.payload))

    def encode_excerpt(
        self,
        windows: Sequence[Window],
        start: Position,
        end: Position,
        event_filter: Filter,
        encoder: IEncoder,
        *,
        is_before_state: bool = False,
    ) -> EncodedExcerpt:
        """Make one batch of an excerpt of the log, and cache it. It ends before a window that does not fit.

        :param start: the position before the excerpt.
        :param end: the position after the excerpt.
        """
        key = event_filter.cache_key, encoder.name, start.seq, is_before_state
        parts = []
        size_bytes = 0
        after_last_part = start
        for window in windows:
            part = select_events(window, event_filter)
            if part is None:
                continue
            if not fits_in_batch(size_bytes, part.size_bytes):
                end = after_last_part
                break
            parts.append(part)
            size_bytes += part.size_bytes
            after_last_part = window.position
        if not parts:
            return self._excerpts.store(key, EncodedExcerpt(None, end), size_bytes=0)
        events = [event for part in parts for event in encoder.events(part.fragments)]
        text = self.position_text(end, is_before_state=is_before_state)
        frame = make_batch(parts, events, encoder, {"position": text})
        return self._excerpts.store(key, EncodedExcerpt(frame, end), len(frame.payload))

    def cached_excerpt(
        self, start: Position, event_filter: Filter, encoder: IEncoder, *, is_before_state: bool = False
    ) -> EncodedExcerpt | None:
        """Return the excerpt that starts at ``start``; ``None``: it is not in the cache."""
        return self._excerpts.get((event_filter.cache_key, encoder.name, start.seq, is_before_state))

    def state_batch(
        self,
        key: tuple[Any, ...],
        as_of_ms: int,
        fragments: Sequence[bytes],
        counts: Sequence[int],
        encoder: IEncoder,
        extras: dict[str, Any],
    ) -> Frame:
        """Return one batch of a snapshot, from a cache.

        :param key: identifies the snapshot, its filter and encoding, and the batch: equal batches have equal keys.
        """
        if key in self._states:
            return self._states[key]
        data = encoder.data(as_of_ms, as_of_ms, encoder.events(fragments), counts)
        frame = Frame(encoder.batch(data, extras), encoder.is_binary, sum(counts))
        return self._states.store(key, frame, len(frame.payload))

    def position_message(self, position: Position, encoder: IEncoder, *, is_before_state: bool = False) -> Frame:
        """Return a ``position`` message."""
        text = self.position_text(position, is_before_state=is_before_state)
        return make_position_message(text, encoder)

    def position_text(self, position: Position, *, is_before_state: bool = False) -> str:
        """Encode a position of this log for a client."""
        return position_to_text(self._epoch, position, is_before_state=is_before_state)

    def _encode_events(self, part: SelectedEvents, encoder: IEncoder) -> Sequence[bytes]:
        """Return the events of ``part``, encoded. An event that passes several filters is converted only once."""
        if encoder is JSON:
            return part.fragments
        # Only readers without a filter have fragments with several events, and those readers share whole frames.
        if len(part.fragments) < part.events:
            return encoder.events(part.fragments)
        encoded = self._encoded.get(part.seq)
        if encoded is None:
            # The dict is filled afterwards, so the size of the whole window stands in for its own.
            encoded = self._encoded.store(part.seq, {}, part.window_bytes)
        missing = [fragment for fragment in part.fragments if fragment not in encoded]
        encoded.update(zip(missing, encoder.events(missing), strict=True))
        return [encoded[fragment] for fragment in part.fragments]
