"""Outages that begin or end while the daemon does not run. The nodes deliver their buffers after its start."""

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from vizd.diagnosis.availability.record import State
from vizd.diagnosis.incidents.text.report import report

DOWNTIME_S = 60
IN_TIME = {"skew_ms": 0}
"""The fields of a mark that show the clock of its node, without which no old event can be dated."""


class DowntimeTests(ScriptedTests):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(shards=3, leaders=[1])
        self.cluster.report("Alive", [1, 2, 3], by=[1, 2, 3])
        self.cluster.apply(20, 1, 2, 3)

    def stop_daemon(self) -> None:
        self.cluster.restart_daemon(has_log=True, after_s=DOWNTIME_S)
        self.stop_ms = self.cluster.now_ms - DOWNTIME_S * 1_000
        self.cluster.wait(0.05)

    def age_ms(self, after_stop_s: int) -> int:
        """Return the age of an event that happened this long after the stop of the daemon."""
        return self.cluster.now_ms - self.stop_ms - after_stop_s * 1_000

    def deliver_writes(self, node: int, seconds: range, **fields: int) -> None:
        cluster = self.cluster
        writes = [cluster.applied(node, shard, self.age_ms(second)) for second in seconds for shard in cluster.shards]
        cluster.send(*writes, **IN_TIME, **fields)

    def time_in(self, state: State, from_ms: int = 0) -> int:
        periods = self.cluster.folds.availability.record.between(from_ms, self.cluster.now_ms)
        return sum(period.to_ms - period.from_ms for period in periods if period.state == state)


class EndTests(DowntimeTests):
    """Two nodes die 8 s before the stop."""

    def setUp(self) -> None:
        super().setUp()
        self.cluster.kill(2, 3)
        self.cluster.wait(5.8)
        self.stop_daemon()

    def come_back(self, **fields: int) -> None:
        """Deliver that the nodes were back 1 s after the stop, and that writes followed a second later."""
        cluster = self.cluster
        cluster.resume(1)
        cluster.start(2, 3)
        cluster.report("Alive", [1, 2, 3], by=[1, 2, 3], age_ms=self.age_ms(1), **IN_TIME)
        self.deliver_writes(1, range(2, DOWNTIME_S), **fields)
        cluster.apply(40, 1, 2, 3)

    def test_the_end_is_that_of_the_buffered_events(self) -> None:
        self.come_back()
        incident = self.cluster.one()
        self.assertEqual(incident.to_ms, self.stop_ms + 2_000)
        self.assertApproximates(incident.impact.no_writes_ms, 10_000, 100)
        self.assertEqual(incident.rest, "3 shards took no writes for up to 10 s.")
        self.assertIn("UTC, after 9 s", report(incident))
        last_steps = [(step.at_ms - self.stop_ms, step.text) for step in incident.steps[-2:]]
        back = (1_000, "Nodes 2 and 3 came back with new processes.")
        self.assertEqual(last_steps, [back, (2_000, "Shards 0, 1 and 2 take writes again.")])

    def test_the_availability_has_the_outage_and_no_more(self) -> None:
        self.come_back()
        self.assertApproximates(self.time_in("no"), 10_000, 100)
        self.assertEqual(self.time_in("risk"), 0)

    def test_a_second_restart_keeps_the_evidence(self) -> None:
        cluster = self.cluster
        cluster.resume(1)
        self.deliver_writes(1, range(2, DOWNTIME_S))
        cluster.restart_daemon(has_log=True)
        cluster.resume(1)
        cluster.start(2, 3)
        cluster.report("Alive", [1, 2, 3], by=[1, 2, 3], age_ms=self.age_ms(1), **IN_TIME)
        cluster.apply(40, 1, 2, 3)
        self.assertEqual(cluster.one().to_ms, self.stop_ms + 2_000)

    def test_without_buffered_events_the_end_is_not_known(self) -> None:
        cluster = self.cluster
        cluster.resume(1)
        cluster.start(2, 3)
        cluster.report("Alive", [1, 2, 3], by=[1, 2, 3])
        cluster.apply(40, 1, 2, 3)
        incident = cluster.one()
        self.assertIn("3 shards took no writes for at most 1 min 9 s. The exact end is not known", incident.rest)
        self.assertIn("Ended: not known; by ", report(incident))
        self.assertIn("It lasted at most 1 min 9 s.", cluster.incidents.summary().also)
        self.assertLess(self.time_in("no"), 9_000)

    def test_a_buffer_that_has_overflowed_gives_an_upper_limit(self) -> None:
        self.come_back(lost=500)
        [incident] = [each for each in self.cluster.all_incidents() if each.impact.shards]
        self.assertIn("for at most 10 s. The exact end is not known", incident.rest)

    def test_the_writes_that_a_new_process_replays_end_no_outage(self) -> None:
        cluster = self.cluster
        cluster.resume(1)
        cluster.start(2, 3)
        self.deliver_writes(2, range(1, 3))
        cluster.report("Alive", [1, 2, 3], by=[1, 2, 3], age_ms=self.age_ms(20), **IN_TIME)
        self.deliver_writes(1, range(30, DOWNTIME_S))
        cluster.apply(40, 1, 2, 3)
        self.assertEqual(cluster.one().to_ms, self.stop_ms + 30_000)

    def test_an_outage_that_outlasts_the_downtime_has_a_known_end(self) -> None:
        cluster = self.cluster
        cluster.resume(1)
        cluster.wait(15)
        cluster.start(2, 3)
        cluster.report("Alive", [1, 2, 3], by=[1, 2, 3])
        cluster.apply(40, 1, 2, 3)
        self.assertEqual(cluster.one().rest, "3 shards took no writes for up to 1 min 24 s.")


