"""The data that ``top`` shows, collected from the answers of the daemon. It is pure: the current time is an argument.

The daemon determines the verdict about each node and shard (``/api/cluster``). Older daemons report only states
and leaders.
"""

from collections import Counter, deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, cast

import msgspec

from vizd.cli.event_text import kind_of
from vizd.cli.lookup import distinct_labels
from vizd.cli.table_text import state_word
from vizd.cli.text import join_sentences
from vizd.client.incidents import Incident, Silence
from vizd.client.messages import Batch, Connected, Disconnected, FindingUpdate, Gap, IncidentUpdate, Message, Summary
from vizd.events.catalogue import TYPES

__all__ = ["RATES_KEPT_S", "STEP_MS", "TIMELINE_MS", "WATCHED_NOTE", "Model", "NodeRow"]

RATES_KEPT_S = 60
"""How long event rates are kept."""
MAX_NODES = 10_000
MAX_SHARDS = 100_000
MAX_FINDINGS = 1_000
"""Anything above these limits is not shown. The limits of the daemon are lower."""
MAX_WAITING = 100
"""The number of messages that wait for statuses. Beyond it the oldest one is shown without them."""
TIMELINE_MS, STEP_MS = 60_000, 5_000
"""The part of the timeline that is read. An older write pressure is not current."""
_MEASURES = {
    "fsync_p99": 3,
    "requests": 3,
    "requests_failed": 3,
    "writes_unanswered": 3,
    "writes_not_leader": 3,
    "request_mean_ms": 3,
    "pressure": 13,
}
"""The arrays of the timeline, each with the number of its last steps that are current."""
WATCHED_NOTE = (
    "Storage measurements are not available for watched nodes."
    " Add the Rust publisher: {url}/static/manual/connecting-a-node.html"
)

_COUNTS = {f"{each.count_name}_count": each.name for each in TYPES}


@dataclass(slots=True)
class NodeRow:
    """The status of one node.

    :ivar state: the state in ``/api/cluster``, such as ``alive``; empty if it has none.
    :ivar verdict: such as ``unreachable``, and ``short_name``: its label; empty if the daemon has sent none.
    :ivar is_connected: whether the node publishes; ``None`` if it never did.
    :ivar fsync_ms: the newest value.
    :ivar measures: the current values, by the name of their array in ``/api/timeline``.
    :ivar since_ms: when its state began.
    :ivar compactions: the running ones, by shard and level.
    :ivar lost: number of lost events.
    """

    number: int
    name: str = ""
    state: str = ""
    verdict: str = ""
    short_name: str = ""
    is_connected: bool | None = None
    fsync_ms: int | None = None
    measures: dict[str, float] = field(default_factory=dict)
    since_ms: int | None = None
    is_watched: bool = False
    compactions: set[tuple[int | None, int]] = field(default_factory=set)
    lost: int = 0

    @property
    def is_healthy(self) -> bool:
        """Whether no problem of the node is known."""
        if self.verdict:
            return self.verdict == "up"
        return self.state in ("", "alive", "connected") and self.is_connected is not False

    @property
    def sends_data(self) -> bool:
        """Whether its measurements are current."""
        return self.verdict in ("up", "partitioned") if self.verdict else self.is_connected is not False

    @property
    def state_word(self) -> str:
        """Its verdict as the page names it."""
        connection = {True: "connected", False: "disconnected", None: ""}[self.is_connected]
        return state_word(self.verdict or self.state or connection)

    def measure(self, name: str) -> float | None:
        """Return one of ``measures``; ``None`` if it is not known, or the node sends no data."""
        return self.measures.get(name) if self.sends_data else None


