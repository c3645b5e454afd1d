"""The time zone of the advice, the order of long names, and the nodes that the form for a silence proposes."""

from datetime import datetime
from zoneinfo import ZoneInfo

from tests.support.page.case import DeadNodeCase, PageTestCase, alive
from tests.support.page.on_call import ANA, LONG_NAMES, Night, sign_in

_TEXTS = "return [...document.querySelectorAll(arguments[0])].map(each => each[arguments[1] ?? 'innerText'])"


class AdviceTests(DeadNodeCase):
    def test_the_advice_has_the_time_zone_of_the_steps(self) -> None:
        page = self.open("/health")
        page.command("Emulation.setTimezoneOverride", timezoneId="Asia/Kolkata")
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.wait_for("it has advice", lambda: " around " in page.text(".advice") and page.text("#clock"))
        [incident] = self.daemon.get("/api/incidents")[1]["incidents"]
        [death] = (step for step in incident["steps"] if "disconnected" in step["text"])
        local = datetime.fromtimestamp(death["at_ms"] // 1_000, ZoneInfo("Asia/Kolkata"))
        self.assertIn(f"{local:%H:%M:%S}", page.text(".steps"))
        self.assertIn(f"around {local:%H:%M:%S} {page.text('#zone')}.", page.text(".advice"))
        self.assertNotIn("UTC", page.part("story"))
        page.shown("#zone").click()
        page.wait_for("it follows the choice", lambda: " UTC." in page.text(".advice"))


class OrderTests(PageTestCase):
    def test_long_names_are_in_the_order_of_their_numbers(self) -> None:
        # The label keeps the last 11 characters, so it has only the last digit.
        names = [f"norikv-storage-node-{number}-frankfurt" for number in (1, 2, 10, 13)]
        for node, name in enumerate(reversed(names), 1):
            self.tell(self.connect(node, name), alive(node))
        page = self.open()
        page.wait_for("all have rows", lambda: len(page.find("#rows .name")) == len(names))
        self.assertEqual(page.run(_TEXTS, "#rows .name", "title"), names)


class SilenceTests(PageTestCase):
    forgiven = r"\b401\b|HTTP Authentication failed"

    def setUp(self) -> None:
        self._pages = []

    def test_a_node_that_is_back_is_not_ticked(self) -> None:
        night = Night()
        self.addCleanup(night.close)
        night.kill(2)
        page = self.open(port=night.daemon.http_port)
        sign_in(page, ANA)
        page.wait_for("both have died", lambda: page.run(_TEXTS, "#rows .status").count("dead") == 2)
        night.revive(2)
        page.wait_for("one is back", lambda: "came back" in page.text(".steps"))
        page.wait_for("its row says so", lambda: page.run(_TEXTS, "#rows .status").count("up") == 2)
        page.shown("#silence").click()
        [ticked] = page.run(_TEXTS, "#action label:has(:checked):not(.field)")
        self.assertEqual(ticked[:9], LONG_NAMES[2][:9])
