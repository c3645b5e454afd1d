"""Reads keyframes of version 1, which earlier releases stored, and converts their content to evidence.

The first release stored the leaders in the rule ``shard-without-leader``. The second one stored statuses, and had the
replicas, the reports of Swim and the incidents in another part of the keyframe.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

import msgspec
from msgspec import Raw, Struct
from msgspec.structs import replace

from vizd.eventlog.window import Position
from vizd.state.codec import KeyframeCodec
from vizd.state.newest.leadership import ShardTerm
from vizd.state.nodes import Node
from vizd.verdicts.event import LogTime
from vizd.verdicts.leaders import Election, RaftEvidence
from vizd.verdicts.members import Member
from vizd.verdicts.phrases import short_name
from vizd.verdicts.replicas import Group, ReplicaEvidence
from vizd.verdicts.reports import EndedReport, Report
from vizd.verdicts.shard_evidence import Shard
from vizd.verdicts.status import (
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

__all__ = ["OLD_LEADERS", "Content", "InsightHeader", "incidents_codec", "read_evidence", "rows_of"]

OLD_LEADERS = ("shard-without-leader", "shards")
"""The name of the rule, and the name under which it stored the shards."""
_REASONS = ("disconnected", "restarted", "left", "dead")
"""In a stored sentence such as "its leader node-1 has restarted", the last word is the reason."""
_VERDICTS = {"alive": UP, "connected": UP, "dead": DEAD, "left": LEFT}
_SLOT_S = 10
"""The unit of the times of replicas."""

T = TypeVar("T")


class InsightHeader(Struct, array_like=True, tag="place"):
    """The single values."""

    now_ms: int
    start_ms: int
    position: Position
    second: int
    second_before: int
    trimmed_ms: int
    changes: int
    seen: set[str]


class _Statuses(Struct, array_like=True, tag="statuses"):
    changes: int
    before: list[SubjectStatus]
    log: list[SubjectStatus]


def _tables(*tags: str) -> Any:
    """Return the union of the contents with these tags, each of which has one field."""
    union: Any = None
    for tag in tags:
        table = msgspec.defstruct(tag, [("rows", Raw)], array_like=True, tag=tag)
        union = table if union is None else union | table
    return union


Content = InsightHeader | _Statuses | _tables("processes", "swim", "swim_ms", "shards", "nodes", "leaders")
incidents_codec: KeyframeCodec[Any] = KeyframeCodec(
    1, _tables("place", "changes", "reports", "ended", "copies", "records", "incidents")
)


def rows_of(contents: Iterable[Any], tag: str, row: type[T] | Any) -> Iterator[T]:
    """Yield the rows of one table.

    :raises ValueError: they can't be read.
    """
    for content in contents:
        if type(content).__name__ == tag:
            yield from msgspec.msgpack.decode(content.rows, type=list[row])  # type: ignore[valid-type]


class _Leader(Struct, array_like=True):
    """A shard as the second release stored it."""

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

    def converted(self, number: int, at_ms: int) -> _Leader:
        last_word = self.why.rpartition(" ")[2]
        reason = "stepped-down" if " stepped down " in self.why else last_word if last_word in _REASONS else "elected"
        leader = self.lead.elected[0] if self.leader is None and self.lead and self.lead.elected else self.leader
        status = ShardStatus(number, "unknown", reason if self.is_away or self.leader is None else "elected", at_ms)
        return _Leader(replace(status, last_leader=leader), leader, self.candidates, self.reporters, self.lead)


@dataclass(slots=True)
class Evidence:
    """The content of a keyframe, in today's types."""

    time: LogTime
    status_changes: int = 0
    statuses_before: list[SubjectStatus] = field(default_factory=list)
    statuses: list[SubjectStatus] = field(default_factory=list)
    members: list[tuple[int, Member]] = field(default_factory=list)
    reports: list[Report] = field(default_factory=list)
    ended_reports: list[EndedReport] = field(default_factory=list)
    shards: list[tuple[int, Shard]] = field(default_factory=list)


