"""What the story of an incident and the wall say about pages."""

from pathlib import Path

from tests.support.events.decoded import event_json
from tests.support.page.case import PATIENCE_S, PageTestCase, alive, elected
from tests.support.processes.daemon import Daemon
from tests.support.web.webhook import Webhook

_QUICK_FAILURES = """
from vizd.diagnosis.deliveries import failures
from vizd.diagnosis.notify import dispatcher
failures._FAILING_AFTER_MS, dispatcher._CATCH_UP_S = 500, 0.1
"""
_CLOCK = r"\d\d:\d\d:\d\d"


class NotifiedTests(PageTestCase):
    """Of three nodes, the third has died. The first receiver has taken that page, and the second has not."""

    def start_daemon(self, *options: str) -> Daemon:
        self.pager, self.chat = Webhook(200), Webhook(401)
        for webhook in (self.pager, self.chat):
            self.addCleanup(webhook.close)
        path = Path(self.mktemp()).absolute()
        path.write_text(f'"<b>Pager</b>" = {self.pager.url}\n{self.chat.url}')
        daemon = Daemon(f"--notify-file={path}", f"--data-dir={path}.data", prelude=_QUICK_FAILURES)
        self.addCleanup(daemon.kill)
        return daemon

    def setUp(self) -> None:
        super().setUp()
        self.nodes = {number: self.connect(number, f"node-{number}") for number in (1, 2, 3)}
        for number, node in self.nodes.items():
            self.tell(node, alive(number), event_json("Wal.Fsync", number, 7, node=number))
        self.tell(self.nodes[1], elected(7, 1))
        self.kill(3)
        self.pager.titles(1)

    def kill(self, number: int) -> None:
        self.nodes[number].close(PATIENCE_S)
        self.tell(self.nodes[1], event_json("Swim.Confirm", node=number))

    def test_the_story_says_which_page_has_failed_and_then_that_it_came_late(self) -> None:
        self.pager.status = 503
        self.kill(2)
        self.pager.titles(2)
        page = self.open()
        page.wait_for("it has failed", lambda: "has not reached <b>Pager</b>" in page.text(".notified"))
        paged = rf"^Paged <b>Pager</b> at {_CLOCK}\. "
        about_outage = rf"\(first tried at {_CLOCK}\)[^“]*: “CRITICAL: [^”]*2[^”]*”"
        self.assertRegex(page.text(".notified"), rf"{paged}.*has not reached <b>Pager</b> {about_outage}")
        self.assertIn("has not reached line 2 (JSON)", page.text(".notified"))

        self.pager.status = 200
        page.wait_for("it came late", lambda: "reached <b>Pager</b> late" in page.text(".notified"))
        self.assertRegex(page.text(".notified"), rf"{paged}.*late, at {_CLOCK} {about_outage}")

    def test_the_wall_warns_of_a_failing_receiver(self) -> None:
        self.daemon.wait_until(lambda: self.daemon.get("/health")[1]["status"] == "degraded")
        page = self.open("/?wall")
        page.wait_for("it has the incident", lambda: "Node 3 died" in page.text("#wall h1"))
        warning = page.wait_for("it warns", lambda: page.text("#wall footer .amber"))
        self.assertRegex(warning, r"^Notifications to line 2 \(JSON\) of --notify-file fail: .*401")
