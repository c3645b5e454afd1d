"""Records whether all shards take writes. It is a fold: it processes each window of the log, in order.

The record reaches back as far as the log does. The archive copies it, and keeps it for longer.
"""

from collections.abc import Iterable, Iterator

import msgspec

from vizd.availability.record import Period, Record, State
from vizd.eventlog.window import Window
from vizd.state.codec import KeyframeCodec
from vizd.verdicts.status import UNUSED_REASONS, Statuses

__all__ = ["Availability"]

_MAX_STEP_MS = 5_000
"""A working daemon stores a window each second. If none ends for longer than this, the daemon has seen nothing."""


class _Stored(msgspec.Struct, array_like=True):
    """The content of a keyframe, from which a restart continues.

    :ivar newest_ms: the end of the last window; ``None`` before the first.
    """

    newest_ms: int | None
    periods: list[Period]


_codec: KeyframeCodec[_Stored] = KeyframeCodec(1, _Stored)


class Availability:
    """Follows the verdicts about the shards. It has to be folded after them.

    :ivar record: the periods within the time of the log.
    """

    def __init__(self, statuses: Statuses) -> None:
        self.record = Record()
        self._statuses = statuses
        self._newest_ms: int | None = None

    def fold(self, window: Window) -> None:
        """Record the time since the last window, with the state that the verdicts have now."""
        from_ms = self._newest_ms
        self._newest_ms = window.end_ms
        if from_ms is not None and window.end_ms - from_ms <= _MAX_STEP_MS:
            self.record.add(Period(from_ms, window.end_ms, _state_of(self._statuses)))

    def keyframe(self) -> Iterator[bytes]:
        """Return the pieces of a keyframe with the current content. Windows can be folded while they are read."""
        return _codec.encode_contents([_Stored(self._newest_ms, list(self.record.periods))])

    def restore(self, pieces: Iterable[bytes]) -> None:
        """Restore the content from a keyframe, before the first window is folded.

        :param pieces: none if an older daemon has stored the keyframe.
        :raises ValueError: the keyframe is invalid; then nothing changes.
        """
        pieces = list(pieces)
        if pieces:
            [stored] = _codec.decode_pieces(pieces)
            self._newest_ms = stored.newest_ms
            self.record = Record(stored.periods)


def _state_of(statuses: Statuses) -> State:
    if statuses.stopped_count:
        return "no"
    if statuses.shards_at_risk:
        return "risk"
    # A shard is known to take writes if its leader has a majority.
    working_count = statuses.shards_by_reason["majority"]
    unused_count = sum(statuses.shards_by_reason[reason] for reason in UNUSED_REASONS)
    if working_count and working_count + unused_count == len(statuses.shards):
        return "yes"
    return "unknown"
