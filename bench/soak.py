"""``python -m bench.soak --minutes 60``: check that a daemon remains stable over a long time of mixed use.

The daemon requires tokens. A simulated cluster runs random scenarios and is killed as often as it is stopped.
Dashboards connect, stall, disconnect without a closing handshake and reconnect with their positions. Scripts request
histories and metrics. The daemon's memory is printed every minute. The exit status is 1 if memory grows, if descriptors
stay open, or if the daemon logs an unexpected line.
"""

import argparse
import asyncio
import contextlib
import random
import sys
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import msgspec
from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import ConnectionClosed, InvalidStatus

from bench.harness.daemon import Daemon, rss_bytes
from bench.harness.figures import MIB
from tests.support.log_lines import unexplained
from tests.support.processes.vizctl import VIZCTL
from vizd.sim.scenarios import SCENARIOS

__all__ = ["main", "slope_mib_per_h"]

NODES = 5
SAMPLE_EVERY_S = 5.0
WARM_UP_SHARE = 1 / 2
"""Share of the run, at most ``WARM_UP_S``, in which the log is not trimmed yet and the state is not complete."""
WARM_UP_S = 600.0
DRIFT_MIB = 12.0
"""The permitted rise, from beginning to end, of a line through all samples after the warm-up. A few clients that read
histories cause a difference of this size. A leak of one kilobyte per connection exceeds it within an hour."""
SPARE_DESCRIPTORS = 5
"""Additional descriptors that may be open after all clients have disconnected, because gRPC keeps a few of its own."""
CALM_TIMEOUT_S = 20.0
TOKEN = "soak-viewer-0123456789abcdef"
PUBLISH_TOKEN = "soak-node-0123456789abcdef"


PATHS = (
    "/metrics", "/api/stats", "/api/history?limit=2000", "/api/state", "/api/timeline", "/api/coverage", "/api/insight",
    "/health", "/ready", "/", "/api/openapi.json",
)  # fmt: skip
ANSWERS = {200, 503}
"""The expected status codes with a valid token. 503 is sent while eight other clients read the history."""


@dataclass(slots=True)
class Sample:
    """A sample of the daemon's process."""

    at_s: float
    rss_bytes: int
    descriptors: int
    threads: int


