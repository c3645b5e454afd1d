"""A new kind of event needs one entry in the catalogue, one message in the proto file, and one command."""

import json
import tempfile
from functools import cache
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.recipes.copied_tree import CopiedTree
from tests.support.processes.daemon import Daemon, hear_events

PROTO = "protos/norikv/viz/v1/vizd.proto"
MESSAGE = """\
  message FilterRebuild {
    uint32 level = 1;
    uint64 size = 2;
    bool complete = 3;
  }
  message SnapshotPin {
    uint64 size = 1;
    uint32 level = 2;
    string name = 3;
  }
  message PinCount {
    uint32 slot = 1;
    uint32 count = 2;
    uint32 level = 3;
  }
"""
ONEOF_FIELDS = """\
    FilterRebuild filter_rebuild = 100;
    SnapshotPin snapshot_pin = 101;
    PinCount pin_count = 102;
"""
ENTRY = """\
        _kind("FilterRebuild", PHASE, fields="level u8, size u64, complete bool", key="node shard level",
              text="L{level} filter rebuilt, complete: {complete}, [{size:bytes}]"),
        _kind("SnapshotPin", TRANSITION, fields="size u64, level u8, name string", key="name node",
              expires_after_ms=1_000, text="snapshot {name} pinned, [{size:bytes}]"),
        _kind("PinCount", GAUGE, fields="slot u32, count u32, level u8", key="publisher level slot",
              text="{count} pins"),
"""
"""The keys of the second and third kind contain a field after others, the last field, and values in another order."""
EVENT = {
    "ts": 1_700_000_000_000,
    "node": 1,
    "event": {
        "type": "Lsm",
        "data": {"node": 1, "kind": {"kind": "FilterRebuild", "level": 2, "size": 64_000_000, "complete": True}},
    },
    "shard": 3,
}
CONSISTENCY_TESTS = (
    "tests.cli.test_event_text",
    "tests.client.test_encode",
    "tests.client.test_newest_transitions",
    "tests.docs.test_generated",
    "tests.docs.test_tables",
    "tests.events.test_catalogue",
    "tests.events.test_decode.Fragments",
    "tests.events.test_decode.InvalidEvents",
    "tests.events.test_text_template",
    "tests.events.test_to_json",
    "tests.sim.test_cluster.SimulatedClusterTests.test_every_released_kind_of_event_occurs_within_four_minutes",
    "tests.sim.model.test_real_nodes",
    "tests.state.newest.test_keys",
    "tests.state.newest.test_projection.ComparisonWithTheModel.test_any_log",
    "tests.wire",
)
PUBLISH = """
import json, sys
from vizd.client.publisher import Publisher
from vizd.events.from_json import event_from_json

publisher = Publisher(sys.argv[1], 1, "node-1")
publisher.start()
publisher.emit(event_from_json(json.loads(sys.argv[2])))
assert publisher.close(20), publisher.stats
"""
VIZCTL = "from vizd.cli.main import main; main()"
DESCRIBE = """
import { describe } from "./vizd/page/text/describe.js";
console.log(JSON.stringify(describe(JSON.parse(process.argv[1]), (node) => `N${node}`)));
"""
SCRATCH = tempfile.TemporaryDirectory(prefix="vizd-recipe-")
"""Removed when the process ends."""


@cache
def tree_with_new_kinds() -> CopiedTree:
    """Follow the recipe, once for all tests. They do not change the result."""
    tree = CopiedTree(Path(tempfile.mkdtemp(dir=SCRATCH.name), "tree"))
    tree.insert(PROTO, MESSAGE, before="  message L0Stall {\n")
    tree.insert(PROTO, ONEOF_FIELDS, before="  }\n}\n\nmessage RaftEvt {\n")
    tree.insert("vizd/events/catalogue.py", ENTRY, before="    ),\n)\n\n_RAFT = ")
    tree.run("python", "tools/generate.py")
    return tree


class NewEventTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.tree = tree_with_new_kinds()

    def test_an_event_of_a_new_kind_reaches_all_clients_and_documents(self) -> None:
        daemon = Daemon(PYTHONPATH=str(self.tree.root))
        self.addCleanup(daemon.kill)
        with daemon.watch("?state=false") as dashboard:
            self.tree.run("python", "-c", PUBLISH, f"127.0.0.1:{daemon.grpc_port}", json.dumps(EVENT))
            self.assertEqual(hear_events(dashboard, 1), [EVENT])  # In MessagePack.
        [batch] = daemon.get("/api/history")[1]["batches"]
        self.assertEqual(batch["events"], [EVENT])

        printed = self.tree.run("python", "-c", VIZCTL, "--url", f"http://127.0.0.1:{daemon.http_port}", "history")
        self.assertIn("Lsm   node-1 s3    L2 filter rebuilt, complete: yes, 64 MB\n", printed)
        on_page = json.loads(self.tree.run("node", "--input-type=module", "--eval", DESCRIBE, json.dumps(EVENT)))
        self.assertEqual((on_page["text"], on_page["value"]), ("L2 filter rebuilt, complete: yes", "64 MB"))
        row = "| Lsm.FilterRebuild | `level` u8, `size` u64, `complete` bool | phase | node, shard, level |\n"
        self.assertIn(row, self.tree.read("docs/reference/events.md"))

    def test_existing_tests_need_no_change(self) -> None:
        self.tree.run_tests(*CONSISTENCY_TESTS)
