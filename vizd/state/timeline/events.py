"""Decodes the events whose values the timeline needs: write pressures, reports of Swim, and requests.

The structs have only the fields that the timeline reads; msgspec skips the others. Fsyncs are too frequent to be
decoded, and are counted by ``fsync_tally``.
"""

from typing import Annotated

import msgspec

from vizd.events.facet import kind_table
from vizd.state.timeline.readings import Operations, Requests

__all__ = ["DECODED_KINDS", "PressureEvent", "RequestsData", "RequestsEvent", "SwimEvent", "decode_event"]

DECODED_KINDS = kind_table(
    lambda kind: kind.type.name in ("Swim", "Requests") or str(kind) == "Lsm.WritePressureUpdate"
)
"""For ``Window.indexes_of``: the kinds that ``decode_event`` accepts."""

_Unsigned = Annotated[int, msgspec.Meta(ge=0)]
_MAX_TOTAL_MS = 1e15
"""Requests can't take this long. The limit keeps sums of durations finite."""


class _Pressure(msgspec.Struct):
    ratio: float


class _PressureData(msgspec.Struct):
    node: _Unsigned
    kind: _Pressure


class PressureEvent(msgspec.Struct, tag="Lsm"):
    """An ``Lsm.WritePressureUpdate``. It is rejected if its ratio is not a number."""

    data: _PressureData


class _SwimData(msgspec.Struct):
    node: _Unsigned
    kind: str


class SwimEvent(msgspec.Struct, tag="Swim"):
    """A report about the liveness of a node."""

    data: _SwimData


class RequestsData(msgspec.Struct):
    """The requests of a node in one interval.

    :ivar total_ms: the sum of their durations.
    :ivar writes_succeeded: ``None`` in events that an earlier version has stored. These lack the later fields too.
    """

    node: _Unsigned
    interval_ms: Annotated[int, msgspec.Meta(gt=0)]
    succeeded: _Unsigned
    not_leader: _Unsigned
    failed: _Unsigned
    total_ms: Annotated[float, msgspec.Meta(ge=0, lt=_MAX_TOTAL_MS)]
    writes_succeeded: _Unsigned | None = None
    writes_not_leader: _Unsigned = 0
    writes_failed: _Unsigned = 0
    writes_unanswered: _Unsigned = 0
    reads_succeeded: _Unsigned = 0
    reads_not_leader: _Unsigned = 0
    reads_failed: _Unsigned = 0
    reads_unanswered: _Unsigned = 0

    def totals(self) -> Requests:
        """Return the counts of all requests together."""
        return Requests(self.interval_ms, self.succeeded, self.not_leader, self.failed, self.total_ms)

    def operations(self) -> Operations | None:
        """Return the counts of writes and reads; ``None`` if the event does not tell them apart."""
        if self.writes_succeeded is None:
            return None
        counts = (
            self.writes_succeeded,
            self.writes_not_leader,
            self.writes_failed,
            self.writes_unanswered,
            self.reads_succeeded,
            self.reads_not_leader,
            self.reads_failed,
            self.reads_unanswered,
        )
        has_requests = self.succeeded or self.not_leader or self.failed
        if has_requests and not any(counts):
            # An earlier version of the watcher leaves all of them 0.
            return None
        return Operations(self.interval_ms, *counts)


class RequestsEvent(msgspec.Struct, tag="Requests"):
    """A Requests event. It is rejected if its interval is 0, or its duration is impossible."""

    data: RequestsData


class _Envelope(msgspec.Struct):
    event: PressureEvent | SwimEvent | RequestsEvent


decode_event = msgspec.json.Decoder(_Envelope).decode
"""Decodes the JSON of an event. ``event`` of the result is one of the three events above.

:raises msgspec.DecodeError: the event is rejected, or is of another type.
"""
