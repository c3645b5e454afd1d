"""``python -m bench.incidents``: measure the share of the incidents in the CPU time of all folds.

A simulated cluster publishes in this process, on a simulated clock. Python's garbage collector does not run meanwhile.
"""

import argparse
import gc
import time
from collections import Counter
from collections.abc import Iterator

from bench.harness.simulated import NODES, SHARDS, START_MS, TICK_MS, SimulatedMessages
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import CLOSED, PublisherId, PublisherMark, Window
from vizd.eventlog.window_builder import ReceivedMessage, WindowBuilder
from vizd.folds import Folds
from vizd.sim.cluster import SimulatedCluster

_MAX_AGE_MS = 3_600_000
_NAMES = ("projection", "coverage", "timeline", "insight", "incidents", "positions")


def _mark(node: int, name: str, *, is_connected: bool) -> PublisherMark:
    return PublisherMark(
        PublisherId(node, name, node), 1, 0, connected=is_connected, end="" if is_connected else CLOSED
    )


def _windows(scenario: str, seconds: int, rate: int) -> Iterator[Window]:
    """Yield the windows of a scenario. The streams of nodes end and begin with their processes."""
    cluster = SimulatedCluster(NODES, SHARDS, rate, 7, START_MS, scenario)
    messages, windows = SimulatedMessages(cluster.names), list[Window]()
    log = MemoryLog("bench", _MAX_AGE_MS, 1 << 30)
    log.listen(windows.append)
    builder = WindowBuilder(log, START_MS, 0)
    connected = set[int]()
    for now_ms in range(START_MS + TICK_MS, START_MS + seconds * 1_000, TICK_MS):
        arrived = messages.of(cluster.advance(now_ms), now_ms)
        running = set(cluster.names) - cluster.down_nodes
        changed = [
            ReceivedMessage(_mark(node, cluster.names[node], is_connected=node in running), [], [], 0)
            for node in sorted(running ^ connected)
        ]
        connected = running
        builder.tick([*changed, *arrived], now_ms, now_ms - START_MS)
        yield from windows
        windows.clear()


def _measure(scenario: str, seconds: int, rate: int) -> None:
    folds, spent, longest, count = Folds(_MAX_AGE_MS), Counter[str](), 0, 0
    for window in _windows(scenario, seconds, rate):
        count += 1
        for name in _NAMES:
            began_ns = time.thread_time_ns()
            getattr(folds, name).fold(window)
            lasted_ns = time.thread_time_ns() - began_ns
            spent[name] += lasted_ns
            if name == "incidents":
                longest = max(longest, lasted_ns)
    us = {name: f"{spent[name] / count / 1_000:.0f}" for name in _NAMES}
    share = spent["incidents"] / sum(spent.values())
    found = len(folds.incidents.between(None, None))
    print(f"{scenario:>16} {found:>9} " + " ".join(f"{us[name]:>10}" for name in _NAMES), end="")
    print(f" {share:>7.1%} {longest / 1e6:>10.1f}")


def main() -> None:
    """Run the measurements and print the results: the CPU time of each fold in us per window."""
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--scenarios", nargs="+", default=["healthy", "node-crash", "partition", "flapping"])
    options.add_argument("--rate", type=int, default=1_000, help="events per second")
    options.add_argument("--seconds", type=int, default=120)
    asked = options.parse_args()
    print(
        f"{'scenario':>16} incidents "
        + " ".join(f"{name:>10}" for name in _NAMES)
        + "   share longest ms, of the incidents"
    )
    gc.disable()
    for scenario in asked.scenarios:
        _measure(scenario, asked.seconds, asked.rate)


if __name__ == "__main__":
    main()
