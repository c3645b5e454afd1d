"""The command ``tail``, which prints the events of the live stream, one per line.

``history --follow`` uses the same ``print_stream``, and gives it a start in the past.
"""

import asyncio
import math
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

import click

from vizd.cli.filters import FilterOptions, resolve_filter, with_filter_options
from vizd.cli.followed_history import Restart, position_at, wait_for_restart
from vizd.cli.followed_losses import warn_about_losses
from vizd.cli.followed_names import CatchUp, FollowedNames
from vizd.cli.last_events import LAST_TYPE, LastEvents
from vizd.cli.lookup import load_node_names, read_state_without_events, read_totals, resolve_time
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.times import Time
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Batch, Connected, Disconnected, Error, Event, Gap, LogStall, PositionAt
from vizd.client.subscriber import Subscriber
from vizd.client.subscription import Subscription
from vizd.messages import history

__all__ = ["print_stream", "tail"]

NAMES_INTERVAL_S = 5.0
"""Node names that are older are requested again before an event is printed, because a node can be renamed. An unknown
node causes a request at once, but at most one in this time. Until then, it is shown by its number."""
_STALL_TEXT = "the daemon cannot store events now; new events are shown when they are stored"
_SKIPPING_REASONS = ("restart", "slow")
"""After a gap with one of these reasons, the stream skips windows that the log may have."""


@click.command()
@click.option("--last", type=LAST_TYPE, metavar="N", help="first show the newest N past events")
@with_filter_options
@with_common_options
def tail(options: CommonOptions, last: int | None, filter_options: FilterOptions) -> None:
    """Show new events, until Ctrl-C."""
    run_to_end(print_stream(options, Subscription(state="none"), filter_options, last=last), is_endless=True)


async def print_stream(
    options: CommonOptions,
    subscription: Subscription,
    filter_options: FilterOptions,
    start: Time | None = None,
    last: int | None = None,
    *,
    fills_restarts: bool = False,
) -> None:
    """Print the events of the live stream until the task is cancelled.

    :param start: the time of the first events to print.
    :param last: print only this many past events, the newest ones. Without it and ``start``, none is printed.
    :param fills_restarts: after a ``restart`` gap, continue after the last printed window, and not with new events.
    :raises DaemonError: the daemon can't be reached at first, refuses the stream, or sends an error.
    """
    output = Output(options.is_json)
    async with options.api() as api:
        printer = _StreamPrinter(output, api, fills_restarts=fills_restarts)
        try:
            await printer.load_names()
        except DaemonError as error:
            if not error.is_refusal:
                raise
            # A proxy may pass on only the stream. If that is refused too, its error is the only one to show.
            printer.coverage_refusal = error
        else:
            if start is None and not output.node_names:
                output.print_next_steps(api.address.url)
        filter_lists = await resolve_filter(output, api, filter_options)
        last_events = LastEvents(api, filter_lists)
        from_ms = await resolve_time(api, start)
        position = None
        if last is not None:
            # The position comes first, so that no event is lost between the history and the stream.
            stats = await api.stats()
            printer.reached_ms = stats["newest_event_ms"] or 0
            state = await read_state_without_events(api)
            position = state["position"]
            await last_events.print_newest(output, last, from_ms)
            sys.stdout.flush()
        elif from_ms is not None:
            totals = await read_totals(api, from_ms, to_ms=None, nodes=filter_lists["nodes"])
            output.warn_if_events_are_missing(totals)
            if from_ms:
                output.warn_if_start_is_missing(totals, from_ms)
            position = await position_at(api, from_ms)
            printer.reached_ms = from_ms
        subscription = replace(subscription, **filter_lists)
        if position is not None:
            # 0 means no limit on the lag. With a limit, the daemon would skip the past events as too old.
            subscription = replace(subscription, position=position, max_lag_ms=0)
        await printer.print_stream(options, FollowedNames(api, filter_options.nodes, subscription), last_events)


