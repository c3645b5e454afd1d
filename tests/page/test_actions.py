"""Acknowledging and silencing on the page."""

import functools
import re
import signal
import sqlite3
import time
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from selenium.webdriver import Keys

from tests.support.events.decoded import event_json
from tests.support.page.axe import violations
from tests.support.page.breaks import CUT, FAILS, HANGS, requested, set_break, visit_with_break
from tests.support.page.case import STOPPED_SERVER, DeadNodeCase, PageTestCase
from tests.support.page.chromium import Page
from tests.support.page.content import PATIENCE_S
from tests.support.page.on_call import ANA, BEN, BEN_NAME, VIEWER, Night, is_in_sight, sign_in

HOUR_MS = 3_600_000
SUBMIT = "#action [type=submit]"
STATUS = "#action[open] [role=alert]"
_CHECKED = (
    "return [...document.querySelectorAll('#action label:has(:checked):not(.field)')].map(each => each.innerText)"
)
_TYPED = "return document.querySelector('#action[open] [type=text]').value"
_FOCUS = "return document.activeElement.id"
_UPGRADE = """
const plainFetch = fetch;
window.checks = 0;
window.fetch = async (url, options) =>
    options.method === "HEAD" ? new Response(null, {headers: {ETag: `new ${checks++}`}}) : plainFetch(url, options);
"""
"""The daemon serves another page."""
_RECORD_WHO = """
window.said = new Set();
const who = document.querySelector("#who"), plainFetch = fetch;
const frames = async () => { for (const _ of Array(30)) await new Promise(requestAnimationFrame) };
window.fetch = async (url, options) => {
    if (String(url).includes("api/operator") && !document.querySelector("#token[open]")) {
        await frames();
        if (who.textContent) said.add(who.textContent);
    }
    return plainFetch(url, options);
};
new MutationObserver(() => who.textContent && said.add(who.textContent)).observe(who, {childList: true});
"""
"""After a sign-in, delays the answer about the operator, and notes what the page says."""
_SUBMIT_TWICE = "const form = document.querySelector('#action form'); form.requestSubmit(); form.requestSubmit()"
"""As Enter does, pressed twice."""
_TAP_IF_STATUS_HAS = """
const form = document.querySelector("#action[open] form");
const statusHas = text => form.querySelector("[role=alert]").textContent.includes(text);
if (!statusHas(arguments[0])) return false;
form.requestSubmit();
return !statusHas("Nothing can be sent");
"""
"""Returns whether it has tapped while the page had current data."""
_RECORD_DELETES = """
const plainFetch = fetch;
window.deletes = [];
window.fetch = (url, options) => {
    if (options.method === "DELETE") deletes.push([String(url), options.body ?? null]);
    return plainFetch(url, options);
};
"""
_GAP_AFTER_NAMES = """
const context = document.createElement("canvas").getContext("2d");
context.font = `11px ${getComputedStyle(document.body).fontFamily}`;
const gutter = parseFloat(document.documentElement.style.getPropertyValue("--gutter"));
const plotLeft = document.querySelector("#plot").getBoundingClientRect().left + gutter;
const nameRights = [...document.querySelectorAll("#rows .name")].map(each => each.getBoundingClientRect().right);
return plotLeft - 6 - context.measureText("100 ms").width - Math.max(...nameRights);
"""
"""The pixels between the longest name of a node and the label of the axis, which is painted 6 px left of the plot."""
_SEPARATE_INCIDENTS = """
from vizd.diagnosis.incidents.tracking import related
related.TOGETHER_MS = related.NOTICED_LATE_MS = 0
"""
"""Nodes that die one after the other get their own incidents."""


