"""A long incident drops what repeats, and is described as if it had kept everything."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.restored import Keyframes
from tests.support.folds.scripted_cluster import ScriptedCluster
from vizd.diagnosis.incidents import condense, keyframe
from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.incidents.keyframe import IncidentsHeader, StoredIncidents, keyframe_pieces, read_keyframe
from vizd.diagnosis.incidents.text import steps
from vizd.diagnosis.incidents.tracking.problem import Problem
from vizd.diagnosis.incidents.tracking.record import Record
from vizd.eventlog.window import START
from vizd.incident_file.decoded_size import check_value_count
from vizd.state.codec import KeyframeCodec, piece_body

Script = Callable[[ScriptedCluster, range], None]


def restart_loop(cluster: ScriptedCluster, cycles: range, *, up_s: int = 4) -> None:
    """Node 1 is dead, and node 2 crashes again and again. Its tenth absence is the longest."""
    for cycle in cycles:
        cluster.kill(*{1, 2}.intersection(cluster.talking()))
        cluster.wait(9 if cycle == 10 else 2)
        cluster.start(2)
        cluster.open_shards(2)
        cluster.report("Alive", [2], [3])
        cluster.send(*(cluster.election(2 + (shard + cycle) % 2, shard, cycle + 2) for shard in cluster.shards))
        cluster.wait(up_s)


def repeated_partition(cluster: ScriptedCluster, cycles: range) -> None:
    for _ in cycles:
        cluster.partition([1], [2, 3])
        cluster.wait(6)
        cluster.partition([1], [2, 3], ["Alive"])
        cluster.wait(12)


def sizes(cluster: ScriptedCluster) -> list[int]:
    [record] = read_keyframe(cluster.incidents.keyframe()).header.records
    return [len(record.problems), len(record.absences), len(record.series)]


class CondenseTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.patch(condense, "_MIN_SETTLED", 1)

    def descriptions(self, script: Script, cycles: int, *, min_settled: int) -> tuple[list[Incident], int]:
        """Return the incidents after each cycle and at the end, and how many absences the record has kept."""
        self.patch(condense, "_MIN_SETTLED", min_settled)
        cluster = ScriptedCluster(shards=4)
        incidents = []
        for cycle in range(cycles):
            script(cluster, range(cycle, cycle + 1))
            incidents += cluster.all_incidents()
        _, absence_count, _ = sizes(cluster)
        cluster.start(*{1}.difference(cluster.talking()))
        cluster.wait(400)
        self.assertEqual(cluster.incidents.open_incidents(), [])
        return [replace(each, change=0) for each in incidents + cluster.all_incidents()], absence_count

    def assertNothingLost(self, script: Script, cycles: int) -> None:
        condensed, kept_count = self.descriptions(script, cycles, min_settled=1)
        whole, whole_count = self.descriptions(script, cycles, min_settled=1_000_000)
        self.assertLess(kept_count, whole_count)
        for incident, expected in zip(condensed, whole, strict=True):
            self.assertEqual(incident, expected)

    def test_a_restart_loop_keeps_its_sentences_and_counts(self) -> None:
        self.patch(steps, "MAX_STEPS", 20)
        self.assertNothingLost(restart_loop, cycles=18)

    def test_the_outages_of_a_quick_loop_stay_one_step(self) -> None:
        self.assertNothingLost(partial(restart_loop, up_s=0), cycles=14)

    def test_a_repeated_partition_keeps_its_sentences_and_counts(self) -> None:
        self.assertNothingLost(repeated_partition, cycles=10)

    def test_the_record_stops_growing(self) -> None:
        self.patch(steps, "MAX_STEPS", 10)
        self.patch(condense, "MAX_FINDINGS", 10)
        cluster = ScriptedCluster(shards=4)
        restart_loop(cluster, range(15))
        before = sizes(cluster)
        restart_loop(cluster, range(15, 22))
        self.assertEqual(sizes(cluster), before)

    def test_a_small_record_needs_only_the_pieces_that_release_1_0_can_read(self) -> None:
        cluster = ScriptedCluster(shards=4)
        restart_loop(cluster, range(1))
        contents = KeyframeCodec[list[object]](2, list[object]).decode_pieces(cluster.incidents.keyframe())
        self.assertEqual([tag for tag, *_ in contents], ["place", "incidents"])

    def test_a_condensed_record_continues_after_a_keyframe(self) -> None:
        self.patch(keyframe, "_MAX_HEADER_RECORDS_BYTES", 0)
        cluster = ScriptedCluster(shards=4)
        restart_loop(cluster, range(10))
        keyframes = Keyframes(alone=True)
        keyframes.draw(cluster.windows[-1].position, cluster.folds)
        cluster.windows.clear()
        restart_loop(cluster, range(10, 13))
        keyframes.make_all()
        restored, _ = keyframes.restored()
        for window in cluster.windows:
            restored.fold(window, 0)
        self.assertEqual(restored.incidents.open_incidents(), [cluster.one()])

    def test_a_record_with_more_values_than_a_piece_of_a_file_may_have_is_divided(self) -> None:
        problem = Problem("shard-at-risk", "shard-1", None, 1, 0, START, suspects=(1, 2, 3))
        record = Record("large", 0, problems=[problem] * 6 * 10_240)
        pieces = list(keyframe_pieces(StoredIncidents(IncidentsHeader(changes=0, records=[record]))))
        for piece in pieces:
            check_value_count(piece_body(piece))
        [restored] = read_keyframe(pieces).header.records
        self.assertEqual(len(restored.problems), len(record.problems))
