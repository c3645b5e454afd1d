"""Makes one message from the notices that are due: plain text that is short enough for all services."""

import re
from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import Literal, NamedTuple
from urllib.parse import quote

from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.stake import ENDED, level_of, severity_of
from vizd.diagnosis.verdicts.phrases import inflected

__all__ = ["MAX_MESSAGE_CHARACTERS", "Message", "News", "compose", "shortened_body"]

_Kind = Literal["failure", "warning", "info", "success"]
_KINDS_BY_LEVEL: Mapping[int, _Kind] = {level_of("critical"): "failure", level_of("warning"): "warning"}
_MAX_TITLE_CHARACTERS = 200
"""ntfy accepts no longer title."""
MAX_MESSAGE_CHARACTERS = 950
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
_LINK = re.compile(r"\n\nhttps?://\S+\Z")
"""Matches the last paragraph of a body, if that is the link."""
_LOSS_ALERT_STAYS = "The pager's alert about lost writes stays open. Check the data, and resolve it yourself."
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


class Message(NamedTuple):
    """Plain text for a receiver.

    :ivar kind: the type of notification in Apprise. ``success`` means that all is well again.
    :ivar alert: the key of the alert that it belongs to in a pager.
    :ivar closes_alert: a pager resolves that alert.
    :ivar is_update: it only adds to that alert, and should not page anyone.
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
    if not news:
        news = {notice.id: _default_news(notice) for notice in due}
    first, *others = due
    first_news = news[first.id]

    title = _headline(first, first_news)
    if cluster_name:
        title = f"{cluster_name}: {title}"
    title = _shortened(_plain(title), _MAX_TITLE_CHARACTERS)

    has_ended_loss = any(notice.level == ENDED and notice.may_have_lost_data for notice in due)
    about_alert = _LOSS_ALERT_STAYS if leaves_loss_open and has_ended_loss else ""
    change = _change(first, first_news, is_loss_disproved)
    lines = [line for line in (caveat, change, about_alert, *first.lines, *first.advice) if line]
    lines += _lines_about_others(others, news, still_open)
    link = ""
    if public_url:
        link = f"\n\n{public_url}/?incident={quote(first.incident_id, safe='')}"
    # Only the text is shortened, so that the link works.
    text = _shortened(_plain("\n".join(lines)), MAX_MESSAGE_CHARACTERS - len(title) - len(link))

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


def shortened_body(body: str, limit: int) -> str:
    """Return a body with at most so many characters, from 1 on. Its link stays whole, or is left out."""
    if len(body) <= limit:
        return body
    text = _LINK.sub("", body)
    link = body[len(text) :]
    if 2 * len(link) > limit:
        return _shortened(text, limit)
    return _shortened(text, limit - len(link)) + link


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


def _change(notice: Notice, news: News, is_loss_disproved: bool) -> str:
    """Return how the incident has changed since the last message; an empty string if its headline says that."""
    if news is News.WORSE:
        return "This incident has become worse."
    if news is News.REMINDER:
        return "Reminder: this incident is still open."
    if news is News.BETTER and is_loss_disproved:
        return "No writes are lost after all. The incident is still open."
    if news is News.BETTER and notice.outage.shards:
        return "Fewer shards are affected."
    if news is News.BETTER:
        recovery = "Writes are no longer at risk." if notice.is_only_possible else "Writes are back."
        return f"{recovery} The incident is still open."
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
