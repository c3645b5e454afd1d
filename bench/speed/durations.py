"""Limits for the duration of steps in tests. They hold only on a machine without other load.

A test checks the behaviour, and passes the duration to ``record_duration``, which does nothing in a run of the tests.
``python -m bench --durations`` runs these tests one after the other, and compares the durations with ``LIMITS``.
"""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.support.durations import FILE_VARIABLE

__all__ = ["LIMITS", "Limit", "check_durations"]

_ROOT = Path(__file__).parents[2]
_TESTS_TIMEOUT_S = 600


@dataclass(frozen=True, slots=True)
class Limit:
    """The longest permitted duration of a step. :ivar tests: the tests that record it, as a name for trial."""

    what: str
    seconds: float
    tests: str


LIMITS = {
    "bad-network": Limit("a pong while other peers have a bad network", 1.0, "tests.system.faults"),
    "http-flood": Limit("a pong during a flood of the HTTP port", 3.0, "tests.web.test_limits"),
    "grpc-flood": Limit("an ack during a flood of the gRPC port", 3.0, "tests.ingest.test_limits.Floods"),
    "grpc-tokens": Limit("an ack during 1,000 calls with invalid tokens", 1.0, "tests.ingest.test_access"),
    "grpc-timeouts": Limit("closing a gRPC connection, beyond its timeout", 5.0, "tests.ingest.test_limits.Silence"),
    "grpc-stop": Limit("stopping the gRPC server", 5.0, "tests.ingest.test_server.Stopping"),
    "scrape": Limit("CPU time of a scrape with 1,000 clients", 0.05, "tests.monitoring.test_metrics"),
    "ok-to-stop": Limit(
        "CPU time of ok-to-stop for 100 nodes",
        0.05,
        "tests.diagnosis.incidents.test_stop_answers.ScriptedStopTests",
    ),
    "ok-to-stop-turn": Limit(
        "CPU time of a turn of ok-to-stop with 10,240 shards",
        0.03,
        "tests.diagnosis.incidents.test_stop_answers.ScriptedStopTests",
    ),
    "top": Limit("CPU time of a screen of vizctl top with 10,000 nodes", 5.0, "tests.cli.test_top.ScreenTests"),
    "first-data": Limit("until the page shows data", 1.0, "tests.page.test_live.OpeningTests"),
    "first-data-slow": Limit("the same with a round trip of 100 ms", 1.5, "tests.page.test_live.OpeningTests"),
    "page-polls": Limit(
        "until the page polls, if its socket hangs",
        15.0,
        "tests.page.test_sources.SourceTests.test_a_socket_that_hangs",
    ),
    "notification": Limit("from a node's death to the message about it", 3.0, "tests.diagnosis.notify.test_service"),
    "alertmanager": Limit("from a page to the receiver of Alertmanager", 45.0, "tests.system.test_alertmanager"),
    "night": Limit("from the opening of a real incident to its message", 3.0, "tests.system.test_night"),
    "notifier-stop": Limit("stopping a daemon whose receiver hangs", 2.0, "tests.diagnosis.notify.test_service"),
    "publisher-close": Limit("closing a publisher whose daemon hangs", 5.0, "tests.client.test_publisher"),
    "reconnect": Limit("until a publisher notices an open port", 1.0, "tests.client.test_reconnect"),
    "subscriber-close": Limit("closing a subscriber with unread messages", 4.0, "tests.client.test_subscriber"),
    "simulator-stop": Limit("stopping the simulator without a daemon", 1.0, "tests.sim.test_runner"),
    "simulator-stop-hung": Limit("the same if the daemon has stopped or hangs", 3.0, "tests.sim.test_runner"),
}


def check_durations(limits: Mapping[str, Limit] = LIMITS) -> Iterator[tuple[str, bool]]:
    """Yield a line for each limit, and whether it is kept. A limit without a recorded duration is broken."""
    for tests in dict.fromkeys(limit.tests for limit in limits.values()):
        longest_s, failure = _longest_durations(tests)
        if failure:
            yield f"BROKEN: {tests} has failed:\n{failure}", False
        for name, limit in limits.items():
            if limit.tests == tests:
                is_kept = name in longest_s and longest_s[name] <= limit.seconds
                took = f"{longest_s[name]:.3f} s" if name in longest_s else "not measured"
                yield f"{'kept' if is_kept else 'BROKEN'}: {limit.what}: {took}, at most {limit.seconds:g} s", is_kept


def _longest_durations(tests: str) -> tuple[dict[str, float], str]:
    """Run tests. Return the longest duration by name, and their output if one has failed."""
    with tempfile.TemporaryDirectory() as place:
        file = Path(place, "durations")
        file.touch()
        ran = subprocess.run(
            [sys.executable, "-m", "twisted.trial", "--reporter=text", f"--temp-directory={place}/trial", tests],
            cwd=_ROOT, env=os.environ | {FILE_VARIABLE: str(file)}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, timeout=_TESTS_TIMEOUT_S, check=False,
        )  # fmt: skip
        longest_s: dict[str, float] = {}
        for name, seconds in map(str.split, file.read_text().splitlines()):
            longest_s[name] = max(longest_s.get(name, 0.0), float(seconds))
    return longest_s, ran.stdout if ran.returncode else ""
