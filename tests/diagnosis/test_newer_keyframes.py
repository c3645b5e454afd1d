"""After a downgrade, the daemon skips the rules and memories of a keyframe that it does not know."""

from typing import Any

from msgspec import msgpack
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.folds import Folds
from vizd.state.codec import KeyframeCodec


def restored_without(cluster: ScriptedCluster, name: str) -> Folds:
    """Restore a keyframe in which a rule or a memory has an unknown name: its own in upper case."""
    parts: dict[str, list[bytes]] = {}
    for part, piece in cluster.folds.keyframe_parts(whole=True):
        parts.setdefault(part, []).append(piece)
    assert name.encode() in b"".join(parts["insight"])
    for part in ("insight", "incidents"):
        codec = KeyframeCodec[Any](parts[part][0][0], list)
        encoded = msgpack.encode(list(codec.decode_pieces(parts[part])))
        renamed = encoded.replace(msgpack.encode(name), msgpack.encode(name.upper()))
        parts[part] = list(codec.encode_contents(msgpack.decode(renamed)))
    folds = Folds(cluster.folds.settings)
    folds.restore(cluster.windows[-1].position, parts.__getitem__, lambda part: iter([parts[part]]))
    return folds


class NewerKeyframeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = ScriptedCluster(shards=1)

    def test_a_death_and_its_history_survive_an_unknown_memory_or_rule(self) -> None:
        self.cluster.kill(3)
        self.cluster.wait(20)
        before = self.cluster.one()
        for name in ("waits_ms", "node-silent"):
            folds = restored_without(self.cluster, name)
            [incident] = folds.incidents.open_incidents()
            self.assertEqual(folds.cluster.statuses.nodes[3].verdict, "dead")
            self.assertEqual((incident.id, incident.title, incident.steps), (before.id, "Node 3 died.", before.steps))

    def test_an_open_incident_of_only_an_unknown_rule_is_dropped_and_others_stay(self) -> None:
        self.cluster.kill(3)
        self.cluster.start(3)
        self.cluster.wait(60)
        death = self.cluster.one()
        self.cluster.send(marks=[self.cluster.mark(1, lost=5)])
        self.cluster.wait(5)
        incidents = restored_without(self.cluster, "node-lossy").incidents
        self.assertEqual((incidents.between(None, None), incidents.summary().severity), ([death], None))

    def test_the_summary_names_an_ended_incident_of_an_unknown_rule(self) -> None:
        self.cluster.kill(3)
        self.cluster.start(3)
        self.cluster.wait(60)
        self.assertIn("node 3 died", restored_without(self.cluster, "node-dead").incidents.summary().also)
