"""Tests of ``vizd.diagnosis.findings.rules.requests``."""

from tests.support.events.decoded import window_event
from tests.support.folds.folded_cluster import RuleTests
from tests.support.watch.requests import requests_event
from vizd.diagnosis.findings.rules.requests import WritesFailing


class RequestsFailingTests(RuleTests):
    """A node that answers a tenth of its requests with an error, for five seconds."""

    rule = "requests-failing"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1)

    def report(self, times: int, interval_s: int = 1, **counts: int) -> None:
        """Let node 1 report these counts of requests several times, once in ``interval_s``."""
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

    def test_many_reads_do_not_hide_failing_writes(self) -> None:
        for _ in range(7):
            self.happen([requests_event(1, writes_succeeded=5, writes_failed=5, reads_succeeded=190)], after_ms=950)
        self.assertEqual(self.one().detail, "Requests fail on node-1: at least 50 % of the writes.")


class WritesFailingTests(RuleTests):
    """A node on which a tenth of the writes fail for ten seconds. It leads shard 0."""

    rule = "writes-failing"

    def setUp(self) -> None:
        super().setUp()
        self.connect(1, 2)
        self.happen([window_event("Raft.LeaderElected", shard=0, term=1, node=1)])

    def report(self, seconds: int, served_by_other: int | None = 0, **counts: int) -> None:
        """Let node 1 report these counts of requests in each second.

        :param served_by_other: the successful writes of node 2; ``None``: it reports no requests.
        """
        for _ in range(seconds):
            events = [requests_event(1, **counts)]
            if served_by_other is not None:
                events.append(requests_event(2, writes_succeeded=served_by_other))
            self.happen(events, after_ms=950)

    def reason(self) -> str:
        """Return the ``writes_reason`` of shard 0."""
        return self.folded.cluster.statuses.shards[0].writes_reason

    def test_errors_outrank_the_leader_after_5_s_and_are_critical_after_10_s(self) -> None:
        self.report(8, writes_succeeded=5, writes_failed=5)
        self.assertEqual((self.reason(), self.folded.cluster.statuses.shards_at_risk), ("failing", {0}))
        self.assertNothing()
        self.report(4, writes_succeeded=5, writes_failed=5)
        self.assertEqual(self.one().detail, "Writes fail on node-1: at least 50 % of them end with an error.")
        self.report(6, writes_succeeded=10)
        self.assertClosed()
        self.assertEqual(self.reason(), "majority")

    def test_the_failures_of_an_election_are_nothing_even_if_single_ones_follow(self) -> None:
        self.report(3, writes_failed=1_000)
        self.report(30, writes_succeeded=1_000, writes_failed=1)
        self.assertNothing()

    def test_failing_reads_and_a_few_failing_writes_leave_the_shard_as_it_is(self) -> None:
        self.report(30, writes_succeeded=95, writes_failed=5, reads_failed=100)
        self.assertEqual(self.reason(), "majority")

    def test_a_client_that_is_redirected_is_no_failure(self) -> None:
        self.report(30, served_by_other=100, writes_not_leader=100)
        self.assertNothing()

    def test_a_node_without_reports_may_serve_the_redirected_writes(self) -> None:
        self.report(30, served_by_other=None, writes_not_leader=100)
        self.assertNothing()

    def test_not_leader_is_a_failure_if_no_other_node_has_writes(self) -> None:
        self.report(20, writes_not_leader=100)
        self.assertIn('all of them are answered with "not leader"', self.one().detail)

    def test_the_first_request_to_each_shard_is_no_failure(self) -> None:
        for shard in range(1, 15):
            self.report(2, writes_not_leader=1, writes_succeeded=1)
            self.happen([window_event("Raft.LeaderElected", shard=shard, term=1, node=1)])
        self.assertNothing()

    def test_clients_that_give_up_or_write_elsewhere_do_not_end_it_and_one_success_does(self) -> None:
        self.report(15, writes_failed=5)
        self.report(200)
        self.report(200, served_by_other=5)
        self.assertTrue(self.one().open)
        self.report(1, writes_succeeded=1)
        self.report(5)
        self.assertClosed()

    def test_writes_without_an_outcome_are_nothing_while_any_write_succeeds(self) -> None:
        self.report(30, writes_succeeded=5, writes_unanswered=5)
        self.report(30, served_by_other=1, writes_unanswered=5)
        for _ in range(5):
            self.report(1, writes_succeeded=1)
            self.report(14, writes_unanswered=1)
            self.assertEqual(self.reason(), "majority")
        self.assertNothing()

    def test_writes_without_an_outcome_are_nothing_between_rare_successes_or_far_apart(self) -> None:
        for unanswered in (0, 1, 1, 1):
            self.report(1, writes_succeeded=1)
            self.report(40, writes_unanswered=unanswered)
        for _ in range(8):
            self.report(40)
            self.report(1, writes_unanswered=1)
        self.assertNothing()

    def test_repeated_writes_do_not_prolong_an_outage(self) -> None:
        self.report(15, writes_unanswered=5)
        self.assertEqual(
            self.one().detail,
            "Writes have no outcome on node-1: either they hang, or clients send only invalid or repeated writes.",
        )
        self.report(20, writes_succeeded=5, writes_unanswered=5)
        self.assertClosed()

    def test_unanswered_writes_have_not_failed_whatever_their_stored_wording(self) -> None:
        self.assertFalse(WritesFailing.shows_failed_writes({"lack": "get no answer", "check": "the disks"}))
        self.assertTrue(WritesFailing.shows_failed_writes({"percent": "all", "outcome": "fail", "check": "the disks"}))

    def test_errors_count_over_minutes_if_writes_are_few(self) -> None:
        for outcome in ("writes_failed", "writes_succeeded") * 3:
            self.report(1, **{outcome: 1})
            self.report(64)
        self.assertTrue(self.one().open)
        self.report(25, writes_succeeded=1)
        self.assertClosed()

    def test_clients_that_still_try_make_ended_fsyncs_a_risk(self) -> None:
        for _ in range(15):
            self.happen([window_event("Wal.Fsync", owner=0, node=1)] * 30, after_ms=950)
        self.report(12)
        self.assertEqual((self.reason(), self.folded.cluster.statuses.shards_at_risk), ("quiet", set()))
        self.report(12, writes_unanswered=3)
        self.assertEqual((self.reason(), self.one().severity), ("failing", "critical"))
