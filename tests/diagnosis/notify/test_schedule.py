"""Which messages are due, in simulated time."""

import json
from dataclasses import replace

from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.notifications import FakeReceiver, ended, opened, record_of, recovered
from tests.support.schedules import HOUR_S, RECEIVERS, SETTINGS, TICK_S, ScheduleCase, with_loss
from vizd.diagnosis.incidents.incident import Advice, Headline, Impact, Incident, Outline
from vizd.diagnosis.incidents.response.faults import AWAY, MINOR
from vizd.diagnosis.incidents.response.known import Circumstances
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.notice import Notice
from vizd.diagnosis.notify.pace import MAX_RETRY_AFTER_S, MAX_RETRY_S
from vizd.diagnosis.notify.schedule import GIVE_UP_S, Schedule
from vizd.state.silences import Silence


class ContentTests(ScheduleCase):
    def follow(self, name: str = "db-2") -> ScriptedCluster:
        cluster = ScriptedCluster(names={1: "db-1", 2: name, 3: "db-3"})
        cluster.incidents.listen(lambda incident, _: self.schedule.observe(incident))
        return cluster

    def test_the_messages_of_an_outage(self) -> None:
        cluster = self.follow()
        cluster.kill(2, 3)
        cluster.wait(8)
        link = f"https://viz.example/?incident={cluster.one().id}"
        first = self.message()
        self.assertEqual((first.title, first.kind), ("prod-eu: CRITICAL: db-2 and db-3 died.", "failure"))
        self.assertEqual(
            first.body.splitlines(),
            [
                "Impact: 12 shards have 1 of 3 replicas and take no writes.",
                "It began at 05:46:40 UTC on 2025-12-06.",
                "What to do: Start db-2 or db-3. One of them is enough for all 12 shards to take writes again.",
                "",
                f"Incident: {cluster.one().id}",
                "",
                link,
            ],
        )
        cluster.start(2, 3)
        cluster.report("Alive", [2, 3], [1])
        cluster.send(*(cluster.election(1, shard, 5) for shard in cluster.shards))
        cluster.wait(40)
        last = self.message()
        self.assertEqual((last.title, last.kind), ("prod-eu: ENDED: db-2 and db-3 died.", "success"))
        self.assertEqual(
            last.body.splitlines(),
            [
                "Impact: 12 shards took no writes for up to 11 s.",
                "It began at 05:46:40 UTC on 2025-12-06. It lasted 10 s.",
                "What to do: Look at the logs of db-2 and db-3 around 05:46:40 UTC.",
                "",
                f"Incident: {cluster.one().id}",
                "",
                link,
            ],
        )

    def test_each_incident_is_named_by_its_id_without_a_link_too(self) -> None:
        self.start(settings=Settings())
        body = self.message(replace(opened("x.1"), rest="word " * 300), opened("y.2")).body
        self.assertTrue(body.endswith("…\n\nIncident: x.1"), body)
        self.assertIn("\nENDED: y.2. (y.2)\n", self.message(ended("x.1"), ended("y.2")).body)

    def test_a_program_gets_the_facts_of_each_incident(self) -> None:
        facts = {"merged_ids": (), "severity": "critical", "nodes": (2,), "shards": (0,), "from_ms": 0}
        x = {**facts, "id": "x", "state": "open", "to_ms": None, "link": "https://viz.example/?incident=x"}
        y = {**facts, "id": "y", "state": "ended", "to_ms": 5_000, "link": "https://viz.example/?incident=y"}
        self.message(opened("y"))
        self.assertEqual(self.message(opened("x"), ended("y")).routing, {**x, "cluster": "prod-eu", "others": [y]})
        self.schedule.end_lost(())
        self.assertEqual(self.message().routing["state"], "unknown")

    def test_a_program_learns_which_incidents_have_merged(self) -> None:
        self.message(opened("x"), opened("y"))
        self.during(1, ended("x", part_of="y"))
        self.assertEqual(self.message(ended("y")).routing["merged_ids"], ("x",))

    def test_a_second_death_that_stops_writes_is_sent(self) -> None:
        cluster = self.follow()
        cluster.kill(2)
        cluster.replace_leader(2, 1)
        cluster.wait(10)
        self.assertEqual(self.kinds(10), ["failure"])
        cluster.kill(3)
        cluster.wait(2)
        worse = self.message()
        self.assertEqual(worse.kind, "failure")
        self.assertIn("This incident has become worse.\nImpact: 12 shards have 1 of 3 replicas and take no", worse.body)

    def test_a_message_does_not_deny_the_stop_that_its_title_names(self) -> None:
        stall = replace(ended("x"), title="Shard 5 on node 2 took no writes.")
        self.assertNotIn("Impact", self.message(stall).body)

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

    def test_an_ampersand_stays_unless_it_begins_an_entity(self) -> None:
        self.start(settings=Settings(cluster_name="R&D &lt;x&#62;"))
        self.assertEqual(self.title(opened("x")), "R&D -lt;x-#62;: CRITICAL: x.")

    def test_a_long_message_keeps_its_link_and_fits_each_service(self) -> None:
        message = self.message(*(replace(opened(f"{each}"), title="x" * 300, rest="y" * 900) for each in range(9)))
        self.assertLess(len(message.title + message.body), 1_000)
        self.assertTrue(message.body.endswith("…\n\nIncident: 0\n\nhttps://viz.example/?incident=0"))


