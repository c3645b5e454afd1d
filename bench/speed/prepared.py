"""Prepares the messages of a publisher, so that only the time and a seq have to be inserted when they are sent.

A message consists of its serialized events, preceded by the fields that
are set when it is sent; protobuf merges such parts. The ``ts_ms`` of the events is replaced in place. Its encoding has
the same length from 2004 to 2109.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from bench.harness.busy import BusyCluster
from bench.harness.simulated import SHARDS, START_MS
from vizd.client.encode import events_message, framed_event
from vizd.sim.cluster import SimulatedCluster
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["Message", "heartbeat", "prepared", "request"]

_SIMULATED_PER_S = 20_000
"""A busy cluster, whose events are mostly fsyncs."""
_STEP_MS = 500
_SEED = 1
_TS = VizEvent(ts_ms=START_MS).SerializeToString()


@dataclass(frozen=True, slots=True)
class Message:
    """A message with events of one node.

    :ivar body: the serialized events, which all have the same timestamp.
    """

    events: int
    body: bytes


def prepared(nodes: int, per_node: int, per_message: int, *, is_real_mix: bool = False) -> list[list[Message]]:
    """Return the messages of each node, which a publisher sends repeatedly.

    :param per_node: approximate number of events per node.
    :param is_real_mix: the events are those of ``BusyCluster``, and not of the simulator.
    """
    cluster = (
        BusyCluster(nodes, _SIMULATED_PER_S, _SEED, START_MS)
        if is_real_mix
        else SimulatedCluster(nodes, SHARDS, _SIMULATED_PER_S, _SEED, START_MS)
    )
    by_node: dict[int, list[bytes]] = {node: [] for node in cluster.names}
    now_ms = START_MS
    while min(map(len, by_node.values())) < per_node:
        now_ms += _STEP_MS
        for node, event in cluster.advance(now_ms):
            event.ts_ms = START_MS
            by_node[node].append(framed_event(event))
    return [_messages(events, per_message) for events in by_node.values()]


def _messages(events: Sequence[bytes], per_message: int) -> list[Message]:
    whole = range(0, len(events) - per_message + 1, per_message)
    return [Message(per_message, b"".join(events[at : at + per_message])) for at in whole]


def request(message: Message, first_seq: int, now_ms: int) -> bytes:
    """Return a serialized ``PublishRequest``.

    :param now_ms: ``sent_ms`` and the timestamp of all events, in milliseconds since the Unix epoch.
    """
    body = message.body.replace(_TS, VizEvent(ts_ms=now_ms).SerializeToString())
    return events_message(first_seq, now_ms, 0, (body,))


def heartbeat(next_seq: int, now_ms: int) -> bytes:
    """Return a serialized ``PublishRequest`` without events."""
    return events_message(next_seq, now_ms, 0)
