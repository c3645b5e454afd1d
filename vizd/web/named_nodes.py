"""Finds the node that a parameter of a request names."""

from vizd.actions.errors import ActionError, Reason
from vizd.actions.members import ClusterMember, find_member
from vizd.diagnosis.verdicts.status import TALKING, Statuses
from vizd.eventlog.marks import PublisherId
from vizd.web.admission import Refused

__all__ = ["find_node"]


def find_node(statuses: Statuses, text: str) -> int:
    """Return the number of the member with this number, name or label.

    :raises Refused: it matches no member, or several.
    """
    members = [
        ClusterMember(PublisherId(node, status.name or "", 0), status.label, status.stream == TALKING)
        for node, status in statuses.nodes.items()
    ]
    try:
        return find_member(members, text, expects_absent=False).publisher.node
    except ActionError as error:
        status, code = (404, "not_found") if error.reason is Reason.NOT_FOUND else (400, "parameter")
        raise Refused(status, code, str(error)) from None
