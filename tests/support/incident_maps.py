"""Incidents as a client receives them."""

from typing import Any, cast

from vizd.client.incidents import Incident, Step

START_MS = 1_700_000_000_123


def step(text: str, after_ms: int = 0) -> Step:
    return {"at_ms": START_MS + after_ms, "text": text, "position": None, "subject": {}, "over": False}


def incident(**fields: Any) -> Incident:
    """Return an open incident in which a node has died."""
    defaults = {
        "id": "node-dead.node-2.7", "severity": "critical", "title": "Node 2 died.", "rest": "Shard 3 has no leader.",
        "cause": "node-dead", "open": True, "from_ms": START_MS, "to_ms": None, "steps": [step("Node 2 stopped.")],
        "effects": [], "changes": [], "findings": [], "nodes": [2], "shards": [3], "sides": [], "omitted": {},
        "part_of": None, "impact": None, "advice": [], "archived": False, "acknowledgement": None, "actions": [],
        "worsened_ms": None,
    }  # fmt: skip
    return cast(Incident, defaults | fields)
