"""Limits and drafts with which a short log has sealed blocks."""

from collections.abc import Callable
from typing import Any

from tests.support.eventlog.drafts import draft, mark
from vizd.eventlog import base_log as base
from vizd.eventlog import excerpts
from vizd.eventlog.window import WindowDraft
from vizd.events.catalogue import KINDS

__all__ = []


SMALL = {
    "PLAIN_WINDOWS": 3,
    "PLAIN_MS": 0,
    "BLOCK_WINDOWS": 3,
    "BLOCK_EVENTS": 5,
    "BLOCK_WINDOWS_QUIET": 6,
    "BLOCK_BYTES": 9_000,
}
"""Limits of ``vizd.eventlog.base_log`` for tests with a few windows."""


RAFT = next(index for index, kind in enumerate(KINDS) if str(kind) == "Raft.LeaderElected")


def numbered_draft(number: int) -> WindowDraft:
    """Return a draft of fsyncs. Every tenth draft also has an election, and some are empty."""
    if number % 10 == 3:
        flood, election = draft(50 * number, 40, marks=[mark(40, 40)]), draft(50 * number, 1, kind=RAFT)
        return WindowDraft(
            flood.opened_ms,
            50,
            [*flood.facets, *election.facets, *flood.facets],
            [*flood.fragments, *election.fragments, *flood.fragments],
            flood.marks,
        )
    return draft(50 * number, 40 * (number % 4 > 0))


def seal_early(patch: Callable[[Any, str, int], Any]) -> None:
    """Lower the limits, so that short tests seal blocks."""
    for name, value in SMALL.items():
        patch(base, name, value)
    patch(excerpts, "SCANNED_PER_BLOCK", 2)
