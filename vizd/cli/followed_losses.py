"""Warns in ``tail`` and ``history --follow`` when a node loses events. The live stream has no message for that."""

import asyncio
from collections.abc import Callable, Iterator
from typing import NoReturn

from vizd.cli.followed_names import FollowedNames
from vizd.cli.output import Output
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.events.selection import IdSelection
from vizd.messages.timeline import Coverage
from vizd.messages.websocket import Loss

__all__ = ["warn_about_losses"]

INTERVAL_S = 5.0
"""The time between two requests. So a node that keeps losing events causes only a few lines a minute."""
_SETTLE_MS = 2_000
"""After this time, the daemon has stored the longest window."""
_SECOND_MS = 1_000


async def warn_about_losses(
    output: Output, api: Api, selected: FollowedNames, from_ms: int, on_refusal: Callable[[DaemonError], None]
) -> NoReturn:
    """Report each loss of the selected nodes since a time once, until cancelled. ``output.clock`` must be set.

    :param on_refusal: is called after each request that a proxy, or the daemon, has refused.
    """
    # A loss has the time at which its window starts, which can be a second earlier.
    from_ms -= _SECOND_MS
    # The daemon counts losses in whole seconds, so ranges with such ends have none in common.
    from_ms -= from_ms % _SECOND_MS
    while True:
        await asyncio.sleep(INTERVAL_S)
        to_ms = output.clock.now_ms() - _SETTLE_MS
        to_ms -= to_ms % _SECOND_MS
        if to_ms <= from_ms:
            continue
        try:
            coverage = await api.coverage(from_ms=from_ms, to_ms=to_ms)
        except DaemonError as error:
            # The stream reports a lost connection, and the next request includes this time.
            if error.is_refusal:
                on_refusal(error)
            continue
        # A stale daemon may still store windows of this time.
        if "stale" not in coverage:
            nodes = IdSelection.parse(selected.subscription.nodes)
            output.warn_if_events_are_missing({"lost": list(_losses(coverage, nodes))})
            from_ms = to_ms


def _losses(coverage: Coverage, nodes: IdSelection) -> Iterator[Loss]:
    """Yield the items that a history would have in ``lost``. A loss of unknown size is a gap of the stream."""
    for node in coverage["nodes"]:
        spans = [span for span in node["lost"] if span["events"]]
        if spans and nodes.passes([node["node"]]):
            events = sum(span["events"] or 0 for span in spans)
            yield {"node": node["node"], "events": events, "from_ms": spans[0]["from_ms"], "to_ms": spans[-1]["to_ms"]}
