"""The answer of ``/api/ok-to-stop``. ``vizd.messages.fields`` explains the annotations."""

from typing import Annotated, NotRequired, TypedDict

from vizd.messages.fields import U32, Ms
from vizd.messages.incidents import Advice, Silence

__all__ = ["ANSWERS", "NodeStopAnswer", "OkToStop", "StopAnswer"]

ANSWERS = ("no", "unknown", "yes")
"""The worst first."""


class StopAnswer(TypedDict):
    """Whether some nodes may be stopped together."""

    answer: Annotated[str, ANSWERS]
    reason: Annotated[str, "one sentence"]
    shards: Annotated[list[U32], "the shards that are in the way, in order"]
    advice: Annotated[list[Advice], "what to do, the most urgent first"]
    can_become_yes: Annotated[bool, "`false`: it would be `no` even if all replicas worked"]
    leads: NotRequired[Annotated[int, "only with `yes`: how many shards these nodes lead; each needs an election"]]
    silences: NotRequired[Annotated[list[Silence], "only with `yes`: the active silences of other nodes"]]


class NodeStopAnswer(StopAnswer):
    """Whether one member may be stopped alone."""

    node: Annotated[U32, "its number"]
    label: Annotated[str, "its short name in sentences"]


class OkToStop(StopAnswer):
    """Whether some nodes may be stopped together; without `nodes` in the request, the worst answer about a member."""

    at_ms: Annotated[Ms, "the time that the answer describes"]
    nodes: NotRequired[Annotated[list[NodeStopAnswer], "only without `nodes` in the request: each member alone"]]
