"""The interface of the formats of ``/api/history``."""

from collections.abc import Sequence
from typing import Any

from zope.interface import Attribute, Interface

from vizd.eventlog.window import Gap
from vizd.stream.frames import SelectedEvents

__all__ = ["IFormat"]


class IFormat(Interface):
    """An answer that is being written: ``format_start``, then batches and gaps in order, then ``format_end``."""

    content_type: bytes = Attribute("The media type of the answer.")

    def format_start() -> bytes:
        """Return the beginning of the answer."""

    def format_batch(part: SelectedEvents) -> Sequence[bytes]:
        """Return a window in pieces, because joining them would copy much data."""

    def format_gap(gap: Gap) -> bytes:
        """Return a gap at the current place."""

    def format_end(totals: dict[str, Any]) -> bytes:
        """Return the end of the answer, with ``total_events`` and ``next_from``."""
