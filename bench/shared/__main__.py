"""``python -m bench.shared``: measure the cost of a log that several daemons share in Redis, and the limits of Redis.

    latency      time from an append in one daemon until the window is at the head of another daemon's log
    CPU          time per window, of the daemon that appends it, of a daemon that only reads it, and of Redis
    saturation   highest rate of one Redis, see ``flood``
    late         time until a daemon that starts with an hour of history is ready, see ``late``

Each daemon's log has its own process. Redis writes an append-only file and syncs it to disk before each answer.
"""

import argparse
import multiprocessing
import statistics
import time
from collections.abc import Sequence
from dataclasses import dataclass
from multiprocessing.connection import Connection
from typing import Any

from bench.harness.daemon import cpu_s
from bench.shared.flood import HEAD, flood
from bench.shared.late import late
from tests.support.processes.redis_server import RedisServer

__all__ = ["main"]

PACE_S = 0.05
EVENTS = (1, 50, 500)
"""Events per window. With 20 windows a second, one daemon publishes 20, 1,000 and 10,000 events/s."""
NODE = 1
READY_S = 60.0


@dataclass(frozen=True, slots=True)
class Asked:
    """The task of one log.

    :ivar appends: whether it appends the windows. Otherwise it only reads them.
    :ivar windows: number of windows in total.
    :ivar events: events per window.
    """

    url: str
    appends: bool
    windows: int
    events: int


def _log(pipe: Connection, asked: Asked) -> None:
    """Run a log in this process: report readiness, wait for a message, and return latencies in ms and CPU time in s."""
    from twisted.internet import reactor as global_reactor
    from twisted.internet.defer import ensureDeferred
    from twisted.internet.task import deferLater

    from vizd.eventlog.redis.connector import Connector
    from vizd.eventlog.redis.log import RedisLog
    from vizd.eventlog.redis.startup import find_starting_point
    from vizd.eventlog.redis.url import parse_address
    from vizd.eventlog.window import PublisherId, PublisherMark, Window, WindowDraft
    from vizd.events.catalogue import KINDS
    from vizd.events.facet import Facets

    reactor: Any = global_reactor
    latencies: list[float] = []
    facet = Facets().facet_of(KINDS[0], (NODE,), None)
    text = b',"node":1,"event":{"type":"Wal","data":{"node":1,"seg":%d,"kind":{"kind":"Fsync","ms":%d}}}}'

    async def work() -> None:
        dialer = Connector(parse_address(asked.url), None, reactor)
        connection = await dialer.connect()
        beginning = await find_starting_point(connection, 1 << 29)
        await connection.close()
        log = RedisLog(dialer, beginning, f"bench-{asked.appends}", 3_600_000, 1 << 29, reactor, pace_s=PACE_S)

        def heard(window: Window) -> None:
            if window.fragments and not asked.appends:
                at_ns = int(window.fragments[0][6:].partition(b",")[0])
                latencies.append((time.monotonic_ns() - at_ns) / 1e6)

        log.listen(heard)
        await log.catch_up()
        log.start()
        await log.wait_connected()
        if asked.appends:
            await log.nodes.claim(NODE)
        pipe.send("ready")
        while not pipe.poll():
            await deferLater(reactor, 0.01)
        pipe.recv()
        began_cpu_s = time.process_time()
        publisher = PublisherId(NODE, "bench", 1)
        for number in range(asked.windows if asked.appends else 0):
            last = (number + 1) * asked.events
            fragments = [b'{"ts":%d' % time.monotonic_ns() + text % (number, at) for at in range(asked.events)]
            mark = PublisherMark(publisher, last - asked.events + 1, last, events=asked.events)
            log.append(WindowDraft(time.time_ns() // 1_000_000, 50, [facet] * asked.events, fragments, [mark]))
            await deferLater(reactor, PACE_S - time.time() % PACE_S)  # At multiples of ``PACE_S``, as in a daemon.
        while log.head.seq < asked.windows:
            await deferLater(reactor, 0.1)
        pipe.send((latencies, time.process_time() - began_cpu_s))
        await log.close()

    working = ensureDeferred(work())
    working.addErrback(lambda failure: pipe.send(failure.value))
    working.addBoth(lambda _: reactor.stop())
    reactor.run(installSignalHandlers=False)


def measure(server: RedisServer, logs: Sequence[Asked]) -> tuple[Sequence[Any], float]:
    """Run several logs at once. Return the answer of each, see ``_log``, and the CPU time of Redis in seconds."""
    server.ask("FLUSHALL")
    context = multiprocessing.get_context("spawn")
    pipes, processes = [], []
    for asked in logs:
        ours, theirs = context.Pipe()
        process = context.Process(target=_log, args=(theirs, asked), daemon=True)
        process.start()
        pipes.append(ours)
        processes.append(process)
    try:
        for pipe in pipes:
            _receive(pipe)
        began_s = cpu_s(server.pid)
        for pipe in pipes:
            pipe.send("go")
        answers = [_receive(pipe) for pipe in pipes]
        return answers, cpu_s(server.pid) - began_s
    finally:
        for process in processes:
            process.join(5)
            process.kill()


def _receive(pipe: Connection) -> Any:
    if not pipe.poll(READY_S):
        raise TimeoutError("a log did not answer in time")
    answer = pipe.recv()
    if isinstance(answer, Exception):
        raise answer
    return answer


def paced(server: RedisServer, events: int, windows: int) -> None:
    """Measure one daemon that appends at a fixed rate and another one that reads, and print a row."""
    logs = [Asked(server.url, appends, windows, events) for appends in (True, False)]
    ((_, append_s), (latencies, read_s)), redis_s = measure(server, logs)
    cuts = statistics.quantiles(latencies, n=100)
    print(
        f"{events:>14,}{cuts[49]:>12.1f}{cuts[98]:>9.1f}{append_s / windows * 1e6:>14,.0f}"
        f"{read_s / windows * 1e6:>10,.0f}{redis_s / windows * 1e6:>10,.0f}"
    )


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the measurements and return the exit status.

    :param arguments: command-line arguments; ``None`` uses those of the process.
    """
    parser = argparse.ArgumentParser(prog="python -m bench.shared", description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--windows", type=int, default=400, help="windows per measurement (%(default)s)")
    parser.add_argument("--minutes", type=int, default=60, help="minutes of existing history (%(default)s)")
    options = parser.parse_args(arguments)
    server = RedisServer()
    try:
        print("one daemon appends 20 windows a second, another reads")
        print("events a window  latency p50  p99 ms  CPU us: append      read     Redis")
        for events in EVENTS:
            paced(server, events, options.windows)
        print(f"\nhighest rate of one Redis\n{HEAD}")
        for events in EVENTS:
            flood(server, events, options.windows)
        print("\na daemon that starts with an existing log")
        print("events/s  minutes       events  bytes an event  keyframes, MiB  start s  empty  RSS MiB")
        late(server, options.minutes, 1_000)
    finally:
        server.close()
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
