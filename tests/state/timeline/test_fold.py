"""Tests of ``vizd.state.timeline.fold`` and ``vizd.state.timeline.answer``."""

import json
import math
from dataclasses import dataclass, field
from typing import Any

from hypothesis import strategies as st
from twisted.internet.defer import ensureDeferred
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, fsyncs, window_event
from tests.support.folds.windows import Windows, mark
from tests.support.search import examples, given
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import END, START, Window, WindowDraft
from vizd.state.coverage import Coverage
from vizd.state.timeline.answer import timeline_json
from vizd.state.timeline.fold import Timeline
from vizd.state.timeline.histogram import ERROR

COUNT_NAMES = ["wal", "compaction", "lsm", "raft", "swim", "shard", "cache", "heat", "requests", "watch"]
NODE_FIELDS = ["node", "name", "fsync_p50", "fsync_p99", "fsync_max", "pressure", "fsyncs", "liveness", "coverage"]
SWIM = ("Alive", "Suspect", "Confirm", "Leave")


def nearest_rank(values: list[int], percent: int) -> int:
    return sorted(values)[math.ceil(len(values) * percent / 100) - 1]


def node_numbers(answer: dict[str, Any]) -> list[int]:
    return [entry["node"] for entry in answer["nodes"]]


@dataclass
class Model:
    """A simple and slow model: computes the answers from all windows. ``Coverage`` has its own model."""

    coverage: Coverage
    windows: list[Window] = field(default_factory=list)

    def events_between(self, from_ms: int, to_ms: int) -> list[tuple[Window, dict[str, Any]]]:
        """Return all events of the windows that start in a range."""
        inside = [window for window in self.windows if from_ms <= window.start_ms < to_ms]
        return [(window, json.loads(text)) for window in inside for text in window.fragments]

    def has_windows(self, from_ms: int, to_ms: int) -> bool:
        """Return whether a window overlaps one of the seconds in this range."""
        start_ms = math.floor(from_ms / 1_000) * 1_000
        end_ms = math.ceil(to_ms / 1_000) * 1_000
        return any(window.start_ms < end_ms and window.end_ms > start_ms for window in self.windows)

    def kinds(self, node: int, name: str, kind: str, from_ms: int, to_ms: int) -> list[dict[str, Any]]:
        """Return ``data.kind`` of the events about a node in a range that have the type ``name`` and this kind."""
        found = []
        for _, event in self.events_between(from_ms, to_ms):
            data = event["event"]["data"]
            if event["event"]["type"] == name and data["node"] == node and data["kind"]["kind"] == kind:
                found.append(data["kind"])
        return found

    def seen_ms(self, node: int, from_ms: int, to_ms: int) -> int:
        """Return for how long in a range the log existed and a node was connected, if it has ever been."""
        from_ms = max(from_ms, self.windows[0].start_ms, self.coverage.first_seen_ms(node) or 0)
        covered = self.coverage.range_coverage(node, from_ms, to_ms)
        return max(0, to_ms - from_ms) - (covered.disconnected_for_ms if covered else 0)

    def liveness(self, node: int, from_ms: int, to_ms: int) -> str | None:
        swim = [
            event["event"]["data"]["kind"].lower()
            for _, event in self.events_between(0, to_ms)
            if event["event"]["type"] == "Swim" and event["event"]["data"]["node"] == node
        ]
        if swim:
            return str(swim[-1])
        [is_open] = self.coverage.step_connections(node, to_ms - 1, 1, 1)
        if is_open is None:
            return None
        return "connected" if is_open else "unknown"


