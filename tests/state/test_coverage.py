"""Tests of ``vizd.state.coverage``."""

from dataclasses import dataclass
from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.windows import Windows, mark
from tests.support.search import examples, given
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.window import Window
from vizd.state.coverage import Coverage, RangeCoverage


@dataclass
class Model:
    """A simple and slow model: computes the coverage of each millisecond from all windows."""

    windows: list[Window]

    @property
    def oldest_ms(self) -> int:
        return self.windows[0].start_ms if self.windows else 0

    def marks_of(self, node: int) -> list[tuple[int, PublisherMark]]:
        """Return each mark of a node, with the start of its window."""
        marks = [(window.start_ms, stored) for window in self.windows for stored in window.marks]
        return [(start_ms, stored) for start_ms, stored in marks if stored.publisher.node == node]

    def first_seen(self, node: int) -> int | None:
        return next((start_ms for start_ms, _ in self.marks_of(node)), None)

    def is_connected(self, node: int, at_ms: int) -> bool:
        """Return whether the node is connected at this millisecond, according to the windows that have started."""
        newest = None
        connected = False
        for window in self.windows:
            for stored in window.marks:
                if window.start_ms <= at_ms and stored.publisher.node == node:
                    if newest is None or stored.connected:
                        newest = stored.publisher
                    if stored.publisher == newest:
                        connected = stored.connected is not False
        return connected

    def lost(self, node: int, from_ms: int, to_ms: int) -> int:
        """Return the number of events lost in all seconds that overlap the range."""
        lost = 0
        for start_ms, stored in self.marks_of(node):
            second_ms = start_ms // 1_000 * 1_000
            if second_ms < to_ms and second_ms + 1_000 > from_ms:
                lost += stored.lost
        return lost

    def covered(self, node: int, from_ms: int, to_ms: int) -> RangeCoverage | None:
        first_ms = self.first_seen(node)
        from_ms = max(from_ms, self.oldest_ms)
        if first_ms is None or first_ms >= to_ms or from_ms >= to_ms:
            return None
        away = sum(not self.is_connected(node, at_ms) for at_ms in range(max(from_ms, first_ms), to_ms))
        return RangeCoverage(self.lost(node, from_ms, to_ms), away)


MARKS = st.lists(
    st.builds(
        mark,
        st.integers(1, 2),
        st.integers(1, 2),
        events=st.integers(0, 2),
        lost=st.sampled_from((0, 0, 0, 1, 5)),
        connected=st.sampled_from((None, True, False)),
    ),
    max_size=3,
)
LOGS = st.lists(st.tuples(st.integers(0, 1_500), MARKS), max_size=12)
"""For each window, the milliseconds since the previous one, and its marks."""
TIMES = st.integers(0, 6_000) | st.integers(0, 6).map(lambda second: second * 1_000)


def folded(log: list[tuple[int, list[PublisherMark]]]) -> tuple[Coverage, Model]:
    """Return a coverage and a model of a log from ``LOGS``."""
    coverage = Coverage()
    model = Model([])
    windows = Windows()
    at_ms = 0
    for distance_ms, marks in log:
        at_ms += distance_ms
        model.windows.append(windows.make(at_ms, marks=marks))
        coverage.fold(model.windows[-1])
    return coverage, model


class Case(SynchronousTestCase):
    """Provides a coverage, and folds windows into it."""

    def setUp(self) -> None:
        self.coverage = Coverage()
        self.windows = Windows()

    def fold(self, at_ms: int, *marks: PublisherMark) -> None:
        self.coverage.fold(self.windows.make(at_ms, marks=marks))

    def described(self, from_ms: int | None = None, to_ms: int | None = None) -> dict[int, dict[str, Any]]:
        return {entry["node"]: entry for entry in self.coverage.describe_nodes(from_ms, to_ms)}