class Model:
    """The status of the cluster, from one daemon.

    :ivar shards: the statuses in ``/api/cluster``, by number.
    :ivar moves: the last step of each shard that is moving.
    :ivar change: the newest known change of ``/api/cluster``; ``None`` if none is known.
    :ivar summary: the newest summary of the daemon; ``None``: it has sent none on this connection.
    :ivar findings: the open ones, by id, as ``incidents``.
    :ivar measured: the newest answer of ``/api/shards``; ``None`` if there is none.
    :ivar has_statuses: false for a daemon without ``/api/cluster``.
    :ivar connection_error: why there is no connection; ``None`` if there is one.
    :ivar gaps: number of gaps in the stream.
    :ivar is_truncated: whether the state is not complete.
    """

    def __init__(self) -> None:
        self.nodes: dict[int, NodeRow] = {}
        self.shards: dict[int, Mapping[str, Any]] = {}
        self.change: int | None = None
        self.moves: dict[int, str] = {}
        self.summary: Summary | None = None
        self.findings: dict[str, FindingUpdate] = {}
        self.incidents: dict[str, Incident] = {}
        self.measured: Mapping[str, Any] | None = None
        self.has_statuses = True
        self.connection_error: str | None = "connecting"
        self.gaps = 0
        self._has_verdicts = False
        self.is_truncated = False
        self._waiting: deque[Summary | IncidentUpdate] = deque()
        self._later_statuses: deque[Mapping[str, Any]] = deque()
        self._rates: deque[tuple[int, Counter[str]]] = deque()

    def process_message(self, message: Message, now_ms: int) -> None:
        """Process a message of the live stream."""
        match message:
            case Connected():
                self.connection_error = None
                self.findings.clear()  # The daemon sends the open ones again.
                self.change = None
            case Disconnected(reason=reason):
                self.connection_error = reason
                self.summary = self.measured = None
                self.incidents.clear()
                self._waiting.clear()
                self.update_measures({"nodes": []})
                # They can end meanwhile. The state of the next connection has those that still run.
                self.moves.clear()
                for node in self.nodes.values():
                    node.compactions.clear()
            case Gap():
                self.gaps += 1
            case Summary() | IncidentUpdate():
                self._receive_sentences(message)
            case FindingUpdate(open=False):
                self.findings.pop(message.id, None)
            case FindingUpdate():
                if message.id in self.findings or len(self.findings) < MAX_FINDINGS:
                    self.findings[message.id] = message
            case Batch():
                self._process_batch(message, now_ms)

    def _receive_sentences(self, message: Summary | IncidentUpdate) -> None:
        """A summary of another instant, and the messages after it, wait for the statuses that it counts."""
        is_ahead = isinstance(message, Summary) and self.summary is not None and message.at_ms != self.summary.at_ms
        if is_ahead or self._waiting:
            self._waiting.append(message)
            self.show_waiting(len(self._waiting) - MAX_WAITING)
        else:
            self._show_sentences(message)

    @property
    def waiting_count(self) -> int:
        """The number of messages that wait for an answer of ``/api/cluster`` that is requested after them."""
        return len(self._waiting)

    def show_waiting(self, count: int) -> None:
        """Show the first ``count`` messages that wait, and the incidents that belong to the last summary of them."""
        waiting = self._waiting
        while waiting and (count > 0 or isinstance(waiting[0], IncidentUpdate)):
            self._show_sentences(waiting.popleft())
            count -= 1

    def _show_sentences(self, message: Summary | IncidentUpdate) -> None:
        if isinstance(message, Summary):
            self.summary = message
        elif not message.open:
            self.incidents.pop(message.id, None)
        elif message.id in self.incidents or len(self.incidents) < MAX_FINDINGS:
            self.incidents[message.id] = cast(Incident, msgspec.structs.asdict(message))

    def _process_batch(self, batch: Batch, now_ms: int) -> None:
        if batch.history or batch.provisional:
            return
        if batch.snapshot:
            self.is_truncated = batch.truncated
        else:
            second = now_ms // 1_000
            if not self._rates or self._rates[-1][0] != second:
                self._rates.append((second, Counter()))
            self._rates[-1][1].update(
                {_COUNTS[name]: count for name, count in batch.data.summary.items() if name in _COUNTS}
            )
            while self._rates[0][0] < second - RATES_KEPT_S:
                self._rates.popleft()
        for event in batch.data.events:
            self._process_event(event)

    def update_coverage(self, coverage: Mapping[str, Any]) -> None:
        """Process an answer of ``/api/coverage``: the names and connections of the nodes, and their lost events."""
        for each in coverage["nodes"]:
            node = self._get_node(each["node"])
            if node is not None:
                node.name, node.is_connected = each["name"], each["connected"]
                node.lost = sum(lost["events"] or 0 for lost in each["lost"])

    def update_measures(self, timeline: Mapping[str, Any]) -> None:
        """Process an answer of ``/api/timeline`` for the last ``TIMELINE_MS``."""
        by_node = {each["node"]: each for each in timeline["nodes"]}
        for node in self.nodes.values():
            arrays = by_node.get(node.number, {})
            node.measures = {  # Later values replace earlier ones.
                name: value
                for name, steps in _MEASURES.items()
                for value in arrays.get(name, ())[-steps:]
                if value is not None
            }

    def update_statuses(self, cluster: Mapping[str, Any]) -> None:
        """Process an answer of ``/api/cluster``: the verdict about each node and shard.

        Changes after the instant of the summary are shown with a later one.
        """
        later, until_ms = self._later_statuses, self.summary.at_ms if self.summary else None
        if self.change is None:
            until_ms = None  # This answer has no earlier statuses.
            later.clear()
            self.shards.clear()
            for known in self.nodes.values():
                known.state = known.verdict = known.short_name = ""
            self._has_verdicts = False
        self.change = cluster["change"]
        later.extend(cluster["statuses"])
        while later and (until_ms is None or later[0]["changed_ms"] <= until_ms or len(later) > MAX_SHARDS):
            status = later.popleft()
            if "shard" in status:
                self.shards.pop(status["shard"], None)
                if status["state"] != "forgotten" and len(self.shards) < MAX_SHARDS:
                    self.shards[status["shard"]] = status
            elif status["state"] == "forgotten":
                self.nodes.pop(status["node"], None)
            else:
                node = self._get_node(status["node"])
                if node is not None:
                    node.name, node.state = status["name"] or node.name, status["state"]
                    node.verdict, node.short_name = status.get("verdict", ""), status.get("label", "")
                    node.since_ms, node.is_watched = status["since_ms"], status.get("watched", False)
                    self._has_verdicts = bool(node.verdict)

    def _get_node(self, number: int) -> NodeRow | None:
        if number not in self.nodes and len(self.nodes) < MAX_NODES:
            self.nodes[number] = NodeRow(number)
        return self.nodes.get(number)

    def _process_event(self, event: Mapping[str, Any]) -> None:
        data = event["event"]["data"]
        name = kind_of(event)
        if event["event"]["type"] in ("Raft", "Swim"):
            return
        if event["event"]["type"] == "Shard":
            self.moves[data["shard"]] = name
            if name == "Cutover" or len(self.moves) > MAX_SHARDS:
                self.moves.pop(data["shard"])
            return
        node = self._get_node(data.get("node") or event["node"])
        if node is not None:
            self._process_node_event(node, name, event)

    def _process_node_event(self, node: NodeRow, kind: str, event: Mapping[str, Any]) -> None:
        data, shard = event["event"]["data"], event.get("shard")
        match event["event"]["type"], kind:
            case "Wal", "Fsync":
                node.fsync_ms = data["kind"]["ms"]
            case "Compaction", "Start" | "Progress":
                node.compactions.add((shard, data["level"]))
            case "Compaction", "Finish":
                node.compactions.discard((shard, data["level"]))

    # Values for the screen.

    @property
    def members(self) -> list[NodeRow]:
        """The nodes that are shown. Events and coverage also name nodes that the daemon has forgotten."""
        return [node for node in self.nodes.values() if node.verdict or not self._has_verdicts]

    @property
    def labels(self) -> dict[int, str]:
        """A different text for each node."""
        names = {number: node.name or f"node {number}" for number, node in self.nodes.items()}
        return distinct_labels(names, {number: node.short_name for number, node in self.nodes.items()})

    @property
    def worst_incident(self) -> Incident | None:
        """The open incident that the summary is about: one that lasts, the most severe, the newest."""

        def order(each: Incident) -> tuple[bool, bool, int]:
            return all(step["over"] for step in each["steps"]), each["severity"] != "critical", -each["from_ms"]

        return min(self.incidents.values(), key=order, default=None)

    @property
    def open_findings(self) -> list[FindingUpdate]:
        """The open findings, critical ones first, then the oldest first."""
        return sorted(self.findings.values(), key=lambda each: (each.severity != "critical", each.first_ms))

    @property
    def leaderless(self) -> list[int]:
        """The shards without a leader."""
        return self._in_state("none")

    @property
    def unknown_leaders(self) -> list[int]:
        """The shards whose leader is not known."""
        return self._in_state("unknown")

    def with_writes(self, writes: str) -> list[int]:
        """Return the shards with this value of ``writes``."""
        return sorted(number for number, shard in self.shards.items() if shard.get("writes") == writes)

    @property
    def at_risk(self) -> list[int]:
        """The shards that probably take no writes. Their ``writes`` is ``unknown``."""
        return sorted(number for number, shard in self.shards.items() if shard.get("at_risk"))

    def _in_state(self, state: str) -> list[int]:
        return sorted(number for number, shard in self.shards.items() if shard["state"] == state)

    def led_shards(self) -> Counter[int]:
        """Return the number of shards that each node leads."""
        return Counter(shard["leader"] for shard in self.shards.values() if shard["leader"] is not None)

    def rates(self, now_ms: int) -> dict[str, list[int]]:
        """Return the event count of each complete second, oldest first, by type. Types without events are left out."""
        second = now_ms // 1_000
        by_second = dict(self._rates)
        names = {name for counts in by_second.values() for name in +counts}
        whole = range(second - RATES_KEPT_S, second)
        empty: Counter[str] = Counter()
        return {
            each.name: [by_second.get(at, empty)[each.name] for at in whole] for each in TYPES if each.name in names
        }

    @property
    def silences(self) -> list[Silence]:
        """The silences that hold."""
        return [] if self.summary is None else self.summary.silences

    @property
    def verdict(self) -> tuple[str, str]:
        """The severity (such as ``critical`` or ``warning``, ``unknown`` or ``well``), and the reason as a sentence.

        It is the summary of the daemon. Older daemons have none; then it is made from the findings.
        """
        if self.summary is not None:
            sentence = join_sentences(self.summary.title, self.summary.rest, self.summary.also)
            return _severity_of(self.summary), sentence
        found = self.open_findings
        if found:
            more = f" And {len(found) - 1} more." if len(found) > 1 else ""
            return found[0].severity, f"{found[0].detail}{more}"
        if self.connection_error is not None:
            return "unknown", f"No data: {self.connection_error}"
        if not self.nodes:
            return "unknown", "No node has published anything yet."
        labels = self.labels
        away = [labels[n] for n, node in self.nodes.items() if node.is_connected is False and node.state != "left"]
        if away:
            return "unknown", f"No findings, but there is no data from {_join_names(away)}."
        if self.has_statuses and not any(shard["state"] == "led" for shard in self.shards.values()):
            return "unknown", "No findings, but no shard has reported a leader."
        if unknown := self.unknown_leaders:
            shards = _join_names([f"s{each}" for each in unknown])
            return "unknown", f"No findings, but the leader of {shards} is not known."
        return "well", "No findings."


def _severity_of(summary: Summary) -> str:
    nodes, shards = summary.nodes, summary.shards
    working = shards.get("with_writes", shards["led"])
    well_shards = working and working + shards.get("unopened", 0)
    is_well = nodes["total"] == nodes["up"] > 0 and shards["total"] == well_shards
    return summary.severity or ("well" if is_well else "unknown")


def _join_names(names: Sequence[str]) -> str:
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")