@dataclass(slots=True)
class Soak:
    """A run.

    :ivar done: how often each action was performed.
    :ivar troubles: unexpected results, with their number.
    """

    daemon: Daemon
    choose: random.Random
    rate: int
    publish_token_file: Path
    done: Counter[str] = field(default_factory=Counter)
    troubles: Counter[str] = field(default_factory=Counter)

    async def play(self) -> None:
        """Run one cluster after another."""
        names = sorted(name for name, scenario in SCENARIOS.items() if scenario.min_nodes <= NODES)
        while True:
            cluster = await asyncio.create_subprocess_exec(
                VIZCTL, "simulate", "--grpc", f"127.0.0.1:{self.daemon.grpc_port}",
                "--nodes", str(NODES), "--rate", str(self.rate), "--scenario", self.choose.choice(names),
                "--token-file", str(self.publish_token_file),
                stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.DEVNULL,
            )  # fmt: skip
            try:
                await asyncio.sleep(self.choose.uniform(15, 40))
            finally:
                is_killed = self.choose.random() < 0.5
                (cluster.kill if is_killed else cluster.terminate)()
                self.done["clusters killed" if is_killed else "clusters stopped"] += 1
                await asyncio.shield(cluster.wait())
            await asyncio.sleep(self.choose.uniform(0, 3))

    async def look(self) -> None:
        """Open one dashboard after another, some of them with the position of the previous one."""
        position = ""
        while True:
            query = self.choose.choice(
                (
                    "json=true",
                    "",
                    "types=raft,swim,shard",
                    "max_kbps=64",
                    "state=all",
                    "nodes=1&json=true&findings=true",
                )
            )
            if position and self.choose.random() < 0.5:
                query += f"&position={position}"
                self.done["dashboards that resumed"] += 1
            try:
                async with connect(
                    f"ws://127.0.0.1:{self.daemon.http_port}/ws/events?{query}", max_size=None,
                    additional_headers={"Authorization": f"Bearer {TOKEN}"}, open_timeout=30,
                ) as socket:  # fmt: skip
                    self.done["dashboards"] += 1
                    position = await self._watch(socket) or position
            except ConnectionClosed as why:
                # 4008: it stalled for too long, as intended.
                if why.rcvd is None or why.rcvd.code != 4008:
                    self.troubles[f"a dashboard was closed: {why}"] += 1
            except (OSError, InvalidStatus) as why:
                self.troubles[f"a dashboard could not connect: {why}"] += 1
            await asyncio.sleep(self.choose.uniform(0, 2))

    async def _watch(self, socket: ClientConnection) -> str:
        position = ""
        ends_s = time.monotonic() + self.choose.uniform(2, 30)
        while time.monotonic() < ends_s:
            does = self.choose.choice(("read", "read", "stall", "history", "pause", "filter", "nonsense"))
            self.done[f"dashboards: {does}"] += 1
            if does == "stall":
                await asyncio.sleep(self.choose.uniform(1, 15))
            for said in _said(does):
                await socket.send(said)
            reads_until_s = time.monotonic() + self.choose.uniform(0.5, 4)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(asyncio.get_running_loop().time() + reads_until_s - time.monotonic()):
                    while True:
                        position = _position(await socket.recv()) or position
        if self.choose.random() < 0.5:
            socket.transport.abort()
            self.done["dashboards that disconnected without a handshake"] += 1
        return position

    async def ask(self) -> None:
        """Send requests as scripts do, some of them with guessed tokens."""
        while True:
            is_guess = self.choose.random() < 0.1
            path = self.choose.choice(PATHS[:7]) if is_guess else self.choose.choice(PATHS)
            status = await self._status(path, "guessed" if is_guess else TOKEN)
            self.done["guesses" if is_guess else "requests"] += 1
            if status not in ({401, 429} if is_guess else ANSWERS):
                self.troubles[f"{'with an invalid token, ' if is_guess else ''}{path}: {status}"] += 1
            await asyncio.sleep(self.choose.uniform(0, 1))

    async def _status(self, path: str, token: str) -> int:
        reader, writer = await asyncio.open_connection("127.0.0.1", self.daemon.http_port)
        try:
            writer.write(
                f"GET {path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\nConnection: close\r\n\r\n"
                .encode()
            )  # fmt: skip
            async with asyncio.timeout(30):
                head = await reader.readline()
                while await reader.read(1 << 16):
                    pass
            return int(head.split()[1]) if head else 0
        finally:
            writer.close()


def _said(does: str) -> list[str]:
    now_ms = time.time_ns() // 1_000_000
    return {
        "history": [f'{{"type":"history","from_ms":{now_ms - 30_000},"to_ms":{now_ms},"state":true}}'],
        "pause": ['{"type":"pause"}', '{"type":"resume","catch_up":true}'],
        "filter": ['{"type":"filter","types":["Raft","Wal"],"state":true}'],
        "nonsense": ['{"type":"nonsense"}', "{", '{"type":"filter","nodes":"all"}'],
    }.get(does, [])


class _Placed(msgspec.Struct):
    position: str = ""


def _position(payload: str | bytes) -> str:
    decode: Any = msgspec.json.decode if isinstance(payload, str) else msgspec.msgpack.decode
    placed: _Placed = decode(payload, type=_Placed)
    return placed.position


def slope_mib_per_h(samples: Sequence[Sample]) -> float:
    """Return the slope of a line through the memory samples, by least squares; 0 for fewer than two samples."""
    if len(samples) < 2:
        return 0.0
    mean_s = sum(each.at_s for each in samples) / len(samples)
    spread = sum((each.at_s - mean_s) ** 2 for each in samples)
    return sum((each.at_s - mean_s) * each.rss_bytes for each in samples) / spread / MIB * 3_600


def _sample(daemon: Daemon, began_s: float) -> Sample:
    process = Path(f"/proc/{daemon.pid}")
    descriptors, threads = (sum(1 for _ in (process / name).iterdir()) for name in ("fd", "task"))
    return Sample(time.monotonic() - began_s, rss_bytes(daemon.pid), descriptors, threads)


