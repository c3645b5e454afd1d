"""Finds the good news that is the first message to name a fault. Its reader takes that fault for known, or for over."""

import math
from collections.abc import Iterator

from tests.support.stories.duties import Duty, absent_since_s
from tests.support.stories.outcome import Outcome, Told
from tests.support.stories.reading import Subject, Topic, names
from tests.support.stories.story import Kind, Span, Story

_GOOD_NEWS = ("BETTER", "ENDED")


def find_hidden_faults(story: Story, outcome: Outcome, duties: list[Duty]) -> Iterator[str]:
    """A fault that was silenced, or over before it had to page, may first be named in retrospect."""
    rung = [ring.told for ring in outcome.rings]
    bad_news = [*rung, *(told for told in outcome.chat if not told.title.startswith(_GOOD_NEWS))]
    for told in outcome.chat:
        if not told.title.startswith(_GOOD_NEWS):
            continue
        overdue = {duty.subject: duty.since_s for duty in duties if duty.due_s <= told.at_s}
        lasting = dict(_lasting_faults(story, outcome, told.at_s))
        for subject, since_s in (overdue | lasting).items():
            earlier = (each for each in bad_news if since_s <= each.at_s <= told.at_s)
            if subject.node is not None and names(told, subject) and not _is_named(earlier, subject):
                yield f"at {told.at_s:g} s, good news is the first to name {subject}"


def _is_named(messages: Iterator[Told], subject: Subject) -> bool:
    return any(names(told, subject) for told in messages)


def _lasting_faults(story: Story, outcome: Outcome, at_s: float) -> Iterator[tuple[Subject, float]]:
    """Yield the faults that last at an instant and are not silenced, each with the time since when it can be told."""
    if story.is_silenced(at_s):
        return
    for loss in outcome.losses:
        if Span(loss.at_s, math.inf).has(at_s):
            yield Subject(Topic(loss.kind), loss.node), 0
    for fault in story.faults:
        for node, repair_s in fault.repairs_s.items():
            if fault.kind is Kind.LEAVE or story.is_silenced(at_s, frozenset({node})):
                continue
            if fault.kind in (Kind.HANGING_DISK, Kind.FULL_DISK) and fault.at_s <= at_s < repair_s:
                yield Subject(Topic(fault.kind), node), 0
            for span in fault.spans_without_process(node):
                if span.has(at_s):
                    yield Subject(Topic.ABSENCE, node), absent_since_s(story, node, span)
