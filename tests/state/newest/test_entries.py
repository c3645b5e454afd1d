"""Tests of ``vizd.state.newest.entries``: a chain is an ordered dict whose earlier versions can be read."""

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.events.decoded import window_event
from tests.support.folds.state_model import walked
from tests.support.search import given
from vizd.eventlog.window import Position
from vizd.state.newest.entries import EntryChain, entry_bytes
from vizd.state.newest.view import ChainView, View

FACET, _ = window_event("Wal.Fsync")
KEYS = [b"%d" % number for number in range(12)]


def view_of(chain: EntryChain, seq: int) -> View:
    """Return a view that contains only this chain."""
    return View(
        position=Position(seq, 0, seq),
        truncated=False,
        nodes={},
        shard_terms={},
        latest_ms=seq,
        is_permanently_truncated=False,
        newest_missing_gauge_ms=None,
        chains=(ChainView.of(chain),),
    )


class AnyHistory(TestCase):
    @given(st.lists(st.lists(st.tuples(st.sampled_from(KEYS), st.booleans()), max_size=8)), st.integers(1, 5))
    def test_a_view_of_each_window_stays_valid(self, history: list[list[tuple[bytes, bool]]], chunk_rows: int) -> None:
        chain = EntryChain(chunk_rows)
        model: dict[bytes, bytes] = {}
        views: list[tuple[View, list[bytes]]] = []
        for seq, window in enumerate(history, 1):
            for number, (key, is_put) in enumerate(window):
                if is_put:
                    model.pop(key, None)
                    model[key] = b"%d.%d" % (seq, number)
                    chain.append_entries(seq, [key], [FACET], [model[key]], [seq])
                elif model:
                    oldest = next(iter(model))
                    self.assertEqual(chain.oldest()[0], oldest)
                    chain.delete_key(seq, oldest)
                    del model[oldest]
            self.assertEqual(len(chain), len(model))
            self.assertEqual([chain.newest_event(key) for key in KEYS], [model.get(key) for key in KEYS])
            self.assertEqual(chain.memory_bytes, sum(entry_bytes(*item) for item in model.items()))
            views.append((view_of(chain, seq), list(reversed(model.values()))))
        for view, expected in views:
            self.assertEqual(walked(view.slices(2)), expected)

    @given(st.lists(st.sampled_from(KEYS), unique=True), st.integers(0, 12), st.integers(1, 5))
    def test_entries_can_be_inserted_before_the_oldest(
        self, keys: list[bytes], older_count: int, chunk_rows: int
    ) -> None:
        chain = EntryChain(chunk_rows)
        expected = EntryChain(chunk_rows)
        for key in keys:
            expected.append_entries(1, [key], [FACET], [key], [1])
        older = keys[:older_count]
        newer = keys[older_count:]
        for key in newer:
            chain.append_entries(1, [key], [FACET], [key], [1])
        older.reverse()
        for part in (older[:2], older[2:]):
            chain.prepend_entries(part, [FACET] * len(part), part, [1] * len(part))
        self.assertEqual(walked(view_of(chain, 1).slices()), walked(view_of(expected, 1).slices()))
        self.assertEqual([chain.newest_event(key) for key in keys], keys)
        self.assertEqual(chain.memory_bytes, expected.memory_bytes)


class Chunks(TestCase):
    def test_a_key_can_not_occur_twice(self) -> None:
        chain = EntryChain(4)
        chain.append_entries(1, [b"a"], [FACET], [b""], [1])
        with self.assertRaisesRegex(ValueError, "a key occurs twice"):
            chain.prepend_entries([b"a"], [FACET], [b""], [1])

    def test_entries_that_change_rarely_do_not_keep_replaced_entries_in_memory(self) -> None:
        chain = EntryChain(64)
        for seq in range(2_000):
            keys = [b"rare %d" % seq, *(b"flood %d" % flood for flood in range(50))]
            chain.append_entries(seq, keys, [FACET] * 51, [b""] * 51, [seq] * 51)
        chunks = chain.chunks()
        self.assertLess(sum(map(len, chunks)), 2 * len(chain) + 64)
        self.assertLess(len(chunks), 4 * len(chain) / 64)
