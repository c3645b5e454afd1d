"""The page for nodes that are watched from outside."""

from tests.support.page.case import PageTestCase
from tests.support.processes.daemon import Daemon
from tests.support.processes.simulator import run_simulator
from tests.support.watch.server import NodeServer


class WatchedTests(PageTestCase):
    def start_daemon(self, *options: str) -> Daemon:
        self.node = NodeServer()
        self.addCleanup(self.node.stop)
        return super().start_daemon(f"--watch={self.node}")

    def test_the_fsyncs_of_a_forgotten_simulation_are_not_shown_for_a_watched_node(self) -> None:
        self.assertEqual(run_simulator("--grpc", f"127.0.0.1:{self.daemon.grpc_port}", "--seconds", "1").returncode, 0)
        self.node.start()
        self.daemon.wait_for("the simulation is forgotten")
        page = self.open()
        page.wait_for("its requests are shown", lambda: page.text("[data-node] .value") == "0/s")
        page.wait_for("its writes are shown", lambda: "successful writes" in page.text(".stored"))
        self.assertNotIn("fsyncs on all nodes", page.shown("#page").text)

    def test_a_closed_port_is_one_line_and_storage_is_not_available_with_a_link(self) -> None:
        page = self.open()
        line = f"The address {self.node.address.grpc} can't be watched. It refuses connections"
        page.wait_for("the line is shown", lambda: page.part("headline").startswith(line))
        self.node.start()
        page.wait_for("its requests are shown", lambda: page.text("[data-node] .value") == "0/s")
        page.wait_for("the long text of a report", lambda: "0 not leader" in page.text(".newest"))
        cut_off = "return [...document.querySelectorAll('.newest .text')].some((e) => e.scrollWidth > e.clientWidth)"
        self.assertFalse(page.run(cut_off))
        offered = [each.text for each in page.find("#measures button") if each.is_displayed()]
        self.assertEqual(offered, ["writes", "reads", "requests"])
        page.shown("[data-node] .name").click()
        page.wait_for("the node is open", lambda: page.find("[data-part=lanes] p:not([hidden]) a"))
        shown = page.shown("[data-part=node]").text
        self.assertEqual(page.shown("#page").text.count("compactions are not available for watched nodes."), 1)
        self.assertRegex(shown, r"writes unanswered\s+0/s\s+reads succeeded")
        self.assertNotRegex(shown, "fsync p|stall|pressure")
        page.visit(page.shown("[data-part=lanes] a").get_attribute("href"))
        self.assertIn("Publisher::start", page.text("main"))
