"""Tests of the credentials of a publisher, with a server that requires them."""

import codecs
import os
import ssl
import subprocess
import sys
import zipfile
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority, key_pem
from tests.support.events.protobuf import alive
from tests.support.grpc.scripted_peer import QUICK
from tests.support.grpc.server import PATIENCE_S, ServerTests
from tests.support.tokens import token_named
from vizd.access.tokens import TokenFile
from vizd.client.api import Api
from vizd.client.backoff import Backoff
from vizd.client.credentials import bearer_authorization, first_token, tls_credentials
from vizd.client.publisher import Publisher
from vizd.ingest.access import AccessRules
from vizd.ingest.tls import ServerTls

FIRST_TOKEN, SECOND_TOKEN = token_named("first"), token_named("second")

_PUBLISH_ONE_EVENT = f"""
import sys
from pathlib import Path
from vizd.client.credentials import tls_credentials
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent

target, patience_s, ca, *paths = sys.argv[1:]
for cert, key in zip(paths[::2], paths[1::2]):
    credentials = tls_credentials(Path(ca), Path(cert), Path(key))
    publisher = Publisher(target, 1, "one", token="{FIRST_TOKEN}", credentials=credentials, tls_name="vizd.example")
    publisher.start()
    publisher.emit(VizEvent(swim=dict(node=1, kind=1)))
    print(publisher.close(float(patience_s)))
"""
"""A program of its own, because gRPC aborts a process that passes it an empty key."""


class AuthorizationTests(SynchronousTestCase):
    def test_a_pasted_quote_is_named_and_the_token_is_not_shown(self) -> None:
        error = self.assertRaises(ValueError, bearer_authorization, "\u201csecret\u201d")
        self.assertIn("not printable ASCII", str(error))
        self.assertNotIn("secret", str(error))

    def test_white_space_around_a_token_is_ignored(self) -> None:
        self.assertEqual(bearer_authorization(" secret \r\n"), "Bearer secret")

    def test_a_token_with_several_lines_is_refused_and_not_shown(self) -> None:
        error = self.assertRaises(ValueError, bearer_authorization, "secret-one\nsecret-two\n")
        self.assertNotIn("secret", str(error))


