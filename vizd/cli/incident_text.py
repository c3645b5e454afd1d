"""Incidents as text: one line with what happened, and the steps and effects below it."""

from collections.abc import Iterator, Mapping
from typing import Any

from vizd.cli.text import join_sentences
from vizd.cli.times import duration_text
from vizd.client.incidents import Impact, Incident
from vizd.client.timestamps import time_text

__all__ = [
    "DETAIL_INDENT",
    "detail_lines",
    "impact_texts",
    "silence_text",
    "title_line",
    "FollowedIncidents",
]


_LABEL_WIDTH = len("12:34:56.789")
DETAIL_INDENT = _LABEL_WIDTH + 4
"""Where the text begins in each of ``detail_lines``."""


def title_line(incident: Incident, now_ms: int) -> str:
    """Return severity, time, title, how long the incident lasts or lasted, and its id."""
    if incident["part_of"] is not None:
        state = f"now a part of {incident['part_of']}"
    elif incident["open"] and all(each["over"] for each in incident["steps"]):
        state = "over"  # It continues if a problem returns soon.
    elif incident["to_ms"] is None:
        state = f"open for {duration_text(now_ms - incident['from_ms'])}"
    else:
        state = f"ended after {duration_text(incident['to_ms'] - incident['from_ms'])}"
    state += ", archived" if incident.get("archived") else ""
    text = join_sentences(incident["title"], incident["rest"])
    return f"{incident['severity']:<9}{time_text(incident['from_ms'])}  {text} [{state}, {incident['id']}]"


def detail_lines(incident: Incident) -> list[str]:
    """Return one line for each step, effect and changed measurement, the impact, and the advice."""
    day = time_text(incident["from_ms"])[:10]
    lines = [(_step_time(each["at_ms"], day), each["text"]) for each in incident["steps"]]
    lines += [("now", each["text"]) for each in incident["effects"]]
    lines += [("changed", each["text"]) for each in incident["changes"]]
    if incident["impact"]:
        lines += [("impact", text) for text in impact_texts(incident["impact"])]
    for advice in incident.get("advice", ()):  # Older daemons have none.
        lines.append(("to do", advice["text"]))
        lines += [("", f"$ {advice['command']}")] if "command" in advice else []
    if incident["omitted"]:
        lines.append(("left out", ", ".join(f"{count:,} {name}" for name, count in incident["omitted"].items())))
    return [f"  {label:<{_LABEL_WIDTH}}  {text}" for label, text in lines]


def impact_texts(impact: Impact) -> Iterator[str]:
    """Yield the sentences about what users have noticed."""
    if count := impact["shards"]:
        shards = "1 shard took no writes for" if count == 1 else f"{count:,} shards took no writes for up to"
        yield f"{shards} {duration_text(impact['no_writes_ms'])}."
    at_risk_duration = duration_text(impact.get("unknown_ms", 0))
    count = impact.get("unknown_shards", 0)
    if count and impact.get("has_failed_writes"):
        shards = "1 shard may have failed for" if count == 1 else f"{count:,} shards may have failed for up to"
        yield f"Writes to {shards} {at_risk_duration}."
    elif count:
        shards = "1 shard probably took" if count == 1 else f"{count:,} shards probably took"
        yield f"{shards} no writes for {'' if count == 1 else 'up to '}{at_risk_duration}."
    elif impact.get("unknown_ms"):
        yield f"Writes were also at risk for {at_risk_duration}."
    if impact["may_have_lost_data"]:
        yield "Writes may be lost."


def silence_text(silence: Mapping[str, Any]) -> str:
    """Return a sentence about a silence, which has the fields of those in a summary."""
    subject = f"Notifications about {silence['about']}" if silence["about"] else "All notifications"
    until = time_text(silence["until_ms"])[:19] + "Z"
    reason = f" ({silence['reason']})" if silence["reason"] else ""
    return f"{subject} are silenced until {until}{reason}."


def _step_time(at_ms: int, day: str) -> str:
    """Return the time without the date, if the date is ``day``."""
    moment = time_text(at_ms)
    return moment[11:-1] if moment.startswith(day) else moment


class FollowedIncidents:
    """The incidents that are followed, so that each of their lines is printed only once.

    :cvar MAX_FOLLOWED: beyond this number, the one that has not changed for the longest time is removed. Its next
        version is then printed as a whole. A daemon has fewer open incidents.
    """

    MAX_FOLLOWED = 1_000

    def __init__(self) -> None:
        self._printed: dict[str, tuple[str, list[str]]] = {}
        """The title and the lines of the last version of each open incident, by id."""

    def new_lines(self, incident: Incident) -> list[str] | None:
        """Return the detail lines that the last version did not have. ``None``: nothing has changed for the reader."""
        # The time without writes grows with each version, so the impact is printed at the end.
        lines = detail_lines({**incident, "impact": None} if incident["open"] else incident)
        title = title_line(incident, incident["from_ms"])  # Without the time that has passed.
        title_before, lines_before = self._printed.pop(incident["id"], ("", []))
        if incident["open"]:
            self._printed[incident["id"]] = title, lines
            if len(self._printed) > self.MAX_FOLLOWED:
                del self._printed[next(iter(self._printed))]
        new = [line for line in lines if line not in lines_before]
        return new if new or title != title_before else None

    @property
    def open_ids(self) -> set[str]:
        """The ids of the followed incidents."""
        return set(self._printed)
