"""What can speak against stopping a node, each with its reason and its advice."""

from enum import Enum
from typing import NamedTuple

__all__ = ["DOUBTS", "FAULTS", "Obstacle"]


class _Texts(NamedTuple):
    """``{node}`` and ``{shards}`` stand for what the obstacle is about. ``[is|are]`` follows the nodes."""

    reason: str
    advice: str = ""


_WAIT = "Ask again in 10 s."
_WRITE = "Wait. If no client writes to {shards}, write a key to show that the replicas work together."


class Obstacle(_Texts, Enum):
    """In the order in which they become the reason of an answer."""

    TOO_FEW_REPLICAS = (
        "without {node}, too few replicas of {shards} are left for a majority",
        "Stop fewer nodes at once. A shard with one or two replicas needs all of them. If it has further ones, their"
        " nodes must publish, or be in --watch.",
    )
    CONFLICT = "the replicas of {shards} may have different data, which a restart can overwrite", ""

    # Another replica does not work.
    ENDED = "{node} [is|are] down, and [has|have] replicas of {shards}", "Start {node} first."
    DISPLACED = (
        "the [number|numbers] of {node} may be in use by a process of another cluster",
        "Check which processes publish as {node}.",
    )
    LEAVING = (
        "{node} [is|are] leaving, and [has|have] replicas of {shards}",
        "Let {node} end, and start [it|them] again.",
    )
    SILENT = (
        "{node} [sends|send] no data, and [has|have] replicas of {shards}",
        "Bring {node} back first: check [its process|their processes] and the network.",
    )
    CUT_OFF = (
        "{node} can't reach other nodes, and [has|have] replicas of {shards}",
        "Check the network of {node}. If it works, write a key to {shards}: Swim may not report the repair.",
    )
    BAD_DISK = (
        "the [disk|disks] of {node} [hangs, is slow or can't write|hang, are slow or can't write]",
        "Check the [disk|disks] of {node} first.",
    )
    NOT_STORING = "{node} [does|do] not take the writes of {shards}", "Read the [log|logs] of {node}."
    UNOPENED = (
        "{node} [has|have] not opened {shards} since [its|their] restart",
        "Read a key of {shards} from {node}: NoriKV opens a shard at its first request.",
    )
    BEHIND = "{node} [has|have] not caught up with {shards}", _WRITE
    UNPROVEN = "{node} [has|have] restarted, and [is|are] not yet seen to work with the other nodes", _WRITE
    FORGOTTEN = "a forgotten node had a replica of {shards}, which nothing has replaced", "Replace that replica first."

    # The shard has not settled.
    MOVING = "a replica of {shards} is moving, and {node} [lacks|lack] the last writes", "Wait for the end of the move."
    AT_RISK = "the writes of {shards} have stopped, or are at risk", "Resolve the open incident first."
    ELECTING = "the elections of {shards} have not settled", _WAIT
    UNSTEADY = "{node} [has|have] worked on {shards} for less than 10 s", _WAIT

    # The daemon can't tell.
    JUST_STARTED = "the daemon has had data of the nodes for too short a time", _WAIT
    OVERLOADED = "the daemon is overloaded, so the events of {node} may be old", _WAIT
    RECONNECTING = "{node} [has|have] not reconnected to the daemon yet", _WAIT
    JUST_CONNECTED = "{node} [has|have] only just connected, and may not have reported all [its|their] shards", _WAIT
    JUST_OPENED = "{node} [has|have] only just opened {shards}, and a node that is away may still have a replica", _WAIT
    NEVER_SEEN = (
        "{node} [has|have] never sent data, so [its|their] shards are not known",
        "Let {node} publish, or add [it|them] to --watch.",
    )
    NO_SHARDS = "no node has reported a shard", "Let the nodes publish their storage events, or add them to --watch."
    HIDDEN_REPLICAS = (
        "the daemon can't see all replicas of {shards}",
        "Read a key of {shards} from each node that has a replica. Each such node must publish, or be in --watch.",
    )


_ORDER = list(Obstacle)
FAULTS = frozenset(_ORDER[_ORDER.index(Obstacle.ENDED) : _ORDER.index(Obstacle.UNPROVEN)])
"""A replica with one of these can be the reason that its shard has not settled."""
DOUBTS = frozenset(_ORDER[_ORDER.index(Obstacle.JUST_STARTED) :])
"""With only these, the answer is ``unknown``."""
