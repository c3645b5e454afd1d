"""The export in the Trace Event Format."""

import json
from collections import Counter, defaultdict
from itertools import pairwise
from typing import Any

from tests.support.folds.known_load import LoadedCluster, known_load
from tests.support.folds.logged_cluster import START_MS
from tests.support.processes.vizctl import FileCase

Item = dict[str, Any]


class TraceTests(FileCase):
    def tracks(self, cluster: LoadedCluster, *options: str) -> dict[tuple[str, str], list[Item]]:
        """Return the items by the names of their process and their thread."""
        target = self.folder / "run.trace.json"
        self.vizctl("export", "--force", "--file", self.saved(cluster.file()), str(target), *options)
        items = json.loads(target.read_text())["traceEvents"]
        names = {item.get("tid", item["pid"]): item["args"]["name"] for item in items if item["name"].endswith("_name")}
        tracks = defaultdict(list)
        for item in items:
            if item["ph"] != "M":
                tracks[names[item["pid"]], names[item["tid"]]].append(item)
        return tracks

    def test_each_item_of_a_known_load_is_on_its_track_and_no_slices_overlap(self) -> None:
        cluster = known_load()
        cluster.send(2, "Wal.SegmentGc", connected=False, end="closed")
        cluster.send(1, "Swim.Confirm", {"node": 2})
        cluster.wait(2)
        tracks = self.tracks(cluster)
        counts = Counter(item["cat"] for items in tracks.values() for item in items)
        expected = {"fsync": 102, "flush": 1, "compaction": 2, "stall": 1, "election": 2, "swim": 3, "incident": 1}
        expected["crash"] = 1
        self.assertEqual(counts, expected)
        [compaction] = tracks["db-1", "shard 7 compaction"]
        self.assertEqual((compaction["ts"], compaction["dur"]), ((START_MS + 1_500) * 1_000, 200_000))
        self.assertEqual((compaction["name"], compaction["args"]["in_bytes"]), ("compaction L0", 209_715_200))
        # All fsyncs of this node end at the same time.
        [longest] = tracks["db-1", "shard 7 fsync (100)"]
        self.assertEqual((longest["ts"], longest["dur"]), ((START_MS + 300) * 1_000, 100_000))
        [crash] = [items[0] for (_, track), items in tracks.items() if track == "crash"]
        self.assertEqual((crash["ph"], crash["ts"]), ("i", (START_MS + 11_100) * 1_000))
        self.assertIn("died", tracks["cluster", "incident"][0]["name"])
        for items in tracks.values():
            for earlier, later in pairwise(sorted(items, key=lambda item: item["ts"])):
                self.assertLessEqual(earlier["ts"] + earlier.get("dur", 0), later["ts"])

    def test_the_clock_of_a_node_is_corrected(self) -> None:
        cluster = LoadedCluster()
        cluster.send(1, "Wal.Fsync", {"ms": 4, "ts": START_MS - 600_000 + 100}, connected=True, skew_ms=-600_000)
        [fsync] = self.tracks(cluster)["db-1", "shard 7 fsync"]
        self.assertEqual(fsync["ts"], (START_MS + 96) * 1_000)

    def test_the_filters_apply_to_events_and_spans(self) -> None:
        tracks = self.tracks(known_load(), "--nodes", "db-1", "--types", "comp,Lsm.L0Stall")
        self.assertEqual(set(tracks), {("db-1", "shard 7 compaction"), ("db-1", "shard 7 stall")})
