"""Folds windows of the past, for a reader that needs only the state after the last one.

Nearly all events of a busy cluster are gauges that a later event replaces. A pass from the newest window to the oldest
finds them by their facets. Only the other events are then copied out of their blocks, and folded.
"""

from collections.abc import Iterator, Sequence

from vizd.eventlog.marks import PublisherMark, marks_of_kept_events
from vizd.eventlog.window import Window, WindowDraft
from vizd.events.catalogue import EventClass
from vizd.events.facet import Facet
from vizd.state.newest.entries import ENTRY_OVERHEAD_BYTES
from vizd.state.newest.keys import GAUGES_KEYED_BY_FACET
from vizd.state.newest.projection import Projection

__all__ = ["replay_excerpts"]

STEP_BYTES = 64 * 1024
"""A step folds windows of this size. That takes about 2 ms if all events are kept and have different keys."""
WRITTEN_GAUGES = 1_000
"""The entries are written after this many kept gauges. None of them is replaced, so waiting would save nothing."""


def replay_excerpts(projection: Projection, excerpts: Sequence[Sequence[Window]]) -> Iterator[None]:
    """Bring ``projection`` to the state that ``fold`` of each window gives. A step handles at most one excerpt.

    The projection must not be read before the iterator ends.
    """
    replaced: set[Facet] = set()
    kept: dict[Window, list[int]] = {}
    for excerpt in reversed(excerpts):
        for window in reversed(excerpt):
            kept[window] = _unreplaced_indexes(window, replaced)
        yield

    # Which entries the bounds delete depends on all events. So none is left out if the bounds may be reached.
    max_keys = sum(map(len, kept.values()))
    # The events count twice, because a key is shorter than its event.
    max_bytes = 2 * sum(window.memory_bytes for window in kept) + max_keys * ENTRY_OVERHEAD_BYTES
    needs_all_events = projection.may_exceed_bounds(max_keys, max_bytes)

    unwritten_gauges = 0
    for excerpt in excerpts:
        step_bytes = 0
        for window in excerpt:
            if step_bytes >= STEP_BYTES:
                step_bytes = 0
                yield
            step_bytes += window.memory_bytes
            if needs_all_events:
                # A copy, because the window would keep its decompressed events until all excerpts are folded.
                projection.fold(_with_events(window, range(len(window.facets))))
                continue
            reduced = _with_events(window, kept[window])
            projection.fold(reduced)
            unwritten_gauges += reduced.kinds.translate(GAUGES_KEYED_BY_FACET).count(1)
            if unwritten_gauges >= WRITTEN_GAUGES:
                unwritten_gauges = 0
                projection.write_entries()
        yield


def _unreplaced_indexes(window: Window, replaced: set[Facet]) -> list[int]:
    """Return the indexes of the events of a window, in order, without the gauges that a later one replaces.

    :param replaced: the facets of the gauges in later windows. Those of this window are added.
    """
    facets = window.facets
    is_replaced = bytes(map(replaced.__contains__, facets))
    indexes = []
    index = len(facets)
    while (index := is_replaced.rfind(0, 0, index)) >= 0:
        facet = facets[index]
        if facet not in replaced:
            indexes.append(index)
            if GAUGES_KEYED_BY_FACET[facet.kind_index]:
                replaced.add(facet)
    indexes.reverse()
    return indexes


def _with_events(window: Window, indexes: Sequence[int]) -> Window:
    """Return a window at the same position that has only these events."""
    facets = list(map(window.facets.__getitem__, indexes))
    marks: Sequence[PublisherMark] = window.marks
    # The projection needs to know the mark of an event only for transitions, and copying marks is slow.
    if any(facet.kind.event_class is EventClass.TRANSITION for facet in facets):
        marks = marks_of_kept_events(marks, indexes)
    draft = WindowDraft(
        opened_ms=window.start_ms,
        length_ms=window.end_ms - window.start_ms,
        facets=facets,
        fragments=window.fragments_at(indexes),
        marks=marks,
    )
    events_before = window.position.total_events - len(indexes)
    return Window(window.seq, window.start_ms, window.origin, draft, events_before)
