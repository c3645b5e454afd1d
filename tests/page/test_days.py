"""The page of a healthy cluster: what it stores, its last 30 days, and their incidents."""

import time
from pathlib import Path

from tests.support.events.decoded import event_json
from tests.support.page.axe import violations
from tests.support.page.case import PageTestCase, alive, elected
from tests.support.processes.daemon import Daemon
from vizd.diagnosis.archive.catalog import new_entry
from vizd.diagnosis.archive.directory import Directory
from vizd.diagnosis.availability.record import Period
from vizd.diagnosis.incidents.incident import Incident

DAY_MS = 86_400_000
_MARKS = "return [...document.querySelectorAll('.days button')].map(each => each.dataset.day)"


class DayTests(PageTestCase):
    def start_daemon(self, *options: str) -> Daemon:
        midnight_ms = time.time_ns() // 1_000_000 // DAY_MS * DAY_MS
        outage_ms = midnight_ms - 2 * DAY_MS
        directory = Directory(Path(self.mktemp()).absolute())
        directory.write_availability(
            [
                Period(outage_ms - DAY_MS, outage_ms, "yes"),
                Period(outage_ms, outage_ms + 40_000, "no"),
                Period(midnight_ms - 5_000, midnight_ms, "risk"),
            ]
        )
        return super().start_daemon("--incident-dir", str(directory.path))

    def test_each_day_has_a_mark_that_opens_its_incidents(self) -> None:
        node = self.connect()
        self.tell(node, alive(1), elected(0, 1), event_json("Wal.Fsync", 1, 0, node=1, ms=2))
        page = self.open()
        page.wait_for("there are 30 days", lambda: len(page.run(_MARKS)) == 30)
        marks = page.run(_MARKS)
        outage = marks.index("no")
        self.assertEqual(marks[outage - 2 : outage + 2], ["unknown", "yes", "no", "risk"])
        self.assertRegex(
            page.part("calm"), r"writes in 99\.94 % of the 1 d .*No writes40 sProbably no writes5 sNot known2\d d"
        )
        # The second in which the node has connected has no rate. The types are listed after a whole one.
        page.shown(".types [data-type=wal]")
        self.tell(node, event_json("Wal.Fsync", 1, 0, node=1, ms=2))
        page.wait_for("the fsync is counted", lambda: "fsyncs on all nodes" in page.text(".stored"))
        self.assertEqual(violations(page), [])
        page.shown(".days [data-day=no]").click()
        page.wait_for("the day is open", lambda: "No writes 40 s. Not known 23 h 59 min. 0 " in page.part("incidents"))


class LargeArchiveTests(PageTestCase):
    def start_daemon(self, *options: str) -> Daemon:
        directory = Directory(Path(self.mktemp()).absolute())
        first_ms = time.time_ns() // 1_000_000 - DAY_MS
        for number in range(120):
            at_ms = first_ms + number * 60_000
            title = f"db-{number:03} died."
            incident = Incident(f"node-dead.{number}", "warning", title, "", "node-dead", False, at_ms, at_ms + 9_000)
            directory.write_entry(new_entry(incident, bytes(8), at_ms))
        return super().start_daemon("--incident-dir", str(directory.path))

    def test_the_page_fetches_the_incidents_that_it_shows_and_searches_all(self) -> None:
        self.tell(self.connect(), alive(1), elected(0, 1))
        page = self.open()
        page.wait_for("all are counted", lambda: "Show all 120" in page.part("calm"))
        page.wait_for("the days have arrived", lambda: page.run(_MARKS))
        known_days = sum(mark != "unknown" for mark in page.run(_MARKS))
        # There are two only if the test runs at midnight.
        self.assertEqual(page.find(".days")[0].is_displayed(), known_days > 1)
        page.press("i")
        page.wait_for("the first rows", lambda: len(page.find("[data-part=incidents] .incident")) == 100)
        page.shown(".incident-filter input").send_keys("db-003")
        page.wait_for("an old one is found", lambda: "1 of 120 incidents" in page.part("incidents"))
        urls = page.run("return performance.getEntriesByType('resource').map(each => each.name)")
        limits = {url.partition("max_archived=")[2] for url in urls if "incidents?from" in url}
        self.assertEqual(limits, {"5", "100"})
