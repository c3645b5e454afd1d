"""Tests of ``vizd.state.newest.projection``."""

from collections.abc import Iterator, Sequence

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.events.decoded import WindowEvent, fsyncs, window_event
from tests.support.folds.folded_cluster import restated
from tests.support.folds.state_model import MAX_AGE_MS, Model, SmallProjection, holds, nodes, walked
from tests.support.folds.strategies import RAFT, Step, WindowWriter, sealed, steps, steps_of_one_subject
from tests.support.folds.windows import Windows
from tests.support.search import examples, given
from vizd.eventlog.window import START, Window, WindowDraft
from vizd.events.catalogue import KINDS
from vizd.events.facet import Facet
from vizd.state.newest.projection import Projection
from vizd.state.newest.view import Slice, View


class Log:
    """Folds consecutive windows into a projection."""

    def __init__(self, projection: Projection) -> None:
        self.projection = projection
        self.last: Window | None = None

    def add(self, events: Sequence[WindowEvent] = (), after_ms: int = 50, length_ms: int = 50) -> list[bytes]:
        """Fold a window that starts ``after_ms`` after the previous one, and return all events of the state."""
        if self.last is None:
            start_ms = 1_000
            before = START
        else:
            start_ms = self.last.start_ms + after_ms
            before = self.last.position
        facets = [facet for facet, _ in events]
        fragments = [fragment for _, fragment in events]
        draft = WindowDraft(start_ms, length_ms, facets, fragments, marks=())
        self.last = Window(before.seq + 1, start_ms, "test", draft, before.total_events)
        self.projection.fold(self.last)
        return holds(self.projection.view())


class ComparisonWithTheModel(TestCase):
    """After each window the view is equal to the model, and later windows do not change it."""

    def check(self, windows: Sequence[Window], max_keys: int = 10**6) -> None:
        projection = SmallProjection(MAX_AGE_MS, max_keys)
        model = Model(MAX_AGE_MS, max_keys)
        views: list[tuple[View, list[bytes], dict[int, tuple[str, int, bool]], bool]] = []
        walks: list[tuple[Iterator[Slice], list[bytes]]] = []
        for window in windows:
            projection.fold(window)
            model.fold(window)
            view = projection.view()
            self.assertEqual((view.position, view.as_of_ms), (window.position, window.end_ms))
            self.assertEqual((projection.position, projection.as_of_ms), (window.position, window.end_ms))
            self.assertEqual(projection.truncated, model.truncated)
            self.assertLessEqual(len(projection), max_keys)
            views.append((view, model.fragments(), dict(model.nodes), model.truncated))
            walks.append((view.slices(1), []))
            # Each earlier view is read one step further after each window.
            for walk, got in walks:
                part = next(walk, None)
                if part is not None:
                    got += part.fragments
        for (view, fragments, known, truncated), (walk, got) in zip(views, walks, strict=True):
            self.assertEqual(holds(view), fragments)
            self.assertEqual(got + walked(walk), fragments)
            self.assertEqual((nodes(view), view.truncated), (known, truncated))

    @given(steps())
    def test_any_log(self, given_steps: list[Step]) -> None:
        self.check(list(WindowWriter().windows(given_steps)))

    @examples(75)
    @given(steps(RAFT, max_size=20))
    def test_elections_in_a_cluster_whose_nodes_restart(self, given_steps: list[Step]) -> None:
        self.check(list(WindowWriter().windows(given_steps)))

    @given(steps_of_one_subject())
    def test_events_of_one_subject_replace_each_other_and_expire(self, given_steps: list[Step]) -> None:
        self.check(sealed(list(WindowWriter().windows([*given_steps, (2 * MAX_AGE_MS, 50, [])]))))

    @given(steps(max_size=20), st.integers(0, 6))
    def test_a_bounded_number_of_keys(self, given_steps: list[Step], max_keys: int) -> None:
        self.check(list(WindowWriter().windows(given_steps)), max_keys)

    @given(steps(max_size=20) | steps_of_one_subject(), st.sets(st.integers(1, 20), max_size=3), st.integers(0, 40))
    def test_the_state_does_not_depend_on_when_it_is_read(
        self, given_steps: list[Step], read_after: set[int], max_keys: int
    ) -> None:
        projection = SmallProjection(MAX_AGE_MS, max_keys)
        model = Model(MAX_AGE_MS, max_keys)
        views = []
        for window in WindowWriter().windows(given_steps):
            projection.fold(window)
            model.fold(window)
            self.assertEqual(projection.truncated, model.truncated)
            if window.seq in read_after:
                views.append((projection.view(), model.fragments()))
        for view, fragments in [*views, (projection.view(), model.fragments())]:
            self.assertEqual(holds(view), fragments)

    @given(steps())
    def test_windows_that_are_read_from_a_log(self, given_steps: list[Step]) -> None:
        self.check(sealed(list(WindowWriter().windows(given_steps))))


