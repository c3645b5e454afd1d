"""How the requests of operators are stored, and what the earlier releases read of them."""

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.actions import begin, end
from vizd.eventlog.block import Block, FacetTable
from vizd.eventlog.deliveries import Delivery, Roster
from vizd.eventlog.disguised_marks import requests_of
from vizd.eventlog.disk.rows import decode_block, decode_header, encode_row, to_plain_window
from vizd.eventlog.marks import PublisherId, PublisherMark, SilenceRequest
from vizd.eventlog.redis.entry import EntryDecoder, StoredEntry, pack_draft
from vizd.eventlog.redis.ownership import without_nodes
from vizd.eventlog.requests import (
    Acknowledge,
    BeginSilence,
    EndSilences,
    ForgetNode,
    WithdrawAcknowledgement,
    decode_requests,
)
from vizd.eventlog.window import START, Window, WindowDraft
from vizd.eventlog.zstd import decompress

NODE = PublisherId(1, "db-1", 7)
REQUESTS = (
    BeginSilence(id="a", by="Ana", duration_ms=60_000, nodes=(1,), reason="disk", from_ms=5),
    EndSilences(id="b", by=None, silence_id="a"),
    Acknowledge(id="c", by="博", incident_id="x.1", duration_ms=1_000, note="on it"),
    WithdrawAcknowledgement(id="d", by="Bo", incident_id="x.1"),
    ForgetNode(id="e", by="Bo", publisher=NODE, label="db-1"),
)
STORED = [
    {"kind": "begin-silence", "id": "a", "by": "Ana", "duration_ms": 60_000, "nodes": [1], "reason": "disk",
     "from_ms": 5},
    {"kind": "end-silences", "id": "b", "by": None, "silence_id": "a"},
    {"kind": "acknowledge", "id": "c", "by": "博", "incident_id": "x.1", "duration_ms": 1_000, "note": "on it"},
    {"kind": "withdraw-acknowledgement", "id": "d", "by": "Bo", "incident_id": "x.1"},
    {"kind": "forget-node", "id": "e", "by": "Bo", "publisher": {"node": 1, "name": "db-1", "incarnation": 7},
     "label": "db-1"},
]  # fmt: skip
"""What release 3.0.0 stores for them."""


def draft(*marks: PublisherMark, requests: tuple = ()) -> WindowDraft:
    return WindowDraft(0, 50, [], [], marks, requests=requests)


class FormatTests(SynchronousTestCase):
    def test_stored_requests_are_read_and_one_of_a_newer_version_is_skipped(self) -> None:
        stored = [{"kind": "escalate", "id": "z", "by": "Ana"}, *STORED]
        self.assertEqual(decode_requests(map(msgspec.msgpack.encode, stored)), REQUESTS)

    def test_a_row_on_disk_has_the_requests_of_each_window(self) -> None:
        windows = [Window(1, 0, "here", draft(), 0), Window(2, 50, "here", draft(requests=REQUESTS), 0)]
        row = encode_row(Block.from_windows(START, windows, FacetTable()))
        block = decode_block(decode_header(row.seq, row.head), row.rest, row.whole, "whole")
        self.assertEqual([block.requests_of(0), block.requests_of(1)], [(), REQUESTS])

    def test_a_row_on_disk_has_the_records_of_the_notifier_apart_from_the_requests(self) -> None:
        records = (Roster(()), Delivery(5, "key", "line 1 (JSON)", (), "sent"))
        window = Window(1, 0, "here", draft(requests=records + REQUESTS), 0)
        row = encode_row(Block.from_windows(START, [window], FacetTable()))
        read = to_plain_window(decode_block(decode_header(row.seq, row.head), row.rest, row.whole, "whole"))
        self.assertEqual((read.requests, read.deliveries), (REQUESTS, records))

    def test_a_row_without_requests_has_only_the_two_items_that_are_quick_to_read(self) -> None:
        row = encode_row(Block.from_windows(START, [Window(1, 0, "here", draft(), 0)], FacetTable()))
        self.assertEqual(len(msgspec.msgpack.decode(decompress(row.rest[4:]))), 2)

    def test_an_entry_in_redis_has_them_and_no_silence_among_the_marks_that_earlier_versions_read(self) -> None:
        marks = [PublisherMark(NODE, 1, 0), SilenceRequest(60_000, (1,), "new disk").to_mark()]
        _, _, packed = pack_draft(draft(*marks, requests=REQUESTS)).partition(b"\n")
        decoded = EntryDecoder().decode_draft(StoredEntry(START, 0, 50, "here", 1, (), packed))
        self.assertEqual((decoded.marks, decoded.requests), (marks, REQUESTS))
        earlier_marks = msgspec.msgpack.decode(decompress(packed))[0]
        self.assertEqual([each["publisher"]["name"] for each in earlier_marks], ["db-1"])

    def test_they_stay_in_a_window_that_loses_a_node_to_another_daemon(self) -> None:
        self.assertEqual(without_nodes(draft(PublisherMark(NODE, 1, 0), requests=REQUESTS), {1}).requests, REQUESTS)


class EarlierReleaseTests(SynchronousTestCase):
    def test_the_marks_with_which_3_0_0_has_repeated_requests_are_not_applied_a_second_time(self) -> None:
        requests = (end(begin(60_000)),)
        window = Window(1, 0, "here", draft(SilenceRequest(0).to_mark(), requests=requests), 0)
        self.assertEqual(requests_of(window), requests)
