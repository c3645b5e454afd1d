"""The alerts that a pager would have open, kept for Prometheus to scrape.

An alerting rule on gauges can't tell a new fault from further evidence of a known one. So a schedule treats Prometheus
as a pager. Each message that would ring becomes a ``Page``, which is one series, and the request that would close its
alert ends it.

There is no clock and no I/O here. Times are milliseconds since the Unix epoch.
"""

from collections.abc import Collection

import msgspec

from vizd.diagnosis.notify.message import Message

__all__ = ["LEFT_OPEN_MS", "MAX_PAGES", "MIN_LIFE_MS", "Page", "Pages"]

MIN_LIFE_MS = 65_000
"""A page lasts at least this long, so that it is in a scrape even with the default interval of a minute."""
LEFT_OPEN_MS = 3_600_000
"""A pager keeps the alert about lost writes, or about a lost incident, until a person resolves it. Nobody can resolve a
series, so it lasts this long: enough for a person to see it, and less than Alertmanager's 4 hours until a reminder."""
MAX_PAGES = 100
"""Each has about 1 KiB in each scrape. The quota of a receiver needs an hour for so many, and the oldest then end."""


class Page(msgspec.Struct):
    """One message that rings. Its text never changes, so it is one series. The names of the fields are stored.

    :ivar incident: the id that its incident had then. It stays after a merge, because another label would ring again.
    :ivar cluster: empty without a name.
    :ivar link: empty if the address of the built-in page is not known.
    :ivar until_ms: when it ends; ``None`` while its alert is open.
    """

    incident: str
    severity: str
    cluster: str
    title: str
    description: str
    cause: str
    nodes: tuple[int, ...]
    link: str
    at_ms: int
    until_ms: int | None = None

    @classmethod
    def of(cls, message: Message, *, cluster_name: str | None, cause: str, now_ms: int) -> Page:
        """Return the page for a message about an incident, whose title does not begin with the cluster's name."""
        routing = message.routing or {}
        _severity, _, title = message.title.partition(": ")
        return cls(
            incident=routing["id"],
            severity=routing["severity"],
            cluster=cluster_name or "",
            title=title,
            description=message.text,
            cause=cause,
            nodes=routing["nodes"],
            link=message.link or "",
            at_ms=now_ms,
        )


class Pages(msgspec.Struct):
    """The pages of one log.

    :ivar by_alert: by the key of their alert, the oldest first.
    """

    by_alert: dict[str, Page] = {}

    def current(self, now_ms: int) -> dict[str, Page]:
        """Return those that have not ended."""
        return {key: page for key, page in self.by_alert.items() if page.until_ms is None or now_ms < page.until_ms}

    def open(self, alert: str, page: Page) -> None:
        """Add a page. One that is repeated, as after a crash, keeps its first text."""
        self.by_alert.setdefault(alert, page).until_ms = None
        if len(self.by_alert) > MAX_PAGES:
            oldest = next(iter(self.by_alert))
            ended = (key for key, each in self.by_alert.items() if each.until_ms is not None)
            del self.by_alert[next(ended, oldest)]

    def close(self, alert: str, now_ms: int) -> None:
        """End a page, as soon as it is old enough."""
        page = self.by_alert.get(alert)
        if page is not None:
            # The clock may have gone back since the page.
            page.until_ms = min(page.at_ms, now_ms) + MIN_LIFE_MS

    def expire(self, followed_alerts: Collection[str], now_ms: int) -> None:
        """Drop the pages that have ended, and give an end to those that the schedule will never close."""
        self.by_alert = self.current(now_ms)
        for alert, page in self.by_alert.items():
            if page.until_ms is None and alert not in followed_alerts:
                page.until_ms = now_ms + LEFT_OPEN_MS
