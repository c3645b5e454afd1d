"""Decides which LeaderElected or StepDown of a shard is the newest. This is not always the last one in the log.

- An event with a higher term is the newest.
- In the same term, a LeaderElected is the newest. A StepDown is the newest if it is from the node that was elected last
  in this term, or from the publisher of that election.
- An event with a lower term is late and has no effect. There is one exception: it is the newest if each publisher that
  reported the higher term has a new incarnation, or had disconnected before the event. Terms begin again if a cluster
  was wiped, or if it does not store them.
"""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from vizd.events.facet import Facet
from vizd.state.nodes import Node
from vizd.state.snapshots import SnapshotDict

__all__ = ["ShardTerm", "Leadership"]


class ShardTerm(NamedTuple):
    """The term of a shard, with the data that is needed to judge the next event.

    :ivar elected: the leader of the last election in this term, and the publisher of that election; ``None``: no
        election was reported.
    :ivar reporters: the publishers that reported this term, each with its incarnation; ``None`` if it is not known.
    """

    term: int
    elected: tuple[int, int] | None
    reporters: tuple[tuple[int, int | None], ...]


class Leadership:
    """The terms of all shards.

    :cvar MAX_REPORTERS: the maximum number of publishers that are stored for a term. Fewer nodes hold one shard.
    """

    MAX_REPORTERS = 64

    def __init__(self, node_of: Callable[[int], Node | None]) -> None:
        """
        :param node_of: returns a publishing node; ``None`` if it is not known, or not any more.
        """
        self._node_of = node_of
        self._shard_terms = SnapshotDict[bytes, ShardTerm]()

    def snapshot(self) -> Mapping[bytes, ShardTerm]:
        """Return the current terms by key. The result never changes."""
        return self._shard_terms.snapshot()

    def fold_event(self, key: bytes, facet: Facet, term: int, ts: int) -> bool:
        """Process the next LeaderElected or StepDown of the log. Return whether it is the newest of its key.

        :param facet: its nodes are the leader and, if it differs, the publisher; for a StepDown, only the publisher.
        :param ts: the time of the event.
        """
        publisher = facet.nodes[-1]
        election = (facet.nodes[0], publisher) if facet.kind.name == "LeaderElected" else None
        shard_term = self._shard_terms.current.get(key)
        if shard_term is not None and term < shard_term.term and not self._have_reporters_ended(shard_term, ts):
            return False
        if shard_term is None or term != shard_term.term:
            shard_term = ShardTerm(term, None, ())
            is_newest = True
        else:
            is_newest = election is not None or (shard_term.elected is not None and publisher in shard_term.elected)
        reported = ShardTerm(term, election or shard_term.elected, self._reporters(shard_term, publisher))
        if self._shard_terms.current.get(key) != reported:
            self._shard_terms.set_last(key, reported)
        return is_newest

    def _have_reporters_ended(self, shard_term: ShardTerm, ts: int) -> bool:
        for number, incarnation in shard_term.reporters:
            node = self._node_of(number)
            is_running = node is not None and node.incarnation == incarnation and (node.away_ms or ts) >= ts
            if incarnation is None or is_running:
                return False
        return True

    def _reporters(self, shard_term: ShardTerm, publisher: int) -> tuple[tuple[int, int | None], ...]:
        node = self._node_of(publisher)
        reporter = publisher, node.incarnation if node else None
        if reporter in shard_term.reporters:
            return shard_term.reporters
        others = tuple(each for each in shard_term.reporters if each[0] != publisher)
        return (*others, reporter)[: self.MAX_REPORTERS]

    def restore_term(self, key: bytes, shard_term: ShardTerm) -> None:
        """Restore the term of a shard from a keyframe."""
        self._shard_terms.set_last(key, shard_term)

    def delete_term(self, key: bytes) -> None:
        """Delete the term of a shard whose newest event is deleted. Keys of other events are ignored."""
        self._shard_terms.delete_key(key)
