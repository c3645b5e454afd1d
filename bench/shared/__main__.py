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
from collections.abc import Sequence
from multiprocessing.connection import Connection
from typing import Any

from bench.harness.daemon import cpu_s
from bench.shared.flood import HEAD, flood
from bench.shared.late import late
from bench.shared.log_process import Asked, run_log
from tests.support.processes.redis_server import RedisServer

__all__ = ["main"]

EVENTS = (1, 50, 500)
"""Events per window. With 20 windows a second, one daemon publishes 20, 1,000 and 10,000 events/s."""
READY_S = 60.0


def measure(server: RedisServer, logs: Sequence[Asked]) -> tuple[Sequence[Any], float]:
    """Run several logs at once. Return the answer of each, see ``run_log``, and the CPU time of Redis in seconds."""
    server.ask("FLUSHALL")
    context = multiprocessing.get_context("spawn")
    pipes, processes = [], []
    for asked in logs:
        ours, theirs = context.Pipe()
        process = context.Process(target=run_log, args=(theirs, asked), daemon=True)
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
