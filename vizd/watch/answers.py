"""Parses the three answers of a norikv-server: its view of the cluster, its health and its metrics.

Any program can listen at a watched address, so each answer is checked, and has limits.
"""

import math
import re
from collections import Counter
from collections.abc import Mapping
from typing import Annotated, NamedTuple

import msgspec
from google.protobuf.message import DecodeError

from vizd.events.to_json import MAX_STRING_BYTES
from vizd.wire.cluster_view_pb2 import ClusterView

__all__ = [
    "ALIVE",
    "Health",
    "Outcomes",
    "RequestTotals",
    "ShardSample",
    "View",
    "WrongAnswer",
    "parse_health",
    "parse_metrics",
    "parse_view",
]

ALIVE = "follower"
"""The state that a view gives to a node that Swim takes to be alive. Despite the word, it says nothing about Raft."""
MAX_SHARDS = 65_536
"""A view with more shards is refused, because the daemon's verdicts would not keep them."""
MAX_PEERS = 1_000
"""A view with more nodes is refused, because the daemon's timeline would not keep them."""
_MAX_SHARD_SAMPLES = 1_000
"""An answer to ``/health`` with more shards is refused. NoriKV describes ten, so there is room for later versions."""

_REQUEST_METRIC = re.compile(
    rb"^(kv_requests_total(?:_total)?|kv_request_duration_ms_(?:sum|count))\{([^}\n]{0,500})\} (\S+)\r?$", re.MULTILINE
)
"""A line of ``/metrics`` about requests: its name, labels and value. The counter's name can end in ``_total`` twice."""
_LABEL = re.compile(rb'\b(operation|status)="(\w*)"')
_WRITE_OPERATIONS = (b"put", b"delete")
_OPEN = b"open"
"""Among the counts by ``status``, the key for the requests that have no status yet."""
_WRONG_METRICS = "does not answer /metrics as a NoriKV node does"
_Count = Annotated[int, msgspec.Meta(ge=0, lt=2**63 - 1)]
"""A term or an index of Raft. It is a u64, but msgspec can check only limits that fit into an i64."""


class WrongAnswer(Exception):
    """An address does not answer as a norikv-server does. The text is a clause that follows the address."""


class View(NamedTuple):
    """What a node knows of its cluster: the first message of ``WatchCluster``.

    :ivar name: the name of the node itself.
    :ivar epoch: 0 at the start of the process. It rises each second, and at each change of Swim.
    :ivar peers: the state in Swim of each other node, by name.
    :ivar shards: for each shard that the node has open, whether the node is its leader.
    :ivar swim_addresses: where each other node listens for Swim, such as ``10.0.1.11:8447``, by name.
    """

    name: str
    epoch: int
    peers: Mapping[str, str]
    shards: Mapping[int, bool]
    swim_addresses: Mapping[str, str] = {}

    @property
    def are_peers_alive(self) -> bool:
        """Whether the node takes all other nodes to be alive."""
        return all(state == ALIVE for state in self.peers.values())

    @property
    def names(self) -> set[str]:
        """The names of all nodes that the node knows, including its own."""
        return {self.name, *self.peers}


class ShardSample(msgspec.Struct, frozen=True):
    """The Raft state of one shard on a node."""

    shard_id: Annotated[int, msgspec.Meta(ge=0, lt=2**32)]
    is_leader: bool
    term: _Count
    commit_index: _Count


class Health(msgspec.Struct, frozen=True):
    """The useful fields of ``/health``. Its ``status`` and ``uptime_seconds`` say nothing about the node.

    :ivar node_id: the name of the node.
    :ivar shard_samples: some of the node's open shards.
    """

    node_id: str
    shard_samples: Annotated[list[ShardSample], msgspec.Meta(max_length=_MAX_SHARD_SAMPLES)]


class Outcomes(NamedTuple):
    """Numbers of writes, or of reads, by their outcome.

    :ivar not_leader: those that the node has refused because it does not lead their shard.
    :ivar failed: those that the node has answered with another error.
    :ivar open: those without a counted outcome. They are in progress, hang, were cancelled, or were invalid.
    """

    succeeded: int = 0
    not_leader: int = 0
    failed: int = 0
    open: int = 0


