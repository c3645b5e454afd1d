"""A URL with several recipients, of which some fail: a real mail server and the notifier, in simulated time."""

from collections import Counter
from pathlib import Path

from twisted.internet.defer import ensureDeferred
from twisted.logger import capturedLogs, formatEvent
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import START_MS, ScriptedCluster
from tests.support.mail_server import MailServer
from tests.support.notifications import FakeReceiver, ThreadsClock, ended, opened
from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.receivers_file import read_receivers
from vizd.diagnosis.notify.schedule import GIVE_UP_S, Schedule
from vizd.diagnosis.notify.service import Notifier
from vizd.diagnosis.notify.stores import InProcessStore


class SharedStore(InProcessStore):
    """Counts how often its lease is offered to another daemon."""

    is_shared = True
    release_count = 0

    async def release(self) -> None:
        self.release_count += 1


class MailTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.mail = MailServer(self)
        self.clock = ThreadsClock()
        self.cluster = ScriptedCluster()
        self.store = SharedStore()

    def start(self, recipients: str) -> Notifier:
        path = Path(self.mktemp())
        path.write_text(f"mailto://{self.mail.address}?from=vizd@b.example&{recipients}")
        receivers = read_receivers(path)
        notifier = Notifier(
            Settings(),
            lambda: receivers,
            self.cluster.folds,
            staleness=lambda: None,
            store=self.store,
            stale_store=InProcessStore(),
            expiries=list,
            certificate_store=InProcessStore(),
            offer=lambda _: True,
            reactor=self.clock,
            monotonic=self.clock.seconds,
            wall_ms=lambda: START_MS + round(self.clock.seconds() * 1_000),
        )
        notifier.startService()
        self.addCleanup(notifier.stopService)
        return notifier

    def mails(self, seconds: int) -> Counter[str]:
        """Let time pass, and count the new mails by their recipient."""
        self.mail.recipients.clear()
        for _ in range(seconds):
            self.cluster.wait(1)
            self.clock.run(1)
        return Counter(self.mail.recipients)

    def kill(self) -> None:
        self.cluster.kill(2)
        self.cluster.replace_leader(2, 1)

    def test_only_the_refused_recipients_are_tried_again_also_after_a_restart(self) -> None:
        recipients = "to=anna@b.example&cc=bob@b.example&bcc=gone@b.example"
        self.mail.refused = {"bob": 450, "gone": 450}
        notifier = self.start(recipients)
        self.kill()
        self.assertEqual(self.mails(10), {"anna": 1})
        notifier.stopService()
        self.clock.run(3)
        self.assertNotRegex(self.successResultOf(ensureDeferred(self.store.load())), rb"anna|bob|gone|b\.example")
        self.start(recipients)
        del self.mail.refused["bob"]
        self.assertEqual(self.mails(15), {"bob": 1})
        self.mail.refused.clear()
        self.assertEqual(self.mails(30), {"gone": 1})

    def test_a_dead_address_delays_nobody_and_is_no_failure_of_the_daemon(self) -> None:
        notifier = self.start("to=gone@b.example,anna@b.example")
        self.kill()
        self.assertEqual(self.mails(20), {"anna": 1})
        self.cluster.kill(3)
        self.assertEqual(self.mails(4), {"anna": 1})
        self.assertEqual((notifier.problem(), self.store.release_count), (None, 0))

    def test_an_address_that_no_longer_exists_is_tried_once_for_each_message(self) -> None:
        notifier = self.start("to=anna@b.example,bob@b.example&cc=gone@b.example")
        self.kill()
        with capturedLogs() as events:
            self.assertEqual(self.mails(60), {"anna": 1, "bob": 1})
        self.assertIn("refused an address with code 550", "".join(map(formatEvent, events)))
        self.cluster.kill(3)
        self.assertEqual(self.mails(60), {"anna": 1, "bob": 1})
        self.assertEqual((self.mail.refusals, notifier.counts["1", "E-Mail", "failed"]), (["gone"] * 2, 2))

    def test_only_the_temporary_one_of_two_refusals_is_tried_again(self) -> None:
        self.mail.refused["bob"] = 450
        self.start("to=gone@b.example,anna@b.example,bob@b.example")
        self.kill()
        self.assertEqual(self.mails(10), {"anna": 1})
        del self.mail.refused["bob"]
        self.assertEqual((self.mails(60), self.mail.refusals.count("gone")), ({"bob": 1}, 1))

    def test_a_temporary_refusal_that_becomes_permanent_ends_the_attempts(self) -> None:
        self.mail.refused["gone"] = 450
        self.start("to=gone@b.example,anna@b.example")
        self.kill()
        self.mails(10)
        self.mail.refused["gone"] = 550
        self.mail.refusals.clear()
        self.assertEqual((self.mails(120), self.mail.refusals), ({}, ["gone"]))

    def test_a_message_that_no_address_has_accepted_is_tried_again(self) -> None:
        self.mail.refused = {"anna": 554, "bob": 554}
        self.start("to=anna@b.example,bob@b.example")
        self.kill()
        self.mails(10)
        self.mail.refused.clear()
        self.assertEqual(self.mails(20), {"anna": 1, "bob": 1})

    def test_a_message_counts_as_sent_when_all_have_it(self) -> None:
        self.mail.refused["gone"] = 450
        notifier = self.start("to=gone@b.example,anna@b.example")
        self.kill()
        self.mails(10)
        self.assertEqual(notifier.counts["1", "E-Mail", "sent"], 0)
        self.assertGreater(notifier.counts["1", "E-Mail", "failed"], 2)
        self.mail.refused.clear()
        self.mails(10)
        self.assertEqual(notifier.counts["1", "E-Mail", "sent"], 1)

    def test_the_daemon_fails_when_the_others_are_refused_too(self) -> None:
        notifier = self.start("to=gone@b.example,anna@b.example")
        self.kill()
        self.mails(10)
        self.mail.refused["anna"] = 550
        self.cluster.kill(3)
        self.mails(10)
        self.assertEqual(notifier.problem(), "no receiver accepts notifications")
        self.assertTrue(self.store.release_count)