class ModelTests(SynchronousTestCase):
    """Compares ``Coverage`` with the model."""

    @given(LOGS, TIMES, TIMES)
    def test_the_coverage_of_a_range_is_that_of_its_milliseconds(
        self, log: list[tuple[int, list[PublisherMark]]], from_ms: int, to_ms: int
    ) -> None:
        coverage, model = folded(log)
        for node in (1, 2, 3):
            self.assertEqual(coverage.range_coverage(node, from_ms, to_ms), model.covered(node, from_ms, to_ms))

    @examples(15)
    @given(LOGS, TIMES, st.sampled_from((1, 250, 1_000, 1_700)), st.integers(0, 9))
    def test_a_step_has_the_coverage_of_its_range(
        self, log: list[tuple[int, list[PublisherMark]]], from_ms: int, step_ms: int, count: int
    ) -> None:
        coverage, model = folded(log)
        for node in (1, 2, 3):
            statuses = []
            for number in range(count):
                covered = coverage.range_coverage(node, from_ms + number * step_ms, from_ms + (number + 1) * step_ms)
                statuses.append(covered and covered.status)
            self.assertEqual(coverage.step_statuses(node, from_ms, step_ms, count), statuses)
            first_ms = model.first_seen(node)
            last_instants_ms = [from_ms + (number + 1) * step_ms - 1 for number in range(count)]
            expected = [
                None if first_ms is None or at_ms < first_ms else model.is_connected(node, at_ms)
                for at_ms in last_instants_ms
            ]
            self.assertEqual(coverage.step_connections(node, from_ms, step_ms, count), expected)

    @examples(15)
    @given(LOGS, st.none() | TIMES, st.none() | TIMES)
    def test_the_answer_of_the_api_matches_the_model(
        self, log: list[tuple[int, list[PublisherMark]]], from_ms: int | None, to_ms: int | None
    ) -> None:
        coverage, model = folded(log)
        described = {entry["node"]: entry for entry in coverage.describe_nodes(from_ms, to_ms)}
        self.assertEqual(list(described), sorted(described))
        newest_ms = max((window.end_ms for window in model.windows), default=0)
        end_ms = newest_ms if to_ms is None else min(to_ms, newest_ms)
        start_ms = min(end_ms, max(from_ms or 0, model.oldest_ms))
        first_seen = {node: model.first_seen(node) for node in (1, 2)}
        self.assertEqual(
            set(described), {node for node, at_ms in first_seen.items() if at_ms is not None and at_ms < end_ms}
        )
        for node, entry in described.items():
            away = [at_ms for span in entry["disconnected"] for at_ms in range(span["from_ms"], span["to_ms"])]
            seen_ms = max(start_ms, first_seen[node] or 0)
            expected = [at_ms for at_ms in range(seen_ms, end_ms) if not model.is_connected(node, at_ms)]
            self.assertEqual((away, entry["connected"]), (expected, model.is_connected(node, end_ms - 1)))
            lost = model.lost(node, start_ms, end_ms) if start_ms < end_ms else 0
            self.assertEqual(sum(span["events"] for span in entry["lost"]), lost)
            for span in entry["lost"]:
                self.assertEqual((span["from_ms"] % 1_000, span["to_ms"] % 1_000), (0, 0))
                self.assertTrue(span["from_ms"] < end_ms and span["to_ms"] > start_ms)

    @examples(15)
    @given(LOGS, TIMES, TIMES)
    def test_trimming_does_not_change_the_coverage_of_later_times(
        self, log: list[tuple[int, list[PublisherMark]]], trimmed_ms: int, to_ms: int
    ) -> None:
        log = [(10 * distance_ms, marks) for distance_ms, marks in log]
        trimmed_ms *= 10
        to_ms *= 10
        whole, _ = folded(log)
        coverage, _ = folded(log)
        coverage.trim(trimmed_ms)
        for node in set(coverage):
            self.assertEqual(
                coverage.range_coverage(node, trimmed_ms, to_ms), whole.range_coverage(node, trimmed_ms, to_ms)
            )
        forgotten = set(whole) - set(coverage)
        for node in forgotten:
            covered = whole.range_coverage(node, trimmed_ms, trimmed_ms + 10**6)
            self.assertEqual(covered and covered.status, "disconnected", "since before the trimmed time")


