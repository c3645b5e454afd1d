"""A view of the past names a critical problem of the present, and leads to it."""

import time
from pathlib import Path

from selenium.webdriver import Keys

from tests.support.events.decoded import WindowEvent, event_json, window_event
from tests.support.page.axe import violations
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive, elected
from tests.support.page.chromium import Page
from tests.support.page.on_call import is_in_sight
from tests.support.page.recorded_log import write_log
from tests.support.tcp_proxy import Proxy
from tests.support.web.archive_case import ArchiveCase

MINUTE_MS = 60_000


class PresentTests(PageTestCase):
    def setUp(self) -> None:
        self._pages = []

    def check_outage_is_named(self, page: Page) -> None:
        """Let node 3 die while the page shows the past, and follow the line about it."""
        self.assertFalse(page.find("#present")[0].is_displayed())
        witness, dying = self.connect(1), self.connect(3, "node-3")
        self.tell(witness, alive(1))
        self.tell(dying, alive(3), elected(0, 3))
        dying.close(0)
        self.tell(witness, event_json("Swim.Confirm", node=3))
        page.wait_for("the line names it", lambda: page.text("#present").startswith("Critical now: Node 3 died."))
        self.assertTrue(is_in_sight(page, "#present"))
        self.assertNotIn("Node 3", page.part("headline"))
        self.assertRegex(page.driver.title, "^✖ Now: ")
        self.assertEqual(violations(page), [])

        page.shown("#present").send_keys(Keys.ENTER)
        page.wait_for("it is live", lambda: page.mode == "live" and page.part("headline").startswith("Node 3 died."))
        page.wait_for("the story is about it", lambda: "node 3 as dead" in page.text(".steps"))
        self.assertFalse(page.find("#present")[0].is_displayed())

    def test_at_a_link_to_an_ended_incident(self) -> None:
        now_ms = time.time_ns() // 1_000_000
        from_ms = now_ms - 3 * MINUTE_MS
        kinds = {from_ms: "Swim.Alive", from_ms + 20_000: "Swim.Confirm", from_ms + 40_000: "Swim.Alive"}
        # Otherwise its stream would be missing after the start of the daemon.
        kinds[from_ms + 2 * MINUTE_MS] = "Swim.Leave"

        def events_at(at_ms: int) -> list[WindowEvent]:
            return [window_event(kinds[at_ms], ts=at_ms, node=2)] if at_ms in kinds else []

        directory = Path(self.mktemp()).absolute()
        write_log(directory, from_ms, now_ms, events_at)
        self.daemon = self.start_daemon(f"--data-dir={directory}")
        [ended] = self.daemon.get("/api/incidents")[1]["incidents"]
        page = self.open(f"/?incident={ended['id']}", width=360, height=640)
        page.wait_for("it shows that one", lambda: page.mode == "past" and "Node 2" in page.part("headline"))
        self.check_outage_is_named(page)

    def test_after_a_restart_without_the_log(self) -> None:
        self.forgiven = STOPPED_SERVER
        self.daemon = self.start_daemon()
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        node = self.connect()
        self.tell(node, alive(1), elected(1, 1))
        page = self.open(port=proxy.port)
        page.wait_for("the node leads", lambda: page.leads("1", shard=1))
        page.press(Keys.SPACE)
        page.wait_for("it is paused", lambda: page.part("headline").startswith("At "))
        proxy.hold()
        node.close(0)
        self.daemon.kill()
        self.daemon = self.start_daemon()
        self.tell(self.connect(2, "node-2"), alive(2))
        proxy.release(self.daemon.http_port)
        page.wait_for("its time is lost", lambda: page.part("headline").startswith("Nothing is stored"))
        self.check_outage_is_named(page)

    def test_at_a_link_that_leads_to_the_archive(self) -> None:
        before = ArchiveCase()
        before.setUp()
        incident_id = before.outage_in_a_long_incident().rpartition("/")[2]
        before.archive.disk.directory.release()
        self.daemon = self.start_daemon(f"--incident-dir={before.path.absolute()}", "--keep-incidents-days=3650")
        page = self.open(f"/?incident={incident_id}")
        page.wait_for("it shows the archive", lambda: "from the archive" in page.text("#archive-note"))
        self.check_outage_is_named(page)
