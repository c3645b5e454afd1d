"""What users type on the daemon's command line: an option twice, and a path that the shell has not expanded."""

import os
from contextlib import chdir
from pathlib import Path
from unittest import mock

from twisted.trial.unittest import SynchronousTestCase

from vizd.config.option import ConfigError
from vizd.config.options import Config
from vizd.config.reading import read_config
from vizd.config.setting_warnings import setting_warnings
from vizd.diagnosis.notify.receivers_file import read_all_receivers
from vizd.tap import Options


def parsed(*arguments: str) -> Config:
    options = Options()
    options.parseOptions(list(arguments))
    return options.config


class CommandLineTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.folder = Path(self.mktemp()).absolute()
        self.folder.mkdir()
        self.enterContext(chdir(self.folder))
        self.enterContext(mock.patch.dict(os.environ, {"HOME": str(self.folder / "home")}, clear=True))

    def test_the_host_of_the_public_url_is_allowed_beside_the_others(self) -> None:
        for url, host in (
            ("https://Viz.example.com:8443/a", "viz.example.com"),
            ("http://[fd00:0::1]", "fd00::1"),
            ("http://a.example.:000080", "a.example"),
        ):
            config = parsed(f"--public-url={url}", "--allowed-hosts=inner")
            self.assertEqual((config.allowed_hosts, setting_warnings(config)), ({host, "inner"}, []))

    def test_a_public_url_whose_host_no_request_can_name_allows_nothing(self) -> None:
        self.assertEqual(parsed("--public-url=http://a.example..").allowed_hosts, frozenset())

    def test_the_flag_allow_anonymous_precedes_its_variable(self) -> None:
        self.assertFalse(parsed().allow_anonymous)
        os.environ["VIZD_ALLOW_ANONYMOUS"] = "1"
        self.assertTrue(parsed().allow_anonymous)
        os.environ["VIZD_ALLOW_ANONYMOUS"] = "false"
        self.assertTrue(parsed("--allow-anonymous").allow_anonymous)

    def test_an_allowed_host_that_looks_like_a_wildcard_is_accepted_with_a_warning(self) -> None:
        for given, host in ((".example.org", ".example.org"), ("0.0.0.0:9090", "0.0.0.0"), ("[::]", "::")):
            config = parsed(f"--allowed-hosts=viz.example.org,{given}")
            [warning] = setting_warnings(config)
            self.assertIn(f"--allowed-hosts: '{host}' is not a wildcard", warning)
            self.assertEqual(config.allowed_hosts, {"viz.example.org", host})

    def test_watched_addresses_add_up(self) -> None:
        config = parsed("--watch=a,b", "--watch", "b,c")
        self.assertEqual(([address.host for address in config.watch], setting_warnings(config)), (["a", "b", "c"], []))

    def test_files_of_receivers_add_up_and_a_url_counts_once(self) -> None:
        Path("one").write_text("json://a.example/")
        Path("two").write_text("json://b.example/\njson://a.example/")
        receivers = read_all_receivers(
            parsed("--notify-file=one", "--notify-file=two", "--demo").notify_file, "critical"
        )
        self.assertEqual(list(map(str, receivers)), ["line 1 of file 1 (JSON)", "line 1 of file 2 (JSON)"])

    def test_a_url_in_several_files_has_its_lowest_severity(self) -> None:
        Path("one").write_text("json://a.example/\ncritical = json://b.example/")
        Path("two").write_text("info = json://a.example/\njson://b.example/")
        receivers = read_all_receivers([Path("one"), Path("two")], default_severity="warning")
        self.assertEqual([receiver.severity for receiver in receivers], ["info", None])

    def test_notifications_with_redis_need_a_directory(self) -> None:
        Path("one").write_text("json://a.example/")
        options = {"redis-url": "redis://localhost"}
        error = self.assertRaises(ConfigError, read_config, options, {"VIZD_NOTIFY_FILE": "one"})
        self.assertRegex(str(error), "needs --default-data-dir.*in a container, that must be a volume")
        config = read_config(options | {"default-data-dir": "data"}, {"VIZD_NOTIFY_FILE": "one"})
        self.assertIsNone(config.data_dir)

    def test_notifications_need_a_stored_log_or_a_demo(self) -> None:
        Path("one").write_text("json://a.example/")
        for option in "--data-dir=data", "--default-data-dir=data", "--demo":
            self.assertEqual(len(parsed("--notify-file=one", option).notify_file), 1)
        for options, environment in ({}, {}), ({"default-data-dir": "data"}, {"VIZD_DATA_DIR": ""}):
            error = self.assertRaises(ConfigError, read_config, options, environment | {"VIZD_NOTIFY_FILE": "one"})
            self.assertRegex(str(error), "--notify-file needs a stored log.* add --data-dir")

    def test_of_another_option_the_last_value_counts_with_a_warning(self) -> None:
        config = parsed("--port=1", "--port=2")
        self.assertEqual(config.port, 2)
        self.assertEqual(setting_warnings(config), ["--port is given 2 times, and only the last one counts"])

    def test_an_invalid_earlier_value_is_refused(self) -> None:
        with self.assertRaises(SystemExit) as raised:
            parsed("--watch=a:b", "--watch=c")
        self.assertIn("--watch is given 2 times, and one is wrong: 'a:b'", str(raised.exception))

    def test_a_tilde_is_the_home_directory_unless_a_folder_of_that_name_has_data(self) -> None:
        Path("~/vizd").mkdir(parents=True)
        self.assertEqual(parsed("--data-dir=~/vizd").data_dir, self.folder / "home/vizd")
        Path("~/vizd/log").touch()
        self.assertEqual(parsed("--data-dir=~/vizd").data_dir, self.folder / "~/vizd")