def wait_until_it_can_send(page: Page) -> None:
    page.fast_forward("the button works again", lambda: page.find(SUBMIT)[0].get_attribute("aria-disabled") != "true")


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
        # The story also has the actions of other tests.
        page.wait_for("it is withdrawn", lambda: not page.text("#acknowledged"))
        self.assertIsNone(self.night.acknowledgement())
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
        page.fast_forward("the planned ones are listed", lambda: len(page.find("#silences li")) == 20)
        self.assertRegex(page.text("#silences li"), rf"will be silenced from .+ until .+ by {BEN_NAME} \(r\)")

    def wait_for_status(self, page: Page, text: str) -> None:
        page.wait_for(f"the form says {text!r}", lambda: text in page.text(STATUS), 20)

    def test_a_form_says_what_it_replaces_and_a_change_needs_another_tap(self) -> None:
        path = f"/api/incidents/{self.night.incident_id}/acknowledgement"
        page = self.open_as(ANA)
        page.shown("#acknowledge").click()
        self.night.ask(path, "POST", note="on it")
        self.wait_for_status(page, f"Changed since this form opened: Acknowledged by {BEN_NAME}")
        self.assertRegex(page.text("#action-effect"), rf"^This replaces: Acknowledged by {BEN_NAME} at .+ \(on it\)\.")
        page.double_tap(SUBMIT, between=lambda: "Tap again" in page.text(STATUS))
        self.assertEqual((self.night.acknowledgement()["by"], len(page.find("#action[open]"))), (BEN_NAME, 1))
        wait_until_it_can_send(page)
        page.shown(SUBMIT).send_keys(Keys.ENTER)
        page.wait_for("it is replaced", lambda: "by Ana" in page.text("#acknowledged"))

        page.shown("#withdraw").click()
        self.assertIn("Acknowledged by Ana", page.text("#action-effect"))
        self.night.ask(path, "POST", note="newer")
        self.wait_for_status(page, "(newer)")
        page.run(_SUBMIT_TWICE)
        self.wait_for_status(page, "Tap again")
        wait_until_it_can_send(page)
        self.assertEqual(self.night.acknowledgement()["note"], "newer")
        page.run(_RECORD_DELETES)
        page.shown(SUBMIT).send_keys(Keys.ENTER)
        page.wait_for("it is withdrawn", lambda: not page.text("#acknowledged"))
        [(url, body)] = page.run("return deletes")
        self.assertRegex(url, r"/acknowledgement\?replaces=\d+&severity=critical$")
        self.assertIsNone(body)

    def test_the_form_to_end_a_silence_follows_it_to_its_replacement_and_to_its_end(self) -> None:
        self.night.ask("/api/silences", "POST", duration_ms=HOUR_MS, nodes=[3])
        page = self.open_as(ANA)
        page.shown("#silences button").click()
        longer = self.night.ask("/api/silences", "POST", duration_ms=72 * HOUR_MS, nodes=[3], reason="three days")
        self.wait_for_status(page, "It was replaced.")
        self.assertIn("(three days)", page.text("#action-effect"))
        page.shown(SUBMIT).click()
        self.wait_for_status(page, "Tap again")
        self.assertEqual([each["id"] for each in self.night.silences()], [longer["id"]])
        self.night.undo_actions()
        page.wait_for("it says that it is over", lambda: page.text(STATUS) == "This silence is over.", 20)
        self.assertEqual(page.find(SUBMIT)[0].get_attribute("aria-disabled"), "true")

    def test_the_daemon_refuses_to_replace_a_silence_that_the_page_has_not_seen(self) -> None:
        self.forgiven += r"|\b409\b"
        page = self.open_as(BEN)
        visit_with_break(page, page.driver.current_url, ["GET /api/silences"], HANGS)
        page.shown("#silence").click()
        long_one = self.night.ask("/api/silences", "POST", duration_ms=72 * HOUR_MS, nodes=[3], reason="three days")
        page.press(Keys.ENTER)
        self.wait_for_status(page, "Not done: this would replace another silence of yours")
        set_break(page)
        self.wait_for_status(page, "(three days). Tap again")
        self.assertRegex(page.text("#action-effect"), r"^This replaces your silence until .+ UTC \(three days\)")
        self.assertNotIn("still apply", page.text("#action-effect"))
        wait_until_it_can_send(page)
        self.assertEqual(self.night.silences(), [long_one])
        page.press(Keys.ENTER)
        page.wait_for("it is replaced", lambda: "This replaces your earlier silence" in page.text("#notice"))

    def test_the_daemon_checks_what_a_caller_has_seen(self) -> None:
        path = f"/api/incidents/{self.night.incident_id}/acknowledgement"
        made = self.night.ask(path, "POST", replaces=None, severity="critical")
        of_node_3 = {"duration_ms": HOUR_MS, "nodes": [3]}
        for target, method, body, status in (
            (path, "POST", {"replaces": None}, 409),
            (path, "DELETE", {"replaces": made["at_ms"] - 1}, 409),
            (path, "POST", {"replaces": made["at_ms"], "severity": "warning"}, 409),
            (f"{path}?replaces={made['at_ms'] - 1}", "DELETE", {}, 409),
            (f"{path}?severity=warning", "DELETE", {}, 409),
            (f"{path}?severity=bad", "DELETE", {}, 400),
            (f"{path}?note=x", "DELETE", {}, 400),
            (path, "POST", {"node_count": 0}, 409),
            (path, "POST", {"stopped_shards": 0}, 409),
            (path, "POST", {"severity": "bad"}, 400),
            (path, "POST", {"replaces": "Ben"}, 400),
            ("/api/silences", "POST", of_node_3 | {"replaces": "gone"}, 409),
            ("/api/silences", "POST", of_node_3 | {"severity": None}, 409),
        ):
            with self.assertRaises(HTTPError, self.night.ask, target, method, **body) as refusal:
                self.assertEqual(refusal.code, status, body)
        self.assertEqual((self.night.acknowledgement(), self.night.silences()), (made, []))
        self.night.ask("/api/silences", "POST", duration_ms=HOUR_MS, nodes=[1], replaces=None, severity=None)

    def test_a_long_note_is_not_cut_and_an_upgrade_waits_for_the_form(self) -> None:
        page = self.open_as(ANA)
        page.wait_for("the version is noted", lambda: page.count_requests("main.min.js") > 1)
        page.shown("#acknowledge").click()
        page.command("Input.insertText", text="x" * 201)
        page.press(Keys.ENTER)
        self.assertEqual(page.run(_TYPED), "x" * 201)
        self.assertIn("201 of 200 characters", page.text("#action[open]"))
        page.run(_UPGRADE)
        page.skip_time(600)  # The next check for an upgrade is due.
        page.fast_forward("it has seen the new version", lambda: page.run("return window.checks") >= 2)
        page.press(Keys.BACKSPACE)
        self.assertEqual((page.run(_TYPED), page.run("return window.checks") >= 2), ("x" * 200, True))
        page.press(Keys.ENTER)
        page.fast_forward("it is loaded again", lambda: page.run("return window.checks") is None)
        self.assertEqual(self.night.acknowledgement()["note"], "x" * 200)

    def test_on_a_phone_the_header_leads_to_a_silence_also_in_the_past(self) -> None:
        page = self.open_as(ANA, width=360, height=640)
        page.shown("#play").click()
        page.wait_for("it is in the past", lambda: page.part("headline").startswith("At "))
        self.night.ask("/api/silences", "POST", duration_ms=HOUR_MS, nodes=[1])
        page.fast_forward(
            "it is listed", lambda: re.search(r"^Now: .+ until [\d :-]+ UTC by", page.text("#silences")), 30
        )
        for text in ("now: 1 silence is active", "are silenced until"):
            page.wait_for("the header has it", lambda text=text: text in page.text("#second a"))
            page.shown("#second a").click()
            page.wait_for("its button is in sight", lambda: is_in_sight(page, "#silences button"))
            page.run("document.querySelector('#header-button').click()")

    def test_an_operator_is_never_called_a_viewer_and_keeps_the_focus(self) -> None:
        page = self.open_as(VIEWER)
        page.run(_RECORD_WHO)
        page.shown("#sign-in-to-act").send_keys(Keys.ENTER)
        page.press("?", Keys.ENTER)
        page.wait_for("it says why", lambda: "A token is made of" in page.text("#token"))
        page.press(Keys.BACKSPACE, ANA)
        self.assertNotIn("A token is made of", page.text("#token"))
        page.press(Keys.ENTER)
        page.wait_for("the focus is on the next step", lambda: page.run(_FOCUS) == "acknowledge", 20)
        self.assertEqual(page.run("return [...said]"), ["Signed in as Ana."])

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

    def test_long_names_leave_a_gap_before_the_labels_of_the_axis(self) -> None:
        page = self.open_as(VIEWER, width=1280, height=800)
        page.shown("#rows .name")
        self.assertGreaterEqual(page.run(_GAP_AFTER_NAMES), 3)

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

    def start_night(self, *options: str, is_reading_open: bool = False) -> None:
        self.night = Night(*options, is_reading_open=is_reading_open)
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
        self.assertNotIn("--", page.text(STATUS))
        self.assertEqual((page.mode, page.find("#token[open]")), ("live", []))
        page.shown(f"{SUBMIT} + button").click()
        sign_in(page, BEN)
        page.wait_for("it is signed in", lambda: page.text("#who") == "Signed in as Ben." and page.mode == "live")
        page.fast_forward("the error is gone", lambda: "viewer" not in page.text(STATUS), 20)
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

    def test_a_daemon_that_cannot_store_an_action_does_not_blame_its_disk(self) -> None:
        """A lock delays a write. To the daemon, that looks as if it had been frozen during the write."""
        self.forgiven += r"|\b503\b"
        directory = Path(self.mktemp()).absolute()
        self.start_night(f"--data-dir={directory}")
        page = self.open_as(ANA)
        visit_with_break(page, page.driver.current_url, ["POST"], HANGS)
        page.shown("#acknowledge").click()
        page.press(Keys.ENTER)
        database = sqlite3.connect(directory / "log.sqlite3", timeout=PATIENCE_S)
        self.addCleanup(database.close)
        database.execute("BEGIN IMMEDIATE")
        self.night.daemon.wait_until(lambda: self.night.daemon.get("/ready")[0] == 503)
        set_break(page)
        page.wait_for("it is refused", lambda: "Not done" in page.text(STATUS))
        self.assertRegex(page.text(STATUS), r"^Not done: the daemon can.t store it at the moment\.")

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
        page.fast_forward("it is stale", lambda: page.mode == "stale")
        self.assertEqual((page.run(_TYPED), page.text("#notice")), ("typed", ""))
        self.assertEqual(page.find(SUBMIT)[0].get_attribute("aria-disabled"), "true")
        self.assertFalse(page.find("#acknowledge")[0].is_displayed())
        self.assertIn("led 1 shard", page.text("#shards-body"))
        page.press(Keys.ESCAPE)
        page.shown("#all-incidents").click()
        page.wait_for("the list does not know the end", lambda: page.text(".incident .lasted") == "no end seen")


