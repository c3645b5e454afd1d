"""The answer of ``/api/insight``. ``vizd.messages.fields`` explains the annotations."""

from typing import Annotated, TypedDict

from vizd.messages.fields import Format, Ms, Ref
from vizd.messages.limits import MayBeIncomplete, MayBeStale, MayBeUnrecorded
from vizd.messages.websocket import FindingSubject

__all__ = ["Finding", "Insight"]


class Finding(TypedDict):
    """``FindingUpdate`` as a map. A test keeps their fields equal."""

    id: str
    rule: str
    severity: str
    subject: FindingSubject
    first_ms: Ms
    last_ms: Ms
    open: bool
    conclusive: bool
    detail: str
    positions: list[str]


class Insight(MayBeStale, MayBeIncomplete, MayBeUnrecorded):
    """The findings, and the state of the rules that detect them."""

    findings: list[Annotated[Finding, Ref("Finding")]]
    no_data: Annotated[list[Annotated[str, Format.RULE]], "rules that have not received any input yet"]
    thresholds: Annotated[
        dict[str, dict[str, Annotated[int, Format.U64]]], "the values in use, by enabled rule and by name"
    ]
