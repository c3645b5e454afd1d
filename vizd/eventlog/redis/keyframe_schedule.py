"""Decides when a daemon stores a keyframe in Redis, and which windows the stream keeps for the last one.

Usually a keyframe is *due* after an interval that depends on its size. It is *urgent* if trimming has deleted, or will
soon delete, windows that the stored one needs, or if that one may lack the state. All times are those of the log, so
nothing becomes due while Redis stores no windows.
"""

from typing import NamedTuple

from vizd.eventlog.window import START, Position

__all__ = ["MIN_INTERVAL_MS", "KeyframeSchedule", "StreamStart", "longest_interval_ms"]

MIN_KEPT_KEYFRAMES = 12
"""Even large keyframes are stored this often within the retention time, unless ``MIN_INTERVAL_MS`` forbids it."""
MIN_INTERVAL_MS = 60_000
"""The shortest time until a keyframe that is not urgent: the usual length of a segment."""
BYTES_PER_S = 4_096
"""The interval between two keyframes is their size divided by this. A shorter interval lets daemons start faster, but
takes more memory in Redis.
"""
MIN_URGENT_INTERVAL_MS = 2_000
"""The shortest time until an urgent keyframe. Each failure doubles the time, up to the usual interval."""
URGENT_BYTES_PER_S = 256 << 10
"""As ``BYTES_PER_S``, for urgent keyframes. This is about the traffic of 10,000 events/s."""
AT_RISK_SHARE = 4
"""A keyframe is at risk in the oldest 1/AT_RISK_SHARE of a trimmed stream. A full Redis deletes an eighth at a time."""
MAX_FAILURES = 5
"""After this many failures in a row, trimming does not wait for a keyframe. Small urgent ones take half a minute."""
RESTATING_MS = 60_000
"""A daemon that has started without the state stores no keyframe for this time. The nodes need some seconds to restate,
and a daemon that has the state must store its keyframe first.
"""


def longest_interval_ms(max_age_ms: int) -> int:
    """Return the longest time between two keyframes.

    :param max_age_ms: the retention time.
    """
    return max(MIN_INTERVAL_MS, max_age_ms // MIN_KEPT_KEYFRAMES)


class StreamStart(NamedTuple):
    """What a daemon would find if it started now.

    :ivar trimmed_seq: the windows up to this one are deleted.
    :ivar keyframe: the position of the newest complete keyframe whose windows are left; ``START`` if there is none.
    """

    trimmed_seq: int
    keyframe: Position


class KeyframeSchedule:
    """The schedule of one daemon."""

    def __init__(self, max_age_ms: int, start: Position, *, lacks_state: bool) -> None:
        """
        :param max_age_ms: the retention time.
        :param start: the position of the keyframe or window at which this daemon starts.
        :param lacks_state: it starts in a trimmed log without a keyframe.
        """
        self._longest_interval_ms = longest_interval_ms(max_age_ms)
        self._stream = StreamStart(0, START)
        self._last_stored = start
        self._last_chosen_ms = start.end_ms
        """The time of the last keyframe that was chosen, whether or not it has been stored."""
        self._earliest_ms = None if lacks_state else 0
        """No keyframe is chosen before this time; ``None``: ``RESTATING_MS`` has not begun yet."""
        self._is_limit_reached = False
        self._has_state = not lacks_state
        self._distrusts_others = False
        """Since the last upload, Redis has been without a keyframe. A daemon that started then lacks the state."""
        self._keyframe_bytes = 0
        self._failures = 0
        self._doublings = 0
        """How often the time until an urgent keyframe is doubled."""

    # What has happened.

    def note_working(self, head: Position) -> None:
        """Note that Redis has stored a window of this daemon without a stall, so that its nodes can restate."""
        if self._earliest_ms is None:
            self._earliest_ms = (head.end_ms or 0) + RESTATING_MS

    def note_stream(self, stream: StreamStart) -> None:
        """Note what Redis has now. Any daemon may have trimmed the stream or stored a keyframe."""
        was_lost = self.is_keyframe_lost
        self._stream = stream
        if self.is_keyframe_lost and not was_lost:
            self._distrusts_others = self._has_state
            # The memory of the lost keyframe becomes free, so the next attempt has a better chance.
            self._doublings = 0
        if stream.keyframe.seq > self._last_stored.seq:
            self._last_stored = stream.keyframe
            self._failures = 0
            self._doublings = 0

    def note_limit_reached(self) -> None:
        """Note that the stream has to be trimmed. It may still be whole, because trimming waits for a keyframe."""
        self._is_limit_reached = True

    def note_chosen(self, position: Position) -> None:
        """Note that the keyframe at ``position`` is made for Redis."""
        self._last_chosen_ms = position.end_ms

    def note_size(self, keyframe_bytes: int) -> None:
        """Note the size of the chosen keyframe."""
        self._keyframe_bytes = keyframe_bytes

    def note_sent(self) -> None:
        """Note that Redis has accepted the chosen keyframe."""
        self._distrusts_others = False

    def note_failure(self) -> None:
        """Note that the chosen keyframe could not be made or stored."""
        self._failures += 1
        self._doublings = min(self._doublings + 1, MAX_FAILURES)

    # What follows from it.

    @property
    def is_keyframe_lost(self) -> bool:
        """Whether a daemon that started now would lack the state."""
        return self._stream.trimmed_seq > 0 and not self._stream.keyframe.seq

    def kept_from(self, head: Position) -> Position:
        """Return the position from which the stream has to keep its windows, unless Redis is full."""
        return self._last_stored if self._failures < MAX_FAILURES else head

    def is_at_risk(self, head: Position) -> bool:
        """Return whether the stored keyframe is lost, may lack the state, or will soon lose its windows."""
        if self._distrusts_others:
            return True
        trimmed_seq = self._stream.trimmed_seq
        if not trimmed_seq and not self._is_limit_reached:
            return False
        earlier_windows = self._stream.keyframe.seq - trimmed_seq
        return earlier_windows * AT_RISK_SHARE < head.seq - trimmed_seq

    def is_urgent(self, head: Position) -> bool:
        """Return whether a keyframe should be made now, without waiting for the next segment."""
        return self.is_at_risk(head) and self._has_waited(head, self._urgent_interval_ms)

    def is_due(self, head: Position) -> bool:
        """Return whether a keyframe at ``head`` should be stored."""
        return self.is_urgent(head) or self._has_waited(head, self._interval_ms)

    def is_redundant(self, position: Position) -> bool:
        """Return whether the keyframe at ``position`` need not be stored, because Redis has a recent one."""
        stored_ms = self._stream.keyframe.end_ms
        if stored_ms is None or self.is_at_risk(position):
            return False
        return (position.end_ms or 0) - stored_ms < self._interval_ms

    def _has_waited(self, head: Position, interval_ms: int) -> bool:
        head_ms = head.end_ms or 0
        if self._earliest_ms is None or head_ms < self._earliest_ms:
            return False
        return self._last_chosen_ms is None or head_ms - self._last_chosen_ms >= interval_ms

    @property
    def _interval_ms(self) -> int:
        by_size_ms = self._keyframe_bytes * 1_000 // BYTES_PER_S
        return min(max(by_size_ms, MIN_INTERVAL_MS), self._longest_interval_ms)

    @property
    def _urgent_interval_ms(self) -> int:
        by_size_ms = self._keyframe_bytes * 1_000 // URGENT_BYTES_PER_S
        interval_ms = max(by_size_ms, MIN_URGENT_INTERVAL_MS) << self._doublings
        return min(interval_ms, self._interval_ms)