class ChangingIncidentTests(NightCase):
    def setUp(self) -> None:
        self._pages = []
        self.night = Night("--incident-end-s=1")
        self.addCleanup(self.night.close)

    def test_a_second_death_needs_another_tap_and_the_daemon_checks_that_too(self) -> None:
        path = f"/api/incidents/{self.night.incident_id}"
        page = self.open_as(ANA)
        page.shown("#acknowledge").click()
        page.press("no impact")
        seen = self.night.ask(path)["incident"]
        self.night.kill(2)
        page.wait_for("the form has the change", lambda: "It has become worse: " in page.text(STATUS), 30)
        page.press(Keys.ENTER)
        wait_until_it_can_send(page)
        self.assertEqual((self.night.acknowledgement(), page.run(_TYPED)), (None, "no impact"))
        self.assertEqual(self.night.ask(path)["incident"]["severity"], seen["severity"])
        for target, body in ((f"{path}/acknowledgement", {}), ("/api/silences", {"duration_ms": HOUR_MS})):
            with self.assertRaises(
                HTTPError, self.night.ask, target, "POST", worsened_ms=seen["worsened_ms"], **body
            ) as refusal:
                self.assertEqual(refusal.code, 409)

    def test_a_form_says_that_its_incident_has_ended_and_keeps_the_text(self) -> None:
        page = self.open_as(ANA)
        page.shown("#acknowledge").click()
        page.press("typed")
        self.night.ask("/api/nodes/3", "DELETE")
        page.wait_for("it says so", lambda: page.text(STATUS).startswith("The incident has ended"), 60)
        self.assertEqual((page.run(_TYPED), page.find(SUBMIT)[0].get_attribute("aria-disabled")), ("typed", "true"))