class Keys(TestCase):
    """Which events have the same key and replace each other."""

    def kept(self, *events: WindowEvent) -> list[bytes]:
        """Return the state after one window with these events."""
        return Log(Projection(MAX_AGE_MS)).add(events)

    def test_the_last_event_of_a_key_is_the_newest_whatever_its_ts(self) -> None:
        older = window_event("Wal.Fsync", ts=9, node=1, ms=1)
        newer = window_event("Wal.Fsync", ts=1, node=1, ms=2)
        self.assertEqual(self.kept(older, newer), [newer[1]])

    def test_two_equal_facet_objects_have_the_same_key(self) -> None:
        facet, older = window_event("Wal.Fsync", node=1, ms=1)
        _, newer = window_event("Wal.Fsync", node=1, ms=2)
        other = Facet(facet.kind, facet.nodes, facet.shard)
        self.assertEqual(self.kept((facet, older), (other, older), (facet, newer)), [newer])
        self.assertEqual(self.kept((facet, older), (other, newer)), [newer])

    def test_kinds_with_the_same_lifecycle_replace_each_other(self) -> None:
        done = window_event("Compaction.Finish", node=1, level=2)
        self.assertEqual(self.kept(window_event("Compaction.Start", node=1, level=2), done), [done[1]])
        started = window_event("Lsm.FlushStart", node=1)
        self.assertEqual(self.kept(started, window_event("Lsm.FlushComplete", node=1), started), [started[1]])

    def test_the_owner_shard_is_part_of_the_key(self) -> None:
        ours = [window_event("Wal.Fsync", node=1, owner=shard) for shard in (None, 0, 1)]
        self.assertEqual(len(self.kept(*ours)), 3)

    def test_caches_have_different_keys_whatever_characters_are_in_their_names(self) -> None:
        names = ["", "a", 'a","hit_ratio":1', '"name":', '{"name":"b"}', "a/", "\\", '"', "ü", "\n"]
        caches = [window_event("Cache", name=name, hit_ratio=0.5) for name in names]
        self.assertEqual(self.kept(*caches, *caches), [fragment for _, fragment in reversed(caches)])

    def test_events_of_class_log_are_not_kept(self) -> None:
        self.assertEqual(
            self.kept(window_event("Raft.VoteReq", shard=1, term=9), window_event("Wal.SegmentRoll", node=1)), []
        )


class Newest(TestCase):
    def are_newest(self, log: Log, *events: WindowEvent) -> list[bool]:
        return log.projection.are_newest([facet for facet, _ in events], [text for _, text in events])

    def test_an_event_is_the_newest_until_another_one_has_its_key(self) -> None:
        log = Log(Projection(MAX_AGE_MS))
        start = window_event("Compaction.Start", node=1, level=2)
        finish = window_event("Compaction.Finish", node=1, level=2)
        other = window_event("Compaction.Start", node=1, level=3)
        log.add([start, other])
        self.assertEqual(self.are_newest(log, start, other, finish), [True, True, False])
        log.add([finish])
        self.assertEqual(self.are_newest(log, start, other, finish), [False, True, True])

    def test_a_deleted_event_is_not_the_newest(self) -> None:
        log = Log(Projection(MAX_AGE_MS, max_keys=1))
        log.add([window_event("Wal.Fsync", node=1), window_event("Wal.Fsync", node=2)])
        self.assertEqual(
            self.are_newest(log, window_event("Wal.Fsync", node=1), window_event("Wal.Fsync", node=2)), [False, True]
        )

    def test_all_events_of_a_view_are_the_newest(self) -> None:
        log = Log(SmallProjection(MAX_AGE_MS))
        for number in range(20):
            log.add(
                [window_event("SlotHeat", slot=number % 7, ts=number + 1), window_event("Swim.Alive", node=number % 3)]
            )
        for part in log.projection.view().slices():
            self.assertTrue(all(self.are_newest(log, *zip(part.facets, part.fragments, strict=True))))


