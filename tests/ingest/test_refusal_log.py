"""Tests of ``vizd.ingest.refusal_log``."""

from collections import Counter

from twisted.internet.task import Clock
from twisted.logger import globalLogPublisher
from twisted.trial.unittest import TestCase

from vizd.ingest.refusal_log import LOG_INTERVAL_S, REPORT_INTERVAL_S, RefusalCounter, RefusalLog


class RefusalCounterTests(TestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.taken: list[tuple[dict[str, int], str]] = []
        self.hand_over = RefusalCounter(
            self.clock.callLater, lambda counts, last: self.taken.append((dict(counts), last))
        )

    def test_many_refusals_are_passed_on_once_with_the_last_address(self) -> None:
        for number in range(5_000):
            self.hand_over.count_refusal("one" if number % 2 else "two", f"address {number}")
        self.assertEqual(self.taken, [])
        self.clock.advance(REPORT_INTERVAL_S)
        self.assertEqual(self.taken, [({"one": 2_500, "two": 2_500}, "address 4999")])

    def test_later_refusals_are_passed_on_later(self) -> None:
        for address in ("a", "b"):
            self.hand_over.count_refusal("one", address)
            self.clock.advance(REPORT_INTERVAL_S)
        self.clock.advance(10 * REPORT_INTERVAL_S)
        self.assertEqual(self.taken, [({"one": 1}, "a"), ({"one": 1}, "b")])

    def test_hand_over_passes_on_the_rest_once(self) -> None:
        self.hand_over.count_refusal("one", "a")
        self.hand_over.report_counts()
        self.clock.advance(REPORT_INTERVAL_S)
        self.assertEqual(self.taken, [({"one": 1}, "a")])


class RefusalLogTests(TestCase):
    def setUp(self) -> None:
        self.refusals: Counter[str] = Counter(host=1)
        self.now_s = 0.0
        self.turned_away = RefusalLog(self.refusals, lambda: self.now_s)
        self.lines: list[str] = []
        globalLogPublisher.addObserver(self.observe)
        self.addCleanup(globalLogPublisher.removeObserver, self.observe)

    def observe(self, event: dict[str, object]) -> None:
        if event.get("log_namespace") == "vizd.turned_away":
            self.lines.append(str(event["log_format"]).format(**event))

    def test_they_are_added_to_the_other_refusals(self) -> None:
        self.turned_away.add_counts(Counter(grpc_token=3), "a")
        self.assertEqual(self.refusals, {"host": 1, "grpc_token": 3})

    def test_the_first_are_logged_at_once_and_the_others_together_after_a_minute(self) -> None:
        for second in range(int(LOG_INTERVAL_S) + 1):
            self.now_s = float(second)
            self.turned_away.add_counts(Counter(grpc_token=10, grpc_rate=1), f"address {second}")
        first, last = self.lines
        self.assertIn("refused gRPC calls since the last report: 11 (", first)
        self.assertIn("refused gRPC calls since the last report: 660 (grpc_rate 60, grpc_token 600)", last)
        self.assertIn("address 60", last)
