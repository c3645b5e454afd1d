import asyncio
import threading

from twisted.trial.unittest import TestCase

from vizd.client.thread import PublisherThread

PATIENCE_S = 60.0


class PublisherThreadTests(TestCase):
    def started(self) -> PublisherThread:
        thread = PublisherThread("for-a-test")
        thread.start()
        self.addCleanup(thread.stop)
        return thread

    def test_submit_runs_a_coroutine_and_returns_its_result(self) -> None:
        async def who() -> str:
            return threading.current_thread().name

        self.assertEqual(self.started().submit(who()).result(PATIENCE_S), "for-a-test")

    def test_start_and_stop_can_be_called_again(self) -> None:
        thread = self.started()
        thread.start()
        thread.stop()
        thread.stop()
        self.assertFalse(thread.runs)

    def test_a_thread_that_was_stopped_before_its_start_cannot_start(self) -> None:
        thread = PublisherThread()
        thread.stop()
        with self.assertRaisesRegex(RuntimeError, "cannot start again"):
            thread.start()

    def test_a_callback_from_before_the_start_is_called_after_it(self) -> None:
        thread = PublisherThread()
        self.addCleanup(thread.stop)
        called = threading.Event()
        self.assertTrue(thread.call_soon(called.set))
        thread.start()
        self.assertTrue(called.wait(PATIENCE_S))

    def test_stop_cancels_running_coroutines(self) -> None:
        began = threading.Event()

        async def run_until_cancelled() -> None:
            began.set()
            await asyncio.Event().wait()

        thread = self.started()
        running = thread.submit(run_until_cancelled())
        self.assertTrue(began.wait(PATIENCE_S))
        thread.stop()
        self.assertTrue(running.cancelled())

    def test_the_event_loop_still_runs_callbacks_shortly_after_stop(self) -> None:
        async def mine() -> asyncio.AbstractEventLoop:
            return asyncio.get_running_loop()

        thread = self.started()
        loop = thread.submit(mine()).result(PATIENCE_S)
        thread.stop()
        came = threading.Event()
        loop.call_soon_threadsafe(came.set)
        self.assertTrue(came.wait(PATIENCE_S))

    def test_the_thread_cannot_wait_for_itself(self) -> None:
        thread = self.started()

        async def wait() -> None:
            thread.submit(asyncio.sleep(0))

        with self.assertRaisesRegex(RuntimeError, "cannot wait for itself"):
            thread.submit(wait()).result(PATIENCE_S)

    def test_call_soon_returns_false_after_stop_and_submit_raises_an_error(self) -> None:
        thread = self.started()
        called = threading.Event()
        self.assertTrue(thread.call_soon(called.set))
        self.assertTrue(called.wait(PATIENCE_S))
        thread.stop()
        self.assertFalse(thread.call_soon(called.set))
        with self.assertRaisesRegex(RuntimeError, "is not running"):
            thread.submit(asyncio.sleep(0))
