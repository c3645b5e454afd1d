"""Tests of ``vizd.access.certificates``."""

import os
import ssl
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority, key_pem
from vizd.access.certificates import (
    MAX_PEM_BYTES,
    check_key_matches,
    grpc_key_problem,
    host_name_of,
    read_certificates,
    read_key,
    validity_warning,
)


class Case(SynchronousTestCase):
    """A directory with a CA."""

    def setUp(self) -> None:
        self.directory = Path(self.mktemp())
        self.authority = Authority(self.directory)

    def file(self, content: bytes) -> Path:
        path = self.directory / "file"
        path.write_bytes(content)
        return path


class HostNameTests(SynchronousTestCase):
    """Tests of ``host_name_of``."""

    def name(self, common_name: str | None = None, *names: x509.GeneralName) -> str | None:
        key = ec.generate_private_key(ec.SECP256R1())
        now = datetime.now(UTC)
        attributes = []
        if common_name is not None:
            attributes.append(x509.NameAttribute(NameOID.COMMON_NAME, common_name))
        subject = x509.Name(attributes)
        draft = x509.CertificateBuilder(subject, subject, key.public_key(), 1, now, now + timedelta(days=1))
        if names:
            draft = draft.add_extension(x509.SubjectAlternativeName(names), critical=False)
        return host_name_of(draft.sign(key, hashes.SHA256()))

    def test_dns_names_precede_addresses_and_the_common_name_is_used_without_both(self) -> None:
        address = x509.IPAddress(ip_address("127.0.0.1"))
        self.assertEqual(self.name("x", address, x509.DNSName("*.a.example")), "demo.a.example")
        self.assertEqual((self.name("x", address), self.name("x")), ("127.0.0.1", "x"))

    def test_a_certificate_without_a_name_returns_none(self) -> None:
        self.assertEqual((self.name(), self.name("x", x509.RFC822Name("a@b.example"))), (None, None))


class ReadTests(Case):
    """Tests of ``read_certificates``, ``read_key`` and ``check_key_matches``."""

    def test_all_certificates_are_read_and_the_key_belongs_to_the_first(self) -> None:
        chain, key = self.authority.signed("localhost", "127.0.0.1")
        self.assertEqual(len(read_certificates(chain)), 2)
        check_key_matches(chain, key)

    def test_a_key_that_does_not_belong_to_the_first_certificate_is_refused(self) -> None:
        chain, key = self.authority.signed("localhost")
        _, other = self.authority.signed("localhost")
        ca_first = self.file(self.authority.path.read_bytes() + chain.read_bytes())
        for certificates, wrong in ((chain, other), (ca_first, key)):
            with self.assertRaises(ValueError) as raised:
                check_key_matches(certificates, wrong)
            self.assertIn(str(certificates), str(raised.exception))
            self.assertIn(" use ", str(raised.exception))

    def test_a_certificate_with_an_unsupported_curve_is_refused(self) -> None:
        chain, key = self.authority.signed("localhost")
        der = read_certificates(chain)[0].public_bytes(serialization.Encoding.DER)
        p_256_oid = bytes.fromhex("2a8648ce3d030107")
        prime239v1_oid = bytes.fromhex("2a8648ce3d030104")
        path = self.file(ssl.DER_cert_to_PEM_cert(der.replace(p_256_oid, prime239v1_oid)).encode())
        self.assertRaises(ValueError, grpc_key_problem, path)
        self.assertRaises(ValueError, check_key_matches, path, key)

    def test_an_unusable_file_is_refused_in_one_line_without_its_content(self) -> None:
        chain, key = self.authority.signed("localhost")
        locked = key_pem(ec.generate_private_key(ec.SECP256R1()), b"open sesame")
        pipe = self.directory / "pipe"
        os.mkfifo(pipe)
        self.assert_refused(read_key, self.file(locked))
        self.assert_refused(read_key, self.file(chain.read_bytes()))
        self.assert_refused(read_certificates, self.file(key.read_bytes()))
        for read in (read_certificates, read_key):
            for content in (b"", b"hello", b"\xff" * 99, chain.read_bytes()[:200], b"x" * (MAX_PEM_BYTES + 1)):
                self.assert_refused(read, self.file(content))
            for path in (pipe, Path("/"), self.directory / "no-such-file", Path("a\0b")):
                self.assert_refused(read, path)

    def assert_refused(self, read: Callable[[Path], object], path: Path) -> None:
        with self.assertRaises(ValueError) as raised:
            read(path)
        self.assertIn("; use a file ", str(raised.exception))
        self.assertNotIn("\n", str(raised.exception))
        self.assertLess(len(str(raised.exception)), 200)


class ValidityTests(Case):
    """Tests of ``validity_warning``."""

    def test_a_valid_certificate_causes_no_warning(self) -> None:
        self.assertIsNone(validity_warning(self.authority.signed("localhost")[0]))

    def test_the_warning_contains_the_date(self) -> None:
        expired, _ = self.authority.signed("localhost", begins_days=-9, ends_days=-2)
        warning = validity_warning(expired)
        self.assertIn("expired at", warning)
        self.assertIn(f"{datetime.now(UTC) - timedelta(days=2):%Y-%m-%d}", warning)
        later, _ = self.authority.signed("localhost", begins_days=2)
        self.assertIn("is not valid before", validity_warning(later))
