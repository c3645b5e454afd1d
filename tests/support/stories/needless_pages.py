"""Finds the rings for which the story has no reason. Each reason allows one ring."""

import math
import re
from collections.abc import Iterator
from typing import NamedTuple

from tests.support.stories.lost_pages import ABOUT_LOSS, due_s
from tests.support.stories.outcome import Outcome, Ring
from tests.support.stories.story import Fault, Kind, Span, Story

_ELECTION_S = 2
"""A shorter stop is no outage."""
_TOGETHER_S = 4
"""An outage that begins within this time after a fault is a part of it."""
_NOTICED_S = 15
"""A fault can ring for this time after its repair."""
_REPAIR_SEEN_S = 5
"""The events show a repair within this time."""
_RECONNECT_S = 10
_MIN_FLUSH_S = 30
"""No flush is overdue sooner."""
_LATE_STOP_S = 20
_BLOCKED_S = 12
_BLOCKING_ALONE = (Kind.FREEZE, Kind.HANGING_DISK)
_BLOCKING = (*_BLOCKING_ALONE, Kind.PARTITION)
_STEP_S = 0.5
_CERTAIN_STOP = re.compile(r"\d shards? takes? no writes")


class _Reason(NamedTuple):
    """:ivar nodes: a silence for these covers it; empty: only one for the cluster does."""

    span: Span
    nodes: frozenset[int] = frozenset()


_Cause = list[_Reason]
"""Reasons that are one piece of news, such as a fault and the outage that it causes at once."""


class NeedlessRing(NamedTuple):
    """:ivar is_silenced: it has a reason, but a silence covers that."""

    ring: Ring
    is_silenced: bool


def find_needless_rings(story: Story, outcome: Outcome) -> Iterator[NeedlessRing]:
    causes = _causes(story, outcome)
    for index, ring in enumerate(outcome.rings):
        current = [cause for cause in causes if any(_is_current(story, each, ring.at_s) for each in cause)]
        unsilenced = [cause for cause in current if any(_may_ring(story, each, ring.at_s) for each in cause)]
        earlier = outcome.rings[:index]
        if unsilenced:
            causes.remove(min(unsilenced, key=lambda cause: max(each.span.to_s for each in cause)))
        elif story.is_silenced(ring.at_s) or not _ends_doubt(story, ring, earlier):
            yield NeedlessRing(ring, is_silenced=bool(current))
        # What was due by now is a part of this page, and can't excuse a later one.
        causes = [cause for cause in causes if not _was_due(story, cause, ring.at_s)]


def _is_current(story: Story, reason: _Reason, at_s: float) -> bool:
    from_s, to_s = reason.span
    for downtime in story.downtimes:
        # The daemon learns only after its start what has happened meanwhile.
        if downtime.overlaps(from_s, to_s + _NOTICED_S):
            to_s = max(to_s, downtime.to_s + _RECONNECT_S)
    return from_s <= at_s <= to_s + _NOTICED_S


def _may_ring(story: Story, reason: _Reason, at_s: float) -> bool:
    """Return whether a reason is current, is not silenced, and was not over when its silence ended."""
    # The request for a silence is stored within a step.
    is_silenced = story.is_silenced(at_s, reason.nodes) and story.is_silenced(at_s - _STEP_S, reason.nodes)
    if is_silenced or not _is_current(story, reason, at_s):
        return False
    from_s, to_s = reason.span
    seen_s = to_s + _REPAIR_SEEN_S
    for downtime in story.downtimes:
        if downtime.overlaps(to_s - _RECONNECT_S, seen_s):
            seen_s = downtime.to_s + _RECONNECT_S
    steps = round((min(at_s, seen_s) - from_s) / _STEP_S)
    return not all(story.is_silenced(from_s + step * _STEP_S, reason.nodes) for step in range(steps + 1))


def _was_due(story: Story, cause: _Cause, at_s: float) -> bool:
    return all(each.span.to_s < math.inf and due_s(story, each.span.from_s, each.nodes) < at_s for each in cause)


def _ends_doubt(story: Story, ring: Ring, earlier: list[Ring]) -> bool:
    """Return whether the events before a ring could not be told from those of a lesser fault, or of a worse one."""
    if not earlier:
        return False
    previous = earlier[-1]
    # An outage can page before the events show which node has failed. That node needs an alert, too.
    named = {node for each in earlier if each.is_open(ring.at_s) for node in each.told.nodes}
    failures = (fault for fault in story.faults if fault.kind in _BLOCKING_ALONE and fault.span.has(ring.at_s))
    unnamed = {node for fault in failures for node in fault.nodes & ring.told.nodes - named}
    if any(not story.is_silenced(ring.at_s, frozenset({node})) for node in unnamed):
        return True
    if _CERTAIN_STOP.search(ring.told.text) and not _CERTAIN_STOP.search(previous.told.text):
        repairs_s = [at_s for fault in story.faults for at_s in fault.repairs_s.values()]
        has_repair = any(previous.at_s < at_s <= ring.at_s for at_s in repairs_s)
        return "probably take" in previous.told.text and ring.at_s - previous.at_s >= _LATE_STOP_S and not has_repair
    # Until it finishes, a slow flush looks like one that has failed. Only an open alert says that this disk is slow.
    is_flushing = any(fault.kind is Kind.SLOW_FLUSHES and fault.span.has(ring.at_s - 5) for fault in story.faults)
    is_known = any(each.is_open(ring.at_s) and ABOUT_LOSS.search(each.told.text) for each in earlier)
    return is_flushing and bool(ABOUT_LOSS.search(ring.told.text)) and not is_known


