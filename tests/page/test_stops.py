"""What the page says about spare replicas, and about stopping a node."""

from selenium.webdriver import Keys

from tests.support.events.decoded import event_json
from tests.support.page.case import PageTestCase, alive, elected

MARKED = "[data-no-spare]"


class StopTests(PageTestCase):
    def test_the_daemon_counts_the_replicas_and_answers_for_a_node_but_not_about_the_past(self) -> None:
        nodes = [self.connect(number, f"node-{number}") for number in (1, 2, 3)]
        for number, node in enumerate(nodes, 1):
            self.tell(node, alive(number), event_json("Wal.Fsync", number, 0, node=number, ms=1))
        self.tell(nodes[0], elected(0, 1))
        page = self.open()
        page.wait_for("all work", lambda: "working replicas, fewest3 of 3" in page.text(".limits"))
        self.assertEqual(page.find(MARKED), [])

        nodes[2].close(0)
        self.tell(nodes[0], event_json("Swim.Confirm", node=3))
        page.wait_for("the shard is marked", lambda: page.find(MARKED))
        page.shown("#rows [data-node='3']").send_keys(Keys.ENTER)
        page.wait_for("it answers", lambda: "Yes. The process of node 3 has ended." in page.text(".stop-answer"))
        page.shown("#rows [data-node='1']").send_keys(Keys.ENTER)
        page.wait_for("it is about another node", lambda: page.text(".panel-heading h2") == "Node 1")
        self.assertNotIn("Yes.", page.text(".stop-answer"))
        page.shown("#play").click()
        page.wait_for("the past has the mark", lambda: page.mode == "past" and page.count_requests("spares?at="))
        self.assertTrue(page.find(MARKED))
        self.assertFalse(page.find(".stop-answer")[0].is_displayed())
