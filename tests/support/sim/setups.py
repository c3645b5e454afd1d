"""Changes the lines of a recording to those of another set-up: a node does not publish, or the daemon starts late."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

Line = dict[str, Any]
_ACKED_SEQ = 1_000
"""The last seq that an earlier daemon has acked to each process."""


def without_node(lines: Iterable[Line], name: str) -> Iterator[Line]:
    """Yield the lines of all nodes except the one with this name."""
    names = {}
    for line in lines:
        if "connect" in line:
            names[line["node"]] = line["connect"]["name"]
        if names[line["node"]] != name:
            yield line


@dataclass
class _Process:
    """A process that has not connected to the daemon yet, with the events that it will restate, by their subject."""

    hello: Line
    newest: dict[tuple[str, int], Line] = field(default_factory=dict)

    def remember(self, events: Iterable[Line]) -> None:
        for event in events:
            raft = event.get("raft", {})
            if "swim" in event:
                self.newest["node", event["swim"].get("node", 0)] = event
            elif "leader_elected" in raft or "step_down" in raft:
                self.newest["shard", raft.get("shard", 0)] = event


def with_late_daemon(lines: Iterable[Line], from_ms: int) -> Iterator[Line]:
    """Yield the lines from an instant on. A process that runs then connects with its next message, and restates."""
    waiting: dict[int, _Process] = {}
    for line in lines:
        node = line["node"]
        if line["t_ms"] < from_ms:
            if "connect" in line:
                waiting[node] = _Process(line["connect"] | {"acked_through": _ACKED_SEQ})
            waiting[node].remember(line.get("events", ()))
            continue
        process = waiting.get(node)
        if process is not None and "connect" in line and line["connect"]["incarnation"] != process.hello["incarnation"]:
            del waiting[node]
        if node not in waiting:
            yield line
        elif "events" in line:
            process = waiting.pop(node)
            yield {"t_ms": line["t_ms"], "node": node, "connect": process.hello}
            yield line | {"events": list(process.newest.values()), "restated": True}
            yield line