async def _run(soak: Soak, seconds: float, dashboards: int) -> tuple[list[Sample], Sample]:
    """Run all clients. Return the samples, and one sample taken after all clients have disconnected."""
    began_s = time.monotonic()
    samples = [_sample(soak.daemon, began_s)]
    parts: list[Callable[[], Awaitable[None]]] = [soak.play, soak.ask, *[soak.look] * dashboards]
    tasks = [asyncio.ensure_future(part()) for part in parts]
    while (left_s := began_s + seconds - time.monotonic()) > 0:
        done, _ = await asyncio.wait(tasks, timeout=min(SAMPLE_EVERY_S, left_s), return_when=asyncio.FIRST_EXCEPTION)
        for task in done:
            task.result()  # They only end with an exception, which is an error in this program.
        samples.append(latest := _sample(soak.daemon, began_s))
        if int(samples[-2].at_s // 60) != int(latest.at_s // 60):
            print(_line(latest), flush=True)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)
    gives_up_s = time.monotonic() + CALM_TIMEOUT_S
    while (last := _sample(soak.daemon, began_s)).descriptors > samples[0].descriptors + SPARE_DESCRIPTORS:
        if time.monotonic() > gives_up_s:
            break
        await asyncio.sleep(0.2)
    return samples, last


def _line(sample: Sample) -> str:
    return (
        f"{sample.at_s / 60:6.1f} min {sample.rss_bytes / MIB:8.1f} MiB"
        f" {sample.descriptors:5} descriptors {sample.threads:4} threads"
    )


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the test and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.soak", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=60.0, help="duration (%(default)s)")
    parser.add_argument("--rate", type=int, default=2_000, help="events per second (%(default)s)")
    parser.add_argument("--dashboards", type=int, default=12, help="number of simultaneous dashboards (%(default)s)")
    parser.add_argument("--seed", type=int, default=1, help="seed of all random choices (%(default)s)")
    options = parser.parse_args(arguments)
    seconds = options.minutes * 60
    with TemporaryDirectory(prefix="vizd-soak-") as place:
        files = {name: Path(place) / name for name in (TOKEN, PUBLISH_TOKEN)}
        for token, file in files.items():
            file.write_text(token + "\n")
        daemon = Daemon(
            Path(place), "--buffer-minutes=1", "--buffer-mb=16", f"--token-file={files[TOKEN]}",
            f"--publish-token-file={files[PUBLISH_TOKEN]}",
        )  # fmt: skip
        try:
            soak = Soak(daemon, random.Random(options.seed), options.rate, files[PUBLISH_TOKEN])
            samples, last = asyncio.run(_run(soak, seconds, options.dashboards))
            status = daemon.stop()
            strange = unexplained(daemon.lines)
        finally:
            daemon.kill()
    warm = [each for each in samples if each.at_s >= min(WARM_UP_S, seconds * WARM_UP_SHARE)]
    slope = slope_mib_per_h(warm)
    drift = slope * (warm[-1].at_s - warm[0].at_s) / 3_600
    print(f"done: {dict(sorted(soak.done.items()))}\n{_line(last)}, without clients ({_line(samples[0])} before)")
    print(f"memory: {slope:+.1f} MiB/h after the warm-up, {drift:+.1f} MiB in all; at most {DRIFT_MIB:g} are permitted")
    faults = [f"{count} times: {trouble}" for trouble, count in soak.troubles.items()]
    faults += [f"an unexpected log line: {line}" for line in strange[:20]]
    faults += [f"memory grows: {drift:+.1f} MiB"] if drift > DRIFT_MIB else []
    if last.descriptors > samples[0].descriptors + SPARE_DESCRIPTORS:
        faults.append(f"{last.descriptors - samples[0].descriptors} more descriptors are open than at the start")
    faults += [f"the daemon's exit status is {status}"] if status else []
    print("\n".join(faults) or "0 faults")
    return bool(faults)


if __name__ == "__main__":
    sys.exit(main())
