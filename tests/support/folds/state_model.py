"""A simple and slow model of ``Projection``: it parses each event and applies each rule separately."""

import json
import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Window
from vizd.events.catalogue import KINDS
from vizd.events.definitions import LOG_AGE
from vizd.state.newest.projection import Projection
from vizd.state.newest.view import View

TRANSITIONS, PHASES, GAUGES = "transition", "phase", "gauge"

KEPT: dict[str, tuple[str, str, tuple[str, ...]]] = {
    "Wal.Fsync": (GAUGES, "fsync", ("node", "shard")),
    "Wal.CorruptionTruncated": (TRANSITIONS, "corruption", ("node", "shard")),
    "Compaction.Scheduled": (PHASES, "compaction", ("node", "shard", "level")),
    "Compaction.Start": (PHASES, "compaction", ("node", "shard", "level")),
    "Compaction.Progress": (PHASES, "compaction", ("node", "shard", "level")),
    "Compaction.Finish": (PHASES, "compaction", ("node", "shard", "level")),
    "Compaction.BanditSelection": (GAUGES, "selection", ("node", "shard", "level", "slot_id")),
    "Compaction.BanditReward": (GAUGES, "reward", ("node", "shard", "level", "slot_id")),
    "Lsm.FlushStart": (PHASES, "flush", ("node", "shard")),
    "Lsm.FlushComplete": (PHASES, "flush", ("node", "shard")),
    "Lsm.L0Stall": (PHASES, "stall", ("node", "shard")),
    "Lsm.GuardAdjustment": (PHASES, "guard", ("node", "shard", "level")),
    "Lsm.WritePressureUpdate": (GAUGES, "pressure", ("node", "shard")),
    "Raft.LeaderElected": (TRANSITIONS, "leadership", ("shard",)),
    "Raft.StepDown": (TRANSITIONS, "leadership", ("shard",)),
    "Swim.Alive": (TRANSITIONS, "swim", ("node",)),
    "Swim.Suspect": (TRANSITIONS, "swim", ("node",)),
    "Swim.Confirm": (TRANSITIONS, "swim", ("node",)),
    "Swim.Leave": (TRANSITIONS, "swim", ("node",)),
    "Shard.Plan": (TRANSITIONS, "move", ("shard",)),
    "Shard.SnapshotStart": (TRANSITIONS, "move", ("shard",)),
    "Shard.SnapshotDone": (TRANSITIONS, "move", ("shard",)),
    "Shard.Cutover": (TRANSITIONS, "move", ("shard",)),
    "Cache": (GAUGES, "cache", ("publisher", "name")),
    "SlotHeat": (GAUGES, "heat", ("node", "shard", "level", "slot")),
}
"""For each kind: its class, a name that kinds with the same keys share, and the fields of the key.

The kinds of class log are not in it. ``_add_new_kinds`` adds the kinds that are newer than this table.
"""

ENGINES = {"Wal", "Compaction", "Lsm", "SlotHeat"}
"""The types of engine events. An engine that does not know its node reports node 0."""

LASTS_MS = {"Lsm.L0Stall": 5_000, "Lsm.WritePressureUpdate": 60_000}
AS_LONG_AS_THE_LOG = {"Wal.CorruptionTruncated", "Swim.Confirm", "Swim.Leave"}


def _add_new_kinds() -> None:
    """Add the kinds of the catalogue that have a key and are not in ``KEPT``."""
    shared_names = {(kind.type.name, kind.lifecycle): KEPT[str(kind)][1] for kind in KINDS if str(kind) in KEPT}
    for kind in KINDS:
        name = str(kind)
        if name in KEPT or not kind.key:
            continue
        shared_name = shared_names.get((kind.type.name, kind.lifecycle), f"{kind.type.name}.{kind.lifecycle}")
        KEPT[name] = (kind.event_class.value, shared_name, kind.key)
        if kind.expires_after_ms == LOG_AGE:
            AS_LONG_AS_THE_LOG.add(name)
        elif kind.expires_after_ms is not None:
            LASTS_MS[name] = kind.expires_after_ms


