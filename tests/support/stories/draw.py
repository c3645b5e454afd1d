"""Draws a story from a seed. All its times are multiples of half a second."""

from dataclasses import replace
from random import Random

from tests.support.stories.receivers import UNRELIABLE
from tests.support.stories.story import (
    FLUSHES_APART_S,
    LINK_DOWN_S,
    LOOP_CRASH_S,
    OF_PROCESS,
    SECOND_DEATH_S,
    SLOW_FLUSH_S,
    TAKEOVER_S,
    TWIN_WAIT_S,
    DaemonFault,
    Fault,
    Kind,
    OnCall,
    Silence,
    Span,
    Story,
)

_FIRST_FAULT_S = 45
"""The daemon needs 30 s to learn the replicas of a new shard."""
_WEIGHTS = {
    Kind.CRASH: 6,
    Kind.FREEZE: 4,
    Kind.HANGING_DISK: 3,
    Kind.FULL_DISK: 2,
    Kind.SLOW_DISK: 1,
    Kind.SLOW_FLUSHES: 1,
    Kind.FAILED_FLUSH: 1,
    Kind.STALL: 3,
    Kind.LOST_WRITE: 2,
    Kind.PARTITION: 3,
    Kind.LEAVE: 2,
    Kind.RESTART_LOOP: 2,
    Kind.REPLACEMENT: 1,
    Kind.TAKEOVER: 1,
    Kind.FAILING_START: 1,
    Kind.HANGING_START: 1,
    Kind.TWIN: 1,
    Kind.WOKEN_PROCESS: 1,
    Kind.BRIEF_TWIN: 1,
}
_OF_SEVERAL_NODES = (Kind.CRASH, Kind.FREEZE, Kind.HANGING_DISK, Kind.FULL_DISK, Kind.LEAVE)
_OF_PLANNED_WORK = (Kind.CRASH, Kind.CRASH, Kind.LEAVE, Kind.REPLACEMENT, Kind.TAKEOVER)
_EXCLUSIVE = (OF_PROCESS | {Kind.BRIEF_TWIN}, {Kind.HANGING_DISK, Kind.FULL_DISK})
"""A node has at most one fault of each of these groups at a time."""
_ALWAYS_RINGING = (Kind.CRASH, Kind.FREEZE, Kind.HANGING_DISK, Kind.FULL_DISK, Kind.REPLACEMENT)
_LASTING_S = 40
_MAX_FAULTS = 5
_MAX_FAULT_S = 600
_SEEN_S = 10
"""A silence that is meant to cover a fault lasts at least so much longer."""


def draw_story(seed: int) -> Story:
    rng = Random(seed)
    story = Story(seed, nodes=rng.choice((3, 3, 4, 5, 5, 6, 7)), faults=(), has_swim=rng.random() < 0.8)
    story = replace(story, has_seeds=rng.random() < 0.5, swim_gives_up=rng.random() < 0.35)
    story = _with_planned_work(rng, story) if rng.random() < 0.1 else _with_faults(rng, story)
    story = replace(story, faults=tuple(_with_forgetting(rng, story, fault) for fault in story.faults))
    if rng.random() < 0.25:
        story = replace(story, idle=(_span_near_fault(rng, story, lengths_s=(20, 60, 200)),))
    story = _with_downtimes(rng, story)
    # With dice of their own, so that the operators do not change the faults of a seed.
    story = _with_operators(Random(f"operators {seed}"), story)
    return _with_failing_receivers(Random(f"receivers {seed}"), story)


def _with_failing_receivers(rng: Random, story: Story) -> Story:
    """Add a second pager or chat, or both, which fail for some time from about the start of a fault."""
    keys = [key for key in UNRELIABLE if rng.random() < 0.25]
    starts_s = {key: rng.choice(story.faults).at_s + rng.randint(-10, 20) for key in keys}
    spans = {key: Span(from_s, from_s + _about(rng, 10, 50, 100, 300)) for key, from_s in starts_s.items()}
    return replace(story, failing_receivers=frozendict(spans))


def _about(rng: Random, *choices_s: float) -> float:
    """Return about one of these times."""
    return round(2 * rng.choice(choices_s) * rng.uniform(0.7, 1.3)) / 2


