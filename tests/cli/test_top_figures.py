"""The figures of ``vizctl top`` for a known load, in simulated time."""

import asyncio
import io
from collections.abc import AsyncIterator, Awaitable, Callable

from rich.console import Console
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.folds.engine_cluster import EngineCluster
from tests.support.folds.scripted_cluster import START_MS
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.web.scripted_daemon import Answer, ScriptedDaemon
from vizd.cli.commands.top import FIRST_DATA_S
from vizd.cli.options import CommonOptions
from vizd.cli.top.model import Model
from vizd.cli.top.node_table import NodeTable
from vizd.cli.top.run import Top
from vizd.cli.top.sections import rate_lines
from vizd.client import api
from vizd.client.messages import Batch, Connected, Windows

WINDOW_MS = 50


def batch(*events: dict, wal_count: int = 0, snapshot: bool = False) -> Batch:
    windows = Windows(window_start=0, window_end=1, events=list(events), summary={"wal_count": wal_count})
    return Batch(data=windows, snapshot=snapshot)


class RateTests(SynchronousTestCase):
    STARTS_MS = range(START_MS, START_MS + 1_000, 100)

    def heading_after(self, start_ms: int, waited_ms: int) -> str | None:
        """Return the heading of the rates for 500 events a second; ``None`` if the screen has no rates."""
        model = Model()
        model.process_message(Connected(version=""), start_ms)
        now_ms = start_ms + waited_ms
        for at_ms in range(start_ms + WINDOW_MS, now_ms + 1, WINDOW_MS):
            model.process_message(batch(wal_count=25), at_ms)
        lines = rate_lines(model, now_ms, width=80, has_unicode=True)
        return lines[0].plain if lines else None

    def test_the_first_printed_rate_is_right_at_any_start_within_a_second(self) -> None:
        headings = {self.heading_after(start_ms, round(FIRST_DATA_S * 1_000)) for start_ms in self.STARTS_MS}
        self.assertEqual(headings, {"events (500/s)"})

    def test_the_live_screen_has_no_rate_until_it_has_the_right_one(self) -> None:
        for start_ms in self.STARTS_MS:
            headings = {self.heading_after(start_ms, waited_ms) for waited_ms in range(0, 3_000, 250)}
            self.assertEqual(headings, {None, "events (500/s)"})


class NewestFsyncTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.model = Model()

    def shown_after(self, *, ts: int, ms: int, snapshot: bool) -> int | None:
        self.model.process_message(batch(event_json("Wal.Fsync", ts=ts, node=1, ms=ms), snapshot=snapshot), 0)
        return self.model.nodes[1].fsync_ms

    def test_the_newest_of_the_state_counts_in_any_order(self) -> None:
        shown = [self.shown_after(ts=ts, ms=ms, snapshot=True) for ts, ms in ((20, 50), (30, 4), (10, 900))]
        self.assertEqual(shown, [50, 4, 4])

    def test_the_rest_of_the_state_does_not_replace_a_live_fsync(self) -> None:
        self.shown_after(ts=30, ms=4, snapshot=False)
        self.assertEqual(self.shown_after(ts=10, ms=900, snapshot=True), 4)

    def test_a_live_fsync_counts_after_the_clock_of_its_node_was_set_back(self) -> None:
        self.shown_after(ts=3_600_000, ms=900, snapshot=True)
        self.assertEqual(self.shown_after(ts=10, ms=4, snapshot=False), 4)


class PolledCase(SynchronousTestCase):
    """``top`` requests the endpoints of a scripted cluster, whose time is at the start of a step."""

    def setUp(self) -> None:
        self.cluster = EngineCluster()
        self.cluster.wait(-self.cluster.now_ms % 10_000 / 1_000)
        self.answer: Callable[[str], Answer] = self.cluster.served().json
        answers = [lambda target: self.answer(target)]
        daemon = ScriptedDaemon(self, cluster=answers, coverage=answers, timeline=answers, storage=answers)
        options = CommonOptions(url=daemon.url)
        self.top = Top(options, Console(file=io.StringIO()), is_live=False)
        self.runner = self.enterContext(asyncio.Runner())
        self.api = options.api()
        self.addCleanup(lambda: self.runner.run(self.api.close()))

    def poll(self, read: Callable[[api.Api], Awaitable[None]]) -> None:
        self.top.clock.set(self.cluster.now_ms, is_running=False)
        self.runner.run(self.top.poll(self.api, read))

    def measure(self, name: str) -> float | None:
        self.poll(self.top.read_nodes)
        return self.top.model.nodes[1].measure(name)