class SevenNodesCase(NightCase):
    """Node 3 has died. The death of node 4 stops a shard of node 3 and one of node 2, which merges their incidents."""

    forgiven = NightCase.forgiven + r"|\b409\b|/refused"

    def setUp(self) -> None:
        self._pages = []
        names = tuple(f"node-{number}" for number in range(1, 8))
        # If the replicas of a shard were not known, any death could explain its outage, and cause a merge.
        replicas = {number: (number, 6, 7) for number in range(1, 6)} | {8: (1, 3, 4), 9: (1, 2, 4)}
        replicas |= {6: (6, 7, 1), 7: (7, 6, 1)}
        self.night = Night("--incident-end-s=1", names=names, replicas=replicas, prelude=_SEPARATE_INCIDENTS)
        self.addCleanup(self.night.close)

    def incident_of(self, node: int) -> dict[str, Any] | None:
        incidents = self.night.ask("/api/incidents?open=true")["incidents"]
        return next((each for each in incidents if node in each["nodes"]), None)

    def kill(self, node: int) -> None:
        self.night.kill(node)
        self.night.daemon.wait_until(lambda: self.incident_of(node))

    def open_form(self, node: int, broken: tuple[str, ...] = ()) -> Page:
        port = self.night.daemon.http_port
        page = self.open("/health", port)
        visit_with_break(page, f"http://127.0.0.1:{port}/?incident={self.incident_of(node)['id']}", broken, FAILS)
        sign_in(page, ANA)
        page.shown("#acknowledge").click()
        return page


