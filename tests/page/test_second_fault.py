"""The page while one fault follows another: node 2 has died, node 1 has taken over its shard, and node 3 has died."""

from typing import Any

from selenium.webdriver import ActionChains

from tests.support.events.decoded import event_json
from tests.support.page.case import PageTestCase, alive, elected
from tests.support.page.chromium import Page

_COLOURS = """const canvas = document.querySelector('#timeline-canvas');
    const [plot, button] = [canvas, arguments[0]].map(each => each.getBoundingClientRect());
    const x = button.right - plot.left - arguments[1];
    const { data } = canvas.getContext('2d').getImageData(x, button.top - plot.top, 1, button.height);
    return Array.from({ length: button.height }, (_, row) => {
        const [red, green, blue, alpha] = data.slice(4 * row);
        if (alpha < 200 || red < 150 || blue > 110) return '.';
        return green > 100 ? 'a' : 'r';
    }).join('')"""
"""Returns a column of pixels under a button of the time line, from the top. In the light scheme,
``r`` is red, and ``a`` is amber."""
_FROM_RIGHT = 12
"""The distance of this column from the right edge of the button, in pixels."""
_NEWEST_BLOCK = "#blocks button:last-child"


class SecondFaultTests(PageTestCase):
    def setUp(self) -> None:
        super().setUp()
        nodes = {number: self.connect(number, f"node-{number}") for number in (1, 2, 3)}
        for number, node in nodes.items():
            self.tell(node, alive(number), event_json("Wal.Fsync", number, 7, node=number))
        self.tell(nodes[2], elected(7, 2))
        self.daemon.wait_until(lambda: self.summary()["shards"]["with_writes"])
        nodes[2].close(0)
        self.tell(nodes[1], event_json("Swim.Confirm", node=2))
        self.daemon.wait_until(lambda: self.summary()["title"] == "Node 2 died.")
        self.tell(nodes[1], elected(7, 1, term=2))
        self.daemon.wait_until(lambda: self.summary()["shards"]["with_writes"])
        self.first_node = nodes[1]
        nodes[3].close(0)
        self.tell(nodes[1], event_json("Swim.Confirm", node=3))

    def summary(self) -> dict[str, Any]:
        return self.daemon.get("/api/incidents")[1]["summary"]

    def steps(self) -> str:
        incidents = self.daemon.get("/api/incidents")[1]["incidents"]
        return " ".join(step["text"] for incident in incidents for step in incident["steps"])

    def number_of_step(self, page: Page, text: str) -> str:
        """Wait for the step with this text, and return its number."""
        script = "return [...document.querySelectorAll('.step')].find(each => each.textContent.includes(arguments[0]))"
        step = page.wait_for(f"a step says {text!r}", lambda: page.run(script, text))
        return step.find_element("css selector", ".number").text

    def test_new_leaders_point_at_their_election_and_stopped_shards_at_the_loss_of_their_majority(self) -> None:
        page = self.open("/?window=20s")

        def has_right_steps() -> bool:
            loss = self.number_of_step(page, "lost its majority")
            election = self.number_of_step(page, "elected a new leader")
            return page.text("#shards-note") == f"1 without writes, step{loss}new leaders, step{election}"

        page.wait_for("each count has its step", has_right_steps)

    def test_the_count_of_unknown_shards_names_the_step_of_the_fault_and_not_of_the_recovery(self) -> None:
        self.daemon.wait_until(lambda: "lost its majority" in self.steps())
        restarted = self.connect(3, "node-3")
        self.tell(restarted, alive(3), event_json("Wal.Fsync", 3, 7, node=3))
        self.tell(self.first_node, alive(3), elected(7, 1, term=3))
        self.daemon.wait_until(lambda: "takes writes again" in self.steps())
        restarted.close(0)
        page = self.open("/?window=20s")
        self.number_of_step(page, "takes writes again")

        def has_right_step() -> bool:
            loss = self.number_of_step(page, "lost its majority")
            return page.text("#shards-note").startswith(f"1 not known, step{loss}")

        page.wait_for("the count points at the loss of the majority", has_right_step)

    def test_a_warning_is_a_strip_below_the_outage_and_a_click_opens_the_colour_under_it(self) -> None:
        self.daemon.wait_until(lambda: self.summary()["shards"]["without_writes"])
        # A problem of a node without replicas is an incident of its own.
        self.tell(self.connect(4, "node-4"), alive(4))
        self.connect(4, "other-4")
        page = self.open(scheme="light")
        expected = f"..{'r' * 15}{'a' * 5}.."
        page.wait_for("both are shown", lambda: page.run(_COLOURS, page.shown(_NEWEST_BLOCK), _FROM_RIGHT) == expected)
        for colour, text in (("a", "Two processes claimed"), ("r", "lost its majority")):
            button = page.shown(_NEWEST_BLOCK)
            # The offsets are from the middle of the button.
            x = button.size["width"] // 2 - _FROM_RIGHT
            y = expected.index(colour) + 1 - len(expected) // 2
            ActionChains(page.driver).move_to_element_with_offset(button, x, y).click().perform()
            page.wait_for(f"a step says {text!r}", lambda text=text: text in page.text(".steps"))
