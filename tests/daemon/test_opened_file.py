"""Tests of ``vizd.daemon.loaded_file`` and ``opened_file``: an opened file answers as its daemon did."""

import gzip
import io
from functools import cache
from typing import Any

from hypothesis import strategies as st
from twisted.internet.defer import ensureDeferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.resource import Resource
from twisted.web.server import NOT_DONE_YET

from tests.support.actions import HOUR_MS, acknowledge, begin, end
from tests.support.events.decoded import fsyncs, window_event
from tests.support.folds.logged_cluster import START_MS, LoggedCluster
from tests.support.folds.windows import mark
from tests.support.paths import NODE_CRASH, REAL
from tests.support.search import given
from tests.support.web.memory_http import Browser
from tests.support.web.served_log import Served, serve_file, serve_log, without_folds
from vizd.daemon.loaded_file import load_path
from vizd.daemon.opened_file import OpenedFile
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.eventlog.interfaces import ILog
from vizd.events.watchers import WATCHER
from vizd.incident_file.chunks import (
    Chunk,
    NotAnIncident,
    PackedChunk,
    find_chunks,
    read_chunks,
    write_chunk,
    write_file_header,
)
from vizd.util.rounding import round_up
from vizd.web.admission import Admission
from vizd.web.file_export import write_file
from vizd.web.site import Root

FROM_MS = START_MS + 70_150
"""A second after node 3 has died."""
VERDICTS = ("/api/incidents", "/api/cluster", "/api/reachability", "/api/copies", "/api/spares")


def answers(served: Served, from_ms: int = FROM_MS) -> dict[str, Any]:
    """Return what the API says about the present, and about the time since ``from_ms``."""
    past = [f"/api/{name}?at={from_ms + 15_000}" for name in ("state", "incidents", "reachability", "spares")]
    spans = [f"/api/{name}?from={from_ms}" for name in ("history", "cluster", "coverage")]
    timeline = f"/api/timeline?from={round_up(from_ms, 1_000)}"
    found = {each: served.json(each) for each in (*VERDICTS, "/api/state", *past, *spans, timeline)}
    for node in found[spans[2]]["nodes"]:
        del node["received"]  # It counts whole slots of ten seconds, also beyond the end.
    del found[spans[0]]["log_from_ms"]  # A file begins later than the daemon's log.
    insight = served.json("/api/insight")
    findings = {each["id"]: (each["open"], each["first_ms"]) for each in insight["findings"]}
    return found | {"findings": findings, "thresholds": insight["thresholds"]}


