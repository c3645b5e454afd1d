"""A thread with an asyncio event loop, in which publishers send their events. Several publishers can share it."""

import asyncio
import gc
import os
import threading
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import suppress
from pathlib import Path
from typing import Any

import grpc.aio

from vizd.client.fork_lock import FORK_LOCK, holds_fork_lock

__all__ = ["PublisherThread"]

LINGER_S = 1.0
"""How long the event loop stays open after ``stop`` has returned. gRPC still reports the ends of cancelled calls to it
then. On a closed loop, that would raise an error in the queue that all gRPC calls of the process share."""
_MAX_START_S = 1.0
"""The longest wait of ``start`` for gRPC, which normally needs a few milliseconds."""
_MAX_END_S = 10.0
"""The longest wait of ``stop``, and of a fork. A thread needs ``LINGER_S``, and then gRPC ends its own threads."""
_GRPC_THREAD_NAMES = (b"event_engine", b"lifeguard", b"grpc_")
"""The names of gRPC's own threads start with one of these."""
_GRPC_END_S = 1.0
"""The longest wait of a fork for these threads. They do not end while the program has another use for gRPC."""
_GRPC_END_CHECK_S = 0.01


_lingering_threads: set[threading.Thread] = set()
"""The threads that are stopped, but whose event loop is still open."""
_has_stopped_since_fork = threading.Event()


def _release_grpc() -> None:
    """Free what stopped threads still hold of gRPC. A child that inherits it crashes or hangs when it publishes."""
    if not _has_stopped_since_fork.is_set():
        return
    _has_stopped_since_fork.clear()
    for thread in list(_lingering_threads):
        if thread is not threading.current_thread():
            thread.join(_MAX_END_S)
        _lingering_threads.discard(thread)
    # The traceback of a cancelled read is in a reference cycle, which keeps the call, and with it gRPC's threads.
    gc.collect()
    # gRPC ends its threads in the background, and has no call that waits for them.
    deadline_s = time.monotonic() + _GRPC_END_S
    while _has_grpc_threads() and time.monotonic() < deadline_s:
        time.sleep(_GRPC_END_CHECK_S)


def _has_grpc_threads() -> bool:
    """Return whether gRPC has a thread in this process. It is false on systems other than Linux."""
    for thread in Path("/proc/self/task").glob("*"):
        # It may have ended since it was listed.
        with suppress(OSError):
            if (thread / "comm").read_bytes().startswith(_GRPC_THREAD_NAMES):
                return True
    return False


# Windows has no fork.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_release_grpc)


