"""A further death within a critical incident pages, even if no further shard stops."""

from dataclasses import replace

from tests.diagnosis.notify.test_schedule import ScheduleCase
from tests.support.notifications import opened
from vizd.diagnosis.incidents.incident import Headline, Impact, Incident
from vizd.diagnosis.notify.inputs import Situation

OUTAGE = Impact(shards=4, stopped_now=4)


def down(*nodes: int, away: tuple[int, ...] = ()) -> Incident:
    return replace(opened("a"), impact=Impact(), headline=Headline(down_nodes=nodes, away_nodes=nodes + away))


class DeathTests(ScheduleCase):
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
        self.situation = Situation(silenced_nodes=frozenset({2}))
        self.assertEqual(self.kinds(30, down(1, 2)), [])
        self.situation = Situation()
        self.assertEqual(self.kinds(5), ["failure"])

    def test_the_deaths_that_an_older_daemon_has_sent_are_not_repeated(self) -> None:
        older = replace(down(1), headline=Headline())
        self.during(5, older)
        self.restart(older)
        self.assertEqual(self.kinds(100) + self.kinds(30, down(1)), [])
