"""Tests of ``vizd.daemon.certificate_expiry``, and of the certificates that can be renewed."""

import contextlib
import http.client
import json
import shutil
import socket
import ssl
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import httpx
from cryptography.hazmat.primitives.asymmetric import rsa
from twisted.internet.task import Clock, LoopingCall
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.log_lines import logged
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.processes.redis_server import RedisServer
from tests.support.watch.server import NodeServer
from vizd.access.certificates import certificates_pem
from vizd.access.client_certificate import ClientCertificate
from vizd.access.renewable import Renewable
from vizd.config.port_certificates import ClientAuthorities, ServedCertificate
from vizd.daemon.certificate_expiry import CHECK_S, ExpiryWarnings
from vizd.ingest.tls import ServerTls
from vizd.web.tls import TlsConnectionCreator


class RenewalTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.authority = Authority(Path(self.mktemp()).absolute())
        self.clock = Clock()
        self.clock.advance(time.time())

    def wall_ms(self) -> int:
        return int(self.clock.seconds() * 1_000)

    def start(self, client_ca: Path | None = None, **days: float) -> ExpiryWarnings:
        self.cert, self.key = self.authority.signed("localhost", **days)
        self.grpc = ServerTls.read(self.cert, self.key, client_ca)
        http_tls = TlsConnectionCreator(self.cert, self.key)
        certificates: list[Renewable] = [ServedCertificate(self.cert, self.key, self.grpc, http_tls)]
        if client_ca is not None:
            certificates.append(ClientAuthorities(client_ca, self.grpc))
        return self.watch(certificates)

    def watch(self, certificates: list[Renewable]) -> ExpiryWarnings:
        """Renew the certificates and check their expiry from now on, in simulated time."""
        for certificate in certificates:
            renewing = LoopingCall(
                lambda each: each.renew(datetime.fromtimestamp(self.clock.seconds(), UTC)), certificate
            )
            renewing.clock = self.clock
            renewing.start(certificate.RELOAD_INTERVAL_S)
        renewal = ExpiryWarnings(certificates, self.clock, self.wall_ms)
        renewal.startService()
        self.addCleanup(renewal.stopService)
        return renewal

    def test_it_warns_14_days_before_the_end(self) -> None:
        renewal = self.start(begins_days=-75, ends_days=15)
        self.assertIsNone(renewal.expiries()[0].problem)
        self.clock.advance(2 * 86_400)
        self.assertIn("the certificate of --tls-cert expires at", renewal.expiries()[0].problem)

    def test_a_certificate_for_one_day_gets_no_warning_in_its_first_hours(self) -> None:
        self.assertIsNone(self.start(begins_days=-0.5, ends_days=0.5).expiries()[0].problem)

    def test_a_ca_of_the_chain_is_reported_before_and_after_its_end(self) -> None:
        # The CA has 10 days left.
        renewal = self.start(ends_days=90)
        with logged() as lines:
            self.clock.pump([7 * 86_400, 2 * 86_400, 2 * 86_400])
        [(_, before), (_, after)] = lines
        self.assertIn("the CA 'CN=an authority' in the chain of --tls-cert expires at", before)
        self.assertIn("the CA 'CN=an authority' in the chain of --tls-cert expired at", after)
        self.assertFalse(any(expiry.blocks_nodes for expiry in renewal.expiries()))

    def test_a_ca_is_not_reported_if_the_chain_also_has_its_renewed_certificate(self) -> None:
        renewal = self.start(ends_days=90)
        cert, key = self.authority.signed("localhost", ends_days=90)
        renewed_ca, _ = self.authority.signed(common_name="an authority", ends_days=100)
        cert.write_bytes(cert.read_bytes() + renewed_ca.read_bytes())
        self.renew(cert, key)
        self.clock.advance(11 * 86_400)
        self.assertEqual([expiry.problem for expiry in renewal.expiries()], [None])

    def test_a_renewed_certificate_for_redis_ends_the_warning_without_a_new_connection(self) -> None:
        files = self.authority.signed("vizd", begins_days=-89, ends_days=1)
        renewal = self.watch([ClientCertificate("--redis-cert", *files)])
        self.assertIn("the certificate of --redis-cert expires at", renewal.expiries()[0].problem)
        for renewed, used in zip(self.authority.signed("vizd"), files, strict=True):
            renewed.replace(used)
        self.clock.advance(CHECK_S)
        self.assertIsNone(renewal.expiries()[0].problem)

    def test_a_certificate_for_redis_is_renewed_although_both_chains_have_an_expired_ca(self) -> None:
        files = self.authority.signed("vizd", ends_days=20)
        certificate = ClientCertificate("--redis-cert", *files)
        for renewed, used in zip(self.authority.signed("vizd", ends_days=90), files, strict=True):
            renewed.replace(used)
        after_the_ca = datetime.now(UTC) + timedelta(days=19)
        certificate.renew(after_the_ca)
        self.assertIsNone(certificate.expiries(after_the_ca)[0].problem)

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

    def renew(self, cert: Path, key: Path) -> str:
        """Replace the files, and return what two checks log."""
        shutil.copy(cert, self.cert)
        shutil.copy(key, self.key)
        with logged() as lines:
            self.clock.pump([CHECK_S, CHECK_S])
        [(_, text)] = lines
        return text

    def test_a_new_chain_is_used_only_when_it_is_valid(self) -> None:
        self.start()
        first = self.grpc.cert
        expired = self.authority.signed("old", begins_days=-2, ends_days=-1)
        self.assertIn("the new one expired at", self.renew(*expired))
        cert, key = self.authority.signed("localhost")
        cert.write_bytes(cert.read_bytes() + expired[0].read_bytes())
        self.assertIn("the CA 'CN=old' expired at", self.renew(cert, key))
        self.assertIn("not valid before", self.renew(*self.authority.signed("localhost", begins_days=1)))
        self.assertEqual(self.grpc.cert, first)
        self.clock.advance(86_400 * 2)
        self.assertEqual(self.grpc.cert, certificates_pem(self.cert))

    def test_a_changed_client_ca_is_loaded_and_its_expiry_is_reported(self) -> None:
        renewal = self.start(self.authority.path, ends_days=90)
        other = Authority(Path(self.mktemp()), "other")
        shutil.copy(other.path, self.authority.path)
        self.clock.advance(CHECK_S)
        self.assertEqual(self.grpc.client_ca, certificates_pem(other.path))
        with logged() as lines:
            self.clock.advance(11 * 86_400)
        self.assertIn("the CA 'CN=other' expired", lines[-1][1])
        self.assertIn("--tls-client-ca expired", renewal.expiries()[-1].problem)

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

    def test_health_and_metrics_have_the_chain_of_the_certificate_for_redis(self) -> None:
        redis = RedisServer(tls=self.authority.signed("127.0.0.1"))
        self.addCleanup(redis.close)
        cert, key = self.authority.signed("vizd")
        expired_ca, _ = self.authority.signed(common_name="old", begins_days=-2, ends_days=-1)
        cert.write_bytes(cert.read_bytes() + expired_ca.read_bytes())
        tls_options = (f"--redis-ca={self.authority.path}", f"--redis-cert={cert}", f"--redis-key={key}")
        daemon = Daemon(f"--redis-url={redis.url}", *tls_options)
        self.addCleanup(daemon.kill)
        [warning] = daemon.get("/health")[1]["warnings"]
        self.assertIn("the CA 'CN=old' in the chain of --redis-cert expired at", warning)
        metrics = httpx.get(f"http://127.0.0.1:{daemon.http_port}/metrics", timeout=TIMEOUT_S).text
        self.assertIn('certificate_remaining_seconds{option="--redis-cert"} -', metrics)


def _get_unverified(daemon: Daemon, target: str) -> Any:
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    connection = http.client.HTTPSConnection("127.0.0.1", daemon.http_port, timeout=TIMEOUT_S, context=context)
    with contextlib.closing(connection):
        connection.request("GET", target)
        return json.loads(connection.getresponse().read())
