"""Tests of ``vizd.eventlog.disk.worker_thread``."""

import threading
from functools import partial

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from vizd.eventlog.disk.worker_thread import WorkerThread


class WorkerThreadTests(TestCase):
    def setUp(self) -> None:
        self.worker = WorkerThread("a thread", reactor)
        self.addCleanup(self.worker.stop)

    async def test_jobs_run_in_one_thread_that_is_not_the_reactor_thread(self) -> None:
        first = await self.worker.run(threading.current_thread)
        second = await self.worker.run(threading.current_thread)
        self.assertIs(first, second)
        self.assertEqual(first.name, "a thread")
        self.assertIsNot(first, threading.current_thread())

    async def test_jobs_run_in_order(self) -> None:
        ran: list[int] = []
        done = [self.worker.run(partial(ran.append, number)) for number in range(100)]
        await done[-1]
        self.assertEqual(ran, list(range(100)))

    async def test_an_exception_is_passed_on_and_the_next_job_runs(self) -> None:
        with self.assertRaises(ZeroDivisionError):
            await self.worker.run(lambda: 1 // 0)
        self.assertEqual(await self.worker.run(lambda: 7), 7)

    async def test_stopping_waits_for_all_jobs(self) -> None:
        worker = WorkerThread("another", reactor)
        ran: list[int] = []
        done = [worker.run(partial(ran.append, number)) for number in range(100)]
        worker.stop()
        self.assertEqual(ran, list(range(100)))
        await done[-1]
