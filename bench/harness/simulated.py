"""Converts the events of a simulated cluster as the gRPC thread does, in this process and on a simulated clock."""

from collections.abc import Iterable, Mapping

from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window_builder import ReceivedMessage
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["NODES", "SHARDS", "START_MS", "TICK_MS", "SimulatedMessages"]

START_MS = 1_765_000_000_000
TICK_MS = 50
NODES, SHARDS = 5, 24


class SimulatedMessages:
    """Decodes events and adds a seq to each, and a mark for each node and tick."""

    def __init__(self, names: Mapping[int, str]) -> None:
        """:param names: names of the nodes, by id."""
        facets = Facets()
        self._decoders = {node: Decoder(node, facets) for node in names}
        self._publishers = {node: PublisherId(node, name, node) for node, name in names.items()}
        self._seqs = dict.fromkeys(names, 0)

    def of(self, events: Iterable[tuple[int, VizEvent]], now_ms: int) -> list[ReceivedMessage]:
        """Return the messages of one tick: one message per node.

        :param events: events with their publishing nodes.
        """
        by_node: dict[int, list[VizEvent]] = {}
        for node, event in events:
            by_node.setdefault(node, []).append(event)
        return [self._message(node, batch, now_ms) for node, batch in by_node.items()]

    def _message(self, node: int, events: list[VizEvent], now_ms: int) -> ReceivedMessage:
        decoded = self._decoders[node].decode(events, now_ms)
        first = self._seqs[node] + 1
        self._seqs[node] += len(events)
        mark = PublisherMark(self._publishers[node], first, self._seqs[node], events=len(events), skew_ms=0)
        return ReceivedMessage(mark, decoded.facets, decoded.fragments, sum(map(len, decoded.fragments)))