class BriefingTests(ScheduleCase):
    def test_a_message_is_due_at_the_severity_and_at_the_end(self) -> None:
        versions = opened("x", "warning"), opened("x"), opened("x", "warning"), opened("x"), ended("x"), ended("x")
        self.assertEqual(list(map(self.title, versions)), [None, "CRITICAL: x.", None, None, "ENDED: x.", None])
        self.assertIsNone(self.title(opened("y", "warning"), replace(ended("y"), severity="warning")))

    def test_a_warning_that_becomes_critical_is_sent_again(self) -> None:
        self.start(settings=replace(SETTINGS, severity="warning"))
        self.assertEqual([self.title(opened("x", "warning")), self.title(opened("x"))], ["WARNING: x.", "CRITICAL: x."])

    def test_a_stop_of_writes_shards_at_risk_and_lost_data_are_sent_at_once(self) -> None:
        for impact in (Impact(stopped_now=1), Impact(at_risk_now=1), Impact(may_have_lost_data=True)):
            self.setUp()
            self.tick(opened("x"))
            self.assertEqual(self.message(replace(opened("x"), impact=impact)).kind, "failure")

    def test_an_outage_is_sent_again_when_it_has_doubled(self) -> None:
        kinds = [self.kinds(10, opened("x", stopped=shards)) for shards in (4, 7, 8, 12)]
        self.assertEqual(kinds, [["failure"], [], ["failure"], []])

    def test_verdicts_that_follow_each_other_closely_are_two_messages(self) -> None:
        messages = [each for shards in (1, 2, 4, 8, 16) for each in self.during(1, opened("x", stopped=shards))]
        messages += self.during(10)
        self.assertEqual([each.body.count("16 shards") for each in messages], [0, 1])

    def test_writes_that_are_back_are_sent_after_a_wait_and_a_new_stop_at_once(self) -> None:
        self.tick(opened("x", stopped=12))
        self.assertEqual(self.during(9, opened("x")), [])
        [better] = self.during(2)
        self.assertEqual((better.title, better.kind), ("prod-eu: BETTER: x.", "info"))
        self.assertIn("Writes are back.", better.body)
        self.assertEqual(self.message(opened("x", stopped=12)).kind, "failure")

    def test_an_outage_that_has_halved_is_better(self) -> None:
        self.tick(opened("x", stopped=12))
        [better] = self.during(20, opened("x", stopped=3))
        self.assertIn("Fewer shards are affected.\n3 shards take no writes.", better.body)

    def test_a_notice_that_waits_for_a_lower_briefing_has_the_newest_text(self) -> None:
        notice = Notice("x")
        first = replace(opened("x", stopped=12), advice=(Advice("End node 3.", "kill 3"),))
        notice.update(first, now_s=0)
        notice.follow(first, since_s=0, circumstances=Circumstances(now_ms=0))
        notice.update(replace(opened("x", stopped=3), advice=(Advice("Start node 2."),)), now_s=1)
        self.assertEqual((notice.briefing.shards, notice.lines[0]), (12, "3 shards take no writes."))
        self.assertEqual(notice.advice, ["What to do: Start node 2."])
        self.assertNotIn("node 3", " ".join(notice.lines))

    def test_a_late_stop_is_news_unless_nodes_are_still_returning(self) -> None:
        for still_away, expected in ((3,), []), ((), ["failure"]):
            self.start()
            at_risk = replace(opened("x"), impact=Impact(at_risk_now=2), headline=Headline(away_nodes=(2, 3)))
            self.assertEqual(self.kinds(30, at_risk), ["failure"])
            stopped = replace(opened("x", stopped=2), headline=Headline(away_nodes=still_away))
            self.assertEqual(self.kinds(10, stopped), expected)

    def test_a_stop_after_a_short_recovery_is_no_news(self) -> None:
        self.tick(self.outage(12))
        for pause_s in 2, 4, 9:
            self.assertEqual(self.kinds(pause_s, opened("x")) + self.kinds(60, self.outage(12)), [])

    def test_it_is_news_after_a_message_that_has_said_that_writes_work(self) -> None:
        self.tick(self.outage(12))
        self.now_s += 4 * HOUR_S
        [reminder] = self.during(4, opened("x"))
        self.assertNotIn("no writes", reminder.body)
        self.assertEqual((self.kinds(15, self.outage(12)), self.kinds(2)), ([], ["failure"]))

    def test_it_is_news_after_all_problems_were_over_even_if_the_shards_were_unseen(self) -> None:
        self.tick(self.outage(12))
        self.situation = Situation(count_unrecovered=len)
        self.assertEqual(self.kinds(15, opened("x")) + self.kinds(20, self.outage(12)), [])
        self.assertEqual(self.kinds(15, recovered("x")) + self.kinds(20, self.outage(12)), ["failure"])

    def test_shards_that_are_only_unseen_are_not_back(self) -> None:
        self.tick(opened("x", stopped=12))
        self.situation = Situation(count_unrecovered=len)
        self.assertEqual(self.during(120, opened("x")), [])

    def test_good_news_that_has_failed_is_not_repeated_while_writes_are_not_known(self) -> None:
        self.tick(opened("x", stopped=12))
        self.assertIn("Writes are back.", self.during(12, opened("x"), is_sent=False)[0].body)
        self.situation = Situation(count_unrecovered=lambda shards: 1)
        self.assertEqual(self.during(60), [])
        self.situation = Situation()
        self.assertIn("Writes are back.", self.message().body)

    def test_shards_that_two_merged_incidents_have_counted_do_not_become_fewer(self) -> None:
        self.situation = Situation(count_unrecovered=len, find_troubled=lambda nodes: {0, 1, 2, 3})
        self.tick(opened("whole", stopped=4), opened("part", stopped=4))
        self.assertEqual(self.during(60, ended("part", "whole"), opened("whole", stopped=4)), [])

    def test_a_recovery_of_everything_is_only_the_end(self) -> None:
        self.tick(opened("x", stopped=12))
        self.assertEqual(self.kinds(30, recovered("x")) + self.kinds(1, ended("x")), ["success"])

    def test_a_restart_loop_does_not_flood_and_does_not_hide_a_long_outage(self) -> None:
        messages = []
        for _ in range(100):
            messages += self.during(5, self.outage(12)) + self.during(12, opened("x"))
        # After the first return, writes have to work for 20 s.
        self.assertEqual([each.kind for each in messages], ["failure", "info", "failure"])
        self.assertEqual(self.kinds(18, self.outage(12)), ["failure"])

    def test_a_critical_incident_is_repeated_also_across_a_restart(self) -> None:
        self.tick(opened("x"))
        self.now_s += 4 * HOUR_S - 10
        self.restart(opened("x"))
        self.assertEqual(self.during(9), [])
        [reminder] = self.during(60)
        self.assertEqual(reminder.kind, "failure")
        self.assertIn("Reminder", reminder.body)

    def test_there_is_no_reminder_of_a_warning_or_with_a_time_of_zero(self) -> None:
        for settings, severity in ((Settings(repeat_s=0), "critical"), (Settings("warning", HOUR_S), "warning")):
            self.start(settings=settings)
            self.tick(opened("x", severity))
            self.now_s += 100 * HOUR_S
            self.assertIsNone(self.tick())

    def test_only_the_last_end_is_a_success(self) -> None:
        messages = [self.message(opened("x"), opened("y")), self.message(ended("x")), self.message(ended("y"))]
        self.assertEqual([each.kind for each in messages], ["failure", "info", "success"])

    def test_a_lost_incident_is_no_success(self) -> None:
        self.tick(opened("x"))
        self.schedule.end_lost(())
        message = self.message()
        self.assertEqual((message.title, message.kind), ("prod-eu: UNKNOWN: x.", "info"))
        self.assertIn("The daemon has lost this incident.", message.body)

    def test_an_incident_that_has_timed_out_is_no_success(self) -> None:
        self.tick(opened("x"))
        timed_out = replace(ended("x"), headline=Headline(ended_ms=5_000, has_timed_out=True))
        self.assertEqual(self.message(timed_out).kind, "info")

    def test_a_lost_incident_that_appears_again_is_sent_again(self) -> None:
        self.tick(opened("x"))
        self.schedule.end_lost(())
        self.tick()
        self.assertEqual(self.title(opened("x")), "CRITICAL: x.")

    def test_a_merged_incident_continues_without_a_message(self) -> None:
        self.tick(opened("whole", "warning"), opened("part", stopped=4))
        self.assertEqual(self.during(60, ended("part", "whole"), opened("whole", stopped=4)), [])
        self.assertEqual(self.title(ended("whole")), "ENDED: whole.")

    def test_a_merge_does_not_hide_a_stop_that_was_not_sent(self) -> None:
        self.tick(opened("whole"))
        message = self.message(opened("part", stopped=4), ended("part", "whole"), opened("whole", stopped=4))
        self.assertEqual(message.kind, "failure")

    def test_old_knowledge_is_marked_and_is_no_good_news(self) -> None:
        self.situation = Situation(caveat="This is old.")
        self.assertTrue(self.message(opened("x", stopped=1)).body.startswith("This is old.\n"))
        self.assertEqual(self.kinds(60, opened("x")) + self.kinds(1, ended("x")), ["info"])


