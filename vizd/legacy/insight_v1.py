"""Reads the part ``insight`` of a keyframe of version 1, and converts it to the current format.

A keyframe is the saved state from which a restart continues. This part has the evidence about nodes and shards, and
what the rules remember.

Two releases wrote this version. The first stored the leaders in the memory of the rule ``shard-without-leader``. The
second stored statuses, and had the replicas and the reports of Swim in the part ``incidents``.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from vizd.diagnosis.findings.keyframe import Evidence, InsightHeader, RuleContent, RuleMemory, StoredInsight
from vizd.diagnosis.verdicts.event import LogTime
from vizd.diagnosis.verdicts.labels import short_name
from vizd.diagnosis.verdicts.nodes.node_evidence import Member
from vizd.diagnosis.verdicts.nodes.reports import EndedReport, Report
from vizd.diagnosis.verdicts.shards.leaders import ENDED_PROCESS, Election, RaftEvidence
from vizd.diagnosis.verdicts.shards.shard_evidence import Shard
from vizd.diagnosis.verdicts.status import (
    DEAD,
    ENDED,
    LEFT,
    NEVER_OPENED,
    NOT_REPORTING,
    TALKING,
    UP,
    ShardStatus,
    SubjectStatus,
)
from vizd.eventlog.window import Position
from vizd.legacy.tables_v1 import incidents_codec, rows_of, table_types
from vizd.state.codec import KeyframeCodec
from vizd.state.newest.leadership import ShardTerm
from vizd.state.nodes import Node

__all__ = ["OldHeader", "codec", "read_insight"]

_REASONS = ("disconnected", "restarted", "left", "dead")
"""In a stored sentence such as "its leader node-1 has restarted", the last word is the reason."""
_VERDICTS = {"alive": UP, "connected": UP, "dead": DEAD, "left": LEFT}
"""The verdict for each stored state of a node. All other states become ``NOT_REPORTING``."""
_SLOT_S = 10
"""The unit of the times at which replicas were seen."""

_ReplicaRow = tuple[int, list[int], list[int]]
"""A node, its shards, and for each of them the slot in which the replica was last seen."""


class OldHeader(Struct, array_like=True, tag="place"):
    """The first piece. Its times and its position are those of ``LogTime``.

    :ivar changes: the number of changes of findings so far.
    :ivar seen: the inputs of rules that have occurred.
    """

    now_ms: int
    start_ms: int
    position: Position
    second: int
    second_before: int
    trimmed_ms: int
    changes: int
    seen: set[str]

    def converted(self, status_changes: int) -> InsightHeader:
        """Return the header in the current format, which also has the number of changes of statuses."""
        time = LogTime(
            now_ms=self.now_ms,
            window_start_ms=self.start_ms,
            position=self.position,
            second=self.second,
            previous_second=self.second_before,
        )
        return InsightHeader(time, findings=self.changes, statuses=status_changes, seen=self.seen)


class _Statuses(Struct, array_like=True, tag="statuses"):
    """A piece with statuses of nodes and shards.

    :ivar before: those that held at the start of the log.
    :ivar log: the later ones.
    """

    changes: int
    before: list[SubjectStatus]
    log: list[SubjectStatus]


class _Leader(Struct, array_like=True):
    """A shard as the second release stored it.

    :ivar witness: the node that is taken as the winner of its last election, if there is one.
    :ivar lead: its newest term.
    """

    status: ShardStatus
    witness: int | None
    candidates: frozenset[int]
    reporters: frozenset[int]
    lead: ShardTerm | None


class _FirstLeader(Struct, array_like=True):
    """A shard as the first release stored it.

    :ivar leader: the last leader. It leads the shard unless ``is_away``.
    :ivar why: why the shard has no leader: a sentence without the full stop.
    """

    leader: int | None = None
    is_away: bool = False
    why: str = ""
    candidates: frozenset[int] = frozenset()
    reporters: frozenset[int] = frozenset()
    lead: ShardTerm | None = None

    def converted(self, shard: int, at_ms: int) -> _Leader:
        """Return the shard as the second release would have stored it."""
        leader = self.leader
        if leader is None and self.lead and self.lead.elected:
            leader = self.lead.elected[0]
        status = ShardStatus(shard, "unknown", self._reason(), at_ms, last_leader=leader)
        return _Leader(status, witness=leader, candidates=self.candidates, reporters=self.reporters, lead=self.lead)

    def _reason(self) -> str:
        if self.leader is not None and not self.is_away:
            return "elected"
        if " stepped down " in self.why:
            return "stepped-down"
        _, _, last_word = self.why.rpartition(" ")
        # Without a known reason the election stands, and the evidence about its node decides whether it still leads.
        return last_word if last_word in _REASONS else "elected"


_Tables = table_types("processes", "swim", "swim_ms", "shards", "nodes", "leaders")
codec: KeyframeCodec[Any] = KeyframeCodec(1, OldHeader | _Statuses | _Tables | RuleContent)


def read_insight(pieces: Sequence[bytes], incident_pieces: Callable[[], Iterable[bytes]]) -> StoredInsight:
    """Return the content of the part in the current types.

    :param incident_pieces: returns the pieces of the part ``incidents``. They contain the replicas and the reports.
        What can't be read of them is missing in the result.
    :raises ValueError: ``pieces`` can't be read.
    """
    old_header, contents = codec.decode_with_header(OldHeader, pieces)
    members = _read_members(contents, old_header.now_ms)
    evidence = Evidence(members=list(members.items()))
    old_statuses = [content for content in contents if isinstance(content, _Statuses)]
    for statuses in old_statuses:
        evidence.statuses_before += map(_converted_status, statuses.before)
        evidence.statuses += map(_converted_status, statuses.log)
    shards = {
        leader.status.shard: Shard(old_header.second, leadership=_leadership(leader, members))
        for leader in _read_leaders(contents, old_header.now_ms)
    }

    replica_rows: list[_ReplicaRow] = []
    # Damage in the part ``incidents`` must not cost the findings. Later events replace what is missing then.
    with suppress(ValueError):
        tables = list(incidents_codec.decode_pieces(incident_pieces()))
        reports: Iterable[Report] = rows_of(tables, "reports", Report)
        evidence.reports = [report for report in reports if report.node in members and report.reporter in members]
        evidence.ended_reports = list(rows_of(tables, "ended", EndedReport))
        replica_rows = list(rows_of(tables, "copies", _ReplicaRow))
    _add_replicas(shards, replica_rows, old_header.second)

    return StoredInsight(
        header=old_header.converted(status_changes=sum(statuses.changes for statuses in old_statuses)),
        evidence=evidence,
        shards=list(shards.items()),
        rule_contents=[content for content in contents if _is_kept_rule_content(content)],
    )


def _has_first_leaders(content: object) -> bool:
    """Return whether a piece has shards as the first release stored them."""
    return isinstance(content, RuleMemory) and content.rule == "shard-without-leader" and content.name == "shards"


def _is_kept_rule_content(content: object) -> bool:
    """Return whether a piece is restored into a rule as it is. The leaders have moved from a rule to the verdicts."""
    return isinstance(content, RuleContent) and not _has_first_leaders(content)


def _converted_status(status: SubjectStatus) -> SubjectStatus:
    """Return a status with the fields that were added after version 1."""
    if isinstance(status, ShardStatus):
        return replace(status, changed_ms=status.since_ms)
    verdict = _VERDICTS.get(status.state, NOT_REPORTING)
    if status.name is None:
        stream = NEVER_OPENED
    elif verdict == UP:
        stream = TALKING
    else:
        stream = ENDED
    label = short_name(status.node, status.name)
    return replace(status, verdict=verdict, stream=stream, label=label, changed_ms=status.since_ms)


def _read_members(contents: Sequence[Any], now_ms: int) -> dict[int, Member]:
    """Return the nodes that have had a stream, or that Swim has reported; by number."""
    members: dict[int, Member] = {}
    processes: Iterable[tuple[int, Node]] = rows_of(contents, "processes", tuple[int, Node])
    for number, node in processes:
        if node.connected:
            members[number] = Member(stream_ms=now_ms, name=node.name, incarnation=node.incarnation, stream=TALKING)
        else:
            away_ms = node.away_ms or now_ms
            members[number] = Member(
                stream_ms=away_ms, name=node.name, incarnation=node.incarnation, stream=ENDED, away_ms=away_ms
            )

    times_ms: dict[int, int] = dict(rows_of(contents, "swim_ms", tuple[int, int]))
    swim_kinds: Iterable[tuple[int, str]] = rows_of(contents, "swim", tuple[int, str])
    for number, kind in swim_kinds:
        reported_ms = times_ms.get(number, now_ms)
        member = members.setdefault(number, Member(stream_ms=now_ms))
        member.is_alive = kind == "Alive"
        member.is_dead = kind == "Confirm" and member.stream != TALKING
        member.left_ms = reported_ms if kind == "Leave" else None
        if member.stream == NEVER_OPENED and not member.is_alive:
            member.away_ms = reported_ms
    return members


def _read_leaders(contents: Sequence[Any], now_ms: int) -> list[_Leader]:
    """Return the shards that either release has stored."""
    leaders: list[_Leader] = list(rows_of(contents, "leaders", _Leader))
    for memory in filter(_has_first_leaders, contents):
        for entry in memory.subjects:
            shard, first_leader = msgspec.msgpack.decode(entry, type=tuple[int, _FirstLeader])
            leaders.append(first_leader.converted(shard, now_ms))
    return leaders


def _leadership(old: _Leader, members: Mapping[int, Member]) -> RaftEvidence:
    """Return the last election of a shard, and its candidates."""
    status = old.status
    known_nodes = [node for node in (old.witness, status.leader, status.last_leader) if node is not None]
    if not known_nodes or old.lead is None:
        return RaftEvidence(candidates=old.candidates)

    leader = known_nodes[0]
    incarnation = None
    if status.reason == "restarted":
        incarnation = ENDED_PROCESS
    elif leader in members:
        incarnation = members[leader].incarnation
    election = Election(
        term=old.lead.term,
        at_ms=status.since_ms,
        node=leader,
        incarnation=incarnation,
        reporter=leader,
        is_step_down=status.reason == "stepped-down",
    )
    return RaftEvidence(election, candidates=old.candidates)


def _add_replicas(shards: dict[int, Shard], rows: Iterable[_ReplicaRow], now_s: int) -> None:
    """Add the stored replicas to ``shards``, and the shards that are known only from them."""
    for node, numbers, slots in rows:
        for number, slot in zip(numbers, slots, strict=False):
            group = shards.setdefault(number, Shard(seen_s=now_s)).group
            replica = group.add_replica(node, now_s)
            # A group that is full does not take the replica.
            if replica is not None:
                replica.first_s = replica.seen_s = slot * _SLOT_S
