"""``python -m bench.accounting``: check that every event of a simulated cluster reaches every client that requests it.

The daemon, the cluster and the WebSocket clients run as separate processes on this machine. The report ends with
``0 violations`` or with a list of violations, and the exit status is then 1.
"""

import argparse
import json
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from bench.accounting.history import compare_last_minute
from bench.accounting.measured import Measured, Sample
from bench.accounting.readers import ReaderProcess
from bench.accounting.report import as_dict, as_text
from bench.accounting.violations import violations
from bench.harness.daemon import Daemon, busy_cpu_s, cpu_s, rss_bytes, rss_peak_bytes
from bench.harness.filters import asked_by

__all__ = ["main"]

COALESCE_MS = 50
"""The daemon's default, set here so that an environment variable cannot change it."""
SAMPLE_EVERY_S = 2.0
MIN_SECONDS = 5.0
"""The shortest run, because the CPU shares need several samples."""
CLUSTER_GRACE_S = 60.0
"""Additional time in which the cluster can start, and deliver its last events."""
SETTLE_TIMEOUT_S = 30.0
"""The time until the last event has to reach the last client: three times the permitted lag of a client."""
QUIET_S = 1.0
"""If no client receives an event for this time, all events have been delivered."""
POLL_EVERY_S = 0.1


def _options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.accounting", description=__doc__.partition("\n")[0])
    parser.add_argument("--minutes", type=float, default=10.0, help="how long the cluster publishes (%(default)s)")
    parser.add_argument("--seconds", type=float, help="the same, for short runs")
    parser.add_argument("--rate", type=int, default=5_000, help="events per second of the whole cluster (%(default)s)")
    parser.add_argument("--clients", type=int, default=20, help="number of clients, at least 2 (%(default)s)")
    parser.add_argument("--nodes", type=int, default=5, help="number of nodes (%(default)s)")
    parser.add_argument("--shards", type=int, default=24, help="number of shards (%(default)s)")
    parser.add_argument("--buffer-mb", type=int, default=512, help="--buffer-mb of the daemon (%(default)s)")
    parser.add_argument(
        "--seed", type=int, default=1, help="seed of the cluster, and of the filters after the 20th (%(default)s)"
    )
    parser.add_argument("--json", action="store_true", help="print the report as one line of JSON")
    options = parser.parse_args(arguments)
    options.seconds = options.seconds or options.minutes * 60
    if options.clients < 2 or options.seconds < MIN_SECONDS:
        parser.error(f"at least 2 clients and {MIN_SECONDS:g} seconds are needed")
    return options


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the test and return the exit status.

    :param arguments: command-line arguments; ``None`` uses those of the process.
    """
    options = _options(arguments)
    with TemporaryDirectory(prefix="vizd-bench-") as directory:
        run = _measure(options, Path(directory))
    broken = violations(run)
    print(json.dumps(as_dict(run, broken)) if options.json else as_text(run, broken))
    return 1 if broken else 0


def _measure(options: argparse.Namespace, directory: Path) -> Measured:
    """Run the daemon with all clients, from its start to its end, and return the measurements."""
    asked = asked_by(options.clients, options.nodes, options.shards, options.seed)
    daemon = Daemon(directory, f"--buffer-mb={options.buffer_mb}", f"--coalesce-ms={COALESCE_MS}")
    readers: list[ReaderProcess] = []
    try:
        url = f"ws://127.0.0.1:{daemon.http_port}/ws/events"
        # The reference has a process of its own, so that the work of the other clients does not delay it.
        readers += [ReaderProcess(url, asked[:1], others=asked[1:]), ReaderProcess(url, asked[1:])]
        for each in readers:
            each.wait_ready()
        run = Measured(_described(options), asked, COALESCE_MS, rss_base_bytes=rss_bytes(daemon.pid))
        run.cluster = _publish(options, daemon, readers, run.samples)
        run.settled_s = _settle(readers, asked[0].name, run.cluster["acked"])
        run.stats = daemon.stats()
        run.rss_end_bytes = rss_bytes(daemon.pid)
        outcomes = [each.finish() for each in readers]
        run.received = [each for outcome in outcomes for each in outcome.received]
        run.expected = outcomes[0].expected
        run.history = compare_last_minute(daemon, outcomes[0].windows, run.stats["oldest_event_ms"] or 0)
        run.rss_peak_bytes = rss_peak_bytes(daemon.pid)
        run.exit_status = daemon.stop()
        run.complaints = daemon.complaints
        return run
    finally:
        for each in readers:
            each.kill()
        daemon.kill()


def _described(options: argparse.Namespace) -> dict[str, Any]:
    return {name: value for name, value in vars(options).items() if name not in ("json", "minutes")}


def _publish(
    options: argparse.Namespace, daemon: Daemon, readers: Sequence[ReaderProcess], samples: list[Sample]
) -> dict[str, Any]:
    """Run the cluster until it ends, sample the daemon meanwhile, and return the cluster's event counts."""
    command = [sys.executable, "-m", "vizd.sim", "--json", f"--grpc=127.0.0.1:{daemon.grpc_port}"]
    command += [f"--{name}={getattr(options, name)}" for name in ("nodes", "shards", "rate", "seed", "seconds")]
    cluster = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    try:
        give_up_s = time.monotonic() + options.seconds + CLUSTER_GRACE_S
        output = errors = ""
        while cluster.returncode is None:
            samples.append(_sample(daemon, cluster.pid, readers))
            try:
                output, errors = cluster.communicate(timeout=SAMPLE_EVERY_S)
            except subprocess.TimeoutExpired:
                if time.monotonic() > give_up_s:
                    raise RuntimeError("the cluster did not end in time") from None
    finally:
        if cluster.poll() is None:
            cluster.kill()
            cluster.wait()
    if cluster.returncode:
        raise RuntimeError(f"the cluster failed:\n{errors[-2000:]}")
    accounting: dict[str, Any] = json.loads(output)
    return accounting


def _sample(daemon: Daemon, cluster: int, readers: Sequence[ReaderProcess]) -> Sample:
    stats = daemon.stats()
    return Sample(
        at_s=time.monotonic(),
        rss_bytes=rss_bytes(daemon.pid),
        daemon_cpu_s=cpu_s(daemon.pid),
        cluster_cpu_s=cpu_s(cluster),
        readers_cpu_s=sum(cpu_s(each.pid) for each in readers),
        machine_cpu_s=busy_cpu_s(),
        buffer_bytes=stats["buffer_bytes"],
        waiting_events=stats["ingest"]["waiting"],
        tick_late_ms=stats["tick_late_ms"],
    )


def _settle(readers: Sequence[ReaderProcess], reference: str, acked: int) -> float | None:
    """Wait until the reference has all acked events and no client has received an event for a second.

    Return the time until the last event arrived; ``None`` after the timeout.
    """
    began_s = changed_s = time.monotonic()
    counts: dict[str, int] = {}
    while time.monotonic() - began_s < SETTLE_TIMEOUT_S:
        before, counts = counts, {name: count for each in readers for name, count in each.counts().items()}
        if counts != before:
            changed_s = time.monotonic()
        if counts[reference] >= acked and time.monotonic() - changed_s >= QUIET_S:
            return changed_s - began_s
        time.sleep(POLL_EVERY_S)
    return None


if __name__ == "__main__":
    sys.exit(main())
