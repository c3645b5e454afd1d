"""A keyframe of the first release can be read, and its content is evaluated by the current rules.

That release made ``keyframe-1.msgpack``: ``{"position": [seq, events, end_ms], "parts": {name: [piece, ..]}}``. Nodes
1 to 3 were connected at first. Node 1 led shard 1, and node 2 led shards 2 and 4. Node 3 had stepped down from shard 3,
and node 1 was a candidate for it. Node 2 had disconnected 7 s before the keyframe.
"""

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import WindowEvent, draft, elected
from tests.support.folds.windows import mark
from vizd.diagnosis.findings.keyframe import StoredInsight
from vizd.diagnosis.verdicts.shards.leaders import RaftEvidence
from vizd.diagnosis.verdicts.status import NodeStatus, ShardStatus
from vizd.eventlog.marks import PublisherMark
from vizd.eventlog.window import Position, Window, WindowDraft
from vizd.folds import Folds, Settings
from vizd.legacy.insight_v1 import OldHeader, codec, read_insight

KEYFRAME = Path(__file__).with_name("keyframe-1.msgpack")
HOUR_MS = 3_600_000


class OldKeyframeTests(SynchronousTestCase):
    def setUp(self) -> None:
        made = msgspec.msgpack.decode(KEYFRAME.read_bytes())
        parts: dict[str, list[bytes]] = made["parts"]

        def history(part: str) -> Iterable[Iterable[bytes]]:
            return [parts[part]]

        self.position = Position(*made["position"])
        self.folds = Folds(Settings(HOUR_MS))
        self.folds.restore(self.position, parts.__getitem__, history)
        self.assertEqual(self.flushLoggedErrors(), [])

    def happen(self, after_ms: int, *events: WindowEvent, marks: tuple[PublisherMark, ...] = ()) -> None:
        """Fold the next window."""
        at_ms = (self.position.end_ms or 0) + after_ms
        made = draft(at_ms, events)
        window = Window(
            self.position.seq + 1,
            at_ms,
            "test",
            WindowDraft(at_ms, 50, made.facets, made.fragments, marks),
            self.position.total_events,
        )
        self.position = window.position
        self.folds.fold(window, at_ms - HOUR_MS)

    def shards(self) -> dict[int, tuple[str, str, int | None, int | None]]:
        return {
            each.shard: (each.state, each.reason, each.leader, each.last_leader)
            for each in self.folds.cluster.statuses.newest()
            if isinstance(each, ShardStatus)
        }

    def test_each_shard_has_its_leader_or_the_reason_for_having_none(self) -> None:
        self.assertEqual(
            self.shards(),
            {
                1: ("led", "elected", 1, None),
                2: ("unknown", "disconnected", None, 2),
                3: ("unknown", "disconnected", None, 3),  # Node 2 may have been elected.
                4: ("unknown", "disconnected", None, 2),
            },
        )

    def test_each_node_has_its_state(self) -> None:
        self.happen(1)
        nodes = {each.node: each.state for each in self.folds.cluster.statuses.newest() if isinstance(each, NodeStatus)}
        self.assertEqual(nodes, {1: "alive", 2: "disconnected", 3: "connected"})

    def test_findings_that_the_current_rules_do_not_confirm_close(self) -> None:
        self.happen(50)
        found = {each.id: each.open for each in self.folds.insight.findings()}
        self.assertEqual(
            found,
            {
                "node-silent/node-2/11": True,
                "shard-without-leader/shard-2/9": False,
                "shard-without-leader/shard-3/8": False,
                "shard-without-leader/shard-4/9": False,
            },
        )

    def test_it_continues_with_the_terms_and_candidates_that_it_had(self) -> None:
        self.happen(50, marks=(mark(2, connected=True),))
        self.assertEqual(
            [self.shards()[number][:2] for number in (2, 3)], [("led", "returned"), ("none", "stepped-down")]
        )
        self.happen(50, elected(1, 7, shard=3))
        self.assertEqual(self.shards()[3], ("led", "elected", 1, 3))

    def test_the_state_is_complete(self) -> None:
        view = self.folds.projection.view()
        fragments = [fragment for each in view.slices() for fragment in each.fragments]
        self.assertEqual(len(fragments), 8)
        self.happen(50, marks=(mark(2, connected=True),))
        self.assertEqual(self.folds.projection.position, self.position)


class SecondReleaseTests(SynchronousTestCase):
    """Rows that the recorded keyframes do not have."""

    def read(self, **tables: list[Any]) -> StoredInsight:
        def contents(*tags: str) -> list[Any]:
            return [(tag, tables.get(tag, [])) for tag in tags]

        header = OldHeader(
            now_ms=100_000,
            start_ms=99_950,
            position=Position(1, 0, 100_000),
            second=100,
            second_before=99,
            trimmed_ms=0,
            changes=0,
            seen=set(),
        )
        pieces = codec.encode_contents([header, *contents("swim", "swim_ms", "leaders")])
        return read_insight(list(pieces), lambda: codec.encode_contents(contents("copies")))

    def test_replicas_are_kept_with_the_time_at_which_they_were_seen(self) -> None:
        shards = dict(self.read(copies=[(1, [4, 5], [9, 7]), (2, [4], [8])]).shards)
        seen_s = {n: {node: each.seen_s for node, each in shard.group.replicas.items()} for n, shard in shards.items()}
        self.assertEqual(seen_s, {4: {1: 90, 2: 80}, 5: {1: 70}})

    def test_a_dead_node_that_never_had_a_stream_is_away_since_its_report(self) -> None:
        [(node, member)] = self.read(swim=[(9, "Confirm")], swim_ms=[(9, 70_000)]).evidence.members
        self.assertEqual((node, member.is_dead, member.away_ms), (9, True, 70_000))

    def test_a_shard_that_never_had_a_leader_keeps_its_candidates(self) -> None:
        [(_, shard)] = self.read(leaders=[(ShardStatus(4, "none", "no-election", 0), None, [2], [], None)]).shards
        self.assertEqual(shard.leadership, RaftEvidence(candidates=frozenset([2])))