class RequestTotals(NamedTuple):
    """The gRPC requests of a process since its start, and the sum of the durations of the answered ones."""

    writes: Outcomes = Outcomes()
    reads: Outcomes = Outcomes()
    total_ms: float = 0.0


def parse_view(message: bytes) -> View:
    """Parse a message of ``WatchCluster``.

    :raises WrongAnswer: it is not the view of a NoriKV node, or it exceeds a limit.
    """
    try:
        view = ClusterView.FromString(message)
        name = _own_name(view)
        if len(view.shards) > MAX_SHARDS or len(view.nodes) > MAX_PEERS:
            raise WrongAnswer(f"lists more than {MAX_SHARDS:,} shards or {MAX_PEERS:,} nodes")
        # A node lists only its own replica of each shard.
        shards = {shard.id: shard.replicas[0].leader for shard in view.shards}
    except DecodeError, IndexError:  # IndexError: the view has no node, or a shard has no replica.
        raise WrongAnswer("does not answer with the view of a NoriKV node") from None
    others = [node for node in view.nodes if node.id != name]
    peers = {node.id: node.role for node in others}
    if not all(map(_is_valid_name, (name, *peers))):
        raise WrongAnswer(f"lists a node whose name is empty or over {MAX_STRING_BYTES} bytes long")
    swim_addresses = {node.id: node.addr for node in others if node.addr}
    return View(name, view.epoch, peers, shards, swim_addresses)


def _own_name(view: ClusterView) -> str:
    """Return the name of the node that has sent a view.

    A node lists itself as the first of the nodes, and as the only replica of each shard.
    """
    # A node that leaves may remove itself from ``nodes``, so the shards are more reliable.
    if view.shards:
        return view.shards[0].replicas[0].node_id
    return view.nodes[0].id


def _is_valid_name(name: str) -> bool:
    return 0 < len(name.encode()) <= MAX_STRING_BYTES


def parse_health(body: bytes) -> Health:
    """Parse the answer to ``/health``.

    :raises WrongAnswer: a NoriKV node would not send this answer.
    """
    try:
        return msgspec.json.decode(body, type=Health)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        raise WrongAnswer("does not answer /health as a NoriKV node does") from None


def parse_metrics(body: bytes) -> RequestTotals:
    """Parse the answer to ``/metrics``.

    A counter has the requests that the node has received, and a histogram those that it has answered, by their status.
    The difference is the number of open requests.

    :raises WrongAnswer: a NoriKV node would not send this answer, or it is not complete.
    """
    if not body.rstrip().endswith(b"# EOF"):
        raise WrongAnswer(_WRONG_METRICS)
    writes = Counter[bytes]()
    reads = Counter[bytes]()
    total_ms = 0.0
    for name, label_text, value_text in _REQUEST_METRIC.findall(body):
        value = _parse_value(value_text)
        labels = dict(_LABEL.findall(label_text))
        counts = writes if labels.get(b"operation") in _WRITE_OPERATIONS else reads
        if name.endswith(b"_sum"):
            # The histogram's sum of the durations.
            total_ms += value
        elif name.endswith(b"_count"):
            # The histogram's count of the answered requests.
            counts[labels.get(b"status", b"")] += int(value)
            counts[_OPEN] -= int(value)
        elif b"status" in labels:
            # The counter has a status only for a compare-and-swap that has found another version. The histogram lacks
            # that request, but it has got a correct answer, so it is not open.
            counts[_OPEN] -= int(value)
        else:
            # The counter of the received requests.
            counts[_OPEN] += int(value)
    return RequestTotals(_outcomes(writes), _outcomes(reads), total_ms)


def _parse_value(text: bytes) -> float:
    try:
        value = float(text)
    except ValueError:
        raise WrongAnswer(_WRONG_METRICS) from None
    if not 0 <= value < math.inf:
        raise WrongAnswer(_WRONG_METRICS)
    return value


def _outcomes(counts: Counter[bytes]) -> Outcomes:
    # The difference can be negative, because the node does not read its counter and its histogram at the same instant.
    open_count = max(0, counts[_OPEN])
    return Outcomes(
        succeeded=counts[b"success"], not_leader=counts[b"not_leader"], failed=counts[b"error"], open=open_count
    )
