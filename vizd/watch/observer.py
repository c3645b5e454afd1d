"""Makes events from the answers of one node. It has no clock and no socket.

``docs/reference/watching.md`` lists what each answer shows, and what it does not.
"""

from collections.abc import Container, Iterator

from vizd.watch.answers import Health, RequestTotals, View
from vizd.watch.node_number import node_number
from vizd.wire import vizd_pb2
from vizd.wire.vizd_pb2 import RaftEvt, RequestsEvt, SwimEvt, VizEvent, WatchEvt

__all__ = ["Changes", "Process", "RequestCounter"]

_ALIVE = "follower"
_SWIM_KINDS = {
    _ALIVE: vizd_pb2.SWIM_KIND_ALIVE,
    "suspect": vizd_pb2.SWIM_KIND_SUSPECT,
    "failed": vizd_pb2.SWIM_KIND_CONFIRM,
}
_EXTRA_EPOCHS = 3
"""The epoch rises by up to this number for each node that joins."""
_MAX_INTERVAL_MS = 15_000
"""Longer than any pause between two questions. The requests of a longer interval would be shown at a wrong time."""
_MAX_U32 = 2**32 - 1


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
        self._repeated: set[str] = set()
        """The peers whose unchanged state was reported since they refuse connections."""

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
            is_confirmed = state != _ALIVE and name in refusing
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


class RequestCounter:
    """Makes the events about the requests of one process, from the differences of its totals."""

    def __init__(self, node: int) -> None:
        self._node = node
        self._last: tuple[RequestTotals, int] | None = None

    def of_totals(self, totals: RequestTotals, now_ms: int) -> list[VizEvent]:
        """Return the event for the time since the last totals; none if these are too old, or from another process."""
        last, self._last = self._last, (totals, now_ms)
        if last is None or not 0 < now_ms - last[1] <= _MAX_INTERVAL_MS:
            return []
        succeeded, not_leader, failed, total_ms = (now - before for now, before in zip(totals, last[0], strict=True))
        if not all(0 <= each <= _MAX_U32 for each in (succeeded, not_leader, failed)):
            return []
        requests = RequestsEvt(
            node=self._node, interval_ms=now_ms - last[1], succeeded=int(succeeded), not_leader=int(not_leader),
            failed=int(failed), total_ms=round(max(0.0, total_ms), 3),
        )  # fmt: skip
        return [VizEvent(requests=requests)]
