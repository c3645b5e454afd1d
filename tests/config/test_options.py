"""Tests of ``vizd.config.options``, and of how ``vizd.tap`` reports errors."""

import os
from ipaddress import ip_network
from pathlib import Path
from typing import Any, NamedTuple

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase, TestCase

from tests.support.certificates import Authority
from tests.support.search import examples, given
from vizd.config import defaults
from vizd.config.option import ConfigError
from vizd.config.options import OPTIONS
from vizd.config.reading import read_config
from vizd.config.setting_warnings import setting_warnings
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.eventlog.redis.url import RedisAddress
from vizd.tap import Options
from vizd.watch.address import NodeAddress

FILES = Path(__file__).parents[1]
TOKENS = FILES / "tokens"
OPERATORS = FILES / "operators"
INCIDENT = FILES / "incident_file" / "node-crash.viz"
INVALID_FILES = ["", "no-such-file", "/", "a\0b", __file__]


class Case(NamedTuple):
    """The default of an option, its valid texts with their values, and its invalid texts."""

    default: Any
    valid: dict[str, Any]
    invalid: list[str]


CASES: dict[str, Case] = {
    "port": Case(
        default=9090,
        valid={"0": 0, "1": 1, "65535": 65535, "9090.0": 9090, " 9090\r\n": 9090},
        invalid=["", "x", "-1", "65536", "9090.1", "0x1", "1e3", "9" * 5_000, "9090,0", "\u0661"],
    ),
    "grpc-port": Case(default=9091, valid={"0": 0, "65535": 65535}, invalid=["", "x", "-1", "65536"]),
    "interface": Case(
        default=None,
        valid={"0.0.0.0": ("0.0.0.0",), "::": ("::",), "[::1]": ("::1",), "127.0.0.2": ("127.0.0.2",)},
        invalid=["", "x", "*", "example.com", "127.0.0.1:9090", "256.1.1.1", "10.0.0.0/8"],
    ),
    "grpc-interface": Case(default=None, valid={"10.1.2.3": ("10.1.2.3",)}, invalid=["", "x"]),
    "watch": Case(
        default=None,
        valid={
            "DB-1, 10.0.1.10:1\n[fd00:0::1]:2:3,db-1": (
                NodeAddress("db-1", 7447, 8080),
                NodeAddress("10.0.1.10", 1),
                NodeAddress("fd00::1", 2, 3),
            )
        },
        invalid=[
            "",
            ",",
            "http://a",
            "a:0",
            "a:1:65536",
            "a:1:2:3",
            "fd00::1",
            "[a]",
            "a/b",
            "a@b",
            "a..b",
            "a:1:2,a:1:3",
            "a" * 64,
            ",".join(f"db-{number}" for number in range(101)),
        ],
    ),
    "buffer-minutes": Case(default=60, valid={"1": 1, "1440": 1440}, invalid=["0", "1441", "1.5", ""]),
    "buffer-mb": Case(default=512, valid={"16": 16, "1000000": 1_000_000}, invalid=["15", "1000001", "1G"]),
    "keep-incidents-days": Case(default=30, valid={"0": 0, "3650": 3650}, invalid=["-1", "3651", "7d"]),
    "keep-incidents-mb": Case(default=1024, valid={"1": 1}, invalid=["0", "1G"]),
    "incident-dir": Case(default=None, valid={str(FILES): FILES}, invalid=["", __file__]),
    "default-data-dir": Case(default=None, valid={str(FILES): FILES}, invalid=["", __file__]),
    "data-dir": Case(
        default=None,
        valid={str(FILES): FILES, "/no/such/directory": Path("/no/such/directory")},
        invalid=["", __file__, "a\0b", "a" * 300],
    ),
    "redis-url": Case(
        default=None,
        valid={
            "redis://localhost": RedisAddress("localhost"),
            "rediss://me:a%40b@[::1]:7/3": RedisAddress("::1", 7, 3, "me", "a@b", is_tls=True),
            "redis://:pw@h/": RedisAddress("h", password="pw"),
        },
        invalid=[
            "",
            "localhost",
            "http://h",
            "redis://",
            "redis://h:0",
            "redis://h:x",
            "redis://h/x",
            "redis://h?a=b",
            "redis://h/99999",
            "redis://h#a",
            "redis://h h",
            "redis://me@h",
            "redis://[h",
        ],
    ),
    "coalesce-ms": Case(default=50, valid={"10": 10, "1000": 1000}, invalid=["9", "1001", "50ms"]),
    "allowed-origins": Case(
        default=None,
        valid={
            "https://a.example, http://b:81": frozenset({("https", "a.example", 443), ("http", "b", 81)}),
            "https://a.example/, http://b:81/": frozenset({("https", "a.example", 443), ("http", "b", 81)}),
        },
        invalid=["a.example", "*", "https://a/b", "ws://a", "https://a https://b"],
    ),
    "allowed-hosts": Case(
        default=frozenset(),
        valid={"a.example,B.example:80,[::2]": frozenset({"a.example", "b.example", "::2"})},
        invalid=["http://a", "a b", "*", "a/b"],
    ),
    "trusted-proxies": Case(
        default=frozenset(),
        valid={"127.0.0.1, 10.1.2.3/8,[fd00::1]": frozenset(map(ip_network, ("127.0.0.1", "10.0.0.0/8", "fd00::1")))},
        invalid=["proxy.example", "10.0.0.0/33", "*"],
    ),
    "token-file": Case(default=None, valid={str(TOKENS): TOKENS}, invalid=INVALID_FILES),
    "operator-token-file": Case(default=None, valid={str(OPERATORS): OPERATORS}, invalid=[*INVALID_FILES, str(TOKENS)]),
    "publish-token-file": Case(default=None, valid={str(TOKENS): TOKENS}, invalid=INVALID_FILES),
    "allow-anonymous": Case(
        default=False, valid={"true": True, "1": True, "Yes": True, "false": False, "0": False}, invalid=["", "2", "x"]
    ),
    # Valid files need each other: see TlsTests.
    "tls-cert": Case(default=None, valid={}, invalid=INVALID_FILES),
    "tls-key": Case(default=None, valid={}, invalid=INVALID_FILES),
    "tls-client-ca": Case(default=None, valid={}, invalid=INVALID_FILES),
    "redis-cert": Case(default=None, valid={}, invalid=INVALID_FILES),
    "redis-key": Case(default=None, valid={}, invalid=INVALID_FILES),
    "redis-ca": Case(default=None, valid={}, invalid=INVALID_FILES),
    "log-level": Case(
        default="info",
        valid={"debug": "debug", "error": "error", "INFO": "info", "Warning": "warn"},
        invalid=["", "loud", "warnings"],
    ),
    "log-format": Case(default="text", valid={"json": "json", "JSON": "json"}, invalid=["", "xml"]),
    "websocket-compression": Case(default="on", valid={"on": "on", "off": "off"}, invalid=["gzip"]),
    "max-clients": Case(default=1000, valid={"1": 1, "100000": 100_000}, invalid=["0", "100001"]),
    "demo-file": Case(default=None, valid={str(INCIDENT): INCIDENT}, invalid=INVALID_FILES),
    "insight-config": Case(
        default=Thresholds(),
        valid={str(FILES / "thresholds.json"): Thresholds({"node-silent": {"after_s": 7}})},
        invalid=["", "no-such-file", "/", str(FILES / "test_config.py"), "a\0b"],
    ),
    "replication-factor": Case(default=None, valid={"1": 1, "5": 5}, invalid=["0", "16", "three"]),
    "forget-after-hours": Case(default=24, valid={"1": 1, "8760": 8760}, invalid=["", "0", "8761", "1d"]),
    "incident-end-s": Case(default=30, valid={"1": 1, "3600": 3600}, invalid=["", "0", "3601", "1.5", "30s"]),
    # Valid files are in tests/diagnosis/notify/.
    "notify-file": Case(default=None, valid={}, invalid=INVALID_FILES),
    "notify-severity": Case(
        default="critical", valid={"Warning": "warning", "warn": "warning", "info": "info"}, invalid=["", "all"]
    ),
    "notify-repeat-hours": Case(
        default=4, valid={"0": 0, "0.5": 0.5, "720": 720}, invalid=["", "-1", "721", "4h", "nan", "1e2"]
    ),
    "heartbeat-url": Case(
        default=None,
        valid={"https://u:p@a.example/x?y=1": "https://u:p@a.example/x?y=1"},
        invalid=["", "a.example/x", "ftp://a", "http://", "http://a:x", "http://a/b c", "http://[a"],
    ),
    "cluster-name": Case(
        default=None, valid={"prod-eu": "prod-eu", "Köln 2": "Köln 2"}, invalid=["", "a\nb", "a\u202eb", "x" * 65]
    ),
    "public-url": Case(
        default=None,
        valid={"https://a.example/viz/": "https://a.example/viz", "http://[::1]:1": "http://[::1]:1"},
        invalid=["", "a.example", "ftp://a", "http://", "http://u:p@a", "http://a/?b", "http://a:x", "http://a b"],
    ),
}
"""By option. A test fails if an option is missing here."""

