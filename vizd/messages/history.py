"""The answer of ``/api/history``: one JSON object, or a sequence of items.

``vizd.messages.fields`` explains the annotations. ``Batch`` and ``Gap`` repeat the fields of structs in
``vizd.messages.websocket`` as maps, and a test keeps them equal.
"""

from typing import Annotated, NotRequired, TypedDict, final

from vizd.messages.fields import Format, Ms, Ref
from vizd.messages.limits import MayBeOutside, MayBeUnrecorded
from vizd.messages.websocket import Events, Loss

__all__ = ["Batch", "Gap", "GapItem", "History", "HistoryItem", "MissingEvents", "Totals"]


@final
class Batch(TypedDict):
    """``Windows`` as a map."""

    window_start: Ms
    window_end: Ms
    events: Events
    summary: dict[str, int]


class Gap(TypedDict):
    """The message ``Gap`` as a map."""

    from_ms: Ms | None
    to_ms: Ms | None
    windows: int | None
    events: int | None
    reason: str


@final
class GapItem(TypedDict):
    """A missing part of the log."""

    gap: Gap


class MissingEvents(MayBeUnrecorded):
    """The events that the log lacks, although it has no gap."""

    lost: NotRequired[Annotated[list[Loss], "the selected nodes that have lost events in the range"]]
    truncated: NotRequired[
        Annotated[bool, Format.BOOLEAN, "true: `lost` may be too low, because the daemon has reached a limit"]
    ]


class _Totals(MayBeOutside, MissingEvents):
    total_events: Annotated[int, "the number of events in the answer"]
    next_from: Annotated[Ms | None, Annotated[int, Ref("NextFrom")]]
    log_from_ms: Annotated[Ms, "where the log begins: it knows nothing before this time"]
    next_to: NotRequired[
        Annotated[Ms | None, "only with `last`: the `to` of the request for older events; null: there are none"]
    ]


@final
class Totals(_Totals):
    """The last item."""


HistoryItem = Batch | GapItem | Totals
"""Only a batch has ``events``, only a gap has ``gap``, and only the totals have ``total_events``."""


class History(_Totals):
    """A part of the log, oldest first."""

    batches: list[Annotated[Batch, Ref("Batch")]]
    gaps: list[Annotated[Gap, Ref("Gap")]]
