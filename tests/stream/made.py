"""Make events and windows as a daemon does, for tests of what reads the log."""

from collections.abc import Sequence
from functools import lru_cache
from typing import Any

from tests.events.build import event_of
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import PublisherMark, Window, WindowDraft
from vizd.events.catalogue import KINDS, OWNER_SHARD, Kind
from vizd.events.decode import Decoder
from vizd.events.facet import Facet, Facets
from vizd.folds import Folds
from vizd.state.newest.projection import Projection
from vizd.stream.frames import FrameCache
from vizd.stream.updates import ClusterUpdates

Made = tuple[Facet, bytes]
"""An event as a window has it."""

_FACETS = Facets()
_DEFAULTS: dict[str, Any] = {"bool": False, "string": "", "reason": "Manual"}
_KINDS = {str(kind): kind for kind in KINDS}


def said(name: str, /, publisher: int = 1, owner: int | None = None, ts: int = 1, **values: Any) -> dict[str, Any]:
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


def made(name: str, /, publisher: int = 1, owner: int | None = None, ts: int = 1, **values: Any) -> Made:
    """Return the event of ``said`` as a window has it, decoded from what a node sends."""
    decoded = _decoder(publisher).decode([event_of(said(name, publisher, owner, ts, **values))], now_ms=1)
    assert not decoded.rejections
    return decoded.facets[0], decoded.fragments[0]


def fsyncs(count: int, node: int = 1, first: int = 0) -> list[Made]:
    """Return events that differ in ``ms``."""
    facet, _ = made("Wal.Fsync", node=node)
    text = '{"ts":1,"node":%d,"event":{"type":"Wal","data":{"node":%d,"seg":0,"kind":{"kind":"Fsync","ms":%d}}}}'
    return [(facet, (text % (node, node, number)).encode()) for number in range(first, first + count)]


def draft(
    opened_ms: int, events: Sequence[Made] = (), length_ms: int = 50, marks: Sequence[PublisherMark] = ()
) -> WindowDraft:
    """Return a window that has no place in a log yet."""
    return WindowDraft(opened_ms, length_ms, [facet for facet, _ in events], [text for _, text in events], marks)


def window(events: Sequence[Made], opened_ms: int = 1_000, seq: int = 1) -> Window:
    """Return a window without a log."""
    return Window(seq, opened_ms, "test", draft(opened_ms, events), 0)


def followed(log: MemoryLog) -> Projection:
    """Return the state of ``log``, which each append updates."""
    projection = Projection(3_600_000)
    log.listen(projection.fold)
    return projection


def updates_of(log: MemoryLog, frames: FrameCache) -> ClusterUpdates:
    """Return the findings and incidents of ``log`` as messages for clients."""
    folds = Folds(3_600_000)
    folds.subscribe_to(log)
    return ClusterUpdates(folds.insight, folds.incidents, log, frames)


def memory_log(max_age_ms: int = 3_600_000, max_bytes: int = 1 << 30, epoch: bytes = b"an epoch") -> MemoryLog:
    """Return an empty log."""
    return MemoryLog("test", max_age_ms, max_bytes, epoch)