PROTECTED = {"token-file": str(TOKENS), "publish-token-file": str(TOKENS)}
WITHOUT_DEFAULT = ("publish-token-file", "allowed-hosts", "trusted-proxies", "insight-config")


class ConfigTests(SynchronousTestCase):
    """The values of options, and where they come from."""

    def test_every_option_is_tested(self) -> None:
        self.assertEqual({option.name for option in OPTIONS}, set(CASES))

    def test_every_option_has_its_default(self) -> None:
        config = read_config({}, {})
        for option in OPTIONS:
            default = CASES[option.name].default
            if not option.name.endswith("interface"):
                self.assertEqual(getattr(config, option.attribute), default, option.name)
        self.assertFalse(config.demo)

    def test_an_option_precedes_its_variable_which_precedes_the_default(self) -> None:
        for option in OPTIONS:
            valid = CASES[option.name].valid
            for text, value in valid.items():
                first_valid = next(iter(valid))
                for options, environment in (
                    ({option.name: text}, {}),
                    ({}, {option.variable: text}),
                    ({option.name: text}, {option.variable: first_valid}),
                    ({option.name: text}, {option.variable: "nonsense"}),
                ):
                    others = {name: path for name, path in PROTECTED.items() if name != option.name}
                    if option.name.startswith("keep-incidents"):
                        others["incident-dir"] = "incidents"
                    config = read_config(others | options, environment)
                    self.assertEqual(getattr(config, option.attribute), value, (options, environment))

    def test_a_variable_has_the_options_name(self) -> None:
        self.assertEqual(
            [option.variable for option in OPTIONS if option.name in ("port", "grpc-port", "allowed-origins")],
            ["VIZD_PORT", "VIZD_GRPC_PORT", "VIZD_ALLOWED_ORIGINS"],
        )

    def test_an_empty_variable_counts_as_not_set(self) -> None:
        self.assertEqual(read_config({}, {option.variable: "" for option in OPTIONS}), read_config({}, {}))

    def test_a_port_that_kubernetes_has_set_counts_as_not_set(self) -> None:
        links = {"VIZD_PORT": "tcp://10.96.0.7:80", "VIZD_GRPC_PORT": "tcp://10.96.0.7:81"}
        self.assertEqual(read_config({}, links), read_config({}, {}))
        with self.assertRaises(ConfigError):
            read_config({"port": links["VIZD_PORT"]}, {})

    def test_an_invalid_value_is_an_error_of_one_line_with_its_source_and_a_valid_value(self) -> None:
        for option in OPTIONS:
            for text in CASES[option.name].invalid:
                sources: list[tuple[str, Any, Any]] = [(f"--{option.name}", {option.name: text}, {})]
                if text:
                    sources.append((option.variable, {}, {option.variable: text}))
                for source, options, environment in sources:
                    with self.assertRaises(ConfigError) as raised:
                        read_config(options, environment)
                    message = str(raised.exception)
                    shown = "its value" if option.is_secret else repr(text[:200])
                    self.assertTrue(message.startswith(f"{source}: {shown} is wrong: "), message)
                    self.assertIn("use ", message)
                    self.assertNotIn("\n", message)
                    self.assertLess(len(message), 400)

    @examples(50)
    @given(st.sampled_from(OPTIONS), st.text(max_size=30))
    def test_any_text_is_valid_or_an_error_of_one_line(self, option: Any, text: str) -> None:
        try:
            read_config({option.name: text}, {})
        except ConfigError as error:
            self.assertEqual(len(str(error).splitlines()), 1)

    def test_the_two_ports_must_be_different(self) -> None:
        with self.assertRaises(ConfigError) as raised:
            read_config({"port": "9000", "grpc-port": "9000"}, {})
        self.assertIn("--port and --grpc-port", str(raised.exception))
        self.assertEqual(read_config({"port": "0", "grpc-port": "0"}, {}).port, 0)

    def test_the_default_interface_is_loopback_with_ipv6_if_the_machine_has_it(self) -> None:
        for has_ipv6, right in ((True, ("127.0.0.1", "::1")), (False, ("127.0.0.1",))):
            self.patch(defaults, "has_ipv6_loopback", lambda has_ipv6=has_ipv6: has_ipv6)
            for options in ({}, {"interface": "localhost"}):
                config = read_config(options, {})
                self.assertEqual((config.interface, config.grpc_interface), (right, right))
                self.assertEqual(setting_warnings(config), [])

    def test_grpc_interface_defaults_to_interface(self) -> None:
        self.assertEqual(read_config({"interface": "10.1.2.3"} | PROTECTED, {}).grpc_interface, ("10.1.2.3",))
        config = read_config({"interface": "10.1.2.3", "grpc-interface": "127.0.0.1"} | PROTECTED, {})
        self.assertEqual((config.interface, config.grpc_interface), (("10.1.2.3",), ("127.0.0.1",)))

    def test_a_mistyped_variable_is_refused_with_the_right_name(self) -> None:
        error = self.assertRaises(ConfigError, read_config, {}, {"VIZD_DATADIR": "data"})
        self.assertEqual(str(error), "VIZD_DATADIR is not a variable of the daemon: use VIZD_DATA_DIR")

    def test_the_variables_of_other_programs_are_accepted_only_beside_the_setting_that_they_suggest(self) -> None:
        redis = {"redis-url": "redis://h"}
        for name, options in (
            ("VIZD_TOKEN", PROTECTED),
            ("VIZD_TLS_CA", PROTECTED),
            ("VIZD_REDIS_HOST", redis),
            ("VIZD_REDIS_PASSWORD", redis),
        ):
            read_config(options, {name: "secret"})
            error = self.assertRaises(ConfigError, read_config, {}, {name: "secret"})
            self.assertIn(f"{name} is not a variable", str(error))
            self.assertNotIn("secret", str(error))

    def test_only_a_port_can_be_the_address_of_a_service(self) -> None:
        for name in "VIZD_REDIS_URL", "VIZD_REDIS_ADDRESS":
            self.assertIn(name, str(self.assertRaises(ConfigError, read_config, {}, {name: "tcp://redis:6379"})))

    def test_a_pipe_is_refused_by_name_for_a_file_that_is_read_again(self) -> None:
        pipe = self.mktemp()
        os.mkfifo(pipe)
        for name in "token-file", "publish-token-file", "operator-token-file", "tls-cert":
            error = self.assertRaises(ConfigError, read_config, {name: pipe}, {})
            self.assertRegex(str(error), f"^--{name}: .* it is a pipe")


