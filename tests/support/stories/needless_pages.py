"""Finds the reason of each ring in the story. Each reason allows one ring."""

import math
import re
from collections.abc import Iterator
from dataclasses import replace
from enum import Enum, StrEnum, auto
from typing import NamedTuple

from tests.support.stories.duties import HANGING_START_S, PAGE_S, SAME_FAULT_S, Duty, due_s
from tests.support.stories.outcome import Outcome, Ring
from tests.support.stories.reading import ABOUT_LOSS, OUTAGE, Subject, Topic, names, nodes_in, shards_in
from tests.support.stories.story import OF_LOSS, OF_TWIN, SLOW_FLUSH_S, Fault, Kind, Span, Story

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
_TOPICS_OF_UNKNOWN = {
    Kind.FREEZE: Topic.ABSENCE,
    Kind.WOKEN_PROCESS: Topic.ABSENCE,
    Kind.HANGING_DISK: Topic.HANGING_DISK,
    Kind.HANGING_START: Topic.ABSENCE,
}
"""The faults whose node the events can show later than their outage."""
_BLOCKING = (Kind.FREEZE, Kind.HANGING_DISK, Kind.PARTITION)
_STEP_S = 0.5
_CERTAIN_STOP = re.compile(r"\d shards? takes? no writes")
_LOSS_TITLE = re.compile(r"flush|never ended", re.IGNORECASE)
_AT_RISK = re.compile(r"probably take|may fail")


class Doubt(StrEnum):
    """The exceptions of the promise: the events look like those of a fault."""

    LATE_STOP = "shards at risk stop late"
    UNKNOWN_NODE = "an outage pages before its node is known"
    POSSIBLE_LOSS = "an overdue flush, or a hung write that is lost"
    IDLE_CLIENTS = "the clients stop as a replica fails"
    UNSEEN_NODE = "a partition at a start, or a leave without Swim"


class Blame(Enum):
    NEEDLESS = auto()
    SILENCED = auto()
    """The ring has a reason, but a silence covers that."""


class _Reason(NamedTuple):
    """
    :ivar nodes: a silence for these covers it; empty: only one for the cluster does.
    :ivar doubt: the exception that allows it; ``None``: it is a real fault.
    :ivar within_s: its time to page.
    :ivar is_loss: it explains only a ring that speaks of a loss.
    """

    span: Span
    nodes: frozenset[int] = frozenset()
    doubt: Doubt | None = None
    within_s: float = PAGE_S
    is_loss: bool = False


_Cause = list[_Reason]
"""Reasons that are one piece of news, such as a fault and the outage that it causes at once."""


def explain_rings(story: Story, outcome: Outcome, duties: list[Duty]) -> Iterator[tuple[Ring, Doubt | Blame | None]]:
    """Yield each ring with its excuse or its blame; with ``None`` if a fault or a worsening is its reason."""
    causes = _causes(story, outcome)
    for index, ring in enumerate(outcome.rings):
        fitting = [cause for cause in causes if ABOUT_LOSS.search(ring.told.text) or not cause[0].is_loss]
        current = [cause for cause in fitting if any(_is_current(story, each, ring.at_s) for each in cause)]
        unsilenced = [cause for cause in current if any(_may_ring(story, each, ring.at_s) for each in cause)]
        earlier = outcome.rings[:index]
        # The title says what is new. A fault that it does not name may still get a page of its own.
        losses = [cause for cause in unsilenced if cause[0].is_loss and _LOSS_TITLE.search(ring.told.title)]
        named = [cause for cause in unsilenced if any(each.nodes & nodes_in(ring.told.title) for each in cause)]
        if not (losses or named) and _first_names_node(story, ring, earlier):
            yield ring, Doubt.UNKNOWN_NODE
        elif unsilenced:
            cause = min(losses or named or unsilenced, key=lambda cause: max(each.span.to_s for each in cause))
            causes.remove(cause)
            # A node that outlasts its silence rings, also if it has failed together with one that has rung.
            if silenced := [each for each in cause if each.nodes and story.is_silenced(ring.at_s, each.nodes)]:
                causes.append(silenced)
            is_doubtful = all(reason.doubt for each in unsilenced for reason in each)
            yield ring, cause[0].doubt if is_doubtful else None
        elif story.is_silenced(ring.at_s):
            yield ring, Blame.SILENCED if current else Blame.NEEDLESS
        elif _meets_new_duty(story, ring, earlier, duties) or _ends_with_grown_loss(ring, earlier):
            yield ring, None
        else:
            yield ring, _ended_doubt(story, ring, earlier) or (Blame.SILENCED if current else Blame.NEEDLESS)
        # What was due by now is a part of this page, and can't excuse a later one.
        causes = [cause for cause in causes if not _was_due(story, cause, ring.at_s)]


