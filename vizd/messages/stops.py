"""The answers of ``/api/ok-to-stop``, ``/api/open-shards`` and ``/api/spares``.

``vizd.messages.fields`` explains the annotations.
"""

from typing import Annotated, NotRequired, TypedDict

from vizd.messages.fields import U32, Ms
from vizd.messages.incidents import Advice, Silence
from vizd.messages.limits import Stale, Unrecorded

__all__ = ["ANSWERS", "NodeStopAnswer", "OkToStop", "OpenShards", "Spares", "StopAnswer"]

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
    unchecked: NotRequired[Annotated[int, "only with `yes`: in how many shards a replica can give no proof"]]
    silences: NotRequired[
        Annotated[list[Silence], "only with `yes`: the silences of other nodes that may be stopped soon"]
    ]


class NodeStopAnswer(StopAnswer):
    """Whether one member may be stopped alone."""

    node: Annotated[U32, "its number"]
    label: Annotated[str, "its short name in sentences"]


class OkToStop(StopAnswer):
    """Whether some nodes may be stopped together; without `nodes` in the request, the worst answer about a member."""

    at_ms: Annotated[Ms, "the time that the answer describes"]
    nodes: NotRequired[Annotated[list[NodeStopAnswer], "only without `nodes` in the request: each member alone"]]


class OpenShards(TypedDict):
    """The shards that are in use, and those that the running process of one node has open."""

    node: Annotated[U32, "its number"]
    name: Annotated[str | None, "null if it is not known"]
    label: Annotated[str, "its short name in sentences"]
    in_use: Annotated[list[U32], "the shards that any node has open, or had open when it went away; in order"]
    open: Annotated[list[U32] | None, "those of this node; null if it has sent nothing since the question"]
    doubt: Annotated[str | None, "a sentence if the daemon can't tell; the lists are then empty or null"]


class Spares(TypedDict):
    """How many replicas of the shards in use are seen to work."""

    stale: NotRequired[Annotated[Stale, "only while the daemon stores no new events"]]
    fewest: Annotated[int | None, "the lowest number in a shard; null if no replica is known"]
    of: Annotated[int | None, "the number of replicas that this shard should have"]
    no_spare: Annotated[list[U32], "the shards that take writes, lack a replica, and need all that are left"]
    by_partition: Annotated[list[U32], "those of them that would have a spare replica without the partition"]
    unrecorded: NotRequired[Annotated[list[Unrecorded], "only if the daemon has no record of the time `at`"]]