class ArchiveTests(SynchronousTestCase):
    def test_with_redis_the_archive_is_in_the_default_directory_unless_another_one_is_given(self) -> None:
        options = {"redis-url": "redis://h", "default-data-dir": "/state", "keep-incidents-days": "90"}
        self.assertEqual(read_config(options, {}).archive_dir, Path("/state/incidents"))
        self.assertEqual(read_config(options | {"incident-dir": "/other"}, {}).archive_dir, Path("/other"))
        self.assertIsNone(read_config(options | {"keep-incidents-days": "0"}, {}).archive_dir)

    def test_a_limit_without_an_archive_is_refused_unless_it_turns_the_archive_off(self) -> None:
        for options, environment in (
            ({"keep-incidents-days": "30"}, {}),
            ({"redis-url": "redis://h"}, {"VIZD_KEEP_INCIDENTS_MB": "9"}),
            ({"default-data-dir": "/state", "keep-incidents-mb": "9"}, {"VIZD_DATA_DIR": ""}),
        ):
            self.assertIn("add --incident-dir", str(self.assertRaises(ConfigError, read_config, options, environment)))
        read_config({"keep-incidents-days": "0", "keep-incidents-mb": "9"}, {})


class OriginTests(SynchronousTestCase):
    def test_the_error_about_an_origin_with_a_path_names_the_path(self) -> None:
        error = self.assertRaises(ConfigError, read_config, {"allowed-origins": "https://a.example/app"}, {})
        self.assertIn("has a path: use only scheme://host[:port]", str(error))


