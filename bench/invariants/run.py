"""Runs the daemon, its publishers and its clients, and checks the result."""

import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from bench.harness.daemon import Daemon, busy_cpu_s, cpu_s, rss_bytes, rss_peak_bytes
from bench.harness.figures import MIB, RSS_ALLOWANCE_MIB, RSS_ALLOWANCE_SHARE
from bench.harness.filters import SUMMARY_NAMES
from bench.invariants.check import Checked, check
from bench.invariants.client import Plan
from bench.invariants.conditions import broken_conditions
from bench.invariants.events import Forms
from bench.invariants.faults import Lives
from bench.invariants.fleet import Fleet
from bench.invariants.http_history import read_last_minute
from bench.invariants.kinds import budget_plans, plans, steady_plans
from bench.invariants.pollers import CLOCK_ERRORS_MS, Poller
from bench.invariants.publishers import Publishers
from bench.invariants.shared import SHARED_FAULTS, SharedLives

__all__ = ["Beside", "Options", "Ran", "Sample", "run"]

SAMPLE_EVERY_S = 1.0
TURN_S = 0.05
CALM_SHARE = 0.1
"""The share of the run at its end in which no process is killed."""
MIN_KILLS = 2
"""A short run on a busy machine continues until so many daemons were killed."""
_KILLING_FAULTS = ("killed", "daemons")
DELIVER_S = 60.0

_KEEP_LESS = """
from vizd.eventlog.segment import Segment
Segment.MAX_AGE_MS = {segment_ms}
import vizd.daemon.log_service
_log = vizd.daemon.log_service.MemoryLog
vizd.daemon.log_service.MemoryLog = lambda **options: _log(**options | {{"max_age_ms": {age_ms}}})
"""
"""Python code that the daemon's process runs first. It reduces the retention to less than the minimum of one minute."""
_ANNOUNCE_SOONER = """
import vizd.stream.head_reader
vizd.stream.head_reader.POSITION_INTERVAL_MS = 1_000
"""
"""Likewise. Each client ends at a ``position`` message, which otherwise takes 5 to 10 s."""


@dataclass(frozen=True, slots=True)
class Options:
    """The options of a run.

    :ivar rate: events per second of all publishers.
    :ivar retention_s: retention of the daemon's log; 0 for a limit by bytes only.
    :ivar max_events_per_s: events per second of a client with a filter.
    :ivar fault: a key of ``faults.FAULTS`` (history is then on disk), one of ``shared.SHARED_FAULTS``, or ``None``.
    :ivar forked: see ``Daemon``.
    :ivar budgets: whether there are clients with a budget, in addition to ``clients``.
    :ivar steady: no publisher is killed, and all clients read without delay.
    :ivar has_time_limit: whether a long time without a message is a violation.
    """

    seconds: float
    clients: int
    rate: int
    nodes: int
    seed: int
    buffer_mb: int
    retention_s: float
    max_events_per_s: int
    fault: str | None = None
    forked: bool = False
    budgets: bool = False
    steady: bool = False
    has_time_limit: bool = True

    @property
    def assumed_retention_s(self) -> float:
        """The expected retention, by which clients choose to be too late. These events use about 15 bytes each."""
        return self.retention_s or self.buffer_mb * MIB / (15 * self.rate)


@dataclass(frozen=True, slots=True)
class Sample:
    """A sample of the daemon's memory and CPU time.

    :ivar log_bytes: the daemon's own estimate, which ``--buffer-mb`` limits.
    :ivar machine_cpu_s: the CPU time of all processes.
    """

    at_s: float
    rss_bytes: int
    cpu_s: float
    log_bytes: int = 0
    machine_cpu_s: float = 0.0