OUTAGE = Impact(shards=4, stopped_now=4)


def down(*nodes: int, away: tuple[int, ...] = ()) -> Incident:
    problems = tuple(Outline(AWAY, node, "critical", from_ms=0) for node in nodes)
    return replace(opened("a"), headline=Headline(down_nodes=nodes, away_nodes=nodes + away, problems=problems))


def at_risk(shards: int) -> Incident:
    return replace(opened("x"), impact=Impact(at_risk_now=shards))


class StopAfterRiskTests(ScheduleCase):
    def setUp(self) -> None:
        super().setUp()
        self.first = self.message(at_risk(6))

    def test_a_stop_20_s_after_the_page_opens_another_alert_once(self) -> None:
        self.during(20)
        [page] = self.during(30, opened("x", stopped=6))
        self.assertEqual(page.kind, "failure")
        self.assertNotEqual(page.alert, self.first.alert)
        self.assertEqual(self.kinds(30, at_risk(6)) + self.kinds(30, opened("x", stopped=6)), [])

    def test_an_earlier_stop_does_not_even_after_a_restart(self) -> None:
        self.during(18)
        self.schedule.has_changed = False
        self.assertEqual(self.kinds(30, opened("x", stopped=6)), [])
        self.assertTrue(self.schedule.has_changed)
        self.restart(opened("x", stopped=6))
        self.assertEqual(self.kinds(30), [])

    def test_the_time_counts_from_a_page_that_has_waited(self) -> None:
        self.start()
        self.situation = Situation(count_threatened=lambda: 12)
        self.assertEqual(self.kinds(25, at_risk(6)), ["failure"])
        self.assertEqual(self.kinds(30, opened("x", stopped=6)), [])

    def test_the_short_stop_of_a_recovery_does_not_page(self) -> None:
        self.during(60)
        self.assertEqual(self.kinds(3, opened("x", stopped=6)) + self.kinds(30, opened("x")), ["info"])

    def test_the_next_outage_of_the_incident_can_page_twice_again(self) -> None:
        for _ in range(2):
            self.during(30, at_risk(6))
            self.assertEqual(self.kinds(30, opened("x", stopped=6)), ["failure"])
            self.during(60, opened("x"))