def _causes(story: Story, outcome: Outcome) -> list[_Cause]:
    cause_by_fault = [(fault, _reasons_of(story, fault)) for fault in story.faults]
    causes = [cause for _, cause in cause_by_fault]
    for outage in _worsenings(story, outcome):
        # If the outage rings through a silence, its fault rings again when it outlasts that silence.
        unsilenced = [(fault, cause) for fault, cause in cause_by_fault if not _is_only_silenced_by_node(story, fault)]
        stopping = [(fault, cause) for fault, cause in unsilenced if fault.kind is not Kind.LOST_WRITE]
        recent = [cause for fault, cause in stopping if 0 <= outage.from_s - fault.at_s <= _TOGETHER_S]
        for cause in recent:
            cause.append(_Reason(outage))
        if not recent:
            causes.append([_Reason(outage)])
    # A leader of NoriKV waits for all its followers. So clients that stop when a replica fails look like an outage.
    for fault in story.faults:
        idle_spans = [idle for idle in story.idle if abs(idle.from_s - fault.at_s) <= _BLOCKED_S]
        if fault.kind in _BLOCKING:
            causes += [[_Reason(idle)] for idle in idle_spans]
        # Until further writes end, a write that was skipped looks like one that hangs.
        if fault.kind is Kind.LOST_WRITE:
            causes += [[_Reason(idle)] for idle in story.idle if idle.overlaps(fault.at_s, fault.at_s + _BLOCKED_S)]
        # A node that is cut off around a start of the daemon looks frozen until it has reconnected.
        if fault.kind is Kind.PARTITION:
            starts_s = (each.to_s for each in story.downtimes if abs(each.to_s - fault.at_s) <= _BLOCKED_S)
            causes += [[_Reason(Span(at_s, at_s), fault.nodes)] for at_s in starts_s]
            # It is a further reason for an outage that lasts.
            if any(stop.span.has(fault.at_s - _STEP_S) for stop in outcome.stops):
                causes.append([_Reason(fault.span)])
    return [cause for cause in causes if cause]


def _is_only_silenced_by_node(story: Story, fault: Fault) -> bool:
    at_s = fault.at_s + _TOGETHER_S
    return not story.is_silenced(at_s) and any(story.is_silenced(at_s, frozenset({node})) for node in fault.nodes)


def _reasons_of(story: Story, fault: Fault) -> _Cause:
    """Return why a fault may ring by itself, without an outage."""
    if fault.kind is Kind.LOST_WRITE:
        return [_Reason(Span(fault.at_s, math.inf))]
    if fault.kind is Kind.SLOW_FLUSHES:
        # If its node ends or is frozen meanwhile, nothing shows that a flush would have finished.
        others = (other for other in story.faults if other.span.overlaps(*fault.span))
        is_cut_short = any(other.spans_without_process(node) for other in others for node in fault.nodes)
        to_s = math.inf if is_cut_short else fault.span.to_s + 2 * _TOGETHER_S
        return [_Reason(Span(fault.at_s + _MIN_FLUSH_S, to_s))]
    # Only Swim tells a leave from a crash.
    is_orderly = fault.kind is Kind.LEAVE and story.has_swim and story.has_daemon(fault.at_s - 5, fault.at_s + 1)
    if is_orderly or fault.kind in (Kind.SLOW_DISK, Kind.PARTITION):
        return []
    return [_Reason(Span(fault.at_s, repair_s), frozenset({node})) for node, repair_s in fault.repairs_s.items()]


def _worsenings(story: Story, outcome: Outcome) -> Iterator[Span]:
    """Yield the times from when further shards stop, or clients begin to meet an outage, until these shards work."""
    stops = sorted(stop.span for stop in outcome.stops if stop.span.length_s >= _ELECTION_S)
    ends_by_start: dict[float, float] = {}
    for from_s, to_s in stops:
        # Shards that stop within seconds of each other are one outage.
        start_s = next((each for each in ends_by_start if from_s - each <= _ELECTION_S), from_s)
        ends_by_start[start_s] = max(to_s, ends_by_start.get(start_s, 0))
    yield from map(Span._make, ends_by_start.items())
    for idle in story.idle:
        met_until_s = [span.to_s for span in stops if span.has(idle.to_s)]
        if met_until_s:
            yield Span(idle.to_s, max(met_until_s))
