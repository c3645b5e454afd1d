"""A restart shortly before the trouble of a shard is a step of its incident."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.sim.recordings import played
from vizd.diagnosis.incidents.incident import Incident


def storm_after_restart(after_s: int, *, shards_of_node_3: tuple[int, ...] = (0, 1)) -> Incident:
    """Restart node 3, and let shard 0 elect one leader after another some time later."""
    cluster = ScriptedCluster(shards=2, leaders=[1], has_storage=False)
    cluster.open_shards(1, 2)
    cluster.open_shards(3, shards=shards_of_node_3)
    cluster.wait(40)
    cluster.close(3)
    cluster.start(3)
    cluster.open_shards(3, shards=shards_of_node_3)
    cluster.wait(after_s)
    for term in range(2, 10):
        cluster.send(cluster.election(1 + term % 2, 0, term))
        cluster.wait(1)
    return cluster.one()


class RestartTests(SynchronousTestCase):
    def test_it_is_the_first_step_and_does_not_make_the_incident_longer(self) -> None:
        incident = storm_after_restart(100)
        restart, storm, *_ = incident.steps
        self.assertEqual((restart.text, restart.subject), ("Node 3 had restarted 1 min 40 s earlier.", {"node": 3}))
        self.assertEqual((restart.at_ms, storm.at_ms), (incident.from_ms, incident.from_ms))

    def test_the_advice_names_the_node(self) -> None:
        first, *_ = storm_after_restart(100).advice
        self.assertIn("Check whether node 3 has caught up since its restart.", first.text)

    def test_an_older_restart_and_that_of_another_shard_are_left_out(self) -> None:
        for incident in storm_after_restart(125), storm_after_restart(100, shards_of_node_3=(1,)):
            self.assertNotIn("restarted", " ".join(step.text for step in incident.steps))

    def test_a_real_storm_begins_with_the_restart(self) -> None:
        recording = played("restarts/unrepaired-busy")
        [(_, message)] = recording.messages.received
        self.assertIn("What to do: Check whether node 0 has caught up since its restart.", message.body)
        [incident] = recording.incidents.between(None, None)
        self.assertEqual(incident.steps[0].text, "Node 0 restarted.")
