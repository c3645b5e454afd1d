"""The times that a page of the archive shows and names. It must never look like the present."""

from pathlib import Path

from tests.support.page.axe import violations
from tests.support.page.case import PageTestCase
from tests.support.page.late_answers import deliver_answers, reload_and_hold_answers
from tests.support.page.on_call import ANA, sign_in
from tests.support.page.times import clock, date_and_time, is_inverted, middle
from tests.support.processes.daemon import Daemon
from tests.support.web.archive_case import ArchiveCase


class ArchiveTimeTests(PageTestCase):
    """Node 2 was dead for three days. The archive has the beginning and the end of this incident."""

    forgiven = r"WebSocket connection to \S+ failed"

    def start_daemon(self, *options: str) -> Daemon:
        earlier = ArchiveCase()
        earlier.setUp()
        incident_path = earlier.long_death(days=3)
        earlier.archive.disk.directory.release()
        answer = earlier.served.json(incident_path)
        self.incident = answer["incident"]
        self.begin, self.end = answer["parts"]
        operators = Path(self.mktemp()).absolute()
        operators.write_text(f"{ANA} Ana\n")
        archive = ("--incident-dir", str(earlier.path.absolute()), "--keep-incidents-days", "3650")
        return super().start_daemon(*archive, f"--operator-token-file={operators}")

    def test_the_first_line_is_inverted_and_names_the_end_of_the_file(self) -> None:
        page = self.open(f"/{self.end['page']}")
        page.wait_for("the summary is shown", lambda: "are up" in page.part("headline"))
        self.assertRegex(page.part("headline"), f"^At {clock(self.end['to_ms'])}: All 3 nodes are up")
        self.assertTrue(is_inverted(page, "#header"))

    def test_its_parts_are_saved_under_different_names_and_offer_an_operator_no_action(self) -> None:
        def notice_after_saving(part: dict[str, str]) -> str:
            page.visit(f"http://127.0.0.1:{self.daemon.http_port}/{part['page']}")
            page.wait_for("the incident is shown", lambda: page.find(".step") and "Ana" in page.text("#who"))
            self.assertNotRegex(page.run("return document.body.innerText"), "Acknowledge|Silence|Sign in")
            page.press("s")
            page.wait_for("it is saved", lambda: page.text("#notice").startswith("Saved as "))
            return page.text("#notice")

        page = self.open()
        page.shown("#sign-in").click()
        sign_in(page, ANA)
        page.wait_for("it is signed in", lambda: "Ana" in page.text("#who"))
        self.assertNotEqual(notice_after_saving(self.begin), notice_after_saving(self.end))

    def test_a_wall_is_inverted_and_names_the_end_of_the_file(self) -> None:
        page = self.open(f"/{self.begin['page']}&wall")
        page.wait_for("the summary is shown", lambda: "Node 2 died" in page.text("#wall h1"))
        self.assertRegex(page.text("#wall h1"), f"^At {clock(self.begin['to_ms'])}: Node 2 died")
        self.assertTrue(is_inverted(page, "#wall h1"))
        self.assertEqual(violations(page), [])

    def test_it_shows_nothing_of_the_cluster_until_it_knows_the_time_of_its_file(self) -> None:
        page = self.open(f"/{self.begin['page']}", port=self.port_without_websockets())
        reload_and_hold_answers(page, "api/stats")
        # It requests the plots once it has given up on WebSockets, and has taken the time from an answer.
        page.wait_for("it polls", lambda: page.count_requests("api/timeline") and page.mode == "live")
        page.wait_for("the incident has arrived", lambda: page.find(".step"))
        visible_text = page.run("return document.body.innerText")
        self.assertNotRegex(visible_text, r"\b(Live(?! page)|now|[Nn]ode 2)\b")
        self.assertEqual(page.driver.title, "No data - NoriKV")
        self.assertTrue(is_inverted(page, "#header"))

        page.press(" ")  # A pause must not stop at the present time.
        deliver_answers(page)
        headline = f"At {clock(self.begin['to_ms'])}: Node 2 died"
        page.wait_for("the summary is shown", lambda: page.part("headline").startswith(headline))
        page.shown(".step")

    def test_a_click_in_the_end_shows_the_middle_of_the_stored_time_and_so_does_its_link(self) -> None:
        file = self.daemon.get(f"/archive/{self.incident['id']}/end/api/stats")[1]["file"]
        at_ms = middle(file["from_ms"], self.incident["to_ms"])
        headline = f"At {clock(at_ms)}: Node 2 died"
        page = self.open(f"/{self.end['page']}")
        page.shown("#blocks button").click()
        page.wait_for("the middle is shown", lambda: page.part("headline").startswith(headline))
        page.wait_for("the URL has it", lambda: f"at={at_ms}" in page.driver.current_url)
        axis = page.text("#nodes-axis")

        page.driver.refresh()
        page.wait_for("it is shown again", lambda: page.part("headline").startswith(headline))
        page.wait_for("the plots have the same window", lambda: page.text("#nodes-axis") == axis)

    def test_the_note_has_the_dates_of_the_gap_between_the_parts(self) -> None:
        page = self.open(f"/{self.end['page']}")
        note = page.wait_for("the note is shown", lambda: page.text("#archive-note"))
        gap = f"from {date_and_time(self.begin['to_ms'])} to {date_and_time(self.end['from_ms'])}"
        self.assertIn(f"Events {gap} were not kept.", note)
