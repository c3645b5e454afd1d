"""Tests of ``vizctl top``: its data, its screen at any size, and its behaviour in a terminal."""

import fcntl
import os
import pty
import signal
import struct
import sys
import termios
import threading
import time
from collections.abc import Sequence
from typing import Any

import pyte
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.durations import timed
from tests.support.incident_maps import incident, step
from tests.support.processes.child import Child
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.processes.vizctl import NAME, VIZCTL, VizctlCase, environment
from tests.support.search import given
from tests.support.top_inputs import NOW_MS, cluster, finding, node_is, shard_is
from vizd.cli.shard_text import shard_text
from vizd.cli.top.model import MAX_FINDINGS, Model
from vizd.cli.top.rates import RATES_KEPT_S
from vizd.cli.top.screen import KEYS, View, draw
from vizd.cli.top.verdict import verdict_of
from vizd.client.messages import Batch, Connected, Disconnected, Gap, IncidentUpdate, Summary, Windows
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SWIM_KIND_CONFIRM, RaftEvt, SwimEvt, VizEvent

SHELL = "import fcntl, os, termios; fcntl.ioctl(0, termios.TIOCSCTTY, 0); os.execvp('sh', ['sh', '-i'])"
"""Starts a shell with job control. The terminal has to send it the signals of the keyboard."""


def event(type_name: str, data: dict[str, Any], node: int = 1, **more: Any) -> dict[str, Any]:
    return {"ts": NOW_MS, "node": node, "event": {"type": type_name, "data": data}, **more}


def batch(*events: dict[str, Any], **options: Any) -> Batch:
    summary = {"wal_count": sum(each["event"]["type"] == "Wal" for each in events)}
    return Batch(data=Windows(window_start=0, window_end=1, events=list(events), summary=summary), **options)


def alive(node: int) -> dict[str, Any]:
    return event("Swim", {"node": node, "kind": "Alive"}, node)


def elected(shard: int, node: int) -> dict[str, Any]:
    return event("Raft", {"shard": shard, "term": 1, "kind": {"kind": "LeaderElected", "node": node}}, node)


def fsync(node: int, ms: int) -> dict[str, Any]:
    return event("Wal", {"node": node, "seg": 1, "kind": {"kind": "Fsync", "ms": ms}}, node)


class ModelTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.model = Model()
        self.model.process_message(Connected(version="x"), NOW_MS)

    def test_the_verdict_has_the_most_severe_open_finding_and_the_number_of_others(self) -> None:
        self.assertEqual(verdict_of(self.model), ("unknown", "No node has published anything yet."))
        self.model.process_message(batch(fsync(1, 2)), NOW_MS)
        for each in (finding(1, "warning"), finding(2), finding(3, is_open=False)):
            self.model.process_message(each, NOW_MS)
        severity, sentence = verdict_of(self.model)
        self.assertEqual((severity, sentence[:9], sentence[-11:]), ("critical", "Finding 2", "And 1 more."))
        self.model.process_message(finding(2, is_open=False), NOW_MS)
        self.assertEqual(verdict_of(self.model)[0], "warning")

    def test_closed_findings_leave_room_for_new_ones(self) -> None:
        for number in range(MAX_FINDINGS):
            for is_open in (True, False):
                self.model.process_message(finding(number, is_open=is_open), NOW_MS)
        self.model.process_message(finding(MAX_FINDINGS), NOW_MS)
        self.assertEqual([each.id for each in self.model.open_findings], [f"x/{MAX_FINDINGS}"])

    def test_the_cluster_is_not_well_if_a_shard_with_a_leader_may_take_no_writes(self) -> None:
        for with_writes, expected in ((2, "well"), (1, "unknown")):
            summary = Summary(
                severity=None, title="All 3 nodes are up.", rest="", also="", short="", nodes={"total": 3, "up": 3},
                shards={"total": 2, "led": 2, "with_writes": with_writes, "without_writes": 0},
            )  # fmt: skip
            self.model.process_message(summary, NOW_MS)
            self.assertEqual(verdict_of(self.model)[0], expected)

    def test_the_verdict_is_unknown_and_denies_no_findings_while_the_daemon_has_sent_no_summary(self) -> None:
        expected = ("unknown", "The daemon has sent no summary, so problems may be missing here.")
        for status in (node_is(1), shard_is(7, 1), shard_is(8, None, "unknown")):
            self.model.update_statuses(cluster(status))
            self.assertEqual(verdict_of(self.model), expected)
        self.model.update_coverage({"nodes": [{"node": 1, "name": "one", "connected": False, "lost": []}]})
        self.assertEqual(verdict_of(self.model), expected)

    def test_the_verdict_is_unknown_if_data_is_missing(self) -> None:
        node = {"node": 1, "name": "one", "connected": False, "lost": [{"events": 7}, {"events": None}]}
        self.model.update_coverage({"nodes": [node]})
        self.assertEqual(
            verdict_of(self.model), ("unknown", "The daemon has sent no summary, so problems may be missing here.")
        )
        self.assertEqual(self.model.nodes[1].lost, 7)
        self.model.process_message(Disconnected(reason="gone", retry_s=1), NOW_MS)
        self.assertEqual(verdict_of(self.model)[0], "unknown")

    def test_the_verdict_is_the_summary_if_there_is_one(self) -> None:
        self.model.process_message(finding(2), NOW_MS)
        for severity, up, expected in (("critical", 4, "critical"), (None, 4, "unknown"), (None, 5, "well")):
            summary = Summary(
                severity=severity, title="Node 2 died 4 s ago.", rest="", also="Also: shard 3.", short="",
                nodes={"total": 5, "up": up}, shards={"total": 0, "led": 0, "with_writes": 0},
            )  # fmt: skip
            self.model.process_message(summary, NOW_MS)
            self.assertEqual(verdict_of(self.model), (expected, "Node 2 died 4 s ago. Also: shard 3."))
        self.model.process_message(Disconnected(reason="gone", retry_s=1), NOW_MS)
        self.assertIn("Finding 2", verdict_of(self.model)[1], "the last summary is not current")

    def test_an_answer_that_has_skipped_changes_replaces_all_statuses(self) -> None:
        self.model.update_statuses(cluster(node_is(2), shard_is(1, 2), shard_is(2, 2)))
        self.model.update_statuses(cluster(node_is(3), shard_is(2, 3), change=20_000) | {"truncated": True})
        self.assertEqual((list(self.model.shards), self.model.nodes[2].state), ([2], ""))

    def test_the_status_of_nodes_and_shards_is_that_of_the_daemon(self) -> None:
        self.model.update_statuses(
            cluster(node_is(2), shard_is(1, 2), shard_is(2, 2), shard_is(3, None, "unknown"), change=9)
        )
        self.assertEqual(
            (self.model.change, dict(self.model.led_counts()), self.model.unknown_leaders), (9, {2: 2}, [3])
        )
        self.model.update_statuses(cluster(shard_is(1, None, "none"), node_is(2, "forgotten"), change=11))
        self.assertEqual((self.model.leaderless, dict(self.model.led_counts()), self.model.nodes), ([1], {2: 1}, {}))
        self.model.process_message(Connected(version="x"), NOW_MS)
        self.assertIsNone(self.model.change, "another daemon numbers its changes differently")
        self.model.update_statuses(cluster(shard_is(2, 2)))
        self.assertEqual(list(self.model.shards), [2])
        self.model.update_statuses(cluster(node_is(5)))
        self.model.process_message(Connected(version="x"), NOW_MS)
        self.model.update_statuses(cluster(shard_is(2, 2)))
        self.assertEqual(self.model.nodes[5].state, "", "the new daemon knows nothing about it")

    def test_measurements_are_the_newest_of_the_timeline_unless_they_are_old_or_their_node_is_gone(self) -> None:
        self.model.update_statuses(cluster(node_is(1) | {"verdict": "up"}, node_is(2) | {"verdict": "dead"}))
        arrays = {"fsync_p99": [5, 7, None], "pressure": [0.5, *[None] * 9], "requests": [8, *[None] * 9]}
        self.model.update_measures({"nodes": [{"node": node, **arrays} for node in (1, 2)]})
        found = [[self.model.nodes[node].measure(name) for name in arrays] for node in (1, 2)]
        self.assertEqual(found, [[7, 0.5, None], [None] * 3])

    def test_a_node_has_only_the_measurements_since_its_number_was_forgotten(self) -> None:
        self.model.update_statuses(cluster(node_is(1, "forgotten") | {"since_ms": 107_000}, node_is(1)))
        arrays = {"node": 1, "fsync_p99": [5, 7, None], "pressure": [0.5, 0.5, 0.25]}
        self.model.update_measures({"from": 100_000, "step_ms": 5_000, "nodes": [arrays]})
        node = self.model.nodes[1]
        self.assertEqual((node.measures, node.has_no_writes), ({"pressure": 0.25}, False))

    def test_an_event_about_node_0_belongs_to_its_publisher(self) -> None:
        self.model.process_message(
            batch(event("Wal", {"node": 0, "seg": 1, "kind": {"kind": "Fsync", "ms": 3}}, 2)), NOW_MS
        )
        self.assertEqual(list(self.model.nodes), [2])

    def test_readings_and_moves_follow_the_events(self) -> None:
        self.model.process_message(batch(fsync(2, 9)), NOW_MS)
        moving = event("Shard", {"shard": 2, "kind": "SnapshotStart"})
        running = event("Compaction", {"node": 2, "level": 1, "kind": {"kind": "Progress", "pct": 5}}, 2, shard=2)
        self.model.process_message(batch(moving, running), NOW_MS)
        self.assertEqual(self.model.moves, {2: "SnapshotStart"})
        node = self.model.nodes[2]
        self.assertEqual((node.fsync_ms, node.compactions), (9, {(2, 1)}))
        over = event("Compaction", {"node": 2, "level": 1, "kind": {"kind": "Finish"}}, 2, shard=2)
        self.model.process_message(batch(over, event("Shard", {"shard": 2, "kind": "Cutover"})), NOW_MS)
        self.assertEqual((node.compactions, self.model.moves), (set(), {}))

    def test_moves_and_compactions_are_not_kept_over_a_lost_connection(self) -> None:
        moving = event("Shard", {"shard": 2, "kind": "SnapshotStart"})
        running = event("Compaction", {"node": 2, "level": 1, "kind": {"kind": "Start"}}, 2, shard=2)
        self.model.process_message(batch(moving, running), NOW_MS)
        self.model.process_message(Disconnected(reason="closed", retry_s=1), NOW_MS)
        self.assertEqual((self.model.nodes[2].compactions, self.model.moves), (set(), {}))

    def test_rates_are_for_complete_seconds_and_exclude_the_state(self) -> None:
        self.model.process_message(batch(fsync(1, 1), snapshot=True), NOW_MS)
        self.assertEqual(self.model.rates.per_second(NOW_MS), {})
        for second in range(100):
            self.model.process_message(batch(*[fsync(1, 1)] * 3), NOW_MS + 1_000 * second)
        self.assertEqual(self.model.rates.per_second(NOW_MS + 100_000), {"Wal": [3] * RATES_KEPT_S})


