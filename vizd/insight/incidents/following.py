"""Adds the status changes of nodes and shards to the incidents that they belong to."""

from collections.abc import Iterable, Mapping
from typing import TypeVar

from vizd.insight.cases import Cases
from vizd.insight.incidents.cluster_view import PRESENT_STATES, StatusChange
from vizd.insight.incidents.observations import Observations
from vizd.insight.incidents.record import MAX_ENTRIES, Entry, LostLeader, Problem, Record
from vizd.insight.status import FORGOTTEN, NodeStatus, ShardStatus

__all__ = ["Followed", "Following"]

_ABSENCE_RULES = ("node-dead", "node-suspected", "node-silent", "swim-flapping", "two-processes")
"""The status changes of the nodes of these findings belong to the incident, and so do those of the shards that they
led."""
_EARLIER_MS = 1_500
"""Leaders may step down this long before other nodes notice that a node can't be reached."""

K = TypeVar("K")
Followed = tuple[dict[int, str], dict[int, str], str | None]
"""The incidents that follow each node, and those that follow each shard; and the one that follows all other nodes."""
_NEVER_MS = 2**63
_KINDS = {"disconnected": "stopped", "suspect": "suspected", "dead": "dead", "left": "left"}


class Following:
    """Decides which incident follows a node or a shard."""

    def __init__(self, observations: Observations, records: Mapping[str, Record]) -> None:
        """
        :param records: all incidents by id.
        """
        self._observed = observations
        self._records = records
        self._by_node: dict[int, str] = {}
        self._by_shard: dict[int, str] = {}
        self._follows_all: str | None = None
        """In this incident, a rule has as many findings as can be open. So it also follows nodes without a finding."""

    # Subjects.

    def follow_problems(self, added: Iterable[tuple[Record, Problem]]) -> None:
        """Follow the subjects of new findings, and add what has happened to them since shortly before the problems
        began.
        """
        new_nodes, new_shards, rules = dict[int, int](), dict[int, int](), set[tuple[str, str]]()
        for record, problem in added:
            from_ms = problem.from_ms - _EARLIER_MS
            if problem.node is None and problem.shard is not None:
                if self._by_shard.get(problem.shard) != record.id:
                    self._follow_shard(record, problem.shard)
                    new_shards[problem.shard] = from_ms
            elif problem.node is not None and problem.rule in _ABSENCE_RULES:
                if self._by_node.get(problem.node) != record.id:
                    self._follow_node(record, problem.node)
                    new_nodes[problem.node] = from_ms
                rules.add((record.id, problem.rule))
        for name, rule in sorted(rules):
            if sum(each.rule == rule for each in self._records[name].open_problems()) >= Cases.MAX_OPEN:
                self._follows_all = name
        if new_nodes or new_shards:
            self._add_earlier_changes(new_nodes, new_shards)

    def _follow_node(self, record: Record, node: int) -> None:
        self._by_node[node] = record.id
        record.copies[node] = self._observed.copies.shards_on(node)[:MAX_ENTRIES]
        record.replicas = record.replicas or self._observed.copies.usual_count()

    def _follow_shard(self, record: Record, shard: int) -> None:
        """Follow a shard in this incident, and no longer in another one."""
        name = self._by_shard.get(shard)
        if name is not None and name != record.id:
            self._records[name].lost_leaders.pop(shard, None)
        self._by_shard[shard] = record.id

    def move_subjects(self, old: Record, new: Record) -> None:
        """Follow the subjects of an incident in another one."""
        for names in (self._by_node, self._by_shard):
            _rename(names, old.id, new.id)
        if self._follows_all == old.id:
            self._follows_all = new.id

    def end(self, record: Record) -> None:
        """Stop to follow the subjects of an incident."""
        for names in (self._by_node, self._by_shard):
            for key in [key for key, name in names.items() if name == record.id]:
                del names[key]
        if self._follows_all == record.id:
            self._follows_all = None

    @property
    def records_about_nodes(self) -> list[Record]:
        """The incidents that follow nodes."""
        return [self._records[name] for name in dict.fromkeys(self._by_node.values())]

    # Changes.

    def add_change(self, change: StatusChange) -> None:
        """Add a new status to the incident that it belongs to, if there is one."""
        name = self._name_for(change)
        if name is not None:
            self._add_change(self._records[name], change)

    def _name_for(self, change: StatusChange) -> str | None:
        status, before = change.status, change.before
        if isinstance(status, NodeStatus):
            is_away = status.state not in (*PRESENT_STATES, "left", FORGOTTEN)
            if is_away and self._follows_all is not None and status.node not in self._by_node:
                self._follow_node(self._records[self._follows_all], status.node)
            return self._by_node.get(status.node)
        if isinstance(before, ShardStatus) and before.leader is not None and status.leader is None:
            name = self._by_node.get(before.leader)
            if name is not None and not self._observed.view.is_present(before.leader):
                return name
        name = self._by_shard.get(status.shard)
        return name if name is not None and self._records[name].is_about_shard(status.shard) else None

    def _add_change(self, record: Record, change: StatusChange) -> None:
        status = change.status
        if isinstance(status, ShardStatus):
            self._follow_shard(record, status.shard)
            _track_shard(record, change, status)
            return
        absence = self._observed.absences.get(status.node)
        is_first = absence is not None and absence.position == change.position
        _track_node(record, change, status, absence.since_ms if absence is not None and is_first else status.since_ms)

    def _add_earlier_changes(self, nodes: dict[int, int], shards: dict[int, int]) -> None:
        """Add the recent changes of some nodes, of the shards that they led, and of some shards.

        :param nodes: since when, for each of them; as ``shards``.
        """
        for change in self._observed.recent.since(min([*nodes.values(), *shards.values()])):
            status, before = change.status, change.before
            if isinstance(status, NodeStatus):
                if self._follows_all is not None and status.node not in self._by_node:
                    self.add_change(change)
                    if status.node in self._by_node:  # Only nodes that are away are followed.
                        nodes[status.node] = status.since_ms
                elif status.since_ms >= nodes.get(status.node, _NEVER_MS):
                    self._add_change(self._records[self._by_node[status.node]], change)
                continue
            former = before.leader if isinstance(before, ShardStatus) and status.leader is None else None
            if former is not None and status.since_ms >= nodes.get(former, _NEVER_MS):
                shards[status.shard] = status.since_ms
                self._follow_shard(self._records[self._by_node[former]], status.shard)
            if status.since_ms >= shards.get(status.shard, _NEVER_MS):
                self._add_change(self._records[self._by_shard[status.shard]], change)

    # Keyframes.

    @property
    def followed(self) -> Followed:
        """The content for a keyframe."""
        return self._by_node, self._by_shard, self._follows_all

    def restore(self, followed: Followed) -> None:
        """Restore the content of a keyframe."""
        self._by_node, self._by_shard, self._follows_all = followed


