"""Findings and statuses as ``vizctl top`` receives them."""

from typing import Any

from vizd.client.messages import FindingUpdate

NOW_MS = 1_700_000_000_000


def finding(number: int, severity: str = "critical", is_open: bool = True) -> FindingUpdate:
    return FindingUpdate(
        id=f"x/{number}", rule="x", severity=severity, subject={}, first_ms=NOW_MS - 60_000 + number, last_ms=NOW_MS,
        open=is_open, conclusive=True, detail=f"Finding {number} is \x1b[31mopen.",
    )  # fmt: skip


def cluster(*statuses: dict[str, Any], change: int = 1) -> dict[str, Any]:
    """An answer of ``/api/cluster``."""
    return {"change": change, "statuses": list(statuses)}


def node_is(node: int, state: str = "alive") -> dict[str, Any]:
    """The status of a node from an older daemon."""
    return {"node": node, "name": None, "state": state, "since_ms": NOW_MS}


def shard_is(shard: int, leader: int | None, state: str = "led") -> dict[str, Any]:
    """The status of a shard from an older daemon."""
    return {"shard": shard, "state": state, "leader": leader, "last_leader": None, "reason": "elected", "term": 1}
