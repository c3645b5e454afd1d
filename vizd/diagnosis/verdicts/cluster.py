"""The fold that makes the verdicts: it processes each window of the log, in order.

A window has events, and marks: notes on what happened to the streams of the publishers. Both become evidence in
``Members``, ``ClientWrites`` and ``Shards``, which then judge what has changed. Rules and incidents read the time, the
members and the shards from this fold.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from vizd.diagnosis.verdicts.event import Event, LogTime, group_by_mark, read_event
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.nodes.daemon_load import update_load
from vizd.diagnosis.verdicts.nodes.members import Members
from vizd.diagnosis.verdicts.nodes.node_evidence import Member
from vizd.diagnosis.verdicts.nodes.node_timeouts import NodeTimeouts
from vizd.diagnosis.verdicts.nodes.stream_marks import ProcessChange, StreamMarks
from vizd.diagnosis.verdicts.nodes.swim_events import SwimEvents
from vizd.diagnosis.verdicts.nodes.token_refusals import TokenRefusals
from vizd.diagnosis.verdicts.nodes.watch_events import WatchEvents
from vizd.diagnosis.verdicts.shards.shards import Shards
from vizd.diagnosis.verdicts.status import Statuses
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.diagnosis.verdicts.storage.client_writes import ClientWrites
from vizd.diagnosis.verdicts.storage.disk_probes import PROBE_KINDS
from vizd.diagnosis.verdicts.storage.span import Engine, Span
from vizd.diagnosis.verdicts.storage.spans import SPAN_KINDS, Spans, stall_indexes
from vizd.eventlog.disguised_marks import refused_tokens_of
from vizd.eventlog.marks import PublisherMark, requests_simulation_end
from vizd.eventlog.window import Position, Window
from vizd.events.catalogue import KINDS
from vizd.events.facet import kind_table
from vizd.state.coverage import COMPLETE, Coverage
from vizd.state.packed_history import TimeRange
from vizd.state.timeline.fold import Timeline

__all__ = ["Cluster"]

_DECODED_TYPES = ("Swim", "Raft", "Requests", "Watch", "Shard")
"""Of most other events the verdicts need only the kind, the node and the shard, which are known without decoding."""
_DECODED_NAMES = (*SPAN_KINDS, *PROBE_KINDS, "Lsm.Operations")
_DECODED_KINDS = kind_table(lambda kind: kind.type.name in _DECODED_TYPES or str(kind) in _DECODED_NAMES)
_FSYNCS = kind_table(lambda kind: str(kind) == "Wal.Fsync")
_KINDS_OF_SPANS = frozenset(kind for kind in KINDS if str(kind) in (*SPAN_KINDS, "Lsm.L0Stall"))
_ROLE_CHANGES = ("Leads", "Follows", "LeaderElected", "StepDown")
"""The kinds that show that a node has opened a shard, or has started or ceased to lead one."""


class Cluster:
    """The cluster as of the current window. ``coverage`` and ``timeline`` must fold each window first.

    Its state is stored in the keyframes of ``Insight``.

    :ivar coverage: for which times the log has the events of each node.
    :ivar timeline: the event counts and the measurements of the nodes.
    :ivar time: the time of the log.
    :ivar members: the evidence about the nodes.
    :ivar shards: the evidence about the shards.
    :ivar statuses: the verdicts about nodes and shards, which ``members`` and ``shards`` make.
    :ivar history: the verdicts at any time of the log.
    :ivar client_writes: on which nodes the writes of clients fail.
    :ivar spans: the flushes, compactions and stalls that have not ended.
    :ivar swim_events: turns Swim events into evidence.
    :ivar token_refusals: the streams that were recently refused for their token.
    :ivar events: the events of the current window that were decoded, by their index.
    :ivar process_changes: the restarts and disconnects in that window, by the index of the mark that shows each.
    :ivar replaced_marks: the indexes of the marks in that window that are not from the newest process of a member.
    :ivar have_refusals_changed: that window has changed the clause of ``token_refusals``.
    :ivar has_forgotten_simulation: that window has removed all members and shards, which were simulated. It has no
        events.
    :ivar is_rewound: there is no evidence about the time of the statuses, see ``rewind``.
    """

    def __init__(
        self,
        coverage: Coverage,
        timeline: Timeline,
        election_ms: int,
        forget_after_ms: int,
        replication_factor: int | None,
    ) -> None:
        """
        :param election_ms: a shard that has had no leader for this time takes no writes.
        :param forget_after_ms: a node that is away for this time is not a member any more, unless it is still needed.
        :param replication_factor: the number of replicas of each shard; ``None``: it is inferred.
        """
        self.coverage = coverage
        self.timeline = timeline
        self.time = LogTime()
        self.history = StatusHistory()
        self.statuses = Statuses(on_change=self.history.append)
        self.members = Members(self.time, self.statuses, coverage, forget_after_ms)
        self.client_writes = ClientWrites(self.time, self.statuses, self.members)
        self.shards = Shards(
            time=self.time,
            statuses=self.statuses,
            members=self.members,
            client_writes=self.client_writes,
            timeline=timeline,
            replication_factor=replication_factor,
            election_ms=election_ms,
        )
        self.spans = Spans(self.time, self.members, self.shards.reported_ms)
        self.token_refusals = TokenRefusals()
        self.have_refusals_changed = False
        self.events: dict[int, Event] = {}
        self.process_changes: dict[int, ProcessChange] = {}
        self.replaced_marks: set[int] = set()
        self.has_forgotten_simulation = False
        self.is_rewound = False
        self._stream_marks = StreamMarks(self.time, self.members)
        self.swim_events = SwimEvents(self.time, self.members)
        self._watch_events = WatchEvents(self.time, self.members)
        self._node_timeouts = NodeTimeouts(self.time, self.members, has_replicas=self.shards.has_replicas)

    def fold(self, window: Window) -> None:
        """Process the next window of the log: first all its evidence, then the verdicts."""
        self.clear_changes()
        follows_unreadable_windows = window.seq > self.time.position.seq + 1
        if follows_unreadable_windows:
            self.spans.doubt(self.spans)
        self.time.advance(window)
        if requests_simulation_end(window.marks) and self.members.are_of_ended_simulation:
            self._forget_simulation()
        needed_indexes = sorted([*window.indexes_of(_DECODED_KINDS), *stall_indexes(window)])
        for mark_index, mark, event_indexes in group_by_mark(window, needed_indexes):
            if mark is not None and mark.is_of_node:
                self._process_mark(mark_index, mark)
            elif mark is not None and (refused := refused_tokens_of(mark)):
                self.token_refusals.add(refused.streams, self.time.now_ms)
            is_replaced = mark_index in self.replaced_marks
            for index in event_indexes:
                event = read_event(window, index, mark, is_replaced=is_replaced)
                self.events[index] = event
                self._process_event(event)
        if self.members.deaths.by_node:
            self._date_fsyncs_of_duplicates(window)
        self.shards.events.process_facets(window.facets)
        for leader in self.shards.events.new_leaders:
            self.shards.process_win(leader)
        self.settle()
        for leader in self.shards.events.new_leaders:
            if not leader.is_first:
                self.history.append_election(self.time.now_ms, leader.shard)

    def _date_fsyncs_of_duplicates(self, window: Window) -> None:
        """Find out whether a duplicate has stored writes while it was refused. No other verdict decodes an fsync."""
        duplicates = self.members.deaths.duplicates_without_work()
        if not duplicates:
            return
        for mark_index, mark, indexes in group_by_mark(window, window.indexes_of(_FSYNCS)):
            if (
                mark is not None
                and mark.publisher.node in duplicates
                and indexes
                and mark_index not in self.replaced_marks
            ):
                oldest = read_event(window, indexes[0], mark, is_replaced=False)
                self.members.deaths.note_activity(oldest.node, event_time_ms(oldest, self.members, self.time.now_ms))

    def _forget_simulation(self) -> None:
        """Drop all evidence, because the real nodes and shards that follow may have the same numbers."""
        self.has_forgotten_simulation = True
        self.spans.forget_all()
        self.client_writes.forget_all()
        self.shards.forget_all()
        self.members.forget_all()

    def _process_mark(self, mark_index: int, mark: PublisherMark) -> None:
        before = self.members.evidence.get(mark.publisher.node)
        change = self._stream_marks.process_mark(mark)
        if change is not None:
            self.process_changes[mark_index] = change
        if change == "restarted":
            self.shards.process_restart(mark.publisher.node)
            self.client_writes.forget_node(mark.publisher.node)
            self.spans.process_restart(mark.publisher.node, heard_ms=before.heard_ms if before else 0)
        if self.members.is_replaced(mark.publisher):
            self.replaced_marks.add(mark_index)

    def _process_event(self, event: Event) -> None:
        type_name = event.facet.kind.type.name
        if type_name == "Swim":
            self.swim_events.process_event(event)
        elif type_name == "Raft":
            self.shards.events.process_raft_event(event)
        elif type_name == "Shard":
            self.shards.events.process_move(event)
            if event.facet.kind in _KINDS_OF_SPANS and not event.is_from_replaced_process:
                self.spans.process_event(event)
        # The other events say what a process does now, which is no longer true of a replaced one.
        elif event.is_from_replaced_process:
            return
        elif event.facet.kind in _KINDS_OF_SPANS:
            self.spans.process_event(event)
            if event.kind == "L0Stall":
                self.shards.events.process_stall(event)
        elif type_name == "Requests":
            self.client_writes.process_requests(event)
        elif event.kind == "Operations":
            self.shards.events.process_operations(event)
            if event.data["writes_ended"]:
                self.shards.disks.probes.process_write(event.subject_node)
        elif type_name == "Lsm":
            self.shards.process_probe(event)
        else:
            self._watch_events.process_event(event)
            self.shards.events.process_watch_event(event)
        if event.kind in _ROLE_CHANGES:
            self.client_writes.process_role_change(event.node)

    def settle(self) -> None:
        """Judge the nodes whose evidence has changed, and then the shards, whose verdicts depend on the nodes."""
        if self.time.is_new_second:
            awaited = self.members.end_waits()
            self.shards.process_earlier_wins(awaited)
            self.shards.process_missed_writes()
            self._node_timeouts.process_second()
            update_load(self.time, self.members.evidence.values())
            self.have_refusals_changed = self.token_refusals.process_second(self.time.now_ms)
        node_changes = self.members.settle()
        for node in self.client_writes.settle(self.shards.explain_failures):
            self.shards.reconsider_node(node)
        self.shards.settle(node_changes)
        if self.time.is_new_second:
            self.spans.process_second()

    def clear_changes(self) -> None:
        """Forget what the last window has changed."""
        self.statuses.of_window.clear()
        self.members.reports.of_window.clear()
        self.spans.clear_changes()
        self.shards.events.new_leaders.clear()
        self.events.clear()
        self.process_changes.clear()
        self.replaced_marks.clear()
        self.have_refusals_changed = False
        if self.has_forgotten_simulation:
            self.has_forgotten_simulation = False
            self.members.labels.drop_released()

    def trim(self, before_ms: int) -> None:
        """Remove the history before ``before_ms``, where the log starts. This changes no current verdict."""
        self.history.trim(before_ms)
        self.members.reports.trim(before_ms)

    def rewind(self, position: Position, at_ms: int) -> None:
        """Go back to an earlier position, for an incident file that ends there.

        Only the time and the statuses go back, not the evidence. So no window may be folded afterwards.

        :param at_ms: the time of the log at ``position``.
        """
        self.is_rewound = True
        self.time.now_ms = at_ms
        self.time.position = position
        self.history.rewind(at_ms)
        self.statuses.restore(self.history.at(at_ms))

    def take_past(self, source: Cluster, position: Position, time_range: TimeRange) -> None:
        """Take the statuses, reports and names that ``source`` had in a time range, which ends at ``position``."""
        from_ms, at_ms = time_range
        self.history.restore(source.history.stored(time_range))
        self.rewind(position, at_ms)
        self.members.reports.take_past(source.members.reports, time_range)
        # A file has to know the number of voters, and has no other evidence about its members.
        quorums = source.shards.quorums
        is_size_known = quorums.is_size_stated or quorums.least_size >= len(source.members)
        voters = quorums.least_size if is_size_known else 0
        named = [
            (node, Member(stream_ms=at_ms, name=status.name, voters=voters))
            for node, status in self.statuses.nodes.items()
        ]
        former = [(node, member) for node, member in source.members.former.items() if member.at_ms <= at_ms]
        self.members.restore(named, former)
        self.trim(from_ms)

    # Answers.

    def node_text(self, node: int) -> str:
        """Return how a finding names a node: by its full name, or by its number if the name is missing or ambiguous."""
        label = self.members.labels[node]
        # Only a label that would equal another one ends with "#" and the number of its node.
        if "#" in label:
            return label
        return self.node_name(node) or f"node {node}"

    def engine_text(self, source: Event | Span | Engine) -> str:
        """Return the text for a storage engine, or for that of an event or a span, such as "shard 7 on node-1"."""
        node, shard = source.engine if isinstance(source, Event | Span) else source
        name = self.node_text(node)
        if shard is None:
            return name
        return f"shard {shard} on {name}"

    def node_name(self, node: int) -> str | None:
        """Return the name of a node, also of one that is no member any more; ``None`` if it is not known."""
        member = self.members.get(node)
        return member.name if member else self.coverage.name_of(node)

    def subject_with_name(self, subject: Mapping[str, Any]) -> dict[str, Any]:
        """Return a copy of the subject of a finding. If it has the key ``node``, the key ``name`` follows that."""
        named: dict[str, Any] = {}
        for key, value in subject.items():
            named[key] = value
            if key == "node":
                named["name"] = self.node_name(value)
        return named

    @property
    def has_just_resumed(self) -> bool:
        """Whether the daemon's last pause is so recent that a node that runs may not have reconnected yet."""
        return self.time.now_ms < self.time.pause.reconnected_ms

    def has_all_events(self, nodes: Iterable[int], from_ms: int) -> bool:
        """Return whether no events of these nodes are known to be missing since ``from_ms``."""
        for node in nodes:
            covered = self.coverage.range_coverage(node, from_ms, self.time.now_ms)
            if covered is not None and covered.status != COMPLETE:
                return False
        return True
