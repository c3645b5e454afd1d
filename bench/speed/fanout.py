"""Measures the cost of one more client, and the lateness of frames with many clients.

All servers send frames of the same size to the same clients, 20 times a second. The daemon receives events that give
windows of 10 KB, and the references send a frame that the daemon has sent in this run. The cost is the difference to a
single client, so it excludes the ingest and the tick. The servers are measured in turn, so that changes of the machine
affect all of them.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from statistics import mean, median
from tempfile import TemporaryDirectory

import websockets.sync.client

from bench.harness.figures import spread
from bench.speed.checked import Checked
from bench.speed.crowd import Counts, Crowd
from bench.speed.publisher import Publisher
from bench.speed.references.centrifugo import centrifugo
from bench.speed.servers import Server, Unavailable, daemon, node_reference, reference
from bench.speed.table import Row

__all__ = [
    "CLIENTS",
    "DAEMON",
    "PACKED",
    "RAW",
    "Cost",
    "Fanout",
    "Servers",
    "compression_rows",
    "measure",
    "rows",
    "serving",
]

FRAME_BYTES = 10_240
WINDOWS_PER_S = 20
NODES, PER_MESSAGE = 1, 25
"""Small messages give windows of similar size. There are few of them, because their cost is subtracted from that of the
clients."""
FIRST_RATE = 2_000
"""The initial events per second, until the size of events is known."""
CAPTURED = 40
CLIENTS = 1_000
"""With a few hundred, the difference to a single client is mostly the noise of the work for the events."""
SETTLE_S = 0.7
WARM_UP_S = 1.0
DAEMON, PACKED, RAW = "the daemon", "the daemon, MessagePack", "raw loop"
WEBSOCKETS, WS, PICOWS, CENTRIFUGO = "websockets", "ws (node)", "picows", "Centrifugo"

_QUERY = "json=true&state=false&max_lag_ms=0"


@dataclass(slots=True)
class Cost:
    """The cost of one server, by round.

    :ivar us: CPU time per frame of an additional client.
    :ivar p99_ms: lateness of frames.
    :ivar frames_per_s: frames per second of a client.
    :ivar frame_bytes: average size of a frame.
    """

    us: list[float] = field(default_factory=list)
    p50_ms: list[float] = field(default_factory=list)
    p99_ms: list[float] = field(default_factory=list)
    frames_per_s: list[float] = field(default_factory=list)
    frame_bytes: list[float] = field(default_factory=list)


@dataclass(slots=True)
class Fanout:
    """The measurements.

    :ivar costs: by name of the server.
    :ivar missing: why a reference is not available, by name.
    """

    costs: dict[str, Cost] = field(default_factory=dict)
    missing: dict[str, str] = field(default_factory=dict)

    def us(self, name: str) -> float:
        """Return the CPU time per client-frame, as the median of the rounds."""
        return median(self.costs[name].us)


@dataclass(slots=True)
class Servers:
    """The running servers.

    :ivar missing: see ``Fanout``.
    """

    all: list[Server]
    missing: dict[str, str]


@contextmanager
def serving(*, peers: bool) -> Iterator[Servers]:
    """Start the daemon and the raw loop.

    :param peers: also start ``websockets``, ``ws``, picows and Centrifugo.
    """
    with ExitStack() as stack:
        directory = Path(stack.enter_context(TemporaryDirectory(prefix="vizd-fanout-")))
        running = stack.enter_context(daemon(directory, "--max-clients=4096"))
        publisher = stack.enter_context(Publisher(running.grpc_port, nodes=NODES, per_message=PER_MESSAGE))
        frame, rate = _captured(running.http_port, publisher)
        (directory / "frame").write_bytes(frame)
        arguments = f"--frame={directory / 'frame'}", f"--per-second={WINDOWS_PER_S}"
        publishing = partial(_publishing, publisher, rate)
        found = [
            Server(DAEMON, running.pid, running.http_port, _QUERY, publishing),
            stack.enter_context(reference("raw_loop", RAW, *arguments)),
        ]
        missing = {}
        if peers:
            found.append(Server(PACKED, running.pid, running.http_port, _QUERY.replace("true", "false", 1), publishing))
            for name, start in (
                (WEBSOCKETS, lambda: reference("websockets_broadcast", WEBSOCKETS, *arguments)),
                (WS, lambda: node_reference(WS, *arguments)),
                (PICOWS, lambda: reference("picows_server", PICOWS, *arguments)),
                (CENTRIFUGO, lambda: centrifugo(CENTRIFUGO, directory / "frame", WINDOWS_PER_S)),
            ):
                try:
                    found.append(stack.enter_context(start()))
                except Unavailable as why:
                    missing[name] = str(why)
        yield Servers(found, missing)


@contextmanager
def _publishing(publisher: Publisher, rate: float) -> Iterator[None]:
    publisher.publish(rate)
    yield
    publisher.publish(0)


def _captured(port: int, publisher: Publisher) -> tuple[bytes, float]:
    """Return a frame of about the right size, and the event rate that gives such frames."""
    rate = float(FIRST_RATE)
    with websockets.sync.client.connect(f"ws://127.0.0.1:{port}/ws/events?{_QUERY}", compression=None) as client:
        client.recv()
        for _ in range(2):  # The first one determines the size.
            publisher.publish(rate)
            frames = sorted((str(client.recv()).encode() for _ in range(CAPTURED)), key=len)
            used, rate = rate, rate * FRAME_BYTES / mean(map(len, frames))
    publisher.publish(0)
    # Sizes differ by whole messages of the publisher, so no frame may have the mean size. Spaces fill the rest.
    size_bytes = round(mean(map(len, frames)))
    frame = max((each for each in frames if len(each) <= size_bytes), key=len)
    return frame[:-1].ljust(size_bytes - 1) + frame[-1:], used


def measure(servers: Servers, rounds: int, seconds: float, tell: Callable[[str], None] = print) -> Fanout:
    """Measure every server in each round.

    :param seconds: duration of each measurement.
    """
    fanout = Fanout(missing=servers.missing)
    with Crowd() as crowd:
        for server in servers.all:
            _at(server, crowd, CLIENTS, WARM_UP_S)  # Fill the caches.
        for number in range(rounds):
            # A single client is measured before and after, and the servers in turn, so that slow phases affect all.
            loads = [[_at(server, crowd, clients, seconds) for server in servers.all] for clients in (1, CLIENTS, 1)]
            for server, before, load, after in zip(servers.all, *loads, strict=True):
                cost = fanout.costs.setdefault(server.name, Cost())
                _add(cost, (before, after), load)
                tell(
                    f"  round {number + 1}: {server.name}: {cost.us[-1]:.2f} us per frame,"
                    f" p99 {cost.p99_ms[-1]:.1f} ms, {cost.frames_per_s[-1]:.1f} frames/s"
                    f" of {cost.frame_bytes[-1]:,.0f} bytes"
                )
    return fanout


@dataclass(frozen=True, slots=True)
class _Load:
    cpu_share: float
    counts: Counts


def _at(server: Server, crowd: Crowd, clients: int, seconds: float) -> _Load:
    with server.publishing():
        crowd.connect(server.port, [server.query] * clients, deflates=server.deflates)
        time.sleep(min(SETTLE_S, seconds / 2))
        began_s, used_s = time.monotonic(), server.cpu_s
        counts = crowd.over(seconds)
        share = (server.cpu_s - used_s) / (time.monotonic() - began_s)
        crowd.leave()
    if counts.gaps or counts.closed:
        raise RuntimeError(f"{server.name}, {clients} clients: {counts.gaps} gaps, {counts.closed} connections closed")
    return _Load(share, counts)


def _add(cost: Cost, alone: Sequence[_Load], load: _Load) -> None:
    frames_per_s = load.counts.frames_per_s
    alone_share = mean(each.cpu_share for each in alone)
    alone_per_s = mean(each.counts.frames_per_s for each in alone)
    cost.us.append((load.cpu_share - alone_share) / (frames_per_s - alone_per_s) * 1e6)
    late = spread(load.counts.late_ms)
    assert late is not None
    cost.p50_ms.append(late.p50)
    cost.p99_ms.append(late.p99)
    cost.frames_per_s.append(frames_per_s / CLIENTS)
    cost.frame_bytes.append(load.counts.size_bytes / sum(load.counts.batches))


_REFERENCES = {"raw": RAW, "websockets": WEBSOCKETS, "ws": WS, "picows": PICOWS, "centrifugo": CENTRIFUGO}
"""The names of the references, by their keys in the table."""


def rows(fanout: Fanout, checked: Checked) -> list[Row]:
    """Return the rows of the table that were measured.

    :param checked: the result of the invariants check in the same setup. A violation fails all rows.
    """
    faults = checked.violations
    found = []
    our_us = fanout.us(DAEMON)
    for key, name in _REFERENCES.items():
        if name not in fanout.costs:
            found.append(Row(f"frame-{key}-1000", f"{our_us:.1f} us", "-", None, fanout.missing.get(name, ""), faults))
            continue
        details: tuple[tuple[str, str], ...] = ()
        if key == "raw" and PACKED in fanout.costs:
            packed_kb = median(fanout.costs[PACKED].frame_bytes) / 1024
            details = ((f"norikv-vizd with MessagePack ({packed_kb:.1f} KB)", f"{fanout.us(PACKED):.1f} us"),)
        us = fanout.us(name)
        row = Row(f"frame-{key}-1000", f"{our_us:.1f} us", f"{us:.1f} us", our_us / us, faults=faults, details=details)
        found.append(row)
    ours, theirs = fanout.costs[DAEMON], fanout.costs[RAW]
    p99_ms, raw_p99_ms = median(ours.p99_ms), median(theirs.p99_ms)
    note = f"p50: {median(ours.p50_ms):.1f} ms; reference: {median(theirs.p50_ms):.1f} ms"
    found.append(Row("delivery", f"{p99_ms:.1f} ms", f"{raw_p99_ms:.1f} ms", p99_ms / raw_p99_ms, note, faults))
    return found


def compression_rows(rounds: int, seconds: float, tell: Callable[[str], None]) -> list[Row]:
    """Measure the daemon with and without compression, and return the rows."""
    with serving(peers=False) as servers:
        plain = servers.all[0]
        deflated = replace(plain, name=f"{DAEMON}, compressed", deflates=True)
        fanout = measure(Servers([plain, deflated], {}), rounds, seconds, tell)
    names = deflated.name, plain.name
    our_us, plain_us = (fanout.us(name) for name in names)
    our_bytes, plain_bytes = (median(fanout.costs[name].frame_bytes) for name in names)
    return [
        # The time without compression is a row of its own, from another run. So this row has only the ratio.
        Row("deflate-cpu", f"{our_us / plain_us:.0%}", "100%", our_us / plain_us),
        Row("deflate-bytes", f"{our_bytes:,.0f} B", f"{plain_bytes:,.0f} B", our_bytes / plain_bytes),
    ]