EVENTS = st.lists(
    st.builds(
        lambda node, ms, owner: window_event("Wal.Fsync", node=node, ms=ms, owner=owner),
        st.integers(1, 3),
        st.integers(0, 40) | st.integers(0, 32_767),
        st.none() | st.integers(0, 3),
    )
    | st.builds(
        lambda node, ratio: window_event("Lsm.WritePressureUpdate", node=node, ratio=ratio),
        st.integers(1, 3),
        st.sampled_from((0.0, 0.1, 0.9, 1.0, float("nan"), 1e-9)),
    )
    | st.builds(lambda node, kind: window_event(f"Swim.{kind}", node=node), st.integers(1, 3), st.sampled_from(SWIM))
    | st.sampled_from(
        (window_event("Cache", name="c"), window_event("Raft.StepDown", shard=1), window_event("SlotHeat", node=9))
    ),
    max_size=6,
)
MARKS = st.lists(
    st.builds(
        mark, st.integers(1, 3), lost=st.sampled_from((0, 0, 2)), connected=st.sampled_from((None, None, True, False))
    ),
    max_size=2,
)
LOGS = st.lists(st.tuples(st.integers(0, 4_000), st.integers(1, 1_500), EVENTS, MARKS), max_size=14)
"""For each window, the milliseconds since the previous one, its length, its events and its marks."""
RANGE = st.none() | st.integers(0, 40_000) | st.integers(0, 40).map(lambda second: second * 1_000)


class Case(SynchronousTestCase):
    """Provides a timeline, and folds windows into it."""

    def setUp(self) -> None:
        self.reset()

    def reset(self, **bounds: int) -> None:
        for name, value in bounds.items():
            self.patch(Timeline, name, value)
        self.coverage = Coverage()
        self.timeline = Timeline(self.coverage)
        self.windows = Windows()
        self.model = Model(self.coverage)

    def fold(
        self,
        at_ms: int,
        *events: WindowEvent,
        marks: tuple[PublisherMark, ...] | list[PublisherMark] = (),
        length_ms: int = 50,
    ) -> None:
        window = self.windows.make(at_ms, events, marks, length_ms)
        self.model.windows.append(window)
        self.coverage.fold(window)
        self.timeline.fold(window)

    def ask(
        self, from_ms: int | None = None, to_ms: int | None = None, step_ms: int | None = None, *nodes: int
    ) -> dict[str, Any]:
        steps = self.timeline.steps(from_ms, to_ms, step_ms)
        answer: dict[str, Any] = json.loads(b"".join(timeline_json(self.timeline, steps, nodes)))
        return answer

    def node(self, number: int, **asked: int) -> dict[str, Any]:
        """Return the object of one node in the answer."""
        [found] = [entry for entry in self.ask(**asked)["nodes"] if entry["node"] == number]
        return dict(found)


