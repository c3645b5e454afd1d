"""Acknowledging and silencing on the page."""

import functools
import signal
import time

from selenium.webdriver import Keys

from tests.support.page.axe import violations
from tests.support.page.case import STOPPED_SERVER, DeadNodeCase, PageTestCase
from tests.support.page.chromium import Page
from tests.support.page.on_call import ANA, BEN, BEN_NAME, VIEWER, Night, is_in_sight, sign_in

HOUR_MS = 3_600_000
SUBMIT = "#action [type=submit]"
STATUS = "#action[open] [role=alert]"
_CHECKED = (
    "return [...document.querySelectorAll('#action label:has(:checked):not(.field)')].map(each => each.innerText)"
)
_TYPED = "return document.querySelector('#action[open] [type=text]').value"
_FOCUS = "return document.activeElement.id"


@functools.cache
def _shared_night() -> Night:
    return Night()


class NightCase(PageTestCase):
    forgiven = r"\b401\b|HTTP Authentication failed"
    night: Night

    def open_as(self, token: str, path: str = "", **look: object) -> Page:
        page = self.open(path or self.night.link, self.night.daemon.http_port, **look)
        sign_in(page, token)
        page.wait_for("it is signed in", lambda: "Signed in" in page.text("#who") and page.has_data)
        return page