class CoverageTests(Case):
    """Single cases, with the expected values written out."""

    def test_an_empty_log_has_no_nodes(self) -> None:
        self.assertEqual(self.described(), {})
        self.assertIsNone(self.coverage.range_coverage(1, 0, 10**15))
        self.assertEqual(self.coverage.step_statuses(1, 0, 1_000, 2), [None, None])

    def test_if_windows_are_unreadable_connected_nodes_have_lost_an_unknown_number_of_events(self) -> None:
        self.fold(10_000, mark(7, connected=True), mark(8, 2, connected=True), mark(9, 3, connected=True))
        self.fold(11_200, mark(7, events=5), mark(9, 3, connected=False))
        self.coverage.skip_unreadable(14_700)
        self.fold(14_700, mark(7, events=1), mark(8, 2, events=1), mark(9, 3, connected=True))
        lost = [{"from_ms": 11_000, "to_ms": 15_000, "events": None}]
        self.assertEqual({node: entry["lost"] for node, entry in self.described().items()}, {7: lost, 8: lost, 9: []})
        self.assertEqual(
            [self.coverage.step_statuses(node, 10_000, 1_000, 5) for node in (7, 9)],
            [
                ["complete", "lossy", "lossy", "lossy", "lossy"],
                ["complete", "disconnected", "disconnected", "disconnected", "disconnected"],
            ],
        )
        covered = self.coverage.range_coverage(8, 12_000, 13_000)
        assert covered is not None
        self.assertEqual((covered.status, covered.lost), ("lossy", 0))
        self.assertEqual(self.coverage.range_coverage(8, 10_000, 11_000), RangeCoverage(0, 0))

    def test_a_counted_loss_in_a_second_with_unreadable_windows_is_not_reported_as_the_total(self) -> None:
        self.fold(10_000, mark(7, connected=True), mark(8, 2, connected=True))
        self.fold(11_200, mark(7, lost=3))
        self.coverage.skip_unreadable(14_700)
        self.fold(14_700, mark(8, 2, lost=3))
        for node in (7, 8):
            self.assertEqual(self.described()[node]["lost"], [{"from_ms": 11_000, "to_ms": 15_000, "events": None}])
            self.assertEqual(self.coverage.range_coverage(node, 11_000, 15_000), RangeCoverage(0, 0, is_uncertain=True))

    def test_a_counted_loss_next_to_unreadable_windows_is_listed_separately(self) -> None:
        self.fold(10_000, mark(7, connected=True, lost=2))
        self.fold(11_200)
        self.coverage.skip_unreadable(14_700)
        self.fold(14_700)
        self.fold(15_100, mark(7, lost=3))
        self.assertEqual([span["events"] for span in self.described()[7]["lost"]], [2, None, 3])

    def test_an_answer_has_the_documented_format(self) -> None:
        self.fold(10_000, mark(7, connected=True, skew_ms=-20))
        self.fold(11_300, mark(7, events=5, lost=2))
        self.fold(11_900, mark(7, events=1, lost=1))
        self.fold(12_100, mark(7, lost=4))
        self.fold(14_000, mark(7, connected=False))
        self.fold(15_000, mark(7, 2, name="renamed", connected=True, skew_ms=5))
        self.fold(16_000, mark(7, 2, name="renamed", connected=False))
        self.fold(17_000)
        expected = {
            "node": 7,
            "name": "renamed",
            "connected": False,
            "skew_ms": 5,
            "late": [],
            "received": 6,
            "lost": [{"from_ms": 11_000, "to_ms": 13_000, "events": 7}],
            "disconnected": [{"from_ms": 14_000, "to_ms": 15_000}, {"from_ms": 16_000, "to_ms": 17_050}],
        }
        self.assertEqual(list(self.coverage.describe_nodes()), [expected])
        self.assertEqual(
            {
                name: self.described(12_500, 15_500)[7][name]
                for name in ("connected", "received", "lost", "disconnected")
            },
            {
                "connected": True,
                "received": 6,
                "lost": [{"from_ms": 12_000, "to_ms": 13_000, "events": 4}],
                "disconnected": [{"from_ms": 14_000, "to_ms": 15_000}],
            },
        )
        self.assertEqual(self.described(to_ms=10_000), {}, "the node was seen later")
        self.assertEqual(list(self.described(10**15, 10**16)[7]["disconnected"]), [])

    def test_a_node_stays_connected_if_a_new_process_replaces_the_old_one(self) -> None:
        self.fold(1_000, mark(1, 1, connected=True))
        self.fold(2_000, mark(1, 1, connected=False), mark(1, 2, connected=True))
        self.fold(2_100, mark(1, 1, events=1), mark(1, 1, connected=False))
        self.fold(3_000)
        self.assertEqual(self.coverage.range_coverage(1, 0, 3_000), RangeCoverage(0, 0))
        self.assertTrue(self.described()[1]["connected"])

    def test_a_refused_publisher_does_not_change_the_node(self) -> None:
        refused = PublisherMark(PublisherId(7, "other", 1), 1, 0, refused=True)
        self.fold(1_000, refused)
        self.assertNotIn(7, self.coverage)
        self.fold(2_000, mark(7, connected=True))
        self.fold(3_000, mark(7, connected=False))
        self.fold(4_000, refused)
        self.assertEqual(
            (self.coverage.name_of(7), self.coverage.range_coverage(7, 3_000, 4_000)),
            ("node-7", RangeCoverage(0, 1_000)),
        )

    def test_a_step_has_the_worst_status_of_its_range(self) -> None:
        self.fold(1_000, mark(1, connected=True), mark(2**32 - 1, connected=True))
        self.fold(2_500, mark(1, lost=3), mark(2**32 - 1, lost=2**64 - 1))
        self.fold(3_500, mark(1, connected=False))
        self.fold(5_000)
        self.assertEqual(
            self.coverage.step_statuses(1, 0, 1_000, 5), [None, "complete", "lossy", "disconnected", "disconnected"]
        )
        self.assertEqual(self.coverage.step_statuses(1, 0, 5_000, 1), ["disconnected"])
        self.assertEqual(self.coverage.step_statuses(2**32 - 1, 0, 5_000, 1), ["lossy"])
        self.assertEqual(self.described()[2**32 - 1]["lost"][0]["events"], 2**64 - 1)

    def test_a_disconnected_node_is_deleted_when_the_log_has_no_events_of_it(self) -> None:
        self.fold(1_000, mark(1, connected=True), mark(2, connected=True))
        self.fold(2_000, mark(1, connected=False))
        self.fold(50_000)
        self.coverage.trim(1_500)
        self.assertEqual(set(self.described()), {1, 2})
        self.coverage.trim(40_000)
        self.assertEqual(set(self.described()), {2})
        self.assertEqual(self.coverage.range_coverage(2, 0, 50_000), RangeCoverage(0, 0))
        self.assertIsNone(self.coverage.range_coverage(2, 0, 40_000), "the log does not contain this time")

    def test_invented_ids_replace_only_disconnected_nodes(self) -> None:
        self.patch(Coverage, "MAX_NODES", 3)
        for node in (1, 2, 3):
            self.fold(1_000 * node, mark(node, connected=True))
        self.fold(4_000, mark(1, connected=False))
        self.assertFalse(self.coverage.truncated)
        self.fold(5_000, mark(4, connected=True))
        self.assertEqual((set(self.described()), self.coverage.truncated), ({2, 3, 4}, True))
        self.fold(6_000, mark(5, connected=True))
        self.assertEqual(set(self.described()), {2, 3, 4})
        self.fold(70_000)
        self.coverage.trim(60_000)
        self.assertFalse(self.coverage.truncated)

    def reconnect_each_second(self, seconds: int) -> None:
        """Let node 1 be disconnected in the first 300 ms of each second, and lose an event."""
        for at_ms in range(1_000, (seconds + 1) * 1_000, 1_000):
            self.fold(at_ms, mark(1, connected=False))
            self.fold(at_ms + 300, mark(1, connected=True, lost=1))

    def test_an_hour_with_a_loss_and_a_disconnection_in_each_second_is_exact(self) -> None:
        self.reconnect_each_second(3_600)
        seconds = {self.coverage.range_coverage(1, at_ms, at_ms + 1_000) for at_ms in range(1_000, 3_601_000, 1_000)}
        self.assertEqual((seconds, self.coverage.truncated), ({RangeCoverage(1, 300)}, False))

    def test_beyond_the_limit_the_oldest_time_is_not_known_and_the_answer_is_truncated(self) -> None:
        self.patch(Coverage, "MAX_SPANS", 2)
        self.reconnect_each_second(4)
        self.assertEqual(self.coverage.step_statuses(1, 1_000, 500, 8), [None] * 4 + ["disconnected", "lossy"] * 2)
        self.assertTrue(self.coverage.truncated)
        self.coverage.trim(3_001)
        self.assertFalse(self.coverage.truncated)