class FurtherShardTests(ScheduleCase):
    """The first page is about eight shards."""

    receiver = "pager"

    def setUp(self) -> None:
        super().setUp()
        self.first_s = self.now_s
        self.during(30, self.outage(8))

    def test_they_ring_once_if_they_stay_stopped_and_then_only_when_they_have_doubled(self) -> None:
        self.assertEqual(self.kinds(10, self.outage(9)) + self.kinds(30, self.outage(8)), [])
        kinds = [self.kinds(20, self.outage(shards)) for shards in (9, 10, 17, 18)]
        self.assertEqual(kinds, [["failure"], [], [], ["failure"]])

    def test_a_silence_holds_back_only_those_that_would_ring(self) -> None:
        silence = Silence(id="s", nodes=(), from_ms=0, until_ms=10**9, by="Ana")
        self.situation = Situation(silenced=Silenced(is_cluster=True), silences=[silence])
        self.during(10, self.outage(9))
        self.assertEqual(self.schedule.find_holds("pager"), [])
        self.during(10)
        holds = [(hold.subject.kind, hold.reason) for hold in self.schedule.find_holds("pager")]
        self.assertEqual(holds, [("page", "the silence s of Ana")])
        self.situation = Situation()
        self.assertEqual(self.kinds(1), ["failure"])

    def test_they_ring_again_after_another_fault_even_a_minor_one(self) -> None:
        self.during(20, self.outage(9))
        further = self.outage(10)
        partition = Outline(MINOR, 5, "warning", from_ms=0)
        further = replace(further, headline=replace(further.headline, problems=(partition,)))
        self.assertEqual(self.kinds(20, further), ["failure"])

    def test_those_that_had_stopped_before_the_page_do_not_ring(self) -> None:
        self.assertEqual(self.kinds(60, self.outage(12, from_s=self.first_s)), [])

    def test_far_more_of_these_ring_only_if_no_page_has_named_a_cause(self) -> None:
        for nodes, expected in ((), ["failure"]), ((1,), []):
            self.start()
            first, late = (self.outage(shards, from_s=self.first_s) for shards in (2, 100))
            first, late = (replace(each, headline=replace(each.headline, down_nodes=nodes)) for each in (first, late))
            self.during(10, first)
            self.assertEqual(self.kinds(60, late), expected)

    def test_they_leave_the_quota_for_new_faults(self) -> None:
        for doublings in range(1, 13):
            self.during(5, opened("x", stopped=8 << doublings))
        for node in 3, 4, 5:
            self.assertIsNotNone(self.tick(replace(down(node), id=f"{node}", impact=OUTAGE)))


class DeathTests(ScheduleCase):
    """A further death within a critical incident pages, even if no further shard stops."""

    def test_a_further_death_opens_another_alert(self) -> None:
        self.receiver = "pager"
        [first] = self.during(30, down(1))
        self.assertEqual(self.kinds(5, down(1, away=(2,))), [])
        [second] = self.during(30, down(1, 2))
        self.assertEqual(second.kind, "failure")
        self.assertNotEqual(second.alert, first.alert)
        self.restart(down(1, 2))
        self.assertEqual(self.kinds(100), [])

    def test_nodes_that_fail_together_page_once(self) -> None:
        self.assertEqual(self.kinds(5, down(1, away=(2,))), ["failure"])
        self.assertEqual(self.kinds(30, down(1, 2)), [])

    def test_a_node_pages_again_only_if_it_was_back_for_a_minute(self) -> None:
        self.during(5, down(1, 2))
        for _ in range(5):
            self.assertEqual(self.kinds(40, down(1)) + self.kinds(100, down(1, 2)), [])
        self.assertEqual(self.kinds(70, down(1)) + self.kinds(5, down(1, 2)), ["failure"])

    def test_no_good_news_is_sent_while_a_further_node_may_be_dead(self) -> None:
        self.during(30, replace(down(1), impact=OUTAGE))
        self.assertEqual(self.kinds(15, down(1, away=(2,))), [])
        self.assertEqual(self.kinds(5, down(1, 2)), ["failure"])

    def test_a_stop_that_the_page_of_a_death_has_reported_does_not_page_again(self) -> None:
        self.during(30, replace(down(1), impact=OUTAGE))
        self.during(5, down(1))
        self.assertEqual(self.kinds(10, replace(down(1, away=(2,)), impact=OUTAGE)), [])
        self.assertEqual(self.kinds(60, replace(down(1, 2), impact=OUTAGE)), ["failure"])

    def test_a_silenced_node_pages_when_its_silence_ends(self) -> None:
        self.during(5, down(1))
        self.situation = Situation(silenced=Silenced(nodes=frozenset({2})))
        self.assertEqual(self.kinds(30, down(1, 2)), [])
        self.situation = Situation()
        self.assertEqual(self.kinds(5), ["failure"])

    def test_the_deaths_that_an_older_daemon_has_sent_are_not_repeated(self) -> None:
        older = replace(down(1), headline=Headline())
        self.during(5, older)
        self.restart(older)
        self.assertEqual(self.kinds(100) + self.kinds(30, down(1)), [])


