"""An example of each WebSocket message, for the AsyncAPI document. Tests check each one against its schema."""

from typing import Any

from vizd import __version__
from vizd.events.catalogue import TYPES

__all__ = ["CLIENT_EXAMPLES", "SERVER_EXAMPLES"]

_POSITION = "YtjfBmF8pmMAAAAAAAABIAAAAAAAADhJAAABogpxsJzo77bM"
_FSYNC_EVENT = {
    "ts": 1765000000123,
    "node": 1,
    "event": {"type": "Wal", "data": {"node": 1, "seg": 7, "kind": {"kind": "Fsync", "ms": 4}}},
}
_EVENT_COUNTS = {f"{event_type.count_name}_count": 0 for event_type in TYPES} | {"wal_count": 1}

SERVER_EXAMPLES: dict[str, dict[str, Any]] = {
    "connected": {
        "version": __version__,
        "oldest_timestamp_ms": 1764999990000,
        "newest_timestamp_ms": 1765000000050,
        "server_time_ms": 1765000000061,
        "coalesce_ms": 50,
        "position": _POSITION,
    },
    "batch": {
        "data": {
            "window_start": 1765000000100,
            "window_end": 1765000000150,
            "events": [_FSYNC_EVENT],
            "summary": _EVENT_COUNTS,
        },
        "position": _POSITION,
    },
    "log_stall": {"open": True, "reason": "Redis does not answer"},
    "pong": {"timestamp_ms": 1765000000123},
    "error": {"message": "unknown type 'stop': use one of filter, pause, resume, ...", "code": "unknown_type"},
    "gap": {
        "from_ms": 1765000000150,
        "to_ms": 1765000012000,
        "windows": 237,
        "events": 4711,
        "reason": "slow",
        "position": _POSITION,
    },
    "position": {"position": _POSITION},
    "history_end": {"from_ms": 1765000000000, "to_ms": 1765000060000, "batches": 3, "events": 12, "cancelled": False},
    "finding": {
        "id": "shard-without-leader/shard-7/6121",
        "rule": "shard-without-leader",
        "severity": "critical",
        "subject": {"shard": 7},
        "first_ms": 1765000000123,
        "last_ms": 1765000003150,
        "open": True,
        "conclusive": True,
        "detail": "Shard 7 has had no leader for 3 s.",
        "positions": [_POSITION],
    },
    "incident": {
        "id": "node-dead.node-2.6121",
        "severity": "critical",
        "title": "Node 2 died.",
        "rest": "2 shards take no writes.",
        "cause": "node-dead",
        "open": True,
        "from_ms": 1765000000123,
        "to_ms": None,
        "steps": [
            {
                "at_ms": 1765000000123,
                "text": "Node 2 disconnected.",
                "position": _POSITION,
                "subject": {"node": 2},
                "over": False,
            }
        ],
        "effects": [{"text": "2 shards have no leader and take no writes.", "shards": [20, 21]}],
        "changes": [
            {
                "measure": "fsync_p99_ms",
                "node": 4,
                "before": 7,
                "now": 197,
                "text": "fsync p99 of node 4: 7 → 197 ms",
            }
        ],
        "findings": ["node-dead/node-2/6121"],
        "nodes": [2],
        "shards": [20, 21],
        "sides": [],
        "omitted": {},
        "part_of": None,
        "impact": {
            "shards": 2,
            "no_writes_ms": 4000,
            "may_have_lost_data": False,
            "unknown_shards": 0,
            "unknown_ms": 0,
            "outage_ms": 4500,
            "is_recovery_unknown": False,
            "has_failed_writes": False,
            "may_have_failed_writes": False,
            "stops": 1,
        },
    },
    "summary": {
        "severity": "critical",
        "title": "Node 2 died.",
        "rest": "2 shards take no writes.",
        "also": "The problem began 4 s ago.",
        "short": "Node 2 died",
        "nodes": {"total": 5, "up": 4},
        "shards": {"total": 24, "led": 22, "with_writes": 22, "without_writes": 2},
    },
}
"""The messages to a client, by ``type``. The document adds that field, and the defaults of missing ones."""

CLIENT_EXAMPLES: dict[str, dict[str, Any]] = {
    "filter": {"nodes": [1, 2], "types": ["Raft", "Swim"], "shards": [], "state": True},
    "pause": {},
    "resume": {"catch_up": True},
    "history": {"from_ms": 1765000000000, "to_ms": 1765000060000, "speed": 4.0},
    "history_cancel": {},
    "ping": {},
}
"""The messages from a client, by ``type``. The document adds that field."""
