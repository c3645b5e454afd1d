"""Tests of ``vizd.incident_file.decoded_size``, and of small files that would need much memory."""

import io
import struct
import tracemalloc
from typing import Any

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.served_log import serve_file
from vizd.eventlog.window import START
from vizd.incident_file.chunks import Head, NotAnIncident, write_chunk, write_file_header
from vizd.incident_file.decoded_size import MAX_VALUES, decoded_bytes
from vizd.incident_file.reader import IncidentReader
from vizd.incident_file.stored import Piece

PIECE_HEADER = bytes(5)


def empty_maps(count: int) -> bytes:
    """Return an array in which each byte becomes a dictionary."""
    return struct.pack(">BI", 0xDD, count) + b"\x80" * count


def file_with(kind: str, items: Any, chunks: int = 1) -> bytes:
    file = io.BytesIO()
    write_file_header(file)
    for number in range(chunks):
        write_chunk(file, Head(number=number, kind=kind), items)
    return file.getvalue()


class DecodedSizeTests(SynchronousTestCase):
    def test_the_estimate_is_not_below_the_memory_that_decoding_takes(self) -> None:
        for item in ({}, [[[]]], -20, 1.5, "ab", b"ab", {"a": {"b": {}}}, {"node": 1_000, "text": "x" * 100}):
            data = msgspec.msgpack.encode([item] * 1_000)
            tracemalloc.start()
            msgspec.msgpack.decode(data)
            _, peak_bytes = tracemalloc.get_traced_memory()
            tracemalloc.stop()
            self.assertGreaterEqual(decoded_bytes(data), peak_bytes, item)

    def test_values_are_counted_at_any_depth(self) -> None:
        data = msgspec.msgpack.encode([{"a": [1, 2]}, b"\x9f\x8f"])
        self.assertGreater(decoded_bytes(data, max_values=7), len(data))
        self.assertRaises(ValueError, decoded_bytes, data, max_values=6)

    def test_invalid_data_is_left_to_the_decoder(self) -> None:
        for data in (b"", b"\x92\x01", b"\xc1", b"\xdb\xff\xff\xff\xff", b"\xdc\x00"):
            self.assertLess(decoded_bytes(data), 1_000)


class SmallFileTests(SynchronousTestCase):
    def test_a_chunk_of_any_kind_with_too_many_values_is_damaged(self) -> None:
        for kind in ("header", "coverage", "state", "keyframe", "index", "windows"):
            content = file_with(kind, [{"events": msgspec.Raw(empty_maps(4 * MAX_VALUES))}])
            refusal = self.assertRaises(NotAnIncident, serve_file, content)
            self.assertRegex(str(refusal), r"the chunk has more than \d,000,000 values", kind)

    def test_such_a_chunk_is_not_replayed(self) -> None:
        reader = IncidentReader(io.BytesIO(file_with("windows", msgspec.Raw(empty_maps(MAX_VALUES)))))
        self.assertEqual(list(reader.items()), [])
        self.assertIn("the chunk has more than 1,000,000 values", reader.damage[0])

    def test_the_values_within_a_piece_of_a_keyframe_count_too(self) -> None:
        for part in ("state", "insight"):
            content = file_with("keyframe", [Piece(START, part, PIECE_HEADER + empty_maps(MAX_VALUES))])
            self.assertIn("1,000,000 values", str(self.assertRaises(NotAnIncident, serve_file, content)))

    def test_what_stays_decoded_counts_with_its_decoded_size(self) -> None:
        maps = empty_maps(2_000)
        state = [{"event": msgspec.Raw(maps)}]
        folds = [Piece(START, "insight", PIECE_HEADER + maps)]
        for content in (file_with("state", state, chunks=20), file_with("keyframe", folds, chunks=20)):
            refusal = self.assertRaises(NotAnIncident, serve_file, content, max_bytes=2 << 20)
            self.assertIn("it needs more than 2 MiB of memory", str(refusal))
