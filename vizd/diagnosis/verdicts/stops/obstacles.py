"""What can speak against stopping a node, each with its reason and its advice."""

from enum import Enum
from typing import NamedTuple

from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.shards.moves import GIVEN_UP_MS

__all__ = ["CLOSED_SHARD", "DOUBTS", "FAULTS", "FINAL", "OPEN_SHARDS", "SILENCE_AS_STOP_MS", "UNSETTLED", "Obstacle"]


class _Texts(NamedTuple):
    """``{node}`` and ``{shards}`` stand for what the obstacle is about. ``[is|are]`` follows the nodes.

    ``{members}`` is the number of members, and ``{indexes}`` has the commit indexes of one replica and its leader.
    ``{stated}`` has the numbers of voters that the members state, and ``{silence}`` is a silence with its owner.
    """

    reason: str
    advice: str = ""


SILENCE_AS_STOP_MS = 600_000
"""An operator silences a node just before its stop. An older silence, as for a whole night, does not say when."""
OPEN_SHARDS = 'Run "vizctl open-shards" for {node}: NoriKV opens a shard only at its first request.'
_WAIT = "Ask again in 10 s."
_WRITE = "Wait. If no client writes to {shards}, write a key to show that the replicas work together."


class Obstacle(_Texts, Enum):
    """In the order in which they become the reason of an answer."""

    TOO_FEW_REPLICAS = (
        "without {node}, too few replicas of {shards} are left for a majority",
        "Stop fewer nodes at once. A shard with one or two replicas needs all of them. If it has further ones, their"
        " nodes must publish, or be in --watch.",
    )
    MISSED_WRITES = "{node} [has|have] missed writes of {shards}, which only the other replicas have", ""
    CONFLICT = "the replicas of {shards} may have different data, which a restart can overwrite", ""
    VOTERS_DIFFER = (
        "the members state different numbers of voters: {stated}",
        'If you have added a node, stop it, and run "vizctl forget" for it. See "Add a node" in the manual.',
    )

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
    UNOPENED = "{node} [has|have] not opened {shards} since [its|their] restart", OPEN_SHARDS
    NEVER_OPENED = "{node} [votes|vote] in {shards}, but [has|have] no open [replica|replicas]", OPEN_SHARDS
    INDEX_BEHIND = (
        "{node} [has|have] not caught up with {shards}: {indexes}",
        'Wait. If that index does not rise, NoriKV may lack a repair: see "Prepare NoriKV" in the manual.',
    )
    BEHIND = "{node} [has|have] not caught up with {shards}", _WRITE
    UNPROVEN = "{node} [has|have] restarted, and [is|are] not yet seen to work with the other nodes", _WRITE
    FORGOTTEN = "a forgotten node had a replica of {shards}, which nothing has replaced", "Replace that replica first."

    # The shard has not settled.
    MOVING = (
        "a replica of {shards} is moving",
        f"Wait for the new replica. A move counts as given up {duration_text(GIVEN_UP_MS)} after its last step.",
    )
    AT_RISK = "the writes of {shards} have stopped, or are at risk", "Resolve the open incident first."
    ELECTING = "the elections of {shards} have not settled", _WAIT
    UNSTEADY = "{node} [has|have] worked on {shards} for less than 10 s", _WAIT

    # Somebody else may be about to stop a node.
    SILENCED = (
        "{silence} counts as a stop, so no further replica of {shards} may be stopped",
        "Wait until {node} [has|have] restarted, and [works|work] again. If no stop is planned, ask the owner to end"
        f" the silence. It counts as a stop for its first {duration_text(SILENCE_AS_STOP_MS)}.",
    )

    # The daemon can't tell.
    JUST_STARTED = "the daemon has had data of the nodes for too short a time", _WAIT
    OVERLOADED = "the daemon is overloaded, so the events of {node} may be old", _WAIT
    RECONNECTING = "{node} [has|have] not reconnected to the daemon yet", _WAIT
    JUST_CONNECTED = "{node} [has|have] only just connected, and may not have reported all [its|their] shards", _WAIT
    FEWER_WRITES = (
        "{node} [has|have] applied fewer writes of {shards} than the other replicas, and may have missed the rest",
        "Wait. If no client writes to {shards}, write a key to show whether the replicas are in step.",
    )
    NOTHING_STORED = (
        "{node} [has|have] stored no write of {shards} since [its|their] start, so [it|they] may lack the earlier ones",
        "Write a key to each of these shards, and ask again.",
    )
    NO_PROOF = (
        "{node} [has|have] not shown in any shard that [it has|they have] caught up",
        'Run "vizctl ok-to-stop" without a node, to see what [it lacks|they lack] in the other shards.',
    )
    JUST_OPENED = "{node} [has|have] only just opened {shards}, and a node that is away may still have a replica", _WAIT
    NEVER_SEEN = (
        "{node} [has|have] never sent data, so [its|their] shards are not known",
        "Let {node} publish, or add [it|them] to --watch.",
    )
    NO_SHARDS = "no node has reported a shard", "Let the nodes publish their storage events, or add them to --watch."
    HIDDEN_REPLICAS = (
        "the daemon can't see all replicas of {shards}",
        'Each node with a replica must publish, or be in --watch. With NoriKV, run "vizctl open-shards" for each one.',
    )
    SIZE_UNKNOWN = (
        "the number of voters of {shards} is not known, and the answer would be no if all {members} members voted",
        "Start the daemon with --replication-factor, or let the nodes state that number. In NoriKV, each seed node"
        " votes in each shard: use --replication-factor {members} if all members are seeds.",
    )


_ORDER = list(Obstacle)
FAULTS = frozenset(_ORDER[_ORDER.index(Obstacle.ENDED) : _ORDER.index(Obstacle.UNPROVEN)])
"""A replica with one of these can be the reason that its shard has not settled."""
CLOSED_SHARD = frozenset({Obstacle.UNOPENED, Obstacle.NEVER_OPENED})
"""A voter with one of these runs, and has the shard closed."""
UNSETTLED = frozenset({Obstacle.AT_RISK, Obstacle.ELECTING})
"""These say that a shard has trouble, and not which node causes it."""
FINAL = frozenset({Obstacle.TOO_FEW_REPLICAS, Obstacle.MISSED_WRITES})
"""With one of these, a script must not wait for a ``yes``. The finding about missed writes ends, and the loss stays."""
DOUBTS = frozenset(_ORDER[_ORDER.index(Obstacle.JUST_STARTED) :])
"""With only these, the answer is ``unknown``."""
