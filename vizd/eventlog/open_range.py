"""A time range is *open* while the log can still get a window that starts in it.

That window still collects events, is not stored yet, or is in the future. A client that requests adjacent ranges would
never receive it, because it starts before the next range.
"""

from typing import NamedTuple

__all__ = ["MAX_CLIENT_AHEAD_MS", "OpenRange"]

MAX_CLIENT_AHEAD_MS = 5_000
"""A reader waits for an end that is at most this far ahead of the log. That covers a clock that is not synchronized,
and is less than the timeout of usual HTTP clients."""


class OpenRange(NamedTuple):
    """What is known about an open range.

    :ivar final_before_ms: the log has each window with events that starts before this time.
    :ivar ahead_ms: how far the end of the range is ahead of the log's clock; negative if it has passed.
    """

    final_before_ms: int
    ahead_ms: int
