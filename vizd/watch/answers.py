"""Reads the three answers of a norikv-server: its view of the cluster, its health and its metrics."""

import math
import re
from collections import Counter
from collections.abc import Mapping
from typing import Annotated, NamedTuple

import msgspec
from google.protobuf.message import DecodeError

from vizd.events.to_json import MAX_STRING_BYTES
from vizd.wire.cluster_view_pb2 import ClusterView

__all__ = ["Health", "RequestTotals", "View", "WrongAnswer", "parse_health", "parse_metrics", "parse_view"]

MAX_SHARDS = 65_536
"""As many as the verdicts know."""
MAX_PEERS = 1_000
"""As many as the timeline knows."""
_MAX_SAMPLES = 1_000
"""NoriKV describes ten shards."""

_DURATION = re.compile(rb'kv_request_duration_ms_(sum|count)\{[^}]*?\bstatus="(\w*)"[^}]*\} (\S+)')
_MAX_LINE = 500
"""The lines about requests have up to 110 bytes. The time of the pattern grows faster than a line."""
_Count = Annotated[int, msgspec.Meta(ge=0, lt=2**63 - 1)]


class WrongAnswer(Exception):
    """An address does not answer as a norikv-server does. The text is a clause that follows the address."""


class View(NamedTuple):
    """The first message of ``WatchCluster``.

    :ivar epoch: see ``cluster_view.proto``.
    :ivar peers: the state in Swim of each other node, by name.
    :ivar shards: whether the node leads it, for each shard that it has open.
    """

    name: str
    epoch: int
    peers: Mapping[str, str]
    shards: Mapping[int, bool]


class ShardSample(msgspec.Struct, frozen=True):
    """The Raft state of one shard on a node."""

    shard_id: Annotated[int, msgspec.Meta(ge=0, lt=2**32)]
    is_leader: bool
    term: _Count
    commit_index: _Count


class Health(msgspec.Struct, frozen=True):
    """What is of use in ``/health``. Its ``status`` and ``uptime_seconds`` say nothing about the node."""

    node_id: str
    shard_samples: Annotated[list[ShardSample], msgspec.Meta(max_length=_MAX_SAMPLES)]


class RequestTotals(NamedTuple):
    """The gRPC requests that a process has answered since its start, and the sum of their durations."""

    succeeded: int = 0
    not_leader: int = 0
    failed: int = 0
    total_ms: float = 0.0


def parse_view(message: bytes) -> View:
    """Parse a message of ``WatchCluster``.

    :raises WrongAnswer: it is not the view of a NoriKV node.
    """
    try:
        view = ClusterView.FromString(message)
        # A node that leaves may remove itself from ``nodes``.
        name = view.shards[0].replicas[0].node_id if view.shards else view.nodes[0].id
        if len(view.shards) > MAX_SHARDS or len(view.nodes) > MAX_PEERS:
            raise WrongAnswer(f"lists more than {MAX_SHARDS:,} shards or {MAX_PEERS:,} nodes")
        shards = {each.id: each.replicas[0].leader for each in view.shards}
    except (DecodeError, IndexError):
        raise WrongAnswer("does not answer with the view of a NoriKV node") from None
    peers = {each.id: each.role for each in view.nodes if each.id != name}
    if not all(0 < len(each.encode()) <= MAX_STRING_BYTES for each in (name, *peers)):
        raise WrongAnswer(f"lists a node whose name is empty or over {MAX_STRING_BYTES} bytes long")
    return View(name, view.epoch, peers, shards)


def parse_health(body: bytes) -> Health:
    """Parse the answer to ``/health``.

    :raises WrongAnswer: it is not that of a NoriKV node.
    """
    try:
        return msgspec.json.decode(body, type=Health)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        raise WrongAnswer("does not answer /health as a NoriKV node does") from None


def parse_metrics(body: bytes) -> RequestTotals:
    """Parse the answer to ``/metrics``. Only its histogram has the status of each request.

    :raises WrongAnswer: it is not that of a NoriKV node, or it is not complete.
    """
    counts, total_ms = Counter[bytes](), 0.0
    try:
        if not body.rstrip().endswith(b"# EOF"):
            raise ValueError
        for found in filter(None, (_DURATION.fullmatch(line) for line in body.splitlines() if len(line) <= _MAX_LINE)):
            if not 0 <= (value := float(found[3])) < math.inf:
                raise ValueError
            if found[1] == b"sum":
                total_ms += value
            else:
                counts[found[2]] += int(value)
    except ValueError:
        raise WrongAnswer("does not answer /metrics as a NoriKV node does") from None
    return RequestTotals(counts[b"success"], counts[b"not_leader"], counts[b"error"], total_ms)
