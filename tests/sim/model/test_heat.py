"""Tests of ``Heat`` in ``vizd.sim.model.compaction``."""

from random import Random

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.search import given
from vizd.sim.model.compaction import SLOTS, Heat


class HeatTests(TestCase):
    @given(seed=st.integers(0, 100), moves=st.integers(0, 20))
    def test_one_slot_is_the_hottest_and_heat_falls_with_the_distance_from_it(self, seed: int, moves: int) -> None:
        heat = Heat(Random(seed))
        for _ in range(moves):
            heat.move_hot_slot()
        hottest = max(range(SLOTS), key=heat.heat_of_slot)
        for side in (-1, 1):
            outwards = [heat.heat_of_slot((hottest + side * distance) % SLOTS) for distance in range(SLOTS // 2 + 1)]
            self.assertEqual(outwards, sorted(set(outwards), reverse=True))
            self.assertTrue(outwards[-1] > 0 and outwards[0] < 1)
