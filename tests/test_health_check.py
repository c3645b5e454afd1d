"""Tests of ``vizd.health_check`` with real daemons."""

import os
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.ports import reserved_port
from tests.support.processes.daemon import TIMEOUT_S, Daemon, environment
from vizd.config.options import OPTIONS
from vizd.health_check import daemon_address, unhealthy_reason


class Address(SynchronousTestCase):
    def test_it_is_the_one_that_the_variables_select(self) -> None:
        for variables, address in (
            ({}, ("127.0.0.1", 9090)),
            ({"VIZD_PORT": "tcp://10.0.0.1:80"}, ("127.0.0.1", 9090)),
            ({"VIZD_PORT": " 81.0\r", "VIZD_INTERFACE": "0.0.0.0"}, ("127.0.0.1", 81)),
            ({"VIZD_INTERFACE": "::"}, ("::1", 9090)),
            ({"VIZD_INTERFACE": "[::1]"}, ("::1", 9090)),
            ({"VIZD_INTERFACE": "10.1.2.3"}, ("10.1.2.3", 9090)),
        ):
            self.assertEqual(daemon_address(variables), address)
        [default] = [option.default for option in OPTIONS if option.name == "port"]
        self.assertEqual(str(daemon_address({})[1]), default)

    def test_a_variable_without_a_usable_value_is_named_in_the_error(self) -> None:
        for name, text in (
            ("VIZD_PORT", "x"),
            ("VIZD_PORT", "inf"),
            ("VIZD_PORT", "80.5"),
            ("VIZD_PORT", "-1"),
            ("VIZD_PORT", "0"),
            ("VIZD_PORT", "65536"),
            ("VIZD_INTERFACE", "eth0"),
        ):
            error = self.assertRaises(ValueError, daemon_address, {name: text})
            self.assertIn(f"{name}: {text!r} is wrong: use ", str(error))


class Check(SynchronousTestCase):
    def test_a_healthy_daemon_has_status_0_and_a_proxy_is_not_used(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        variables = environment(VIZD_PORT=str(daemon.http_port), http_proxy="http://127.0.0.1:1")
        command = [sys.executable, "-m", "vizd.health_check"]
        ran = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        self.assertEqual((ran.returncode, ran.stdout, ran.stderr), (0, "", ""))

    def test_tls_is_used_if_the_daemon_has_it(self) -> None:
        cert, key = map(str, Authority(Path(self.mktemp()).absolute()).signed("vizd.example"))
        daemon = Daemon("--tls-cert", cert, "--tls-key", key)
        self.addCleanup(daemon.kill)
        variables = {"VIZD_PORT": str(daemon.http_port), "VIZD_TLS_CERT": cert}
        self.assertIsNone(unhealthy_reason(variables))
        self.assertIn("does not answer", str(unhealthy_reason(variables | {"VIZD_TLS_CERT": ""})))

    def test_the_reason_is_returned_if_the_daemon_does_not_answer(self) -> None:
        reason = unhealthy_reason({"VIZD_PORT": str(reserved_port())})
        self.assertIn(os.strerror(111), str(reason))
        self.assertIn("does not answer", str(reason))

    def test_the_daemon_is_not_blamed_for_an_invalid_variable(self) -> None:
        self.assertEqual(
            unhealthy_reason({"VIZD_PORT": "x"}),
            "the health check cannot find the daemon: VIZD_PORT: 'x' is wrong: use a whole number from 1 to 65535",
        )
