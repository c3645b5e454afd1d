"""Tests of ``vizd.stream.budget.window_digest``."""

import json
from collections import Counter
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, draft, followed, fsyncs, memory_log, window, window_event
from tests.support.search import given
from tests.support.stream.reference_filter import EVENTS, LIMITS, passes
from vizd.eventlog.window import START, Excerpt, Window
from vizd.events.catalogue import TYPES, EventClass
from vizd.state.newest.keys import Keys
from vizd.stream.budget.source import ConflationSource
from vizd.stream.budget.window_digest import WindowClasses, WindowDigest
from vizd.stream.filter import Filter
from vizd.stream.frames import FrameCache


def found(events: list[WindowEvent], **limits: Any) -> WindowDigest:
    """Return the digest of a window with these events."""
    return WindowClasses(window(events), Keys()).digest(Filter.of(**limits))


def texts(placed: Any) -> list[bytes]:
    """Return the events without their places."""
    return [text for _, text in placed]


class DigestTests(SynchronousTestCase):
    """The digest of one window."""

    def test_it_has_all_transitions_and_logs_in_order_of_arrival(self) -> None:
        events = [window_event("Swim.Suspect", node=1, ts=1), window_event("Raft.VoteReq", shard=1, ts=2),
                  window_event("Swim.Alive", node=1, ts=3), window_event("Raft.VoteReq", shard=1, ts=4)]  # fmt: skip
        digested = found(events)
        self.assertEqual(digested.transitions, [events[0][1], events[2][1]])
        self.assertEqual(digested.logs, [(1, events[1][1]), (3, events[3][1])])

    def test_it_has_only_the_newest_gauge_and_phase_of_a_key(self) -> None:
        events = [*fsyncs(5, node=1), *fsyncs(5, node=2), window_event("Compaction.Progress", node=1, pct=5, ts=1),
                  window_event("Compaction.Progress", node=1, pct=6, ts=2)]  # fmt: skip
        digested = found(events)
        self.assertEqual(texts(digested.gauges.values()), [events[4][1], events[9][1]])
        self.assertEqual(texts(digested.phases.values()), [events[11][1]])

    def test_kinds_that_share_a_key_replace_each_other(self) -> None:
        start, finish = (
            window_event("Compaction.Start", node=1, level=2),
            window_event("Compaction.Finish", node=1, level=2),
        )
        self.assertEqual(texts(found([start, finish]).phases.values()), [finish[1]])
        self.assertEqual(texts(found([finish, start]).phases.values()), [start[1]])

    def test_keys_that_need_more_than_the_facet_are_cut_out_of_the_event(self) -> None:
        events = [window_event("SlotHeat", node=1, slot=number % 3, ts=number) for number in range(1, 8)]
        self.assertEqual(texts(found(events).gauges.values()), [event for _, event in events[-3:]])

    def test_all_events_that_pass_are_counted(self) -> None:
        digested = found([*fsyncs(7), window_event("Swim.Alive"), window_event("Raft.VoteReq")])
        self.assertEqual((digested.events, list(digested.counts)), (9, [7, 0, 0, 1, 1, *[0] * (len(TYPES) - 5)]))

    def test_events_that_do_not_pass_are_left_out_and_not_counted(self) -> None:
        digested = found([*fsyncs(3, node=1), *fsyncs(4, node=2), window_event("Swim.Alive", node=1)], nodes=[2])
        self.assertEqual((digested.events, digested.transitions, len(digested.gauges)), (4, [], 1))

    def test_the_place_of_an_event_is_the_number_of_events_before_it(self) -> None:
        votes = [window_event("Raft.VoteReq", ts=1), window_event("Raft.VoteReq", ts=2)]
        later = Window(7, 2_000, "test", draft(2_000, votes), 1_000)
        logs = WindowClasses(later, Keys()).digest(Filter.of()).logs
        self.assertEqual([place for place, _ in logs], [1_000, 1_001])

    def test_its_memory_depends_on_the_events_that_it_has(self) -> None:
        self.assertEqual(found(fsyncs(1)).memory_bytes, found(fsyncs(1_000)).memory_bytes)
        of_votes = found([window_event("Raft.VoteReq")] * 1_000).memory_bytes
        self.assertGreater(of_votes, 100 * found(fsyncs(1)).memory_bytes)

    @given(EVENTS, LIMITS)
    def test_it_equals_the_result_of_checking_single_events(
        self, events: list[WindowEvent], limits: dict[str, list[Any]]
    ) -> None:
        digested, keys = found(events, **limits), Keys()
        passing = [(at, *each) for at, each in enumerate(events) if passes(json.loads(each[1]), **limits)]
        counts = Counter(facet.kind.type.index for _, facet, _ in passing)
        of_class: dict[EventClass, list[Any]] = {
            each: [(at, facet, text) for at, facet, text in passing if facet.kind.event_class is each]
            for each in EventClass
        }
        self.assertEqual(digested.counts, [counts[index] for index in range(len(TYPES))])
        self.assertEqual(digested.events, len(passing))
        self.assertEqual(digested.transitions, [text for _, _, text in of_class[EventClass.TRANSITION]])
        self.assertEqual(digested.logs, [(at, text) for at, _, text in of_class[EventClass.LOG]])
        for each, given_ in ((EventClass.PHASE, digested.phases), (EventClass.GAUGE, digested.gauges)):
            newest = {keys.key_of(facet, text): (at, text) for at, facet, text in of_class[each]}
            self.assertEqual(dict(given_), newest)
            self.assertEqual(list(given_.values()), sorted(given_.values()), "in order of arrival")


class CatchUpTests(SynchronousTestCase):
    def test_clients_with_one_filter_share_the_counts_and_transitions_of_a_window(self) -> None:
        log, alive = memory_log(), window_event("Swim.Alive", node=2)
        state = followed(log)
        source = ConflationSource(log, FrameCache(log.epoch), state.view, state.are_newest)
        seen = window([*fsyncs(3, node=1), *fsyncs(4, node=2), alive])
        for node, count, transitions in ((1, 3, []), (2, 5, [alive[1]])):
            by, excerpt = Filter.of(nodes=[node]), Excerpt(None, [seen], seen.position)
            [first] = source.make_steps(START, excerpt, by)
            self.assertEqual((sum(first.counts), first.transitions), (count, transitions))
            self.assertIs(source.make_steps(START, excerpt, by)[0], first)
            self.assertIs(source.cached_step(START, by), first)
