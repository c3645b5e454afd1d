"""The command ``top``. It shows the screen of ``vizd.cli.top`` live, or prints it, or prints its data as JSON."""

import asyncio
from collections.abc import Coroutine
from typing import Any

import click
from rich.console import Console

from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output, is_real_terminal, new_console
from vizd.cli.running import run_to_end
from vizd.cli.top.model import Model
from vizd.cli.top.node_row import NodeRow
from vizd.cli.top.run import Top
from vizd.cli.top.verdict import verdict_of
from vizd.client.subscription import Subscription

__all__ = ["top"]

MAX_KBPS = 2_000
"""The limit on the bandwidth of the live stream, so that a busy cluster does not overload ``top``. The event rates stay
exact, because the daemon also counts the events that it leaves out."""
FIRST_DATA_S = 2.1
"""The time to collect data before the first screen or line of JSON is printed. It always contains a complete second of
the daemon's clock, which the event rates need. A live screen is drawn at once."""
PLAIN_REFRESH_S = 5.0
"""The time between two screens in a terminal that cannot redraw. It is long, because each is printed below the last."""
JSON_REFRESH_S = 1.0
"""The time between two lines of JSON. Each has the event rates of one second."""
_MEMBERSHIPS = ("alive", "suspect", "dead", "left")
"""The states of a node that come from Swim. Only these appear in the field ``membership``."""


@click.command()
@click.option(
    "--once",
    is_flag=True,
    help="print one screen and exit; the default if the output is not a terminal, except with --json",
)
@with_reading_options
def top(options: CommonOptions, once: bool) -> None:
    """Show the summary, the open incident, nodes, shards and event rates on one screen."""
    run_to_end(_run_top(options, new_console(), once=once), is_endless=True)


async def _run_top(options: CommonOptions, console: Console, *, once: bool) -> None:
    can_redraw = is_real_terminal(console) and not console.is_dumb_terminal
    is_live = can_redraw and not once and not options.is_json
    screen = Top(options, console, is_live=is_live)
    subscription = Subscription(findings=True, incidents=True, max_kbps=MAX_KBPS)
    # A line on standard error would damage the screen.
    async with options.api(reports_waiting=not is_live) as api:
        # This request also reports a wrong address or token before the screen is drawn.
        await screen.read_coverage(api)
        async with options.subscriber(subscription) as stream:
            if is_live:
                show = screen.run_screen()
            elif options.is_json:
                show = _print_json_lines(screen, once=once)
            else:
                show = _print_screens(screen, console, once=once)
            # Only ``show`` ends by itself. If one of the others fails, ``top`` ends instead of showing outdated data.
            await _run_until_one_ends(screen.read_stream(stream), *screen.polling_loops(api), show)


async def _run_until_one_ends(*coroutines: Coroutine[Any, Any, None]) -> None:
    """Run coroutines until one of them ends, and then cancel the others. If that one has failed, raise its error."""
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        ended, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        # Wait for their cleanup, so that the terminal is restored before an error is printed.
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in ended:
        task.result()


async def _print_screens(screen: Top, console: Console, *, once: bool) -> None:
    """Print one screen. A terminal that cannot redraw gets further ones, unless ``once`` is set."""
    await asyncio.sleep(FIRST_DATA_S)
    while True:
        console.print(screen.render())
        if once or not is_real_terminal(console):
            return
        await asyncio.sleep(PLAIN_REFRESH_S)


async def _print_json_lines(screen: Top, *, once: bool) -> None:
    output = Output(is_json=True)
    await asyncio.sleep(FIRST_DATA_S)
    while True:
        output.print_json(_cluster_map(screen.model, screen.clock.now_ms()))
        if once:
            return
        await asyncio.sleep(JSON_REFRESH_S)


def _cluster_map(model: Model, now_ms: int) -> dict[str, object]:
    """Return one line of ``top --json``. ``docs/reference/vizctl.md`` describes its fields."""
    verdict = verdict_of(model)
    rates = model.rates.per_second(now_ms)
    labels = model.labels
    led_counts = model.led_counts()
    return {
        "at_ms": now_ms,
        "severity": verdict.severity,
        "verdict": verdict.text,
        "nodes": [_node_map(node, labels[node.number], led_counts[node.number]) for node in model.members],
        "leaderless": model.leaderless,
        "leader_unknown": model.unknown_leaders,
        "without_writes": model.shards_by_writes("no"),
        "writes_unknown": model.shards_by_writes("unknown"),
        "at_risk": model.at_risk,
        "findings": [finding.id for finding in model.open_findings],
        "events_per_s": {name: counts[-1] for name, counts in rates.items()},
        "request_error": model.request_error,
    }


def _node_map(node: NodeRow, label: str, led_count: int) -> dict[str, object]:
    """Return one item of ``nodes``. ``led_count`` is the number of shards that the node leads."""
    membership = node.state if node.state in _MEMBERSHIPS else ""
    fsync_ms = node.fsync_ms if node.sends_data else None
    return {
        "node": node.number,
        "name": node.name,
        "membership": membership,
        "state": node.state,
        "verdict": node.verdict or None,
        "label": label,
        "connected": node.is_connected,
        "leads": led_count,
        "fsync_ms": fsync_ms,
        "fsync_p99_ms": node.measure("fsync_p99"),
        "pressure": node.measure("pressure"),
        "requests_per_s": node.measure("requests"),
        "lost": node.lost,
    }