class ModelTests(Case):
    """Compares the answers with the model."""

    @examples(37)
    @given(LOGS, RANGE, RANGE, st.none() | st.sampled_from((1, 1_000, 3_000, 10_000)), st.integers(0, 14))
    def test_each_value_matches_the_events_of_its_step(
        self,
        log: list[tuple[int, int, list[WindowEvent], list[PublisherMark]]],
        from_ms: int | None,
        to_ms: int | None,
        step_ms: int | None,
        asked_at: int,
    ) -> None:
        self.reset()
        at_ms = 0
        for number, (distance_ms, length_ms, events, marks) in enumerate(log):
            at_ms += distance_ms
            self.fold(at_ms, *events, marks=marks, length_ms=length_ms)
            if number == asked_at:  # A request does not change later answers.
                self.ask()
        answer = self.ask(from_ms, to_ms, step_ms)
        self.assertEqual((list(answer), list(answer["counts"])), (["from", "step_ms", "counts", "nodes"], COUNT_NAMES))
        if not log:
            self.assertEqual((answer["from"], answer["nodes"], answer["counts"]["wal"]), (None, [], []))
            return
        steps = len(answer["counts"]["wal"])
        edges = [answer["from"] + number * answer["step_ms"] for number in range(steps + 1)]
        newest_ms = max(window.end_ms for window in self.model.windows)
        end_ms = newest_ms if to_ms is None else min(to_ms, newest_ms)
        start_ms = max(from_ms or 0, self.model.windows[0].start_ms)
        if start_ms < end_ms:
            self.assertTrue(edges[0] <= start_ms < edges[1] and edges[-2] < end_ms <= edges[-1], edges)
        else:
            self.assertEqual(steps, 0)
        for number in range(steps):
            self.check_counts(answer, number, edges[number], edges[number + 1])
        self.assertEqual(node_numbers(answer), sorted(node_numbers(answer)))
        entries = {entry["node"]: entry for entry in answer["nodes"]}
        without_values = {name: [None] * steps for name in NODE_FIELDS[2:]}
        for node in (1, 2, 3):
            for number in range(steps):
                self.check_node(node, entries.get(node, without_values), number, edges[number], edges[number + 1])

    def check_counts(self, answer: dict[str, Any], step: int, from_ms: int, to_ms: int) -> None:
        found = [answer["counts"][name][step] for name in COUNT_NAMES]
        if not self.model.has_windows(from_ms, to_ms):
            self.assertEqual(found, [None] * len(COUNT_NAMES))
            return
        types = [event["event"]["type"] for _, event in self.model.events_between(from_ms, to_ms)]
        names = ["Wal", "Compaction", "Lsm", "Raft", "Swim", "Shard", "Cache", "SlotHeat", "Requests", "Watch"]
        self.assertEqual(found, [types.count(name) for name in names])

    def check_node(self, node: int, entry: dict[str, Any], step: int, from_ms: int, to_ms: int) -> None:
        values = {name: entry[name][step] for name in NODE_FIELDS[2:]}
        durations_ms = [kind["ms"] for kind in self.model.kinds(node, "Wal", "Fsync", from_ms, to_ms)]
        self.assertEqual(values["fsync_max"], max(durations_ms, default=None))
        step_s = (to_ms - from_ms) // 1_000
        is_over = any(window.end_ms >= to_ms for window in self.model.windows)
        is_seen = 10 * self.model.seen_ms(node, from_ms, to_ms) >= 9 * (to_ms - from_ms)
        rate = round(len(durations_ms) / step_s, 2) if durations_ms and is_over and is_seen else None
        self.assertEqual(values["fsyncs"], rate)
        for name, percent in (("fsync_p50", 50), ("fsync_p99", 99)):
            if durations_ms:
                expected = nearest_rank(durations_ms, percent)
                self.assertLessEqual(abs(values[name] - expected), expected * ERROR)
            else:
                self.assertIsNone(values[name])
        ratios = [kind["ratio"] for kind in self.model.kinds(node, "Lsm", "WritePressureUpdate", from_ms, to_ms)]
        self.assertEqual(values["pressure"], max((ratio for ratio in ratios if ratio is not None), default=None))
        self.assertEqual(values["liveness"], self.model.liveness(node, from_ms, to_ms))
        covered = self.coverage.range_coverage(node, from_ms, to_ms)
        has_windows = self.model.has_windows(from_ms, to_ms)
        status = covered.status if covered and has_windows else None
        self.assertEqual(values["coverage"], status)