class UnconfirmedTests(DowntimeTests):
    """Two nodes disconnect 6 s before the stop. Swim has not confirmed their deaths, so the stop ends the verdict."""

    def setUp(self) -> None:
        super().setUp()
        self.cluster.close(2, 3)
        self.cluster.wait(1)
        self.cluster.report("Suspect", [2, 3], by=[1])
        self.cluster.wait(4.8)
        self.stop_daemon()
        self.cluster.resume(1)

    def test_an_outage_that_outlasts_the_downtime_includes_it(self) -> None:
        cluster = self.cluster
        cluster.report("Confirm", [2, 3], by=[1])
        cluster.wait(15)
        cluster.start(2, 3)
        cluster.report("Alive", [1, 2, 3], by=[1, 2, 3])
        cluster.apply(40, 1, 2, 3)
        self.assertEqual(cluster.one().rest, "3 shards took no writes for up to 1 min 22 s.")

    def test_an_outage_that_ends_in_the_downtime_counts_until_then(self) -> None:
        cluster = self.cluster
        cluster.start(2, 3)
        cluster.report("Alive", [1, 2, 3], by=[1, 2, 3], age_ms=self.age_ms(19), **IN_TIME)
        self.deliver_writes(1, range(20, DOWNTIME_S))
        cluster.apply(40, 1, 2, 3)
        self.assertApproximates(cluster.one().impact.no_writes_ms, 26_000, 100)


class MeasurementTests(ScriptedTests):
    def test_the_shards_of_a_node_that_has_not_reconnected_are_not_counted_as_none(self) -> None:
        cluster = ScriptedCluster(shards=6)
        cluster.apply(70, 1, 2, 3)
        cluster.kill(2)
        cluster.replace_leader(2, 1, 3)
        cluster.apply(2, 1, 3)
        cluster.restart_daemon(has_log=True)
        cluster.wait(2)
        cluster.resume(1)
        cluster.resume(3)
        cluster.apply(20, 1, 3)
        cluster.start(2)
        cluster.report("Alive", [2], by=[1, 3])
        cluster.apply(60, 1, 2, 3)
        self.assertEqual([change.text for change in cluster.one().changes], ["elections: 0 → 2 a minute"])


