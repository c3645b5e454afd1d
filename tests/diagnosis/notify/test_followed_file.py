"""A notifier whose file of receivers changes, in simulated time."""

import os
from pathlib import Path

from twisted.internet.defer import Deferred, ensureDeferred
from twisted.logger import capturedLogs, formatEvent
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import START_MS, ScriptedCluster
from tests.support.notifications import FakeReceiver, ThreadsClock, expiry_in, opened
from tests.support.web.webhook import SECRET, Webhook
from vizd.config.followed_receivers import ReceiversFile
from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.notify.attempt import Attempt
from vizd.diagnosis.notify.dispatcher import Clocks, Dispatcher
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.service import Notifier
from vizd.diagnosis.notify.stores import InProcessStore


class FileTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.old, self.new, self.kept = Webhook(), Webhook(), Webhook()
        for webhook in self.old, self.new, self.kept:
            self.addCleanup(webhook.close)
        self.path = Path(self.mktemp()).absolute()
        self.path.write_text(f"{self.old.url}\n{self.kept.url}")
        self.file = ReceiversFile(self.path, cluster_name="", file_number=0)
        self.clock = ThreadsClock()
        self.cluster = ScriptedCluster()
        self.days_left = 100
        self.notifier = Notifier(
            Settings(),
            lambda: self.file.receivers,
            self.cluster.folds,
            staleness=lambda: None,
            store=InProcessStore(),
            stale_store=InProcessStore(),
            expiries=lambda: [expiry_in(days=self.days_left)],
            certificate_store=InProcessStore(),
            offer=lambda _: True,
            reactor=self.clock,
            monotonic=self.clock.seconds,
            wall_ms=lambda: START_MS + round(self.clock.seconds() * 1_000),
        )
        self.notifier.startService()
        self.addCleanup(self.notifier.stopService)

    def run_for(self, seconds: int) -> None:
        for _ in range(seconds):
            self.file.reload()
            self.cluster.wait(1)
            self.clock.run(1)

    def kill(self, node: int) -> None:
        self.cluster.kill(node)
        self.cluster.replace_leader(node, 1)
        self.run_for(10)

    def counts(self) -> list[int]:
        return [len(webhook.posts) for webhook in (self.old, self.new, self.kept)]

    def test_a_new_receiver_gets_the_open_incident_and_a_removed_one_nothing_more(self) -> None:
        self.kill(2)
        self.path.write_text(f"{self.kept.url}\nwarning = {self.new.url}")
        self.run_for(3)
        self.assertEqual(self.counts(), [1, 1, 1])
        self.kill(3)
        self.assertEqual(self.counts(), [1, 2, 2])

    def test_the_metrics_have_the_lines_of_the_present_file(self) -> None:
        self.path.write_text(f"\n\n{self.new.url}")
        self.run_for(3)
        self.kill(2)
        expected = {("3", "JSON", "sent"): 1, ("3", "JSON", "failed"): 0, ("3", "JSON", "dropped"): 0}
        self.assertEqual(self.notifier.counts, expected)

    def test_a_file_counts_only_after_two_equal_reads(self) -> None:
        receivers = self.file.receivers
        for content in self.new.url[:-9], "", self.new.url:
            self.path.write_text(content)
            self.file.reload()
            self.assertEqual((self.file.receivers, self.file.problem()), (receivers, None))
        self.file.reload()
        self.assertEqual(len(self.file.receivers), 1)

    def test_a_bad_file_keeps_the_receivers_and_is_logged_once(self) -> None:
        self.kill(2)
        for content, problem in (
            ("", "it has no URL"),
            (f"{self.new.url}\n{SECRET}", "line 2 is not"),
            (None, "be read"),
        ):
            if content is None:
                self.path.unlink()
            else:
                self.path.write_text(content)
            with capturedLogs() as events:
                self.run_for(4)
            [logged] = [formatEvent(event) for event in events]
            self.assertIn(problem, self.file.problem())
            self.assertNotIn(SECRET, logged)
        self.kill(3)
        self.assertEqual((self.counts(), self.notifier.problem()), ([2, 0, 2], None))
        self.path.write_text(self.kept.url)
        self.run_for(2)
        self.assertIsNone(self.file.problem())

    def test_a_file_that_only_the_start_could_read_is_no_problem_until_it_changes(self) -> None:
        file = ReceiversFile(self.path, cluster_name="", file_number=0)
        self.patch(os, "open", refuse)
        for _ in range(3):
            file.reload()
        self.assertIsNone(file.problem())
        with self.path.open("a") as stream:
            stream.write("\n")
        for _ in range(2):
            file.reload()
        self.assertIn("Permission denied", file.problem())

    def test_a_receiver_at_critical_still_gets_the_warning_about_a_certificate(self) -> None:
        self.path.write_text(f"critical = {self.new.url}")
        self.run_for(3)
        self.days_left = 1
        self.run_for(3)
        self.assertEqual([post["type"] for post in self.new.posts], ["warning"])


