"""What the log on disk may trim. Beyond the limits of all logs, it follows two rules.

- It trims only what a limit requires. Windows that wait to be compressed do not count in full, and nothing is trimmed
  for free space that trimming can't bring back.
- It keeps the newest stored keyframe and the windows after it, because the next daemon starts from them. If they alone
  exceed the limit, a new keyframe is *urgent*.
"""

from vizd.eventlog.base_log import TrimReason
from vizd.eventlog.disk.base_log import BaseDiskLog
from vizd.eventlog.keyframe import Keyframe, MultipartKeyframe
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import Position

__all__ = ["TrimmingDiskLog"]


class TrimmingDiskLog(BaseDiskLog):
    """Trims the headers and windows in memory. The subclass deletes their rows, and stores the keyframes."""

    def _restart_keyframe(self) -> Keyframe | None:
        """Return the keyframe from which a daemon would start now; ``None`` if there is none."""
        keyframes = self._keyframes_before(self.head)
        # A keyframe is a ``MultipartKeyframe`` only until it is stored.
        return next((keyframe for keyframe in keyframes if not isinstance(keyframe, MultipartKeyframe)), None)

    def _is_needed_for_restart(self, seq: int) -> bool:
        """Return whether the window ``seq`` has to stay until a newer keyframe is stored."""
        if self._boundaries.has_keyframe_failed:
            # The log would grow without limit while it waits for one.
            return False
        keyframe = self._restart_keyframe()
        # Without a stored keyframe, trimming could overtake each new one before it is stored.
        return keyframe is None or seq > keyframe.position.seq

    # Age.

    def _age_reference_ms(self) -> int:
        """Return the end of the head, or an earlier time if that keeps the newest stored keyframe from being trimmed.

        After a long stop or a jump of the clock, all windows are too old at once. Without a keyframe, the next start
        would lose what is known from before them, such as dead nodes and silences.
        """
        head_ms = self._head_ms
        keyframe = self._restart_keyframe()
        if keyframe is None:
            return head_ms
        # The keyframe at the start of the log has no time of its own.
        keyframe_ms = keyframe.position.end_ms or self.oldest_start_ms or head_ms
        # The next keyframe can take a whole segment. If the retention time is shorter, trimming must not wait for it.
        keyframe_kept_ms = max(self._retention.max_age_ms, Segment.MAX_AGE_MS)
        return min(head_ms, keyframe_ms + keyframe_kept_ms)

    # Size.

    def _reason_to_trim(self, until: Position, newest_end_ms: int) -> TrimReason | None:
        reason = self._retention.reason_to_trim(until.end_ms or 0, newest_end_ms, self._counted_bytes())
        if reason == "size" and self._is_needed_for_restart(until.seq):
            return None
        return reason

    @property
    def _plain_excess_bytes(self) -> int:
        """By how much the plain windows exceed their share of the limit."""
        return max(0, self._plain_bytes - self._retention.max_plain_bytes)

    def _counted_bytes(self) -> int:
        """Return the size of the log, without the plain windows beyond their share if these are about to be sealed."""
        if self._plain_excess_bytes and self._count_next_block() is not None:
            return self.memory_bytes - self._plain_excess_bytes
        return self.memory_bytes

    def _is_keyframe_urgent(self) -> bool:
        """Return whether the log is too large, and only a newer stored keyframe lets it trim anything."""
        size_bytes = self._counted_bytes()
        if size_bytes <= self._retention.max_bytes or not self._is_needed_for_restart(self.oldest.seq + 1):
            return False
        keyframe = self._restart_keyframe()
        # A new keyframe is about as large as this one. If it saved less than that, one could follow each window.
        return keyframe is None or size_bytes > 2 * keyframe.memory_bytes

    # Free space.

    def _trim_for_space(self, missing_bytes: int) -> None:
        """Trim the oldest segment early, if all segments but the last take at least ``missing_bytes``."""
        if not 0 < missing_bytes <= self._older_segments_bytes:
            return
        # The keyframe of the next segment may not be stored yet.
        if not self._is_needed_for_restart(self._segments[0].blocks[-1].after.seq):
            self.is_trimmed_by_size = True
            self._trim_segment()
