"""Tests of tokens for HTTP and WebSocket, with single endpoints and with a real daemon."""

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase, TestCase
from twisted.web.server import Request
from websockets.exceptions import InvalidStatus

from tests.support.processes.daemon import Daemon, hear, run_to_end
from tests.support.tokens import both_ports, token_named
from tests.support.web.memory_http import Browser
from tests.support.web.parts import some_parts
from vizd.access.tokens import MAX_BURST, FailedTokens, TokenFile
from vizd.web.admission import Admission
from vizd.web.base_endpoint import Endpoint
from vizd.web.endpoints.monitoring import HealthEndpoint, StatsEndpoint
from vizd.web.endpoints.static_files import page_files
from vizd.web.site import Root
from vizd.web.websocket.protocol import SUBPROTOCOL

TOKEN = "Viewers-token_0123456789"
PATHS = ("/api/stats", "/api/history", "/api/state", "/api/timeline", "/api/coverage", "/api/insight", "/ws/events")


class _Broken(Endpoint):
    """Fails."""

    def get(self, request: Request) -> bytes:
        raise KeyError("a fault")


class EndpointTests(SynchronousTestCase):
    def setUp(self) -> None:
        path = Path(self.mktemp())
        path.write_text(f"{TOKEN}\n")
        self.clock = Clock()
        self.admission = Admission(
            tokens=TokenFile(path, self.clock.seconds), failed_tokens=FailedTokens(self.clock.seconds)
        )
        self.root = Root(self.admission)
        self.root.add_endpoint("/api/stats", StatsEndpoint(some_parts(self.admission, stats=dict)))
        self.root.add_endpoint("/health", HealthEndpoint(some_parts(self.admission, health=lambda: (200, {}))))
        self.root.add_endpoint("/broken", _Broken(self.admission))
        for name, file in page_files(self.admission).items():
            self.root.add_endpoint(name, file)

    def get(self, target: str = "/api/stats", **headers: str) -> Any:
        return Browser(self.root, self.clock).get(target, **headers)

    def raw(self, *lines: str) -> Any:
        browser = Browser(self.root, self.clock)
        browser.send("\r\n".join(("GET /api/stats HTTP/1.1", "Host: localhost", *lines, "", "")).encode())
        return browser.heard()

    def test_a_request_without_a_token_is_answered_with_401_and_a_description(self) -> None:
        for target in ("/api/stats", "/nowhere", "/static/nothing.js"):
            answer = self.get(target)
            self.assertEqual((answer.status, answer.headers["www-authenticate"]), (401, "Bearer"))
            self.assertEqual(answer.json["error"]["code"], "UNAUTHENTICATED")
            self.assertIn("Authorization: Bearer TOKEN", answer.json["error"]["message"])
        self.assertEqual(self.admission.refusals, {"UNAUTHENTICATED": 3})

    def test_a_request_with_a_valid_token_is_answered(self) -> None:
        for header in (f"Bearer {TOKEN}", f"bearer {TOKEN}"):
            self.assertEqual(self.get(Authorization=header).status, 200)

    def test_health_checks_and_the_page_need_no_token(self) -> None:
        for target in ("/health", "/", "/static/page.js"):
            self.assertEqual(self.get(target).status, 200)

    def test_a_token_that_is_only_partly_correct_is_answered_with_401(self) -> None:
        for wrong in (TOKEN[:-1], TOKEN + "0", TOKEN.lower(), TOKEN[1:], "0", f"{TOKEN},{TOKEN}", f"{TOKEN} {TOKEN}"):
            answer = self.get(Authorization=f"Bearer {wrong}")
            self.assertEqual((answer.status, answer.json["error"]["code"]), (401, "UNAUTHENTICATED"))
            self.assertNotIn(wrong, answer.body.decode())

    def test_two_tokens_are_answered_with_401_even_if_both_are_valid(self) -> None:
        for lines in (
            (f"Authorization: Bearer {TOKEN}", f"Authorization: Bearer {TOKEN}"),
            (f"Authorization: Bearer {TOKEN}", "Authorization: Bearer other"),
            (f"Authorization: Bearer {TOKEN}, Bearer {TOKEN}",),
        ):
            self.assertEqual(self.raw(*lines).status, 401)

    def test_tokens_in_urls_cookies_and_other_headers_are_ignored(self) -> None:
        for target in (f"/api/stats?token={TOKEN}", f"/api/stats?access_token={TOKEN}&authorization=Bearer%20{TOKEN}"):
            self.assertEqual(self.get(target).status, 401)
        self.assertEqual(self.get(Cookie=f"token={TOKEN}").status, 401)
        self.assertEqual(self.get(Sec_WebSocket_Protocol=f"{SUBPROTOCOL}, bearer.{TOKEN}").status, 401)
        self.assertEqual(self.get(Proxy_Authorization=f"Bearer {TOKEN}").status, 401)

    def test_a_password_for_a_proxy_is_no_token(self) -> None:
        for _ in range(MAX_BURST * 2):
            answer = self.get(Authorization="Basic YW5uOnNlY3JldA==")
            self.assertEqual((answer.status, answer.json["error"]["code"]), (401, "UNAUTHENTICATED"))
            self.assertIn("a token is required", answer.json["error"]["message"])
        answer = self.get(Authorization="Basic YW5uOnNlY3JldA==", User_Agent="Mozilla/5.0 (X11)")
        self.assertEqual((answer.status, answer.json["error"]["code"]), (403, "UNAUTHENTICATED"), "for a browser")
        self.assertEqual(self.get(Authorization="Basic YW5uOnNlY3JldA==", Vizd_Token=TOKEN).status, 200)
        self.assertEqual(self.get(Authorization=f"Bearer {TOKEN}", Vizd_Token=TOKEN).status, 401, "two tokens")

    def test_a_preflight_request_needs_no_token(self) -> None:
        browser = Browser(self.root, self.clock)
        browser.ask("/api/stats", "OPTIONS", Origin="http://localhost:3000")
        self.assertEqual(browser.heard().status, 204)
        answer = browser.get("/api/stats", Origin="http://localhost:3000")
        self.assertEqual((answer.status, answer.headers["access-control-allow-origin"]), (401, "http://localhost:3000"))

    def test_a_host_or_origin_that_is_not_allowed_is_403_whatever_the_token(self) -> None:
        for headers in ({"Host": "evil.example"}, {"Origin": "http://evil.example"}):
            self.assertEqual(self.get(Authorization=f"Bearer {TOKEN}", **headers).status, 403)

    def test_too_many_invalid_tokens_are_answered_with_429_and_the_connection_is_closed(self) -> None:
        statuses = [self.get(Authorization="Bearer wrong").status for _ in range(MAX_BURST + 5)]
        self.assertEqual(statuses, [401] * MAX_BURST + [429] * 5)
        browser = Browser(self.root, self.clock)
        answer = browser.get("/api/stats", Authorization="Bearer wrong")
        self.assertEqual((answer.json["error"]["code"], answer.headers["retry-after"]), ("wrong_tokens", "1"))
        self.assertTrue(browser.transport.is_gone)
        self.assertEqual(self.get(Authorization=f"Bearer {TOKEN}").status, 200, "valid tokens are still accepted")
        self.clock.advance(1)
        self.assertEqual(self.get(Authorization="Bearer wrong").status, 401)

    def test_missing_tokens_do_not_count_as_invalid(self) -> None:
        self.assertEqual({self.get().status for _ in range(MAX_BURST * 2)}, {401})


