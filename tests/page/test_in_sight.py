"""Nothing that matters is cut, out of sight or replaced by "Loading", with long names and on a slow link."""

import functools
import itertools

from tests.support.page.case import PageTestCase
from tests.support.page.chromium import Page
from tests.support.page.on_call import Night, is_in_sight

_CUT = """
const isCut = each => each.scrollWidth > each.clientWidth + 1 || each.scrollHeight > each.clientHeight + 4;
const clips = each => getComputedStyle(each).overflow !== "visible";
const elements = [...document.querySelectorAll(arguments[0])];
return elements.filter(each => clips(each) && isCut(each)).map(each => each.innerText);
"""
_SLOW_LINK = """
const plainFetch = fetch;
window.fetch = (...request) => new Promise(go => setTimeout(go, 900)).then(() => plainFetch(...request));
window.texts = new Set();
const record = () => texts.add(["headline-text", "plots-note"].map(id => document.getElementById(id).innerText).join());
new MutationObserver(record).observe(document.body, {subtree: true, childList: true, characterData: true});
"""


@functools.cache
def _night() -> Night:
    night = Night("--cluster-name=production-europe-central-payments-ledger-cluster", is_reading_open=True)
    night.ask(f"/api/incidents/{night.incident_id}/acknowledgement", "POST", note="replacing the disk in rack 12")
    night.daemon.wait_until(lambda: "no writes" in night.ask("/api/incidents")["summary"]["rest"])
    return night


class InSightTests(PageTestCase):
    def setUp(self) -> None:
        self._pages = []
        self.night = _night()

    def open_outage(self, path: str = "/", **look: int) -> Page:
        page = self.open(path, self.night.daemon.http_port, **look)
        page.wait_for("it is loaded", lambda: "died" in page.part("headline") and page.text("#cluster-name"))
        return page

    def test_the_wall_cuts_no_text(self) -> None:
        page = self.open("/?wall", self.night.daemon.http_port, width=1920, height=1080)
        page.wait_for("it is loaded", lambda: "production" in page.text("#wall") and "dead" in page.text("#wall"))
        self.assertEqual(page.run(_CUT, "#wall, #wall *"), [])
        self.assertLessEqual(page.box("#wall footer span")["bottom"], 1080)

    def test_the_headline_is_whole_and_the_page_is_no_wider_than_the_window(self) -> None:
        page = self.open_outage(width=320, height=800)
        now_ms = self.night.ask("/api/silences")["at_ms"]
        for width, path in itertools.product((320, 768), (f"/?events=true&at={now_ms}", "/")):
            page.resize(width, 800)
            page.visit(f"http://127.0.0.1:{self.night.daemon.http_port}{path}")
            page.wait_for("it is loaded", lambda: "no writes" in page.part("headline") and page.text("#cluster-name"))
            if path == "/":
                page.wait_for("the plots are loaded", lambda: "No fsyncs" in page.text("#plots-note"))
            self.assertEqual(page.run(_CUT, "#header, #headline-text, #shards-note, #plots-note"), [], (path, width))
            self.assertLessEqual(page.box("#headline")["bottom"], page.box("#header")["bottom"])
            self.assertEqual(page.run("return document.documentElement.scrollWidth"), width)

    def test_a_tap_on_a_phone_brings_its_panel_into_view(self) -> None:
        page = self.open_outage(width=360, height=480)
        for target, part in (("#rows .row", "node"), ("#all-incidents", "incidents")):
            page.shown(target)
            page.run("scrollTo(0, 0); document.querySelector(arguments[0]).click()", target)
            page.shown(f"[data-part={part}]")
            self.assertTrue(is_in_sight(page, f"[data-part={part}] h2"), part)

    def test_the_mark_of_the_past_stays_in_sight_on_a_phone(self) -> None:
        page = self.open_outage(width=360, height=640)
        page.shown("#play").click()
        page.wait_for("it is paused", lambda: page.part("headline").startswith("At "))
        self.assertLess(page.box("#nodes-axis .inv")["right"], 360)
        self.assertEqual(page.run(_CUT, "#live-note"), [])
        for part in ("#response", "#nodes", "#story"):
            page.run("scrollBy(0, arguments[0])", page.box(part)["top"])
            top_text = page.run("return document.elementFromPoint(180, 12).textContent")
            expected = f"The past: {page.text('#clock')} · Now: stockholm-te…he-firewall died."
            self.assertEqual(" ".join(top_text.split()), expected, part)

    def test_playback_on_a_slow_link_keeps_its_picture(self) -> None:
        from_ms = self.night.ask("/api/incidents")["incidents"][0]["from_ms"] + 2_000
        self.night.daemon.wait_until(lambda: self.night.ask("/api/silences")["at_ms"] > from_ms + 6_000)
        page = self.open_outage(f"/?at={from_ms}")
        page.wait_for("the plots are loaded", lambda: "Loading" not in page.text("#plots-note"))
        page.run(_SLOW_LINK)
        page.press(" ")
        page.wait_for("it has played", lambda: page.run("return texts.size") > 5)
        self.assertNotIn("Loading", page.run("return [...texts].join()"))
