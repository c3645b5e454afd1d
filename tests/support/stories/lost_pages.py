"""Finds what had to page, and has not."""

from collections.abc import Iterator

from tests.support.stories.duties import Duty
from tests.support.stories.outcome import Outcome
from tests.support.stories.reading import LOSSES, Topic, names

_OF_NODE = (Topic.ABSENCE, Topic.HANGING_DISK, Topic.FULL_DISK)


def find_lost_pages(duties: list[Duty], outcome: Outcome) -> Iterator[str]:
    for duty in duties:
        assert duty.due_s <= outcome.end_s, f"the story has ended before the deadline of {duty}"
        what = f"{duty.subject} since {duty.span.from_s:g} s"
        if not any(map(duty.is_met_by, outcome.rings)):
            yield f"at {duty.due_s:g} s, no ring has named {what}"
        elif duty.subject.topic in _OF_NODE:
            closed_s = _last_close_s(duty, outcome)
            if closed_s < duty.span.to_s:
                yield f"at {closed_s:g} s, the alert about {what} closes, although that lasts"
        elif duty.subject.topic in LOSSES and not _is_in_chat(duty, outcome):
            yield f"at {duty.due_s:g} s, the chat has not been told of {what}"


def _last_close_s(duty: Duty, outcome: Outcome) -> float:
    """Return until when one alert or another is open about a duty that has been met."""
    closed_s = duty.due_s
    for ring in outcome.rings:
        if ring.is_open(closed_s) and ring.at_s >= duty.span.from_s and names(ring.told, duty.subject):
            closed_s = ring.closed_s
    return closed_s


def _is_in_chat(duty: Duty, outcome: Outcome) -> bool:
    return any(duty.span.from_s <= told.at_s <= duty.due_s and names(told, duty.subject) for told in outcome.chat)
