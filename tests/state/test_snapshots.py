"""Tests of ``vizd.state.snapshots``."""

from collections.abc import Iterator
from copy import deepcopy
from itertools import islice
from typing import Any, NamedTuple

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.state import snapshots
from vizd.state.snapshots import CopiedDict, Entries

KEYS = st.integers(0, 5)
CHANGES = st.lists(
    st.tuples(st.sampled_from(("get", "item", "put", "pop", "del")), KEYS) | st.tuples(st.just("copy"), st.just(0)),
    max_size=40,
)
ENTRY = tuple[int, list[int]]


class Copy(NamedTuple):
    """A copy in progress, and the items that the dict had when it was started."""

    expected: list[ENTRY]
    remaining: Iterator[Entries]
    taken: list[Entries]


class CopiedDictTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.patch(snapshots, "_ROWS", 2)

    def read(self, lists: CopiedDict[int, list[int]], parts: list[Entries]) -> list[tuple[int, list[int]]]:
        return [item for part in parts for item in lists.decode_entries(part)]

    @given(CHANGES, st.randoms(use_true_random=False))
    def test_a_copy_has_the_content_of_the_moment_when_it_was_started(
        self, changes: list[tuple[str, int]], chance: Any
    ) -> None:
        lists: CopiedDict[int, list[int]] = CopiedDict(ENTRY)
        copies: list[Copy] = []
        for number, (what, key) in enumerate(changes):
            if what == "copy":
                copies.append(Copy(expected=deepcopy(list(lists.items())), remaining=lists.copy_in_parts(), taken=[]))
            elif what == "put":
                lists[key] = [number]
            elif what == "get":
                lists.get(key, []).append(number)
            elif what == "item" and key in lists:
                lists[key].append(number)
            elif what == "pop":
                lists.pop(key, [0]).append(number)
            elif what == "del" and key in lists:
                del lists[key]
            if copies:
                copy = chance.choice(copies)
                copy.taken.extend(islice(copy.remaining, 1))
        for copy in copies:
            self.assertEqual(self.read(lists, [*copy.taken, *copy.remaining]), copy.expected)

    def test_a_copy_consists_of_parts(self) -> None:
        lists: CopiedDict[int, list[int]] = CopiedDict(ENTRY)
        lists.update({number: [] for number in range(5)})
        self.assertEqual([len(part) for part in lists.copy_in_parts()], [2, 2, 1])

    def test_an_invalid_part_raises_an_error(self) -> None:
        texts: CopiedDict[int, str] = CopiedDict(tuple[int, str])
        texts[1] = "one"
        lists: CopiedDict[int, list[int]] = CopiedDict(ENTRY)
        with self.assertRaisesRegex(ValueError, "keyframe: Expected `array`, got `str`"):
            lists.decode_entries(next(texts.copy_in_parts()))
