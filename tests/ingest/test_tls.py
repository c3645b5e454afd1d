"""TLS on the gRPC port, and client certificates. All certificates are created by the tests and valid for minutes."""

import contextlib
import socket
import ssl
from pathlib import Path

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc
from twisted.trial.unittest import TestCase

from tests.support.certificates import Authority, key_pem
from tests.support.grpc.server import PATIENCE_S, Node, ServerTests
from vizd.client.credentials import tls_credentials
from vizd.ingest.access import AccessRules
from vizd.ingest.errors import CallError
from vizd.ingest.limits import Limits
from vizd.ingest.tls import ServerTls, check_certificate_name

UNAVAILABLE = grpc.StatusCode.UNAVAILABLE


class TlsTests(ServerTests):
    """The certificate of the daemon is for 127.0.0.1."""

    client_ca: Path | None = None
    limits = Limits()

    def access(self) -> AccessRules:
        self.place = Path(self.mktemp())
        self.authority = Authority(self.place)
        cert, key = self.authority.signed("127.0.0.1", "vizd.example")
        return AccessRules(tls=ServerTls.read(cert, key, self.client_ca), limits=self.limits)

    def node_with(self, credentials: grpc.ChannelCredentials | None) -> Node:
        node = Node(self.daemon.port, credentials=credentials)
        self.addCleanup(node.close)
        return node

    def assert_cannot_connect(self, credentials: grpc.ChannelCredentials | None) -> None:
        node = self.node_with(credentials)
        node.say_hello()
        self.assertIs(node.ended()[0], UNAVAILABLE)


class OneSided(TlsTests):
    def test_a_node_that_trusts_the_ca_can_publish(self) -> None:
        node = self.node_with(tls_credentials(self.authority.path))
        node.hello()
        node.stored_through(node.send(3))

    def test_a_node_that_trusts_another_ca_cannot_connect(self) -> None:
        self.assert_cannot_connect(tls_credentials(Authority(self.place, "another").path))

    def test_a_node_without_tls_cannot_connect(self) -> None:
        self.assert_cannot_connect(None)

    def test_a_client_certificate_is_ignored_if_none_is_required(self) -> None:
        cert, key = self.authority.signed("another-name")
        self.node_with(tls_credentials(self.authority.path, cert, key)).hello(node_name="one")

    def shake_hands(self, version: ssl.TLSVersion) -> str | None:
        context = ssl.create_default_context(cafile=str(self.authority.path))
        context.minimum_version = context.maximum_version = version
        context.set_alpn_protocols(["h2"])
        with (
            socket.create_connection(("127.0.0.1", self.daemon.port), PATIENCE_S) as plain,
            context.wrap_socket(plain, server_hostname="127.0.0.1") as wrapped,
        ):
            return wrapped.version()

    def test_tls_1_2_and_1_3_are_supported(self) -> None:
        self.assertEqual(self.shake_hands(ssl.TLSVersion.TLSv1_2), "TLSv1.2")
        self.assertEqual(self.shake_hands(ssl.TLSVersion.TLSv1_3), "TLSv1.3")

    def answer_to_hello(self, version: bytes) -> bytes:
        """Return the answer to a ClientHello for any version, which OpenSSL would not send."""
        ciphers = b"\xc0\x2b\xc0\x09"
        signatures_and_curves = b"\x00\x0d\x00\x04\x00\x02\x04\x03" + b"\x00\x0a\x00\x04\x00\x02\x00\x17"
        body = version + bytes(33) + _counted(2, ciphers) + b"\x01\x00" + _counted(2, signatures_and_curves)
        with socket.create_connection(("127.0.0.1", self.daemon.port), PATIENCE_S) as raw:
            raw.sendall(b"\x16\x03\x01" + _counted(2, b"\x01" + _counted(3, body)))
            return raw.recv(64)

    def test_older_versions_are_refused(self) -> None:
        self.assertEqual(self.answer_to_hello(b"\x03\x03")[:1], b"\x16", "a ServerHello")
        for old in (b"\x03\x02", b"\x03\x01", b"\x03\x00"):
            self.assertEqual(self.answer_to_hello(old), b"", "closed")

    def test_bytes_that_are_not_tls_do_not_affect_other_nodes(self) -> None:
        for words in (
            b"GET / HTTP/1.1\r\n\r\n",
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            bytes(100),
            b"\x16\x03\x01\xff\xff",
        ):
            with socket.create_connection(("127.0.0.1", self.daemon.port), PATIENCE_S) as raw:
                raw.sendall(words)
                while raw.recv(4096):
                    pass
        self.node_with(tls_credentials(self.authority.path)).hello()


class Timeouts(TlsTests):
    limits = Limits(handshake_s=0.5, idle_s=3_600)

    def test_an_incomplete_handshake_is_closed_after_the_timeout(self) -> None:
        with socket.create_connection(("127.0.0.1", self.daemon.port), PATIENCE_S) as raw:
            raw.sendall(b"\x16\x03\x01\x02\x00\x01")  # The beginning of a ClientHello.
            with contextlib.suppress(ConnectionResetError):
                self.assertEqual(raw.recv(64), b"")


