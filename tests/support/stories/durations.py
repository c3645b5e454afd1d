"""Finds the durations, dates and counts in messages that the truth excludes, and measures how close the bounds are."""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from tests.support.stories.duties import first_start_s
from tests.support.stories.outcome import Outcome, Told
from tests.support.stories.reading import OUTAGE, names, nodes_in
from tests.support.stories.story import Span, Story

_TIME = r"for (?P<bound>up to |at most )?(?=\d)(?:(?P<minutes>\d+) min ?)?(?:(?P<seconds>\d+) s)?"
_OUTAGE = re.compile(rf"(?:took no writes|may have failed)[^.]* {_TIME}")
_ABSENCE = re.compile(rf"(?:did not answer|sent no data) {_TIME}")
_REPEATS = re.compile(r"happened at least (\d+) times")
_SAMPLING_S = 0.5
"""The truth is recorded in steps of this time."""
_ROUNDING_S = 2
"""A duration is given in whole seconds, and the events that date its start and its end come once a second."""
_NOTICED_S = 5
"""Swim, or the silence of its stream, shows within this time that a node is away."""


class Excess(NamedTuple):
    """By how much a "for up to" exceeds the time in which at least one of its shards took no writes.

    :ivar is_busy: the clients have tried to write throughout its incident.
    """

    seconds: float
    is_busy: bool


def measure_bounds(story: Story, outcome: Outcome) -> Iterator[Excess]:
    """Yield the excess of each bound in a message about the end of an incident."""
    for told in outcome.chat:
        said = _OUTAGE.search(told.text)
        if said is None or not said["bound"] or told.incidents[0]["state"] != "ended":
            continue
        true_s = _covered_s(_own_stops(story, outcome, told))
        from_s, to_s = _span_of(told)
        yield Excess(_said_s(said) - true_s, is_busy=story.has_clients(from_s - _NOTICED_S, to_s))


def describe_excesses(excesses: Collection[Excess]) -> dict[str, str]:
    """Return the number and the percentiles of the excesses with busy clients, and of the others."""
    texts = {}
    for clients, is_busy in (("busy clients", True), ("idle clients", False)):
        seconds = sorted(each.seconds for each in excesses if each.is_busy == is_busy)
        percentiles = [f"p{rank} {seconds[len(seconds) * rank // 100]:g} s" for rank in (50, 90) if seconds]
        texts[clients] = ", ".join([f"{len(seconds)} bounds", *percentiles])
    return texts


def _covered_s(spans: Iterable[Span]) -> float:
    """Return the length of the union of some spans."""
    total_s = end_s = 0.0
    for span in sorted(spans):
        total_s += max(0, span.to_s - max(span.from_s, end_s))
        end_s = max(end_s, span.to_s)
    return total_s


def find_wrong_durations(story: Story, outcome: Outcome) -> Iterator[str]:
    for told in outcome.chat:
        wrong = [*_wrong_repeats(outcome, told), *_wrong_start(story, outcome, told)]
        if told.incidents[0]["state"] == "ended":
            wrong += [*_short_outage(story, outcome, told), *_short_absence(story, told)]
        for why in wrong:
            yield f"at {told.at_s:g} s, {why}"


def _said_s(said: re.Match[str]) -> int:
    return 60 * int(said["minutes"] or 0) + int(said["seconds"] or 0)


def _is_too_short(said: re.Match[str], true_s: float, *, tolerance_s: float) -> bool:
    """:param tolerance_s: for a duration that is no upper bound. From 10 minutes on, that has no seconds either."""
    if said["bound"]:
        return _said_s(said) < true_s - _SAMPLING_S
    unit_s = 60 if _said_s(said) >= 600 else 0
    return _said_s(said) < true_s - tolerance_s - unit_s


def _span_of(told: Told) -> Span:
    incident = told.incidents[0]
    return Span(incident["from_s"], incident.get("to_s", told.at_s))


def _short_outage(story: Story, outcome: Outcome, told: Told) -> Iterator[str]:
    said = _OUTAGE.search(told.text)
    if said is None:
        return
    longest_s = max((span.length_s for span in _own_stops(story, outcome, told)), default=0)
    if _is_too_short(said, longest_s, tolerance_s=_ROUNDING_S):
        yield f"an outage of {longest_s:g} s is said to have lasted {said['bound'] or ''}{_said_s(said)} s"


