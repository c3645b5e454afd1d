"""The label of a simulated cluster."""

import time

from tests.support.events.protobuf import event_of
from tests.support.page.case import PageTestCase, alive
from tests.support.page.on_call import is_in_sight
from tests.support.processes.daemon import Publisher
from vizd.events.simulations import simulated_incarnation

_OVERLAPS = """
const boxes = [...document.querySelectorAll("#header .live :is(#origin, #cluster-name, #live-note, .clock > *)")]
    .map(each => each.getBoundingClientRect()).filter(box => box.width);
const reaches = (one, other) => one.left < other.right - 1 && one.top < other.bottom - 1;
const isCovered = one => boxes.some(other => other !== one && reaches(one, other) && reaches(other, one));
return boxes.some(box => box.left < 0 || box.right > innerWidth || isCovered(box));
"""


class SimulationTests(PageTestCase):
    def test_it_shows_while_all_nodes_are_down_and_covers_nothing_on_a_phone(self) -> None:
        self.daemon = self.start_daemon("--cluster-name=production-frankfurt-storage")
        node = Publisher(self.daemon.grpc_port, 1, "node-1", simulated_incarnation(1, is_forced=False))
        node.send([event_of(alive(1) | {"ts": time.time_ns() // 1_000_000})])
        node.wait_stored()
        node.close()
        self.daemon.wait_until(lambda: not self.daemon.get("/api/stats")[1]["publishers"])
        page = self.open(width=320, height=568)
        page.wait_for("it has the label", lambda: page.text("#origin") == "Simulated cluster", 20)
        self.assertFalse(page.run(_OVERLAPS))
        page.shown("#play").click()
        page.shown("#header-button")
        self.assertTrue(is_in_sight(page, "#header-button"))
        self.assertFalse(page.run(_OVERLAPS))
