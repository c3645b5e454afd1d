"""Tests of ``vizd.config.unknown_options``, with the command line of ``twistd``."""

from twisted.application.twist._options import TwistOptions
from twisted.python.usage import Options as UsageOptions
from twisted.scripts.twistd import ServerOptions
from twisted.trial.unittest import SynchronousTestCase

from vizd.tap import Options


class UnknownOptionTests(SynchronousTestCase):
    def error_of(self, *arguments: str, runner: type[UsageOptions] = ServerOptions) -> str:
        options = Options()
        options.parent = runner()
        return str(self.assertRaises(SystemExit, options.parseOptions, list(arguments)))

    def test_an_option_of_twistd_has_to_come_before_vizd(self) -> None:
        for given, usage in (
            ("-n", "--nodaemon"),
            ("--syslog", "--syslog"),
            ("--pidfile", "--pidfile VALUE"),
            ("--log-file", "--logfile VALUE"),
            ("--nodeamon", "--nodaemon"),
        ):
            hint = f"if you mean {usage.split()[0]} of twistd, put it before vizd, as in: twistd {usage} vizd"
            self.assertEqual(self.error_of(given), f"vizd: option {given} not recognized: {hint}")

    def test_another_option_gets_the_nearest_known_one(self) -> None:
        error = self.error_of("--prot", "9090")
        self.assertEqual(error, "vizd: option --prot not recognized: the nearest known one is --port")

    def test_the_options_for_the_port_and_for_debug_logging_come_before_a_profiler_and_a_debugger(self) -> None:
        self.assertRegex(self.error_of("-p", "9090"), "recognized: for the port, use --port; .* --profile VALUE vizd$")
        self.assertRegex(self.error_of("--debug"), "recognized: for debug logging, use --log-level debug; ")

    def test_an_option_with_one_dash_is_not_taken_for_a_letter_of_twistd(self) -> None:
        error = self.error_of("-data-dir=data")
        self.assertEqual(error, "vizd: option -d not recognized: write --data-dir, with two dashes")

    def test_the_http_port_is_not_taken_for_the_grpc_port(self) -> None:
        self.assertRegex(self.error_of("--http-port", "80"), "use --port$")

    def test_the_value_is_not_repeated(self) -> None:
        self.assertNotIn("secret", self.error_of("--redis_url=redis://:secret@db"))

    def test_an_option_of_twist_is_not_called_one_of_twistd(self) -> None:
        self.assertNotIn("twistd", self.error_of("--reactor", "poll", runner=TwistOptions))
