"""Hypothesis strategies for logs: consecutive windows with any events, as a daemon creates them."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from itertools import product
from typing import Any

from hypothesis import strategies as st
from msgspec.structs import replace

from tests.support.events.decoded import WindowEvent, window_event
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.eventlog.block import Block, FacetTable
from vizd.eventlog.excerpts import SealedWindow, UnpackedCache
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window import START, Window, WindowDraft
from vizd.events.catalogue import KINDS, OWNER_SHARD, TYPES, Kind
from vizd.events.facet import Facet

FORGED = 2**32 - 1
NODES = (1, 2, FORGED)
VALUES: dict[str, tuple[Any, ...]] = {
    "node": NODES,
    "from": NODES,
    "shard": (0, FORGED),
    "owner": (None, 0, FORGED),
    "term": (1, 2, 3, 2**64 - 1),
    "level": (1, 11),
    "slot": (1, 11),
    "slot_id": (1, 11),
    "name": ("", "a", 'a","hit_ratio":1,"name":"b', '"name":', "ü\n\\", "a/b"),
}
"""Only a few values, so that several events have the same key."""
RAFT = [kind for kind in KINDS if str(kind) in ("Raft.LeaderElected", "Raft.StepDown")]

Happening = tuple[int, str, list[tuple[str, dict[str, Any]]]]
"""A node, what it does, and its events. It does one of these:

- ``message``: sends events; ``restate``: sends restated events; ``late``: events of its previous process arrive;
- ``connect``: connects with the same process; ``restart``: connects with a new process; ``disconnect``.
"""
Step = tuple[int, int, list[Happening]]
"""A window: the change of the clock since the previous one, its length, and its content. Times are in ms."""


@cache
def all_of(kind: Kind) -> list[tuple[str, dict[str, Any]]]:
    """Return the events of a kind with all combinations of ``VALUES``, as name and values."""
    names = [each.name for each in (*kind.type.fields, *kind.fields) if each.name in VALUES]
    if kind.type.shard == OWNER_SHARD:
        names.append("owner")
    choices = product(*(VALUES[name] for name in names))
    return [(str(kind), dict(zip(names, values, strict=True))) for values in choices]


def steps(kinds: Sequence[Kind] = KINDS, max_size: int = 12) -> st.SearchStrategy[list[Step]]:
    """Return a strategy for logs with events of these kinds."""
    event = st.one_of([st.sampled_from(all_of(kind)) for kind in kinds])
    return _steps(event, ["message"] * 4 + ["restate", "late", "connect", "restart", "disconnect"], max_size)


def steps_of_one_subject() -> st.SearchStrategy[list[Step]]:
    """Return a strategy for logs whose events have the same type and values, so that most replace each other."""
    events = ([all_of(kind)[0] for kind in each.kinds] for each in TYPES)
    return st.one_of([_steps(st.sampled_from(each), ["message", "restate"], 12) for each in events])


def _steps(event: st.SearchStrategy[Any], actions: Sequence[str], max_size: int) -> st.SearchStrategy[list[Step]]:
    what = st.sampled_from(actions)
    happening = st.tuples(st.sampled_from(NODES), what, st.lists(event, max_size=6))
    moves, lengths = st.sampled_from([0, 1, 50, 50, 50, 1_000, 5_000, -500]), st.sampled_from([1, 50, 1_000])
    return st.lists(st.tuples(moves, lengths, st.lists(happening, max_size=3)), max_size=max_size)


@cache
def made_once(publisher: int, name: str, values: tuple[tuple[str, Any], ...]) -> WindowEvent:
    """Return the cached result of ``window_event``."""
    return window_event(name, publisher, **dict(values))


@dataclass
class WindowWriter:
    """Converts steps to windows."""

    clock_ms: int = 10_000
    seq: int = 0
    total_events: int = 0
    start_ms: int = 0
    incarnations: dict[int, int] = field(default_factory=dict)

    def windows(self, steps: Sequence[Step]) -> Iterator[Window]:
        for moved_ms, length_ms, happenings in steps:
            self.clock_ms += moved_ms
            self.start_ms = max(self.clock_ms, self.start_ms + 1)
            self.seq += 1
            facets: list[Facet] = []
            fragments: list[bytes] = []
            marks = []
            for node, what, events in happenings:
                if what not in ("message", "restate", "late"):
                    events = []
                marks.append(self._mark(node, what, len(events)))
                for name, values in events:
                    facet, fragment = made_once(node, name, tuple(values.items()))
                    # Every second event has its own facet object, and the ts of an event is independent of its place.
                    at = self.total_events + len(facets)
                    facets.append(facet if at % 2 else Facet(facet.kind, facet.nodes, facet.shard))
                    fragments.append(fragment.replace(b'"ts":1,', b'"ts":%d,' % (1 + at * 7_919 % 10_007), 1))
            draft = WindowDraft(0, length_ms, facets, fragments, marks)
            yield Window(self.seq, self.start_ms, "test", draft, self.total_events)
            self.total_events += len(facets)

    def _mark(self, node: int, what: str, events: int) -> PublisherMark:
        incarnation = self.incarnations.setdefault(node, 1)
        if what == "restart":
            incarnation = self.incarnations[node] = incarnation + 1
        elif what == "late":
            incarnation = max(1, incarnation - 1)
        connected = {"connect": True, "restart": True, "disconnect": False}.get(what)
        publisher = PublisherId(node, f"node {node}", incarnation)
        return PublisherMark(publisher, 1, events, events=events, connected=connected, restated=what == "restate")


def sealed(windows: Sequence[Window]) -> list[Window]:
    """Return the windows as a log returns them after it has packed them into a block."""
    if not windows:
        return []
    block, unpacker = Block.from_windows(START, windows, FacetTable()), UnpackedCache()
    return [SealedWindow(block, index, block.events, unpacker) for index in range(len(windows))]


HASTY = Thresholds(
    {rule.name: {each.name: each.minimum for each in rule.thresholds if each.name != "within_s"} for rule in RULES}
)
"""With these, short streams of events cause findings of all rules."""


LOUD = [each for each in KINDS if each.type.name in ("Compaction", "Lsm", "Raft", "Swim", "Shard")]


SPICES = st.sampled_from([{}, {}, {"lost": 3}, {"skew_ms": 50}, {"skew_ms": 0}, {"restated": True}, {"refused": True}])


def spiced(windows: Iterable[Window], spices: Sequence[dict[str, Any]]) -> list[Window]:
    """Return the windows with additional values in their marks. Marks with events or a connect are not changed to
    ``refused``.
    """
    made_of: list[Window] = []
    for number, window in enumerate(windows):
        spice = spices[number % len(spices)]
        marks: list[PublisherMark] = [
            each if "refused" in spice and (each.events or each.connected is not None) else replace(each, **spice)
            for each in window.marks
        ]
        events = window.position.total_events - len(window.fragments)
        length_ms = window.end_ms - window.start_ms
        draft = WindowDraft(window.start_ms, length_ms, window.facets, window.fragments, marks)
        made_of.append(Window(window.seq, window.start_ms, "test", draft, events))
    return made_of