class InstantTests(SynchronousTestCase):
    def test_a_summary_and_the_statuses_that_it_counts_are_shown_together(self) -> None:
        model = Model()

        def summarize(at_ms: int) -> None:
            summary = Summary(
                severity=None, title=f"{at_ms}", rest="", also="", short="", nodes={}, shards={}, at_ms=at_ms
            )
            model.process_message(summary, NOW_MS)

        def answer(*times_ms: int) -> None:
            model.show_waiting(model.waiting_count)
            model.update_statuses(cluster(*(shard_is(each, 1) | {"changed_ms": each} for each in times_ms)))

        shown = []
        for act, *times_ms in ((summarize, 1), (answer, 1), (summarize, 2), (answer, 2, 3), (summarize, 3), (answer,)):
            act(*times_ms)
            shown.append((model.summary and model.summary.at_ms, model.led_counts()[1]))
        self.assertEqual(shown, [(1, 0), (1, 1), (1, 1), (2, 2), (2, 2), (3, 3)])


class ScreenTests(SynchronousTestCase):
    @given(
        st.integers(1, 250), st.integers(1, 80), st.integers(0, 300), st.integers(0, 300), st.integers(0, 30),
        st.integers(0, 400), st.booleans(),
    )  # fmt: skip
    def test_at_any_size_the_lines_fit_and_do_not_control_the_terminal(
        self, width: int, height: int, nodes: int, shards: int, findings: int, scroll: int, has_unicode: bool
    ) -> None:
        model = Model()
        model.process_message(Connected(version="x"), NOW_MS)
        model.process_message(batch(fsync(1, 9)), NOW_MS - 1_000)
        model.update_statuses(cluster(*map(node_is, range(nodes)), *(shard_is(each, each) for each in range(shards))))
        model.process_message(Gap(reason="slow"), NOW_MS)
        model.update_coverage({"nodes": [{"node": 0, "name": NAME * 9, "connected": True, "lost": []}]})
        model.process_message(IncidentUpdate(**incident(steps=[step(f"{NAME} → " * 30)] * findings)), NOW_MS)
        for number in range(findings):
            model.process_message(finding(number), NOW_MS)
        lines = draw(model, NOW_MS, width, height, View(url="http://x", scroll=scroll, has_unicode=has_unicode)).lines
        self.assertLessEqual(len(lines), height)
        for line in lines:
            self.assertLessEqual(line.cell_len, width)
            self.assertTrue(line.plain.isprintable(), line.plain)
            self.assertTrue(has_unicode or line.plain.isascii(), line.plain)
        self.assertIn(lines[0].plain[:1], ("!", "o", "?"))

    def text_of(self, *statuses: dict[str, Any]) -> str:
        model = Model()
        model.update_statuses(cluster(*statuses))
        model.update_coverage({"nodes": [{"node": 9, "name": "gone", "connected": False, "lost": []}]})
        return "\n".join(line.plain for line in draw(model, NOW_MS, 100, 40, View()).lines)

    def test_members_are_shown_by_label_and_verdict_and_shards_by_writes(self) -> None:
        stopped = {"writes": "no", "writes_detail": "Too few replicas."}
        text = self.text_of(
            node_is(2, "dead") | {"name": "db-2.example.org", "label": "db-2", "verdict": "unreachable"},
            shard_is(1, 2) | stopped,
            shard_is(2, 2) | stopped,
            shard_is(3, 2) | {"writes": "unknown", "writes_detail": "Not seen."},
            shard_is(4, 2) | {"writes": "yes", "writes_detail": ""},
        )
        self.assertRegex(text, r"(?m)^db-2 +unreachable +4 ")
        self.assertNotRegex(text, r"(?m)dead|example|^gone")
        self.assertIn(
            "!! no writes: s1 s2\n   s1 +1: Too few replicas.\n?  writes not known: s3\n   s3: Not seen.", text
        )

    def test_writes_to_a_failing_shard_may_fail_as_on_the_page(self) -> None:
        at_risk = {"writes": "unknown", "at_risk": True}
        stalled = shard_is(1, 2) | at_risk | {"writes_reason": "stalled", "writes_detail": "It is stalled."}
        failing = shard_is(2, 2) | at_risk | {"writes_reason": "failing", "writes_detail": "Many writes fail."}
        self.assertIn(
            "!! probably no writes: s1\n   s1: It is stalled.\n!! writes may fail: s2\n   s2: Many writes fail.",
            self.text_of(stalled, failing),
        )
        self.assertEqual(shard_text(failing, str), "writes may fail, led by 2: Many writes fail.")

    def test_without_statuses_a_node_is_shown_by_its_connection_and_its_leads_are_not_known(self) -> None:
        self.assertRegex(self.text_of(), r"(?m)^gone +no data +- ")

    def outage(self) -> Model:
        """Return a cluster with a dead node, a watched one, and 40 shards. Shard 30 has two leaders."""
        model = Model()
        verdicts = {"writes": "yes", "writes_reason": "majority", "writes_detail": "", "replicas": [1, 2]}
        model.update_statuses(
            cluster(
                node_is(1) | {"verdict": "up"},
                node_is(2) | {"verdict": "dead", "since_ms": NOW_MS - 43_000},
                node_is(3) | {"verdict": "up", "watched": True},
                *(shard_is(each, 1) | verdicts for each in range(40)),
            )
        )
        measured = {"fsync_p99": [1_240], "pressure": [0.26]}
        requests = {"node": 3, "requests": [120], "requests_failed": [0.5], "request_mean_ms": [2.2]}
        model.update_measures({"nodes": [{"node": 1, **measured}, {"node": 2, **measured}, requests]})
        slow = {"shard": 9, "fsync_p99_ms": 328, "stalls": 3, "heat": 0.97, "elections": 1}
        slow_replicas = [{"node": 1, "stalls": 3}, {"node": 2, "stalls": None}]
        spans = {"from_ms": 0, "to_ms": 60_000, "elections_from_ms": 0}
        model.shard_measurements = {**spans, "shards": [slow | {"replicas": slow_replicas}]}
        dead = incident(
            advice=[{"text": "If node 2 is gone for good:", "command": "vizctl forget 'node 2'"}],
            effects=[{"text": "40 shards have 1 of 2 replicas."}],
            impact={"shards": 7, "no_writes_ms": 2_000, "may_have_lost_data": False},
        )
        split = [{**step("Shard 30 has two leaders."), "subject": {"shard": 30}}]
        for each in (dead, incident(id="other", cause="two-leaders", nodes=[], steps=split, from_ms=0)):
            model.process_message(IncidentUpdate(**each), NOW_MS)
        return model

    def test_each_common_size_has_the_advice_impact_and_steps_of_the_incident(self) -> None:
        for size in ((80, 24), (200, 60)):
            text = "\n".join(line.plain for line in draw(self.outage(), NOW_MS, *size, View()).lines)
            for expected in (
                "$ vizctl forget 'node 2'", "40 shards have 1 of 2 replicas.", "7 shards took no writes for up to 2 s.",
                "22:13:20.1 Node 2 stopped.", "!  two leaders: s30",
            ):  # fmt: skip
                self.assertIn(expected, text)
            self.assertEqual("elections" in text, size == (200, 60))

    def test_a_large_screen_has_the_words_and_units_of_the_page_and_the_worst_shards_first(self) -> None:
        lines = draw(self.outage(), NOW_MS, 200, 30, View(url="http://x")).lines
        text = "\n".join(" ".join(line.plain[83:].split()) for line in lines)
        self.assertIn(
            "node state leads fsync p99 write pressure requests failed mean latency compacts lost\n"
            "node 2 dead, 43 s 0 - - - - - - 0\n"
            "node 1 up 40 1,240 ms 26 % - - - 0 0\n"
            "node 3 up 0 not available - 120/s 0.5/s 2 ms - 0\n",
            text,
        )
        self.assertRegex(text, r"Rust publisher:\shttp://x/static/manual/connecting-a-node.html")
        self.assertIn(
            "30 two leaders node 1 node 1, node 2 (dead) - - - -\n"
            "9 yes node 1 node 1, node 2 (dead) 1 328 ms 3 on node 1 97 %\n",
            text,
        )
        self.assertEqual({line.style for line in lines[2:-1]}, {""}, "the style of one column would cover the other")
        self.assertRegex(text, r"\d+ more: vizctl shards; elections of 1 min, storage of 1 min")

    def test_writes_without_an_answer_get_a_column_while_there_are_any(self) -> None:
        model = Model()
        model.update_statuses(cluster(node_is(3) | {"verdict": "up", "watched": True}))
        rates = {"requests": [120], "requests_failed": [0], "writes_unanswered": [4], "writes_not_leader": [0]}
        model.update_measures({"nodes": [{"node": 3, **rates}]})
        text = "\n".join(" ".join(line.plain.split()) for line in draw(model, NOW_MS, 100, 30, View()).lines)
        self.assertRegex(text, r"failed writes unanswered mean latency.*\n.* 120/s 0/s 4/s ")

    def test_nodes_with_the_same_name_or_the_same_beginning_differ(self) -> None:
        names = ("db-b", "db-b", "x" * 50 + "1", "x" * 50 + "2")
        text = self.text_of(*(node_is(node) | {"name": name} for node, name in enumerate(names)))
        self.assertRegex(text, r"db-b#0 .*\ndb-b#1 .*\nx+…x+1 .*\nx+…x+2 ")

    def test_missing_events_and_moving_shards_are_shown(self) -> None:
        model = Model()
        model.process_message(Connected(version="x"), NOW_MS)
        model.update_coverage({"nodes": [{"node": 1, "name": "one", "connected": True, "lost": [{"events": 1_200}]}]})
        model.process_message(
            batch(event("Shard", {"shard": 4, "kind": "Plan"}), snapshot=True, truncated=True), NOW_MS
        )
        text = "\n".join(line.plain for line in draw(model, NOW_MS, 160, 40, View()).lines)
        self.assertIn("1,200 events lost by nodes  the state is not complete", text)
        self.assertRegex(text, "(?m)moving: s4 Plan$")

    def test_ten_thousand_shards_and_nodes_fit_on_the_screen(self) -> None:
        model = Model()
        model.update_statuses(cluster(*map(node_is, range(10_000)), *(shard_is(each, each) for each in range(10_000))))
        with timed("top", time.process_time):
            lines = draw(model, NOW_MS, 200, 50, View()).lines
        self.assertLessEqual(len(lines), 50)