class PaceTests(ScheduleCase):
    def test_a_storm_becomes_few_messages_that_count_all_incidents(self) -> None:
        messages = [self.tick(opened(f"x{each}")) for each in range(121)]
        sent = [each for each in messages if each]
        self.assertEqual(len(sent), 6)
        self.assertIn("115 more:\nCRITICAL: x6.", sent[-1].body)
        self.assertIn("5 other incidents are still open.", sent[-1].body)

    def test_ends_do_not_delay_a_critical_incident_and_neither_delays_a_stop_of_writes(self) -> None:
        self.assertEqual(sum(bool(self.tick(ended(f"x{each}"))) for each in range(20)), 4)
        self.assertEqual(self.title(opened("new")), "CRITICAL: new.")
        self.assertIsNone(self.title(opened("later")))
        self.assertEqual(self.title(opened("outage", stopped=1)), "CRITICAL: outage.")

    def test_an_open_incident_is_tried_for_as_long_as_it_lasts(self) -> None:
        self.tick(opened("x", stopped=12), is_sent=False)
        start_s = self.now_s
        delays_s = [self.now_s - start_s for _ in range(400) if self.tick(is_sent=False)]
        self.assertEqual(delays_s, [1, 3, 7, 15, 31, 63, 113, 163])
        self.now_s += 2 * GIVE_UP_S
        self.tick(is_sent=False)
        self.assertEqual(self.kinds(MAX_RETRY_S), ["failure"])

    def test_a_receiver_that_was_down_gets_only_the_present_state(self) -> None:
        self.tick(opened("x"))
        for version in (opened("x", stopped=12), opened("x")):
            self.during(60, version, is_sent=False)
        self.assertEqual(self.kinds(60), ["info"])

    def test_an_end_is_given_up_after_a_day(self) -> None:
        self.tick(ended("x"), is_sent=False)
        self.now_s += GIVE_UP_S
        self.assertIsNone(self.tick())
        self.assertEqual(len(self.schedule.dropped["chat"]), 1)

    def test_bad_news_does_not_wait_for_the_next_attempt(self) -> None:
        self.during(40, opened("x"), is_sent=False)
        self.assertIn("1 more:\nCRITICAL: y.", self.message(opened("y")).body)

    def test_retry_after_holds_back_even_bad_news_but_not_for_ever(self) -> None:
        for asked_s, waited_s in ((20, 20), (10**9, MAX_RETRY_AFTER_S)):
            self.setUp()
            self.tick(opened("x"), is_sent=False, retry_after_s=asked_s)
            self.assertEqual(self.during(waited_s - 1, opened("y", stopped=1)), [])
            self.assertEqual(self.kinds(1), ["failure"])


class PagerTests(ScheduleCase):
    receiver = "pager"

    def closed(self, *versions: Incident) -> list[str]:
        messages = self.during(10, *versions)
        self.assertTrue(all(each.closes_alert for each in messages))
        return [each.alert for each in messages]

    def test_each_incident_and_each_worsening_has_an_alert_and_the_end_closes_exactly_these(self) -> None:
        alerts = [self.message(each).alert for each in (opened("x"), opened("y"), opened("x", stopped=1))]
        self.assertEqual(len(set(alerts)), 3)
        self.restart(opened("x", stopped=1), opened("y"))
        self.assertEqual(self.closed(ended("x")), [alerts[0], alerts[2]])
        self.assertEqual(self.closed(ended("y")), [alerts[1]])

    def test_good_news_is_no_request_and_a_reminder_follows_in_the_same_alert(self) -> None:
        alert = self.message(opened("x", stopped=1)).alert
        self.assertEqual(self.during(20, opened("x")), [])
        self.now_s += 4 * HOUR_S
        self.assertEqual([(each.alert, each.kind) for each in self.during(1)], [(alert, "failure")])

    def test_a_stop_after_such_good_news_rings(self) -> None:
        alert = self.message(opened("x", stopped=1)).alert
        self.during(20, opened("x"))
        self.assertNotEqual(self.message(opened("x", stopped=1)).alert, alert)

    def test_a_pager_with_notes_gets_good_news_in_the_open_alert(self) -> None:
        self.schedule = Schedule(SETTINGS, [FakeReceiver("pager", True, takes_notes=True)], b"", [], self.now_s)
        alert = self.message(opened("x", stopped=1)).alert
        self.assertEqual([(each.alert, each.is_update) for each in self.during(20, opened("x"))], [(alert, True)])

    def test_an_alert_about_several_incidents_is_closed_by_the_last(self) -> None:
        alert = self.message(opened("x"), opened("y")).alert
        self.assertEqual([self.closed(ended("x")), self.closed(ended("y"))], [[], [alert]])

    def test_an_alert_without_an_answer_is_closed_too(self) -> None:
        [attempt] = self.during(TICK_S, opened("x"), is_sent=False)
        self.assertEqual(self.closed(ended("x")), [attempt.alert])

    def test_the_key_of_the_url_is_closed_when_nothing_is_open(self) -> None:
        self.schedule = Schedule(SETTINGS, [FakeReceiver("pager", True, "mine")], b"", [], self.now_s)
        self.assertEqual([self.message(opened(name)).alert for name in "xy"], ["mine", "mine"])
        self.assertEqual([self.closed(ended("x")), self.closed(ended("y"))], [[], ["mine"]])

    def test_the_key_of_the_url_stays_open_while_the_other_schedule_has_an_incident(self) -> None:
        self.schedule = Schedule(SETTINGS, [FakeReceiver("pager", True, "mine")], b"", [], self.now_s)
        self.tick(opened("x"))
        self.situation = Situation(open_elsewhere=["critical"])
        self.assertEqual(self.closed(ended("x")), [])
        self.situation = Situation()
        self.assertEqual(self.closed(), ["mine"])

    def test_a_long_incident_keeps_ten_alerts_open(self) -> None:
        messages = []
        for _ in range(15):
            messages += self.during(5, opened("x", stopped=1)) + self.during(15, opened("x"))
            self.now_s += HOUR_S
            self.tick()
        closed = {each.alert for each in messages if each.closes_alert}
        self.assertEqual((len(closed), len({each.alert for each in messages})), (5, 15))

    def test_a_lost_incident_is_not_resolved(self) -> None:
        alert = self.message(opened("x")).alert
        self.schedule.end_lost(())
        [message] = self.during(60)
        self.assertEqual((message.alert, message.closes_alert), (alert, False))


