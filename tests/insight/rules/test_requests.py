"""Tests of ``vizd.insight.rules.requests``."""

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import RuleTests


class RequestsFailingTests(RuleTests):
    rule = "requests-failing"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1)

    def report(self, times: int, interval_s: int = 1, **counts: int) -> None:
        counts = {"succeeded": 0, "not_leader": 0, "failed": 0, "interval_ms": interval_s * 1_000} | counts
        for _ in range(times):
            self.happen([window_event("Requests", node=1, **counts)], after_ms=950)
            for _ in range(interval_s - 1):
                self.happen([], after_ms=950)

    def test_it_opens_for_a_node_that_reports_slowly(self) -> None:
        self.report(3, interval_s=5, failed=500)
        self.assertEqual(self.one().detail, "Requests fail on node-1: all of them.")

    def test_one_failed_request_opens_none(self) -> None:
        self.report(1, interval_s=10, failed=1)
        self.assertNothing()

    def test_redirected_requests_count_as_answered(self) -> None:
        self.report(10, not_leader=1_000, failed=2)
        self.assertNothing()
        self.report(7, not_leader=50, failed=50)
        self.assertEqual(self.one().detail, "Requests fail on node-1: at least 50 % of them.")
