"""Runs a command. An error is printed as one line on standard error, and sets the exit status."""

import asyncio
import os
import signal
import sys
from collections.abc import Coroutine
from typing import Any, NoReturn, cast

import click

from vizd.cli.text import escape_unprintable
from vizd.client.errors import DaemonError

__all__ = ["INTERRUPTED", "PIPE_CLOSED", "exit_with_error", "run_to_end"]

INTERRUPTED = 130
PIPE_CLOSED = 141
TERMINATED = 143
"""The exit status that a shell reports for a process that was ended by SIGINT, SIGPIPE or SIGTERM."""
CANCEL_TIMEOUT_S = 2
"""After SIGTERM, a command has this long to end. It cannot be cancelled while it writes to a full pipe."""


def exit_with_error(text: str, status: int = 1) -> NoReturn:
    """Print an error, and exit."""
    click.echo(f"vizctl: {escape_unprintable(text)}", err=True)
    sys.exit(status)


def run_to_end(work: Coroutine[Any, Any, None], is_endless: bool = False) -> None:
    """Run ``work`` to its end. If it fails, exit with an error message.

    :param is_endless: whether the command runs until Ctrl-C, so that Ctrl-C is not an error.
    """
    try:
        asyncio.run(_cancel_on_sigterm(work))
        sys.stdout.flush()
    except (DaemonError, ValueError) as why:
        exit_with_error(str(why))
    except KeyboardInterrupt:
        sys.exit(0 if is_endless else INTERRUPTED)
    except asyncio.CancelledError:
        sys.exit(TERMINATED)
    except BrokenPipeError:
        _discard_output()
        sys.exit(PIPE_CLOSED)
    except OSError as why:
        _discard_output()
        exit_with_error(f"standard output: {why.strerror or why}")


async def _cancel_on_sigterm(work: Coroutine[Any, Any, None]) -> None:
    """Run ``work``. SIGTERM cancels it at an ``await``, as Ctrl-C does, so that it deletes its temporary files.

    An exception from the signal handler could interrupt any statement, and Python ignores it in a finalizer.
    """
    task = cast(asyncio.Task[None], asyncio.current_task())
    # From now on each signal wakes the loop, also a Ctrl-C that another thread receives.
    task.get_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    signal.signal(signal.SIGTERM, _start_cancel_timeout)  # In addition, because this runs while the loop is blocked.
    try:
        await work
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGTERM, _exit_without_waiting)


def _start_cancel_timeout(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    signal.signal(signal.SIGALRM, _exit_without_waiting)
    signal.alarm(CANCEL_TIMEOUT_S)


def _exit_without_waiting(*_: object) -> NoReturn:
    _discard_output()
    sys.exit(TERMINATED)


def _discard_output() -> None:
    """Discard the remaining output. When Python exits, it flushes standard output, and would report another error."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
