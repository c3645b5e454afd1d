"""Receivers with different severities, and changes of the receivers, in simulated time."""

from collections import defaultdict
from dataclasses import replace
from random import Random

from twisted.trial.unittest import SynchronousTestCase

from tests.support.notifications import FakeReceiver, ended, opened, record_of
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import Impact, Incident
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.message import Message
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.schedule import Schedule
from vizd.diagnosis.notify.schedules import Schedules
from vizd.diagnosis.notify.state import join_states

CHAT = FakeReceiver("chat", severity="warning")
PAGER = FakeReceiver("pager", is_pager=True, identity="team")
QUIET_CHAT = replace(CHAT, severity="critical")
LOUD_PAGER = replace(PAGER, severity="warning")


def ended_warning(name: str) -> Incident:
    return replace(ended(name), severity="warning")


class SeveritiesCase(SynchronousTestCase):
    """:ivar failing: the keys of the receivers that accept nothing."""

    def setUp(self) -> None:
        self.now_s = 1_000.0
        self.situation = Situation()
        self.incidents: dict[str, Incident] = {}
        self.messages: dict[str, list[Message]] = defaultdict(list)
        self.failing: set[str] = set()

    def start(self, *receivers: FakeReceiver, stored: bytes = b"", settings: Settings | None = None) -> None:
        self.receivers = receivers
        self.schedules = Schedules(settings or Settings(), receivers, stored, self.incidents.values, self.now_s)

    def run_for(self, seconds: int, *versions: Incident) -> None:
        for version in versions:
            self.incidents[version.id] = version
            self.schedules.observe(version)
        for _ in range(seconds):
            self.now_s += 1
            self.schedules.advance(self.now_s, self.situation)
            for receiver in self.receivers:
                schedule = self.schedules.of(receiver.key)
                if message := schedule.take(receiver.key):
                    is_sent = receiver.key not in self.failing
                    schedule.finish(receiver.key, Attempt(None if is_sent else "refused"))
                    self.messages[receiver.key] += [message] * is_sent

    def titles(self, key: str) -> list[str]:
        return [message.title for message in self.messages[key]]

    def open_alerts(self, *keys: str) -> set[str]:
        messages = [message for key in keys for message in self.messages[key]]
        return {each.alert for each in messages} - {each.alert for each in messages if each.closes_alert}


