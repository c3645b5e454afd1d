"""Draws a short story in which two or three nodes fail within seconds, so that one fault hides another."""

from collections.abc import Iterator
from random import Random

from tests.support.stories.story import DaemonFault, Fault, Kind, Span, Story

_KINDS = (Kind.CRASH, Kind.FREEZE, Kind.HANGING_DISK, Kind.FULL_DISK, Kind.STALL, Kind.STALL, Kind.LEAVE)
_OF_STORAGE = (Kind.HANGING_DISK, Kind.FULL_DISK, Kind.STALL)


def draw_dense_story(seed: int) -> Story:
    rng = Random(seed)
    nodes = rng.choice([3, 3, 3, 4])
    faults = sorted(_draw_faults(rng, nodes), key=lambda fault: fault.at_s)
    paused_s = _seconds(rng, 10, 45)
    idle_s = _seconds(rng, 8, 40)
    return Story(
        seed,
        nodes,
        tuple(faults),
        downtimes=(Span(paused_s, paused_s + _seconds(rng, 2, 25)),) if rng.random() < 0.5 else (),
        idle=(Span(idle_s, idle_s + _seconds(rng, 10, 40)),) if rng.random() < 0.25 else (),
        has_swim=rng.random() < 0.75,
        daemon_fault=rng.choice(list(DaemonFault)),
    )


def _draw_faults(rng: Random, nodes: int) -> Iterator[Fault]:
    at_s = _seconds(rng, 14, 16)
    # The simulator has one partition at a time.
    kinds = [*_KINDS, Kind.PARTITION]
    for node in rng.sample(range(1, nodes + 1), rng.choice([2, 2, 3])):
        kind = rng.choice(kinds)
        if kind is Kind.PARTITION:
            kinds.remove(kind)
        repair_s = at_s + _seconds(rng, 12, 35)
        yield Fault(kind, at_s, {node: repair_s}, amount=rng.choice([0, 1]) if kind is Kind.STALL else 0)
        if kind in _OF_STORAGE and rng.random() < 0.25:
            ended_s = at_s + _seconds(rng, 1, 6)
            yield Fault(rng.choice([Kind.CRASH, Kind.FREEZE]), ended_s, {node: ended_s + _seconds(rng, 8, 25)})
        at_s += _seconds(rng, 0, 8)


def _seconds(rng: Random, least: int, most: int) -> float:
    """Return a multiple of half a second."""
    return rng.randint(2 * least, 2 * most) / 2
