"""The events that report why an address can't be watched."""

from tests.support.grpc.scripted_peer import PATIENCE_S, QUICK, PeerTestCase
from vizd.client.publisher import Publisher
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.watch.trouble import TroubleReporter


class TroubleTests(PeerTestCase):
    def test_a_long_reason_is_shortened_so_that_the_event_is_valid(self) -> None:
        peer = self.converse()
        stream = Publisher(peer.target, 1, "watcher", timing=QUICK)
        stream.start()
        self.addCleanup(stream.close, 0)
        with self.assertLogs("vizd.watch.trouble"):
            TroubleReporter(stream).report("db-1:7447", "a" + "ä" * 200)
        self.assertTrue(stream.flush(PATIENCE_S))
        self.assertEqual([event.watch.trouble.reason for event in peer.stored], ["a" + "ä" * 127])
        self.assertEqual(Decoder(1, Facets()).decode(peer.stored, 1).rejections, [])