class LostDataTests(ScheduleCase):
    receiver = "pager"

    def requests(self, *versions: Incident) -> list[tuple[str, bool]]:
        return [(each.alert, each.closes_alert) for each in self.during(60, *versions)]

    def test_the_end_closes_all_alerts_but_the_one_that_has_reported_the_loss(self) -> None:
        versions = (opened("x"), with_loss(opened("x")), with_loss(opened("x", stopped=1)))
        before, _, after = [self.message(each).alert for each in versions]
        self.restart(versions[-1])
        self.assertEqual(self.requests(with_loss(ended("x"))), [(before, True), (after, True)])

    def test_nothing_is_left_to_send_afterwards(self) -> None:
        self.schedule = Schedule(SETTINGS, [FakeReceiver("pager", True)], b"", [], self.now_s)
        self.message(with_loss(opened("x")))
        self.assertEqual(self.requests(with_loss(ended("x"))), [])
        self.assertEqual((json.loads(record_of(self.schedule))["notices"], self.schedule.dropped), ({}, {}))

    def test_a_chat_is_told_so_if_there_is_such_a_pager(self) -> None:
        self.receiver = "chat"
        for pager, is_told in ((FakeReceiver("pager", True), True), (FakeReceiver("pager", True, "mine"), False)):
            self.schedule = Schedule(SETTINGS, [FakeReceiver("chat"), pager], b"", [], self.now_s)
            self.message(with_loss(opened("x")))
            self.assertEqual("stays open" in self.message(with_loss(ended("x"))).body, is_told)

    def test_a_disproved_loss_is_closed(self) -> None:
        alert = self.message(with_loss(opened("x"))).alert
        self.assertEqual(self.requests(recovered("x")) + self.requests(ended("x")), [(alert, True)])

    def test_a_chat_learns_that_it_is_disproved(self) -> None:
        self.receiver = "chat"
        self.message(with_loss(opened("x")))
        self.assertRegex(self.message(opened("x")).body, "^No writes are lost after all.")

    def test_the_key_of_the_url_is_closed(self) -> None:
        self.schedule = Schedule(SETTINGS, [FakeReceiver("pager", True, "mine")], b"", [], self.now_s)
        self.message(with_loss(opened("x")))
        self.assertEqual(self.requests(with_loss(ended("x"))), [("mine", True)])

    def test_another_incident_at_the_same_time_gets_its_own_alert(self) -> None:
        for names in "xy", "yx":
            self.schedule = Schedule(SETTINGS, [FakeReceiver("pager", True)], b"", [], self.now_s)
            _, other = self.during(1, with_loss(opened("x")), opened("y"))
            ends = {"x": with_loss(ended("x")), "y": ended("y")}
            self.assertEqual({name: self.requests(ends[name]) for name in names}, {"x": [], "y": [(other.alert, True)]})

    def test_it_is_not_the_oldest_alert_that_a_long_incident_closes(self) -> None:
        alert = self.message(with_loss(opened("x"))).alert
        requests = []
        for _ in range(12):
            requests += self.requests(with_loss(opened("x", stopped=1))) + self.requests(with_loss(opened("x")))
        closed = [key for key, closes in requests if closes]
        self.assertEqual((len(closed), alert in closed), (3, False))

    def test_a_pager_that_was_down_until_the_end_still_rings(self) -> None:
        self.schedule = Schedule(SETTINGS, [FakeReceiver("pager", True)], b"", [], self.now_s)
        earlier = self.message(opened("x")).alert
        attempt, *_ = self.during(60, with_loss(opened("x")), is_sent=False)
        page, closing = self.during(60, with_loss(ended("x")))
        self.assertEqual((page.alert, page.kind, page.closes_alert), (attempt.alert, "failure", False))
        self.assertEqual((closing.alert, closing.closes_alert), (earlier, True))

    def test_a_loss_within_a_silence_is_reported_at_its_end(self) -> None:
        for self.receiver in "pager", "chat":
            self.situation = Situation(silenced=Silenced(is_cluster=True))
            self.start()
            last = replace(with_loss(ended("x")), rest="Writes may be lost.")
            self.assertEqual(self.requests(with_loss(opened("x"))) + self.requests(last), [])
            # The log does not have the incident any more.
            self.now_s += 2 * GIVE_UP_S
            self.restart()
            self.assertEqual(self.requests(), [])
            self.situation = Situation()
            [message] = self.during(60)
            self.assertFalse(self.receiver == "pager" and message.closes_alert)
            self.assertIn("Writes may be lost", message.body)

    def test_a_loss_that_has_ended_in_a_silence_shares_no_message(self) -> None:
        for self.receiver in "pager", "chat":
            self.situation = Situation(silenced=Silenced(is_cluster=True))
            self.start()
            last = replace(with_loss(ended("x")), rest="Writes may be lost.")
            self.assertEqual(self.requests(with_loss(opened("x"))) + self.requests(last, opened("y", stopped=3)), [])
            self.situation = Situation()
            outage, loss = self.during(2)
            self.assertEqual((outage.incident_id, loss.incident_id), ("y", "x"))
            self.assertNotIn("lost", outage.body)
            self.assertNotEqual(outage.alert, loss.alert)

    def overdue(self, flush: str) -> Incident:
        return replace(with_loss(opened("x")), headline=Headline(overdue_flushes=(flush,)))

    def disprove_a_loss(self) -> None:
        self.message(self.overdue("first"))
        self.requests(opened("x"))

    def test_after_a_disproved_loss_a_flush_has_a_minute_more(self) -> None:
        self.disprove_a_loss()
        self.assertEqual(self.during(55, self.overdue("second")) + self.during(30, opened("x")), [])
        self.assertEqual(self.during(59, self.overdue("third")), [])
        self.restart(self.overdue("third"))
        self.assertEqual(self.kinds(3), ["failure"])

    def test_it_does_not_ring_after_another_page_has_named_it(self) -> None:
        self.disprove_a_loss()
        overdue = self.overdue("second")
        self.assertEqual(self.kinds(90, replace(overdue, impact=replace(overdue.impact, stopped_now=1))), ["failure"])

    def test_it_rings_at_once_if_its_node_ends_first(self) -> None:
        self.disprove_a_loss()
        self.assertEqual(self.during(10, self.overdue("second")), [])
        self.assertEqual(self.kinds(1, with_loss(opened("x"))), ["failure"])


