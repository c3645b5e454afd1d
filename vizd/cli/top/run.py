"""The running ``top``: it fills the model from the daemon, renders it, and obeys the keys that pause and scroll."""

import asyncio
import copy
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, NamedTuple

from rich.console import Console, Group

from vizd.cli.options import CommonOptions
from vizd.cli.times import DaemonClock
from vizd.cli.top.model import Model
from vizd.cli.top.node_row import STEP_MS, TIMELINE_MS
from vizd.cli.top.screen import View, draw, is_large
from vizd.cli.top.terminal import LiveTerminal
from vizd.client.api import Api, request_compactions
from vizd.client.checked_answers import NotUnderstood
from vizd.client.errors import DaemonError
from vizd.client.messages import Connected
from vizd.client.subscriber import Subscriber
from vizd.messages.storage import Storage

__all__ = ["Top"]

POLL_STATUSES_S = 0.5
"""The pause between two requests for changes of nodes and shards. It can be short, because most answers are empty."""
POLL_NODES_S = 2.0
"""The pause between two requests for the measurements of the nodes. It is longer, because the answers are larger."""
POLL_SHARDS_S = 5.0
"""The pause between two requests for the measurements of the shards, which have the largest answers."""
_COMPACTIONS_MS = 2_000
"""The span for which compactions are requested. It has to reach back into the log, which grows at least once a second.
A longer one would only add compactions that have ended."""
_UNLIMITED_HEIGHT = 10_000
"""The height for a screen that is printed. Nothing has to be left out there, because the terminal can scroll."""

_PAUSE_KEY = b"p"
# An arrow key sends one of two sequences, depending on the mode of the terminal. The letters are those of vi.
_DOWN_KEYS = (b"\x1b[B", b"\x1bOB", b"j")
_UP_KEYS = (b"\x1b[A", b"\x1bOA", b"k")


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
        self._max_scroll = 0
        """That of the screen that was drawn last."""
        self._connected = asyncio.Event()

    def render(self) -> Group:
        """Return the current screen."""
        moment = self._paused_moment or _Moment(self.model, self.clock.now_ms())
        width, height = self._size
        view = View(
            url=self._options.url,
            file=self._options.served.name if self._options.served else "",
            scroll=self._scroll,
            is_paused=self._paused_moment is not None,
            has_unicode=self._has_unicode,
            is_live=self._is_live,
        )
        screen = draw(moment.model, moment.at_ms, width, height, view)
        self._max_scroll = screen.max_scroll
        return Group(*screen.lines)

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

        Each keeps the error of its last request in the model, and asks again. It raises ``DaemonError`` only if the
        JSON of an answer has another shape.
        """
        return [
            self._repeat(api, self.read_statuses, POLL_STATUSES_S),
            self._repeat(api, self.read_nodes, POLL_NODES_S),
            self._repeat(api, self.read_compactions, POLL_NODES_S),
            self._repeat(api, self.read_shards, POLL_SHARDS_S),
        ]

    async def _repeat(self, api: Api, read: Callable[[Api], Awaitable[None]], interval_s: float) -> None:
        # The requests need the daemon's time, which the first message of the stream has.
        await self._connected.wait()
        while True:
            await self.poll(api, read)
            await asyncio.sleep(interval_s)

    async def poll(self, api: Api, read: Callable[[Api], Awaitable[None]]) -> None:
        """Call one of the methods that request data, and note in the model whether it has failed."""
        try:
            await read(api)
        except NotUnderstood:
            raise
        except DaemonError as error:
            self.model.request_errors[read.__name__] = str(error)
            return
        self.model.request_errors.pop(read.__name__, None)

    async def read_statuses(self, api: Api) -> None:
        """Request the changes of nodes and shards, and show them with the summary that has waited for them.

        ``vizd.cli.top.waiting`` explains why the two wait for each other.
        """
        # Count before the request: a summary that arrives during it can be newer than the answer, and has to wait on.
        waiting_count = self.model.waiting_count
        after = self.model.change
        try:
            cluster = await api.cluster(after=after)
        finally:
            # The summary is shown even after an error, or it would freeze. It comes before ``update_statuses``, which
            # shows only the statuses that the summary counts.
            self.model.show_waiting(waiting_count)
        # After a reconnect during the request, the model expects all statuses, but this answer has only changes.
        is_outdated = self.model.change != after
        if not is_outdated:
            self.model.update_statuses(cluster)

    async def read_coverage(self, api: Api) -> None:
        """Request the names and the lost events of the nodes."""
        coverage = await api.coverage()
        self.model.update_coverage(coverage)

    async def read_nodes(self, api: Api) -> None:
        """Request the coverage and the measurements of the nodes."""
        await self.read_coverage(api)
        now_ms = self.clock.now_ms()
        timeline = await api.timeline(from_ms=now_ms - TIMELINE_MS, to_ms=now_ms, step_ms=STEP_MS)
        if not self.model.knows_forgotten_nodes:
            # The first step of the timeline starts before the requested time.
            past = await api.cluster(from_ms=now_ms - TIMELINE_MS - STEP_MS)
            self.model.update_forgotten_nodes(past)
        self.model.update_measures(timeline, requested_ms=now_ms)

    async def read_compactions(self, api: Api) -> None:
        """Request the compactions that are running, if they are shown."""
        if self._options.is_json:
            return
        try:
            storage = await _request_newest_compactions(api, self.clock.now_ms())
        except DaemonError:
            # The last answer would stay on the screen, while the live stream has newer events.
            self.model.running_compactions = None
            raise
        self.model.update_compactions(storage)

    async def read_shards(self, api: Api) -> None:
        """Request the measurements of the shards, if they are shown."""
        if is_large(*self._size) and not self._options.is_json:
            self.model.shard_measurements = await api.shards()
        else:
            self.model.shard_measurements = None

    # The live screen.

    async def run_screen(self) -> None:
        """Show the screen in the terminal, until a key or a signal ends it."""
        terminal = LiveTerminal(self._console, self.render, on_key=self._process_key)
        await terminal.run()

    def _process_key(self, key: bytes) -> None:
        if key == _PAUSE_KEY:
            self._toggle_pause()
        elif key in _DOWN_KEYS:
            self._scroll = min(self._scroll + 1, self._max_scroll)
        elif key in _UP_KEYS:
            # More rows may fit than at the last key.
            shown_scroll = min(self._scroll, self._max_scroll)
            self._scroll = max(0, shown_scroll - 1)

    def _toggle_pause(self) -> None:
        if self._paused_moment is None:
            # A copy, because the model continues to follow the daemon.
            self._paused_moment = _Moment(copy.deepcopy(self.model), self.clock.now_ms())
        else:
            self._paused_moment = None


async def _request_newest_compactions(api: Api, now_ms: int) -> Storage:
    """Return the answer of ``/api/storage`` about the end of the log."""
    from_ms = now_ms - _COMPACTIONS_MS
    storage = await request_compactions(api, from_ms)
    log_end_ms = storage["to_ms"]
    if log_end_ms <= from_ms:
        # The answer is empty, because the log ends earlier. That of a file or of a stale daemon can do so.
        storage = await request_compactions(api, max(0, log_end_ms - _COMPACTIONS_MS))
    return storage
