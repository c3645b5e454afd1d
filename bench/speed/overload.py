"""Measures whether the daemon stays live while nodes send more than one core takes.

Ten nodes send the real mix as fast as acks allow. Two more use the client library and report elections: a quiet one,
and one whose own fsyncs are backed up. The reference is the same daemon before the flood.
"""

import json
import secrets
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import httpx
import websockets.sync.client

from bench.harness.cores import CLIENTS, on
from bench.harness.daemon import Daemon, rss_peak_bytes
from bench.harness.figures import MIB
from bench.speed.crowd import Crowd
from bench.speed.dashboards import FILTERS, KBPS
from bench.speed.ingest import STEADY_AFTER_S
from bench.speed.publisher import UNLIMITED, Publisher
from bench.speed.servers import daemon
from bench.speed.table import Row
from vizd.client.publisher import Publisher as NodePublisher
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["CROWDS", "curve_row", "flood_row"]

CROWDS = {"1": (1, 1), "200": (200, 1), "900": (900, 1), "filters": (900, len(FILTERS))}
"""The number of dashboards and of their different filters, by the end of the row's key."""
FLOODING_NODES = 10
QUIET_NODE = 11
BACKED_UP_NODE = 12
BACKED_UP_RATE = 25_000
"""Fsyncs per second: more than an equal share of what a core takes."""
BEFORE_S = 3.0
"""The time before the flood, in which the dashboards also join their streams."""
FLOOD_S = 6.0
ELECTION_EVERY_S = 0.1
MAX_ELECTION_MS = 200
MAX_BACKED_UP_MS = 2_000
MAX_ANSWER_MS = 1_000
ACTIONS = 5
OPERATOR_TOKEN = secrets.token_hex(32)
MAX_TICK_MS = 55
MAX_RECOVERY_S = 5.0
ARRIVAL_TIMEOUT_S = 60.0
LIVE_MS = 1_000
"""A dashboard with a lower lag counts as live."""
FALSE_RULES = {"clock-skew", "node-silent", "node-lossy", "cluster-silent"}
OFFERED_RATES = (25_000, 50_000, 75_000, 100_000, 150_000, 200_000, 300_000)
CURVE_DASHBOARDS = 200
SETTLE_S = 0.5
POINT_S = 2.5


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


def _p95(values: Sequence[int]) -> int:
    return sorted(values)[int(len(values) * 0.95)]


class _Elections:
    """The two nodes that report elections, and a dashboard that notes when each arrives."""

    def __init__(self, running: Daemon, stack: ExitStack) -> None:
        target = f"127.0.0.1:{running.grpc_port}"
        self._nodes = {node: NodePublisher(target, node, f"db-{node}") for node in (QUIET_NODE, BACKED_UP_NODE)}
        for publisher in self._nodes.values():
            publisher.start()
            stack.callback(publisher.close, timeout_s=0)
        url = f"ws://127.0.0.1:{running.http_port}/ws/events?json=true&types=raft&state=false"
        self._socket = stack.enter_context(websockets.sync.client.connect(url, proxy=None, ping_interval=None))
        self._term = 0
        self._delays_ms: dict[tuple[int, int], int] = {}
        self._arrived = threading.Condition()
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        for text in self._socket:
            for event in json.loads(text).get("data", {}).get("events", ()):
                self._delays_ms[event["node"], event["event"]["data"]["term"]] = _now_ms() - event["ts"]
            with self._arrived:
                self._arrived.notify_all()

    def report(self, seconds: float, fsyncs_per_s: int) -> range:
        """Report elections on both nodes for this time, and fsyncs on one. Return the terms of the elections."""
        first_term = self._term + 1
        until_s = time.monotonic() + seconds
        while (began_s := time.monotonic()) < until_s:
            self._term += 1
            fsync = VizEvent(ts_ms=_now_ms(), owner_shard=2_000, wal={"node": BACKED_UP_NODE, "fsync": {"ms": 1}})
            for _ in range(round(fsyncs_per_s * ELECTION_EVERY_S)):
                self._nodes[BACKED_UP_NODE].emit(fsync)
            for node, publisher in self._nodes.items():
                raft = {"shard": 2_000 + node, "term": self._term, "leader_elected": {"node": node}}
                publisher.emit(VizEvent(ts_ms=_now_ms(), raft=raft))
            time.sleep(max(0.0, began_s + ELECTION_EVERY_S - time.monotonic()))
        return range(first_term, self._term + 1)

    def delays_ms(self, node: int, terms: range) -> list[int]:
        """Return how long each of these elections took. :raises TimeoutError: the last one does not arrive."""
        # The node that is backed up can still have elections in its buffer when the flood has ended.
        with self._arrived:
            has_arrived = self._arrived.wait_for(lambda: (node, terms[-1]) in self._delays_ms, ARRIVAL_TIMEOUT_S)
        if not has_arrived:
            raise TimeoutError(f"term {terms[-1]} of node {node} has not arrived within {ARRIVAL_TIMEOUT_S:g} s")
        return [self._delays_ms[node, term] for term in terms]


