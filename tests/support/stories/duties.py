"""Derives from the truth of a story what has to page, and by when."""

import math
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from tests.support.stories.outcome import Loss, Outcome, Ring, Stop
from tests.support.stories.reading import ABOUT_LOSS, OUTAGE, Subject, Topic, names
from tests.support.stories.story import OF_LOSS, OF_START, OF_TWIN, Fault, Kind, Span, Story

PAGE_S = 30
"""A node that is down, a disk that hangs or is full, or a shard without writes, pages within this time."""
HANGING_START_S = 60
"""The same for a node whose first start hangs, counted from its death."""
_LOSS_S = 45
"""The same for a write that an engine has skipped."""
_FAILED_FLUSH_S = 100
"""The same for a flush that has failed. One of 64 MiB may take 94 s."""
_RECONNECT_S = 10
"""After a start of the daemon, the time to page begins again, and is so much longer."""
_AFTER_SILENCE_S = 10
_CONFIRM_S = 10
"""Swim confirms a death within this time, unless its observers have faults too."""
_REFUSED_S = 10
"""A process that is refused for this time is no restart."""
SAME_FAULT_S = 60
"""A node stays told for this time after its return."""
_SAME_LOOP_S = 120
_SAME_OUTAGE_S = 10
"""Writes count as back after this time."""
_ELECTION_S = 3
_STEP_S = 0.5
_TOPICS_OF_DISK = {Kind.HANGING_DISK: Topic.HANGING_DISK, Kind.FULL_DISK: Topic.FULL_DISK}
_WITHOUT_EFFECT_ON_WRITES = {Kind.SLOW_DISK, Kind.SLOW_FLUSHES, Kind.BRIEF_TWIN, *OF_LOSS}


class Duty(NamedTuple):
    """A fault that has to ring.

    :ivar span: for how long it lasts. A loss lasts for ever.
    :ivar since_s: since when it has lasted, if it only paused before ``span``.
    """

    subject: Subject
    span: Span
    since_s: float
    due_s: float

    def is_met_by(self, ring: Ring) -> bool:
        return self.span.from_s <= ring.at_s and self._is_told_by(ring)

    def was_told_by(self, ring: Ring) -> bool:
        """Return whether a ring has named the fault before it returned, and still stands."""
        return self.since_s <= ring.at_s < self.span.from_s and self._is_told_by(ring)

    def _is_told_by(self, ring: Ring) -> bool:
        return ring.is_open(self.due_s) and names(ring.told, self.subject)


def find_duties(story: Story, outcome: Outcome) -> list[Duty]:
    """Return the duties, without those of faults that have returned while they were still told."""
    faults = [*_absences(story, outcome), *_disks(story), *_outages(story, outcome), *_losses(story, outcome)]
    lasting = (each for each in faults if each.span.has(each.due_s))
    untold = (each for each in lasting if not any(map(each.was_told_by, outcome.rings)))
    # Shards that stop and return together are one duty.
    return list(dict.fromkeys(untold))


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


def _undisturbed_due_s(story: Story, from_s: float, within_s: float, disturbances: list[Span]) -> float:
    """Return ``due_s`` for a fault that shows only after ``within_s`` without a disturbance."""
    at_s = due_s(story, from_s, within_s=within_s)
    while any(span.overlaps(at_s - within_s, at_s) for span in disturbances):
        at_s = due_s(story, at_s - within_s + _STEP_S, within_s=within_s)
    return at_s


def first_start_s(span: Span, all_spans: Iterable[Span], max_pause_s: float) -> float:
    """Return the start of the first of the spans that lead to one of them with only short pauses."""
    from_s = span.from_s
    for earlier in sorted(all_spans, key=lambda each: -each.to_s):
        if earlier.to_s >= from_s - max_pause_s:
            from_s = min(from_s, earlier.from_s)
    return from_s


# Nodes and their disks.


def _absences(story: Story, outcome: Outcome) -> Iterator[Duty]:
    for fault in story.faults:
        for node in fault.nodes:
            for span in fault.spans_without_process(node):
                shown_s = _shown_s(story, outcome, fault, node, span)
                if shown_s is None:
                    continue
                within_s = HANGING_START_S if fault.kind is Kind.HANGING_START else PAGE_S
                at_s = due_s(story, shown_s, frozenset({node}), within_s)
                yield Duty(Subject(Topic.ABSENCE, node), span, absent_since_s(story, node, span), at_s)


def absent_since_s(story: Story, node: int, absence: Span) -> float:
    """Return the start of the first absence that is the same fault as this one."""
    loops = (Kind.RESTART_LOOP, Kind.FAILING_START)
    has_loop = any(fault.kind in loops and node in fault.nodes for fault in story.faults)
    return first_start_s(absence, story.absences_of(node), _SAME_LOOP_S if has_loop else SAME_FAULT_S)


