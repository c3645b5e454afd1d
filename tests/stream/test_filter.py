"""Tests of ``vizd.stream.filter``."""

import gc
import json
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window, window_event
from tests.support.search import given
from tests.support.stream.reference_filter import EVENTS, LIMITS, expected
from vizd.events.catalogue import KINDS
from vizd.stream.filter import Filter
from vizd.stream.frames import select_events


def passed(by: Filter, *events: tuple[Any, bytes]) -> list[bool]:
    """Return for each event whether it passes ``by``, alone and among the others."""
    part = select_events(window(events), by)
    among = [] if part is None else list(part.fragments)
    alone = [select_events(window([event]), by) is not None for event in events]
    assert [text for (_, text), one in zip(events, alone, strict=True) if one] == among
    return alone


class FilterTests(SynchronousTestCase):
    """Which events pass."""

    def test_all_events_pass_a_filter_without_limits(self) -> None:
        events = [window_event(str(kind), ts=number + 1) for number, kind in enumerate(KINDS)]
        for by in (Filter.of(), Filter.of([], [], [])):
            self.assertTrue(by.matches_all)
            self.assertEqual(passed(by, *events), [True] * len(events))

    def test_types_are_named_in_any_case(self) -> None:
        events = [window_event("Raft.StepDown"), window_event("Swim.Alive"), window_event("Wal.Fsync")]
        for names in (["Raft", "Swim"], ["raft", "swim"], ["RAFT", " sWiM "]):
            self.assertEqual(passed(Filter.of(names), *events), [True, True, False])

    def test_heat_and_slotheat_are_the_same_type(self) -> None:
        for name in ("heat", "Heat", "slotheat", "SlotHeat"):
            self.assertEqual(
                passed(Filter.of([name]), window_event("SlotHeat"), window_event("Wal.Fsync")), [True, False]
            )
        self.assertEqual(Filter.of(["heat"]), Filter.of(["slotheat"]))

    def test_the_error_for_an_unknown_type_lists_all_types(self) -> None:
        for name in ("Waal", "", "slot_heat", "wal,lsm", "\u017fwim"):
            with self.assertRaises(ValueError) as raised:
                Filter.of(["raft", name])
            self.assertIn(repr(name), str(raised.exception))
            self.assertIn("Wal, Compaction, Lsm, Raft, Swim, Shard, Cache, SlotHeat", str(raised.exception))

    def test_a_kind_selects_a_part_of_its_type_and_an_exclusion_always_wins(self) -> None:
        events = [window_event(name) for name in ("Wal.Fsync", "Wal.SegmentGc", "Lsm.L0Stall", "Lsm.FlushStart")]
        for names, right in (
            (["lsm.l0STALL"], [False, False, True, False]),
            (["-Wal.Fsync"], [False, True, True, True]),
            (["Wal", "-Wal.Fsync"], [False, True, False, False]),
            (["-Wal.Fsync", "Wal"], [False, True, False, False]),
            (["-Wal"], [False, False, True, True]),
            (["-Wal", "Wal.Fsync"], [False] * 4),
        ):
            self.assertEqual(passed(Filter.of(names), *events), right, names)

    def test_nodes_and_shards_can_be_left_out(self) -> None:
        events = [window_event("Wal.Fsync", node=node, owner=shard) for node, shard in ((1, 0), (2, 7), (2, None))]
        self.assertEqual(passed(Filter.of(nodes=["not:1"]), *events), [False, True, True])
        self.assertEqual(passed(Filter.of(shards=["not:0"]), *events), [False, True, True])

    def test_a_window_without_a_passing_kind_is_not_read(self) -> None:
        by = Filter.of(["Lsm.L0Stall"])
        windows = [window([window_event(name)]) for name in ("Lsm.FlushStart", "Lsm.L0Stall")]
        self.assertEqual([by.may_match(each) for each in windows], [False, True])

    def test_a_node_is_the_subject_and_not_the_publisher(self) -> None:
        by = Filter.of(nodes=[7])
        for name in ("Wal.Fsync", "Compaction.Start", "Lsm.L0Stall", "Swim.Suspect", "SlotHeat"):
            self.assertEqual(
                passed(by, window_event(name, publisher=1, node=7), window_event(name, publisher=7, node=1)),
                [True, False],
            )

    def test_the_node_of_a_vote_is_the_voter(self) -> None:
        for name in ("Raft.VoteReq", "Raft.VoteGranted"):
            events = window_event(name, publisher=1, **{"from": 7}), window_event(name, publisher=7, **{"from": 1})
            self.assertEqual(passed(Filter.of(nodes=[7]), *events), [True, False])

    def test_an_election_matches_the_leader_and_the_publishing_node(self) -> None:
        election = window_event("Raft.LeaderElected", publisher=1, node=7)
        self.assertEqual([passed(Filter.of(nodes=[node]), election) for node in (1, 7, 2)], [[True], [True], [False]])

    def test_an_event_without_a_subject_belongs_to_its_publisher(self) -> None:
        for name in ("Raft.StepDown", "Shard.Plan", "Cache"):
            self.assertEqual(
                passed(Filter.of(nodes=[7]), window_event(name, publisher=7), window_event(name, publisher=1)),
                [True, False],
            )

    def test_the_shard_is_that_of_the_event_or_of_its_engine(self) -> None:
        by = Filter.of(shards=[3])
        for name in ("Raft.StepDown", "Raft.VoteReq", "Shard.Cutover"):
            self.assertEqual(passed(by, window_event(name, shard=3), window_event(name, shard=4)), [True, False])
        for name in ("Wal.Fsync", "Compaction.Start", "Lsm.L0Stall", "SlotHeat"):
            self.assertEqual(passed(by, window_event(name, owner=3), window_event(name, owner=4)), [True, False])

    def test_an_event_without_a_shard_passes(self) -> None:
        events = [window_event(name) for name in ("Wal.Fsync", "Swim.Alive", "Cache", "SlotHeat")]
        self.assertEqual(passed(Filter.of(shards=[3]), *events), [True] * 4)

    def test_shard_0_and_node_0_are_ids_like_all_others(self) -> None:
        events = [
            window_event("Raft.VoteReq", shard=shard, **{"from": node}) for shard, node in ((0, 5), (5, 0), (0, 0))
        ]
        self.assertEqual(passed(Filter.of(shards=[0]), *events), [True, False, True])
        self.assertEqual(passed(Filter.of(nodes=[0]), *events), [False, True, True])

    def test_an_event_has_to_match_all_lists(self) -> None:
        by = Filter.of(["Wal"], [1], [2])
        events = [
            window_event("Wal.Fsync", node=1, owner=2),
            window_event("Lsm.L0Stall", node=1, owner=2),
            window_event("Wal.Fsync", node=2, owner=2),
            window_event("Wal.Fsync", node=1, owner=3),
        ]
        self.assertEqual(passed(by, *events), [True, False, False, False])

    def test_a_filter_can_have_ten_thousand_ids(self) -> None:
        by = Filter.of(nodes=range(0, 20_000, 2), shards=range(10_000))
        events = [window_event("Wal.Fsync", node=node, owner=9_999) for node in (19_998, 19_999)]
        self.assertEqual(passed(by, *events), [True, False])

    def test_equal_filters_are_one_object_whatever_the_order_of_their_ids(self) -> None:
        by = Filter.of(["raft", "heat"], [1, 2], [3])
        self.assertIs(by, Filter.of(["SlotHeat", "Raft", "raft"], [2, 1, 1], [3, 3]))
        self.assertIsNot(by, Filter.of(["raft"], [1, 2], [3]))

    def test_a_filter_without_users_is_released(self) -> None:
        gc.collect()
        before = sum(isinstance(each, Filter) for each in gc.get_objects())
        for node in range(1_000):
            Filter.of(nodes=[node, 77_777])
        gc.collect()
        self.assertLessEqual(sum(isinstance(each, Filter) for each in gc.get_objects()), before)

    def test_the_cache_of_a_filter_is_bounded(self) -> None:
        by = Filter.of(nodes=[1])
        facets = [window_event("Wal.Fsync", node=node)[0] for node in range(1, 41)]
        self.patch(type(by.matches), "MAX_KEPT", 8)
        for _ in range(2):
            self.assertEqual([by.matches[facet] for facet in facets], [node == 1 for node in range(1, 41)])
            self.assertLessEqual(len(by.matches), 8)

    def test_a_filter_describes_its_limits(self) -> None:
        self.assertEqual(Filter.of().stats_fields(), {})
        told = Filter.of(["swim", "heat", "wal"], [3, 1]).stats_fields()
        self.assertEqual(told, {"types": ["Wal", "Swim", "SlotHeat"], "nodes": [1, 3]})
        told = Filter.of(["-wal.fsync", "wal", "lsm.l0stall"], ["not:3"]).stats_fields()
        self.assertEqual(
            told, {"types": ["Wal"], "kinds": ["Lsm.L0Stall"], "excluded_kinds": ["Wal.Fsync"], "excluded_nodes": [3]}
        )
        self.assertEqual(Filter.of(["-cache", "-raft"]).stats_fields(), {"excluded_types": ["Raft", "Cache"]})

    @given(EVENTS, LIMITS)
    def test_it_lets_the_same_events_pass_as_the_simple_reference(
        self, events: list[Any], limits: dict[str, Any]
    ) -> None:
        seen, by = window(events), Filter.of(**limits)
        right = expected(events, **limits)
        part = select_events(seen, by)
        self.assertEqual([] if part is None else list(part.fragments), right)
        if right:
            self.assertTrue(by.may_match(seen), "a window with an event that passes must be read")
            names = [json.loads(text)["event"]["type"] for text in right]
            counts = [names.count(name) for name in _TYPE_NAMES]
            self.assertEqual((list(part.counts), part.size_bytes), (counts, sum(map(len, right))))


_TYPE_NAMES = ("Wal", "Compaction", "Lsm", "Raft", "Swim", "Shard", "Cache", "SlotHeat", "Requests", "Watch")
