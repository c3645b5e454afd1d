"""Tests of ``vizd.daemon.certificate_renewal``."""

import contextlib
import http.client
import json
import shutil
import socket
import ssl
import time
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric import rsa
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.watch.server import NodeServer
from vizd.access.certificates import certificates_pem
from vizd.daemon.certificate_renewal import CHECK_S, CertificateRenewal
from vizd.ingest.tls import ServerTls
from vizd.web.tls import TlsConnectionCreator


class RenewalTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.authority = Authority(Path(self.mktemp()).absolute())
        self.clock = Clock()
        self.clock.advance(time.time())

    def wall_ms(self) -> int:
        return int(self.clock.seconds() * 1_000)

    def start(self, **days: float) -> CertificateRenewal:
        self.cert, self.key = self.authority.signed("localhost", **days)
        self.grpc = ServerTls.read(self.cert, self.key, None)
        http_tls = TlsConnectionCreator(self.cert, self.key)
        renewal = CertificateRenewal(self.cert, self.key, self.grpc, http_tls, self.clock, self.wall_ms)
        renewal.startService()
        self.addCleanup(renewal.stopService)
        return renewal

    def test_it_warns_14_days_before_the_end(self) -> None:
        renewal = self.start(begins_days=-75, ends_days=15)
        self.assertIsNone(renewal.problem)
        self.clock.advance(2 * 86_400)
        self.assertIn("the certificate of --tls-cert expires at", renewal.problem)

    def test_a_certificate_for_one_day_gets_no_warning_in_its_first_hours(self) -> None:
        self.assertIsNone(self.start(begins_days=-0.5, ends_days=0.5).problem)

    def test_a_new_certificate_is_loaded_only_with_its_key(self) -> None:
        self.start()
        first = self.grpc.cert
        cert, key = self.authority.signed("localhost")
        shutil.copy(cert, self.cert)
        self.clock.advance(CHECK_S)
        self.assertEqual(self.grpc.cert, first)
        shutil.copy(key, self.key)
        self.clock.advance(CHECK_S)
        self.assertEqual(self.grpc.cert, certificates_pem(cert))

    def test_a_key_that_openssl_refuses_does_not_prevent_later_renewals(self) -> None:
        self.start()
        first = self.grpc.cert
        short_key = rsa.generate_private_key(public_exponent=65_537, key_size=1_024)
        cert, key = self.authority.signed("localhost", key=short_key)
        shutil.copy(cert, self.cert)
        shutil.copy(key, self.key)
        self.clock.advance(CHECK_S)
        self.assertEqual(self.grpc.cert, first)
        cert, key = self.authority.signed("localhost")
        shutil.copy(cert, self.cert)
        shutil.copy(key, self.key)
        self.clock.advance(CHECK_S)
        self.assertEqual(self.grpc.cert, certificates_pem(cert))

    def test_a_daemon_watches_with_an_expired_certificate_and_serves_the_renewed_one_on_both_ports(self) -> None:
        cert, key = self.authority.signed("localhost", begins_days=-2, ends_days=-1)
        node = NodeServer().start()
        self.addCleanup(node.stop)
        daemon = Daemon(f"--watch={node}", f"--tls-cert={cert}", f"--tls-key={key}")
        self.addCleanup(daemon.kill)
        self.assertIn("expired at", _get_unverified(daemon, "/health")["reasons"][0])
        for renewed, used in zip(self.authority.signed("localhost"), (cert, key), strict=True):
            shutil.copy(renewed, used)
        daemon.wait_until(lambda: _get_unverified(daemon, "/api/incidents")["summary"]["nodes"]["up"] == 1)

        daemon.wait_for("the renewed certificate is in use")
        trusting = ssl.create_default_context(cafile=str(self.authority.path))
        trusting.set_alpn_protocols(["h2", "http/1.1"])
        for port in (daemon.http_port, daemon.grpc_port):
            with trusting.wrap_socket(
                socket.create_connection(("127.0.0.1", port)), server_hostname="localhost"
            ) as tls:
                self.assertIn("notAfter", tls.getpeercert() or {})
        self.assertEqual(_get_unverified(daemon, "/health")["status"], "ok")
        self.assertEqual(daemon.end(), 0)


def _get_unverified(daemon: Daemon, target: str) -> Any:
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    connection = http.client.HTTPSConnection("127.0.0.1", daemon.http_port, timeout=TIMEOUT_S, context=context)
    with contextlib.closing(connection):
        connection.request("GET", target)
        return json.loads(connection.getresponse().read())
