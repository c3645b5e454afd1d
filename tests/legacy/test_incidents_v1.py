"""Tests of ``vizd.legacy.incidents_v1``: the incidents in a keyframe of the second release."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.restored import Keyframes, fold
from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.legacy.tables_v1 import incidents_codec

KEPT_MS = 3_600_000


def old_problem(problem: Problem) -> tuple[object, ...]:
    """Return a problem as that release stored it."""
    severity = ""
    subject = (problem.node, problem.shard)
    return (problem.finding, problem.rule, severity, *subject, problem.from_ms, problem.to_ms, problem.position)


def old_part(cluster: ScriptedCluster) -> list[bytes]:
    """Return the pieces in which that release would have stored the one open incident of a cluster."""
    incident = cluster.one()
    [record] = cluster.incidents._groups.records.values()
    problems = {problem.finding: old_problem(problem) for problem in record.problems if problem.finding}
    old_record = (incident.id, incident.from_ms, None, None, problems)
    tables = [("records", [(incident.id, old_record)]), ("incidents", [incident])]
    return list(incidents_codec.encode_contents(tables))


class SecondReleaseTests(SynchronousTestCase):
    def test_an_open_incident_about_a_dead_node_continues_and_keeps_its_time_without_writes(self) -> None:
        cluster = ScriptedCluster()
        cluster.kill(2)
        cluster.wait(5)
        cluster.replace_leader(2, 1)
        before = cluster.one()
        keyframes = Keyframes(alone=True)
        keyframes.draw(cluster.windows[-1].position, cluster.folds)
        keyframes.make_all()
        keyframes.all[0].parts["incidents"] = old_part(cluster)

        restored, position = keyframes.restored()
        [incident] = restored.incidents.between(None, None)
        self.assertEqual((incident.id, incident.title, incident.open), (before.id, "Node 2 died.", True))
        self.assertEqual(incident.impact, before.impact)

        cluster.start(2)
        cluster.report("Alive", [2], [1, 3])
        cluster.wait(35)
        for window in cluster.windows[position.seq :]:
            fold(restored, window, KEPT_MS)
        [incident] = restored.incidents.between(None, None)
        self.assertEqual((incident.open, incident.steps[-1].text), (False, cluster.steps()[-1]))
