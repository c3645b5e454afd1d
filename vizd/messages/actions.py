"""The answers of the endpoints of operators. ``vizd.messages.fields`` explains the annotations."""

from typing import Annotated, NotRequired, TypedDict

from vizd.messages.fields import U32, Ms
from vizd.messages.incidents import Silence
from vizd.messages.limits import Stale

__all__ = ["ForgottenNode", "NewSilence", "Operator", "Silences"]


class Operator(TypedDict):
    """Who the caller is."""

    name: Annotated[str | None, "the name of the operator; `null` for a viewer"]
    has_operators: Annotated[bool, "whether the daemon has `--operator-token-file`; `false` for an incident file"]


class Silences(TypedDict):
    """The active and the planned silences."""

    stale: NotRequired[Annotated[Stale, "only while the daemon stores no new events"]]
    silences: Annotated[list[Silence], "in the order of their starts"]
    at_ms: Annotated[Ms, "the time of this answer: a silence with a later `from_ms` is planned"]


class NewSilence(Silence):
    """A silence that was just started or planned."""

    replaced: NotRequired[Annotated[Silence, "only if it has replaced an earlier silence of its owner"]]


class ForgottenNode(TypedDict):
    """A node that is no longer a member."""

    node: Annotated[U32, "its number"]
    name: Annotated[str | None, "its name; `null` if it is not known"]
    label: Annotated[str, "its short name in sentences"]