class ActionTests(NightCase):
    def setUp(self) -> None:
        self._pages = []
        self.night = _shared_night()
        self.addCleanup(self.night.undo_actions)

    def test_two_taps_on_a_phone_acknowledge_and_a_second_browser_sees_it(self) -> None:
        colleague = self.open_as(VIEWER, scale=1.25)
        page = self.open_as(BEN, width=360, height=640)
        page.shown("#acknowledge")
        self.assertTrue(is_in_sight(page, "#acknowledge"))
        self.assertEqual(page.run("return scrollY"), 0)
        self.assertEqual(page.text("#responded-to"), "")
        page.double_tap("#acknowledge", between=lambda: page.find("#action[open]"))
        self.assertEqual(page.run(_FOCUS), "action-title")
        self.assertTrue(is_in_sight(page, SUBMIT))
        self.assertIn("own alert is not acknowledged", page.text("#action"))
        page.run("window.clicks = 0; document.querySelector('#page').onclick = () => { clicks++ }")
        page.double_tap(SUBMIT, between=lambda: page.text("#notice").startswith("Acknowledged."))
        self.assertEqual(page.run("return clicks"), 0)
        self.assertTrue(is_in_sight(page, "#notice"))
        self.assertEqual(self.night.acknowledgement()["by"], BEN_NAME)

        colleague.wait_for("it is shown", lambda: f"Acknowledged by {BEN_NAME}" in colleague.text("#acknowledged"))
        self.assertIn(f"{BEN_NAME} acknowledged the incident", colleague.text(".steps"))
        self.assertFalse(colleague.find("#withdraw")[0].is_displayed())
        colleague.visit(f"http://127.0.0.1:{self.night.daemon.http_port}/?wall")
        colleague.wait_for("the wall has it", lambda: f"Acknowledged by {BEN_NAME}" in colleague.text("#wall footer"))

    def test_long_silences_and_notes_leave_room_for_acknowledge_and_for_the_story(self) -> None:
        long_text = "WWWWWWWWW " * 20
        for node in (1, 2):
            self.night.ask("/api/silences", "POST", duration_ms=HOUR_MS, nodes=[node], reason=long_text)
        page = self.open_as(ANA, width=360, height=640)
        page.shown("#acknowledge")
        page.wait_for("the header fills the screen", lambda: page.box("#header")["bottom"] > 570)
        self.assertTrue(is_in_sight(page, "#acknowledge"))

        self.night.ask("/api/silences", "POST", duration_ms=HOUR_MS)
        self.night.ask(f"/api/incidents/{self.night.incident_id}/acknowledgement", "POST", note=long_text)
        page.wait_for("they are counted", lambda: "2 more silences are active" in page.part("second"))
        self.assertIn("All notifications are silenced", page.part("second"))
        page.resize(1024, 700)
        page.wait_for("all is shown", lambda: page.text("#story #acknowledged") and len(page.find("#silences li")) == 3)
        self.assertGreaterEqual(page.box("#story-body")["height"], 200)
        page.shown("#acknowledge").click()
        self.assertIn("becomes worse. Existing silences still apply.", page.text("#action-effect"))

    def test_the_keyboard_acknowledges_with_a_note_and_withdraws(self) -> None:
        page = self.open_as(ANA)
        page.shown("#acknowledge").send_keys(Keys.ENTER)
        page.press(Keys.ESCAPE)
        self.assertEqual(page.find("#action[open]"), [])
        page.press(Keys.ENTER)
        self.assertEqual(violations(page), [])
        page.press("<i>new</i> disk", Keys.ENTER)
        page.wait_for("the note is text", lambda: "(<i>new</i> disk)" in page.text("#acknowledged"))
        self.assertEqual(page.run(_FOCUS), "acknowledge")
        self.assertEqual(violations(page), [])
        page.press(Keys.TAB, Keys.TAB, Keys.ENTER, Keys.TAB, Keys.ENTER)
        page.wait_for("the story has it", lambda: "Ana withdrew the acknowledgement" in page.text(".steps"))
        self.assertEqual((page.text("#acknowledged"), self.night.acknowledgement()), ("", None))
        page.wait_for("the focus is not lost", lambda: page.run(_FOCUS) == "story-body")

    def test_a_double_tap_makes_one_silence_of_the_nodes_of_the_incident_and_end_ends_it(self) -> None:
        page = self.open_as(ANA)
        page.shown("#silence").click()
        self.assertEqual(page.run(_CHECKED), ["stockholm-te…he-firewall"])
        self.assertRegex(page.text("#action-effect"), r"^Until [\d :-]+ UTC, .* Other nodes still page")
        self.assertEqual(violations(page), [])
        page.press("new disk")
        page.run("const button = document.querySelector(arguments[0]); button.click(); button.click()", SUBMIT)
        page.wait_for("it is listed", lambda: "by Ana (new disk)" in page.text("#silences"))
        self.assertEqual(page.text("#notice"), "Silenced.")
        [silence] = self.night.silences()
        self.assertEqual((silence["nodes"], silence["until_ms"] - silence["from_ms"]), ([3], HOUR_MS))
        page.wait_for("the story has it", lambda: "Ana silenced" in page.text(".steps"))

        page.shown("#silences button").click()
        page.shown(SUBMIT).click()
        page.wait_for("it is gone", lambda: not page.text("#silences") and not page.find("#action[open]"))
        self.assertEqual(self.night.silences(), [])

    def test_a_node_has_silence_and_no_node_does_not_mean_the_whole_cluster(self) -> None:
        page = self.open_as(ANA, "/?node=2")
        page.shown(".panel-heading .silence").click()
        self.assertEqual(page.run(_CHECKED), ["amsterdam-se…second-rack"])
        page.shown("#action fieldset :checked").click()
        page.shown(SUBMIT).click()
        self.assertEqual(page.text("#action[open] #action-effect"), "Choose nodes, or the whole cluster.")
        self.assertEqual(self.night.silences(), [])
        page.shown("#action form > label > [type=checkbox]").click()
        self.assertIn("nothing pages", page.text("#action-effect"))
        page.shown(SUBMIT).click()
        page.wait_for("it is listed", lambda: "All notifications are silenced" in page.text("#silences"))

    def test_new_data_does_not_move_a_form_and_a_refusal_keeps_its_text(self) -> None:
        self.forgiven += r"|\b409\b"
        page = self.open_as(ANA)
        page.shown("#silence").click()
        page.press("typed")
        box = page.box(SUBMIT)
        now_ms = time.time_ns() // 1_000_000
        for hours in range(1, 21):
            self.night.ask("/api/silences", "POST", duration_ms=HOUR_MS, from_ms=now_ms + hours * HOUR_MS, reason="r")
        self.night.ask(f"/api/incidents/{self.night.incident_id}/acknowledgement", "POST")
        page.wait_for("new data is shown", lambda: page.text("#acknowledged"))
        page.press(Keys.ENTER)
        page.wait_for("it says why", lambda: "Not done: 20 silences are active or planned" in page.text(STATUS))
        self.assertEqual((page.run(_TYPED), page.box(SUBMIT), page.text("#notice")), ("typed", box, ""))
        page.wait_for("the planned ones are listed", lambda: len(page.find("#silences li")) == 20)
        self.assertRegex(page.text("#silences li"), rf"will be silenced from .+ until .+ by {BEN_NAME} \(r\)")

    def test_the_past_offers_actions_for_the_open_incident_and_says_that_they_apply_now(self) -> None:
        page = self.open_as(ANA)
        page.shown("#acknowledge")
        page.shown("#play").click()
        page.wait_for("it says so", lambda: "apply to the present" in page.text("#of-present"))
        page.shown("#acknowledge").click()
        page.press(Keys.ENTER)
        page.wait_for("it is shown", lambda: "Ana" in page.text("#acknowledged"))
        page.press(Keys.HOME)
        page.wait_for("it names what the headline does not", lambda: "died" in page.text("#responded-to"))
        self.assertNotIn("died", page.part("headline"))
        page.shown("#rows [data-node='1']").send_keys(Keys.ENTER)
        page.shown(".panel-heading")
        self.assertEqual((page.mode, page.find(".panel-heading .silence")[0].is_displayed()), ("past", False))

    def test_a_viewer_signs_in_as_an_operator_and_a_wrong_token_signs_nobody_out(self) -> None:
        page = self.open_as(VIEWER)
        self.assertEqual(page.text("#who"), "Signed in as a viewer.")
        page.shown("#sign-in-to-act").click()
        self.assertFalse(page.find("#acknowledge")[0].is_displayed())
        sign_in(page, VIEWER)
        page.wait_for("it says why", lambda: "can only read" in page.text("#token[open]"))
        sign_in(page, "wrong")
        page.wait_for("it is refused", lambda: "refused" in page.text("#token[open]"))
        page.press(Keys.ESCAPE)
        self.assertEqual(page.find("#token[open]"), [])
        page.driver.refresh()
        page.shown("#sign-in").click()
        sign_in(page, ANA)
        page.shown("#acknowledge")
        self.assertEqual(page.text("#who"), "Signed in as Ana.")


