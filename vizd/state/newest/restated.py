"""Decides which transitions are the newest in a window with restated events.

A node *restates* its newest transitions for a daemon that has lost them. But several nodes report the same shard move
or member, and each restates the last event that it has reported itself, which can be outdated. So a restated event does
not replace one with a later ts. Leaders are not decided here, but by their terms.
"""

from collections.abc import Iterable, Mapping

from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Window
from vizd.events.json_layout import ts_of
from vizd.state.newest.entries import EntryChain
from vizd.state.newest.keys import LEADERSHIPS, TRANSITIONS, Keys

__all__ = ["has_restated_events", "without_outdated"]


def has_restated_events(window: Window) -> bool:
    """Return whether a node restates transitions in this window."""
    return any(mark.restated for mark in window.marks)


def without_outdated(
    newest: Mapping[bytes, int], window: Window, keys: Keys, transitions: EntryChain
) -> dict[bytes, int]:
    """Return ``newest`` as it would be without the outdated events of the window.

    :param newest: for each key, the index of its newest transition in the window.
    :param transitions: the entries before the window.
    """
    restated_indexes = _restated_indexes(window.marks)
    leaderships = {key: index for key, index in newest.items() if LEADERSHIPS[window.kinds[index]]}
    accepted: dict[bytes, int] = {}
    for index, facet in enumerate(window.facets):
        template = keys[facet]
        if template is None or template.rank != TRANSITIONS or template.is_leadership:
            continue
        fragment = window.fragments[index]
        key = keys.key_of(facet, fragment)
        current = window.fragments[accepted[key]] if key in accepted else transitions.newest_event(key)
        is_outdated = index in restated_indexes and current is not None and ts_of(fragment) < ts_of(current)
        if not is_outdated:
            accepted[key] = index
    return leaderships | accepted


def _restated_indexes(marks: Iterable[PublisherMark]) -> set[int]:
    """Return the indexes of the restated events in a window with these marks."""
    indexes: set[int] = set()
    start = 0
    for mark in marks:
        end = start + mark.events
        if mark.restated:
            indexes.update(range(start, end))
        start = end
    return indexes
