"""Which restart loops people know of. Times are those of the log.

The crashes of a loop are one fault, even if the node works for over a minute between them. But a loop is only a
warning, so people may not know of it. They then take the node for repaired, and need a page if it stays down.
"""

from collections.abc import Collection

import msgspec

from vizd.diagnosis.verdicts.pause import Pause

__all__ = ["KnownLoops"]

_STAYS_DOWN_MS = 15_000
"""A quick restart takes less time. A longer wait would be too late for a frozen node, which has to page in 30 s."""


class KnownLoops(msgspec.Struct):
    """The names of the fields are stored.

    :ivar named: the nodes whose present loop a page has named.
    :ivar away_ms: since when each node is away whose absence only a loop without a page excuses.
    """

    named: frozenset[int] = frozenset()
    away_ms: dict[int, int] = {}

    def follow(
        self, looping: Collection[int], away: Collection[int], repaired: Collection[int], now_ms: int, pause: Pause
    ) -> set[int]:
        """Process which nodes are in a restart loop, and which are away. Return those whose excuse has just run out.

        :param repaired: up to now, these had worked for so long that without a loop, their next absence would page.
        """
        self.named = self.named.intersection(looping)
        excused = set(repaired).intersection(looping)
        since_ms = dict.fromkeys(sorted(excused), now_ms) | self.away_ms
        away_ms = {node: at_ms for node, at_ms in since_ms.items() if node in away and node not in self.named}
        stuck = {node for node, at_ms in away_ms.items() if now_ms - pause.observed_from_ms(at_ms) >= _STAYS_DOWN_MS}
        self.away_ms = {node: at_ms for node, at_ms in away_ms.items() if node not in stuck}
        return stuck

    def include(self, other: KnownLoops) -> None:
        """Add the loops of an incident that has become a part of this one."""
        self.named |= other.named
        self.away_ms = other.away_ms | self.away_ms
