"""The command ``top``: it receives the live stream, draws the screen, and processes keys."""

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
from typing import Any

import click
from rich.console import Console, Group
from rich.live import Live

from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output, run_to_end
from vizd.cli.times import DaemonClock
from vizd.cli.top.model import STEP_MS, TIMELINE_MS, Model
from vizd.cli.top.screen import draw, is_large
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Connected
from vizd.client.subscriber import Subscriber
from vizd.client.subscription import Subscription

__all__ = ["top"]

REFRESH_S = 0.25
PLAIN_REFRESH_S = 5.0
"""For a terminal that cannot move its cursor."""
NODES_S = 2.0
SHARDS_S = 5.0
CLUSTER_S = 0.5
"""The interval of requests for changes of nodes and leaders. Most answers are empty."""
FIRST_DATA_S = 1.5
"""The time to collect data, if only one screen is printed."""
MAX_KBPS = 2_000
"""Limits the cost of many events. Transitions are sent even if they exceed it."""
_JOB_CONTROL = (signal.SIGTSTP, signal.SIGCONT)
"""The terminal is restored before the process stops. After a stop without SIGTSTP, its settings may have changed, and
it is restored and taken again."""
_KEY = re.compile(rb"\x1b[\[O].|.", re.DOTALL)
_MEMBERSHIPS = ("alive", "suspect", "dead", "left")
_DOWN, _UP = (b"\x1b[B", b"\x1bOB", b"j"), (b"\x1b[A", b"\x1bOA", b"k")


class Top:
    """A running ``top``."""

    def __init__(self, options: CommonOptions, console: Console, is_live: bool) -> None:
        self._options = options
        self._console = console
        self._is_live = is_live
        self._has_unicode = (console.encoding or "").lower().startswith("utf")
        self.model = Model()
        self.clock = DaemonClock()
        self._connected = asyncio.Event()
        self._paused_model: tuple[Model, int] | None = None
        self._scroll = 0
        self._released_by: signal.Signals | None = None
        self._changed = asyncio.Event()
        self._ended = asyncio.Event()

    def render(self) -> Group:
        """Return the current screen."""
        model, at_ms = self._paused_model or (self.model, self.clock.now_ms())
        return Group(
            *draw(
                model, at_ms, *self._size, url=self._options.url,
                scroll=self._scroll, is_paused=self._paused_model is not None, has_unicode=self._has_unicode,
                with_keys=self._is_live,
            )
        )  # fmt: skip

    async def read_stream(self, stream: Subscriber) -> None:
        """Process the messages of the live stream until it is closed."""
        async for message in stream:
            if isinstance(message, Connected):
                self.clock.follow(message)
                self._connected.set()
            self.model.process_message(message, self.clock.now_ms())

    async def poll_api(self, api: Api) -> None:
        """Request the data that the live stream does not have, until the task is cancelled."""
        await asyncio.gather(
            self._repeat(api, self.read_statuses, CLUSTER_S),
            self._repeat(api, self.read_nodes, NODES_S),
            self._repeat(api, self.read_shards, SHARDS_S),
        )

    async def _repeat(self, api: Api, read: Callable[[Api], Awaitable[None]], interval_s: float) -> None:
        await self._connected.wait()  # The clock is known from then on.
        while True:
            with contextlib.suppress(DaemonError):  # The live stream reports a lost connection.
                await read(api)
            await asyncio.sleep(interval_s)

    async def read_statuses(self, api: Api) -> None:
        """Request the changes of nodes and shards, and show them with the summary that has waited for them."""
        waiting = self.model.waiting_count
        try:
            cluster = await api.cluster(after=self.model.change)
        except DaemonError as why:
            if why.status != HTTPStatus.NOT_FOUND:
                raise
            self.model.has_statuses = False
            return
        finally:
            self.model.show_waiting(waiting)
        self.model.update_statuses(cluster)
        self.model.has_statuses = True

    async def read_nodes(self, api: Api) -> None:
        """Request the names, lost events and measurements of the nodes."""
        self.model.update_coverage(await api.coverage())
        now_ms = self.clock.now_ms()
        self.model.update_measures(await api.timeline(from_ms=now_ms - TIMELINE_MS, to_ms=now_ms, step_ms=STEP_MS))

    async def read_shards(self, api: Api) -> None:
        """Request the measurements of the shards, if they are shown."""
        is_shown = is_large(*self._size) and not self._options.is_json
        self.model.measured = await api.shards() if is_shown else None

    @property
    def _size(self) -> tuple[int, int]:
        width, height = self._console.size
        return width, height if self._is_live else 10_000

    def process_input(self, typed: bytes) -> None:
        """Process input of the keyboard."""
        for key in _KEY.findall(typed):
            self.process_key(key)

    def process_key(self, key: bytes) -> None:
        """Process one key."""
        if key in (b"q", b"Q", b"\x03"):
            self._ended.set()
        elif key == b"p":
            self._paused_model = None if self._paused_model else (copy.deepcopy(self.model), self.clock.now_ms())
        elif key in _DOWN:
            self._scroll = min(self._scroll + 1, max(0, len(self.model.members) - 1))
        elif key in _UP:
            self._scroll = max(0, self._scroll - 1)
        self._changed.set()

    async def run_screen(self) -> None:
        """Draw the screen until a key or a signal ends it. While the process is stopped, for example by Ctrl-Z, the
        terminal is as it was before.
        """
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._ended.set)
        loop.add_signal_handler(signal.SIGWINCH, self._changed.set)
        while not self._ended.is_set():
            self._released_by = None
            for number in _JOB_CONTROL:
                loop.add_signal_handler(number, self._release_terminal, number)
            await self._draw_until_released()
            for number in _JOB_CONTROL:
                loop.remove_signal_handler(number)
            if self._released_by == signal.SIGTSTP:
                signal.raise_signal(signal.SIGTSTP)  # Stops this process here, until SIGCONT.

    def _release_terminal(self, number: signal.Signals) -> None:
        """Restore the terminal, because of a signal of ``_JOB_CONTROL``."""
        if self._released_by is None:
            self._released_by = number
        self._changed.set()

    async def _draw_until_released(self) -> None:
        """Take the terminal and draw the screen, until the end or ``_release_terminal``."""
        loop = asyncio.get_running_loop()
        with _read_single_keys() as keyboard, Live(console=self._console, screen=True, auto_refresh=False) as live:
            if keyboard is not None:
                loop.add_reader(keyboard, lambda: self.process_input(os.read(keyboard, 64)))
            try:
                while not self._ended.is_set() and self._released_by is None:
                    live.update(self.render(), refresh=True)
                    self._changed.clear()
                    with contextlib.suppress(TimeoutError):
                        await asyncio.wait_for(self._changed.wait(), REFRESH_S)
            finally:
                if keyboard is not None:
                    loop.remove_reader(keyboard)


