"""The fields ``unrecorded`` and ``lost``: what an answer says about times and events that the daemon does not know."""

from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import fsyncs
from tests.support.folds.logged_cluster import START_MS, LoggedCluster
from tests.support.folds.windows import mark
from tests.support.web.archive_case import DAY_MS, HOUR_MS, MINUTE_MS, ArchiveCase
from tests.support.web.served_log import serve_file, serve_log
from vizd.diagnosis.archive.catalog import Catalog
from vizd.eventlog.window import WindowDraft

RANGE_PATHS = ("incidents", "cluster", "coverage", "timeline", "storage", "storage/fsyncs", "storage/heat")


def period(from_ms: int, to_ms: int) -> dict[str, int]:
    return {"from_ms": from_ms, "to_ms": to_ms}


class LogCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.cluster = LoggedCluster()
        self.served = serve_log(self.cluster.log, self.cluster.folds)
        self.cluster.connect(1, 2)
        self.work(10)

    def work(self, seconds: int) -> None:
        for _ in range(seconds):
            self.cluster.happen(fsyncs(1), length_ms=1_000)


class UnrecordedTests(LogCase):
    def unrecorded(self, target: str) -> Any:
        return self.served.json(f"/api/{target}").get("unrecorded")

    def stop(self) -> dict[str, int]:
        """Let the daemon be stopped for ten minutes, and return that time."""
        stopped_ms = self.cluster.now_ms
        self.cluster.log.append(WindowDraft(stopped_ms + 10 * MINUTE_MS, 50, [], [], []))
        stop = period(stopped_ms, self.cluster.now_ms)
        self.work(10)
        return stop

    def test_a_range_that_begins_before_the_log_names_its_start(self) -> None:
        for path in RANGE_PATHS:
            self.assertEqual(self.unrecorded(f"{path}?from={START_MS - MINUTE_MS}"), [period(0, START_MS)], path)
            for query in ("", "from=0", f"from={START_MS}"):
                self.assertIsNone(self.unrecorded(f"{path}?{query}"), path)

    def test_the_length_of_a_full_log_is_a_complete_range(self) -> None:
        self.cluster.wait(3_700)
        self.assertIsNone(self.unrecorded(f"incidents?from={self.cluster.now_ms - HOUR_MS - 1_000}"))
        self.assertIsNotNone(self.unrecorded(f"incidents?from={self.cluster.now_ms - 2 * HOUR_MS}"))

    def test_a_stop_is_named_by_each_answer_about_its_time(self) -> None:
        stop = self.stop()
        at_ms = stop["from_ms"] + MINUTE_MS
        instants = [f"{path}?at={at_ms}" for path in ("incidents", "state", "shards", "reachability")]
        for target in (*RANGE_PATHS, "history", "insight", f"cluster?to={at_ms}", *instants):
            target += f"?from={START_MS}" if target == "cluster" else ""
            self.assertEqual(self.unrecorded(target), [stop], target)

    def test_answers_about_other_times_do_not_name_a_stop(self) -> None:
        stop = self.stop()
        ranges = (f"from={stop['to_ms']}", f"to={stop['from_ms']}", f"at={stop['to_ms'] + 1}", "open=true")
        for target in ("state", "shards", "cluster", "history?last=1", *(f"incidents?{each}" for each in ranges)):
            self.assertIsNone(self.unrecorded(target), target)

    def test_a_file_names_the_same_stop(self) -> None:
        stop = self.stop()
        self.served = serve_file(self.served.get("/api/export").body)
        self.assertEqual(self.unrecorded("incidents"), [stop])


class LostTests(LogCase):
    def setUp(self) -> None:
        super().setUp()
        self.second_ms = self.cluster.now_ms // 1_000 * 1_000
        for count in (900, 20):
            self.cluster.happen([], mark(2, lost=count))
            self.work(5)

    def lost(self, query: str) -> Any:
        return self.served.json(f"/api/history?{query}").get("lost")

    def test_the_losses_of_a_node_are_summed_whatever_types_and_shards_are_selected(self) -> None:
        loss = {"node": 2, "events": 920, "from_ms": self.second_ms, "to_ms": self.second_ms + 6_000}
        for query in ("", "nodes=2", "types=raft&shards=9", "last=100"):
            self.assertEqual(self.lost(query), [loss], query)

    def test_other_nodes_and_times_have_no_loss(self) -> None:
        for query in ("nodes=1", "nodes=not:2", f"to={self.second_ms}", f"from={self.second_ms + 6_000}"):
            self.assertIsNone(self.lost(query), query)

    def test_only_the_time_that_a_limit_leaves_counts(self) -> None:
        self.assertIsNone(self.lost("limit=3"))
        self.assertEqual(
            [[loss["events"] for loss in self.lost(each)] for each in ("limit=12", "last=7")], [[900], [20]]
        )


class ArchiveTests(ArchiveCase):
    def unrecorded(self, from_ms: int, query: str = "") -> Any:
        return self.served.json(f"/api/incidents?from={from_ms}{query}")["unrecorded"]

    def restart(self, later_ms: int) -> None:
        self.archive.stopService()
        self.start(later_ms)

    def test_the_archive_knows_the_time_before_the_log(self) -> None:
        self.pass_time(120)
        self.assertEqual(self.unrecorded(START_MS + 5_000, f"&to={START_MS + 9_000}"), [])
        self.assertEqual(self.unrecorded(START_MS - DAY_MS), [period(0, START_MS + 1_000)])

    def test_a_day_without_a_daemon_is_not_known(self) -> None:
        stopped_ms = self.cluster.now_ms
        self.restart(3 * DAY_MS)
        [stop] = self.unrecorded(START_MS + DAY_MS, f"&to={START_MS + 2 * DAY_MS}")
        self.assertEqual(stop, period(stopped_ms, START_MS + 3 * DAY_MS))

    def test_the_time_of_a_deleted_incident_is_not_known_even_after_a_restart(self) -> None:
        self.patch(Catalog, "MAX_ENTRIES", 1)
        deleted = self.served.json(self.outage(5))["incident"]
        self.pass_time(120)
        self.outage(5)
        expected = period(0, deleted["to_ms"] + 1)
        self.assertEqual(self.unrecorded(START_MS + 5_000), [expected])
        self.restart(HOUR_MS)
        self.assertEqual(self.unrecorded(START_MS + 5_000)[0], expected)

    def test_the_record_counts_only_for_as_long_as_incidents_are_kept(self) -> None:
        self.restart(40 * DAY_MS)
        [unknown] = self.unrecorded(START_MS + 5_000, f"&to={START_MS + 9_000}")
        self.assertEqual(unknown["from_ms"], 0)
