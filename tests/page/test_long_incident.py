"""The page for an incident that is longer than the log: its dates, and the way to its page of the archive."""

import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive
from tests.support.page.chromium import Page
from tests.support.page.late_answers import deliver_answers, reload_and_hold_answers
from tests.support.page.recorded_log import HOUR_MS, SECOND_MS, write_log
from tests.support.page.times import clock, date_and_time, middle
from tests.support.processes.daemon import Daemon

_HEADING = ".part:has(.steps) > .heading"
_FITS = """
const heading = document.querySelector(arguments[0]);
const outer = heading.getBoundingClientRect();
const isInside = box => box.left >= outer.left && box.right <= outer.right && box.bottom <= outer.bottom;
const isWhole = each => each.scrollWidth <= each.clientWidth && isInside(each.getBoundingClientRect());
return outer.right <= innerWidth && [...heading.children].every(isWhole);
"""


class LongIncidentCase(PageTestCase):
    """Node 3 died ``dead_hours`` ago, and is still dead. The log has deleted that time.

    :cvar recent_s: the written log also has so many seconds before now. With enough of them, the death is deleted
        before the daemon starts. Without them, the daemon first saves it in the archive, but the test waits longer.
    """

    forgiven = STOPPED_SERVER
    dead_hours = 2
    recent_s = 150

    def start_daemon(self, *options: str) -> Daemon:
        self.log_directory = Path(self.mktemp()).absolute()
        now_ms = time.time_ns() // 1_000_000
        self.first_ms = now_ms - self.dead_hours * HOUR_MS
        gap_ms = range(self.first_ms + 20 * SECOND_MS, now_ms - self.recent_s * SECOND_MS)
        self.written_until_ms = now_ms - SECOND_MS
        write_log(self.log_directory, self.first_ms, self.written_until_ms, self.events_at, gap_ms)
        return self.start_with_log(*options)

    def start_with_log(self, *options: str) -> Daemon:
        return super().start_daemon("--data-dir", str(self.log_directory), *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        if at_ms == self.first_ms:
            for node in (1, 2, 3):
                yield window_event("Swim.Alive", 1, None, at_ms, node=node)
                yield window_event("Wal.Fsync", node, 0, at_ms, node=node, ms=2)
        if at_ms == self.first_ms + 5 * SECOND_MS:
            yield window_event("Swim.Confirm", 1, None, at_ms, node=3)
        yield window_event("Wal.Fsync", 1, 0, at_ms, node=1, ms=2)

    def setUp(self) -> None:
        super().setUp()
        self.first_node = self.connect()
        self.tell(self.first_node, alive(1))
        self.tell(self.connect(2, "node-2"), alive(2))
        self.daemon.wait_for_stats(lambda stats: stats["oldest_event_ms"] > self.first_ms + HOUR_MS)
        self.incident_id = self.incident()["id"]

    def incident(self) -> dict[str, Any]:
        [incident] = self.daemon.get("/api/incidents")[1]["incidents"]
        return incident

    def revive_node(self) -> None:
        self.tell(self.connect(3, "node-3"), alive(3))
        self.tell(self.first_node, alive(3))
        self.daemon.wait_until(lambda: all(step["over"] for step in self.incident()["steps"]))

    def archived_parts(self) -> list[str]:
        parts = self.daemon.get(f"/api/incidents/{self.incident_id}")[1]["parts"]
        return [part["part"] for part in parts]

    def click_incident(self, page: Page) -> None:
        """Click on the incident in the list of all incidents."""
        page.wait_for("the start of the log is known", lambda: page.text("#live-word") == "Live" and page.has_data)
        page.press("i")
        page.shown("[data-part=incidents] .incident[data-incident]").click()

    def wait_for_archive(self, page: Page) -> None:
        page.wait_for("the archive's page", lambda: "from the archive" in page.text("#archive-note"))
        page.wait_for("its file is shown", lambda: page.find(".step") and "File of" in page.part("live"))
        self.assertNotIn("Nothing is stored", page.part("headline"))

    def assert_stays_on_live_page(self, page: Page) -> None:
        page.run("performance.clearResourceTimings()")
        # A page that leaves does so long before it has polled twice.
        page.fast_forward("it has polled twice", lambda: page.count_requests("api/coverage") >= 2)
        self.assertEqual(page.run("return location.pathname"), "/")
        self.assertIn("Node 3 came back", page.part("story"))


class EndedIncidentTests(LongIncidentCase):
    def start_daemon(self, *options: str) -> Daemon:
        return super().start_daemon("--incident-end-s", "1")

    def setUp(self) -> None:
        super().setUp()
        self.revive_node()
        self.daemon.wait_until(lambda: not self.incident()["open"] and "end" in self.archived_parts())

    def test_a_click_opens_the_archive_and_back_returns_to_the_view_before_it(self) -> None:
        page = self.open("/?window=15")
        self.click_incident(page)
        self.wait_for_archive(page)
        self.assertRegex(page.text(f"{_HEADING} .note"), r"^[\d:]{8} to [\d:]{8} UTC$", "it is shorter than a day")
        page.driver.back()
        page.wait_for("the list is shown", lambda: page.mode == "live" and page.find("[data-part=incidents] .incident"))
        self.assertEqual(page.run("return location.search"), "?window=15&incidents=true")

    def test_back_from_the_archive_does_not_follow_its_link_again(self) -> None:
        # The open list keeps this link on the live page. Once it is closed, the URL is one that leads to the archive.
        page = self.open(f"/?incident={self.incident_id}&incidents=true")
        page.wait_for("the start of the log is known", lambda: page.text("#live-word") == "Live" and page.has_data)
        page.shown("[data-part=incidents] .incident[data-incident]")
        page.press("i")
        page.shown("#blocks button").click()
        self.wait_for_archive(page)
        page.driver.back()
        self.assert_stays_on_live_page(page)

    def test_its_link_opens_the_archive_if_the_incidents_arrive_before_the_start_of_the_log(self) -> None:
        port = self.port_without_websockets()
        page = self.open("/health", port=port)
        page.run("history.replaceState(null, '', arguments[0])", f"/?incident={self.incident_id}")
        reload_and_hold_answers(page, f":{port}/api/stats")
        page.wait_for("the incidents have arrived", lambda: page.find(".step"))
        deliver_answers(page)
        self.wait_for_archive(page)

    def test_the_link_of_a_step_that_the_log_has_stays_on_the_live_page(self) -> None:
        at_ms = self.incident()["steps"][-1]["at_ms"]
        self.assert_stays_on_live_page(self.open(f"/?at={at_ms}&incident={self.incident_id}"))

    def test_its_page_of_the_archive_shows_the_time_of_a_link_without_websockets(self) -> None:
        # The end of the file must be in another second, because the headline would name that time too.
        # Nothing is stored of the time in which the daemon starts, and that can be long.
        at_ms = self.written_until_ms - 5 * SECOND_MS
        page = self.open(f"/archive/{self.incident_id}/?at={at_ms}", port=self.port_without_websockets())
        page.wait_for("that time is shown", lambda: page.part("headline").startswith(f"At {clock(at_ms)}: "))
        self.assertEqual(page.run("return location.search"), f"?at={at_ms}")

    def test_a_click_shows_its_stored_time_if_the_page_of_the_archive_can_not_be_loaded(self) -> None:
        page = self.open()
        page.command("Network.enable")
        page.command("Network.setBlockedURLs", urls=["*/archive/*"])
        self.click_incident(page)
        page.wait_for("the steps are shown", lambda: page.mode == "past" and page.find(".step"))
        oldest_ms = self.daemon.get("/api/stats")[1]["oldest_event_ms"]
        headline = f"At {clock(middle(oldest_ms, self.incident()['to_ms']))}: Node 3 does not answer"
        page.wait_for("the middle is shown", lambda: page.part("headline").startswith(headline))
        self.assertEqual(page.text("#archive-note"), "")


class OpenIncidentTests(LongIncidentCase):
    """The incident stays open after the return of the node, and the archive has only its begin."""

    recent_s = 0

    def start_daemon(self, *options: str) -> Daemon:
        return super().start_daemon("--incident-end-s", "3600")

    def test_after_the_return_only_a_click_or_a_link_with_a_deleted_time_opens_the_archive(self) -> None:
        self.daemon.wait_until(lambda: "begin" in self.archived_parts())
        link = f"/?incident={self.incident_id}"
        page = self.open(link)
        self.click_incident(page)
        page.shown(".step")
        self.assertEqual((page.mode, page.run("return location.pathname")), ("live", "/"))

        self.revive_node()
        page.wait_for("the return is shown", lambda: "Node 3 came back" in page.part("story"))
        page.shown("#blocks button").click()
        self.wait_for_archive(page)
        self.assertIn("Its problems are over, but its end is not saved yet.", page.text("#archive-note"))
        # An address without the part would lead to another file as soon as the end is saved.
        self.assertRegex(page.run("return location.pathname"), r"^/archive/[^/]+/begin/$")
        page.driver.back()
        self.assert_stays_on_live_page(page)

        page.visit(f"http://127.0.0.1:{self.daemon.http_port}{link}&zone=utc")
        self.assert_stays_on_live_page(page)
        self.assertRegex(page.part("headline"), "^All 3 nodes are up")

        page.visit(f"http://127.0.0.1:{self.daemon.http_port}{link}&at={self.incident()['from_ms']}")
        self.wait_for_archive(page)


class UnsavedEndTests(LongIncidentCase):
    """The incident closes after the return of the node, but the archive has only a part from before that."""

    def start_daemon(self, *options: str) -> Daemon:
        self.archive = Path(self.mktemp()).absolute()
        options = ("--incident-end-s", "1", "--incident-dir", str(self.archive))
        # A daemon that stops saves the last minutes of an open incident.
        super().start_daemon(*options).end()
        return self.start_with_log(*options)

    def block_saving(self) -> bool:
        """Put a directory in place of the archive's temporary file. Return false if that file is being written."""
        try:
            (self.archive / ".saving").mkdir()
        except FileExistsError:
            return False
        return True

    def has_saved_end(self) -> bool:
        answer = self.daemon.get(f"/api/incidents/{self.incident_id}")[1]
        return answer["parts"][-1]["to_ms"] >= answer["incident"]["to_ms"]

    def test_its_link_stays_on_the_live_page_until_it_is_loaded_after_the_save(self) -> None:
        self.daemon.wait_until(self.block_saving)
        self.revive_node()
        self.daemon.wait_until(lambda: not self.incident()["open"])
        self.assertFalse(self.has_saved_end())
        # Without WebSockets, the page keeps polling often although the cluster is healthy.
        page = self.open(f"/?incident={self.incident_id}", port=self.port_without_websockets())
        self.assert_stays_on_live_page(page)

        (self.archive / ".saving").rmdir()
        self.daemon.wait_until(self.has_saved_end)
        self.assert_stays_on_live_page(page)
        page.driver.refresh()
        self.wait_for_archive(page)


class DateTests(LongIncidentCase):
    dead_hours = 74

    def test_the_heading_of_its_steps_has_the_dates_and_fits_on_a_phone(self) -> None:
        start = date_and_time(self.incident()["from_ms"])
        page = self.open(f"/?incident={self.incident_id}")
        page.shown(".step")
        self.assertEqual(page.text(f"{_HEADING} .note"), f"since {start} UTC")

        self.revive_node()
        end = date_and_time(self.incident()["steps"][-1]["at_ms"])
        page.wait_for("it has both dates", lambda: page.text(f"{_HEADING} .note") == f"{start} to {end} UTC")
        self.assertTrue(page.run(_FITS, _HEADING))
        page.resize(320, 640)
        page.wait_for("it has no zone", lambda: page.text(f"{_HEADING} .note") == f"{start} to {end}")
        self.assertTrue(page.run(_FITS, _HEADING))

    def test_the_first_step_of_a_later_day_follows_its_date_unless_the_story_is_narrow(self) -> None:
        self.revive_node()
        last_step = self.incident()["steps"][-1]
        date, _ = date_and_time(last_step["at_ms"]).split()
        first_of_day = next(step for step in self.incident()["steps"] if date in date_and_time(step["at_ms"]))
        page = self.open(f"/?incident={self.incident_id}")
        page.wait_for("the last step is shown", lambda: last_step["text"] in page.text(".steps"))
        copied = page.shown(".steps").text
        self.assertEqual(re.findall(r"\d{4}-\d\d-\d\d", copied), [date])
        self.assertRegex(copied, rf"{date}\s+\d\s+{clock(first_of_day['at_ms'])}")
        page.resize(390, 844)
        page.wait_for("no step has a date", lambda: date not in page.text(".steps"))
