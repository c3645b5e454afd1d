"""Tests of ``vizd.web.query``."""

from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.http import parse_qs

from tests.support.search import given
from vizd.stream.filter import Filter
from vizd.web.endpoints.history import HistoryEndpoint
from vizd.web.query import AT, InvalidParameter, Query
from vizd.web.websocket.endpoint import EventsEndpoint

DECLARED = {each.name: each for endpoint in (HistoryEndpoint, EventsEndpoint) for each in endpoint.operation.parameters}


def query(text: str) -> Query:
    """Return the query as twisted.web parses it."""
    return Query(parse_qs(text.encode(), 1), list(DECLARED.values()), f"/path?{text}".encode())


def read(parameters: Query, name: str) -> Any:
    """Return the value of a parameter, or the filter of which it is a part."""
    return parameters.filter() if name in ("types", "nodes", "shards") else parameters[DECLARED[name]]


class FlagsWithoutValueTests(SynchronousTestCase):
    def test_a_flag_without_a_value_is_true(self) -> None:
        for text in ("json", "json=", "nodes=1&json", "nodes=1;json"):
            self.assertIs(read(query(text), "json"), True, text)

    def test_a_value_wins_over_the_bare_name(self) -> None:
        self.assertIs(read(query("json=0&json"), "json"), False)

    def test_a_question_mark_in_a_value_starts_no_parameter(self) -> None:
        self.assertIs(read(query("paused&next=/page?json"), "json"), False)


