"""Reads pages of the log for a client without a budget that is too far behind for its ``HeadReader``.

Each page becomes one message, which equal clients share. A page that was read can be dropped at any time, because the
position changes only when it is sent.
"""

from vizd.eventlog.window import END, Page, PageLimits, Position
from vizd.stream.encoding import IEncoder
from vizd.stream.frames import EncodedPage, Frame, FrameCache
from vizd.stream.head_reader import HeadReader
from vizd.stream.history import PageRequest

__all__ = ["CATCH_UP_WINDOWS", "PageReader"]

CATCH_UP_WINDOWS = 100
"""The maximum of windows in a page."""
CATCH_UP_BYTES = {"json": 640 << 10, "messagepack": 96 << 10}
"""The size of such a page without a filter, by encoding. Each takes about 1 ms, and delays live batches no longer than
that: JSON is only copied, and MessagePack has to be made from it."""
FILTERED_CATCH_UP_BYTES = {"json": 384 << 10, "messagepack": 128 << 10}
"""The same with a filter, which has to split the JSON into events."""


class PageReader:
    """The pages of one ``LiveCursor``. It does no I/O: the cursor passes on its requests, and their results.

    :ivar unsent_page: the page that was read last; ``None``: it was sent or dropped.
    :ivar after_damage: the position after windows that can't be read; ``None``: no read has found any.
    """

    def __init__(self, frames: FrameCache, encoder: IEncoder, reader: HeadReader) -> None:
        """
        :param reader: has the client's position and filter. Each page moves its position.
        """
        self.unsent_page: EncodedPage | None = None
        self.after_damage: Position | None = None
        self._frames = frames
        self._encoder = encoder
        self._reader = reader

    def next_request(self) -> PageRequest | None:
        """Return the request for the page after the position; ``None``: that page waits to be sent."""
        if self.unsent_page is not None:
            return None
        reader = self._reader
        bytes_by_encoding = CATCH_UP_BYTES if reader.filter.matches_all else FILTERED_CATCH_UP_BYTES
        limits = PageLimits(windows=CATCH_UP_WINDOWS, memory_bytes=bytes_by_encoding[self._encoder.name])
        return PageRequest(reader.position, stop=END, wanted=reader.filter.may_match, limits=limits)

    def add_page(self, page: Page) -> None:
        """Add the requested page."""
        # The cursor reports a gap. It sees by itself that windows were trimmed, but has to be told of damage.
        if page.gap:
            self.after_damage = page.position if page.gap.reason == "corrupt" else None
            return
        reader = self._reader
        encoded_page = self._frames.encode_page(
            page.windows,
            start=reader.position,
            end=page.position,
            event_filter=reader.filter,
            encoder=self._encoder,
            is_before_state=reader.is_before_state,
        )
        self._accept(encoded_page)

    def use_cached_page(self) -> bool:
        """Use the requested page if another client has read the same one; return whether it was available."""
        reader = self._reader
        page = self._frames.cached_page(
            reader.position, reader.filter, self._encoder, is_before_state=reader.is_before_state
        )
        if page is None:
            return False
        self._accept(page)
        return True

    def _accept(self, page: EncodedPage) -> None:
        # A page without events for the client needs no message.
        if page.frame is None:
            self._reader.position = page.position
        else:
            self.unsent_page = page

    def pull(self) -> Frame | None:
        """Return the message of the unsent page, and advance over it; ``None``: there is no such page."""
        page = self.unsent_page
        if page is None:
            return None
        self.unsent_page = None
        self._reader.position = page.position
        return page.frame

    def drop_page(self) -> None:
        """Drop the unsent page. It is requested again if it is still needed."""
        self.unsent_page = None

    def skip_to(self, position: Position) -> None:
        """Move the client to ``position``, and forget what was read at the old one."""
        self._reader.position = position
        self.unsent_page = None
        self.after_damage = None
