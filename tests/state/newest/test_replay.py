"""Tests of ``vizd.state.newest.replay``. The expected states come from ``fold`` of each whole window."""

from random import Random

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.state_model import MAX_AGE_MS, SmallProjection, view_contents
from tests.support.folds.strategies import NODES, RAFT, Step, WindowWriter, all_of, sealed
from tests.support.search import given
from vizd.eventlog.window import Window
from vizd.events.catalogue import KINDS, EventClass
from vizd.state.codec import batched
from vizd.state.newest import replay
from vizd.state.newest.projection import Projection

GAUGES = [kind for kind in KINDS if kind.event_class is EventClass.GAUGE]
SWIM = [kind for kind in KINDS if kind.type.name == "Swim"]
ACTIONS = ["message"] * 4 + ["restate"] * 2 + ["late", "connect", "restart", "disconnect"]


def random_steps(random: Random) -> list[Step]:
    """Return a log of few different events, so that most are replaced."""
    kinds = [*GAUGES, *RAFT, *RAFT, *SWIM, *random.sample(KINDS, 3)]
    events = [random.choice(all_of(kind)) for kind in kinds]
    steps: list[Step] = []
    for _ in range(random.randint(1, 12)):
        happenings = [
            (random.choice(NODES), random.choice(ACTIONS), random.choices(events, k=random.randint(0, 12)))
            for _ in range(random.randint(0, 4))
        ]
        steps.append((random.choice([-500, 50, 50, 1_000, 5_000]), 50, happenings))
    return steps


class CountingProjection(Projection):
    folded_events = 0

    def fold(self, window: Window) -> None:
        self.folded_events += len(window.fragments)
        super().fold(window)


class ReplayTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.patch(replay, "WRITTEN_GAUGES", 3)

    @given(st.integers())
    def test_the_state_is_that_of_all_events_with_any_bounds(self, seed: int) -> None:
        random = Random(seed)
        windows = list(WindowWriter().windows(random_steps(random)))
        stored = random.choice([windows, sealed(windows)])
        middle = random.randrange(len(windows))
        for bounds in {}, {"max_keys": random.randint(1, 30)}, {"max_bytes": random.randint(500, 12_000)}:
            expected = SmallProjection(MAX_AGE_MS, **bounds)
            replayed = SmallProjection(MAX_AGE_MS, **bounds)
            for part in slice(middle), slice(middle, None):
                for window in windows[part]:
                    expected.fold(window)
                list(replay.replay_excerpts(replayed, list(batched(stored[part], 3))))
                self.assertEqual(view_contents(replayed.view()), view_contents(expected.view()))

    def test_replaced_gauges_are_not_folded(self) -> None:
        fsyncs = [("Wal.Fsync", {"node": 1, "owner": shard}) for shard in (1, 2, 1)]
        windows = list(WindowWriter().windows([(50, 50, [(1, "message", fsyncs)])] * 10))
        projection = CountingProjection(MAX_AGE_MS)
        list(replay.replay_excerpts(projection, [sealed(windows)]))
        self.assertEqual((projection.folded_events, len(projection)), (2, 2))

    def test_a_replaced_gauge_still_counts_towards_the_bounds(self) -> None:
        fsyncs = [("Wal.Fsync", {"node": 1, "owner": shard}) for shard in (1, 2, 3)]
        steps: list[Step] = [(0, 50, [(1, "message", fsyncs)]), (2 * MAX_AGE_MS, 50, [(1, "message", fsyncs[:1])])]
        windows = sealed(list(WindowWriter().windows(steps)))
        projection = Projection(MAX_AGE_MS, max_keys=2)
        list(replay.replay_excerpts(projection, [windows]))
        self.assertEqual(projection.view().newest_missing_gauge_ms, windows[0].end_ms)
