"""The page and the wall during a silence, and while the daemon stores nothing."""

from tests.support.page.case import PageTestCase, alive, elected
from tests.support.processes.daemon import Daemon
from tests.support.processes.redis_server import RedisServer
from vizd.client.operator_requests import request_silence


class StaleDaemonTests(PageTestCase):
    def start_daemon(self, *options: str) -> Daemon:
        self.redis = RedisServer()
        self.addCleanup(self.redis.close)
        return super().start_daemon(f"--redis-url={self.redis.url}", *options)

    def test_the_page_shows_a_silence_and_then_that_the_state_is_not_known(self) -> None:
        self.tell(self.connect(), alive(1), elected(1, 1))
        page = self.open()
        page.wait_for("the leader is shown", lambda: page.leads("1", shard=1))
        request_silence(f"127.0.0.1:{self.daemon.grpc_port}", 600_000, ["1"], "<i>new</i> disk", None, None)
        page.wait_for("the silence is shown", lambda: "(<i>new</i> disk)" in page.part("second"))
        self.assertIn("Notifications about node 1 are silenced until", page.part("second"))

        self.redis.kill()
        page.wait_for("it is stale", lambda: page.mode == "stale")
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