class OrderTests(SevenNodesCase):
    """The form for the death of node 2 is open during a merge, an end and a second outage, in each order.

    Until its incident ends, the form shows each change, and a tap only confirms that. After the end, it says so and
    sends nothing, whatever becomes of other incidents.
    """

    def setUp(self) -> None:
        super().setUp()
        self.kill(2)
        self.page = self.open_form(2)
        self.page.press("typed")
        self.title_at_end = ""

    def merge(self) -> None:
        """After the end, node 2 dies again, and its new incident is merged."""
        if self.title_at_end:
            self.kill(2)
        self.night.kill(4)
        self.night.daemon.wait_until(lambda: {2, 3, 4} <= set(self.incident_of(2)["nodes"]))
        self.check_form(change="It was merged into another incident: Nodes 2, 3 and 4")
        if not self.title_at_end:
            self.assertIn("Nodes 2, 3 and 4", self.page.text("#action-title"))

    def second_outage(self) -> None:
        self.kill(5)
        # A finding is dated by the death. If it opened after the next step, it would lie within the other incident's
        # time, and merge the two. That of the silence is the last.
        rules = {"node-dead", "node-silent", "shard-without-leader"}
        self.night.daemon.wait_until(lambda: rules <= {each.split("/")[0] for each in self.incident_of(5)["findings"]})
        self.check_form(change="More shards have stopped")

    def end(self) -> None:
        page = self.page
        self.night.revive(*self.incident_of(2)["nodes"])
        self.night.elect_leaders(term=2)
        page.wait_for("it has ended", lambda: page.text(STATUS).startswith("The incident has ended"))
        self.title_at_end = page.text("#action-title")
        self.check_form()

    def check_form(self, change: str = "") -> None:
        """Let the page load the incidents again, which lack those that were merged. Then tap once."""
        page = self.page
        page.run("performance.clearResourceTimings()")
        set_break(page, ["SOCKET"], CUT)
        set_break(page)
        page.fast_forward("a new stream has loaded the incidents", lambda: page.count_requests("api/incidents"))
        if self.title_at_end:
            page.wait_for("it says that it has ended", lambda: page.run(_TAP_IF_STATUS_HAS, "The incident has ended"))
            self.assertEqual(page.find(SUBMIT)[0].get_attribute("aria-disabled"), "true")
            self.assertEqual(page.text("#action-title"), self.title_at_end)
        else:
            page.wait_for(f"the form says {change!r}", lambda: change in page.text(STATUS))
            page.wait_for("a tap confirms it", lambda: page.run(_TAP_IF_STATUS_HAS, "Changed since"))
            wait_until_it_can_send(page)
        self.assertEqual((requested(page, "POST"), page.run(_TYPED)), ([], "typed"))

    def test_merge_end_outage(self) -> None:
        self.merge()
        self.end()
        self.second_outage()

    def test_merge_outage_end(self) -> None:
        self.merge()
        self.second_outage()
        self.end()

    def test_outage_merge_end(self) -> None:
        self.second_outage()
        self.merge()
        self.end()

    def test_outage_end_merge(self) -> None:
        self.second_outage()
        self.end()
        self.merge()

    def test_end_merge_outage(self) -> None:
        self.end()
        self.merge()
        self.second_outage()

    def test_end_outage_merge(self) -> None:
        self.end()
        self.second_outage()
        self.merge()


