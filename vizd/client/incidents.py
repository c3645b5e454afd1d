"""The types of the answers about incidents. ``vizd/messages/incidents.py`` describes their fields."""

from vizd.messages.incidents import (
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
    Stale,
    Step,
)

__all__ = [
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