class TimelineTests(Case):
    """Single cases, with the expected values written out."""

    def test_before_the_first_window_the_answer_is_empty(self) -> None:
        empty = {"from": None, "step_ms": 1_000, "counts": {name: [] for name in COUNT_NAMES}, "nodes": []}
        self.assertEqual(self.ask(), empty)
        self.assertEqual(self.ask(5, 10**15, 1_000, 1, 2), empty)

    def test_an_answer_has_the_documented_format(self) -> None:
        self.fold(10_000, marks=[mark(1, connected=True)])
        self.fold(11_000, *fsyncs(3, node=1), window_event("Swim.Alive", node=2))
        self.fold(13_200, window_event("Lsm.WritePressureUpdate", node=1, ratio=0.9), marks=[mark(1, connected=False)])
        self.assertEqual(
            self.ask(),
            {
                "from": 10_000,
                "step_ms": 1_000,
                "counts": {name: [0, 0, None, 0] for name in COUNT_NAMES}
                | {"wal": [0, 3, None, 0], "swim": [0, 1, None, 0], "lsm": [0, 0, None, 1]},
                "nodes": [
                    {
                        "node": 1,
                        "name": "node-1",
                        "fsync_p50": [None, 1, None, None],
                        "fsync_p99": [None, 2, None, None],
                        "fsync_max": [None, 2, None, None],
                        "pressure": [None, None, None, 0.9],
                        "fsyncs": [None, 3, None, None],
                        "liveness": ["connected", "connected", "connected", "unknown"],
                        "coverage": ["complete", "complete", None, "disconnected"],
                    },
                    {
                        "node": 2,
                        "name": None,
                        "fsync_p50": [None] * 4,
                        "fsync_p99": [None] * 4,
                        "fsync_max": [None] * 4,
                        "pressure": [None] * 4,
                        "fsyncs": [None] * 4,
                        "liveness": [None, "alive", "alive", "alive"],
                        "coverage": [None] * 4,
                    },
                ],
            },
        )
        self.assertEqual(list(self.ask()["nodes"][0]), NODE_FIELDS)

    def test_the_answer_has_the_requested_nodes_that_are_known(self) -> None:
        self.fold(1_000, *(window_event("Wal.Fsync", node=node) for node in (1, 2, 2**32 - 1)))
        self.assertEqual(node_numbers(self.ask()), [1, 2, 2**32 - 1])
        asked = self.ask(None, None, None, 2**32 - 1, 77)
        self.assertEqual((node_numbers(asked), asked["counts"]["wal"]), ([2**32 - 1], [3]))

    def test_a_window_counts_in_the_second_in_which_it_starts(self) -> None:
        self.fold(1_999, *fsyncs(1), length_ms=900)
        self.fold(3_000, *fsyncs(1))
        self.assertEqual(self.ask()["counts"]["wal"], [1, 0, 1])

    def test_while_the_daemon_was_paused_there_is_no_data(self) -> None:
        self.fold(1_000, length_ms=50)
        self.fold(2_000, length_ms=60_000)
        self.fold(62_000)
        wal = self.ask()["counts"]["wal"]
        self.assertEqual((wal[:11], set(wal[11:-1]), wal[-1]), ([0] * 11, {None}, 0))

    def test_a_range_is_cut_to_the_log(self) -> None:
        for second in range(100, 110):
            self.fold(second * 1_000, *fsyncs(1))
        for from_ms, to_ms in ((0, 50_000), (200_000, None), (105_000, 105_000), (0, 0)):
            answer = self.ask(from_ms, to_ms)
            self.assertEqual((answer["counts"]["wal"], answer["nodes"]), ([], []), (from_ms, to_ms))
        whole = self.ask(0, 2**64 - 1)
        self.assertEqual((whole["from"], whole["counts"]["wal"]), (100_000, [1] * 10))
        self.assertEqual(self.ask(103_999, 105_001)["counts"]["wal"], [1, 1, 1])

    def test_steps_can_have_any_width(self) -> None:
        for second in range(100, 110):
            self.fold(second * 1_000, *fsyncs(1))
        self.assertEqual(self.ask(step_ms=4_000)["counts"]["wal"], [4, 4, 2])
        huge = self.ask(step_ms=2**64 - 1)
        self.assertEqual((huge["from"], huge["counts"]["wal"]), (0, [10]))

    def test_older_records_are_coarser_and_still_correct(self) -> None:
        for second in range(3_000):
            ms = second * 7 % 40
            self.fold(
                second * 1_000, window_event("Wal.Fsync", node=1, ms=ms), window_event("Wal.Fsync", node=1, ms=50)
            )
        answer = self.ask()
        self.assertEqual((answer["step_ms"], set(answer["counts"]["wal"])), (20_000, {40}))
        node = self.node(1)
        self.assertEqual((set(node["fsync_max"]), set(node["fsync_p99"])), ({50}, {49}))
        self.assertTrue(all(abs(p50 - 44) <= 8 for p50 in node["fsync_p50"]), node["fsync_p50"])
        self.assertEqual(self.ask(step_ms=1_000)["step_ms"], 10_000, "rounded up to the width of the available records")
        self.assertEqual(self.ask(2_800_000, step_ms=1_000)["counts"]["wal"], [2] * 200)

    def test_times_that_the_log_has_deleted_are_not_in_the_answer(self) -> None:
        for second in range(100):
            self.fold(second * 1_000, *fsyncs(1))
        self.timeline.trim(40_500)
        self.coverage.trim(40_500)
        answer = self.ask()
        self.assertEqual((answer["from"], len(answer["counts"]["wal"])), (40_000, 60))
        for second in range(100, 400):
            self.fold(second * 1_000)
        self.timeline.trim(300_000)
        for second in range(400, 410):
            self.fold(second * 1_000)
        self.assertEqual(self.ask()["nodes"], [], "a node without data is deleted")
        self.fold(410_000, *fsyncs(2))
        self.assertEqual(self.node(1)["fsync_max"][-1], 1)

    def test_the_last_report_of_swim_stays_valid_unless_the_node_left(self) -> None:
        self.fold(0, window_event("Swim.Suspect", node=1), window_event("Swim.Leave", node=2))
        for second in range(1, 400):
            self.fold(second * 1_000)
            self.timeline.trim(second * 1_000 - 10_000)
        [only] = self.ask()["nodes"]
        self.assertEqual((only["node"], set(only["liveness"])), (1, {"suspect"}))

    def test_a_jump_of_the_clock_leaves_steps_without_data(self) -> None:
        self.fold(1_000, *fsyncs(1))
        self.fold(10**12, *fsyncs(1))
        self.assertEqual(self.ask(10**12 - 3_000)["counts"]["wal"], [None, None, None, 1])
        wal = self.ask()["counts"]["wal"]
        self.assertEqual((wal[0], wal[-1], set(wal[1:-1])), (1, 1, {None}))
        self.assertLess(len(wal), 250)


