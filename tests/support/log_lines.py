"""Capture log lines in tests."""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from twisted.logger import LogLevel, formatEvent, globalLogPublisher


@contextmanager
def logged() -> Iterator[list[tuple[LogLevel, str]]]:
    """Return a list that receives the level and formatted text of each line that is logged in the ``with`` block."""
    lines: list[tuple[LogLevel, str]] = []

    def observe(event: dict[str, Any]) -> None:
        lines.append((event["log_level"], formatEvent(event)))

    globalLogPublisher.addObserver(observe)
    try:
        yield lines
    finally:
        globalLogPublisher.removeObserver(observe)


EXPLAINED = {
    "the daemon starts, drains and stops": (
        r" info  service +(started \S+ |listening: http|also listening |waiting for nodes: |draining: |stopped$)"
    ),
    "dashboards and nodes connect": r" info  (dashboard .* connected with |publish .* connected$)",
    "dashboards disconnect, stall or are closed": (
        r" info  dashboard .* disconnected after .*, close code (1000|1001|1005|1006|1011|4008) "
    ),
    # 1011 is the close code of clients that this program cancels at the end.
    "nodes disconnect": r" info  publish .* disconnected after [\d,]+ events: ",
    "the scenarios, and nodes that disconnect, cause findings and incidents": r"^\S+Z \w+ +(findings|incidents) ",
    "a scenario starts a second process of a node": r" warn  publish +refused a node .* replaced by a newer process",
    "a script guesses tokens": r" warn  \S+ +invalid tokens since the last report: \d+; last address: ",
    "the log reaches its limit in bytes": r" the log keeps [\d.]+ minutes",
}
"""The expected log lines: their cause, and a pattern. All other lines are faults."""


def unexplained(lines: Sequence[str]) -> list[str]:
    """Return the lines that no pattern of ``EXPLAINED`` matches."""
    known = re.compile("|".join(f"(?:{pattern})" for pattern in EXPLAINED.values()))
    return [line for line in lines if not known.search(line)]