def _meets_new_duty(story: Story, ring: Ring, earlier: list[Ring], duties: list[Duty]) -> bool:
    """Return whether a ring is the first since a duty has begun, and meets it."""
    new = (duty for duty in duties if all(each.at_s < duty.span.from_s for each in earlier) and duty.is_met_by(ring))
    return any(not story.is_silenced(ring.at_s, frozenset({duty.subject.node} - {None})) for duty in new)


def _ends_with_grown_loss(ring: Ring, earlier: list[Ring]) -> bool:
    """Return whether a ring is the end of an incident, and its title has a shard whose loss no open alert names."""
    if not (ring.told.title.startswith("ENDED") and ABOUT_LOSS.search(ring.told.text)):
        return False
    of_losses = (each.told for each in earlier if each.is_open(ring.at_s) and ABOUT_LOSS.search(each.told.text))
    named = shards_in(" ".join(line for told in of_losses for line in told.statements))
    return bool(named) and not shards_in(ring.told.title) <= named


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
    if any(each.span.to_s == math.inf for each in cause):
        return False
    return all(due_s(story, each.span.from_s, each.nodes, each.within_s) < at_s for each in cause)


def _ended_doubt(story: Story, ring: Ring, earlier: list[Ring]) -> Doubt | None:
    """Return why the events before a ring could not be told from those of a lesser fault, or of a worse one."""
    if not earlier:
        return None
    open_alerts = [each for each in earlier if each.is_open(ring.at_s)]
    if _first_names_node(story, ring, earlier):
        return Doubt.UNKNOWN_NODE
    previous = earlier[-1]
    if _CERTAIN_STOP.search(ring.told.text) and not _CERTAIN_STOP.search(previous.told.text):
        repairs_s = [at_s for fault in story.faults for at_s in fault.repairs_s.values()]
        has_repair = any(previous.at_s < at_s <= ring.at_s for at_s in repairs_s)
        is_late = _AT_RISK.search(previous.told.text) and ring.at_s - previous.at_s >= _LATE_STOP_S
        return Doubt.LATE_STOP if is_late and not has_repair else None
    # Until it finishes, a slow flush looks like one that has failed. Only an open alert says that this disk is slow.
    is_flushing = any(fault.kind is Kind.SLOW_FLUSHES and fault.span.has(ring.at_s - 5) for fault in story.faults)
    is_known = any(ABOUT_LOSS.search(each.told.text) for each in open_alerts)
    return Doubt.POSSIBLE_LOSS if is_flushing and ABOUT_LOSS.search(ring.told.text) and not is_known else None


def _first_names_node(story: Story, ring: Ring, earlier: list[Ring]) -> bool:
    """An outage can page before the events show which node has failed. That node needs an alert, too."""
    open_alerts = [each for each in earlier if each.is_open(ring.at_s)]
    for fault in story.faults:
        # The machine of a woken process is frozen only until its node has moved.
        span = _harms_of(fault)[0].span
        if fault.kind not in _TOPICS_OF_UNKNOWN or not span.has(ring.at_s):
            continue
        # The outage can be over before a start counts as hanging.
        if not any(each.at_s >= fault.at_s and names(each.told, OUTAGE) for each in earlier):
            continue
        for node in fault.nodes:
            subject = Subject(_TOPICS_OF_UNKNOWN[fault.kind], node)
            is_new = names(ring.told, subject) and not any(names(each.told, subject) for each in open_alerts)
            if is_new and not story.is_silenced(ring.at_s, frozenset({node})):
                return True
    return False


