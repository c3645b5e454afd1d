"""Certificates that ``--check`` accepts can be used by nodes."""

import textwrap
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.processes.daemon import Daemon, run_to_end
from vizd.access.certificates import grpc_key_problem
from vizd.client.connected_nodes import request_connected_nodes
from vizd.client.credentials import tls_credentials


class CertificateFormsTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.authority = Authority(Path(self.mktemp()).absolute())

    def changed(self, text: str) -> str:
        path = Path(self.mktemp()).absolute()
        path.write_bytes(text.encode())
        return str(path)

    def test_grpc_uses_files_that_are_indented_or_have_other_line_ends(self) -> None:
        client = tls_credentials(self.authority.path, *self.authority.signed("node"))
        for change, key in (
            (lambda text: textwrap.indent(text, "  "), ec.generate_private_key(ec.SECP384R1())),
            (lambda text: text.replace("\n", "\r"), rsa.generate_private_key(65_537, 2_048)),
        ):
            files = (*self.authority.signed("127.0.0.1", key=key), self.authority.path)
            self.assertIsNone(grpc_key_problem(files[0]))
            cert, key_file, ca = (self.changed(change(each.read_text())) for each in files)
            daemon = Daemon("--tls-cert", cert, "--tls-key", key_file, "--tls-client-ca", ca)
            self.addCleanup(daemon.kill)
            self.assertEqual(request_connected_nodes(f"127.0.0.1:{daemon.grpc_port}", None, client).connected, {})

    def test_a_trusted_certificate_of_openssl_counts_as_a_ca(self) -> None:
        other = Authority(Path(self.mktemp()).absolute(), "another")
        trusted = other.path.read_text().replace("CERTIFICATE", "TRUSTED CERTIFICATE")
        cert, key = self.authority.signed("127.0.0.1")
        ca = self.changed(self.authority.path.read_text() + trusted)
        daemon = Daemon("--tls-cert", str(cert), "--tls-key", str(key), "--tls-client-ca", ca)
        self.addCleanup(daemon.kill)
        client = tls_credentials(self.authority.path, *other.signed("node"))
        self.assertEqual(request_connected_nodes(f"127.0.0.1:{daemon.grpc_port}", None, client).connected, {})

    def test_the_check_refuses_a_key_that_grpc_cannot_use_and_the_daemon_warns(self) -> None:
        for kind, key in (
            ("ECDSA on secp521r1", ec.generate_private_key(ec.SECP521R1())),
            ("Ed25519", ed25519.Ed25519PrivateKey.generate()),
        ):
            cert, key_file = self.authority.signed("127.0.0.1", key=key)
            options = ("--tls-cert", str(cert), "--tls-key", str(key_file))
            checked = run_to_end("--check", *options)
            self.assertEqual((checked.returncode, checked.stdout), (1, ""))
            self.assertIn(f"is {kind}, with which nodes cannot connect", checked.stderr)
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        daemon.wait_for("warn .* is Ed25519, with which nodes cannot connect")
