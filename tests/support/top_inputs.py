"""Findings and statuses as ``vizctl top`` receives them."""

from typing import Any

from vizd.client.messages import FindingUpdate
from vizd.diagnosis.verdicts.status import NodeStatus, ShardStatus, status_fields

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
    """The status of a node that has no name."""
    verdict = "up" if state == "alive" else state
    return status_fields(NodeStatus(node, name=None, state=state, since_ms=NOW_MS, verdict=verdict))


def shard_is(shard: int, leader: int | None, state: str = "led") -> dict[str, Any]:
    """The status of a shard of which only the leader is known."""
    return status_fields(ShardStatus(shard, state, reason="elected", since_ms=NOW_MS, leader=leader, term=1))
