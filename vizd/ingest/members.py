"""Finds the member of the cluster that an operator names in a call."""

from collections.abc import Sequence
from dataclasses import dataclass

from vizd.eventlog.window import PublisherId
from vizd.ingest.registry import StreamError

__all__ = ["ClusterMember", "find_member"]

MAX_LISTED = 5
"""Members that an error message names. gRPC limits the size of a status."""
_MAX_SHOWN = 80
"""The characters of the request that an error message repeats."""


@dataclass(frozen=True, slots=True)
class ClusterMember:
    """A member of the cluster.

    :ivar publisher: its newest process. The name is empty if it is not known.
    :ivar label: its short name in sentences.
    :ivar heard_ms_ago: the time since its last mark; ``None`` if it has never published.
    """

    publisher: PublisherId
    label: str
    is_talking: bool
    heard_ms_ago: int | None = None

    def __str__(self) -> str:
        return f"{self.label} (number {self.publisher.node})"


def find_member(members: Sequence[ClusterMember], text: str) -> ClusterMember:
    """Return the member that has ``text`` as its number, name or label.

    If there is none, a label also matches as sentences write it: ``Node 2``, or ``2`` as in "nodes 2 and 3".

    :raises StreamError: there is no such member, or there are several.
    """
    if not text:
        raise StreamError("INVALID_ARGUMENT", "the node is empty: give its number, name or label")
    found = [each for each in members if text in (str(each.publisher.node), each.publisher.name, each.label)]
    forms = text.lower(), f"node {text}"
    found = found or [each for each in members if each.label.lower() in forms]
    shown = repr(text[:_MAX_SHOWN])
    if not found:
        raise StreamError("NOT_FOUND", f"{shown} is not a member of the cluster; {_members_hint(members)}")
    if len(found) > 1:
        raise StreamError("INVALID_ARGUMENT", f"{shown} matches {_listed(found)}: give a number or label of only one")
    return found[0]


def _members_hint(members: Sequence[ClusterMember]) -> str:
    """Name the members that the operator may have meant. Most calls are about one that is not sending."""
    away = [each for each in members if not each.is_talking]
    if away:
        return f"these members are not sending: {_listed(away)}"
    if members:
        return f"all of its members are sending: {_listed(members)}"
    return "it has no members yet"


def _listed(members: Sequence[ClusterMember]) -> str:
    shown = sorted(members, key=lambda each: each.publisher.node)[:MAX_LISTED]
    return ", ".join(map(str, shown)) + (f" and {len(members) - MAX_LISTED} more" if len(members) > MAX_LISTED else "")
