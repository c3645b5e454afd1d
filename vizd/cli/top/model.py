"""The data that ``top`` shows. It is pure: the caller passes the daemon's messages and answers, and the time.

The live stream brings the summary, incidents, findings and events. The *statuses*, which are the daemon's verdicts
about each node and shard, are polled from ``/api/cluster``. ``waiting`` keeps the summary and the statuses consistent.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Any, Literal, cast

import msgspec

from vizd.cli.event_text import kind_of
from vizd.cli.incident_text import is_over
from vizd.cli.lookup import distinct_labels
from vizd.cli.top.node_row import NodeRow, current_measures, has_young_step, measured_arrays, steps_after
from vizd.cli.top.rates import EventRates
from vizd.cli.top.waiting import WaitingMessages, WaitingStatuses
from vizd.client.incidents import Incident, Silence
from vizd.client.messages import Batch, Connected, Disconnected, FindingUpdate, Gap, IncidentUpdate, Message, Summary
from vizd.messages.statuses import Cluster, NodeStatus, Shards, ShardStatus
from vizd.messages.storage import Storage
from vizd.messages.timeline import Coverage, Timeline

__all__ = ["Model"]

# The model keeps at most this many of each, so that a faulty server can't add them without end. Others are not shown.
MAX_NODES = 10_000
MAX_SHARDS = 100_000
MAX_FINDINGS = 1_000
MAX_INCIDENTS = 1_000


class Model:
    """The status of the cluster, from one daemon.

    :ivar nodes: all nodes that were mentioned, by number. ``members`` has those that are shown.
    :ivar shards: the status of each shard, by number.
    :ivar change: the daemon's number for the last change in the newest answer of ``/api/cluster``. The next request
        asks for the changes after it; ``None``: for all statuses.
    :ivar moves: for each shard that is moving, the kind of its last event, such as ``SnapshotStart``.
    :ivar summary: the summary that is shown; a newer one may be waiting. ``None``: there is none from this connection.
    :ivar findings: the open findings, by id.
    :ivar incidents: the open incidents, by id.
    :ivar shard_measurements: the newest answer of ``/api/shards``; ``None`` if there is none.
    :ivar running_compactions: their number on each node, by ``/api/storage``; ``None`` without a complete answer.
    :ivar rates: the numbers of events in the last seconds.
    :ivar connection_error: why the live stream is not connected; ``None`` if it is, or if no stream is used.
    :ivar is_file: whether the server shows an incident file, as ``vizctl open`` does.
    :ivar request_errors: why the last request of a kind has failed, by the name of its method in ``Top``.
    :ivar knows_forgotten_nodes: false if nodes may have been forgotten unnoticed, until ``update_forgotten_nodes``.
    :ivar gap_count: the number of gaps in the stream.
    :ivar is_truncated: whether keys were missing in the state with which the stream has started.
    """

    def __init__(self, *, has_stream: bool = True) -> None:
        """:param has_stream: whether a live stream will fill the model. If so, it starts as not yet connected."""
        self.nodes: dict[int, NodeRow] = {}
        self.shards: dict[int, ShardStatus] = {}
        self.change: int | None = None
        self.moves: dict[int, str] = {}
        self.summary: Summary | None = None
        self.findings: dict[str, FindingUpdate] = {}
        self.incidents: dict[str, Incident] = {}
        self.shard_measurements: Shards | None = None
        self.running_compactions: Counter[int] | None = None
        self.rates = EventRates()
        self.connection_error: str | None = "connecting" if has_stream else None
        self.is_file = False
        self.request_errors: dict[str, str] = {}
        self.knows_forgotten_nodes = False
        self._forgotten_ms: dict[int, int] = {}
        """When a node was last forgotten, by its number. The next node with this number has the same timeline."""
        self.gap_count = 0
        self.is_truncated = False
        self._has_verdicts = False
        """Whether the status of a node has arrived. Until then, the nodes of events and of the coverage are shown."""
        self._waiting_messages = WaitingMessages()
        self._waiting_statuses = WaitingStatuses()

    # The live stream.

    def process_message(self, message: Message, now_ms: int) -> None:
        """Process a message of the live stream, which has arrived at ``now_ms`` by the daemon's clock."""
        match message:
            case Connected(file=file):
                self.connection_error = None
                self.is_file = file is not None
                self.rates.start(now_ms)
                # The daemon sends the open findings again.
                self.findings.clear()
                # This may be another daemon, which numbers its changes differently.
                self.change = None
                self.knows_forgotten_nodes = False
            case Disconnected(reason=reason):
                self.connection_error = reason
                self._forget_what_can_expire()
            case Gap():
                self.gap_count += 1
            case Summary() | IncidentUpdate():
                for due in self._waiting_messages.add(message, shown=self.summary):
                    self._show(due)
            case FindingUpdate():
                self.update_finding(message)
            case Batch():
                self._process_batch(message, now_ms)

    def _forget_what_can_expire(self) -> None:
        """Forget the data that can become false while there is no connection. The next connection sends it again."""
        self.summary = None
        self.shard_measurements = None
        self.running_compactions = None
        self.incidents.clear()
        self.moves.clear()
        self._waiting_messages.clear()
        for node in self.nodes.values():
            node.measures = {}
            node.fsync_ms = None
            node.had_fsyncs = False
            node.compactions.clear()

    def update_finding(self, finding: FindingUpdate) -> None:
        """Keep a finding if it is open, and remove it otherwise."""
        if not finding.open:
            self.findings.pop(finding.id, None)
        elif finding.id in self.findings or len(self.findings) < MAX_FINDINGS:
            self.findings[finding.id] = finding

    @property
    def has_no_nodes(self) -> bool:
        """Whether the daemon has said that it knows no node."""
        return self.summary is not None and self.summary.nodes["total"] == 0 and not self.summary.severity

    @property
    def waiting_count(self) -> int:
        """The number of messages that wait. Read it before a request for statuses, and pass it to ``show_waiting``."""
        return len(self._waiting_messages)

    def show_waiting(self, count: int) -> None:
        """Show the first ``count`` messages that wait, and the incidents after them up to the next summary."""
        for message in self._waiting_messages.take(count):
            self._show(message)

    def _show(self, message: Summary | IncidentUpdate) -> None:
        if isinstance(message, Summary):
            self.summary = message
        elif not message.open:
            self.incidents.pop(message.id, None)
        elif message.id in self.incidents or len(self.incidents) < MAX_INCIDENTS:
            # ``Incident`` is the map with the fields of this message.
            self.incidents[message.id] = cast(Incident, msgspec.structs.asdict(message))

    def _process_batch(self, batch: Batch, now_ms: int) -> None:
        # A history is not the present.
        if batch.history:
            return
        if batch.snapshot:
            self.is_truncated = batch.truncated
        else:
            self.rates.add(batch.data.summary, now_ms)
        for event in batch.data.events:
            match event["event"]["type"]:
                case "Raft" | "Swim":
                    # What these mean for nodes and leaders is in the statuses.
                    pass
                case "Shard":
                    self._process_move(event)
                case _:
                    self._process_node_event(event, is_from_state=batch.snapshot)

    def _process_move(self, event: Mapping[str, Any]) -> None:
        shard = event["event"]["data"]["shard"]
        step = kind_of(event)
        # A move ends with its cutover.
        if step == "Cutover":
            self.moves.pop(shard, None)
        elif shard in self.moves or len(self.moves) < MAX_SHARDS:
            self.moves[shard] = step

    def _process_node_event(self, event: Mapping[str, Any], *, is_from_state: bool) -> None:
        data = event["event"]["data"]
        # The log of a Raft group reports node 0. Such an event is about its publisher.
        node = self._find_or_add_node(data.get("node") or event["node"])
        if node is None:
            return
        match event["event"]["type"], kind_of(event):
            case "Wal", "Fsync":
                node.note_fsync(data["kind"]["ms"], event["ts"], is_from_state=is_from_state)
            case "Compaction", "Start" | "Progress":
                node.compactions.add((event.get("shard"), data["level"]))
            case "Compaction", "Finish":
                node.compactions.discard((event.get("shard"), data["level"]))

    def _find_or_add_node(self, number: int) -> NodeRow | None:
        """Return the row of a node; ``None`` if there is no room for another one."""
        if number not in self.nodes and len(self.nodes) < MAX_NODES:
            self.nodes[number] = NodeRow(number)
        return self.nodes.get(number)

    # The answers of the HTTP API.

    def update_coverage(self, coverage: Coverage) -> None:
        """Process an answer of ``/api/coverage``: the names and connections of the nodes, and their lost events."""
        for entry in coverage["nodes"]:
            node = self._find_or_add_node(entry["node"])
            if node is not None:
                node.name = entry["name"]
                node.is_connected = entry["connected"]
                node.lost = sum(loss["events"] for loss in entry["lost"] if loss["events"] is not None)

    def update_measures(self, timeline: Timeline, requested_ms: int | None = None) -> None:
        """Process an answer of ``/api/timeline`` for the last ``node_row.TIMELINE_MS``.

        :param requested_ms: the daemon's time at the request; ``None``: all steps are complete.
        """
        is_step_young = requested_ms is not None and has_young_step(timeline, requested_ms)
        arrays_by_node = {node["node"]: measured_arrays(node) for node in timeline["nodes"]}
        for node in self.nodes.values():
            arrays = arrays_by_node.get(node.number, {})
            if node.number in self._forgotten_ms:
                arrays = steps_after(self._forgotten_ms[node.number], arrays, timeline)
            node.measures = current_measures(arrays, is_step_young=is_step_young)
            node.had_fsyncs |= any(value is not None for value in arrays.get("fsync_p99", ()))

    def update_compactions(self, storage: Storage) -> None:
        """Process an answer of ``/api/storage`` with the compactions at the end of the log."""
        may_lack_some = storage["omitted"] or any(group["unfinished"] for group in storage["merged"])
        running_nodes = [span["node"] for span in storage["spans"] if span["end"] == "running"]
        self.running_compactions = None if may_lack_some else Counter(running_nodes)

    def update_forgotten_nodes(self, cluster: Cluster) -> None:
        """Process an answer of ``/api/cluster`` for the time of the timeline."""
        self.knows_forgotten_nodes = True
        for status in cluster["statuses"]:
            if "node" in status and status["state"] == "forgotten":
                self._note_forgotten(status)

    def _note_forgotten(self, status: NodeStatus) -> None:
        if status["node"] in self._forgotten_ms or len(self._forgotten_ms) < MAX_NODES:
            self._forgotten_ms[status["node"]] = status["since_ms"]

    def update_statuses(self, cluster: Cluster) -> None:
        """Process an answer of ``/api/cluster``. A status that is newer than the summary waits for a later call."""
        statuses = cluster["statuses"]
        if cluster.get("truncated"):
            self.knows_forgotten_nodes = False
        if self.change is None or cluster.get("truncated"):
            # The first answer of a connection is shown at once, because it replaces all earlier statuses. So does one
            # that has skipped changes: it does not name the nodes and shards that were forgotten meanwhile.
            self._forget_statuses()
        else:
            statuses = self._waiting_statuses.add(statuses, shown=self.summary)
        self.change = cluster["change"]
        for status in statuses:
            if "shard" in status:
                self._show_shard_status(status)
            else:
                self._show_node_status(status)

    def _forget_statuses(self) -> None:
        self._waiting_statuses.clear()
        self._has_verdicts = False
        self.shards.clear()
        for node in self.nodes.values():
            node.state = ""
            node.verdict = ""
            node.label = ""

    def _show_shard_status(self, status: ShardStatus) -> None:
        # The old status is removed first, so that a known shard has room even at the limit.
        self.shards.pop(status["shard"], None)
        if status["state"] != "forgotten" and len(self.shards) < MAX_SHARDS:
            self.shards[status["shard"]] = status

    def _show_node_status(self, status: NodeStatus) -> None:
        if status["state"] == "forgotten":
            self.nodes.pop(status["node"], None)
            self._note_forgotten(status)
            return
        node = self._find_or_add_node(status["node"])
        if node is None:
            return
        node.name = status["name"] or node.name
        node.state = status["state"]
        node.since_ms = status["since_ms"]
        node.verdict = status["verdict"]
        node.label = status["label"]
        node.is_watched = status["watched"]
        self._has_verdicts = True

    # Values for the screen.

    @property
    def members(self) -> list[NodeRow]:
        """The nodes that are shown."""
        # Events and ``/api/coverage`` also mention nodes that the daemon has forgotten. Those nodes have no verdict.
        if self._has_verdicts:
            return [node for node in self.nodes.values() if node.verdict]
        return list(self.nodes.values())

    @property
    def request_error(self) -> str | None:
        """Why statuses or measurements are outdated; ``None`` if the last request of each kind has succeeded."""
        return next(iter(self.request_errors.values()), None)

    @property
    def statuses_error(self) -> str | None:
        """Why the last request for the statuses has failed; ``None`` if it has not."""
        return self.request_errors.get("read_statuses")

    @property
    def labels(self) -> dict[int, str]:
        """The text to show for each node, by its number. No two nodes have the same."""
        names = {number: node.name or f"node {number}" for number, node in self.nodes.items()}
        labels = {number: node.label for number, node in self.nodes.items()}
        return distinct_labels(names, labels)

    @property
    def worst_incident(self) -> Incident | None:
        """The open incident to show. Ongoing ones have priority, then critical ones, then newer ones."""

        def order(incident: Incident) -> tuple[bool, bool, int]:
            return is_over(incident), incident["severity"] != "critical", -incident["from_ms"]

        return min(self.incidents.values(), key=order, default=None)

    @property
    def open_findings(self) -> list[FindingUpdate]:
        """The open findings, critical ones first, then the oldest first."""
        return sorted(self.findings.values(), key=lambda finding: (finding.severity != "critical", finding.first_ms))

    @property
    def nodes_with_findings(self) -> set[int]:
        """The nodes that are the subject of an open finding."""
        nodes = (finding.subject.get("node") for finding in self.findings.values())
        return {node for node in nodes if isinstance(node, int)}

    @property
    def silences(self) -> list[Silence]:
        """The silences that are in force."""
        if self.summary is None:
            return []
        return self.summary.silences

    @property
    def leaderless(self) -> list[int]:
        """The shards without a leader."""
        return self._shards_with("state", "none")

    @property
    def unknown_leaders(self) -> list[int]:
        """The shards whose leader is not known."""
        return self._shards_with("state", "unknown")

    @property
    def at_risk(self) -> list[int]:
        """The shards that probably take no writes, or to which writes may fail. Their ``writes`` is ``unknown``."""
        return self._shards_with("at_risk", True)

    def shards_by_writes(self, writes: str) -> list[int]:
        """Return the shards whose status has this value in ``writes``: ``yes``, ``no`` or ``unknown``."""
        return self._shards_with("writes", writes)

    def _shards_with(self, field_name: Literal["state", "at_risk", "writes"], value: object) -> list[int]:
        return sorted(number for number, status in self.shards.items() if status[field_name] == value)

    def compaction_count(self, node: NodeRow) -> int:
        """Return the number of compactions that run on a node."""
        if self.running_compactions is None:
            # The events are less exact: they do not show that a compaction has ended with its process.
            return len(node.compactions)
        return self.running_compactions[node.number]

    def led_counts(self) -> Counter[int]:
        """Return the number of shards that each node leads."""
        return Counter(status["leader"] for status in self.shards.values() if status["leader"] is not None)
