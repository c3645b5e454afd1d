"""Tests of ``vizd.diagnosis.availability.record`` and ``days``, and of the fold with recordings of real clusters."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.sim.recordings import played
from vizd.diagnosis.availability.days import Totals, split_into_days, zone_with_midnight
from vizd.diagnosis.availability.record import Period, Record
from vizd.diagnosis.incidents.incident import Impact
from vizd.diagnosis.incidents.spans import join_spans
from vizd.messages.availability import Times
from vizd.util.time_units import DAY_MS


class RecordTests(SynchronousTestCase):
    def test_adjacent_periods_of_one_state_are_joined_and_a_gap_stays(self) -> None:
        record = Record([Period(0, 1, "yes"), Period(1, 2, "yes"), Period(3, 4, "yes")])
        self.assertEqual(record.periods, [(0, 2, "yes"), (3, 4, "yes")])

    def test_a_period_replaces_only_its_own_time(self) -> None:
        record = Record([Period(0, 10, "yes"), Period(20, 30, "no"), Period(4, 6, "risk")])
        self.assertEqual(record.periods, [(0, 4, "yes"), (4, 6, "risk"), (6, 10, "yes"), (20, 30, "no")])

    def test_the_oldest_periods_are_dropped_beyond_the_limit(self) -> None:
        record = Record(Period(2 * each, 2 * each + 1, "yes") for each in range(Record.MAX_PERIODS + 1))
        self.assertEqual((len(record.periods), record.periods[0].from_ms), (Record.MAX_PERIODS, 2))


class DayTests(SynchronousTestCase):
    def test_days_begin_at_the_given_midnight_and_are_cut_to_the_range(self) -> None:
        days = split_into_days(10, 2 * DAY_MS, zone_with_midnight(7 * DAY_MS + 100))
        self.assertEqual(list(days), [(10, 100), (100, DAY_MS + 100), (DAY_MS + 100, 2 * DAY_MS)])

    def test_the_shortest_risk_keeps_the_share_below_1(self) -> None:
        totals = Totals([Period(0, 30 * DAY_MS, "yes"), Period(5, 6, "risk")], [], 0)
        self.assertEqual(totals.times(0, 30 * DAY_MS)["share"], 0.999999)


class ManyOutagesTests(SynchronousTestCase):
    OUTAGES = tuple((from_ms, from_ms + 10) for from_ms in range(0, 25_000, 100))

    def test_no_span_covers_time_between_two_outages(self) -> None:
        self.assertEqual(join_spans(self.OUTAGES), [self.OUTAGES[0], *self.OUTAGES[-99:]])

    def test_the_outages_that_an_older_version_has_merged_do_not_change_the_share(self) -> None:
        cluster = ScriptedCluster()
        cluster.kill(2)
        incident = replace(cluster.one(), impact=Impact(outages=((0, 15_010), *self.OUTAGES[-99:])))
        periods = [Period(0, 25_000, "yes"), *(Period(*outage, "no") for outage in self.OUTAGES)]
        self.assertEqual(Totals(periods, [incident], 25_000).times(0, 25_000)["share"], 0.9)


class RecordingTests(SynchronousTestCase):
    def times(self, name: str) -> Times:
        recording = played(name)
        periods = recording.folds.availability.record.periods
        totals = Totals(periods, recording.incidents.between(None, None), recording.now_ms)
        return totals.times(recording.start_ms, recording.now_ms)

    def test_a_real_outage_is_not_counted_as_time_with_writes(self) -> None:
        for name in ("busy/all-killed", "busy/two-frozen", "raft/hung-disks", "raft/two-killed"):
            spans = (span for of_shard in played(name).truth["no_writes"].values() for span in of_shard)
            longest_ms = max(span[1] - span[0] for span in spans)
            times = self.times(name)
            self.assertGreater(times["no_writes_ms"] + times["at_risk_ms"], longest_ms - 5_000, name)

    def test_the_times_stay_when_the_incident_is_gone(self) -> None:
        for name in ("busy/two-frozen", "raft/two-killed"):
            recording = played(name)
            totals = Totals(recording.folds.availability.record.periods, [], recording.now_ms)
            self.assertEqual(totals.times(recording.start_ms, recording.now_ms), self.times(name))

    def test_a_lost_line_to_the_daemon_is_not_known_and_no_outage(self) -> None:
        times = self.times("raft/no-line-to-daemon")
        self.assertEqual(times["share"], 1)
        self.assertGreater(times["not_known_ms"], 15_000)
