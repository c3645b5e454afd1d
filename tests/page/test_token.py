"""The page's prompt for a token, with a daemon that requires one."""

from pathlib import Path

from selenium.webdriver.common.keys import Keys

from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive, elected
from tests.support.page.chromium import Page
from tests.support.page.event_table import EventTable
from tests.support.page.late_answers import deliver_answers, reload_and_hold_answers
from tests.support.processes.daemon import Daemon
from tests.support.processes.reverse_proxies import Nginx
from tests.support.tcp_proxy import Proxy
from tests.support.tokens import both_ports

TOKEN = "Viewers-token_0123456789"
_TWO_PATHS = """
server {
    listen PORT;
    proxy_http_version 1.1;
    proxy_set_header Host $http_host;
    proxy_set_header Upgrade $http_upgrade;
    proxy_set_header Connection $http_connection;
    location /prod/ { proxy_pass http://127.0.0.1:DAEMON/; }
    location /test/ { proxy_pass http://127.0.0.1:DAEMON/; }
}
"""
"""To a browser, these are two daemons. Both accept ``TOKEN``, so a page asks only if it has not sent that."""


class TokenTests(PageTestCase):
    """The page from the prompt to live data."""

    timeout = 120
    forgiven = r"\b401\b|HTTP Authentication failed"  # Chromium logs each 401 response, also that of the WebSocket.

    def start_daemon(self, *options: str) -> Daemon:
        self.path = Path(self.mktemp()).absolute()
        self.path.write_text(f"{TOKEN}\n")
        return super().start_daemon(*both_ports(self.path), *options)

    def enter(self, page: Page, text: str) -> None:
        page.wait_for("it asks", lambda: page.find("#token[open] input"))
        page.press(text, Keys.ENTER)

    def test_it_asks_until_the_token_is_valid_and_then_shows_the_cluster(self) -> None:
        self.start_cluster("--token-file", str(self.path))
        page = self.open()
        page.wait_for("it asks", lambda: page.find("#token[open] input"))
        page.press(Keys.ESCAPE, Keys.ESCAPE)
        self.enter(page, "wrong")
        page.wait_for("it reports the invalid token", lambda: "refused" in page.text("#token[open]"))
        self.enter(page, "x=")
        page.wait_for("it names the valid characters", lambda: "is made of letters" in page.text("#token[open]"))
        page.press(Keys.BACKSPACE * 2)
        self.enter(page, TOKEN)
        page.wait_for("it is live", lambda: page.mode == "live")
        page.first_data_ms()
        self.assertEqual(page.find("#token[open]"), [])
        page.press("e")
        self.assertTrue(EventTable(page).loaded_rows())
        self.assertNotIn(TOKEN, page.driver.current_url)
        page.driver.refresh()
        page.wait_for("the tab has kept the token", lambda: page.mode == "live")
        self.assertNotIn(TOKEN, "\n".join(self.daemon.lines))

    def test_each_daemon_of_a_host_has_its_own_token(self) -> None:
        nginx = Nginx(_TWO_PATHS, {"DAEMON": str(self.daemon.http_port)})
        self.addCleanup(nginx.close)
        [port] = nginx.ports
        page = self.open("/prod/", port=port)
        self.enter(page, TOKEN)
        page.wait_for("it is connected", lambda: page.mode == "empty")
        page.visit(f"http://127.0.0.1:{port}/test/")
        self.enter(page, "another")
        page.visit(f"http://127.0.0.1:{port}/prod/")
        page.wait_for("it is connected without asking", lambda: page.mode == "empty")

    def test_the_late_refusal_of_a_request_without_the_token_does_not_ask_again(self) -> None:
        page = self.open()
        reload_and_hold_answers(page, "api/insight")
        self.enter(page, TOKEN)
        page.wait_for("it is connected", lambda: page.mode == "empty")
        deliver_answers(page)
        self.assertEqual(page.find("#token[open]"), [])

    def test_after_a_restart_with_an_empty_log_and_a_token_the_old_nodes_are_gone(self) -> None:
        self.forgiven += f"|{STOPPED_SERVER}"
        with_token = self.daemon
        self.daemon = super().start_daemon()
        proxy = Proxy(self.daemon.http_port)
        self.addCleanup(proxy.close)
        page = self.open(port=proxy.port)
        page.wait_for("it is connected", lambda: page.mode == "empty")
        node = self.connect()
        self.tell(node, alive(1), elected(1, 1))
        page.wait_for("the node leads", lambda: page.leads("1", shard=1))
        proxy.hold()
        node.close(0)
        self.daemon.kill()
        proxy.release(with_token.http_port)
        self.enter(page, TOKEN)
        page.wait_for("it shows no node", lambda: page.mode == "empty")
