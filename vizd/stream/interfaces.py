"""The interfaces of live streams and shared readers.

Each has two implementations: one for clients without a budget, and one for clients with a budget. A session uses them
without knowing which it has.

``now_ms`` is always the time by a monotonic clock, in milliseconds.
"""

from collections import Counter
from collections.abc import Hashable
from typing import Any, NamedTuple

from zope.interface import Attribute, Interface

from vizd.eventlog.window import Excerpt, Position
from vizd.stream.filter import Filter
from vizd.stream.frames import Frame
from vizd.stream.history import ReadRequest
from vizd.stream.snapshot import StateRequest

__all__ = ["ICursor", "IReader", "StreamStart", "TooFarBehind"]


class TooFarBehind(Exception):
    """What a reader needs next is no longer in memory. The reader has not moved."""


class StreamStart(NamedTuple):
    """How a live stream starts.

    :ivar position_text: the position for the ``connected`` message; ``None``: a gap or a state will have the first one.
    :ivar gap: the ``gap`` message that follows ``connected``, if events are missing.
    """

    position_text: str | None
    gap: Frame | None = None


class ICursor(Interface):
    """The live stream of one client.

    It has no queue. Events that the client has not read stay in the log. If the log deletes them, or if the client is
    too far behind, a ``gap`` reports what is missing.
    """

    filter: Filter = Attribute("Which events the client receives.")
    position: Position = Attribute("The position after the last message.")
    is_paused: bool = Attribute("Whether the client has paused the stream.")
    gaps: Counter[str] = Attribute("The number of gaps that were sent so far, by reason.")
    explicit_state_request: StateRequest = Attribute("How much of the state a ``filter`` or ``history`` can request.")

    def start_at(position_text: str | None, now_ms: float) -> StreamStart:
        """Start after the position that the client has sent; for ``None``, at the head."""

    def set_filter(event_filter: Filter, *, with_state: bool) -> None:
        """Replace the filter, and send the state first if requested."""

    def pause() -> None:
        """Pause the stream."""

    def resume(*, catch_up: bool) -> Frame | None:
        """Continue at the head or, to ``catch_up``, at the position of the pause.

        :return: the ``gap`` frame to send first, if there is one.
        """

    def due_in_ms(now_ms: float) -> float | None:
        """Return in how many milliseconds ``pull`` may have a message; 0: now; ``None``: not by waiting alone."""

    def send_immediately() -> None:
        """Stop waiting for a later time to send: the daemon is shutting down."""

    def pull(now_ms: float) -> Frame | None:
        """Return the next message; ``None``: there is none, or the stream first needs its ``next_request``."""

    def shared_reader() -> IReader | None:
        """Return a reader with which the client can join a group; ``None``: it needs messages of its own."""

    def next_request() -> ReadRequest | None:
        """Return the read or scan that the stream needs to continue, since it does no I/O; ``None``: it needs none."""

    def is_blocked() -> bool:
        """Return whether new windows change nothing for ``pull`` until ``next_request`` has been served."""

    def add_excerpt(excerpt: Excerpt) -> None:
        """Add the requested excerpt."""

    def use_cached_excerpt() -> bool:
        """Use the requested excerpt if another client has read the same one; return whether it was available."""

    def skip_state() -> Frame | None:
        """Continue without the requested state, which is no longer available.

        :return: the ``gap`` frame to send, if there is one.
        """

    def close() -> None:
        """Release everything: the client has disconnected."""

    def lag_windows() -> int:
        """Return how many windows the client is behind the head."""

    def lag_ms() -> int:
        """Return how far the client is behind the head, by the times of the windows; 0 at the head."""

    def stats_fields() -> dict[str, Any]:
        """Return the fields for ``/api/stats`` that only this kind of stream has."""


class IReader(Interface):
    """The part of a live stream that is the same for all clients with the same position and options.

    A group of such clients has one reader for all. ``other`` is always a reader with the same ``key``, and therefore
    of the same class.
    """

    key: Hashable = Attribute("Equal for readers with the same options, at any position.")

    def copy() -> IReader:
        """Return a copy at the same position."""

    def is_at_position_of(other: Any) -> bool:
        """Return whether ``other`` would send the same batches next."""

    def merge_reader(other: Any) -> None:
        """Read from now on also for ``other``, which is at the same position."""

    def move_to(other: Any) -> None:
        """Move to the position of ``other``, which has read for this reader meanwhile."""

    def due_in_ms(now_ms: float) -> float | None:
        """Return in how many milliseconds ``pull`` may have a batch without a new window; ``None``: set no timer."""

    def pull(now_ms: float) -> Frame | None:
        """Return the next message; ``None``: there is none.

        :raises TooFarBehind: what comes next is no longer in memory.
        """
