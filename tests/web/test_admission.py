"""Tests of ``vizd.web.admission``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.access.forwarded import parse_network
from vizd.access.hosts import parse_origin
from vizd.web.admission import Admission, Refused, is_loopback

PEER = "10.9.9.9"


class HostTests(SynchronousTestCase):
    """Tests of ``check_host``."""

    def allowed(self, admission: Admission, header: str | None) -> bool:
        try:
            admission.check_host(header)
        except Refused as why:
            self.assertEqual((why.status, why.code), (403, "host"))
            return False
        return True

    def assert_allowed(self, admission: Admission, *headers: str | None) -> None:
        for header in headers:
            self.assertTrue(self.allowed(admission, header), header)

    def assert_refused(self, admission: Admission, *headers: str | None) -> None:
        for header in headers:
            self.assertFalse(self.allowed(admission, header), header)

    def test_loopback_names_are_allowed_on_any_port_and_in_any_case(self) -> None:
        self.assert_allowed(
            Admission(), "localhost", "localhost:9090", "LocalHost:1", "localhost.", "127.0.0.1", "127.0.0.1:80",
            "[::1]", "[::1]:9090", "localhost:",
        )  # fmt: skip

    def test_other_names_are_refused(self) -> None:
        self.assert_refused(
            Admission(), None, "", "evil.example", "evil.example:9090", "localhost.evil.example", "xlocalhost",
            "127.0.0.1.evil.example", "127.0.0.2", "10.0.0.1", "[::2]", "0.0.0.0", "[::]", "::1", "127.1",
        )  # fmt: skip

    def test_malformed_hosts_are_refused(self) -> None:
        self.assert_refused(
            Admission(), "user@localhost", "localhost/", "localhost?", "localhost#", "local host", " localhost",
            "localhost:99999", "localhost:-1", "localhost:x", "localhost:80:80", "[::1", "::1]", "[::1]x",
            "[localhost]", ":9090", "@", "//localhost", "localhost\\evil.example", "localhost,evil.example",
            "\x00", "http://localhost",
            "localhost\t", "l\u00f6calhost", "\uff4cocalhost",
        )  # fmt: skip

    def test_the_address_of_the_interface_is_allowed(self) -> None:
        admission = Admission(interfaces=["10.1.2.3", "fd00::7"])
        self.assert_allowed(admission, "10.1.2.3:9090", "[fd00::7]:9090", "[FD00::7]", "localhost")
        self.assert_refused(admission, "10.1.2.4", "[fd00::8]")

    def test_on_all_interfaces_all_addresses_but_no_names_are_allowed(self) -> None:
        for wildcard in ("0.0.0.0", "::"):
            admission = Admission(interfaces=[wildcard])
            self.assert_allowed(admission, "10.1.2.3", "10.1.2.3:9090", "[fd00::7]:1", "[FD00:0::7]:1")
            self.assert_refused(admission, "evil.example", "10.1.2.3.evil.example", "127.1", "0x7f000001", "10", "")

    def test_on_one_interface_other_addresses_are_not_allowed(self) -> None:
        self.assert_refused(Admission(interfaces=["127.0.0.1"]), "10.1.2.3")

    def test_more_names_can_be_allowed_on_any_port(self) -> None:
        admission = Admission(hosts=frozenset({"vizd.example"}))
        self.assert_allowed(admission, "vizd.example", "VIZD.example:8443", "vizd.example.", "localhost")
        self.assert_refused(admission, "x.vizd.example", "vizd.example.com")

    @given(st.text(max_size=40))
    def test_any_text_is_allowed_or_refused(self, header: str) -> None:
        self.allowed(Admission(interfaces=["0.0.0.0"]), header)


class OriginTests(SynchronousTestCase):
    """Tests of ``check_origin``."""

    def allowed(self, admission: Admission, origin: str | None, host: str | None = "localhost:9090") -> bool:
        try:
            admission.check_origin(origin, host, PEER)
        except Refused as why:
            self.assertEqual((why.status, why.code), (403, "origin"))
            return False
        return True

    def assert_allowed(self, admission: Admission, *origins: str | None, host: str | None = "localhost:9090") -> None:
        for origin in origins:
            self.assertTrue(self.allowed(admission, origin, host), origin)

    def assert_refused(self, admission: Admission, *origins: str | None, host: str | None = "localhost:9090") -> None:
        for origin in origins:
            self.assertFalse(self.allowed(admission, origin, host), origin)

    def test_a_request_without_an_origin_is_allowed(self) -> None:
        self.assert_allowed(Admission(), None)
        self.assert_allowed(Admission(origins=frozenset()), None, host=None)

    def test_by_default_loopback_origins_are_allowed_on_any_port(self) -> None:
        self.assert_allowed(
            Admission(), "http://localhost", "https://localhost:3000", "http://127.0.0.1:5173", "http://[::1]:8080",
            "https://[::1]", "HTTP://LOCALHOST:1",
        )  # fmt: skip

    def test_other_origins_are_refused(self) -> None:
        self.assert_refused(
            Admission(), "http://evil.example", "https://localhost.evil.example", "http://127.0.0.2", "null", "",
            "file://", "file:///localhost", "ws://localhost", "chrome-extension://abc", "localhost", "//localhost",
            "http://localhost/", "http://localhost/x", "http://user@localhost", "http://", "http://localhost:99999",
            "http://localhost http://evil.example", "http:localhost", "http://[::1", "data:text/html,x", "https://\x00",
        )  # fmt: skip

    def test_the_origin_of_the_daemon_is_allowed(self) -> None:
        self.assert_allowed(Admission(), "http://10.1.2.3:9090", host="10.1.2.3:9090")
        self.assert_allowed(Admission(origins=frozenset()), "http://10.1.2.3:9090", host="10.1.2.3:9090")
        self.assert_allowed(Admission(), "http://vizd.example", host="vizd.example")
        self.assert_allowed(Admission(), "http://vizd.example", host="vizd.example:80")
        self.assert_allowed(Admission(), "https://vizd.example", host="vizd.example:443")
        self.assert_allowed(Admission(), "https://vizd.example:443", host="VIZD.example")
        self.assert_allowed(Admission(), "https://vizd.example", host="vizd.example")
        self.assert_allowed(Admission(), "http://[fd00::7]:9090", host="[fd00::7]:9090")

    def test_another_port_or_host_is_another_origin(self) -> None:
        self.assert_refused(
            Admission(), "http://10.1.2.3:9091", "http://10.1.2.3", "http://10.1.2.4:9090", host="10.1.2.3:9090"
        )
        self.assert_refused(Admission(), "https://vizd.example", host="vizd.example:80")
        for host in ("", None, "[", "http://evil.example"):
            self.assert_refused(Admission(), "http://evil.example", host=host)

    def test_if_a_trusted_proxy_leaves_out_the_port_any_port_of_the_host_is_allowed(self) -> None:
        own, other = "https://vizd.example:8443", "https://evil.example:8443"
        admission = Admission(origins=frozenset(), trusted_proxies=frozenset({parse_network(PEER)}))
        self.assert_allowed(admission, own, host="vizd.example")
        self.assert_refused(admission, other, host="vizd.example")
        self.assert_refused(admission, own, host="vizd.example:443")
        self.assert_refused(Admission(trusted_proxies=frozenset({parse_network("10.9.9.8")})), own, host="vizd.example")

    def test_the_origin_of_an_app_is_allowed_only_by_its_name(self) -> None:
        listed = Admission(origins=frozenset([parse_origin("tauri://localhost")]))
        listed.check_origin("tauri://localhost", "localhost", "127.0.0.1")
        self.assertRaises(Refused, listed.check_origin, "other://localhost", "localhost", "127.0.0.1")
        self.assertRaises(Refused, Admission().check_origin, "tauri://localhost", "localhost", "127.0.0.1")

    def test_a_list_of_origins_replaces_the_loopback_origins(self) -> None:
        admission = Admission(origins=frozenset({parse_origin("https://dash.example"), parse_origin("http://a:81")}))
        self.assert_allowed(admission, "https://dash.example", "https://DASH.example:443", "http://a:81")
        self.assert_refused(
            admission, "http://dash.example", "https://dash.example:444", "https://x.dash.example", "http://a",
            "http://localhost:3000", "null",
        )  # fmt: skip
        self.assert_allowed(admission, "http://localhost:9090")

    @given(st.text(max_size=40), st.text(max_size=20))
    def test_any_text_is_allowed_or_refused(self, origin: str, host: str) -> None:
        self.allowed(Admission(), origin, host)
        self.allowed(Admission(), f"http://{origin}", host)


class LoopbackTests(SynchronousTestCase):
    def test_a_missing_or_invalid_host_is_not_loopback(self) -> None:
        hosts = ("localhost:9090", "vizd.example", None, "[::1")
        self.assertEqual([is_loopback(each) for each in hosts], [True, False, False, False])