class OrderOfEvents(TestCase):
    def test_transitions_are_first_then_phases_then_gauges_each_with_the_newest_first(self) -> None:
        events = [
            window_event(name, node=node) for node in (1, 2) for name in ("Wal.Fsync", "Lsm.FlushStart", "Swim.Alive")
        ]
        held = Log(Projection(MAX_AGE_MS)).add(events)
        self.assertEqual(held, [events[at][1] for at in (5, 2, 4, 1, 3, 0)])

    def test_a_window_that_does_not_follow_the_previous_one_is_refused(self) -> None:
        log = Log(Projection(MAX_AGE_MS))
        log.add()
        assert log.last is not None
        with self.assertRaisesRegex(ValueError, "window 1 does not follow window 1"):
            log.projection.fold(log.last)

    def test_a_trimmed_log_can_be_folded_from_its_first_window(self) -> None:
        projection = Projection(MAX_AGE_MS)
        projection.fold(Window(41, 5_000, "test", WindowDraft(0, 50, [], [], ()), 900))
        self.assertEqual((projection.position.seq, projection.as_of_ms), (41, 5_050))

    def test_before_the_first_window_the_state_is_empty(self) -> None:
        view = Projection(MAX_AGE_MS).view()
        self.assertEqual((holds(view), view.as_of_ms, view.position.seq, view.truncated), ([], None, 0, False))


class Expiry(TestCase):
    def test_a_gauge_expires_when_its_window_is_older_than_the_maximum_age(self) -> None:
        log = Log(Projection(MAX_AGE_MS))
        log.add([window_event("Wal.Fsync", node=1)])
        self.assertEqual(len(log.add(after_ms=MAX_AGE_MS)), 1)
        self.assertEqual(log.add(after_ms=1), [])
        self.assertFalse(log.projection.truncated)
        self.assertEqual((len(log.projection), log.projection.memory_bytes), (0, 0))

    def test_if_a_window_ends_before_the_previous_one_the_later_end_counts(self) -> None:
        log = Log(Projection(MAX_AGE_MS))
        log.add(length_ms=1_000)
        log.add([window_event("Wal.Fsync", node=1)], after_ms=1, length_ms=1)
        self.assertEqual(log.projection.as_of_ms, 1_002)
        self.assertEqual(len(log.add(after_ms=MAX_AGE_MS + 949)), 1)
        self.assertEqual(log.add(after_ms=1), [])

    def test_phases_and_transitions_without_a_lifetime_do_not_expire(self) -> None:
        log = Log(Projection(MAX_AGE_MS))
        log.add([window_event("Lsm.FlushStart", node=1), window_event("Swim.Alive", node=1)])
        self.assertEqual(len(log.add(after_ms=10**9)), 2)

    def test_a_stall_expires_after_five_seconds_and_a_write_pressure_after_a_minute(self) -> None:
        log = Log(Projection(3_600_000))
        stall = window_event("Lsm.L0Stall", owner=7, node=1)
        pressure = window_event("Lsm.WritePressureUpdate", owner=7, node=1)
        log.add([stall, pressure])
        log.add([stall], after_ms=4_000)
        self.assertEqual(len(log.add(after_ms=5_000)), 2)
        self.assertEqual(log.add(after_ms=1), [pressure[1]])
        self.assertEqual(log.add(after_ms=52_000), [])

    def test_a_restated_move_does_not_replace_one_with_a_later_ts(self) -> None:
        projection = Projection(MAX_AGE_MS)
        windows = Windows()
        later = window_event("Shard.Cutover", 1, ts=90, shard=7)
        earlier = window_event("Shard.SnapshotStart", 2, ts=50, shard=7)
        for events in ([later, earlier], [earlier, later]):
            projection.fold(windows.make(1_000, events, [restated(1, events=2)]))
            self.assertEqual(holds(projection.view()), [later[1]])

    def test_the_reports_of_dead_nodes_and_those_that_left_expire_with_the_log(self) -> None:
        log = Log(Projection(MAX_AGE_MS))
        log.add(
            [
                window_event("Swim.Confirm", node=1),
                window_event("Swim.Leave", node=2),
                window_event("Swim.Confirm", node=3),
            ]
        )
        log.add([window_event("Swim.Alive", node=3)])
        self.assertEqual(len(log.add(after_ms=MAX_AGE_MS + 1)), 1)

    def test_a_report_expires_although_an_older_one_is_restated_after_it(self) -> None:
        projection = Projection(MAX_AGE_MS)
        windows = Windows()
        dead = window_event("Swim.Confirm", 1, ts=90, node=3)
        alive = window_event("Swim.Alive", 1, ts=50, node=3)
        projection.fold(windows.make(1_000, [alive, dead, alive], [restated(1, events=3)]))
        self.assertEqual(holds(projection.view()), [dead[1]])
        projection.fold(windows.make(1_001 + MAX_AGE_MS))
        self.assertEqual(holds(projection.view()), [])

    def test_expired_gauges_are_not_visible_although_each_window_deletes_only_some(self) -> None:
        log = Log(Projection(MAX_AGE_MS))
        log.add([event for node in range(1, 5_001) for event in fsyncs(1, node)])
        self.assertEqual(log.add(after_ms=10**6), [])
        self.assertEqual(len(log.projection), 5_000 - Projection.EXPIRED_PER_FOLD)
        for _ in range(4):
            log.add()
        self.assertEqual(len(log.projection), 0)


