"""Encodes the two kinds of batches that a client with a budget receives: those of its live stream, and of the state.

These frames bypass the ``FrameCache``, because their content depends on what a budget allows at that moment.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from vizd.eventlog.window import Position, count_by_type
from vizd.events.facet import Facet
from vizd.stream.encoding import IEncoder
from vizd.stream.frames import Frame

__all__ = ["count_fitting", "make_live_batch", "make_state_batch"]


def make_live_batch(
    encoder: IEncoder,
    *,
    start_ms: int,
    position: Position,
    events: Sequence[bytes],
    counts: Sequence[int],
    position_text: str | None,
) -> Frame:
    """Return a batch that says how many of the counted events it contains.

    :param start_ms: the start of the first window.
    :param position: the position after the last window.
    :param events: as encoded by ``encoder``.
    :param counts: all events that have passed the filter, by type, whether they are sent or not.
    :param position_text: ``position`` as the client receives it; ``None``: the batch is provisional.
    """
    extras: dict[str, Any] = {}
    if position_text is None:
        extras["provisional"] = True
    else:
        extras["position"] = position_text
    extras["sent"] = len(events)
    extras["of"] = sum(counts)
    end_ms = position.end_ms or start_ms
    data = encoder.data(start_ms, end_ms, events, counts)
    return Frame(encoder.batch(data, extras), encoder.is_binary, len(events))


def make_state_batch(
    encoder: IEncoder, as_of_ms: int, facets: Sequence[Facet], events: Sequence[bytes], extras: dict[str, Any]
) -> Frame:
    """Return a batch with ``"snapshot":true``.

    :param as_of_ms: the time of the state.
    :param facets: the kind, nodes and shard of each event. The batch counts them by type.
    :param events: as encoded by ``encoder``.
    :param extras: more keys of the message.
    """
    counts = count_by_type(Counter(facets).items())
    data = encoder.data(start_ms=as_of_ms, end_ms=as_of_ms, events=events, counts=counts)
    payload = encoder.batch(data, {"snapshot": True, **extras})
    return Frame(payload, encoder.is_binary, events=len(events))


def count_fitting(events: Sequence[bytes], room_bytes: int) -> int:
    """Return how many of the first events fit in ``room_bytes``, each with a comma."""
    for index, event in enumerate(events):
        room_bytes -= len(event) + 1
        if room_bytes < 0:
            return index
    return len(events)
