"""Tests of the security headers of all kinds of answers."""

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.memory_http import LOCAL, Answer, Browser, Transport
from tests.support.web.parts import some_parts
from vizd.access.hosts import parse_origin
from vizd.web.admission import Admission, Refused
from vizd.web.base_endpoint import Endpoint
from vizd.web.endpoints.monitoring import HealthEndpoint, StatsEndpoint
from vizd.web.endpoints.static_files import page_files
from vizd.web.http_channel import MAX_HEADER_BYTES
from vizd.web.site import Root, make_site, with_gzip


class _Busy(Endpoint):
    """Refuses."""

    def get(self, request: object) -> bytes:
        raise Refused(503, "busy", "try again", 1)


class _Broken(Endpoint):
    """Fails."""

    def get(self, request: object) -> bytes:
        raise KeyError


class HeaderTests(SynchronousTestCase):
    def setUp(self) -> None:
        admission = Admission()
        self.root = Root(admission)
        self.root.add_endpoint("/api/stats", with_gzip(StatsEndpoint(some_parts(admission, stats=dict))))
        self.root.add_endpoint("/health", HealthEndpoint(some_parts(admission, health=lambda: (200, {}))))
        self.root.add_endpoint("/busy", _Busy(admission))
        self.root.add_endpoint("/broken", _Broken(admission))
        for path, file in page_files(admission).items():
            self.root.add_endpoint(path, file)

    def get(self, target: str, **headers: str) -> Answer:
        return Browser(self.root, Clock()).get(target, **headers)

    def policy(self, target: str) -> dict[str, str]:
        parts = self.get(target).headers["content-security-policy"].split(";")
        return {name: value for name, _, value in (part.strip().partition(" ") for part in parts)}

    def test_every_answer_has_security_headers(self) -> None:
        for target, status, headers in (
            ("/api/stats", 200, {}), ("/health", 200, {}), ("/", 200, {}), ("/static/page.js", 200, {}),
            ("/nowhere", 404, {}), ("/busy", 503, {}), ("/broken", 500, {}),
            ("/api/stats", 403, {"Host": "evil.example"}),
            ("/api/stats", 200, {"Accept_Encoding": "gzip", "Origin": "http://localhost:3000"}),
        ):  # fmt: skip
            answer = self.get(target, **headers)
            self.assertEqual(answer.status, status, target)
            for name, right in (
                ("x-content-type-options", "nosniff"), ("x-frame-options", "DENY"), ("referrer-policy", "no-referrer"),
                ("cross-origin-opener-policy", "same-origin"), ("cross-origin-resource-policy", "same-origin"),
                ("server", "norikv-vizd"),
            ):  # fmt: skip
                self.assertEqual(answer.headers[name], right, (target, name))
            policy = answer.headers["content-security-policy"]
            self.assertIn("default-src 'none'", policy)
            self.assertIn("frame-ancestors 'none'", policy)
            self.assertNotIn("strict-transport-security", answer.headers, "there is no TLS")
        self.flushLoggedErrors(KeyError)

    def test_the_page_is_served_behind_a_proxy_that_always_sets_upgrade(self) -> None:
        upgrade = {"Upgrade": "websocket", "Connection": "upgrade"}
        self.assertEqual(self.get("/", **upgrade).status, 200)
        handshake = self.get("/", **upgrade, Sec_WebSocket_Key="A" * 22 + "==")
        self.assertEqual((handshake.status, handshake.json["error"]["code"]), (400, "upgrade"))

    def assert_has_common_headers(self, answer: Answer) -> None:
        expected = self.get("/health").headers
        for name in ("content-type", "content-length", "date", "vary"):
            del expected[name]
        self.assertEqual({name: answer.headers.get(name) for name in expected}, expected)
        self.assertIn("date", answer.headers)

    def test_an_answer_without_an_endpoint_has_the_same_headers(self) -> None:
        for request, status in (
            (b"hello\r\n\r\n", 400),
            (b"GET /" + b"x" * MAX_HEADER_BYTES, 431),
            (b"OPTIONS * HTTP/1.1\r\nHost: localhost\r\n\r\n", 200),
            (b"GET * HTTP/1.1\r\nHost: localhost\r\n\r\n", 405),
        ):
            browser = Browser(self.root)
            browser.send(request)
            answer = browser.heard()
            self.assertEqual(answer.status, status)
            self.assert_has_common_headers(answer)

    def test_the_refusal_of_a_connection_has_the_same_headers(self) -> None:
        site = make_site(self.root, Clock(), max_connections=lambda: 0)
        transport = Transport(hostAddress=LOCAL)
        transport.protocol = site.buildProtocol(LOCAL)
        transport.protocol.makeConnection(transport)
        answer = Answer(transport.value())
        self.assertEqual(answer.status, 503)
        self.assert_has_common_headers(answer)

    def test_the_page_can_use_only_its_own_files_and_daemon(self) -> None:
        policy = self.policy("/")
        self.assertRegex(policy["script-src"], r"^'self' 'sha256-[^' ]+'$")
        for name in ("style-src", "connect-src"):
            self.assertEqual(policy[name], "'self'", name)
        for name in ("default-src", "base-uri", "form-action", "frame-ancestors"):
            self.assertEqual(policy[name], "'none'", name)
        self.assertNotIn("unsafe", str(policy))

    def test_answers_of_the_api_can_load_nothing(self) -> None:
        self.assertEqual(self.policy("/api/stats"), {"default-src": "'none'", "frame-ancestors": "'none'"})

    def test_answers_are_not_cached(self) -> None:
        self.assertEqual(self.get("/api/stats").headers["cache-control"], "no-store")


class CredentialsTests(SynchronousTestCase):
    """``fetch`` with ``credentials: "include"``."""

    def allowed(self, admission: Admission, origin: str) -> list[str | None]:
        """Return the header of a preflight and of a request."""
        root = Root(admission)
        root.add_endpoint("/api/stats", StatsEndpoint(some_parts(admission, stats=dict)))
        browser = Browser(root, Clock())
        browser.ask("/api/stats", "OPTIONS", Origin=origin)
        answers = [browser.heard(), browser.get("/api/stats", Origin=origin)]
        return [answer.headers.get("access-control-allow-credentials") for answer in answers]

    def test_only_a_listed_origin_may_send_credentials(self) -> None:
        admission = Admission(origins=frozenset([parse_origin("https://dash.example")]))
        self.assertEqual(self.allowed(admission, "https://dash.example"), ["true", "true"])
        self.assertEqual(self.allowed(admission, "https://other.example"), [None, None])

    def test_the_pages_that_are_allowed_by_default_may_not(self) -> None:
        self.assertEqual(self.allowed(Admission(), "http://localhost:3000"), [None, None])