class ShellSyntaxTests(SynchronousTestCase):
    """Variables with quotes or a comment, which ``docker run --env-file`` keeps."""

    def refusal(self, variable: str, text: str) -> str:
        return str(self.assertRaises(ConfigError, read_config, {}, {variable: text}))

    def test_quotes_are_refused_in_every_variable(self) -> None:
        for option in OPTIONS:
            text = next(iter(CASES[option.name].valid), "file")
            for quote in "\"'":
                message = self.refusal(option.variable, quote + text + quote)
                self.assertRegex(message, f"^{option.variable}: its quotes .* remove them")

    def test_a_comment_is_refused_in_every_variable_and_a_secret_is_not_repeated(self) -> None:
        for option in OPTIONS:
            text = next(iter(CASES[option.name].valid), "file")
            for commented in (f"{text} # s3cret", f"{text}\t#s3cret", " # s3cret"):
                message = self.refusal(option.variable, commented)
                self.assertRegex(message, f"^{option.variable}: its # .* a line of its own")
                self.assertFalse(option.is_secret and "s3cret" in message, message)

    def test_the_refusal_of_a_directory_says_where_data_may_be_stored_already(self) -> None:
        for variable in ("VIZD_DATA_DIR", "VIZD_DEFAULT_DATA_DIR", "VIZD_INCIDENT_DIR"):
            for text in ('"/data"', "/srv/vizd # history"):
                self.assertIn(f"has stored data in {str(Path(text).absolute())!r}", self.refusal(variable, text))

    def test_a_number_sign_within_a_word_or_in_an_option_is_accepted(self) -> None:
        self.assertEqual(read_config({}, {"VIZD_CLUSTER_NAME": "prod#2"}).cluster_name, "prod#2")
        config = read_config({"cluster-name": "prod #2"}, {"VIZD_CLUSTER_NAME": "prod # old"})
        self.assertEqual(config.cluster_name, "prod #2")


