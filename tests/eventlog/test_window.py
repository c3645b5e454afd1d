"""Tests of ``vizd.eventlog.window``."""

import gc
import random
import tracemalloc

from twisted.trial.unittest import TestCase

from tests.support.eventlog.drafts import draft
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window import START, Gap, Position, Window, WindowDraft
from vizd.events.catalogue import KINDS, TYPES
from vizd.events.decode import Decoder
from vizd.events.facet import Facets, kind_table
from vizd.wire.vizd_pb2 import VizEvent

BY_NAME = {str(kind): kind for kind in KINDS}


def window_of(*properties: tuple[str, tuple[int, ...], int | None], events_before: int = 0) -> Window:
    """Return a window of events with these kinds, nodes and shards."""
    facets = Facets()
    column = [facets.facet_of(BY_NAME[name], nodes, shard) for name, nodes, shard in properties]
    return Window(1, 0, "here", WindowDraft(0, 50, column, [b"{}"] * len(column), []), events_before)


class WindowTests(TestCase):
    def test_it_counts_its_events_by_type_in_the_order_of_the_catalogue(self) -> None:
        window = window_of(
            ("Wal.Fsync", (1,), None), ("Swim.Alive", (1,), None), ("Wal.Fsync", (1,), None), ("Wal.SegmentGc", (2,), 1)
        )
        self.assertEqual(window.counts, (3, 0, 0, 0, 1, 0, 0, 0, 0, 0))

    def test_events_of_one_kind_are_counted_too(self) -> None:
        self.assertEqual(window_of(*[("SlotHeat", (1,), 2)] * 5).counts, (0, 0, 0, 0, 0, 0, 0, 5, 0, 0))

    def test_equal_facets_are_counted_together(self) -> None:
        column = [Facets().facet_of(BY_NAME["Wal.Fsync"], (1,), None) for _ in range(3)]
        window = Window(1, 0, "here", WindowDraft(0, 50, column, [b"{}"] * 3, []), 0)
        self.assertEqual((window.counts[0], window.nodes), (3, {1}))

    def test_its_mask_has_a_bit_for_each_type_that_occurs(self) -> None:
        window = window_of(("Compaction.Start", (1,), None), ("Cache", (1,), None))
        occurring = [event_type.name for event_type in TYPES if window.types & (1 << event_type.index)]
        self.assertEqual(occurring, ["Compaction", "Cache"])
        self.assertEqual(window_of().types, 0)

    def test_it_has_all_nodes_and_shards_that_a_filter_can_match(self) -> None:
        window = window_of(("Raft.LeaderElected", (3, 7), 5), ("Wal.Fsync", (9,), None), ("Wal.Fsync", (3,), 0))
        self.assertEqual((window.nodes, window.shards), ({3, 7, 9}, {5, None, 0}))

    def test_an_empty_window_has_no_nodes_or_shards(self) -> None:
        window = window_of(events_before=12)
        self.assertEqual((sum(window.counts), window.nodes, window.shards), (0, frozenset(), frozenset()))
        self.assertEqual(window.position, Position(1, 12, 50))

    def test_it_lasts_at_least_a_millisecond(self) -> None:
        for length_ms in (-5, 0, 1):
            window = Window(1, 100, "here", draft(100, 1, length_ms), 0)
            self.assertEqual((window.start_ms, window.end_ms), (100, 101))

    def test_its_position_is_after_it(self) -> None:
        self.assertEqual(Window(4, 100, "here", draft(100, 3, 50), 10).position, Position(4, 13, 150))

    def test_it_returns_the_same_events_after_they_were_joined(self) -> None:
        for events in (0, 1, 3):
            window = Window(1, 0, "here", draft(0, events), 0)
            joined = Window(1, 0, "here", draft(0, events), 0)
            joined.join_events()
            self.assertEqual(b",".join(joined.chunks), b",".join(window.chunks))
            self.assertLessEqual(len(joined.chunks), 1)
            self.assertEqual(joined.fragments_at(range(events)), list(window.fragments))
            everything = dict.fromkeys(window.facets, True)
            self.assertEqual(joined.select_events(everything), window.select_events(everything))
            self.assertEqual(joined.fragments, window.fragments)

    def test_it_finds_the_events_of_some_kinds(self) -> None:
        window = window_of(("Wal.Fsync", (1,), None), ("Swim.Alive", (1,), None), ("Wal.Fsync", (2,), None))
        self.assertEqual(window.indexes_of(kind_table(lambda kind: kind.name == "Fsync")), [0, 2])

    def test_events_that_pass_are_returned_in_order_and_counted_by_type(self) -> None:
        column = [
            Facets().facet_of(BY_NAME[name], (1,), None) for name in ("Wal.Fsync", "Swim.Alive", "Cache", "Swim.Alive")
        ]
        window = Window(1, 0, "here", WindowDraft(0, 50, column, [b"a", b"b", b"c", b"d"], []), 0)
        for names, picked in (
            ({"Wal.Fsync", "Swim.Alive"}, [b"a", b"b", b"d"]),
            ({"Cache"}, [b"c"]),
            (set[str](), []),
        ):
            matches = {facet: str(facet.kind) in names for facet in column}
            self.assertEqual(window.select_events(matches), (picked, window.count_events(matches)))
            self.assertEqual(sum(window.count_events(matches)), len(picked))
        self.assertEqual(window.count_events(dict.fromkeys(column, True)), list(window.counts))

    def test_its_repr_has_its_number_times_and_size(self) -> None:
        self.assertEqual(repr(Window(4, 100, "here", draft(100, 3, 50), 0)), "<Window 4 [100, 150) 3 events>")


