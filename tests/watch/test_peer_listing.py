"""When the peers of watched nodes are published."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.watch.peer_listing import PeerListing

PEERS = {"a", "b"}


class ListingTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.listing = PeerListing()
        self.listing.note_progress(now_s=100)
        self.listing.update([False, True], now_s=101)

    def test_peers_are_listed_once_when_all_nodes_have_their_streams(self) -> None:
        self.assertEqual([self.listing.take_due(PEERS, new_peers=PEERS) for _ in range(2)], [set(), set()])
        self.listing.update([False, False], now_s=102)
        listed = [self.listing.take_due(peers, new_peers=set()) for peers in ({"a"}, PEERS, PEERS)]
        self.assertEqual(listed, [{"a"}, {"b"}, set()])

    def test_a_silent_address_is_waited_for_only_while_others_make_progress(self) -> None:
        self.listing.note_progress(now_s=104)
        self.listing.update([True], now_s=108)
        self.assertTrue(self.listing.is_held)
        self.listing.update([True], now_s=109)
        self.assertEqual(self.listing.take_due(PEERS, new_peers=PEERS), PEERS)
