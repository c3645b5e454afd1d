"""An outage at night: the message, and the next morning its link and its report."""

import re
import sys
import time
import urllib.request
from datetime import datetime
from pathlib import Path

from tests.support.durations import record_duration
from tests.support.page.case import PageTestCase
from tests.support.paths import ROOT
from tests.support.processes.daemon import TIMEOUT_S, TWISTD_OPTIONS, Daemon
from tests.support.processes.recorded_nodes import RecordedNodes
from tests.support.web.webhook import Webhook

NIGHT_S = 6 * 3_600
"""The first daemon and the nodes are behind by this, so that the second daemon starts so much later."""
SHIFTED = str(ROOT / "tests/support/processes/shifted_twistd.py")
AT_NIGHT = [sys.executable, "-P", SHIFTED, str(NIGHT_S), *TWISTD_OPTIONS]
PUBLIC_URL = "http://vizd.example"


class NightTests(PageTestCase):
    def setUp(self) -> None:
        self._pages = []
        self.webhook = Webhook()
        self.addCleanup(self.webhook.close)
        urls = Path(self.mktemp()).absolute()
        urls.write_text(self.webhook.url)
        self.options = (
            "--data-dir", str(urls.with_name("data")), "--buffer-minutes", "1", "--incident-end-s", "3",
            "--notify-file", str(urls), "--cluster-name", "production", "--public-url", PUBLIC_URL,
        )  # fmt: skip

    def report(self, incident_id: str) -> str:
        url = f"http://127.0.0.1:{self.daemon.http_port}/api/incidents/{incident_id}/report"
        with urllib.request.urlopen(url, timeout=TIMEOUT_S) as answer:
            return answer.read().decode()

    def test_the_link_of_the_message_opens_the_incident_the_next_morning(self) -> None:
        self.daemon = Daemon(*self.options, twistd=AT_NIGHT)
        self.addCleanup(self.daemon.kill)
        nodes = RecordedNodes("raft/two-killed", self.daemon.grpc_port, "0.4.2", NIGHT_S)
        nodes.start()
        self.addCleanup(nodes.stop)
        self.webhook.titles(1)
        told_s, message = time.time(), self.webhook.posts[0]
        self.assertRegex(message["title"], "^production: CRITICAL: Nodes 2 and 3 ")
        self.assertRegex(message["message"], r"(?s)take no writes.*What to do: ")
        link, incident_id = re.search(rf"{PUBLIC_URL}(/\?incident=(\S+))", message["message"]).groups()
        nodes.join()
        # Node 2 is back 15 s before node 3, so a message that writes are back can precede the end.
        self.daemon.wait_until(lambda: self.webhook.posts[-1]["type"] == "success")
        titles = self.webhook.titles(2)
        self.assertEqual(titles[-1], "production: ENDED: Nodes 2 and 3 died.")
        self.assertIn(titles[1:-1], ([], ["production: BETTER: Node 3 died."]))
        incident, report = self.daemon.get(f"/api/incidents/{incident_id}")[1]["incident"], self.report(incident_id)
        opened = datetime.fromisoformat(self.daemon.wait_for(rf"^(\S+) .* incidents {incident_id}: ")[1])
        record_duration("night", told_s - opened.timestamp())
        self.assertRegex(report, r"(?s)shards took no writes for up to .*nodes 1, 2, 3, 4 and 5: `0.4.2`")
        self.assertEqual(self.daemon.end(), 0)
        nodes.stop()

        self.daemon = self.start_daemon(*self.options)
        self.daemon.wait_until(lambda: self.daemon.get("/api/stats")[1]["buffer_events"] == 0)
        # A commit without a window can trim the log. The incidents are then trimmed only with the next window.
        self.daemon.wait_until(lambda: self.daemon.get(f"/api/incidents/{incident_id}")[1]["incident"]["archived"])
        self.assertEqual(self.daemon.get("/api/incidents/" + incident_id)[1]["incident"], incident | {"archived": True})
        self.assertEqual(self.report(incident_id), report)
        page = self.open(link)
        page.wait_for("the archive", lambda: "from the archive" in page.text("#archive-note"))
        page.wait_for("its steps", lambda: all(each["text"] in page.part("story") for each in incident["steps"][:4]))
        page.wait_for("the cluster at that time", lambda: "Nodes 2 and 3 died" in page.text("#headline-text"))
        # The nodes do not connect to the new daemon, which is another incident.
        about_it = [each for each in self.webhook.posts if incident_id in each["message"]]
        self.assertEqual(len(about_it), len(titles), "the restart has repeated a message")
