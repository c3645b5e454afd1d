"""Links to archived incidents, in the page and in ``vizctl``."""

from pathlib import Path

from tests.support.page.case import PageTestCase
from tests.support.processes import preloaded
from tests.support.processes.daemon import TIMEOUT_S, Daemon, run_to_end
from tests.support.processes.vizctl import environment
from tests.support.tokens import both_ports
from tests.support.web.archive_case import ArchiveCase

TOKEN = "a-token-for-the-tests-0123456789abcdef"


class ArchiveTests(PageTestCase):
    """A daemon with a token, whose archive has a long incident."""

    forgiven = "40[14]|Authentication failed"

    def start_daemon(self, *options: str) -> Daemon:
        before = ArchiveCase()
        before.setUp()
        self.incident_id = before.outage_in_a_long_incident().rpartition("/")[2]
        self.report = before.report(f"/api/incidents/{self.incident_id}")
        before.archive.disk.directory.release()
        self.tokens = Path(self.mktemp()).absolute()
        self.tokens.write_text(TOKEN)
        self.archive = before.path.absolute()
        options = ("--incident-dir", str(self.archive), "--keep-incidents-days", "3650")
        return super().start_daemon(*options, *both_ports(self.tokens))

    def test_a_link_leads_to_the_end_then_to_the_beginning_and_the_outage_and_back_and_needs_the_token(self) -> None:
        for name in (self.incident_id, "unknown"):
            for path in (f"/archive/{name}/api/incidents", f"/archive/{name}/ws/events", f"/api/incidents/{name}/file"):
                self.assertEqual(self.daemon.get(path)[0], 401, path)
        self.assertEqual(self.daemon.get(f"/archive/{self.incident_id}/api/stats", Host="other.example")[0], 403)
        page = self.open(f"/?incident={self.incident_id}")
        page.wait_for("it asks for the token", lambda: page.find("#token input"))
        page.press(TOKEN, "\ue007")

        def follow(index: int) -> None:
            page.run("document.querySelectorAll('#archive-note a')[arguments[0]].click()", index)

        page.wait_for("the end", lambda: "This is the end of a long incident" in page.text("#archive-note"))
        self.assertIn("were not kept", page.text("#archive-note"))
        page.wait_for("all steps", lambda: "Node 2 came back" in page.part("story"))
        follow(0)
        page.wait_for("the beginning", lambda: "This is the beginning of" in page.text("#archive-note"))
        page.wait_for("the first steps", lambda: "Node 2 disconnected" in page.part("story"))
        self.assertNotIn("came back", page.part("story"))
        follow(0)
        page.wait_for("the outage", lambda: "This is outage 1 of a long incident" in page.text("#archive-note"))
        follow(2)
        page.wait_for("the live page", lambda: page.text("#live-word") == "Live")
        page.press("i")
        page.wait_for("it is listed", lambda: page.find("[data-part=incidents] .incident"))[0].click()
        page.wait_for("the end again", lambda: "This is the end" in page.text("#archive-note"))
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?incident=unknown.1")
        page.wait_for("the error", lambda: "there is no incident 'unknown.1'" in page.text("#archive-note"))

    def test_vizctl_lists_it_and_reports_it_also_from_its_file(self) -> None:
        def vizctl(*arguments: str) -> str:
            url = ("--url", f"http://127.0.0.1:{self.daemon.http_port}", "--token-file", str(self.tokens))
            done = preloaded.run("vizctl", *url, *arguments, environment=environment(), timeout=TIMEOUT_S)
            return done.stdout + done.stderr

        self.assertIn(f", archived, {self.incident_id}]", vizctl("incidents", "--from", "-3650d"))
        [file] = map(str, self.archive.glob("*.end.vizd"))
        self.assertEqual({vizctl("report", self.incident_id), vizctl("report", file)}, {self.report})
        self.assertIn(f"has no incident 'x'; it has {self.incident_id}", vizctl("report", file, "--incident", "x"))
        self.assertIn("not an incident file", vizctl("report", str(self.tokens)))
        done = run_to_end("--port", "0", "--incident-dir", str(self.tokens / "below"))
        self.assertIn("can't be written: Not a directory", done.stdout + done.stderr)
