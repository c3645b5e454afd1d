"""Pages for a node that stays down in a restart loop of which nobody has been told. Times are those of the log.

``Known`` counts the crashes of a loop as one fault, even if the node works for over a minute between them. So only the
first one pages. But a loop by itself is only a warning, which a pager does not get by default. The person on call then
believes that the node is repaired, and would not learn that it is down again.

So this module remembers which loops a page has named. In any other loop, a node pages again if it has worked for a
minute, and then stays down for 15 s.
"""

from collections.abc import Collection

import msgspec

from vizd.diagnosis.verdicts.pause import Pause

__all__ = ["KnownLoops"]

_STAYS_DOWN_MS = 15_000
"""A quick restart takes less time. A longer wait would be too late for a frozen node, which has to page in 30 s."""


class KnownLoops(msgspec.Struct):
    """The restart loops of one incident. The names of the fields are stored.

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