def read_evidence(
    header: InsightHeader,
    contents: Sequence[Any],
    first_leaders: Iterable[Raw],
    of_incidents: Callable[[], Iterable[bytes]],
) -> Evidence:
    """Convert the content of a keyframe.

    :param first_leaders: the entries of ``OLD_LEADERS``.
    :param of_incidents: returns the pieces of the incidents. If they can't be read, replicas and reports are missing.
    :raises ValueError: the content can't be read.
    """
    evidence = Evidence(LogTime(header.now_ms, header.start_ms, header.position, header.second, header.second_before))
    for each in contents:
        if isinstance(each, _Statuses):
            evidence.status_changes += each.changes
            evidence.statuses_before += map(_converted_status, each.before)
            evidence.statuses += map(_converted_status, each.log)
    members = _read_members(contents, header.now_ms)
    leaders: list[_Leader] = list(rows_of(contents, "leaders", _Leader))
    for entry in first_leaders:
        number, first = msgspec.msgpack.decode(entry, type=tuple[int, _FirstLeader])
        leaders.append(first.converted(number, header.now_ms))
    shards = {each.status.shard: Shard(header.second, leadership=_leadership(each, members)) for each in leaders}
    try:
        more = list(incidents_codec.decode_pieces(of_incidents()))
        evidence.reports = list(rows_of(more, "reports", Report))
        evidence.ended_reports = list(rows_of(more, "ended", EndedReport))
        copies: list[Any] = list(rows_of(more, "copies", tuple[int, list[int], list[int]]))
    except ValueError:
        copies = []
    for node, numbers, slots in copies:
        for number, slot in zip(numbers, slots, strict=False):
            group: Group = shards.setdefault(number, Shard(header.second)).group
            group.add_replica(node, header.second)
            if node in group.replicas:
                group.replicas[node] = ReplicaEvidence(slot * _SLOT_S, slot * _SLOT_S)
    evidence.reports = [each for each in evidence.reports if each.node in members and each.reporter in members]
    evidence.members, evidence.shards = list(members.items()), list(shards.items())
    return evidence


def _converted_status(status: SubjectStatus) -> SubjectStatus:
    if isinstance(status, ShardStatus):
        return replace(status, changed_ms=status.since_ms)
    verdict = _VERDICTS.get(status.state, NOT_REPORTING)
    stream = NEVER_OPENED if status.name is None else TALKING if verdict == UP else ENDED
    label = short_name(status.node, status.name)
    return replace(status, verdict=verdict, stream=stream, label=label, changed_ms=status.since_ms)


def _read_members(contents: Sequence[Any], now_ms: int) -> dict[int, Member]:
    members: dict[int, Member] = {}
    processes: Iterable[tuple[int, Node]] = rows_of(contents, "processes", tuple[int, Node])
    for number, node in processes:
        away_ms = None if node.connected else node.away_ms or now_ms
        stream = TALKING if node.connected else ENDED
        members[number] = Member(away_ms or now_ms, node.name, node.incarnation, stream, away_ms=away_ms)
    times_ms: dict[int, int] = dict(rows_of(contents, "swim_ms", tuple[int, int]))
    words: Iterable[tuple[int, str]] = rows_of(contents, "swim", tuple[int, str])
    for number, word in words:
        member = members.setdefault(number, Member(now_ms))
        member.is_alive, member.left_ms = word == "Alive", times_ms.get(number, now_ms) if word == "Leave" else None
        member.is_dead = word == "Confirm" and member.stream != TALKING
        if member.stream == NEVER_OPENED and not member.is_alive:
            member.away_ms = times_ms.get(number, now_ms)
    return members


def _leadership(old: _Leader, members: dict[int, Member]) -> RaftEvidence:
    status = old.status
    node = next((each for each in (old.witness, status.leader, status.last_leader) if each is not None), None)
    if node is None or old.lead is None:
        return RaftEvidence(candidates=old.candidates)
    incarnation = -1 if status.reason == "restarted" else members[node].incarnation if node in members else None
    election = Election(old.lead.term, status.since_ms, node, incarnation, node, status.reason == "stepped-down")
    return RaftEvidence(election, candidates=old.candidates)
