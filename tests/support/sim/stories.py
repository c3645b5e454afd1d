"""What the findings of each rule have to be in the simulated scenario that is for it.

The scenario names the rule in its ``findings``, see ``vizd.sim.scenarios.scenario``. A new rule needs no entry here.

The expected subject is computed from a second simulation of the same scenario without a daemon, since a simulation is
deterministic.
"""

import json
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from tests.support.sim.daemon import SEED, START_MS, troubled_node
from tests.support.sim.event_record import Entry, EventRecord
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Window
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.scenarios import SCENARIOS

Subject = dict[str, Any]


class Evidence:
    """The content of the windows at the positions of a finding.

    :ivar events: flat: the fields of type and kind, with ``kind`` as a text.
    """

    def __init__(self, windows: Iterable[Window]) -> None:
        windows = list(windows)
        self.events = [_flat(json.loads(fragment)) for window in windows for fragment in window.fragments]
        self._marks = [mark for window in windows for mark in window.marks]

    def of(self, kind: str, subject: Subject) -> list[dict[str, Any]]:
        """Return the events of a kind that are about the subject."""
        wanted = {"kind": kind} | {key: value for key, value in subject.items() if key != "name"}
        return [event for event in self.events if wanted.items() <= event.items()]

    def marks(self, subject: Subject) -> list[PublisherMark]:
        """Return the marks of the subject's node; all marks if it has none."""
        return [mark for mark in self._marks if subject.get("node") in (None, mark.publisher.node)]

    def __repr__(self) -> str:
        return f"{Counter(event['kind'] for event in self.events)}, {self._marks}"


def _flat(said: dict[str, Any]) -> dict[str, Any]:
    data = {"shard": said.get("shard"), "kind": None} | said["event"]["data"]
    return data | data["kind"] if isinstance(data["kind"], dict) else data


@dataclass(frozen=True)
class Story:
    """What is known in advance about the first finding of a rule.

    :ivar seconds: the simulated time until the finding has closed; ``None``: until all findings have closed.
    :ivar subject: computes the subject, without the name of the node; ``None``: it can be any.
    :ivar is_shown: returns whether the evidence shows the problem.
    :ivar rate: events per second.
    :ivar scenario: ``story_of`` sets it.
    """

    seconds: int | None = None
    subject: Callable[[Story], Subject] | None = None
    is_shown: Callable[[Evidence, Subject], Any] = lambda evidence, subject: True
    rate: int = 100
    tick_ms: int = 100
    scenario: str = ""

    @property
    def record(self) -> EventRecord:
        """The events of the scenario."""
        assert self.seconds is not None, f"{self.scenario}: a story with a subject needs seconds"
        return _chronicle(self.scenario, self.rate, self.seconds)


@cache
def _chronicle(scenario: str, rate: int, seconds: int) -> EventRecord:
    return EventRecord(SimulatedCluster(5, 24, rate, SEED, START_MS, scenario), seconds)


def _term_with_two_leaders(story: Story) -> Subject:
    elected = story.record.of("Raft.LeaderElected")
    terms = Counter((entry.event.raft.shard, entry.event.raft.term) for entry in elected)
    (twice,) = (term for term, count in terms.items() if count > 1)
    return {"shard": twice[0], "term": twice[1]}


def _shard_with_an_old_term(story: Story) -> Subject:
    highest: dict[int, int] = {}
    for entry in story.record.of("Raft.LeaderElected"):
        raft = entry.event.raft
        if raft.term < highest.get(raft.shard, 0):
            return {"shard": raft.shard}
        highest[raft.shard] = raft.term
    raise AssertionError("none")


def _shard_with_most_votes(story: Story) -> Subject:
    asked = Counter(entry.event.raft.shard for entry in story.record.of("Raft.VoteReq", until_s=15))
    return {"shard": asked.most_common(1)[0][0]}


def _terms(evidence: Evidence, subject: Subject) -> set[int]:
    kinds = ("VoteReq", "VoteGranted", "LeaderElected")
    return {event["term"] for kind in kinds for event in evidence.of(kind, subject)}


def _shard_cut_over_without_a_snapshot(story: Story) -> Subject:
    before: dict[int, str] = {}
    for entry in story.record.of("Shard"):
        shard = entry.event.shard.shard
        if entry.kind == "Shard.Cutover" and before[shard] != "Shard.SnapshotDone":
            return {"shard": shard}
        before[shard] = entry.kind
    raise AssertionError("none")


def _engine(entry: Entry) -> Subject:
    return {"node": entry.node, "shard": entry.event.owner_shard}


def _engine_that_stalls(story: Story) -> Subject:
    return _engine(story.record.of("Lsm.L0Stall")[0])


def _engine_under_pressure(story: Story) -> Subject:
    stalled: list[Subject] = []
    for entry in story.record.of("Lsm"):
        if entry.kind == "Lsm.L0Stall":
            stalled.append(_engine(entry))
        elif entry.event.lsm.write_pressure_update.high and _engine(entry) in stalled:
            return _engine(entry)
    raise AssertionError("none")


def _compaction_that_hangs(story: Story) -> Subject:
    started: dict[tuple[int, int, int], float] = {}
    for entry in story.record.of("Compaction"):
        key = (entry.node, entry.event.owner_shard, entry.event.compaction.level)
        if entry.kind == "Compaction.Start":
            started[key] = entry.at_s
        elif entry.kind == "Compaction.Progress" and entry.at_s - started.pop(key, entry.at_s) > 600:
            return _engine(entry) | {"level": entry.event.compaction.level}
    raise AssertionError("none")


