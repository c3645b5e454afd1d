"""What a notification says about an incident, and the message for one or several of them."""

import re
from collections.abc import Sequence
from typing import NamedTuple
from urllib.parse import quote

import msgspec

from vizd.incidents.incident import Incident
from vizd.insight.finding import SEVERITIES
from vizd.verdicts.phrases import duration_text, shard_count

__all__ = ["CRITICAL", "ENDED", "Message", "Notice", "compose", "level_of"]

CRITICAL = len(SEVERITIES)
ENDED = CRITICAL + 1
_KINDS = {CRITICAL: "failure", CRITICAL - 1: "warning"}
_MAX_TITLE, _MAX_MESSAGE = 200, 950
"""Characters. ntfy accepts a title of 200, and Teams and PagerDuty a whole message of about 1,000."""
_MAX_LISTED, _MAX_LISTED_TITLE = 5, 80
"""A message about several incidents lists this many others, so that it stays within its size."""
_MARKUP = re.compile(r"[@<>*`~|&\\\[\]]|(?<![^\W_])_|_(?![^\W_])")
"""What begins a mention, a link or a style. An underscore within a word does not."""
_EMOJI = re.compile(r":(?!\d\d:)(?=[\w+-]+:)")


def level_of(severity: str) -> int:
    """Return 1 for the lowest severity, and ``CRITICAL`` for the highest."""
    return CRITICAL - SEVERITIES.index(severity)


class Notice(msgspec.Struct):
    """An incident that has reached the severity for notifications.

    :ivar level: that of its highest severity so far, or ``ENDED``.
    :ivar sent: the highest level that each receiver has got, by its key.
    """

    id: str
    level: int = 0
    title: str = ""
    lines: list[str] = []
    sent: dict[str, int] = {}

    def update(self, incident: Incident) -> None:
        """Take the sentences of a new version."""
        self.level = max(self.level, level_of(incident.severity) if incident.open else ENDED)
        self.title, impact = incident.title, _impact(incident)
        self.lines = [rest] if (rest := incident.rest.replace(impact, "").strip()) else []
        self.lines += [f"Impact: {impact}"]
        if incident.to_ms is not None:
            self.lines.append(f"It lasted {duration_text(incident.to_ms - incident.from_ms)}.")
        for advice in incident.advice[:1]:
            self.lines += [f"What to do: {advice.text}", *filter(None, [advice.command])]

    def end_as_unknown(self) -> None:
        """End it, because the log does not have the incident any more."""
        self.level, self.lines = ENDED, ["The daemon has lost this incident. The problem may still last."]


def _impact(incident: Incident) -> str:
    impact = incident.impact
    if incident.effects and (impact.stopped_ms is not None or not impact.shards):
        return incident.effects[0].text
    if impact.shards:
        duration = duration_text(impact.no_writes_ms)
        return shard_count(f"{{shards}} took no writes for [|up to ]{duration}.", impact.shards)
    return "No shard is known to have stopped taking writes."


class Message(NamedTuple):
    """Plain text for a receiver.

    :ivar kind: the type in Apprise: ``failure``, ``warning``, ``info``, or ``success`` if no incident is open.
    """

    title: str
    body: str
    kind: str


def compose(due: Sequence[Notice], still_open: int, cluster_name: str | None, public_url: str | None) -> Message:
    """Return one message that describes the worst of some incidents, and lists the others.

    :param still_open: the number of open incidents that are not due. The receiver already has them.
    """
    first, *others = sorted(due, key=lambda each: (each.level == ENDED, -each.level))
    title = f"{cluster_name}: {_headline(first)}" if cluster_name else _headline(first)
    lines = list(first.lines)
    if others:
        lines += ["", f"{len(others):,} more:"]
        lines += [_shortened(_headline(each), _MAX_LISTED_TITLE) for each in others[:_MAX_LISTED]]
        lines += ["..."] if len(others) > _MAX_LISTED else []
    if still_open:
        lines += ["", f"{still_open:,} other incident{'s are' if still_open > 1 else ' is'} still open."]
    title = _shortened(_plain(title), _MAX_TITLE)
    link = f"\n\n{public_url}/?incident={quote(first.id, safe='')}" if public_url else ""
    body = _shortened(_plain("\n".join(lines)), _MAX_MESSAGE - len(title) - len(link))
    is_all_over = first.level == ENDED and not still_open
    return Message(title, body + link, "success" if is_all_over else _KINDS.get(first.level, "info"))


def _headline(notice: Notice) -> str:
    return f"{'ENDED' if notice.level == ENDED else SEVERITIES[CRITICAL - notice.level].upper()}: {notice.title}"


def _plain(text: str) -> str:
    """Return a text in which no service finds a mention, markup or an emoji. Apprise escapes only for some of them."""
    return _EMOJI.sub(":\u200b", _MARKUP.sub("-", text))


def _shortened(text: str, limit: int) -> str:
    return text if len(text) <= limit else f"{text[: limit - 1]}…"
