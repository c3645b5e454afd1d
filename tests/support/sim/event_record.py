"""Records the events of a simulated cluster and answers questions about them."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from math import inf

from tests.support.sim.recording_context import START_MS
from vizd.events.proto_kinds import kind_of
from vizd.sim.cluster import SimulatedCluster
from vizd.wire.vizd_pb2 import VizEvent


@dataclass(frozen=True, slots=True)
class Entry:
    """An event with its publishing node, its time in seconds since the start, and the name of its kind."""

    node: int
    at_s: float
    kind: str
    event: VizEvent


def progress_of(entry: Entry) -> int:
    """Return the progress of a compaction in per cent."""
    return entry.event.compaction.progress.pct


History = list[tuple[int, VizEvent]]


def history_of(cluster: SimulatedCluster, seconds: int) -> History:
    """Return all events of the first ``seconds``, simulated in steps of 20 ms."""
    ends_ms = range(START_MS + 20, START_MS + seconds * 1_000 + 1, 20)
    return [reported for end_ms in ends_ms for reported in cluster.advance(end_ms)]


class EventRecord:
    """All events except fsyncs, slot heat and cache readings.

    :ivar entries: ordered by time.
    :ivar down: when the process of a node did not run: node, start and end in seconds.
    """

    def __init__(self, cluster: SimulatedCluster, seconds: int, step_ms: int = 100) -> None:
        self.entries: list[Entry] = []
        self.down: list[tuple[int, float, float]] = []
        self.flood = 0
        down: dict[int, float] = {}
        for end_ms in range(START_MS, START_MS + seconds * 1_000 + 1, step_ms):
            for node, event in cluster.advance(end_ms):
                if event.wal.HasField("fsync") or event.WhichOneof("event") in ("slot_heat", "cache"):
                    self.flood += 1
                else:
                    self.entries.append(Entry(node, (event.ts_ms - START_MS) / 1_000, str(kind_of(event)), event))
            now_s = (end_ms - START_MS) / 1_000
            for node in set(cluster.down_nodes) - set(down):
                down[node] = now_s
            for node in set(down) - set(cluster.down_nodes):
                self.down.append((node, down.pop(node), now_s))

    def of(self, prefix: str, from_s: float = 0, until_s: float = inf) -> list[Entry]:
        """Return the events of a time range whose kind begins with ``prefix``."""
        entries = (entry for entry in self.entries if from_s <= entry.at_s <= until_s)
        return [entry for entry in entries if entry.kind.startswith(prefix)]

    def of_shard(self, shard: int) -> list[Entry]:
        """Return the events of the Raft group of ``shard``."""
        return [entry for entry in self.of("Raft") if entry.event.raft.shard == shard]

    def leaders_at(self, at_s: float) -> dict[int, int]:
        """Return the leader of each shard that has one at this time."""
        leaders: dict[int, int] = {}
        for entry in self.of("Raft", until_s=at_s):
            if entry.kind == "Raft.LeaderElected":
                leaders[entry.event.raft.shard] = entry.event.raft.leader_elected.node
            elif entry.kind == "Raft.StepDown":
                leaders.pop(entry.event.raft.shard, None)
        return leaders

    def without_leader_s(self) -> Iterator[tuple[int, float]]:
        """Yield each time between a leader that stepped down and the next one: shard and duration."""
        since: dict[int, float] = {}
        for entry in self.of("Raft"):
            shard = entry.event.raft.shard
            if entry.kind == "Raft.StepDown":
                since[shard] = entry.at_s
            elif entry.kind == "Raft.LeaderElected" and shard in since:
                yield shard, entry.at_s - since.pop(shard)
        end_s = self.entries[-1].at_s
        yield from ((shard, end_s - at_s) for shard, at_s in since.items())

    def faults_of_raft(self) -> Iterator[str]:
        """Yield each event that breaks a rule of Raft."""
        term: dict[int, int] = defaultdict(int)
        granted: dict[tuple[int, int, int], set[int]] = defaultdict(set)
        asked: set[tuple[int, int, int]] = set()
        elected: dict[tuple[int, int], int] = {}
        for entry in self.of("Raft"):
            raft = entry.event.raft
            shard, here = raft.shard, (raft.shard, raft.term, entry.node)
            if entry.kind == "Raft.StepDown" and elected.get(here[:2]) == entry.node:
                continue  # A leader that was away does not know the later terms.
            if raft.term < term[shard]:
                yield f"{entry}: after term {term[shard]}"
            if entry.kind == "Raft.VoteReq":
                asked.add(here)
                if raft.term <= term[shard]:
                    yield f"{entry}: requests votes in an old term"
            elif entry.kind == "Raft.VoteGranted":
                granted[here].add(raft.vote_granted.from_node)
                if here not in asked:
                    yield f"{entry}: a vote without a request"
            elif entry.kind == "Raft.LeaderElected":
                if here[:2] in elected:
                    yield f"{entry}: a second leader in this term"
                if term[shard] and len(granted[here]) < 2:
                    yield f"{entry}: without a majority"
                elected[here[:2]] = entry.node
            elif entry.kind == "Raft.StepDown":
                yield f"{entry}: was never elected"
            term[shard] = raft.term

    def faults_of_compaction(self) -> Iterator[str]:
        """Yield phases that are out of order, and compactions that a running node did not finish."""
        following = {
            "Compaction.Scheduled": {"Compaction.Start"},
            "Compaction.Start": {"Compaction.Progress"},
            "Compaction.Progress": {"Compaction.Progress", "Compaction.Finish"},
            "Compaction.Finish": {"Compaction.Scheduled"},
        }
        last: dict[tuple[int, int, int], Entry] = {}
        end_s = self.entries[-1].at_s
        for entry in self.of("Compaction"):
            key = (entry.node, entry.event.owner_shard, entry.event.compaction.level)
            if entry.kind in following:
                before = last.get(key)
                if entry.kind not in (following[before.kind] if before else {"Compaction.Scheduled"}):
                    # A compaction ends with the process that runs it.
                    died = before and any(
                        node == entry.node and before.at_s <= from_s + 0.2 and until_s <= entry.at_s + 0.2
                        for node, from_s, until_s in self.down
                    )
                    if not died or entry.kind != "Compaction.Scheduled":
                        yield f"{entry}: after {before}"
                elif before and entry.kind == before.kind and progress_of(entry) <= progress_of(before):
                    yield f"{entry}: no progress since {before}"
                last[key] = entry
        for key, entry in last.items():
            died = any(node == key[0] and until_s > entry.at_s for node, _, until_s in self.down)
            if entry.kind != "Compaction.Finish" and end_s - entry.at_s > 30 and not died:
                yield f"{entry}: never finished"

    def faults_of_moves(self) -> Iterator[str]:
        """Yield steps that are out of order, and moves that do not end."""
        steps = ["Shard.Plan", "Shard.SnapshotStart", "Shard.SnapshotDone", "Shard.Cutover"]
        last: dict[int, Entry] = {}
        for entry in self.of("Shard"):
            before = last.get(entry.event.shard.shard)
            at = steps.index(before.kind) + 1 if before else 0
            if entry.kind != steps[at % 4]:
                yield f"{entry}: after {before}"
            last[entry.event.shard.shard] = entry
        for entry in last.values():
            if entry.kind != steps[-1] and self.entries[-1].at_s - entry.at_s > 15:
                yield f"{entry}: never cut over"


SECONDS = 150
RATE = 150


@cache
def record_of(scenario: str, as_of_today: bool = False) -> EventRecord:
    """Return the events of the default cluster, at a rate at which rare events stand out. All tests share them."""
    cluster = SimulatedCluster(5, 24, RATE, 7, START_MS, scenario, as_of_today)
    return EventRecord(cluster, SECONDS)
