"""Collects the values of the newest second of the timeline, and packs them into records.

A second has about twenty windows. Changing a packed record for each of them would be slow, so the values wait here in
plain objects until the second ends, or until somebody reads the timeline.
"""

from collections import defaultdict
from collections.abc import Callable
from itertools import compress
from operator import add

import msgspec

from vizd.eventlog.window import Window
from vizd.events.catalogue import TYPES
from vizd.events.facet import kind_table
from vizd.state.timeline.counts import pack_counts
from vizd.state.timeline.events import DECODED_KINDS, PressureEvent, SwimEvent, decode_event
from vizd.state.timeline.fsync_tally import FsyncTally
from vizd.state.timeline.node import LIVENESS, TimelineNode
from vizd.state.timeline.readings import StorageReading

__all__ = ["OpenValues"]

_FSYNCS = kind_table(lambda kind: str(kind) == "Wal.Fsync")


class OpenValues:
    """The counts of events, and the readings of nodes, that are not in records yet."""

    def __init__(self, node_of: Callable[[int], TimelineNode | None]) -> None:
        """:param node_of: returns the node with a number; ``None``: the events about it are ignored."""
        self._node_of = node_of
        self._counts = [0] * len(TYPES)
        self._fsyncs = FsyncTally(self._index_of)
        self._readings: defaultdict[int, StorageReading] = defaultdict(StorageReading)
        """By ``TimelineNode.index``. Their fsyncs are in ``_fsyncs`` until they are packed."""

    def add_window(self, window: Window, second: int) -> None:
        """Add the events of a window that starts in ``second``. Reports of Swim go directly to their nodes."""
        self._counts = list(map(add, self._counts, window.counts, strict=False))
        self._count_fsyncs(window)
        self._add_decoded_events(window, second)

    def take_counts(self) -> bytes:
        """Return the record with the number of events of each type, and start again with zeros."""
        record = pack_counts(self._counts)
        self._counts = [0] * len(TYPES)
        return record

    def take_readings(self) -> dict[int, bytes]:
        """Return the packed readings by ``TimelineNode.index``, and start again with none."""
        for index, fsyncs in self._fsyncs.take_counts().items():
            reading = self._readings[index]
            reading.bins = fsyncs.bins
            reading.longest_ms = fsyncs.longest_ms
        records = {index: reading.to_bytes() for index, reading in self._readings.items()}
        self._readings.clear()
        return records

    def _index_of(self, number: int) -> int | None:
        node = self._node_of(number)
        return node.index if node else None

    def _count_fsyncs(self, window: Window) -> None:
        is_fsync = window.kinds.translate(_FSYNCS)
        facets = compress(window.facets, is_fsync)
        fragments = list(compress(window.fragments, is_fsync))
        self._fsyncs.count_fsyncs(facets, fragments)

    def _add_decoded_events(self, window: Window, second: int) -> None:
        """Add the write pressures, reports of Swim and requests. Hot: about a tenth of all events are pressures."""
        for fragment in window.fragments_at(window.indexes_of(DECODED_KINDS)):
            try:
                event = decode_event(fragment).event
            except msgspec.DecodeError:
                # An impossible value does not count, such as a ratio that is NaN.
                continue
            node = self._node_of(event.data.node)
            if node is None:
                continue
            if isinstance(event, PressureEvent):
                reading = self._readings[node.index]
                ratio = event.data.kind.ratio
                if reading.pressure is None or ratio >= reading.pressure:
                    reading.pressure = ratio
            elif isinstance(event, SwimEvent):
                node.liveness.record_state(second, LIVENESS.index(event.data.kind.lower()))
            else:
                self._readings[node.index].add_requests(event.data.totals(), event.data.operations())
