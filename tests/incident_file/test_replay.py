"""Tests of the export of an incident from one daemon, and of its replay to another one."""

import io
import json
import threading
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.logged_cluster import LoggedCluster
from tests.support.folds.windows import mark
from tests.support.ports import reserved_port
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.incident_files import ReplayCase, events_in, exported
from tests.support.web.served_log import serve_log
from vizd.cli.commands.replay import _CheckedIncident
from vizd.client.connected_nodes import DaemonNodes
from vizd.events.watchers import WATCHER
from vizd.incident_file.chunks import Head, write_chunk, write_file_header
from vizd.incident_file.reader import IncidentReader
from vizd.incident_file.replay import CannotReplay, Replay
from vizd.sim.runner import wall_ms
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SwimEvt, VizEvent


def file_of(*windows: dict[str, Any]) -> io.BytesIO:
    """Return an incident file with these windows."""
    file = io.BytesIO()
    write_file_header(file)
    write_chunk(file, Head(number=0, kind="windows"), windows)
    write_chunk(file, Head(number=1, kind="end"), [{}])
    file.seek(0)
    return file


def alive(node: int, ts_ms: int) -> dict[str, Any]:
    return {"ts": ts_ms, "node": node, "event": {"type": "Swim", "data": {"node": node, "kind": "Alive"}}}


class ReplayTests(ReplayCase):
    def test_events_their_order_and_their_nodes_are_the_same_after_a_replay(self) -> None:
        first = self.daemon()
        second = self.daemon()
        self.simulate(first, "node-crash", 10_000)
        file = exported(first)
        player = self.replay(file, second, shift=False)
        self.assertTrue(player.result.stored)
        self.assertEqual((player.result.skipped, player.result.events), (0, len(events_in(file))))
        again = exported(second)
        self.assertEqual(events_in(again), events_in(file))
        names = [sorted(each["name"] for each in daemon.get("/api/coverage")[1]["nodes"]) for daemon in (first, second)]
        self.assertEqual(*names)

    def test_the_state_before_the_incident_is_published_first(self) -> None:
        first = self.daemon()
        second = self.daemon()
        self.simulate(first, "node-crash", 4_000)
        windows = first.get("/api/history")[1]["batches"]
        from_ms = windows[len(windows) // 2]["window_start"]
        file = exported(first, from_ms=from_ms)
        state = events_in(file, "state")
        before = first.get(f"/api/state?at={from_ms}")[1]["events"]
        self.assertEqual(sorted(map(json.dumps, state)), sorted(map(json.dumps, before)))
        self.assertTrue(state)
        self.replay(file, second, shift=False)
        self.assertEqual(events_in(exported(second)), state + events_in(file))
        states = [daemon.get("/api/state?types=raft,swim")[1]["events"] for daemon in (first, second)]
        self.assertEqual(*(sorted(map(json.dumps, each)) for each in states))

    def test_times_are_moved_to_now_unless_shift_is_false(self) -> None:
        for shift in (True, False):
            file = file_of({"window_start": 900, "window_end": 950, "events": [alive(5, 1_000)]})
            daemon = self.daemon()
            before_ms = wall_ms()
            self.replay(file, daemon, shift=shift)
            [moved] = events_in(exported(daemon))
            if shift:
                self.assertTrue(before_ms <= moved["ts"] - 50 <= wall_ms())
            else:
                self.assertEqual(moved["ts"], 1_000)

    def test_the_duration_depends_on_the_speed(self) -> None:
        """The last event waits for the original time, divided by the speed. The first one can be late."""
        daemon = self.daemon()
        windows = [{"window_start": at, "window_end": at + 50, "events": [alive(1, at)]} for at in (1_000, 2_000)]
        began_ms = wall_ms()
        self.replay(file_of(*windows), daemon, speed=2.0)
        ends = [each["window_end"] for each in daemon.get("/api/history")[1]["batches"]]
        self.assertGreaterEqual(ends[-1] - began_ms, 490)

    def test_a_node_that_was_disconnected_is_disconnected_again(self) -> None:
        first = self.daemon()
        second = self.daemon()
        gone = first.publisher(1, "gone")
        stays = first.publisher(2, "stays")
        self.addCleanup(gone.close)
        self.addCleanup(stays.close)
        events = [VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))]
        for publisher in (gone, stays):
            publisher.send(events)
            publisher.wait_stored()
        gone.close()
        first.wait_for_stats(lambda stats: stats["connected_publishers"] == 1)
        for _ in range(3):
            stays.send(events)
            stays.wait_stored()
        self.replay(exported(first), second, shift=False)
        nodes = {each["name"]: each for each in second.get("/api/coverage")[1]["nodes"]}
        self.assertTrue(nodes["gone"]["disconnected"])


