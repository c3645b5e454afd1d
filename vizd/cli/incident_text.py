"""Incidents as text: one line with what happened, and the steps, effects and advice below it.

For ``incidents --follow``, ``new_detail_lines`` picks the lines that are new.
"""

import heapq
from collections.abc import Iterator
from operator import itemgetter
from typing import Any

from vizd.cli.action_text import acknowledgement_text
from vizd.cli.text import join_sentences
from vizd.cli.times import DATE
from vizd.client.incidents import Impact, Incident
from vizd.client.timestamps import time_text
from vizd.util.time_units import two_units_text

__all__ = [
    "DETAIL_INDENT",
    "END_UNKNOWN_TEXT",
    "SEVERITY_WIDTH",
    "detail_lines",
    "impact_texts",
    "is_over",
    "is_shell_command",
    "new_detail_lines",
    "title_line",
]

SEVERITY_WIDTH = len("critical ")
"""The width of the severity at the start of the line of an incident or a finding."""
_LABEL_WIDTH = len("12:34:56.789")
"""The label of a detail is the time of a step, or a word such as ``impact``."""
_LABEL_MARGIN = "  "
DETAIL_INDENT = len(_LABEL_MARGIN) + _LABEL_WIDTH + len(_LABEL_MARGIN)
"""Where the text starts in each of ``detail_lines``."""
END_UNKNOWN_TEXT = "end not known: the daemon no longer has it"
"""The last state of a followed incident or finding that has vanished while there was no connection."""
_PROMPT = "$ "
"""Precedes a command in the advice."""


def is_over(incident: Incident) -> bool:
    """Return whether all problems of an incident have ended. It stays open for a while, in case one returns."""
    return all(step["over"] for step in incident["steps"])


def title_line(incident: Incident, now_ms: int) -> str:
    """Return the first line of an incident: its severity, start and title, and in brackets its state and its id."""
    severity = incident["severity"].ljust(SEVERITY_WIDTH)
    text = join_sentences(incident["title"], incident["rest"])
    state = _state_text(incident, now_ms)
    if incident["archived"]:
        state += ", archived"
    return f"{severity}{time_text(incident['from_ms'])}  {text} [{state}, {incident['id']}]"


def _state_text(incident: Incident, now_ms: int) -> str:
    if "end_unknown" in incident:
        return END_UNKNOWN_TEXT
    if incident["part_of"] is not None:
        return f"now a part of {incident['part_of']}"
    # An incident stays open for a while after its problems have ended. Its duration must not seem to grow then.
    if incident["open"] and is_over(incident):
        return "over"
    if incident["to_ms"] is None:
        return f"open for {two_units_text(now_ms - incident['from_ms'])}"
    return f"ended after {two_units_text(incident['to_ms'] - incident['from_ms'])}"


def detail_lines(incident: Incident) -> list[str]:
    """Return one line for each step, action, effect and changed measurement, the impact, and the advice."""
    lines = []
    for label, text in _labelled_details(incident):
        lines.append(f"{_LABEL_MARGIN}{label.ljust(_LABEL_WIDTH)}{_LABEL_MARGIN}{text}")
    return lines


def is_shell_command(line: str) -> bool:
    """Return whether one of ``detail_lines`` is a command that the user can run."""
    return line[DETAIL_INDENT:].startswith(_PROMPT)


def _labelled_details(incident: Incident) -> Iterator[tuple[str, str]]:
    """Yield the label and the text of each detail."""
    first_day = time_text(incident["from_ms"])[DATE]
    for entry in heapq.merge(incident["steps"], incident["actions"], key=itemgetter("at_ms")):
        yield _step_time(entry["at_ms"], first_day), entry["text"]
    if acknowledgement := incident["acknowledgement"]:
        yield "now", acknowledgement_text(acknowledgement)
    for effect in incident["effects"]:
        yield "now", effect["text"]
    for change in incident["changes"]:
        yield "changed", change["text"]
    if incident["impact"]:
        for text in impact_texts(incident["impact"]):
            yield "impact", text
    for advice in incident["advice"]:
        yield "to do", advice["text"]
        if "command" in advice:
            yield "", _PROMPT + advice["command"]
    if incident["omitted"]:
        yield "left out", ", ".join(f"{count:,} {name}" for name, count in incident["omitted"].items())


def _step_time(at_ms: int, day: str) -> str:
    """Return the time of a step, without its date if that is ``day``."""
    time = time_text(at_ms)
    if time.startswith(day):
        return time.removeprefix(f"{day}T").removesuffix("Z")
    return time


def impact_texts(impact: Impact) -> Iterator[str]:
    """Yield the sentences about what users of the database have noticed. They are those of the daemon."""
    # These imports take 0.1 s, and most commands need none.
    from vizd.diagnosis.incidents.incident import Impact as StoredImpact
    from vizd.diagnosis.incidents.tracking.impact import impact_sentences

    # A newer daemon may send more fields.
    known: dict[str, Any] = {name: value for name, value in impact.items() if name in Impact.__annotations__}
    yield from impact_sentences(StoredImpact(**known), two_units_text)
    if impact["may_have_lost_data"]:
        yield "Writes may be lost."


def new_detail_lines(incident: Incident, previous: Incident | None) -> list[str] | None:
    """Return the detail lines that the previous version of an incident did not have.

    The list is empty if only the title has changed. ``None`` means that there is nothing to print.
    """
    title, lines = _compared_lines(incident)
    if previous is None:
        return lines
    previous_title, previous_lines = _compared_lines(previous)
    added_lines = [line for line in lines if line not in previous_lines]
    if not added_lines and title == previous_title:
        return None
    return added_lines


def _compared_lines(incident: Incident) -> tuple[str, list[str]]:
    """Return the title and the detail lines of a version, without what changes only because time passes."""
    # The time without writes grows with each version, so the impact is printed only when the incident has ended.
    if incident["open"]:
        incident = {**incident, "impact": None}
    return title_line(incident, now_ms=incident["from_ms"]), detail_lines(incident)
