"""What notifications say about an incident, and the message for one or several of them.

A ``Notice`` is the notifier's own copy of an incident: its sentences, its stake, and what each receiver knows of it. It
is stored, so it outlasts the incident in the log. ``compose`` makes a ``Message`` from the notices that are due.
"""

import hashlib
import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from enum import IntEnum
from typing import Literal, NamedTuple
from urllib.parse import quote

import msgspec

from vizd.incidents.impact import impact_sentences
from vizd.incidents.incident import Incident
from vizd.notify.stake import CRITICAL, ENDED, LONG_RECOVERY_S, NOTHING, Outage, Stake, level_of, severity_of
from vizd.verdicts.phrases import duration_text, inflected

__all__ = ["Knowledge", "Message", "News", "Notice", "compose"]

_Kind = Literal["failure", "warning", "info", "success"]
_KINDS_BY_LEVEL: Mapping[int, _Kind] = {level_of("critical"): "failure", level_of("warning"): "warning"}
_MAX_TITLE_CHARACTERS = 200
"""ntfy accepts no longer title."""
_MAX_MESSAGE_CHARACTERS = 950
"""For the title and the body together. Teams and PagerDuty accept about 1,000."""
_MAX_LISTED = 5
"""A message about several incidents lists at most so many others, so that it stays within its size."""
_MAX_LISTED_CHARACTERS = 80
"""For the line about each of these."""
_MARKUP = re.compile(
    r"""
      [@<>*`~|\\\[\]]   # the start of a mention, a link or a style
    | &(?=\#?\w+;)      # the start of an HTML entity
    | (?<![^\W_])_      # an underscore before a word
    | _(?![^\W_])       # or after one, but not within it
    """,
    re.VERBOSE,
)
_EMOJI = re.compile(r":(?!\d\d:)(?=[\w+-]+:)")
"""Matches the first colon of ``:name:``, but not that of a time such as 14:31:58."""
_ZERO_WIDTH_SPACE = "\u200b"


class News(IntEnum):
    """Why a receiver gets a message about an incident, the most important first."""

    NEW = 1
    WORSE = 2
    REMINDER = 3
    BETTER = 4
    END = 5

    @property
    def is_bad(self) -> bool:
        """Whether it opens an alert."""
        return self in (News.NEW, News.WORSE)


class Knowledge(msgspec.Struct):
    """What one receiver knows about one incident.

    :ivar confirmed: the stake in the last message that it has accepted, at ``confirmed_s``.
    :ivar attempted: the stake in the last message that was sent to it. It may have arrived without an answer.
    :ivar alerts: the keys of the alerts that may be open for the incident, the oldest first.
    :ivar is_muted: a silence holds back its messages.
    :ivar is_sending: the message with ``attempted`` is on its way.
    """

    confirmed: Stake = NOTHING
    confirmed_s: float = 0
    attempted: Stake = NOTHING
    alerts: list[str] = []
    is_muted: bool = False
    is_sending: bool = False

    def merge(self, other: "Knowledge") -> None:
        """Add what the receiver knows about an incident that has become a part of this one."""
        self.confirmed = self.confirmed.merged_with(other.confirmed)
        self.confirmed_s = max(self.confirmed_s, other.confirmed_s)
        self.attempted = self.attempted.merged_with(other.attempted)
        self.alerts = list(dict.fromkeys([*other.alerts, *self.alerts]))
        self.is_sending |= other.is_sending


