"""Tests of ``vizd.diagnosis.incidents.spans``, and of the durations that incidents state."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedTests
from tests.support.search import examples, given
from vizd.diagnosis.incidents.spans import Stopwatch

END_MS = 60
INSTANTS = st.sets(st.integers(0, END_MS - 1))


def stopwatch_of(instants: set[int]) -> Stopwatch:
    """Return a stopwatch that has run in these milliseconds. It still runs if the last one is among them."""
    stopwatch = Stopwatch()
    for now_ms in range(END_MS):
        stopwatch = stopwatch.follow([now_ms] if now_ms in instants else [], now_ms)
    return stopwatch


def reading_ms(stopwatch: Stopwatch) -> int:
    running_ms = 0 if stopwatch.running_since_ms is None else END_MS - stopwatch.running_since_ms
    return stopwatch.total_ms + running_ms


class StopwatchTests(SynchronousTestCase):
    @examples(100)
    @given(INSTANTS, INSTANTS)
    def test_each_instant_counts_once(self, one: set[int], other: set[int]) -> None:
        self.assertEqual(reading_ms(stopwatch_of(one).including(stopwatch_of(other))), len(one | other))
        self.assertEqual(reading_ms(stopwatch_of(one).without(stopwatch_of(other))), len(one - other))

    def test_a_total_that_was_stored_without_its_spans_is_kept(self) -> None:
        stored = Stopwatch(total_ms=12, paused_ms=20)
        self.assertEqual(stored.including(Stopwatch.of_spans([(30, 40)])).total_ms, 22)


class DurationTests(ScriptedTests):
    def test_a_stop_that_is_dated_back_over_a_risk_counts_once(self) -> None:
        cluster = self.cluster
        cluster.close(1, 2, 3)
        cluster.wait(30)
        cluster.start(1)
        cluster.open_shards(1)
        cluster.report("Suspect", [2, 3], by=[1])
        cluster.report("Confirm", [2, 3], by=[1])
        cluster.wait(5)
        cluster.start(2, 3)
        cluster.open_shards(2, 3)
        cluster.report("Alive", [1, 2, 3], by=[1, 2, 3])
        cluster.send(*(cluster.election(1, shard, term=2) for shard in cluster.shards))
        cluster.apply(40, 1, 2, 3)
        incident = cluster.one()
        self.assertEqual(incident.rest, "12 shards took no writes for up to 36 s.")
        self.assertLess(incident.impact.unknown_ms, 1_000)

    def test_the_summary_has_the_start_and_the_duration_of_the_incident(self) -> None:
        cluster = self.cluster
        cluster.kill(3)
        cluster.replace_leader(3, 1)
        cluster.wait(10)
        cluster.kill(2)
        self.assertEqual(cluster.incidents.summary().also, "The problem began 14 s ago.")
        cluster.start(3)
        cluster.open_shards(3)
        cluster.report("Alive", [3], by=[1])
        cluster.replace_leader(2, 1, term=3)
        cluster.apply(16, 1, 3)
        cluster.start(2)
        cluster.apply(40, 1, 2, 3)
        incident = cluster.one()
        self.assertEqual(((incident.to_ms or 0) - incident.from_ms) // 1_000, 30)
        self.assertIn("It lasted 30 s.", cluster.incidents.summary().also)
