"""Makes events from the answers of one node. It has no clock and no socket.

``docs/reference/watching.md`` lists what each answer shows, and what it does not.
"""

from collections import deque
from collections.abc import Container, Iterator

from vizd.watch.answers import ALIVE, Health, Outcomes, RequestTotals, View
from vizd.watch.node_number import node_number
from vizd.wire import vizd_pb2
from vizd.wire.vizd_pb2 import RaftEvt, RequestsEvt, SwimEvt, VizEvent, WatchEvt

__all__ = ["Changes", "Process", "RequestCounter"]

_SWIM_KINDS = {
    ALIVE: vizd_pb2.SWIM_KIND_ALIVE,
    "suspect": vizd_pb2.SWIM_KIND_SUSPECT,
    "failed": vizd_pb2.SWIM_KIND_CONFIRM,
}
_EXTRA_EPOCHS = 3
"""The epoch rises by up to this number for each node that joins."""
_MAX_INTERVAL_MS = 15_000
"""Longer than any pause between two questions. The requests of a longer interval would be shown at a wrong time."""
_MAX_COUNT = 2**31 - 1
"""The sum of the writes and the reads has to fit into a u32."""
_OPEN_READINGS = 3
"""Requests count as unanswered when that many were open in this number of readings in a row."""
_LEVEL_READINGS = 30
"""A number of open requests that was reached within this many readings is usual, and does not count again."""


def _has_begun_within(view: View, time_ms: int) -> bool:
    """Return whether the epoch is that of a process that has run for at most this time."""
    return view.epoch <= time_ms // 1_000 + _EXTRA_EPOCHS * (1 + len(view.peers))


class Process:
    """One process of a node, as far as its views show that it is the same.

    :ivar view: its newest view.
    :ivar has_refused: its port has refused a connection since that view.
    """

    def __init__(self, view: View, now_ms: int) -> None:
        """
        :param now_ms: a monotonic clock, as in the other methods.
        """
        self.view, self._view_ms = view, now_ms
        self.has_refused = False

    def continue_with(self, view: View, now_ms: int) -> bool:
        """Take the next view if it is from the same process. Return whether it is.

        One sign of a restart is not enough: two updates of the view can overtake each other, and a firewall can refuse
        connections to a process that runs. A process never closes a shard.
        """
        before = self.view
        has_sign = self.has_refused or view.epoch < before.epoch or not view.shards.keys() >= before.shards.keys()
        if view.name != before.name or (has_sign and _has_begun_within(view, now_ms - self._view_ms)):
            return False
        self.view, self._view_ms, self.has_refused = view, now_ms, False
        return True


class Changes:
    """The events of one stand-in stream: at first all that a node says of itself, then what changes."""

    def __init__(self, node: int) -> None:
        self._node = node
        self._shards: dict[int, bool] = {}
        self._terms: dict[int, int] = {}
        """The terms of the elections that were reported, while the node leads these shards."""
        self._positions: dict[int, tuple[int, int]] = {}
        self._peers: dict[str, str] = {}
        self._locations: dict[str, int] = {}
        self._repeated: set[str] = set()
        """The peers whose unchanged state was reported since they refuse connections."""

    def of_first_answer(self) -> list[VizEvent]:
        """Return the event for a node that answers for the first time, or after a silence.

        NoriKV's dashboard learns of nodes only from Swim.
        """
        return [VizEvent(swim=SwimEvt(node=self._node, kind=vizd_pb2.SWIM_KIND_ALIVE))]

    def of_location(self, node: int, address: str) -> list[VizEvent]:
        """Return the event that a node is watched at an address, unless this stream has reported that."""
        if self._locations.get(address) == node:
            return []
        self._locations = {each: other for each, other in self._locations.items() if other != node}
        self._locations[address] = node
        return [VizEvent(watch=WatchEvt(node=node, located=WatchEvt.Located(address=address)))]

    def of_view(self, view: View, refusing: Container[str]) -> list[VizEvent]:
        """Return the events for the next view.

        :param refusing: the names of the nodes whose ports refuse connections.
        """
        return [*self._of_peers(view, refusing), *self._of_shards(view)]

    def _of_peers(self, view: View, refusing: Container[str]) -> Iterator[VizEvent]:
        """Swim keeps a restarted node as failed, and lists dead ones as alive. So a state counts only if it has
        changed, or if the port of that node agrees.
        """
        before, self._peers = self._peers, dict(view.peers)
        self._repeated = {name for name in self._repeated if name in refusing}
        for name, state in view.peers.items():
            node = node_number(name)
            if name not in before:
                yield VizEvent(watch=WatchEvt(node=node, peer=WatchEvt.Peer(name=name)))
            is_confirmed = state != ALIVE and name in refusing
            has_changed = before.get(name, state) != state
            if state in _SWIM_KINDS and (has_changed or (is_confirmed and name not in self._repeated)):
                yield VizEvent(swim=SwimEvt(node=node, kind=_SWIM_KINDS[state]))
            if is_confirmed:
                self._repeated.add(name)
        for name in sorted(before.keys() - view.peers.keys()):
            yield VizEvent(swim=SwimEvt(node=node_number(name), kind=vizd_pb2.SWIM_KIND_LEAVE))

    def _of_shards(self, view: View) -> Iterator[VizEvent]:
        for shard, leads in sorted(view.shards.items() - self._shards.items()):
            self._shards[shard] = leads
            if not leads and shard in self._terms:
                yield VizEvent(raft=RaftEvt(shard=shard, term=self._terms.pop(shard), step_down=RaftEvt.StepDown()))
            event = VizEvent(owner_shard=shard, watch=WatchEvt(node=self._node))
            (event.watch.leads if leads else event.watch.follows).SetInParent()
            yield event

    def of_health(self, health: Health) -> list[VizEvent]:
        """Return the events for the next answer to ``/health``. A leader has a term if both answers show it."""
        events = []
        for sample in health.shard_samples:
            shard, position = sample.shard_id, (sample.term, sample.commit_index)
            if shard not in self._shards:
                continue
            if sample.is_leader and self._shards[shard] and self._terms.get(shard) != sample.term:
                self._terms[shard] = sample.term
                elected = RaftEvt.LeaderElected(node=self._node)
                events.append(VizEvent(raft=RaftEvt(shard=shard, term=sample.term, leader_elected=elected)))
            if self._positions.get(shard) != position:
                self._positions[shard] = position
                seen = WatchEvt.Position(term=sample.term, commit_index=sample.commit_index)
                events.append(VizEvent(owner_shard=shard, watch=WatchEvt(node=self._node, position=seen)))
        return events


