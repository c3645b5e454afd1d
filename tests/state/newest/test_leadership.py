"""Tests of ``vizd.state.newest.leadership``."""

from twisted.trial.unittest import TestCase

from tests.support.events.decoded import window_event
from vizd.state.newest.leadership import Election, Leadership, Reporter, ShardTerm
from vizd.state.nodes import Node

KEY = b"shard 1"
U64_MAX = 2**64 - 1


class LeadershipOfAShard(TestCase):
    """Nodes 1, 2 and 3 publish. The elections name other nodes as the leader, as real nodes do."""

    def setUp(self) -> None:
        self.incarnations: dict[int, int] = {1: 10, 2: 20, 3: 30}
        self.away_ms: dict[int, int] = {}
        self.leadership = Leadership(self.node)

    def node(self, number: int) -> Node | None:
        if number not in self.incarnations:
            return None
        away_ms = self.away_ms.get(number)
        return Node("", self.incarnations[number], connected=away_ms is None, away_ms=away_ms)

    def elected(self, term: int, publisher: int = 1, leader: int = 1_001, ts: int = 1) -> bool:
        facet, _ = window_event("Raft.LeaderElected", publisher, shard=1, term=term, node=leader)
        return self.leadership.fold_event(KEY, facet, term, ts)

    def stepped_down(self, term: int, publisher: int = 1) -> bool:
        facet, _ = window_event("Raft.StepDown", publisher, shard=1, term=term)
        return self.leadership.fold_event(KEY, facet, term, 1)

    def test_a_lower_term_is_accepted_if_it_began_after_the_publisher_of_the_higher_one_had_disconnected(self) -> None:
        self.elected(9, publisher=3)
        self.away_ms[3] = 5_000
        self.assertEqual([self.elected(1, ts=4_000), self.elected(1, ts=6_000)], [False, True])

    def test_an_event_with_a_lower_term_is_ignored(self) -> None:
        self.assertTrue(self.elected(U64_MAX - 1))
        self.assertTrue(self.stepped_down(U64_MAX, publisher=2))
        self.assertFalse(self.elected(U64_MAX - 1, publisher=2))
        self.assertFalse(self.stepped_down(5))

    def test_the_last_of_two_elections_in_a_term_is_the_newest(self) -> None:
        self.elected(5)
        self.assertTrue(self.elected(5, publisher=2, leader=1_002))
        self.assertFalse(self.stepped_down(5, publisher=1))
        self.assertTrue(self.stepped_down(5, publisher=2))

    def test_a_step_down_is_accepted_only_from_the_leader_or_the_publisher_of_its_election(self) -> None:
        self.elected(5, publisher=1, leader=3)
        self.assertFalse(self.stepped_down(5, publisher=2))
        self.assertTrue(self.stepped_down(5, publisher=3))
        self.assertTrue(self.stepped_down(5, publisher=1))

    def test_in_a_term_without_an_election_only_the_first_step_down_is_accepted(self) -> None:
        self.assertTrue(self.stepped_down(5))
        self.assertFalse(self.stepped_down(5, publisher=2))
        self.assertTrue(self.elected(5))

    def test_a_lower_term_is_accepted_after_all_publishers_of_the_higher_one_have_restarted(self) -> None:
        self.elected(9, publisher=1)
        self.stepped_down(9, publisher=2)
        self.incarnations[1] = 11
        self.assertFalse(self.elected(1, publisher=1))
        self.incarnations[2] = 21
        self.assertTrue(self.elected(1, publisher=1))
        self.assertTrue(self.elected(2, publisher=3))
        self.assertFalse(self.elected(1, publisher=1))

    def test_a_lower_term_is_ignored_if_the_higher_one_is_reported_again_after_a_restart(self) -> None:
        self.elected(9)
        self.incarnations[1] = 11
        self.elected(9)
        self.assertFalse(self.elected(1))

    def test_a_lower_term_is_accepted_if_the_publisher_of_the_higher_one_is_not_known_any_more(self) -> None:
        self.elected(9)
        del self.incarnations[1]
        self.assertTrue(self.elected(1, publisher=2))

    def test_a_publisher_with_an_unknown_incarnation_does_not_count_as_restarted(self) -> None:
        del self.incarnations[1]
        self.elected(10)
        self.incarnations[1] = 11
        self.assertFalse(self.elected(1))

    def test_a_late_event_changes_nothing(self) -> None:
        self.elected(9)
        shown = self.leadership.snapshot()
        self.elected(1, publisher=2)
        expected = ShardTerm(9, Election(leader=1_001, publisher=1), (Reporter(node=1, incarnation=10),))
        self.assertEqual(dict(self.leadership.snapshot()), {KEY: expected})
        self.elected(10)
        self.assertEqual(shown[KEY].term, 9)

    def test_after_the_term_of_a_shard_is_deleted_any_term_is_accepted(self) -> None:
        self.elected(9)
        self.leadership.delete_term(KEY)
        self.assertTrue(self.elected(1))

    def test_the_number_of_publishers_of_a_term_is_bounded(self) -> None:
        for publisher in range(1_000):
            self.elected(9, publisher)
        self.assertEqual(len(self.leadership.snapshot()[KEY].reporters), Leadership.MAX_REPORTERS)
