"""The formats of ``/api/history``: JSON, NDJSON and MessagePack. The ``Accept`` header of a request selects one.

All formats have the same content: the batches, the gaps and, at the end, the totals.
"""

from collections.abc import Callable, Sequence
from typing import Any

from zope.interface import Attribute, Interface, implementer

from vizd.eventlog.window import Gap
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.frames import SelectedEvents
from vizd.stream.gaps import gap_fields
from vizd.web.request_headers import parse_weights
from vizd.web.responses import last_fields

__all__ = ["FORMATS", "IFormat", "select_format"]


class IFormat(Interface):
    """Formats one answer: ``format_start``, then batches and gaps in order, then ``format_end``."""

    content_type: bytes = Attribute("The media type of the answer.")

    def format_start() -> bytes:
        """Return the start of the answer."""

    def format_batch(batch: SelectedEvents) -> Sequence[bytes]:
        """Return the selected events of a window. They are in pieces, so that an excerpt is copied only once."""

    def format_gap(gap: Gap) -> bytes:
        """Return a gap; or nothing, if this format lists the gaps at the end."""

    def format_end(totals: dict[str, Any]) -> bytes:
        """Return the end of the answer, with the totals, such as ``total_events``."""


@implementer(IFormat)
class _Json:
    """One object, with an array of batches and one of gaps."""

    content_type = b"application/json"

    def __init__(self) -> None:
        self._separator = b""
        self._gaps: list[dict[str, Any]] = []

    def format_start(self) -> bytes:
        return b'{"batches":['

    def format_batch(self, batch: SelectedEvents) -> Sequence[bytes]:
        separator = self._separator
        self._separator = b","
        return separator, *JSON.data_pieces(batch.start_ms, batch.end_ms, batch.fragments, batch.counts)

    def format_gap(self, gap: Gap) -> bytes:
        # The array of gaps follows that of the batches.
        self._gaps.append(gap_fields(gap))
        return b""

    def format_end(self, totals: dict[str, Any]) -> bytes:
        return b"]" + last_fields({"gaps": self._gaps, **totals})


@implementer(IFormat)
class _Ndjson:
    """A line of JSON for each batch and gap, and one for the totals."""

    content_type = b"application/x-ndjson"

    def format_start(self) -> bytes:
        return b""

    def format_batch(self, batch: SelectedEvents) -> Sequence[bytes]:
        return *JSON.data_pieces(batch.start_ms, batch.end_ms, batch.fragments, batch.counts), b"\n"

    def format_gap(self, gap: Gap) -> bytes:
        return JSON.message({"gap": gap_fields(gap)}) + b"\n"

    def format_end(self, totals: dict[str, Any]) -> bytes:
        return JSON.message(totals) + b"\n"


@implementer(IFormat)
class _MessagePack:
    """The same maps as in NDJSON, one after the other."""

    content_type = b"application/msgpack"

    def format_start(self) -> bytes:
        return b""

    def format_batch(self, batch: SelectedEvents) -> Sequence[bytes]:
        events = MESSAGEPACK.events(batch.fragments)
        return [MESSAGEPACK.data(batch.start_ms, batch.end_ms, events, batch.counts)]

    def format_gap(self, gap: Gap) -> bytes:
        return MESSAGEPACK.message({"gap": gap_fields(gap)})

    def format_end(self, totals: dict[str, Any]) -> bytes:
        return MESSAGEPACK.message(totals)


FORMATS: dict[bytes, Callable[[], IFormat]] = {
    _Json.content_type: _Json,
    _Ndjson.content_type: _Ndjson,
    _MessagePack.content_type: _MessagePack,
}
"""By media type."""


def select_format(accept: Sequence[bytes]) -> IFormat:
    """Return a new formatter for the requested media type.

    :param accept: the values of the ``Accept`` headers. The known media type with the highest weight is selected, or
        JSON if there is none.
    """
    best_type = _Json.content_type
    best_weight = 0.0
    for media_type, weight in parse_weights(accept).items():
        if media_type in FORMATS and weight > best_weight:
            best_type = media_type
            best_weight = weight
    return FORMATS[best_type]()
