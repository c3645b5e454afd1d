"""Limit the numbers in marks to values that every log can encode."""

from dataclasses import replace

from vizd.eventlog.window import PublisherMark, WindowDraft

__all__ = ["limit_marks"]

_MAX_NUMBER = 2**64 - 1
"""The highest number that MessagePack can encode."""


def limit_marks(draft: WindowDraft) -> WindowDraft:
    """Return ``draft`` with the numbers of its marks limited to 64 bits.

    A log repeats the write of a window until it succeeds, and stores no later window before. A mark that can't be
    encoded would therefore stop storage for all nodes. Only numbers that a node chooses, and sums of them, are checked.
    The others count events that were really received.
    """
    numbers = 0
    for mark in draft.marks:  # Bitwise, because this runs for each mark of each tick.
        numbers |= mark.first_seq | mark.last_seq | mark.lost | mark.given_up
    return draft if numbers <= _MAX_NUMBER else replace(draft, marks=[*map(_limited, draft.marks)])


def _limited(mark: PublisherMark) -> PublisherMark:
    return replace(
        mark,
        first_seq=min(mark.first_seq, _MAX_NUMBER),
        last_seq=min(mark.last_seq, _MAX_NUMBER),
        lost=min(mark.lost, _MAX_NUMBER),
        given_up=min(mark.given_up, _MAX_NUMBER),
    )
