"""The page and the wall during a silence, and while the daemon stores nothing."""

import signal
from pathlib import Path

from selenium.webdriver import Keys

from tests.support.page.case import PageTestCase, alive, elected
from tests.support.page.on_call import ANA, sign_in
from tests.support.processes.daemon import Daemon
from tests.support.processes.redis_server import RedisServer


class StaleDaemonTests(PageTestCase):
    def start_daemon(self, *options: str) -> Daemon:
        self.redis = RedisServer()
        self.addCleanup(self.redis.close)
        operators = Path(self.mktemp()).absolute()
        operators.write_text(f"{ANA} Ana\n")
        return super().start_daemon(f"--redis-url={self.redis.url}", f"--operator-token-file={operators}", *options)

    def test_the_page_shows_a_silence_then_an_unconfirmed_one_and_that_the_state_is_not_known(self) -> None:
        self.forgiven = r"\b503\b"
        self.tell(self.connect(), alive(1), elected(1, 1))
        page = self.open()
        page.wait_for("the leader is shown", lambda: page.leads("1", shard=1))
        page.shown("#sign-in").click()
        sign_in(page, ANA)
        page.wait_for("it is signed in", lambda: "Ana" in page.text("#who") and page.mode == "live")
        page.shown("#rows [data-node='1']").send_keys(Keys.ENTER)
        page.shown(".panel-heading .silence").click()
        page.press("<i>new</i> disk", Keys.ENTER)
        page.wait_for("the silence is shown", lambda: "(<i>new</i> disk)" in page.part("second"))
        self.assertIn("Notifications about node 1 are silenced until", page.part("second"))

        page.wait_for("the form is closed", lambda: not page.find("#action[open]"))
        page.shown(".panel-heading .silence").click()
        page.press("typed")
        # The request has to be on its way to Redis when the daemon gives up. A daemon that has waited for Redis for a
        # second refuses it at once. So the daemon is stopped until both have happened.
        self.daemon.process.send_signal(signal.SIGSTOP)
        page.press(Keys.ENTER)
        self.redis.ask("CLIENT", "PAUSE", "60000", "WRITE")
        self.daemon.process.send_signal(signal.SIGCONT)
        unconfirmed = "Not confirmed: the daemon has not stored it in time. The action may still take effect."
        page.wait_for("it is not sure", lambda: page.text("#action[open] [role=alert]").startswith(unconfirmed))
        self.assertEqual(page.shown("#action [type=text]").get_property("value"), "typed")
        self.redis.kill()
        page.wait_for("it is stale", lambda: page.mode == "stale")
        self.assertFalse(page.find(".panel-heading .silence")[0].is_displayed())
        not_known = "The state of the cluster is not known. The daemon has stored no new events for"
        page.wait_for("the headline says why", lambda: page.part("headline").startswith(not_known))
        self.assertIn("Before that: Node 1 is up", page.part("second"))

        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?wall")
        page.wait_for("the wall knows nothing of the node", lambda: "not known" in page.text("#wall .tiles"))
        self.assertIn("silenced", page.text("#wall footer"))

        self.redis.start()
        page.wait_for("it is live again", lambda: page.mode == "live")
        self.assertNotIn("The state of the cluster is not known", page.text("#wall h1"))

    def test_the_page_loads_at_the_first_try_after_redis_has_lost_the_log(self) -> None:
        # The browser keeps this connection, and has no script that would use it up.
        page = self.open("/health")
        self.redis.ask("FLUSHALL")
        self.daemon.wait_until(lambda: sum("listening:" in line for line in self.daemon.lines) == 2)
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
        page.wait_for("its scripts run", lambda: page.mode)
