"""Decides which LeaderElected or StepDown of a shard is the newest. This is not always the last one in the log.

- An event with a higher term is the newest.
- In the same term, a LeaderElected is the newest. A StepDown is the newest if it is from the node that was elected last
  in this term, or from the publisher of that election.
- An event with a lower term is late and has no effect. There is one exception: it is the newest if each publisher that
  reported the higher term has a new incarnation, or had disconnected before the event. Terms start again if a cluster
  was wiped, or if it does not store them.
"""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from vizd.events.facet import Facet
from vizd.state.nodes import Node
from vizd.state.snapshots import SnapshotDict

__all__ = ["Leadership", "ShardTerm"]

_Reporters = tuple[tuple[int, int | None], ...]


class ShardTerm(NamedTuple):
    """The term of a shard, with the data that is needed to judge the next event.

    :ivar elected: the leader of the last election in this term, and the publisher of that election; ``None``: no
        election was reported.
    :ivar reporters: the publishers that reported this term, each with its incarnation; ``None`` if it is not known.
    """

    term: int
    elected: tuple[int, int] | None
    reporters: _Reporters


class Leadership:
    """The terms of all shards.

    :cvar MAX_REPORTERS: the maximum number of publishers that are stored for a term. Fewer nodes hold one shard.
    """

    MAX_REPORTERS = 64

    def __init__(self, node_of: Callable[[int], Node | None]) -> None:
        """:param node_of: returns a publishing node; ``None`` if it is not known, or not any more."""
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
        known = self._shard_terms.current.get(key)
        is_late = known is not None and term < known.term and not self._have_reporters_ended(known, ts)
        if is_late:
            return False

        publisher = facet.nodes[-1]
        if known is not None and term == known.term:
            elected = known.elected
            reporters = known.reporters
            # For a StepDown. That of any other node does not end the leadership.
            is_newest = elected is not None and publisher in elected
        else:
            elected = None
            reporters = ()
            is_newest = True
        if facet.kind.name == "LeaderElected":
            elected = (facet.nodes[0], publisher)
            is_newest = True

        updated = ShardTerm(term, elected, self._with_reporter(reporters, publisher))
        # A change can copy the whole dict.
        if updated != known:
            self._shard_terms.set_last(key, updated)
        return is_newest

    def _have_reporters_ended(self, shard_term: ShardTerm, ts: int) -> bool:
        """Return whether all processes that have reported the term are known to have ended before ``ts``."""
        for number, incarnation in shard_term.reporters:
            if incarnation is None:
                return False
            node = self._node_of(number)
            if node is None or node.incarnation != incarnation:
                continue
            if not node.away_ms or node.away_ms >= ts:
                return False
        return True

    def _with_reporter(self, reporters: _Reporters, publisher: int) -> _Reporters:
        """Return ``reporters`` with the current process of ``publisher``, instead of an earlier one."""
        node = self._node_of(publisher)
        incarnation = node.incarnation if node else None
        reporter = (publisher, incarnation)
        if reporter in reporters:
            return reporters
        others = [(number, process) for number, process in reporters if number != publisher]
        return (*others, reporter)[: self.MAX_REPORTERS]

    def restore_term(self, key: bytes, shard_term: ShardTerm) -> None:
        """Restore the term of a shard from a keyframe."""
        self._shard_terms.set_last(key, shard_term)

    def delete_term(self, key: bytes) -> None:
        """Delete the term of a shard whose newest event is deleted. Keys of other events are ignored."""
        self._shard_terms.delete_key(key)
