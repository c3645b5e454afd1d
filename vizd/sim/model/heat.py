"""The heat of an engine's slots (key ranges): one slot is the hottest, and its neighbours are less hot."""

from random import Random

__all__ = ["SLOTS", "Heat"]

SLOTS = 8
_BY_DISTANCE = (0.97, 0.62, 0.31, 0.12, 0.04)


class Heat:
    """The heat of slots 0 to ``SLOTS - 1``, which form a ring."""

    def __init__(self, rng: Random) -> None:
        """:param rng: selects the hottest slot."""
        self._rng = rng
        self._hot_slot = rng.randrange(SLOTS)

    def heat_of_slot(self, slot: int) -> float:
        """Return the heat of ``slot``, 0 to 1."""
        distance = abs(slot - self._hot_slot)
        return _BY_DISTANCE[min(distance, SLOTS - distance)]

    def move_hot_slot(self) -> None:
        """Make one of the two neighbours the hottest slot."""
        self._hot_slot = (self._hot_slot + self._rng.choice((-1, 1))) % SLOTS