class Terminal:
    """A terminal in which ``top`` runs, with the content of its screen."""

    def __init__(
        self, case: VizctlCase, columns: int, rows: int, *arguments: str, command: Sequence[str] = (), **extra: str
    ) -> None:
        """:param command: runs instead of ``top``."""
        self._output = b""
        self.screen = pyte.Screen(columns, rows)
        self._stream = pyte.ByteStream(self.screen)
        self._changed = threading.Condition()
        self._far, near = pty.openpty()
        self.resize(columns, rows)
        self.before = termios.tcgetattr(near)
        self.process = Child(
            command or [VIZCTL, "--url", case.url, "top", *arguments],
            stdin=near, stdout=near, stderr=near, close_fds=True, start_new_session=True,
            env=environment(**({"TERM": "xterm-256color", "LC_ALL": "C.UTF-8"} | extra)),
        )  # fmt: skip
        self._near = near
        self._reader = threading.Thread(target=self._read)
        self._reader.start()
        case.addCleanup(self._end)

    def _read(self) -> None:
        while True:
            try:
                piece = os.read(self._far, 1 << 16)
            except OSError:
                return
            with self._changed:
                self._output += piece
                self._stream.feed(piece)
                self._changed.notify_all()

    def _end(self) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self._near)
        self._reader.join(TIMEOUT_S)
        os.close(self._far)

    def resize(self, columns: int, rows: int) -> None:
        """Change the size of the terminal."""
        with self._changed:
            self.screen.resize(rows, columns)
        fcntl.ioctl(self._far, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def press(self, key: bytes) -> None:
        os.write(self._far, key)

    def wait_for(self, text: str, is_there: bool = True) -> list[str]:
        """Return the lines of the screen when it contains ``text``, or when it does not. Long lines can be wrapped."""

        def found() -> bool:
            return (text in "".join(self.screen.display)) is is_there

        with self._changed:
            if not self._changed.wait_for(found, TIMEOUT_S):
                raise AssertionError(f"{text!r}: {self.screen.display}")
            return list(self.screen.display)

    def clear(self) -> None:
        """Forget the content of the screen."""
        with self._changed:
            self.screen.reset()

    @property
    def has_alternate_screen(self) -> bool:
        """Whether the terminal shows its second screen, which has no history."""
        return self._output.rfind(b"\x1b[?1049h") > self._output.rfind(b"\x1b[?1049l")

    def wait_end(self) -> int:
        return self.process.wait(TIMEOUT_S)

    @property
    def mode(self) -> list[Any]:
        return termios.tcgetattr(self._near)

    def set_mode(self, mode: list[Any]) -> None:
        termios.tcsetattr(self._near, termios.TCSANOW, mode)


class TerminalTests(VizctlCase):
    def cluster(self) -> Any:
        publisher = self.publish()
        publisher.send(
            [
                *(VizEvent(swim=SwimEvt(node=each, kind=SWIM_KIND_ALIVE)) for each in range(2, 40)),
                VizEvent(raft=RaftEvt(shard=8, term=3, step_down=RaftEvt.StepDown())),
            ]
        )
        publisher.wait_stored()
        return publisher

    def test_it_shows_new_events_and_exits_with_q(self) -> None:
        publisher = self.cluster()
        terminal = Terminal(self, 100, 30)
        terminal.wait_for("no_31mde")
        publisher.send([VizEvent(swim=SwimEvt(node=9, kind=SWIM_KIND_CONFIRM))])
        terminal.wait_for("findings (")
        terminal.wait_for("!! Node 9 does not answer")
        terminal.wait_for("unreachable")
        terminal.wait_for("writes not known: s2 s8")
        terminal.press(b"q")
        self.assertEqual(terminal.wait_end(), 0)
        self.assertEqual(terminal.mode, terminal.before)

    def test_it_adapts_to_the_size_of_the_terminal(self) -> None:
        self.cluster()
        terminal = Terminal(self, 130, 40)
        terminal.wait_for("nodes (39)")
        for columns, rows in ((80, 24), (40, 12), (20, 5), (130, 40)):
            terminal.resize(columns, rows)
            os.kill(terminal.process.pid, signal.SIGWINCH)
            terminal.wait_for(KEYS[:columns])
        terminal.wait_for("nodes (39)")
        self.assertIsNone(terminal.process.poll())

    def test_keys_scroll_and_pause(self) -> None:
        publisher = self.cluster()
        terminal = Terminal(self, 80, 20)
        terminal.wait_for("node 2 ")
        for _ in range(3):
            terminal.press(b"j")
        terminal.wait_for("node 2 ", is_there=False)
        terminal.press(b"\x1b[A")
        terminal.press(b"p")
        terminal.wait_for("paused")
        publisher.send([VizEvent(swim=SwimEvt(node=4, kind=SWIM_KIND_CONFIRM))])
        publisher.wait_stored()
        self.daemon.wait_until(lambda: bool(self.daemon.get("/api/insight")[1]["findings"]))
        self.assertFalse(any("Node 4 does not answer" in line for line in terminal.screen.display))
        terminal.press(b"p")
        terminal.wait_for("Node 4 does not answer")

    def test_one_key_scrolls_back_from_the_end_of_the_nodes(self) -> None:
        self.cluster()
        terminal = Terminal(self, 80, 20)
        terminal.wait_for("nodes (39)  rows 1-")
        terminal.press(b"j" * 60)
        terminal.wait_for("-39")
        terminal.press(b"k")
        terminal.wait_for("-38")

    def test_signals_restore_the_terminal(self) -> None:
        self.cluster()
        for number in (signal.SIGINT, signal.SIGTERM):
            terminal = Terminal(self, 80, 24)
            terminal.wait_for("live")
            terminal.process.send_signal(number)
            self.assertEqual(terminal.wait_end(), 0)
            self.assertEqual(terminal.mode, terminal.before)

    def test_ctrl_z_restores_the_terminal_until_top_continues(self) -> None:
        self.cluster()
        terminal = Terminal(self, 100, 30, command=[sys.executable, "-c", SHELL], VIZCTL_URL=self.url)
        terminal.press(f"PS1='ready '; {VIZCTL} top\n".encode())
        for _ in range(2):
            terminal.wait_for("nodes (39)")
            self.assertTrue(terminal.has_alternate_screen)
            self.assertNotEqual(terminal.mode, terminal.before)
            terminal.press(b"\x1a")
            terminal.wait_for("Stopped")
            self.assertEqual(terminal.mode, terminal.before)
            self.assertFalse(terminal.has_alternate_screen)
            self.assertFalse(terminal.screen.cursor.hidden)
            terminal.clear()
            terminal.press(b"fg\n")
        terminal.wait_for("nodes (39)")
        terminal.clear()
        terminal.press(b"q")
        terminal.wait_for("ready")
        terminal.press(b"exit\n")
        self.assertEqual(terminal.wait_end(), 0)
        self.assertEqual(terminal.mode, terminal.before)

    def test_after_a_stop_by_another_signal_it_sets_up_the_terminal_again(self) -> None:
        self.cluster()
        terminal = Terminal(self, 100, 30)
        terminal.wait_for("nodes (39)")
        during = terminal.mode
        terminal.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, terminal.process.pid, os.WSTOPPED | os.WNOWAIT)
        terminal.clear()
        terminal.set_mode(terminal.before)  # As a shell does.
        terminal.process.send_signal(signal.SIGCONT)
        self.daemon.wait_until(lambda: terminal.mode == during)
        terminal.wait_for("nodes (39)")
        terminal.press(b"q")
        self.assertEqual(terminal.wait_end(), 0)
        self.assertEqual(terminal.mode, terminal.before)

    def test_it_reports_a_lost_connection_and_reconnects(self) -> None:
        self.cluster()
        terminal = Terminal(self, 100, 30)
        terminal.wait_for("live")
        port = self.daemon.http_port
        self.daemon.kill()
        terminal.wait_for("not connected")
        self.daemon = Daemon("--port", str(port))
        self.addCleanup(self.daemon.kill)
        terminal.wait_for("live")

    def test_without_a_terminal_it_prints_one_screen_or_json(self) -> None:
        self.cluster()
        text = self.ask("top")
        self.assertIn("nodes (39)", text)
        self.assertNotIn("\x1b", text)
        process = self.start("top", "--json")
        self.assertIn('"without_writes":[],"writes_unknown":[2,8]', self.line(process))
        self.assertEqual(self.end(process)[0], 0)
        dumb = Terminal(self, 80, 24, "--once", TERM="dumb")
        dumb.wait_for("node 39")
        self.assertEqual(dumb.wait_end(), 0)

    def test_with_forced_colours_it_still_prints_one_screen_without_a_terminal(self) -> None:
        self.publish()
        text = self.ask("top", FORCE_COLOR="1", TERM="xterm")
        self.assertEqual(text.count("nodes (1)"), 1)

    def test_without_a_daemon_it_reports_an_error(self) -> None:
        self.assertIn("no daemon at", self.trouble("top", "--url", f"http://{self.closed_port()}"))