class Notice(msgspec.Struct):
    """An incident that has reached the severity for notifications.

    :ivar level: its highest severity so far, as a result of ``level_of``; or ``ENDED``.
    :ivar lines: the body of a message about it.
    :ivar outage: its shards without writes, with the number that receivers are told.
    :ivar is_ending: its problems are over.
    :ivar is_lost: it has ended because the log does not have it any more.
    :ivar has_timed_out: it has ended because a node was away for too long, and not by a recovery.
    :ivar ended_s: when the notifier learnt of its end.
    :ivar knowledge: that of each receiver, by its key.
    """

    id: str
    level: int = 0
    title: str = ""
    lines: list[str] = []
    from_ms: int = 0
    nodes: tuple[int, ...] = ()
    outage: Outage = msgspec.field(default_factory=Outage)
    may_have_lost_data: bool = False
    is_ending: bool = False
    is_lost: bool = False
    has_timed_out: bool = False
    ended_s: float = 0
    knowledge: dict[str, Knowledge] = {}

    @property
    def stake(self) -> Stake:
        """What each receiver should know."""
        shards = 0 if self.level == ENDED else self.outage.shards
        return Stake(self.level, shards, self.outage.stops, self.may_have_lost_data)

    @property
    def has_recovered(self) -> bool:
        """Whether it has ended because its problems are known to be over."""
        return self.level == ENDED and not self.is_lost and not self.has_timed_out

    def known_by(self, receiver_key: str) -> Knowledge:
        """Return what a receiver knows, as an object that the caller may change. The first call creates it."""
        if receiver_key not in self.knowledge:
            self.knowledge[receiver_key] = Knowledge()
        return self.knowledge[receiver_key]

    def alert_key(self, cluster_name: str | None) -> str:
        """Return the key of an alert for the present stake. Each daemon makes the same one."""
        # ``ENDED`` is no severity, and has no key of its own. It gets that of the highest severity.
        level = min(self.level, CRITICAL)
        identity = [cluster_name, self.id, self.from_ms, level, self.outage.stops, self.may_have_lost_data]
        digest = hashlib.sha256(msgspec.json.encode(identity)).hexdigest()
        return f"norikv-vizd-{digest[:20]}"

    def update(self, incident: Incident, now_s: float) -> None:
        """Process a new version of the incident."""
        impact = incident.impact
        if incident.open:
            self.level = max(self.level, level_of(incident.severity))
        else:
            self.level = ENDED
            self.ended_s = now_s
            self.has_timed_out = incident.headline.has_timed_out
        self.from_ms = incident.from_ms
        self.nodes = incident.nodes
        self.may_have_lost_data |= impact.may_have_lost_data
        self.is_ending = not incident.open or incident.headline.ended_ms is not None
        # Shards that are at risk make an incident critical only after a wait, and a planned stop never does.
        is_critical = incident.open and incident.severity == "critical"
        shards = 0
        if is_critical:
            shards = impact.stopped_now + impact.at_risk_now
        self.outage.observe(shards, now_s)
        # The text has to agree with the stake, which is lowered only after a wait.
        waits_for_lower_stake = incident.open and self.outage.has_halved
        if not waits_for_lower_stake:
            self.describe(incident)

    def describe(self, incident: Incident) -> None:
        """Take the sentences of a version of the incident."""
        self.title = incident.title
        self.lines = _impact_lines(incident)
        if incident.open and self.outage.shards and self.outage.keeps_stopping:
            self.lines.append(
                f"Writes keep stopping. They count as back when they have worked for {LONG_RECOVERY_S} s."
            )
        self.lines.append(_time_line(incident))
        if incident.advice:
            advice = incident.advice[0]
            self.lines.append(f"What to do: {advice.text}")
            if advice.command:
                self.lines.append(advice.command)

    def end_as_lost(self, now_s: float) -> None:
        """End it, because the log does not have the incident any more."""
        self.level = ENDED
        self.ended_s = now_s
        self.is_ending = True
        self.is_lost = True
        self.lines = ["The daemon has lost this incident. The problem may still last."]

    def reopen(self) -> None:
        """Undo ``end_as_lost``. For a receiver that was sent the end, the next ``update`` makes it a new incident."""
        self.level = NOTHING.level
        self.is_lost = False
        for knowledge in self.knowledge.values():
            if knowledge.attempted.level == ENDED:
                knowledge.confirmed = NOTHING
                knowledge.attempted = NOTHING

    def include(self, part: "Notice") -> None:
        """Add the stake of an incident that has become a part of this one, and what the receivers know about it."""
        stake = self.stake.merged_with(part.stake)
        # The times and the series of stops continue from the larger outage.
        if part.outage.shards > self.outage.shards:
            self.outage = part.outage
        self.outage.shards = stake.shards
        self.outage.stops = stake.stops
        self.level = stake.level
        self.may_have_lost_data = stake.may_have_lost_data
        for receiver_key, knowledge in part.knowledge.items():
            self.known_by(receiver_key).merge(knowledge)


def _impact_lines(incident: Incident) -> list[str]:
    """Return a line with the sentences after the title, and one with the impact. No sentence is in both."""
    impact = _impact_sentences(incident)
    rest = incident.rest
    for sentence in impact:
        rest = rest.replace(sentence, "").strip()
    lines = []
    if rest:
        lines.append(rest)
    if impact:
        lines.append(f"Impact: {' '.join(impact)}")
    return lines