def _rename(names: dict[K, str], old: str, new: str) -> None:
    for key, name in names.items():
        if name == old:
            names[key] = new


def _track_node(record: Record, change: StatusChange, status: NodeStatus, at_ms: int) -> None:
    """Add a new status of a node that the incident is about.

    :param status: that of the change. :param at_ms: when the change happened.
    """
    before = change.before
    if status.state in PRESENT_STATES:
        if (
            before is not None
            and before.state not in PRESENT_STATES
            and not record.remove_short_absence(status.node, at_ms)
        ):
            record.add_moment("back", Entry(status.node, at_ms), change.position)
    elif status.state != FORGOTTEN:
        was_here = before is None or before.state in PRESENT_STATES
        if was_here or status.state in ("dead", "left"):
            record.add_moment(_KINDS[status.state], Entry(status.node, at_ms), change.position)


def _track_shard(record: Record, change: StatusChange, status: ShardStatus) -> None:
    """Add a new status of a shard that the incident is about, or that was led by one of its nodes.

    If the leader is only disconnected, the shard may still have it. So the loss is added when there is evidence: votes,
    a report about the leader, or the next leader.
    """
    before = change.before
    if status.state == FORGOTTEN:
        record.lost_leaders.pop(status.shard, None)
        return
    lost = record.lost_leaders.get(status.shard)
    if status.state in ("none", "unknown"):
        if lost is None and isinstance(before, ShardStatus) and before.leader is not None:
            lost = LostLeader(before.leader, status.since_ms, change.position, is_certain=False)
            record.lost_leaders[status.shard] = lost
        if lost is not None and not lost.is_certain and status.state == "none":
            _confirm_loss(record, status.shard, lost)
    elif lost is not None:
        if not lost.is_certain and status.leader not in (None, lost.leader):
            _confirm_loss(record, status.shard, lost)
        del record.lost_leaders[status.shard]
        if lost.is_certain or status.leader != lost.leader:
            kind = "returned" if status.leader == lost.leader else "elected"
            record.add_moment(kind, Entry(status.shard, status.since_ms, status.leader), change.position)


def _confirm_loss(record: Record, shard: int, lost: LostLeader) -> None:
    record.lost_leaders[shard] = LostLeader(lost.leader, lost.at_ms, lost.position, is_certain=True)
    record.add_moment("lost", Entry(shard, lost.at_ms, lost.leader), lost.position)