class PublisherThread:
    """An asyncio event loop in a daemon thread. Start it once, and stop it after all its publishers are closed.

    Only ``start`` creates the loop and the thread, so the process may fork until then.
    """

    _loop: asyncio.AbstractEventLoop

    def __init__(self, name: str = "vizd-publishers") -> None:
        """:param name: the name of the thread, for debugging."""
        self._name = name
        self._thread: threading.Thread | None = None
        self._early_callbacks: list[Callable[[], object]] = []
        """Those from before the start. A publisher adds one when its first batch begins, and one when it is full."""
        self._ended = threading.Event()
        self._is_stopping = False
        self._started_pid: int | None = None
        self._delaying_stop: set[Future[Any]] = set()
        """The calls that ``stop`` lets finish; at most one of each publisher."""

    def start(self) -> None:
        """Start the thread. Further calls have no effect.

        :raises RuntimeError: the thread was stopped before.
        """
        if self._ended.is_set():
            raise RuntimeError("a stopped publisher thread cannot start again: create a new one")
        with FORK_LOCK:
            if self._thread is not None:
                return
            # Otherwise gRPC restarts its threads in the child of a later fork, and they sometimes crash that process.
            os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
            self._loop = asyncio.new_event_loop()
            # All event loops of a process share one poller of gRPC. Freeing the last channel would close its socket
            # while they still read it. So this loop counts as a user of the poller until it is closed.
            self._loop.call_soon(grpc.aio.init_grpc_aio)
            has_poller = threading.Event()
            self._loop.call_soon(has_poller.set)
            for callback in self._early_callbacks:
                self._loop.call_soon(callback)
            self._early_callbacks.clear()
            self._thread = threading.Thread(target=self._run, name=self._name, daemon=True)
            self._started_pid = os.getpid()
            self._thread.start()
        # The poller is a thread too, and Python starts none once the program ends. The flush at exit needs it.
        has_poller.wait(_MAX_START_S)

    def stop(self) -> None:
        """Cancel all tasks. Any other thread also waits until they have ended. Further calls have no effect."""
        with FORK_LOCK:
            if self._thread is None:
                self._ended.set()
        # The child of a fork has no thread. A caller that holds the lock blocks the tasks, so they are left running.
        if self.runs and not holds_fork_lock():
            self.call_soon(self._stop_loop)
            if not self.is_current:
                self._ended.wait(_MAX_END_S)

    def delay_stop(self, future: Future[Any]) -> None:
        """Let a call of ``submit`` finish even if ``stop`` is called meanwhile. The call needs a timeout of its own."""
        self._delaying_stop.add(future)
        future.add_done_callback(self._delaying_stop.discard)

    def _stop_loop(self) -> None:
        # A copy, because other threads change the set.
        unfinished = [future for future in self._delaying_stop.copy() if not future.done()]
        if unfinished:
            unfinished[0].add_done_callback(lambda _: self.call_soon(self._stop_loop))
        elif not self._is_stopping:
            # A second stop of the loop would interrupt the cancellation of its tasks.
            self._is_stopping = True
            self._loop.stop()

    @property
    def is_stopped(self) -> bool:
        """Whether ``stop`` has taken effect."""
        return self._ended.is_set()

    @property
    def is_current(self) -> bool:
        """Whether the caller runs in this thread."""
        return threading.current_thread() is self._thread

    @property
    def is_inherited(self) -> bool:
        """Whether it was started in the parent of this forked process."""
        return self._started_pid not in (None, os.getpid())

    @property
    def runs(self) -> bool:
        """Whether the thread is started in this process, and not stopped."""
        return self._thread is not None and self._thread.is_alive() and not self._ended.is_set()

    def submit[T](self, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
        """Run ``coroutine`` on the event loop, and return a future for other threads.

        :raises RuntimeError: the thread does not run, or the call is from this thread, where a wait for the future
            would never end.
        """
        if not self.runs:
            problem = "is not running"
        elif self.is_current:
            problem = "cannot wait for itself"
        else:
            return asyncio.run_coroutine_threadsafe(coroutine, self._loop)
        # Otherwise Python warns that the coroutine was never awaited.
        coroutine.close()
        raise RuntimeError(f"the publisher thread {problem}")

    def call_soon(self, callback: Callable[[], object]) -> bool:
        """Call ``callback`` on the event loop, from any thread. Return ``False`` after a stop, or in a forked child."""
        with FORK_LOCK:
            if self._thread is None and not self._ended.is_set():
                self._early_callbacks.append(callback)
                return True
        if not self.runs:
            return False
        self._loop.call_soon_threadsafe(callback)
        return True

    def _run(self) -> None:
        asyncio.set_event_loop(self._loop)
        try:
            self._loop.run_forever()
            self._cancel_tasks()
            self._loop.run_until_complete(self._loop.shutdown_asyncgens())
        finally:
            _lingering_threads.add(threading.current_thread())
            _has_stopped_since_fork.set()
            self._ended.set()
            self._loop.run_until_complete(asyncio.sleep(LINGER_S))
            self._loop.close()
            grpc.aio.shutdown_grpc_aio()
            _lingering_threads.discard(threading.current_thread())

    def _cancel_tasks(self) -> None:
        """Cancel the remaining tasks, and run the event loop until they have ended."""
        tasks = asyncio.all_tasks(self._loop)
        for task in tasks:
            task.cancel()
        self._loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
