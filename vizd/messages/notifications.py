"""The history of the notifications: the items of ``/api/notifications``, and all that is known for one incident.

``vizd.messages.fields`` explains the annotations. The archive and incident files store the names of the fields.
"""

from collections.abc import Sequence
from typing import Annotated, NotRequired, TypedDict

import msgspec

from vizd.messages.fields import Ms

__all__ = ["FAILED", "HELD", "NOT_RECORDED", "PAGE", "SENT", "Account", "Notification"]

PAGE = "page"
SENT = "sent"
FAILED = "failed"
HELD = "held"


class Notification(TypedDict):
    """One message about one incident to one receiver."""

    at_ms: Annotated[Ms, "when it was sent, first failed, or was first held back"]
    incident: Annotated[str | None, "the id of the incident; `null` for a message about the daemon"]
    title: Annotated[str, "as in the title of a message"]
    receiver: Annotated[str, "its line and its service, such as `line 2 (Slack)`"]
    kind: Annotated[str, "`page`, `reminder`, `better`, `acknowledged`, `end` or `unknown`"]
    result: Annotated[str, "`sent`, `failed` or `held`"]
    reason: Annotated[str | None, "why it has failed, or was held back"]
    attempts: Annotated[int, "the number of requests"]
    part_of: NotRequired[Annotated[str, "only if it differs, as after a merge: the id in `/api/incidents`"]]


class Account(msgspec.Struct, frozen=True, omit_defaults=True):
    """The notifications about one incident, and about those that were merged into it.

    :ivar items: the oldest first.
    :ivar omitted: the number of items that a limit has removed.
    :ivar is_recorded: the record covers the whole incident. Otherwise, a missing item says nothing.
    :ivar remark: sentences that say why items are missing, or why there are none.
    """

    items: Sequence[Notification] = ()
    omitted: int = 0
    is_recorded: bool = True
    remark: str = ""


NOT_RECORDED = Account(is_recorded=False, remark="The notifications about this incident are not recorded.")
