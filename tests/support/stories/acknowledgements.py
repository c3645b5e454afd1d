"""Finds the acknowledgements that have stopped too much, or too little."""

import math
from collections.abc import Iterator

from tests.support.stories.outcome import Acknowledged, Outcome, Told
from tests.support.stories.story import Story

_HELD_S = 10
"""A page can wait so long for the extent of its failure, which an operator sees earlier."""
_ROUNDING_S = 2
_NOTICED_S = 35
"""The daemon notices a further fault within this time. The slowest is an overdue flush."""
_TOLD_S = 5
"""The chat learns of an acknowledgement within this time."""


def find_lost_reminders(story: Story, outcome: Outcome) -> Iterator[str]:
    """Yield the acknowledgements that have outlasted a worsening or their time, or of which the chat does not know."""
    for each in outcome.acknowledgements:
        ended_s = min(each.ended_s, outcome.end_s)
        for ring in outcome.rings:
            is_later = each.at_s + _HELD_S < ring.at_s < ended_s - _ROUNDING_S
            # What a silence or a downtime has delayed can be older than the acknowledgement.
            if is_later and _is_about(ring.told, each) and _is_undisturbed(story, each.at_s - 1, ring.at_s):
                yield f"the acknowledgement of {each.at_s:g} s outlasts the page of {ring.at_s:g} s"
        if ended_s > _expiry_s(story, each) + _ROUNDING_S and story.has_daemon(each.at_s, ended_s):
            yield f"the acknowledgement of {each.at_s:g} s outlasts its time"
        is_due = ended_s - each.at_s > _TOLD_S and _is_undisturbed(story, each.at_s, ended_s)
        # The quota of the chat can hold back the page itself.
        is_known = any(told.at_s <= each.at_s and _is_about(told, each) for told in outcome.chat)
        if is_due and is_known and not _messages_about(each, outcome):
            yield f"the chat does not learn of the acknowledgement of {each.at_s:g} s"


def find_needless_reminders(story: Story, outcome: Outcome) -> Iterator[str]:
    """Yield the messages in spite of an acknowledgement, and the acknowledgements that have ended without a reason."""
    for each in outcome.acknowledgements:
        for told in outcome.chat:
            is_reminder = "Reminder:" in told.body and _is_about(told, each)
            if is_reminder and each.at_s + _ROUNDING_S < told.at_s < each.ended_s - _ROUNDING_S:
                yield f"a reminder at {told.at_s:g} s ignores the acknowledgement of {each.at_s:g} s"
        if len(_messages_about(each, outcome)) > 1:
            yield f"the chat gets the acknowledgement of {each.at_s:g} s twice"
        is_early = each.has_expired and each.ended_s < _expiry_s(story, each)
        if is_early and not _may_be_worse(story, outcome, each.ended_s):
            yield f"the acknowledgement of {each.at_s:g} s ends at {each.ended_s:g} s, although nothing is worse"


def _expiry_s(story: Story, acknowledged: Acknowledged) -> float:
    return acknowledged.at_s + story.on_call.for_s


def _is_about(told: Told, acknowledged: Acknowledged) -> bool:
    return acknowledged.joined_s.get(told.incidents[0]["id"], math.inf) <= told.at_s


def _messages_about(acknowledged: Acknowledged, outcome: Outcome) -> list[Told]:
    return [told for told in outcome.chat if f"is on it: {acknowledged.note}" in told.body]


def _is_undisturbed(story: Story, from_s: float, to_s: float) -> bool:
    """Return whether the daemon runs, and no silence holds."""
    return story.has_daemon(from_s, to_s) and not any(each.span.overlaps(from_s, to_s) for each in story.silences)


def _may_be_worse(story: Story, outcome: Outcome, at_s: float) -> bool:
    """Return whether something bad has happened or come to light shortly before an instant, or pages at about then."""
    changes_s = [fault.at_s for fault in story.faults]
    changes_s += [stop.span.from_s for stop in outcome.stops if stop.span.length_s >= _ROUNDING_S]
    changes_s += [span.to_s for span in (*story.downtimes, *story.idle, *(each.span for each in story.silences))]
    has_page = any(-_ROUNDING_S <= ring.at_s - at_s <= _HELD_S for ring in outcome.rings)
    # An incident whose page nobody has answered yet may have been merged with this one.
    awaits_answer = any(0 <= at_s - ring.at_s <= story.on_call.after_s for ring in outcome.rings)
    return has_page or awaits_answer or any(0 <= at_s - change_s <= _NOTICED_S for change_s in changes_s)
