"""Tests of ``vizd.state.timeline.events``."""

import json
import math
from typing import Any

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from vizd.state.timeline.events import RequestsData, decode_event
from vizd.state.timeline.readings import Operations, Requests

TOTALS = {"node": 3, "interval_ms": 1_000, "succeeded": 7, "not_leader": 2, "failed": 1, "total_ms": 12.5}
NO_OPERATIONS = dict.fromkeys(Operations._fields[1:], 0)


def decode_requests(data: dict[str, Any]) -> RequestsData:
    """Decode a Requests event that has exactly these fields, in this order."""
    fragment = json.dumps({"ts": 1, "node": 1, "event": {"type": "Requests", "data": data}})
    return decode_event(fragment).event.data


class RequestsTests(SynchronousTestCase):
    def test_each_field_of_the_daemons_json_is_read_into_its_place(self) -> None:
        counts = {name: number for number, name in enumerate(NO_OPERATIONS, start=20)}
        _, fragment = window_event("Requests", **TOTALS, **counts)
        data = decode_event(fragment).event.data
        self.assertEqual(data.node, 3)
        self.assertEqual(data.totals(), Requests(1_000, succeeded=7, not_leader=2, failed=1, total_ms=12.5))
        self.assertEqual(data.operations(), Operations(1_000, **counts))

    def test_a_field_of_a_newer_version_is_ignored(self) -> None:
        newer = {"node": 3, "retried": 5} | TOTALS
        self.assertEqual(decode_requests(newer), decode_requests(TOTALS))

    def test_an_event_of_an_earlier_version_has_no_operations(self) -> None:
        self.assertIsNone(decode_requests(TOTALS).operations())

    def test_requests_that_are_neither_writes_nor_reads_were_not_counted_apart(self) -> None:
        self.assertIsNone(decode_requests(TOTALS | NO_OPERATIONS).operations())

    def test_an_interval_without_requests_has_no_writes_and_no_reads(self) -> None:
        idle = TOTALS | NO_OPERATIONS | {"succeeded": 0, "not_leader": 0, "failed": 0}
        self.assertEqual(decode_requests(idle).operations(), Operations(1_000, **NO_OPERATIONS))

    def test_an_event_without_an_interval_or_with_an_impossible_duration_is_refused(self) -> None:
        for wrong in ({"interval_ms": 0}, {"total_ms": -1.0}, {"total_ms": 1e15}, {"total_ms": None}):
            self.assertRaises(msgspec.DecodeError, decode_requests, TOTALS | wrong)


class PressureTests(SynchronousTestCase):
    def test_a_ratio_that_is_not_a_number_is_refused(self) -> None:
        _, fragment = window_event("Lsm.WritePressureUpdate", node=1, ratio=math.nan)
        self.assertRaises(msgspec.DecodeError, decode_event, fragment)