def _write_operators(directory: Path) -> str:
    path = directory / "operators"
    path.write_text(f"{OPERATOR_TOKEN} bench\n")
    return str(path)


@contextmanager
def _served(dashboards: int, filters: int) -> Iterator[tuple[Daemon, Publisher]]:
    queries = [f"json=true&max_kbps={KBPS}&{FILTERS[at % filters]}".rstrip("&") for at in range(dashboards)]
    with (
        TemporaryDirectory(prefix="vizd-overload-") as directory,
        daemon(Path(directory), "--operator-token-file", _write_operators(Path(directory))) as running,
        Publisher(running.grpc_port, nodes=FLOODING_NODES, is_real_mix=True) as flood,
        Crowd() as crowd,
        on(CLIENTS),
    ):
        crowd.connect(running.http_port, queries)
        yield running, flood


@dataclass(frozen=True, slots=True)
class _Progress:
    """What the daemon has done until ``at_s``."""

    at_s: float
    events: int
    ticks: float

    @classmethod
    def of(cls, running: Daemon) -> _Progress:
        events = running.stats()["total_events_received"]
        at_s = time.monotonic()
        lines = running.get("/metrics").decode().splitlines()
        ticks = next(line for line in lines if line.startswith("norikv_vizd_tick_duration_seconds_count"))
        return cls(at_s, events, float(ticks.split()[1]))

    def events_per_s(self, earlier: _Progress) -> float:
        return (self.events - earlier.events) / (self.at_s - earlier.at_s)

    def tick_ms(self, earlier: _Progress) -> float:
        return (self.at_s - earlier.at_s) * 1_000 / (self.ticks - earlier.ticks)


def _answer_ms(running: Daemon) -> float:
    began_s = time.monotonic()
    running.get("/api/cluster")
    return (time.monotonic() - began_s) * 1_000


def _action_ms(running: Daemon) -> float:
    """Start a silence several times, and return the longest time until the answer that it is stored."""
    url = f"http://127.0.0.1:{running.http_port}/api/silences"
    durations_ms = []
    with httpx.Client(headers={"Authorization": f"Bearer {OPERATOR_TOKEN}"}, trust_env=False, timeout=60) as client:
        for _ in range(ACTIONS):
            began_s = time.monotonic()
            client.post(url, json={"duration_ms": 1_000}).raise_for_status()
            durations_ms.append((time.monotonic() - began_s) * 1_000)
    return max(durations_ms)


def _recovery_s(running: Daemon, flood: Publisher) -> float:
    """End the flood, and return the time until its events are stored and all dashboards are live."""
    began_s = time.monotonic()
    flood.finish(timeout_s=60)
    while max(each["lag_ms"] for each in running.stats()["clients"]) > LIVE_MS and time.monotonic() - began_s < 60:
        time.sleep(0.25)
    return time.monotonic() - began_s