class SilenceTests(ScheduleCase):
    def test_what_still_lasts_is_sent_when_a_silence_ends(self) -> None:
        self.situation = Situation(silenced=Silenced(is_cluster=True))
        self.assertEqual(self.during(60, opened("x", stopped=12), opened("y"), ended("y")), [])
        self.situation = Situation()
        [message] = self.during(60)
        self.assertEqual(message.title, "prod-eu: CRITICAL: x.")
        self.assertNotIn("more:", message.body)

    def test_a_problem_that_was_over_in_time_wakes_nobody(self) -> None:
        self.situation = Situation(silenced=Silenced(is_cluster=True))
        self.during(10, opened("x"), recovered("x"))
        self.situation = Situation()
        self.assertEqual(self.during(20) + self.during(10, ended("x")), [])

    def test_an_incident_that_was_sent_gets_its_end(self) -> None:
        for self.receiver in ("chat", "pager"):
            self.setUp()
            self.tick(opened("x"))
            self.situation = Situation(silenced=Silenced(is_cluster=True))
            self.assertTrue(self.message(ended("x")).closes_alert)

    def test_a_silence_for_nodes_covers_only_incidents_of_these_alone(self) -> None:
        self.situation = Situation(silenced=Silenced(nodes=frozenset({2})))
        titles = [self.title(replace(opened(f"{nodes}"), nodes=nodes)) for nodes in ((2,), (2, 3), ())]
        self.assertEqual(titles, [None, "CRITICAL: (2, 3).", "CRITICAL: ()."])

    def test_a_silence_for_nodes_hides_no_harm_to_users(self) -> None:
        for impact in (Impact(stopped_now=1), Impact(at_risk_now=1), Impact(may_have_lost_data=True)):
            self.setUp()
            self.situation = Situation(silenced=Silenced(nodes=frozenset({2})))
            self.assertIsNone(self.tick(opened("x")))
            self.assertEqual(self.message(replace(opened("x"), impact=impact)).kind, "failure")

    def test_a_silence_for_nodes_lets_through_that_writes_are_back(self) -> None:
        self.situation = Situation(silenced=Silenced(nodes=frozenset({2})))
        self.tick(opened("x", stopped=1))
        self.assertEqual(self.kinds(20, opened("x")), ["info"])

    def test_a_silence_for_nodes_lets_through_the_reminders_of_an_outage(self) -> None:
        self.situation = Situation(silenced=Silenced(nodes=frozenset({2})))
        self.tick(opened("x", stopped=1))
        self.now_s += 4 * HOUR_S
        [reminder] = self.during(60)
        self.assertIn("Reminder", reminder.body)


class RestartTests(ScheduleCase):
    def test_nothing_is_repeated_and_nothing_is_lost(self) -> None:
        self.tick(opened("x", stopped=2), ended("y"))
        self.restart(opened("x", stopped=2), ended("y"))
        self.assertEqual(self.during(60), [])
        self.assertIsNotNone(self.schedule.take("other"))
        for incident, title in ((ended("x"), "ENDED: x."), (opened("z"), "CRITICAL: z."), (ended("w"), "ENDED: w.")):
            self.restart(ended("y"), incident)
            self.assertEqual(self.title(), title)

    def test_the_first_start_sends_only_what_is_open(self) -> None:
        self.start(ended("x"), opened("y"))
        self.assertNotIn("x.", str(self.message()))
        self.restart(ended("x"), opened("y"))
        self.assertIsNone(self.tick())

    def test_the_time_does_not_go_back_with_the_clock(self) -> None:
        self.tick(opened("x"))
        earlier = Schedule(SETTINGS, RECEIVERS, record_of(self.schedule), [], now_s=0)
        self.assertEqual(earlier.now_s, self.now_s)


class EditedUrlTests(ScheduleCase):
    def start_with(self, identities: dict[str, str], *incidents: Incident) -> None:
        """Restart with a pager for each key."""
        pagers = [FakeReceiver(key, is_pager=True, identity=identity) for key, identity in identities.items()]
        self.schedule = Schedule(SETTINGS, pagers, record_of(self.schedule), incidents, self.now_s)

    def requests(self, key: str, *versions: Incident) -> list[tuple[str, bool]]:
        self.receiver = key
        return [(each.alert, each.closes_alert) for each in self.during(5, *versions)]

    def setUp(self) -> None:
        super().setUp()
        self.start_with({"old": "on call"})
        [(self.alert, _)] = self.requests("old", opened("x"))

    def test_a_pager_with_other_options_is_not_paged_again_and_closes_its_alert(self) -> None:
        self.start_with({"new": "on call"}, opened("x"))
        self.assertEqual(self.requests("new") + self.requests("new", ended("x")), [(self.alert, True)])

    def test_that_holds_after_a_start_without_its_line(self) -> None:
        self.start_with({"other": "managers"}, opened("x"))
        self.start_with({"other": "managers", "new": "on call"}, ended("x"))
        self.assertEqual(self.requests("new"), [(self.alert, True)])

    def test_another_destination_is_paged(self) -> None:
        self.start_with({"new": "managers"}, opened("x"))
        self.assertEqual(self.requests("new"), [(self.alert, False)])

    def test_two_lines_never_share_what_one_has_got(self) -> None:
        for keys in ("old", "added"), ("edited", "added"):
            self.setUp()
            self.start_with(dict.fromkeys(keys, "on call"), opened("x"))
            self.assertEqual([self.requests(key) for key in keys], [[], [(self.alert, False)]])


