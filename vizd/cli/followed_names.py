"""Keeps the names in ``--nodes`` up to date while ``tail`` or ``history --follow`` runs.

The daemon filters by numbers, and a node that replaces another one under the same name has a new number.
"""

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from vizd.cli.filters import select_nodes
from vizd.cli.followed_history import position_at
from vizd.cli.lookup import read_node_names
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Event
from vizd.client.subscription import Subscription
from vizd.events.selection import ID_EXCLUSION, IdSelection

__all__ = ["CatchUp", "FollowedNames"]

INTERVAL_S = 2.0
"""The shortest time between two requests for the names."""


class CatchUp(NamedTuple):
    """How a stream continues after nodes were added to its filter.

    :ivar events: those of the added nodes in the windows that are printed already.
    :ivar position: the position after these windows.
    """

    events: list[Event]
    position: str


class FollowedNames:
    """Adds nodes to a subscription. It removes none, because a name selects each node that had it.

    :ivar subscription: with the nodes that are selected now.
    """

    def __init__(self, api: Api, words: Sequence[str], subscription: Subscription) -> None:
        """:param words: the items of ``--nodes``."""
        self.subscription = subscription
        self._api = api
        self._words = [word for word in words if not word.removeprefix(ID_EXCLUSION).isdigit()]
        self._names: dict[int, str] = {}
        self._checked_at_s = time.monotonic()
        self._complete_until_ms = 0
        """No other node had one of the names in the windows before this time."""

    def start_at(self, from_ms: int) -> None:
        """Note a time at or before the start of the stream's first window with events."""
        self._complete_until_ms = from_ms

    async def renew(self, reached_ms: int) -> CatchUp | None:
        """Add the nodes that have got one of the names, if a check is due. Return ``None`` if there are none.

        :param reached_ms: the time up to which the stream has been printed.
        """
        if not self._words or time.monotonic() - self._checked_at_s < INTERVAL_S:
            return None
        try:
            names = await read_node_names(self._api)
            catch_up = None if names == self._names else await self._add_nodes(names, reached_ms)
        except DaemonError:
            # The stream reports a lost connection, and the next check includes this time.
            return None
        finally:
            self._checked_at_s = time.monotonic()
        self._names = names
        self._complete_until_ms = reached_ms
        return catch_up

    async def _add_nodes(self, names: dict[int, str], reached_ms: int) -> CatchUp | None:
        selected = await select_nodes(self._api, self._words, names)
        added = [node for node in dict.fromkeys(selected) if node not in self.subscription.nodes]
        if not added:
            return None
        events = await self._read_missed(added, reached_ms)
        position = await position_at(self._api, reached_ms)
        # Only now, so that the next check repeats all of this if a request has failed.
        self.subscription = replace(self.subscription, nodes=[*self.subscription.nodes, *added])
        return CatchUp(events, position)

    async def _read_missed(self, added: list[int | str], to_ms: int) -> list[Event]:
        """Return the events since the last check that pass the filter only with these further items."""
        if not IdSelection.parse(added).included or self._complete_until_ms >= to_ms:
            return []
        # An election is about two nodes. It has been printed if either one was selected.
        before = IdSelection.parse(self.subscription.nodes)
        exclusions = [f"{ID_EXCLUSION}{node}" for node in before.included | before.excluded]
        history = self._api.history(
            from_ms=self._complete_until_ms,
            to_ms=to_ms,
            nodes=[*added, *exclusions],
            types=self.subscription.types,
            shards=self.subscription.shards,
        )
        return [event async for item in history if "events" in item for event in item["events"]]
