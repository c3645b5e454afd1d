"""Measure the CPU time that ``--watch`` costs: ``python -m bench.watch``.

Three servers answer as busy NoriKV nodes with 1,024 open shards: their commit indexes rise, and their metrics are those
of a recording. The references of the same run are a daemon that watches nothing, and a program that asks the same
questions with the same libraries and drops the answers. The exit status is 1 if the limit is exceeded.
"""

import argparse
import asyncio
import json
import multiprocessing
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from bench.harness.daemon import Daemon, cpu_s
from tests.support.watch.recordings import read_recording
from tests.support.watch.server import NodeServer
from vizd.watch.address import NodeAddress
from vizd.watch.probe import Probe

LIMIT = 0.05
"""The share of a core, for the whole daemon."""
WARM_UP_S = 5.0


def _only_ask(addresses: Sequence[NodeAddress]) -> None:
    async def ask(probe: Probe) -> None:
        while True:
            await asyncio.gather(probe.view(), probe.health(), asyncio.sleep(1))
            await probe.requests()

    async def ask_all() -> None:
        await asyncio.gather(*(ask(Probe(each)) for each in addresses))

    asyncio.run(ask_all())


def _start_nodes(stack: ExitStack, count: int, shards: int) -> list[NodeServer]:
    names = [f"db-{number}" for number in range(count)]
    metrics = max(
        (each.get("body") or "" for each in read_recording("one-node") if each["source"] == "metrics"), key=len
    )
    nodes = [NodeServer(name) for name in names]
    for index, node in enumerate(nodes):
        stack.callback(node.stop)
        peers = {name: "follower" for name in names if name != node.name}
        node.describe({shard: shard % count == index for shard in range(shards)}, 100_000, peers)
        node.bodies["/metrics"] = metrics.encode()
        node.start()
    return nodes


def _commit_writes(nodes: Sequence[NodeServer], seconds: float) -> None:
    for _ in range(round(seconds)):
        time.sleep(1)
        for node in nodes:
            health = json.loads(node.bodies["/health"])
            for sample in health["shard_samples"]:
                sample["commit_index"] += 100
            node.bodies["/health"] = json.dumps(health).encode()


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.watch", description=(__doc__ or "").partition(":")[0])
    parser.add_argument("--seconds", type=float, default=30.0, help="duration of the measurement (%(default)s)")
    parser.add_argument("--shards", type=int, default=1_024, help="open shards of each node (%(default)s)")
    options = parser.parse_args()
    with ExitStack() as stack:
        nodes = _start_nodes(stack, 3, options.shards)
        daemons = []
        for arguments in ([f"--watch={','.join(map(str, nodes))}"], []):
            daemons.append(Daemon(Path(stack.enter_context(tempfile.TemporaryDirectory())), *arguments))
            stack.callback(daemons[-1].kill)
        asking = multiprocessing.get_context("spawn").Process(
            target=_only_ask, args=([each.address for each in nodes],)
        )
        asking.start()
        stack.callback(asking.kill)
        pids = [daemons[0].pid, daemons[1].pid, asking.pid or 0]
        _commit_writes(nodes, WARM_UP_S)
        began_s, before = time.monotonic(), list(map(cpu_s, pids))
        _commit_writes(nodes, options.seconds)
        watching, idle, asks = (
            (cpu_s(pid) - used) / (time.monotonic() - began_s) for pid, used in zip(pids, before, strict=True)
        )
        summary = json.loads(daemons[0].get("/api/incidents"))["summary"]
    print(summary["title"])
    print(f"the daemon with --watch  {watching:6.1%} of a core; the limit is {LIMIT:.0%}")
    print(f"the daemon without       {idle:6.1%}")
    print(f"only the questions       {asks:6.1%}; the daemon takes {watching / asks:.2f} times as much")
    return int(watching > LIMIT or summary["shards"]["with_writes"] != options.shards)


if __name__ == "__main__":
    sys.exit(main())