class Mutual(TlsTests):
    def access(self) -> AccessRules:
        self.nodes = Authority(Path(self.mktemp()), "nodes")
        self.client_ca = self.nodes.path
        return super().access()

    def bringing(self, pair: tuple[Path, Path] | None) -> grpc.ChannelCredentials:
        return tls_credentials(self.authority.path, *(pair or (None, None)))

    def test_a_node_with_a_certificate_for_its_name_can_publish(self) -> None:
        node = self.node_with(self.bringing(self.nodes.signed("one", common_name="of no account")))
        node.hello(node_name="one")
        node.stored_through(node.send(3))

    def test_each_name_in_the_certificate_is_valid(self) -> None:
        credentials = self.bringing(self.nodes.signed("one", "two"))
        for number, name in enumerate(("one", "two")):
            self.node_with(credentials).hello(node=number, node_name=name)

    def test_without_a_dns_name_the_common_name_is_used(self) -> None:
        self.node_with(self.bringing(self.nodes.signed(common_name="one"))).hello(node_name="one")

    def test_another_name_is_refused_and_the_error_contains_both(self) -> None:
        node = self.node_with(self.bringing(self.nodes.signed("one", "uno")))
        node.say_hello(node_name="two")
        status, details = node.ended()
        self.assertIs(status, grpc.StatusCode.PERMISSION_DENIED)
        self.assertEqual(details, "node_name is 'two', but the certificate contains 'one', 'uno': they must match")
        self.daemon.until(lambda: self.daemon.refusals == {"grpc_name": 1}, "it is counted")
        self.assertEqual(self.daemon.comings_and_goings(), [])

    def test_a_node_with_another_certificate_does_not_replace_the_right_one(self) -> None:
        right = self.node_with(self.bringing(self.nodes.signed("one")))
        right.hello(node_name="one")
        wrong = self.node_with(self.bringing(self.nodes.signed("two")))
        wrong.say_hello(node_name="one", incarnation=0xB)
        self.assertIs(wrong.ended()[0], grpc.StatusCode.PERMISSION_DENIED)
        right.stored_through(right.send(3))

    def test_a_node_without_a_certificate_cannot_connect(self) -> None:
        self.assert_cannot_connect(self.bringing(None))

    def test_a_node_with_an_expired_certificate_cannot_connect(self) -> None:
        self.assert_cannot_connect(self.bringing(self.nodes.signed("one", begins_days=-3, ends_days=-1)))

    def test_a_node_with_a_certificate_that_is_not_valid_yet_cannot_connect(self) -> None:
        self.assert_cannot_connect(self.bringing(self.nodes.signed("one", begins_days=1, ends_days=3)))

    def test_a_certificate_of_another_ca_with_the_same_name_is_refused(self) -> None:
        self.assert_cannot_connect(self.bringing(Authority(self.place, "nodes").signed("one")))

    def test_a_certificate_of_the_daemons_own_ca_is_refused(self) -> None:
        self.assert_cannot_connect(self.bringing(self.authority.signed("one")))

    def test_a_self_signed_certificate_is_refused(self) -> None:
        alone = Authority(self.place, "one")
        key = self.place / "alone.key"
        key.write_bytes(key_pem(alone._key))
        self.assert_cannot_connect(self.bringing((alone.path, key)))

    def test_refused_connections_do_not_affect_other_nodes(self) -> None:
        node = self.node_with(self.bringing(self.nodes.signed("one")))
        node.hello(node_name="one")
        for _ in range(20):
            self.assert_cannot_connect(self.bringing(None))
        node.stored_through(node.send(3))

    def check_health(self, credentials: grpc.ChannelCredentials) -> int:
        self.credentials = credentials
        stub = health_pb2_grpc.HealthStub(self.channel())
        return int(stub.Check(health_pb2.HealthCheckRequest(), timeout=PATIENCE_S).status)

    def test_health_needs_a_certificate_too(self) -> None:
        some = self.bringing(self.nodes.signed("a probe"))
        self.assertEqual(self.check_health(some), health_pb2.HealthCheckResponse.SERVING)
        with self.assertRaises(grpc.RpcError) as raised:
            self.check_health(self.bringing(None))
        self.assertIs(raised.exception.code(), UNAVAILABLE)


class Names(TestCase):
    def denied(self, node_name: str, *names: str) -> str:
        with self.assertRaises(CallError) as raised:
            check_certificate_name({"peer_dns": [name.encode() for name in names]}, node_name)
        self.assertEqual(raised.exception.code, "PERMISSION_DENIED")
        return raised.exception.details

    def test_names_have_to_be_equal(self) -> None:
        check_certificate_name({"peer_dns": [b"one"]}, "one")
        for other in ("One", "one.", "one.example", "on", "", "*"):
            self.denied(other, "one")

    def test_wildcards_are_not_expanded(self) -> None:
        self.denied("one.example", "*.example")

    def test_the_common_name_is_ignored_if_there_is_a_dns_name(self) -> None:
        names = {"peer_dns": [b"one"], "x509_common_name": [b"two"]}
        with self.assertRaises(CallError):
            check_certificate_name(names, "two")

    def test_the_error_is_short_for_long_and_many_names(self) -> None:
        self.assertLess(len(self.denied("x" * 1000, *("y" * 1000 for _ in range(100)))), 600)

    def test_a_certificate_without_a_name_is_refused(self) -> None:
        self.assertIn("contains no name", self.denied("one"))


def _counted(width: int, content: bytes) -> bytes:
    return len(content).to_bytes(width, "big") + content
