"""Tests of ``vizd.state.silences``, as one of all folds."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.restored import MAX_AGE_MS, Keyframes, fold
from tests.support.folds.windows import Windows
from vizd.eventlog.marks import SilenceRequest
from vizd.folds import Folds, Settings
from vizd.state.silences import Silence, Silences

MINUTE_MS = 60_000


class SilencesTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.folds = Folds(Settings(MAX_AGE_MS))
        self.silences = self.folds.silences
        self.windows = Windows()

    def store(self, start_ms: int, *requests: SilenceRequest) -> int:
        """Fold a window with these requests, and return its end."""
        window = self.windows.make(start_ms, [], [request.to_mark() for request in requests])
        fold(self.folds, window, MAX_AGE_MS)
        return window.end_ms

    def draw_keyframe(self) -> Keyframes:
        keyframes = Keyframes()
        keyframes.draw(self.folds.projection.position, self.folds)
        return keyframes

    def test_a_silence_holds_from_its_window_for_its_duration(self) -> None:
        from_ms = self.store(1_000, SilenceRequest(MINUTE_MS, (2, 3), "new disks"))
        silence = Silence((2, 3), from_ms, from_ms + MINUTE_MS, "new disks")
        self.assertEqual(self.silences.current, (silence,))
        instants = (from_ms - 1, from_ms, silence.until_ms - 1, silence.until_ms)
        self.assertEqual([self.silences.holding_at(at_ms) for at_ms in instants], [(), (silence,), (silence,), ()])

    def test_listeners_are_called_when_a_silence_begins_and_when_it_expires(self) -> None:
        counts: list[int] = []
        self.silences.listen(lambda: counts.append(len(self.silences.current)))
        from_ms = self.store(1_000, SilenceRequest(MINUTE_MS))
        self.store(30_000)
        self.assertEqual(counts, [1])
        self.store(from_ms + MINUTE_MS)
        self.assertEqual(counts, [1, 0])

    def test_a_silence_replaces_only_one_for_the_same_nodes(self) -> None:
        self.store(1_000, SilenceRequest(9 * MINUTE_MS, (2,)), SilenceRequest(MINUTE_MS, (2, 3)))
        from_ms = self.store(2_000, SilenceRequest(MINUTE_MS, (2,)))
        other, shortened = self.silences.current
        self.assertEqual(other.nodes, (2, 3))
        self.assertEqual(shortened, Silence((2,), from_ms, from_ms + MINUTE_MS))

    def test_off_ends_all_silences(self) -> None:
        self.store(1_000, SilenceRequest(MINUTE_MS), SilenceRequest(MINUTE_MS, (2,)))
        self.store(2_000, SilenceRequest(0))
        self.assertEqual(self.silences.current, ())

    def test_one_silence_too_many_is_ignored(self) -> None:
        self.store(1_000, *(SilenceRequest(MINUTE_MS, (node,)) for node in range(Silences.MAX_SILENCES + 1)))
        nodes = [silence.nodes[0] for silence in self.silences.current]
        self.assertEqual(nodes, list(range(Silences.MAX_SILENCES)))

    def test_a_request_is_no_node_and_no_finding(self) -> None:
        self.store(1_000, SilenceRequest(MINUTE_MS, (2,)))
        self.store(20_000)
        self.assertEqual(self.folds.insight.findings(), [])
        self.assertEqual(list(self.folds.coverage), [])
        self.assertEqual(list(self.folds.publishers), [])

    def test_a_keyframe_has_the_silences_of_its_position(self) -> None:
        self.store(1_000, SilenceRequest(MINUTE_MS, (2,), "new disks"))
        before = self.silences.current
        keyframes = self.draw_keyframe()
        self.store(2_000, SilenceRequest(0))
        keyframes.make_all()
        restored, _ = keyframes.restored()
        self.assertEqual(restored.silences.current, before)

    def test_a_keyframe_of_an_earlier_version_has_no_silences(self) -> None:
        self.store(1_000, SilenceRequest(MINUTE_MS))
        keyframes = self.draw_keyframe()
        keyframes.make_all()
        del keyframes.all[-1].parts["silences"]
        restored, _ = keyframes.restored()
        self.assertEqual(restored.silences.current, ())
