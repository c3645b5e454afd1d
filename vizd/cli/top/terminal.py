"""The terminal of a live ``top``: it redraws the whole screen, reads single keys, and handles signals.

For this, it changes the settings of the terminal. It restores them whenever the shell gets the terminal back: at the
end, and while the process is stopped by Ctrl-Z. It knows nothing about the content of the screen.
"""

import asyncio
import contextlib
import os
import re
import signal
import sys
import termios
import tty
from collections.abc import Callable, Iterator

from rich.console import Console, RenderableType
from rich.live import Live

__all__ = ["LiveTerminal"]

REFRESH_S = 0.25
"""The screen is drawn at this interval, and after each key."""
_JOB_CONTROL = (signal.SIGTSTP, signal.SIGCONT)
"""At these signals, ``top`` restores the terminal and then sets it up again. For SIGTSTP (Ctrl-Z), the process stops in
between. SIGCONT is handled because of SIGSTOP: that signal stops the process without notice, and the shell may change
the terminal's settings before it continues."""

_KEY = re.compile(rb"\x1b[\[O].|.", re.DOTALL)
"""An escape sequence such as that of an arrow key, or one byte."""
_QUIT_KEYS = (b"q", b"Q", b"\x03")  # The last one is Ctrl-C.
_READ_BYTES = 64
"""The most bytes that are read from the keyboard at once. Any further ones remain for the next read."""


class LiveTerminal:
    """Shows a screen that changes, until the user quits."""

    def __init__(self, console: Console, render: Callable[[], RenderableType], on_key: Callable[[bytes], None]) -> None:
        """
        :param render: returns the current screen.
        :param on_key: is called with the bytes of each key, except those that quit.
        """
        self._console = console
        self._render = render
        self._on_key = on_key
        self._released_by: signal.Signals | None = None
        """The signal of ``_JOB_CONTROL`` for which the terminal is being restored."""
        self._needs_redraw = asyncio.Event()
        self._ended = asyncio.Event()

    async def run(self) -> None:
        """Draw the screen until one of ``_QUIT_KEYS``, SIGINT or SIGTERM."""
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._ended.set)
        loop.add_signal_handler(signal.SIGWINCH, self._needs_redraw.set)
        while not self._ended.is_set():
            self._released_by = None
            for number in _JOB_CONTROL:
                loop.add_signal_handler(number, self._release_terminal, number)
            await self._draw_until_released()
            for number in _JOB_CONTROL:
                loop.remove_signal_handler(number)
            if self._released_by == signal.SIGTSTP:
                # Without its handler, the signal stops this process here, until SIGCONT.
                signal.raise_signal(signal.SIGTSTP)

    def _release_terminal(self, number: signal.Signals) -> None:
        """Handle a signal of ``_JOB_CONTROL``: make ``_draw_until_released`` restore the terminal and return."""
        if self._released_by is None:
            self._released_by = number
        self._needs_redraw.set()

    async def _draw_until_released(self) -> None:
        """Set up the terminal and draw, until ``top`` ends or ``_release_terminal`` is called. Then restore it."""
        loop = asyncio.get_running_loop()
        with _single_keys() as keyboard_fd, Live(console=self._console, screen=True, auto_refresh=False) as live:
            if keyboard_fd is not None:
                loop.add_reader(keyboard_fd, self._read_keys, keyboard_fd)
            try:
                while not self._ended.is_set() and self._released_by is None:
                    live.update(self._render(), refresh=True)
                    self._needs_redraw.clear()
                    with contextlib.suppress(TimeoutError):
                        await asyncio.wait_for(self._needs_redraw.wait(), REFRESH_S)
            finally:
                if keyboard_fd is not None:
                    loop.remove_reader(keyboard_fd)

    def _read_keys(self, keyboard_fd: int) -> None:
        for key in _KEY.findall(os.read(keyboard_fd, _READ_BYTES)):
            if key in _QUIT_KEYS:
                self._ended.set()
            else:
                self._on_key(key)
            self._needs_redraw.set()


@contextlib.contextmanager
def _single_keys() -> Iterator[int | None]:
    """Make the terminal pass on each key at once and without echo, and restore it at the end.

    Yield the file descriptor of the keyboard; ``None`` if standard input is no terminal.
    """
    if not sys.stdin.isatty():
        yield None
        return
    keyboard_fd = sys.stdin.fileno()
    settings = termios.tcgetattr(keyboard_fd)
    try:
        tty.setcbreak(keyboard_fd)
        yield keyboard_fd
    finally:
        termios.tcsetattr(keyboard_fd, termios.TCSADRAIN, settings)
