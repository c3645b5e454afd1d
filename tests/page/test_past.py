"""The page while it shows the state at an earlier time."""

import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

from selenium.webdriver import ActionChains
from selenium.webdriver.common.keys import Keys

from tests.support.events.decoded import WindowEvent, window_event
from tests.support.page.case import PageTestCase, alive, elected
from tests.support.page.chromium import Page
from tests.support.page.recorded_log import write_log
from tests.support.processes.daemon import Daemon, hear

STEP_MS = 1_000
"""The step of an arrow key."""


class PastTests(PageTestCase):
    """Node 1 has led shard 1 for some seconds before the daemon started. Now, node 2 leads it."""

    def start_daemon(self, *options: str) -> Daemon:
        directory = Path(self.mktemp()).absolute()
        now_ms = time.time_ns() // 1_000_000
        self.first_ms = now_ms - 6 * STEP_MS
        write_log(directory, self.first_ms, now_ms - STEP_MS, self.events_at)
        return super().start_daemon("--data-dir", str(directory), *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        if at_ms == self.first_ms:
            yield window_event("Swim.Alive", 1, None, at_ms, node=1)
            yield window_event("Raft.LeaderElected", 1, None, at_ms, shard=1, node=1, term=1)

    def setUp(self) -> None:
        super().setUp()
        self.nodes = [self.connect(number, f"node-{number}") for number in (1, 2)]
        self.tell(self.nodes[0], alive(1))
        self.tell(self.nodes[1], alive(2), elected(1, 2, term=2))

    def wait_for_stored_summary(self) -> None:
        """Wait until the past has the current state. The daemon stores about one summary a second, and sends these."""
        changed_ms = self.daemon.get("/api/incidents")[1]["summary"]["at_ms"]
        with self.daemon.watch("?json=true&state=false&incidents=true") as stream:

            def is_stored() -> bool:
                message = hear(stream)
                return message["type"] == "summary" and message["at_ms"] >= changed_ms

            self.daemon.wait_until(is_stored)

    def open_live(self) -> Page:
        page = self.open()
        page.wait_for("node 2 leads", lambda: page.leads("2", shard=1))
        return page

    def go_back(self, page: Page) -> None:
        """Press arrow keys until the page shows a time at which node 1 led."""
        page.press(" ")
        page.wait_for("it is held", lambda: page.mode == "past")
        wanted_ms = self.first_ms + 3 * STEP_MS
        page.press(Keys.ARROW_LEFT * round((self.instant_ms(page) - wanted_ms) / STEP_MS))
        page.wait_for("node 1 leads", lambda: page.leads("1", shard=1))

    def instant_ms(self, page: Page) -> int:
        """Return the time that the page shows."""
        shown = datetime.fromisoformat(page.run("return document.querySelector('[data-part=live] time').dateTime"))
        return round(shown.timestamp() * 1000)

    def query(self, page: Page) -> dict[str, Any]:
        return parse_qs(urlsplit(page.driver.current_url).query)

    def test_arrow_keys_show_an_earlier_state_and_escape_the_current_one(self) -> None:
        page = self.open_live()
        self.go_back(page)
        self.assertEqual(page.mode, "past")
        page.press(Keys.ESCAPE)
        page.wait_for("it is live, and node 2 leads", lambda: page.mode == "live" and page.leads("2", shard=1))

    def test_dragging_the_time_line_shows_the_past_and_escape_the_current_state(self) -> None:
        page = self.open_live()
        line = page.shown("#timeline-plot")
        hold = ActionChains(page.driver).move_to_element_with_offset(line, 300, 0).click_and_hold()
        # To the left end, because on a slow machine the stored time fills most of the line.
        hold.move_by_offset(-290 - int(line.size["width"]) // 2, 0).release().perform()
        page.wait_for("it is in the past", lambda: page.mode == "past")
        page.wait_for("the time line shows its start", lambda: "Nothing is stored before" in page.part("timeline"))
        page.press(Keys.ESCAPE)
        page.wait_for("it is live", lambda: page.mode == "live")

    def test_on_a_phone_the_note_about_the_start_of_the_log_is_above_the_axis(self) -> None:
        self.forgiven = "status of 410"
        page = self.open(f"/?at={self.first_ms - 60_000}", width=360, height=640)
        page.shown("#timeline-note")
        self.assertLessEqual(page.box("#timeline-note")["bottom"], page.box("#timeline-axis")["top"])

    def test_without_shards_the_bars_of_the_leaders_are_empty(self) -> None:
        self.forgiven = "status of 410"
        page = self.open(f"/?at={self.first_ms - 60_000}&view=table")
        page.wait_for("a node leads none", lambda: page.text(".bars .count") == "0")
        self.assertEqual(page.box(".bars i")["width"], 0)

    def test_space_pauses_the_page_and_escape_shows_what_has_happened_since(self) -> None:
        self.wait_for_stored_summary()
        page = self.open_live()
        page.press(" ")
        page.wait_for("it is held", lambda: page.mode == "past")
        instant_ms = self.instant_ms(page)
        # The page estimates the daemon's clock, and can be ahead by half the time of a ping.
        page.wait_for("that time has passed", lambda: time.time() * 1_000 > instant_ms)
        self.tell(self.nodes[0], elected(1, 1, term=3))
        self.wait_for_stored_summary()
        self.assertTrue(page.leads("2", shard=1))
        self.assertEqual(self.instant_ms(page), instant_ms)
        page.press(Keys.ESCAPE)
        page.wait_for("it is live, and node 1 leads again", lambda: page.mode == "live" and page.leads("1", shard=1))

    def test_a_link_shows_the_same_time_and_window(self) -> None:
        page = self.open_live()
        page.press("]")
        self.go_back(page)
        # The last key press may not have been processed yet.
        page.wait_for("the address names it", lambda: self.query(page).get("at") == [str(self.instant_ms(page))])
        link = page.driver.current_url
        instant_ms = int(parse_qs(urlsplit(link).query)["at"][0])
        page.visit("about:blank")
        page.visit(link)
        page.wait_for("the same moment is shown", lambda: page.mode == "past" and page.leads("1", shard=1))
        self.assertEqual((self.instant_ms(page), page.driver.current_url), (instant_ms, link))
        self.assertRegex(page.text("[aria-label^='Window'] [aria-pressed=true]"), "15 min$")

    def test_escape_resumes_the_stream_of_a_page_that_was_opened_at_an_earlier_time(self) -> None:
        page = self.open(f"/?at={self.first_ms + STEP_MS}")
        self.daemon.wait_for_stats(lambda stats: [client["paused"] for client in stats["clients"]] == [True])
        page.press(Keys.ESCAPE)
        self.daemon.wait_for_stats(lambda stats: [client["paused"] for client in stats["clients"]] == [False])

    def test_bracket_keys_change_the_window(self) -> None:
        page = self.open_live()
        for key, minutes in (
            ("]", "15"),
            ("]", "60"),
            ("]", "60"),
            ("[", "15"),
            ("[", None),
            ("[", "1"),
            ("[", "20s"),
            ("[", "20s"),
        ):
            page.press(key)
            page.wait_for(
                f"the window is {minutes}", lambda is_=minutes: self.query(page).get("window", [None]) == [is_]
            )


class StoppedDaemonTests(PageTestCase):
    """The daemon has run for 10 s, was stopped for 40 s, and has run again."""

    def start_daemon(self, *options: str) -> Daemon:
        directory = Path(self.mktemp()).absolute()
        now_ms = time.time_ns() // 1_000_000
        self.first_ms = now_ms - 60_000
        stopped_ms = range(self.first_ms + 10_000, self.first_ms + 50_000)
        write_log(directory, self.first_ms, now_ms - STEP_MS, self.events_at, gap_ms=stopped_ms)
        return super().start_daemon("--data-dir", str(directory), *options)

    def events_at(self, at_ms: int) -> Iterator[WindowEvent]:
        yield window_event("Swim.Alive", 1, None, at_ms, node=1)

    def test_a_time_at_which_it_was_stopped_says_nothing_about_the_nodes(self) -> None:
        page = self.open(f"/?at={self.first_ms + 30_000}")
        page.wait_for("it names the stop", lambda: "Nothing is stored from" in page.shown("#headline-text").text)
        self.assertEqual(page.driver.title, "No data - NoriKV")
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?at={self.first_ms + 5_000}")
        page.wait_for("it has a summary", lambda: " up" in page.shown("#headline-text").text)