class DaemonTests(TestCase):
    """``--token-file``, over real sockets."""

    timeout = 120

    @contextlib.contextmanager
    def daemon(self) -> Iterator[Daemon]:
        self.path = Path(self.mktemp()).absolute()
        self.path.write_text(f"{TOKEN}\n")
        daemon = Daemon(*both_ports(self.path))
        try:
            yield daemon
        finally:
            daemon.kill()

    def refusal(self, daemon: Daemon, **options: Any) -> int:
        with self.assertRaises(InvalidStatus) as raised, daemon.watch(**options):
            pass
        return raised.exception.response.status_code

    def test_a_token_is_required_and_appears_neither_in_the_log_nor_in_the_stats(self) -> None:
        mine = {"Authorization": f"Bearer {TOKEN}"}
        with self.daemon() as daemon:
            for path in (*PATHS, "/nowhere"):
                self.assertEqual(daemon.get(path)[0], 401, path)
                self.assertNotEqual(daemon.get(path, **mine)[0], 401, path)
            for path in ("/health", "/ready"):
                self.assertEqual(daemon.get(path)[0], 200, path)

            self.assertEqual(self.refusal(daemon), 401)
            self.assertEqual(self.refusal(daemon, query=f"?token={TOKEN}"), 401)
            for wrong in (f"bearer.{TOKEN}x", f"Bearer.{TOKEN}", TOKEN, "bearer."):
                self.assertEqual(self.refusal(daemon, subprotocols=[SUBPROTOCOL, wrong]), 401)
            both = [SUBPROTOCOL, f"bearer.{TOKEN}", f"bearer.{TOKEN}"]
            self.assertEqual(self.refusal(daemon, subprotocols=both), 401)

            for options in (
                {"subprotocols": [SUBPROTOCOL, f"bearer.{TOKEN}"]},
                {"subprotocols": [f"bearer.{TOKEN}", SUBPROTOCOL]},
                {"subprotocols": [SUBPROTOCOL], "additional_headers": mine},
            ):
                with daemon.watch(**options) as ws:
                    self.assertEqual((hear(ws)["type"], ws.subprotocol), ("connected", SUBPROTOCOL))
            with daemon.watch(subprotocols=[f"bearer.{TOKEN}"]) as ws:
                self.assertEqual((hear(ws)["type"], ws.subprotocol), ("connected", None))

            stats = daemon.get("/api/stats", **mine)[1]
            self.assertGreater(stats["refusals"]["UNAUTHENTICATED"], len(PATHS))
            self.assertEqual(daemon.end(), 0)
            said = "\n".join(daemon.lines) + str(stats)
        self.assertIn("invalid tokens since the last report: ", said)
        self.assertNotIn(TOKEN, said)

    def test_the_previous_tokens_stay_valid_until_the_file_has_new_ones(self) -> None:
        def status(token: str) -> int:
            return int(daemon.get("/api/stats", Authorization=f"Bearer {token}")[0])

        with self.daemon() as daemon:
            self.assertEqual((status(TOKEN), status(token_named("newer"))), (200, 401))
            self.path.unlink()
            daemon.wait_until(lambda: (status(TOKEN), daemon.has_said("No such file"))[1])
            self.assertEqual(status(TOKEN), 200)
            self.path.write_text(token_named("newer"))
            daemon.wait_until(lambda: status(token_named("newer")) == 200)
            self.assertIn(status(TOKEN), (401, 429), "there were many invalid tokens before")

    def test_the_daemon_does_not_start_with_an_invalid_token_file(self) -> None:
        path = Path(self.mktemp()).absolute()
        path.write_text(f"{TOKEN}\nsec ret\n")
        for flags in ((), ("--check",)):
            ended = run_to_end(*both_ports(path), *flags)
            self.assertEqual(ended.returncode, 1)
            self.assertIn("line 2 is not a valid token", ended.stdout + ended.stderr)
            self.assertNotIn("ret", (ended.stdout + ended.stderr).replace("returned", ""))
