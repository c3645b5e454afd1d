"""Tests of ``vizd.incident_file.chunks`` and ``reader``: what is read from a damaged file, and what is reported."""

import gzip
import io
import struct
import zlib
from typing import Any

import msgspec
import zstandard
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.incident_file.chunks import (
    FORMAT,
    MAGIC,
    MAX_BODY_BYTES,
    Chunk,
    Head,
    NotAnIncident,
    _pack_prefix,
    read_chunks,
    write_chunk,
    write_file_header,
)
from vizd.incident_file.reader import IncidentReader

WINDOWS = 40


def window(number: int) -> dict[str, Any]:
    """Return a window that differs from all others."""
    return {"window_start": 50 * number, "window_end": 50 * number + 50, "events": [{"ts": number, "node": 1}] * 3}


def whole() -> tuple[bytes, list[int]]:
    """Return a file with four windows per chunk, and the offsets of its chunks."""
    file = io.BytesIO()
    write_file_header(file)
    borders = [file.tell()]

    def add(kind: str, items: list[Any], **span: Any) -> None:
        write_chunk(file, Head(number=len(borders) - 1, kind=kind, **span), items)
        borders.append(file.tell())

    add("header", [{"version": "x", "from_ms": 0}])
    add("coverage", [{"nodes": []}])
    add("state", [{"ts": 0, "node": 1}], events=1)
    for first in range(0, WINDOWS, 4):
        items: list[Any] = [window(first + each) for each in range(4)]
        add("windows", [*items, {"gap": {"reason": "trimmed"}}], from_ms=50 * first, to_ms=50 * first + 200, events=12)
    add("end", [{"windows": WINDOWS}])
    return file.getvalue(), borders[:-1]


FILE, BORDERS = whole()


def windows_of(content: bytes) -> tuple[list[dict[str, Any]], list[str]]:
    """Return the undamaged windows, and the reported problems."""
    incident = IncidentReader(io.BytesIO(content))
    found = [item for kind, item in incident.items() if kind == "window"]
    return found, incident.damage


