"""Tests of ``vizd.folds``."""

from typing import Any, cast

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.small_blocks import seal_early
from tests.support.eventlog.state_machine import now
from tests.support.events.decoded import WindowEvent, fsyncs, window_event
from tests.support.folds.logged_cluster import LoggedCluster
from tests.support.folds.state_model import view_contents
from tests.support.folds.windows import mark
from vizd import folds
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.segment import Segment
from vizd.eventlog.window import START, Window, WindowDraft
from vizd.eventlog.window_builder import ReceivedMessage, WindowBuilder
from vizd.folds import Folds, Settings
from vizd.state.newest.keyframe import restore_projection
from vizd.state.timeline.fold import Timeline


class Refusal(Exception):
    pass


def refuse(_time_ms: int) -> None:
    raise Refusal


class Broken:
    """A fold that raises an exception after it has folded a window."""

    def __init__(self, whole: Any) -> None:
        self._whole = whole
        self.folded = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._whole, name)

    def fold(self, window: Window) -> None:
        self._whole.fold(window)
        self.folded += 1
        raise Refusal


class FoldsTests(SynchronousTestCase):
    """The folds follow the log."""

    MAX_AGE_MS = 3_000

    def setUp(self) -> None:
        seal_early(self.patch)
        self.patch(Segment, "MAX_AGE_MS", 300)
        self.folds = Folds(Settings(self.MAX_AGE_MS))
        self.log = MemoryLog("test", self.MAX_AGE_MS, 1 << 30, keyframe=self.folds.state_pieces)
        self.folds.subscribe_to(self.log)
        self.windows: list[Window] = []
        self.log.listen(self.windows.append)

    def add(self, events: list[WindowEvent] | None = None, *marks: PublisherMark, length_ms: int = 50) -> None:
        events = events or []
        facets, fragments = [facet for facet, _ in events], [text for _, text in events]
        self.log.append(WindowDraft(self.log.head.end_ms or 1_000, length_ms, facets, fragments, marks))

    def test_a_finding_opens_in_time_if_the_clock_is_set_back_by_an_hour(self) -> None:
        began_ms, node = 10**12, PublisherId(1, "n1", 1)
        builder = WindowBuilder(self.log, began_ms, 0)
        for now_ms in range(1_000, 120_000, 1_000):
            connected = {1_000: True, 70_000: False}.get(now_ms)
            messages = (
                []
                if connected is None
                else [ReceivedMessage(PublisherMark(node, 1, 0, connected=connected), [], [], 0)]
            )
            set_back_ms = 3_600_000 if now_ms >= 60_000 else 0
            builder.tick(messages, began_ms + now_ms - set_back_ms, now_ms)
            if self.folds.insight.open_findings():
                break
        self.assertEqual(now_ms, 75_000, "5 s after the node has disconnected")

    def test_a_keyframe_that_cannot_be_created_is_logged_and_the_log_continues(self) -> None:
        whole = self.folds.projection.view

        def unmakable() -> Any:
            yield b"some"
            raise OverflowError("can't serialize ints >= 2**64")

        self.patch(folds, "encode_view", lambda _: unmakable())
        for _ in range(40):
            self.add(fsyncs(1))
        self.assertEqual(len(self.windows), 40)
        self.assertGreater(len(self.flushLoggedErrors(OverflowError)), 1)
        keyframe = now(self.log.read_keyframe(self.log.head))
        self.assertEqual(keyframe.position, START, "the beginning of the log, which needs no pieces")
        self.assertEqual(self.folds.projection.view().position, whole().position)

    def test_all_folds_have_folded_a_window_before_the_next_listener_is_called(self) -> None:
        def listener(window: Window) -> None:
            self.assertEqual(self.folds.projection.position, window.position)
            self.assertEqual((self.folds.coverage.newest_ms, 3 in self.folds.coverage), (window.end_ms, True))
            self.assertIn(7, self.folds.timeline.nodes)
            self.assertNotIn("node-silent", self.folds.insight.no_data)
            heard.append(window)

        heard: list[Window] = []
        self.log.listen(listener)
        for _ in range(3):
            self.add(fsyncs(1, node=7), mark(3, connected=True, events=1))
        self.assertEqual(len(heard), 3)

    def test_an_incident_ends_after_the_configured_time(self) -> None:
        for end_s in (5, 20):
            cluster = LoggedCluster(incident_end_ms=end_s * 1_000)
            cluster.connect(1, 2)
            cluster.happen([window_event("Swim.Confirm", node=2)])
            cluster.wait(3)
            cluster.happen([window_event("Swim.Alive", node=2)])
            cluster.wait(end_s - 1)
            self.assertEqual(len(cluster.folds.incidents.open_incidents()), 1)
            cluster.wait(2)
            self.assertEqual(cluster.folds.incidents.open_incidents(), [])

    def test_a_fold_that_fails_is_logged_and_stops_neither_the_others_nor_the_log(self) -> None:
        folds = self.folds
        broken = [Broken(each) for each in (folds.projection, folds.coverage, folds.timeline, folds.insight)]
        folds.projection, folds.coverage, folds.timeline, folds.insight = cast(Any, broken)
        for count in range(1, 4):
            self.add(fsyncs(1), mark(1, connected=True, events=1))
            self.assertEqual(len(self.flushLoggedErrors(Refusal)), 4)
            self.assertEqual(([each.folded for each in broken], self.log.head.seq), ([count] * 4, count))
        self.assertEqual(len(self.windows), 3)

    def test_a_trim_that_fails_is_logged_and_stops_neither_the_others_nor_the_log(self) -> None:
        self.add(fsyncs(1))
        self.patch(self.folds.timeline, "trim", refuse)
        trimmed_ms: list[int] = []
        self.patch(self.folds.incidents, "trim", trimmed_ms.append)
        self.add(fsyncs(1))
        self.assertEqual(len(self.flushLoggedErrors(Refusal)), 1)
        self.assertEqual((len(self.windows), trimmed_ms), (2, [self.log.oldest_start_ms]))
        self.assertEqual(self.folds.failed_ms, self.log.head.end_ms)

    def test_a_window_is_folded_even_if_the_missing_ones_before_it_cannot_be_skipped(self) -> None:
        for _ in range(3):
            self.add(fsyncs(1))
        again = Folds(Settings(self.MAX_AGE_MS))
        self.patch(again.coverage, "skip_unreadable", refuse)
        for window in (self.windows[0], self.windows[2]):
            again.fold(window, self.log.oldest_start_ms)
        self.assertEqual(len(self.flushLoggedErrors(Refusal)), 1)
        self.assertEqual((again.projection.position, again.failed_ms), (self.log.head, self.log.head.end_ms))

    def test_the_folds_are_trimmed_with_the_log(self) -> None:
        words: list[str] = []
        self.folds.insight.listen(lambda finding, word: words.append(word) if finding.rule == "node-silent" else None)
        self.add(fsyncs(1), mark(1, connected=True, lost=3))
        self.add([], mark(1, connected=False))
        for _ in range(100):
            self.add([], mark(2, connected=True))
        self.assertGreater(self.log.oldest.seq, 10)
        oldest_ms = self.log.oldest_start_ms
        steps = self.folds.timeline.steps()
        assert steps is not None and oldest_ms is not None
        self.assertEqual((self.folds.coverage.oldest_ms, steps.from_s), (oldest_ms, oldest_ms // 1_000))
        for _ in range(20):
            self.add(length_ms=1_000)
        self.assertNotIn(1, self.folds.coverage)
        self.assertIn(2, self.folds.coverage)
        self.assertEqual(words, ["opened"], "the length of the log does not decide who is a member")
        self.add([], mark(1, connected=True))
        for _ in range(100):
            self.add([], mark(2, connected=True))
        self.assertEqual(
            (words, [each.rule for each in self.folds.insight.findings()]), (["opened", "closed"], ["node-lossy"])
        )

    def test_the_state_is_truncated_after_windows_that_could_not_be_read(self) -> None:
        self.add([window_event("Swim.Alive", node=1)])
        for _ in range(3):
            self.add(fsyncs(1))
        again = Folds(Settings(self.MAX_AGE_MS))
        for window in (self.windows[0], self.windows[3]):
            again.fold(window, self.log.oldest_start_ms)
        view = again.projection.view()
        self.assertEqual((view.position, view.truncated, len(again.projection)), (self.log.head, True, 2))
        self.assertFalse(self.folds.projection.view().truncated)

    def test_connected_nodes_have_lost_events_in_windows_that_could_not_be_read(self) -> None:
        one = PublisherId(1, "one", 1)
        self.add([], PublisherMark(one, 1, 0, connected=True), length_ms=1_000)
        for _ in range(2):
            self.add(fsyncs(1), length_ms=1_000)
        again = Folds(Settings(self.MAX_AGE_MS))
        for window in (self.windows[0], self.windows[2]):
            again.fold(window, self.log.oldest_start_ms)
        self.assertEqual([lost["events"] for node in again.coverage.describe_nodes() for lost in node["lost"]], [None])
        self.assertEqual([node["lost"] for node in self.folds.coverage.describe_nodes()], [[]])

    def test_gauges_expire_with_the_log(self) -> None:
        self.add([*fsyncs(1), window_event("Swim.Alive", node=1)])
        self.add(length_ms=self.MAX_AGE_MS)
        self.assertEqual(len(self.folds.projection), 2)
        self.add(length_ms=1)
        self.assertEqual(len(self.folds.projection), 1)

    def test_a_keyframe_is_the_state_at_the_time_of_the_request(self) -> None:
        self.add([*fsyncs(1), window_event("Swim.Alive", node=1)], mark(1, connected=True, events=2))
        keyframe, before = self.folds.state_pieces(), view_contents(self.folds.projection.view())
        self.add([*fsyncs(1, node=2), window_event("Swim.Leave", node=1)])
        restored = self.folds.new_projection()
        for _ in restore_projection(restored, keyframe):
            pass
        self.assertEqual(view_contents(restored.view()), before)
        for _ in range(2):
            self.add(length_ms=self.MAX_AGE_MS)
        for window in self.windows[1:]:
            restored.fold(window)
        self.assertEqual(view_contents(restored.view()), view_contents(self.folds.projection.view()))

    def test_the_timeline_includes_a_publisher_from_its_first_window_on(self) -> None:
        spoken_of = [window_event("Swim.Alive", node=node) for node in range(Timeline.MAX_NODES)]
        self.add(spoken_of, mark(5_000, connected=True, events=len(spoken_of)))
        for _ in range(2):
            self.add(fsyncs(1, node=7_000), mark(7_000, connected=True, events=1))
        self.assertIn(7_000, self.folds.timeline.nodes)
