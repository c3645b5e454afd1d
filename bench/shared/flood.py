"""Measures how many windows one Redis can store and return.

Many simulated daemons send prepared windows at the same time and do not process the answers, so that Redis is the
limit.
"""

import hashlib
import math
import socket
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle, islice

from bench.harness.daemon import cpu_s
from bench.harness.simulated import NODES, SHARDS, START_MS, TICK_MS, SimulatedMessages
from tests.support.processes.redis_server import RedisServer
from vizd.eventlog.redis.entry import pack_draft
from vizd.eventlog.redis.reader import EXCERPT_ENTRIES, FIRST_ID
from vizd.eventlog.redis.scripts import APPEND, CLAIM, LOG, OPEN, STREAM, daemon_key
from vizd.eventlog.redis.scripts import NODES as OWNERS
from vizd.eventlog.window import WindowDraft
from vizd.sim.cluster import SimulatedCluster

__all__ = ["HEAD", "flood"]

HEAD = "events a window   appends/s    events/s  of CPU  windows read/s  of CPU  full with daemons"
DAEMONS = 32
DIFFERENT = 64
"""The number of different windows, which each daemon sends in rotation."""
EPOCH = "00" * 8
LEAST_ID = "1-0"


def _command(*words: str | bytes | int) -> bytes:
    """Encode a command in the protocol of Redis."""
    texts = [each if isinstance(each, bytes) else str(each).encode() for each in words]
    return b"*%d\r\n%s" % (len(texts), b"".join(b"$%d\r\n%s\r\n" % (len(each), each) for each in texts))


def _windows(events: int) -> Iterator[tuple[int, bytes]]:
    """Yield windows of a simulated cluster with about ``events`` events: the exact number, and the stored bytes."""
    cluster = SimulatedCluster(NODES, SHARDS, events * 1_000 // TICK_MS, 1, START_MS)
    simulated = SimulatedMessages(cluster.names)
    for number in range(1, DIFFERENT + 1):
        now_ms = START_MS + number * TICK_MS
        messages = simulated.of(cluster.advance(now_ms), now_ms)
        facets = [facet for each in messages for facet in each.facets]
        fragments = [fragment for each in messages for fragment in each.fragments]
        yield (
            len(fragments),
            pack_draft(WindowDraft(now_ms, TICK_MS, facets, fragments, [each.mark for each in messages])),
        )


def _say(server: RedisServer, commands: Iterable[bytes], answer: bytes) -> None:
    """Send commands one after another, as a daemon does. Each answer must equal ``answer``, except for its time."""
    with socket.create_connection(("127.0.0.1", server.port)) as peer:
        for command in commands:
            peer.sendall(command)
            heard = peer.recv(len(answer), socket.MSG_WAITALL)
            if len(heard) != len(answer) or not heard.startswith(answer.rstrip(b"0\r\n")):
                raise RuntimeError("unexpected answer from Redis")


def _rate(server: RedisServer, said: Sequence[Sequence[bytes]], answer: bytes) -> tuple[float, float]:
    """Run several daemons at once. Return the commands per second and the share of a core that Redis uses."""
    began_s, began_cpu_s = time.monotonic(), cpu_s(server.pid)
    with ThreadPoolExecutor(len(said)) as daemons:
        list(daemons.map(lambda commands: _say(server, commands, answer), said))
    took_s = time.monotonic() - began_s
    return sum(map(len, said)) / took_s, (cpu_s(server.pid) - began_cpu_s) / took_s


def flood(server: RedisServer, events: int, windows: int) -> None:
    """Measure and print one row.

    :param events: approximate number of events per window.
    :param windows: number of windows that each daemon sends.
    """
    server.ask("FLUSHALL")
    server.ask("EVAL", OPEN, "2", LOG, STREAM, EPOCH)
    script = hashlib.sha1(APPEND.encode(), usedforsecurity=False).hexdigest()
    assert server.ask("SCRIPT", "LOAD", APPEND).strip() == script
    made = list(_windows(events))

    def says(daemon: int) -> list[bytes]:
        origin = f"daemon-{daemon}"
        token = server.ask("EVAL", CLAIM, "2", LOG, OWNERS, EPOCH, origin, str(daemon)).split()[1]
        keys = (LOG, STREAM, OWNERS, daemon_key(origin))
        return [
            _command(
                "EVALSHA", script, len(keys), *keys, EPOCH, origin, number, START_MS, TICK_MS, count, LEAST_ID, 0, 0,
                window, daemon, token,
            )
            for number, (count, window) in enumerate(islice(cycle(made), windows), 1)
        ]  # fmt: skip

    appends, appending = _rate(
        server, [says(daemon) for daemon in range(DAEMONS)], b"*2\r\n$2\r\nok\r\n$13\r\n0000000000000\r\n"
    )
    read = _command("XREAD", "COUNT", EXCERPT_ENTRIES, "STREAMS", STREAM, FIRST_ID)
    with socket.create_connection(("127.0.0.1", server.port)) as peer:
        peer.sendall(read)
        page = b""
        while page.count(b"\r\nw\r\n") < EXCERPT_ENTRIES or not page.endswith(b"\r\n"):
            page += peer.recv(1 << 20)
    reads, reading = _rate(server, [[read] * (windows // 4)] * DAEMONS, page)
    count = sum(count for count, _ in made) / len(made)
    print(
        f"{count:>15,.0f}{appends:>12,.0f}{appends * count:>12,.0f}{appending:>8.0%}"
        f"{reads * EXCERPT_ENTRIES:>16,.0f}{reading:>8.0%}{_full_with(appends, reads * EXCERPT_ENTRIES):>19,.0f}",
        flush=True,
    )


def _full_with(appends: float, reads: float) -> float:
    """Return the number of daemons that saturate Redis if each appends one window per tick and reads those of all."""
    ticks = 1_000 / TICK_MS
    appending, reading = ticks / appends, ticks / reads
    return (math.sqrt(appending**2 + 4 * reading) - appending) / (2 * reading)