class StartTests(DowntimeTests):
    def lose_majority(self, at_s: int) -> list[str]:
        """Deliver that nodes 2 and 3 died at this time after the stop. Return the summary after each later window."""
        cluster = self.cluster
        self.stop_daemon()
        cluster.resume(1)
        self.deliver_writes(1, range(at_s))
        cluster.report("Suspect", [2, 3], by=[1], age_ms=self.age_ms(at_s), **IN_TIME)
        cluster.report("Confirm", [2, 3], by=[1], age_ms=self.age_ms(at_s + 4), **IN_TIME)
        summaries = []
        for _ in range(60):
            summaries.append(cluster.said())
            cluster.wait(0.5)
        return summaries

    def test_old_writes_do_not_show_that_shards_take_writes(self) -> None:
        summaries = self.lose_majority(at_s=54)
        self.assertEqual([each for each in summaries if "All shards take writes" in each], [])
        self.assertEqual(self.time_in("yes", from_ms=self.stop_ms), 0)

    def test_the_outage_and_its_steps_have_the_times_of_the_buffered_events(self) -> None:
        self.lose_majority(at_s=20)
        incident = self.cluster.one()
        steps = {step.text: step.at_ms - self.stop_ms for step in incident.steps}
        self.assertEqual(steps["Swim suspected nodes 2 and 3."], 20_000)
        self.assertEqual(steps["Swim confirmed that nodes 2 and 3 did not answer."], 24_000)
        self.assertEqual(steps["Shards 0, 1 and 2 probably stopped taking writes."], 20_000)
        self.assertEqual(incident.from_ms, self.stop_ms + 20_000)
        self.assertEqual(self.time_in("risk"), self.cluster.now_ms - incident.from_ms)

    def test_a_second_death_dates_the_outage_if_the_first_was_before_the_stop(self) -> None:
        cluster = self.cluster
        cluster.kill(3)
        cluster.apply(10, 1, 2)
        self.stop_daemon()
        cluster.resume(1)
        self.deliver_writes(1, range(20))
        cluster.report("Suspect", [2], by=[1], age_ms=self.age_ms(20), **IN_TIME)
        cluster.report("Confirm", [2], by=[1], age_ms=self.age_ms(24), **IN_TIME)
        cluster.wait(30)
        self.assertEqual(cluster.one().impact.outages, ((self.stop_ms + 20_000, None),))
        self.assertEqual(self.time_in("no") + self.time_in("risk"), cluster.now_ms - self.stop_ms - 20_000)

    def test_a_suspicion_that_was_withdrawn_dates_no_later_death(self) -> None:
        cluster = self.cluster
        self.stop_daemon()
        cluster.resume(1)
        for kind, at_s in ("Suspect", 5), ("Alive", 6), ("Suspect", 40), ("Confirm", 45):
            cluster.report(kind, [3], by=[1], age_ms=self.age_ms(at_s), **IN_TIME)
        cluster.resume(2)
        cluster.report("Suspect", [3], by=[2], age_ms=self.age_ms(5), **IN_TIME)
        cluster.apply(15, 1, 2)
        self.assertEqual(cluster.one().from_ms, self.stop_ms + 40_000)

    def test_the_stall_of_one_follower_does_not_date_an_outage(self) -> None:
        cluster = self.cluster
        self.stop_daemon()
        for node, ended in (1, 10), (2, 10), (3, 0):
            cluster.resume(node)
            counts = {"owner": cluster.shards[0], "node": node, "writes_begun": 10, "writes_ended": ended}
            events = (cluster.event("Lsm.Operations", node, age_ms, **counts) for age_ms in range(55_000, -1, -5_000))
            cluster.send(*events, **IN_TIME)
        cluster.apply(2, 1, 2)
        cluster.kill(1, 2)
        cluster.wait(20)
        self.assertIn(cluster.one().impact.outage_ms, range(22_000, 25_000))
