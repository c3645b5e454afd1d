"""Tests of ``vizd.util.bounded``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.util.bounded import BoundedCache


class BoundedCacheTests(SynchronousTestCase):
    """Which items are stored, and when they are dropped."""

    def test_a_stored_item_is_found(self) -> None:
        cache = BoundedCache[str, int | None](2, 100)
        self.assertEqual(cache.store("a", 1, 10), 1)
        self.assertIsNone(cache.store("b", None, 10))
        self.assertEqual(("a" in cache, "b" in cache, "c" in cache), (True, True, False))
        self.assertEqual((cache["a"], cache["b"], cache.get("a"), cache.get("c")), (1, None, 1, None))

    def test_the_oldest_item_is_dropped_when_there_are_too_many(self) -> None:
        cache = BoundedCache[str, int](2, 100)
        for key in "abc":
            cache.store(key, 0, 1)
        self.assertEqual([key for key in "abc" if key in cache], ["b", "c"])

    def test_the_oldest_item_is_dropped_when_they_are_too_large(self) -> None:
        cache = BoundedCache[str, int](10, 100)
        cache.store("a", 0, 60)
        cache.store("b", 0, 40)
        self.assertIn("a", cache)
        cache.store("c", 0, 1)
        self.assertEqual([key for key in "abc" if key in cache], ["b", "c"])

    def test_an_item_larger_than_the_limit_is_returned_and_not_stored(self) -> None:
        cache = BoundedCache[str, int](10, 100)
        self.assertEqual(cache.store("a", 1, 101), 1)
        self.assertNotIn("a", cache)
        cache.store("b", 2, 100)
        cache.store("a", 1, 101)
        self.assertIn("b", cache)

    def test_a_new_value_replaces_the_old_one_and_counts_once(self) -> None:
        cache = BoundedCache[str, int](10, 100)
        for value in range(5):
            cache.store("a", value, 60)
        self.assertEqual(cache["a"], 4)
        cache.store("b", 0, 40)
        self.assertEqual([key for key in "ab" if key in cache], ["a", "b"], "both fit")

    @given(st.integers(1, 8), st.integers(0, 50), st.lists(st.integers(0, 30), max_size=40))
    def test_the_newest_items_that_fit_are_stored(self, max_items: int, max_bytes: int, sizes: list[int]) -> None:
        cache = BoundedCache[int, int](max_items, max_bytes)
        for key, size in enumerate(sizes):
            cache.store(key, -key, size)
            fitting = [each for each in range(key + 1) if sizes[each] <= max_bytes]
            kept = [each for each in range(key + 1) if each in cache]
            self.assertEqual(kept, fitting[len(fitting) - len(kept) :], "the newest ones, without a gap")
            self.assertLessEqual(len(kept), max_items)
            self.assertLessEqual(sum(sizes[each] for each in kept), max_bytes)
            self.assertEqual([cache[each] for each in kept], [-each for each in kept])
