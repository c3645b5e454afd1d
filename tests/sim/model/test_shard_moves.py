"""Tests of ``vizd.sim.model.shard_moves``."""

from twisted.trial.unittest import TestCase

from tests.support.sim.recording_context import RecordingContext
from vizd.sim.model.raft import ElectionSchedule, RaftGroup
from vizd.sim.model.shard_moves import ShardMoves

STEPS = ["Shard.Plan", "Shard.SnapshotStart", "Shard.SnapshotDone", "Shard.Cutover"]


class ShardMovesTests(TestCase):
    def setUp(self) -> None:
        self.context = RecordingContext()
        self.unreachable: set[int] = set()
        self.group = RaftGroup(self.context, ElectionSchedule(self.context), 4, [1, 2, 3], self.unreachable, set())
        self.moved: list[tuple[RaftGroup, int, int]] = []

    def moves(self, nodes: int) -> ShardMoves:
        return ShardMoves(
            self.context,
            range(1, nodes + 1),
            [self.group],
            unreachable_nodes=self.unreachable,
            isolated_nodes=set(),
            is_behind=lambda group: False,
            on_moved=lambda *moved: self.moved.append(moved),
        )

    def test_a_follower_moves_step_by_step_to_a_node_that_had_no_replica(self) -> None:
        self.moves(4).start_move()
        self.context.run_for(60_000)
        self.assertEqual(self.context.kinds, STEPS)
        ((group, source, target),) = self.moved
        self.assertIs(group, self.group)
        self.assertIn(source, (2, 3))
        self.assertEqual((target, set(self.group.replicas)), (4, {1, 2, 3, 4} - {source}))

    def test_if_all_nodes_have_a_replica_one_is_copied_again_on_its_node(self) -> None:
        self.moves(3).start_move()
        self.context.run_for(60_000)
        self.assertEqual((self.context.kinds, self.moved, self.group.replicas), (STEPS, [], [1, 2, 3]))

    def test_with_leadership_the_replica_of_the_leader_moves_and_its_successor_leads(self) -> None:
        self.moves(4).start_move(with_leadership=True)
        self.context.run_for(60_000)
        self.assertEqual(self.context.kinds[:5], [*STEPS, "Raft.StepDown"])
        self.assertEqual((self.moved, self.group.replicas, self.group.leader), ([(self.group, 1, 4)], [4, 2, 3], 4))

    def test_with_leadership_only_the_leadership_moves_if_all_nodes_have_a_replica(self) -> None:
        self.moves(3).start_move(with_leadership=True)
        self.context.run_for(60_000)
        self.assertEqual((self.moved, self.group.replicas), ([], [1, 2, 3]))
        self.assertIn(self.group.leader, (2, 3))

    def test_no_shard_moves_in_a_network_partition_or_while_its_compactions_are_behind(self) -> None:
        def moves(isolated: set[int], behind: bool) -> ShardMoves:
            return ShardMoves(
                self.context,
                nodes=range(1, 5),
                groups=[self.group],
                unreachable_nodes=self.unreachable,
                on_moved=self.fail,
                isolated_nodes=isolated,
                is_behind=lambda group: behind,
            )

        moves({2}, behind=False).start_move()
        moves(set(), behind=True).start_move()
        self.assertEqual(self.context.kinds, [])

    def test_a_move_completes_even_if_the_leader_fails(self) -> None:
        self.moves(4).start_move()
        self.unreachable.add(1)
        self.group.leader = None
        self.context.run_for(60_000)
        self.assertEqual(self.context.kinds, STEPS)
        self.assertNotIn(1, [node for node, _ in self.context.reported[1:]])

    def test_a_torn_move_is_cut_over_without_a_snapshot_and_repeated_when_possible(self) -> None:
        self.moves(4).start_move(torn=True)
        self.context.run_for(10_000)
        self.assertEqual(self.context.kinds, ["Shard.Plan", "Shard.SnapshotStart", "Shard.Cutover"])
        leader = self.group.leader
        self.group.leader = None
        self.context.run_for(60_000)
        self.assertEqual(len(self.context.kinds), 3)
        self.group.leader = leader
        self.context.run_for(10_000)
        self.assertEqual(self.context.kinds[3:], STEPS)

    def test_a_shard_does_not_move_twice_at_once(self) -> None:
        moves = self.moves(4)
        moves.start_move()
        moves.start_move()
        self.assertEqual(self.context.kinds, STEPS[:1])

    def test_a_shard_without_a_leader_does_not_move(self) -> None:
        self.group.leader = None
        self.moves(4).start_move()
        self.assertEqual(self.context.kinds, [])