class _OutcomeCounter:
    """The differences between the totals of the writes, or of the reads, of one process."""

    def __init__(self, first: Outcomes) -> None:
        self._last = first
        self._open_counts = deque([first.open], maxlen=_OPEN_READINGS)
        self._levels = deque([first.open], maxlen=_LEVEL_READINGS)

    def difference(self, totals: Outcomes) -> Outcomes | None:
        """Return what the next totals add; ``None`` if they can't be of the same process.

        A busy node always has some open requests. Those that hang show as a lowest number that rises.
        """
        self._open_counts.append(totals.open)
        level = min(self._open_counts)
        added = Outcomes(
            succeeded=totals.succeeded - self._last.succeeded,
            not_leader=totals.not_leader - self._last.not_leader,
            failed=totals.failed - self._last.failed,
            open=max(0, level - max(self._levels)),
        )
        self._levels.append(level)
        self._last = totals
        return added if all(0 <= each <= _MAX_COUNT for each in added) else None


class RequestCounter:
    """Makes the events about the requests of one process, from the differences of its totals."""

    def __init__(self, node: int) -> None:
        self._node = node
        self._begin(RequestTotals(), now_ms=None)

    def _begin(self, totals: RequestTotals, now_ms: int | None) -> None:
        self._writes = _OutcomeCounter(totals.writes)
        self._reads = _OutcomeCounter(totals.reads)
        self._total_ms = totals.total_ms
        self._last_ms = now_ms

    def of_totals(self, totals: RequestTotals, now_ms: int) -> list[VizEvent]:
        """Return the event for the time since the last totals; none if these are too old, or from another process."""
        interval_ms = 0 if self._last_ms is None else now_ms - self._last_ms
        writes = self._writes.difference(totals.writes)
        reads = self._reads.difference(totals.reads)
        if writes is None or reads is None or not 0 < interval_ms <= _MAX_INTERVAL_MS:
            self._begin(totals, now_ms)
            return []
        total_ms = totals.total_ms - self._total_ms
        self._total_ms = totals.total_ms
        self._last_ms = now_ms
        requests = RequestsEvt(
            node=self._node,
            interval_ms=interval_ms,
            succeeded=writes.succeeded + reads.succeeded,
            not_leader=writes.not_leader + reads.not_leader,
            failed=writes.failed + reads.failed,
            total_ms=round(max(0.0, total_ms), 3),
            writes_succeeded=writes.succeeded,
            writes_not_leader=writes.not_leader,
            writes_failed=writes.failed,
            writes_unanswered=writes.open,
            reads_succeeded=reads.succeeded,
            reads_not_leader=reads.not_leader,
            reads_failed=reads.failed,
            reads_unanswered=reads.open,
        )
        return [VizEvent(requests=requests)]