class RustLogTests(SynchronousTestCase):
    def test_only_a_level_for_this_daemon_counts(self) -> None:
        for text, level in {
            "norikv_vizd=debug": "debug",
            "warn, norikv_vizd=TRACE,h2=error": "debug",
            '"norikv_vizd=warn"': "warn",
            "norikv_vizd": "debug",
            "norikv_vizd=debug,norikv_vizd=off": "error",
            "norikv_vizd=loud": "info",
            "debug": "info",
            "norikv_server=debug,norikv_vizd_client=debug": "info",
        }.items():
            self.assertEqual(read_config({}, {"RUST_LOG": text}).log_level, level, text)

    def test_the_option_and_its_variable_take_precedence(self) -> None:
        rust = {"RUST_LOG": "norikv_vizd=debug"}
        self.assertEqual(read_config({"log-level": "info"}, rust).log_level, "info")
        self.assertEqual(read_config({}, rust | {"VIZD_LOG_LEVEL": "info"}).log_level, "info")


class AccessTests(SynchronousTestCase):
    """Who can reach the ports without a token."""

    def refusal(self, **options: str) -> str:
        """Return the error; an empty text if the options are accepted, which they have to be without a warning."""
        try:
            config = read_config({name.replace("_", "-"): text for name, text in options.items()}, {})
        except ConfigError as error:
            return str(error)
        self.assertEqual(setting_warnings(config), [])
        return ""

    def test_a_loopback_interface_needs_no_token(self) -> None:
        for interface in ("127.0.0.1", "127.8.9.1", "::1", "localhost"):
            self.assertEqual(self.refusal(interface=interface), "")

    def test_an_open_interface_without_tokens_is_refused_with_both_remedies(self) -> None:
        for interface in ("0.0.0.0", "::", "10.1.2.3"):
            self.assertRegex(
                self.refusal(interface=interface),
                "could read .* and publish.*: use --token-file .* and --publish-token-file .* --allow-anonymous",
            )

    def test_each_port_is_judged_alone(self) -> None:
        self.assertRegex(self.refusal(grpc_interface="::"), "could publish.*: use --publish-token-file")
        self.assertEqual(self.refusal(grpc_interface="::", publish_token_file=str(TOKENS)), "")
        self.assertIn("read on the HTTP port: use", self.refusal(interface="::", grpc_interface="::1"))
        self.assertIn("read on the HTTP port: use", self.refusal(interface="::", publish_token_file=str(TOKENS)))
        self.assertEqual(self.refusal(interface="::", **PROTECTED), "")

    def test_a_proxy_opens_both_ports(self) -> None:
        self.assertRegex(self.refusal(trusted_proxies="::1"), "^through --trusted-proxies, .* read .* and publish")
        self.assertEqual(self.refusal(trusted_proxies="::1", **PROTECTED), "")

    def test_allow_anonymous_accepts_open_ports_only_if_it_is_true(self) -> None:
        self.assertEqual(self.refusal(interface="::", trusted_proxies="::1", allow_anonymous="true"), "")
        for text in ("false", "0"):
            self.assertIn("anyone could", self.refusal(interface="::", allow_anonymous=text))

    def test_tokens_for_viewers_alone_are_refused_even_with_allow_anonymous(self) -> None:
        for more in ({}, {"allow_anonymous": "true"}):
            self.assertIn("use --publish-token-file", self.refusal(token_file=str(TOKENS), **more))


