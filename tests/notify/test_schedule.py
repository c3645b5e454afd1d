"""Which messages are due, in simulated time."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.incidents.incident import Incident
from vizd.notify.notice import Message, compose
from vizd.notify.schedule import BURST, GIVE_UP_S, REFILL_S, Schedule


def opened(name: str, severity: str = "critical") -> Incident:
    return Incident(name, severity, f"{name}.", "", "node-dead", True, 0, None)


def ended(name: str, part_of: str | None = None) -> Incident:
    return replace(opened(name), open=False, to_ms=5_000, part_of=part_of)


class ScheduleCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.schedule = Schedule("critical", "ab", b"", [])
        self.now_s = 0.0

    def tick(self, *versions: Incident, receiver: str = "a", is_sent: bool = True) -> Message | None:
        """Return the message that is due half a second later."""
        self.now_s += 0.5
        for each in versions:
            self.schedule.observe(each)
        due = self.schedule.take(receiver, self.now_s)
        if due is None:
            return None
        self.dropped = self.schedule.finish(receiver, self.now_s, is_sent=is_sent)
        return compose(*due, "prod-eu", "https://viz.example")

    def title(self, *versions: Incident, receiver: str = "a") -> str | None:
        message = self.tick(*versions, receiver=receiver)
        return message and message.title.removeprefix("prod-eu: ")


class ContentTests(ScheduleCase):
    def follow(self, name: str) -> ScriptedCluster:
        cluster = ScriptedCluster(names={1: "db-1", 2: name, 3: "db-3"})
        cluster.incidents.listen(lambda incident, _: self.schedule.observe(incident))
        return cluster

    def test_the_messages_of_an_outage(self) -> None:
        cluster = self.follow("db-2")
        cluster.kill(2, 3)
        cluster.wait(8)
        link = f"\n\nhttps://viz.example/?incident={cluster.one().id}"
        self.assertEqual(self.tick(), (
            "prod-eu: CRITICAL: db-2 and db-3 died.",
            "12 shards take no writes.\nImpact: 12 shards have 1 of 3 replicas and take no writes.\nWhat to do: Start"
            f" db-2 or db-3. One of them is enough for all 12 shards to take writes again.{link}",
            "failure",
        ))  # fmt: skip
        cluster.start(2, 3)
        cluster.report("Alive", [2, 3], [1])
        cluster.send(*(cluster.election(1, shard, 5) for shard in cluster.shards))
        cluster.wait(40)
        self.assertEqual(self.tick(), (
            "prod-eu: ENDED: db-2 and db-3 died.",
            "Impact: 12 shards took no writes for up to 10 s.\nIt lasted 10 s.\nWhat to do: Look at the logs of db-2"
            f" and db-3 around 05:46:40 UTC.{link}",
            "success",
        ))  # fmt: skip

    def test_a_name_has_no_mention_and_no_markup(self) -> None:
        for name, shown in (
            ("<!channel> @everyone", "channel_everyone"),
            ("[a](http://b)*c*`d`<e>", "a_http:-b_c_d_e"),
            ("a-_italic_-b:fire:c", "a--italic--b:\u200bfire:c"),
        ):
            self.setUp()
            cluster = self.follow(name)
            cluster.kill(2)
            cluster.wait(2)
            self.assertEqual(self.title(), f"CRITICAL: {shown} died.")

    def test_a_long_message_keeps_its_link_and_fits_each_service(self) -> None:
        message = self.tick(*(replace(opened(f"{each}"), title="x" * 300, rest="y" * 900) for each in range(9)))
        assert message is not None
        self.assertLess(len(message.title + message.body), 1_000)
        self.assertTrue(message.body.endswith("…\n\nhttps://viz.example/?incident=0"))


class TimingTests(ScheduleCase):
    def test_a_message_is_due_at_the_severity_and_at_the_end(self) -> None:
        versions = opened("x", "warning"), opened("x"), opened("x", "warning"), opened("x"), ended("x"), ended("x")
        self.assertEqual(list(map(self.title, versions)), [None, "CRITICAL: x.", None, None, "ENDED: x.", None])
        self.assertIsNone(self.title(opened("y", "warning"), replace(ended("y"), severity="warning")))

    def test_a_warning_that_becomes_critical_is_sent_again(self) -> None:
        self.schedule = Schedule("warning", "a", b"", [])
        self.assertEqual([self.title(opened("x", "warning")), self.title(opened("x"))], ["WARNING: x.", "CRITICAL: x."])

    def test_only_the_last_end_is_a_success(self) -> None:
        messages = [self.tick(opened("x"), opened("y")), self.tick(ended("x")), self.tick(ended("y"))]
        self.assertEqual([each and each.kind for each in messages], ["failure", "info", "success"])

    def test_a_merged_incident_continues_without_a_message(self) -> None:
        self.tick(opened("whole", "warning"), opened("part"))
        self.assertIsNone(self.title(ended("part", "whole"), opened("whole")))
        self.assertEqual(self.title(ended("whole")), "ENDED: whole.")

    def test_a_storm_becomes_few_messages_that_count_all_incidents(self) -> None:
        messages = [self.tick(opened(f"x{each}")) for each in range(2 * REFILL_S + 1)]
        sent = [each for each in messages if each]
        self.assertEqual(len(sent), BURST + 1)
        self.assertIn(f"{len(messages) - BURST - 1} more:\nCRITICAL: x6.", sent[-1].body)
        self.assertIn(f"{BURST} other incidents are still open.", sent[-1].body)

    def test_ends_do_not_delay_a_critical_incident(self) -> None:
        self.assertEqual(sum(bool(self.tick(ended(f"x{each}"))) for each in range(20)), BURST - 1)
        self.assertEqual(self.title(opened("new")), "CRITICAL: new.")

    def test_a_failure_is_tried_again_for_a_bounded_time_and_delays_no_other_receiver(self) -> None:
        self.tick(opened("x"), is_sent=False)
        self.assertEqual(self.title(receiver="b"), "CRITICAL: x.")
        times_s = [self.now_s for _ in range(4 * GIVE_UP_S) if self.tick(is_sent=False)]
        self.assertEqual((times_s[:4], len(times_s), self.dropped), ([1.5, 3.5, 7.5, 15.5], 20, 1))
        self.assertEqual(self.title(ended("x")), "ENDED: x.")

    def test_a_new_incident_does_not_wait_for_the_next_attempt(self) -> None:
        for _ in range(100):
            self.tick(opened("x"), is_sent=False)
        message = self.tick(opened("y"))
        self.assertIn("1 more:\nCRITICAL: y.", message.body if message else "")


class RestartTests(ScheduleCase):
    def restart(self, *incidents: Incident) -> None:
        self.schedule = Schedule("critical", "ab", self.schedule.encode(), incidents)

    def test_nothing_is_repeated_and_nothing_is_lost(self) -> None:
        self.tick(opened("x"), ended("y"))
        self.restart(opened("x"), ended("y"))
        self.assertEqual((self.title(), self.title(receiver="b")), (None, "CRITICAL: x."))
        for incident, title in ((ended("x"), "ENDED: x."), (opened("z"), "CRITICAL: z."), (ended("w"), "ENDED: w.")):
            self.restart(ended("y"), incident)
            self.assertEqual(self.title(), title)

    def test_the_first_start_sends_only_what_is_open(self) -> None:
        self.schedule = Schedule("critical", "a", b"", [ended("x"), opened("y")])
        self.assertNotIn("x.", str(self.tick()))
        self.restart(ended("x"), opened("y"))
        self.assertIsNone(self.tick())

    def test_an_incident_that_the_log_has_lost_is_ended(self) -> None:
        self.tick(opened("x"), opened("y"))
        self.schedule.end_unknown({"y"})
        self.assertIn("The daemon has lost this incident.", str(self.tick()))
