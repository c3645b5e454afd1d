"""Real nodes that connect to a daemon whose log has a simulation, with each kind of log."""

import asyncio
import signal
from pathlib import Path

from rich.console import Console

from tests.support.processes.daemon import TIMEOUT_S, Daemon, run_to_end
from tests.support.processes.incident_files import ReplayCase, exported
from tests.support.processes.redis_server import RedisServer
from tests.support.watch.answers import statuses
from tests.support.watch.server import NodeServer
from vizd.cli.options import CommonOptions
from vizd.cli.top.run import Top
from vizd.client.publisher import Publisher
from vizd.eventlog.redis.scripts import STREAM
from vizd.watch.node_number import node_number
from vizd.wire.vizd_pb2 import RaftEvt, VizEvent

FORGOTTEN = "the simulation is forgotten"


def wait_until_read(redis: RedisServer, daemon: Daemon) -> None:
    """Wait until the daemon has read all windows that are in Redis now. The log must not have been trimmed."""
    window_count = int(redis.ask("XLEN", STREAM))
    daemon.wait_for_stats(lambda stats: stats["buffer_size"] >= window_count)


class AfterSimulationTests(ReplayCase):
    def setUp(self) -> None:
        self.on_disk = ("--data-dir", str(Path(self.mktemp()).absolute()))

    def demo(self, *options: str) -> Daemon:
        daemon = self.daemon("--demo", *options)
        daemon.wait_until(lambda: len(statuses(daemon, "node")) == 5 and len(statuses(daemon, "shard")) > 3)
        return daemon

    def connect_at_once(self, *daemons: Daemon) -> None:
        """Connect one real node to each daemon. It leads the shard with its own number."""
        publishers = []
        for node, daemon in enumerate(daemons, 1):
            publisher = Publisher(f"127.0.0.1:{daemon.grpc_port}", node, f"node-{node}")
            self.addCleanup(publisher.close, 0)
            publisher.emit(VizEvent(raft=RaftEvt(shard=node, term=1, leader_elected={"node": node})))
            publisher.start()
            publishers.append(publisher)
        self.assertTrue(all(publisher.flush(TIMEOUT_S) for publisher in publishers))

    def assertOnlyReal(self, daemon: Daemon) -> None:
        daemon.wait_until(lambda: len(daemon.get("/api/state")[1]["events"]) == 3)
        self.assertEqual(sorted(statuses(daemon, "node")), [1, 2, 3])
        self.assertEqual(sorted(statuses(daemon, "shard")), [1, 2, 3])

    def test_a_recording_that_has_ended_is_forgotten_in_memory(self) -> None:
        recording = Path(self.mktemp()).absolute()
        recording.write_bytes(exported(self.demo()).getvalue())
        daemon = self.daemon("--demo-file", str(recording))
        daemon.wait_for("replayed .* events")
        daemon.wait_for_stats(lambda stats: not stats["publishers"])
        self.connect_at_once(daemon, daemon, daemon)
        self.assertOnlyReal(daemon)

    def test_top_shows_no_simulated_figure_for_the_real_nodes(self) -> None:
        async def measures(daemon: Daemon) -> list[dict[str, float]]:
            options = CommonOptions(url=f"http://127.0.0.1:{daemon.http_port}")
            top = Top(options, Console(), is_live=False)
            async with options.api() as api:
                await top.read_nodes(api)
            return [top.model.nodes[node].measures for node in (1, 2, 3)]

        demo = self.demo(*self.on_disk)
        demo.wait_until(lambda: any(asyncio.run(measures(demo))))
        demo.end()
        daemon = self.daemon(*self.on_disk)
        self.connect_at_once(daemon, daemon, daemon)
        self.assertEqual(asyncio.run(measures(daemon)), [{}, {}, {}])

    def test_a_demo_is_forgotten_on_disk_across_crashes(self) -> None:
        demo = self.demo(*self.on_disk)
        demo.wait_until(lambda: demo.get("/api/history?nodes=5")[1]["total_events"])
        demo.end(signal.SIGKILL)
        daemon = self.daemon(*self.on_disk)
        self.connect_at_once(daemon, daemon, daemon)
        self.assertOnlyReal(daemon)
        daemon.end(signal.SIGKILL)
        restarted = self.daemon(*self.on_disk)
        self.assertOnlyReal(restarted)
        self.assertGreater(restarted.get("/api/history?nodes=5")[1]["total_events"], 0)
        self.assertFalse(restarted.has_said(FORGOTTEN))

    def test_two_daemons_forget_a_demo_in_redis_once_even_if_its_daemon_was_killed(self) -> None:
        redis = RedisServer(keeps=False)
        self.addCleanup(redis.close)
        first, second = (self.daemon("--redis-url", redis.url) for _ in range(2))
        self.demo("--redis-url", redis.url).end(signal.SIGKILL)
        # A daemon that reads a window of the killed one after a node has connected assumes that the demo still runs.
        wait_until_read(redis, first)
        wait_until_read(redis, second)
        self.connect_at_once(first, second, first)
        for daemon in (first, second):
            self.assertOnlyReal(daemon)
            daemon.wait_for(FORGOTTEN)
            self.assertEqual(sum(FORGOTTEN in line for line in daemon.lines), 1)

    def test_a_real_node_publishes_beside_a_demo_that_runs_in_redis(self) -> None:
        redis = RedisServer(keeps=False)
        self.addCleanup(redis.close)
        daemon = self.demo("--redis-url", redis.url)
        self.connect_at_once(daemon)
        daemon.wait_for("mixes real nodes with a simulation")
        self.assertEqual(sorted(statuses(daemon, "node")), [1, 2, 3, 4, 5])

    def test_a_watched_node_with_the_name_of_a_simulated_one_is_real(self) -> None:
        self.demo(*self.on_disk).end()
        node = NodeServer("node-1", {0: True}).start()
        self.addCleanup(node.stop)
        daemon = self.daemon("--watch", str(node), *self.on_disk)
        daemon.wait_for(r"node-1 \(node \d+, .* connected")
        daemon.wait_until(lambda: list(statuses(daemon, "shard")) == [0])
        self.assertEqual(list(statuses(daemon, "node")), [node_number("node-1")])

    def assertRefusesDemos(self, *store: str) -> None:
        daemon = self.daemon(*store)
        self.connect_at_once(daemon, daemon, daemon)
        recording = Path(self.mktemp()).absolute()
        recording.write_bytes(exported(daemon).getvalue())
        daemon.end()
        for demo in (["--demo"], ["--demo-file", str(recording)]):
            ended = run_to_end(*store, *demo, "--port=0", "--grpc-port=0")
            self.assertEqual(ended.returncode, 1)
            self.assertRegex(ended.stderr, rf"\Avizd: {demo[0]} would mix .* another {store[0]}, .*\n\Z")
        self.assertOnlyReal(self.daemon(*store))

    def test_a_demo_is_refused_on_the_directory_of_real_nodes(self) -> None:
        self.assertRefusesDemos(*self.on_disk)

    def test_a_demo_is_refused_on_the_redis_of_real_nodes(self) -> None:
        redis = RedisServer(keeps=False)
        self.addCleanup(redis.close)
        self.assertRefusesDemos("--redis-url", redis.url)

    def test_a_demo_starts_again_on_its_own_log(self) -> None:
        self.demo(*self.on_disk).end()
        self.daemon("--demo", *self.on_disk).wait_for("5 of 5 simulated nodes are connected")
