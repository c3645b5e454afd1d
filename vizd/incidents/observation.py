"""What the daemon knew about the nodes during an incident: their versions, and the times in which it lacked events.

An incident can last longer than the log keeps its coverage, so these times are kept here until the incident ends.
"""

from collections.abc import Iterator

import msgspec

from vizd.eventlog.window import CLOSED, FORGOTTEN, INTERRUPTED, SILENT, Window
from vizd.incidents.incident import NodeVersion, Observation, Unseen
from vizd.insight.fold import Insight
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.status import ENDED, NEVER_OPENED, TALKING, NodeStatus

__all__ = ["Observed", "Observer"]

_LOST = "lost"
_TEXTS = {
    CLOSED: "{node} had closed [its stream|their streams]",
    SILENT: "{node} sent no data",
    INTERRUPTED: "the daemon was stopped, or had ended the [stream|streams] of {node}",
    ENDED: "{node} had no [stream|streams]",
    NEVER_OPENED: "{node} had never published",
}
"""By the ``stream`` of a node."""
_MAX_ENDED = 2_000
"""The number of blind spots that have ended: two for each of 1,000 nodes. Beyond it the oldest are dropped."""
_KEPT_MS = 600_000
"""A blind spot is kept this long after its end, since a problem is detected some time after it began."""
_TOGETHER_MS = 2_000
"""Blind spots of one kind whose times differ by less are described together. Losses within it are one blind spot."""
_MAX_VERSIONS = 4
"""The number of versions of one node that are kept: an upgrade and its rollback need three."""
_MAX_ROWS = 20
"""The length of each list in an ``Observation``, which every ended incident stores."""


class _BlindSpot(msgspec.Struct, array_like=True):
    """A time in which events of a node are missing. :ivar kind: ``_LOST``, or a key of ``_TEXTS``."""

    kind: str
    node: int
    from_ms: int
    to_ms: int | None = None
    events: int = 0


class Observed(msgspec.Struct, array_like=True):
    """The state of an ``Observer``.

    :ivar first_ms: when the log began; 0 if this is not known.
    :ivar versions: by node, each version with the time at which it first connected.
    :ivar lasting: the nodes that send no data now.
    :ivar losses: the newest loss of each node, while it can continue.
    :ivar ended: all other blind spots, about in the order of their ends.
    :ivar dropped_ms: the latest end of a blind spot that was dropped because there were too many.
    """

    first_ms: int = 0
    versions: dict[int, list[tuple[int, str]]] = {}
    lasting: dict[int, _BlindSpot] = {}
    losses: dict[int, _BlindSpot] = {}
    ended: list[_BlindSpot] = []
    dropped_ms: int = 0