def flood_row(crowd: str) -> Row:
    """Measure the row for one of ``CROWDS``."""
    with _served(*CROWDS[crowd]) as (running, flood), ExitStack() as stack:
        elections = _Elections(running, stack)
        calm_terms = elections.report(BEFORE_S, fsyncs_per_s=0)
        flood.publish(UNLIMITED)
        early_terms = elections.report(STEADY_AFTER_S - FLOOD_S, BACKED_UP_RATE)
        before = _Progress.of(running)
        terms = elections.report(FLOOD_S, BACKED_UP_RATE)
        after = _Progress.of(running)
        answer_ms = _answer_ms(running)
        action_ms = _action_ms(running)
        rules = {each["rule"] for each in json.loads(running.get("/api/insight"))["findings"]}
        recovery_s = _recovery_s(running, flood)
        peak_mib = rss_peak_bytes(running.pid) / MIB
        calm_ms = _p95(elections.delays_ms(QUIET_NODE, calm_terms))
        election_ms = _p95(elections.delays_ms(QUIET_NODE, terms))
        backed_up_ms = max(elections.delays_ms(BACKED_UP_NODE, range(early_terms.start, terms.stop)))
    tick_ms = after.tick_ms(before)
    conditions = {
        f"ticks are more than {MAX_TICK_MS} ms apart": tick_ms <= MAX_TICK_MS,
        f"`/api/cluster` takes more than {MAX_ANSWER_MS:,} ms": answer_ms <= MAX_ANSWER_MS,
        f"an action takes more than {MAX_ANSWER_MS:,} ms": action_ms <= MAX_ANSWER_MS,
        f"a backed-up election takes more than {MAX_BACKED_UP_MS:,} ms": backed_up_ms <= MAX_BACKED_UP_MS,
        f"not live again within {MAX_RECOVERY_S:g} s": recovery_s <= MAX_RECOVERY_S,
        "no finding `daemon-late`": "daemon-late" in rules,
        f"false findings: {', '.join(sorted(rules & FALSE_RULES))}": not rules & FALSE_RULES,
    }
    details = (
        ("accepted events per second", f"{after.events_per_s(before):,.0f}"),
        ("mean time between two windows", f"{tick_ms:.0f} ms"),
        ("response time of `/api/cluster`", f"{answer_ms:,.0f} ms"),
        ("longest response time of five silences", f"{action_ms:,.0f} ms"),
        ("longest delay of the busy node's elections", f"{backed_up_ms:,} ms"),
        ("time after the flood until all dashboards are live", f"{recovery_s:.1f} s"),
        ("peak RSS", f"{peak_mib:.0f} MiB"),
    )
    return Row(
        key=f"flood-{crowd}",
        measured=f"{election_ms} ms",
        reference=f"{calm_ms} ms",
        ratio=election_ms / calm_ms,
        details=details,
        faults=tuple(fault for fault, holds in conditions.items() if not holds),
        score=election_ms / MAX_ELECTION_MS,
    )


def curve_row(rounds: int, tell: Callable[[str], None]) -> Row:
    """Measure the accepted events per second at each of ``OFFERED_RATES``.

    Each round has all rates, so that a slow minute of the machine does not look like the effect of one.
    """
    rates_by_offered: dict[int, list[float]] = {offered: [] for offered in OFFERED_RATES}
    ticks_ms = []
    with _served(CURVE_DASHBOARDS, filters=1) as (running, flood):
        flood.publish(UNLIMITED)
        time.sleep(STEADY_AFTER_S)
        for offered in OFFERED_RATES * rounds:
            flood.publish(offered)
            time.sleep(SETTLE_S)
            before = _Progress.of(running)
            time.sleep(POINT_S)
            after = _Progress.of(running)
            rate = after.events_per_s(before)
            rates_by_offered[offered].append(rate)
            ticks_ms.append(after.tick_ms(before))
            tell(f"  {offered:,} events/s offered: {rate:,.0f} accepted, a tick every {ticks_ms[-1]:.0f} ms")
    accepted = [round(median(rates)) for rates in rates_by_offered.values()]
    peak = max(accepted)
    lowest = min(accepted[accepted.index(peak) :])
    return Row(
        key="flood-curve",
        measured=f"{lowest:,}/s",
        reference=f"{peak:,}/s",
        ratio=lowest / peak,
        note=f"time between two windows: median {median(ticks_ms):.0f} ms, at most {max(ticks_ms):.0f} ms",
        points=tuple(zip(OFFERED_RATES, accepted, strict=True)),
    )
