"""The object that a ``json://`` webhook gets beside the text, so that a program can route a message."""

from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

from vizd.diagnosis.notify.briefing import ENDED
from vizd.diagnosis.notify.notice import Notice

__all__ = ["link_of", "routing_of"]


def link_of(notice: Notice, public_url: str | None) -> str | None:
    """Return the address of the incident on the page; ``None`` if that of the page is not known."""
    if not public_url:
        return None
    return f"{public_url}/?incident={quote(notice.incident_id, safe='')}"


def routing_of(notices: Sequence[Notice], cluster_name: str | None, public_url: str | None) -> dict[str, Any]:
    """Return the object for a message that describes the first of some incidents, and lists the others.

    It has no time of sending, because a retry is recognised by being equal to the earlier message.
    """
    first, *others = (_fields_of(notice, public_url) for notice in notices)
    return {**first, "cluster": cluster_name, "others": others}


def _fields_of(notice: Notice, public_url: str | None) -> dict[str, Any]:
    if notice.is_lost:
        state = "unknown"
    else:
        state = "ended" if notice.level == ENDED else "open"
    return {
        "id": notice.incident_id,
        "merged_ids": notice.merged_ids,
        "state": state,
        "severity": notice.severity,
        "nodes": notice.nodes,
        "shards": notice.shards,
        "from_ms": notice.from_ms,
        "to_ms": notice.to_ms,
        "link": link_of(notice, public_url),
    }