class StoryTests(SeveritiesCase):
    def test_each_receiver_gets_a_whole_story(self) -> None:
        self.start(CHAT, PAGER)
        for version in opened("a", "warning"), opened("a"), ended("a"):
            self.run_for(5, version)
        self.assertEqual(self.titles("chat"), ["WARNING: a.", "CRITICAL: a.", "ENDED: a."])
        self.assertEqual(self.titles("pager"), ["CRITICAL: a.", "ENDED: a."])
        self.assertEqual(self.open_alerts("pager"), set())

    def test_an_incident_below_the_severity_is_neither_sent_nor_counted(self) -> None:
        self.start(CHAT, PAGER)
        self.run_for(5, opened("disk", "warning"), opened("note", "info"))
        self.run_for(5, opened("a"))
        self.run_for(5, ended("a"))
        self.run_for(5, ended_warning("disk"))
        self.assertEqual([each.kind for each in self.messages["pager"]], ["failure", "success"])
        self.assertEqual([each.kind for each in self.messages["chat"]], ["warning", "failure", "info", "success"])
        self.assertNotIn("other incident", "".join(each.body for each in self.messages["pager"]))

    def test_a_receiver_without_a_severity_has_that_of_the_option(self) -> None:
        self.start(QUIET_CHAT, PAGER, settings=Settings(severity="warning"))
        self.run_for(5, opened("disk", "warning"))
        self.assertEqual((self.titles("chat"), self.titles("pager")), ([], ["WARNING: disk."]))

    def test_a_warning_elsewhere_keeps_a_shared_alert_open_only_for_a_receiver_that_knows_it(self) -> None:
        self.start(FakeReceiver("quiet", True, "mine"), FakeReceiver("loud", True, "mine", severity="warning"))
        self.situation = Situation(open_elsewhere=["warning"])
        self.run_for(5, opened("stale"))
        self.run_for(5, ended("stale"))
        self.assertEqual((self.open_alerts("quiet"), self.open_alerts("loud")), (set(), {"mine"}))

    def test_a_chat_learns_that_the_pager_of_another_severity_keeps_its_alert(self) -> None:
        self.start(CHAT, PAGER)
        for version in opened("a"), ended("a"):
            self.run_for(5, replace(version, impact=Impact(may_have_lost_data=True)))
        self.assertIn("alert about lost writes stays open", self.messages["chat"][-1].body)

    def test_joined_records_keep_the_alerts_of_each_severity(self) -> None:
        self.start(QUIET_CHAT, LOUD_PAGER)
        self.run_for(5, opened("disk", "warning"))
        older = self.schedules.encode()
        self.incidents.clear()
        self.start(QUIET_CHAT, LOUD_PAGER)
        self.run_for(5)
        self.start(QUIET_CHAT, LOUD_PAGER, stored=join_states(older, self.schedules.encode()))
        self.run_for(5, ended_warning("disk"))
        self.assertEqual(self.titles("pager"), ["WARNING: disk.", "ENDED: disk."])

    def test_a_record_with_one_severity_for_all_repeats_nothing(self) -> None:
        self.incidents = {"a": opened("a"), "disk": opened("disk", "warning")}
        old = Schedule(Settings(severity="warning"), [CHAT, PAGER], b"", self.incidents.values(), self.now_s)
        old.advance(self.now_s, self.situation)
        for key in "chat", "pager":
            self.assertIsNotNone(old.take(key))
            old.finish(key, Attempt())
        self.start(CHAT, PAGER, stored=record_of(old))
        self.run_for(5)
        self.assertEqual(self.messages, {})
        self.run_for(5, ended("a"), ended_warning("disk"))
        self.assertEqual([each.closes_alert for each in self.messages["chat"] + self.messages["pager"]], [True, True])


class ChangeTests(SeveritiesCase):
    def change(self, *receivers: FakeReceiver) -> None:
        self.receivers = receivers
        self.schedules.set_receivers(receivers)

    def test_a_higher_severity_still_closes_the_alert_of_a_warning(self) -> None:
        self.start(QUIET_CHAT, LOUD_PAGER)
        self.run_for(5, opened("disk", "warning"))
        self.change(QUIET_CHAT, PAGER)
        self.run_for(5)
        self.run_for(5, ended_warning("disk"))
        self.assertEqual(self.titles("pager"), ["WARNING: disk.", "ENDED: disk."])
        self.assertEqual((self.open_alerts("pager"), self.titles("chat")), (set(), []))

    def test_a_lower_severity_adds_only_the_open_warnings(self) -> None:
        for others in [], [CHAT]:
            self.setUp()
            self.start(PAGER, *others)
            self.run_for(5, opened("a", stopped=3), opened("disk", "warning"), opened("old", "warning"))
            self.run_for(5, ended_warning("old"))
            self.change(LOUD_PAGER, *others)
            self.run_for(5)
            self.assertEqual(self.titles("pager"), ["CRITICAL: a.", "WARNING: disk."])
            self.run_for(5, ended("a"), ended_warning("disk"))
            self.assertEqual(self.open_alerts("pager"), set())

    def test_an_incident_that_the_new_severity_counts_differently_does_not_ring_again(self) -> None:
        self.start(PAGER)
        self.run_for(10, opened("a", stopped=1))
        self.run_for(10, opened("a", stopped=4))
        rings = self.titles("pager")
        self.change(PAGER, CHAT)
        self.run_for(10)
        for pager in LOUD_PAGER, PAGER:
            self.change(pager, CHAT, FakeReceiver("other"))
            self.run_for(10)
        self.assertEqual(self.titles("pager"), rings)
        self.run_for(10, opened("a", stopped=12))
        self.assertEqual(len(self.titles("pager")), len(rings) + 1)

    def test_bad_news_that_has_not_arrived_stays_due(self) -> None:
        self.start(PAGER)
        self.run_for(10, opened("a", stopped=1))
        self.failing = {"pager"}
        self.run_for(10, opened("a", stopped=4))
        self.change(PAGER, CHAT)
        self.run_for(10)
        self.change(LOUD_PAGER, CHAT)
        self.failing.clear()
        self.run_for(60)
        self.assertEqual(self.titles("pager"), ["CRITICAL: a."] * 2)

    def test_an_end_that_only_one_receiver_has_missed_goes_only_to_that_one(self) -> None:
        other = FakeReceiver("other")
        for failing in "chat", "other":
            self.setUp()
            self.start(CHAT, other)
            self.run_for(5, opened("a"))
            self.failing = {failing}
            self.run_for(5, ended("a"))
            self.change(QUIET_CHAT, other)
            self.failing.clear()
            self.run_for(60)
            self.assertEqual([self.titles("chat"), self.titles("other")], [["CRITICAL: a.", "ENDED: a."]] * 2)

    def test_a_pager_keeps_its_alert_if_its_options_and_its_severity_change(self) -> None:
        self.start(PAGER)
        self.run_for(5, opened("a"))
        self.change(replace(LOUD_PAGER, key="edited"))
        self.run_for(5)
        self.run_for(5, ended("a"))
        self.assertEqual((self.titles("edited"), self.open_alerts("pager", "edited")), (["ENDED: a."], set()))

    def test_a_receiver_that_returns_gets_nothing_again(self) -> None:
        self.start(CHAT, PAGER)
        self.run_for(5, opened("a"))
        for receivers in [PAGER], [CHAT], [CHAT, PAGER]:
            self.change(*receivers)
            self.run_for(5)
        self.assertEqual([self.titles("chat"), self.titles("pager")], [["CRITICAL: a."]] * 2)


