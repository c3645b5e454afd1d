"""A fault that returns is one fault.

Tests of ``vizd.diagnosis.findings.recurrence``, up to the incidents and the messages.
"""

from itertools import pairwise

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.notified_cluster import NotifiedCluster
from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.sim.recordings import played
from vizd.diagnosis.findings.finding import FindingStore
from vizd.diagnosis.findings.rule import Rule
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.findings.thresholds import Thresholds

SUBJECT = {"node": 1}
ADDING_RULES = [rule for rule in RULES if rule.adds_up]


class ReportingRule:
    """The cases of a rule with its default thresholds, whose condition a test reports."""

    def __init__(self, rule: type[Rule]) -> None:
        self.cluster = ScriptedCluster(shards=1)
        self.store = FindingStore()
        self.cases = rule(self.cluster.folds.cluster, self.store, Thresholds()).cases

    def hold(self, seconds: int, *, then_pause: int) -> None:
        self.cases.report_condition(SUBJECT, "It holds.")
        self.wait(seconds)
        self.cases.end_condition(SUBJECT)
        self.wait(then_pause)

    def wait(self, seconds: int) -> None:
        self.cases.update_findings()
        for _ in range(seconds):
            self.cluster.wait(1)
            self.cases.update_findings()

    @property
    def is_open(self) -> bool:
        return self.cases.is_problem(SUBJECT)


class CasesTests(SynchronousTestCase):
    def test_all_rules_about_stopped_writes_and_faulty_disks_add_up(self) -> None:
        for rule in RULES:
            traits = rule.traits
            if traits.is_outage or traits.stops_node or traits.fails_writes or rule.stops_engine:
                self.assertTrue(rule.adds_up, rule.name)

    def test_a_condition_that_holds_for_most_of_a_minute_in_pieces_has_an_open_finding(self) -> None:
        for rule in ADDING_RULES:
            for seconds, pause in ((2, 1), (3, 2), (8, 2)):
                reporting = ReportingRule(rule)
                for _ in range(60 // (seconds + pause)):
                    reporting.hold(seconds, then_pause=pause)
                self.assertTrue(reporting.is_open, (rule.name, seconds, pause))
                self.assertLessEqual(len(reporting.store.sorted_by_severity()), 2, (rule.name, seconds, pause))

    def test_a_long_recovery_sets_the_wait_to_zero(self) -> None:
        reporting = ReportingRule(next(rule for rule in RULES if rule.name == "shard-at-risk"))
        for _ in range(5):
            reporting.hold(8, then_pause=17)
        self.assertEqual(reporting.store.sorted_by_severity(), [])

    def test_each_return_lengthens_the_recovery_up_to_a_limit_and_is_forgotten_later(self) -> None:
        reporting = ReportingRule(ADDING_RULES[0])

        def recovery_s() -> int:
            reporting.hold(12, then_pause=0)
            waited_s = 0
            while reporting.is_open:
                reporting.wait(1)
                waited_s += 1
            reporting.wait(2)
            return waited_s

        self.assertEqual([recovery_s() for _ in range(5)], [0, 15, 30, 45, 45])
        reporting.wait(20)
        self.assertEqual(recovery_s(), 0)
        reporting.wait(70)
        self.assertTrue(reporting.cases.is_idle)


class HangingDisksTests(SynchronousTestCase):
    """All disks hang for 8 s of each 10."""

    def setUp(self) -> None:
        self.cluster = NotifiedCluster()
        self.probe("Lsm.DiskProbe", ms=1)

    def probe(self, kind: str, ms: int) -> None:
        cluster = self.cluster
        cluster.send(*(cluster.event(kind, node, node=node, ms=ms) for node in cluster.nodes))
        cluster.wait(0.95)

    def hang(self, seconds: int) -> None:
        for second in range(1, seconds):
            self.probe("Lsm.DiskProbePending", ms=second * 1_000)
        self.probe("Lsm.DiskProbe", ms=seconds * 1_000)
        self.work(2)

    def work(self, seconds: int) -> None:
        for _ in range(seconds):
            self.probe("Lsm.DiskProbe", ms=1)

    def test_they_page_once_and_the_record_has_the_sum(self) -> None:
        cluster = self.cluster
        for _ in range(9):
            self.hang(8)
        self.assertEqual(
            cluster.said(), "[critical] The disks of nodes 1, 2 and 3 hung. Writes to 12 shards keep stopping."
        )
        self.assertEqual(cluster.reasons(), {"majority": 12})
        self.work(80)
        self.assertEqual(cluster.kinds(), ["failure", "success"])
        impact = cluster.one().impact
        self.assertEqual((impact.unknown_shards, impact.stops), (12, 9))
        self.assertApproximates(impact.unknown_ms, 9 * 8_000, 2_000)
        # Each stop can have begun in the second before the probe that shows it.
        self.assertGreaterEqual(impact.outage_ms, impact.unknown_ms + 9 * 1_000)
        self.assertRegex(cluster.one().rest, r"for up to 1 min \d+ s in all. This happened at least 9 times.$")

    def test_a_stop_of_20_s_is_news_while_it_lasts(self) -> None:
        for _ in range(5):
            self.hang(8)
        self.assertEqual(self.cluster.kinds(), ["failure"])
        for second in range(1, 20):
            self.probe("Lsm.DiskProbePending", ms=second * 1_000)
        self.assertEqual(self.cluster.kinds(), ["failure", "failure"])


class RecordedTests(SynchronousTestCase):
    def test_a_flickering_fault_pages_early_and_seldom_keeps_its_severity_and_is_on_record(self) -> None:
        # In each recording, the fault lasts from 15 s to 135 s.
        for name, shard_count in (("flicker-1", 3), ("flicker-5", 3), ("flicker-8", 6)):
            recording = played(f"flicker/{name}")
            self.assertEqual(recording.score.errors, [], name)
            alarms_ms = recording.messages.alarms_ms
            self.assertLess(alarms_ms[0], 40_000, name)
            self.assertLessEqual(len(alarms_ms), 2, name)
            severities = [sample.summary.severity for sample in recording.samples if sample.at_ms <= 135_000]
            self.assertLessEqual(sum(before != after for before, after in pairwise(severities)), 5, name)
            self.assertEqual(severities[-1], "critical", name)
            [impact] = [each.impact for each in recording.incidents.open_incidents() if each.severity == "critical"]
            self.assertEqual(impact.shards + impact.unknown_shards, shard_count, name)
            self.assertGreater(impact.no_writes_ms + impact.unknown_ms, 70_000, name)
            self.assertGreaterEqual(impact.stops, 8, name)
