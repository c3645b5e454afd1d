"""Checks the delivery invariants for some clients while the daemon serves many others.

The number of other clients, the windows and their size are those of the fan-out measurement. The checked clients
filter, stall and reconnect, and their publishers are killed; see ``bench.invariants``.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.harness.daemon import Daemon
from bench.invariants.run import Options, run
from bench.speed.crowd import Counts, Crowd

__all__ = ["Checked", "check"]

CLIENTS = 14
"""The reference, four other clients that request all events, and clients with filters."""
NODES = 4
RATE = 1_900
"""Events per second that give windows of about 10 KB."""
QUERY = "json=true&state=false"


@dataclass(frozen=True, slots=True)
class Checked:
    """The result of the check.

    :ivar crowd: the counts of the other clients.
    :ivar messages: number of messages in the transcripts.
    """

    violations: tuple[str, ...]
    crowd: Counts
    messages: int
    clients: int


def check(clients: int, seconds: float, seed: int = 1) -> Checked:
    """Run the check.

    :param clients: number of other clients.
    :param seconds: how long the publishers run.
    """
    counted: list[Counts] = []

    @contextmanager
    def crowded(daemon: Daemon) -> Iterator[None]:
        with Crowd() as crowd:
            crowd.connect(daemon.http_port, [QUERY] * clients)
            crowd.counts()
            yield
            counted.append(crowd.counts())

    options = Options(
        seconds=seconds, clients=CLIENTS, rate=RATE, nodes=NODES, seed=seed, buffer_mb=64, retention_s=0,
        max_events_per_s=500,
    )  # fmt: skip
    with TemporaryDirectory(prefix="vizd-checked-") as directory:
        ran = run(options, Path(directory), beside=crowded)
    [crowd] = counted
    violations = list(ran.violations)
    if crowd.closed or crowd.gaps:
        violations.append(f"the crowd: {crowd.gaps} gaps, {crowd.closed} connections closed")
    messages = sum(row.messages for row in ran.checked.rows)
    return Checked(tuple(violations), crowd, messages, clients + CLIENTS)
