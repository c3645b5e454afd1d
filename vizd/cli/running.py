"""Runs the coroutine of a command to its end, and turns errors and signals into a message and an exit status."""

import asyncio
import errno
import os
import select
import signal
import sys
import traceback
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, NoReturn, cast

import click

from vizd import __version__
from vizd.client.api import Api
from vizd.client.errors import VERSION_ADVICE, DaemonError
from vizd.util.printable import escape_unprintable

__all__ = [
    "INTERRUPTED",
    "PIPE_CLOSED",
    "STDOUT_FD",
    "exit_with_error",
    "exit_with_output_error",
    "note_asked_daemon",
    "run_to_end",
]

STDOUT_FD = 1
_ASKED_DAEMON = "vizd.asked_daemon"

_SIGNAL_STATUS = 128
"""A shell reports this exit status plus the number of the signal that has ended a process."""
INTERRUPTED = _SIGNAL_STATUS + signal.SIGINT
PIPE_CLOSED = _SIGNAL_STATUS + signal.SIGPIPE

READER_CHECK_S = 0.25
"""How often an endless command checks that its output still has a reader, such as ``head``."""
CANCEL_TIMEOUT_S = 2
"""After SIGTERM or SIGHUP, a command has this long to end by itself. Then the process exits anyway, because a command
can't be cancelled while it is blocked in a write to a full pipe."""
BLOCKED_S = 0.5
"""If a command does not reach an ``await`` within this time after Ctrl-C, it is ended where it is."""


def exit_with_error(text: str, status: int = 1) -> NoReturn:
    """Print an error as one line on standard error, and exit."""
    click.echo(f"vizctl: {escape_unprintable(text)}", err=True)
    sys.exit(status)


def exit_with_output_error(error: OSError, status: int) -> NoReturn:
    """Exit because standard output cannot be written. If its reader has ended, that needs no message."""
    _discard_output()
    if isinstance(error, BrokenPipeError):
        sys.exit(PIPE_CLOSED)
    reason = "it is closed" if error.errno == errno.EBADF else error.strerror or error
    exit_with_error(f"standard output: {reason}", status)


def run_to_end[Result](work: Coroutine[Any, Any, Result], *, is_endless: bool = False, error_status: int = 1) -> Result:
    """Run ``work``, and return its result. After a signal or a closed pipe, exit the process without a message.

    A ``DaemonError``, ``ValueError``, ``KeyError`` or ``OSError`` is printed, and the process exits with
    ``error_status``. Any other exception is passed on.

    :param is_endless: whether the command runs until Ctrl-C, so that Ctrl-C is not an error. Such a command also
        ends when the reader of its output does.
    """
    if is_endless:
        work = _until_reader_is_gone(work)
    interrupted_status = 0 if is_endless else INTERRUPTED
    stop_signals = _StopSignals(interrupted_status)
    try:
        result = asyncio.run(stop_signals.run(work))
        sys.stdout.flush()
    except (DaemonError, ValueError) as error:
        exit_with_error(str(error), error_status)
    except KeyError as error:
        # ``Api`` does not check the fields of events.
        if asyncio.run(_may_have_asked_other_version()):
            exit_with_error(f"an answer lacks the field {error}; {VERSION_ADVICE}", error_status)
        traceback.print_exception(error)
        exit_with_error("this is a bug in vizctl: please report it with the lines above", error_status)
    except KeyboardInterrupt:
        sys.exit(interrupted_status)
    except asyncio.CancelledError:
        sys.exit(stop_signals.exit_status)
    except OSError as error:
        # This must be about standard output: the commands handle the errors of files, and the client those of sockets.
        exit_with_output_error(error, error_status)
    return result


def note_asked_daemon(create_api: Callable[[], Api]) -> None:
    """Record how to reach the daemon that the running command asks, so that an error can be traced to its version."""
    context = click.get_current_context(silent=True)
    if context is not None:
        context.meta[_ASKED_DAEMON] = create_api


async def _may_have_asked_other_version() -> bool:
    context = click.get_current_context(silent=True)
    if context is None or _ASKED_DAEMON not in context.meta:
        return False
    try:
        async with context.meta[_ASKED_DAEMON]() as api:
            health = await api.health()
    except DaemonError:
        return True
    return bool(health.get("version") != __version__)


