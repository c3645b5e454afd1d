"""Measure how late live windows arrive while other clients stall or catch up, and without these clients.

    python -m bench.beside [--rate 10000] [--seconds 20] [--stalled 50] [--catching-up 50]

One daemon serves one simulated cluster, one live client of all events and four with filters. The live clients are first
measured alone. Then other clients connect: some read nothing, and some repeatedly reconnect with an old position and
read as fast as they can. Lateness is the time of receipt minus ``window_end``, by the same clock.
"""

import argparse
import asyncio
import json
import multiprocessing
import os
import selectors
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from multiprocessing.connection import Connection
from pathlib import Path

import websockets

from bench.harness.clients import connected
from bench.harness.daemon import Daemon, cpu_s, rss_bytes
from bench.harness.figures import spread

LIVE = ("", "&types=raft,swim,shard,compaction", "&nodes=1", "&shards=1,2,3", "&types=heat")
WANTED = ("json=true", "", "json=true&nodes=2", "nodes=3&types=wal", "json=true&types=heat,raft")
"""The queries of the clients that catch up, in rotation."""
RENEW_EACH_S = 5.0
"""The interval at which a client that catches up reconnects with the old position."""
NICE = 10
"""The lower priority of the other clients, so that they do not compete with the daemon on a machine with few cores."""


async def position_of(port: int) -> str:
    """Return the position of the head of the log."""
    url = f"ws://127.0.0.1:{port}/ws/events?json=true&state=false"
    async with websockets.connect(url, max_size=None, compression=None) as client:
        position: str = json.loads(await client.recv())["position"]
        return position


async def lateness(port: int, seconds: float) -> list[float]:
    """Return the lateness of each live batch of each live client, in milliseconds."""
    late_ms: list[float] = []
    give_up_s = time.monotonic() + seconds

    async def listen(query: str) -> None:
        url = f"ws://127.0.0.1:{port}/ws/events?json=true&state=false{query}"
        async with websockets.connect(url, max_size=None, compression=None) as client:
            await client.recv()
            while (left_s := give_up_s - time.monotonic()) > 0:
                try:
                    text = await asyncio.wait_for(client.recv(), left_s)
                except TimeoutError:
                    return
                now_ms = time.time() * 1000
                found = text.find('"window_end":')
                if found > 0:
                    late_ms.append(now_ms - int(text[found + 13 : found + 26]))

    await asyncio.gather(*map(listen, LIVE))
    return late_ms


def crowd(port: int, position: str, stalled: int, catching_up: int, pipe: Connection) -> None:
    """Run the stalled clients and those that catch up, until killed. Report received bytes and reconnects."""
    os.nice(NICE)
    idle = [connected(port, "json=true&max_lag_ms=0") for _ in range(stalled)]
    readers = selectors.DefaultSelector()
    clients: list[socket.socket] = []
    buffer, taken, again = bytearray(1 << 18), 0, 0
    renew_s = told_s = time.monotonic()
    while idle or catching_up:
        now_s = time.monotonic()
        if len(clients) < catching_up or (catching_up and now_s > renew_s):
            renew_s = now_s + RENEW_EACH_S / catching_up
            if len(clients) == catching_up:
                gone = clients.pop(0)
                readers.unregister(gone)
                gone.close()
            clients.append(connected(port, f"{WANTED[again % len(WANTED)]}&position={position}".lstrip("&")))
            readers.register(clients[-1], selectors.EVENT_READ)
            again += 1
        for key, _ in readers.select(0.01):
            assert isinstance(key.fileobj, socket.socket)
            taken += key.fileobj.recv_into(buffer)
        if now_s - told_s > 1:
            told_s = now_s
            pipe.send((taken, again))


def phase(name: str, daemon: Daemon, seconds: float) -> float:
    """Measure one phase, print the result, and return the p99 lateness in milliseconds."""
    before_s = cpu_s(daemon.pid)
    late_ms = asyncio.run(lateness(daemon.http_port, seconds))
    share = (cpu_s(daemon.pid) - before_s) / seconds
    found = spread(late_ms)
    print(f"{name}: late {found} ms; daemon {share:.0%} of a core, RSS {rss_bytes(daemon.pid) >> 20} MiB", flush=True)
    return found.p99 if found else 0.0


def main(arguments: Sequence[str] | None = None) -> None:
    """Run all phases and print a row for each."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, default=10_000)
    parser.add_argument("--seconds", type=float, default=20.0)
    parser.add_argument("--stalled", type=int, default=50)
    parser.add_argument("--catching-up", type=int, default=50)
    options = parser.parse_args(arguments)
    context = multiprocessing.get_context("spawn")
    with tempfile.TemporaryDirectory() as directory:
        daemon = Daemon(Path(directory))
        cluster = subprocess.Popen(
            [sys.executable, "-m", "vizd.sim", "--grpc", f"127.0.0.1:{daemon.grpc_port}", "--rate", str(options.rate)],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        position = asyncio.run(position_of(daemon.http_port))
        ours, theirs = context.Pipe(duplex=False)
        others = context.Process(
            target=crowd, args=(daemon.http_port, position, options.stalled, options.catching_up, theirs), daemon=True
        )
        try:
            asyncio.run(lateness(daemon.http_port, 5))
            alone_ms = phase("alone", daemon, options.seconds)
            others.start()
            ours.recv()
            beside_ms = phase(
                f"with {options.stalled} stalled, {options.catching_up} catching up", daemon, options.seconds
            )
            taken, again = 0, 0
            while ours.poll():
                taken, again = ours.recv()
            others.kill()
            others.join()
            again_ms = phase("alone again", daemon, options.seconds)
            print(f"the clients that caught up received {taken / 1e6:,.0f} MB and connected {again:,} times")
            print(f"p99 with them: {beside_ms / alone_ms:.2f} times before, {beside_ms / again_ms:.2f} times after")
        finally:
            cluster.kill()
            cluster.wait()
            daemon.kill()


if __name__ == "__main__":
    main()