class LogTests(Case):
    """With windows that are read from a log."""

    def test_reading_the_log_again_results_in_the_same_answers(self) -> None:
        log = MemoryLog("test", 3_600_000, 1 << 30)
        followed = Timeline(Coverage())
        again = Timeline(Coverage())

        def fold(timeline: Timeline, window: Window) -> None:
            timeline.coverage.fold(window)
            timeline.fold(window)

        log.listen(lambda window: fold(followed, window))
        for number in range(600):
            events = [*fsyncs(number % 7, node=number % 3), window_event("Swim.Alive", node=number)]
            facets = [facet for facet, _ in events]
            texts = [text for _, text in events]
            log.append(WindowDraft(50 * number, 50, facets, texts, [mark(number % 3, lost=int(number % 50 == 0))]))
        self.assertGreater(log.tail.seq, 100, "most of it is sealed")
        position = START
        while position != log.head:
            excerpt = self.successResultOf(ensureDeferred(log.read_excerpt(position, END, lambda _: True)))
            for window in excerpt.windows:
                fold(again, window)
            position = excerpt.position
        self.assertEqual([*timeline_json(again, again.steps())], [*timeline_json(followed, followed.steps())])
        self.assertEqual([*again.coverage.describe_nodes()], [*followed.coverage.describe_nodes()])


