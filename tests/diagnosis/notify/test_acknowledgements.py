"""What an acknowledgement does to the messages. ``tests/diagnosis/incidents/test_response.py`` has when it ends."""

from dataclasses import replace
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.notifications import FakeReceiver, ended, opened, record_of
from vizd.diagnosis.incidents.incident import Acknowledgement, Incident
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.receivers_file import read_receivers
from vizd.diagnosis.notify.schedule import Schedule

REPEAT_S = 600
RECEIVERS = (FakeReceiver("chat"), FakeReceiver("pager", is_pager=True), FakeReceiver("fixed", has_fixed_action=True))
PAGES = {"chat": ["CRITICAL"], "pager": ["CRITICAL"], "fixed": ["CRITICAL"]}
TOLD = {"chat": ["ACKNOWLEDGED"]}


def acknowledged(incident: Incident, at_ms: int = 1_000, by: str = "Ana", note: str = "") -> Incident:
    return replace(incident, acknowledgement=Acknowledgement(by, at_ms, at_ms + 10**8, note))


class AcknowledgementTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.now_s = 1_000.0
        self.situation = Situation()
        self.start(b"")

    def start(self, stored: bytes, *incidents: Incident) -> None:
        self.schedule = Schedule(Settings(repeat_s=REPEAT_S), RECEIVERS, stored, incidents, self.now_s)

    def during(self, seconds: int, *versions: Incident, is_sent: bool = True) -> dict[str, list[str]]:
        """Return the first word of each message, by receiver."""
        for version in versions:
            self.schedule.observe(version)
        labels: dict[str, list[str]] = {}
        for _ in range(seconds):
            self.now_s += 1
            self.schedule.advance(self.now_s, self.situation)
            for receiver in RECEIVERS:
                if message := self.schedule.take(receiver.key):
                    self.schedule.finish(receiver.key, Attempt(None if is_sent else "refused"))
                    labels.setdefault(receiver.key, []).append(message.title.partition(":")[0])
                    self.last = message
        return labels

    def test_a_chat_gets_one_info_and_nobody_a_reminder_also_after_a_restart(self) -> None:
        self.during(10, opened("a"))
        version = acknowledged(opened("a"), by="@ana", note="new *disk*")
        self.assertEqual(self.during(10, version), TOLD)
        self.assertEqual((self.last.kind, self.last.text.splitlines()[0]), ("info", "-ana is on it: new -disk-"))
        self.start(record_of(self.schedule), version)
        self.assertEqual(self.during(2 * REPEAT_S), {})

    def test_a_later_one_is_sent_too(self) -> None:
        self.during(10, acknowledged(opened("a")))
        self.assertEqual(self.during(10, acknowledged(opened("a"), at_ms=2_000, by="Bo")), TOLD)

    def test_they_have_a_quota_of_their_own(self) -> None:
        for name in "abcd":
            self.during(2, opened(name))
        sent = [self.during(1, acknowledged(opened("a"), at_ms=at_ms)) for at_ms in range(1, 8)]
        self.assertEqual(sent, [TOLD] * 5 + [{}] * 2)
        self.assertEqual(self.during(30), TOLD)

    def test_a_reminder_that_is_due_is_sent_at_its_end(self) -> None:
        self.during(REPEAT_S - 10, opened("a"))
        self.during(20, acknowledged(opened("a")))
        self.assertEqual(self.during(1, opened("a")), PAGES)
        self.assertIn("Reminder", self.last.text)

    def test_it_holds_back_no_first_page_worsening_or_end(self) -> None:
        self.assertEqual(self.during(10, acknowledged(opened("a"))), PAGES | {"chat": ["CRITICAL", "ACKNOWLEDGED"]})
        self.assertEqual(self.during(10, acknowledged(opened("a", stopped=3))), PAGES)
        self.assertEqual({labels[0] for labels in self.during(10, ended("a")).values()}, {"ENDED"})

    def test_a_receiver_that_does_not_know_the_incident_gets_nothing(self) -> None:
        self.assertEqual(self.during(10, acknowledged(opened("a", severity="warning"))), {})

    def test_a_silence_holds_the_info_back(self) -> None:
        self.during(10, opened("a"))
        self.situation = Situation(silenced=Silenced(is_cluster=True))
        self.assertEqual(self.during(10, acknowledged(opened("a"))), {})

    def test_the_info_is_sent_again_after_a_failure(self) -> None:
        self.during(10, opened("a"))
        self.during(1, acknowledged(opened("a")), is_sent=False)
        self.assertEqual(self.during(120), TOLD)

    def test_it_is_not_sent_again_after_a_merge(self) -> None:
        self.during(10, acknowledged(opened("a")), opened("b"))
        self.assertEqual(self.during(10, ended("a", part_of="b"), acknowledged(opened("b"))), {})

    def test_a_pager_whose_url_sets_the_action_is_no_chat(self) -> None:
        path = Path(self.mktemp())
        path.write_text("opsgenie://key?action=new\njson://127.0.0.1:7/not-contacted")
        self.assertEqual([each.has_fixed_action for each in read_receivers(path)], [True, False])