def _with_faults(rng: Random, story: Story) -> Story:
    """Add up to five faults, which can overlap, and silences for some."""
    at_s = _FIRST_FAULT_S
    for _ in range(rng.choice((1, 2, 3, 3, 4, 4, _MAX_FAULTS, _MAX_FAULTS))):
        [kind] = rng.choices(list(_WEIGHTS), list(_WEIGHTS.values()))
        fault = _draw_fault(rng, story, kind, at_s)
        if any(_exclude_each_other(fault, other) for other in story.faults):
            continue
        story = replace(story, faults=(*story.faults, fault))
        if rng.random() < 0.2:
            story = replace(story, silences=(*story.silences, _draw_silence(rng, fault)))
        at_s += _about(rng, 2, 10, 10, 30, 30, 60, 120)
    return _with_lasting_fault(Random(f"lasting {story.seed}"), story, at_s)


def _with_lasting_fault(rng: Random, story: Story, at_s: float) -> Story:
    """Add a fault that has to ring to most of the stories that may have none. The others test the quiet."""

    def must_ring(fault: Fault) -> bool:
        is_silenced = story.is_silenced(fault.at_s, fault.nodes)
        return fault.kind in _ALWAYS_RINGING and fault.span.length_s > _LASTING_S and not is_silenced

    if any(map(must_ring, story.faults)) or len(story.faults) == _MAX_FAULTS or rng.random() < 0.15:
        return story
    candidates = (_draw_fault(rng, story, rng.choice(_ALWAYS_RINGING), at_s) for _ in range(10))
    for fault in filter(must_ring, candidates):
        if not any(_exclude_each_other(fault, other) for other in story.faults):
            return replace(story, faults=(*story.faults, fault))
    return story


def _with_planned_work(rng: Random, story: Story) -> Story:
    """Restart or replace one node after another, each in a silence of its own."""
    at_s = _FIRST_FAULT_S
    for node in rng.sample(range(1, story.nodes + 1), rng.choice((2, 3))):
        kind = rng.choice(_OF_PLANNED_WORK)
        back_s = at_s + (TAKEOVER_S if kind is Kind.TAKEOVER else _about(rng, 8, 25))
        silence = Silence(Span(at_s - 2, back_s + _SEEN_S + _about(rng, 1, 10)), frozenset({node}))
        fault = Fault(kind, at_s, {node: back_s})
        story = replace(story, faults=(*story.faults, fault), silences=(*story.silences, silence))
        # The next silence starts before this one ends, or soon afterwards.
        at_s = silence.span.to_s + rng.choice((-3, 3, 10))
    return story


