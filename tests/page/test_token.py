"""The page's prompt for a token, with a daemon that requires one."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from selenium.webdriver.common.keys import Keys

from tests.support.events.decoded import event_json
from tests.support.page.axe import violations
from tests.support.page.case import STOPPED_SERVER, PageTestCase, alive, elected
from tests.support.page.chromium import Page
from tests.support.page.event_table import EventTable
from tests.support.page.late_answers import deliver_answers, reload_and_hold_answers
from tests.support.page.on_call import sign_in
from tests.support.processes.daemon import Daemon
from tests.support.processes.reverse_proxies import Nginx
from tests.support.tcp_proxy import Proxy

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
_OWN_MINUTES = """
const plainSetInterval = window.setInterval;
window.setInterval = (call, ms) => ms === 60_000 ? void (window.passMinute = call) : plainSetInterval(call, ms);
const plainFetch = window.fetch;
window.sent = 0;
window.fetch = (...request) => (window.sent++, plainFetch(...request));
window.WebSocket = class extends WebSocket {
    constructor(...request) { super(...request); window.sent++; }
};
"""
"""``passMinute()`` does what the page does each minute, and ``sent`` counts its requests and sockets."""
_AFTER_TWO_SECONDS = "return new Promise(resolve => setTimeout(() => resolve(window.sent), 2_000))"
_NOTE_LIVE_STATES = """
window.liveStates = new Set();
new MutationObserver(() => {
    const texts = ["#live-word", "#headline-text", "#rows .row:last-child .status"]
        .map(selector => document.querySelector(selector).textContent);
    if (texts[0] === "Live") liveStates.add(texts.join(" | "));
}).observe(document.body, {subtree: true, childList: true, characterData: true});
"""


class TokenTests(PageTestCase):
    """The page from the prompt to live data."""

    timeout = 120
    forgiven = r"\b401\b|HTTP Authentication failed"  # Chromium logs each 401 response, also that of the WebSocket.

    def start_daemon(self, *options: str) -> Daemon:
        self.path = Path(self.mktemp()).absolute()
        self.path.write_text(f"{TOKEN}\n")
        of_nodes = Path(self.mktemp()).absolute()
        of_nodes.write_text(f"{TOKEN}-of-nodes\n")
        self.node_options = ("--token-file", str(of_nodes))
        return super().start_daemon("--token-file", str(self.path), "--publish-token-file", str(of_nodes), *options)

    def enter(self, page: Page, text: str) -> None:
        page.wait_for("it asks", lambda: page.find("#token[open] input"))
        page.press(text, Keys.ENTER)

    def test_it_asks_until_the_token_is_valid_and_then_shows_the_cluster(self) -> None:
        self.start_cluster(*self.node_options)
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

    def test_after_a_change_of_the_token_the_old_state_is_stale_and_never_live_again(self) -> None:
        nodes = [self.connect(number, f"node-{number}", token=f"{TOKEN}-of-nodes") for number in (1, 2)]
        for number, node in enumerate(nodes, 1):
            self.tell(node, alive(number))
        page = self.open()
        self.enter(page, TOKEN)
        page.wait_for("both are up", lambda: page.text("#rows .row:last-child .status") == "up")
        self.path.write_text(f"{TOKEN}-new\n")
        page.wait_for("it asks", lambda: page.mode == "refused")
        self.assertRegex(page.text("#token [role=alert]"), "does not accept the token that this page has kept")
        self.assertTrue(page.find("html[data-stale]"))
        self.assertEqual(page.text("#rows .row:last-child .status"), "was up")
        self.assertEqual(page.text("#announce"), "This daemon asks for a token.")

        nodes[1].close(0)
        self.tell(nodes[0], event_json("Swim.Confirm", node=2))
        headers = {"Vizd-Token": f"{TOKEN}-new"}
        self.daemon.wait_until(lambda: "died" in self.daemon.get("/api/incidents", **headers)[1]["summary"]["title"])
        page.run(_NOTE_LIVE_STATES)
        self.enter(page, f"{TOKEN}-new")
        for state in page.wait_for("it is live", lambda: page.run("return [...liveStates]")):
            self.assertRegex(state, r"Node 2 died.* \| dead$")

    def test_a_refused_token_is_tried_once_a_minute_and_the_typed_text_stays(self) -> None:
        page = self.open("/health")
        page.command("Page.addScriptToEvaluateOnNewDocument", source=_OWN_MINUTES)
        page.visit(f"http://127.0.0.1:{self.daemon.http_port}/?events=true")
        self.enter(page, f"{TOKEN}-later")
        page.wait_for("it is refused", lambda: "refused" in page.text("#token[open]"))
        page.press("typed")
        sent = page.run("return sent")
        page.run("return passMinute()")
        self.assertEqual(page.run(_AFTER_TWO_SECONDS), sent + 1)
        self.assertEqual(page.run("return document.querySelector('#token[open] input').value"), "typed")

        self.path.write_text(f"{TOKEN}-later\n")
        self.daemon.wait_until(lambda: self.daemon.get("/api/stats", **{"Vizd-Token": TOKEN})[0] == 401)
        page.run("return passMinute()")
        page.wait_for("it recovers alone", lambda: page.mode == "empty" and not page.find("#token[open]"))

    def test_only_a_remembered_token_reaches_new_tabs_and_signing_out_reaches_all(self) -> None:
        page = self.open()
        page.shown("#token [autocomplete=current-password]")
        self.assertEqual(violations(page), [])
        self.assertEqual(page.find("#token :checked"), [])
        self.enter(page, TOKEN)
        page.wait_for("it is connected", lambda: page.mode == "empty")
        with self.new_tab(page):
            sign_in(page, TOKEN, is_remembered=True)
            page.wait_for("it is connected", lambda: page.mode == "empty")
        with self.new_tab(page):
            page.wait_for("it has not asked", lambda: page.text("#who") == "Signed in as a viewer.")
            self.assertEqual(page.driver.get_cookies(), [])
            page.shown("#sign-out").click()
            page.shown("#token[open]")
        page.shown("#token[open]")
        self.assertNotIn("refused", page.text("#token"))
        self.assertNotIn(TOKEN, page.run("return JSON.stringify([localStorage, sessionStorage])"))

    def test_signing_out_reaches_a_tab_that_shows_something_else(self) -> None:
        page = self.open()
        self.enter(page, TOKEN)
        page.wait_for("it is connected", lambda: page.mode == "empty")
        page.visit("about:blank")
        with self.new_tab(page):
            self.enter(page, TOKEN)
            page.shown("#sign-out").click()
            page.shown("#token[open]")
        page.driver.back()
        page.shown("#token[open]")

    @contextmanager
    def new_tab(self, page: Page) -> Iterator[None]:
        """Let ``page`` control a further tab with the daemon's page, until the end of the block."""
        first = page.driver.current_window_handle
        page.driver.switch_to.new_window("tab")
        try:
            page.resize(1440, 900)
            page.visit(f"http://127.0.0.1:{self.daemon.http_port}/")
            yield
        finally:
            page.driver.close()
            page.driver.switch_to.window(first)

    def test_after_too_many_wrong_tokens_the_form_stays_and_says_how_long_to_wait(self) -> None:
        self.forgiven += r"|\b429\b"
        page = self.open()

        def is_told_to_wait() -> bool:
            while self.daemon.get("/api/stats", **{"Vizd-Token": "wrong"})[0] != 429:
                pass
            sign_in(page, "wrong")
            return "wait 1 s" in page.text("#token[open]")

        page.wait_for("it says how long", is_told_to_wait)
        page.driver.refresh()
        sign_in(page, TOKEN)
        page.wait_for("it is connected", lambda: page.mode == "empty")

    def test_each_daemon_of_a_host_has_its_own_token(self) -> None:
        nginx = Nginx(_TWO_PATHS, {"DAEMON": str(self.daemon.http_port)})
        self.addCleanup(nginx.close)
        [port] = nginx.ports
        page = self.open("/prod/", port=port)
        self.addCleanup(page.run, "localStorage.clear()")
        sign_in(page, TOKEN, is_remembered=True)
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