class ChangeAtRestartTests(ChangeTests):
    def change(self, *receivers: FakeReceiver) -> None:
        self.start(*receivers, stored=self.schedules.encode())


class RandomChangeTests(SeveritiesCase):
    def play(self, seed: int) -> None:
        """Run random incidents to their end, while one of two pagers keeps changing its severity."""
        self.setUp()
        incidents, edits = Random(seed), Random(-seed)
        self.start(PAGER, FakeReceiver("moving", True))
        for step in range(40):
            version = self.next_version(incidents, f"i{step}")
            self.situation = Situation(count_threatened=incidents.choice([int, lambda: 50]))
            self.run_for(incidents.choice([1, 3, 20]), version)
            if edits.random() < 0.5:
                self.receivers = (PAGER, FakeReceiver("moving", True, severity=edits.choice(SEVERITIES)))
                self.schedules.set_receivers(self.receivers)
        self.run_for(100, *(self.end(each) for each in self.incidents.values() if each.open))

    def next_version(self, random: Random, new_id: str) -> Incident:
        open_ones = [each for each in self.incidents.values() if each.open]
        if not open_ones or random.random() < 0.25:
            return opened(new_id, random.choice(SEVERITIES))
        incident = random.choice(open_ones)
        if random.random() < 0.35:
            return self.end(
                incident, part_of=random.choice([None, *(each.id for each in open_ones if each != incident)])
            )
        severity = random.choice(SEVERITIES)
        return opened(incident.id, severity, stopped=random.choice([0, 1, 4, 9]) * (severity == "critical"))

    def end(self, incident: Incident, part_of: str | None = None) -> Incident:
        return replace(ended(incident.id, part_of), severity=incident.severity)

    def rings(self, key: str) -> list[tuple[str, str]]:
        return [(each.title, each.alert) for each in self.messages[key] if not each.closes_alert]

    def test_changes_of_a_severity_repeat_nothing_and_leave_no_alert_open(self) -> None:
        for seed in range(1, 15):
            self.play(seed)
            for key in "pager", "moving":
                self.assertEqual(self.open_alerts(key), set(), seed)
                self.assertEqual(len(set(self.rings(key))), len(self.rings(key)), seed)
