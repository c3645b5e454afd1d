"""Makes the events about a watched node, its peers and its shards. It has no clock and no socket.

Each answer of a node repeats all that it knows, but an event is published only for what has changed.
``docs/reference/watching.md`` lists what each answer shows, and what it does not.
"""

from collections.abc import Container, Iterator
from typing import NamedTuple

from vizd.watch.answers import ALIVE, Health, View
from vizd.watch.node_number import node_number
from vizd.watch.peer_listing import PeerListing
from vizd.wire import vizd_pb2
from vizd.wire.vizd_pb2 import RaftEvt, SwimEvt, VizEvent, WatchEvt

__all__ = ["Changes"]

_SWIM_KINDS = {
    ALIVE: vizd_pb2.SWIM_KIND_ALIVE,
    "suspect": vizd_pb2.SWIM_KIND_SUSPECT,
    "failed": vizd_pb2.SWIM_KIND_CONFIRM,
}
"""The kind of event for each state that a view can give to a peer."""


class _RaftPosition(NamedTuple):
    term: int
    commit_index: int


class Changes:
    """Makes the events of one stream for a node: at first about all that the node says, then about what changes.

    The object remembers the events that it has returned, and does not repeat them. So the caller has to publish all.
    """

    def __init__(self, node: int) -> None:
        """:param node: the number of the node whose answers are processed."""
        self._node = node
        self._leads: dict[int, bool] = {}
        """For each of the node's shards, whether the node is its leader."""
        self._elected_terms: dict[int, int] = {}
        """For each shard that the node leads, the term of its election, if that was reported."""
        self._positions: dict[int, _RaftPosition] = {}
        """The last position that was reported for each shard."""
        self._peer_states: dict[str, str] = {}
        """The state of each peer in the last view, by name."""
        self._reported_refusing: set[str] = set()
        """The peers whose ports refuse connections, and whose bad state has been reported since that started."""
        self._nodes_by_address: dict[str, int] = {}
        """The locations that were reported."""

    def alive_events(self) -> list[VizEvent]:
        """Return the event for a node that answers for the first time, or after a silence.

        It is an event of Swim, because NoriKV's dashboard learns of nodes only from these.
        """
        return [VizEvent(swim=SwimEvt(node=self._node, kind=vizd_pb2.SWIM_KIND_ALIVE))]

    def location_events(self, node: int, address: str) -> list[VizEvent]:
        """Return the event that a node is watched at an address, unless this stream has reported that."""
        if self._nodes_by_address.get(address) == node:
            return []
        # A node has only one address, so its former one is forgotten.
        self._nodes_by_address = {
            other_address: other_node
            for other_address, other_node in self._nodes_by_address.items()
            if other_node != node
        }
        self._nodes_by_address[address] = node
        return [VizEvent(watch=WatchEvt(node=node, located=WatchEvt.Located(address=address)))]

    def view_events(self, view: View, refusing: Container[str], listing: PeerListing | None = None) -> list[VizEvent]:
        """Return the events about the peers and the shards that have changed since the last view.

        :param refusing: the names of the nodes whose ports refuse connections.
        :param listing: decides when a new peer is listed; ``None``: at once.
        """
        to_list = view.peers.keys() - self._peer_states.keys()
        if listing is not None:
            to_list = listing.take_due(view.peers, new_peers=to_list)
        return [*self._peer_events(view, refusing, to_list), *self._shard_events(view)]

    def _peer_events(self, view: View, refusing: Container[str], to_list: Container[str]) -> Iterator[VizEvent]:
        previous_states = self._peer_states
        self._peer_states = dict(view.peers)
        # A peer whose port has opened again can be reported another time.
        self._reported_refusing = {name for name in self._reported_refusing if name in refusing}
        for name, state in view.peers.items():
            node = node_number(name)
            if name in to_list:
                yield VizEvent(watch=WatchEvt(node=node, peer=WatchEvt.Peer(name=name)))
            # Swim keeps a restarted node as failed, and lists dead ones as alive. So a state counts only if it has
            # changed, or if it is a bad one and the peer's port also refuses connections.
            has_changed = name in previous_states and previous_states[name] != state
            is_newly_refusing = state != ALIVE and name in refusing and name not in self._reported_refusing
            if is_newly_refusing:
                self._reported_refusing.add(name)
            # Swim suspects a peer before it fails, but two views can miss that. The daemon needs the suspicion to tell
            # a new failure from the end of one that the return of the peer has overruled.
            if state == "failed" and previous_states.get(name) == ALIVE:
                yield VizEvent(swim=SwimEvt(node=node, kind=vizd_pb2.SWIM_KIND_SUSPECT))
            if state in _SWIM_KINDS and (has_changed or is_newly_refusing):
                yield VizEvent(swim=SwimEvt(node=node, kind=_SWIM_KINDS[state]))
        # A peer that is no longer listed has left the cluster.
        for name in sorted(previous_states.keys() - view.peers.keys()):
            yield VizEvent(swim=SwimEvt(node=node_number(name), kind=vizd_pb2.SWIM_KIND_LEAVE))

    def _shard_events(self, view: View) -> Iterator[VizEvent]:
        # The pairs of shard and role that are new: the shard was opened, or its role has changed.
        changed_roles = view.shards.items() - self._leads.items()
        for shard, leads in sorted(changed_roles):
            self._leads[shard] = leads
            if not leads and shard in self._elected_terms:
                term = self._elected_terms.pop(shard)
                yield VizEvent(raft=RaftEvt(shard=shard, term=term, step_down=RaftEvt.StepDown()))
            event = VizEvent(owner_shard=shard, watch=WatchEvt(node=self._node))
            role = event.watch.leads if leads else event.watch.follows
            # The role is a message without fields. This is how protobuf marks it as present.
            role.SetInParent()
            yield event

    def health_events(self, health: Health) -> list[VizEvent]:
        """Return the events for the next answer to ``/health``, which has the terms that a view lacks."""
        events = []
        for sample in health.shard_samples:
            shard = sample.shard_id
            # Skip a shard that was opened after the last view. A later answer will have it again.
            if shard not in self._leads:
                continue
            # The two answers are of different moments, so an election counts only if both show it.
            is_leader = sample.is_leader and self._leads[shard]
            if is_leader and self._elected_terms.get(shard) != sample.term:
                self._elected_terms[shard] = sample.term
                elected = RaftEvt.LeaderElected(node=self._node)
                events.append(VizEvent(raft=RaftEvt(shard=shard, term=sample.term, leader_elected=elected)))
            position = _RaftPosition(sample.term, sample.commit_index)
            if self._positions.get(shard) != position:
                self._positions[shard] = position
                reported = WatchEvt.Position(term=position.term, commit_index=position.commit_index)
                events.append(VizEvent(owner_shard=shard, watch=WatchEvt(node=self._node, position=reported)))
        return events
