"""What the story of an incident and the wall say about pages."""

import re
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
_RARE_RETRIES = """
from vizd.diagnosis.notify import pace
pace._FIRST_RETRY_S = pace.MAX_RETRY_S
"""
_CLOCK = r"\d\d:\d\d:\d\d"


class NotifiedCase(PageTestCase):
    """Of three nodes, the third has died. The first receiver has taken that page, and the second has not."""

    prelude = _QUICK_FAILURES

    def start_daemon(self, *options: str) -> Daemon:
        self.pager, self.chat = Webhook(200), Webhook(401)
        for webhook in (self.pager, self.chat):
            self.addCleanup(webhook.close)
        path = Path(self.mktemp()).absolute()
        path.write_text(f'"<b>Pager</b>" = {self.pager.url}\n{self.chat.url}')
        daemon = Daemon(f"--notify-file={path}", f"--data-dir={path}.data", "--incident-end-s=1", prelude=self.prelude)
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

    def revive(self, number: int) -> None:
        self.nodes[number] = self.connect(number, f"node-{number}")
        self.tell(self.nodes[number], alive(number), event_json("Wal.Fsync", number, 7, node=number))
        self.tell(self.nodes[1], alive(number), elected(7, 1, term=10 + number))


class NotifiedTests(NotifiedCase):
    def paged_titles(self) -> list[str]:
        """The first receiver also gets a warning about the second."""
        return [title for title in self.pager.titles(1) if title.startswith("CRITICAL")]

    def test_the_story_keeps_the_title_that_failed_and_names_the_one_that_was_sent_instead(self) -> None:
        self.pager.status = 503
        self.kill(2)
        self.daemon.wait_until(lambda: len(self.paged_titles()) > 1)
        failed_title = self.paged_titles()[1]
        page = self.open()
        self.revive(2)
        page.wait_for("a retry has another title", lambda: self.paged_titles()[-1] != failed_title, 30)
        self.pager.status = 200
        page.fast_forward("one was delivered", lambda: re.search("instead|late,", page.text(".notified")), 30)
        sent_title = self.paged_titles()[-1]
        instead = rf"“{re.escape(failed_title)}” A later one reached <b>Pager</b> instead, at {_CLOCK}: "
        self.assertRegex(page.text(".notified"), rf"{instead}“{re.escape(sent_title)}”")

    def test_the_story_says_that_the_end_has_failed(self) -> None:
        [incident] = self.daemon.get("/api/incidents")[1]["incidents"]
        page = self.open(f"/?incident={incident['id']}")
        self.pager.status = 503
        self.revive(3)
        failed = "The message about the end has not reached <b>Pager</b>"
        page.fast_forward("the story has it", lambda: failed in page.text(".notified"), 30)

    def test_the_story_says_which_page_has_failed_and_then_that_it_came_late(self) -> None:
        self.pager.status = 503
        self.kill(2)
        self.pager.titles(2)
        page = self.open()
        page.fast_forward("it has failed", lambda: "has not reached <b>Pager</b>" in page.text(".notified"))
        paged = rf"^Paged <b>Pager</b> at {_CLOCK}\. "
        about_outage = rf"\(first tried at {_CLOCK}\)[^“]*: “CRITICAL: [^”]*2[^”]*”"
        self.assertRegex(page.text(".notified"), rf"{paged}.*has not reached <b>Pager</b> {about_outage}")
        self.assertIn("has not reached line 2 (JSON)", page.text(".notified"))

        self.pager.status = 200
        page.fast_forward("it came late", lambda: "reached <b>Pager</b> late" in page.text(".notified"))
        self.assertRegex(page.text(".notified"), rf"{paged}.*late, at {_CLOCK} {about_outage}")


class RareRetryTests(NotifiedCase):
    prelude = _QUICK_FAILURES + _RARE_RETRIES

    def test_the_wall_warns_of_a_failing_receiver_before_the_next_attempt(self) -> None:
        self.daemon.wait_until(lambda: self.daemon.get("/health")[1]["status"] == "degraded", 20)
        self.assertEqual(len(self.chat.posts), 1)
        page = self.open("/?wall")
        page.wait_for("it has the incident", lambda: "Node 3 died" in page.text("#wall h1"))
        warning = page.wait_for("it warns", lambda: page.text("#wall footer .amber"))
        self.assertRegex(warning, r"^Notifications to line 2 \(JSON\) fail: .*401")
