"""The history of the log in Redis: what a daemon restores at its start, and what Redis has to keep for later daemons.

A daemon starts with a keyframe and the windows before it. Later it stores keyframes itself, and these determine how
far the stream may be trimmed.
"""

from collections.abc import Callable, Iterable
from itertools import chain

from vizd.eventlog.block import Block, BlockHeader
from vizd.eventlog.keyframe import STATE, Keyframe, MultipartKeyframe
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.redis.connection import RedisConnection
from vizd.eventlog.redis.keyframes import ExtraConnection, KeyframeUploader, longest_interval_ms
from vizd.eventlog.redis.startup import StartingPoint
from vizd.eventlog.redis.trimming import StreamLimits
from vizd.eventlog.redis.unread_blocks import UnreadBlock, block_places

__all__ = ["BaseRedisLog"]

MIN_KEPT_WINDOWS = 1_000
"""Windows that stay in the stream, however few fit into the memory of this daemon."""


class BaseRedisLog(MemoryLog):
    """The windows and keyframes of the log in Redis, in the memory of this daemon.

    The subclass has the connection. It adds each entry of the stream to the head and to ``_trim_points``, and decides
    when to call ``_convert_unread_block`` and ``_offer_keyframe``.
    """

    def __init__(
        self,
        starting_point: StartingPoint,
        origin: str,
        max_age_ms: int,
        max_bytes: int,
        parts: Callable[[bool], Iterable[tuple[str, bytes]]],
    ) -> None:
        """Continue with the keyframe of ``starting_point`` and the windows before it.

        ``RedisLog`` describes the other arguments.
        """
        super().__init__(
            origin,
            max_age_ms,
            max_bytes,
            epoch=starting_point.epoch,
            keyframe=self._keyframe_pieces,
            create_keyframe=MultipartKeyframe,
        )
        position = starting_point.position
        self._parts = parts
        self._keyframe_uploader = KeyframeUploader(self.epoch, max_age_ms, position.end_ms)
        self._trim_points = starting_point.trim_points
        self._unread = block_places(starting_point.segments)
        """The places of the blocks that are still an ``UnreadBlock``, the oldest first."""
        if not position.seq:
            # The daemon reads the log from its first window, so there is nothing to restore.
            return
        self._restore(starting_point.segments, [], position, starting_point.latest_before_ms)
        if starting_point.parts:
            keyframe = Keyframe.from_packed(position, starting_point.parts[STATE])
            self._boundaries.restore([keyframe], position.end_ms)

    # Windows from before the start.

    def _block(self, header: BlockHeader) -> Block:
        if isinstance(header, UnreadBlock):
            return header.block
        return super()._block(header)

    def _convert_unread_block(self) -> None:
        """Convert one more ``UnreadBlock`` to an ordinary block, the newest first."""
        if not self._unread:
            return
        segment, index = self._unread.pop()
        header = segment.blocks[index]
        if header.before.seq < self.oldest.seq:
            # It has been trimmed, like all earlier ones.
            self._unread.clear()
            return
        self._replace_block(segment, index, self._block(header))

    # What Redis keeps.

    def _keyframe_pieces(self) -> Iterable[tuple[str, bytes]]:
        """Return the pieces of the next keyframe."""
        is_complete = self._keyframe_uploader.start_if_due(self.head)
        return self._parts(is_complete)

    def _offer_keyframe(self, connection: RedisConnection, extra_connection: ExtraConnection) -> None:
        """Let the uploader store a complete keyframe, if one is ready."""
        segment_keyframes = (segment.keyframe for segment in self._segments)
        keyframes = chain(segment_keyframes, self._boundaries.pending_keyframes)
        self._keyframe_uploader.store_when_made(connection, extra_connection, keyframes)

    def _stream_limits(self) -> StreamLimits:
        """Return what Redis may delete from the stream with the next append."""
        # The state at the oldest retained time is computed from the keyframe before it, so the stream keeps more. A
        # keyframe that is due waits for the next segment, which can take up to one more interval.
        margin_ms = 2 * longest_interval_ms(self._retention.max_age_ms)
        oldest_ms = self._head_ms - self._retention.max_age_ms - margin_ms
        # After a long stop all windows are too old at once. A daemon that starts needs those after the newest keyframe.
        if self._keyframe_uploader.needed_from_ms is not None:
            oldest_ms = min(oldest_ms, self._keyframe_uploader.needed_from_ms)
        oldest_id = self._trim_points.last_ended_entry(oldest_ms) or "0"
        # If the memory limits the history of this daemon, the stream is limited to as many windows.
        max_windows = 0
        if self.is_trimmed_by_size:
            max_windows = max(MIN_KEPT_WINDOWS, self.head.seq - self.oldest.seq)
        return StreamLimits(oldest_id, max_windows)
