"""Commands whose output is read slowly: their pipe gets full, and the daemon may close their connection."""

import asyncio
import contextlib
import io
import json
import os
import resource
import select
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.file_content import read_content
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.preloaded import PreloadedProcess
from tests.support.processes.vizctl import VizctlCase, environment
from tests.support.tcp_proxy import Proxy
from tests.support.waiting import wait_until
from tests.support.web.scripted_daemon import Answer, ScriptedDaemon
from vizd.cli.spooled_pipe import SpooledPipe
from vizd.wire.vizd_pb2 import CacheEvt, VizEvent

END_MS = 500
"""Where the scripted log ends when the command starts."""
OUTSIDE = {"from_ms": 150, "to_ms": END_MS, "stored_from_ms": 900, "stored_to_ms": 950}


def event(ts: int) -> dict[str, Any]:
    return event_json("Swim.Alive", node=1) | {"ts": ts, "node": 1}


def batch(start_ms: int, *times: int) -> dict[str, Any]:
    return {"window_start": start_ms, "window_end": start_ms + 50, "events": [event(ts) for ts in times]}


def gap(from_ms: int, to_ms: int, reason: str = "trimmed") -> dict[str, Any]:
    return {"gap": {"from_ms": from_ms, "to_ms": to_ms, "windows": None, "events": None, "reason": reason}}


def totals(count: int, next_from: int | None = None) -> dict[str, Any]:
    return {"total_events": count, "next_from": next_from, "log_from_ms": 0}


class RealDaemonTests(VizctlCase):
    def setUp(self) -> None:
        """Store ten windows, which do not fit into a pipe even if they are compressed."""
        super().setUp()
        publisher = self.daemon.publisher()
        self.addCleanup(publisher.close)
        random = Random(1)
        for _ in range(10):
            publisher.send(VizEvent(cache=CacheEvt(name=random.randbytes(30).hex())) for _ in range(400))
            self.daemon.wait_for_stats(lambda stats: stats["buffer_events"] == publisher.seq)

    def new_proxy(self) -> Proxy:
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        return proxy

    def test_a_lost_connection_does_not_change_the_output_of_history(self) -> None:
        for options in ((), ("--csv",), ("--json", "--limit", "3700")):
            proxy = self.new_proxy()
            proxy.truncate(proxy.down, after_bytes=110_000)
            command = self.start("history", *options, "--url", f"http://127.0.0.1:{proxy.port}")
            proxy.wait_ended()
            # The command can't connect again before this, because its pipe is full.
            proxy.heal()
            self.assertEqual(command.stdout.read(), self.ask("history", *options))
            self.assertIn("/api/history?from=", " ".join(proxy.first_lines))

    def test_an_export_is_downloaded_while_nothing_reads_its_pipe(self) -> None:
        proxy = self.new_proxy()
        command = self.start("export", "-", "--url", f"http://127.0.0.1:{proxy.port}")
        proxy.wait_ended()
        content = command.stdout.buffer.read()
        self.assertGreater(len(content), 100_000)
        self.assertEqual(read_content(io.BytesIO(content)).events, 4_000)

    def run_into_non_blocking_pipe(self, *arguments: str, stream: str = "stdout", status: int = 0) -> bytes:
        """Return what a command prints to one of its streams. The pipe is read only when it is full, and at the end."""
        reading, writing = os.pipe()
        null_device = os.open(os.devnull, os.O_WRONLY)
        for descriptor in (reading, writing, null_device):
            self.addCleanup(os.close, descriptor)
            os.set_blocking(descriptor, False)
        streams = {"stdout": null_device, "stderr": null_device, stream: writing}
        process = PreloadedProcess(
            "vizctl", "--url", self.url, *arguments, cwd=str(Path.cwd()), environment=environment(), **streams
        )
        self.addCleanup(process.kill)

        def is_full_or_ended() -> bool:
            _, writable, _ = select.select([], [writing], [], 0)
            return not writable or process.poll() is not None

        printed = b""
        has_ended = False
        while not has_ended:
            wait_until(is_full_or_ended)
            has_ended = process.poll() is not None
            with contextlib.suppress(BlockingIOError):
                printed += os.read(reading, 1 << 20)
        self.assertEqual(process.returncode, status)
        self.assertFalse(os.get_blocking(writing), "the flag also belongs to the other process")
        return printed

    def test_a_non_blocking_pipe_gets_all_output(self) -> None:
        for option in ("--json", "--csv"):
            printed = self.run_into_non_blocking_pipe("history", option)
            self.assertEqual(printed.decode().splitlines(), self.ask("history", option).splitlines())

        content = self.run_into_non_blocking_pipe("export", "-")
        self.assertEqual(read_content(io.BytesIO(content)).events, 4_000)

        long_word = "x" * 100_000
        error = self.run_into_non_blocking_pipe("stats", long_word, stream="stderr", status=2)
        self.assertEqual(error.decode(), self.vizctl("stats", long_word, status=2).stderr)
        self.assertIn(long_word, error.decode())


