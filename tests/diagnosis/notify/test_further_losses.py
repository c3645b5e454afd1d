"""What people learn when a node whose loss has paged loses the writes of further shards."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.actions import HOUR_MS, acknowledge, begin
from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.notifications import FakeReceiver, ended, opened
from tests.support.schedules import SETTINGS, ScheduleCase, with_loss
from vizd.diagnosis.incidents.incident import Incident, Outline
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.notify.inputs import Situation
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.schedule import Schedule

_LOSS = "loss by writes-lost"


class EventTests(SynchronousTestCase):
    """Node 1 counts the writes of six shards."""

    def setUp(self) -> None:
        self.cluster = NotifiedCluster(shards=6, leaders=[1])
        self.is_disk_full = False
        self.count(20)

    def count(self, seconds: int, *, skipping: int | None = None, overdue: int | None = None) -> None:
        cluster = self.cluster
        for _ in range(seconds):
            events = [
                cluster.event("Lsm.Operations", 1, owner=shard, node=1, writes_begun=9, writes_ended=9 - is_skipping)
                for shard in cluster.shards
                for is_skipping in [shard == skipping]
            ]
            if overdue is not None:
                events.append(cluster.event("Lsm.WritesOverdue", 1, owner=overdue, node=1, count=1))
            if self.is_disk_full:
                events.append(cluster.event("Lsm.DiskProbeFailed", 1, node=1, full=True))
            else:
                events.append(cluster.event("Lsm.DiskProbe", 1, node=1, free_bytes=60 << 30, total_bytes=100 << 30))
            cluster.send(*events)
            cluster.wait(0.95)

    def lose_write(self, shard: int, then_s: int = 35) -> None:
        self.count(1, skipping=shard)
        self.count(4)
        self.count(1, overdue=shard)
        self.count(then_s)

    def pages(self) -> list[str]:
        """Return the shards in the title of each page about a loss."""
        titles = (title for title in self.cluster.titles() if title.startswith("CRITICAL: Writes to"))
        return [title.removeprefix("CRITICAL: Writes to ").partition(" on node 1")[0] for title in titles]

    def test_a_loss_that_begins_after_the_page_pages_and_ends_the_acknowledgement(self) -> None:
        self.lose_write(3)
        self.cluster.request(acknowledge(self.cluster.one().id, duration_ms=HOUR_MS))
        self.lose_write(0)
        self.assertEqual(self.pages(), ["shard 3", "shards 0 and 3"])
        self.assertIsNone(self.cluster.one().acknowledgement)

    def test_it_pages_after_a_restart_of_the_daemon_and_only_then(self) -> None:
        self.lose_write(3)
        self.cluster.restart_daemon(has_log=True)
        self.cluster.reconnect(1, 2, 3)
        self.count(20)
        self.assertEqual(self.pages(), ["shard 3"])
        self.lose_write(0)
        self.assertEqual(self.pages(), ["shard 3", "shards 0 and 3"])

    def test_in_a_silence_it_ends_no_acknowledgement(self) -> None:
        self.lose_write(3)
        self.cluster.request(acknowledge(self.cluster.one().id, duration_ms=HOUR_MS), begin(duration_ms=HOUR_MS))
        self.lose_write(0)
        self.assertIsNotNone(self.cluster.one().acknowledgement)

    def test_a_crash_does_not_explain_a_loss_just_after_the_restart(self) -> None:
        self.lose_write(3)
        self.cluster.close(1)
        self.cluster.report("Suspect", [1], by=[2])
        self.cluster.wait(3)
        self.cluster.revive(1)
        self.lose_write(0)
        self.assertEqual(self.pages(), ["shard 3", "shards 0 and 3"])

    def test_a_loss_that_had_begun_before_the_page_does_not(self) -> None:
        self.lose_write(3, then_s=8)
        self.lose_write(0)
        self.assertIn("shards 0 and 3", self.cluster.one().title)
        self.assertEqual(self.pages(), ["shard 3"])

    def test_the_warning_that_lost_writes_open_does_not_explain_them(self) -> None:
        self.lose_write(3, then_s=8)
        self.lose_write(0)
        self.lose_write(5)
        self.assertIn("write-errors", self.cluster.rules())
        self.assertEqual(self.pages(), ["shard 3", "shards 0, 3 and 5"])

    def test_the_incident_says_which_losses_its_text_has(self) -> None:
        self.lose_write(3)
        self.lose_write(0, then_s=120)
        self.assertIn("to shard 0 on node 1", self.cluster.one().title)
        self.assertEqual(self.cluster.one().headline.named_losses, ((1, 0),))
        self.count(60)
        self.assertEqual(self.cluster.one().headline.named_losses, ((1, 3), (1, 0)))

    def test_its_end_has_a_title_with_the_losses_of_all_rules(self) -> None:
        self.cluster.send(self.cluster.event("Lsm.FlushStart", 1, owner=5, node=1))
        self.lose_write(3, then_s=70)
        self.cluster.close(1)
        self.cluster.revive(1)
        self.count(200)
        incident = self.cluster.one()
        self.assertFalse(incident.open)
        self.assertNotIn("shard 3", incident.title)
        self.assertEqual(
            incident.headline.loss_title,
            "A flush of shard 5 on node 1 did not finish in time; writes to shard 3 on node 1 began and never ended.",
        )

    def test_a_series_pages_twice(self) -> None:
        for shard in range(4):
            self.lose_write(shard, then_s=100)
        self.assertEqual(self.pages(), ["shard 0", "shards 0 and 1"])

    def test_a_full_disk_explains_further_losses_until_it_has_space(self) -> None:
        self.is_disk_full = True
        self.lose_write(0)
        self.lose_write(1)
        self.lose_write(2, then_s=0)
        self.is_disk_full = False
        self.count(60)
        self.assertIn("2 on node 1", self.cluster.one().title)
        self.assertEqual(self.pages(), ["shard 0"])
        self.lose_write(5)
        self.assertRegex(self.pages()[1], " 5$")


class ScheduleTests(ScheduleCase):
    receiver = "pager"

    def loss(self, incident: Incident, count: int, newest_s: float = 0, *, first: int = 0) -> Incident:
        """Return an incident in which node 1 has lost writes of some shards; by default before the first page."""
        newest = Outline(_LOSS, 1, "critical", round(1_000 * newest_s))
        places = tuple((1, shard) for shard in range(first, first + count))
        headline = replace(incident.headline, losses=((_LOSS, 1),), newest_losses=(newest,), named_losses=places)
        if not incident.open:
            headline = replace(headline, loss_title=f"All {count} shards.")
        return replace(with_loss(incident), headline=headline, title=f"{count} shards.")

    def use(self, pager: FakeReceiver) -> None:
        self.schedule = Schedule(SETTINGS, [pager], b"", [], self.now_s)

    def grow(self, name: str = "x") -> str:
        """Let a loss grow without a page, and return the key of its alert."""
        alert = self.message(self.loss(opened(name), 1)).alert
        self.assertEqual(self.during(30, self.loss(opened(name), 4)), [])
        return alert

    def end(self, count: int = 4, **result: bool) -> list[Message]:
        return self.during(60, self.loss(ended("x"), count), **result)

    def test_the_alerts_of_both_pages_stay_open(self) -> None:
        first = self.message(self.loss(opened("x"), 1))
        self.during(30)
        second = self.message(self.loss(opened("x"), 2, self.now_s - 20))
        self.assertNotEqual(first.alert, second.alert)
        self.assertEqual(self.end(2), [])

    def test_a_series_pages_again_after_ten_minutes_without_a_loss(self) -> None:
        page_counts = []
        for count, pause_s in enumerate((1, 30, 590, 590, 610), start=1):
            self.now_s += pause_s
            page_counts.append(len(self.during(1, self.loss(opened("x"), count, self.now_s))))
        self.assertEqual(page_counts, [1, 1, 0, 0, 1])

    def test_a_further_loss_in_a_silence_pages_at_its_end(self) -> None:
        self.message(self.loss(opened("x"), 1))
        self.situation = Situation(silenced=Silenced(is_cluster=True))
        self.assertEqual(self.during(60, self.loss(opened("x"), 2, self.now_s + 1)), [])
        self.situation = Situation()
        self.assertEqual(self.kinds(60), ["failure"])

    def test_the_end_opens_one_alert_for_the_whole_loss_and_closes_only_those_without_a_loss(self) -> None:
        first = self.grow()
        outage = self.message(self.loss(opened("x", stopped=1), 4)).alert
        self.restart(self.loss(opened("x", stopped=1), 4))
        page, closing = self.end()
        self.assertEqual((page.kind, page.is_update, page.closes_alert), ("failure", False, False))
        self.assertEqual([subject.kind for subject in page.subjects], ["page"])
        self.assertNotIn(page.alert, (first, outage))
        self.assertIn("ENDED: All 4 shards.", page.title)
        self.assertEqual((closing.alert, closing.closes_alert), (outage, True))
        self.restart()
        self.assertEqual(self.during(120), [])

    def assert_one_new_alert(self, messages: list[Message], *earlier: str) -> None:
        [page] = [each for each in messages if not each.closes_alert]
        self.assertEqual((page.kind, page.is_update), ("failure", False))
        self.assertNotIn(page.alert, earlier)

    def test_it_does_so_after_a_merge(self) -> None:
        alerts = self.grow("y"), self.message(opened("x")).alert
        self.assertEqual(self.during(5, ended("y", part_of="x"), self.loss(opened("x"), 4)), [])
        self.assert_one_new_alert(self.end(), *alerts)

    def test_it_does_so_for_a_pager_with_notes(self) -> None:
        self.use(FakeReceiver("pager", True, takes_notes=True))
        alert = self.grow()
        self.assert_one_new_alert(self.end(), alert)

    def test_a_pager_with_one_key_gets_no_further_alert(self) -> None:
        self.use(FakeReceiver("pager", True, "mine"))
        self.grow()
        self.assertEqual([(each.alert, each.closes_alert) for each in self.end()], [("mine", True)])

    def test_nor_does_one_whose_further_losses_are_disproved(self) -> None:
        self.grow()
        self.assertEqual(self.end(1), [])

    def test_nor_does_one_that_has_arrived_only_after_the_loss_had_grown(self) -> None:
        self.during(10, self.loss(opened("x"), 1), is_sent=False)
        self.assertEqual(self.kinds(60, self.loss(opened("x"), 4)), ["failure"])
        self.assertEqual(self.end(), [])

    def test_one_whose_alert_names_only_a_shard_which_has_lost_nothing_gets_it(self) -> None:
        alert = self.grow()
        self.assert_one_new_alert(self.during(60, self.loss(ended("x"), 1, first=3)), alert)

    def test_two_incidents_that_end_together_get_an_alert_each(self) -> None:
        alerts = {self.grow(name) for name in "xy"}
        pages = self.during(60, *(self.loss(ended(name), 4) for name in "xy"))
        self.assertEqual(sorted(each.incident_id for each in pages), ["x", "y"])
        self.assertEqual(len(alerts | {each.alert for each in pages}), 4)

    def test_it_is_tried_again_with_the_same_key_also_after_a_restart_and_delays_no_page(self) -> None:
        first = self.grow()
        [alert] = {each.alert for each in self.end(is_sent=False)}
        self.assertNotEqual(alert, first)
        self.restart()
        page, retry = self.during(120, opened("y"))
        self.assertEqual((page.incident_id, retry.alert, retry.closes_alert), ("y", alert, False))

    def test_it_waits_for_the_end_of_a_silence(self) -> None:
        alert = self.grow()
        self.situation = Situation(silenced=Silenced(is_cluster=True))
        self.assertEqual(self.end(), [])
        self.situation = Situation()
        self.assert_one_new_alert(self.during(60), alert)
