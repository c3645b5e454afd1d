"""Forgets a node that will not come back, so that it no longer counts as a member of the cluster."""

from collections.abc import Callable, Sequence

from twisted.logger import Logger

from vizd.actions.errors import ActionError, Reason
from vizd.actions.members import ClusterMember, find_member
from vizd.actions.store import Caller, RequestStore, new_request_id
from vizd.eventlog.requests import ForgetNode

__all__ = ["RemovalActions"]

_logger = Logger("vizd.forget")


class RemovalActions:
    """Each method raises ``ActionError`` if it fails."""

    def __init__(self, store: RequestStore, list_members: Callable[[], Sequence[ClusterMember]]) -> None:
        self._store = store
        self._list_members = list_members

    def select_member(self, text: str) -> ClusterMember:
        """Return the member that has ``text`` as its number, name or label."""
        self._store.check_storing()
        members = self._list_members()
        # The number of a displaced node belongs to another process.
        for member in members:
            displaced = member.displaced
            if text and displaced is not None and text in (displaced.publisher.name, displaced.label):
                return displaced
        return find_member(members, text)

    async def forget(self, caller: Caller, member: ClusterMember) -> None:
        """Forget a result of ``select_member``."""
        if member.is_talking:
            raise _still_sending(member)
        request = ForgetNode(id=new_request_id(), by=caller.name, publisher=member.publisher, label=member.label)
        await self._store.store(request, caller)
        # The node may have connected in the meantime, also to another daemon. Then the request has had no effect.
        if not member.is_displaced and any(remaining.is_same_node(member) for remaining in self._list_members()):
            raise _still_sending(member)
        _logger.info(
            "{label} (node {node}) is forgotten at the request of {peer}",
            label=member.label,
            node=member.publisher.node,
            peer=str(caller),
        )


def _still_sending(member: ClusterMember) -> ActionError:
    return ActionError(Reason.CONFLICT, f"{member} is sending: stop its process before you forget it")
