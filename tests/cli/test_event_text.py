"""Tests of ``vizd.cli.event_text``."""

from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tools.samples import sample
from vizd.cli.event_text import TYPE_LABELS, event_text, event_text_with_reporter, subject_text, with_known_nodes
from vizd.client.timestamps import time_text
from vizd.events.catalogue import KINDS
from vizd.util.time_units import two_units_text


def line(event: dict[str, Any]) -> str:
    """Return the type, the subject and the text of an event."""

    def named(node: int) -> str:
        return f"N{node}"

    name = event["event"]["type"]
    return f"{TYPE_LABELS.get(name, name)} | {subject_text(event, named)} | {event_text(event, named)}"


class EventTextTests(SynchronousTestCase):
    def test_events_have_a_short_text(self) -> None:
        for event, text in (
            (
                event_json("Raft.VoteGranted", publisher=2, shard=7, term=19, **{"from": 5}),
                "Raft | s7 | N5 votes for N2, term 19",
            ),
            (event_json("Raft.StepDown", publisher=2, shard=7, term=17), "Raft | s7 | N2 steps down, term 17"),
            (event_json("Swim.Confirm", node=5), "Swim | N5 | confirmed dead"),
            (event_json("Lsm.FlushTriggered", node=3, reason="WalAge"), "Lsm | N3 | flush requested: WAL old"),
            (event_json("Lsm.FlushComplete", node=3, bytes=64_000_000), "Lsm | N3 | flush done, 64 MB"),
            (
                event_json("Lsm.DiskProbe", node=3, ms=2, free_bytes=55 << 30, total_bytes=100 << 30),
                "Lsm | N3 | disk probe, 55 GiB of 100 GiB free, 2 ms",
            ),
            (event_json("Lsm.DiskProbe", node=3, ms=2), "Lsm | N3 | disk probe, space not known, 2 ms"),
            (event_json("Compaction.Progress", node=3, level=0, pct=62), "Comp | N3 | L0 to L1 62%"),
            (
                event_json("Compaction.Finish", node=1, level=2, in_bytes=1_200, out_bytes=198),
                "Comp | N1 | L2 to L3 done, 1.2 KB into 198 B",
            ),
            (
                event_json("Compaction.GuardRebalance", old_guard_count=6, new_guard_count=9),
                "Comp | N0 | L0 guards, 6 to 9",
            ),
            (event_json("Wal.Fsync", node=1, ms=1_240), "Wal | N1 | fsync 1,240 ms"),
            (event_json("Cache", name="blo\x07ck", hit_ratio=0.5), "Cache | N1 | blo\\x07ck cache, 0.50 hit"),
            (event_json("SlotHeat", node=1, slot=4, heat=None), "Heat | N1 | L0 slot 4 heat -"),
        ):
            self.assertEqual(line(event), text)

    def test_an_event_about_another_node_names_its_publisher_once(self) -> None:
        for name, fields, text in (
            ("Swim.Suspect", {"node": 5}, "suspect, reported by N2"),
            ("Swim.Leave", {"node": 2}, "left"),
            ("Raft.VoteReq", {"from": 5}, "N5 asks for votes, term 0, reported by N2"),
            ("Raft.VoteGranted", {"from": 5}, "N5 votes for N2, term 0"),
            ("Raft.LeaderElected", {"node": 5}, "N5 elected, term 0, reported by N2"),
            ("Raft.LeaderElected", {"node": 2}, "N2 elected, term 0"),
            ("Watch.Peer", {"node": 5}, "listed as a member by N2"),
            ("Shard.Plan", {"shard": 5}, "move planned"),
        ):
            event = event_json(name, publisher=2, **fields)
            self.assertEqual(event_text_with_reporter(event, "N{}".format), text)

    def test_an_event_of_a_newer_daemon_is_described_by_its_kind(self) -> None:
        newer = {"ts": 0, "node": 1, "event": {"type": "Spline", "data": {"kind": {"kind": "Reticulated"}}}}
        self.assertEqual(line(newer), "Spline | N1 | Reticulated")
        self.assertEqual(event_text_with_reporter(newer, str), "Reticulated")

    def test_every_kind_has_a_text(self) -> None:
        for kind in KINDS:
            self.assertNotRegex(line(sample(kind)), r"[{}\[\]]|None|\| $", str(kind))

    def test_node_0_is_the_publisher_unless_there_is_such_a_node(self) -> None:
        event = event_json("Wal.Fsync", publisher=2, node=0, ms=5)
        self.assertEqual(line(with_known_nodes(event, {2})), "Wal | N2 | fsync 5 ms")
        self.assertEqual(line(with_known_nodes(event, {0, 2})), "Wal | N0 | fsync 5 ms")


class TimeTextTests(SynchronousTestCase):
    def test_a_duration_has_its_two_largest_units(self) -> None:
        self.assertEqual(
            [two_units_text(seconds * 1_000) for seconds in (59, 85, 7_530, 86_400, 3 * 86_400 - 1)],
            ["59 s", "1 min 25 s", "2 h 5 min", "1 d", "2 d 23 h"],
        )

    def test_a_time_without_a_date_is_shown_as_a_number(self) -> None:
        self.assertEqual([time_text(ms) for ms in (None, -1, 2**63)], ["-", "-1 ms", f"{2**63} ms"])
