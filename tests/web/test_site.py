"""Tests of ``vizd.web.site``."""

import tracemalloc

from twisted.internet.task import Clock
from twisted.logger import LogLevel
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.server import Request

from tests.support.log_lines import logged
from tests.support.web.memory_http import Browser
from tests.support.web.parts import some_parts
from vizd.web.admission import Admission, Refused
from vizd.web.base_endpoint import Endpoint
from vizd.web.endpoints.monitoring import HealthEndpoint, StatsEndpoint
from vizd.web.http_channel import (
    HEADERS_TIMEOUT_S,
    IDLE_TIMEOUT_S,
    MAX_HEADER_BYTES,
    MAX_INVALID_ESCAPES,
    MAX_PARAMETERS,
    REQUEST_TIMEOUT_S,
)
from vizd.web.query import InvalidParameter
from vizd.web.site import Root, with_gzip


class _Broken(Endpoint):
    """Fails."""

    def get(self, request: Request) -> bytes:
        raise KeyError("secret")


class _Wrong(Endpoint):
    """Reports an invalid parameter."""

    def get(self, request: Request) -> bytes:
        raise InvalidParameter("limit: 'x' is wrong: use a number")


class _Unchecked(Endpoint):
    """Fails on a value that it has not checked."""

    def get(self, request: Request) -> bytes:
        raise ValueError("year 10000 is out of range")


class _Full(Endpoint):
    """Is busy."""

    def get(self, request: Request) -> bytes:
        raise Refused(503, "busy", "try again", 7)


class SiteTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.admission = Admission()
        self.root = Root(self.admission)
        self.root.add_endpoint(
            "/api/stats", StatsEndpoint(some_parts(self.admission, stats=lambda: {"name": "süß", "n": 1}))
        )
        self.root.add_endpoint(
            "/health", HealthEndpoint(some_parts(self.admission, health=lambda: (503, {"status": "unhealthy"})))
        )
        self.root.add_endpoint("/broken", _Broken(self.admission))
        self.root.add_endpoint("/wrong", _Wrong(self.admission))
        self.root.add_endpoint("/full", _Full(self.admission))
        self.clock = Clock()
        self.browser = Browser(self.root, self.clock)

    def test_an_endpoint_answers_in_json(self) -> None:
        answer = self.browser.get("/api/stats")
        self.assertEqual((answer.status, answer.json), (200, {"name": "süß", "n": 1}))
        self.assertEqual(answer.headers["content-type"], "application/json")
        self.assertEqual(answer.headers["cache-control"], "no-store")
        self.assertEqual(answer.headers["x-content-type-options"], "nosniff")

    def test_a_health_check_is_answered_for_any_host(self) -> None:
        for headers in ({}, {"Host": "evil.example"}, {"Host": "-"}, {"Origin": "http://evil.example"}):
            answer = self.browser.get("/health", **headers)
            self.assertEqual((answer.status, answer.json), (503, {"status": "unhealthy"}))

    def test_an_unknown_path_is_answered_with_404_and_the_known_paths(self) -> None:
        for path in ("/", "/api", "/api/stats/", "/api/statsx", "/api//stats", "/api/stats/x", "/%00", "/a%ff"):
            answer = self.browser.get(path)
            self.assertEqual((answer.status, answer.json["error"]["code"]), (404, "not_found"), path)
            self.assertIn("see /api/stats, /health, ", answer.json["error"]["message"])

    def test_an_unknown_path_is_answered_with_404_for_any_method(self) -> None:
        self.browser.ask("/nowhere", "POST")
        self.assertEqual(self.browser.heard().status, 404)

    def test_a_query_does_not_change_the_path(self) -> None:
        self.assertEqual(self.browser.get("/api/stats?_x=/y").status, 200)

    def test_other_methods_are_answered_with_405_and_the_allowed_methods(self) -> None:
        for method in ("POST", "PUT", "DELETE", "PATCH", "TRACE", "BREW", "get"):
            self.browser.ask("/api/stats", method)
            answer = self.browser.heard()
            self.assertEqual((answer.status, answer.headers["allow"]), (405, "GET, HEAD, OPTIONS"), method)
            self.assertEqual(answer.json["error"]["code"], "method")

    def test_head_has_the_headers_of_get_and_no_body(self) -> None:
        for path, status in (("/api/stats", 200), ("/nowhere", 404), ("/health", 503), ("/broken", 500)):
            get = self.browser.get(path)
            self.browser.ask(path, "HEAD")
            head = self.browser.heard(to_head=True)
            self.assertEqual((head.status, head.body, head.rest), (status, b"", b""))
            for name in ("content-type", "content-length"):
                self.assertEqual(head.headers[name], get.headers[name])
        self.flushLoggedErrors(KeyError)

    def test_an_invalid_parameter_is_answered_with_400_and_its_name(self) -> None:
        answer = self.browser.get("/wrong")
        self.assertEqual(
            (answer.status, answer.json),
            (400, {"error": {"code": "parameter", "message": "limit: 'x' is wrong: use a number"}}),
        )

    def test_another_value_error_is_logged_and_answered_with_400(self) -> None:
        self.root.add_endpoint("/unchecked", _Unchecked(self.admission))
        answer = self.browser.get("/unchecked")
        self.assertEqual((answer.status, answer.json["error"]["code"]), (400, "parameter"))
        self.assertEqual(len(self.flushLoggedErrors(ValueError)), 1)

    def test_the_answer_503_has_retry_after(self) -> None:
        answer = self.browser.get("/full")
        self.assertEqual((answer.status, answer.headers["retry-after"]), (503, "7"))
        self.assertEqual(answer.json, {"error": {"code": "busy", "message": "try again"}})

    def test_an_error_is_logged_and_answered_with_500_without_details(self) -> None:
        answer = self.browser.get("/broken")
        self.assertEqual((answer.status, answer.json["error"]["code"]), (500, "internal"))
        self.assertNotIn("secret", answer.body.decode())
        self.assertEqual(len(self.flushLoggedErrors(KeyError)), 1)
        self.assertEqual(self.browser.get("/api/stats").status, 200)

    def test_a_host_or_origin_that_is_not_allowed_is_403(self) -> None:
        for headers, code in (
            ({"Host": "evil.example"}, "host"),
            ({"Host": ""}, "host"),
            ({"Host": "\xff\xfe"}, "host"),
            ({"Origin": "http://evil.example"}, "origin"),
            ({"Origin": "null"}, "origin"),
            ({"Origin": ""}, "origin"),
            ({"Origin": "http://\xff"}, "origin"),
        ):
            for path in ("/api/stats", "/nowhere"):
                answer = self.browser.get(path, **headers)
                self.assertEqual((answer.status, answer.json["error"]["code"]), (403, code), headers)
                self.assertNotIn("access-control-allow-origin", answer.headers)
                self.assertIn("--allowed-", answer.json["error"]["message"])

    def test_a_request_with_no_or_two_host_headers_is_400(self) -> None:
        for count in (0, 2):
            self.browser.send(b"GET /api/stats HTTP/1.1\r\n" + b"Host: localhost\r\n" * count + b"\r\n")
            answer = self.browser.heard()
            self.assertEqual((answer.status, answer.json["error"]["code"]), (400, "host"))
            self.assertIn(f"{count} Host headers", answer.json["error"]["message"])

    def test_a_target_with_a_host_replaces_the_host_header(self) -> None:
        for target, host, status in (
            ("http://localhost:9090/api/stats?_x=1", "evil.example", 200),
            ("HTTP://localhost/api/stats", "localhost", 200),
            ("http://evil.example/api/stats", "localhost", 403),
            ("http://user@localhost/api/stats", "localhost", 403),
            ("http://localhost", "localhost", 404),
            ("http://localhost?x=/api/stats", "localhost", 404),
        ):
            self.assertEqual(self.browser.get(target, Host=host).status, status, target)

    def test_a_doubled_first_slash_is_ignored(self) -> None:
        self.assertEqual(self.browser.get("//api/stats").status, 200)

    def test_any_connection_header_can_close_the_connection(self) -> None:
        for lines in (
            "Connection: close\r\nConnection: x",
            "Connection: x\r\nConnection: close",
            "Connection: x,Close",
        ):
            browser = Browser(self.root, self.clock)
            browser.send(f"GET /api/stats HTTP/1.1\r\nHost: localhost\r\n{lines}\r\n\r\n".encode())
            self.assertEqual(browser.heard().headers["connection"], "close")
            self.assertTrue(browser.transport.is_gone)

    def test_head_with_gzip_has_no_body(self) -> None:
        self.root.add_endpoint("/packed", with_gzip(StatsEndpoint(some_parts(self.admission, stats=lambda: {"n": 1}))))
        for accepted, encoding in (("gzip", "gzip"), ("gzip;q=0.5", "gzip"), ("gzip ; q=0", None), ("br", None)):
            get = self.browser.get("/packed", Accept_Encoding=accepted)
            self.browser.ask("/packed", "HEAD", Accept_Encoding=accepted)
            head = self.browser.heard(to_head=True)
            self.assertEqual((head.status, head.rest), (200, b""))
            for name in ("content-encoding", "content-length", "content-type"):
                self.assertEqual(head.headers.get(name), get.headers.get(name), (accepted, name))
            self.assertEqual(head.headers.get("content-encoding"), encoding)

    def test_refusals_are_counted_by_reason(self) -> None:
        for path, headers in (("/x", {}), ("/full", {}), ("/full", {}), ("/x", {"Host": "evil"})):
            self.browser.get(path, **headers)
        self.assertEqual(self.admission.refusals, {"not_found": 1, "busy": 2, "host": 1})

    def test_an_allowed_origin_may_read_the_answer(self) -> None:
        for origin in ("http://localhost:3000", "http://localhost:9090"):
            for path, status in (("/api/stats", 200), ("/wrong", 400), ("/nowhere", 404)):
                answer = self.browser.get(path, Origin=origin)
                self.assertEqual((answer.status, answer.headers["access-control-allow-origin"]), (status, origin))
                self.assertEqual(answer.headers["vary"], "Origin")
        self.assertNotIn("access-control-allow-origin", self.browser.get("/api/stats").headers)

    def test_a_preflight_of_an_allowed_origin_is_204(self) -> None:
        self.browser.ask("/api/stats", "OPTIONS", Origin="http://localhost:3000", Access_Control_Request_Method="GET")
        answer = self.browser.heard()
        self.assertEqual((answer.status, answer.body), (204, b""))
        self.assertEqual(answer.headers["access-control-allow-headers"], "authorization, accept")
        self.assertEqual(answer.headers["access-control-allow-origin"], "http://localhost:3000")
        self.assertIn("GET", answer.headers["access-control-allow-methods"])
        self.assertNotIn("content-length", answer.headers, "RFC 9110, 8.6")
        self.assertEqual(self.browser.get("/api/stats").status, 200, "the connection stays open")

    def test_only_an_allowed_origin_may_read_a_health_check(self) -> None:
        for origin, allowed in (("http://localhost:5173", "http://localhost:5173"), ("http://example.org", None)):
            answer = self.browser.get("/health", Origin=origin)
            self.assertEqual((answer.status, answer.headers.get("access-control-allow-origin")), (503, allowed))

    def test_a_preflight_allows_any_header(self) -> None:
        requested = "X-Requested-With, content-type, no name"
        self.browser.ask("/health", "OPTIONS", Origin="http://localhost:5173", Access_Control_Request_Headers=requested)
        allowed = self.browser.heard().headers["access-control-allow-headers"]
        self.assertEqual(allowed, "authorization, accept, x-requested-with, content-type")

    def test_an_unknown_parameter_of_the_health_check_is_ignored_and_logged(self) -> None:
        with logged() as lines:
            self.assertEqual(self.browser.get("/health?pretty=1").status, self.browser.get("/health").status)
        [warning] = [text for level, text in lines if level is LogLevel.warn]
        self.assertRegex(warning, "^/health ignores the parameter 'pretty' of .*: it has no parameters")

    def test_http_1_0_needs_no_host(self) -> None:
        self.browser.send(b"GET /api/stats HTTP/1.0\r\n\r\n")
        self.assertEqual(self.browser.heard().status, 200)

    def test_a_preflight_of_another_origin_is_403(self) -> None:
        self.browser.ask("/api/stats", "OPTIONS", Origin="http://evil.example")
        answer = self.browser.heard()
        self.assertEqual((answer.status, answer.json["error"]["code"]), (403, "origin"))

    def test_a_body_of_any_size_is_ignored_and_not_kept(self) -> None:
        chunk = b"x" * 65_536
        for head, wrap in (
            (b"Content-Length: %d" % (len(chunk) * 400), lambda data: data),
            (b"Transfer-Encoding: chunked", lambda data: b"%x\r\n%s\r\n" % (len(data), data)),
        ):
            self.browser.send(b"POST /api/stats HTTP/1.1\r\nHost: localhost\r\n" + head + b"\r\n\r\n")
            tracemalloc.start()
            try:
                for _ in range(400):
                    self.browser.send(wrap(chunk))
                kept = tracemalloc.get_traced_memory()[0]
            finally:
                tracemalloc.stop()
            self.assertLess(kept, 1 << 20)
            if b"chunked" in head:
                self.browser.send(b"0\r\n\r\n")
            self.assertEqual(self.browser.heard().status, 405)

    def test_form_data_is_ignored(self) -> None:
        for kind in (
            "application/x-www-form-urlencoded",
            "multipart/form-data; boundary=x",
            "multipart/form-data",
            ";",
        ):
            self.browser.ask("/api/stats", "POST", b"from=x", Content_Type=kind)
            self.assertEqual(self.browser.heard().status, 405)

    def test_the_body_of_a_get_request_is_ignored(self) -> None:
        self.browser.ask("/api/stats", body=b'{"a":1}')
        self.assertEqual(self.browser.heard().status, 200)

    def test_requests_on_one_connection_are_answered_in_order(self) -> None:
        for path in ("/api/stats", "/nowhere"):
            self.browser.ask(path)
        raw = self.browser.transport.value()
        self.assertLess(raw.index(b"200 OK"), raw.index(b"404 Not Found"))

    def test_slow_headers_time_out(self) -> None:
        self.browser.send(b"GET /api/stats HTTP/1.1\r\n")
        for second in range(HEADERS_TIMEOUT_S - 1):
            self.clock.advance(1)
            self.browser.send(b"X-%d: y\r\n" % second)
        self.assertFalse(self.browser.transport.is_gone)
        self.clock.advance(1)
        self.assertTrue(self.browser.transport.is_gone)

    def test_a_slow_body_times_out(self) -> None:
        self.browser.send(b"POST /api/stats HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\n")
        for _ in range(REQUEST_TIMEOUT_S - 1):
            self.clock.advance(1)
            self.browser.send(b"x")
        self.assertFalse(self.browser.transport.is_gone)
        self.clock.advance(1)
        self.assertTrue(self.browser.transport.is_gone)

    def test_an_idle_connection_times_out(self) -> None:
        self.clock.advance(HEADERS_TIMEOUT_S - 1)
        self.browser.get("/api/stats")
        self.clock.advance(IDLE_TIMEOUT_S - 1)
        self.assertFalse(self.browser.transport.is_gone)
        self.clock.advance(1)
        self.assertTrue(self.browser.transport.is_gone)
        silent = Browser(self.root, self.clock)
        self.clock.advance(HEADERS_TIMEOUT_S)
        self.assertTrue(silent.transport.is_gone)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_a_client_that_asks_once_a_minute_keeps_its_connection(self) -> None:
        for _ in range(3):
            self.assertEqual(self.browser.get("/api/stats").status, 200)
            self.clock.advance(61)
            self.assertFalse(self.browser.transport.is_gone)

    def test_a_slow_body_of_a_later_request_times_out(self) -> None:
        self.browser.get("/api/stats")
        self.browser.send(b"POST /api/stats HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\n")
        self.clock.advance(REQUEST_TIMEOUT_S)
        self.assertTrue(self.browser.transport.is_gone)

    def test_slow_headers_of_a_later_request_time_out(self) -> None:
        self.browser.get("/api/stats")
        self.clock.advance(REQUEST_TIMEOUT_S - 1)
        self.browser.send(b"GET ")
        self.clock.advance(HEADERS_TIMEOUT_S - 1)
        self.browser.send(b"/api")
        self.assertFalse(self.browser.transport.is_gone)
        self.clock.advance(1)
        self.assertTrue(self.browser.transport.is_gone)

    def test_a_folded_header_is_refused(self) -> None:
        self.browser.send(b"GET /api/stats HTTP/1.1\r\nHost: localhost\r\n folded\r\n\r\n")
        self.assertEqual(self.browser.heard().status, 400)

    def test_too_many_parameters_are_400(self) -> None:
        for mark in "&;":
            self.assertEqual(self.browser.get("/api/stats?" + mark.join(["_=1"] * MAX_PARAMETERS)).status, 200)
            answer = self.browser.get("/api/stats?" + mark.join(["_=1"] * (MAX_PARAMETERS + 1)))
            self.assertEqual((answer.status, answer.json["error"]["code"]), (400, "parameter"))
            self.assertIn(f"over {MAX_PARAMETERS} parameters", answer.json["error"]["message"])

    def test_too_many_invalid_escapes_are_400(self) -> None:
        self.assertEqual(self.browser.get("/api/stats?_a=" + "%2C" * 10_000 + "%" * MAX_INVALID_ESCAPES).status, 200)
        too_many = "%" * (MAX_INVALID_ESCAPES + 1)
        for target in f"/api/stats?_a={too_many}", f"/{too_many}", f"/api/stats{too_many}", f"/unknown{too_many}":
            answer = self.browser.get(target)
            self.assertEqual((answer.status, answer.json["error"]["code"]), (400, "parameter"))
            self.assertIn("write a percent sign as %25", answer.json["error"]["message"])

    def test_data_that_is_not_http_is_answered_with_400_and_the_connection_is_closed(self) -> None:
        for raw in (b"hello\r\n\r\n", b"\x16\x03\x01\x02\x00\x01\r\n\r\n", b"GET / HTTP/9\r\n\r\n", b"GET\r\n\r\n"):
            browser = Browser(self.root, self.clock)
            browser.send(raw)
            self.assertTrue(browser.transport.value().startswith(b"HTTP/1.1 400 "), browser.transport.value())
            self.assertTrue(browser.transport.is_gone)

    def test_a_request_line_for_ten_thousand_nodes_fits(self) -> None:
        nodes = ",".join(str(2**32 - 1 - number) for number in range(10_000))
        self.assertGreater(len(nodes), 100_000)
        self.assertEqual(self.browser.get(f"/api/stats?_nodes={nodes}").status, 200)

    def test_headers_that_are_too_long_are_refused_and_closed(self) -> None:
        line = b"GET /" + b"x" * MAX_HEADER_BYTES
        many = b"GET / HTTP/1.1\r\n" + b"".join(b"X-%d: %s\r\n" % (at, b"y" * 1_000) for at in range(200))
        for raw in (line, line + b" HTTP/1.1\r\n\r\n", many):
            browser = Browser(self.root, self.clock)
            browser.send(raw)
            status = browser.transport.value().split()[1]
            self.assertIn(status, (b"400", b"431"))
            self.assertTrue(browser.transport.is_gone)

    def test_http_1_0_is_answered_too(self) -> None:
        self.browser.send(b"GET /api/stats HTTP/1.0\r\nHost: localhost\r\n\r\n")
        self.assertEqual(self.browser.heard().status, 200)
        self.assertTrue(self.browser.transport.is_gone)
