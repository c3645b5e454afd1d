"""Tests of the rules by which the recorded names are compared with the current ones."""

from twisted.trial.unittest import SynchronousTestCase

from tests.released.compatibility import breaking_changes
from tests.released.names import Names

REQUESTS = (("http", "GET /api/history?from"), ("websocket", "/ws/events?max_kbps"), ("websocket", "history.from_ms"))
ANSWERS = (("http", "History.log_from_ms"), ("websocket", "history_end.from_ms"))
WIDER_THAN_INTEGER = ("number", "integer or string", "integer, optional")
NO_NAMES: Names = {"http": {}, "websocket": {}}


def is_break(subject: str, name: str, before: str, now: str | None) -> bool:
    """:param now: ``None``: the name is missing."""
    current = {} if now is None else {name: now}
    return any(breaking_changes(NO_NAMES | {subject: {name: before}}, NO_NAMES | {subject: current}))


def is_breaking_addition(subject: str, recorded: dict[str, str], added: dict[str, str]) -> bool:
    return any(breaking_changes(NO_NAMES | {subject: recorded}, NO_NAMES | {subject: recorded | added}))


class CompatibilityTests(SynchronousTestCase):
    def test_a_request_may_accept_more_but_not_less(self) -> None:
        for subject, name in REQUESTS:
            for wider in WIDER_THAN_INTEGER:
                self.assertFalse(is_break(subject, name, before="integer", now=wider), (name, wider))
                self.assertTrue(is_break(subject, name, before=wider, now="integer"), (name, wider))

    def test_an_answer_may_not_change_its_type(self) -> None:
        for subject, name in ANSWERS:
            self.assertFalse(is_break(subject, name, before="integer", now="integer"), name)
            for wider in WIDER_THAN_INTEGER:
                self.assertTrue(is_break(subject, name, before="integer", now=wider), (name, wider))
                self.assertTrue(is_break(subject, name, before=wider, now="integer"), (name, wider))

    def test_an_enum_of_an_answer_may_gain_only_rules(self) -> None:
        for enum, expected in (("StatsClient.filter.types[]", True), ("Finding.rule", False), ("GET /a?b", False)):
            is_refused = is_breaking_addition("http", {f"{enum}=old": "value"}, {f"{enum}=new": "value"})
            self.assertEqual(is_refused, expected, enum)

    def test_a_request_may_gain_only_optional_fields(self) -> None:
        messages = {"history": "object", "history_end": "object"}
        self.assertTrue(is_breaking_addition("websocket", messages, {"history.step": "integer"}))
        optional_list = {"history.steps": "array, optional", "history.steps[]": "integer"}
        self.assertFalse(is_breaking_addition("websocket", messages, optional_list))
        self.assertFalse(is_breaking_addition("websocket", messages, {"history_end.step": "integer"}))

    def test_no_parameter_of_a_released_route_may_become_required(self) -> None:
        for subject, route in (("http", "GET /api/history"), ("websocket", "/ws/events")):
            plain = {route: "route"}
            optional = plain | {f"{route}?step": "integer"}
            required = plain | {f"{route}?step": "integer, required"}
            self.assertTrue(is_breaking_addition(subject, optional, required))
            self.assertTrue(is_breaking_addition(subject, plain, required))
            self.assertFalse(is_breaking_addition(subject, required, required))
            self.assertFalse(is_breaking_addition(subject, required, optional))
            self.assertFalse(is_breaking_addition(subject, {}, required))

    def test_no_name_may_be_missing(self) -> None:
        for subject, name in (*REQUESTS, *ANSWERS):
            self.assertTrue(is_break(subject, name, before="integer", now=None), name)
