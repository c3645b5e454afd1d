"""What the daemon knew about the nodes during an incident: their versions, and the times in which it lacked events.

Such a time is called a blind spot. An incident can last longer than the log remembers them, so they are kept here until
the incident ends. Its report lists them.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from vizd.diagnosis.findings.fold import Insight
from vizd.diagnosis.incidents.incident import Incident, NodeVersion, Observation, Unseen
from vizd.diagnosis.incidents.spans import earliest
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.status import ENDED, NEVER_OPENED, TALKING, NodeStatus
from vizd.eventlog.marks import CLOSED, FORGOTTEN, INTERRUPTED, SILENT
from vizd.eventlog.window import Window

__all__ = ["Observed", "Observer"]

_LOST = "lost"
"""The kind of a blind spot in which a node has dropped events, although its stream was open."""
_TEMPLATES = {
    CLOSED: "{node} had closed [its stream|their streams]",
    SILENT: "{node} sent no data",
    INTERRUPTED: "the daemon was stopped, or had ended the [stream|streams] of {node}",
    ENDED: "{node} had no [stream|streams]",
    NEVER_OPENED: "{node} had never published",
}
"""Why events of a node are missing, by ``NodeStatus.stream``. ``[a|b]`` has the forms for one node and for several."""
_MAX_ENDED = 2_000
"""At most this many ended blind spots are kept: two for each of 1,000 nodes. The oldest are dropped first."""
_KEPT_MS = 600_000
"""A blind spot is kept this long after its end, since a problem is detected some time after it started."""
_TOGETHER_MS = 2_000
"""Blind spots of one kind are described together if their starts and their ends differ by less than this."""
_LOSS_PAUSE_MS = 2_000
"""Losses of one node are one blind spot until they pause for longer than this."""
_JUST_BEFORE_MS = 10_000
"""If the log is only this much older than an incident, the problem may be older than the log."""
_MAX_EVENTS = 2**64 - 1
"""The largest number that MessagePack can store. A node can claim to have lost any number of events."""
_MAX_VERSIONS = 4
"""The number of versions of one node that are kept: an upgrade and its rollback need three."""
_MAX_ROWS = 20
"""The maximum length of the versions and of the blind spots in an ``Observation``. Every ended incident stores one."""


class _BlindSpot(msgspec.Struct, array_like=True):
    """A time in which events of a node are missing.

    :ivar kind: ``_LOST``, or the ``NodeStatus.stream`` of the node.
    :ivar to_ms: ``None`` while it lasts.
    :ivar events: for ``_LOST``, their number.
    """

    kind: str
    node: int
    from_ms: int
    to_ms: int | None = None
    events: int = 0

    @property
    def end_ms(self) -> int:
        """``to_ms``; 0 while it lasts."""
        return self.to_ms or 0

    def is_together_with(self, other: _BlindSpot) -> bool:
        """Return whether both have the same kind and nearly the same times."""
        start_together = abs(self.from_ms - other.from_ms) < _TOGETHER_MS
        end_together = abs(self.end_ms - other.end_ms) < _TOGETHER_MS
        return self.kind == other.kind and start_together and end_together


class _VersionRun(NamedTuple):
    """A version of a node, and when the node first connected with it."""

    since_ms: int
    version: str


_NOT_REPORTED = [_VersionRun(0, "")]
"""The runs of a node that has never reported a version."""


class Observed(msgspec.Struct, array_like=True):
    """The state of an ``Observer``, as keyframes store it.

    :ivar first_ms: when the log started, or when a simulation was last forgotten; 0 if this is not known.
    :ivar versions: by node, in order.
    :ivar lasting: the nodes that send no data now.
    :ivar losses: the newest loss of each node, while it can continue.
    :ivar ended: all other blind spots, about in the order of their ends.
    :ivar dropped_ms: the latest end of a blind spot or a version that was dropped because there were too many.
    """

    first_ms: int = 0
    versions: dict[int, list[_VersionRun]] = {}
    lasting: dict[int, _BlindSpot] = {}
    losses: dict[int, _BlindSpot] = {}
    ended: list[_BlindSpot] = []
    dropped_ms: int = 0


class Observer:
    """Follows the streams of the nodes. ``cluster`` must process each window first."""

    def __init__(self, cluster: Cluster, insight: Insight) -> None:
        self.state = Observed()
        self._insight = insight
        self._cluster = cluster

    @property
    def simulation_end_ms(self) -> int:
        """When a simulation was last forgotten; 0 if the log has nothing from before that time, or there was none."""
        log_start_ms = self._cluster.coverage.oldest_ms
        if log_start_ms is None or self.state.first_ms <= log_start_ms:
            return 0
        return self.state.first_ms

    # Recording.

    def forget_simulation(self) -> None:
        """Start again for the real cluster."""
        self.state = Observed(first_ms=self._cluster.time.now_ms)

    def fold(self, window: Window) -> None:
        """Process the next window of the log."""
        if window.seq == 1:
            self.state.first_ms = window.start_ms
        for mark in window.marks:
            if mark.lost:
                self._add_loss(mark.publisher.node, mark.lost, window)
            if mark.version is not None:
                self._add_version(mark.publisher.node, mark.version, window.start_ms)
        for status, _ in self._cluster.statuses.of_window:
            if isinstance(status, NodeStatus):
                self._process_node(status)

    def _add_loss(self, node: int, events: int, window: Window) -> None:
        loss = self.state.losses.setdefault(node, _BlindSpot(_LOST, node, window.start_ms))
        loss.to_ms = window.end_ms
        loss.events = min(loss.events + events, _MAX_EVENTS)

    def _add_version(self, node: int, version: str, at_ms: int) -> None:
        runs = self.state.versions.setdefault(node, [])
        if not runs or runs[-1].version != version:
            runs.append(_VersionRun(at_ms, version))
        if len(runs) > _MAX_VERSIONS:
            del runs[0]
            self.state.dropped_ms = max(self.state.dropped_ms, runs[0].since_ms)

    def _process_node(self, status: NodeStatus) -> None:
        """End the blind spot of a node if its stream has changed, and start the next one unless it sends data."""
        state = self.state
        node = status.node
        # Nothing is missing of a node that is no member any more.
        is_missing = status.stream != TALKING and status.state != FORGOTTEN
        previous = state.lasting.get(node)
        if previous is None:
            if is_missing:
                # A silence is noticed some seconds after the last data.
                from_ms = self._cluster.members[node].away_ms or status.changed_ms
                state.lasting[node] = _BlindSpot(status.stream, node, from_ms)
        elif not is_missing or status.stream != previous.kind:
            previous.to_ms = status.changed_ms
            state.ended.append(state.lasting.pop(node))
            if is_missing:
                state.lasting[node] = _BlindSpot(status.stream, node, status.changed_ms)

    def drop_old(self, needed_ms: int) -> None:
        """End the losses that have paused, and drop what no incident needs. Call it once a second.

        :param needed_ms: the start of the oldest open incident, or the current time.
        """
        state = self.state
        now_ms = self._cluster.time.now_ms
        for loss in list(state.losses.values()):
            if loss.end_ms < now_ms - _LOSS_PAUSE_MS:
                state.ended.append(state.losses.pop(loss.node))
        self._drop_ended(before_ms=min(needed_ms, now_ms - _KEPT_MS))
        self._drop_versions()

    def _drop_ended(self, before_ms: int) -> None:
        """Drop the blind spots beyond ``_MAX_ENDED``, and those that ended before a time."""
        state = self.state
        excess = len(state.ended) - _MAX_ENDED
        if excess > 0:
            last_dropped_ms = max(spot.end_ms for spot in state.ended[:excess])
            state.dropped_ms = max(state.dropped_ms, last_dropped_ms)
            del state.ended[:excess]
        while state.ended and state.ended[0].end_ms < before_ms:
            del state.ended[0]

    def _drop_versions(self) -> None:
        """Drop the versions of nodes that are neither members nor former ones, when the counts show that some exist."""
        state = self.state
        members = self._cluster.members
        if len(state.versions) > len(members) + len(members.former):
            state.versions = {
                node: runs for node, runs in state.versions.items() if node in members or node in members.former
            }

    # Describing.

    def observation(self, incident: Incident) -> Observation:
        """Return what the daemon knew during an incident; for an open one, until the present."""
        from_ms = incident.from_ms
        versions = self._node_versions(from_ms, incident.to_ms)
        groups = _group_spots(self._spots_during(incident))
        has_too_many_rows = len(versions) > _MAX_ROWS or len(groups) > _MAX_ROWS
        first_ms = self.state.first_ms
        is_log_new = from_ms - first_ms < _JUST_BEFORE_MS and not self.simulation_end_ms
        log_began_ms = first_ms if is_log_new else None
        return Observation(
            versions=tuple(versions[:_MAX_ROWS]),
            unseen=tuple(map(self._describe_group, groups[:_MAX_ROWS])),
            is_truncated=has_too_many_rows or self.state.dropped_ms > from_ms,
            rules_without_data=tuple(self._insight.no_data),
            log_began_ms=log_began_ms,
            at_ms=self._cluster.time.now_ms,
        )

    def _node_versions(self, from_ms: int, to_ms: int | None) -> list[NodeVersion]:
        """Return the nodes that were members in this time, grouped by the versions that they ran."""
        members = self._cluster.members
        nodes_by_versions: dict[tuple[str, ...], list[int]] = {}
        for node in sorted(self._cluster.statuses.nodes.keys() | self.state.versions.keys()):
            former = members.former.get(node)
            if former is not None and former.at_ms < from_ms:
                continue
            versions = _versions_between(self.state.versions.get(node, _NOT_REPORTED), from_ms, to_ms)
            if versions:
                nodes_by_versions.setdefault(versions, []).append(node)
        return [NodeVersion(members.labels.text(nodes), versions) for versions, nodes in nodes_by_versions.items()]

    def _spots_during(self, incident: Incident) -> Iterator[_BlindSpot]:
        """Yield the parts of the blind spots that are in the time of an incident, and a loss that has opened it."""
        state = self.state
        from_ms = incident.from_ms
        to_ms = incident.to_ms
        last_ms = to_ms or self._cluster.time.now_ms
        for spot in (*state.ended, *state.losses.values(), *state.lasting.values()):
            overlaps = spot.from_ms < last_ms and (spot.to_ms is None or spot.to_ms > from_ms)
            # The incident about a loss starts at the end of the window that reports it, where the loss ends.
            has_opened_it = spot.kind == _LOST and spot.to_ms == from_ms and spot.node in incident.nodes
            if overlaps or has_opened_it:
                yield replace(spot, from_ms=max(spot.from_ms, from_ms), to_ms=earliest(spot.to_ms, to_ms))

    def _describe_group(self, spots: Sequence[_BlindSpot]) -> Unseen:
        first = spots[0]
        if first.kind == _LOST:
            count = sum(spot.events for spot in spots)
            noun = "events" if count > 1 else "event"
            template = f"{count:,} {noun} of {{node}} had been lost"
        else:
            # A newer daemon may have stored a way for a stream to end that this one does not know.
            template = _TEMPLATES.get(first.kind, _TEMPLATES[ENDED])
        labels = self._cluster.members.labels
        clause = labels.clause(template, {spot.node for spot in spots})
        to_ms = None
        if first.to_ms is not None:
            to_ms = max(spot.end_ms for spot in spots)
        return Unseen(first.from_ms, to_ms, labels.sentence(clause))


def _versions_between(runs: Sequence[_VersionRun], from_ms: int, to_ms: int | None) -> tuple[str, ...]:
    """Return the version that a node ran at ``from_ms``, and those that followed until ``to_ms``."""
    before = [run.version for run in runs if run.since_ms <= from_ms]
    during = [run.version for run in runs if from_ms < run.since_ms and (to_ms is None or run.since_ms <= to_ms)]
    return (*before[-1:], *during)


def _group_spots(spots: Iterable[_BlindSpot]) -> list[list[_BlindSpot]]:
    """Return the groups of spots that are described together, the earliest first.

    There is at most one group more than ``_MAX_ROWS``, from which the caller sees that there are too many. Spots that
    fit none of these groups are left out.
    """
    groups: list[list[_BlindSpot]] = []
    for spot in sorted(spots, key=lambda spot: (spot.from_ms, spot.node)):
        group = next((group for group in groups if group[0].is_together_with(spot)), None)
        if group is not None:
            group.append(spot)
        elif len(groups) <= _MAX_ROWS:
            groups.append([spot])
    return groups
