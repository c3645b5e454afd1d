"""The formats of ``/api/history``: JSON, NDJSON and MessagePack.

All have the same content: the batches, the gaps and, at the end, the totals.
"""

from collections.abc import Sequence
from typing import Any

from zope.interface import implementer

from vizd.eventlog.window import Gap
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.frames import SelectedEvents
from vizd.stream.gaps import gap_fields
from vizd.web.accept_header import parse_weights
from vizd.web.endpoints.interfaces import IFormat

__all__ = ["FORMATS", "select_format"]


@implementer(IFormat)
class _Json:
    content_type = b"application/json"

    def __init__(self) -> None:
        self._separator = b""
        self._gaps: list[dict[str, Any]] = []

    def format_start(self) -> bytes:
        """See ``IFormat``."""
        return b'{"batches":['

    def format_batch(self, part: SelectedEvents) -> Sequence[bytes]:
        """See ``IFormat``."""
        separator, self._separator = self._separator, b","
        return separator, *JSON.data_pieces(part.start_ms, part.end_ms, part.fragments, part.counts)

    def format_gap(self, gap: Gap) -> bytes:
        """See ``IFormat``. All gaps follow the batches."""
        self._gaps.append(gap_fields(gap))
        return b""

    def format_end(self, totals: dict[str, Any]) -> bytes:
        """See ``IFormat``."""
        return b"]," + JSON.message({"gaps": self._gaps, **totals})[1:]


@implementer(IFormat)
class _Ndjson:
    content_type = b"application/x-ndjson"

    def format_start(self) -> bytes:
        """See ``IFormat``."""
        return b""

    def format_batch(self, part: SelectedEvents) -> Sequence[bytes]:
        """See ``IFormat``."""
        return *JSON.data_pieces(part.start_ms, part.end_ms, part.fragments, part.counts), b"\n"

    def format_gap(self, gap: Gap) -> bytes:
        """See ``IFormat``."""
        return JSON.message({"gap": gap_fields(gap)}) + b"\n"

    def format_end(self, totals: dict[str, Any]) -> bytes:
        """See ``IFormat``."""
        return JSON.message(totals) + b"\n"


@implementer(IFormat)
class _MessagePack:
    """The same maps as in NDJSON, one after the other."""

    content_type = b"application/msgpack"

    def format_start(self) -> bytes:
        """See ``IFormat``."""
        return b""

    def format_batch(self, part: SelectedEvents) -> Sequence[bytes]:
        """See ``IFormat``."""
        return (MESSAGEPACK.data(part.start_ms, part.end_ms, MESSAGEPACK.events(part.fragments), part.counts),)

    def format_gap(self, gap: Gap) -> bytes:
        """See ``IFormat``."""
        return MESSAGEPACK.message({"gap": gap_fields(gap)})

    def format_end(self, totals: dict[str, Any]) -> bytes:
        """See ``IFormat``."""
        return MESSAGEPACK.message(totals)


FORMATS: dict[bytes, type[_Json | _Ndjson | _MessagePack]] = {
    each.content_type: each for each in (_Json, _Ndjson, _MessagePack)
}
"""By media type."""


def select_format(accept: Sequence[bytes]) -> IFormat:
    """Return a new answer in the requested format.

    :param accept: the values of the ``Accept`` headers. The known media type with the highest weight is selected, or
        JSON if there is none.
    """
    best, best_weight = _Json, 0.0
    for media_type, weight in parse_weights(accept).items():
        if media_type in FORMATS and weight > best_weight:
            best, best_weight = FORMATS[media_type], weight  # type: ignore[assignment]
    made: IFormat = best()
    return made