class TlsTests(TestCase):
    """The options for TLS, with certificates that the tests create."""

    def setUp(self) -> None:
        self.authority = Authority(Path(self.mktemp()))
        self.cert, self.key = map(str, self.authority.signed("localhost"))
        self.ca = str(self.authority.path)

    def refusal(self, **options: str) -> str:
        with self.assertRaises(ConfigError) as raised:
            read_config({name.replace("_", "-"): text for name, text in options.items()}, {})
        self.assertNotIn("\n", str(raised.exception))
        self.assertIn(" use ", str(raised.exception))
        return str(raised.exception)

    def test_a_certificate_with_its_key_is_accepted_with_and_without_a_client_ca(self) -> None:
        options = {"tls-cert": self.cert, "tls-key": self.key, "interface": "0.0.0.0"} | PROTECTED
        config = read_config(options, {})
        self.assertEqual((config.tls_cert, config.tls_key), (Path(self.cert).absolute(), Path(self.key).absolute()))
        self.assertEqual(read_config(options | {"tls-client-ca": self.ca}, {}).tls_client_ca, Path(self.ca).absolute())

    def test_tls_alone_is_no_access_control_and_a_client_ca_protects_only_publishing(self) -> None:
        options = {"tls-cert": self.cert, "tls-key": self.key, "interface": "0.0.0.0"}
        self.assertRegex(self.refusal(**options), "could read .* and publish")
        options["tls-client-ca"] = self.ca
        self.assertIn("read on the HTTP port: use --token-file (VIZD_TOKEN_FILE);", self.refusal(**options))
        # Nodes then need their certificate and one of these tokens.
        self.assertEqual(read_config(options | {"token-file": str(TOKENS)}, {}).publish_token_file, TOKENS)

    def test_incomplete_sets_of_options_are_refused(self) -> None:
        self.assertIn("--tls-cert is given and --tls-key is not", self.refusal(tls_cert=self.cert))
        self.assertIn("--tls-key is given and --tls-cert is not", self.refusal(tls_key=self.key))
        self.assertIn("--tls-client-ca is given and --tls-cert is not", self.refusal(tls_client_ca=self.ca))

    def test_the_key_of_another_certificate_is_refused(self) -> None:
        _, other = map(str, self.authority.signed("localhost"))
        self.assertTrue(
            self.refusal(tls_cert=self.cert, tls_key=other).startswith(
                f"--tls-key: {str(Path(other).absolute())!r} is wrong: "
            )
        )

    def test_interchanged_files_are_refused(self) -> None:
        self.assertTrue(self.refusal(tls_cert=self.key, tls_key=self.cert).startswith("--tls-cert: "))
        self.assertTrue(self.refusal(tls_cert=self.cert, tls_key=self.ca).startswith("--tls-key: "))

    def test_an_expired_certificate_is_a_warning(self) -> None:
        cert, key = map(str, self.authority.signed("localhost", begins_days=-9, ends_days=-1))
        (warning,) = setting_warnings(read_config({"tls-cert": cert, "tls-key": key}, {}))
        self.assertIn(cert, warning)
        self.assertIn("expired at", warning)