class ResumedHistoryTests(VizctlCase):
    """An answer without totals stands for a lost connection."""

    def setUp(self) -> None:
        """Do not start the daemon of ``VizctlCase``."""

    def history(self, answers: list[Answer], *options: str, status: int = 0) -> tuple[list[Any], list[str]]:
        """Return the printed items, and the query of each request for events."""
        daemon = ScriptedDaemon(self, stats=[{"newest_event_ms": END_MS}], history=answers)
        done = self.vizctl("--url", daemon.url, "history", "--json", *options, status=status)
        queries = [target.partition("?")[2] for target in daemon.targets if target.startswith("/api/history")]
        for_events = [query for query in queries if "types=shard" not in query]
        return [json.loads(line) for line in done.stdout.splitlines()], for_events

    def test_it_continues_after_the_last_batch_or_gap_with_the_same_filter(self) -> None:
        answers = [[batch(100, 1)], [gap(150, 300)], [batch(300, 2), totals(1)]]
        items, queries = self.history(answers, "--types", "swim")
        self.assertEqual(items, [event(1), gap(150, 300), event(2), totals(2)])
        self.assertEqual(queries, ["types=Swim", "from=150&to=500&types=Swim", "from=300&to=500&types=Swim"])

    def test_it_ends_at_the_requested_time_or_where_the_log_ended(self) -> None:
        for start_ms, options, query in (
            (100, ("--to", "400"), "from=150&to=400"),
            (100, ("--to", "900"), "from=150&to=900"),
            (100, (), "from=150&to=500"),
            (600, (), "from=650&to=650"),
        ):
            _, queries = self.history([[batch(start_ms, 1)], [totals(0)]], *options)
            self.assertEqual(queries[1:], [query])

    def test_the_limit_is_for_all_answers_together(self) -> None:
        answers = [[batch(100, 1, 2)], [batch(150, 3, 4), batch(200, 5), totals(3, next_from=250)]]
        items, queries = self.history(answers, "--limit", "3")
        self.assertIn("limit=1", queries[1].split("&"))
        self.assertEqual(items, [event(1), event(2), totals(2, next_from=150)])

    def test_the_first_batch_may_exceed_the_limit(self) -> None:
        items, _ = self.history([[gap(0, 100)], [batch(100, 1, 2), totals(2, next_from=150)]], "--limit", "1")
        self.assertEqual(items, [gap(0, 100), event(1), event(2), totals(2, next_from=150)])

    def test_a_rest_that_has_expired_is_one_gap(self) -> None:
        items, _ = self.history([[batch(100, 1)], [gap(150, END_MS), totals(0) | {"outside": OUTSIDE}]])
        self.assertEqual(items, [event(1), gap(150, END_MS), totals(1)])

    def test_a_request_that_returns_nothing_is_not_repeated(self) -> None:
        items, queries = self.history([[batch(100, 1)], []], status=1)
        self.assertEqual((items, len(queries)), ([event(1)], 2))


class SpooledPipeTests(SynchronousTestCase):
    def check_all_data_arrives(self, *, is_blocking: bool = True) -> None:
        pieces = [Random(seed).randbytes(100_000) for seed in range(5)]
        reading, writing = os.pipe()
        os.set_blocking(writing, is_blocking)
        with os.fdopen(reading, "rb") as source, ThreadPoolExecutor() as threads:
            received = threads.submit(source.read)
            with os.fdopen(writing, "wb") as pipe:
                spooled = SpooledPipe(pipe)
                for piece in pieces:
                    spooled.write(piece)
                asyncio.run(spooled.drain())
            self.assertEqual(received.result(TIMEOUT_S), b"".join(pieces))

    def test_it_works_without_a_temporary_directory(self) -> None:
        self.patch(tempfile, "tempdir", self.mktemp())
        self.check_all_data_arrives()

    def test_it_waits_for_a_non_blocking_pipe(self) -> None:
        self.check_all_data_arrives(is_blocking=False)
        self.patch(tempfile, "tempdir", self.mktemp())
        self.check_all_data_arrives(is_blocking=False)

    def test_it_works_if_the_temporary_file_takes_only_a_part(self) -> None:
        soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_FSIZE)
        self.addCleanup(resource.setrlimit, resource.RLIMIT_FSIZE, (soft_limit, hard_limit))
        resource.setrlimit(resource.RLIMIT_FSIZE, (90_000, hard_limit))
        self.check_all_data_arrives()
