"""Reads excerpts of the log for a client without a budget that is too far behind for its ``HeadReader``.

Each excerpt becomes one message, which equal clients share. An excerpt that was read can be dropped at any time,
because the position changes only when it is sent.
"""

from vizd.eventlog.window import END, Excerpt, ExcerptLimits, Position
from vizd.stream.encoding import IEncoder
from vizd.stream.frames import EncodedExcerpt, Frame, FrameCache
from vizd.stream.head_reader import HeadReader
from vizd.stream.history import ExcerptRequest

__all__ = ["CATCH_UP_WINDOWS", "ExcerptReader"]

CATCH_UP_WINDOWS = 100
"""The maximum of windows in an excerpt."""
CATCH_UP_BYTES = {"json": 640 << 10, "messagepack": 96 << 10}
"""The size of such an excerpt without a filter, by encoding. Each takes about 1 ms, and delays live batches no longer
than that: JSON is only copied, and MessagePack has to be made from it."""
FILTERED_CATCH_UP_BYTES = {"json": 384 << 10, "messagepack": 128 << 10}
"""The same with a filter, which has to split the JSON into events."""


class ExcerptReader:
    """The excerpts of one ``LiveCursor``. It does no I/O: the cursor passes on its requests, and their results.

    :ivar unsent_excerpt: the excerpt that was read last; ``None``: it was sent or dropped.
    :ivar after_damage: the position after windows that can't be read; ``None``: no read has found any.
    """

    def __init__(self, frames: FrameCache, encoder: IEncoder, reader: HeadReader) -> None:
        """
        :param reader: has the client's position and filter. Each excerpt moves its position.
        """
        self.unsent_excerpt: EncodedExcerpt | None = None
        self.after_damage: Position | None = None
        self._frames = frames
        self._encoder = encoder
        self._reader = reader

    def next_request(self) -> ExcerptRequest | None:
        """Return the request for the excerpt after the position; ``None``: that excerpt waits to be sent."""
        if self.unsent_excerpt is not None:
            return None
        reader = self._reader
        bytes_by_encoding = CATCH_UP_BYTES if reader.filter.matches_all else FILTERED_CATCH_UP_BYTES
        limits = ExcerptLimits(windows=CATCH_UP_WINDOWS, memory_bytes=bytes_by_encoding[self._encoder.name])
        return ExcerptRequest(reader.position, stop=END, wanted=reader.filter.may_match, limits=limits)

    def add_excerpt(self, excerpt: Excerpt) -> None:
        """Add the requested excerpt."""
        # The cursor reports a gap. It sees by itself that windows were trimmed, but has to be told of damage.
        if excerpt.gap:
            self.after_damage = excerpt.position if excerpt.gap.reason == "corrupt" else None
            return
        reader = self._reader
        encoded_excerpt = self._frames.encode_excerpt(
            excerpt.windows,
            start=reader.position,
            end=excerpt.position,
            event_filter=reader.filter,
            encoder=self._encoder,
            is_before_state=reader.is_before_state,
        )
        self._accept(encoded_excerpt)

    def use_cached_excerpt(self) -> bool:
        """Use the requested excerpt if another client has read the same one; return whether it was available."""
        reader = self._reader
        excerpt = self._frames.cached_excerpt(
            reader.position, reader.filter, self._encoder, is_before_state=reader.is_before_state
        )
        if excerpt is None:
            return False
        self._accept(excerpt)
        return True

    def _accept(self, excerpt: EncodedExcerpt) -> None:
        # An excerpt without events for the client needs no message.
        if excerpt.frame is None:
            self._reader.position = excerpt.position
        else:
            self.unsent_excerpt = excerpt

    def pull(self) -> Frame | None:
        """Return the message of the unsent excerpt, and advance over it; ``None``: there is no such excerpt."""
        excerpt = self.unsent_excerpt
        if excerpt is None:
            return None
        self.unsent_excerpt = None
        self._reader.position = excerpt.position
        return excerpt.frame

    def drop_excerpt(self) -> None:
        """Drop the unsent excerpt. It is requested again if it is still needed."""
        self.unsent_excerpt = None

    def skip_to(self, position: Position) -> None:
        """Move the client to ``position``, and forget what was read at the old one."""
        self._reader.position = position
        self.unsent_excerpt = None
        self.after_damage = None