class FailureTests(NightCase):
    """Each test has its own daemon."""

    def setUp(self) -> None:
        self._pages = []

    def start_night(self, *, is_reading_open: bool = False) -> None:
        self.night = Night(is_reading_open=is_reading_open)
        self.addCleanup(self.night.close)

    def revoke_ana(self) -> None:
        self.night.operators.write_text(f"{BEN} Ben\n")
        self.night.daemon.wait_until(lambda: self.night.ask("/api/operator")["name"] == "Ben")

    def test_a_form_keeps_its_text_while_a_revoked_token_is_replaced_and_a_403_signs_nobody_out(self) -> None:
        self.forgiven += r"|\b403\b"
        self.start_night()
        page = self.open_as(ANA)
        page.shown("#acknowledge").click()
        page.press("typed")
        self.revoke_ana()
        sign_in(page, VIEWER)
        page.wait_for("it is live", lambda: page.mode == "live")
        page.shown(SUBMIT).click()
        page.wait_for("it says why", lambda: "Not done: this token is a viewer's" in page.text(STATUS))
        self.assertEqual((page.mode, page.find("#token[open]")), ("live", []))
        page.shown(f"{SUBMIT} + button").click()
        sign_in(page, BEN)
        page.wait_for("it is signed in", lambda: page.text("#who") == "Signed in as Ben." and page.mode == "live")
        page.shown(SUBMIT).click()
        page.wait_for("it is acknowledged", lambda: "(typed)" in page.text("#acknowledged"))

    def test_a_revoked_token_does_not_end_reading_that_needs_none(self) -> None:
        self.start_night(is_reading_open=True)
        page = self.open(self.night.link, self.night.daemon.http_port)
        page.shown("#sign-in-to-act").click()
        sign_in(page, ANA)
        page.shown("#acknowledge").click()
        page.press("typed")
        self.revoke_ana()
        page.wait_for("it is live", lambda: page.mode == "live")
        page.press(Keys.ENTER)
        page.wait_for("it says why", lambda: "your token was refused" in page.text(STATUS))
        page.wait_for("it reads on", lambda: page.text("#who") == "Your token was refused." and page.mode == "live")
        self.assertEqual((page.run(_TYPED), page.find("#token[open]")), ("typed", []))

    def test_a_daemon_that_dies_during_an_action_gives_no_success_and_old_data_offers_none(self) -> None:
        self.forgiven += f"|{STOPPED_SERVER}"
        self.start_night()
        page = self.open_as(ANA)
        page.shown("#acknowledge").click()
        page.press("typed")
        self.night.daemon.process.send_signal(signal.SIGSTOP)
        page.press(Keys.ENTER)
        page.wait_for("it waits", lambda: page.text(STATUS) == "Waiting for the daemon.")
        self.night.daemon.process.kill()
        page.wait_for("it is not sure", lambda: "may still take effect" in page.text(STATUS))
        page.wait_for("it is stale", lambda: page.mode == "stale")
        self.assertEqual((page.run(_TYPED), page.text("#notice")), ("typed", ""))
        self.assertEqual(page.find(SUBMIT)[0].get_attribute("aria-disabled"), "true")
        self.assertFalse(page.find("#acknowledge")[0].is_displayed())
        self.assertIn("led 1 shard", page.text("#shards-body"))
        page.press(Keys.ESCAPE)
        page.shown("#all-incidents").click()
        page.wait_for("the list does not know the end", lambda: page.text(".incident .lasted") == "no end seen")


class WithoutOperatorsTests(DeadNodeCase):
    def test_there_are_no_buttons(self) -> None:
        page = self.open_incident()
        page.wait_for("it has asked", lambda: page.count_requests("api/operator") and page.count_requests("health"))
        self.assertNotRegex(page.run("return document.body.innerText"), "(?i)acknowledge|silence|sign in")
