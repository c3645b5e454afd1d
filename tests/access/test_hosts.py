"""Tests of ``vizd.access.hosts``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.access.hosts import parse_host, parse_origin


class ParseTests(SynchronousTestCase):
    """Tests of ``parse_host`` and ``parse_origin``."""

    def test_a_host_is_returned_in_lower_case_without_port_and_brackets(self) -> None:
        for text, right in (("A.example", "a.example"), ("a:80", "a"), ("[FD00::7]:80", "fd00::7"), ("a.", "a")):
            self.assertEqual(parse_host(text), right)

    def test_all_spellings_of_an_ipv6_address_are_the_same_host(self) -> None:
        for text in ("[fd00:0:0:0:0:0:0:7]", "[fd00::0007]", "[fd00:0::7]:80"):
            self.assertEqual(parse_host(text), "fd00::7")

    def test_an_origin_has_the_default_port_of_its_scheme(self) -> None:
        for text, right in (
            ("http://a", ("http", "a", 80)),
            ("https://A.example", ("https", "a.example", 443)),
            ("http://[::1]:81", ("http", "::1", 81)),
        ):
            self.assertEqual(parse_origin(text), right)

    def test_the_error_for_a_name_that_is_not_ascii_describes_the_valid_form(self) -> None:
        for parse, text in ((parse_host, "b\u00fccher.example"), (parse_origin, "https://b\u00fccher.example")):
            with self.assertRaises(ValueError) as raised:
                parse(text)
            self.assertIn("xn--", str(raised.exception))
        self.assertEqual(parse_host("xn--bcher-kva.example"), "xn--bcher-kva.example")

    def test_the_error_contains_the_invalid_text(self) -> None:
        for parse, text in ((parse_host, "http://a"), (parse_origin, "a.example"), (parse_origin, "http://a/b")):
            with self.assertRaises(ValueError) as raised:
                parse(text)
            self.assertIn(repr(text)[1:-1].rpartition("//")[2], str(raised.exception))
