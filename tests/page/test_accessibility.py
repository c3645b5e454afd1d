"""The page checked with axe-core, in all sizes and colour schemes."""

from tests.support.page.axe import violations
from tests.support.page.case import DeadNodeCase
from tests.support.page.chromium import Page

SIZES = ((1440, 900), (1024, 768), (390, 844), (2560, 1440))


class AccessibilityTests(DeadNodeCase):
    timeout = 120

    def assert_accessible(self, page: Page, what: str) -> None:
        self.assertEqual(violations(page), [], what)

    def check_sizes(self, scheme: str) -> None:
        page = self.open_incident(scheme=scheme)
        for width, height in SIZES:
            page.resize(width, height)
            page.wait_for("the shards are shown", lambda: page.find("[data-shard]"))
            self.assert_accessible(page, f"{width}x{height}")

    def test_the_dark_page_has_no_violation_in_any_size(self) -> None:
        self.check_sizes("dark")

    def test_the_light_page_has_no_violation_in_any_size(self) -> None:
        self.check_sizes("light")

    def test_bars_and_choices_stay_visible_in_forced_colours(self) -> None:
        page = self.open_incident(width=390, height=844)
        page.command("Emulation.setEmulatedMedia", features=[{"name": "forced-colors", "value": "active"}])
        page.wait_for("the bars are shown", lambda: page.find(".bars i"))
        style = "return getComputedStyle(document.querySelector(arguments[0]))[arguments[1]]"
        self.assertNotEqual(*(page.run(style, each, "backgroundColor") for each in ("[data-bar='1'] i", "body")))
        for outlined in (".bars .track", "#windows [aria-pressed=true]"):
            self.assertEqual(page.run(style, outlined, "outlineStyle"), "solid", outlined)

    def test_what_opens_in_the_story_has_no_violation(self) -> None:
        page = self.open_incident()
        for path in (
            "?node=1&node2=2",
            "?shard=1",
            "?events=true",
            "?incidents=true",
            "?wall",
            "?at=1",
            "?compare=1-9000",
        ):
            page.visit(f"http://127.0.0.1:{self.daemon.http_port}/{path}")
            page.wait_for("it is shown", lambda: page.mode and page.find("h1"))
            self.assert_accessible(page, path)