class _StreamPrinter:
    """Prints the messages of the live stream, and looks up the names of the nodes that appear in them.

    :ivar reached_ms: the end of the last printed window; before the first, that of the last window with events before
        the stream. The daemon's clock can't stand for it: the open window has started earlier, and is still to come.
    :ivar coverage_refusal: why the first request for the names has failed; ``None``: it has not.
    """

    def __init__(self, output: Output, api: Api, *, fills_restarts: bool) -> None:
        self.reached_ms = 0
        self.coverage_refusal: DaemonError | None = None
        self._has_warned_of_refusal = False
        self._output = output
        self._api = api
        self._fills_restarts = fills_restarts
        self._names_loaded_at_s = -math.inf
        """When the last request for the names has ended, by ``time.monotonic``."""
        self._new_node_at_s = -math.inf
        """When an unknown node has last caused such a request."""
        self._loss_warnings: asyncio.Task[None] | None = None

    async def load_names(self) -> None:
        """Request the names of all nodes, unless the output is JSON, which has only numbers."""
        if self._output.is_json:
            return
        try:
            await load_node_names(self._output, self._api)
        finally:
            # Counted from the end, so that slow requests leave time for the events.
            self._names_loaded_at_s = time.monotonic()

    async def print_stream(self, options: CommonOptions, selected: FollowedNames, last_events: LastEvents) -> None:
        """Print the stream until the task is cancelled."""
        # A position shows that the daemon has answered, and with it a later connection misses nothing.
        has_position = selected.subscription.position is not None
        subscriber = options.subscriber(selected.subscription, wait=has_position)
        try:
            while True:
                if catch_up := await self._print_messages(subscriber, selected, last_events):
                    await self._print_events(catch_up.events)
                    position = catch_up.position
                else:
                    restart = await wait_for_restart(options, self.reached_ms, on_retry=self._output.print_disconnected)
                    self._print_restart_gap(restart)
                    position = restart.position
                # With a limit on the lag, the daemon would skip the events since that position as too old.
                subscription = replace(selected.subscription, position=position, max_lag_ms=0)
                subscriber = options.subscriber(subscription, wait=True)
        finally:
            if self._loss_warnings is not None:
                self._loss_warnings.cancel()

    async def _print_messages(
        self, subscriber: Subscriber, selected: FollowedNames, last_events: LastEvents
    ) -> CatchUp | None:
        """Connect, and print the stream until a name selects a further node.

        With ``fills_restarts``, return ``None`` at a ``restart`` gap, without printing it.
        """
        async with subscriber as stream:
            async for message in stream:
                match message:
                    case Connected():
                        self._note_connection(message, selected)
                    case Batch():
                        await self._print_batch(message, last_events)
                    case Gap(reason="restart") if self._fills_restarts:
                        return None
                    case Gap():
                        self._print_gap(message)
                    case LogStall(open=True):
                        self._output.print_message(_STALL_TEXT)
                    case Disconnected():
                        self._output.print_disconnected(message)
                    case Error():
                        raise DaemonError(f"{self._api.address.url}: {message.message}")
                # While no event passes the filter, a position arrives every few seconds.
                has_advanced = isinstance(message, Batch | PositionAt)
                if has_advanced and (catch_up := await selected.renew(self.reached_ms)):
                    return catch_up
        return None

    def _note_connection(self, connected: Connected, selected: FollowedNames) -> None:
        """Set the clock. At the first connection, start to follow the names and the losses."""
        clock = self._output.clock
        clock.set_from(connected)
        if self._loss_warnings is not None:
            return
        if selected.subscription.position is None:
            self.reached_ms = connected.newest_timestamp_ms or 0
        selected.start_at(self.reached_ms)
        if self.coverage_refusal is not None:
            self._warn_of_refusal(self.coverage_refusal)
        warning = warn_about_losses(self._output, self._api, selected, clock.now_ms(), self._warn_of_refusal)
        self._loss_warnings = asyncio.create_task(warning)

    def _warn_of_refusal(self, error: DaemonError) -> None:
        """Say once what the command lacks without ``/api/coverage``."""
        if not self._has_warned_of_refusal:
            self._has_warned_of_refusal = True
            self._output.print_warning(f"cannot report lost events, or look up the names of nodes: {error}")

    def _print_restart_gap(self, restart: Restart) -> None:
        """Print the gap between two logs, whose numbers of windows and events are not known."""
        gap = history.Gap(
            from_ms=restart.gap_from_ms, to_ms=restart.gap_to_ms, windows=None, events=None, reason="restart"
        )
        self._output.print_gap(gap)

    def _print_gap(self, gap: Gap) -> None:
        skips_stored_events = gap.reason in _SKIPPING_REASONS and not self._fills_restarts
        remark = "; vizctl history may have these events" if skips_stored_events else ""
        # It is printed with the fields of a gap in a history.
        fields = history.Gap(
            from_ms=gap.from_ms, to_ms=gap.to_ms, windows=gap.windows, events=gap.events, reason=gap.reason
        )
        self._output.print_gap(fields, remark)

    async def _print_batch(self, batch: Batch, last_events: LastEvents) -> None:
        await self._print_events(await last_events.new_events_of(batch))
        self.reached_ms = batch.data.window_end

    async def _print_events(self, events: Sequence[Event]) -> None:
        if events:
            await self._renew_names(events)
        self._output.print_events(events)
        sys.stdout.flush()

    async def _renew_names(self, events: Sequence[Event]) -> None:
        """Request the names if they are old, or lack the node of one of these events."""
        now_s = time.monotonic()
        has_new_node = any(event["node"] not in self._output.node_names for event in events)
        if has_new_node and now_s - self._new_node_at_s > NAMES_INTERVAL_S:
            self._new_node_at_s = now_s
        elif now_s - self._names_loaded_at_s <= NAMES_INTERVAL_S:
            return
        # If this request fails, the known names stay in use. A lost connection is reported by the stream.
        with suppress(DaemonError):
            await self.load_names()
