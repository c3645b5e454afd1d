"""The running ``top``: it fills the model from the daemon, draws it in the terminal, and processes keys and signals."""

import asyncio
import contextlib
import copy
import os
import re
import signal
import sys
import termios
import tty
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from http import HTTPStatus
from typing import Any, NamedTuple

from rich.console import Console, Group
from rich.live import Live

from vizd.cli.options import CommonOptions
from vizd.cli.times import DaemonClock
from vizd.cli.top.model import STEP_MS, TIMELINE_MS, Model
from vizd.cli.top.screen import draw, is_large
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Connected
from vizd.client.subscriber import Subscriber

__all__ = ["Top"]

REFRESH_S = 0.25
"""The screen is drawn at this interval, and after each key."""
POLL_STATUSES_S = 0.5
"""The pause between two requests for changes of nodes and shards. It can be short, because most answers are empty."""
POLL_NODES_S = 2.0
"""The pause between two requests for the measurements of the nodes. It is longer, because the answers are larger."""
POLL_SHARDS_S = 5.0
"""The pause between two requests for the measurements of the shards, which have the largest answers."""
_UNLIMITED_HEIGHT = 10_000
"""The height for a screen that is printed. Nothing has to be left out there, because the terminal can scroll."""
_JOB_CONTROL = (signal.SIGTSTP, signal.SIGCONT)
"""At these signals, ``top`` restores the terminal and then sets it up again. For SIGTSTP (Ctrl-Z), the process stops in
between. SIGCONT is handled because of SIGSTOP: that signal stops the process without notice, and the shell may change
the terminal's settings before it continues."""

_KEY = re.compile(rb"\x1b[\[O].|.", re.DOTALL)
"""An escape sequence such as that of an arrow key, or one byte."""
_QUIT_KEYS = (b"q", b"Q", b"\x03")  # The last one is Ctrl-C.
_PAUSE_KEY = b"p"
# An arrow key sends one of two sequences, depending on the mode of the terminal. The letters are those of vi.
_DOWN_KEYS = (b"\x1b[B", b"\x1bOB", b"j")
_UP_KEYS = (b"\x1b[A", b"\x1bOA", b"k")
_READ_BYTES = 64
"""The most bytes that are read from the keyboard at once. Any further ones remain for the next read."""


class _Moment(NamedTuple):
    """A model, and the time for which it is drawn."""

    model: Model
    at_ms: int