class EstimatedSizeTests(TestCase):
    """The limit of the log in bytes uses the estimated size of windows, so this has to be near the real one."""

    def measure(self, events: int, publishers: int = 1, shards: int = 1) -> tuple[int, int]:
        """Return the real and the estimated size of windows with decoded events.

        :param events: of each publisher in a window.
        """
        chance = random.Random(7)
        facets = Facets()
        nodes = [PublisherId(1_000 + number, f"node-{number}", chance.getrandbits(64)) for number in range(publishers)]
        count = max(4, min(100, 2_000 // (events * publishers + 1)))

        def windows() -> list[Window]:
            return [self.window(seq, nodes, events, shards, facets, chance) for seq in range(count)]

        windows()  # Create the shared facets first.
        gc.collect()
        tracemalloc.start()
        try:
            kept = windows()
            gc.collect()
            real_bytes, _peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        return real_bytes, sum(window.memory_bytes for window in kept)

    def window(
        self, seq: int, nodes: list[PublisherId], events: int, shards: int, facets: Facets, chance: random.Random
    ) -> Window:
        """Return a window as the server and the window builder make it."""
        window_draft = WindowDraft(1_764_547_200_000 + 50 * seq, 50, [], [], [])
        for publisher in nodes:
            message = [
                VizEvent(
                    ts_ms=1_764_547_200_000 + chance.randrange(50),
                    owner_shard=chance.randrange(shards) + 1_000,
                    wal={"node": publisher.node, "seg": 31, "fsync": {"ms": chance.randrange(99)}},
                )
                for _ in range(events)
            ]
            decoded = Decoder(publisher.node, facets).decode(message, 1)
            window_draft.facets.extend(decoded.facets)
            window_draft.fragments.extend(decoded.fragments)
            last_seq = 10**6 + seq * events + chance.randrange(10**9)
            window_draft.marks.append(
                PublisherMark(publisher, last_seq - events + 1, last_seq, events=events, skew_ms=chance.randrange(999))
            )
        return Window(seq, window_draft.opened_ms, "here", window_draft, 10**6)

    def test_the_estimate_is_not_much_too_low(self) -> None:
        for events, publishers, shards in (
            (0, 0, 1),
            (1, 1, 1),
            (5, 1, 5),
            (20, 5, 10),
            (1, 100, 5),
            (0, 50, 1),
            (2_000, 1, 100),
        ):
            real_bytes, estimated_bytes = self.measure(events, publishers, shards)
            self.assertLess(real_bytes, 1.25 * estimated_bytes, f"{events} events of each of {publishers} publishers")

    def test_the_estimate_is_less_than_twice_the_real_size(self) -> None:
        for events, publishers, shards in ((1, 1, 1), (20, 5, 10), (2_000, 1, 100)):
            real_bytes, estimated_bytes = self.measure(events, publishers, shards)
            self.assertLess(estimated_bytes, 2 * real_bytes, f"{events} events of each of {publishers} publishers")


class GapTests(TestCase):
    def test_a_gap_counts_the_windows_and_events_between_two_positions(self) -> None:
        gap = Gap.between(Position(3, 30, 150), Position(10, 75, 600), 610, "slow")
        self.assertEqual(gap, Gap(150, 610, 7, 45, "slow"))

    def test_there_is_no_gap_to_the_same_or_an_earlier_position(self) -> None:
        here = Position(3, 30, 150)
        self.assertIsNone(Gap.between(here, here, 200, "slow"))
        self.assertIsNone(Gap.between(here, START, 200, "slow"))

    def test_a_gap_from_the_start_of_the_log_has_no_start_time(self) -> None:
        self.assertEqual(Gap.between(START, Position(1, 0, 50), None, "trimmed"), Gap(None, None, 1, 0, "trimmed"))
