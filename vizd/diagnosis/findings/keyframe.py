"""Saves the verdicts and the findings in the part ``insight`` of a keyframe, and restores them from it.

A keyframe is the saved state at one position of the log, from which a daemon continues after a restart. It consists of
small *pieces*, so that writing it never blocks for long. This part has a header, then the evidence of ``Cluster``, then
the findings, and then the cases and the memory of each rule.

The structs are the stored format. Their tags and the order of their fields must stay, and so must the names of the
fields of ``Evidence``, which is not stored as an array.
"""

from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from itertools import chain
from typing import Any

import msgspec

from vizd.diagnosis.findings.case import Case
from vizd.diagnosis.findings.finding import Finding, FindingStore
from vizd.diagnosis.findings.rule import Rule, is_engine_stopped
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.nodes.contests import Contest
from vizd.diagnosis.verdicts.nodes.deaths import Death
from vizd.diagnosis.verdicts.nodes.node_evidence import FormerMember, Member
from vizd.diagnosis.verdicts.nodes.reports import EndedReport, Report
from vizd.diagnosis.verdicts.nodes.token_refusals import TokenRefusals
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import SubjectStatus
from vizd.diagnosis.verdicts.status_history import Segment, StoredHistory
from vizd.diagnosis.verdicts.storage.client_writes import NodeWrites
from vizd.diagnosis.verdicts.storage.disk_probes import Probe
from vizd.diagnosis.verdicts.storage.disks import NodeFsyncs
from vizd.diagnosis.verdicts.storage.spans import OpenSpan, Trigger
from vizd.state.codec import KeyframeCodec, batched
from vizd.state.packed_history import Chunk, PackedHistory, TimeRange
from vizd.state.snapshots import Entries

__all__ = [
    "VERSION",
    "Evidence",
    "InsightHeader",
    "RuleContent",
    "RuleMemory",
    "StoredInsight",
    "keyframe_pieces",
    "read_keyframe",
    "restore_stored",
]

VERSION = 2
"""The version of the format. Increase it with each change of the format, including a change of what a rule stores.
A new table, rule or memory, or a new last field with a default, needs none. ``vizd.legacy`` reads version 1."""
_ROWS = 256
"""The number of rows in a piece, so that making a piece takes about 0.3 ms."""
_CHUNKS = 4
"""The same for the chunks of a history."""


class InsightHeader(msgspec.Struct, array_like=True, tag="place"):
    """The first piece.

    :ivar time: the time of the log at the keyframe.
    :ivar findings: the number of changes of findings so far.
    :ivar statuses: the number of changes of statuses so far.
    :ivar seen: the inputs of rules that have occurred.
    :ivar log_start_ms: up to where the history of the statuses is trimmed.
    :ivar statuses_from_ms: ``complete_from_ms`` of that history; ``None`` up to release 1.0.0.
    :ivar reports_from_ms: the same for the reports of Swim.
    :ivar findings_from_ms: the same for the closed findings.
    :ivar has_elections: the table ``elections`` is stored; not up to release 1.1.0.
    """

    time: LogTime
    findings: int
    statuses: int
    seen: set[str]
    log_start_ms: int = 0
    statuses_from_ms: int | None = None
    reports_from_ms: int = 0
    findings_from_ms: int = 0
    has_elections: bool = False
    token_refusals: TokenRefusals = msgspec.field(default_factory=TokenRefusals)


class Evidence(msgspec.Struct, omit_defaults=True):
    """Rows of the tables of ``Cluster``, in order. In a piece, only one table has rows.

    A row that is a pair has the number of a node, and the evidence about that node. The rows of ``shards`` are encoded
    separately. ``statuses_before``, ``statuses`` and ``elections`` are the open segment of ``StatusHistory``.
    """

    members: list[tuple[int, Member]] = []
    former: list[tuple[int, FormerMember]] = []
    reports: list[Report] = []
    ended_reports: list[EndedReport] = []
    disks: list[tuple[int, NodeFsyncs]] = []
    probes: list[tuple[int, Probe]] = []
    shards: Entries = []
    statuses_before: list[SubjectStatus] = []
    statuses: list[SubjectStatus] = []
    client_writes: list[tuple[int, NodeWrites]] = []
    status_chunks: list[Chunk] = []
    report_chunks: list[Chunk] = []
    open_spans: list[OpenSpan] = []
    flush_triggers: list[Trigger] = []
    elections: list[tuple[int, int]] = []
    contests: list[tuple[int, Contest]] = []
    deaths: list[tuple[int, Death]] = []

    def extend(self, other: Evidence) -> None:
        """Append the rows of ``other`` to each table."""
        for table in self.__struct_fields__:
            getattr(self, table).extend(getattr(other, table))


class _Rows(msgspec.Struct, array_like=True, tag="rows"):
    """A piece of the evidence."""

    rows: Evidence


class _Findings(msgspec.Struct, array_like=True, tag="findings"):
    """The newest versions of some findings, in the order of their changes."""

    newest: list[Finding]