@contextlib.contextmanager
def _read_single_keys() -> Iterator[int | None]:
    """Read single keys without echo, and restore the terminal at the end. Yield the file descriptor of the keyboard."""
    if not sys.stdin.isatty():
        yield None
        return
    keyboard = sys.stdin.fileno()
    before = termios.tcgetattr(keyboard)
    try:
        tty.setcbreak(keyboard)
        yield keyboard
    finally:
        termios.tcsetattr(keyboard, termios.TCSADRAIN, before)


@click.command()
@click.option("--once", is_flag=True, help="print one screen and exit; the default if the output is not a terminal")
@with_common_options
def top(options: CommonOptions, once: bool) -> None:
    """Show the summary, the open incident, nodes, shards and event rates on one screen."""
    context = click.get_current_context()
    console = Console(no_color=context.color is False or None, highlight=False)
    is_live = console.is_terminal and not console.is_dumb_terminal and not once and not options.is_json

    async def work() -> None:
        screen = Top(options, console, is_live)
        subscription = Subscription(findings=True, incidents=True, max_kbps=MAX_KBPS)
        async with options.api() as api:
            screen.model.update_coverage(await api.coverage())
            async with options.subscriber(subscription) as stream:
                tasks = [asyncio.create_task(screen.read_stream(stream)), asyncio.create_task(screen.poll_api(api))]
                try:
                    await _wait_until_closed(_print_screens(screen, options, console, once, is_live), tasks[0])
                finally:
                    for task in tasks:
                        task.cancel()
                    await asyncio.gather(*tasks, return_exceptions=True)

    run_to_end(work(), is_endless=True)


async def _wait_until_closed(showing: Coroutine[Any, Any, None], listening: "asyncio.Task[None]") -> None:
    """Wait until the screen is closed. If the live stream fails before, raise its error."""
    shown = asyncio.create_task(showing)
    await asyncio.wait([shown, listening], return_when=asyncio.FIRST_COMPLETED)
    if not shown.done():
        shown.cancel()
        await asyncio.gather(shown, return_exceptions=True)
        listening.result()
    shown.result()


async def _print_screens(screen: Top, options: CommonOptions, console: Console, once: bool, is_live: bool) -> None:
    if is_live:
        await screen.run_screen()
        return
    output = Output(options.is_json)
    await asyncio.sleep(FIRST_DATA_S)
    while True:
        if options.is_json:
            output.print_json(_to_json_map(screen.model, screen.clock.now_ms()))
        else:
            console.print(screen.render())
        if once or not (options.is_json or console.is_terminal):
            return
        await asyncio.sleep(1.0 if options.is_json else PLAIN_REFRESH_S)


def _to_json_map(model: Model, now_ms: int) -> dict[str, object]:
    severity, sentence = model.verdict
    led, labels = model.led_shards(), model.labels
    return {
        "at_ms": now_ms,
        "severity": severity,
        "verdict": sentence,
        "nodes": [
            {
                "node": node.number,
                "name": node.name,
                "membership": node.state if node.state in _MEMBERSHIPS else "",
                "state": node.state,
                "verdict": node.verdict or None,
                "label": labels[node.number],
                "connected": node.is_connected,
                "leads": led[node.number],
                "fsync_ms": node.fsync_ms if node.sends_data else None,
                "fsync_p99_ms": node.measure("fsync_p99"),
                "pressure": node.measure("pressure"),
                "requests_per_s": node.measure("requests"),
                "lost": node.lost,
            }
            for node in model.members
        ],
        "leaderless": model.leaderless,
        "leader_unknown": model.unknown_leaders,
        "without_writes": model.with_writes("no"),
        "writes_unknown": model.with_writes("unknown"),
        "at_risk": model.at_risk,
        "findings": [each.id for each in model.open_findings],
        "events_per_s": {name: counts[-1] for name, counts in model.rates(now_ms).items()},
    }