class RedisTests(TestCase):
    """``--redis-url`` and the options that depend on it."""

    def refusal(self, **options: str) -> str:
        with self.assertRaises(ConfigError) as raised:
            read_config({name.replace("_", "-"): text for name, text in options.items()}, {})
        return str(raised.exception)

    def test_a_password_is_in_no_message(self) -> None:
        for text in ("redis://:s3cret@h:port", "redis://:s3cret", "s3cret@h", "redis://a:s3cret@h?x"):
            self.assertNotIn("s3cret", self.refusal(redis_url=text))
        config = read_config({"redis-url": "rediss://me:s3cret@h/2"}, {})
        self.assertEqual(str(config.redis_url), "rediss://h:6379/2")
        self.assertNotIn("s3cret", repr(config))

    def test_redis_and_a_data_directory_cannot_be_combined(self) -> None:
        self.assertIn("--redis-url and --data-dir", self.refusal(redis_url="redis://h", data_dir="/no/such/directory"))

    def test_a_ca_for_redis_needs_tls(self) -> None:
        authority = str(Authority(Path(self.mktemp())).path)
        self.assertIn("--redis-ca is given", self.refusal(redis_ca=authority))
        self.assertIn("--redis-ca is given", self.refusal(redis_ca=authority, redis_url="redis://h"))
        self.assertEqual(
            read_config({"redis-ca": authority, "redis-url": "rediss://h"}, {}).redis_ca, Path(authority).absolute()
        )


