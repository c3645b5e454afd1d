"""The interfaces of encodings, live streams and shared readers."""

from collections.abc import Sequence
from typing import Any

from zope.interface import Attribute, Interface

__all__ = ["ICursor", "IEncoder", "IReader", "TooFarBehind"]


class TooFarBehind(Exception):
    """What a reader needs next is no longer in memory. The reader has not moved."""


class IEncoder(Interface):
    """One encoding of messages."""

    name: str = Attribute("The name, as in ``/api/stats``.")
    is_binary: bool = Attribute("Whether its messages are binary frames.")

    def message(fields: dict[str, Any]) -> bytes:
        """Encode a message that is not a batch."""

    def events(fragments: Sequence[bytes]) -> Sequence[bytes]:
        """Encode events that are given as JSON."""

    def data(start_ms: int, end_ms: int, events: Sequence[bytes], counts: Sequence[int]) -> bytes:
        """Encode the ``data`` of a batch: ``window_start``, ``window_end``, ``events`` and ``summary``.

        :param events: as returned by ``events``.
        :param counts: by type, in the order of the catalogue.
        """

    def batch(data: bytes, extras: dict[str, Any]) -> bytes:
        """Encode a ``batch`` with this ``data``, and the keys of ``extras`` after it."""


class ICursor(Interface):
    """The live stream of one client.

    It has no queue. Events that the client has not read stay in the log. If the log deletes them, or if the client is
    too far behind, a ``gap`` reports what is missing.
    """

    filter = Attribute("The current ``Filter``.")
    position = Attribute("The ``Position`` after the last message.")
    is_paused = Attribute("Whether the client has paused it.")
    gaps = Attribute("A ``Counter`` of the gaps sent so far, by reason.")
    explicit_state_request = Attribute("The ``StateRequest`` when the client requests the state.")

    def start_at(text: str | None, now_ms: float) -> Any:
        """Begin at the head, or after the position that the client has sent.

        :param text: that position; ``None``: the client has none.
        :param now_ms: by the monotonic clock, here and below.
        :return: the position for ``connected``, ``None`` if a gap or the state comes first; and that gap, if there is
            one.
        """

    def set_filter(event_filter: Any, *, with_state: bool) -> None:
        """Replace the filter, and send the state first if requested.

        :param event_filter: a ``Filter``.
        """

    def pause() -> None:
        """Pause the stream."""

    def resume(*, catch_up: bool) -> Any:
        """Continue at the head or, to ``catch_up``, at the position of the pause.

        :return: the ``gap`` frame to send first, if there is one.
        """

    def due_in_ms(now_ms: float) -> Any:
        """Return in how many milliseconds, from 0, ``pull`` may have a message; ``None``: it waits for an event."""

    def send_immediately() -> None:
        """Hold nothing back any more: the daemon is shutting down."""

    def pull(now_ms: float) -> Any:
        """Return the next ``Frame``; ``None``: there is none, or the stream first needs its ``next_request``."""

    def shared_reader() -> Any:
        """Return the ``IReader`` that reads all the client needs until it sends a message; ``None``: it needs more."""

    def next_request() -> Any:
        """Return what the stream needs to continue: a ``PageRequest``, ``ViewRequest``, ``ScanStep`` or ``None``."""

    def is_blocked() -> bool:
        """Return whether new windows change nothing for ``pull`` until ``next_request`` has been served."""

    def add_page(page: Any) -> None:
        """Add the requested ``Page``."""

    def use_cached_page() -> bool:
        """Use the requested page if another client has read the same one; return whether it was available."""

    def skip_state() -> Any:
        """Continue without the requested state, which is no longer available.

        :return: the ``gap`` frame to send, if there is one.
        """

    def close() -> None:
        """Release everything: the client has disconnected."""

    def lag_windows() -> int:
        """Return how many windows the client is behind the head."""

    def lag_ms() -> int:
        """Return how long the next window has been in the log, by the log's own time; 0 at the head."""

    def stats_fields() -> dict[str, Any]:
        """Return more fields for ``/api/stats``."""


class IReader(Interface):
    """The part of a live stream that is the same for all clients with the same position and options."""

    key = Attribute("Hashable; equal for readers with the same options, at any position.")

    def copy() -> Any:
        """Return a copy at the same position."""

    def is_at_position_of(other: Any) -> bool:
        """Return whether ``other``, which has the same key, is at the same position."""

    def merge_reader(other: Any) -> None:
        """Read for ``other``, too, which is at the same position."""

    def move_to(other: Any) -> None:
        """Move to the position of ``other``, which has the same key and has read more."""

    def due_in_ms(now_ms: float) -> Any:
        """Return in how many milliseconds ``pull`` may have a batch without a new window; ``None``: never."""

    def pull(now_ms: float) -> Any:
        """Return the next ``Frame``; ``None``: there is none.

        :raises TooFarBehind: the reader is too far behind.
        """
