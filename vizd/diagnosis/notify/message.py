"""Makes one message from the notices that are due: plain text that is short enough for all services."""

import re
from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import Any, Literal, NamedTuple

from vizd.diagnosis.notify.audience import EVERYONE, Audience
from vizd.diagnosis.notify.briefing import ENDED, level_of, severity_of
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.routing import link_of, routing_of
from vizd.diagnosis.verdicts.phrases import inflected
from vizd.eventlog.deliveries import Subject
from vizd.messages.notifications import PAGE

__all__ = ["MAX_MESSAGE_CHARACTERS", "Hold", "Message", "News", "compose", "sample_message", "shortened", "subject_of"]

_Kind = Literal["failure", "warning", "info", "success"]
_KINDS_BY_LEVEL: Mapping[int, _Kind] = {level_of("critical"): "failure", level_of("warning"): "warning"}
_MAX_TITLE_CHARACTERS = 200
"""ntfy accepts no longer title."""
MAX_MESSAGE_CHARACTERS = 950
"""For the title and the body together. Teams and PagerDuty accept about 1,000."""
_MAX_LISTED = 5
"""A message about several incidents lists at most so many others, so that it stays within its size."""
_MAX_LISTED_CHARACTERS = 80
"""For the title of each of these."""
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
_LOSS_ALERT_STAYS = "The pager's alert about lost writes stays open. Check the data, and resolve it yourself."
_ZERO_WIDTH_SPACE = "\u200b"


class News(IntEnum):
    """Why a receiver gets a message about an incident, the most important first."""

    NEW = 1
    WORSE = 2
    REMINDER = 3
    BETTER = 4
    END = 5
    ACKNOWLEDGED = 6

    @property
    def is_bad(self) -> bool:
        """Whether it opens an alert."""
        return self in (News.NEW, News.WORSE)


class Message(NamedTuple):
    """Plain text for a receiver.

    :ivar text: the body without the id and the link.
    :ivar kind: the type of notification in Apprise. ``success`` means that all is well again.
    :ivar alert: the key of the alert that it belongs to in a pager.
    :ivar closes_alert: a pager resolves that alert.
    :ivar is_update: it only adds to that alert, and should not page anyone.
    :ivar routing: the facts for a program, from ``routing_of``.
    :ivar audience: the recipients of the receiver's URL that it is for.
    :ivar incident_id: of the incident that it describes; ``None`` if the body names none.
    :ivar link: to that incident; or ``None``.
    :ivar subjects: what it says about each of its incidents, for the history.
    :ivar remark: the ``reason`` in the history if it is sent.
    :ivar is_copy: other recipients of its receiver have got it already.
    """

    title: str
    text: str
    kind: _Kind
    alert: str = ""
    closes_alert: bool = False
    is_update: bool = False
    routing: Mapping[str, Any] | None = None
    audience: Audience = EVERYONE
    incident_id: str | None = None
    link: str | None = None
    subjects: tuple[Subject, ...] = ()
    remark: str | None = None
    is_copy: bool = False

    @property
    def body(self) -> str:
        """All that follows the title."""
        return self.text + _footer(self.incident_id, self.link)


class Hold(NamedTuple):
    """A message that is due, and waits for a silence or a quota."""

    subject: Subject
    reason: str


def subject_of(notice: Notice, news: News, settings: Settings) -> Subject:
    """Return what a message says about an incident."""
    if news.is_bad:
        kind = PAGE
    elif news is News.END and notice.is_lost:
        kind = "unknown"
    else:
        kind = news.name.lower()
    incident_id = notice.incident_id if settings.names_ids else None
    return Subject(incident_id, _title(notice, news, settings.cluster_name), kind)


def compose(
    due: Sequence[Notice],
    settings: Settings,
    *,
    still_open: int = 0,
    news: Mapping[str, News] | None = None,
    caveat: str = "",
    is_loss_disproved: bool = False,
    leaves_loss_open: bool = False,
) -> Message:
    """Return one message that describes the first of some incidents, and lists the others.

    :param still_open: the number of open incidents that are not due.
    :param news: by the id of a notice. By default, an incident is new or has ended.
    :param caveat: the first line, if the knowledge of the daemon is old.
    :param is_loss_disproved: the receiver was told that the first incident may have lost data, and it has not.
    :param leaves_loss_open: an alert about lost data stays open after the end of its incident.
    """
    news = news or {notice.id: News.END if notice.level == ENDED else News.NEW for notice in due}
    first, *others = due
    first_news = news[first.id]

    subjects = tuple(subject_of(notice, news[notice.id], settings) for notice in due)
    title, incident_id = subjects[0].title, subjects[0].incident
    about_alert = _LOSS_ALERT_STAYS if leaves_loss_open and first.has_ended_with_loss else ""
    change = _change(first, first_news, is_loss_disproved)
    text_lines = " ".join(first.lines)
    further = [f"Also: {sentence}" for sentence in first.further_faults if sentence not in text_lines]
    lines = [line for line in (caveat, change, about_alert, *first.lines, *further, *first.advice) if line]
    lines += _lines_about_others(others, news, still_open, settings, leaves_loss_open=leaves_loss_open)
    link = link_of(first, settings.public_url)
    footer = _footer(incident_id, link)
    # Only the text is shortened, so that the id and the link work.
    text = _shortened(_plain("\n".join(lines)), MAX_MESSAGE_CHARACTERS - len(title) - len(footer))

    kind: _Kind
    if all(notice.has_recovered for notice in due) and not still_open and not caveat:
        kind = "success"
    elif first_news in (News.BETTER, News.ACKNOWLEDGED):
        kind = "info"
    else:
        kind = _KINDS_BY_LEVEL.get(first.level, "info")
    return Message(
        title=title,
        text=text,
        kind=kind,
        alert=first.alert_key(settings.cluster_name),
        closes_alert=first.level == ENDED and not first.is_lost,
        is_update=first_news in (News.BETTER, News.END, News.ACKNOWLEDGED),
        routing=routing_of(due, settings.cluster_name, settings.public_url),
        incident_id=incident_id,
        link=link,
        subjects=subjects,
    )