def _level_whose_compactions_fail(story: Story) -> Subject:
    running: set[tuple[int, int, int]] = set()
    for entry in story.record.of("Compaction"):
        key = (entry.node, entry.event.owner_shard, entry.event.compaction.level)
        if entry.kind == "Compaction.Start" and key in running:
            return _engine(entry) | {"level": entry.event.compaction.level}
        if entry.kind == "Compaction.Start":
            running.add(key)
        elif entry.kind == "Compaction.Finish":
            running.discard(key)
    raise AssertionError("none")


def _node_with_a_slow_disk(story: Story) -> Subject:
    cluster = SimulatedCluster(5, 24, story.rate, SEED, START_MS, story.scenario)
    waited_ms: Counter[int] = Counter()
    for second in range(1, 20):
        for node, event in cluster.advance(START_MS + 1_000 * second):
            waited_ms[node] += event.wal.fsync.ms
    return {"node": waited_ms.most_common(1)[0][0]}


def _member(kind: str) -> Callable[[Story], Subject]:
    return lambda story: {"node": story.record.of(kind, from_s=1)[0].event.swim.node}


def _publisher(story: Story) -> Subject:
    return {"node": troubled_node(story.scenario, story.rate)}


STORIES = {
    "two-leaders": Story(
        20,
        _term_with_two_leaders,
        lambda evidence, subject: len({event["node"] for event in evidence.of("LeaderElected", subject)}) == 2,
    ),
    "term-back": Story(
        20,
        _shard_with_an_old_term,
        lambda evidence, subject: len(_terms(evidence, subject)) == 2,
    ),
    "shard-without-leader": Story(
        20,
        _shard_with_most_votes,
        lambda evidence, subject: evidence.of("StepDown", subject) and not evidence.of("LeaderElected", subject),
    ),
    "shard-without-majority": Story(
        35, lambda story: {"shard": 0}, lambda evidence, subject: evidence.of("Suspect", {})
    ),
    "election-storm": Story(
        70, _shard_with_most_votes, lambda evidence, subject: len(evidence.of("LeaderElected", subject)) > 5
    ),
    "cutover-without-snapshot": Story(
        40,
        _shard_cut_over_without_a_snapshot,
        lambda evidence, subject: evidence.of("Cutover", subject) and not evidence.of("SnapshotDone", subject),
    ),
    "node-dead": Story(30, _member("Swim.Confirm"), lambda evidence, subject: evidence.of("Confirm", subject)),
    "node-suspected": Story(30, _member("Swim.Suspect"), lambda evidence, subject: evidence.of("Suspect", subject)),
    "swim-flapping": Story(
        360,
        _member("Swim.Suspect"),
        lambda evidence, subject: len(evidence.of("Suspect", subject)) > 1,
        rate=50,
        tick_ms=250,
    ),
    "two-processes": Story(
        110,
        _publisher,
        lambda evidence, subject: any(mark.refused for mark in evidence.marks(subject)),
        tick_ms=200,
    ),
    "node-silent": Story(
        30,
        _publisher,
        lambda evidence, subject: any(mark.connected is False for mark in evidence.marks(subject)),
    ),
    "node-lossy": Story(
        90,
        _publisher,
        lambda evidence, subject: any(mark.lost for mark in evidence.marks(subject)),
        rate=500,
    ),
    "clock-skew": Story(
        40,
        _publisher,
        lambda evidence, subject: any(abs(mark.skew_ms or 0) > 2_500 for mark in evidence.marks(subject)),
    ),
    "stall-without-compaction": Story(
        45, _engine_that_stalls, lambda evidence, subject: evidence.of("L0Stall", subject)
    ),
    "write-pressure": Story(
        100,
        _engine_under_pressure,
        lambda evidence, subject: any(reading["high"] for reading in evidence.of("WritePressureUpdate", subject)),
    ),
    "fsync-slow": Story(
        60,
        _node_with_a_slow_disk,
        lambda evidence, subject: any(fsync["ms"] > 100 for fsync in evidence.of("Fsync", subject)),
        rate=500,
    ),
    "write-errors": Story(340, rate=30, tick_ms=1_000),
    "fsync-stopped": Story(
        35,
        lambda story: {"node": story.record.of("Raft.StepDown", from_s=5)[0].node},
        lambda evidence, subject: evidence.of("Fsync", {}) and not evidence.of("Fsync", subject),
    ),
    "daemon-late": Story(
        35, lambda story: {}, lambda evidence, subject: any((mark.skew_ms or 0) < -2_500 for mark in evidence.marks({}))
    ),
    "compaction-failing": Story(
        180,
        _level_whose_compactions_fail,
        lambda evidence, subject: len(evidence.of("Start", subject)) > 1,
        rate=50,
        tick_ms=250,
    ),
    "flush-unfinished": Story(rate=50, tick_ms=500),
    "writes-missed": Story(680, rate=20, tick_ms=1_000),
    "compaction-unfinished": Story(
        700,
        _compaction_that_hangs,
        lambda evidence, subject: evidence.of("Start", subject),
        rate=50,
        tick_ms=500,
    ),
}
"""By the name of the rule."""


def story_of(rule: str) -> Story:
    """Return the story of a rule, with the scenario that is for it.

    :raises AssertionError: there is no such scenario.
    """
    scenarios = [name for name, each in SCENARIOS.items() if rule in each.findings]
    if not scenarios:
        raise AssertionError(f'no scenario is for {rule}: add one to vizd/sim/scenarios/, with findings=("{rule}",)')
    scenario = min(scenarios, key=lambda name: SCENARIOS[name].findings.index(rule))
    return replace(STORIES.get(rule, Story()), scenario=scenario)