class _Queues(msgspec.Struct, array_like=True, tag="queues"):
    """Which cases of a rule have an open finding, and which wait for one. Each enabled rule has one such piece."""

    rule: str
    open_keys: list[str]
    waiting_keys: list[str]


class _Cases(msgspec.Struct, array_like=True, tag="cases"):
    """Some of the cases of a rule, each encoded with its key."""

    rule: str
    cases: Entries


class RuleMemory(msgspec.Struct, array_like=True, tag="memory"):
    """Some of the entries of one ``Subjects`` of a rule, encoded. ``name`` is the name given to ``create_subjects``."""

    rule: str
    name: str
    subjects: Entries


RuleContent = _Findings | _Queues | _Cases | RuleMemory
"""The content of the pieces about the rules. Version 1 of the format has the same."""
_Content = InsightHeader | _Rows | RuleContent
_codec: KeyframeCodec[_Content] = KeyframeCodec(VERSION, _Content)


# Saving.


def keyframe_pieces(
    cluster: Cluster, store: FindingStore, rules: Sequence[Rule], seen: set[str], time_range: TimeRange
) -> Iterator[bytes]:
    """Return the pieces of a keyframe of the current state.

    The state is copied now, and each piece is encoded when it is read. So the state may change in between. For this
    reason, neither this function nor its helpers are generators: a generator would copy the state too late.

    :param seen: the inputs of rules that have occurred.
    :param time_range: the history of other times may be left out.
    """
    history = cluster.history.stored(time_range)
    packed_reports = cluster.members.reports.packed.copy(time_range)
    header = InsightHeader(
        time=copy(cluster.time),
        findings=store.change_count,
        statuses=cluster.history.change_count,
        seen=set(seen),
        log_start_ms=history.log_start_ms,
        statuses_from_ms=history.packed.complete_from_ms,
        reports_from_ms=packed_reports.complete_from_ms,
        findings_from_ms=store.complete_from_ms,
        has_elections=True,
        token_refusals=copy(cluster.token_refusals),
    )
    findings = map(_Findings, batched(store.newest_versions, _ROWS))
    rule_contents = [_rule_contents(rule) for rule in rules]
    evidence = _evidence_contents(cluster, history, packed_reports)
    return _codec.encode_contents(chain([header], evidence, findings, *rule_contents))


def _rule_contents(rule: Rule) -> Iterator[_Content]:
    """Return the cases and the memory of a rule as they are now."""
    queues = _Queues(rule.name, rule.cases.open_keys, rule.cases.waiting_keys)
    cases = map(partial(_Cases, rule.name), rule.cases.by_key.copy_in_parts())
    memories = [
        map(partial(RuleMemory, rule.name, name), subjects.copy_in_parts())
        for name, subjects in rule.subjects_by_name.items()
    ]
    return chain([queues], cases, *memories)


def _evidence_contents(cluster: Cluster, history: StoredHistory, packed_reports: PackedHistory) -> Iterator[_Rows]:
    """Return the evidence as it is now."""
    reports, ended_reports = cluster.members.reports.contents()
    open_spans, flush_triggers = cluster.spans.rows()
    tables: dict[str, Iterable[Any]] = {
        "members": cluster.members.rows(),
        "former": list(cluster.members.former.items()),
        "contests": list(cluster.members.contests.by_node.items()),
        "deaths": list(cluster.members.deaths.by_node.items()),
        "probes": list(cluster.shards.disks.probes.evidence.items()),
        "disks": [(node, copy(disk)) for node, disk in cluster.shards.disks.evidence.items()],
        "client_writes": cluster.client_writes.rows(),
        "open_spans": open_spans,
        "flush_triggers": flush_triggers,
        "reports": reports,
        "ended_reports": ended_reports,
        "statuses_before": history.open_segment.start,
        "statuses": history.open_segment.changes,
        "elections": history.open_segment.elections,
    }
    shard_parts = cluster.shards.evidence.copy_in_parts()
    table_batches = (Evidence(**{name: batch}) for name, rows in tables.items() for batch in batched(rows, _ROWS))
    shard_batches = (Evidence(shards=entries) for entries in shard_parts)
    status_batches = (Evidence(status_chunks=batch) for batch in batched(history.packed.chunks, _CHUNKS))
    report_batches = (Evidence(report_chunks=batch) for batch in batched(packed_reports.chunks, _CHUNKS))
    return map(_Rows, chain(table_batches, shard_batches, status_batches, report_batches))


# Restoring.


@dataclass(frozen=True, slots=True)
class StoredInsight:
    """The decoded content of the part ``insight`` of a keyframe.

    :ivar header: the first piece.
    :ivar evidence: all rows of each table.
    :ivar shards: the decoded rows of the table ``shards``.
    :ivar rule_contents: the findings, and the cases and the memory of all rules, in the order of the pieces.
    """

    header: InsightHeader
    evidence: Evidence
    shards: Iterable[tuple[int, Shard]]
    rule_contents: Sequence[RuleContent]


@dataclass(slots=True)
class _RuleState:
    """The state of one rule in a keyframe."""

    cases: list[tuple[str, Case]] = field(default_factory=list)
    open_keys: list[str] = field(default_factory=list)
    waiting_keys: list[str] = field(default_factory=list)
    memory: dict[str, list[tuple[Any, Any]]] = field(default_factory=dict)