class FollowingFormTests(SevenNodesCase):
    def tap_until_it_is_sent(self, page: Page) -> None:
        """Each verdict that arrives late needs a tap of its own."""

        def tap() -> bool:
            page.run("document.querySelector('#action[open] form')?.requestSubmit()")
            return page.text("#notice").startswith("Acknowledged.")

        page.wait_for("a later tap is sent", tap, 20)
        self.assertEqual(self.night.acknowledgement()["by"], "Ana")

    def test_a_page_that_polls_finds_the_merge_and_a_later_tap_acknowledges_the_whole(self) -> None:
        self.kill(2)
        page = self.open_form(2, broken=("SOCKET",))
        self.night.kill(4)
        page.wait_for("the form has the whole", lambda: "2, 3 and 4" in page.text("#action-title"), 20)
        self.assertIn("It was merged into another incident: Nodes 2, 3 and 4", page.text(STATUS))
        page.press(Keys.ENTER)
        wait_until_it_can_send(page)
        self.assertIsNone(self.night.acknowledgement())
        self.tap_until_it_is_sent(page)

    def test_shards_that_stop_outside_of_the_incident_are_in_the_form_and_need_another_tap(self) -> None:
        page = self.open_form(3)
        self.night.kill(5)
        page.wait_for("the headline has them", lambda: "2 take no writes" in page.part("second"), 30)
        self.assertIn("2 take no writes", page.text("#action-stopped"))
        page.press(Keys.ENTER)
        self.assertIn("More shards have stopped", page.text(STATUS))
        self.assertIsNone(self.night.acknowledgement())

    def test_the_daemon_refuses_a_tap_of_a_page_that_is_behind_and_the_form_then_shows_why(self) -> None:
        page = self.open_form(3)
        set_break(page, ["POST"], HANGS)
        page.press(Keys.ENTER)
        self.night.kill(5)
        self.night.daemon.wait_until(
            lambda: self.night.ask("/api/incidents")["summary"]["shards"]["without_writes"] > 1
        )
        set_break(page)
        page.wait_for("it says why", lambda: "Not done, because of a change: More shards" in page.text(STATUS), 20)
        self.assertIsNone(self.night.acknowledgement())
        self.tap_until_it_is_sent(page)


class ManyNodesTests(NightCase):
    def setUp(self) -> None:
        self._pages = []
        self.night = Night(is_reading_open=True)
        self.addCleanup(self.night.close)

    def test_the_form_for_more_than_64_nodes_says_so_and_chooses_nothing(self) -> None:
        self.daemon = self.night.daemon
        self.tell(self.connect(4, "witness"), *(event_json("Swim.Confirm", node=number) for number in range(10, 79)))
        self.daemon.wait_until(lambda: any(len(each["nodes"]) > 64 for each in self.incidents()))
        [large] = (each for each in self.incidents() if len(each["nodes"]) > 64)
        page = self.open(f"/?incident={large['id']}")
        page.shown("#sign-in").click()
        sign_in(page, ANA)
        page.wait_for("it has all nodes", lambda: page.find("#raster:not([hidden])"))
        page.shown("#silence").click()
        self.assertIn(f"at most 64 nodes, and this incident has {len(large['nodes'])}", page.text("#action-effect"))
        self.assertEqual(page.run(_CHECKED), [])

    def incidents(self) -> list[dict[str, Any]]:
        return self.night.ask("/api/incidents")["incidents"]


class WithoutOperatorsTests(DeadNodeCase):
    def test_there_are_no_buttons(self) -> None:
        page = self.open_incident()
        page.wait_for("it has asked", lambda: page.count_requests("api/operator") and page.count_requests("health"))
        self.assertNotRegex(page.run("return document.body.innerText"), "(?i)acknowledge|silence|sign in")
