"""Keyframes of ``Insight``: its state as bytes."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import chain
from typing import Any

import msgspec
from msgspec.structs import replace

from vizd.insight import keyframe_v1
from vizd.insight.cases import Case
from vizd.insight.finding import Finding, FindingStore
from vizd.insight.rule import Rule
from vizd.state.codec import KeyframeCodec, batched
from vizd.state.snapshots import Entries
from vizd.verdicts.client_writes import NodeWrites
from vizd.verdicts.cluster import Cluster
from vizd.verdicts.disks import NodeFsyncs
from vizd.verdicts.event import LogTime
from vizd.verdicts.members import FormerMember, Member
from vizd.verdicts.reports import EndedReport, Report
from vizd.verdicts.status import SubjectStatus

__all__ = ["VERSION", "keyframe_pieces", "restore_keyframe"]

VERSION = 2
"""Must be increased with each change of the format, also of what a rule stores. ``keyframe_v1`` reads version 1."""
_ROWS = 256
"""The number of rows in a piece, so that making a piece takes about 0.3 ms."""


class _Header(msgspec.Struct, array_like=True, tag="place"):
    """The single values.

    :ivar findings: ``FindingStore.change_count``.
    :ivar statuses: ``Statuses.change_count``.
    :ivar seen: the inputs of rules that have occurred.
    """

    time: LogTime
    findings: int
    statuses: int
    seen: set[str]


class _Evidence(msgspec.Struct, omit_defaults=True):
    """Some rows of one table of ``Cluster``, in order."""

    members: list[tuple[int, Member]] = []
    former: list[tuple[int, FormerMember]] = []
    reports: list[Report] = []
    ended_reports: list[EndedReport] = []
    disks: list[tuple[int, NodeFsyncs]] = []
    shards: Entries = []
    statuses_before: list[SubjectStatus] = []
    statuses: list[SubjectStatus] = []
    client_writes: list[tuple[int, NodeWrites]] = []


class _Rows(msgspec.Struct, array_like=True, tag="rows"):
    rows: _Evidence


class _Findings(msgspec.Struct, array_like=True, tag="findings"):
    """In the order of ``change``."""

    newest: list[Finding]


class _Queues(msgspec.Struct, array_like=True, tag="queues"):
    """The open and the waiting cases of a rule; see ``Cases``."""

    rule: str
    open_keys: list[str]
    waiting_keys: list[str]


class _Cases(msgspec.Struct, array_like=True, tag="cases"):
    rule: str
    cases: Entries


class _Memory(msgspec.Struct, array_like=True, tag="memory"):
    """Some of the subjects that a rule stores under a name."""

    rule: str
    name: str
    subjects: Entries


_OfRules = _Findings | _Queues | _Cases | _Memory
"""The contents that are the same in version 1."""
_codec: KeyframeCodec[_Header | _Rows | _OfRules] = KeyframeCodec(VERSION, _Header | _Rows | _OfRules)
_codec_v1: KeyframeCodec[Any] = KeyframeCodec(1, keyframe_v1.Content | _OfRules)


def keyframe_pieces(cluster: Cluster, store: FindingStore, rules: Sequence[Rule], seen: set[str]) -> Iterator[bytes]:
    """Return the pieces of a keyframe of the current state. Each is made when it is read; the state may change in
    between.
    """
    members, statuses = cluster.members, cluster.statuses
    tables: dict[str, Iterable[Any]] = {
        "members": members.rows(),
        "former": list(members.former.items()),
        "disks": [(node, replace(disk)) for node, disk in cluster.shards.disks.items()],
        "client_writes": cluster.client_writes.rows(),
    }
    tables["reports"], tables["ended_reports"] = members.reports.contents()
    tables["statuses_before"], tables["statuses"] = statuses.stored_statuses()
    contents: list[Iterable[Any]] = [
        [_Header(replace(cluster.time), store.change_count, statuses.change_count, set(seen))],
        (_Rows(_Evidence(**{name: some})) for name, rows in tables.items() for some in batched(rows, _ROWS)),
        (_Rows(_Evidence(shards=some)) for some in cluster.shards.evidence.copy_in_parts()),
        map(_Findings, batched(store.newest_versions, _ROWS)),
    ]
    for rule in rules:
        contents.append([_Queues(rule.name, rule.cases.open_keys, rule.cases.waiting_keys)])
        contents.append(map(partial(_Cases, rule.name), rule.cases.by_key.copy_in_parts()))
        for name, subjects in rule.subjects_by_name.items():
            contents.append(map(partial(_Memory, rule.name, name), subjects.copy_in_parts()))
    return _codec.encode_contents(chain.from_iterable(contents))


@dataclass(slots=True)
class _Restored:
    """The state of one rule in a keyframe."""

    cases: list[tuple[str, Case]] = field(default_factory=list)
    open_keys: list[str] = field(default_factory=list)
    waiting_keys: list[str] = field(default_factory=list)
    memory: dict[str, list[tuple[Any, Any]]] = field(default_factory=dict)


def restore_keyframe(
    pieces: Iterable[bytes],
    of_incidents: Callable[[], Iterable[bytes]],
    cluster: Cluster,
    store: FindingStore,
    rules: Sequence[Rule],
) -> tuple[set[str], bool]:
    """Restore the state from a keyframe. Return the inputs that were seen, and whether the keyframe has version 1.

    :param of_incidents: see ``keyframe_v1.read_evidence``.
    :raises ValueError: the keyframe cannot be read. Nothing has changed then.
    """
    pieces = list(pieces)
    is_old = _codec_v1.has_version(pieces)
    if is_old:
        old_header, contents = _codec_v1.decode_with_header(keyframe_v1.InsightHeader, pieces)
        old_leaders = [each for each in contents if _is_of_old_leaders(each)]
        contents = [each for each in contents if not _is_of_old_leaders(each)]
        entries = chain.from_iterable(each.subjects for each in old_leaders)
        old = keyframe_v1.read_evidence(old_header, contents, entries, of_incidents)
        header = _Header(old.time, old_header.changes, old.status_changes, old_header.seen)
        rows = _Evidence(old.members, [], old.reports, old.ended_reports, [], [], old.statuses_before, old.statuses)
        shards = old.shards
    else:
        header, contents = _codec.decode_with_header(_Header, pieces)
        rows = _Evidence()
        for some in (each.rows for each in contents if isinstance(each, _Rows)):
            for name in _Evidence.__struct_fields__:
                getattr(rows, name).extend(getattr(some, name))
        shards = cluster.shards.evidence.decode_entries(rows.shards)
    restored = {rule.name: _read_rule(rule, contents) for rule in rules}

    cluster.time.restore(header.time)
    cluster.statuses.restore(header.statuses, rows.statuses_before, rows.statuses)
    cluster.members.reports.restore(rows.reports, rows.ended_reports)
    cluster.members.restore(rows.members, rows.former)
    cluster.client_writes.restore(rows.client_writes)
    cluster.shards.restore(shards, rows.disks)
    # A keyframe without a rule may be from a version that judged in another way. The next window judges again.
    stored_rules = {each.rule for each in contents if isinstance(each, _Queues)}
    if is_old or not stored_rules.issuperset(restored):
        cluster.members.reconsider()
        cluster.shards.reconsider()
    findings = chain.from_iterable(each.newest for each in contents if isinstance(each, _Findings))
    store.restore(header.findings, (each for each in findings if each.rule in restored))
    for rule in rules:
        of_rule = restored[rule.name]
        rule.cases.restore(of_rule.cases, of_rule.open_keys, of_rule.waiting_keys)
        for name, subjects in of_rule.memory.items():
            rule.subjects_by_name[name].update(subjects)
    return header.seen, is_old


def _is_of_old_leaders(content: object) -> bool:
    return isinstance(content, _Memory) and (content.rule, content.name) == keyframe_v1.OLD_LEADERS


def _read_rule(rule: Rule, contents: Iterable[object]) -> _Restored:
    """Return the state of a rule.

    :raises ValueError: it does not match the rule, or is inconsistent.
    """
    restored = _Restored()
    for content in contents:
        if not isinstance(content, _Queues | _Cases | _Memory) or content.rule != rule.name:
            continue
        match content:
            case _Queues():
                restored.open_keys, restored.waiting_keys = content.open_keys, content.waiting_keys
            case _Cases():
                restored.cases += rule.cases.by_key.decode_entries(content.cases)
            case _Memory():
                if content.name not in rule.subjects_by_name:
                    raise ValueError(f"keyframe: {rule.name} does not store {content.name!r}")
                restored.memory.setdefault(content.name, []).extend(
                    rule.subjects_by_name[content.name].decode_entries(content.subjects)
                )
    if not {*restored.open_keys, *restored.waiting_keys} <= {key for key, _ in restored.cases}:
        raise ValueError(f"keyframe: {rule.name} has an open or waiting finding without a case")
    return restored