class InsightConfigTests(TestCase):
    """The file of ``--insight-config``."""

    def written(self, content: bytes) -> str:
        path = Path(self.mktemp())
        path.write_bytes(content)
        return str(path)

    def refusal(self, content: bytes) -> str:
        path = self.written(content)
        with self.assertRaises(ConfigError) as raised:
            read_config({"insight-config": path}, {})
        message = str(raised.exception)
        self.assertIn(repr(path), message)
        self.assertNotIn("\n", message)
        return message.partition(" is wrong: ")[2]

    def test_an_error_names_the_file_the_rule_the_key_and_the_value(self) -> None:
        self.assertEqual(
            self.refusal(b'{"node-silent": {"after_s": "5"}}'),
            'node-silent: after_s is "5"; use a whole number from 0 to 3600',
        )

    def test_a_file_that_is_too_large_or_not_text_is_refused(self) -> None:
        self.assertEqual(self.refusal(b" " * 65_537), "it is over 65536 bytes long; use a file of thresholds in JSON")
        self.assertIn("it is not JSON: Expecting value in line 1, column 7", self.refusal(b'{"a": \xff}'))
        self.assertEqual(read_config({"insight-config": self.written(b"{}" + b" " * 65_534)}, {}).port, 9090)

    def test_check_includes_the_file(self) -> None:
        path = self.written(b'{"no-such-rule": {}}')
        with self.assertRaises(SystemExit) as raised:
            Options().parseOptions(["--check", "--insight-config", path])
        self.assertTrue(str(raised.exception).startswith(f"vizd: --insight-config: {path!r} is wrong: "))


class CommandLineTests(SynchronousTestCase):
    """``twistd vizd ...``."""

    def setUp(self) -> None:
        for option in OPTIONS:
            if option.variable in os.environ:
                self.patch(os, "environ", {name: text for name, text in os.environ.items() if name != option.variable})

    def test_options_of_the_command_line_reach_the_configuration(self) -> None:
        options = Options()
        options.parseOptions(["--port", "1234", "--coalesce-ms=100", "--demo"])
        self.assertEqual((options.config.port, options.config.coalesce_ms, options.config.demo), (1234, 100, True))

    def test_a_url_without_its_option_is_not_repeated(self) -> None:
        error = self.assertRaises(SystemExit, Options().parseOptions, ["https://a.example/secret"])
        self.assertEqual(str(error), "vizd: a URL is not an option: see twistd vizd --help")

    def test_the_environment_is_read(self) -> None:
        self.patch(os, "environ", {**os.environ, "VIZD_PORT": "4321"})
        options = Options()
        options.parseOptions([])
        self.assertEqual(options.config.port, 4321)

    def test_an_invalid_command_line_is_an_error_of_one_line(self) -> None:
        for arguments, named in (
            (["--port", "x"], "--port"),
            (["--port"], "--port"),
            (["--nonsense"], "nonsense"),
            (["stray"], "stray"),
            (["--demo=1"], "--demo"),
            (["--coalesce-ms", "5"], "--coalesce-ms"),
        ):
            with self.assertRaises(SystemExit) as raised:
                Options().parseOptions(arguments)
            message = raised.exception.code
            self.assertIsInstance(message, str, "a text is printed, and the status is 1")
            self.assertTrue(
                message.startswith("vizd: ") and named.strip("-") in message and "\n" not in message, message
            )

    def test_help_shows_every_option_with_its_variable_and_default(self) -> None:
        text = " ".join(Options().getUsage(width=10_000).split())
        for option in OPTIONS:
            self.assertIn(f"--{option.name}" + (" " if option.is_flag else "="), text)
            self.assertIn(f"[{option.variable}]", text)
            if option.name not in WITHOUT_DEFAULT:
                self.assertIn(f"[default: {option.default or ''}", text)
        for flag in ("--check", "--demo"):
            self.assertIn(flag, text)
