"""The line of an incident's story that says who was paged."""

from pathlib import Path

from tests.support.events.decoded import event_json
from tests.support.page.case import PATIENCE_S, PageTestCase, alive
from tests.support.processes.daemon import Daemon
from tests.support.web.webhook import Webhook


class NotifiedTests(PageTestCase):
    def start_daemon(self, *options: str) -> Daemon:
        webhooks = [Webhook(200), Webhook(401)]
        for webhook in webhooks:
            self.addCleanup(webhook.close)
        path = Path(self.mktemp()).absolute()
        path.write_text(f'"<b>Pager</b>" = {webhooks[0].url}\n{webhooks[1].url}')
        return super().start_daemon(f"--notify-file={path}", f"--data-dir={path}.data")

    def test_it_names_who_was_paged_and_who_was_not_reached(self) -> None:
        witness, dying = self.connect(1), self.connect(2, "node-2")
        self.tell(dying, alive(2))
        dying.close(PATIENCE_S)
        self.tell(witness, event_json("Swim.Confirm", node=2))
        self.daemon.wait_for("could not send to line 2")
        page = self.open()
        page.wait_for("the line is shown", lambda: "Not reached" in page.text(".notified"))
        expected = r"^Paged <b>Pager</b> at \d\d:\d\d:\d\d\. Not reached: line 2 \(JSON\)\."
        self.assertRegex(page.text(".notified"), expected)
