"""When a certificate of the daemon expires. The log output, the health, metrics and notifications all read this."""

from dataclasses import dataclass
from datetime import datetime, timedelta

__all__ = ["Expiry"]

_WARNING_TIME = timedelta(days=14)
"""How long before its end a certificate gets a warning."""
_WARNING_SHARE = 0.2
"""A short-lived certificate gets it only when this share of its time is left. Tools renew it when a third is left."""


@dataclass(frozen=True, slots=True)
class Expiry:
    """The validity period of a certificate, seen at the time ``now``. All times are in UTC.

    :ivar option: names its file, such as ``--tls-cert``.
    :ivar nodes_need_it: it is certain that nodes can't connect after its end.
    :ivar authority: the subject of a CA in the chain of that file; ``None``: this is the option's own certificate.
    """

    option: str
    start: datetime
    end: datetime
    now: datetime
    nodes_need_it: bool = True
    authority: str | None = None

    @property
    def name(self) -> str:
        """What sentences call it, without an article."""
        if self.authority is None:
            return f"certificate of {self.option}"
        return f"CA {self.authority!r} in the chain of {self.option}"

    @property
    def remaining(self) -> timedelta:
        """The time until its end; negative after that."""
        return self.end - self.now

    @property
    def warning_time(self) -> timedelta:
        """How long before its end it should have been renewed."""
        return min(_WARNING_TIME, (self.end - self.start) * _WARNING_SHARE)

    @property
    def has_expired(self) -> bool:
        """Whether its end has passed."""
        return self.now >= self.end

    @property
    def blocks_nodes(self) -> bool:
        """Whether nodes can't connect because it has expired."""
        return self.nodes_need_it and self.has_expired

    @property
    def problem(self) -> str | None:
        """A clause if it expires soon, or has expired; otherwise ``None``."""
        if self.remaining > self.warning_time:
            return None
        verb = "expired" if self.has_expired else "expires"
        return f"the {self.name} {verb} at {self.end:%Y-%m-%dT%H:%M:%SZ}: renew it"
