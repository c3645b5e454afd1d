"""Compares the daemon's history with what the receivers have got, and checks that a failing one is reported."""

from collections import Counter
from collections.abc import Iterator

from tests.support.stories.outcome import Outcome
from tests.support.stories.story import DaemonFault, Story

_STORING_S = 0.5
"""A daemon that is killed within this time of a message has not stored its record."""
_FAILING_S = 30
_REPORT_S = 15
"""The chat is told within this time, even if it has just got a message about another receiver."""


def _is_stored(story: Story, outcome: Outcome, at_s: float) -> bool:
    """Return whether the daemon has had the time to store its record of an attempt."""
    kills = () if story.daemon_fault is DaemonFault.FREEZE else story.downtimes
    ends_s = [outcome.end_s, *(downtime.from_s for downtime in kills)]
    return not any(0 <= end_s - at_s <= _STORING_S for end_s in ends_s)


def _failing_s(refusals_s: list[float]) -> float | None:
    return next((at_s for at_s in refusals_s if at_s - refusals_s[0] >= _FAILING_S), None)


def find_wrong_items(story: Story, outcome: Outcome) -> Iterator[str]:
    arrivals, items = Counter(outcome.arrivals), Counter(outcome.sent_items)
    yield from (f"the history has {item}, which has not arrived" for item in items - arrivals)
    stored = (arrival for arrival in arrivals - items if _is_stored(story, outcome, arrival.at_s))
    yield from (f"the history lacks {arrival}" for arrival in stored)


def find_unreported_failures(story: Story, outcome: Outcome) -> Iterator[str]:
    for key, span in story.failing_receivers.items():
        refusals_s = outcome.refusals_s.get(key, [])
        warnings_s = [told.at_s for told in outcome.reports if told.title.startswith("WARNING") and key in told.title]
        if _failing_s(refusals_s) is None:
            yield from (f"at {at_s:g} s, the {key} is reported, although it is not failing" for at_s in warnings_s)
        failing_s = _failing_s([at_s for at_s in refusals_s if _is_stored(story, outcome, at_s)])
        if failing_s is None:
            continue
        due_s = failing_s + _REPORT_S
        is_silenced = any(not each.nodes and each.span.overlaps(failing_s - 1, due_s) for each in story.silences)
        can_report = story.has_daemon(failing_s, due_s) and due_s < min(span.to_s, outcome.end_s) and not is_silenced
        if can_report and not any(at_s <= due_s for at_s in warnings_s):
            yield f"at {due_s:g} s, the chat has not been told that the {key} fails"
