"""What incidents and ``/health`` say while streams are refused for their token."""

from tests.support.folds.scripted_cluster import ScriptedCluster, ScriptedTests
from vizd.diagnosis.incidents.present import Present
from vizd.eventlog.marks import INTERRUPTED, token_refusals_mark

ADVICE = (
    "Compare the token of nodes 1, 2 and 3 with the daemon's --publish-token-file."
    " If the token is listed, check whether nodes 1, 2 and 3 run and can reach the daemon."
)


def refuse(cluster: ScriptedCluster, seconds: int) -> None:
    """Refuse one stream in each second."""
    for _ in range(seconds):
        cluster.send(marks=[token_refusals_mark(1)])
        cluster.wait(0.95)


def locked_out() -> ScriptedCluster:
    cluster = ScriptedCluster()
    cluster.close(*cluster.nodes, end=INTERRUPTED)
    refuse(cluster, 30)
    return cluster


def warning(cluster: ScriptedCluster) -> str | None:
    return Present(cluster.folds.silences, cluster.folds.cluster).token_warning


class TokenRefusalTests(ScriptedTests):
    def test_nodes_without_data_get_the_count_and_the_first_advice(self) -> None:
        cluster = locked_out()
        refusals = "daemon has refused at least 20 connection attempts because of their token"
        incident = cluster.one()
        self.assertEqual((incident.severity, incident.advice[0].text), ("critical", ADVICE))
        for text in (incident.rest, cluster.said(), warning(cluster) or ""):
            self.assertIn(refusals, text)

    def test_refusals_change_no_finding_and_no_title(self) -> None:
        refused, away = locked_out(), ScriptedCluster()
        away.close(*away.nodes, end=INTERRUPTED)
        away.wait(30)
        self.assertEqual((refused.rules(), refused.one().title), (away.rules(), away.one().title))
        self.assertNotIn("token", str(away.one()))
        self.assertIsNone(warning(away))

    def test_refusals_alone_are_no_problem(self) -> None:
        cluster = ScriptedCluster()
        refuse(cluster, 60)
        self.assertEqual((cluster.rules(), cluster.told, warning(cluster)), (set(), [], None))
        self.assertNotIn("token", cluster.said())

    def test_refusals_do_not_distract_from_a_node_that_the_others_report_as_dead(self) -> None:
        cluster = ScriptedCluster()
        cluster.kill(2)
        refuse(cluster, 10)
        self.assertEqual(cluster.one().advice[0].text, "Start node 2.")
        self.assertNotIn("token", cluster.said())

    def test_the_sentence_ends_when_no_further_stream_is_refused(self) -> None:
        cluster = locked_out()
        cluster.wait(32)
        _, newest = cluster.told[-1]
        self.assertNotIn("token", str(newest))
        self.assertIsNone(warning(cluster))

    def test_endless_refusals_make_few_versions(self) -> None:
        cluster = locked_out()
        refuse(cluster, 570)
        texts = {incident.rest for _, incident in cluster.told if "refused" in incident.rest}
        self.assertIn("at least 500 connection", cluster.one().rest)
        self.assertLess(len(texts), 10)

    def test_the_count_continues_after_a_keyframe(self) -> None:
        cluster = locked_out()
        cluster.restart_daemon(has_log=True)
        refuse(cluster, 25)
        self.assertIn("at least 50 connection", cluster.one().rest)