def _draw_fault(rng: Random, story: Story, kind: Kind, at_s: float) -> Fault:
    if kind is Kind.PARTITION:
        count = rng.randint(1, story.nodes // 2)
    else:
        count = rng.choice((1, 1, 1, 2, 2, rng.randint(1, story.nodes))) if kind in _OF_SEVERAL_NODES else 1
    nodes = rng.sample(range(1, story.nodes + 1), count)

    is_long = rng.random() < 0.06
    length_s = rng.randint(200, _MAX_FAULT_S) if is_long else _about(rng, 3, 10, 25, 50, 50, 70, 70, 90, 120)
    amount = 0
    if kind is Kind.STALL:
        amount = rng.choice((0, 1))
    elif kind is Kind.RESTART_LOOP:
        amount = rng.choice((6, 12, 25))
        length_s = amount * rng.randint(2, 5) + LOOP_CRASH_S
    elif kind is Kind.SLOW_FLUSHES:
        length_s = SLOW_FLUSH_S + FLUSHES_APART_S * rng.randint(0, 2)
    elif kind is Kind.TAKEOVER:
        length_s = TAKEOVER_S
    elif kind is Kind.LOST_WRITE:
        length_s = 1
    elif kind is Kind.BRIEF_TWIN:
        length_s = LINK_DOWN_S
    elif kind is Kind.LEAVE and length_s > 10:
        amount = rng.choice((0, min(40, int(length_s) - 5)))
    elif kind is Kind.FAILING_START:
        amount = rng.choice((1, 4, 12))
    length_s += {Kind.HANGING_START: 30, Kind.TWIN: TWIN_WAIT_S, Kind.WOKEN_PROCESS: SECOND_DEATH_S}.get(kind, 0)

    apart_s = 0 if kind is Kind.PARTITION else _about(rng, 0, 5, 15, 40)
    lengths_s = (min(_MAX_FAULT_S, length_s + index * apart_s) for index in range(count))
    repairs_s = {node: at_s + each_s for node, each_s in zip(nodes, lengths_s, strict=True)}
    return Fault(kind, at_s, repairs_s, amount, has_other_name=kind is Kind.TWIN and rng.random() < 0.4)


def _exclude_each_other(one: Fault, other: Fault) -> bool:
    """Return whether two faults can't both happen, such as the freeze of a node that is down."""
    # An operator may still have to forget the old name of a takeover.
    margin_s = 60 if Kind.TAKEOVER in (one.kind, other.kind) else 2
    if not one.span.overlaps(other.span.from_s - margin_s, other.span.to_s + margin_s):
        return False
    if one.kind is other.kind is Kind.PARTITION:
        return True
    is_alike = one.kind is other.kind or any({one.kind, other.kind} <= group for group in _EXCLUSIVE)
    return is_alike and bool(one.nodes & other.nodes)


def _draw_silence(rng: Random, fault: Fault) -> Silence:
    """Return a silence that starts before a fault, and outlasts it or not."""
    ends_s = [fault.span.to_s + _SEEN_S + _about(rng, 1, 20, 170), fault.at_s + _about(rng, 10, 30)]
    to_s = rng.choices(ends_s, (2, 1))[0]
    return Silence(Span(fault.at_s - 2, to_s), rng.choice((fault.nodes, frozenset())))


def _with_forgetting(rng: Random, story: Story, fault: Fault) -> Fault:
    """Let an operator forget the old name of a takeover, unless the manual says that this is not needed."""
    if fault.kind is not Kind.TAKEOVER:
        return fault
    is_planned = all(story.is_silenced(at_s, fault.nodes) for at_s in fault.span)
    is_alone = not any(other.span.overlaps(*fault.span) for other in story.faults if other is not fault)
    if is_planned and story.has_swim and not story.swim_gives_up and is_alone:
        return fault
    forget_s = fault.span.to_s + (2 if is_planned else _about(rng, 5, 35))
    return replace(fault, repairs_s=dict.fromkeys(fault.nodes, forget_s), is_forgotten=True)


def _span_near_fault(rng: Random, story: Story, lengths_s: tuple[float, ...]) -> Span:
    """Return a time that starts or ends near the start or a repair of a fault."""
    fault = rng.choice(story.faults)
    near_s = rng.choice([fault.at_s, *fault.repairs_s.values()]) + rng.randint(-20, 20) / 2
    length_s = _about(rng, *lengths_s)
    from_s = max(_FIRST_FAULT_S - 10, rng.choice((near_s, near_s - length_s)))
    return Span(from_s, from_s + length_s)


def _with_downtimes(rng: Random, story: Story) -> Story:
    """Let the daemon stop at times, except when an operator needs it."""
    pauses_s = [fault.at_s for fault in story.faults if fault.kind is Kind.WOKEN_PROCESS]
    wanted = [Span(at_s + 5, at_s + 8) for at_s in pauses_s]
    count = rng.choice((0, 0, 0, 0, 0, 1, 1, 2))
    wanted += [_span_near_fault(rng, story, lengths_s=(1, 7, 7, 25, 60)) for _ in range(count)]
    requests_s = [silence.span.from_s for silence in story.silences]
    requests_s += [fault.span.to_s for fault in story.faults if fault.is_forgotten]
    taken = [Span(at_s - 6, at_s + 1) for at_s in requests_s]
    downtimes = []
    for downtime in wanted:
        if not any(downtime.overlaps(*span) for span in taken):
            downtimes.append(downtime)
            taken.append(Span(downtime.from_s - 6, downtime.to_s + 6))
    daemon_fault = rng.choice([DaemonFault.RESTART, DaemonFault.KILL] if pauses_s else list(DaemonFault))
    return replace(story, downtimes=tuple(sorted(downtimes)), daemon_fault=daemon_fault)


def _with_operators(rng: Random, story: Story) -> Story:
    """Let somebody be on call, and let the same times be silenced in other ways."""
    silences = [each for silence in story.silences for each in _requested_as(rng, story, silence)]
    on_call = OnCall(after_s=_about(rng, 1, 5, 15), for_s=_about(rng, 20, 1_000, 1_000))
    return replace(story, silences=tuple(silences), on_call=on_call if rng.random() < 0.4 else None)


def _requested_as(rng: Random, story: Story, silence: Silence) -> list[Silence]:
    """Return the silence, a planned one, or those of two operators, the first of whom leaves while the second stays."""
    from_s, to_s = silence.span
    middle_s = round(from_s + to_s) / 2
    first = silence._replace(span=Span(from_s, middle_s + 1), is_cut_short=story.has_daemon(middle_s - 5, middle_s + 2))
    second = silence._replace(span=Span(middle_s - 1, to_s), is_planned=True)
    return rng.choice(([silence], [silence._replace(is_planned=True)], [first, second]))