class IncidentFileTests(SynchronousTestCase):
    def test_an_undamaged_file_is_read_completely(self) -> None:
        incident = IncidentReader(io.BytesIO(FILE))
        items = list(incident.items())
        self.assertEqual(incident.header["version"], "x")
        self.assertEqual([item for kind, item in items if kind == "window"], [window(each) for each in range(WINDOWS)])
        self.assertEqual(sum(kind == "gap" for kind, _ in items), WINDOWS // 4)
        self.assertEqual(incident.damage, [])

    def test_a_file_cut_at_any_byte_yields_its_complete_chunks_and_reports_the_missing_end(self) -> None:
        for length in range(len(MAGIC) + 4, len(FILE)):
            found, damage = windows_of(FILE[:length])
            chunks = sum(border <= length for border in BORDERS[1:]) - 3
            self.assertEqual(found, [window(each) for each in range(4 * max(0, chunks))][: len(found)])
            self.assertGreaterEqual(len(found), 4 * max(0, min(chunks, WINDOWS // 4)))
            self.assertIn("the end is missing", damage[-1])

    @given(st.data())
    def test_changed_bytes_damage_only_their_own_chunks_and_are_reported(self, data: st.DataObject) -> None:
        content = bytearray(FILE)
        for at in data.draw(st.lists(st.integers(len(MAGIC) + 4, len(FILE) - 1), min_size=1, max_size=3)):
            content[at] ^= data.draw(st.integers(1, 255))
        found, damage = windows_of(bytes(content))
        if content == FILE:
            return
        starts = [each["window_start"] for each in found]
        self.assertEqual(starts, sorted(set(starts)))
        self.assertTrue(all(each == window(each["window_start"] // 50) for each in found))
        self.assertGreaterEqual(len(found), WINDOWS - 12)
        self.assertTrue(damage)

    def test_an_invalid_head_or_length_is_reported_although_its_checksum_is_right(self) -> None:
        for head, body_bytes, text in (
            ([], 0, "the head of a chunk is invalid"),
            (Head(number=4, kind="windows"), MAX_BODY_BYTES + 1, "the length of a chunk is invalid"),
        ):
            packed = msgspec.msgpack.encode(head)
            chunk = _pack_prefix(packed, body_bytes, 0) + packed
            found, damage = windows_of(FILE[: BORDERS[4]] + chunk + FILE[BORDERS[4] :])
            self.assertEqual(len(found), WINDOWS)
            self.assertIn(text, damage[0])

    def test_a_coverage_or_a_window_without_its_fields_is_reported_and_skipped(self) -> None:
        for kind, item, text in (
            ("coverage", 5, "the coverage is invalid"),
            ("coverage", {"nodes": [{"node": 1, "name": "a"}]}, "the coverage is invalid .*`disconnected`"),
            ("windows", {"events": []}, "a window is invalid .*`window_end`"),
            ("windows", {"window_end": 50, "events": None}, "a window is invalid .*events"),
        ):
            file = io.BytesIO()
            write_file_header(file)
            write_chunk(file, Head(number=0, kind=kind), [item])
            write_chunk(file, Head(number=1, kind="windows"), [window(1)])
            file.seek(0)
            incident = IncidentReader(file)
            self.assertEqual(list(incident.items()), [("window", window(1))])
            self.assertRegex(incident.damage[0], f"at byte 12: {text}")

    def test_the_report_of_a_damaged_body_contains_the_missing_time_span(self) -> None:
        content = bytearray(FILE)
        content[BORDERS[5] - 1] ^= 1
        found, damage = windows_of(bytes(content))
        self.assertEqual(len(found), WINDOWS - 4)
        [problem] = damage
        self.assertIn("12 events from 1970-01-01T00:00:00.200Z to 1970-01-01T00:00:00.400Z", problem)

    def test_a_removed_chunk_is_reported(self) -> None:
        found, damage = windows_of(FILE[: BORDERS[5]] + FILE[BORDERS[6] :])
        self.assertEqual(len(found), WINDOWS - 4)
        self.assertEqual(damage, ["1 chunk is missing after 1970-01-01T00:00:00.400Z"])

    def test_files_of_another_version_or_format_are_rejected(self) -> None:
        newer = MAGIC + struct.pack(">I", FORMAT + 1) + FILE[len(MAGIC) + 4 :]
        with self.assertRaisesRegex(NotAnIncident, f"format {FORMAT + 1}.*format {FORMAT}"):
            windows_of(newer)
        for other in (b"", b"{}", b"\x89PNG\r\n\x1a\n" * 9, FILE[:5]):
            with self.assertRaisesRegex(NotAnIncident, "not an incident"):
                windows_of(other)

    def test_the_search_for_markers_does_not_read_the_rest_of_the_file_for_each_one(self) -> None:
        class CountingFile(io.BytesIO):
            read_bytes = 0

            def read(self, size: int | None = -1) -> bytes:
                data = super().read(size)
                self.read_bytes += len(data)
                return data

        small, large = (CountingFile(FILE[:12] + FILE[12:20] * count) for count in (2_000, 8_000))
        self.assertEqual([len(list(read_chunks(file))) for file in (small, large)], [2_000, 8_000])
        self.assertLess(large.read_bytes, 5 * small.read_bytes)

    def test_a_chunk_that_is_too_large_too_deep_or_not_utf_8_is_rejected(self) -> None:
        file = io.BytesIO()
        write_file_header(file)
        packed_head = msgspec.msgpack.encode(Head(number=0, kind="windows"))
        for body in (
            zstandard.ZstdCompressor().compress(bytes(MAX_BODY_BYTES + 1)),
            zstandard.ZstdCompressor(write_content_size=False).compress(bytes(4 * MAX_BODY_BYTES)),
            zstandard.ZstdCompressor().compress(b"\x91" * 1_000_000),
            zstandard.ZstdCompressor().compress(b"\x91\xa1\xff"),
        ):
            file.write(_pack_prefix(packed_head, len(body), zlib.crc32(body)) + packed_head + body)
        file.seek(0)
        found = list(read_chunks(file))
        self.assertEqual(len(found), 4)
        self.assertFalse(any(isinstance(each, Chunk) for each in found))


class GzipTests(SynchronousTestCase):
    def setUp(self) -> None:
        file = io.BytesIO()
        write_file_header(file)
        write_chunk(file, Head(number=0, kind="windows"), [window(1)])
        write_chunk(file, Head(number=1, kind="end"), [{}])
        self.content = file.getvalue()
        self.chunks = list(read_chunks(io.BytesIO(self.content)))

    def test_all_members_are_read(self) -> None:
        members = (self.content[:30], b"", self.content[30:])
        packed = b"".join(map(gzip.compress, members))
        self.assertEqual(list(read_chunks(io.BytesIO(packed))), self.chunks)

    def test_padding_after_the_last_member_is_ignored(self) -> None:
        packed = gzip.compress(self.content) + bytes(512)
        self.assertEqual(list(read_chunks(io.BytesIO(packed))), self.chunks)