class Top:
    """A running ``top``. ``read_stream`` and the ``polling_loops`` keep its model current, and ``run_screen`` shows it.

    :ivar model: what is known about the cluster.
    :ivar clock: the daemon's clock.
    """

    def __init__(self, options: CommonOptions, console: Console, *, is_live: bool) -> None:
        """:param is_live: whether the screen fills the terminal and is redrawn. Otherwise it is printed."""
        self.model = Model()
        self.clock = DaemonClock()
        self._options = options
        self._console = console
        self._is_live = is_live
        self._has_unicode = (console.encoding or "").lower().startswith("utf")
        self._paused_moment: _Moment | None = None
        """What is shown while the screen is paused; ``None`` while it is not."""
        self._scroll = 0
        """The number of nodes that the table skips."""
        self._released_by: signal.Signals | None = None
        """The signal of ``_JOB_CONTROL`` for which the terminal is being restored."""
        self._connected = asyncio.Event()
        self._needs_redraw = asyncio.Event()
        self._ended = asyncio.Event()

    def render(self) -> Group:
        """Return the current screen."""
        moment = self._paused_moment or _Moment(self.model, self.clock.now_ms())
        width, height = self._size
        lines = draw(
            moment.model,
            moment.at_ms,
            width,
            height,
            url=self._options.url,
            scroll=self._scroll,
            is_paused=self._paused_moment is not None,
            has_unicode=self._has_unicode,
            is_live=self._is_live,
        )
        return Group(*lines)

    @property
    def _size(self) -> tuple[int, int]:
        width, height = self._console.size
        if not self._is_live:
            height = _UNLIMITED_HEIGHT
        return width, height

    # The daemon.

    async def read_stream(self, stream: Subscriber) -> None:
        """Process the messages of the live stream until it is closed.

        :raises DaemonError: the stream has failed, and reconnecting would not help.
        """
        async for message in stream:
            if isinstance(message, Connected):
                self.clock.set_from(message)
                self._connected.set()
            self.model.process_message(message, self.clock.now_ms())

    def polling_loops(self, api: Api) -> list[Coroutine[Any, Any, None]]:
        """Return the endless coroutines that request what the live stream does not have. The caller runs them.

        Each raises ``DaemonError`` if it can't understand an answer.
        """
        return [
            self._repeat(api, self.read_statuses, POLL_STATUSES_S),
            self._repeat(api, self.read_nodes, POLL_NODES_S),
            self._repeat(api, self.read_shards, POLL_SHARDS_S),
        ]

    async def _repeat(self, api: Api, read: Callable[[Api], Awaitable[None]], interval_s: float) -> None:
        # The requests need the daemon's time, which the first message of the stream has.
        await self._connected.wait()
        while True:
            try:
                await read(api)
            except DaemonError:
                # A failed request is simply repeated. If the daemon is gone, the live stream shows that on the screen.
                pass
            except (LookupError, TypeError) as error:
                # The JSON has another shape. Asking again would not help.
                raise DaemonError(f"{self._options.url}: an answer is not understood ({error!r})") from error
            await asyncio.sleep(interval_s)

    async def read_statuses(self, api: Api) -> None:
        """Request the changes of nodes and shards, and show them with the summary that has waited for them.

        ``vizd.cli.top.model`` explains why the two wait for each other.
        """
        # Count before the request: a summary that arrives during it can be newer than the answer, and has to wait on.
        waiting_count = self.model.waiting_count
        try:
            cluster = await api.cluster(after=self.model.change)
        except DaemonError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            # An older daemon has no such endpoint.
            self.model.has_statuses = False
            return
        finally:
            # The summary is shown even after an error, or it would freeze. It comes before ``update_statuses``, which
            # shows only the statuses that the summary counts.
            self.model.show_waiting(waiting_count)
        self.model.update_statuses(cluster)
        self.model.has_statuses = True

    async def read_nodes(self, api: Api) -> None:
        """Request the names, lost events and measurements of the nodes."""
        self.model.update_coverage(await api.coverage())
        now_ms = self.clock.now_ms()
        timeline = await api.timeline(from_ms=now_ms - TIMELINE_MS, to_ms=now_ms, step_ms=STEP_MS)
        self.model.update_measures(timeline)

    async def read_shards(self, api: Api) -> None:
        """Request the measurements of the shards, if they are shown."""
        if is_large(*self._size) and not self._options.is_json:
            self.model.shard_measurements = await api.shards()
        else:
            self.model.shard_measurements = None

    # The keyboard.

    def _read_keys(self, keyboard_fd: int) -> None:
        for key in _KEY.findall(os.read(keyboard_fd, _READ_BYTES)):
            self._process_key(key)

    def _process_key(self, key: bytes) -> None:
        if key in _QUIT_KEYS:
            self._ended.set()
        elif key == _PAUSE_KEY:
            self._toggle_pause()
        elif key in _DOWN_KEYS:
            last_node = max(0, len(self.model.members) - 1)
            self._scroll = min(self._scroll + 1, last_node)
        elif key in _UP_KEYS:
            self._scroll = max(0, self._scroll - 1)
        self._needs_redraw.set()

    def _toggle_pause(self) -> None:
        if self._paused_moment is None:
            # A copy, because the model continues to follow the daemon.
            self._paused_moment = _Moment(copy.deepcopy(self.model), self.clock.now_ms())
        else:
            self._paused_moment = None

    # The terminal.

    async def run_screen(self) -> None:
        """Draw the screen until a key or a signal ends it.

        While the process is stopped, for example by Ctrl-Z, the terminal is as it was before.
        """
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
                    live.update(self.render(), refresh=True)
                    self._needs_redraw.clear()
                    with contextlib.suppress(TimeoutError):
                        await asyncio.wait_for(self._needs_redraw.wait(), REFRESH_S)
            finally:
                if keyboard_fd is not None:
                    loop.remove_reader(keyboard_fd)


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