async def _until_reader_is_gone[Result](work: Coroutine[Any, Any, Result]) -> Result:
    """Run ``work``, and cancel it when the reader of standard output ends, without waiting for a write to fail.

    :raises BrokenPipeError: the reader has ended.
    """
    task = _current_task()

    async def cancel_when_closed() -> None:
        while _output_has_reader():  # noqa: ASYNC110 -- asyncio can't wait for this
            await asyncio.sleep(READER_CHECK_S)
        task.cancel()

    watching = asyncio.create_task(cancel_when_closed())
    try:
        return await work
    except asyncio.CancelledError:
        # Any other cancellation is from a signal.
        if watching.done():
            raise BrokenPipeError from None
        raise
    finally:
        watching.cancel()


def _output_has_reader() -> bool:
    poller = select.poll()
    # The mask of events is empty, because errors and hang-ups are reported without being asked for.
    poller.register(STDOUT_FD, 0)
    timeout_ms = 0
    return not any(events & (select.POLLERR | select.POLLHUP) for _, events in poller.poll(timeout_ms))


class _StopSignals:
    """Makes SIGTERM and SIGHUP cancel a command at an ``await``, as Ctrl-C does, so that it deletes temporary files.

    A signal handler that raises an exception would not do: it could interrupt any statement, even one in a finalizer,
    where Python ignores exceptions.

    :ivar exit_status: that for the signal that has arrived.
    """

    def __init__(self, interrupted_status: int) -> None:
        """:param interrupted_status: the exit status after Ctrl-C."""
        self._interrupted_status = interrupted_status
        self.exit_status = _SIGNAL_STATUS + signal.SIGTERM
        self._numbers = [signal.SIGTERM]
        # ``nohup`` makes a process ignore SIGHUP, so that it outlives its terminal.
        if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:
            self._numbers.append(signal.SIGHUP)

    async def run[Result](self, work: Coroutine[Any, Any, Result]) -> Result:
        """Run ``work``, until one of the signals cancels it."""
        task = _current_task()
        for number in self._numbers:
            # This also makes every signal wake the loop, even a Ctrl-C that another thread receives.
            task.get_loop().add_signal_handler(number, task.cancel)
        # A loop that is blocked in a write can't cancel anything, so a plain signal handler starts a timeout as well.
        # ``task.cancel`` is still called, because asyncio learns of signals through a socket, whatever their handler.
        self._set_handler(self._start_cancel_timeout)
        # This is the handler of ``asyncio.run``, which cancels the task, unless the process ignores Ctrl-C.
        cancel_task = signal.getsignal(signal.SIGINT)
        if callable(cancel_task):
            signal.signal(signal.SIGINT, partial(self._interrupt, task.get_loop(), cancel_task))
        try:
            return await work
        finally:
            signal.signal(signal.SIGINT, cancel_task)
            # The work has ended, so stop the timeout. From now on, a signal has nothing to wait for.
            signal.alarm(0)
            self._set_handler(lambda number, _: _exit_without_waiting(_SIGNAL_STATUS + number))

    def _interrupt(
        self, loop: asyncio.AbstractEventLoop, cancel_task: Callable[..., object], number: int, frame: object
    ) -> None:
        """Cancel the command after Ctrl-C. Exit if it is blocked, as while it loads a file or writes to a full pipe."""
        cancel_task(number, frame)
        has_timeout, _ = signal.getitimer(signal.ITIMER_REAL)
        if not has_timeout:
            signal.signal(signal.SIGALRM, lambda *_: _exit_without_waiting(self._interrupted_status))
            signal.setitimer(signal.ITIMER_REAL, BLOCKED_S)
            # If the loop runs, the command gets the time that it needs to clean up.
            loop.call_soon_threadsafe(signal.alarm, 0)

    def _set_handler(self, handler: Callable[[int, object], None] | signal.Handlers) -> None:
        for number in self._numbers:
            signal.signal(number, handler)

    def _start_cancel_timeout(self, number: int, _frame: object) -> None:
        """Exit after ``CANCEL_TIMEOUT_S``, unless the command ends before. A second signal does not extend the time."""
        self._set_handler(signal.SIG_IGN)
        self.exit_status = _SIGNAL_STATUS + number
        signal.signal(signal.SIGALRM, lambda *_: _exit_without_waiting(self.exit_status))
        signal.alarm(CANCEL_TIMEOUT_S)


def _current_task() -> asyncio.Task[Any]:
    # ``current_task`` returns ``None`` only outside a task, and the callers are coroutines.
    return cast(asyncio.Task[Any], asyncio.current_task())


def _exit_without_waiting(status: int) -> NoReturn:
    _discard_output()
    sys.exit(status)


def _discard_output() -> None:
    """Send the remaining output to the null device. Otherwise Python's last flush would block, or fail again."""
    null_device = os.open(os.devnull, os.O_WRONLY)
    os.dup2(null_device, sys.stdout.fileno())
