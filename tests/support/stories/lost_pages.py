"""Finds what had to page, and has not."""

import re
from collections.abc import Iterable, Iterator

from tests.support.stories.outcome import Outcome
from tests.support.stories.story import Kind, Span, Story

PAGE_S = 30
"""A node that is down, or a shard without writes, pages within this time."""
_LOSS_S = 45
"""The same for a write that an engine has skipped."""
_RECONNECT_S = 10
"""After a start of the daemon, the time to page begins again, and is so much longer."""
_AFTER_SILENCE_S = 10
_SAME_ABSENCE_S = 60
"""A node that fails again within this time of its return needs no further page."""
_SAME_LOOP_S = 120
_SAME_OUTAGE_S = 10
_ELECTION_S = 3
_STEP_S = 0.5
ABOUT_OUTAGE = re.compile(r"takes? no writes|stopped taking writes|fail or hang|may fail|keep stopping")
ABOUT_LOSS = re.compile(r"Writes may be lost")


def due_s(story: Story, from_s: float, nodes: frozenset[int] = frozenset(), within_s: float = PAGE_S) -> float:
    """Return by when a fault has to page, if it lasts.

    :param nodes: a silence for these covers the fault.
    """
    at_s = from_s + within_s
    while True:
        was_silenced = any(story.is_silenced(at_s - back_s, nodes) for back_s in range(_AFTER_SILENCE_S + 1))
        if not was_silenced and story.has_daemon(at_s - within_s - _RECONNECT_S, at_s):
            return at_s
        at_s += _STEP_S


def find_lost_pages(story: Story, outcome: Outcome) -> Iterator[str]:
    yield from _lost_nodes(story, outcome)
    yield from _lost_outages(story, outcome)


def _first_start_s(span: Span, all_spans: Iterable[Span], max_pause_s: float) -> float:
    """Return the start of the first of the spans that lead to one of them with only short pauses."""
    from_s = span.from_s
    for earlier in sorted(all_spans, key=lambda each: -each.to_s):
        if earlier.to_s >= from_s - max_pause_s:
            from_s = min(from_s, earlier.from_s)
    return from_s


def _lost_nodes(story: Story, outcome: Outcome) -> Iterator[str]:
    for fault in story.faults:
        # Without its refusal, a takeover is a replacement.
        is_unseen = fault.kind is Kind.TAKEOVER and not story.has_daemon(fault.at_s - _RECONNECT_S, fault.at_s + 1)
        if fault.kind is Kind.LEAVE or is_unseen:
            continue
        for node in fault.nodes:
            absences = [span for each in story.faults for span in each.spans_without_process(node)]
            has_loop = any(each.kind is Kind.RESTART_LOOP and node in each.nodes for each in story.faults)
            for span in fault.spans_without_process(node):
                at_s = due_s(story, span.from_s, frozenset({node}))
                since_s = _first_start_s(span, absences, _SAME_LOOP_S if has_loop else _SAME_ABSENCE_S)
                rings = [ring for ring in outcome.rings if ring.at_s >= since_s and ring.is_open(at_s)]
                if span.has(at_s) and not any(node in ring.told.nodes for ring in rings):
                    yield f"at {at_s:g} s, no alert names node {node}, which is away since {span.from_s:g} s"


def _lost_outages(story: Story, outcome: Outcome) -> Iterator[str]:
    outages = [stop.span for stop in outcome.stops if stop.span.length_s >= _ELECTION_S]
    for stop in outcome.stops:
        # Clients that begin to write only later meet the outage then.
        from_s = stop.span.from_s
        at_s = due_s(story, from_s)
        while not story.has_clients(at_s - PAGE_S, at_s):
            at_s = due_s(story, at_s - PAGE_S + _STEP_S)
        if stop.is_planned or not stop.span.has(at_s):
            continue
        since_s = _first_start_s(stop.span, outages, _SAME_OUTAGE_S)
        rings = [ring for ring in outcome.rings if ring.at_s >= since_s and ring.is_open(at_s)]
        if not any(ABOUT_OUTAGE.search(ring.told.text) for ring in rings):
            yield f"at {at_s:g} s, no alert is about an outage, and shard {stop.shard} has stopped at {from_s:g} s"
            return


def find_unreported_losses(story: Story, outcome: Outcome) -> Iterator[str]:
    """Yield the lost writes that the counters have shown, and that a receiver was not told of."""
    for loss in (fault for fault in story.faults if fault.kind is Kind.LOST_WRITE):
        shown = Span(loss.at_s - _RECONNECT_S, loss.at_s + _LOSS_S)
        # The counters show a loss only if later writes end.
        is_disturbed = any(fault.span.overlaps(*shown) for fault in story.faults if fault is not loss)
        if is_disturbed or not (story.has_clients(*shown) and story.has_daemon(*shown)):
            continue
        at_s = due_s(story, loss.at_s, within_s=_LOSS_S)
        for name, told in ("pager", [ring.told for ring in outcome.rings]), ("chat", outcome.chat):
            if not any(each.at_s <= at_s and ABOUT_LOSS.search(each.text) for each in told):
                yield f"at {at_s:g} s, the {name} has not been told of the write that was lost at {loss.at_s:g} s"
