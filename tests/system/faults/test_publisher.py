"""A publisher with a bad network: acked events are stored, and finally each event is stored once."""

from collections.abc import Callable

from tests.support.processes.bad_network import FaultCase, numbered
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.tcp_proxy import Proxy
from vizd.client.publisher import Publisher
from vizd.ingest.publish_call import SLOW_LINK_IN_FLIGHT

PART = 500
PARTS = 6
"""Published while the network is bad, in addition to one part before and one after."""
BITES_S = 0.5
"""For this time nothing may be acked during a fault."""


class PublisherTests(FaultCase):
    def publish_through(self, spoil: Callable[[Proxy], None], *, cuts: bool = False, waits: bool = False) -> Publisher:
        """Publish events before, during and after a fault of the network.

        :param spoil: causes the fault.
        :param cuts: the fault ends connections.
        :param waits: nothing is acked during the fault.
        """
        proxy = self.proxy(self.daemon.grpc_port)
        publisher = Publisher(f"127.0.0.1:{proxy.port}", 7, "behind")
        self.addCleanup(publisher.close, 1)
        publisher.start()
        publisher.emit_all(numbered(0, PART))
        self.assertTrue(publisher.flush(TIMEOUT_S))
        spoil(proxy)
        for part in range(1, PARTS + 1):
            publisher.emit_all(numbered(part * PART, PART))
        if cuts:
            proxy.wait_ended()
        elif waits:
            self.assertFalse(publisher.flush(BITES_S), "events were acked during the fault")
        proxy.heal()
        publisher.emit_all(numbered((PARTS + 1) * PART, PART))
        self.assertTrue(publisher.flush(TIMEOUT_S), publisher.stats)
        self.assertEqual(publisher.stats.reconnects > 0, cuts)
        return publisher

    def assert_all_once(self, publisher: Publisher) -> None:
        stats = publisher.stats
        self.assertEqual((stats.events.dropped_total, stats.rejected), (0, 0))
        ingest = self.daemon.get("/api/stats")[1]["ingest"]
        self.assertEqual((ingest["lost"], ingest["invalid"]), (0, 0))
        self.assertEqual(self.stored(), list(range((PARTS + 2) * PART)))
        publisher.close(TIMEOUT_S)
        self.assert_unharmed()

    def test_delayed_events_are_stored_later(self) -> None:
        self.assert_all_once(self.publish_through(lambda proxy: proxy.stall(proxy.up), waits=True))

    def test_delayed_acks_do_not_delay_events(self) -> None:
        self.assert_all_once(self.publish_through(lambda proxy: proxy.stall(proxy.down), waits=True))

    def test_messages_can_arrive_in_pieces(self) -> None:
        def dribble(proxy: Proxy) -> None:
            proxy.slow(proxy.up, proxy.down, delay_s=0.001, piece_bytes=31)

        self.assert_all_once(self.publish_through(dribble, waits=True))

    def test_a_high_latency_only_delays_events(self) -> None:
        self.assert_all_once(self.publish_through(lambda proxy: proxy.slow(proxy.up, proxy.down, delay_s=0.05)))

    def test_a_reset_neither_loses_nor_duplicates_events(self) -> None:
        self.assert_all_once(self.publish_through(Proxy.reset, cuts=True))

    def test_incomplete_messages_are_sent_again(self) -> None:
        self.assert_all_once(self.publish_through(lambda proxy: proxy.truncate(proxy.up, 4_099), cuts=True))

    def test_messages_with_an_incomplete_length_are_sent_again(self) -> None:
        self.assert_all_once(self.publish_through(lambda proxy: proxy.truncate(proxy.up, 11), cuts=True))

    def test_incomplete_acks_cause_no_duplicates(self) -> None:
        self.assert_all_once(self.publish_through(lambda proxy: proxy.truncate(proxy.down, 3), cuts=True))

    def test_stored_events_without_an_ack_are_not_stored_again(self) -> None:
        """The ack is delayed until all events are stored, and the connection then ends without it."""

        proxy = self.proxy(self.daemon.grpc_port)
        publisher = Publisher(f"127.0.0.1:{proxy.port}", 7, "behind")
        self.addCleanup(publisher.close, 1)
        publisher.start()
        # Without an ack, a publisher sends only as many events as it was advised.
        unacked_count = SLOW_LINK_IN_FLIGHT
        acked_count = (PARTS + 1) * PART - unacked_count
        publisher.emit_all(numbered(0, acked_count))
        self.assertTrue(publisher.flush(TIMEOUT_S))
        proxy.stall(proxy.down)
        publisher.emit_all(numbered(acked_count, unacked_count))
        self.daemon.wait_for_stats(lambda stats: stats["total_events_received"] == (PARTS + 1) * PART)
        self.assertEqual(publisher.stats.events.acked, acked_count)
        proxy.reset()
        proxy.heal()
        publisher.emit_all(numbered((PARTS + 1) * PART, PART))
        self.assertTrue(publisher.flush(TIMEOUT_S), publisher.stats)
        self.assert_all_once(publisher)