class Observer:
    """Follows the streams of the nodes. ``insight`` must fold each window first."""

    def __init__(self, cluster: Cluster, insight: Insight) -> None:
        self.state = Observed()
        self._insight = insight
        self._cluster = cluster

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        state = self.state
        if window.seq == 1:
            state.first_ms = window.start_ms
        for mark in window.marks:
            if mark.lost:
                node = mark.publisher.node
                loss = state.losses.setdefault(node, _BlindSpot(_LOST, node, window.start_ms))
                loss.to_ms, loss.events = window.end_ms, min(loss.events + mark.lost, 2**64 - 1)
            if mark.version is not None:
                known = state.versions.setdefault(mark.publisher.node, [])
                if not known or known[-1][1] != mark.version:
                    known[:] = [*known, (window.start_ms, mark.version)][-_MAX_VERSIONS:]
        for status, _ in self._cluster.statuses.of_window:
            if isinstance(status, NodeStatus):
                self._process_node(status)

    def _process_node(self, status: NodeStatus) -> None:
        state, node = self.state, status.node
        kind = TALKING if status.state == FORGOTTEN else status.stream
        before = state.lasting.get(node)
        if before is not None and before.kind == kind:
            return
        if before is not None:
            before.to_ms = status.changed_ms
            state.ended.append(state.lasting.pop(node))
        if kind != TALKING:
            away_ms = None if before else self._cluster.members[node].away_ms
            state.lasting[node] = _BlindSpot(kind, node, away_ms or status.changed_ms)

    def drop_old(self, needed_ms: int) -> None:
        """Drop what no incident needs. Call it once a second.

        :param needed_ms: the begin of the oldest open incident, or the current time.
        """
        state, now_ms, members = self.state, self._cluster.time.now_ms, self._cluster.members
        for node in [node for node, each in state.losses.items() if (each.to_ms or 0) < now_ms - _TOGETHER_MS]:
            state.ended.append(state.losses.pop(node))
        if (count := len(state.ended) - _MAX_ENDED) > 0:
            state.dropped_ms = max(state.dropped_ms, *(each.to_ms or 0 for each in state.ended[:count]))
            del state.ended[:count]
        while state.ended and (state.ended[0].to_ms or 0) < min(needed_ms, now_ms - _KEPT_MS):
            del state.ended[0]
        if len(state.versions) > len(members) + len(members.former):
            state.versions = {n: each for n, each in state.versions.items() if n in members or n in members.former}

    def observation(self, from_ms: int, to_ms: int | None) -> Observation:
        """Return what the daemon knew between two times; ``to_ms`` is ``None`` for the present."""
        versions, unseen = list(self._versions(from_ms, to_ms)), list(self._unseen(from_ms, to_ms))
        first_ms = self.state.first_ms
        return Observation(
            versions=tuple(versions[:_MAX_ROWS]),
            unseen=tuple(unseen[:_MAX_ROWS]),
            is_truncated=max(len(versions), len(unseen)) > _MAX_ROWS or self.state.dropped_ms > from_ms,
            rules_without_data=tuple(self._insight.no_data),
            log_began_ms=first_ms if from_ms - first_ms < 5 * _TOGETHER_MS else None,
            at_ms=self._cluster.time.now_ms,
        )

    def _versions(self, from_ms: int, to_ms: int | None) -> Iterator[NodeVersion]:
        nodes: dict[tuple[str, ...], list[int]] = {}
        for node in sorted(self._cluster.statuses.nodes.keys() | self.state.versions.keys()):
            former = self._cluster.members.former.get(node)
            known = self.state.versions.get(node, [(0, "")])
            before = [version for at_ms, version in known if at_ms <= from_ms][-1:]
            during = [version for at_ms, version in known if from_ms < at_ms and (to_ms is None or at_ms <= to_ms)]
            if (before or during) and (former is None or former.at_ms >= from_ms):
                nodes.setdefault((*before, *during), []).append(node)
        for versions, same in nodes.items():
            yield NodeVersion(self._cluster.members.labels.text(same), versions)

    def _unseen(self, from_ms: int, to_ms: int | None) -> Iterator[Unseen]:
        state, labels, last_ms = self.state, self._cluster.members.labels, to_ms or self._cluster.time.now_ms
        groups: list[list[_BlindSpot]] = []
        spots = [
            _BlindSpot(each.kind, each.node, max(each.from_ms, from_ms), _earlier(each.to_ms, to_ms), each.events)
            for each in (*state.ended, *state.losses.values(), *state.lasting.values())
            if each.from_ms < last_ms and (each.to_ms is None or each.to_ms > from_ms)
        ]
        for spot in sorted(spots, key=lambda each: (each.from_ms, each.node)):
            group = next((each for each in groups if _are_together(each[0], spot)), None)
            if group is not None:
                group.append(spot)
            elif len(groups) <= _MAX_ROWS:
                groups.append([spot])
        for group in groups:
            kind, events = group[0].kind, sum(each.events for each in group)
            text = _TEXTS.get(kind) or f"{events:,} event{'s' * (events > 1)} of {{node}} had been lost"
            clause = labels.clause(text, {each.node for each in group})
            yield Unseen(group[0].from_ms, max(each.to_ms or 0 for each in group) or None, labels.sentence(clause))


def _earlier(*times_ms: int | None) -> int | None:
    return min((each for each in times_ms if each is not None), default=None)


def _are_together(one: _BlindSpot, other: _BlindSpot) -> bool:
    differences = (one.from_ms - other.from_ms, (one.to_ms or 0) - (other.to_ms or 0))
    return one.kind == other.kind and all(abs(each) < _TOGETHER_MS for each in differences)