class ReplayErrorTests(ReplayCase):
    def test_without_a_daemon_the_replay_fails(self) -> None:
        first = self.daemon()
        publisher = first.publisher()
        self.addCleanup(publisher.close)
        publisher.send([VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))])
        publisher.wait_stored()
        target = f"127.0.0.1:{reserved_port()}"
        player = Replay(IncidentReader(exported(first)), target, speed=None)
        self.addCleanup(player.close)
        with self.assertRaisesRegex(CannotReplay, f"no daemon at {target}"):
            player.start().result(60)

    def test_a_daemon_that_restarts_during_the_replay_receives_all_events(self) -> None:
        first = self.daemon()
        self.simulate(first, "node-crash", 6_000)
        file = exported(first)
        place = str(Path(self.mktemp()).absolute())
        second = self.daemon("--data-dir", place)
        ports = ("--port", str(second.http_port), "--grpc-port", str(second.grpc_port))
        half_way = threading.Event()
        go_on = threading.Event()
        seen = 0

        def progress(_at_ms: int) -> None:
            nonlocal seen
            seen += 1
            if seen == 20:
                half_way.set()
                go_on.wait(TIMEOUT_S)

        player = Replay(
            IncidentReader(file), f"127.0.0.1:{second.grpc_port}", speed=None, shift=False, progress=progress
        )
        self.addCleanup(player.close)
        playing = player.start()
        self.assertTrue(half_way.wait(TIMEOUT_S))
        second.process.kill()
        second.process.wait()
        go_on.set()
        third = self.daemon("--data-dir", place, *ports)
        playing.result(60)
        self.assertTrue(player.result.stored)
        self.assertEqual(sorted(map(json.dumps, events_in(exported(third)))), sorted(map(json.dumps, events_in(file))))

    def test_a_daemon_that_loses_its_log_during_the_replay_receives_the_state_again(self) -> None:
        """The publishers restate it, as real nodes do. Otherwise the page would lack all that does not change later."""
        leadership = {"shard": 3, "term": 1, "kind": {"kind": "LeaderElected", "node": 5}}
        elected = {"ts": 1_000, "node": 5, "event": {"type": "Raft", "data": leadership}}
        file = file_of(
            {"window_start": 1_000, "window_end": 1_050, "events": [elected]},
            {"window_start": 2_000, "window_end": 2_050, "events": [alive(5, 2_000)]},
        )
        first = self.daemon()
        player = Replay(IncidentReader(file), f"127.0.0.1:{first.grpc_port}")
        self.addCleanup(player.close)
        playing = player.start()
        first.wait_for_stats(lambda stats: stats["total_events_received"] == 1)
        first.process.kill()
        first.process.wait()
        second = self.daemon("--port", str(first.http_port), "--grpc-port", str(first.grpc_port))
        playing.result(60)
        self.assertEqual([each["event"]["type"] for each in events_in(exported(second))], ["Raft", "Swim"])

    def test_a_file_without_a_window_is_refused_with_the_reason(self) -> None:
        daemon = self.daemon()
        empty = file_of().getvalue()
        for content, reason in ((empty, "it was exported without any"), (empty[:-1], "at byte .* within a chunk")):
            with self.assertRaisesRegex(CannotReplay, f"no undamaged window: {reason}"):
                self.replay(io.BytesIO(content), daemon)

    def test_events_of_unknown_types_are_skipped_and_counted(self) -> None:
        newer = {"ts": 5, "node": 5, "event": {"type": "Quorum", "data": {}}}
        file = file_of({"window_start": 1, "window_end": 2, "events": [alive(5, 5), newer, alive(5, 5)]})
        player = self.replay(file, self.daemon())
        self.assertEqual((player.result.events, player.result.skipped), (2, 1))


class InvalidEventTests(SynchronousTestCase):
    """No stream is opened, so these need no daemon."""

    def replay(self, *events: Any) -> Replay:
        file = file_of({"window_start": 1, "window_end": 2, "events": events})
        player = Replay(IncidentReader(file), f"127.0.0.1:{reserved_port()}", speed=None)
        self.addCleanup(player.close)
        player.start().result(TIMEOUT_S)
        return player

    def test_events_without_a_node_are_skipped(self) -> None:
        without_node = alive(5, 5)
        del without_node["node"]
        player = self.replay(without_node, alive(5, 5) | {"node": None}, alive(5, 5) | {"node": "five"}, None)
        self.assertEqual((player.result.events, player.result.skipped), (0, 4))

    def test_the_command_passes_events_without_a_node_on_to_the_replay(self) -> None:
        window = {"window_start": 1, "window_end": 2, "events": [{}, None]}
        incident = _CheckedIncident(file_of(window), "daemon")
        incident.protect(DaemonNodes(connected={5: "db-5"}, has_real_nodes=False))
        self.assertIn(("window", window), list(incident.items()))

    def test_an_event_whose_shifted_time_is_too_large_is_skipped(self) -> None:
        self.assertEqual(self.replay(alive(5, 2**64 - 1)).result.skipped, 1)

    def test_a_node_that_cannot_publish_ends_the_replay_with_the_reason(self) -> None:
        with self.assertRaisesRegex(CannotReplay, "node -1: an unsigned 32-bit number"):
            self.replay(alive(5, 5) | {"node": -1})


class WatcherTests(ReplayCase):
    def test_the_own_stream_of_a_watcher_does_not_become_a_node(self) -> None:
        cluster = LoggedCluster()
        daemon = self.daemon()
        cluster.connect(1)
        events = [window_event("Requests", 9, node=1), window_event("Watch.Trouble", 9)]
        cluster.happen(events, mark(9, WATCHER, events=2, connected=True))
        player = self.replay(io.BytesIO(serve_log(cluster.log, cluster.folds).get("/api/export").body), daemon)
        self.assertEqual((player.result.events, player.result.skipped), (1, 0))
        self.assertEqual([each["node"] for each in daemon.get("/api/coverage")[1]["nodes"]], [1])
