"""However many problems there are, incidents stay small, and say what they leave out."""

import json

from twisted.trial.unittest import SynchronousTestCase

from tests.insight.incidents.watched import WatchedIncidents
from tests.insight.test_leaderless import elected, stepped_down
from tests.state.windows import mark
from tests.stream.made import fsyncs, made
from vizd.insight.incidents.incident import Incident
from vizd.insight.incidents.incidents import Incidents

MAX_BYTES = 64 * 1024


class LimitTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.watched = WatchedIncidents()
        self.happen, self.wait = self.watched.happen, self.watched.wait

    def assertSmall(self, incident: Incident) -> None:
        self.assertLess(len(json.dumps(incident.fields(str))), MAX_BYTES)
        self.assertLessEqual(len(incident.steps), 40)
        texts = [incident.title, incident.rest, *(each.text for each in (*incident.steps, *incident.effects))]
        self.assertLess(max(map(len, texts)), 300)

    def test_999_nodes_that_die_at_once(self) -> None:
        nodes = range(2, 1_001)
        self.happen([], *(mark(node, connected=True) for node in (1, *nodes)))
        self.happen([elected(node, 1, shard=node) for node in nodes])
        self.happen([], *(mark(node, connected=False) for node in nodes))
        for word in ("Suspect", "Confirm"):
            self.happen([made(f"Swim.{word}", node=node) for node in nodes], after_ms=1_000)
        self.wait(1_000)
        incident = self.watched.one()
        self.assertEqual((incident.title, incident.rest), ("999 nodes died.", "Their 999 shards have no leader yet."))
        self.assertEqual(incident.omitted, {"findings": 100})
        self.assertEqual(self.watched.incidents.summary().nodes, {"total": 1_000, "up": 1})
        self.assertSmall(incident)

    def test_a_healthy_node_that_steps_down_while_many_others_die_is_not_one_of_them(self) -> None:
        nodes = range(2, 202)
        self.happen([], *(mark(node, connected=True) for node in (1, *nodes)))
        self.happen([elected(1, 1, shard=1)])
        self.happen([stepped_down(1, 1, shard=1)])
        self.happen([made("Swim.Confirm", node=node) for node in nodes])
        self.assertEqual(self.watched.one().title, "200 nodes died.")

    def test_dead_nodes_with_open_streams_are_not_up(self) -> None:
        nodes = range(2, 1_001)
        self.happen([], *(mark(node, connected=True) for node in (1, *nodes)))
        self.happen([made("Swim.Confirm", node=node) for node in nodes])
        self.assertEqual(self.watched.incidents.summary().nodes, {"total": 1_000, "up": 1})

    def test_3000_shards_without_a_leader_are_one_problem_before_their_findings_open(self) -> None:
        self.watched.connect(1, 2)
        self.happen([elected(1, 1, shard=shard) for shard in range(3_000)])
        self.happen([stepped_down(1, 1, shard=shard) for shard in range(3_000)])
        self.wait(1_500)
        summary = self.watched.incidents.summary()
        self.assertEqual(self.watched.insight.open_findings(), [])
        self.assertEqual(
            (summary.title, summary.rest, summary.also),
            ("3,000 shards have had no leader for 1 s.", "They take no writes.", ""),
        )

    def test_a_node_that_comes_and_goes_for_hours(self) -> None:
        self.watched.connect(1, 2)
        for _ in range(150):
            self.happen([made("Swim.Suspect", node=2)], after_ms=10_000)
            self.happen([made("Swim.Alive", node=2)], after_ms=10_000)
        incident = self.watched.one()
        self.assertEqual((incident.title, incident.rest), ("Node 2 comes and goes.", "15 times in 5 min."))
        self.assertGreater(incident.omitted["findings"], 40)
        self.assertGreater(incident.omitted["steps"], 200)
        self.assertEqual(incident.steps[0].text, "Node 2 began to come and go.")
        self.assertSmall(incident)

    def test_a_rule_with_100_findings(self) -> None:
        nodes = range(1, 101)
        self.happen([], *(mark(node, connected=True) for node in nodes))
        for _ in range(12):
            self.happen([each for node in nodes for each in fsyncs(1, node=node, first=500)], after_ms=950)
        incident = self.watched.one()
        self.assertEqual((incident.title, incident.rest), ("The disks of 100 nodes are slow.", ""))
        self.assertEqual(len([word for word, _ in self.watched.told if word == "opened"]), 1)
        self.assertSmall(incident)

    def test_few_ended_incidents_are_kept(self) -> None:
        self.patch(Incidents, "MAX_ENDED", 3)
        self.watched.connect(1, 2)
        for _ in range(5):
            self.happen([made("Swim.Confirm", node=2)], after_ms=40_000)
            self.happen([made("Swim.Alive", node=2)], after_ms=2_000)
        self.wait(40_000)
        incidents = self.watched.incidents
        self.assertEqual(len(incidents.between(None, None)), 3)
        newest = incidents.between(None, None)[0]
        incidents.trim((newest.to_ms or 0) - 1)
        self.assertEqual(incidents.between(None, None), [newest])
        incidents.trim((newest.to_ms or 0) + 1)
        self.assertEqual((incidents.between(None, None), incidents.get(newest.id)), ([], None))
