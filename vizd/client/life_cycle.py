"""The life cycle of a publisher: how it starts, and each way in which it ends.

The publisher's thread is *blocked* if it does not answer, as when it waits for the lock of a log handler. ``close``
then gives up, and requests a *late close*, which the thread completes by itself. A further ``close`` waits for it.

    state             cause                           next state     method
    ----------------  ------------------------------  -------------  -------------------
    NEW               start                           RUNNING        _start_sending
    NEW, RUNNING      close, wait_closed              CLOSED         _refuse_events
    RUNNING, CLOSED   close, with a blocked thread    CLOSING_LATE   _begin_late_close
    CLOSING_LATE      the thread ends the late close  CLOSED_LATE    wait_closed
    CLOSED_LATE       close, if events are left       CLOSED         _send_on_new_thread
    any               cancel                          CLOSED         cancel

Any other call leaves the state as it is. The thread, the sender and the outbox only carry out these steps.
"""

import logging
import math
import threading
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError, Future
from contextlib import suppress
from enum import Enum, auto
from typing import Any, Protocol

from vizd.client.disk_probe import DiskProbe
from vizd.client.exit_flush import flush_at_exit
from vizd.client.fork_lock import FORK_LOCK, holds_fork_lock
from vizd.client.outbox import Outbox
from vizd.client.sender import Sender
from vizd.client.thread import PublisherThread

__all__ = ["LifeCycle"]

_OVERTIME_S = 1.5
"""The thread observes the timeout of ``flush`` and ``close`` itself, and may then need a second to end the stream. So
its result is overdue only this long after the timeout. After twice this time, the thread counts as blocked."""
_MIN_LATE_FLUSH_S = 1.5
"""The minimum timeout for the flush of a late close, so that it can connect and send even after ``close(0)``."""
_SIGNAL_ADVICE = "In a signal handler, only set a flag, and call flush or close after the handler has returned"
_NOT_STARTED = "no event is sent, because start() was not called: call it before flush() or close()"
_ALREADY_CLOSED = "all events after close() or cancel() are dropped, even after another start(): create a new Publisher"
_THREAD_STOPPED = "events are not sent, because the PublisherThread was stopped: stop it only after close()"


class _State(Enum):
    NEW = auto()
    """Events are buffered, and not sent yet."""
    RUNNING = auto()
    """Events are sent."""
    CLOSING_LATE = auto()
    """The thread has been asked for a late close. New events are dropped once the thread continues."""
    CLOSED_LATE = auto()
    """The late close has ended. It may have left events, which a further ``close`` sends."""
    CLOSED = auto()
    """New events are dropped. Earlier ones may still be sent, as by the flush of ``close``."""


_OPEN = (_State.NEW, _State.RUNNING)


class _Publisher(Protocol):
    """The public coroutines that a flush or a close calls. A subclass may override them, as to emit a last event."""

    async def wait_flushed(self, timeout_s: float) -> bool: ...

    async def wait_closed(self, timeout_s: float) -> bool: ...


class _ThreadBlocked(Exception):
    """The publisher's thread does not continue, for example because it waits for a lock that the caller holds."""


def _wait_for_result(future: Future[bool], timeout_s: float | None) -> bool:
    """Return the result of a call on the thread that has this timeout; ``None`` stands for none.

    :raises _ThreadBlocked: the result is overdue. The call is cancelled then.
    """
    expected_s = math.inf if timeout_s is None else max(0, timeout_s) + _OVERTIME_S
    with suppress(TimeoutError):
        return future.result(min(expected_s, threading.TIMEOUT_MAX))
    # If the whole process was paused, as by SIGSTOP, the first wait has ended before the thread could run.
    with suppress(TimeoutError):
        return future.result(_OVERTIME_S)
    future.cancel()
    raise _ThreadBlocked


