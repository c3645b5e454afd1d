"""Tests of ``Claims`` in ``vizd.eventlog.redis.ownership``. Those with a real Redis server are in ``test_many``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.eventlog.redis import OTHER, numbered_events
from vizd.eventlog.redis import ownership
from vizd.eventlog.redis.ownership import Claim, Claims
from vizd.eventlog.redis.pending import PendingWindows


class ClaimsTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.claims = Claims("here")
        self.lost: list[int] = []
        self.claims.listen_lost(self.lost.append)

    def test_the_oldest_claim_is_removed_at_the_limit(self) -> None:
        self.patch(ownership, "MAX_NODES", 2)
        for node in (1, 2, 1, 3):
            self.claims.add_claim(node, Claim(10 + node, 0))
        self.assertEqual(self.lost, [1])
        self.assertEqual([node in self.claims for node in (1, 2, 3)], [False, True, True])
        self.assertTrue(self.claims.was_claimed(1))
        self.claims.add_claim(1, Claim(20, 0))
        self.assertFalse(self.claims.was_claimed(1))

    def test_a_refused_old_token_does_not_remove_a_newer_claim(self) -> None:
        self.claims.add_claim(1, Claim(token=2, seq=0))
        self.claims.remove_refused(tokens={1: 1}, nodes=[1])
        self.assertIn(1, self.claims)
        # An older claim that arrives late does not replace it either.
        self.claims.add_claim(1, Claim(token=1, seq=0))
        self.claims.remove_refused(tokens={1: 2}, nodes=[1])
        self.assertEqual(self.lost, [1])

    def test_windows_before_a_claim_do_not_remove_it(self) -> None:
        waiting = PendingWindows("there")
        waiting.append_draft(numbered_events(1, 1), {1: 1})
        window = waiting.window_after(0)
        assert window is not None
        self.claims.add_claim(1, Claim(1, window.seq))
        self.claims.process_window(window)
        self.assertIn(1, self.claims)
        self.claims.add_claim(1, Claim(2, window.seq - 1))
        self.claims.process_window(window)
        self.assertEqual(self.lost, [1])

    def test_nodes_without_a_claim_are_removed_from_a_draft_and_reported(self) -> None:
        self.claims.add_claim(1, Claim(5, 0))
        draft, tokens = self.claims.filter_draft(numbered_events(1, 2))
        self.assertEqual((len(draft.fragments), tokens), (2, {1: 5}))
        draft, tokens = self.claims.filter_draft(numbered_events(1, 2, OTHER))
        self.assertEqual((len(draft.fragments), len(draft.marks), tokens), (0, 0, {}))
        self.assertEqual(self.lost, [OTHER.node])