def sample_message(title: str, body: str, alert: str, *, now_ms: int) -> Message:
    """Return a message that is sent like one about a critical incident with the id ``test``."""
    # A webhook that refuses unknown fields has to fail now, and not in an outage.
    notice = Notice("test", severity="critical", from_ms=now_ms)
    routing = routing_of([notice], cluster_name=None, public_url=None)
    return Message(title, body, kind="failure", alert=alert, routing=routing)


def shortened(message: Message, room: int, *, counts_title: bool) -> Message:
    """Return a message whose body has at most so many characters, but at least one.

    The link stays if it needs at most half of the room. Otherwise the id stays, if need be in the place of a part of
    the title.

    :param counts_title: the title needs a part of the room.
    """
    title = message.title
    limit = room - len(title) if counts_title else room
    if len(message.body) <= limit:
        return message
    incident_id, link = message.incident_id, message.link
    if 2 * len(_footer(incident_id, link)) > limit:
        if link and 2 * len(_footer(None, link)) <= limit:
            # The link contains the id.
            incident_id = None
        else:
            link = None
            if 2 * len(_footer(incident_id, None)) > room:
                incident_id = None
    footer = _footer(incident_id, link)
    if counts_title and footer and limit <= len(footer):
        limit = len(footer) + 1
        title = _shortened(title, room - limit)
    text = _shortened(message.text, max(1, limit - len(footer)))
    return message._replace(title=title, text=text, incident_id=incident_id, link=link)


def _footer(incident_id: str | None, link: str | None) -> str:
    """Return the last paragraphs of a body."""
    id_paragraph = f"\n\nIncident: {incident_id}" if incident_id else ""
    link_paragraph = f"\n\n{link}" if link else ""
    return id_paragraph + link_paragraph


def _title(notice: Notice, news: News, cluster_name: str | None) -> str:
    title = _headline(notice, news)
    if cluster_name:
        title = f"{cluster_name}: {title}"
    return _shortened(_plain(title), _MAX_TITLE_CHARACTERS)


def _headline(notice: Notice, news: News) -> str:
    if news is News.END:
        label = "UNKNOWN" if notice.is_lost else "ENDED"
    elif news in (News.BETTER, News.ACKNOWLEDGED):
        label = news.name
    else:
        label = severity_of(notice.level).upper()
    return f"{label}: {notice.title}"


def _change(notice: Notice, news: News, is_loss_disproved: bool) -> str:
    """Return how the incident has changed since the last message; an empty string if its headline says that."""
    if news is News.ACKNOWLEDGED and notice.acknowledgement is not None:
        note = notice.acknowledgement.note
        return f"{notice.acknowledgement.by} is on it" + (f": {note}" if note else ".")
    if news is News.WORSE:
        return "This incident has become worse."
    if news is News.REMINDER:
        return "Reminder: this incident is still open."
    if news is News.BETTER and is_loss_disproved:
        return "No writes are lost after all. The incident is still open."
    if news is News.BETTER and notice.briefing.shards:
        return "Fewer shards are affected."
    if news is News.BETTER:
        recovery = "Writes are no longer at risk." if notice.is_only_possible else "Writes are back."
        return f"{recovery} The incident is still open."
    return ""


def _lines_about_others(
    others: Sequence[Notice], news: Mapping[str, News], still_open: int, settings: Settings, *, leaves_loss_open: bool
) -> list[str]:
    """Return a paragraph that lists the further incidents that are due, and one that counts those that are not."""
    lines = []
    if others:
        lines += ["", f"{len(others):,} more:"]
        for notice in others[:_MAX_LISTED]:
            headline = _shortened(_headline(notice, news[notice.id]), _MAX_LISTED_CHARACTERS)
            lines.append(f"{headline} ({notice.incident_id})" if settings.names_ids else headline)
            lines += notice.further_faults
        if len(others) > _MAX_LISTED:
            lines.append("...")
        if leaves_loss_open and any(notice.has_ended_with_loss for notice in others):
            lines.append(_LOSS_ALERT_STAYS)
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
