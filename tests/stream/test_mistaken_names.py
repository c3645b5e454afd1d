"""Tests of ``vizd.stream.mistaken_names``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.stream.mistaken_names import MAX_UNKNOWN_NAMES, REQUEST_NAMES, describe_mistake
from vizd.stream.requests import KEYS_BY_TYPE
from vizd.web.routes import ENDPOINTS
from vizd.web.websocket.endpoint import EventsEndpoint

NAMES_OF_PATHS = [each.operation.query_names for each in (*ENDPOINTS, EventsEndpoint)]
ALL_REQUESTS = [names for names in (*NAMES_OF_PATHS, *KEYS_BY_TYPE.values()) if names]
KNOWN = ("from", "to", "at", "step_ms", "nodes")


class MistakenNameTests(SynchronousTestCase):
    def test_the_table_has_the_names_of_all_paths_and_messages(self) -> None:
        self.assertEqual(REQUEST_NAMES, {name for names in ALL_REQUESTS for name in names})

    def test_a_near_name_gets_the_name_that_is_meant(self) -> None:
        for meant, names in {
            "nodes": ("node", "Nodes", "ndoes", "node_id", "nodeIds", "event_node", "eventNodes"),
            "from": ("since", "start", "startTime", "form", "fromMs", "FROM_MS", "begin", "from_ts", "startTimestamp"),
            "to": ("until", "end_ms", "before"),
            "at": ("at_ms",),
            "step_ms": ("step", "stepms", "step-ms"),
        }.items():
            for name in names:
                self.assertEqual(describe_mistake(["_", name], KNOWN), f"{name!r} is unknown here: use {meant}")

    def test_a_name_for_another_request_gets_all_known_names(self) -> None:
        for name in ("to", "to_ms", "since", "Limit", "speed", "type", "shard_id", "filter"):
            text = f"{name!r} is unknown here: the known names are at, nodes"
            self.assertEqual(describe_mistake([name], ("at", "nodes")), text)

    def test_no_request_refuses_what_caches_proxies_and_libraries_add(self) -> None:
        names = (
            "_",
            "t",
            "ts",
            "v",
            "rnd",
            "nonce",
            "token",
            "id",
            "client_id",
            "request_id",
            "event_id",
            "timestamp",
            "utm_source",
            "time",
            "",
        )
        for known_names in ALL_REQUESTS:
            self.assertIsNone(describe_mistake([*names, "x" * 100_000], known_names), known_names)

    def test_too_many_unknown_names_are_refused(self) -> None:
        names = [f"x{number}" for number in range(MAX_UNKNOWN_NAMES + 1)]
        self.assertIsNone(describe_mistake(names[1:], KNOWN))
        self.assertIn("33 names are unknown", describe_mistake(names, KNOWN))