class PeakTests(PolledCase):
    def sync(self, seconds: float, slowest_ms: int) -> None:
        """Report an fsync in each window. The last one of each second takes ``slowest_ms``, and the others 2 ms."""
        for _ in range(round(seconds * 1_000 / WINDOW_MS)):
            is_last = (self.cluster.now_ms + WINDOW_MS) % 1_000 == 0
            self.cluster.engine("Wal.Fsync", ms=slowest_ms if is_last else 2)

    def report_pressure(self, seconds: int, highest: float) -> None:
        """Let ten engines report every 10 s, one in each second. One has ``highest``, and the others 0.25."""
        for _ in range(seconds):
            shard = self.cluster.now_ms // 1_000 % 10
            ratio = highest if shard == 4 else 0.25
            self.cluster.send(self.cluster.event("Lsm.WritePressureUpdate", 1, owner=shard, node=1, ratio=ratio))
            self.cluster.wait(0.95)

    def test_the_p99_is_the_same_at_each_instant_of_a_step(self) -> None:
        self.sync(5, slowest_ms=15)
        for _ in range(10):
            self.sync(0.55, slowest_ms=15)
            self.assertEqual(self.measure("fsync_p99"), 15)

    def test_a_recovery_shows_when_its_step_is_no_longer_young(self) -> None:
        self.sync(5, slowest_ms=15)
        self.sync(1, slowest_ms=2)
        for _ in range(8):
            self.sync(0.5, slowest_ms=2)
            self.assertEqual(self.measure("fsync_p99"), 2)

    def test_a_slow_fsync_shows_in_a_young_step(self) -> None:
        self.sync(5, slowest_ms=2)
        self.sync(1, slowest_ms=15)
        self.assertEqual(self.measure("fsync_p99"), 15)

    def test_the_pressure_is_that_of_the_highest_engine_between_its_reports(self) -> None:
        self.report_pressure(10, highest=0.75)
        for _ in range(10):
            self.report_pressure(1, highest=0.75)
            self.assertEqual(self.measure("pressure"), 0.75)

    def test_the_pressure_falls_in_the_step_after_that_engine_has_reported_a_lower_one(self) -> None:
        self.report_pressure(10, highest=0.75)
        self.report_pressure(6, highest=0.5)
        self.assertEqual(self.measure("pressure"), 0.5)


class CompactionTests(PolledCase):
    def report(self, kind: str, *levels: int) -> None:
        """Send events of compactions to the log, and to the live stream of ``top``."""
        for level in levels:
            self.cluster.engine(f"Compaction.{kind}", level=level)
            self.top.model.process_message(batch(event_json(f"Compaction.{kind}", owner=0, node=1, level=level)), 0)

    def shown(self) -> int:
        """Return the cell after a request for the compactions."""
        self.poll(self.top.read_compactions)
        return self.cell()

    def cell(self) -> int:
        """Return the cell ``compacts`` of node 1."""
        _title, _headings, row = NodeTable(self.top.model, 0, width=119).lines(scroll=0, max_rows=1)
        *_, compacts, _lost = row.plain.split()
        return int(compacts)

    def restart_during_two_and_start_one(self) -> None:
        self.report("Start", 1, 2)
        self.cluster.close(1)
        self.cluster.start(1)
        self.report("Start", 3)

    def test_a_compaction_counts_until_it_finishes(self) -> None:
        self.report("Start", 1, 2)
        self.cluster.talk(90)
        self.assertEqual(self.shown(), 2)
        self.report("Finish", 1)
        self.assertEqual(self.shown(), 1)

    def test_the_running_top_polls_them(self) -> None:
        self.restart_during_two_and_start_one()
        self.runner.run(asyncio.wait_for(self.run_polling_loops(), TIMEOUT_S))
        self.assertEqual(self.cell(), 1)

    async def run_polling_loops(self) -> None:
        """Run the loops of ``top`` until it has an answer about compactions."""

        async def stream() -> AsyncIterator[Connected]:
            yield Connected(version="")

        await self.top.read_stream(stream())
        self.top.clock.set(self.cluster.now_ms, is_running=False)
        loops = [asyncio.create_task(loop) for loop in self.top.polling_loops(self.api)]
        while self.top.model.running_compactions is None:
            await asyncio.wait(loops, timeout=0.01)
        for loop in loops:
            loop.cancel()
        await asyncio.wait(loops)

    def test_those_of_an_ended_process_do_not_count(self) -> None:
        self.restart_during_two_and_start_one()
        self.assertEqual(self.shown(), 1)

    def test_a_file_has_those_at_its_end(self) -> None:
        self.restart_during_two_and_start_one()
        end_ms = self.cluster.now_ms
        self.cluster.talk(10)
        self.report("Finish", 3)
        self.answer = self.cluster.exported(end_ms).json
        self.assertEqual(self.shown(), 1)

    def test_after_a_lost_event_a_silent_compaction_counts_again_with_its_progress(self) -> None:
        self.report("Start", 1)
        self.cluster.talk(1, lost=1)
        self.cluster.talk(61)
        self.assertEqual(self.shown(), 0)
        self.report("Progress", 1)
        self.cluster.talk(2)
        self.assertEqual(self.shown(), 1)

    def test_while_the_request_fails_the_events_count(self) -> None:
        self.report("Start", 1)
        self.assertEqual(self.shown(), 1)
        self.answer = lambda _target: 503
        self.report("Finish", 1)
        self.assertEqual(self.shown(), 0)
        self.assertIn("503", self.top.model.request_error)

    def test_beyond_the_limit_of_an_answer_the_events_count(self) -> None:
        self.patch(api, "_MAX_SPANS", 1)
        self.report("Start", 1, 2)
        self.assertEqual(self.shown(), 2)
