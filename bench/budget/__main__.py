"""Check that clients with a budget stay within it, receive all transitions, and end with the newest gauges.

    python -m bench.budget [--rate 50000] [--seconds 40] [--kbps 150] [--shared 100]

One daemon serves one simulated cluster. Clients with budgets record what they receive, with different filters, in both
encodings, and one of them stalls repeatedly. When the cluster has stopped and no more messages arrive, the records are
compared with the log, as returned by ``/api/history`` and ``/api/state``. Meanwhile ``--shared`` more clients with the
same budget connect. The CPU time per frame of these clients is compared with that of clients that share a stream
without a budget.
"""

import argparse
import asyncio
import itertools
import json
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from urllib.request import urlopen

import msgspec

from bench.budget.client import BudgetClient, Known, is_transition, key_of, name_of, violations
from bench.harness.clients import connected
from bench.harness.daemon import Daemon, cpu_s
from bench.harness.figures import spread
from bench.harness.filters import Asked, Event, facet_of, passes

QUIET_S = 6.0
"""Without a message for this time, all streams have sent everything that was waiting."""
SETTLE_S = 5.0
"""The time between the connection of the additional clients and the measurement of their frames."""
_FLOOD = b'"kind":{"kind":"Fsync"'

_event = msgspec.json.Decoder(Event).decode


def clients_for(kbps: int) -> list[BudgetClient]:
    """Return the clients whose messages are checked."""
    return [
        BudgetClient("all", Asked("all"), kbps),
        BudgetClient("all, MessagePack", Asked("packed", is_json=False), kbps),
        BudgetClient("membership", Asked("membership", types=("raft", "swim", "shard")), kbps),
        BudgetClient("node 1", Asked("node", nodes=(1,)), kbps),
        BudgetClient("shards 1-3", Asked("shards", shards=(1, 2, 3), is_json=False), kbps),
        BudgetClient("node 2, thin", Asked("thin", types=("raft", "swim", "lsm", "compaction"), nodes=(2,)), 20),
        BudgetClient("all, fat", Asked("fat", is_json=False), 2_000),
        BudgetClient("all, stalls", Asked("stalls"), kbps, stalls_s=4.0),
    ]


def known_of(port: int, clients: Sequence[BudgetClient]) -> dict[str, Known]:
    """Return what the log has for each client. The log must contain all events since its start."""
    passed: dict[str, list[int]] = {client.name: [0] for client in clients}
    transitions: dict[str, list[tuple[int, str]]] = {client.name: [] for client in clients}
    verdicts: dict[object, list[bool]] = {}
    number = 0
    from_ms: int | None = 0
    while from_ms is not None:
        with urlopen(f"http://127.0.0.1:{port}/api/history?from={from_ms}&limit=200000") as answer:
            page = msgspec.json.decode(answer.read(), type=dict[str, msgspec.Raw])
        for batch in msgspec.json.decode(page["batches"], type=list[dict[str, msgspec.Raw]]):
            for text in msgspec.json.decode(batch["events"], type=list[msgspec.Raw]):
                facet = facet_of(_event(text))
                if facet not in verdicts:
                    verdicts[facet] = [passes(facet, client.asked) for client in clients]
                said = None
                if _FLOOD not in bytes(text):
                    event = json.loads(bytes(text))
                    said = json.dumps(event) if is_transition(name_of(event)) else None
                for client, verdict in zip(clients, verdicts[facet], strict=True):
                    passed[client.name].append(passed[client.name][-1] + verdict)
                    if verdict and said:
                        transitions[client.name].append((number, said))
                number += 1
        from_ms = msgspec.json.decode(page["next_from"])
    with urlopen(f"http://127.0.0.1:{port}/api/state") as answer:
        state = json.load(answer)["events"]
    newest = {}
    for client in clients:
        mine = (each for each in state if passes(facet_of(_event(json.dumps(each))), client.asked))
        newest[client.name] = {key: json.dumps(each) for each in mine if (key := key_of(each)) is not None}
    return {
        client.name: Known(passed[client.name], transitions[client.name], newest[client.name]) for client in clients
    }


