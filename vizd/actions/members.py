"""What actions and watchers know about a member of the cluster, and the search for the one that an operator names."""

from collections.abc import Sequence
from dataclasses import dataclass

from vizd.actions.errors import ActionError, Reason
from vizd.eventlog.marks import PublisherId

__all__ = ["ClusterMember", "find_member"]

_MAX_LISTED_MEMBERS = 5
"""An error message names at most this many, because gRPC limits the size of a status."""
_MAX_QUOTED_CHARACTERS = 80
"""It repeats at most this much of the request, for the same reason."""


@dataclass(frozen=True, slots=True)
class ClusterMember:
    """A member of the cluster.

    :ivar publisher: its newest process. The name is empty if it is not known.
    :ivar label: its short name in sentences, such as ``node 2``.
    :ivar is_talking: the daemon receives messages from it.
    :ivar heard_ms_ago: the time since the log last recorded it; ``None`` if it has never published.
    :ivar displaced: the node whose number it has taken, if it was refused while that node still sent data.
    :ivar is_displaced: it is such a node. The process that has its number may have the same name.
    """

    publisher: PublisherId
    label: str
    is_talking: bool
    heard_ms_ago: int | None = None
    displaced: ClusterMember | None = None
    is_displaced: bool = False

    @property
    def names(self) -> tuple[str, str, str]:
        """Its number, name and label."""
        return str(self.publisher.node), self.publisher.name, self.label

    def is_same_node(self, other: ClusterMember) -> bool:
        """Return whether both have the same number and name, whichever processes they are."""
        return (self.publisher.node, self.publisher.name) == (other.publisher.node, other.publisher.name)

    def __str__(self) -> str:
        return f"{self.label} (number {self.publisher.node})"


def find_member(members: Sequence[ClusterMember], text: str | int, *, expects_absent: bool = True) -> ClusterMember:
    """Return the member that has ``text`` as its number, name or label. An ``int`` is only a number.

    If there is none, a label also matches as sentences write it: ``Node 2``, or ``2`` as in "nodes 2 and 3".

    :param expects_absent: the caller usually means a member that is not sending, so an error lists those.
    :raises ActionError: ``text`` is empty, or matches no member or several.
    """
    if text == "":
        raise ActionError(Reason.INVALID, "the node is empty: give its number, name or label")
    matches = _matches(members, text)
    quoted = repr(str(text)[:_MAX_QUOTED_CHARACTERS])
    if not matches:
        hint = _members_hint(members, expects_absent=expects_absent)
        raise ActionError(Reason.NOT_FOUND, f"{quoted} is not a member of the cluster; {hint}")
    if len(matches) > 1:
        listed = _list_members(matches)
        raise ActionError(Reason.INVALID, f"{quoted} matches {listed}: give a number or label of only one")
    return matches[0]


def _matches(members: Sequence[ClusterMember], text: str | int) -> list[ClusterMember]:
    if isinstance(text, int):
        return [member for member in members if member.publisher.node == text]
    exact = [member for member in members if text in member.names]
    spellings = (text.lower(), f"node {text}")
    return exact or [member for member in members if member.label.lower() in spellings]


def _members_hint(members: Sequence[ClusterMember], *, expects_absent: bool) -> str:
    """Name the members that the operator may have meant."""
    if not members:
        return "it has no members yet"
    if not expects_absent:
        return f"its members are {_list_members(members)}"
    absent = [member for member in members if not member.is_talking]
    if absent:
        return f"these members are not sending: {_list_members(absent)}"
    return f"all of its members are sending: {_list_members(members)}"


def _list_members(members: Sequence[ClusterMember]) -> str:
    by_number = sorted(members, key=lambda member: member.publisher.node)
    text = ", ".join(str(member) for member in by_number[:_MAX_LISTED_MEMBERS])
    unlisted_count = len(members) - _MAX_LISTED_MEMBERS
    if unlisted_count > 0:
        text += f" and {unlisted_count} more"
    return text
