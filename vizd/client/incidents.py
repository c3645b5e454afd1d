"""The types of the maps that ``Api`` returns for incidents, for reachability, and for the replicas of shards.

They are declared and described in ``vizd.messages.incidents``, which the daemon uses too. That module is internal, so
programs import the types from here, where their names stay the same in later versions.
"""

from vizd.messages.incidents import (
    Acknowledgement,
    Action,
    Advice,
    Change,
    ClusterSummary,
    Effect,
    Impact,
    Incident,
    Incidents,
    Reachability,
    ReachabilityNode,
    Report,
    ShardCopies,
    Silence,
    Step,
)
from vizd.messages.limits import Stale

__all__ = [
    "Acknowledgement",
    "Action",
    "Advice",
    "Change",
    "ClusterSummary",
    "Effect",
    "Impact",
    "Incident",
    "Incidents",
    "Reachability",
    "ReachabilityNode",
    "Report",
    "ShardCopies",
    "Silence",
    "Stale",
    "Step",
]