async def cost_us(daemon: Daemon, query: str, count: int, seconds: float) -> tuple[float, float]:
    """Return the daemon's CPU time per frame of an additional client, in us, and the frames per second of each.

    These clients only receive.
    """
    loop = asyncio.get_running_loop()

    async def used() -> tuple[float, int]:
        before = (cpu_s(daemon.pid), (await loop.run_in_executor(None, daemon.stats))["total_batches_sent"])
        await asyncio.sleep(seconds)
        after = (cpu_s(daemon.pid), (await loop.run_in_executor(None, daemon.stats))["total_batches_sent"])
        return after[0] - before[0], after[1] - before[1]

    alone_s, alone_frames = await used()
    crowd: list[socket.socket] = []
    taking = []
    for _ in range(count):
        client = await loop.run_in_executor(None, connected, daemon.http_port, query)
        client.setblocking(False)
        crowd.append(client)
        taking.append(asyncio.ensure_future(_take_all(client)))
    await asyncio.sleep(SETTLE_S)
    with_s, with_frames = await used()
    for task, client in zip(taking, crowd, strict=True):
        task.cancel()
        client.close()
    await asyncio.sleep(1)
    frames = max(1, with_frames - alone_frames)
    return (with_s - alone_s) / frames * 1e6, frames / count / seconds


async def _take_all(client: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    buffer = bytearray(1 << 16)
    while await loop.sock_recv_into(client, buffer):
        pass


def cluster_of(daemon: Daemon, options: argparse.Namespace) -> "subprocess.Popen[bytes]":
    """Start a cluster that publishes to ``daemon``."""
    command = [sys.executable, "-m", "vizd.sim", "--grpc", f"127.0.0.1:{daemon.grpc_port}"]
    command += ["--rate", str(options.rate), "--scenario", options.scenario]
    return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


async def run(daemon: Daemon, options: argparse.Namespace) -> list[BudgetClient]:
    """Run the cluster for the given time and return the clients with their records."""
    clients = clients_for(options.kbps)
    stop = asyncio.Event()
    cluster = cluster_of(daemon, options)
    try:
        await asyncio.sleep(3)
        listening = [asyncio.ensure_future(client.listen(daemon.http_port, stop, QUIET_S)) for client in clients]
        began_s, used_s = time.monotonic(), cpu_s(daemon.pid)
        await asyncio.sleep(options.seconds)
        share = (cpu_s(daemon.pid) - used_s) / (time.monotonic() - began_s)
        events = daemon.stats()["total_events_received"]
        print(f"daemon {share:.0%} of a core with {len(clients)} clients; {events:,} events", flush=True)
        if options.shared:
            for name, query in (
                ("with this budget", f"json=true&max_kbps={options.kbps}"),
                ("with a membership filter, without a budget", "json=true&types=raft,swim,shard,compaction"),
            ):
                us, per_s = await cost_us(daemon, query, options.shared, options.seconds / 3)
                print(f"{options.shared} more {name}: {us:.1f} us of CPU per frame, {per_s:.1f} frames/s each")
    finally:
        cluster.terminate()
        cluster.wait()
    stop.set()
    await asyncio.gather(*listening)
    return clients


def report(clients: Sequence[BudgetClient], known: dict[str, Known]) -> int:
    """Print a row for each client and return the number of violations."""
    print(f"{'':<18}{'kbit/s':>8}{'mean':>8}{'most in 2 s':>13}", end="")
    print(f"{'frames':>8}{'sent':>9}{'of':>12}{'transitions':>13}  late ms (transitions)")
    count = 0
    for client in clients:
        batches = [each for each in client.heard if each.kind == "batch"]
        seconds = client.heard[-1].at_s - client.heard[0].at_s
        mean = sum(each.size_bytes for each in client.heard) * 8 / 1000 / seconds
        late = spread(each.late_ms for each in client.heard if each.late_ms is not None)
        came = sum(len(each.transitions) for each in batches)
        print(
            f"{client.name:<18}{client.kbps:>8,}{mean:>8,.0f}{client.most_kbit:>13,.0f}{len(batches):>8,}"
            f"{sum(each.sent for each in batches):>9,}{sum(each.of for each in batches):>12,}{came:>13,}  {late}"
        )
        for text in itertools.islice(violations(client, known[client.name]), 5):
            count += 1
            print(f"    VIOLATION {client.name}: {text}")
    print(f"{count} violations")
    return count


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the test and return the exit status."""
    parser = argparse.ArgumentParser(
        prog="python -m bench.budget", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--rate", type=int, default=50_000)
    parser.add_argument("--seconds", type=float, default=40.0)
    parser.add_argument("--kbps", type=int, default=150)
    parser.add_argument("--shared", type=int, default=100)
    parser.add_argument("--scenario", default="lively")
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory() as directory:
        daemon = Daemon(Path(directory), "--buffer-mb=2000")
        try:
            clients = asyncio.run(run(daemon, options))
            found = report(clients, known_of(daemon.http_port, clients))
            for complaint in daemon.complaints:
                print(f"    VIOLATION the daemon's log: {complaint}")
                found += 1
            return 1 if found else 0
        finally:
            daemon.kill()


if __name__ == "__main__":
    sys.exit(main())
