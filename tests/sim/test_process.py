"""Tests of ``vizd.sim.process``, with a scripted daemon."""

from tests.support.grpc.scripted_peer import PATIENCE_S, PeerTestCase, store_each_life
from tests.support.waiting import wait_until
from vizd.client.publisher import Publisher
from vizd.client.stream import StreamTiming
from vizd.client.thread import PublisherThread
from vizd.sim.model.encoded import encode_event
from vizd.sim.model.uplink import Uplink
from vizd.sim.process import NodeProcess
from vizd.wire.vizd_pb2 import CacheEvt, VizEvent

ONE = [encode_event(VizEvent(ts_ms=1, cache=CacheEvt(name="row")))]


class NodeProcessTests(PeerTestCase):
    def setUp(self) -> None:
        self.thread = PublisherThread()
        self.addCleanup(self.thread.stop)

    def process(self, target: str, node: int = 7) -> NodeProcess:
        process = NodeProcess(
            node,
            f"node-{node}",
            lambda cleared: Publisher(
                target,
                node,
                f"node-{node}",
                thread=self.thread,
                timing=StreamTiming(heartbeat_s=0.02),
                cleared=cleared,
            ),
        )
        self.thread.start()
        process.start()
        return process

    def on_loop(self, *calls) -> None:
        async def make() -> None:
            for call in calls:
                call()

        self.thread.submit(make()).result(PATIENCE_S)

    def end(self, process: NodeProcess) -> None:
        self.thread.submit(process.wait_closed(PATIENCE_S)).result(PATIENCE_S)

    def test_when_it_dies_its_stream_ends_after_its_events_were_delivered(self) -> None:
        peer = self.converse(store_each_life)
        process = self.process(peer.target)
        events = [VizEvent(ts_ms=n, cache=CacheEvt(name="row")) for n in range(500)]
        self.on_loop(lambda: process.emit(map(encode_event, events)), process.end_incarnation)
        peer.until(lambda: peer.ended_cleanly == 1)
        (conversation,) = peer.conversations
        self.assertEqual([event for _, event in conversation.events], events)
        self.assertEqual((process.is_running, process.connected), (False, False))
        self.end(process)

    def test_it_restarts_as_a_new_incarnation(self) -> None:
        peer = self.converse(store_each_life)
        process = self.process(peer.target)
        self.on_loop(lambda: process.emit(ONE), process.end_incarnation, process.end_incarnation)
        peer.until(lambda: peer.ended_cleanly == 1)
        self.on_loop(process.start_incarnation, process.start_incarnation, lambda: process.emit(ONE))
        peer.until(lambda: len(peer.conversations) == 2 and peer.conversations[1].events)
        first, second = (conversation.hello for conversation in peer.conversations)
        self.assertEqual((second.node, second.node_name, second.next_seq), (7, "node-7", 1))
        self.assertNotEqual(first.incarnation, second.incarnation)
        self.end(process)
        self.assertEqual((process.account.lives, process.account.streams, process.account.acked), (2, 1, 2))

    def test_its_account_has_the_events_of_all_incarnations(self) -> None:
        peer = self.converse(store_each_life)
        process = self.process(peer.target)
        for _ in range(3):
            self.on_loop(lambda: process.emit(ONE * 10), process.end_incarnation, process.start_incarnation)
        self.end(process)
        self.assertEqual((process.account.lives, process.account.emitted), (4, 30))

    def test_while_its_uplink_is_paused_it_sends_nothing_and_afterwards_everything(self) -> None:
        peer = self.converse(store_each_life)
        process = self.process(peer.target)
        peer.until(lambda: peer.conversations and peer.conversations[0].messages)
        (conversation,) = peer.conversations
        self.on_loop(lambda: process.apply_uplink(Uplink(is_paused=True)))
        other = self.process(peer.target, node=8)
        peer.until(lambda: len(peer.conversations) == 2 and len(peer.conversations[1].messages) == 2)
        sent_count = len(conversation.messages)
        self.on_loop(lambda: process.emit(ONE * 2))
        peer.until(lambda: len(peer.conversations[1].messages) == 12)
        self.assertEqual(len(conversation.messages), sent_count)
        self.on_loop(lambda: process.apply_uplink(Uplink()))
        peer.until(lambda: len(conversation.events) == 2)
        self.end(process)
        self.end(other)

    def test_a_paused_process_delivers_its_events_when_it_is_closed(self) -> None:
        peer = self.converse(store_each_life)
        process = self.process(peer.target)
        self.on_loop(lambda: process.apply_uplink(Uplink(is_paused=True)), lambda: process.emit(ONE))
        self.end(process)
        self.assertEqual(process.account.acked, 1)

    def test_a_duplicate_has_the_same_identity_and_leaves_the_events_to_the_first_process(self) -> None:
        peer = self.converse(store_each_life)
        process = self.process(peer.target)
        peer.until(lambda: process.connected)
        twice = Uplink(has_duplicate=True)
        self.on_loop(
            lambda: process.apply_uplink(twice), lambda: process.apply_uplink(twice), lambda: process.emit(ONE)
        )
        peer.until(
            lambda: len(peer.conversations) == 2 and peer.conversations[0].events and peer.conversations[1].hello
        )
        first, second = (conversation.hello for conversation in peer.conversations)
        self.assertEqual((second.node, second.node_name), (first.node, first.node_name))
        self.assertNotEqual(first.incarnation, second.incarnation)
        self.assertEqual(peer.ended_cleanly, 0)
        # Before its Welcome, a publisher that is closed cancels its stream instead of ending it.
        wait_until(lambda: all(each.connected for each in process._incarnations.publishers))
        self.on_loop(lambda: process.apply_uplink(Uplink()))
        peer.until(lambda: peer.ended_cleanly == 1)
        self.assertTrue(process.is_running)
        self.end(process)
        self.assertEqual((process.account.lives, process.account.acked), (2, 1))

    def test_a_dead_process_gets_no_duplicate(self) -> None:
        peer = self.converse(store_each_life)
        process = self.process(peer.target)
        self.on_loop(process.end_incarnation, lambda: process.apply_uplink(Uplink(has_duplicate=True)))
        self.assertFalse(process.is_running)
        self.end(process)

    def test_a_dead_process_publishes_nothing(self) -> None:
        peer = self.converse(store_each_life)
        process = self.process(peer.target)
        self.on_loop(process.end_incarnation, lambda: process.emit(ONE))
        self.end(process)
        self.assertEqual(process.account.emitted, 0)
