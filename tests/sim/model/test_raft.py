"""Tests of ``vizd.sim.model.raft``."""

from itertools import pairwise

from twisted.trial.unittest import TestCase

from tests.support.sim.recording_context import RecordingContext
from vizd.sim.model.raft import ElectionSchedule, RaftGroup


class RaftGroupTests(TestCase):
    def setUp(self) -> None:
        self.context = RecordingContext()
        self.unreachable: set[int] = set()
        self.isolated: set[int] = set()
        self.group = RaftGroup(
            self.context, ElectionSchedule(self.context), 4, [1, 2, 3], self.unreachable, self.isolated
        )

    def test_after_a_leader_steps_down_another_is_elected_in_the_next_term(self) -> None:
        term = self.group.term
        self.group.step_down()
        self.context.run_for(5_000)
        votes = ["Raft.VoteGranted"] * 3
        self.assertEqual(self.context.kinds, ["Raft.StepDown", "Raft.VoteReq", *votes, "Raft.LeaderElected"])
        down, request, *_, elected = self.context.reported
        self.assertEqual((down[0], down[1].raft.term), (1, term))
        self.assertNotEqual(self.group.leader, 1)
        self.assertEqual((elected[0], elected[1].raft.leader_elected.node), (self.group.leader, self.group.leader))
        self.assertEqual((request[1].raft.term, elected[1].raft.term), (term + 1, term + 1))
        self.assertEqual({event.raft.shard for _, event in self.context.reported}, {4})

    def test_a_dead_leader_reports_nothing_and_does_not_vote(self) -> None:
        self.unreachable.add(1)
        self.group.remove_leader()
        self.context.run_for(5_000)
        self.assertEqual(
            self.context.kinds, ["Raft.VoteReq", "Raft.VoteGranted", "Raft.VoteGranted", "Raft.LeaderElected"]
        )
        voters = {event.raft.vote_granted.from_node for _, event in self.context.reported[1:3]}
        self.assertEqual(voters, {2, 3})

    def test_without_a_majority_there_is_no_leader_until_a_replica_returns(self) -> None:
        self.unreachable.update({1, 2})
        self.group.remove_leader()
        self.context.run_for(10_000)
        self.assertEqual((self.group.leader, self.context.kinds), (None, []))
        self.unreachable.discard(2)
        self.context.run_for(5_000)
        self.assertIn(self.group.leader, (2, 3))

    def test_after_a_candidate_fails_another_is_elected_in_a_higher_term(self) -> None:
        term = self.group.term
        self.group.step_down()
        while "Raft.VoteReq" not in self.context.kinds:
            self.context.run_for(1)
        candidate = self.context.reported[-1][0]
        self.unreachable.add(candidate)
        self.context.run_for(5_000)
        self.assertEqual(self.group.term, term + 2)
        self.assertNotIn(self.group.leader, (None, candidate))

    def test_a_leader_that_hands_over_is_replaced_immediately_by_the_named_replica(self) -> None:
        term = self.group.term
        self.group.transfer_leadership(3)
        self.context.run_for(50)
        votes = ["Raft.VoteGranted"] * 3
        self.assertEqual(self.context.kinds, ["Raft.StepDown", "Raft.VoteReq", *votes, "Raft.LeaderElected"])
        self.assertEqual((self.group.leader, self.group.term), (3, term + 1))

    def test_it_hands_over_only_to_a_reachable_replica_that_does_not_lead(self) -> None:
        self.unreachable.add(3)
        for node in (1, 3, 4):
            self.group.transfer_leadership(node)
        self.assertEqual((self.group.leader, self.context.kinds), (1, []))

    def test_while_candidates_compete_each_has_only_its_own_vote_and_terms_rise(self) -> None:
        term = self.group.term
        self.group.split_votes(5_000)
        self.context.run_for(4_900)
        self.assertIsNone(self.group.leader)
        self.assertGreater(self.group.term, term + 10)
        for node, event in self.context.reported:
            if event.raft.HasField("vote_granted"):
                self.assertEqual(event.raft.vote_granted.from_node, node)
        self.assertNotIn("Raft.LeaderElected", self.context.kinds)
        self.context.run_for(2_000)
        self.assertIsNotNone(self.group.leader)

    def test_in_a_network_partition_the_larger_side_has_the_leader(self) -> None:
        self.isolated.update({1, 5})
        self.assertEqual(self.group.reachable_replicas, [2, 3])
        self.group.check_quorum()
        self.context.run_for(5_000)
        self.assertIn(self.group.leader, (2, 3))
        voters = {event.raft.vote_granted.from_node for _, event in self.context.reported}
        self.assertEqual(voters - {0}, {2, 3})

    def test_a_leader_that_reaches_a_majority_stays(self) -> None:
        self.isolated.update({1, 2})
        self.group.check_quorum()
        self.assertEqual((self.group.leader, self.context.kinds), (1, []))

    def test_a_leader_that_does_not_check_its_quorum_stays_without_a_majority_and_takes_no_writes(self) -> None:
        self.group.checks_quorum = False
        self.unreachable.update({2, 3})
        self.group.check_quorum()
        self.context.run_for(5_000)
        self.assertEqual((self.group.leader, self.group.takes_writes, self.context.kinds), (1, False, []))
        self.unreachable.discard(2)
        self.assertTrue(self.group.takes_writes)

    def test_a_leader_that_does_not_check_its_quorum_steps_down_when_it_meets_its_successor(self) -> None:
        self.group.checks_quorum = False
        term = self.group.term
        self.isolated.add(1)
        self.group.check_quorum()
        self.context.run_for(5_000)
        self.assertEqual((self.group.takes_writes, "Raft.StepDown" in self.context.kinds), (True, False))
        self.isolated.clear()
        self.group.check_quorum()
        node, event = self.context.reported[-1]
        self.assertEqual((self.context.kinds[-1], node, event.raft.term), ("Raft.StepDown", 1, term))

    def test_a_second_leader_of_the_same_term_is_another_replica(self) -> None:
        term = self.group.term
        self.group.elect_second_leader()
        elected = self.context.reported[-1][1].raft
        self.assertEqual((self.context.kinds[-1], elected.term, self.group.leader), ("Raft.LeaderElected", term, 1))
        self.assertIn(elected.leader_elected.node, (2, 3))

    def test_after_an_election_in_an_old_term_terms_continue_from_the_highest(self) -> None:
        self.group.term = 9
        self.group.elect_in_old_term(10_000)
        self.context.run_for(9_000)
        node, event = self.context.reported[-1]
        self.assertEqual((self.context.kinds[-1], node, event.raft.term), ("Raft.LeaderElected", 1, 7))
        self.context.run_for(5_000)
        self.assertEqual((self.context.kinds[-1], self.group.term), ("Raft.LeaderElected", 10))

    def test_in_the_first_term_there_is_no_older_term_for_an_election(self) -> None:
        self.group.term = 1
        self.group.elect_in_old_term(10_000)
        self.context.run_for(20_000)
        self.assertEqual((self.context.kinds, self.group.leader), ([], 1))

    def test_elections_keep_a_minimum_distance(self) -> None:
        elections = ElectionSchedule(self.context)
        delays_ms = [elections.reserve_delay_ms() for _ in range(10)]
        gaps_ms = [later - earlier for earlier, later in pairwise(delays_ms)]
        self.assertGreaterEqual(min(gaps_ms), self.context.pace.election_ms - 0.01)
