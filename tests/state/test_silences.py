"""Tests of ``vizd.state.silences``, as one of all folds."""

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from tests.support.actions import begin, end
from tests.support.folds.restored import MAX_AGE_MS, Keyframes, fold
from tests.support.folds.windows import Windows
from vizd.eventlog.marks import SilenceRequest
from vizd.eventlog.requests import OperatorRequest
from vizd.folds import Folds, Settings
from vizd.state.codec import KeyframeCodec
from vizd.state.silences import Silence, Silences

MINUTE_MS = 60_000


class SilencesCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.folds = Folds(Settings(MAX_AGE_MS))
        self.silences = self.folds.silences
        self.windows = Windows()

    def store(self, start_ms: int, *requests: OperatorRequest) -> int:
        """Fold a window with these requests, and return its end."""
        window = self.windows.make(start_ms, requests=requests)
        fold(self.folds, window, MAX_AGE_MS)
        return window.end_ms

    def draw_keyframe(self) -> Keyframes:
        keyframes = Keyframes()
        keyframes.draw(self.folds.projection.position, self.folds)
        return keyframes

    def assertPending(self, *requests: OperatorRequest) -> None:
        self.assertEqual([each.id for each in self.silences.pending], [each.id for each in requests])


class SilencesTests(SilencesCase):
    def test_a_silence_holds_from_its_window_for_its_duration(self) -> None:
        request = begin(MINUTE_MS, 2, 3, reason="new disks")
        from_ms = self.store(1_000, request)
        silence = Silence((2, 3), from_ms, from_ms + MINUTE_MS, "new disks", request.id, "Ana", made_ms=from_ms)
        self.assertEqual(self.silences.current, (silence,))
        instants = (from_ms - 1, from_ms, silence.until_ms - 1, silence.until_ms)
        self.assertEqual([self.silences.holding_at(at_ms) for at_ms in instants], [(), (silence,), (silence,), ()])

    def test_listeners_are_called_when_a_silence_begins_and_when_it_expires(self) -> None:
        counts: list[int] = []
        self.silences.listen(lambda: counts.append(len(self.silences.current)))
        from_ms = self.store(1_000, begin(MINUTE_MS))
        self.store(30_000)
        self.assertEqual(counts, [1])
        self.store(from_ms + MINUTE_MS)
        self.assertEqual(counts, [1, 0])

    def test_a_silence_replaces_only_the_active_one_of_its_owner_for_the_same_nodes(self) -> None:
        others = begin(MINUTE_MS, 2, 3), begin(MINUTE_MS, 2, by="Bo"), begin(MINUTE_MS, 2, from_ms=MINUTE_MS)
        own, shorter = begin(9 * MINUTE_MS, 2), begin(MINUTE_MS, 2)
        self.store(1_000, own, *others)
        self.store(2_000, shorter)
        self.assertPending(*others, shorter)
        self.assertEqual([each.id for each in self.silences.ended_by(shorter.id)], [own.id])

    def test_a_planned_silence_replaces_only_one_with_the_same_start(self) -> None:
        others = begin(9 * MINUTE_MS, 2), begin(MINUTE_MS, 2, from_ms=MINUTE_MS + 1)
        longer = begin(2 * MINUTE_MS, 2, from_ms=MINUTE_MS)
        self.store(1_000, begin(MINUTE_MS, 2, from_ms=MINUTE_MS), *others)
        self.store(2_000, longer)
        self.assertPending(*others, longer)

    def test_a_planned_silence_is_current_only_in_its_time(self) -> None:
        self.store(1_000, begin(MINUTE_MS, from_ms=MINUTE_MS))
        # A daemon that stores nothing asks in this way.
        self.assertEqual(self.silences.holding_at(MINUTE_MS), self.silences.pending)
        counts = []
        for start_ms in (MINUTE_MS - 100, MINUTE_MS, 2 * MINUTE_MS):
            self.store(start_ms)
            counts.append(len(self.silences.current))
        self.assertEqual(counts, [0, 1, 0])

    def test_a_request_ends_one_silence_or_all(self) -> None:
        first, second, planned = begin(MINUTE_MS), begin(MINUTE_MS, by="Bo"), begin(MINUTE_MS, from_ms=MINUTE_MS)
        self.store(1_000, first, second, planned)
        self.store(2_000, end(first, by="Bo"))
        self.assertPending(second, planned)
        self.store(3_000, end(None))
        self.assertPending()

    def test_one_silence_too_many_is_ignored(self) -> None:
        self.store(1_000, *(begin(MINUTE_MS, node) for node in range(Silences.MAX_SILENCES + 1)))
        nodes = [silence.nodes[0] for silence in self.silences.current]
        self.assertEqual(nodes, list(range(Silences.MAX_SILENCES)))

    def test_a_keyframe_has_the_silences_of_its_position(self) -> None:
        over = begin(MINUTE_MS)
        self.store(1_000, begin(MINUTE_MS, 2, reason="new disks"), begin(MINUTE_MS, from_ms=MINUTE_MS), over)
        self.store(1_500, end(over))
        before = self.silences.current, self.silences.pending, self.silences.ended
        keyframes = self.draw_keyframe()
        self.store(2_000, end(None))
        keyframes.make_all()
        restored = keyframes.restored()[0].silences
        self.assertEqual((restored.current, restored.pending, restored.ended), before)


class EarlierReleasesTests(SilencesCase):
    def store_mark(self, start_ms: int, request: SilenceRequest) -> None:
        fold(self.folds, self.windows.make(start_ms, [], [request.to_mark()]), MAX_AGE_MS)

    def test_a_silence_has_no_owner_and_the_same_id_from_its_mark_and_from_a_keyframe(self) -> None:
        self.store_mark(1_000, SilenceRequest(MINUTE_MS, (2,), "new disks"))
        keyframes = self.draw_keyframe()
        keyframes.make_all()
        rows = [["silence", [2], 1_050, 1_050 + MINUTE_MS, "new disks"]]
        keyframes.all[-1].parts["silences"] = list(KeyframeCodec(1, list).encode_contents(rows))
        [silence] = keyframes.restored()[0].silences.current
        # The keyframe does not say when the request was stored.
        self.assertEqual(self.silences.current, (replace(silence, made_ms=1_050),))
        self.assertEqual((silence.by, len(silence.id)), (None, 8))

    def test_a_duration_of_0_ends_all_silences(self) -> None:
        self.store_mark(1_000, SilenceRequest(MINUTE_MS, (2,)))
        self.store_mark(2_000, SilenceRequest(0))
        self.assertPending()

    def test_a_mark_is_no_node_and_no_finding(self) -> None:
        self.store_mark(1_000, SilenceRequest(MINUTE_MS, (2,)))
        self.store(20_000)
        self.assertEqual(self.folds.insight.findings(), [])
        self.assertEqual(list(self.folds.coverage), [])
        self.assertEqual(list(self.folds.publishers), [])

    def test_a_keyframe_without_the_part_has_no_silences(self) -> None:
        self.store(1_000, begin(MINUTE_MS))
        keyframes = self.draw_keyframe()
        keyframes.make_all()
        del keyframes.all[-1].parts["silences"]
        restored, _ = keyframes.restored()
        self.assertEqual(restored.silences.current, ())
