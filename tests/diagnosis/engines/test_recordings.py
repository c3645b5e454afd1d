"""Compares the answers about the storage with the events of real nodes."""

import gzip
import json
from collections import Counter, defaultdict
from collections.abc import Iterable
from functools import cache
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.served_cluster import ServedCluster
from tests.support.paths import REAL
from tests.support.sim.recordings import played
from tests.support.web.schemas import Described
from tests.support.web.served_log import Served, serve_file, serve_log


@cache
def served(name: str) -> Served:
    recording = played(name)
    return serve_log(recording.log, recording.folds)


def flat_events(batch: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the events of the engines in a batch, each as one flat object."""
    return [
        {**event["event"]["data"], **event["event"]["data"]["kind"], **event, "window_start": batch["window_start"]}
        for event in batch["events"]
        if event["event"]["type"] in ("Wal", "Lsm", "Compaction")
    ]


def events_of(daemon: Served) -> list[dict[str, Any]]:
    return [event for batch in daemon.json("/api/history")["batches"] for event in flat_events(batch)]


class SpanTests(SynchronousTestCase):
    def compare(self, daemon: Served) -> Counter[str]:
        """Check that the n-th span of each level and engine has its n-th start and end. Return the spans by kind."""
        events = defaultdict(list)
        for event in events_of(daemon):
            events[event["kind"], event["node"], event.get("shard"), event.get("level")].append(event)
        answer = daemon.json("/api/storage")
        for span in answer["spans"]:
            kinds = ("FlushStart", "FlushComplete") if span["kind"] == "flush" else ("Start", "Finish")
            starts, ends = (events[kind, span["node"], span["shard"], span["level"]] for kind in kinds)
            start = starts.pop(0)
            self.assertApproximates(span["from_ms"], start["ts"], 100)
            if not ends:
                self.assertEqual((span["to_ms"], span["end"]), (None, "running"))
                continue
            end = ends.pop(0)
            self.assertEqual(span["to_ms"] - span["from_ms"], end["ts"] - start["ts"])
            self.assertEqual(span["out_bytes"], end.get("bytes", end.get("out_bytes")))
            if "reason" in span:
                trigger = events["FlushTriggered", span["node"], span["shard"], None].pop(0)
                self.assertEqual((span["reason"], span["in_bytes"]), (trigger["reason"], trigger["memtable_bytes"]))
        left = Counter(event["kind"] for rest in events.values() for event in rest)
        self.assertFalse(left.keys() & {"FlushTriggered", "FlushStart", "FlushComplete", "Start", "Finish"})
        self.assertEqual(sum(mark["kind"] == "roll" for mark in answer["marks"]), left["SegmentRoll"])
        for name in ("in_bytes", "out_bytes"):
            self.assertEqual(*(sum(row.get(name, 0) for row in answer[table]) for table in ("totals", "spans")))
        return Counter(span["kind"] for span in answer["spans"])

    def test_one_node(self) -> None:
        self.assertEqual(self.compare(served("published/storage-one-node")), {"flush": 26, "compaction": 5})

    def test_three_nodes_whose_messages_are_late(self) -> None:
        self.assertEqual(self.compare(served("published/storage-three-nodes")), {"flush": 21, "compaction": 6})

    def test_heavy_writes(self) -> None:
        with gzip.open(REAL / "heavy-events.ndjson.gz") as file:
            batches = [line for line in map(json.loads, file) if "events" in line]
        cluster = ServedCluster(shards=0)
        shift_ms = cluster.now_ms + 10_000 - batches[0]["window_start"]
        for batch in batches:
            cluster.now_ms = batch["window_start"] + shift_ms
            events = []
            for event in flat_events(batch):
                fields = event["event"]["data"] | event["event"]["data"]["kind"]
                kind = f"{event['event']['type']}.{fields.pop('kind')}"
                if kind not in ("Wal.Fsync", "Compaction.BanditSelection"):
                    node = event["node"]
                    events.append((node, window_event(kind, node, event["shard"], event["ts"] + shift_ms, **fields)))
            cluster.send(*events, connected=True)
        self.assertEqual(self.compare(cluster.served()), {"flush": 368, "compaction": 16})

    def test_flushes_on_a_full_disk_have_no_end(self) -> None:
        spans = served("published/disk-full-flush-loses-keys").json("/api/storage")["spans"]
        found = [(span["shard"], span["to_ms"], span["end"]) for span in spans]
        self.assertEqual(found, [(1, None, "failed"), (2, None, "failed")])

    def test_only_these_flushes_are_critical(self) -> None:
        [(at_ms, message)] = played("published/disk-full-flush-loses-keys").messages.received
        self.assertEqual(message.title, "CRITICAL: A flush of shard 1 on node 0 did not finish.")
        self.assertIn("Writes may be lost.", message.body)
        self.assertLess(at_ms, 128_000, "the flush starts at 94.5 s")
        for name in ("published/storage-one-node", "published/storage-three-nodes"):
            self.assertNotIn("flush-unfinished", [finding.rule for finding in played(name).insight.findings()])

    def test_a_file_without_folds(self) -> None:
        self.assertEqual(
            self.compare(serve_file((REAL / "three-nodes.viz").read_bytes())), {"flush": 23, "compaction": 4}
        )

    def test_a_file_of_a_release_without_this_fold_has_a_span_for_each_end(self) -> None:
        file = serve_file((REAL.parent / "released/1.0.0/incident.viz").read_bytes())
        sizes = [event["bytes"] for event in events_of(file) if event["kind"] == "FlushComplete"]
        flushes = [span for span in file.json("/api/storage")["spans"] if span["kind"] == "flush" and span["to_ms"]]
        self.assertTrue(sizes)
        self.assertCountEqual([span["out_bytes"] for span in flushes], sizes)
        fsyncs = sum(event["kind"] == "Fsync" and "shard" in event for event in events_of(file))
        self.assertEqual(sum(sum(row["counts"]) for row in file.json("/api/storage/heat")["shards"]), fsyncs)

    def test_each_election_is_a_mark(self) -> None:
        daemon = served("norikv/killed-twice")
        events = [event for batch in daemon.json("/api/history?types=raft")["batches"] for event in batch["events"]]
        elected = [(each["node"], each["event"]["data"]["shard"], each["event"]["data"]["term"]) for each in events]
        self.assertTrue(elected)
        marks = daemon.json("/api/storage")["marks"]
        self.assertCountEqual([(mark["node"], mark["shard"], mark["term"]) for mark in marks], elected)


class FsyncTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.daemon = served("published/storage-three-nodes")
        self.fsyncs = [event for event in events_of(self.daemon) if event["kind"] == "Fsync"]
        self.late = {node["node"]: node["late"] for node in self.daemon.json("/api/coverage")["nodes"]}

    def is_late(self, nodes: Iterable[int], at_ms: int, step_ms: int) -> bool:
        """Return whether the step of an instant overlaps a late time of one of some nodes."""
        from_ms = at_ms - at_ms % step_ms
        spans = [span for node in nodes for span in self.late[node]]
        return any(span["from_ms"] < from_ms + step_ms and span["to_ms"] > from_ms for span in spans)

    def test_the_late_times_have_the_delayed_fsyncs_and_few_others(self) -> None:
        late = [each for each in self.fsyncs if self.is_late([each["node"]], each["window_start"], 1)]
        delayed = [each for each in self.fsyncs if each["window_start"] - each["ts"] > 2_200]
        self.assertEqual([each for each in delayed if each not in late], [])
        self.assertLess(len(late), 2 * len(delayed))

    def test_the_histograms_of_nodes_and_of_replicas_have_each_timely_fsync(self) -> None:
        for query, shards in (("", range(4)), ("shard=1", [1])):
            answer = self.daemon.json(f"/api/storage/fsyncs?{query}")
            expected = Counter(
                (each["node"], (each["window_start"] - answer["from"]) // answer["step_ms"], each["ms"].bit_length())
                for each in self.fsyncs
                if each["shard"] in shards and not self.is_late([each["node"]], each["window_start"], answer["step_ms"])
            )
            found = {
                (row["node"], step, bucket): count
                for row in answer["nodes"]
                for step, buckets in enumerate(row["counts"])
                for bucket, count in enumerate(buckets)
                if count
            }
            self.assertEqual(found, expected)

    def test_the_heat_map_has_each_timely_fsync_in_fine_and_in_coarse_steps(self) -> None:
        to_ms = played("published/storage-three-nodes").start_ms + 175_000
        for step_ms in (5_000, 15_000, 60_000):
            answer = self.daemon.json(f"/api/storage/heat?step_ms={step_ms}&to={to_ms}")
            expected = Counter(
                (each["shard"], (each["window_start"] - answer["from"]) // step_ms)
                for each in self.fsyncs
                if each["window_start"] < to_ms and not self.is_late(self.late, each["window_start"], 5_000)
            )
            found = {(row["shard"], step): n for row in answer["shards"] for step, n in enumerate(row["counts"]) if n}
            self.assertEqual(found, expected)

    def test_the_answers_match_their_schemas(self) -> None:
        described = Described(self.daemon.json("/api/openapi.json"))
        for path, name in (("?limit=3", "Storage"), ("/heat", "StorageHeat"), ("/fsyncs", "StorageFsyncs")):
            schema = {"$ref": f"#/components/schemas/{name}"}
            self.assertEqual(described.faults(schema, self.daemon.json(f"/api/storage{path}")), [])
