"""Decides which LeaderElected or StepDown of a shard is the newest. This is not always the last one in the log.

- An event with a higher term is the newest.
- In the same term, a LeaderElected is the newest. A StepDown is the newest if it is from the node that was elected last
  in this term, or from the publisher of that election.
- An event with a lower term is late and has no effect. But terms start again if a cluster is wiped, or does not store
  its terms. So such an event is the newest after all if each publisher of the higher term has restarted, or had
  disconnected before the time of the event.
"""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from vizd.events.facet import Facet
from vizd.state.nodes import Node
from vizd.state.snapshots import SnapshotDict

__all__ = ["Election", "Leadership", "Reporter", "ShardTerm"]


class Election(NamedTuple):
    """The node that was elected, and the node that has published this."""

    leader: int
    publisher: int


class Reporter(NamedTuple):
    """The process that has published a term. Its incarnation is ``None`` if the node was not known."""

    node: int
    incarnation: int | None


class ShardTerm(NamedTuple):
    """The term of a shard, with the data that is needed to judge the next event. Keyframes store it as nested arrays.

    :ivar elected: the last election in this term; ``None``: none was reported.
    :ivar reporters: the processes that have published this term, at most one of each node.
    """

    term: int
    elected: Election | None
    reporters: tuple[Reporter, ...]


class Leadership:
    """The terms of all shards.

    :cvar MAX_REPORTERS: further publishers of a term are not stored. A real shard has far fewer replicas.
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
        :param ts: the time of the event by the clock of its node, in milliseconds since the Unix epoch.
        """
        known = self._shard_terms.current.get(key)
        is_late = known is not None and term < known.term and not self._have_reporters_ended(known, ts)
        if is_late:
            return False

        publisher = facet.nodes[-1]
        if known is not None and term == known.term:
            elected = known.elected
            reporters = known.reporters
            # The StepDown of any other node does not end the leadership.
            is_newest = elected is not None and publisher in (elected.leader, elected.publisher)
        else:
            elected = None
            reporters = ()
            is_newest = True
        if facet.kind.name == "LeaderElected":
            elected = Election(leader=facet.nodes[0], publisher=publisher)
            is_newest = True

        updated = ShardTerm(term, elected, self._with_reporter(reporters, publisher))
        # An equal value is not set, because the first change after a snapshot copies the whole dict.
        if updated != known:
            self._shard_terms.set_last(key, updated)
        return is_newest

    def _have_reporters_ended(self, shard_term: ShardTerm, ts: int) -> bool:
        """Return whether all processes that have reported the term are known to have ended before ``ts``."""
        return all(self._has_ended(reporter, ts) for reporter in shard_term.reporters)

    def _has_ended(self, reporter: Reporter, ts: int) -> bool:
        # Without the incarnation, nothing can show that the process has ended.
        if reporter.incarnation is None:
            return False
        node = self._node_of(reporter.node)
        # The node was deleted or has restarted.
        if node is None or node.incarnation != reporter.incarnation:
            return True
        return node.away_ms is not None and node.away_ms < ts

    def _with_reporter(self, reporters: tuple[Reporter, ...], publisher: int) -> tuple[Reporter, ...]:
        """Return ``reporters`` with the current process of ``publisher``, instead of an earlier one."""
        node = self._node_of(publisher)
        incarnation = node.incarnation if node else None
        reporter = Reporter(publisher, incarnation)
        if reporter in reporters:
            return reporters
        others = [other for other in reporters if other.node != publisher]
        return (*others, reporter)[: self.MAX_REPORTERS]

    def restore_term(self, key: bytes, shard_term: ShardTerm) -> None:
        """Restore the term of a shard from a keyframe."""
        self._shard_terms.set_last(key, shard_term)

    def delete_term(self, key: bytes) -> None:
        """Delete the term of a shard whose newest event is deleted. Keys of other events are ignored."""
        self._shard_terms.delete_key(key)
