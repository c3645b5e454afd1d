"""Finds the statements in messages that the truth excludes."""

import re
from collections.abc import Iterator

from tests.support.stories.outcome import Outcome, Told
from tests.support.stories.reading import ABOUT_LOSS
from tests.support.stories.story import OF_LOSS, OF_PROCESS, OF_START, OF_TWIN, Fault, Kind, Story

_ENDED = OF_PROCESS - {Kind.FREEZE}
_OF_DISK = {Kind.HANGING_DISK, Kind.FULL_DISK, Kind.SLOW_DISK, Kind.SLOW_FLUSHES}
_KINDS_BY_WORDS = {
    r"partition|(can't|could not) reach|cut off from": {Kind.PARTITION},
    r"\bdied\b|restart": _ENDED,
    r"\bstart h[au]ng": {Kind.HANGING_START},
    r"\bstarts? fail": OF_START,
    r"\bleft\b": {Kind.LEAVE},
    r"taken (its|the) number": {Kind.TAKEOVER, *OF_TWIN},
    r"disk|fsync (is|was) slow": _OF_DISK,
    r"disks? of [^;]* h[au]ng": {Kind.HANGING_DISK},
    r"\bfull\b": {Kind.FULL_DISK},
    r"fsyncs (have|had) stopped": {Kind.HANGING_DISK, Kind.FULL_DISK, Kind.PARTITION},
    r"flush": {Kind.SLOW_FLUSHES, Kind.FAILED_FLUSH, Kind.STALL},
    r"never ended": {Kind.LOST_WRITE},
}
"""The faults of which one must have happened if a title has these words."""
_DEATHS = re.compile(r"nodes? ([\d, ]+(?:and \d+)?) died", re.IGNORECASE)
_NEW_NAME = re.compile(r"node-(\d+)b")
_STOPPED = re.compile(r"(\d+) shards? takes? no writes")
_SILENCE_S = 5
"""The daemon notices after this time that a node sends no data."""
_STALE_S = 10
"""A statement about the present may be so old."""


def find_false_statements(story: Story, outcome: Outcome) -> Iterator[str]:
    # The pager gets no other statements than the chat.
    for told in outcome.chat:
        faults = [fault for fault in story.faults if fault.at_s <= told.at_s]
        wrong = [*_wrong_causes(faults, told), *_wrong_nodes(faults, told), *_wrong_impact(story, outcome, told)]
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
    about_deaths = " ".join(clause for clause in told.title.split(";") if " died" in clause)
    for node in map(int, _NEW_NAME.findall(about_deaths)):
        if sum(fault.kind in _ENDED and node in fault.nodes for fault in faults) < 2:
            yield f"the new process of node {node} has not died"
    # A partition affects the nodes of both sides.
    if all(fault.kind is not Kind.PARTITION for fault in faults):
        healthy = told.nodes.difference(*(fault.nodes for fault in faults))
        if healthy:
            yield f"node {min(healthy)} has had no fault"


def _may_have_lost(faults: list[Fault], told: Told) -> bool:
    for fault in faults:
        if fault.kind in OF_LOSS:
            return True
        if fault.kind is Kind.SLOW_FLUSHES:
            during = (other for other in faults if other.kind in _ENDED and other.span.overlaps(*fault.span))
            if not told.title.startswith("ENDED") or any(other.nodes & fault.nodes for other in during):
                return True
    return False


def _wrong_impact(story: Story, outcome: Outcome, told: Told) -> Iterator[str]:
    recent = {stop.shard for stop in outcome.stops if stop.span.overlaps(told.at_s - _STALE_S, told.at_s)}
    for count in _STOPPED.findall(told.text):
        if int(count) > len(recent):
            yield f"{count} shards are said to take no writes, and {len(recent)} take none"

    lasting = [stop for stop in outcome.stops if stop.span.has(told.at_s - _STALE_S) and stop.span.has(told.at_s)]
    unplanned = [stop for stop in lasting if not stop.is_planned]
    if "Writes are back" in told.text and any(stop.shard in told.incidents[0]["shards"] for stop in unplanned):
        yield "writes are not back"
    if "All shards take writes" in told.text and unplanned and story.has_clients(told.at_s - _STALE_S, told.at_s):
        yield "not all shards take writes"
