"""The fold that makes the findings: it passes each window of the log, in order, to the rules.

A fold computes its result from the windows alone. So daemons with the same log and thresholds have the same findings.

Only the events that a rule needs are decoded. They are selected by kind, so a flood of other events costs little.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import compress

from vizd.diagnosis.findings.finding import Finding, FindingStore, Listener
from vizd.diagnosis.findings.keyframe import StoredInsight, keyframe_pieces, read_keyframe, restore_stored
from vizd.diagnosis.findings.rule import Rule, is_engine_stopped
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import Event, group_by_mark, read_event
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.status import DEAD, FORGOTTEN, LEFT, NodeStatus, SubjectStatus
from vizd.diagnosis.verdicts.storage.spans import STALL_LASTS_MS
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Position, Window
from vizd.events.catalogue import KINDS
from vizd.state.packed_history import ALL_TIME, TimeRange

__all__ = ["Insight"]

_NEWEST_ONLY_KINDS = frozenset(kind for kind in KINDS if str(kind) in ("Lsm.L0Stall", "Lsm.WritePressureUpdate"))
"""A node may report thousands of these a second. Only the newest of each node and shard in a window is processed."""
_KIND_NAMES = tuple(str(kind) for kind in KINDS)
"""The full name of each kind of event, such as ``Raft.LeaderElected``, by the index of the kind."""
_KIND_TABLE_BYTES = 256
"""``Window.indexes_of`` takes a table with a byte for each possible index of a kind: 1 if it is to be selected."""
_DEFAULTS = Thresholds()


class Insight:
    """The rules and their findings, as of the current window. ``cluster`` must fold each window first."""

    def __init__(self, cluster: Cluster, thresholds: Thresholds = _DEFAULTS) -> None:
        self.cluster = cluster
        self._finding_store = FindingStore()
        enabled = (rule for rule in RULES if rule.name not in thresholds.disabled)
        self._rules = [rule(cluster, self._finding_store, thresholds) for rule in enabled]
        # There are many marks and statuses of shards, so they are passed only to the few rules that use them.
        self._mark_rules = self._rules_that_override(Rule.process_mark)
        self._shard_rules = self._rules_that_override(Rule.process_shard_status)
        self._span_rules = self._rules_that_override(Rule.process_span)
        self._rules_by_kind = {kind: [rule for rule in self._rules if str(kind) in rule.kinds] for kind in KINDS}
        self._changes_of_rules = [rule.cases.of_window for rule in self._rules]
        self._seen_inputs: set[str] = set()
        """The ``Rule.inputs`` that have occurred: kinds and types of events, ``Hello`` and ``sent_ms``."""

    def _rules_that_override(self, method: Callable[..., None]) -> list[Rule]:
        """Return the enabled rules that have their own version of a method of ``Rule``."""
        return [rule for rule in self._rules if getattr(type(rule), method.__name__) is not method]

    # Folding.

    def fold(self, window: Window) -> None:
        """Process the next window of the log: first its spans, marks and events, then the new verdicts."""
        cluster = self.cluster
        self._clear_changes()
        if cluster.has_forgotten_simulation:
            # The rules do not see the last statuses, which some would take for a recovery.
            for rule in self._rules:
                rule.forget_simulation()
            return
        kind_indexes = set(window.kinds)
        self._record_inputs(kind_indexes)
        for change in cluster.spans.of_window:
            for rule in self._span_rules:
                rule.process_span(change)
        needed_indexes = self._select_events(window, kind_indexes)
        for mark_index, mark, event_indexes in group_by_mark(window, needed_indexes):
            if mark is not None and mark.is_of_node:
                self._process_mark(mark, cluster.process_changes.get(mark_index))
            is_replaced = mark_index in cluster.replaced_marks
            for index in event_indexes:
                # The verdicts have already decoded some of them.
                event = cluster.events.get(index)
                if event is None:
                    event = read_event(window, index, mark, is_replaced=is_replaced)
                if event.facet.kind in _NEWEST_ONLY_KINDS and self._is_outdated(event, mark):
                    continue
                for rule in self._rules_by_kind[event.facet.kind]:
                    rule.process_event(event)
        self._process_statuses(cluster.statuses.of_window)
        if cluster.time.is_new_second:
            for rule in self._rules:
                rule.process_second()
                rule.cases.check_missing_events()
        self._update_findings()

    def forget_inputs(self) -> None:
        """Let ``no_data`` list each rule again, until it gets new input."""
        self._seen_inputs.clear()

    def _is_outdated(self, event: Event, mark: PublisherMark | None) -> bool:
        """Return whether the report of an engine comes from a buffer, and is too old to use."""
        # A node that the daemon makes wait has no newer reports.
        if mark is not None and mark.is_waiting:
            return False
        now_ms = self.cluster.time.now_ms
        return now_ms - event_time_ms(event, self.cluster.members, now_ms) > STALL_LASTS_MS

    def _clear_changes(self) -> None:
        for rule in self.rules_with_changes():
            rule.cases.of_window.clear()

    def trim(self, before_ms: int) -> None:
        """Remove closed findings that ended before ``before_ms``, where the log starts. Fast if there are none."""
        self._finding_store.trim(before_ms)

    def _record_inputs(self, kind_indexes: Iterable[int]) -> None:
        for kind_index in kind_indexes:
            self._seen_inputs.add(_KIND_NAMES[kind_index])
            self._seen_inputs.add(KINDS[kind_index].type.name)

    def _select_events(self, window: Window, kind_indexes: set[int]) -> Sequence[int]:
        """Return the indexes of the events that the rules need, in order.

        :param kind_indexes: the indexes in ``KINDS`` of the kinds that occur in the window.
        """
        kind_names = {_KIND_NAMES[kind_index] for kind_index in kind_indexes}
        all_needed = bytearray(_KIND_TABLE_BYTES)
        newest_needed = bytearray(_KIND_TABLE_BYTES)
        for kind_index in kind_indexes:
            kind = KINDS[kind_index]
            # This also skips a kind that has no rule.
            if all(rule.is_idle(kind_names) for rule in self._rules_by_kind[kind]):
                continue
            if kind in _NEWEST_ONLY_KINDS:
                newest_needed[kind_index] = 1
            else:
                all_needed[kind_index] = 1
        # Events with the same kind, node and shard have the same facet, so a later one replaces an earlier one.
        newest_by_facet = {window.facets[index]: index for index in window.indexes_of(bytes(newest_needed))}
        return sorted([*window.indexes_of(bytes(all_needed)), *newest_by_facet.values()])

    def _process_mark(self, mark: PublisherMark, process_change: str | None) -> None:
        """Pass a mark, which is the log's note on the stream of a node, to the rules. Record it as an input, too.

        :param process_change: ``restarted`` or ``disconnected``, if the mark shows this of the node's process.
        """
        self._seen_inputs.add("Hello")
        if mark.skew_ms is not None:
            self._seen_inputs.add("sent_ms")
        if process_change is not None:
            for rule in self._rules:
                rule.process_node_end(mark.publisher.node, process_change)
        for rule in self._mark_rules:
            rule.process_mark(mark)

    def _process_statuses(self, changes: Iterable[tuple[SubjectStatus, SubjectStatus | None]]) -> None:
        """Pass new verdicts to the rules.

        :param changes: each new status of a node or shard, with the one before it.
        """
        for status, before in changes:
            if isinstance(status, NodeStatus):
                verdict_before = before.verdict if isinstance(before, NodeStatus) else None
                self._process_node_status(status, verdict_before)
            else:
                for rule in self._shard_rules:
                    rule.process_shard_status(status)

    def _process_node_status(self, status: NodeStatus, verdict_before: str | None) -> None:
        has_just_ended = status.verdict in (DEAD, LEFT) and status.verdict != verdict_before
        for rule in self._rules:
            rule.process_node_status(status)
            if status.state == FORGOTTEN:
                rule.cases.close_cases_of_node(status.node)
                rule.process_node_end(status.node, FORGOTTEN)
            elif has_just_ended:
                rule.process_node_end(status.node, status.verdict)

    def _update_findings(self) -> None:
        for rule in self._rules:
            rule.cases.update_findings()
            if rule.stops_engine:
                self._report_stalled_engines(rule)

    def _report_stalled_engines(self, rule: Rule) -> None:
        """Tell the verdicts which engines store no writes. No other fact flows from findings to verdicts."""
        for change in rule.cases.of_window:
            subject = change.case.subject
            # An engine whose events name no shard can't be matched with a replica.
            if "shard" in subject:
                node, shard = subject["node"], subject["shard"]
                self.cluster.shards.set_stalled(node, shard, is_stalled=is_engine_stopped(self._rules, node, shard))

    # Keyframes.

    def keyframe(self, time_range: TimeRange = ALL_TIME) -> Iterator[bytes]:
        """Return the pieces of a keyframe of the rules and of ``cluster``. ``fold`` may run before all are read.

        :param time_range: the history of other times may be left out.
        """
        return keyframe_pieces(self.cluster, self._finding_store, self._rules, self._seen_inputs, time_range)

    def restore(self, pieces: Iterable[bytes], upgrade: Callable[[StoredInsight], StoredInsight] | None = None) -> None:
        """Restore the rules and ``cluster`` from a keyframe. Neither may have folded a window yet.

        The state of a rule that is disabled now is ignored. A rule that the keyframe lacks starts without state.

        :param upgrade: converts what an earlier release has stored in the same version of the format.
        :raises ValueError: the keyframe cannot be read. In that case, nothing has changed.
        """
        stored = read_keyframe(pieces, self.cluster)
        self._load(stored if upgrade is None else upgrade(stored))
        self.cluster.clear_changes()
        self._clear_changes()

    def restore_converted(self, stored: StoredInsight) -> None:
        """As ``restore``, for a keyframe that ``vizd.legacy`` has converted.

        The earlier version of the daemon judged differently, so all nodes and shards are judged again.
        """
        cluster = self.cluster
        self._load(stored)
        cluster.members.reconsider_all()
        cluster.shards.reconsider_all()
        cluster.settle()
        # An earlier version may have opened a finding for a leader that only sends no data.
        for shard, status in cluster.statuses.shards.items():
            if status.writes_reason == "leader-unseen":
                for rule in self._shard_rules:
                    rule.cases.close_case({"shard": shard})
        # The rules see each status again. It is also passed as the previous one, so that no node seems to end just now.
        self._process_statuses((status, status) for status in cluster.statuses.newest())
        self._update_findings()
        cluster.clear_changes()
        self._clear_changes()

    def _load(self, stored: StoredInsight) -> None:
        restore_stored(stored, self.cluster, self._finding_store, self._rules)
        self._seen_inputs |= stored.header.seen

    def rewind(self, position: Position, at_ms: int) -> None:
        """Take the findings back to an earlier position. The rules are not rewound, so no ``fold`` may follow.

        :param at_ms: the time of the log at ``position``.
        """
        self._finding_store.rewind(position, at_ms)

    def take_past(self, source: Insight, position: Position, time_range: TimeRange) -> None:
        """Take the findings that ``source`` had in a time range, which ends at ``position``."""
        from_ms, at_ms = time_range
        self._seen_inputs |= source._seen_inputs
        self._finding_store.restore(source.change_count, source._finding_store.newest_versions)
        self._finding_store.complete_from_ms = source.complete_from_ms
        self.rewind(position, at_ms)
        self._finding_store.trim(from_ms)

    # Answers.

    def listen(self, listener: Listener) -> None:
        """Call ``listener`` with each new version of a finding, and with ``opened``, ``updated`` or ``closed``."""
        self._finding_store.listen(listener)

    @property
    def change_count(self) -> int:
        """The number of changes of findings so far."""
        return self._finding_store.change_count

    def changed_since(self, change: int) -> Iterator[Finding]:
        """Return the newest version of each finding that has changed after ``change``, in the order of the changes."""
        return self._finding_store.changed_since(change)

    def open_findings(self) -> list[Finding]:
        """Return the open findings by severity. Within a severity, the one that has changed last is the first."""
        return self._finding_store.sorted_by_severity(only_open=True)

    def findings(self) -> list[Finding]:
        """Return ``open_findings``, then in the same order the closed ones that are still in the range of the log."""
        return self._finding_store.sorted_by_severity()

    @property
    def complete_from_ms(self) -> int:
        """``findings`` may lack some that ended before this time of the log, because of a limit; 0: it has all."""
        return self._finding_store.complete_from_ms

    @property
    def rules(self) -> Sequence[Rule]:
        """The rules that are enabled, in the order of ``RULES``."""
        return self._rules

    def rules_with_changes(self) -> Iterator[Rule]:
        """Yield the rules whose problems the current window has changed. Fast, because most windows have none."""
        return compress(self._rules, self._changes_of_rules)

    @property
    def no_data(self) -> list[str]:
        """The names of the rules that have had no input yet, and so cannot find anything; in the order of ``RULES``."""
        return [rule.name for rule in self._rules if self._seen_inputs.isdisjoint(rule.inputs)]

    @property
    def truncated(self) -> bool:
        """Whether a rule has reached one of its limits, or shards are ignored because of a limit."""
        return self.cluster.shards.is_full or any(rule.is_truncated for rule in self._rules)
