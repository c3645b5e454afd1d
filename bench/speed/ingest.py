"""Measures the CPU time per ingested event, and how many events one core can process, with the events of
``BusyCluster``.

The reference is a handler that decodes the same messages, counts their events and drops them. It has the same
publishers, the same gRPC options and the same core. The two are measured in turn, so that changes of the machine affect
both.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from bench.harness.daemon import Daemon
from bench.harness.figures import Spread, spread
from bench.speed.crowd import Counts, Crowd
from bench.speed.publisher import UNLIMITED, Publisher
from bench.speed.servers import Server, daemon, reference
from bench.speed.table import Row
from vizd.eventlog.base_log import PLAIN_MS

__all__ = ["EventCost", "Saturated", "cost_row", "events_cost", "saturate", "saturated_row"]

SETTLE_S = 1.0
STEADY_AFTER_S = PLAIN_MS / 1_000 + 1
"""By then the daemon compresses as many events as it receives."""
THIN_CLIENTS = 200
THIN_QUERY = "json=true&max_kbps=150"
WATCHING_QUERY = "json=true&state=false&types=lsm&max_lag_ms=0"
"""A filter that passes a small part of nearly every window, so that the client sees each tick."""
FINISH_TIMEOUT_S = 30.0
LEAST_WINDOWS_PER_S = 19.0
"""Of 20. If a tick takes longer than a window, the next window is later and there are fewer of them."""
DAEMON_OPTIONS = ("--buffer-mb=2000",)


@dataclass(slots=True)
class EventCost:
    """CPU time per event in us, by round."""

    daemon_us: list[float] = field(default_factory=list)
    handler_us: list[float] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        """The ratio of the medians."""
        return median(self.daemon_us) / median(self.handler_us)


@dataclass(slots=True)
class Flow:
    """Events per second that a server received, and its CPU share."""

    events_per_s: float
    cpu_share: float
    counts: Counts | None = None

    @property
    def us(self) -> float:
        """CPU time per event, in us."""
        return self.cpu_share / self.events_per_s * 1e6


@dataclass(slots=True)
class Saturated:
    """The results by round.

    :ivar windows_per_s: windows per second of a client that reads without delay.
    :ivar lengths_ms: lengths of these windows.
    :ivar faults: violated conditions.
    """

    daemon: list[Flow] = field(default_factory=list)
    handler: list[Flow] = field(default_factory=list)
    windows_per_s: list[float] = field(default_factory=list)
    lengths_ms: list[Spread] = field(default_factory=list)
    faults: list[str] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        """The ratio of the median event rates."""
        return median(each.events_per_s for each in self.daemon) / median(each.events_per_s for each in self.handler)


@dataclass(frozen=True, slots=True)
class _Both:
    """The daemon, the handler and their publishers.

    :ivar ours: the daemon as a gRPC server.
    """

    running: Daemon
    ours: Server
    handler: Server
    to_daemon: Publisher
    to_handler: Publisher


@contextmanager
def _both() -> Iterator[_Both]:
    with (
        TemporaryDirectory(prefix="vizd-ingest-") as directory,
        daemon(Path(directory), *DAEMON_OPTIONS) as running,
        reference("grpc_drop", "gRPC handler") as handler,
        Publisher(running.grpc_port, is_real_mix=True) as to_daemon,
        Publisher(handler.port, is_real_mix=True) as to_handler,
    ):
        yield _Both(running, Server("the daemon", running.pid, running.grpc_port), handler, to_daemon, to_handler)


def _flow(
    server: Server,
    publisher: Publisher,
    rate: float,
    seconds: float,
    settle_s: float = SETTLE_S,
    crowd: Crowd | None = None,
) -> Flow:
    publisher.publish(rate)
    time.sleep(settle_s)
    before, used_s = publisher.sent(), server.cpu_s
    if crowd is None:
        time.sleep(seconds)
        counts = None
    else:
        counts = crowd.over(seconds)
    after = publisher.sent()
    lasted_s = after.at_s - before.at_s
    share = (server.cpu_s - used_s) / lasted_s
    publisher.publish(0)
    return Flow((after.stored - before.stored) / lasted_s, share, counts)


def events_cost(rate: int, rounds: int, seconds: float, tell: Callable[[str], None]) -> EventCost:
    """Measure the cost per event at a rate that both servers can process, in events per second."""
    cost = EventCost()
    with _both() as both:
        for number in range(rounds):
            dropped = _flow(both.handler, both.to_handler, rate, seconds)
            both.to_handler.finish(FINISH_TIMEOUT_S)
            taken = _flow(both.ours, both.to_daemon, rate, seconds, STEADY_AFTER_S)
            both.to_daemon.finish(FINISH_TIMEOUT_S)
            cost.daemon_us.append(taken.us)
            cost.handler_us.append(dropped.us)
            tell(
                f"  round {number + 1}: {taken.events_per_s:,.0f} events/s: {taken.us:.2f} us an event,"
                f" {taken.cpu_share:.0%} of a core; handler {dropped.events_per_s:,.0f}: {dropped.us:.2f} us"
            )
    return cost


def saturate(rounds: int, seconds: float, tell: Callable[[str], None]) -> Saturated:
    """Measure the highest rate of both servers, with publishers that send as much as they are allowed to."""
    found = Saturated()
    with _both() as both, Crowd() as crowd:
        crowd.connect(both.running.http_port, [WATCHING_QUERY, *[THIN_QUERY] * THIN_CLIENTS])
        for number in range(rounds):
            dropped = _flow(both.handler, both.to_handler, UNLIMITED, seconds)
            both.to_handler.finish(FINISH_TIMEOUT_S)
            taken = _flow(both.ours, both.to_daemon, UNLIMITED, seconds, STEADY_AFTER_S, crowd)
            _add(found, taken, dropped)
            sent = both.to_daemon.finish(FINISH_TIMEOUT_S)
            _check(found, both.running, sent.sent, taken)
            tell(
                f"  round {number + 1}: saturated: {taken.events_per_s:,.0f} events/s ({taken.cpu_share:.0%} of a"
                f" core), handler {dropped.events_per_s:,.0f} ({dropped.cpu_share:.0%});"
                f" {found.windows_per_s[-1]:.1f} windows/s, length {found.lengths_ms[-1]} ms"
            )
    return found


def _add(found: Saturated, taken: Flow, dropped: Flow) -> None:
    counts = taken.counts
    assert counts is not None
    lengths_ms = spread(end_ms - start_ms for start_ms, end_ms in counts.windows)
    if lengths_ms is None:
        raise RuntimeError(f"no window for {WATCHING_QUERY} in {counts.seconds:.1f} s")
    found.daemon.append(taken)
    found.handler.append(dropped)
    found.windows_per_s.append(counts.batches[0] / counts.seconds)
    found.lengths_ms.append(lengths_ms)


def _check(found: Saturated, running: Daemon, sent: int, taken: Flow) -> None:
    assert taken.counts is not None
    stats = running.stats()
    if stats["total_events_received"] != sent:
        found.faults.append(f"{sent:,} events were sent and acked, {stats['total_events_received']:,} received")
    found.faults += [
        f"{stats['ingest'][name]:,} events {name}"
        for name in ("lost", "invalid", "unknown", "duplicates")
        if stats["ingest"][name]
    ]
    if taken.counts.gaps or taken.counts.closed:
        found.faults.append(f"{taken.counts.gaps} gaps and {taken.counts.closed} closed connections among the clients")


def cost_row(cost: EventCost) -> Row:
    """Return the row of the table."""
    return Row("event-cpu", f"{median(cost.daemon_us):.1f} us", f"{median(cost.handler_us):.1f} us", cost.ratio)


def saturated_row(found: Saturated) -> Row:
    """Return the row of the table."""
    windows_per_s = median(found.windows_per_s)
    faults = list(found.faults)
    if windows_per_s < LEAST_WINDOWS_PER_S:
        faults.append(f"{windows_per_s:.1f} windows/s instead of 20")
    rates = tuple(each.events_per_s for each in found.daemon)
    theirs = median(each.events_per_s for each in found.handler)
    note = f"p99 of the length of a window: {median(each.p99 for each in found.lengths_ms):.0f} ms"
    measured = f"{median(rates):,.0f}/s"
    return Row("saturated", measured, f"{theirs:,.0f}/s", found.ratio, note, tuple(faults), by_round=rates)
