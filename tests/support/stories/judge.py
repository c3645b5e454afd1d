"""Checks the outcome of a story against the promises of the alarm."""

from collections.abc import Iterator
from enum import StrEnum
from itertools import pairwise
from typing import NamedTuple

from tests.support.stories.acknowledgements import find_lost_reminders, find_needless_reminders
from tests.support.stories.lost_pages import ABOUT_LOSS, find_lost_pages, find_unreported_losses
from tests.support.stories.needless_pages import find_needless_rings
from tests.support.stories.outcome import Outcome
from tests.support.stories.statements import find_false_statements
from tests.support.stories.story import Story

_CLOSE_S = 180
"""An alert closes within this time of the last repair."""
_LOOP_RESTARTS = 3
_MAX_LOOP_WAIT_S = 600


class Promise(StrEnum):
    NO_LOST_PAGE = "lost page"
    NO_NEEDLESS_PAGE = "needless page"
    SILENT_WORK = "broken silence"
    EACH_ALERT_CLOSES = "open alert"
    NO_FALSE_STATEMENT = "false statement"


class Breach(NamedTuple):
    promise: Promise
    why: str


def judge(story: Story, outcome: Outcome) -> list[Breach]:
    breaches = [Breach(Promise.NO_LOST_PAGE, why) for why in find_lost_pages(story, outcome)]
    breaches += [Breach(Promise.NO_LOST_PAGE, why) for why in find_unreported_losses(story, outcome)]
    for ring, is_silenced in find_needless_rings(story, outcome):
        promise = Promise.SILENT_WORK if is_silenced else Promise.NO_NEEDLESS_PAGE
        breaches.append(Breach(promise, f"the pager rings at {ring.at_s:g} s"))
    breaches += [Breach(Promise.EACH_ALERT_CLOSES, why) for why in _find_open_alerts(story, outcome)]
    breaches += [Breach(Promise.NO_FALSE_STATEMENT, why) for why in find_false_statements(story, outcome)]
    breaches += [Breach(Promise.NO_LOST_PAGE, why) for why in find_lost_reminders(story, outcome)]
    breaches += [Breach(Promise.NO_NEEDLESS_PAGE, why) for why in find_needless_reminders(story, outcome)]
    return breaches


def _loop_wait_s(story: Story) -> float:
    """Return for how long a further crash of a node that has restarted again and again is to be expected."""
    intervals_s = []
    for node in range(1, story.nodes + 1):
        starts_s = sorted(span.to_s for fault in story.faults for span in fault.spans_without_process(node))
        if len(starts_s) >= _LOOP_RESTARTS:
            intervals_s += [later - earlier for earlier, later in pairwise(starts_s)]
    return min(2 * max(intervals_s, default=0), _MAX_LOOP_WAIT_S)


def _find_open_alerts(story: Story, outcome: Outcome) -> Iterator[str]:
    due_s = story.last_change_s + _CLOSE_S + _loop_wait_s(story)
    # The end of an incident says whether its loss still stands. Only then may an alert about a loss stay open.
    has_loss = any(told.title.startswith("ENDED") and ABOUT_LOSS.search(told.text) for told in outcome.chat)
    # That end can also be listed in the message about another incident.
    has_loss |= any("alert about lost writes stays open" in told.text for told in outcome.chat)
    for ring in outcome.rings:
        if ring.is_open(due_s) and not (has_loss and ABOUT_LOSS.search(ring.told.text)):
            yield f"the alert of {ring.at_s:g} s is still open at {due_s:g} s"
