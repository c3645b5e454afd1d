"""The items of ``/api/check``. ``vizd.messages.fields`` explains the annotations."""

from typing import Annotated, Any, TypedDict

from vizd.messages.fields import Ms
from vizd.messages.websocket import FindingSubject

__all__ = ["RunProblem", "RunResult"]


class RunProblem(TypedDict):
    """A finding, as in `/api/insight`; or a crash in the same form."""

    id: str
    rule: Annotated[str, "the rule of a finding, or `crash`"]
    severity: Annotated[str, ("critical", "warning", "info")]
    subject: Annotated[dict[str, Any], FindingSubject]
    first_ms: Annotated[Ms, "when the problem began"]
    last_ms: Annotated[Ms, "if it is not open: when it ended. A crash ends when the next process connects"]
    open: bool
    conclusive: bool
    detail: Annotated[str, "the problem in one sentence"]


class RunResult(TypedDict):
    """What is known about a run. It has passed if the last item has no problem and no doubt."""

    from_ms: Ms
    to_ms: Ms
    nodes: Annotated[int, "how many nodes have sent events"]
    problems: Annotated[list[RunProblem], "what fails the run, the oldest first"]
    tolerated: Annotated[list[RunProblem], "what `allow` or `fail_on` excepts"]
    doubts: Annotated[list[str], "a sentence for each reason why a problem may have gone unnoticed"]
    pending: Annotated[list[str], "a sentence for each condition that is still awaited; empty in the last item"]