def _shown_s(story: Story, outcome: Outcome, fault: Fault, node: int, absence: Span) -> float | None:
    """Return from when the events can show an absence; ``None`` if they look like those of planned work."""
    if fault.kind is Kind.LEAVE:
        return None
    if fault.kind is Kind.TAKEOVER:
        # Swim reports that the new process is a member. And without its refusal, a takeover is a replacement.
        is_refused = story.has_daemon(fault.at_s - _RECONNECT_S, fault.at_s + 1)
        return absence.from_s if is_refused and not story.has_swim else None
    has_twin = fault.kind in OF_TWIN and absence.from_s > fault.at_s
    if has_twin and not story.has_daemon(absence.from_s - _REFUSED_S - _RECONNECT_S, absence.from_s + 1):
        return None
    looks_like_restart = fault.kind in OF_START or (has_twin and not fault.has_other_name)
    if not looks_like_restart:
        return absence.from_s
    confirmed_s = [each.at_s for each in outcome.confirmations if each.node == node and absence.has(each.at_s)]
    return max(absence.from_s, confirmed_s[0] - _CONFIRM_S) if confirmed_s else None


def _disks(story: Story) -> Iterator[Duty]:
    for fault in story.faults:
        topic = _TOPICS_OF_DISK.get(fault.kind)
        if topic is None:
            continue
        for node, repair_s in fault.repairs_s.items():
            whole = Span(fault.at_s, repair_s)
            alike = (each for each in story.faults if each.kind is fault.kind and node in each.nodes)
            since_s = first_start_s(whole, (Span(each.at_s, each.repairs_s[node]) for each in alike), SAME_FAULT_S)
            # Only a process that runs probes its disk.
            for span in _without(whole, story.absences_of(node)):
                yield Duty(Subject(topic, node), span, since_s, due_s(story, span.from_s, frozenset({node})))


def _without(span: Span, gaps: Iterable[Span]) -> Iterator[Span]:
    from_s = span.from_s
    for gap in sorted(gap for gap in gaps if gap.overlaps(*span)):
        if from_s < gap.from_s:
            yield Span(from_s, gap.from_s)
        from_s = max(from_s, gap.to_s)
    if from_s < span.to_s:
        yield Span(from_s, span.to_s)


# Shards.


def _outages(story: Story, outcome: Outcome) -> Iterator[Duty]:
    stops = [stop for stop in outcome.stops if stop.span.length_s >= _ELECTION_S]
    for stop in stops:
        if stop.is_planned or _awaits_doubling(story, outcome, stop):
            continue
        # Writes count as back only when all shards of the outage take them.
        outage_s = first_start_s(stop.span, (each.span for each in stops), _SAME_OUTAGE_S)
        since_s = min(each.span.from_s for each in stops if each.shard == stop.shard and each.span.from_s >= outage_s)
        # Clients that begin to write only later meet the outage then.
        at_s = _undisturbed_due_s(story, stop.span.from_s, PAGE_S, list(story.idle))
        yield Duty(OUTAGE, stop.span, since_s, at_s)


def _awaits_doubling(story: Story, outcome: Outcome, stop: Stop) -> bool:
    """Return whether the fault that stops a shard has rung for further shards already, and these have not doubled."""
    stopped_s = stop.span.from_s
    current = [fault for fault in story.faults if fault.span.has(stopped_s) and _can_stop(fault, stop)]
    if not current:
        return False
    newest = max(current, key=lambda fault: fault.at_s)
    rings = [ring for ring in outcome.rings if newest.at_s <= ring.at_s < stopped_s and names(ring.told, OUTAGE)]
    if len(rings) < 2:
        return False

    def stopped_count(at_s: float) -> int:
        return sum(each.span.has(at_s) for each in outcome.stops)

    return stopped_count(stopped_s) < 2 * stopped_count(rings[-1].at_s)


def _can_stop(fault: Fault, stop: Stop) -> bool:
    return fault.kind not in _WITHOUT_EFFECT_ON_WRITES and bool(fault.nodes & stop.replicas)


# Losses.


def _losses(story: Story, outcome: Outcome) -> Iterator[Duty]:
    for loss in outcome.losses:
        at_s = _loss_due_s(story, outcome, loss)
        # The evidence ends with the process, or with the replica.
        ends = (fault for fault in story.faults if fault.kind is not Kind.FREEZE)
        ends_s = [span.from_s for fault in ends for span in fault.spans_without_process(loss.node)]
        if not any(loss.at_s <= end_s <= at_s for end_s in (*ends_s, loss.moved_s)):
            subject = Subject(Topic(loss.kind), loss.node)
            yield Duty(subject, Span(loss.at_s, math.inf), _last_end_of_loss_s(outcome, before_s=at_s), at_s)


def _loss_due_s(story: Story, outcome: Outcome, loss: Loss) -> float:
    absences = story.absences_of(loss.node)
    if loss.kind is Kind.FAILED_FLUSH:
        return _undisturbed_due_s(story, loss.at_s, _FAILED_FLUSH_S, absences)
    # The counters show a loss only if later writes of its engine end.
    faults = (fault for fault in story.faults if fault.kind not in _WITHOUT_EFFECT_ON_WRITES)
    of_node = [fault.span for fault in faults if fault.kind is Kind.PARTITION or loss.node in fault.nodes]
    stops = [stop.span for stop in outcome.stops if stop.shard == loss.shard and stop.span.length_s >= _ELECTION_S]
    return _undisturbed_due_s(story, loss.at_s, _LOSS_S, [*of_node, *stops, *story.idle])


def _last_end_of_loss_s(outcome: Outcome, before_s: float) -> float:
    """Return when an incident with a loss has last ended. Its alert stays open, but stands for no later loss."""
    ends = (told for told in outcome.chat if told.at_s < before_s and told.title.startswith("ENDED"))
    return max((told.at_s for told in ends if ABOUT_LOSS.search(told.text)), default=0)
