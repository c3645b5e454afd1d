"""The batches in which a client with a budget receives the state.

They are not shared, as those of other clients are, because each is cut to what the client's budget allows just then.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from vizd.eventlog.window import count_by_type
from vizd.events.facet import Facet
from vizd.stream.frames import Frame
from vizd.stream.interfaces import IEncoder

__all__ = ["count_fitting", "make_state_batch"]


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
