"""What the clients of the gRPC port say if their TLS settings are not those of a real daemon."""

import subprocess
from pathlib import Path
from random import Random
from typing import Any

from tests.support.certificates import Authority
from tests.support.paths import ROOT
from tests.support.ports import reserved_port
from tests.support.processes.child import Child
from tests.support.processes.daemon import Daemon
from tests.support.processes.vizctl import VIZCTL, VizctlCase, environment
from tests.support.tcp_proxy import Proxy
from tests.support.waiting import wait_until
from vizd.client.backoff import Backoff
from vizd.client.credentials import tls_credentials
from vizd.client.publisher import Publisher

INCIDENT = str(ROOT / "tests/incident_file/node-crash.viz")
CLOSED = "(Socket closed|Connection reset by peer|Broken pipe)[^;]*"
"""The end of gRPC's own text."""


class TlsAdviceCase(VizctlCase):
    def setUp(self) -> None:
        self.place = Path(self.mktemp()).absolute()
        self.authority = Authority(self.place)
        self.ca = str(self.authority.path)

    def start_daemon(self, *options: str) -> int:
        """Start a daemon, and return its gRPC port."""
        self.daemon = Daemon(*options)
        self.addCleanup(self.daemon.kill)
        return self.daemon.grpc_port

    def start_strict_daemon(self, *options: str) -> int:
        """The same for a daemon that requires TLS and a client certificate."""
        cert, key = self.authority.signed("127.0.0.1")
        return self.start_daemon("--tls-cert", str(cert), "--tls-key", str(key), "--tls-client-ca", self.ca, *options)

    def load_balancer(self, port: int) -> Proxy:
        """Return a proxy that closes each connection while this port refuses them."""
        proxy = Proxy(port)
        self.addCleanup(proxy.close)
        return proxy


class PublisherTests(TlsAdviceCase):
    def publisher(self, port: int, **options: Any) -> Publisher:
        publisher = Publisher(f"127.0.0.1:{port}", 1, "one", backoff=Backoff(0.01, 0.05, Random(1)), **options)
        self.addCleanup(publisher.close, 0)
        publisher.start()
        return publisher

    def error_at(self, port: int, **options: Any) -> str:
        publisher = self.publisher(port, **options)
        wait_until(lambda: publisher.stats.last_error)
        publisher.close(0)
        return str(publisher.stats.last_error)

    def test_missing_tls_and_a_missing_or_foreign_certificate_are_named(self) -> None:
        port = self.start_strict_daemon()
        advice = r"if the daemon uses TLS, pass credentials=tls_credentials\(CA_FILE\)"
        self.assertRegex(self.error_at(port), f"^UNAVAILABLE: .*{CLOSED}; {advice}")
        for files in ((), Authority(self.place, "another").signed("one")):
            error = self.error_at(port, credentials=tls_credentials(self.authority.path, *files))
            self.assertRegex(error, f"{CLOSED}; if the daemon requires a client certificate, pass tls_credentials")

    def test_needless_tls_is_named(self) -> None:
        error = self.error_at(self.start_daemon(), credentials=tls_credentials(self.authority.path))
        self.assertRegex(error, "WRONG_VERSION_NUMBER.*; this port does not use TLS: .* pass no credentials$")

    def test_a_refused_connection_and_an_unanswered_handshake_get_no_advice(self) -> None:
        self.assertNotIn("; if ", self.error_at(reserved_port()))
        balancer = self.load_balancer(reserved_port())
        self.assertRegex(self.error_at(balancer.port, credentials=tls_credentials(self.authority.path)), f"{CLOSED}$")

    def test_a_publisher_that_has_been_connected_gets_no_advice(self) -> None:
        balancer = self.load_balancer(self.start_daemon())
        publisher = self.publisher(balancer.port)
        wait_until(lambda: publisher.connected)
        self.daemon.kill()
        wait_until(lambda: "failed to connect" in str(publisher.stats.last_error))
        self.assertRegex(str(publisher.stats.last_error), f"{CLOSED}$")


class VizctlTests(TlsAdviceCase):
    def error_of(self, port: int, *arguments: str) -> str:
        """Return the last line of the messages of a command that fails."""
        return self.vizctl(*arguments, "--grpc", f"127.0.0.1:{port}", status=1).stderr.splitlines()[-1]

    def test_each_command_names_its_own_options(self) -> None:
        port = self.start_strict_daemon()
        simulate = ("simulate", "--nodes", "3", "--seconds", "0.1")
        for command in (("silence", "off"), ("replay", INCIDENT), simulate):
            self.assertRegex(self.error_of(port, *command), f"{CLOSED}; if the daemon uses TLS, give its CA as --ca")
        for command, advice in (
            (("forget", "one"), "give --tls-cert and --tls-key"),
            (("replay", INCIDENT, "--force"), "this command cannot connect"),
        ):
            error = self.error_of(port, "--ca", self.ca, *command)
            self.assertRegex(error, f"{CLOSED}; if the daemon requires a client certificate, {advice}")

    def test_needless_tls_names_the_option_to_leave_out(self) -> None:
        port = self.start_daemon()
        self.assertIn("or leave out --ca", self.error_of(port, "--ca", self.ca, "silence", "off"))
        error = self.error_of(port, "simulate", "--seconds", "0.1", "--ca", self.ca)
        self.assertIn("or leave out --ca", error)

    def test_a_watcher_gives_the_advice_if_its_daemon_starts_later(self) -> None:
        port = reserved_port()
        messages = self.place / "messages"
        node = f"127.0.0.1:{reserved_port()}:{reserved_port()}"
        with messages.open("w") as file:
            command = [VIZCTL, "watch", node, "--grpc", f"127.0.0.1:{port}"]
            variables = environment(XDG_STATE_HOME=str(self.place))
            watcher = Child(command, env=variables, stdout=subprocess.DEVNULL, stderr=file)
        self.addCleanup(watcher.wait)
        self.addCleanup(watcher.kill)
        wait_until(lambda: "Connection refused" in messages.read_text())
        self.start_strict_daemon("--grpc-port", str(port))
        wait_until(lambda: "if the daemon uses TLS, give its CA as --ca" in messages.read_text())