class Bounds(TestCase):
    def test_beyond_the_limit_the_oldest_gauges_are_deleted_first_then_phases_then_transitions(self) -> None:
        log = Log(Projection(MAX_AGE_MS, max_keys=3))
        gauge = window_event("Wal.Fsync", node=1)
        phase = window_event("Lsm.L0Stall", node=1)
        alive = window_event("Swim.Alive", node=1)
        other = window_event("Swim.Alive", node=2)
        log.add([alive, phase, gauge])
        self.assertFalse(log.projection.truncated)
        self.assertEqual(log.add([other]), [other[1], alive[1], phase[1]])
        self.assertTrue(log.projection.truncated)
        third = window_event("Swim.Alive", node=3)
        fourth = window_event("Swim.Alive", node=4)
        self.assertEqual(log.add([third]), [third[1], other[1], alive[1]])
        self.assertEqual(log.add([gauge, fourth]), [fourth[1], third[1], other[1]])

    def test_a_deleted_gauge_counts_as_missing_until_it_would_have_expired(self) -> None:
        log = Log(Projection(MAX_AGE_MS, max_keys=1))
        log.add([window_event("Wal.Fsync", node=1), window_event("Wal.Fsync", node=2)])
        log.add(after_ms=MAX_AGE_MS)
        self.assertTrue(log.projection.truncated)
        log.add(after_ms=1)
        self.assertFalse(log.projection.truncated)

    def test_a_deleted_transition_counts_as_missing_permanently(self) -> None:
        log = Log(Projection(MAX_AGE_MS, max_keys=1))
        log.add([window_event("Swim.Alive", node=1), window_event("Swim.Alive", node=2)])
        log.add(after_ms=10**6)
        self.assertTrue(log.projection.truncated)

    @given(steps([kind for kind in KINDS if kind not in RAFT], max_size=20), st.integers(0, 5_000))
    def test_with_a_limit_in_bytes_the_newest_events_of_each_class_are_kept(
        self, given_steps: list[Step], max_bytes: int
    ) -> None:
        bounded = SmallProjection(MAX_AGE_MS, max_bytes=max_bytes)
        free = SmallProjection(MAX_AGE_MS)
        # Without restated events: they can only replace a newer event if it was deleted because of the bounds.
        fresh = [(*times, [act for act in acts if act[1] != "restate"]) for *times, acts in given_steps]
        for window in WindowWriter().windows(fresh):
            bounded.fold(window)
            free.fold(window)
            self.assertLessEqual(bounded.memory_bytes, max_bytes)
            kept = holds(bounded.view())
            all_of_them = holds(free.view())
            self.assertEqual(len(set(kept) - set(all_of_them)), 0)
            self.assertTrue(bounded.truncated or kept == all_of_them)

    def test_keys_that_exceed_the_bounds_do_not_wait_for_their_expiry(self) -> None:
        log = Log(Projection(MAX_AGE_MS, max_keys=3))
        log.add([window_event("Swim.Confirm", node=node) for node in range(1, 11)])
        waiting = list(log.projection._entries._expiry.pop_expired(now_ms=10**9))
        self.assertEqual(len(waiting), 3)

    def test_invented_keys_do_not_increase_the_memory(self) -> None:
        log = Log(Projection(MAX_AGE_MS, max_keys=500))
        facet, _ = window_event("Cache", name="x")
        text = b'{"ts":1,"node":1,"event":{"type":"Cache","data":{"name":"%d","hit_ratio":0.5}}}'
        first = window_event("Swim.Alive", node=1)
        log.add([first])
        for number in range(0, 60_000, 2_000):
            held = log.add([(facet, text % name) for name in range(number, number + 2_000)])
            self.assertEqual((len(held), held[0], held[1]), (500, first[1], text % (number + 1_999)))
        rows = sum(len(chunk) for chain in log.projection.view().chains for chunk in chain.chunks)
        self.assertLess(rows, 2 * 500 + 2 * Projection.CHUNK_ROWS)