def _own_stops(story: Story, outcome: Outcome, told: Told) -> list[Span]:
    """Return the stops that the message about the end of an incident has to count, up to the time of that message."""
    stops = [stop.span for stop in outcome.stops if stop.shard in told.incidents[0]["shards"] and not stop.is_planned]
    # An incident can date back to a leave or a lost write, and so span an outage whose own incident has ended.
    own = [span for span in stops if span.overlaps(*_span_of(told)) and not _was_reported(outcome, span, told.at_s)]
    own = [span for span in own if not _was_listed(outcome, span, told.at_s)]
    own = [span for span in own if not _is_left_to_other(outcome, span, told)]
    # One that was over under its silence is never sent.
    own = [span for span in own if not all(map(story.is_silenced, span))]
    return [Span(span.from_s, min(span.to_s, told.at_s)) for span in own]


def _was_reported(outcome: Outcome, stop: Span, before_s: float) -> bool:
    """Return whether an earlier message has ended an incident with this stop, and said how long that was."""
    earlier = (told for told in outcome.chat if stop.to_s <= told.at_s < before_s and _OUTAGE.search(told.text))
    return any(stop.overlaps(*_span_of(told)) for told in earlier if told.incidents[0]["state"] == "ended")


def _was_listed(outcome: Outcome, stop: Span, before_s: float) -> bool:
    """Return whether an incident has paged for this stop, and a message about another one has listed its end."""
    paged_ids = {told.incidents[0]["id"] for told in outcome.chat if stop.has(told.at_s) and names(told, OUTAGE)}
    listed = (each for told in outcome.chat if stop.to_s <= told.at_s <= before_s for each in told.incidents[1:])
    return any(each["state"] == "ended" and each["id"] in paged_ids for each in listed)


def _is_left_to_other(outcome: Outcome, stop: Span, end: Told) -> bool:
    """Return whether only other incidents have paged for this stop, and one of these says later how long it was."""
    own = end.incidents[0]
    paged_ids = {told.incidents[0]["id"] for told in outcome.chat if stop.has(told.at_s) and names(told, OUTAGE)}
    if not paged_ids.isdisjoint({own["id"], *own.get("merged_ids", ())}):
        return False
    later = (told.incidents[0] for told in outcome.chat if told.at_s > end.at_s and _OUTAGE.search(told.text))
    return any(each["state"] == "ended" and paged_ids & {each["id"], *each.get("merged_ids", ())} for each in later)


def _short_absence(story: Story, told: Told) -> Iterator[str]:
    said = _ABSENCE.search(told.title)
    if said is None:
        return
    absences = (span for node in nodes_in(told.title) for span in story.absences_of(node))
    # The title may be about any of them.
    shortest_s = min((span.length_s for span in absences if span.overlaps(*_span_of(told))), default=0)
    if _is_too_short(said, shortest_s, tolerance_s=_NOTICED_S + _ROUNDING_S):
        yield f"the absence is said to have lasted {_said_s(said)} s, and has lasted {shortest_s:g} s"


def _wrong_repeats(outcome: Outcome, told: Told) -> Iterator[str]:
    for said in map(int, _REPEATS.findall(told.text)):
        stops = [stop for stop in outcome.stops if stop.span.overlaps(_span_of(told).from_s - _NOTICED_S, told.at_s)]
        # A short election can connect two outages.
        lasting = [stop.span for stop in stops if stop.span.length_s >= _NOTICED_S]
        outages = {first_start_s(stop.span, lasting, max_pause_s=0) for stop in stops}
        count = max([len(outages), *Counter(stop.shard for stop in stops).values()])
        if said > count:
            yield f"writes are said to have stopped {said} times, and have stopped {count} times"


def _wrong_start(story: Story, outcome: Outcome, told: Told) -> Iterator[str]:
    """A death that Swim has confirmed has a date, also if the daemon did not run then."""
    if " died" not in told.title:
        return
    began_s = _span_of(told).from_s
    confirmed_s = [each.at_s for each in outcome.confirmations if each.at_s < began_s - _ROUNDING_S]
    absences = [span for node in nodes_in(told.title) for span in story.absences_of(node) if span.has(began_s)]
    missed = [span for span in absences if any(map(span.has, confirmed_s))]
    if missed and missed == absences and not story.has_daemon(missed[0].from_s, began_s):
        yield f"the incident is said to have begun at {began_s:g} s, and its node has died at {missed[0].from_s:g} s"
