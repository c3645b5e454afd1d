"""``Api`` refuses an answer with a wrong type, and accepts those of older and newer daemons."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from typing import Any, get_type_hints

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.scripted_daemon import ScriptedDaemon
from tests.support.web.whole_answers import whole_answer
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.diagnosis.verdicts import status
from vizd.messages import findings, history, statuses, websocket

type Call = Callable[[Api], Awaitable[Any]]


async def _history(api: Api) -> list[Any]:
    return [item async for item in api.history()]


WRONG: list[tuple[str, Call, dict[str, Any], str]] = [
    ("stats", Api.stats, {"uptime_ms": "1"}, "uptime_ms"),
    ("health", Api.health, {"status": None}, "status"),
    ("state", Api.state, {"at": -1}, "$.at"),
    ("coverage", Api.coverage, {"nodes": [{"node": 2**32}]}, "nodes[0].node"),
    ("cluster", Api.cluster, {"statuses": [{"node": 1, "verdict": 5}]}, "verdict"),
    ("cluster", Api.cluster, {"statuses": [{"shard": 1, "at_risk": "no"}]}, "at_risk"),
    ("shards", Api.shards, {"shards": [{"replicas": [1]}]}, "replicas[0]"),
    ("insight", Api.insight, {"findings": [{"open": None}]}, "open"),
    ("incidents", Api.incidents, {"incidents": [{"steps": "none"}]}, "steps"),
    ("x.1", lambda api: api.incident("x.1"), {"parts": None}, "parts"),
    ("notifications", Api.notifications, {"notifications": [{"attempts": 1.5}]}, "attempts"),
    ("availability", Api.availability, {"total": {"share": "all"}}, "share"),
    ("timeline", Api.timeline, {"nodes": [{"fsync_p99": ["slow"]}]}, "fsync_p99"),
    ("history", _history, {"total_events": None}, "total_events"),
    ("history", _history, {"gap": {"reason": 1}}, "reason"),
    ("history", _history, {"events": [], "window_start": "now"}, "window_start"),
]
"""The last part of a path, the call, a wrong part of its answer, and what the error names."""


class CheckedAnswerTests(SynchronousTestCase):
    def request(self, call: Call, **answers: Any) -> Any:
        daemon = ScriptedDaemon(self, **answers)

        async def ask() -> Any:
            async with Api(daemon.url) as api:
                return await call(api)

        return asyncio.run(ask())

    def test_a_wrong_value_is_an_error_that_names_its_field(self) -> None:
        for name, call, answer, field in WRONG:
            error = self.assertRaises(DaemonError, self.request, call, **{name: [answer]})
            self.assertIn("the answer is not understood", str(error))
            self.assertIn(field, str(error))
            self.assertFalse(error.retryable)

    def test_a_missing_field_is_an_error(self) -> None:
        error = self.assertRaises(DaemonError, self.request, Api.insight, insight=[b'{"findings": [], "no_data": []}'])
        self.assertIn("thresholds", str(error))

    def test_further_fields_and_values_of_a_newer_daemon_are_returned(self) -> None:
        newer = {"statuses": [{"node": 1, "verdict": "asleep", "zone": "a"}], "epoch": 2}
        self.assertEqual(self.request(Api.cluster, cluster=[newer]), whole_answer("/api/cluster", newer))

    def test_an_incident_of_3_1_0_passes(self) -> None:
        answer = whole_answer("/api/incidents", {"incidents": [{"id": "x.1"}]})
        self.assertNotIn("worsened_ms", answer["incidents"][0])
        self.assertEqual(self.request(Api.incidents, incidents=[json.dumps(answer).encode()]), answer)

    def test_events_are_not_checked(self) -> None:
        batch, _ = self.request(_history, history=[[{"events": [7]}, {"total_events": 1}]])
        self.assertEqual(batch["events"], [7])


class DeclarationTests(SynchronousTestCase):
    def test_a_map_has_the_fields_of_its_struct(self) -> None:
        for declared_map, struct, only_in_struct in (
            (findings.Finding, websocket.FindingUpdate, ()),
            (history.Batch, websocket.Windows, ()),
            (history.Gap, websocket.Gap, ("position", "history")),
            (statuses.NodeStatus, status.NodeStatus, ()),
            (statuses.ShardStatus, status.ShardStatus, ()),
        ):
            struct_fields = [field.name for field in msgspec.structs.fields(struct)]
            self.assertCountEqual([*get_type_hints(declared_map), *only_in_struct], struct_fields)