def refuse(*_: object) -> None:
    raise PermissionError(13, "Permission denied")


class SharedStore(InProcessStore):
    """Counts how often its lease is offered to another daemon."""

    is_shared = True
    release_count = 0

    async def release(self) -> None:
        self.release_count += 1


class DispatcherTests(SynchronousTestCase):
    """The test is the source and the transport of a dispatcher, and answers each message itself."""

    def setUp(self) -> None:
        self.clock = ThreadsClock()
        self.receivers = [FakeReceiver("pager", is_pager=True, identity="team")]
        self.sent: list[tuple[str, Deferred[Attempt]]] = []
        self.store = SharedStore()
        self.start()

    def start(self) -> None:
        self.dispatcher = Dispatcher(
            settings=Settings(),
            source=self,
            store=self.store,
            receivers=lambda: self.receivers,
            transport=self,
            clocks=Clocks(self.clock, self.clock.seconds, lambda: START_MS),
            on_start=lambda _: None,
        )

    def incidents(self) -> list[Incident]:
        return [opened("a")]

    def poll(self) -> None:
        return None

    def situation(self) -> Situation:
        return Situation()

    async def send(self, receiver: FakeReceiver, message: Message) -> Attempt:
        self.sent.append((receiver.key, Deferred()))
        return await self.sent[-1][1]

    def report_sent(self, receiver: FakeReceiver) -> None:
        pass

    def tick(self, error: str | None = None, *, answers: bool = True, seconds: int = 60) -> list[str]:
        """Let time pass, and return the warnings."""
        self.clock.advance(seconds)
        with capturedLogs() as events:
            self.successResultOf(ensureDeferred(self.dispatcher.tick()))
        for _, answer in self.sent:
            if answers and not answer.called:
                answer.callback(Attempt(error))
        return [formatEvent(event) for event in events]

    def assert_change_during_a_message_sends(self, receivers: list[FakeReceiver], expected: list[str]) -> None:
        self.tick(answers=False)
        self.receivers = receivers
        logged = self.tick() + self.tick() + self.tick()
        self.assertEqual(([key for key, _ in self.sent], logged), (expected, []))

    def test_a_further_receiver_repeats_no_message_that_is_on_its_way(self) -> None:
        self.assert_change_during_a_message_sends([*self.receivers, FakeReceiver("chat")], ["pager", "chat"])

    def test_another_severity_repeats_no_message_that_is_on_its_way(self) -> None:
        self.assert_change_during_a_message_sends([FakeReceiver("pager", True, severity="info")], ["pager"])

    def test_other_options_of_a_pager_repeat_no_message_that_is_on_its_way(self) -> None:
        self.assert_change_during_a_message_sends([FakeReceiver("edited", True, identity="team")], ["pager"])

    def test_a_removed_receiver_that_hangs_does_not_delay_a_new_one(self) -> None:
        self.tick(answers=False)
        self.receivers = [FakeReceiver("chat")]
        self.tick(answers=False)
        self.assertEqual([key for key, _ in self.sent], ["pager", "chat"])

    def test_the_open_alerts_of_a_removed_pager_are_logged_also_after_a_restart(self) -> None:
        self.tick()
        self.receivers = [FakeReceiver("other", is_pager=True, identity="others")]
        [logged] = self.tick() + self.tick()
        self.start()
        [logged_at_start] = self.tick()
        for text in logged, logged_at_start:
            self.assertIn("can't close its open alerts (1)", text)

    def test_the_failures_of_a_removed_receiver_are_forgotten(self) -> None:
        for _ in range(5):
            self.tick("it is down")
        self.tick(seconds=0)
        self.assertTrue(self.store.release_count and self.dispatcher.is_failing)
        self.receivers = [FakeReceiver("chat")]
        self.tick()
        self.store.release_count = 0
        self.tick()
        self.assertEqual((self.store.release_count, self.dispatcher.is_failing), (0, False))
