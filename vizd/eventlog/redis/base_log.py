"""The history of the log in Redis: what a daemon restores at its start, and what Redis has to keep for later daemons.

A daemon starts with a keyframe and the windows before it. Later it stores keyframes itself, and these determine how
far the stream may be trimmed.
"""

from collections.abc import Callable, Iterable

from vizd.eventlog.block import Block, BlockHeader
from vizd.eventlog.keyframe import STATE, Keyframe
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.redis.connection import RedisConnection
from vizd.eventlog.redis.keyframe_schedule import KeyframeSchedule, longest_interval_ms
from vizd.eventlog.redis.keyframe_uploader import ExtraConnection, KeyframeUploader
from vizd.eventlog.redis.startup import StartingPoint
from vizd.eventlog.redis.trimming import StreamLimits
from vizd.eventlog.redis.unread_blocks import UnreadBlock, block_places

__all__ = ["BaseRedisLog"]

MIN_KEPT_WINDOWS = 1_000
"""Windows that stay in the stream, however few fit into the memory of this daemon."""


class BaseRedisLog(MemoryLog):
    """The windows and keyframes of the log in Redis, in the memory of this daemon.

    The subclass has the connection. It adds each entry of the stream to the head and to ``_trim_points``, and decides
    when to call ``_convert_unread_block`` and ``_advance_keyframes``.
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
        position = starting_point.position
        self._keyframe_schedule = KeyframeSchedule(max_age_ms, position, lacks_state=starting_point.lacks_state)
        self._keyframe_uploader = KeyframeUploader(starting_point.epoch, self._keyframe_schedule)
        super().__init__(
            origin,
            max_age_ms,
            max_bytes,
            epoch=starting_point.epoch,
            keyframe=self._keyframe_pieces,
            create_keyframe=self._keyframe_uploader.create_keyframe,
        )
        self._parts = parts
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
        is_complete = self._keyframe_schedule.is_due(self.head)
        return self._parts(is_complete)

    def _advance_keyframes(self, connection: RedisConnection, extra_connection: ExtraConnection) -> None:
        """Do the next step of keeping a keyframe in Redis. The folds must have processed the whole log."""
        if 0 < self._max_windows() < self.head.seq:
            self._keyframe_schedule.note_limit_reached()
        if self._keyframe_uploader.needs_keyframe_now(self.head):
            self._boundaries.make_urgent_keyframe(self.head)
        self._keyframe_uploader.advance(self.head, connection, extra_connection)

    def _stream_limits(self) -> StreamLimits:
        """Return what Redis may delete from the stream with the next append."""
        # The state at the oldest retained time is computed from the keyframe before it, so the stream keeps more. A
        # keyframe that is due waits for the next segment, which can take up to one more interval.
        margin_ms = 2 * longest_interval_ms(self._retention.max_age_ms)
        oldest_ms = self._head_ms - self._retention.max_age_ms - margin_ms
        # After a long stop all windows are too old at once. A daemon that starts needs those after the newest keyframe.
        kept_from = self._keyframe_schedule.kept_from(self.head)
        oldest_ms = min(oldest_ms, kept_from.end_ms or 0)
        oldest_id = self._trim_points.last_ended_entry(oldest_ms) or "0"
        return StreamLimits(oldest_id, self._max_windows(), kept_from.seq)

    def _max_windows(self) -> int:
        """Return the limit of the stream: as many windows as fit into the memory of this daemon; 0 if all do."""
        if not self.is_trimmed_by_size:
            return 0
        return max(MIN_KEPT_WINDOWS, self.head.seq - self.oldest.seq)
