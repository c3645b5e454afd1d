"""The history of the notifications: the items of ``/api/notifications``, and all that is known for one incident.

``vizd.messages.fields`` explains the annotations. The archive and incident files store the names of the fields.
"""

import re
from collections.abc import Sequence
from typing import Annotated, NotRequired, TypedDict

import msgspec

from vizd.messages.fields import Format, Ms, Ref
from vizd.messages.limits import MayBeIncomplete, MayBeStale

__all__ = [
    "FAILED",
    "HELD",
    "NOT_RECORDED",
    "PAGE",
    "SENT",
    "Account",
    "Notification",
    "Notifications",
    "is_below_critical",
    "receiver_identity",
]

PAGE = "page"
SENT = "sent"
FAILED = "failed"
HELD = "held"

_LABELS = "CRITICAL|WARNING|INFO|ENDED|UNKNOWN"
_LABEL_OF_TITLE = re.compile(rf"(?:^|: )({_LABELS}): (?!(?:{_LABELS}): )")
"""Matches the label in the title of a page. The name of the cluster can come before it, and can be such a word."""


class Notification(TypedDict):
    """One message about one incident to one receiver."""

    at_ms: Annotated[Ms, "when it was sent, first failed, or was first held back"]
    incident: Annotated[str | None, "the id of the incident; `null` for a message about the daemon"]
    title: Annotated[str, "as in the title of a message"]
    receiver: Annotated[str, "its name; without one, its line and its service, such as `line 2 (Slack)`"]
    receiver_id: NotRequired[Annotated[str, "stays the same if its line or its name changes; not in items of 3.1.0"]]
    kind: Annotated[str, "`page`, `reminder`, `better`, `acknowledged`, `end` or `unknown`"]
    result: Annotated[str, "`sent`, `failed` or `held`"]
    reason: Annotated[str | None, "why it has failed, or was held back"]
    attempts: Annotated[int, "the number of requests"]
    failed_ms: NotRequired[Annotated[Ms, "only if a retry has sent it: when it first failed"]]
    failed_title: NotRequired[Annotated[str, "only if that retry had another title: the one that first failed"]]
    part_of: NotRequired[Annotated[str, "only if it differs, as after a merge: the id in `/api/incidents`"]]
    is_below_critical: NotRequired[Annotated[bool, "only if true: the title has the severity `warning` or `info`"]]


class Notifications(MayBeStale, MayBeIncomplete):
    """The notifications that were sent, have failed, or were held back."""

    notifications: list[Annotated[Notification, Ref("Notification")]]
    not_recorded: NotRequired[Annotated[list[str], "the incidents without a complete record"]]
    omitted: NotRequired[Annotated[int, Format.U64, "the number of items that a limit has removed"]]
    remark: NotRequired[Annotated[str, "says why items are missing, or why there are none"]]


def receiver_identity(item: Notification) -> str:
    """Return what all items of one receiver have in common. For those that 3.1.0 has stored, that is only its line."""
    return item.get("receiver_id", item["receiver"])


def is_below_critical(title: str) -> bool:
    """Return whether the title of a message has the severity ``warning`` or ``info``. Items store it only there."""
    label = _LABEL_OF_TITLE.search(title)
    return label is not None and label[1] in ("WARNING", "INFO")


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
