"""The notifier with real folds and a real receiver, in simulated time."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import START_MS, ScriptedCluster
from tests.support.notifications import ThreadsClock, expiry_in, without_new_threads
from tests.support.unreadable import unreadable
from tests.support.web.webhook import Webhook
from vizd.diagnosis.notify.attempt import Attempt
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.receivers import Receiver
from vizd.diagnosis.notify.receivers_file import read_receivers
from vizd.diagnosis.notify.schedule import GIVE_UP_S
from vizd.diagnosis.notify.service import Notifier
from vizd.diagnosis.notify.stores import FileStore, InProcessStore, Sender, Store, StoreUnavailable
from vizd.eventlog.marks import SilenceRequest
from vizd.staleness import Staleness


class Unreachable(InProcessStore):
    """A Redis that is away."""

    async def acquire(self, *, is_failing: bool) -> Sender:
        raise StoreUnavailable("no connection")


class Faulty(InProcessStore):
    """A store with an error that nobody expects."""

    is_faulty = True
    is_released = False

    async def release(self) -> None:
        self.is_released = True

    async def load(self) -> bytes:
        if self.is_faulty:
            raise ZeroDivisionError
        return await super().load()


class FaultyReceiver(Receiver):
    """A receiver with an error that nobody expects."""

    is_faulty = True

    def attempt(self, message: Message) -> Attempt:
        if self.is_faulty:
            raise ZeroDivisionError
        return super().attempt(message)


class HeldByFailingDaemon(InProcessStore):
    async def acquire(self, *, is_failing: bool) -> Sender:
        return Sender(term=None, is_failing=True)


class NotifierTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.webhook = Webhook()
        self.addCleanup(self.webhook.close)
        path = Path(self.mktemp())
        path.write_text(self.webhook.url)
        self.receivers = read_receivers(path)
        self.clock = ThreadsClock()
        self.cluster = ScriptedCluster()
        self.stale_since_s: float | None = None
        self.stale_store = InProcessStore()
        self.is_staleness_faulty = False
        self.certificate_store = InProcessStore()
        self.days_left = 15

    def staleness(self) -> Staleness | None:
        if self.is_staleness_faulty:
            raise ZeroDivisionError
        if self.stale_since_s is None:
            return None
        duration_ms = round((self.clock.seconds() - self.stale_since_s) * 1_000)
        return Staleness(START_MS + round(self.stale_since_s * 1_000), duration_ms, "the disk is full")

    def start(self, store: Store | None = None) -> Notifier:
        notifier = Notifier(
            Settings(repeat_s=4 * 3_600),
            lambda: self.receivers,
            self.cluster.folds,
            staleness=self.staleness,
            store=store or InProcessStore(),
            stale_store=self.stale_store,
            expiries=lambda: [expiry_in(days=self.days_left)],
            certificate_store=self.certificate_store,
            offer=lambda _: True,
            reactor=self.clock,
            monotonic=self.clock.seconds,
            wall_ms=lambda: START_MS + round(self.clock.seconds() * 1_000),
        )
        notifier.startService()
        self.addCleanup(notifier.stopService)
        return notifier

    def kinds(self, seconds: int) -> list[str]:
        """Let time pass for the cluster and the notifier, and return the types of the new messages."""
        count = len(self.webhook.posts)
        for _ in range(seconds):
            if self.stale_since_s is None:
                self.cluster.wait(1)
            self.clock.run(1)
        return [each["type"] for each in self.webhook.posts[count:]]

    def silence(self, seconds: int, *nodes: int) -> None:
        self.cluster.send(marks=[SilenceRequest(seconds * 1_000, nodes, "").to_mark()])

    def kill(self, node: int) -> None:
        self.cluster.kill(node)
        self.cluster.replace_leader(node, 1)

    def kinds_with_record(self, path: Path) -> list[str]:
        """Run a notifier for some seconds, and return the types of its messages."""
        notifier = self.start(FileStore(path, self.clock))
        kinds = self.kinds(10)
        notifier.stopService()
        self.clock.run(3)
        return kinds

    def test_a_death_in_a_new_log_pages_although_its_id_has_ended_in_the_earlier_one(self) -> None:
        store = InProcessStore()
        ids = []
        for _ in range(2):
            self.cluster = ScriptedCluster()
            notifier = self.start(store)
            self.kill(2)
            self.assertEqual(self.kinds(12), ["failure"])
            ids.append(self.cluster.one().id)
            self.cluster.forget(2)
            self.assertEqual(len(self.kinds(40)), 1)
            notifier.stopService()
        self.assertEqual(ids[0], ids[1])

    def test_a_message_that_was_sent_while_the_record_was_unreadable_is_not_repeated(self) -> None:
        path = Path(self.mktemp())
        self.kinds_with_record(path)
        self.kill(2)
        with unreadable(path), self.assertLogs("vizd.notify") as logs:
            self.assertEqual([self.kinds_with_record(path), self.kinds_with_record(path)], [["failure"], []])
        self.assertIn(str(path), logs.output[0])
        self.assertEqual((self.kinds_with_record(path), list(path.parent.iterdir())), ([], [path]))

    def test_an_end_that_only_the_unreadable_record_owes_is_sent_after_its_repair(self) -> None:
        path = Path(self.mktemp())
        self.kill(2)
        self.kinds_with_record(path)
        self.cluster.forget(2)
        self.cluster.wait(120)
        self.webhook.status = 500
        self.kinds_with_record(path)
        self.webhook.status = 200
        with unreadable(path), self.assertLogs("vizd.notify"):
            self.assertEqual(self.kinds_with_record(path), [])
        self.assertEqual(len(self.kinds_with_record(path)), 1)
        self.assertRegex(self.webhook.posts[-1]["title"], "^ENDED")

    def test_damage_in_the_record_does_not_cost_the_interim_one(self) -> None:
        path = Path(self.mktemp())
        path.write_text("damage")
        self.kill(2)
        with unreadable(path), self.assertLogs("vizd.notify"):
            self.assertEqual(self.kinds_with_record(path), ["failure"])
        self.assertEqual(self.kinds_with_record(path), [])
        self.assertEqual(Path(f"{path}.damaged-1").read_text(), "damage")

    def test_a_damaged_record_is_kept_under_another_name_and_the_recording_goes_on(self) -> None:
        path = Path(self.mktemp())
        path.write_text("damage")
        self.kill(2)
        self.assertEqual([self.kinds_with_record(path), self.kinds_with_record(path)], [["failure"], []])
        self.assertEqual(Path(f"{path}.damaged-1").read_text(), "damage")

    def test_an_unexpected_error_is_logged_once_and_does_not_end_the_notifications(self) -> None:
        store = Faulty()
        notifier = self.start(store)
        self.kill(2)
        self.assertEqual((self.kinds(20), notifier.problem()), ([], "notifications are not being sent"))
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)
        self.assertTrue(store.is_released)
        store.is_faulty = False
        self.assertEqual((self.kinds(20), notifier.problem()), (["failure"], None))

    def test_the_staleness_is_still_sent_after_an_unexpected_error(self) -> None:
        self.start()
        self.is_staleness_faulty = True
        self.kinds(1)
        self.assertTrue(self.flushLoggedErrors(ZeroDivisionError))
        self.is_staleness_faulty = False
        self.stale_since_s = self.clock.seconds()
        self.assertEqual(self.kinds(20), ["failure"])

    def test_there_is_a_problem_while_the_staleness_could_not_be_sent(self) -> None:
        self.stale_store = Faulty()
        self.assertEqual(self.start().problem(), "notifications are not being sent")
        self.assertEqual(len(self.flushLoggedErrors(ZeroDivisionError)), 1)

    def test_a_message_is_tried_again_after_an_unexpected_error(self) -> None:
        receiver = FaultyReceiver(self.webhook.url, 1, "")
        self.receivers = [receiver]
        notifier = self.start()
        self.kill(2)
        self.assertEqual((self.kinds(5), notifier.problem()), ([], "no receiver accepts notifications"))
        self.assertTrue(self.flushLoggedErrors(ZeroDivisionError))
        receiver.is_faulty = False
        self.assertEqual((self.kinds(10), notifier.problem()), (["failure"], None))

    def test_a_death_a_stop_of_writes_and_their_return_are_three_messages(self) -> None:
        self.start()
        self.kill(2)
        self.assertEqual(self.kinds(20), ["failure"])
        self.cluster.kill(3)
        self.assertEqual(self.kinds(20), ["failure"])
        self.cluster.start(3)
        self.cluster.report("Alive", [3], [1])
        self.cluster.send(*(self.cluster.election(1, shard, 5) for shard in self.cluster.shards))
        self.assertEqual(self.kinds(20), ["info"])
        self.assertIn("Writes are back.", self.webhook.posts[-1]["message"])

    def test_a_silence_for_a_node_holds_back_its_death_until_it_expires(self) -> None:
        self.start()
        self.silence(60, 2)
        self.kill(2)
        self.assertEqual([self.kinds(50), self.kinds(20)], [[], ["failure"]])

    def test_a_silence_for_nodes_does_not_hide_that_they_stop_writes(self) -> None:
        self.start()
        self.silence(600, 2, 3)
        self.cluster.kill(2, 3)
        self.assertEqual(self.kinds(5), ["failure"])

    def test_a_log_that_stores_nothing_is_sent_without_the_lease_and_so_is_the_end(self) -> None:
        self.start(Unreachable())
        self.stale_since_s = 0
        self.assertEqual([self.kinds(14), self.kinds(60)], [[], ["failure"]])
        self.assertIn("has stored no new events for 15 s: the disk is full.", self.webhook.posts[0]["message"])
        self.stale_since_s = None
        self.assertEqual(self.kinds(12), ["success"])

    def test_the_end_of_the_staleness_is_no_success_while_an_incident_is_open(self) -> None:
        self.start()
        self.kill(2)
        self.kinds(5)
        self.stale_since_s = self.clock.seconds()
        self.kinds(20)
        self.stale_since_s = None
        self.assertEqual(self.kinds(12), ["info"])

    def test_the_end_of_the_staleness_is_no_success_without_data_of_the_cluster(self) -> None:
        self.cluster = ScriptedCluster(nodes=0, shards=0)
        self.start()
        self.stale_since_s = 0
        self.kinds(20)
        self.stale_since_s = None
        self.assertEqual(self.kinds(12), ["info"])

    def test_the_next_daemon_does_not_repeat_the_staleness_and_sends_its_end(self) -> None:
        first = self.start()
        self.stale_since_s = 0
        self.kinds(20)
        first.stopService()
        self.start()
        self.stale_since_s = 20
        self.assertEqual(self.kinds(30), [])
        self.stale_since_s = None
        self.assertEqual(self.kinds(12), ["success"])

    def test_a_silence_expires_although_the_log_stores_nothing(self) -> None:
        self.start()
        self.silence(60)
        self.stale_since_s = 0
        self.assertEqual([self.kinds(55), self.kinds(10)], [[], ["failure"]])

    def test_there_is_a_problem_while_no_receiver_works(self) -> None:
        notifier = self.start()
        self.webhook.status = 500
        self.assertIsNone(notifier.problem())
        self.kill(2)
        self.kinds(5)
        self.assertEqual(notifier.problem(), "no receiver accepts notifications")
        self.webhook.status = 200
        self.kinds(10)
        self.assertIsNone(notifier.problem())

    def test_a_message_is_tried_again_if_its_thread_could_not_be_started(self) -> None:
        notifier = self.start()
        self.kill(2)
        with without_new_threads():
            self.assertEqual(self.kinds(5), [])
        self.assertEqual(notifier.problem(), "no receiver accepts notifications")
        self.assertEqual(self.kinds(10), ["failure"])

    def test_there_is_a_problem_without_the_store_or_if_the_sending_daemon_fails(self) -> None:
        problems = [self.start(each).problem() for each in (Unreachable(), HeldByFailingDaemon())]
        self.assertEqual(problems, ["notifications are not being sent", "no receiver accepts notifications"])

    def test_an_end_that_keeps_failing_is_dropped_and_counted(self) -> None:
        notifier = self.start()
        self.webhook.status = 500
        self.kill(2)
        self.cluster.forget(2)
        self.cluster.wait(40)
        self.clock.run(1)
        self.clock.advance(GIVE_UP_S)
        self.assertEqual((notifier.counts["1", "JSON", "sent"], notifier.counts["1", "JSON", "dropped"]), (0, 1))

    def test_each_step_of_an_expiry_is_sent_once_in_spite_of_restarts(self) -> None:
        for self.days_left, kinds in (15, []), (13, ["warning"]), (12, []), (0, ["failure"]), (90, ["info"]):
            notifier = self.start()
            self.assertEqual(self.kinds(2), kinds)
            notifier.stopService()
        self.assertIn("expires at 00:00:00 UTC on 2026-01-01.", self.webhook.posts[0]["title"])

    def test_an_expiry_does_not_occupy_the_only_alert_of_a_pager(self) -> None:
        self.receivers[0].fixed_alert = "all"
        self.days_left = 13
        notifier = self.start()
        self.assertEqual((self.kinds(2), notifier.problem()), ([], None))
