"""Tests of ``/api/availability`` with an archive, in simulated time."""

import csv
import io
from typing import Any

from tests.support.events.decoded import window_event
from tests.support.folds.windows import mark
from tests.support.web.archive_case import DAY_MS, ArchiveCase
from tests.support.web.served_log import serve_log

PATH = "/api/availability"
PARTS = ("with_writes_ms", "no_writes_ms", "at_risk_ms", "not_known_ms")


class AvailabilityTests(ArchiveCase):
    def total(self) -> dict[str, Any]:
        total = self.served.json(PATH)["total"]
        self.assertEqual(sum(total[each] for each in PARTS), total["to_ms"] - total["from_ms"])
        return total

    def take_writes(self, seconds: int) -> None:
        self.cluster.connect(3)
        for node in (1, 2, 3):
            replica = window_event("Lsm.WritePressureUpdate", node, owner=0, node=node)
            self.cluster.happen([replica], mark(node, events=1))
        self.cluster.happen([window_event("Raft.LeaderElected", 1, shard=0, term=1, node=1)])
        self.pass_time(seconds)

    def restart_a_day_later(self) -> None:
        self.successResultOf(self.archive.stopService())
        self.start(DAY_MS)

    def test_time_without_a_known_shard_is_not_known(self) -> None:
        self.assertEqual((self.total()["not_known_ms"], self.total()["share"]), (30 * DAY_MS, None))

    def test_the_record_outlives_the_history_and_the_daemon_and_the_stop_is_not_known(self) -> None:
        self.outage_in_a_long_incident()
        before = self.total()
        self.assertGreater(before["with_writes_ms"], 300_000)
        self.assertApproximates(before["no_writes_ms"] + before["at_risk_ms"], 20_000, 8_000)
        self.restart_a_day_later()
        after = self.total()
        self.assertEqual([after[each] for each in PARTS], [before[each] for each in PARTS])

    def test_time_without_windows_is_not_known(self) -> None:
        self.take_writes(20)
        before_ms = self.total()["with_writes_ms"]
        self.skip_time(DAY_MS)
        self.assertApproximates(self.total()["with_writes_ms"], before_ms + 61_000, 2_000)

    def test_of_an_archive_without_a_record_only_the_outages_are_known(self) -> None:
        impact = self.served.json(self.outage_in_a_long_incident())["incident"]["impact"]
        self.successResultOf(self.archive.stopService())
        (self.path / "availability.json.gz").unlink()
        self.start(DAY_MS)
        self.take_writes(20)
        total = self.total()
        self.assertEqual((total["no_writes_ms"], total["share"]), (impact["no_writes_ms"], 1))
        self.assertGreater(total["no_writes_ms"], 0)
        self.assertLess(total["with_writes_ms"], 25_000)

    def test_a_damaged_record_is_reported_and_replaced(self) -> None:
        self.successResultOf(self.archive.stopService())
        (self.path / "availability.json.gz").write_bytes(b"x")
        self.start(DAY_MS)
        self.assertIn("availability.json.gz is damaged", self.archive.disk.last_error)
        self.restart_a_day_later()
        self.assertEqual(self.archive.disk.error_count, 0)

    def test_without_an_archive_it_covers_the_history(self) -> None:
        self.take_writes(130)
        total = serve_log(self.cluster.log, self.cluster.folds).json(PATH)["total"]
        self.assertEqual((total["from_ms"], total["not_known_ms"]), (self.cluster.log.oldest_start_ms, 0))

    def test_csv_has_a_line_for_each_day(self) -> None:
        self.take_writes(20)
        rows = list(csv.DictReader(io.StringIO(self.served.get(f"{PATH}?format=csv").body.decode())))
        self.assertEqual((len(rows), rows[1]["not_known_s"], rows[1]["share"]), (31, "86400.000", ""))
        self.assertEqual(float(rows[-1]["with_writes_s"]), self.total()["with_writes_ms"] / 1_000)

    def test_a_range_is_cut_to_400_days_and_to_the_past(self) -> None:
        self.assertEqual(len(self.served.json(f"{PATH}?from=0&to={2**64 - 1}")["days"]), 401)
        self.assertEqual(self.served.json(f"{PATH}?from={2**64 - 1}")["days"], [])

    def test_a_zone_has_its_calendar_days_and_an_unknown_one_those_of_midnight(self) -> None:
        midnight_ms = 1_761_343_200_000  # 25 October 2025 in Berlin, the last whole day of summer time.
        path = f"{PATH}?from={midnight_ms}&midnight={midnight_ms}"
        for zone, used, hours in (("Europe/Berlin", "Europe/Berlin", 25), ("Europe", None, 24), ("../x", None, 24)):
            answer = self.served.json(f"{path}&zone={zone}")
            lengths = [(day["to_ms"] - day["from_ms"]) / 3_600_000 for day in answer["days"][:3]]
            self.assertEqual((answer.get("zone"), lengths), (used, [24, hours, 24]))

    def test_the_whole_last_month_is_kept(self) -> None:
        self.take_writes(20)
        path = f"{PATH}?from=0&to={self.cluster.now_ms}"
        self.pass_time(20)
        before = self.served.json(path)["total"]
        self.skip_time(62 * DAY_MS)
        self.assertEqual(self.served.json(path)["total"], before)
        self.skip_time(2 * DAY_MS)
        self.assertEqual(self.served.json(path)["total"]["judged_ms"], 0)

    def test_wrong_parameters_are_refused(self) -> None:
        for query in ("format=xml", "midnight=-1", "from=2&to=1"):
            self.assertEqual(self.served.get(f"{PATH}?{query}").status, 400, query)