_add_new_kinds()


@dataclass
class Kept:
    """The newest event of a key.

    :ivar lasts_ms: the time after which it expires, or ``None``. ``math.inf`` stands for the age of the log.
    """

    event_class: str
    lasts_ms: float | None
    order: int
    fragment: bytes
    end_ms: int


@dataclass
class Term:
    """The term of a shard. ``reporters`` are the publishers that reported it, with their incarnations."""

    term: int
    elected: int | None = None
    elected_by: int | None = None
    reporters: dict[int, int | None] = field(default_factory=dict)


@dataclass
class Model:
    """Folds windows like ``Projection``, but has no limit in bytes.

    :ivar fresh_until_ms: no kept event expires up to this time.
    """

    max_age_ms: int
    max_keys: int = 10**9
    kept: dict[tuple[Any, ...], Kept] = field(default_factory=dict)
    terms: dict[int, Term] = field(default_factory=dict)
    nodes: dict[int, tuple[str, int, bool]] = field(default_factory=dict)
    away_ms: dict[int, int] = field(default_factory=dict)
    latest_ms: int = 0
    order: int = 0
    lost_forever: bool = False
    lost_ms: int | None = None
    fresh_until_ms: float = math.inf

    def fold(self, window: Window) -> None:
        before_ms, self.latest_ms = self.latest_ms, max(self.latest_ms, window.end_ms)
        events = iter(window.fragments)
        for mark in window.marks:
            self.fold_mark(mark)
            for _ in range(mark.events):
                self.fold_event(next(events), mark.restated)
        for fragment in events:  # Only in windows without marks.
            self.fold_event(fragment)
        if self.latest_ms // 30_000 != before_ms // 30_000:
            for node in [node for node, ms in self.away_ms.items() if ms < self.latest_ms - self.max_age_ms]:
                del self.nodes[node], self.away_ms[node]
        self.expire()
        self.keep_bounds()

    def fold_mark(self, mark: PublisherMark) -> None:
        node, name, incarnation = mark.publisher.node, mark.publisher.name, mark.publisher.incarnation
        is_open = mark.connected is not False
        if node not in self.nodes or mark.connected or self.nodes[node][1] == incarnation:
            self.nodes[node] = (name, incarnation, is_open)
            if is_open:
                self.away_ms.pop(node, None)
            else:
                self.away_ms.setdefault(node, self.latest_ms)

    def fold_event(self, fragment: bytes, is_restated: bool = False) -> None:
        self.order += 1
        said, kind, fields = _parse(fragment)
        if kind not in KEPT:
            return
        event_class, life, names = KEPT[kind]
        if life == "leadership" and not self.is_newest(kind, said["node"], fields, said["ts"]):
            return
        key = (life, *(fields.get(name) for name in names))
        before = self.kept.get(key)
        may_be_over = is_restated and event_class == TRANSITIONS and life != "leadership"
        if may_be_over and before and json.loads(before.fragment)["ts"] > said["ts"]:
            return
        expires = event_class == GAUGES or kind in LASTS_MS or kind in AS_LONG_AS_THE_LOG
        lasts_ms = LASTS_MS.get(kind, math.inf) if expires else None
        self.kept[key] = Kept(event_class, lasts_ms, self.order, fragment, self.latest_ms)
        self.fresh_until_ms = min(self.fresh_until_ms, self.expiry_ms(self.kept[key]))

    def is_newest(self, kind: str, publisher: int, fields: dict[str, Any], ts: int) -> bool:
        shard, term = fields["shard"], fields["term"]
        known = self.terms.get(shard)
        if known is not None and term < known.term:
            renewed = [
                incarnation is not None
                and (node not in self.nodes or self.nodes[node][1] != incarnation or self.away_ms.get(node, ts) < ts)
                for node, incarnation in known.reporters.items()
            ]
            if not all(renewed):
                return False
        is_new_term = known is None or term != known.term
        if known is None or is_new_term:
            known = self.terms[shard] = Term(term)
        known.reporters[publisher] = self.nodes[publisher][1] if publisher in self.nodes else None
        if kind == "Raft.LeaderElected":
            known.elected, known.elected_by = fields["node"], publisher
            return True
        return is_new_term or publisher in (known.elected, known.elected_by)

    def expiry_ms(self, kept: Kept) -> float:
        """Return the last time at which an event is in the state."""
        return math.inf if kept.lasts_ms is None else kept.end_ms + min(kept.lasts_ms, self.max_age_ms)

    def expire(self) -> None:
        if self.latest_ms > self.fresh_until_ms:
            self.kept = {key: kept for key, kept in self.kept.items() if self.latest_ms <= self.expiry_ms(kept)}
            self.fresh_until_ms = min(map(self.expiry_ms, self.kept.values()), default=math.inf)

    def keep_bounds(self) -> None:
        while len(self.kept) > self.max_keys:
            key = next(
                min(of_class, key=lambda key: self.kept[key].order)
                for event_class in (GAUGES, PHASES, TRANSITIONS)
                if (of_class := [key for key, kept in self.kept.items() if kept.event_class == event_class])
            )
            gone = self.kept.pop(key)
            if gone.event_class == GAUGES:
                self.lost_ms = gone.end_ms
            else:
                self.lost_forever = True
            if key[0] == "leadership":
                del self.terms[key[1]]

    @property
    def truncated(self) -> bool:
        return self.lost_forever or (self.lost_ms is not None and self.lost_ms >= self.latest_ms - self.max_age_ms)

    def fragments(self) -> list[bytes]:
        """Return the events of the state: transitions, phases, gauges, the newest first in each class."""
        return [
            kept.fragment
            for event_class in (TRANSITIONS, PHASES, GAUGES)
            for kept in sorted(self.kept.values(), key=lambda kept: -kept.order)
            if kept.event_class == event_class
        ]