class PagerTests(SynchronousTestCase):
    """A pager with the keys a, b and c, which are their own digests."""

    def setUp(self) -> None:
        self.now_s = 1_000.0
        self.schedule = Schedule(Settings(repeat_s=3_600), [FakeReceiver("pager", is_pager=True)], b"", [], self.now_s)
        self.refused: set[str] = set()
        self.open: dict[str, set[str]] = {key: set() for key in "abc"}

    def requests(self, seconds: int, *versions: Incident) -> list[str]:
        """Let time pass, and return the keys that have accepted each request."""
        for version in versions:
            self.schedule.observe(version)
        requests = []
        for _ in range(seconds):
            self.now_s += 1
            self.schedule.advance(self.now_s, Situation())
            message = self.schedule.take("pager")
            if message is None:
                continue
            digests, is_rest = message.audience
            keys = set(self.open) - digests if is_rest else set(digests)
            accepted = keys - self.refused
            for key in accepted:
                (self.open[key].discard if message.closes_alert else self.open[key].add)(message.alert)
            attempt = Attempt() if accepted == keys else Attempt("refused", accepted=frozenset(accepted))
            self.schedule.finish("pager", attempt)
            requests += ["".join(sorted(accepted))] if accepted else []
        return requests

    def test_keys_that_have_caught_up_share_one_request_again(self) -> None:
        self.refused = {"b", "c"}
        self.assertEqual(self.requests(5, opened("x")), ["a"])
        self.refused = {"c"}
        self.assertEqual(self.requests(20), ["b"])
        self.refused = set()
        self.assertEqual(self.requests(60), ["c"])
        self.assertEqual(self.requests(5, ended("x")), ["abc"])

    def test_a_key_that_returns_after_the_end_is_not_paged(self) -> None:
        self.refused = {"b"}
        self.requests(5, opened("x"))
        self.requests(5, ended("x"))
        self.refused = set()
        self.requests(60)
        self.assertEqual(self.open, {"a": set(), "b": set(), "c": set()})

    def test_a_refused_close_and_a_refused_reminder_are_tried_again(self) -> None:
        self.requests(5, opened("x"))
        for seconds, versions in (3_600, ()), (5, (ended("x"),)):
            self.refused = {"b"}
            self.assertEqual(self.requests(seconds, *versions), ["ac"])
            self.refused = set()
            self.assertEqual(self.requests(60), ["b"])

    def test_a_dead_key_is_given_up_a_day_after_the_end(self) -> None:
        self.refused = {"b"}
        self.requests(5, opened("x"))
        self.requests(5, ended("x"))
        self.now_s += GIVE_UP_S
        self.requests(1)
        self.assertEqual({key: len(ids) for key, ids in self.schedule.dropped.items()}, {"pager": 1})
        self.assertEqual(self.requests(5, opened("y")), ["ac"])