def _causes(story: Story, outcome: Outcome) -> list[_Cause]:
    cause_by_harm = [(harm, _reasons_of(story, harm)) for fault in story.faults for harm in _harms_of(fault)]
    causes = [cause for _, cause in cause_by_harm]
    for outage in _worsenings(story, outcome):
        # If the outage rings through a silence, its fault rings again when it outlasts that silence.
        unsilenced = [(fault, cause) for fault, cause in cause_by_harm if not _is_only_silenced_by_node(story, fault)]
        stopping = [(fault, cause) for fault, cause in unsilenced if fault.kind not in OF_LOSS]
        recent = [cause for fault, cause in stopping if 0 <= outage.from_s - fault.at_s <= _TOGETHER_S]
        for cause in recent:
            cause.append(_Reason(outage))
        if not recent:
            causes.append([_Reason(outage)])
    # A leader of NoriKV waits for all its followers. So clients that stop when a replica fails look like an outage.
    for fault in story.faults:
        idle_spans = [idle for idle in story.idle if abs(idle.from_s - fault.at_s) <= _BLOCKED_S]
        if fault.kind in _BLOCKING:
            causes += [[_Reason(idle, doubt=Doubt.IDLE_CLIENTS)] for idle in idle_spans]
        # Until further writes end, a write that was skipped looks like one that hangs.
        if fault.kind is Kind.LOST_WRITE:
            pauses = (idle for idle in story.idle if idle.overlaps(fault.at_s, fault.at_s + _BLOCKED_S))
            causes += [[_Reason(idle, doubt=Doubt.POSSIBLE_LOSS)] for idle in pauses]
        if fault.kind in (Kind.HANGING_DISK, Kind.FULL_DISK):
            causes += [[reason] for reason in _returns_of_disk(story, fault)]
        # A node that is cut off around a start of the daemon looks frozen until it has reconnected.
        if fault.kind is Kind.PARTITION:
            starts_s = (each.to_s for each in story.downtimes if abs(each.to_s - fault.at_s) <= _BLOCKED_S)
            causes += [[_Reason(Span(at_s, at_s), fault.nodes, Doubt.UNSEEN_NODE)] for at_s in starts_s]
            # It is a further reason for an outage that lasts.
            if any(stop.span.has(fault.at_s - _STEP_S) for stop in outcome.stops):
                causes.append([_Reason(fault.span)])
    return [cause for cause in causes if cause]


def _harms_of(fault: Fault) -> list[Fault]:
    """Return the parts of a fault that do harm. A twin does none while it only waits."""
    if fault.kind not in OF_TWIN:
        return [fault]
    [node] = fault.nodes
    absences = fault.spans_without_process(node)
    return [replace(fault, at_s=span.from_s, repairs_s={node: span.to_s}) for span in absences]


def _returns_of_disk(story: Story, fault: Fault) -> Iterator[_Reason]:
    """If a node returns with a disk that has failed meanwhile, or is no longer told, that is a new fault."""
    for node, repair_s in fault.repairs_s.items():
        for absence in story.absences_of(node):
            is_forgotten = fault.at_s < absence.to_s - SAME_FAULT_S and absence.length_s > SAME_FAULT_S
            if (absence.has(fault.at_s) or is_forgotten) and absence.to_s < repair_s:
                yield _Reason(Span(absence.to_s, repair_s), frozenset({node}))


def _is_away(story: Story, node: int, at_s: float) -> bool:
    return any(absence.has(at_s) for absence in story.absences_of(node))


def _is_only_silenced_by_node(story: Story, fault: Fault) -> bool:
    at_s = fault.at_s + _TOGETHER_S
    return not story.is_silenced(at_s) and any(story.is_silenced(at_s, frozenset({node})) for node in fault.nodes)


def _reasons_of(story: Story, fault: Fault) -> _Cause:
    """Return why a fault may ring by itself, without an outage."""
    if fault.kind in OF_LOSS:
        return [_Reason(Span(fault.at_s, math.inf), is_loss=True)]
    if fault.kind is Kind.SLOW_FLUSHES:
        # If its node ends or is frozen meanwhile, nothing shows that a flush would have finished.
        others = (other for other in story.faults if other.span.overlaps(*fault.span))
        is_cut_short = any(other.spans_without_process(node) for other in others for node in fault.nodes)
        to_s = math.inf if is_cut_short else fault.span.to_s + 2 * _TOGETHER_S
        overdue = Span(fault.at_s + _MIN_FLUSH_S, to_s)
        return [_Reason(overdue, doubt=Doubt.POSSIBLE_LOSS, within_s=SLOW_FLUSH_S - _MIN_FLUSH_S, is_loss=True)]
    # Only Swim tells a leave from a crash.
    is_orderly = fault.kind is Kind.LEAVE and story.has_swim and story.has_daemon(fault.at_s - 5, fault.at_s + 1)
    if is_orderly or fault.kind in (Kind.SLOW_DISK, Kind.PARTITION, Kind.BRIEF_TWIN):
        return []
    doubt = Doubt.UNSEEN_NODE if fault.kind is Kind.LEAVE else None
    within_s = HANGING_START_S if fault.kind is Kind.HANGING_START else PAGE_S
    spans = {node: Span(fault.at_s, repair_s) for node, repair_s in fault.repairs_s.items()}
    if fault.kind in (Kind.HANGING_DISK, Kind.FULL_DISK):
        # The disk of a node that is away shows only when the node returns.
        spans = {node: span for node, span in spans.items() if not _is_away(story, node, fault.at_s)}
    return [_Reason(span, frozenset({node}), doubt, within_s) for node, span in spans.items()]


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