def _time_line(incident: Incident) -> str:
    start = datetime.fromtimestamp(incident.from_ms // 1_000, UTC)
    line = f"It began at {start:%H:%M:%S} UTC on {start:%Y-%m-%d}."
    if incident.to_ms is not None:
        line += f" It lasted {duration_text(incident.to_ms - incident.from_ms)}."
    return line


def _impact_sentences(incident: Incident) -> list[str]:
    """Return the sentences about what users notice now, or else about what they have noticed."""
    impact = incident.impact
    is_stopped = impact.stopped_now > 0 or impact.at_risk_now > 0
    had_outage = impact.shards > 0 or impact.unknown_shards > 0
    if incident.effects and (is_stopped or not had_outage):
        return [incident.effects[0].text]
    return impact_sentences(impact)


class Message(NamedTuple):
    """Plain text for a receiver.

    :ivar kind: the type of notification in Apprise. ``success`` means that all is well again.
    :ivar alert: the key of the alert that it belongs to in a pager.
    :ivar closes_alert: a pager resolves that alert.
    :ivar is_update: it only adds to that alert, and should wake nobody.
    """

    title: str
    body: str
    kind: _Kind
    alert: str = ""
    closes_alert: bool = False
    is_update: bool = False


def compose(
    due: Sequence[Notice],
    *,
    still_open: int,
    cluster_name: str | None,
    public_url: str | None,
    news: Mapping[str, News] | None = None,
    caveat: str = "",
) -> Message:
    """Return one message that describes the first of some incidents, and lists the others.

    :param still_open: the number of open incidents that are not due.
    :param news: by the id of a notice. By default, an incident is new or has ended.
    :param caveat: the first line, if the knowledge of the daemon is old.
    """
    if not news:
        news = {notice.id: _default_news(notice) for notice in due}
    first, *others = due
    first_news = news[first.id]

    title = _headline(first, first_news)
    if cluster_name:
        title = f"{cluster_name}: {title}"
    title = _shortened(_plain(title), _MAX_TITLE_CHARACTERS)

    lines = [line for line in (caveat, _change(first, first_news), *first.lines) if line]
    lines += _lines_about_others(others, news, still_open)
    link = ""
    if public_url:
        link = f"\n\n{public_url}/?incident={quote(first.id, safe='')}"
    # Only the text is shortened, so that the link works.
    text = _shortened(_plain("\n".join(lines)), _MAX_MESSAGE_CHARACTERS - len(title) - len(link))

    kind: _Kind
    if all(notice.has_recovered for notice in due) and not still_open and not caveat:
        kind = "success"
    elif first_news is News.BETTER:
        kind = "info"
    else:
        kind = _KINDS_BY_LEVEL.get(first.level, "info")
    return Message(
        title=title,
        body=text + link,
        kind=kind,
        alert=first.alert_key(cluster_name),
        closes_alert=first.level == ENDED and not first.is_lost,
        is_update=first_news in (News.BETTER, News.END),
    )


def _default_news(notice: Notice) -> News:
    return News.END if notice.level == ENDED else News.NEW


def _headline(notice: Notice, news: News) -> str:
    if news is News.END:
        label = "UNKNOWN" if notice.is_lost else "ENDED"
    elif news is News.BETTER:
        label = "BETTER"
    else:
        label = severity_of(notice.level).upper()
    return f"{label}: {notice.title}"


def _change(notice: Notice, news: News) -> str:
    """Return how the incident has changed since the last message; an empty string if its headline says that."""
    if news is News.WORSE:
        return "This incident has become worse."
    if news is News.REMINDER:
        return "Reminder: this incident is still open."
    if news is News.BETTER and notice.outage.shards:
        return "Fewer shards are affected."
    if news is News.BETTER:
        return "Writes are back. The incident is still open."
    return ""


def _lines_about_others(others: Sequence[Notice], news: Mapping[str, News], still_open: int) -> list[str]:
    """Return a paragraph that lists the further incidents that are due, and one that counts those that are not."""
    lines = []
    if others:
        lines += ["", f"{len(others):,} more:"]
        for notice in others[:_MAX_LISTED]:
            lines.append(_shortened(_headline(notice, news[notice.id]), _MAX_LISTED_CHARACTERS))
        if len(others) > _MAX_LISTED:
            lines.append("...")
    if still_open:
        lines += ["", inflected(f"{still_open:,} other [incident is|incidents are] still open.", still_open)]
    return lines


def _plain(text: str) -> str:
    """Return a text in which no service finds a mention, markup or an emoji. Apprise escapes only for some of them."""
    without_markup = _MARKUP.sub("-", text)
    return _EMOJI.sub(f":{_ZERO_WIDTH_SPACE}", without_markup)


def _shortened(text: str, limit: int) -> str:
    if len(text) <= limit:
        return text
    return f"{text[: limit - 1]}…"
