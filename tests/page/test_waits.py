"""A request about the past hangs in a proxy, while the daemon is alive. The user can try again or cancel."""

import re
import time

from selenium.webdriver import Keys

from tests.support.page.breaks import (
    HANGS,
    end_break_for_new_requests,
    requested,
    set_break,
    visit_with_break,
)
from tests.support.page.case import DeadNodeCase
from tests.support.page.on_call import is_in_sight

SHOWN_TIME = r"GET /api/incidents\?at="
LANES = r"GET /api/storage\?nodes="
HEAT = r"GET /api/storage/heat"
REPORT = r"GET /api/incidents/.+/report"
FILE = r"GET /api/incidents/.+/file"
PLAYED_MS = 3_000
"""Playback must not reach the present before its first request hangs."""


class WaitTests(DeadNodeCase):
    def setUp(self) -> None:
        super().setUp()
        self.page = self.open("/health")
        self.at_ms = self.daemon.get("/api/stats")[1]["oldest_event_ms"] + 1_000
        self.daemon.wait_until(lambda: time.time() * 1_000 > self.at_ms + PLAYED_MS)

    def visit(self, query: str, *hanging: str) -> None:
        visit_with_break(self.page, f"http://127.0.0.1:{self.daemon.http_port}/?{query}", hanging, HANGS)

    def skip_waiting(self, seconds: int) -> None:
        """Skip a multiple of 5 s. That is how often a request that hangs checks that the daemon is alive."""
        for _ in range(seconds // 5):
            self.page.skip_time(5)
            self.page.wait_for_answers()

    def wait_long(self, pattern: str, buttons: str) -> None:
        """Wait until a request hangs and the page offers its buttons, after 15 s."""
        self.page.wait_for("it is requested", lambda: requested(self.page, pattern))

        def is_offered() -> bool:
            self.skip_waiting(5)
            return any(each.is_displayed() for each in self.page.find(f"{buttons} .repeat"))

        self.page.wait_for("the user can try again", is_offered)

    def test_an_earlier_time_can_be_cancelled_and_tried_again(self) -> None:
        page = self.page
        self.visit(f"at={self.at_ms}", SHOWN_TIME)
        self.wait_long(SHOWN_TIME, "#source-wait")
        self.assertIn("is not loaded", page.part("headline"))
        page.shown("#source-wait .cancel").click()
        page.wait_for("it says so", lambda: "Not loaded (cancelled): shown time" in page.text("#source-notes"))
        self.assertNotRegex(page.run("return document.body.innerText"), "(?i)loading")
        count = len(requested(page, SHOWN_TIME))
        end_break_for_new_requests(page)
        self.skip_waiting(120)
        self.assertEqual(len(requested(page, SHOWN_TIME)), count)
        page.shown("#source-wait .repeat").click()
        page.wait_for("it is shown", lambda: page.part("headline").startswith("At ") and not page.text("#source-notes"))
        self.assertFalse(page.find("#source-wait")[0].is_displayed())

    def test_playback_continues_by_itself_after_ever_rarer_repeats(self) -> None:
        page = self.page
        self.visit(f"at={self.at_ms}")
        page.wait_for(
            "it is shown", lambda: page.part("headline").startswith("At ") and "oad" not in page.part("nodes")
        )
        set_break(page, [SHOWN_TIME], HANGS)
        count = len(requested(page, SHOWN_TIME))
        page.press(" ")
        page.wait_for("it hangs", lambda: len(requested(page, SHOWN_TIME)) > count)
        self.wait_long(SHOWN_TIME, "#source-wait")
        count = len(requested(page, SHOWN_TIME))
        self.skip_waiting(90)
        self.assertEqual(len(requested(page, SHOWN_TIME)), count + 2)
        clock = page.text("#clock")
        end_break_for_new_requests(page)
        self.skip_waiting(60)
        page.wait_for("it plays", lambda: page.text("#clock") != clock and not page.text("#source-notes"))

    def test_the_lanes_repeat_their_request_once_and_have_their_own_button(self) -> None:
        page = self.page
        page.resize(360, 640)
        # The whole window must be in the past, and the log is younger than a window.
        self.forgiven = "status of 410"
        self.visit(f"at={self.at_ms - 60_000}&window=20s&node=2", LANES)
        self.wait_long(LANES, "#source-wait")
        self.skip_waiting(120)
        *_, first, repeated = requested(page, LANES)
        self.assertEqual((repeated, requested(page, LANES).count(first)), (first, 2))
        count = len(requested(page, LANES))
        end_break_for_new_requests(page)
        page.shown("[data-part=lanes] .repeat").send_keys(Keys.ENTER)
        page.wait_for("they are loaded", lambda: "oad" not in page.part("lanes") and not page.text("#source-notes"))
        self.assertEqual(len(requested(page, LANES)), count + 1)
        self.assertFalse(page.find("[data-part=lanes] .repeat")[0].is_displayed())

    def test_the_heat_map_has_its_own_buttons(self) -> None:
        page = self.page
        page.resize(360, 640)
        self.forgiven = "status of 410"
        self.visit(f"at={self.at_ms - 60_000}&window=20s&view=heat", HEAT)
        self.wait_long(HEAT, "[data-part=heat]")
        page.shown("[data-part=heat] .cancel").send_keys(Keys.ENTER)
        page.wait_for("it says so", lambda: "Not loaded: cancelled" in page.part("heat"))
        end_break_for_new_requests(page)
        page.shown("[data-part=heat] .repeat").send_keys(Keys.ENTER)
        page.wait_for("it is loaded", lambda: "oad" not in page.part("heat") and not page.text("#source-notes"))
        self.assertFalse(page.find("[data-part=heat] .repeat")[0].is_displayed())

    def test_copying_a_report_says_that_it_waits(self) -> None:
        page = self.page
        self.visit("", REPORT)
        page.shown(".step")
        page.shown("#copy-report").click()
        self.assertEqual(page.text("#notice"), "Loading the report.")
        set_break(page)
        page.wait_for("it has the report", lambda: re.search("Report copied|run vizctl report", page.text("#notice")))

    def test_saving_a_file_blames_no_busy_daemon_and_can_be_cancelled_and_tried_again(self) -> None:
        page = self.page
        page.resize(360, 640)
        self.visit("", FILE)
        page.shown(".step")
        page.run("HTMLAnchorElement.prototype.click = () => {}")  # The browser need not save the file.
        page.press("s")
        self.wait_long(FILE, "#save-wait")
        self.assertEqual(page.text("#notice"), "No data of the file has arrived for 15 s. The page keeps waiting.")
        self.assertTrue(is_in_sight(page, "#save-wait .cancel"))
        page.shown("#save-wait .cancel").click()
        page.wait_for("it has ended", lambda: page.text("#notice") == "Not saved: cancelled")

        page.press("s")
        self.wait_long(FILE, "#save-wait")
        end_break_for_new_requests(page)
        page.shown("#save-wait .repeat").click()
        page.wait_for("it is saved", lambda: page.text("#notice").startswith("Saved as"))
        self.assertEqual(len(requested(page, FILE)), 3)
        self.assertFalse(page.find("#save-wait")[0].is_displayed())