class RepeatedIdTests(ScheduleCase):
    """The incident ``x`` has ended. The receiver ``other`` has not confirmed that, so its notice still exists."""

    def setUp(self) -> None:
        super().setUp()
        self.tick(opened("x"))
        self.tick(ended("x"))

    def take_over(self, *incidents: Incident) -> None:
        self.restart(*incidents)
        self.schedule.finish_catch_up(incidents)

    def later(self, incident: Incident) -> Incident:
        """Return an incident with the same id that begins after the state was stored."""
        return replace(incident, from_ms=round(self.now_s * 1_000) + 1)

    def test_it_pages_once_if_it_is_open_in_the_log_and_its_end_is_sent(self) -> None:
        self.take_over(opened("x"))
        self.assertEqual(self.title(), "CRITICAL: x.")
        self.take_over(opened("x"))
        self.assertEqual(self.during(60), [])
        self.assertEqual(self.title(ended("x")), "ENDED: x.")

    def test_it_pages_at_once_if_it_opens_after_the_catch_up(self) -> None:
        self.take_over()
        self.assertEqual(self.title(opened("x")), "CRITICAL: x.")

    def test_a_sender_that_is_behind_the_log_repeats_nothing(self) -> None:
        self.restart(opened("x"))
        self.assertEqual(self.during(5, opened("x", stopped=1)) + self.during(5, ended("x")), [])
        self.schedule.finish_catch_up([ended("x")])
        self.assertEqual(self.during(60), [])

    def test_a_sender_with_a_longer_history_does_not_repeat_the_end(self) -> None:
        self.take_over()
        self.take_over(ended("x"))
        self.assertEqual(self.during(60), [])

    def test_the_same_incident_pages_only_if_its_problems_return(self) -> None:
        self.take_over(recovered("x"))
        self.assertEqual(self.during(60), [])
        self.assertEqual(self.title(opened("x")), "CRITICAL: x.")

    def test_a_new_incident_is_sent_even_if_its_problems_were_over_within_the_catch_up(self) -> None:
        self.take_over(self.later(recovered("x")))
        self.assertEqual(self.title(), "CRITICAL: x.")

    def test_a_warning_with_that_id_is_not_sent(self) -> None:
        self.take_over(opened("x", "warning"))
        self.assertEqual(self.during(60), [])

    def test_the_earlier_end_still_arrives_with_its_link(self) -> None:
        self.take_over(opened("x", "warning"))
        self.receiver = "other"
        message = self.message()
        self.assertEqual(message.title, "prod-eu: ENDED: x.")
        self.assertEqual(message.body.splitlines()[-1], "https://viz.example/?incident=x")

    def test_an_incident_that_is_merged_into_it_does_not_end(self) -> None:
        self.restart(opened("x"), opened("part"))
        self.assertEqual(self.title(), "CRITICAL: part.")
        self.assertEqual(self.during(5, ended("part", "x"), opened("x")), [])
        self.assertEqual(self.title(ended("x")), "ENDED: x.")

    def test_a_pager_that_has_missed_the_end_rings_and_closes_only_the_earlier_alert(self) -> None:
        self.receiver = "pager"
        earlier = self.message(opened("y")).alert
        self.tick(ended("y"), is_sent=False)
        self.take_over(self.later(opened("y")))
        ringing, closing = self.during(60)
        self.assertEqual((ringing.kind, ringing.closes_alert), ("failure", False))
        self.assertNotEqual(ringing.alert, earlier)
        self.assertEqual((closing.alert, closing.closes_alert), (earlier, True))

    def test_a_pager_that_never_heard_of_a_lost_incident_rings_when_its_id_returns(self) -> None:
        self.tick(opened("y"))
        self.take_over()
        self.tick()
        self.receiver = "pager"
        self.assertEqual(self.title(opened("y")), "CRITICAL: y.")


class FirstFormatTests(ScheduleCase):
    def migrate(self, *incidents: Incident, line: str = "Its 4 shards have new leaders.") -> None:
        notice = {"id": "x", "level": 3, "title": "R&D.", "lines": [line], "sent": {"chat": 3, "pager": 3}}
        self.start(*incidents, stored=json.dumps({"notices": {"x": notice}, "ended": {"y": None}}).encode())

    def test_nothing_is_repeated_and_what_was_due_is_sent(self) -> None:
        self.migrate(opened("x", stopped=12), ended("y"), line="12 shards take no writes.")
        self.assertEqual(self.during(60), [])
        self.assertIsNotNone(self.schedule.take("other"))

    def test_a_stop_of_writes_that_was_never_sent_is_sent(self) -> None:
        self.migrate(opened("x", stopped=12))
        self.assertEqual(self.kinds(60), ["failure"])

    def test_an_open_alert_is_closed_with_its_old_key(self) -> None:
        self.receiver = "pager"
        self.migrate(opened("x"))
        self.restart(ended("x"))
        message = self.message()
        self.assertEqual((message.alert, message.closes_alert), ("key of prod-eu: CRITICAL: R-D.", True))
