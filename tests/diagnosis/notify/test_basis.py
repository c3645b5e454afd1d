"""A restart with other thresholds, while a disk that runs out has an open alert."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.notifications import FakeReceiver, record_of
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.notify.basis import Basis
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.schedule import Schedule
from vizd.diagnosis.notify.sources import LogSource
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.folds import Folds
from vizd.folds import Settings as FoldSettings

MIB = 1 << 20
RECEIVERS = (FakeReceiver("chat"), FakeReceiver("pager", is_pager=True))
NO_DISK_RULES = Thresholds(disabled=frozenset({"disk-running-out", "disk-nearly-full"}))


class NewRulesTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster()
        self.chat: list[tuple[str, str]] = []
        self.rings: list[str] = []
        self.open_alerts: set[str] = set()
        self.start(Basis("log", "old"), stored=b"")
        self.probe(20)
        self.assertEqual((self.chat, len(self.open_alerts)), ([("CRITICAL", "failure")], 1))
        self.chat.clear()

    def start(self, basis: Basis | None, stored: bytes) -> None:
        self.source = LogSource(self.cluster.folds, staleness=lambda: None, alarm=StaleAlarm("host"))
        now_s = self.cluster.now_ms / 1_000
        self.schedule = Schedule(Settings(basis=basis), RECEIVERS, stored, self.source.incidents(), now_s)
        self.cluster.folds.incidents.listen(lambda incident, _: self.schedule.observe(incident))

    def restart(self, thresholds: Thresholds, log: str = "log", *, has_keyframe: bool = False) -> None:
        """Judge the log anew, or continue from a keyframe of its end, and let the daemon catch up."""
        cluster = self.cluster
        folds = Folds(FoldSettings(thresholds=thresholds))
        if has_keyframe:
            parts: dict[str, list[bytes]] = {}
            for name, piece in cluster.folds.keyframe_parts(whole=True):
                parts.setdefault(name, []).append(piece)
            folds.restore(cluster.windows[-1].position, parts.__getitem__, lambda name: iter([parts[name]]))
        else:
            for window in cluster.windows:
                folds.fold(window, oldest_ms=None)
        cluster.folds = folds
        self.start(Basis(log, "new"), record_of(self.schedule))
        self.probe(10)
        self.schedule.finish_catch_up(list(self.source.incidents()))
        self.probe(2)

    def probe(self, seconds: int, free_mib: int = 100) -> None:
        cluster = self.cluster
        sizes = {"free_bytes": free_mib * MIB, "total_bytes": 100_000 * MIB}
        for _ in range(seconds):
            cluster.send(cluster.event("Lsm.DiskProbe", 1, node=1, ms=1, **sizes))
            cluster.wait(0.95)
            self.schedule.advance(cluster.now_ms / 1_000, self.source.situation())
            if message := self.schedule.take("chat"):
                self.chat.append((message.title.partition(":")[0], message.kind))
                self.schedule.finish("chat", Attempt())
            if message := self.schedule.take("pager"):
                if message.closes_alert:
                    self.open_alerts.remove(message.alert)
                elif message.alert not in self.open_alerts:
                    self.open_alerts.add(message.alert)
                    self.rings.append(message.title)
                self.schedule.finish("pager", Attempt())

    def test_an_incident_that_is_no_longer_found_ends_without_a_claim_of_recovery(self) -> None:
        self.restart(NO_DISK_RULES)
        self.assertEqual((self.chat, self.open_alerts), ([("ENDED", "info")], set()))

    def test_so_does_one_that_is_only_a_warning_now_and_it_can_page_again(self) -> None:
        self.restart(Thresholds({"disk-running-out": {"free_mib": 50}}))
        self.assertEqual((self.chat, self.open_alerts), ([("ENDED", "info")], set()))
        self.probe(20, free_mib=10)
        self.assertEqual((self.chat[1:], len(self.open_alerts)), ([("CRITICAL", "failure")], 1))

    def test_an_incident_of_a_keyframe_ends_too(self) -> None:
        lower = Thresholds({"disk-running-out": {"free_mib": 10}, "disk-nearly-full": {"free_mib": 10, "percent": 0}})
        for thresholds in NO_DISK_RULES, lower:
            self.setUp()
            self.restart(thresholds, has_keyframe=True)
            self.probe(90)
            self.assertEqual(([title for title, _ in self.chat], self.open_alerts), (["ENDED"], set()))

    def test_the_same_problem_under_another_id_keeps_its_alert_until_it_is_over(self) -> None:
        [old_id] = self.schedule.open_ids
        self.restart(Thresholds({"disk-running-out": {"after_s": 9}}, disabled=frozenset({"disk-nearly-full"})))
        self.assertNotIn(old_id, self.schedule.open_ids)
        self.assertEqual((self.chat, len(self.rings), len(self.open_alerts)), ([], 1, 1))
        self.probe(60, free_mib=50_000)
        self.assertEqual((self.chat, self.open_alerts), ([("ENDED", "success")], set()))

    def test_an_incident_of_another_log_stays_unknown(self) -> None:
        self.restart(NO_DISK_RULES, log="other")
        self.assertEqual((self.chat, len(self.open_alerts)), ([("UNKNOWN", "info")], 1))

    def test_so_does_one_that_a_restored_backup_lacks(self) -> None:
        self.probe(30)
        self.cluster = ScriptedCluster()
        self.restart(NO_DISK_RULES)
        self.assertEqual((self.chat, len(self.open_alerts)), ([("UNKNOWN", "info")], 1))
