"""The protobuf module has what nodes of earlier versions send."""

from pathlib import Path

from google.protobuf import descriptor_pool
from twisted.trial.unittest import TestCase

import vizd.wire
from vizd.wire import vizd_pb2

RELEASED_NUMBERS = {
    "ts_ms": 1,
    "owner_shard": 2,
    "wal": 3,
    "compaction": 4,
    "lsm": 5,
    "raft": 6,
    "swim": 7,
    "shard": 8,
    "cache": 9,
    "slot_heat": 10,
}


class GeneratedFiles(TestCase):
    def test_no_other_module_is_committed(self) -> None:
        names = {path.name for path in Path(vizd.wire.__path__[0]).glob("*.py*")}
        self.assertEqual(
            names, {"__init__.py", "vizd_pb2.py", "vizd_pb2.pyi", "cluster_view_pb2.py", "cluster_view_pb2.pyi"}
        )


class Messages(TestCase):
    def test_they_are_known_by_their_full_names(self) -> None:
        found = descriptor_pool.Default().FindMessageTypeByName("norikv.viz.v1.VizEvent")
        self.assertIs(found, vizd_pb2.VizEvent.DESCRIPTOR)

    def test_the_fields_of_an_event_keep_their_numbers(self) -> None:
        numbers = {field.name: field.number for field in vizd_pb2.VizEvent.DESCRIPTOR.fields}
        self.assertEqual(numbers, numbers | RELEASED_NUMBERS)
