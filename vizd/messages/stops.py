"""The answers of ``/api/ok-to-stop`` and ``/api/spares``. ``vizd.messages.fields`` explains the annotations."""

from typing import Annotated, NotRequired, TypedDict

from vizd.messages.availability import Unrecorded
from vizd.messages.fields import U32, Ms
from vizd.messages.incidents import Advice, Silence, Stale

__all__ = ["ANSWERS", "NodeStopAnswer", "OkToStop", "Spares", "StopAnswer"]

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


class Spares(TypedDict):
    """How many replicas of the shards in use are seen to work."""

    stale: NotRequired[Annotated[Stale, "only while the daemon stores no new events"]]
    fewest: Annotated[int | None, "the lowest number in a shard; null if no replica is known"]
    of: Annotated[int | None, "the number of replicas that this shard should have"]
    no_spare: Annotated[list[U32], "the shards that take writes, lack a replica, and need all that are left"]
    by_partition: Annotated[list[U32], "those of them that would have a spare replica without the partition"]
    unrecorded: NotRequired[Annotated[list[Unrecorded], "only if the daemon has no record of the time `at`"]]
