"""Tests of ``vizd.config.environment``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.config.environment import is_service_link, service_links, unknown_variables
from vizd.config.options import OPTIONS

VARIABLES = [option.variable for option in OPTIONS]
KUBERNETES = {
    "VIZD_SERVICE_HOST": "10.96.0.7",
    "VIZD_SERVICE_PORT": "9090",
    "VIZD_SERVICE_PORT_HTTP": "9090",
    "VIZD_PORT": "tcp://10.96.0.7:9090",
    "VIZD_PORT_9090_TCP": "tcp://10.96.0.7:9090",
    "VIZD_PORT_9090_TCP_PROTO": "tcp",
    "VIZD_PORT_9090_TCP_PORT": "9090",
    "VIZD_PORT_9090_TCP_ADDR": "10.96.0.7",
    "VIZD_GRPC_SERVICE_HOST": "10.96.0.8",
    "VIZD_GRPC_SERVICE_PORT": "9091",
    "VIZD_GRPC_PORT": "tcp://10.96.0.8:9091",
    "VIZD_GRPC_PORT_9091_TCP": "tcp://10.96.0.8:9091",
    "VIZD_GRPC_PORT_9091_TCP_PROTO": "tcp",
    "VIZD_GRPC_PORT_9091_TCP_PORT": "9091",
    "VIZD_GRPC_PORT_9091_TCP_ADDR": "10.96.0.8",
    "VIZD_WEB_UI_PORT": "udp://[fd00::7]:53",
}
"""What Kubernetes sets in every pod for the Services ``vizd``, ``vizd-grpc`` and ``vizd-web-ui``."""


class UnknownVariables(SynchronousTestCase):
    def messages(self, **environment: str) -> list[str]:
        return [advice for _, advice in unknown_variables(environment, VARIABLES)]

    def test_the_nearest_variable_is_named(self) -> None:
        for wrong, advice in (
            ("VIZD_TOKENFILE", "use VIZD_TOKEN_FILE"),
            ("VIZD_NOTIFY_FILES", "use VIZD_NOTIFY_FILE"),
            ("VIZD_PROT", "use VIZD_PORT"),
            ("VIZD_TLS_CERTIFICATE", "remove it, or use VIZD_TLS_CERT if you mean that"),
            ("VIZD_Q", "remove it; twistd vizd --help lists all variables"),
        ):
            self.assertEqual(self.messages(**{wrong: "1"}), [advice])

    def test_variables_of_the_original_daemon_have_a_replacement(self) -> None:
        cors, address = self.messages(VIZD_LISTEN_ADDR="0.0.0.0:9090", VIZD_ENABLE_CORS="1")
        self.assertIn("VIZD_ALLOWED_ORIGINS", cors)
        self.assertIn("VIZD_INTERFACE", address)
        self.assertIn("VIZD_PORT", address)

    def test_options_other_programs_and_kubernetes_cause_no_message(self) -> None:
        self.assertEqual(self.messages(**dict.fromkeys(VARIABLES, "1"), VIZCTL_URL="x", PATH="/bin"), [])
        self.assertEqual(self.messages(**KUBERNETES), [])
        self.assertEqual(self.messages(VIZD_DATADIR=""), [])


class ServiceLinks(SynchronousTestCase):
    def test_options_that_kubernetes_has_set_are_returned(self) -> None:
        self.assertEqual(service_links(KUBERNETES, VARIABLES), ["VIZD_PORT", "VIZD_GRPC_PORT"])

    def test_only_the_address_of_a_service_is_one(self) -> None:
        for text, is_link in (
            ("tcp://10.0.0.1:9090", True),
            ("udp://[fd00::1]:9090", True),
            ("SCTP://h:1", True),
            ("9090", False),
            ("", False),
            ("http://h:1", False),
            ("tcp://", False),
        ):
            self.assertEqual(is_service_link("VIZD_PORT", text), is_link, text)