class Night:
    """Node 3 dies before the files begin. Node 2 dies later, and both return.

    :ivar then: by the end of the log at that moment, what the daemon answered and the file that it wrote.
    """

    def __init__(self) -> None:
        self.cluster = cluster = LoggedCluster(thresholds=Thresholds({"fsync-slow": {"objective_ms": 777}}))
        self.served = serve_log(cluster.log, cluster.folds)
        self.then: dict[int, tuple[dict[str, Any], bytes]] = {}
        cluster.connect(1, 2, 3)
        cluster.happen([window_event("Raft.LeaderElected", shard=each, node=each, term=1) for each in (1, 2, 3)])
        self._pass_time(69)
        cluster.kill(3)
        self._pass_time(20)
        cluster.happen(fsyncs(1), mark(1, lost=5))
        cluster.kill(2)
        self._pass_time(10, is_recorded=True)
        cluster.restart(2)
        cluster.restart(3)
        cluster.happen([window_event("Raft.LeaderElected", shard=each, node=1, term=2) for each in (2, 3)])
        self._pass_time(10, is_recorded=True)
        self._pass_time(40, is_recorded=True)

    def _pass_time(self, seconds: int, is_recorded: bool = False) -> None:
        windows = 10 if seconds <= 20 else 1  # Enough for three chunks.
        for number in range(seconds * windows):
            fsync_count = 5 if number % windows == 0 else 0
            self.cluster.happen(fsyncs(fsync_count), length_ms=1_000 // windows)
        if is_recorded:
            self.then[self.cluster.now_ms] = answers(self.served), self.export()

    def export(self, to_ms: int | None = None) -> bytes:
        target = f"/api/export?from={FROM_MS}"
        if to_ms is not None:
            target += f"&to={to_ms}"
        return self.served.get(target).body


night = cache(Night)


def offsets(content: bytes, kind: str) -> list[int]:
    found = find_chunks(io.BytesIO(content))
    return [each.offset for each in found if isinstance(each, PackedChunk) and each.head.kind == kind]


def damaged(content: bytes, offset: int) -> bytes:
    """Return a file with a wrong byte in the body of the chunk at ``offset``."""
    return content[: offset + 130] + bytes([content[offset + 130] ^ 1]) + content[offset + 131 :]


class ExactFileTests(SynchronousTestCase):
    def assert_same(self, found: dict[str, Any], expected: dict[str, Any]) -> None:
        for name, answer in expected.items():
            self.assertEqual(found[name], answer, name)

    def test_a_file_answers_as_the_daemon_did_when_it_wrote_the_file(self) -> None:
        is_open = []
        for expected, file in night().then.values():
            self.assert_same(answers(serve_file(file)), expected)
            is_open += [each["open"] for each in expected["/api/incidents"]["incidents"]]
            self.assertEqual(expected["thresholds"]["fsync-slow"]["objective_ms"], 777)
        self.assertEqual((is_open[0], is_open[-1]), (True, False))

    def test_a_file_of_an_earlier_time_answers_as_the_daemon_did_then(self) -> None:
        for end_ms, (expected, _) in night().then.items():
            self.assert_same(answers(serve_file(night().export(end_ms))), expected)

    def test_an_opened_file_can_be_exported_again(self) -> None:
        end_ms, (expected, _) = next(iter(night().then.items()))
        for opened in (serve_file(night().export()), serve_file(night().export(end_ms))):
            self.assert_same(answers(serve_file(opened.get(f"/api/export?to={end_ms}").body)), expected)

    def test_time_stands_still_at_the_end_of_the_file(self) -> None:
        end_ms, (expected, file) = next(iter(night().then.items()))
        served = serve_file(file)
        served.clock.advance(3_600)
        self.assert_same(answers(served), expected)
        self.assertEqual(served.json(f"/api/state?at={end_ms + 60_000}")["at"], end_ms)
        from_ms = expected[f"/api/history?from={FROM_MS}"]["batches"][0]["window_start"]
        info = served.json("/api/stats")["file"]
        self.assertEqual(info | {"from_ms": 0}, {"from_ms": 0, "to_ms": end_ms, "exact": True, "damage": []})
        self.assertTrue(FROM_MS <= info["from_ms"] <= from_ms)
        self.assertEqual(served.get(f"/api/state?at={START_MS}").status, 410)
        self.assertIn(b'norikv_vizd_nodes{verdict="dead"} 2.0', served.get("/metrics").body)
        self.assertEqual([served.get(each).status for each in ("/health", "/ready", "/")], [200] * 3)

    def test_the_websocket_has_a_change_in_the_last_window_of_the_file(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(1, 2, 3)
        cluster.happen(fsyncs(1), length_ms=2_000)
        cluster.kill(3)
        cluster.happen(fsyncs(1), length_ms=5_000)
        cluster.kill(2)
        cluster.restart(2)
        file = serve_log(cluster.log, cluster.folds).get("/api/export").body
        for content in (file, without_folds(file)):
            incidents = serve_file(content).parts.incidents
            self.assertEqual(incidents.newest_summary().nodes["up"], 2)
            self.assertEqual(incidents.newest_summary(), incidents.summary())

    def test_incidents_of_other_times_are_not_in_the_file(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(1, 2)
        cluster.kill(2)
        cluster.restart(2)
        cluster.wait(100)
        cluster.happen(fsyncs(1))
        daemon = serve_log(cluster.log, cluster.folds)
        [incident] = daemon.json("/api/incidents")["incidents"]
        chunks = read_chunks(io.BytesIO(daemon.get(f"/api/export?from={cluster.now_ms - 5_000}").body))
        self.assertNotIn(incident["id"], repr(list(chunks)))

    def test_a_file_has_nothing_from_after_its_end(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(1, 2, 3)
        earlier = begin(HOUR_MS, 1, by="Earlier", reason="from before")
        cluster.request(earlier)
        cluster.kill(2)
        cluster.wait(5)
        end_ms = cluster.now_ms
        cluster.wait(1)
        [incident] = cluster.folds.incidents.open_incidents()
        cluster.connect(77)
        cluster.kill(3)
        cluster.request(acknowledge(incident.id, by="Later", note="a private note"), end(earlier, by="Later"))
        cluster.request(begin(HOUR_MS, by="Later", reason="a private reason"))
        cluster.wait(5)
        daemon = serve_log(cluster.log, cluster.folds)
        whole = daemon.get("/api/export").body
        later_texts = [b"Later", b"a private note", b"a private reason", b"node-77", b"2 and 3"]

        def texts_in(file: bytes) -> list[bytes]:
            chunks = [chunk for chunk in read_chunks(io.BytesIO(file)) if chunk.head.kind == "keyframe"]
            pieces = b"".join(piece for chunk in chunks for _, _, piece in chunk.items)
            return [text for text in (b"from before", incident.id.encode(), *later_texts) if text in pieces]

        self.assertEqual(texts_in(whole)[2:], later_texts)
        for source in (daemon, serve_file(whole)):
            early = source.get(f"/api/export?to={end_ms}").body
            self.assertEqual(texts_in(early), [b"from before", incident.id.encode()])

    def test_windows_that_are_trimmed_during_the_export_are_a_gap_with_the_state_after_it(self) -> None:
        cluster = LoggedCluster(max_age_ms=200_000)
        file = io.BytesIO()
        cluster.connect(1)
        for number in range(190):
            cluster.happen([window_event("Cache", name=str(number))], length_ms=1_000)
        daemon = serve_log(cluster.log, cluster.folds)
        end_ms = cluster.now_ms

        async def wait() -> None:
            if file.tell() and cluster.now_ms == end_ms:
                cluster.wait(100)

        writing = ensureDeferred(write_file(daemon.parts, file, None, None, wait))
        daemon.clock.advance(0)
        self.successResultOf(writing)
        served = serve_file(file.getvalue())
        history = served.json("/api/history")
        self.assertEqual(history["batches"], daemon.json("/api/history")["batches"])
        self.assertEqual(history["total_events"] + history["gaps"][0]["events"], 190)
        target = f"/api/state?at={end_ms - 100_000}"
        self.assertEqual(served.json(target), daemon.json(target))

    def test_the_log_is_read_only(self) -> None:
        log = serve_file(night().export()).parts.log
        self.assertTrue(ILog.providedBy(log))
        self.assertRaises(TypeError, log.append, None)

    def test_filters_and_limits_select_the_same_events(self) -> None:
        served = serve_file(night().export())
        for query in ("types=swim,raft", "nodes=2", "shards=3", "types=wal&limit=12"):
            target = f"/api/history?from={FROM_MS}&{query}"
            self.assertEqual(served.json(target), night().served.json(target) | {"log_from_ms": FROM_MS})

    def test_it_is_served_below_a_path_of_another_root(self) -> None:
        clock = Clock()
        admission = Admission()
        opened = OpenedFile(load_path(str(NODE_CRASH)), admission, clock)

        class Mounted(Resource):
            def render(self, request: Any) -> int:
                clock.callLater(0, opened.serve, request, b"/api/" + request.path.rpartition(b"/")[2])
                return NOT_DONE_YET

        root = Root(admission)
        root.add_endpoint("/archive/x/api/{name}", Mounted())
        browser = Browser(root, clock)
        browser.ask("/archive/x/api/incidents", Accept_Encoding="gzip")
        clock.advance(0)
        self.assertIn(b"Node 1 did not answer for 9 s.", gzip.decompress(browser.heard().body))


class DamagedFileTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.file = night().export()

    def test_an_incomplete_file_opens_as_far_as_it_goes(self) -> None:
        served = serve_file(self.file[: offsets(self.file, "windows")[1] + 130])
        info = served.json("/api/stats")["file"]
        self.assertEqual((info["exact"], len(info["damage"])), (True, 2))
        self.assertIn("the end is missing", info["damage"][-1])
        expected = answers(serve_file(night().export(info["to_ms"])))
        self.assertEqual(answers(served), expected)
        self.assertTrue(expected["/api/incidents"]["incidents"][0]["open"])

    def test_a_damaged_chunk_is_a_gap_and_changes_no_verdict(self) -> None:
        whole = serve_file(self.file)
        for kind in ("index", "windows"):
            served = serve_file(damaged(self.file, offsets(self.file, kind)[1]))
            history = served.json("/api/history")
            [gap] = history["gaps"]
            self.assertEqual(gap["reason"], "corrupt")
            self.assertEqual(history["total_events"] + gap["events"], whole.json("/api/history")["total_events"])
            self.assertEqual([served.json(each) for each in VERDICTS], [whole.json(each) for each in VERDICTS])
            self.assertTrue(served.json(f"/api/state?at={gap['to_ms'] + 2_000}")["truncated"])
            self.assertEqual(serve_file(served.get("/api/export").body).json("/api/history"), history)

    def test_without_its_folds_the_verdicts_are_inferred_and_marked(self) -> None:
        served = serve_file(damaged(self.file, offsets(self.file, "keyframe")[1]))
        info = served.json("/api/stats")["file"]
        self.assertFalse(info["exact"])
        self.assertIn("the verdicts of the daemon cannot be read", info["damage"][-1])
        self.assertEqual(served.json("/api/history"), serve_file(self.file).json("/api/history"))
        self.assertFalse(serve_file(served.get("/api/export").body).json("/api/stats")["file"]["exact"])

    def test_what_cannot_be_opened_is_refused_with_the_reason(self) -> None:
        for content, limits, reason in (
            (b"", {}, "it is empty"),
            (b"\x28\xb5\x2f\xfd" + self.file, {}, "compressed with zstd"),
            (self.file[:400], {}, "no undamaged window; at byte"),
            (self.file, {"max_bytes": len(self.file) + 1_000}, "MiB of memory"),
            (gzip.compress(self.file[:12] + bytes(3 << 20)), {"max_bytes": 2 << 20}, "more than 2 MiB of memory"),
        ):
            self.assertIn(reason, str(self.assertRaises(NotAnIncident, serve_file, content, **limits)))

    @given(st.data())
    def test_wrong_values_with_right_checksums_are_reported_or_refused(self, data: st.DataObject) -> None:
        values = st.sampled_from([None, -1, 0, 2**63, 2**64 - 1, "x", b"x", [], {}, [[]], 1.5])
        content = data.draw(st.sampled_from(small_files()))
        chunks = [each for each in read_chunks(io.BytesIO(content)) if isinstance(each, Chunk)]
        holder: Any = data.draw(st.sampled_from(chunks)).items
        while True:
            keys = list(holder) if isinstance(holder, dict) else range(len(holder))
            key = data.draw(st.sampled_from(keys))
            has_children = isinstance(holder[key], dict | list) and len(holder[key]) > 0
            # In one case of six, a whole container is replaced.
            if not has_children or data.draw(st.integers(0, 5)) == 0:
                break
            holder = holder[key]
        holder[key] = data.draw(values)
        file = io.BytesIO()
        write_file_header(file)
        for chunk in chunks:
            write_chunk(file, chunk.head, chunk.items)
        try:
            served = serve_file(file.getvalue())
        except NotAnIncident:
            return
        for target in (*VERDICTS, "/api/history", "/api/state", "/api/timeline", "/api/coverage", "/api/stats"):
            self.assertIn(served.get(target).status, (200, 400), target)


@cache
def small_files() -> tuple[bytes, bytes]:
    cluster = LoggedCluster()
    cluster.connect(1, 2)
    cluster.happen([window_event("Raft.LeaderElected", shard=1, node=2, term=1), *fsyncs(1)])
    cluster.wait(1)
    cluster.kill(2)
    cluster.happen(fsyncs(2))
    file = serve_log(cluster.log, cluster.folds).get(f"/api/export?from={START_MS + 100}").body
    return file, without_folds(file)


class FileWithoutFoldsTests(SynchronousTestCase):
    def test_the_verdicts_are_inferred_from_the_state_the_events_and_the_coverage(self) -> None:
        end_ms, (expected, file) = next(iter(night().then.items()))
        served = serve_file(without_folds(file))

        def verdicts(cluster: Any) -> set[tuple[Any, ...]]:
            names = ("node", "verdict", "shard", "leader", "writes")
            return {tuple(map(each.get, names)) for each in cluster["statuses"]}

        self.assertEqual(verdicts(served.json("/api/cluster")), verdicts(expected["/api/cluster"]))
        titles = [
            [(each["title"], each["open"]) for each in answer["incidents"]]
            for answer in (served.json("/api/incidents"), expected["/api/incidents"])
        ]
        self.assertEqual(*titles)
        history = f"/api/history?from={FROM_MS}"
        self.assertEqual(served.json(history)["batches"], expected[history]["batches"])
        info = served.json("/api/stats")["file"]
        self.assertEqual((info["exact"], info["to_ms"], info["damage"]), (False, end_ms, []))

    def test_the_reports_from_before_the_file_count_from_its_start(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(1, 2, 3, 4)
        cluster.happen([window_event("Swim.Leave", 1, None, cluster.now_ms, node=4)], mark(4, connected=False))
        cluster.happen([window_event("Swim.Confirm", 1, None, cluster.now_ms, node=node) for node in (3, 5)])
        cluster.wait(30)
        from_ms = cluster.now_ms
        cluster.happen(fsyncs(1))
        file = serve_log(cluster.log, cluster.folds).get(f"/api/export?from={from_ms}").body
        statuses = serve_file(without_folds(file)).json("/api/cluster")["statuses"]
        verdicts = {each["node"]: each["verdict"] for each in statuses if "verdict" in each}
        self.assertEqual(verdicts, {1: "up", 2: "up", 3: "partitioned", 4: "left", 5: "unreachable"})

    def test_a_watcher_is_no_node(self) -> None:
        cluster = LoggedCluster()
        cluster.connect(1)
        events = [window_event("Requests", 9, node=1), window_event("Watch.Trouble", 9)]
        cluster.happen(events, mark(9, WATCHER, events=2, connected=True))
        served = serve_file(without_folds(serve_log(cluster.log, cluster.folds).get("/api/export").body))
        self.assertEqual([each["node"] for each in served.json("/api/cluster")["statuses"]], [1])
        self.assertEqual(served.json("/api/history")["total_events"], 2)

    def test_the_recorded_files_have_their_incidents(self) -> None:
        found = load_path(str(REAL / "three-nodes.viz")).folds.incidents.between(None, None)
        # Its shards elect one leader after another from before the nodes fail until its end, which is one outage.
        [outage] = found
        self.assertEqual((outage.severity, outage.impact.unknown_shards), ("critical", 2))
        steps = " ".join(step.text for step in outage.steps)
        self.assertRegex(steps, "Fsyncs stopped on node 1.*[Nn]ode 2")


class ActionTests(SynchronousTestCase):
    def test_a_file_accepts_no_action(self) -> None:
        opened = serve_file(NODE_CRASH.read_bytes())
        browser = Browser(opened.root, opened.clock)
        browser.ask("/api/silences", "POST", b'{"duration_ms":60000}')
        answer = browser.heard()
        self.assertEqual((answer.status, answer.json["error"]["code"]), (403, "read_only"))
        self.assertEqual(opened.json("/api/operator"), {"name": None, "has_operators": False})
