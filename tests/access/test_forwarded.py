"""Tests of ``vizd.access.forwarded``."""

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.access.forwarded import MAX_PROXIES, MAX_READ_CHARS, Client, find_client, parse_network

TRUSTED = frozenset(map(parse_network, ("127.0.0.1", "10.0.0.0/8", "fd00::/8")))


def client(*, peer: str = "127.0.0.1", **headers: str | list[str]) -> Client:
    """Return the client for headers such as ``x_forwarded_for``."""

    def values(name: str) -> list[str]:
        value = headers.get(name.replace("-", "_"), [])
        return [value] if isinstance(value, str) else value

    return find_client(TRUSTED, peer, values)


class ForwardedTests(SynchronousTestCase):
    def test_the_last_address_that_is_not_a_proxy_is_the_client(self) -> None:
        for text, address in (
            ("203.0.113.7", "203.0.113.7"),
            ("192.0.2.1, 203.0.113.7", "203.0.113.7"),
            ("192.0.2.1, 203.0.113.7, 10.1.2.3", "203.0.113.7"),
            ("10.1.2.4,10.1.2.3", "10.1.2.4"),
            ("203.0.113.7:4711", "203.0.113.7"),
            ("2001:db8::1", "2001:db8::1"),
            ("[2001:db8::1]:4711", "2001:db8::1"),
            ("::ffff:203.0.113.7", "203.0.113.7"),
        ):
            self.assertEqual(client(x_forwarded_for=text), Client(address, is_proxied=True), text)
        self.assertEqual(client(x_forwarded_for=["192.0.2.1", "203.0.113.7"]).address, "203.0.113.7")
        self.assertEqual(client(peer="::ffff:127.0.0.1", x_forwarded_for="203.0.113.7").address, "203.0.113.7")

    def test_forwarded_has_the_same_meaning(self) -> None:
        for text, address, scheme in (
            ("for=203.0.113.7", "203.0.113.7", None),
            ('for=192.0.2.1, For="[2001:db8::1]:4711";Proto=HTTPS;by=10.0.0.1', "2001:db8::1", "https"),
            ('for=192.0.2.1;host="a,b;c", for=203.0.113.7 ; proto=http', "203.0.113.7", "http"),
        ):
            self.assertEqual(client(forwarded=text), Client(address, is_proxied=True, scheme=scheme), text)

    def test_the_headers_of_other_clients_are_ignored(self) -> None:
        peer = "203.0.113.9"
        self.assertEqual(client(peer=peer, x_forwarded_for="1.1.1.1", x_forwarded_proto="https"), Client(peer))

    def test_without_a_usable_header_the_client_is_the_proxy(self) -> None:
        for headers in (
            {},
            {"x_forwarded_for": ""},
            {"x_forwarded_for": "unknown"},
            {"x_forwarded_for": "1.1.1.1, x"},
            {"forwarded": "for=_hidden"},
            {"forwarded": "proto"},
            {"forwarded": 'for="'},
        ):
            self.assertEqual(client(**headers), Client("127.0.0.1"), headers)

    def test_two_headers_that_name_different_clients_are_ignored(self) -> None:
        self.assertEqual(client(x_forwarded_for="192.0.2.1", forwarded="for=203.0.113.7"), Client("127.0.0.1"))
        self.assertEqual(client(x_forwarded_for="192.0.2.1", forwarded="for=192.0.2.1").address, "192.0.2.1")

    def test_the_scheme_is_that_of_the_last_proxy(self) -> None:
        for text, scheme in (("https", "https"), ("http, HTTPS", "https"), ("javascript", None), ("", None)):
            self.assertEqual(client(x_forwarded_proto=text).scheme, scheme)

    def test_a_long_list_is_read_only_at_its_end(self) -> None:
        self.assertEqual(client(x_forwarded_for="192.0.2.1" + ", 10.0.0.1" * MAX_PROXIES).address, "10.0.0.1")

    def test_a_client_cannot_change_the_element_of_the_proxy(self) -> None:
        proxy = 'proto=http;for="[2001:db8::1]"'
        for sent in ('for=192.0.2.66;x="', 'for=192.0.2.66;x="\\', '"', 'x="a", for=192.0.2.66', "a" * 128_000):
            for lines in ([sent, proxy], [f"{sent}, {proxy}"]):
                self.assertEqual(client(forwarded=lines), Client("2001:db8::1", is_proxied=True, scheme="http"))

    def test_a_quoted_value_can_contain_quotes_and_separators(self) -> None:
        for host in (r'"a\";for=192.0.2.66,b"', r'"a\\"', '""'):
            self.assertEqual(client(forwarded=f"for=203.0.113.7;host={host}").address, "203.0.113.7", host)

    def test_only_the_end_of_a_long_header_is_read(self) -> None:
        padding = " " * (MAX_READ_CHARS - len("for=92.0.2.1,for=10.0.0.1"))
        self.assertEqual(client(forwarded=f"xfor=92.0.2.1,{padding}for=10.0.0.1").address, "10.0.0.1")
        padding = " " * (MAX_READ_CHARS - len("92.0.2.1,10.0.0.1"))
        self.assertEqual(client(x_forwarded_for=f"192.0.2.1,{padding}10.0.0.1").address, "10.0.0.1")

    @given(st.text(max_size=60), st.text(max_size=60))
    def test_any_text_has_a_result(self, one: str, other: str) -> None:
        self.assertTrue(client(x_forwarded_for=one, forwarded=other, x_forwarded_proto=one).address)

    def test_a_proxy_can_be_written_as_a_mapped_address(self) -> None:
        self.assertEqual(parse_network("::ffff:10.1.2.3"), parse_network("10.1.2.3"))
        self.assertEqual(parse_network("::ffff:10.0.0.0/104"), parse_network("10.0.0.0/8"))

    def test_the_error_for_something_else_than_an_address_names_it(self) -> None:
        for text in ("proxy.example", "10.0.0.0/33", "10.0.0.*"):
            with self.assertRaisesRegex(ValueError, r"10\.0\.0\.0/8") as raised:
                parse_network(text)
            self.assertIn(repr(text), str(raised.exception))