@dataclass(slots=True)
class Ran:
    """The measurements of a run.

    :ivar samples: samples taken while the publishers were running.
    :ivar acked: acked events, by node.
    :ivar streams: the number of streams that the daemon has welcomed, by node.
    :ivar published_s: the time from the first event until all were acked.
    :ivar daemon_kills: how often a daemon was killed.
    :ivar stalled_looks: number of samples in which the daemon could not store events.
    """

    options: Options
    samples: list[Sample] = field(default_factory=list)
    oldest: list[tuple[int, int]] = field(default_factory=list)
    acked: dict[int, int] = field(default_factory=dict)
    streams: dict[int, int] = field(default_factory=dict)
    published_s: float = 0.0
    expected: int = 0
    kills: int = 0
    daemon_kills: int = 0
    stalled_looks: int = 0
    rss_base_bytes: int = 0
    rss_peak_bytes: int = 0
    stats: dict[str, Any] = field(default_factory=dict)
    exit_status: int | None = None
    complaints: list[str] = field(default_factory=list)
    check_s: float = 0.0
    checked: Checked = field(default_factory=lambda: Checked([], [], {}))

    @property
    def violations(self) -> list[str]:
        """The violations of the whole run and of all clients."""
        return [*broken_conditions(self), *self.checked.violations]

    @property
    def events_per_s(self) -> float:
        """The rate at which the daemon has acked events."""
        return sum(self.acked.values()) / self.published_s

    @property
    def rss_bound_bytes(self) -> int:
        """The memory limit of the daemon."""
        return self.rss_base_bytes + int((self.options.buffer_mb * (1 + RSS_ALLOWANCE_SHARE) + RSS_ALLOWANCE_MIB) * MIB)

    @property
    def rss_minutes(self) -> tuple[int, int, int]:
        """Medians in bytes of the first minute, the whole run and the last minute; in short runs, of each third."""
        values = [each.rss_bytes for each in self.samples]
        part = max(1, min(60, len(values) // 3))
        return _median(values[:part]), _median(values), _median(values[-part:])

    @property
    def cpu_share(self) -> float:
        """The daemon's CPU time, as a share of one core."""
        first, last = self.samples[0], self.samples[-1]
        return (last.cpu_s - first.cpu_s) / max(0.001, last.at_s - first.at_s)

    @property
    def busy_cores(self) -> float:
        """The CPU time of all processes on the machine, in cores."""
        first, last = self.samples[0], self.samples[-1]
        return (last.machine_cpu_s - first.machine_cpu_s) / max(0.001, last.at_s - first.at_s)


def _median(values: Sequence[int]) -> int:
    return sorted(values)[len(values) // 2]


Beside = Callable[[Daemon], AbstractContextManager[object]]


def run(options: Options, directory: Path, beside: Beside = nullcontext) -> Ran:
    """Run the test and check all transcripts.

    :param directory: directory for the daemon's log and the transcripts.
    :param beside: a context with additional load for the daemon, entered after all clients have connected and before
        the first event is published.
    """
    forms = Forms(options.nodes, list(SUMMARY_NAMES))
    planned = _plans(options, forms)
    ran = Ran(options)
    history = None
    age_ms = int(options.retention_s * 1000)
    before = _KEEP_LESS.format(age_ms=age_ms, segment_ms=max(500, age_ms // 4)) if age_ms else ""
    # That does not reach the readers with a budget, so their run would end no sooner.
    if not (options.has_time_limit or options.budgets):
        before += _ANNOUNCE_SOONER
    lives = _lives(options, directory, before)
    daemon = lives.daemon
    ports = [each.grpc_port for each in lives.daemons]
    publishers = Publishers(ports, options.nodes, options.rate, options.seconds, options.seed, directory)
    urls = [f"ws://127.0.0.1:{each.http_port}/ws/events" for each in lives.daemons]
    # The reference has its own process, and so have the clients without a filter, so that others do not delay them.
    takes_all = [each for each in planned[1:] if each.asked.is_open]
    parts = [planned[:1], takes_all, [each for each in planned if not each.asked.is_open]]
    fleets: list[Fleet] = []
    pollers: list[Poller] = []
    try:
        fleets += [
            Fleet(url, part[at :: len(urls)], options.nodes, directory)
            for part in parts
            for at, url in enumerate(urls)
            if part[at :: len(urls)]
        ]
        for fleet in fleets:
            fleet.wait_ready()
        # A steady run measures the highest rate, at which this process could not read all events four times.
        if not options.steady:
            pollers += [Poller(daemon, forms, ahead_ms) for ahead_ms in CLOCK_ERRORS_MS]
        with beside(daemon):
            ran.rss_base_bytes = rss_bytes(daemon.pid)
            _publish(publishers, lives, ran)
        daemon = lives.daemon
        ran.daemon_kills = lives.kills
        readers: list[Fleet | Poller] = [*fleets, *pollers]
        for reader in readers:
            reader.begin_to_finish()
        for reader in readers:
            reader.wait_finished()
        _look(daemon, ran)
        ran.stats = daemon.stats()
        if options.steady:
            history = read_last_minute(daemon, forms, now_ms=time.time_ns() // 1_000_000)
        ran.rss_peak_bytes = rss_peak_bytes(daemon.pid)
        ran.exit_status = lives.stop()
        ran.complaints = lives.complaints
    finally:
        publishers.kill()
        for fleet in fleets:
            fleet.kill()
        for poller in pollers:
            poller.kill()
        lives.kill()
    began_s = time.monotonic()
    ran.checked = check(
        planned, options.nodes, ran.oldest, directory, history, pollers, has_time_limit=options.has_time_limit
    )
    ran.check_s = time.monotonic() - began_s
    return ran


def _plans(options: Options, forms: Forms) -> list[Plan]:
    if options.steady:
        return steady_plans(options.clients, options.nodes, options.seed)
    planned = plans(
        clients=options.clients,
        rate=options.rate,
        max_events_per_s=options.max_events_per_s,
        forms=forms,
        seed=options.seed,
        retention_s=options.assumed_retention_s,
        seconds=options.seconds,
    )
    if options.budgets:
        planned += budget_plans(options.seed, options.seconds)
    return [replace(plan, survives=options.fault in _KILLING_FAULTS) for plan in planned]


def _lives(options: Options, directory: Path, before: str) -> Lives | SharedLives:
    own = [f"--buffer-mb={options.buffer_mb}"]
    if options.fault in SHARED_FAULTS:
        return SharedLives(directory, own, options.fault, options.seed, before, options.forked)
    return Lives(directory, own, options.fault, options.seed, before, options.forked)


def _publish(publishers: Publishers, lives: Lives | SharedLives, ran: Ran) -> None:
    publishers.start()
    began_s = sampled_s = time.monotonic()
    calm_s = began_s + ran.options.seconds * (1 - CALM_SHARE)
    while time.monotonic() < calm_s:
        if not ran.options.steady:
            publishers.turn()
        lives.turn()
        if time.monotonic() >= sampled_s:
            sampled_s += SAMPLE_EVERY_S
            _look(lives.daemon, ran)
            ran.stalled_looks += lives.has_stalled()
        time.sleep(TURN_S)
    while ran.options.fault in _KILLING_FAULTS and lives.kills < MIN_KILLS:
        lives.turn()
        time.sleep(TURN_S)
    lives.heal()
    publishers.finish(ran.options.seconds * CALM_SHARE + DELIVER_S)
    ran.published_s = publishers.elapsed_s
    _look(lives.daemon, ran)
    ran.acked = {each.node: each.acked for each in publishers.all}
    ran.streams = {each.node: each.streams for each in publishers.all}
    ran.expected = publishers.expected
    ran.kills = sum(each.kills for each in publishers.all)


def _look(daemon: Daemon, ran: Ran) -> None:
    asked_us = time.time_ns() // 1000  # What was trimmed before this time is missing in the answer.
    stats = daemon.stats()
    sample = Sample(
        at_s=time.monotonic(),
        rss_bytes=rss_bytes(daemon.pid),
        cpu_s=cpu_s(daemon.pid),
        log_bytes=stats["buffer_bytes"],
        machine_cpu_s=busy_cpu_s(),
    )
    ran.samples.append(sample)
    if stats["oldest_event_ms"] is not None:
        ran.oldest.append((asked_us, stats["oldest_event_ms"]))
