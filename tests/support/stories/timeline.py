"""Prints a story beside its messages."""

import math
import textwrap
from collections import defaultdict
from collections.abc import Iterator
from itertools import zip_longest

from tests.support.stories.outcome import Outcome
from tests.support.stories.story import OF_TWIN, Fault, Kind, Span, Story

_LEFT_COLUMNS = 44
_RIGHT_COLUMNS = 100
_MIN_STOP_S = 2
"""Shorter stops are elections, and are left out."""


def timeline(story: Story, outcome: Outcome) -> str:
    """Return a table of the seconds, what has happened, and what the chat and the pager have got."""
    happenings = _by_time(_happenings(story, outcome), _LEFT_COLUMNS)
    messages = _by_time(_messages(outcome), _RIGHT_COLUMNS)
    swim = ", Swim gives up" if story.swim_gives_up else ""
    lines = [f"seed {story.seed}: {story.nodes} nodes, {story.shards} shards{swim if story.has_swim else ', no Swim'}"]
    for at_s in sorted(happenings.keys() | messages.keys()):
        for index, (left, right) in enumerate(zip_longest(happenings[at_s], messages[at_s], fillvalue="")):
            time = "" if index else f"{at_s:.1f}"
            lines.append(f"{time:>7}  {left:{_LEFT_COLUMNS}}  {right}".rstrip())
    return "\n".join(lines)


def _by_time(texts: Iterator[tuple[float, str]], columns: int) -> dict[float, list[str]]:
    lines = defaultdict(list)
    for at_s, text in texts:
        lines[at_s] += textwrap.wrap(text, columns, subsequent_indent="  ")
    return lines


def _listed(numbers: frozenset[int] | list[int]) -> str:
    return ", ".join(map(str, sorted(numbers)))


def _start_and_end(span: Span, what: str) -> Iterator[tuple[float, str]]:
    yield span.from_s, what
    yield span.to_s, f"over: {what}"


def _detail(fault: Fault) -> str:
    if fault.kind is Kind.STALL:
        return f", {fault.amount} writes/s"
    if fault.kind is Kind.TWIN:
        return ", other name" if fault.has_other_name else ", same name"
    if fault.kind is Kind.LEAVE and fault.amount:
        return f", starts in {fault.amount} s"
    return f", each {fault.amount} s" if fault.amount else ""


def _happenings(story: Story, outcome: Outcome) -> Iterator[tuple[float, str]]:
    for fault in story.faults:
        yield fault.at_s, f"{fault.kind.upper()} of {_listed(fault.nodes)}{_detail(fault)}"
        for node, repair_s in fault.repairs_s.items():
            if fault.kind in OF_TWIN:
                yield fault.spans_without_process(node)[-1].from_s, f"node {node} dies, and its twin stays"
            yield repair_s, f"{'forget' if fault.is_forgotten else 'over'}: {fault.kind} of {node}"
    for silence in story.silences:
        kind = "planned silence" if silence.is_planned else "silence"
        yield from _start_and_end(silence.span, f"{kind} of {_listed(silence.nodes) or 'the cluster'}")
    for acknowledged in outcome.acknowledgements:
        yield from _start_and_end(Span(acknowledged.at_s, min(acknowledged.ended_s, outcome.end_s)), "acknowledged")
    for downtime in story.downtimes:
        yield from _start_and_end(downtime, f"the daemon is {story.daemon_fault}")
    for key, span in story.failing_receivers.items():
        yield from _start_and_end(span, f"the {key} fails")
    for idle in story.idle:
        yield from _start_and_end(idle, "no client writes")

    stopped = defaultdict(list)
    resumed = defaultdict(list)
    for stop in outcome.stops:
        if stop.span.length_s >= _MIN_STOP_S:
            stopped[stop.span.from_s].append(stop.shard)
            resumed[stop.span.to_s].append(stop.shard)
    yield from ((at_s, f"shards stop: {_listed(shards)}") for at_s, shards in stopped.items())
    yield from ((at_s, f"shards work: {_listed(shards)}") for at_s, shards in resumed.items())


def _messages(outcome: Outcome) -> Iterator[tuple[float, str]]:
    for ring in outcome.rings:
        is_in_chat = any(told.at_s == ring.at_s and told.title == ring.told.title for told in outcome.chat)
        yield ring.at_s, "THE PAGER RINGS" if is_in_chat else f"THE PAGER RINGS: {ring.told.title}"
        if ring.closed_s < math.inf:
            yield ring.closed_s, f"the alert of {ring.at_s:g} s closes"
    for told in (*outcome.chat, *outcome.reports):
        yield told.at_s, " ".join(told.statements)