def read_keyframe(pieces: Iterable[bytes], cluster: Cluster) -> StoredInsight:
    """Decode the pieces of a keyframe. ``cluster`` is used only to decode the shards, and does not change.

    :raises ValueError: the pieces cannot be read.
    """
    header, contents = _codec.decode_with_header(InsightHeader, pieces)
    evidence = Evidence()
    for content in contents:
        if isinstance(content, _Rows):
            evidence.extend(content.rows)
    return StoredInsight(
        header=header,
        evidence=evidence,
        shards=cluster.shards.evidence.decode_entries(evidence.shards),
        rule_contents=[content for content in contents if isinstance(content, RuleContent)],
    )


def restore_stored(stored: StoredInsight, cluster: Cluster, store: FindingStore, rules: Sequence[Rule]) -> None:
    """Restore the verdicts, the findings and the rules. The state of a rule that is not in ``rules`` is ignored.

    :raises ValueError: the content does not fit a rule. In that case, nothing has changed.
    """
    contents = stored.rule_contents
    # This can fail, so it is done before anything changes.
    rule_states = {rule.name: _read_rule(rule, contents) for rule in rules}

    _restore_cluster(cluster, stored)
    stored_rules = {content.rule for content in contents if isinstance(content, _Queues)}
    # A keyframe that lacks a rule may be from a daemon with other verdicts. The next window judges all subjects again.
    if not stored_rules.issuperset(rule_states):
        cluster.members.reconsider_all()
        cluster.shards.reconsider_all()

    findings = chain.from_iterable(content.newest for content in contents if isinstance(content, _Findings))
    store.restore(stored.header.findings, (finding for finding in findings if finding.rule in rule_states))
    store.complete_from_ms = stored.header.findings_from_ms
    for rule in rules:
        state = rule_states[rule.name]
        rule.cases.restore(state.cases, state.open_keys, state.waiting_keys)
        for name, subjects in state.memory.items():
            rule.subjects_by_name[name].update(subjects)
    # Only the rule that has found a stalled engine reports the end of the stall. It may be disabled now.
    cluster.shards.check_stalled(partial(is_engine_stopped, rules))


def _restore_cluster(cluster: Cluster, stored: StoredInsight) -> None:
    """Restore the evidence and the statuses. The order matters: members need the statuses, and shards the members."""
    evidence = stored.evidence
    cluster.time.restore(stored.header.time)
    cluster.token_refusals = stored.header.token_refusals
    cluster.history.restore(_stored_history(stored.header, evidence))
    cluster.statuses.restore(chain(evidence.statuses_before, evidence.statuses))
    packed_reports = PackedHistory(evidence.report_chunks, stored.header.reports_from_ms)
    cluster.members.reports.restore(evidence.reports, evidence.ended_reports, packed_reports)
    cluster.members.deaths.by_node.update(evidence.deaths)
    cluster.members.restore(evidence.members, evidence.former)
    cluster.members.contests.by_node.update(evidence.contests)
    cluster.shards.disks.probes.evidence.update(evidence.probes)
    cluster.client_writes.restore(evidence.client_writes)
    cluster.spans.restore(evidence.open_spans, evidence.flush_triggers)
    cluster.shards.restore(stored.shards, evidence.disks)


def _stored_history(header: InsightHeader, evidence: Evidence) -> StoredHistory:
    complete_from_ms = header.statuses_from_ms
    if complete_from_ms is None:
        # Older daemons dropped changes without a note. Of these, they kept the last one of each subject.
        complete_from_ms = max((status.changed_ms for status in evidence.statuses_before), default=0)
    changes_before = header.statuses - len(evidence.statuses)
    open_segment = Segment(changes_before, evidence.statuses_before, evidence.statuses, evidence.elections)
    if not header.has_elections:
        open_segment.infer_elections()
    return StoredHistory(open_segment, PackedHistory(evidence.status_chunks, complete_from_ms), header.log_start_ms)


def _read_rule(rule: Rule, contents: Iterable[RuleContent]) -> _RuleState:
    """Collect and decode the state of one rule from the content about all rules.

    :raises ValueError: the state does not match the rule, or is inconsistent.
    """
    state = _RuleState()
    for content in contents:
        if isinstance(content, _Findings) or content.rule != rule.name:
            continue
        match content:
            case _Queues():
                state.open_keys = content.open_keys
                state.waiting_keys = content.waiting_keys
            case _Cases():
                state.cases += rule.cases.by_key.decode_entries(content.cases)
            # A newer version may have stored a memory that this one does not know.
            case RuleMemory() if content.name in rule.subjects_by_name:
                subjects = rule.subjects_by_name[content.name].decode_entries(content.subjects)
                state.memory.setdefault(content.name, []).extend(subjects)

    case_keys = {key for key, _ in state.cases}
    if not case_keys.issuperset(state.open_keys + state.waiting_keys):
        raise ValueError(f"keyframe: {rule.name} has an open or waiting finding without a case")
    return state
