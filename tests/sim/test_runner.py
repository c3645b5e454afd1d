"""Tests of ``vizd.sim.runner``, with a scripted daemon."""

import asyncio
import logging
from functools import partial

from tests.support.durations import timed
from tests.support.grpc.scripted_peer import PATIENCE_S, Conversation, PeerTestCase, store_each_life
from tests.support.ports import reserved_port
from tests.support.sim.fast_cluster import FastCluster
from tests.support.suspend import simulate_suspend
from vizd.client.stream import StreamTiming
from vizd.sim import runner as runner_module
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.runner import SimulationRunner, wall_ms
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE


class SimulationRunnerTests(PeerTestCase):
    def setUp(self) -> None:
        handler = logging.NullHandler()
        logging.getLogger("vizd.sim").addHandler(handler)
        self.addCleanup(logging.getLogger("vizd.sim").removeHandler, handler)

    def run_against(self, target: str, nodes: int = 5, rate: int = 1_000) -> SimulationRunner:
        runner = SimulationRunner(SimulatedCluster(nodes, 24, rate, 1, wall_ms()), target)
        runner.start()
        self.addCleanup(runner.stop, 0)
        return runner

    def test_every_node_publishes_under_its_identity_and_every_event_is_counted(self) -> None:
        peer = self.converse()
        before_ms = wall_ms()
        runner = self.run_against(peer.target)
        peer.until(lambda: len(peer.logs) == 5 and all(len(log) > 100 for log in peer.logs.values()))
        self.assertEqual(runner.connected_count, 5)
        accounting = runner.stop(PATIENCE_S)
        self.assertEqual(
            {conversation.hello.node: conversation.hello.node_name for conversation in peer.conversations}[3], "node-3"
        )
        self.assertEqual(
            {node.node: node.acked for node in accounting.nodes}, {n: len(peer.logs[n]) for n in peer.logs}
        )
        self.assertTrue(accounting.delivered)
        self.assertEqual(accounting.as_dict()["emitted"], sum(map(len, peer.logs.values())))
        times_ms = [event.ts_ms for event in peer.logs[1]]
        self.assertEqual(times_ms, sorted(times_ms))
        self.assertTrue(before_ms <= times_ms[0] and times_ms[-1] <= wall_ms())
        self.assertEqual((peer.logs[1][0].swim.node, peer.logs[1][0].swim.kind), (1, SWIM_KIND_ALIVE))

    def test_after_a_suspend_the_events_have_the_new_time(self) -> None:
        peer = self.converse()
        self.run_against(peer.target, nodes=1)
        peer.until(lambda: peer.logs.get(1))
        night_ms = 8 * 3_600_000
        woke_ms = wall_ms() + night_ms
        simulate_suspend(self, night_ms)
        peer.until(lambda: peer.logs[1][-1].ts_ms >= woke_ms)

    def test_two_hundred_nodes_run_in_one_thread(self) -> None:
        peer = self.converse()
        self.patch(runner_module, "StreamTiming", partial(StreamTiming, heartbeat_s=3_600, welcome_s=PATIENCE_S))
        runner = self.run_against(peer.target, nodes=200, rate=10)
        peer.until(lambda: len(peer.logs) == 200 and all(peer.logs.values()))
        accounting = runner.stop(PATIENCE_S)
        self.assertTrue(accounting.delivered)
        self.assertEqual(accounting.total("streams"), 200)

    def test_a_node_that_dies_closes_its_stream_and_returns_as_a_new_incarnation(self) -> None:
        for as_of_today in (False, True):
            peer = self.converse(store_each_life)
            runner = SimulationRunner(FastCluster("node-crash", as_of_today=as_of_today), peer.target)
            runner.start()
            self.addCleanup(runner.stop, 0)
            peer.until(lambda peer=peer: len(peer.conversations) >= 6 and peer.conversations[5].messages)
            self.assertEqual(peer.ended_cleanly, 1)
            accounting = runner.stop(PATIENCE_S)
            back = peer.conversations[5].hello
            (before,) = (
                conversation.hello for conversation in peer.conversations[:5] if conversation.hello.node == back.node
            )
            self.assertEqual(before.node_name, back.node_name)
            self.assertNotEqual(before.incarnation, back.incarnation)
            self.assertEqual({node.node: node.lives for node in accounting.nodes}[back.node], 2)
            self.assertEqual({node.streams for node in accounting.nodes}, {1})
            self.assertTrue(accounting.delivered)

    def test_it_stops_without_a_daemon(self) -> None:
        runner = self.run_against(f"127.0.0.1:{reserved_port()}")
        with timed("simulator-stop"):
            accounting = runner.stop(0)
        self.assertFalse(accounting.delivered)
        self.assertEqual(accounting.total("undelivered"), accounting.total("emitted"))

    def test_it_stops_when_the_daemon_has_stopped(self) -> None:
        peer = self.converse()
        runner = self.run_against(peer.target)
        peer.until(lambda: len(peer.logs) == 5)
        peer.stop()
        with timed("simulator-stop-hung"):
            runner.stop(0.2)
        self.assertEqual(runner.connected_count, 0)

    def test_it_stops_when_the_daemon_hangs(self) -> None:
        async def hang(conversation: Conversation) -> None:
            await conversation.welcome()
            peer.changed()
            await asyncio.Event().wait()

        peer = self.converse(hang)
        runner = self.run_against(peer.target)
        peer.until(lambda: len(peer.conversations) == 5)
        with timed("simulator-stop-hung"):
            runner.stop(0.2)
        self.assertEqual(runner.connected_count, 0)

    def test_a_runner_that_never_started_has_no_events(self) -> None:
        runner = SimulationRunner(SimulatedCluster(5, 24, 1_000, 1, wall_ms()), f"127.0.0.1:{reserved_port()}")
        self.assertEqual(runner.stop(PATIENCE_S).total("emitted"), 0)
