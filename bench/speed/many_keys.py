"""Creates a state with many keys, for the curve ``keys``."""

import time
from collections.abc import Sequence

from vizd.eventlog.window import Window, WindowDraft
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet, Facets
from vizd.state.newest.projection import Projection

MAX_AGE_MS = 3_600_000
WINDOW_EVENTS = 10_000
NODES = 5
_KINDS = {str(kind): kind for kind in KINDS}
_HEAD = '{"ts":1765000000123,"node":%d,"event":{"type":"%s","data":{"node":%d,'
Event = tuple[Facet, bytes]


def heats(facets: Facets, number: int) -> Event:
    """Return a heat event. Each number is a key, and 1,000 keys share a facet."""
    node, shard = number // 1_000 % NODES + 1, number // (1_000 * NODES)
    text = (_HEAD + '"level":%d,"slot":%d,"heat":0.25,"k":3}},"shard":%d}') % (
        node, "SlotHeat", node, number % 7, number % 1_000, shard,
    )  # fmt: skip
    return facets.facet_of(_KINDS["SlotHeat"], (node,), shard), text.encode()


class Log:
    """Creates windows of ``WINDOW_EVENTS`` events."""

    def __init__(self) -> None:
        self._seq = 0

    def windows(self, events: Sequence[Event]) -> list[Window]:
        """Return windows with these events and without marks."""
        made = []
        for at in range(0, len(events), WINDOW_EVENTS):
            some = events[at : at + WINDOW_EVENTS]
            self._seq += 1
            draft = WindowDraft(0, 50, [facet for facet, _ in some], [fragment for _, fragment in some], ())
            made.append(Window(self._seq, self._seq * 50, "bench", draft, 0))
        return made


def fold(projection: Projection, windows: Sequence[Window]) -> float:
    """Fold all windows, and return the CPU time in microseconds."""
    began_s = time.thread_time()
    for window in windows:
        projection.fold(window)
    return (time.thread_time() - began_s) * 1e6


def empty(keys: int) -> Projection:
    """Return a projection whose limits exceed ``keys``."""
    return Projection(MAX_AGE_MS, max_keys=2 * keys + 1_000, max_bytes=1 << 40)
