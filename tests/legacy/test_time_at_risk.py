"""Tests of ``vizd.legacy.time_at_risk``."""

from dataclasses import replace

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.diagnosis.findings.keyframe import RuleMemory, StoredInsight
from vizd.diagnosis.findings.recurrence import Recurrence
from vizd.folds import Folds, Settings
from vizd.legacy.time_at_risk import with_recurrences


class TimeAtRiskTests(SynchronousTestCase):
    def test_the_collected_time_of_release_1_1_0_still_shortens_the_wait(self) -> None:
        cluster = ScriptedCluster()
        now_ms = cluster.now_ms
        times = [(3, (8_000, now_ms, False)), (4, (2_000, now_ms, True))]
        memory = RuleMemory("shard-at-risk", "times", [msgspec.Raw(msgspec.msgpack.encode(each)) for each in times])

        def upgrade(stored: StoredInsight) -> StoredInsight:
            return with_recurrences(replace(stored, rule_contents=[*stored.rule_contents, memory]))

        insight = Folds(Settings(3_600_000)).insight
        insight.restore(cluster.folds.insight.keyframe(), upgrade)
        [rule] = [rule for rule in insight.rules if rule.name == "shard-at-risk"]
        [(key, recurrence)] = rule.subjects_by_name["recurrences"].items()
        resumed = recurrence.resumed(Recurrence(now_ms + 2_000), now_ms + 2_000)
        self.assertEqual((key, resumed.covers_at_ms(10_000)), ("shard-3", now_ms + 5_000))