class QueryTests(SynchronousTestCase):
    def assert_wrong(self, text: str, name: str) -> None:
        with self.assertRaises(InvalidParameter) as raised:
            read(query(text), name)
        self.assertTrue(str(raised.exception).startswith(f"{name}: "), str(raised.exception))
        self.assertIn("use ", str(raised.exception))

    def test_times_are_milliseconds_since_the_epoch(self) -> None:
        self.assertEqual(read(query("from=0"), "from"), 0)
        self.assertEqual(read(query("from=18446744073709551615"), "from"), 2**64 - 1)
        self.assertEqual(read(query("from=%20123%20"), "from"), 123)
        self.assertIsNone(read(query("to=1"), "from"))

    def test_an_invalid_time_is_named(self) -> None:
        for value in (
            "",
            "x",
            "-1",
            "1.",
            "1e99",
            "nan",
            "18446744073709551616",
            "9" * 5_000,
            "%D9%A1",
            "%FF",
            "0x10",
            "+",
        ):
            self.assert_wrong(f"from={value}", "from")

    def test_a_time_may_have_a_fraction_or_an_exponent(self) -> None:
        for value in ("1765000000123.9", "1765000000.123", "1765000000.1239", "1.765000000123E12"):
            self.assertEqual(read(query(f"from={value}"), "from"), 1_765_000_000_123)

    def test_a_count_is_at_least_1(self) -> None:
        self.assertEqual(read(query("limit=1"), "limit"), 1)
        for value in ("0", "", "-1", "all"):
            self.assert_wrong(f"limit={value}", "limit")

    def test_a_flag_is_true_or_false_in_any_case(self) -> None:
        for text, right in (
            ("json=true", True), ("json=TRUE", True), ("json=1", True), ("json=false", False), ("json=False", False),
            ("json=0", False), ("json=", True), ("", False),
        ):  # fmt: skip
            self.assertIs(read(query(text), "json"), right, text)
        for value in ("yes", "2", "tru", "%00"):
            self.assert_wrong(f"json={value}", "json")

    def test_a_duration_may_be_zero(self) -> None:
        self.assertEqual(read(query("max_lag_ms=0"), "max_lag_ms"), 0)
        self.assertEqual(read(query("max_lag_ms=2500"), "max_lag_ms"), 2_500)
        self.assertIsNone(read(query(""), "max_lag_ms"))
        for wrong in ("-1", "1.5", "soon"):
            self.assert_wrong(f"max_lag_ms={wrong}", "max_lag_ms")

    def test_a_budget_is_a_whole_number_of_kilobits_within_bounds(self) -> None:
        for text, right in (("max_kbps=1", 1), ("max_kbps=20", 20), ("max_kbps=10000000", 10_000_000), ("", None)):
            self.assertEqual(read(query(text), "max_kbps"), right)
        for wrong in ("0", "-1", "1e12", "1000000000000", "10000001", "abc", "", "20.5", "%D9%A1"):
            self.assert_wrong(f"max_kbps={wrong}", "max_kbps")
        with self.assertRaisesRegex(InvalidParameter, "from 1 to 10000000"):
            read(query("max_kbps=0"), "max_kbps")

    def test_an_interval_has_a_maximum(self) -> None:
        self.assertEqual(read(query("interval_ms=250"), "interval_ms"), 250)
        self.assert_wrong("interval_ms=5001", "interval_ms")

    def test_the_state_is_requested_by_default(self) -> None:
        for text, right in (
            ("state=true", "NEWEST"),
            ("state=ALL", "ALL"),
            ("state=False", "NONE"),
            ("state=once", "ONCE"),
            ("", "NEWEST"),
        ):
            self.assertEqual(read(query(text), "state").name, right)
        self.assert_wrong("state=some", "state")

    def test_a_filter_has_three_lists(self) -> None:
        self.assertIs(query("").filter(), Filter.of())
        self.assertIs(query("nodes=&types=&shards=").filter(), Filter.of())
        self.assertIs(query("nodes=%201%20,%2002,&shards=%20,").filter(), Filter.of(nodes=[1, 2]))
        self.assertIs(
            query("types=raft,%20HEAT&nodes=1,2&shards=3").filter(), Filter.of(["Raft", "SlotHeat"], [1, 2], [3])
        )

    def test_an_invalid_filter_is_named(self) -> None:
        for text, name in (("types=raft,waal", "types"), ("nodes=1,x", "nodes"), ("shards=4294967296", "shards")):
            self.assert_wrong(text, name)

    def test_a_time_with_ten_digits_is_in_seconds(self) -> None:
        self.assertEqual(query("from=1765000000&to=1765000000001").range_ms(), (1_765_000_000_000, 1_765_000_000_001))
        self.assertEqual(query("from=999999999&to=10000000000").range_ms(), (999_999_999, 10_000_000_000))
        self.assertRaises(InvalidParameter, query("from=1765000001&to=1765000000000").range_ms)
        self.assertRaises(InvalidParameter, query("from=1765000001&to=1765000000").range_ms)

    def test_repeated_lists_are_joined(self) -> None:
        joined = query("nodes=1&nodes=2,3&types=swim&types=raft&shards=&shards=4").filter()
        self.assertIs(joined, Filter.of(["swim", "raft"], [1, 2, 3], [4]))

    def test_the_items_of_a_list_may_have_brackets(self) -> None:
        given = query("types[]=Raft&types%5B%5D=Wal&nodes[0]=1&nodes[1]=2&nodes=3&shards[12]=4&limit[]=1")
        self.assertEqual(given.filter(), Filter.of(["Raft", "Wal"], [1, 2, 3], [4]))
        self.assertEqual(given.unknown_names, ["limit[]"])

    def test_a_range_may_have_the_names_of_the_websocket(self) -> None:
        self.assertEqual(query("from_ms=1&to_ms=2").range_ms(), (1, 2))
        self.assertEqual(query("from=3&from_ms=1&to_ms=2&to=4").range_ms(), (3, 4))

    def test_a_name_without_a_value_is_hidden_because_it_may_be_a_token(self) -> None:
        self.assertEqual(query("czNjcjN0=&czNjcg==&pretty=1").unknown_names, ["...", "...", "pretty"])

    def test_the_last_value_is_used_and_unknown_parameters_are_ignored(self) -> None:
        self.assertEqual(read(query("from=1&from=2&position=x&max_kbps=y"), "from"), 2)

    def test_a_parameter_that_is_not_declared_can_not_be_read(self) -> None:
        self.assertRaises(KeyError, lambda: query("at=1")[AT])

    @given(st.binary(max_size=40))
    def test_any_value_is_accepted_or_refused(self, value: bytes) -> None:
        for name in DECLARED:
            try:
                read(Query({name.encode(): [value]}, list(DECLARED.values())), name)
            except InvalidParameter as why:
                self.assertTrue(str(why).startswith(f"{name}: "))
