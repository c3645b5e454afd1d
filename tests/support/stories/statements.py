"""Finds the statements in messages that the truth excludes."""

import re
from collections.abc import Iterator

from tests.support.stories.lost_pages import ABOUT_LOSS
from tests.support.stories.outcome import Outcome, Told
from tests.support.stories.story import OF_PROCESS, Fault, Kind, Span, Story

_ENDED = OF_PROCESS - {Kind.FREEZE}
_OF_DISK = {Kind.HANGING_DISK, Kind.SLOW_DISK, Kind.SLOW_FLUSHES}
_KINDS_BY_WORDS = {
    r"partition|(can't|could not) reach|cut off from": {Kind.PARTITION},
    r"\bdied\b|restart": _ENDED,
    r"\bleft\b": {Kind.LEAVE},
    r"taken (its|the) number": {Kind.TAKEOVER},
    r"disk|fsync (is|was) slow": _OF_DISK,
    r"fsyncs (have|had) stopped": {Kind.HANGING_DISK, Kind.PARTITION},
    r"flush": {Kind.SLOW_FLUSHES, Kind.STALL},
    r"never ended": {Kind.LOST_WRITE},
}
"""The faults of which one must have happened if a title has these words."""
_DEATHS = re.compile(r"nodes? ([\d, ]+(?:and \d+)?) died", re.IGNORECASE)
_NEW_NAME = re.compile(r"node-(\d+)b")
_STOPPED = re.compile(r"(\d+) shards? takes? no writes")
_DURATION = re.compile(r"(?:took no writes|may have failed)[^.]* for (?:up to |at most )?(?:(\d+) min ?)?(?:(\d+) s)?")
_SILENCE_S = 5
"""The daemon notices after this time that a node sends no data."""
_STALE_S = 10
"""A statement about the present may be so old."""
_ROUNDING_S = 2
"""A duration is given in whole seconds, and the events that date its start and its end come once a second."""


def find_false_statements(story: Story, outcome: Outcome) -> Iterator[str]:
    # The pager gets no other statements than the chat.
    for told in outcome.chat:
        faults = [fault for fault in story.faults if fault.at_s <= told.at_s]
        wrong = [*_wrong_causes(faults, told), *_wrong_nodes(faults, told), *_wrong_impact(outcome, told)]
        if ABOUT_LOSS.search(told.text) and not _may_have_lost(faults, told):
            wrong.append("no write can be lost")
        for why in wrong:
            yield f"at {told.at_s:g} s, {why}"


def _wrong_causes(faults: list[Fault], told: Told) -> Iterator[str]:
    kinds = {fault.kind for fault in faults}
    # Only Swim notices a short freeze, and it is true that the others could not reach that node.
    freezes = (fault for fault in faults if fault.kind is Kind.FREEZE)
    has_short_freeze = any(min(fault.repairs_s.values()) - fault.at_s < _SILENCE_S for fault in freezes)
    title = told.title.replace("could not reach", "") if has_short_freeze else told.title
    for words, needed in _KINDS_BY_WORDS.items():
        found = re.search(words, title, re.IGNORECASE)
        if found and not kinds & needed:
            yield f"the title says {found[0]!r}"


def _wrong_nodes(faults: list[Fault], told: Told) -> Iterator[str]:
    ended = {node for fault in faults if fault.kind in _ENDED for node in fault.nodes}
    said_dead = {int(node) for nodes in _DEATHS.findall(told.title) for node in re.findall(r"\d+", nodes)}
    if said_dead - ended:
        yield f"node {min(said_dead - ended)} has not died"
    # A new process has a name that ends with b.
    before_died, _, _ = told.title.rpartition(" died")
    for node in map(int, _NEW_NAME.findall(before_died)):
        if sum(fault.kind in _ENDED and node in fault.nodes for fault in faults) < 2:
            yield f"the new process of node {node} has not died"
    # A partition affects the nodes of both sides.
    if all(fault.kind is not Kind.PARTITION for fault in faults):
        healthy = told.nodes.difference(*(fault.nodes for fault in faults))
        if healthy:
            yield f"node {min(healthy)} has had no fault"


def _may_have_lost(faults: list[Fault], told: Told) -> bool:
    for fault in faults:
        if fault.kind is Kind.LOST_WRITE:
            return True
        if fault.kind is Kind.SLOW_FLUSHES:
            during = (other for other in faults if other.kind in _ENDED and other.span.overlaps(*fault.span))
            if not told.title.startswith("ENDED") or any(other.nodes & fault.nodes for other in during):
                return True
    return False


def _wrong_impact(outcome: Outcome, told: Told) -> Iterator[str]:
    recent = {stop.shard for stop in outcome.stops if stop.span.overlaps(told.at_s - _STALE_S, told.at_s)}
    for count in _STOPPED.findall(told.text):
        if int(count) > len(recent):
            yield f"{count} shards are said to take no writes, and {len(recent)} take none"

    incident = told.incidents[0]
    stops = [stop.span for stop in outcome.stops if stop.shard in incident["shards"] and not stop.is_planned]
    if "Writes are back" in told.text and any(span.has(told.at_s - _STALE_S) and span.has(told.at_s) for span in stops):
        yield "writes are not back"

    said_s = [60 * int(minutes or 0) + int(seconds or 0) for minutes, seconds in _DURATION.findall(told.text)]
    if said_s and incident["state"] == "ended":
        # An incident can date back to a leave, and so span an outage whose own incident has ended.
        own = [span for span in stops if not _was_reported(outcome, span, before_s=told.at_s)]
        during = [span.length_s for span in own if span.overlaps(incident["from_s"], incident["to_s"])]
        if said_s[0] < max(during, default=0) - _ROUNDING_S:
            yield f"the outage is said to have lasted {said_s[0]} s, and has lasted {max(during):g} s"


def _was_reported(outcome: Outcome, stop: Span, before_s: float) -> bool:
    """Return whether an earlier message has ended an incident with this stop, and said how long that was."""
    earlier = (told for told in outcome.chat if stop.to_s <= told.at_s < before_s and _DURATION.search(told.text))
    ended = (told.incidents[0] for told in earlier if told.incidents[0]["state"] == "ended")
    return any(stop.overlaps(incident["from_s"], incident["to_s"]) for incident in ended)
