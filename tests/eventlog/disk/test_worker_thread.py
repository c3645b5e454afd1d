"""Tests of ``vizd.eventlog.disk.worker_thread``."""

import threading

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from vizd.eventlog.disk.worker_thread import WorkerThread


class WorkerThreadTests(TestCase):
    def setUp(self) -> None:
        self.lane = WorkerThread("a thread", reactor)
        self.addCleanup(self.lane.stop)

    async def test_jobs_run_in_one_thread_that_is_not_the_reactor_thread(self) -> None:
        first = await self.lane.run(threading.current_thread)
        second = await self.lane.run(threading.current_thread)
        self.assertIs(first, second)
        self.assertEqual(first.name, "a thread")
        self.assertIsNot(first, threading.current_thread())

    async def test_jobs_run_in_order(self) -> None:
        ran: list[int] = []
        last = [self.lane.run(lambda number=number: ran.append(number)) for number in range(100)][-1]
        await last
        self.assertEqual(ran, list(range(100)))

    async def test_an_exception_is_passed_on_and_the_next_job_runs(self) -> None:
        with self.assertRaises(ZeroDivisionError):
            await self.lane.run(lambda: 1 // 0)
        self.assertEqual(await self.lane.run(lambda: 7), 7)

    async def test_stopping_waits_for_all_jobs(self) -> None:
        lane = WorkerThread("another", reactor)
        ran: list[int] = []
        done = [lane.run(lambda number=number: ran.append(number)) for number in range(100)]
        lane.stop()
        self.assertEqual(ran, list(range(100)))
        await done[-1]
