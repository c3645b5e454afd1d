"""Make events and windows as a daemon does, for tests of what reads the log."""

from collections.abc import Sequence
from functools import lru_cache
from typing import Any

from tests.support.events.protobuf import event_of
from vizd.daemon.updates import ClusterUpdates
from vizd.diagnosis.incidents.present import Present
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import Window, WindowDraft
from vizd.events.catalogue import KINDS, OWNER_SHARD, Kind
from vizd.events.decode import Decoder
from vizd.events.facet import Facet, Facets
from vizd.folds import Folds, Settings
from vizd.state.newest.projection import Projection

WindowEvent = tuple[Facet, bytes]
"""An event as a window has it."""

_FACETS = Facets()
_DEFAULTS: dict[str, Any] = {"bool": False, "string": "", "reason": "Manual"}
_KINDS = {str(kind): kind for kind in KINDS}


def event_json(
    name: str, /, publisher: int = 1, owner: int | None = None, ts: int = 1, **values: Any
) -> dict[str, Any]:
    """Return an event such as ``Wal.Fsync`` as a dashboard receives it; fields that are not given are zero.

    :param owner: the shard whose engine has produced it.
    """
    kind: Kind = _KINDS[name]
    zero = {each.name: _DEFAULTS.get(each.value_type, 0) for each in (*kind.type.fields, *kind.fields)} | values
    data = {each.name: zero[each.name] for each in kind.type.fields}
    inside = {each.name: zero[each.name] for each in kind.fields}
    if kind.type.has_enum_kind:
        data["kind"] = kind.name
    elif kind.name:
        data["kind"] = {"kind": kind.name, **inside}
    else:
        data |= inside
    event = {"ts": ts, "node": publisher, "event": {"type": kind.type.name, "data": data}}
    if owner is not None:
        assert kind.type.shard == OWNER_SHARD
        event["shard"] = owner
    return event


@lru_cache(maxsize=64)
def _decoder(publisher: int) -> Decoder:
    return Decoder(publisher, _FACETS)


def window_event(name: str, /, publisher: int = 1, owner: int | None = None, ts: int = 1, **values: Any) -> WindowEvent:
    """Return the event of ``event_json`` as a window has it, decoded from what a node sends."""
    decoded = _decoder(publisher).decode([event_of(event_json(name, publisher, owner, ts, **values))], now_ms=1)
    assert not decoded.rejections
    return decoded.facets[0], decoded.fragments[0]


def fsyncs(count: int, node: int = 1, first: int = 0) -> list[WindowEvent]:
    """Return events that differ in ``ms``."""
    facet, _ = window_event("Wal.Fsync", node=node)
    text = '{"ts":1,"node":%d,"event":{"type":"Wal","data":{"node":%d,"seg":0,"kind":{"kind":"Fsync","ms":%d}}}}'
    return [(facet, (text % (node, node, number)).encode()) for number in range(first, first + count)]


def draft(
    opened_ms: int, events: Sequence[WindowEvent] = (), length_ms: int = 50, marks: Sequence[PublisherMark] = ()
) -> WindowDraft:
    """Return a window that has no place in a log yet."""
    return WindowDraft(opened_ms, length_ms, [facet for facet, _ in events], [text for _, text in events], marks)


def window(events: Sequence[WindowEvent], opened_ms: int = 1_000, seq: int = 1) -> Window:
    """Return a window without a log."""
    return Window(seq, opened_ms, "test", draft(opened_ms, events), 0)


def followed(log: MemoryLog) -> Projection:
    """Return the state of ``log``, which each append updates."""
    projection = Projection(3_600_000)
    log.listen(projection.fold)
    return projection


def updates_of(log: MemoryLog, *, has_findings: bool) -> ClusterUpdates:
    """Return the findings and incidents of ``log`` as messages for clients.

    :param has_findings: if false, there are never any. Making them takes much time with many windows.
    """
    folds = Folds(Settings(3_600_000))
    if has_findings:
        folds.subscribe_to(log)
    return ClusterUpdates(folds.insight, folds.incidents, Present(folds.silences, folds.cluster), log.epoch)


def memory_log(max_age_ms: int = 3_600_000, max_bytes: int = 1 << 30, epoch: bytes = b"an epoch") -> MemoryLog:
    """Return an empty log."""
    return MemoryLog("test", max_age_ms, max_bytes, epoch)


def elected(leader: int = 1, term: int = 5, shard: int = 7, publisher: int | None = None) -> WindowEvent:
    return window_event(
        "Raft.LeaderElected", leader if publisher is None else publisher, shard=shard, term=term, node=leader
    )


def stepped_down(node: int = 1, term: int = 5, shard: int = 7) -> WindowEvent:
    return window_event("Raft.StepDown", node, shard=shard, term=term)


def asked(candidate: int, term: int, shard: int = 7) -> WindowEvent:
    return window_event("Raft.VoteReq", candidate, shard=shard, term=term, **{"from": candidate})


def compaction(kind: str, level: int = 0, node: int = 1, shard: int | None = 7) -> WindowEvent:
    return window_event(f"Compaction.{kind}", node, owner=shard, node=node, level=level)