class LifeCycle:
    """Starts, flushes and ends one publisher. ``Publisher`` documents the public methods."""

    def __init__(
        self,
        *,
        publisher: _Publisher,
        thread: PublisherThread,
        owns_thread: bool,
        outbox: Outbox,
        sender: Sender,
        disk_probe: DiskProbe,
        node_name: str,
        log: logging.Logger,
    ) -> None:
        """:param owns_thread: no other publisher uses the thread, so it is stopped at the end."""
        self._publisher = publisher
        self._thread = thread
        self._owns_thread = owns_thread
        self._outbox = outbox
        self._sender = sender
        self._disk_probe = disk_probe
        self._node_name = node_name
        self._log = log
        self._warnings: set[str] = set()

        # These three make up the state.
        self._sending: Future[None] | None = None
        """The call of ``_send``; ``None`` before ``start``."""
        self._late_close: Future[bool] | None = None
        """The late call of ``wait_closed``; only in CLOSING_LATE and CLOSED_LATE."""
        self._is_closed = False
        flush_at_exit(self)

    @property
    def _state(self) -> _State:
        # It is computed, because the publisher's thread ends a late close at any time.
        late_close = self._late_close
        if late_close is not None:
            return _State.CLOSED_LATE if late_close.done() else _State.CLOSING_LATE
        if self._is_closed:
            return _State.CLOSED
        return _State.NEW if self._sending is None else _State.RUNNING

    # The calls of the program.

    def start(self) -> None:
        """Start to send, unless that has happened before."""
        if self._state not in _OPEN:
            self._warn_once(_ALREADY_CLOSED)
        if self._sending is None:
            self._start_sending()

    def flush(self, timeout_s: float) -> bool:
        """Wait for the emitted events. The state stays."""
        if self._is_emit_interrupted:
            self._log.error("can't flush: a signal has interrupted the publisher. %s", _SIGNAL_ADVICE)
            return False
        try:
            return self._run_on_thread(self._publisher.wait_flushed, timeout_s)
        except _ThreadBlocked:
            self._log_blocked("can't flush")
            return False

    def close(self, timeout_s: float) -> bool:
        """Flush and end the stream, after any late close."""
        if self._is_emit_interrupted:
            self._log.error("can't flush or close: a signal has interrupted the publisher. %s", _SIGNAL_ADVICE)
            return False
        late_close = self._late_close
        if late_close is not None and self._can_wait_for_thread:
            return self._close_after_late_close(late_close, timeout_s)
        return self._close_now(timeout_s)

    def cancel(self) -> None:
        """Go from any state to CLOSED, without a flush."""
        self._refuse_events()
        self._late_close = None
        # In the child of a fork, the future and its lock belong to a thread that does not exist.
        if self._sending is not None and self._thread.runs:
            self._sending.cancel()

    # The calls of ``exit_flush``. The state stays, so that a later ``atexit`` handler can still emit and close.

    def begin_exit_flush(self, timeout_s: float) -> Future[bool] | None:
        """Return a flush or a late close that is in progress; ``None``: there is nothing to wait for."""
        can_flush = self._state is _State.RUNNING and self._has_running_thread
        if can_flush and not self._outbox.is_empty:
            return self._thread.submit(self._publisher.wait_flushed(timeout_s))
        return self._late_close

    def warn_of_abandoned_events(self) -> None:
        """Log the number of events without an ack, unless ``close`` or ``cancel`` has given them up."""
        counts = self._outbox.counts()
        count = counts.waiting + counts.in_flight
        if count and self._state is not _State.CLOSED:
            self._warn_if_unsendable()
            self._warn_once(f"the program ends, and gives up the events that the daemon has not acked: {count:,}")

    # The calls on the publisher's thread.

    async def wait_flushed(self, timeout_s: float) -> bool:
        """Wait for the emitted events. The state stays."""
        if self._sending is None:
            self._warn_if_unsendable()
        return await self._sender.wait_unless_stopped(self._outbox.flushed(), timeout_s)

    async def wait_received(self) -> bool:
        """Wait until the daemon has received the emitted events. The state stays."""
        if self._sending is None:
            self._warn_if_unsendable()
        return await self._sender.wait_unless_stopped(self._outbox.received())

    async def wait_closed(self, timeout_s: float) -> bool:
        """Do the thread's part of each close, also of a late one."""
        self._refuse_events()
        flushed = await self._publisher.wait_flushed(timeout_s)
        await self._sender.close()
        return flushed and not self._has_lost_events

    # The transitions.

    def _start_sending(self) -> None:
        self._thread.start()
        self._sending = self._thread.submit(self._send())
        # Again, because this may be the child of a fork since the publisher was created.
        flush_at_exit(self)

    async def _send(self) -> None:
        """Run the sender. The call keeps this object alive for the flush at exit, even if the program drops it."""
        await self._sender.run()

    def _refuse_events(self) -> None:
        self._is_closed = True
        self._disk_probe.stop()
        self._outbox.close()

    def _close_now(self, timeout_s: float) -> bool:
        """Close the publisher and wait for that, or go to CLOSING_LATE if the thread is blocked."""
        try:
            flushed = self._run_on_thread(self._publisher.wait_closed, timeout_s)
        except _ThreadBlocked:
            self._begin_late_close(timeout_s)
            self._log_blocked("can't flush now, and will close later")
            return False
        # Without a running thread, ``wait_closed`` was not called.
        self._refuse_events()
        if self._owns_thread:
            self._thread.stop()
        return flushed and not self._has_lost_events

    def _begin_late_close(self, timeout_s: float) -> None:
        """Go to CLOSING_LATE. This does not wait."""
        # ``_send_on_new_thread`` may replace the thread before the callback runs.
        own_thread = self._thread if self._owns_thread else None

        def finish(closing: Future[bool]) -> None:
            if own_thread is not None:
                own_thread.stop()
            # After ``cancel``, a further ``close`` does not connect again.
            if self._late_close is closing and not self._outbox.is_empty:
                self._log.warning("%s: closed with unsent events; a further close() sends them", self._node_name)

        self._is_closed = True
        flush_s = max(timeout_s, _MIN_LATE_FLUSH_S)
        self._late_close = self._thread.submit(self._publisher.wait_closed(flush_s))
        self._late_close.add_done_callback(finish)
        self._thread.delay_stop(self._late_close)

    def _close_after_late_close(self, late_close: Future[bool], timeout_s: float | None) -> bool:
        """Wait for CLOSED_LATE, and send what is left, as a program expects after its signal handler."""
        limit_s = math.inf if timeout_s is None else timeout_s
        deadline_s = time.monotonic() + limit_s
        # It is not cancelled, because it may have begun to end the stream, or may delay the stop of a shared thread.
        with suppress(TimeoutError, CancelledError):
            late_close.result(min(limit_s + _OVERTIME_S, threading.TIMEOUT_MAX))
        if not late_close.done():
            self._log.error("%s: can't flush: the previous close has not ended yet", self._node_name)
            return False
        with FORK_LOCK:
            # During the wait, another thread may have called ``cancel``, or a ``close`` that has connected again.
            if self._late_close is late_close and not self._outbox.is_empty:
                self._send_on_new_thread()
        return self._close_now(max(0, deadline_s - time.monotonic()))

    def _send_on_new_thread(self) -> None:
        """Go from CLOSED_LATE to CLOSED, and connect again. The thread of the late close may have ended."""
        self._thread = PublisherThread("vizd-publisher-closing")
        self._owns_thread = True
        self._outbox.use_loop(self._thread.call_soon)
        self._sender.reopen()
        self._start_sending()
        self._late_close = None

    # Waiting for the thread.

    def _run_on_thread(self, wait: Callable[[float], Coroutine[Any, Any, bool]], timeout_s: float) -> bool:
        """Return the result of ``wait``. If nothing can be sent, return whether no event is left.

        :raises _ThreadBlocked: the thread has not answered.
        """
        self._warn_if_unsendable()
        if not self._has_running_thread or self._state is _State.CLOSED_LATE:
            return self._outbox.is_empty
        future = self._thread.submit(wait(timeout_s))
        try:
            return _wait_for_result(future, timeout_s)
        except CancelledError:
            # The thread was stopped meanwhile, as at the end of a late close.
            return self._outbox.is_empty

    @property
    def _has_running_thread(self) -> bool:
        """Whether the publisher was started, and its thread runs in this process."""
        return self._sending is not None and self._thread.runs

    @property
    def _can_wait_for_thread(self) -> bool:
        """False in the child of a fork, on the thread itself, and while the caller holds the lock that it needs."""
        return not (self._thread.is_inherited or self._thread.is_current or holds_fork_lock())

    @property
    def _is_emit_interrupted(self) -> bool:
        """Whether the caller is a signal handler within ``emit``, whose lock the running publisher needs."""
        return self._has_running_thread and holds_fork_lock()

    # Reporting to the program.

    @property
    def _has_lost_events(self) -> bool:
        """Whether an event was rejected or dropped."""
        stats = self._sender.stats
        return bool(stats.rejected or stats.events.dropped_total)

    def _warn_if_unsendable(self) -> None:
        """Name the cause if events are not sent because of the order of the program's calls."""
        if self._outbox.has_refused_events and self._state not in _OPEN:
            self._warn_once(_ALREADY_CLOSED)
        elif self._outbox.is_empty:
            return
        elif self._sending is None:
            self._warn_once(_NOT_STARTED)
        elif self._thread.is_stopped and self._state is _State.RUNNING:
            self._warn_once(_THREAD_STOPPED)

    def _warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            self._log.warning("%s: %s", self._node_name, text)

    def _log_blocked(self, effect: str) -> None:
        if self._sender.is_reading_token:
            cause = "waits for the token function, which has to be quick"
        else:
            cause = f"is blocked, as by a log handler that is slow or was interrupted. {_SIGNAL_ADVICE}"
        self._log.error("%s: %s: the publisher's thread %s", self._node_name, effect, cause)