class CredentialsTests(ServerTests):
    """The server requires a token and a client certificate. Its own certificate is for a name, not for its address."""

    def access(self) -> AccessRules:
        self.place = Path(self.mktemp())
        self.authority, self.nodes = Authority(self.place, "daemons"), Authority(self.place, "nodes")
        self.cert, self.key = self.authority.signed("vizd.example")
        self.tokens = self.place / "tokens"
        self.tokens.write_text(f"\n  {FIRST_TOKEN}  \n{SECOND_TOKEN}\n")
        return AccessRules(TokenFile(self.tokens), ServerTls.read(self.cert, self.key, self.nodes.path))

    def publisher(self, name: str = "one", **options: Any) -> Publisher:
        publisher = Publisher(
            f"127.0.0.1:{self.daemon.port}", 1, name, timing=QUICK, backoff=Backoff(0.01, 0.05, Random(1)), **options
        )
        publisher.start()
        self.addCleanup(publisher.close, 0)
        publisher.emit(alive(1))
        return publisher

    def node_credentials(self, *names: str) -> Any:
        return tls_credentials(self.authority.path, *self.nodes.signed(*names))

    def test_a_publisher_with_all_credentials_delivers(self) -> None:
        publisher = self.publisher(
            token=first_token(self.tokens), credentials=self.node_credentials("one"), tls_name="vizd.example"
        )
        self.assertTrue(publisher.flush(PATIENCE_S))

    def test_each_path_may_be_a_string(self) -> None:
        cert, key = self.nodes.signed("one")
        credentials = tls_credentials(str(self.authority.path), str(cert), str(key))
        token = partial(first_token, str(self.tokens))
        publisher = self.publisher(token=token, credentials=credentials, tls_name="vizd.example")
        self.assertTrue(publisher.flush(PATIENCE_S))

    def test_the_api_reads_a_ca_whose_path_is_a_string(self) -> None:
        error = self.assertRaises(ValueError, Api, "https://127.0.0.1", ca=str(self.tokens))
        self.assertIn("is not a PEM file with certificates", str(error))

    def test_a_file_may_be_a_resource_in_a_zip_file(self) -> None:
        with zipfile.ZipFile(self.place / "package.zip", "w") as package:
            package.write(self.tokens, "tokens")
            resource: Any = zipfile.Path(package, "tokens")
            self.assertEqual(first_token(resource), FIRST_TOKEN)

    def assert_delivers_with(self, cert: Path, key: Path) -> None:
        credentials = tls_credentials(self.authority.path, cert, key)
        publisher = self.publisher(token=FIRST_TOKEN, credentials=credentials, tls_name="vizd.example")
        self.assertTrue(publisher.close(PATIENCE_S), publisher.stats.last_error)

    def test_a_certificate_and_a_key_may_be_in_utf_16_or_have_a_byte_order_mark(self) -> None:
        for encoding in ("utf-16", "utf-16-be", "utf-8-sig"):
            files = self.nodes.signed("one")
            for file in files:
                file.write_text(file.read_text(), encoding=encoding, newline="\r\n")
            self.assert_delivers_with(*files)

    def test_a_certificate_and_its_key_may_be_in_one_file(self) -> None:
        cert, key = self.nodes.signed("one")
        cert.write_bytes(key.read_bytes() + cert.read_bytes())
        self.assert_delivers_with(cert, cert)

    def test_a_certificate_may_have_the_form_with_trust_settings(self) -> None:
        cert, key = self.nodes.signed("one")
        cert.write_text(cert.read_text().replace(" CERTIFICATE", " TRUSTED CERTIFICATE", 2))
        self.assert_delivers_with(cert, key)

    def test_a_chain_may_have_a_certificate_of_version_2(self) -> None:
        version_3, version_2 = bytes.fromhex("a003020102"), bytes.fromhex("a003020101")
        unrelated = ssl.PEM_cert_to_DER_cert(self.authority.path.read_text())
        cert, key = self.nodes.signed("one")
        cert.write_text(cert.read_text() + ssl.DER_cert_to_PEM_cert(unrelated.replace(version_3, version_2, 1)))
        self.assertIsNotNone(tls_credentials(self.authority.path, cert, key))

    def pipe_with(self, content: bytes) -> Path:
        """Return a path as that of the shell's ``<(...)``. Its name is the number of its file descriptor."""
        reading, writing = os.pipe()
        self.addCleanup(os.close, reading)
        with os.fdopen(writing, "wb") as file:
            file.write(content)
        return Path(f"/dev/fd/{reading}")

    def test_a_certificate_and_a_key_may_come_from_pipes(self) -> None:
        cert, key = self.nodes.signed("one")
        trusted = cert.read_bytes().replace(b" CERTIFICATE", b" TRUSTED CERTIFICATE", 2)
        both = self.pipe_with(key.read_bytes() + cert.read_bytes())
        pairs = [
            (cert, self.pipe_with(key.read_bytes())),
            (self.pipe_with(cert.read_bytes()), key),
            (self.pipe_with(trusted), self.pipe_with(key.read_bytes())),
            (both, both),
        ]
        paths = [path for pair in pairs for path in pair]
        pipes = {int(path.name) for path in paths if path.is_fifo()}
        arguments = [f"127.0.0.1:{self.daemon.port}", str(PATIENCE_S), self.authority.path, *paths]
        command = [sys.executable, "-c", _PUBLISH_ONE_EVENT, *arguments]
        done = subprocess.run(command, pass_fds=pipes, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
        self.assertEqual((done.returncode, done.stdout.split()), (0, ["True"] * len(pairs)), done.stderr)

    def test_an_empty_pipe_an_endless_file_and_the_wrong_key_in_a_pipe_are_refused(self) -> None:
        cert, _ = self.nodes.signed("one")
        _, other_key = self.nodes.signed("one")
        for key, reason in (
            (self.pipe_with(b""), "it contains no private key"),
            (Path("/dev/zero"), "it is over 16777216 bytes long"),
            (self.pipe_with(other_key.read_bytes()), "it is not the key of"),
        ):
            self.assertRegex(self.error_of(self.authority.path, cert, key), f": {key.name}: .*{reason}")

    def test_a_null_byte_at_the_start_is_refused_only_where_grpc_would_see_it(self) -> None:
        cert, key = self.nodes.signed("one")
        # Without the mark, null bytes at the start would mean another encoding.
        cert.write_bytes(codecs.BOM_UTF8 + b"\0\0\n" + cert.read_bytes())
        self.assert_delivers_with(cert, key)
        cert.write_bytes(cert.read_bytes().replace(b" CERTIFICATE", b" TRUSTED CERTIFICATE"))
        self.assertIn("it contains no certificate", self.error_of(self.authority.path, cert, key))

    def assert_last_error(self, error: str, publisher: Publisher) -> None:
        # If the refusal arrives before the Hello is sent, the gRPC client reports INTERNAL. The next attempt is refused
        # with the expected status.
        self.daemon.until(lambda: error in (publisher.stats.last_error or ""), f"it has received {error}")

    def test_missing_and_invalid_credentials_are_reported(self) -> None:
        right = {"token": SECOND_TOKEN, "credentials": self.node_credentials("one"), "tls_name": "vizd.example"}
        for changed, error in (
            ({"token": None}, "UNAUTHENTICATED: the token is missing or invalid"),
            ({"token": "third-one"}, "UNAUTHENTICATED: the token is missing or invalid"),
            ({"tls_name": None}, "UNAVAILABLE"),
            ({"credentials": None}, "UNAVAILABLE"),
            ({"credentials": self.node_credentials("two")}, "PERMISSION_DENIED: node_name is 'one'"),
        ):
            self.assert_last_error(error, self.publisher(**(right | changed)))

    def test_a_publisher_waits_for_a_token_file_that_is_missing(self) -> None:
        later = self.place / "later"
        publisher = self.publisher(
            token=lambda: first_token(later), credentials=self.node_credentials("one"), tls_name="vizd.example"
        )
        self.assert_last_error("UNAUTHENTICATED: cannot read", publisher)
        later.write_text(FIRST_TOKEN)
        self.assertTrue(publisher.flush(PATIENCE_S))

    def error_of(self, *paths: Path | None) -> str:
        return str(self.assertRaises(ValueError, tls_credentials, *paths))

    def test_an_invalid_certificate_file_is_named(self) -> None:
        self.assertIn("tokens' is not a PEM file with certificates", self.error_of(self.tokens))
        self.assertIn(
            "nowhere' is not a PEM file with certificates: No such file", self.error_of(self.place / "nowhere")
        )

    def test_a_certificate_and_a_key_that_do_not_belong_together_are_named(self) -> None:
        cert, _ = self.nodes.signed("one")
        _, key = self.nodes.signed("one")
        said = self.error_of(self.authority.path, cert, key)
        self.assertIn(str(cert), said)
        self.assertIn(str(key), said)

    def test_the_wrong_key_is_also_recognised_in_utf_16(self) -> None:
        cert, _ = self.nodes.signed("one")
        _, key = self.nodes.signed("one")
        key.write_text(key.read_text(), encoding="utf-16")
        self.assertIn(f"{key.name}: it is not the key of", self.error_of(self.authority.path, cert, key))

    def test_a_key_with_a_passphrase_is_rejected_without_a_prompt(self) -> None:
        cert, key = self.nodes.signed("one")
        key.write_bytes(key_pem(self.nodes._key, b"passphrase"))
        self.assertIn("are not a PEM certificate and its key", self.error_of(self.authority.path, cert, key))

    def test_a_certificate_needs_its_key(self) -> None:
        self.assertIn("give both or neither", self.error_of(self.authority.path, self.cert, None))

    def test_a_file_without_a_token_is_named(self) -> None:
        self.tokens.write_text(" \n")
        self.assertIn("tokens' has no token", str(self.assertRaises(ValueError, first_token, self.tokens)))
        self.tokens.unlink()
        self.assertIn("cannot read", str(self.assertRaises(ValueError, first_token, self.tokens)))