class BoundsTests(Case):
    """Invented ids and many events do not exceed the limits."""

    def test_beyond_the_limit_new_nodes_are_left_out_and_the_answer_is_truncated(self) -> None:
        self.reset(MAX_NODES=3)
        self.fold(1_000, *(window_event("Wal.Fsync", node=node) for node in range(1, 6)))
        self.fold(2_000, *(window_event("Swim.Alive", node=node) for node in range(1, 6)))
        answer = self.ask()
        self.assertEqual(node_numbers(answer), [1, 2, 3])
        self.assertEqual((list(answer)[-1], answer["truncated"]), ("truncated", True))
        self.assertEqual(answer["counts"]["wal"], [5, 0], "the counts include all nodes")

    def test_a_publishing_node_replaces_one_that_does_not_publish(self) -> None:
        self.reset(MAX_NODES=3)
        self.fold(1_000, *(window_event("Wal.Fsync", node=node, ms=5) for node in range(1, 6)))
        self.fold(2_000, window_event("Wal.Fsync", node=9, ms=7), marks=[mark(9, connected=True)])
        self.fold(3_000, window_event("Wal.Fsync", node=9, ms=7), marks=[mark(9, connected=None)])
        self.fold(4_000, *(window_event("Wal.Fsync", node=node, ms=6) for node in (1, 2, 3, 9)))
        longest_ms = {entry["node"]: entry["fsync_max"] for entry in self.ask()["nodes"]}
        self.assertEqual(longest_ms[9], [None, None, 7, 6])
        self.assertEqual((len(longest_ms), self.timeline.truncated), (3, True))
        for node in set(longest_ms) - {9}:
            self.assertEqual(longest_ms[node], [5, None, None, 6])

    def test_the_memory_is_bounded(self) -> None:
        self.reset(MAX_BYTES=60_000)
        values = [window_event("Wal.Fsync", node=node, ms=1 << bit) for bit in range(15) for node in (1, 2)]
        for second in range(2_000):
            self.fold(second * 1_000, *values)
            self.assertLess(self.timeline.memory_bytes, 60_000 + 130_000)
        self.assertEqual(self.node(1)["fsync_max"][-1], 1 << 14)
        self.assertTrue(self.timeline.truncated)

    def test_windows_can_be_folded_between_the_slices_of_a_long_answer(self) -> None:
        for second in range(300):
            self.fold(second * 1_000, *(window_event("Wal.Fsync", node=node, ms=node) for node in range(1, 21)))
        slices = [*timeline_json(self.timeline, self.timeline.steps())]
        self.assertGreater(len(slices), 10)
        between = []
        for text in timeline_json(self.timeline, self.timeline.steps()):
            between.append(text)
            second += 1
            self.fold(second * 1_000, *fsyncs(5, node=second))
        self.assertEqual(b"".join(between), b"".join(slices))

    def test_a_step_has_no_rate_of_fsyncs_until_it_is_over(self) -> None:
        for at_ms in range(0, 1_100, 50):
            self.fold(at_ms, *fsyncs(1))
        self.assertEqual(self.node(1)["fsyncs"], [20, None])
        for at_ms in range(1_100, 2_000, 50):
            self.fold(at_ms, *fsyncs(1))
        self.assertEqual(self.node(1)["fsyncs"], [20, 20])

    def send_steadily(self, from_ms: int, to_ms: int) -> None:
        """Connect node 1, and let it send 50 fsyncs and count 100 writes a second."""
        counters = window_event("Lsm.Operations", node=1, owner=0, writes_begun=10)
        self.fold(from_ms, marks=[mark(1, connected=True)], length_ms=0)
        for at_ms in range(from_ms, to_ms, 100):
            self.fold(at_ms, *fsyncs(5), counters, length_ms=100)

    def rates(self) -> list[tuple[float | None, float | None]]:
        [node] = self.ask(step_ms=5_000)["nodes"]
        return list(zip(node["fsyncs"], node["engine_writes"], strict=True))

    def test_the_first_step_of_the_log_has_no_rates_if_it_is_partial(self) -> None:
        self.send_steadily(4_000, 10_000)
        self.assertEqual(self.rates(), [(None, None), (50, 100)])
        self.assertIsNotNone(self.ask(step_ms=5_000)["nodes"][0]["fsync_p99"][0])

    def test_a_step_that_is_nine_tenths_covered_keeps_its_rates(self) -> None:
        self.send_steadily(500, 10_000)
        self.assertEqual(self.rates(), [(45, 90), (50, 100)])

    def test_the_steps_in_which_a_node_connects_and_disconnects_have_no_rates(self) -> None:
        self.fold(0)
        self.send_steadily(3_000, 11_000)
        self.fold(11_000, marks=[mark(1, connected=False)])
        self.send_steadily(18_000, 25_000)
        self.assertEqual(self.rates(), [(None, None), (50, 100), (None, None), (None, None), (50, 100)])

    def test_a_step_that_ends_while_the_answer_is_written_has_no_rates(self) -> None:
        counters = window_event("Lsm.Operations", node=1, owner=0, writes_begun=5)
        # The counts of this many steps take several slices, and come before the nodes.
        for second in range(300):
            self.fold(second * 1_000, *fsyncs(1), counters)
        slices = timeline_json(self.timeline, self.timeline.steps(step_ms=1_000))
        first_slice = next(slices)
        self.fold(299_950, *fsyncs(1))
        [node] = json.loads(first_slice + b"".join(slices))["nodes"]
        self.assertEqual((node["fsyncs"][-2:], node["engine_writes"][-2:]), ([1, None], [5, None]))

    def test_invalid_fragments_are_ignored(self) -> None:
        facet, text = window_event("Swim.Alive", node=1)
        self.fold(1_000, (facet, b'{"other":true}'), (facet, text), (window_event("Wal.Fsync", node=2)[0], b"{}"))
        self.assertEqual(self.node(1)["liveness"], ["alive"])

    def test_the_pressure_is_the_f32_that_the_node_sent(self) -> None:
        for second, ratio in enumerate((0.1, 0.9, 1e-10, 3.4028234663852886e38, -1.5)):
            self.fold(second * 1_000, window_event("Lsm.WritePressureUpdate", node=1, ratio=ratio, owner=3))
        expected = [0.1, 0.9, 1e-10, 3.4028235e38, -1.5]
        self.assertEqual(self.node(1)["pressure"], expected)
