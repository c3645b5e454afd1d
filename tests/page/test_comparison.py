"""A link to a comparison shows the differences between the two times that its heading names."""

import time
from collections.abc import Iterator
from pathlib import Path

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.page.case import PageTestCase
from tests.support.page.recorded_log import write_log
from tests.support.processes.daemon import Daemon

LENGTH_MS = 120_000
SLOWER = ["typical fsync p99, node 1", "5 → 60 ms"]
_READ_ROWS = """
const rows = document.querySelectorAll("[data-part=comparison] .change");
return [...rows].map((row) => [...row.children].map((cell) => cell.textContent));
"""
_FAIL_REQUESTS = """
const plainFetch = window.fetch;
window.fetch = (url, options) => {
    if (window.isRepaired || !String(url).includes("to=%d")) return plainFetch(url, options);
    window.hasFailed = true;
    return Promise.reject(new TypeError("Failed to fetch"));
};
"""
_CONNECT_LATE = """
const plainFetch = window.fetch;
const connected = new Promise((resolve) => window.connect = resolve);
window.fetch = async (url, options) => {
    if (String(url).includes("api/stats")) await connected;
    return plainFetch(url, options);
};
window.WebSocket = class extends EventTarget { send() {} close() {} };
"""


class ComparisonTests(PageTestCase):
    """The history is two minutes long. The fsyncs of node 1 are slower in the second minute."""

    def start_daemon(self, *options: str) -> Daemon:
        self.end_ms = time.time_ns() // 1_000_000
        directory = Path(self.mktemp()).absolute()
        write_log(directory, self.end_ms - LENGTH_MS, self.end_ms, self.events_at)
        return super().start_daemon("--data-dir", str(directory), *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        yield window_event("Wal.Fsync", 1, 1, at_ms, node=1, ms=5 if at_ms < self.end_ms - LENGTH_MS // 2 else 60)

    def open_link(self, script: str) -> None:
        """Open the comparison of the last 30 s with an hour earlier. ``script`` runs before the page."""
        self.page = self.open("/health")
        self.page.command("Page.addScriptToEvaluateOnNewDocument", source=script)
        span = f"{self.end_ms - 30_000}-{self.end_ms}"
        self.page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?compare={span}&with=hour")

    def differences(self) -> list[list[str]]:
        """Return the name and the values of each row."""
        rows: list[list[str]] = self.page.run(_READ_ROWS)
        return rows

    def test_it_is_repeated_when_the_page_learns_where_the_history_begins(self) -> None:
        self.open_link(_CONNECT_LATE)
        self.page.wait_for("it has compared", lambda: "There is no data" in self.page.part("comparison"))
        self.page.run("window.connect()")
        self.page.wait_for("it is slower", lambda: SLOWER in self.differences())
        self.assertIn("The history does not reach back further.", self.page.part("comparison"))

    def test_a_failed_request_is_repeated(self) -> None:
        self.open_link(_FAIL_REQUESTS % self.end_ms)
        self.page.wait_for("the stream is open", lambda: "does not reach back" in self.page.part("comparison"))
        self.page.wait_for("the request has failed", lambda: self.page.run("return window.hasFailed"))
        self.assertIn("Loading.", self.page.part("comparison"))
        self.page.run("window.isRepaired = true")
        self.page.wait_for("it is slower", lambda: SLOWER in self.differences())


class OldComparisonTests(PageTestCase):
    """Eight minutes ago, the fsyncs have tripled for 10 s."""

    def start_daemon(self, *options: str) -> Daemon:
        end_ms = time.time_ns() // 10**10 * 10_000
        self.burst_ms = range(end_ms - 478_000, end_ms - 468_000)
        directory = Path(self.mktemp()).absolute()
        write_log(directory, end_ms - 510_000, end_ms, self.events_at)
        return super().start_daemon("--data-dir", str(directory), *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        for _ in range(30 if at_ms in self.burst_ms else 10):
            yield window_event("Wal.Fsync", 1, 1, at_ms, node=1, ms=5)

    def test_it_says_that_the_values_are_approximate(self) -> None:
        page = self.open(f"?compare={self.burst_ms.start}-{self.burst_ms.stop}")
        page.wait_for("it has compared", lambda: "WAL events" in page.part("comparison"))
        self.assertIn("steps of 5 s, so the values are approximate.", page.part("comparison"))