@lru_cache(maxsize=1 << 15)  # Tests fold the same events again for each position that they check.
def _parse(fragment: bytes) -> tuple[dict[str, Any], str, dict[str, Any]]:
    """Return an event, and its ``kind_and_fields``."""
    said = json.loads(fragment)
    return said, *kind_and_fields(said)


def kind_and_fields(said: dict[str, Any]) -> tuple[str, dict[str, Any]]:
    """Return the kind, such as ``Wal.Fsync``, and the values that a key can contain."""
    event_type, data = said["event"]["type"], dict(said["event"]["data"])
    inside = data.pop("kind", {})
    name = inside if isinstance(inside, str) else inside.get("kind", "")
    fields = {"publisher": said["node"]} | ({"shard": said["shard"]} if "shard" in said else {}) | data
    if isinstance(inside, dict):
        fields |= {name: value for name, value in inside.items() if name != "kind"}
    if event_type in ENGINES:
        fields["node"] = fields["node"] or said["node"]
    return f"{event_type}.{name}" if name else event_type, fields


def walked(slices: Iterator[Any]) -> list[bytes]:
    """Return the events in the slices of a view."""
    return [fragment for each in slices for fragment in each.fragments]


def view_contents(view: View) -> tuple[object, ...]:
    """Return all data of a view."""
    rows = [
        ((facet.kind, facet.nodes, facet.shard), fragment, end_ms)
        for part in view.slices()
        for facet, fragment, end_ms in zip(part.facets, part.fragments, part.ends_ms, strict=True)
    ]
    lost = view.truncated, view.is_permanently_truncated, view.newest_missing_gauge_ms
    return view.position, view.latest_ms, lost, list(view.nodes.items()), dict(view.shard_terms), rows


MAX_AGE_MS = 3_000


class SmallProjection(Projection):
    """Has small chunks, so that a short log fills several of them."""

    CHUNK_ROWS = 3
    EXPIRED_PER_FOLD = 0


def holds(view: View) -> list[bytes]:
    """Return all events of a view."""
    return walked(view.slices(2))


def nodes(view: View) -> dict[int, tuple[str, int, bool]]:
    """Return the nodes of a view in the format of the model."""
    return {number: (node.name, node.incarnation, node.connected) for number, node in view.nodes.items()}
